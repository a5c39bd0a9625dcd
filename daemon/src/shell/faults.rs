//! The report of this daemon about its local faults, which the status of every node shows.
//!
//! To add a fault, give it a `FaultKind` in the client protocol, a line in [`Shell::faults`], and
//! its problem in the crate `health`.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

use client::faults::{Fault, FaultKind};
use client::proto::FaultList;
use confdb::cluster::fencing::proof;
use confdb::replica::Edition;
use totem::{Instant, NodeId};
use tracing::warn;

use super::Shell;
use super::lookup::own_name::OwnName;
use super::reload::{Done, ReloadError};
use super::unproven::Unproven;
use crate::settings::map_keys::service_count;
use crate::stack::effect::{NodeState, Report};

/// Interval between two collections, for the faults that cause no event. It needs no timer, because
/// the ring wakes the loop.
const INTERVAL: Duration = Duration::from_millis(500);

/// Interval between two attempts to make a file private.
const PROTECT_INTERVAL: Duration = Duration::from_secs(3);

/// The interval after a timeout. Each attempt leaves a thread behind while the disk hangs.
const PROTECT_BACKOFF: Duration = Duration::from_secs(600);

/// Maximum number of unsafe settings in a report. `ccs_config_validate` lists all.
const MAX_HAZARDS: usize = 4;

/// The protocol that `dlm_controld` has set in the kernel: 0 for TCP, 1 for SCTP. No disk delays
/// the read.
const DLM_PROTOCOL: &str = "/sys/kernel/config/dlm/cluster/protocol";

#[derive(Debug)]
pub(super) struct Faults {
    started: Instant,
    /// Time of the next collection.
    pub(super) due: Instant,
    /// Why the configuration in use is not in its file.
    pub(super) unstored: Option<String>,
    pub(super) unproven: Unproven,
    /// The version in use at the last collection, and its unsafe settings.
    edition: Option<Edition>,
    hazards: Vec<Fault>,
    /// Whether that version has a group of files with this node.
    needs_files: bool,
    /// Whether that version has several networks.
    has_links: bool,
    /// A file with secrets that others can read, and why.
    exposed: Option<String>,
    /// Time of the next correction of the modes of such files.
    protect_at: Option<Instant>,
    own_name: OwnName,
    /// The nodes under whose ids another host was refused, and ended, since they were members.
    other_hosts: BTreeSet<NodeId>,
}

impl Faults {
    pub(super) fn new(now: Instant) -> Self {
        Self {
            started: now,
            due: now,
            unstored: None,
            unproven: Unproven::default(),
            edition: None,
            hazards: Vec::new(),
            needs_files: false,
            has_links: false,
            exposed: None,
            protect_at: Some(now),
            own_name: OwnName::default(),
            other_hosts: BTreeSet::new(),
        }
    }

    pub(super) fn on_report(&mut self, now: Instant, report: &Report) {
        self.due = now;
        if let Report::OtherHost { node, .. } = report {
            self.other_hosts.insert(*node);
        }
    }

    /// Makes a correction of the modes due if a job has found or written new files.
    pub(super) const fn protect_after(&mut self, now: Instant, done: &Done) {
        if matches!(
            done,
            Done::Fetched(_, Ok(_)) | Done::Activated(_, Ok(())) | Done::Matched(Ok(_))
        ) {
            self.protect_at = Some(now);
        }
    }

    pub(super) fn on_protected(
        &mut self,
        now: Instant,
        result: Result<Option<String>, ReloadError>,
    ) {
        let Ok(exposed) = result else {
            self.protect_at = Some(now + PROTECT_BACKOFF);
            return;
        };
        if let Some(why) = exposed.as_ref().filter(|_| exposed != self.exposed) {
            let danger = "every user can read the secrets in a file";
            warn!(target: "confdb", "{danger}: cannot change the mode of {why}");
        }
        self.protect_at = self.protect_at.or(exposed.as_ref().map(|_| now + PROTECT_INTERVAL));
        self.exposed = exposed;
    }

    /// Evaluates the text in use for node `me`, unless it is the same as last time.
    fn review(&mut self, edition: Edition, text: &[u8], me: u32) {
        if self.edition.replace(edition) == Some(edition) {
            return;
        }
        let fault = |confdb::Problem { path, what, expected, .. }: &confdb::Problem| {
            let expected = expected.as_ref().map(|it| format!("; expected: {it}"));
            let detail = format!("{path}: {what}{}", expected.unwrap_or_default());
            Fault::new(FaultKind::UnsafeSetting, &detail)
        };
        let read = confdb::load::configuration("", text).ok();
        let hazards = read.iter().flat_map(confdb::Configuration::hazards);
        self.hazards = hazards.take(MAX_HAZARDS).map(fault).collect();
        let needs_proofs =
            |tree| service_count(tree) > 0 || !proof::of_methods(tree, false).is_empty();
        self.unproven.needs_proofs = read.as_ref().is_some_and(|it| needs_proofs(&it.tree));
        self.has_links = read.as_ref().is_some_and(|it| !it.cluster.links.is_empty());
        self.needs_files = read.is_some_and(|read| {
            let node = read.cluster.nodes.iter().find(|it| it.id.get() == me);
            let mut groups = read.cluster.files.iter().flat_map(|it| &it.groups);
            node.is_some_and(|node| groups.any(|it| it.has_node(&node.name)))
        });
    }

    /// Why the lock manager of the kernel, with this file, would not outlast the first network.
    fn dlm_hazard(&self, protocol: &Path) -> Option<&'static str> {
        let uses_tcp = || std::fs::read_to_string(protocol).is_ok_and(|it| it.trim() == "0");
        (self.has_links && uses_tcp()).then_some(
            "/etc/dlm/dlm.conf: with TCP, GFS2 hangs when the first network fails; expected: \
             protocol=sctp on all nodes (docs/storage.md)",
        )
    }
}

impl Shell {
    /// Passes the present faults to the stack, which sends them if they have changed.
    pub(super) fn report_faults(&mut self, now: Instant) {
        self.faults.due = now + INTERVAL;
        self.compare_files_if_due(now);
        if self.faults.protect_at.take_if(|at| *at <= now).is_some() {
            self.sources.reload.protect();
        }
        if !self.embedded {
            self.faults.own_name.poll(now, self.sources.names.known());
        }
        let me = self.sources.net.addresses().me().get();
        self.faults.review(self.stack.edition(), self.stack.text(), me);
        self.update_unproven();
        if !self.faults.other_hosts.is_empty() {
            let nodes = self.stack.nodes();
            let is_absent =
                |id| nodes.iter().any(|it| it.id == id && it.state != NodeState::Member);
            self.faults.other_hosts.retain(|id| is_absent(*id));
        }
        let started = self.wall.saturating_add(self.faults.started.since(Instant::ORIGIN));
        let started = i64::try_from(started.as_secs()).unwrap_or(i64::MAX);
        let list = FaultList { faults: self.faults(now), started };
        self.stack.set_faults(now, list.into_report());
    }

    /// The refused hosts, and those that may get the key for a version that is not in use.
    fn foreign_hosts(&self) -> impl Iterator<Item = Fault> {
        let refused = self.faults.other_hosts.iter().map(|id| (FaultKind::OtherHost, id.get()));
        let guests = self.stack.guests().into_iter().map(|id| (FaultKind::Guest, id));
        let guests = guests.filter(|_| !self.sources.reload.has_staged_text());
        refused.chain(guests).map(|(kind, id)| Fault::new(kind, "").about(id))
    }

    /// The faults, the most important first, since a long list is cut.
    fn faults(&self, now: Instant) -> Vec<Fault> {
        // The program of a witness reports its vote itself, with the cause.
        let lacks_vote = self.stack.lacks_device_vote() && !self.stack.has_witness();
        let dlm = self.faults.dlm_hazard(Path::new(DLM_PROTOCOL)).filter(|_| !self.embedded);
        let in_memory = self.recorder.as_ref().filter(|it| it.is_in_memory).map(|_| {
            let me = self.reporter.name(self.sources.net.addresses().me());
            format!(
                "state directory of {me}: it is in memory, so a reboot loses the last quorum; \
                 expected: /var/lib/cluster on a disk"
            )
        });
        let other_file = (self.corosync.has_other_file() && self.faults.unstored.is_none())
            .then(|| format!("cluster.conf {}", self.stack.edition().version));
        let other_key = self.corosync.other_key().map(|it| format!("keyfile {}", it.display()));
        let other_entries = self.follower.differs_from(self.stack.edition());
        let other_entries = (other_entries && self.stack.polls_directory())
            .then(|| format!("directory {}", self.stack.edition().version));
        let own_name = self.faults.own_name.fault().map(|it| format!("own name {it}"));
        let texts = [
            (FaultKind::NeedsFiles, self.faults.needs_files.then_some("")),
            (FaultKind::Unstored, self.faults.unstored.as_deref()),
            (FaultKind::CachedCopy, self.follower.copy()),
            (FaultKind::NoDeviceVote, lacks_vote.then_some("")),
            (FaultKind::ExposedFile, self.faults.exposed.as_deref()),
            (FaultKind::Unused, self.corosync.differences().or(other_file.as_deref())),
            (FaultKind::Unused, other_key.as_deref()),
            (FaultKind::Unused, other_entries.as_deref()),
            (FaultKind::Unused, own_name.as_deref()),
            (FaultKind::UnsafeSetting, dlm),
            (FaultKind::UnsafeSetting, in_memory.as_deref()),
        ];
        let texts = texts.into_iter().filter_map(|(kind, text)| Some(Fault::new(kind, text?)));
        let old = self.stack.old_nodes().iter().map(|(node, release)| {
            Fault::new(FaultKind::OldRelease, &release.to_string()).about(node.get())
        });
        let waits = self.waits(now).into_iter().map(|wait| Fault::new(FaultKind::Wait, &wait));
        let links = self.sources.net.rows().filter(|row| row.dead).map(|row| {
            Fault::new(FaultKind::LinkDown, &row.link.to_string()).about(row.way.node.get())
        });
        let texts = texts.chain(self.register_faults()).chain(self.foreign_hosts());
        texts.chain(old).chain(waits).chain(links).chain(self.faults.hazards.clone()).collect()
    }
}

#[cfg(test)]
mod tests {
    use testbed::scratch::Scratch;

    use super::{Faults, Instant};

    #[test]
    fn a_lock_manager_with_tcp_is_a_fault_with_several_networks() {
        let scratch = Scratch::new("dlm-protocol").expect("writable");
        let file = scratch.path().join("protocol");
        for (has_links, protocol, is_fault) in
            [(true, "0", true), (true, "1", false), (false, "0", false)]
        {
            std::fs::write(&file, format!("{protocol}\n")).unwrap();
            let faults = Faults { has_links, ..Faults::new(Instant::ORIGIN) };
            assert_eq!(faults.dlm_hazard(&file).is_some(), is_fault, "{has_links} {protocol}");
        }
    }
}
