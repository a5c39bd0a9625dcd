//! The steps of `cluster adopt` on one node. Each can be repeated.

use text::quote_for_script as quote;

use super::journal::Journal;
use super::lock::RUN_LOCK;
use super::prediction::{QUERY_CIB, SIMULATE};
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

const STANDBY: &str = "node=$(crm_node --name) && \
                       crm_attribute --type nodes --node \"$node\" --name standby";

const SAVED_STANDBY: &str = "/run/cluster-adopt-standby";

/// Ends the shell unless the running Pacemaker has a start state.
const REQUIRE_START_STATE: &str = "\
    process=/proc/$(systemctl show pacemaker.service -P MainPID); \
    grep -qazE '^((PCMK|HA)_node_start_state=.*|-s|--standby)$' $process/environ $process/cmdline \
    || { test $? = 1; exit; }";

/// Output of a query if the property or attribute is not set.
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
    /// Prints a word if a run holds the lock of the node. Does not wait for the steps of that run.
    QueryRunLock,
    WriteJournal(Journal),
    RemoveJournal,
    /// Prints the journal of an upgrade, if there is one. An empty file prints a word.
    QueryUpgradeJournal,
    RemoveUpgradeJournal,
    /// Erases the last quorum and the agreed key of an earlier run of `clusterd`.
    EraseState,
    QueryMaintenance,
    /// Sets Pacemaker's `maintenance-mode`, or deletes it.
    SetMaintenance(Option<String>),
    /// Waits until Pacemaker has no pending action.
    Settle,
    /// Prints the state of Pacemaker as XML.
    QueryPacemaker,
    /// Prints the id that the node has there.
    QueryNodeId,
    QueryCib,
    /// Prints the actions that the scheduler plans for this CIB.
    Simulate(String),
    /// Prints the transient attributes that the node has in Pacemaker, as XML.
    QueryAttributes,
    /// Keeps these until the journal is removed, or the host reboots.
    SaveAttributes,
    QuerySavedAttributes,
    SetAttribute(String, String),
    /// Keeps the permanent attribute `standby` in the same way. A second copy changes nothing.
    SaveStandby,
    /// Prints that copy if the start of Pacemaker has overwritten the attribute.
    QueryOverwrittenStandby,
    SetStandby(Option<String>),
    /// Removes both copies, so that a later run does not undo changes of the administrator.
    RemoveCopies,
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
        let [adoption, upgrade] = journal_files();
        let line = match self {
            Self::AwaitIdle => "true".to_owned(),
            Self::QueryRunLock => return query_lock_line(RUN_LOCK),
            Self::WriteJournal(journal) => write_line(journal, self.input().len()),
            Self::RemoveJournal => format!(
                "rm -f {SAVED_ATTRIBUTES} {SAVED_STANDBY} {adoption} {upgrade} && sync {STATE_DIR}"
            ),
            Self::QueryUpgradeJournal => {
                format!("test ! -e {upgrade} || grep -a '[^[:space:]]' {upgrade} || echo empty")
            }
            Self::RemoveUpgradeJournal => format!("rm -f {upgrade} && sync {STATE_DIR}"),
            Self::RemoveCopies => format!("rm -f {SAVED_ATTRIBUTES} {SAVED_STANDBY}"),
            Self::EraseState => {
                format!("rm -f {LAST_QUORUM} {} && sync {STATE_DIR}", agreed::FILES)
            }
            Self::QueryMaintenance => format!("{MAINTENANCE} --query --quiet --default {UNSET}"),
            Self::SetMaintenance(Some(value)) => format!("{MAINTENANCE} --update {}", quote(value)),
            Self::SetMaintenance(None) => format!("{MAINTENANCE} --delete"),
            Self::Settle => format!("crm_resource --wait --timeout {SETTLE_TIMEOUT}"),
            Self::QueryPacemaker => "crm_mon --one-shot --output-as=xml".to_owned(),
            Self::QueryNodeId => "crm_node --cluster-id".to_owned(),
            Self::QueryCib => QUERY_CIB.to_owned(),
            Self::Simulate(_) => SIMULATE.to_owned(),
            Self::QueryAttributes => ATTRIBUTES.to_owned(),
            Self::SaveAttributes => format!("umask 077 && {ATTRIBUTES} >{SAVED_ATTRIBUTES}"),
            Self::QuerySavedAttributes => {
                format!("test ! -e {SAVED_ATTRIBUTES} || cat {SAVED_ATTRIBUTES}")
            }
            Self::SetAttribute(name, value) => {
                format!("attrd_updater --name={} --update={}", quote(name), quote(value))
            }
            Self::SaveStandby => format!(
                "test -s {SAVED_STANDBY} || \
                 {{ {STANDBY} --query --quiet --default {UNSET} >{SAVED_STANDBY}; }}"
            ),
            Self::QueryOverwrittenStandby => {
                format!(
                    "test -s {SAVED_STANDBY} || exit 0; {REQUIRE_START_STATE}; cat {SAVED_STANDBY}"
                )
            }
            Self::SetStandby(Some(value)) => format!("{STANDBY} --update {}", quote(value)),
            Self::SetStandby(None) => format!("{STANDBY} --delete"),
            Self::QueryProxmox => "ha-manager status".to_owned(),
            Self::DisarmProxmox => "ha-manager crm-command disarm-ha freeze".to_owned(),
            Self::ArmProxmox => "ha-manager crm-command arm-ha".to_owned(),
            Self::Stop(units) => stop_line(units),
            Self::Start(units) => start_line(units),
            Self::Restart(unit) => format!("systemctl restart {}", quote(unit)),
            Self::Select(engine) => format!("cluster engine {}", engine.name()),
        };
        // Every user who can open the file can also lock it.
        format!("(umask 077; : >>{LOCK}) && flock {LOCK} sh -c {}", quote(&line))
    }

    /// The input of the command.
    pub(super) fn input(&self) -> Vec<u8> {
        if let Self::Simulate(cib) = self {
            return cib.clone().into_bytes();
        }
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

/// Starts units, and prints the end of their log if that fails.
fn start_line(units: &[String]) -> String {
    let units = units.iter().map(|unit| quote(unit)).collect::<Vec<_>>().join(" ");
    format!(
        "systemctl start {units} || \
         {{ journalctl -q -o cat -n 5 $(printf ' -u %s' {units}) >&2; exit 1; }}"
    )
}

/// The journals of a switch and of an upgrade.
fn journal_files() -> [String; 2] {
    ["adoption", "upgrade"].map(|it| format!("{STATE_DIR}/{it}.json"))
}

/// The journal arrives on stdin, and a lost connection may cut it off. Copies in `/run` that have
/// outlived their journal are outdated.
fn write_line(journal: &Journal, length: usize) -> String {
    let [adoption, upgrade] = journal_files();
    let file = if journal.restarts.is_some() { upgrade } else { adoption };
    format!(
        "test -e {file} || rm -f {SAVED_ATTRIBUTES} {SAVED_STANDBY}; \
         mkdir -p {STATE_DIR} && cat >{file}.new && test $(wc -c <{file}.new) = {length} && \
         sync {file}.new && mv {file}.new {file} && sync {STATE_DIR} {STATE_DIR}/.."
    )
}

/// The lock is shared, so that two queries do not see each other. 75 is `EX_TEMPFAIL`.
fn query_lock_line(file: &str) -> String {
    format!(
        "test ! -e {file} || flock --shared --nonblock --conflict-exit-code 75 {file} true || \
         {{ test $? = 75 && echo locked; }}"
    )
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use rustix::fs::{FlockOperation, flock};

    use super::query_lock_line;
    use crate::scratch::Scratch;

    #[test]
    fn only_the_exclusive_lock_of_a_run_is_reported() {
        let scratch = Scratch::new();
        let path = scratch.path().join("lock");
        let query = || {
            let line = query_lock_line(path.to_str().unwrap());
            let output = Command::new("sh").args(["-c", &line]).output().unwrap();
            assert!(output.status.success(), "{output:?}");
            String::from_utf8(output.stdout).unwrap()
        };
        assert!(query().is_empty() && !path.exists());
        let file = os::file::open_lock(&path).unwrap();
        flock(&file, FlockOperation::LockShared).unwrap();
        assert_eq!(query(), "");
        flock(&file, FlockOperation::LockExclusive).unwrap();
        assert_eq!(query(), "locked\n");
    }
}
