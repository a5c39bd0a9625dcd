//! Configuration changes by administrators, and the helper processes of the daemons that read and
//! write configuration files.
//!
//! A node never refuses a version that is already active on another node. It could not follow the
//! cluster then, and nothing would bring it back.

use core::time::Duration;
use std::collections::BTreeMap;

use confdb::edit::batch::{self, PathEdit};
use confdb::replica::{self, Ticket, VersionStatus};
use daemon::stack::command::RequestId;
use daemon::stack::effect::{FileJob, NotReloaded, Reloaded, Report};

use super::{ScheduledEvent, World};
use crate::check::versions::Event;
use crate::conf::{self, VoteChange};
use crate::disk::{DiskState, Text};
use crate::faults::RingState;

/// Delay before the result of a helper is offered again to a paused daemon.
const RETRY_DELAY: Duration = Duration::from_millis(5);

/// State of the administrators.
#[derive(Clone, Debug, Default)]
pub(super) struct Admin {
    serial: u64,
    newest: u64,
    /// The node that cannot use a text, by text.
    refusers: BTreeMap<Text, usize>,
    /// How often each node has applied an operator's change of votes.
    vote_changes: BTreeMap<usize, u32>,
    /// The member whose log asks for a higher version, because another node is ahead.
    advised: Option<usize>,
    has_followed_advice: bool,
}

/// A finished task of a daemon's helper process.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum HelperResult {
    /// The configuration file was read.
    Fetched(RequestId),
    /// A new file is being written next to the active one, with this ticket of the disk, or the
    /// node refused it.
    Staged(Ticket, Result<u64, String>),
    /// A new file is replacing the active one, with this ticket of the disk.
    Activated(Ticket, u64),
}

impl World {
    /// Changes the version of the file that a node reads at its next start.
    pub fn set_version(&mut self, node: usize, version: u64) {
        let text = self.write(version);
        self.nodes[node].disk.set_conf(text);
    }

    /// Changes the votes in the first file, which the node reads at its next start.
    pub(super) fn edit(&mut self, node: usize, change: &VoteChange) {
        self.trace.story(self.now, Some(node), || format!("the file is edited: {change:?}"));
        self.nodes[node].disk.set_conf(conf::text_with(&self.plan, 1, 0, change));
    }

    /// Creates a new text and informs the checkers.
    fn write(&mut self, version: u64) -> Text {
        self.write_votes(version, &VoteChange::default())
    }

    fn write_votes(&mut self, version: u64, change: &VoteChange) -> Text {
        self.admin.serial += 1;
        self.admin.newest = self.admin.newest.max(version);
        let text = conf::text_with(&self.plan, version, self.admin.serial, change);
        self.observe_version(0, Event::Wrote(text.clone()));
        text
    }

    pub(super) fn reload(&mut self, node: usize, newer: u64, refuser: Option<usize>) {
        let text = self.write(self.admin.newest.max(1) + newer);
        if let Some(refuser) = refuser {
            self.admin.refusers.insert(text.clone(), refuser);
        }
        self.trace.story(self.now, Some(node), || {
            format!("version -r, the file has version {}", conf::version(&text))
        });
        self.nodes[node].reload(self.now, text);
        self.settle(node);
    }

    /// Notes what [`Self::follow_advice`] needs from the log of a node.
    pub(super) fn read_log(&mut self, node: usize, report: &Report) {
        if let Report::VotesSet { .. } = report {
            *self.admin.vote_changes.entry(node).or_default() += 1;
        }
        if let Report::Version { event, .. } = report
            && let replica::Event::VersionMismatch { status, wanted, .. } = *event
            && status == VersionStatus::Ahead
            && self.checks.versions().of(node) == Some(wanted)
        {
            self.admin.advised = Some(node);
        }
    }

    /// Whether the manual permits a quorum of nodes that have all missed a version: in two-node
    /// mode, or after an operator has set votes on only some of the nodes.
    fn may_diverge(&self) -> bool {
        let changes = |node| self.admin.vote_changes.get(&node);
        self.plan.two_node || (1..self.nodes.len()).any(|node| changes(node) != changes(0))
    }

    /// Activates the higher version that a log asks for, once in a run. Returns whether it did.
    pub(super) fn follow_advice(&mut self) -> bool {
        let version = |node| self.checks.versions().of(node);
        let newest = (0..self.nodes.len()).filter_map(version).max();
        let is_due = self.may_diverge() && !self.admin.has_followed_advice;
        let advised = self.admin.advised.filter(|&node| is_due && version(node) < newest);
        let Some(node) = advised else { return false };
        self.admin.has_followed_advice = true;
        let text = conf::renumbered(self.nodes[node].text(), self.admin.newest + 1);
        self.observe_version(0, Event::Wrote(text.clone()));
        self.trace.story(self.now, Some(node), || "version -r, as the log advises".into());
        self.nodes[node].reload(self.now, text);
        self.settle(node);
        true
    }

    pub(super) fn revote(&mut self, node: usize, change: &VoteChange) {
        let text = self.write_votes(self.admin.newest.max(1) + 1, change);
        self.trace.story(self.now, Some(node), || {
            format!("version -r, the file has version {}: {change:?}", conf::version(&text))
        });
        self.nodes[node].reload(self.now, text);
        self.settle(node);
    }

    /// A client changes a key of the running configuration. `refuser` cannot use the result.
    pub fn write_key(&mut self, node: usize, words: &str, step: PathEdit, refuser: Option<usize>) {
        self.trace.story(self.now, Some(node), || words.to_owned());
        let steps = vec![step];
        let changed = batch::apply("cluster.conf", self.nodes[node].text(), &steps).ok();
        // A file that no node could start with is not proposed.
        let sound = |text: &String| confdb::load::configuration("", text.as_bytes()).is_ok();
        let text = changed.filter(sound).map(|text| Text::from(text.into_bytes()));
        if let Some(text) = &text {
            self.admin.newest = self.admin.newest.max(conf::version(text));
            self.observe_version(0, Event::Wrote(text.clone()));
            self.admin.refusers.extend(refuser.map(|refuser| (text.clone(), refuser)));
        }
        self.nodes[node].write(self.now, words, steps, text);
        self.settle(node);
    }

    /// A node has gained or lost access to the LDAP directory.
    pub fn sees(&mut self, node: usize, sees: bool) {
        self.trace.story(self.now, Some(node), || {
            format!("{} the directory", if sees { "reaches" } else { "does not reach" })
        });
        self.nodes[node].look(self.now, sees);
        self.settle(node);
    }

    pub(super) fn directory(&mut self, everyone: bool) {
        let text = self.write(self.admin.newest.max(1) + 1);
        self.trace.story(self.now, None, || {
            format!("the directory has version {}", conf::version(&text))
        });
        for node in 0..self.nodes.len() {
            let runs = self.nodes[node].is_up() && !self.nodes[node].is_paused();
            if runs && (everyone || self.nodes[node].polls_directory()) {
                self.trace.story(self.now, Some(node), || "proposes what it has".into());
                self.nodes[node].reload(self.now, text.clone());
                self.settle(node);
            }
        }
    }

    pub(super) fn reloaded(
        &mut self,
        node: usize,
        request: RequestId,
        result: &Result<Reloaded, NotReloaded>,
    ) {
        let words = self.nodes[node].question(request);
        let words = words.unwrap_or_else(|| "version -r".into());
        self.trace.story(self.now, Some(node), || match result {
            Ok(Reloaded { version, .. }) => format!("{words}: all use version {version}"),
            Err(why) => format!("{words}: {why}"),
        });
        self.figures.count(match result {
            Ok(_) => "configuration changed",
            Err(_) => "configuration not changed",
        });
        if let Some(text) = self.nodes[node].versions.files.remove(&request)
            && result.is_ok()
        {
            self.observe_version(node, Event::Notified(text));
        }
    }

    /// Executes a file operation for a stack.
    pub(super) fn file(&mut self, node: usize, job: FileJob) {
        match job {
            FileJob::Fetch(request) => self.fetch(node, request),
            FileJob::Try { .. } => unreachable!("the simulator never requests a dry run"),
            FileJob::Stage { ticket, version, text, .. } => {
                self.stage(node, ticket, version, text);
            }
            FileJob::Unstage(ticket) => self.unstage(node, ticket),
            FileJob::Activate { ticket, .. } => self.activate(node, ticket),
        }
    }

    fn fetch(&mut self, node: usize, request: RequestId) {
        let after = self.draw(self.plan.disk);
        self.help(node, after, HelperResult::Fetched(request));
    }

    fn stage(&mut self, node: usize, ticket: Ticket, version: u64, text: Text) {
        self.trace.fine(self.now, Some(node), || format!("stage version {version}"));
        let full = self.nodes[node].disk.health == DiskState::Full;
        let refuses = full || self.admin.refusers.get(&text) == Some(&node);
        let refuses = refuses && !self.checks.versions().is_in_force(&text);
        self.nodes[node].versions.staged.insert(ticket, (version, text.clone()));
        let done = if refuses {
            self.observe_version(node, Event::Refuses(text.clone()));
            Err("it does not fit here".to_owned())
        } else {
            Ok(self.nodes[node].disk.stage(version, text, &mut self.rng))
        };
        let after = self.draw(self.plan.disk);
        self.help(node, after, HelperResult::Staged(ticket, done));
        self.fires_on(node, RingState::Staging);
    }

    fn unstage(&mut self, node: usize, ticket: Ticket) {
        if let Some((version, _)) = self.nodes[node].versions.staged.remove(&ticket) {
            self.nodes[node].disk.unstage(version);
        }
    }

    fn activate(&mut self, node: usize, ticket: Ticket) {
        let Some((version, text)) = self.nodes[node].versions.staged.remove(&ticket) else {
            return;
        };
        self.trace.story(self.now, Some(node), || format!("uses version {version}"));
        self.observe_version(node, Event::GoesBy(text.clone()));
        let done = self.nodes[node].disk.activate(version, text);
        let after = self.draw(self.plan.disk);
        self.help(node, after, HelperResult::Activated(ticket, done));
        self.fires_on(node, RingState::Switching);
    }

    fn help(&mut self, node: usize, after: Duration, done: HelperResult) {
        let boot = self.nodes[node].boot();
        self.schedule(after, ScheduledEvent::Helped { node, boot, done });
    }

    pub(super) fn helped(&mut self, node: usize, boot: u64, done: HelperResult) {
        if self.nodes[node].boot() != boot || !self.nodes[node].is_up() {
            return;
        }
        let stuck = self.nodes[node].disk.health == DiskState::Stuck;
        if self.nodes[node].is_paused() || stuck {
            self.help(node, RETRY_DELAY, done);
            return;
        }
        let now = self.now;
        match done {
            HelperResult::Fetched(request) => self.nodes[node].fetched(now, request),
            HelperResult::Staged(ticket, result) => {
                let result = result.map(|disk| self.nodes[node].disk.written(disk));
                if self.fires_on(node, RingState::Accepting) && !self.nodes[node].is_up() {
                    return;
                }
                self.nodes[node].staged(&self.plan, now, ticket, result);
            }
            HelperResult::Activated(ticket, disk) => {
                self.nodes[node].disk.written(disk);
                let text = self.nodes[node].disk.conf().clone();
                self.observe_version(node, Event::OnDisk(text));
                self.nodes[node].activated(now, ticket);
            }
        }
        self.settle(node);
    }
}
