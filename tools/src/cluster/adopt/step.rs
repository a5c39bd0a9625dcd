//! The steps of `cluster adopt` on one node. Each can be repeated.

use text::quote_for_script as quote;

use super::journal::Journal;
use crate::cluster::access::inventory::{LAST_QUORUM, STATE_DIR};
use crate::cluster::engine::{Engine, stop_line};
use crate::cluster::key::agreed;

/// Held by each step. A step outlives a lost connection, and the next run has to wait for it.
const LOCK: &str = "/run/cluster-adopt-step.lock";

const MAINTENANCE: &str = "crm_attribute --type crm_config --name maintenance-mode";

/// Prints the transient attributes of this node. The status 105 means that it has none.
const ATTRIBUTES: &str = "id=$(crm_node --cluster-id) && { cibadmin --query --xpath \
                          \"//node_state[@id='$id']/transient_attributes\" || test $? = 105; }";

const SAVED_ATTRIBUTES: &str = "/run/cluster-upgrade-attributes.xml";

/// Output of [`Step::QueryMaintenance`] if the property is not set.
pub(super) const UNSET: &str = "unset";

/// Seconds for Pacemaker to complete pending actions.
const SETTLE_TIMEOUT: u32 = 85;

/// Seconds for units to stop or start. sbd may delay the start of Pacemaker by minutes.
const UNIT_TIMEOUT: u32 = 600;

/// Seconds for all other steps.
const QUERY_TIMEOUT: u32 = 100;

#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum Step {
    /// Waits for the steps of an earlier run.
    AwaitIdle,
    WriteJournal(Journal),
    RemoveJournal,
    /// Prints the journal of an upgrade, if there is one.
    QueryUpgradeJournal,
    /// Erases the last quorum and the agreed key of an earlier run of `clusterd`.
    EraseState,
    QueryMaintenance,
    /// Sets Pacemaker's `maintenance-mode`, or deletes it.
    SetMaintenance(Option<String>),
    /// Waits until Pacemaker has no pending action.
    Settle,
    /// Prints the state of Pacemaker as XML.
    QueryPacemaker,
    /// Prints the transient attributes that the node has in Pacemaker, as XML.
    QueryAttributes,
    /// Keeps these until the journal is removed, or the host reboots.
    SaveAttributes,
    QuerySavedAttributes,
    SetAttribute(String, String),
    QueryProxmox,
    DisarmProxmox,
    ArmProxmox,
    Stop(Vec<String>),
    Start(Vec<String>),
    Restart(String),
    /// Selects the engine of a node on which none runs.
    Select(Engine),
}

impl Step {
    /// The shell command.
    pub(super) fn line(&self) -> String {
        let words =
            |units: &[String]| units.iter().map(|unit| quote(unit)).collect::<Vec<_>>().join(" ");
        let [adoption, upgrade] =
            ["adoption", "upgrade"].map(|it| format!("{STATE_DIR}/{it}.json"));
        let is_upgrade = matches!(self, Self::WriteJournal(it) if it.restarts.is_some());
        let journal = if is_upgrade { &upgrade } else { &adoption };
        let print = |file: &str| format!("test ! -e {file} || cat {file}");
        let line = match self {
            Self::AwaitIdle => "true".to_owned(),
            // The journal arrives on stdin, and a lost connection may cut it off.
            Self::WriteJournal(_) => format!(
                "mkdir -p {STATE_DIR} && cat >{journal}.new && \
                 test $(wc -c <{journal}.new) = {} && sync {journal}.new && \
                 mv {journal}.new {journal} && \
                 sync {STATE_DIR} {STATE_DIR}/..",
                self.input().len()
            ),
            Self::RemoveJournal => {
                format!("rm -f {SAVED_ATTRIBUTES} {adoption} {upgrade} && sync {STATE_DIR}")
            }
            Self::QueryUpgradeJournal => print(&upgrade),
            Self::EraseState => {
                format!("rm -f {LAST_QUORUM} {} && sync {STATE_DIR}", agreed::FILES)
            }
            Self::QueryMaintenance => format!("{MAINTENANCE} --query --quiet --default {UNSET}"),
            Self::SetMaintenance(Some(value)) => format!("{MAINTENANCE} --update {}", quote(value)),
            Self::SetMaintenance(None) => format!("{MAINTENANCE} --delete"),
            Self::Settle => format!("crm_resource --wait --timeout {SETTLE_TIMEOUT}"),
            Self::QueryPacemaker => "crm_mon --one-shot --output-as=xml".to_owned(),
            Self::QueryAttributes => ATTRIBUTES.to_owned(),
            Self::SaveAttributes => format!("umask 077 && {ATTRIBUTES} >{SAVED_ATTRIBUTES}"),
            Self::QuerySavedAttributes => print(SAVED_ATTRIBUTES),
            Self::SetAttribute(name, value) => {
                format!("attrd_updater --name={} --update={}", quote(name), quote(value))
            }
            Self::QueryProxmox => "ha-manager status".to_owned(),
            Self::DisarmProxmox => "ha-manager crm-command disarm-ha freeze".to_owned(),
            Self::ArmProxmox => "ha-manager crm-command arm-ha".to_owned(),
            Self::Stop(units) => stop_line(units),
            Self::Start(units) => format!(
                "systemctl start {0} || {{ journalctl -q -o cat -n 5 $(printf ' -u %s' {0}) >&2; \
                 exit 1; }}",
                words(units)
            ),
            Self::Restart(unit) => format!("systemctl restart {}", quote(unit)),
            Self::Select(engine) => format!("cluster engine {}", engine.name()),
        };
        // Every user who can open the file can also lock it.
        format!("(umask 077; : >>{LOCK}) && flock {LOCK} sh -c {}", quote(&line))
    }

    /// The input of the command.
    pub(super) fn input(&self) -> Vec<u8> {
        let Self::WriteJournal(journal) = self else { return Vec::new() };
        serde_json::to_vec(journal).unwrap_or_default()
    }

    /// Seconds.
    pub(super) const fn timeout(&self) -> u32 {
        let is_long =
            matches!(self, Self::AwaitIdle | Self::Stop(_) | Self::Start(_) | Self::Restart(_));
        if is_long { UNIT_TIMEOUT } else { QUERY_TIMEOUT }
    }
}
