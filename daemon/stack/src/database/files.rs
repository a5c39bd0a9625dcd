//! Reload of a `corosync.conf` (`corosync-cfgtool -R`). As with Corosync, each node reads its own
//! file.
//!
//! 1. The node that receives the request asks all members about their files.
//! 2. It selects one of them ([`selection`]), and the node that has it proposes it to all nodes.
//! 3. All nodes switch to the file at the same position of the message order, or remember it until
//!    a node has started or stopped ([`postponed`]).
//!
//! Requests that meet another proposal are repeated after its end, since Proxmox VE reloads on all
//! nodes at once. So a late request cannot restore an old file.
//!
//! A survey needs no timeout: the shell limits the time for reading a file, the loss of a node ends
//! the ring, and a node that announces another version is skipped.

mod message;
mod postponed;
mod restart;
mod selection;

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use confdb::Configuration;
use confdb::load::corosync::common_digest;
use confdb::replica::Rejection;
use confdb::replica::version::{after, has_revision, number, rank};
use confdb::replica::{Digest, Outcome};
use totem::{Guarantee, NodeId, NodeSet};

use self::message::FileMessage;
use self::postponed::RESUMED;
use self::restart::Restart;
use self::selection::{Objection, Summary, select};
use super::waiting_clients::{PendingChange, ReplyKind, Requester};
use super::{Database, refused};
use crate::api::versions::{NotReloaded, Wanted};
use crate::command::{RequestId, SessionId};
use crate::effect::{Effect, FileJob, Report};
use crate::outbox::Outbox;
use crate::wire::MessageError;

/// Kind of these messages among those of the database.
pub(super) const FILES: u8 = 4;

/// Session id of file jobs for other nodes.
const PEERS: SessionId = SessionId(u64::MAX - 2);

/// Source name in problems of a file that the shell has read earlier.
const OWN: &str = "corosync.conf";

const CONFLICT: &str =
    "its corosync.conf has other changes: copy the right file to all nodes, and reload";

const OLDER: &str = "its corosync.conf is older than the one in use: copy the right file to all \
                     nodes, and reload";

/// Maximum number of files that are read for other nodes at a time.
const MAX_READS: usize = 64;

/// A survey of another node: the id of the node, and the number of the survey.
type PeerSurvey = (NodeId, u32);

/// State of reloads, for the clients of this node and for other nodes.
#[derive(Debug, Default)]
pub(super) struct Files {
    /// Messages that the next step handles.
    received: VecDeque<(NodeId, FileMessage)>,
    /// Number of surveys that this node has started.
    surveys: u32,
    survey: Option<Survey>,
    /// Node that proposes its file for a client of this node, with the number of the survey.
    delegate: Option<(NodeId, u32, PendingChange)>,
    /// Requests that are repeated after the end of the current survey or proposal.
    waiting: Vec<(RequestId, Wanted)>,
    /// Files that the shell reads for other nodes, by request number.
    reading: BTreeMap<u64, PeerSurvey>,
    reads: u64,
    /// File of this node at the last reload, if it was valid.
    own: Option<Vec<u8>>,
    /// Whether that file was in use before the present text, and has not been edited since.
    is_outdated: bool,
    /// Version that this node has started with.
    started: u64,
    /// Highest version before a start with a lower number. Absent nodes may still have it.
    before_restore: Option<u64>,
    /// This node has proposed its file for this survey.
    delegated_by: Option<PeerSurvey>,
    /// Last proposed text, and the options of the request.
    proposed: (Vec<u8>, Wanted),
    /// Text that cannot be used before a node has started or stopped.
    postponed: Option<Vec<u8>>,
    /// Digest of the last text that any member has postponed.
    announced: Option<Digest>,
    /// A remaining member whose file differs from the last proposed text.
    differing: Option<NodeId>,
    /// Digests of the files in the last answers of the nodes, to any survey.
    digests: BTreeMap<NodeId, Digest>,
    /// Digest of a postponed text that an edit or a later reload has withdrawn.
    withdrawn: Option<Digest>,
    /// Whether the nodes have changed since the postponed text was proposed.
    check_postponed: bool,
    /// Whether the ring of the survey has ended.
    is_broken: bool,
    /// Whether a reload has succeeded without another text, and the shell has not handled that.
    is_unchanged: bool,
    restart: Restart,
}

/// A request that waits for the answers of other nodes.
#[derive(Debug)]
struct Survey {
    number: u32,
    author: Requester,
    wanted: Wanted,
    /// Text in use at the time of the request, and the file of this node.
    before: Digest,
    own: Vec<u8>,
    /// Nodes that have not answered.
    missing: NodeSet,
    answers: BTreeMap<NodeId, Summary>,
}

impl Files {
    pub(super) fn new(started: u64) -> Self {
        Self { started, ..Self::default() }
    }
}

impl Database {
    /// Whether the configuration is a `corosync.conf`.
    pub(crate) const fn is_corosync(&self) -> bool {
        has_revision(self.replica.edition().version)
    }

    /// The `config_version` of the text in use.
    pub(super) fn config_version(&self) -> u64 {
        let running = self.is_corosync().then(|| self.running()).flatten();
        running.map_or(number(self.edition().version), |it| it.cluster.config_version.into())
    }

    /// Version of a new text, with a revision for a `corosync.conf`.
    pub(super) fn version_of(&self, new: &Configuration) -> u64 {
        let written = new.cluster.config_version;
        if !self.is_corosync() {
            return written.into();
        }
        let accepted = self.replica.state().accepted.into_iter().max();
        let known = [Some(self.replica.edition()), self.target(), accepted];
        let latest = known.into_iter().flatten().max().map_or(0, |edition| edition.version);
        let former = self.files.before_restore;
        let latest = former.filter(|it| rank(*it) > rank(latest)).unwrap_or(latest);
        let highest = u32::try_from(number(latest)).unwrap_or(u32::MAX).max(written);
        // Absent nodes may have the later revision that this node has started with.
        let started = Some(self.files.started).filter(|it| number(*it) == u64::from(highest));
        after(latest, highest).max(started.unwrap_or(0))
    }

    /// Whether a `corosync.conf` and its key are in use.
    pub(super) fn is_in_use(&self, text: &[u8]) -> bool {
        common_digest(text) == common_digest(self.text()) && !self.has_new_key
    }

    /// Sets whether the file of this node is an unedited predecessor of the text in use.
    pub(crate) const fn set_outdated_file(&mut self, is_outdated: bool) {
        self.files.is_outdated = is_outdated;
    }

    pub(crate) const fn set_version_before_restore(&mut self, version: Option<u64>) {
        self.files.before_restore = version;
    }

    /// Whether a reload has succeeded without another text since the last call.
    pub(crate) fn take_unchanged_reload(&mut self) -> bool {
        std::mem::take(&mut self.files.is_unchanged)
    }

    fn summary(&self, text: &[u8]) -> Summary {
        let read = confdb::load::configuration(OWN, text).ok();
        let digest = common_digest(text);
        Summary {
            number: read.map_or(0, |read| read.cluster.config_version),
            digest: Some(digest),
            is_changed: digest != common_digest(self.text()) && !self.files.is_outdated,
            has_new_key: self.has_new_key,
        }
    }

    /// Starts a survey for a client. `own` is the file of this node.
    pub(super) fn survey(
        &mut self,
        request: RequestId,
        own: Result<Vec<u8>, NotReloaded>,
        outbox: &mut Outbox,
    ) {
        let Some((wanted, before)) = self.fetching.remove(&request) else { return };
        let author = Requester { request, confirmation: ReplyKind::Version };
        self.note_file(own.as_ref().ok(), outbox);
        if request == RESUMED && self.files.postponed.is_none() {
            return;
        }
        let own = match own {
            Ok(text) => text,
            Err(why) => return self.refuse(&author, why, outbox),
        };
        if self.is_obsolete_restart(request, &own) {
            return author.refuse(NotReloaded::Unchanged, outbox);
        }
        if !self.is_idle() {
            return self.files.waiting.push((author.request, wanted));
        }
        self.files.restart.on_request(request);
        let me = self.me;
        let others = self.replica.current().filter_map(NodeId::new);
        let missing: NodeSet = others.filter(|node| *node != me).collect();
        self.files.surveys = self.files.surveys.wrapping_add(1);
        let (number, answers) = (self.files.surveys, BTreeMap::new());
        if !missing.is_empty() {
            self.send_about_files(&FileMessage::Query { survey: number }, outbox);
        }
        self.files.survey = Some(Survey { number, author, wanted, before, own, missing, answers });
        self.decide(outbox);
    }

    /// Proposes a file, or delegates that, once all nodes have answered.
    fn decide(&mut self, outbox: &mut Outbox) {
        let Some(survey) = self.files.survey.take_if(|survey| survey.missing.is_empty()) else {
            return;
        };
        let Survey { number: survey, author, wanted, before, own, mut answers, .. } = survey;
        // If the cluster has switched since the files were read, they may have been replaced.
        let has_switched = self.edition().digest != before;
        let is_new = |node: NodeId| node != self.me && !answers.contains_key(&node);
        let has_new_member = self.replica.current().filter_map(NodeId::new).any(is_new);
        if !self.is_idle() || has_switched || has_new_member {
            return self.files.waiting.push((author.request, wanted));
        }
        // Nodes that were not asked have unknown files.
        for node in self.replica.current().filter_map(NodeId::new) {
            answers.entry(node).or_default();
        }
        // The members compare their keys only for a proposal.
        self.has_new_key |= answers.values().any(|file| file.has_new_key);
        answers.insert(self.me, self.summary(&own));
        let selected = select(self.me, &answers, &self.summary(self.text()));
        let digests = answers.iter().filter_map(|(node, file)| Some((*node, file.digest?)));
        self.note_differing(&own, &digests.collect(), None);
        if author.request == RESUMED {
            return self.propose_postponed(&author, selected, outbox);
        }
        let proposed = match selected {
            Ok(node) if node == self.me => self.propose_file(&own, wanted, outbox),
            Ok(node) if !self.needs_higher_number(author.request, &answers[&node]) => {
                self.send_about_files(&FileMessage::Delegate { survey, node }, outbox);
                self.files.delegate =
                    Some((node, survey, PendingChange { author, warnings: Vec::new() }));
                return;
            }
            Ok(node) | Err(Objection::Conflict(node)) => {
                Err(NotReloaded::Refused { node: node.get(), reason: CONFLICT.to_owned() })
            }
            Err(Objection::Older) => {
                Err(NotReloaded::Refused { node: self.me.get(), reason: OLDER.to_owned() })
            }
        };
        match proposed {
            Ok(warnings) => self.pending = Some(PendingChange { author, warnings }),
            Err(NotReloaded::Unchanged) => {
                self.files.is_unchanged = true;
                self.send_about_files(&FileMessage::Unchanged, outbox);
                author.refuse(NotReloaded::Unchanged, outbox);
            }
            Err(why) => self.refuse(&author, why, outbox),
        }
    }

    /// Whether a request can be handled now: there is no other survey or proposal, and the nodes of
    /// the ring have sent their states.
    fn is_idle(&self) -> bool {
        let files = &self.files;
        let is_free = files.survey.is_none() && files.delegate.is_none();
        is_free && !self.replica.is_busy() && self.target().is_some()
    }

    fn propose_file(
        &mut self,
        text: &[u8],
        wanted: Wanted,
        outbox: &mut Outbox,
    ) -> Result<Vec<String>, NotReloaded> {
        let new = self.read(Wanted::default(), OWN, text)?;
        if self.is_in_use(text) {
            return Err(NotReloaded::Unchanged);
        }
        self.check_own_removal(text)?;
        self.check_waiting_text(text, outbox)?;
        let warnings = self.propose(&new, text, wanted.force)?;
        self.files.proposed = (text.to_vec(), wanted);
        Ok(warnings)
    }

    /// Refuses a request, and logs the reason, since Corosync's tools do not show it.
    fn refuse(&self, author: &Requester, why: NotReloaded, outbox: &mut Outbox) {
        outbox.report(Report::NotReloaded { why: why.to_string(), later: false });
        if author.request != RESUMED {
            author.clone().refuse(why, outbox);
        }
    }

    // -- messages -------------------------------------------------------------------------------

    /// Queues a message for the next step.
    pub(super) fn on_file(&mut self, from: NodeId, body: Bytes) -> Result<(), MessageError> {
        let message = FileMessage::decode(body)?;
        self.files.received.push_back((from, message));
        Ok(())
    }

    /// Handles queued messages, and a postponed text.
    pub(super) fn step_files(&mut self, outbox: &mut Outbox) {
        while let Some((from, message)) = self.files.received.pop_front() {
            self.note_digest(from, &message);
            match message {
                FileMessage::Query { survey } if from != self.me && self.is_current(self.me) => {
                    self.on_ask(from, survey, outbox);
                }
                FileMessage::Answer { survey, asker, file } if asker == self.me => {
                    self.on_answer(from, survey, file, outbox);
                }
                FileMessage::Expect(votes) => self.files.restart.on_expect(from, votes),
                FileMessage::Remember(digest) => self.remember(digest),
                FileMessage::Withdraw(digest) => self.withdraw(digest, outbox),
                FileMessage::Unchanged => {
                    self.files.is_unchanged |= from != self.me;
                    self.files.withdrawn = self.files.announced.take().or(self.files.withdrawn);
                }
                FileMessage::Delegate { survey, node } if node == self.me => {
                    self.on_delegate(from, survey, outbox);
                }
                FileMessage::Fail { survey, asker, why } if asker == self.me => {
                    let Some(pending) = self.take_delegated(from, survey) else { continue };
                    if why.is_empty() {
                        self.files.waiting.push((pending.author.request, Wanted::default()));
                    } else {
                        self.refuse(
                            &pending.author,
                            refused(from.get(), Rejection::decode(&why)),
                            outbox,
                        );
                    }
                }
                FileMessage::Postpone { survey, asker, why } if asker == self.me => {
                    let Some(pending) = self.take_delegated(from, survey) else { continue };
                    pending.author.reply(self.postponed_reply(why), outbox);
                }
                FileMessage::Query { .. }
                | FileMessage::Answer { .. }
                | FileMessage::Delegate { .. }
                | FileMessage::Fail { .. }
                | FileMessage::Postpone { .. } => {}
            }
        }
        self.skip_outdated_nodes(outbox);
        self.resume_postponed();
    }

    /// Stops waiting for nodes that have announced another version since the query. They may
    /// have ignored it.
    fn skip_outdated_nodes(&mut self, outbox: &mut Outbox) {
        let Some(survey) = &mut self.files.survey else { return };
        survey.missing.retain(|node| self.replica.current().any(|id| id == node.get()));
        self.decide(outbox);
    }

    /// Repeats requests that have waited for the end of a proposal. Call this after the output of
    /// the replica, so that the shell writes the file of a new version before it reads it.
    pub(super) fn repeat_requests(&mut self, outbox: &mut Outbox) {
        if self.is_idle() {
            for (request, wanted) in std::mem::take(&mut self.files.waiting) {
                self.reload(request, wanted, outbox);
            }
        }
    }

    fn on_ask(&mut self, asker: NodeId, survey: u32, outbox: &mut Outbox) {
        if self.files.reading.len() >= MAX_READS {
            let answer = FileMessage::Answer { survey, asker, file: Summary::default() };
            return self.send_about_files(&answer, outbox);
        }
        self.files.reads = self.files.reads.wrapping_add(1);
        let number = self.files.reads;
        self.files.reading.insert(number, (asker, survey));
        outbox.push(Effect::File(FileJob::Fetch(RequestId { session: PEERS, number })));
    }

    fn on_answer(&mut self, from: NodeId, survey: u32, file: Summary, outbox: &mut Outbox) {
        let Some(open) = self.files.survey.as_mut().filter(|open| open.number == survey) else {
            return;
        };
        if open.missing.remove(&from) {
            open.answers.insert(from, file);
            self.decide(outbox);
        }
    }

    fn on_delegate(&mut self, asker: NodeId, survey: u32, outbox: &mut Outbox) {
        let is_newer = |text: &Vec<u8>| self.is_newer(&self.summary(text));
        let own = self.files.own.clone().filter(is_newer).ok_or(NotReloaded::Interrupted);
        let proposed = own.and_then(|text| {
            // A running proposal still needs the result of its own comparison.
            if self.replica.is_busy() {
                return Err(NotReloaded::Interrupted);
            }
            let digests = self.files.digests.clone();
            self.note_differing(&text, &digests, Some(asker));
            self.propose_file(&text, Wanted::default(), outbox)
        });
        match proposed {
            Ok(_) => self.files.delegated_by = Some((asker, survey)),
            Err(why) => {
                let why = if let NotReloaded::Refused { reason, .. } = why {
                    reason
                } else if is_outdated(&why) {
                    String::new()
                } else {
                    why.to_string()
                };
                self.send_about_files(&FileMessage::Fail { survey, asker, why }, outbox);
            }
        }
    }

    fn is_newer(&self, file: &Summary) -> bool {
        file.is_changed && u64::from(file.number) > self.config_version()
    }

    fn take_delegated(&mut self, node: NodeId, survey: u32) -> Option<PendingChange> {
        let delegate = &mut self.files.delegate;
        let delegate = delegate.take_if(|(to, number, _)| (*to, *number) == (node, survey));
        delegate.map(|(_, _, pending)| pending)
    }

    /// Answers another node after its request to read the file of this node. Returns false for the
    /// request of a client.
    pub(super) fn read_for_peer(
        &mut self,
        request: RequestId,
        fetched: &Result<(String, Vec<u8>), String>,
        outbox: &mut Outbox,
    ) -> bool {
        if request.session != PEERS {
            return false;
        }
        let Some((asker, survey)) = self.files.reading.remove(&request.number) else { return true };
        let read = fetched.as_ref().map_err(|why| NotReloaded::Unreadable(why.clone()));
        let read = read
            .and_then(|(source, text)| self.read(Wanted::default(), source, text).map(|_| text));
        self.note_file(read.as_ref().ok().copied(), outbox);
        if let Some(digest) = self.files.withdrawn {
            self.send_about_files(&FileMessage::Withdraw(digest), outbox);
        }
        let file = match read.map(|text| self.summary(text)) {
            Ok(file) => file,
            Err(why) => {
                outbox.report(Report::NotReloaded { why: why.to_string(), later: false });
                Summary::unusable()
            }
        };
        self.send_about_files(&FileMessage::Answer { survey, asker, file }, outbox);
        true
    }

    fn send_about_files(&self, message: &FileMessage, outbox: &mut Outbox) {
        self.send(FILES, Guarantee::Agreed, &message.encode(), outbox);
    }

    // -- outcomes -------------------------------------------------------------------------------

    pub(super) fn on_proposed(&mut self, by: u32) {
        self.files.restart.set_proposer(NodeId::new(by));
    }

    /// Handles a switch of all nodes to the file of node `by`. The client that waits for it gets
    /// its reply when the file of this node is written.
    pub(super) fn on_switched(&mut self, by: u32) {
        (self.files.postponed, self.files.announced, self.files.withdrawn) = (None, None, None);
        self.files.restart.is_pending = false;
        let delegate = self.files.delegate.take_if(|(node, ..)| node.get() == by);
        if let (Some((_, _, pending)), Some((_, waiting))) = (delegate, &mut self.switched) {
            *waiting = Some(pending);
        }
    }

    /// Handles the end of a proposal of this node. Returns it if it remains to be handled as that
    /// of a `cluster.conf`.
    pub(super) fn on_file_proposal_ended(
        &mut self,
        mut outcome: Outcome,
        outbox: &mut Outbox,
    ) -> Option<Outcome> {
        if !self.is_corosync() || outcome == Outcome::Switched {
            self.files.delegated_by = None;
            return Some(outcome);
        }
        let (text, wanted) = std::mem::take(&mut self.files.proposed);
        let is_outdated = matches!(outcome, Outcome::Busy { .. } | Outcome::Interrupted);
        self.files.check_postponed |= is_outdated;
        let postponed = self.postpone(&mut outcome, text, outbox);
        if let Some((asker, survey)) = self.files.delegated_by.take() {
            let message = match (postponed, outcome) {
                (Some(why), _) => FileMessage::Postpone { survey, asker, why },
                (None, Outcome::Refused { reason, .. }) => {
                    FileMessage::Fail { survey, asker, why: reason.to_string() }
                }
                (None, _) => FileMessage::Fail { survey, asker, why: String::new() },
            };
            self.send_about_files(&message, outbox);
            return None;
        }
        if postponed.is_none() && !is_outdated {
            return Some(outcome);
        }
        let pending = self.pending.take()?;
        match postponed {
            Some(why) => pending.author.reply(self.postponed_reply(why), outbox),
            None => self.files.waiting.push((pending.author.request, wanted)),
        }
        None
    }

    /// Marks the survey as broken at the end of a ring.
    pub(super) const fn on_files_ring_ended(&mut self) {
        self.files.is_broken = true;
        self.files.check_postponed = true;
    }

    /// Repeats a survey or delegated proposal of an old ring on the next one. The replica must have
    /// reported the results of all proposals before.
    pub(super) fn end_surveys(&mut self) {
        if !std::mem::take(&mut self.files.is_broken) {
            return;
        }
        self.files.restart.set_proposer(None);
        let survey = self.files.survey.take().map(|survey| (survey.author.request, survey.wanted));
        let delegate = self.files.delegate.take();
        let delegate = delegate.map(|(_, _, pending)| (pending.author.request, Wanted::default()));
        self.files.waiting.extend(survey.into_iter().chain(delegate));
    }

    /// Drops the requests of a client that has disconnected.
    pub(super) fn forget_surveys(&mut self, session: SessionId) {
        self.files.waiting.retain(|(request, _)| request.session != session);
        self.files.survey.take_if(|survey| survey.author.request.session == session);
        self.files.delegate.take_if(|(_, _, pending)| pending.author.request.session == session);
    }
}

/// Whether the reason is a change since the files were compared, so that the survey is repeated.
const fn is_outdated(why: &NotReloaded) -> bool {
    matches!(why, NotReloaded::Unchanged | NotReloaded::Busy { .. } | NotReloaded::Interrupted)
}

#[cfg(test)]
mod tests;
