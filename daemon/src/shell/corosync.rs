//! Behaviour that the tools for Corosync expect of a node with a `corosync.conf`.
//!
//! **A new key at a reload.** Each node accepts the new key before it accepts the version, and
//! encrypts with it when the version is committed. So all members can decrypt it by then.
//!
//! **A newer file than that of the cluster**: it was edited before a start, as by Puppet, or the
//! members have missed a reload. The node joins with the text of the cluster, and then requests a
//! reload. As in Corosync, votes that the file adds are expected only when they are present:
//! otherwise the restart of the next node could cost the quorum.
//!
//! **Writes to the map.** A key of `totem` or `logging` applies to this node until the next reload.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use client::map::UNUSED;
use confdb::Value;
use confdb::load::corosync::{Details, is_corosync};
use confdb::replica::Ticket;
use quorum::Votes;
use totem::Instant;
use totem::seal::Keyring;
use tracing::{error, info};

use super::last_quorum::Recorder;
use super::reload::{OnDisk, ReloadError};
use super::start::evaluate::Evaluation;
use super::{OWN, Shell};
use crate::options::Options;
use crate::settings::{KeySource, Settings};
use crate::stack::command::{Command, Leave, MapCommand, RequestId, VoteCommand};
use crate::stack::effect::{Found, KeyRefused, NodeState, NotReloaded, Refusal, Reply};
use crate::stack::map::Which;
use crate::stack::reconfigure::{Reconfiguration, Shown};

/// Keys that programs may set, besides those that `runtime.config` shows. `logging.logfile` would
/// let them write to any file.
const WRITABLE: &str = "logging.debug logging.logfile_priority logging.syslog_facility \
                        logging.syslog_priority logging.timestamp logging.to_logfile \
                        logging.to_stderr logging.to_syslog totem.token_coefficient \
                        totem.token_warning";

/// Interval between two comparisons of the files with the settings in use.
const COMPARE_INTERVAL: Duration = Duration::from_secs(10);

/// The interval while they differ, so that a repair shows soon on all nodes.
const RECHECK_INTERVAL: Duration = Duration::from_secs(1);

/// The interval after a timeout. Each comparison leaves a thread behind while the disk hangs.
const COMPARE_BACKOFF: Duration = Duration::from_secs(600);

/// The request that proposes an edited file.
pub(super) const PROPOSAL: RequestId = RequestId { session: OWN, number: u64::MAX };

/// State of a node with a `corosync.conf`, and of the comparisons of either kind of file.
#[derive(Debug, Default)]
pub(super) struct Corosync {
    /// Settings of the file at the start.
    details: Option<Details>,
    /// Name of the cluster at the start.
    name: String,
    /// `None` with a `cluster.conf`.
    step: Option<Step>,
    /// Keys and objects of the configuration that programs see.
    shown: Shown,
    /// The text in use, and its settings with the `uidgid.d` that the last reload has read.
    read_for_reload: Option<(Arc<[u8]>, Box<Evaluation>)>,
    /// Votes that the members expected when the edited file was proposed.
    former_expected: Votes,
    /// The proposal whose key this node accepts already.
    new_key: Option<Ticket>,
    /// Requests for [`UNUSED`]. They share one job, since every user may send them.
    comparing: Vec<RequestId>,
    /// Number of comparisons that have no result yet.
    comparisons: usize,
    /// Time of the next comparison without a request; `None` if it is due.
    compare_at: Option<Instant>,
    /// The last value of [`UNUSED`].
    unused: String,
    /// Number of comparisons in a row in which `cluster.conf` or a key file was not in use.
    mismatches: u8,
    /// The key file that has caused the last of them.
    other_key: Option<PathBuf>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Step {
    /// This node uses its file, and has not been quorate with it.
    Started,
    /// This node uses the text of the cluster, and will propose its newer file as a member.
    Deferred,
    Settled,
}

impl Corosync {
    /// The state of a node that starts with this text.
    pub(super) fn new(options: &Options, settings: &Settings, text: &[u8]) -> Self {
        if options.no_config || !is_corosync("", text) {
            return Self::default();
        }
        let read = confdb::load::configuration("", text).ok();
        Self {
            details: read.and_then(|read| Details::of(&read.tree, &read.cluster)),
            step: Some(Step::Started),
            shown: settings.shown.clone(),
            name: settings.cluster.name.clone(),
            ..Self::default()
        }
    }

    /// Whether the configuration is a `corosync.conf`.
    pub(super) const fn is_used(&self) -> bool {
        self.step.is_some()
    }

    /// Handles the switch to another text.
    pub(super) fn on_switch(&mut self, new: &Evaluation) {
        self.mismatches = 0;
        if let Some(step) = &mut self.step {
            *step = if new.has_newer_file { Step::Deferred } else { Step::Settled };
            self.shown.clone_from(&new.settings.shown);
            // It refers to the old text. The write of the new one is followed by a comparison.
            self.unused.clear();
        }
    }

    /// The value of [`UNUSED`], if the last comparison has found a difference.
    pub(super) fn differences(&self) -> Option<&str> {
        Some(self.unused.as_str()).filter(|it| !it.trim().is_empty())
    }

    /// Whether `cluster.conf` is not the text in use. A change may cause a single difference.
    pub(super) const fn has_other_file(&self) -> bool {
        self.mismatches > 1 && self.other_key.is_none()
    }

    /// A key file of `cluster.conf` that is missing, or has no key that this node uses.
    pub(super) fn other_key(&self) -> Option<&Path> {
        self.other_key.as_deref().filter(|_| self.mismatches > 1)
    }

    /// Handles the result of a comparison of `cluster.conf`. This node has the `held` keys.
    pub(super) fn on_matched(
        &mut self,
        now: Instant,
        result: Result<OnDisk, ReloadError>,
        held: &Keyring,
    ) {
        let held = [Some(held.current()), held.next(), held.old()];
        let differs = (self.mismatches.saturating_add(1), RECHECK_INTERVAL);
        let (mismatches, interval) = match result {
            Ok(OnDisk { has_text: true, keys }) => {
                let mut keys = keys.into_iter();
                let other = keys.find(|(_, key)| key.is_none() || !held.contains(&key.as_ref()));
                self.other_key = other.map(|(path, _)| path);
                if self.other_key.is_some() { differs } else { (0, COMPARE_INTERVAL) }
            }
            Err(ReloadError::Timeout { .. }) => (self.mismatches, COMPARE_BACKOFF),
            Ok(OnDisk { has_text: false, .. }) | Err(_) => {
                self.other_key = None;
                differs
            }
        };
        self.mismatches = mismatches;
        self.compare_at = self.compare_at.map(|_| now + interval);
        self.comparisons -= 1;
    }

    /// Makes a comparison due, because the files or the settings have changed.
    pub(super) const fn compare_soon(&mut self) {
        self.mismatches = 0;
        self.compare_at = None;
    }

    /// Whether this node can change to the key of these settings. The admission by address
    /// recognizes only the public key of the name at the start.
    fn can_use_key(&self, new: &Settings) -> bool {
        new.key.is_secret() || new.cluster.name == self.name
    }

    /// Whether programs may set this key of the file.
    fn is_writable(&self, key: &str) -> bool {
        let keys = &self.shown.keys;
        WRITABLE.split(' ').any(|name| name == key)
            || keys.iter().any(|(name, _)| name.strip_prefix("runtime.config.") == Some(key))
    }
}

impl Shell {
    /// Applies the settings of a `corosync.conf` before the first packet.
    pub(super) fn start_corosync(&mut self) {
        if let Some(details) = self.corosync.details.take() {
            self.sources.net.set_dscp(details.dscp);
            self.sources.net.follow_renamed_cluster();
            self.reporter.set_corosync();
        }
    }

    // -- keys -----------------------------------------------------------------------------------

    /// Compares the key file with the key in use. An unreadable file counts as changed, so that the
    /// reload fails with the reason.
    pub(super) fn on_file_read(
        &mut self,
        text: Arc<[u8]>,
        new: Option<Box<Evaluation>>,
        is_outdated: bool,
    ) {
        self.stack.set_outdated_file(is_outdated);
        let key = new.as_ref().map(|new| &new.keys.current);
        let is_new = key != Some(self.held_keys().current());
        self.stack.set_new_key(is_new);
        if let Some(new) = &new {
            self.stack.set_authkey(self.clock.now(), new.keys.authkey.clone());
        }
        self.corosync.read_for_reload = new.map(|new| (text, new));
    }

    /// Accepts packets with the key of a proposed `corosync.conf`, or with the new content of the
    /// key file of a `cluster.conf`. The members switch only if all of them have read the same key.
    pub(super) fn accept_key(
        &mut self,
        ticket: Ticket,
        new: Box<Evaluation>,
    ) -> Result<Box<Evaluation>, ReloadError> {
        let is_proposed = self.sources.reload.text(ticket).is_some_and(|text| !text.in_use);
        let current = self.held_keys().current().clone();
        let is_known = if new.details.is_some() {
            self.corosync.can_use_key(&new.settings)
        } else {
            let is_changing = new.keys.next.is_some() || self.held_keys().next().is_some();
            let is_file = matches!(new.settings.key, KeySource::File(_));
            // An absent node may have kept the old key.
            let is_complete = self.stack.nodes().iter().all(|it| it.state == NodeState::Member);
            is_file && is_complete && !is_changing && !new.has_revoked_file
        };
        if is_proposed && is_known && new.keys.current != current {
            self.set_next_key(Some(new.keys.current.clone())).map_err(ReloadError::NewKey)?;
            self.corosync.new_key = Some(ticket);
        }
        Ok(new)
    }

    /// Stops accepting the key of a proposal that has failed.
    pub(super) fn forget_key(&mut self, ticket: Ticket) {
        if self.corosync.new_key.take_if(|it| *it == ticket).is_some() {
            // Keeping the key in use cannot fail.
            let _ = self.set_next_key(None);
        }
    }

    // -- settings of this node -------------------------------------------------------------------

    /// Passes a request to the stack, unless it concerns a key of the map that has an effect.
    pub(super) fn command(&mut self, now: Instant, request: RequestId, mut command: Command) {
        if let Some(reply) = self.guard_replacements(request.session, &command) {
            return self.sources.ipc.reply(request, &reply);
        }
        if let Some(reply) = self.consent_request(&command) {
            return self.sources.ipc.reply(request, &reply);
        }
        if matches!(command, Command::Leave(Leave { remove: true, .. }))
            && self.recorder.as_ref().is_some_and(Recorder::is_unwritable)
        {
            return self.sources.ipc.reply(request, &Reply::Refused(Refusal::NoRecord));
        }
        if let Command::Map(MapCommand::Get { map: Which::Keys, key }) = &command
            && key == UNUSED
            && self.corosync.step.is_some()
        {
            if self.corosync.comparing.is_empty() {
                self.compare_files();
            }
            return self.corosync.comparing.push(request);
        }
        if let Command::Map(MapCommand::Set { map: Which::Keys, key, value }) = &command
            && self.corosync.step.is_some()
        {
            let is_word = || value.to_string().bytes().all(|it| it.is_ascii_alphanumeric());
            if self.corosync.is_writable(key) && is_word() {
                return self.sources.reload.set_key(request, key.clone(), value.to_string());
            }
            if key == "runtime.force_gather" {
                if *value != Value::from("no") {
                    self.stack.force_gather(now);
                }
                return self.sources.ipc.reply(request, &Reply::Map(Ok(Found::Done)));
            }
            if let ("quorum.expected_votes", &Value::U32(votes)) = (key.as_str(), value) {
                command = Command::Vote(VoteCommand::Expected(Votes::new(votes)));
            }
        }
        self.stack.command(now, request, command);
    }

    /// Starts the periodic comparison, by which other nodes learn of unused files.
    pub(super) fn compare_files_if_due(&mut self, now: Instant) {
        let Corosync { comparisons, compare_at, .. } = self.corosync;
        if !self.embedded && comparisons == 0 && compare_at.is_none_or(|at| at <= now) {
            self.compare_files();
        }
    }

    fn compare_files(&mut self) {
        self.corosync.comparisons += 1;
        self.corosync.compare_at = Some(self.clock.now());
        self.sources.reload.compare();
    }

    /// Answers the requests for [`UNUSED`]. An error could quote a file, so its text is left out.
    /// Votes have a third line if they differ, since a reload keeps them.
    pub(super) fn on_compared(&mut self, new: Result<Option<Box<Evaluation>>, ReloadError>) {
        let has_timed_out = matches!(new, Err(ReloadError::Timeout { .. }));
        self.corosync.unused = match new {
            Ok(Some(new)) => {
                let mut lines = vec![self.unused(&new), new.postponed.join("; ")];
                let votes = self.stack.vote_differences(&new.settings.nodes);
                lines.extend((!votes.is_empty()).then(|| votes.join(", ")));
                lines.join("\n")
            }
            Ok(None) => "corosync.conf".to_owned(),
            Err(_) => "corosync.conf, the key or uidgid.d cannot be read".to_owned(),
        };
        let interval = match self.corosync.differences() {
            Some(_) if has_timed_out => COMPARE_BACKOFF,
            Some(_) => RECHECK_INTERVAL,
            None => COMPARE_INTERVAL,
        };
        // A change during the comparison has made the next one due.
        let next = self.clock.now() + interval;
        self.corosync.compare_at = self.corosync.compare_at.map(|_| next);
        self.corosync.comparisons -= 1;
        // Only the last comparison began after the first of the requests.
        if self.corosync.comparisons > 0 {
            return;
        }
        let reply = Reply::Map(Ok(Found::Value(Value::from(self.corosync.unused.clone()))));
        for request in std::mem::take(&mut self.corosync.comparing) {
            self.sources.ipc.reply(request, &reply);
        }
    }

    /// Names the settings that a reload would change.
    fn unused(&self, new: &Evaluation) -> String {
        let [used, read] = [&self.corosync.shown.keys, &new.settings.shown.keys]
            .map(|keys| keys.iter().cloned().collect::<BTreeMap<String, Value>>());
        let names: BTreeSet<&str> = used.keys().chain(read.keys()).map(String::as_str).collect();
        let differs = |it: &&str| used.get(*it) != read.get(*it) && !it.starts_with("runtime.");
        let is_new = new.keys.current != *self.held_keys().current();
        let key = (is_new && self.corosync.can_use_key(&new.settings)).then_some("the key");
        names.into_iter().filter(differs).chain(key).collect::<Vec<_>>().join(", ")
    }

    /// Applies an evaluation of `text` with a key that a program has set. Only a reload changes the
    /// permissions, which the objects show too.
    pub(super) fn on_overridden(
        &mut self,
        request: RequestId,
        text: &[u8],
        new: Result<Box<Evaluation>, ReloadError>,
    ) {
        let is_applied = new.is_ok_and(|mut new| {
            let is_user = |(key, _): &(String, Value)| key.starts_with("uidgid.");
            let (shown, used) = (&mut new.settings.shown, &self.corosync.shown);
            shown.keys.retain(|it| !is_user(it));
            shown.keys.extend(used.keys.iter().filter(|it| is_user(it)).cloned());
            shown.objects.clone_from(&used.objects);
            self.apply_local_inputs(text, &new)
        });
        let expected = "a value that is valid in corosync.conf";
        let refused = KeyRefused::BadValue { key: "this key".to_owned(), expected };
        let result = if is_applied { Ok(Found::Done) } else { Err(refused) };
        self.sources.ipc.reply(request, &Reply::Map(result));
    }

    /// Applies timeouts, logging and permissions from an evaluation of `text`, if that is in use.
    fn apply_local_inputs(&mut self, text: &[u8], evaluation: &Evaluation) -> bool {
        let settings = &evaluation.settings;
        let new = Reconfiguration { voting: None, ..settings.reconfiguration(0) };
        let is_applied = self.stack.text() == text
            && (new.shown.keys == self.corosync.shown.keys
                || self.stack.reconfigure(self.clock.now(), &new).is_ok());
        if is_applied {
            self.corosync.shown = new.shown;
            self.corosync.compare_soon();
            if let Some(logging) = &self.logging {
                logging.apply(settings.logging.clone(), settings.subsystems.clone());
            }
        }
        is_applied
    }

    /// Applies the other inputs of a reload that has found all files unchanged.
    pub(super) fn finish_unchanged_reload(&mut self) {
        if self.stack.take_unchanged_reload()
            && let Some((text, new)) = self.corosync.read_for_reload.take()
            && self.apply_local_inputs(&text, &new)
        {
            self.sources.reload.clear_keys();
            self.sources.names.review();
        }
    }

    // -- newer files ----------------------------------------------------------------------------

    /// Lets this node join with the text of the cluster, and then propose a newer file.
    pub(super) fn follow_file(&mut self, now: Instant) {
        match self.corosync.step {
            Some(_) if !self.stack.is_member() => self.stack.defer_to_cluster(now),
            Some(Step::Started) if self.stack.is_quorate() => {
                self.corosync.step = Some(Step::Settled);
                self.sources.reload.share(self.stack.cluster_version(), self.stack.text().into());
            }
            Some(Step::Deferred) => {
                self.corosync.step = Some(Step::Settled);
                self.corosync.former_expected = self.stack.expected_votes();
                info!(target: "confdb", "corosync.conf is newer here: proposing it to all nodes");
                self.stack.reload_after_restart(now, PROPOSAL);
            }
            Some(Step::Started | Step::Settled) | None => {}
        }
    }

    /// Handles the result of proposing the newer file.
    pub(super) fn on_file_proposed(&mut self, now: Instant, reply: &Reply) {
        let Reply::Reload(result) = reply else { return };
        match result {
            // Normally the switch has kept the expected votes, but not with a new quorum device,
            // or if another node has proposed its file instead.
            Ok(_) => self.stack.restore_expected_votes(now, self.corosync.former_expected),
            Err(NotReloaded::Unchanged) => {}
            Err(NotReloaded::Interrupted | NotReloaded::NotCurrent) => {
                self.corosync.step = Some(Step::Deferred);
            }
            Err(why) => error!(
                target: "confdb",
                "the edited corosync.conf is kept, but not in use: {}; correct it, and run \
                 corosync-cfgtool -R",
                why.to_string().replace('\n', "; ")
            ),
        }
    }
}
