//! Reload of a `corosync.conf` (`corosync-cfgtool -R`). As with Corosync, each node reads its own
//! file.
//!
//! 1. The node that receives the request asks all nodes for the `config_version` of their files.
//! 2. The node with the highest number proposes its file to all nodes. If no number is higher than
//!    that of the requesting node, it proposes its own file.
//! 3. All nodes switch to the file at the same position of the message order.
//!
//! A node whose file is already in use proposes nothing, so a late request cannot restore an old
//! file. Requests that meet another proposal wait for its end, since Proxmox VE reloads on all
//! nodes at once.
//!
//! A survey needs no timeout: the shell limits the time for reading a file, and the loss of a node
//! ends the ring.
//!
//! | bytes | content |
//! |---|---|
//! | 1 | kind: 1 ask for files, 2 answer, 3 delegate the proposal, 4 it failed, 5 it is postponed |
//! | 4 | number of the survey |
//! | 4 | kind 1: 0; 3: id of the proposing node; 2, 4, 5: id of the requesting node |
//! | 4 | kind 2: `config_version` if it is higher than the one in use, else 0 |
//! | … | kinds 4 and 5: reason in UTF-8; empty if the survey must be repeated |

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use confdb::Configuration;
use confdb::replica::version::{after, has_revision, number};
use confdb::replica::{Digest, Outcome};
use totem::{Guarantee, NodeId, NodeSet};

use super::waiting_clients::{PendingChange, Requester};
use super::{Database, quorum_check, refused};
use crate::api::versions::{NotReloaded, Reloaded, Wanted};
use crate::command::{RequestId, SessionId};
use crate::effect::{Effect, FileJob, Report};
use crate::outbox::Outbox;
use crate::wire::{MessageError, Reader};

/// Kind of these messages among those of the database.
pub(super) const FILES: u8 = 4;

/// Session id of file jobs for other nodes.
const PEERS: SessionId = SessionId(u64::MAX - 2);

/// Source name in problems of a file that the shell has read earlier.
const OWN: &str = "corosync.conf";

/// Maximum length of a reason in bytes. Longer ones are truncated.
const MAX_REASON_LEN: usize = 2 << 10;

/// Maximum number of files that are read for other nodes at a time.
const MAX_READS: usize = 64;

/// A survey of another node: the id of the node, and the number of the survey.
type PeerSurvey = (NodeId, u32);

#[derive(Clone, PartialEq, Eq, Debug)]
enum FileMessage {
    Query { survey: u32 },
    Answer { survey: u32, asker: NodeId, number: u32 },
    Delegate { survey: u32, node: NodeId },
    Fail { survey: u32, asker: NodeId, why: String },
    Postpone { survey: u32, asker: NodeId, why: String },
}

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
    /// File with the last positive answer of this node.
    announced: Option<(PeerSurvey, Vec<u8>)>,
    /// This node has proposed its file for this survey.
    delegated_by: Option<PeerSurvey>,
    /// Last proposed text, and the options of the request.
    proposed: (Vec<u8>, Wanted),
    /// Text that cannot be used before one of its new nodes has started, because the members would
    /// lose quorum.
    postponed: Option<Vec<u8>>,
    /// Whether to check if such a node has started.
    check_postponed: bool,
    /// Whether the ring of the survey has ended.
    is_broken: bool,
}

/// A request that waits for the answers of other nodes.
#[derive(Debug)]
struct Survey {
    number: u32,
    author: Requester,
    wanted: Wanted,
    /// File of this node, unless it is in use already.
    own: Option<Vec<u8>>,
    /// Nodes that have not answered.
    missing: NodeSet,
    /// Highest `config_version` on other nodes, and the node that has it.
    best: Option<(u32, NodeId)>,
}

impl Database {
    /// Whether the configuration is a `corosync.conf`.
    pub(crate) const fn is_corosync(&self) -> bool {
        has_revision(self.replica.edition().version)
    }

    /// Version of a new text, with a revision for a `corosync.conf`.
    pub(super) fn version_of(&self, new: &Configuration) -> u64 {
        let number = new.cluster.config_version;
        if !self.is_corosync() {
            return number.into();
        }
        let accepted = self.replica.state().accepted.into_iter().max();
        let known = [Some(self.replica.edition()), self.target(), accepted];
        let latest = known.into_iter().flatten().max().map_or(0, |edition| edition.version);
        after(latest, number)
    }

    /// Starts a survey for a client. `own` is the file of this node.
    pub(super) fn survey(
        &mut self,
        author: Requester,
        wanted: Wanted,
        own: Result<Vec<u8>, NotReloaded>,
        outbox: &mut Outbox,
    ) {
        let own = match own {
            Ok(text) => Some(text),
            Err(NotReloaded::Unchanged) => None,
            Err(why @ NotReloaded::NotNewer { .. }) => {
                outbox.report(Report::NotReloaded { why: why.to_string(), later: false });
                None
            }
            Err(why) => return self.refuse(&author, why, outbox),
        };
        if !self.is_idle() {
            return self.files.waiting.push((author.request, wanted));
        }
        let (me, asks) = (self.me, self.reads_files);
        let others = self.replica.current().filter_map(NodeId::new);
        let missing: NodeSet = others.filter(|node| asks && *node != me).collect();
        self.files.surveys = self.files.surveys.wrapping_add(1);
        let number = self.files.surveys;
        if !missing.is_empty() {
            self.send_about_files(&FileMessage::Query { survey: number }, outbox);
        }
        self.files.survey = Some(Survey { number, author, wanted, own, missing, best: None });
        self.decide(outbox);
    }

    /// Proposes a file, or delegates that, once all nodes have answered.
    fn decide(&mut self, outbox: &mut Outbox) {
        let Some(survey) = self.files.survey.take_if(|survey| survey.missing.is_empty()) else {
            return;
        };
        let Survey { number: survey, author, wanted, own, best, .. } = survey;
        if !self.is_idle() {
            return self.files.waiting.push((author.request, wanted));
        }
        // The cluster may have switched since the file was read.
        let read = |text: Vec<u8>| Some((self.read(wanted, OWN, &text).ok()?, text));
        let own = own.and_then(read).map(|(new, text)| (new.cluster.config_version, text));
        let used = number(self.edition().version);
        let own_number = own.as_ref().map_or(used, |(own, _)| (*own).into());
        if let Some((_, node)) = best.filter(|(best, _)| u64::from(*best) > own_number) {
            self.send_about_files(&FileMessage::Delegate { survey, node }, outbox);
            self.files.delegate =
                Some((node, survey, PendingChange { author, warnings: Vec::new() }));
            return;
        }
        let Some((_, text)) = own else { return author.refuse(NotReloaded::Unchanged, outbox) };
        match self.propose_file(&text, wanted) {
            Ok(warnings) => self.pending = Some(PendingChange { author, warnings }),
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

    fn propose_file(&mut self, text: &[u8], wanted: Wanted) -> Result<Vec<String>, NotReloaded> {
        let new = self.read(Wanted::default(), OWN, text)?;
        let warnings = self.propose(&new, text, wanted.force)?;
        self.files.proposed = (text.to_vec(), wanted);
        Ok(warnings)
    }

    /// Refuses a request, and logs the reason, since Corosync's tools do not show it.
    fn refuse(&self, author: &Requester, why: NotReloaded, outbox: &mut Outbox) {
        outbox.report(Report::NotReloaded { why: why.to_string(), later: false });
        author.clone().refuse(why, outbox);
    }

    // -- messages -------------------------------------------------------------------------------

    /// Queues a message for the next step.
    pub(super) fn on_file(&mut self, from: NodeId, body: Bytes) -> Result<(), MessageError> {
        let message = FileMessage::decode(body)?;
        self.files.received.push_back((from, message));
        Ok(())
    }

    /// Handles queued messages, and repeats requests that have waited for the end of a proposal.
    pub(super) fn step_files(&mut self, outbox: &mut Outbox) {
        while let Some((from, message)) = self.files.received.pop_front() {
            match message {
                FileMessage::Query { survey } if from != self.me && self.is_current(self.me) => {
                    self.on_ask(from, survey, outbox);
                }
                FileMessage::Answer { survey, asker, number } if asker == self.me => {
                    self.on_answer(from, survey, number, outbox);
                }
                FileMessage::Delegate { survey, node } if node == self.me => {
                    self.on_delegate(from, survey, outbox);
                }
                FileMessage::Fail { survey, asker, why } if asker == self.me => {
                    let Some(pending) = self.take_delegated(from, survey) else { continue };
                    if why.is_empty() {
                        self.files.waiting.push((pending.author.request, Wanted::default()));
                    } else {
                        self.refuse(&pending.author, refused(from.get(), why), outbox);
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
        self.resume_postponed();
        if self.is_idle() {
            for (request, wanted) in std::mem::take(&mut self.files.waiting) {
                self.reload(request, wanted, outbox);
            }
        }
    }

    fn on_ask(&mut self, asker: NodeId, survey: u32, outbox: &mut Outbox) {
        if self.files.reading.len() >= MAX_READS {
            let answer = FileMessage::Answer { survey, asker, number: 0 };
            return self.send_about_files(&answer, outbox);
        }
        self.files.reads = self.files.reads.wrapping_add(1);
        let number = self.files.reads;
        self.files.reading.insert(number, (asker, survey));
        outbox.push(Effect::File(FileJob::Fetch(RequestId { session: PEERS, number })));
    }

    fn on_answer(&mut self, from: NodeId, survey: u32, number: u32, outbox: &mut Outbox) {
        let Some(open) = self.files.survey.as_mut().filter(|open| open.number == survey) else {
            return;
        };
        if !open.missing.remove(&from) {
            return;
        }
        if number > open.best.map_or(0, |(best, _)| best) {
            open.best = Some((number, from));
        }
        self.decide(outbox);
    }

    fn on_delegate(&mut self, asker: NodeId, survey: u32, outbox: &mut Outbox) {
        let announced = self.files.announced.take_if(|(of, _)| *of == (asker, survey));
        let proposed = announced
            .ok_or(NotReloaded::Interrupted)
            .and_then(|(_, text)| self.propose_file(&text, Wanted::default()));
        match proposed {
            Ok(_) => self.files.delegated_by = Some((asker, survey)),
            Err(why) => {
                let why = if is_outdated(&why) { String::new() } else { why.to_string() };
                self.send_about_files(&FileMessage::Fail { survey, asker, why }, outbox);
            }
        }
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
        let read = read.and_then(|(source, text)| {
            let new = self.read(Wanted::default(), source, text)?;
            Ok((new.cluster.config_version, text.clone()))
        });
        let used = number(self.edition().version);
        let number = match read {
            Ok((number, text)) if u64::from(number) > used => {
                self.files.announced = Some(((asker, survey), text));
                number
            }
            Ok(_) | Err(NotReloaded::Unchanged | NotReloaded::NotNewer { .. }) => 0,
            Err(why) => {
                outbox.report(Report::NotReloaded { why: why.to_string(), later: false });
                0
            }
        };
        self.send_about_files(&FileMessage::Answer { survey, asker, number }, outbox);
        true
    }

    fn send_about_files(&self, message: &FileMessage, outbox: &mut Outbox) {
        self.send(FILES, Guarantee::Agreed, &message.encode(), outbox);
    }

    // -- outcomes -------------------------------------------------------------------------------

    /// Handles a switch of all nodes to the file of node `by`. The client that waits for it gets
    /// its reply when the file of this node is written.
    pub(super) fn on_switched(&mut self, by: u32) {
        self.files.postponed = None;
        let delegate = self.files.delegate.take_if(|(node, ..)| node.get() == by);
        if let (Some((_, _, pending)), Some((_, waiting))) = (delegate, &mut self.switched) {
            *waiting = Some(pending);
        }
    }

    /// Handles the end of a proposal of this node. Returns it if it remains to be handled as that
    /// of a `cluster.conf`.
    pub(super) fn on_file_proposal_ended(
        &mut self,
        outcome: Outcome,
        outbox: &mut Outbox,
    ) -> Option<Outcome> {
        if !self.is_corosync() || outcome == Outcome::Switched {
            self.files.delegated_by = None;
            return Some(outcome);
        }
        let (text, wanted) = std::mem::take(&mut self.files.proposed);
        let is_outdated = matches!(outcome, Outcome::Busy { .. } | Outcome::Interrupted);
        self.files.check_postponed |= is_outdated;
        let postponed = self.postpone(&outcome, text, outbox);
        if let Some((asker, survey)) = self.files.delegated_by.take() {
            let message = match (postponed, outcome) {
                (Some(why), _) => FileMessage::Postpone { survey, asker, why },
                (None, Outcome::Refused { reason: why, .. }) => {
                    FileMessage::Fail { survey, asker, why }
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

    // -- nodes that have to start first ---------------------------------------------------------

    /// Keeps a text that was refused because the members would lose quorum, if the reason is a new
    /// node: `pvecm add` and other tools reload before they start that node. Returns the message
    /// for the client.
    fn postpone(
        &mut self,
        outcome: &Outcome,
        text: Vec<u8>,
        outbox: &mut Outbox,
    ) -> Option<String> {
        let Outcome::Refused { reason, .. } = outcome else { return None };
        if !quorum_check::is_about_votes(reason) {
            return None;
        }
        let new = confdb::load::configuration(OWN, &text).ok()?;
        let running = confdb::load::configuration(OWN, self.text()).ok()?;
        let is_new = |id| !running.cluster.nodes.iter().any(|node| node.id == id);
        let added = new.cluster.nodes.iter().filter(|node| is_new(node.id));
        let added: Vec<&str> = added.map(|node| node.name.as_str()).collect();
        if added.is_empty() {
            return None;
        }
        let why = format!(
            "the new corosync.conf will be used when {} has started: before that, the running \
             nodes would lose their quorum by it",
            added.join(" or ")
        );
        outbox.report(Report::NotReloaded { why: why.clone(), later: true });
        self.files.postponed = Some(text);
        Some(why)
    }

    fn postponed_reply(&self, why: String) -> Reloaded {
        let version = number(self.edition().version);
        let (warnings, text) = (vec![why], Vec::new());
        Reloaded { version, warnings, unwritten: None, difference: None, text }
    }

    /// Requests a check whether a node has started with the postponed text.
    pub(super) const fn check_postponed(&mut self) {
        self.files.check_postponed = true;
    }

    /// Proposes the postponed text if a node has started with it.
    fn resume_postponed(&mut self) {
        if !self.files.check_postponed || !self.is_idle() {
            return;
        }
        self.files.check_postponed = false;
        let Some(text) = self.files.postponed.clone() else { return };
        if self.replica.is_in_use(Digest::of(&text)) {
            // If it is refused, the new node stays out, and the log has the reason.
            let _ = self.propose_file(&text, Wanted { force: true, ..Wanted::default() });
        }
    }
}

/// Whether the reason is a change since the files were compared, so that the survey is repeated.
const fn is_outdated(why: &NotReloaded) -> bool {
    matches!(
        why,
        NotReloaded::Unchanged
            | NotReloaded::NotNewer { .. }
            | NotReloaded::Busy { .. }
            | NotReloaded::Interrupted
    )
}

impl FileMessage {
    fn encode(&self) -> Vec<u8> {
        let (kind, survey, node) = match self {
            Self::Query { survey } => (1, survey, 0),
            Self::Answer { survey, asker, .. } => (2, survey, asker.get()),
            Self::Delegate { survey, node } => (3, survey, node.get()),
            Self::Fail { survey, asker, .. } => (4, survey, asker.get()),
            Self::Postpone { survey, asker, .. } => (5, survey, asker.get()),
        };
        let mut bytes = vec![kind];
        bytes.extend(survey.to_be_bytes());
        bytes.extend(node.to_be_bytes());
        match self {
            Self::Query { .. } | Self::Delegate { .. } => {}
            Self::Answer { number, .. } => bytes.extend(number.to_be_bytes()),
            Self::Fail { why, .. } | Self::Postpone { why, .. } => {
                bytes.extend(why.bytes().take(MAX_REASON_LEN));
            }
        }
        bytes
    }

    fn decode(body: Bytes) -> Result<Self, MessageError> {
        let mut reader = Reader::new("message about a file", body);
        let (kind, survey, node) = (reader.u8()?, reader.u32()?, reader.u32()?);
        let id = NodeId::new(node);
        let message = match (kind, id) {
            (1, None) => Self::Query { survey },
            (2, Some(asker)) => Self::Answer { survey, asker, number: reader.u32()? },
            (3, Some(node)) => Self::Delegate { survey, node },
            (4 | 5, Some(asker)) => {
                let why = reader.rest();
                let why = why.get(..MAX_REASON_LEN).unwrap_or(&why);
                let why = String::from_utf8_lossy(why).into_owned();
                return Ok(match kind {
                    4 => Self::Fail { survey, asker, why },
                    _ => Self::Postpone { survey, asker, why },
                });
            }
            (1..=5, _) => return Err(reader.bad("node", node)),
            _ => return Err(reader.bad("kind", kind)),
        };
        reader.end().map(|()| message)
    }
}

#[cfg(test)]
mod tests;
