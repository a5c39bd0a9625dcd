//! One node of the register: its disk, its part in the round, and the requests of its clients.
//!
//! The caller passes events, and then takes messages, writes and replies until there are none.

use alloc::boxed::Box;
use alloc::collections::{BTreeSet, VecDeque};
use alloc::sync::Arc;
use alloc::vec::Vec;

use super::list::{Answer, Claim};
use super::log::Log;
use super::message::{Body, Failure, Founding, Inputs, Message, Outcome, Report, Stance, Swap};
use super::record::{Disk, Fork, Record, Stamp};
use super::round::{Round, Stage, refusal};
use super::view::Why;
use super::{Nodes, derive};

/// Names the loss of a damaged record alone.
pub(super) const REPAIR: u64 = 1;

/// What a node has found on its disk.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Loaded {
    /// Nothing of this cluster.
    Blank,
    /// The last write.
    Intact(Disk),
    /// A write that need not be the last one, such as one from a backup.
    Restored(Disk),
    /// Something unreadable.
    Damaged,
}

/// A write to the disk. [`Node::on_written`] must follow when it is synced.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Write {
    /// The new content.
    pub disk: Disk,
    /// The old content is given up, and must be kept in another file.
    pub sets_aside: bool,
}

/// A fact that lets exactly half of the voters continue.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Evidence {
    /// The daemon of this node was ended by an attempt that began on the present ring.
    Stopped(u32),
    /// A watchdog has expired.
    Expired {
        /// Node id.
        node: u32,
        /// The id that the node has passed to [`Node::set_watchdog`].
        watchdog: u64,
    },
    /// The witness has decided a claim.
    Witness(Claim, Answer),
}

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) enum Storage {
    /// The node has no register. It only tells the others so.
    Off,
    Loading,
    Damaged,
    Ready {
        synced: Disk,
        writing: Option<Disk>,
    },
}

/// How a node takes part in a round.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
enum Role {
    Absent {
        is_damaged: bool,
    },
    Present(Stance),
    /// The watchdog has changed since the report.
    Outdated,
}

/// The messages that this node has sent in the present round.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
struct Sent {
    role: Option<Role>,
    begin: bool,
    stored: Option<u64>,
    proven: Nodes,
    open: bool,
}

/// A consent on a node whose record was damaged. It waits until that node has joined the side.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
struct Consent {
    id: u64,
    seen: u64,
    at: i64,
}

/// The state that ends with a ring.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub(super) struct Ring {
    pub(super) nodes: Nodes,
    /// Number of the round; 0 before the first.
    number: u64,
    pub(super) round: Option<Round>,
    sent: Sent,
    pub(super) queue: VecDeque<Message>,
    /// Requests of this node without a reply.
    requests: BTreeSet<u64>,
    consent: Option<Consent>,
    /// Proofs about absent nodes: `None` for a stop, or the id of the last expired watchdog.
    pub(super) proofs: BTreeSet<(u32, Option<u64>)>,
}

/// The register on one node.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Node {
    pub(super) me: u32,
    seed: u64,
    pub(super) storage: Storage,
    pub(super) is_silent: bool,
    /// The next write replaces a damaged file.
    replaces_damage: bool,
    pub(super) stance: Stance,
    /// The era in which this copy has been current since the daemon started. Never on disk.
    pub(super) current_in: Option<u64>,
    /// The last record whose commit this node has seen.
    pub(super) committed: Option<Arc<Record>>,
    pub(super) ring: Ring,
    /// See [`Report::version`].
    version: Option<u64>,
    replies: VecDeque<(u64, Outcome)>,
}

/// The start, and the disk.
impl Node {
    /// A node without a register, until [`Node::start`].
    #[must_use]
    pub fn new(me: u32) -> Self {
        Self {
            me,
            seed: 0,
            storage: Storage::Off,
            is_silent: false,
            replaces_damage: false,
            stance: Stance::default(),
            current_in: None,
            committed: None,
            ring: Ring::default(),
            version: None,
            replies: VecDeque::new(),
        }
    }

    /// Turns the register on. `seed` is random. `has_trace` says that the configuration has a
    /// cluster id. [`Node::on_loaded`] must follow.
    pub fn start(&mut self, seed: u64, has_trace: bool) {
        (self.seed, self.storage, self.stance.has_trace) = (seed, Storage::Loading, has_trace);
    }

    /// Notes a trace of an earlier register beside the disk (rule 9).
    pub const fn note_trace(&mut self) {
        self.stance.has_trace = true;
    }

    /// Handles the content of the disk.
    pub fn on_loaded(&mut self, loaded: Loaded) {
        let copy = derive([self.seed]);
        let ready = |synced| Storage::Ready { synced, writing: None };
        self.is_silent = false;
        self.storage = match loaded {
            Loaded::Blank => ready(Disk { copy, ..Disk::default() }),
            Loaded::Intact(disk) => ready(disk),
            Loaded::Restored(disk) => ready(Disk { copy, ..disk }),
            Loaded::Damaged => Storage::Damaged,
        };
    }

    /// Whether the node waits for its disk.
    #[must_use]
    pub const fn is_busy(&self) -> bool {
        matches!(self.storage, Storage::Loading | Storage::Ready { writing: Some(_), .. })
    }

    /// Whether the record is damaged.
    #[must_use]
    pub const fn is_damaged(&self) -> bool {
        matches!(self.storage, Storage::Damaged)
    }

    /// Leaves this node out of the rounds until its disk has replied (rule 8).
    pub const fn on_silence(&mut self) {
        self.is_silent = self.is_busy();
    }

    /// Returns the next write, unless one is in progress.
    pub fn poll_write(&mut self) -> Option<Write> {
        let Storage::Ready { synced, writing: writing @ None } = &mut self.storage else {
            return None;
        };
        let round = self.ring.round.as_ref()?;
        let (side, newest) = (&round.side, round.log().map(|log| &log.newest));
        let copy = *side.copies.get(&self.me)?;
        let is_stranger = side.histories.strangers.contains(&self.me);
        let record = newest.or(synced.record.as_ref().filter(|_| !is_stranger));
        let stamp = |record: Option<&Arc<Record>>| record.map(|it| it.stamp());
        if synced.promised == side.term && stamp(record) == stamp(synced.record.as_ref()) {
            return None;
        }
        let gives_up = |old: &Record| record.is_none_or(|new| old.is_given_up_by(new));
        let sets_aside = synced.record().is_some_and(gives_up) || self.replaces_damage;
        let era = newest.or(side.histories.only()).map_or(synced.era, |it| it.era.id);
        let is_kept =
            |it: &&Arc<Record>| side.kept_by(self.me).is_some_and(|kept| kept.era == it.era);
        let is_open = newest.is_none() && record.filter(is_kept).is_some();
        let fork =
            if is_open && !bug!(ForkIsForgotten) { side.fork_of(self.me) } else { Fork::default() };
        let disk =
            Disk { copy, promised: side.term, era, record: record.cloned(), fork, ..*synced };
        self.current_in.take_if(|_| copy != synced.copy);
        (*writing, self.replaces_damage) = (Some(disk.clone()), false);
        Some(Write { disk, sets_aside })
    }

    /// Handles the end of the write.
    pub fn on_written(&mut self) {
        if let Storage::Ready { synced, writing } = &mut self.storage
            && let Some(disk) = writing.take()
        {
            (*synced, self.is_silent) = (disk, false);
            self.note_commit();
        }
    }

    pub(super) const fn disk(&self) -> Option<&Disk> {
        if let Storage::Ready { synced, .. } = &self.storage { Some(synced) } else { None }
    }

    /// The last write of the present round that is on the disk.
    fn synced(&self) -> Option<u64> {
        let side = &self.ring.round.as_ref()?.side;
        let is_ours = |it: &&Disk| it.promised == side.term && side.copies.contains_key(&self.me);
        let record = self.disk().filter(is_ours)?.record();
        Some(record.filter(|it| it.term == side.term).map_or(0, |it| it.number))
    }
}

/// The cluster and its messages.
impl Node {
    /// Ends all rounds. `nodes` are those of the new ring, or empty between two rings.
    pub fn on_ring(&mut self, nodes: Nodes) {
        let old = core::mem::replace(&mut self.ring, Ring { nodes, ..Ring::default() });
        self.replies.extend(old.requests.into_iter().map(|id| (id, Err(Failure::Unknown))));
        if bug!(OldProofCounts) {
            self.ring.proofs = old.proofs;
        }
    }

    /// Replaces the state of the cluster. Returns whether it has changed.
    pub fn set_inputs(&mut self, inputs: Inputs) -> bool {
        core::mem::replace(&mut self.stance.inputs, inputs) != self.stance.inputs
    }

    /// Notes the version of the configuration in use. It is ignored while it may be that of another
    /// history.
    pub fn set_version(&mut self, version: u64) {
        let is_alone = |round: &Round| {
            round.side.copies.contains_key(&self.me)
                && !matches!(round.stage, Stage::Blocked(Why::Diverged))
        };
        if self.version.is_none() || self.ring.round.as_ref().is_some_and(is_alone) {
            self.version = Some(version);
        }
    }

    /// Handles a message that was sent on the present ring, also by this node.
    pub fn on_message(&mut self, from: u32, message: Message) {
        let (ring, mut replies) = (&mut self.ring, Vec::new());
        if message.round != ring.number {
            replies.extend(refusal(from, &message.body));
        } else if message.body == Body::Begin {
            let ended = ring.round.replace(Round::new(ring.nodes.clone()));
            let unanswered = ended.iter().filter_map(Round::log).flat_map(Log::unanswered);
            replies.extend(unanswered.map(|to| (to, Err(Failure::Unknown))));
            (ring.number, ring.sent) = (ring.number + 1, Sent::default());
        } else if let Some(round) = &mut ring.round {
            round.on_message(from, message.body, &mut replies);
        }
        for (to, outcome) in replies {
            if to.node == self.me && ring.requests.remove(&to.id) {
                self.replies.push_back((to.id, outcome));
            }
        }
        self.note_commit();
    }

    fn note_commit(&mut self) {
        let log = self.ring.round.as_ref().and_then(Round::log);
        let Some(committed) = log.and_then(|log| log.committed.clone()) else { return };
        if self.synced() > Some(0) && self.ring.sent.role != Some(Role::Outdated) {
            self.current_in = Some(committed.era.id);
        }
        self.committed = Some(committed);
    }

    /// Returns the next message for all nodes of the ring.
    pub fn poll_message(&mut self) -> Option<Message> {
        self.continue_consent();
        if let Some(message) = self.ring.queue.pop_front() {
            return Some(message);
        }
        if self.ring.nodes.is_empty() || self.ring.sent.begin {
            return None;
        }
        let body = if self.needs_round() {
            self.ring.sent.begin = true;
            Body::Begin
        } else if self.ring.sent.role.is_none() {
            self.report()?
        } else if let Some(number) = self.synced().filter(|it| Some(*it) > self.ring.sent.stored) {
            self.ring.sent.stored = Some(number);
            Body::Stored { number }
        } else {
            self.testify()?
        };
        Some(Message { round: self.ring.number, body })
    }

    /// Whether this node is about to begin a round. An unused register begins none.
    pub(super) fn needs_round(&self) -> bool {
        if self.ring.round.is_some() {
            return self.ring.sent.role.as_ref().is_some_and(|sent| *sent != self.role());
        }
        let has_state = self.disk().is_some_and(|it| it.has_trace || it.record.is_some());
        has_state || self.is_damaged() || self.stance.has_trace || self.stance.founding.is_some()
    }

    fn role(&self) -> Role {
        if self.disk().is_some() && self.stance.inputs.is_member && !self.is_silent {
            Role::Present(self.stance.clone())
        } else {
            Role::Absent { is_damaged: self.is_damaged() }
        }
    }

    /// The report, after the last write has ended.
    fn report(&mut self) -> Option<Body> {
        if self.ring.round.is_none() || self.is_busy() && !self.is_silent {
            return None;
        }
        let role = self.role();
        self.ring.sent.role = Some(role.clone());
        let (Role::Present(stance), Some(disk)) = (role, self.disk().cloned()) else {
            return Some(Body::Absent { is_damaged: self.is_damaged() });
        };
        let spare = derive([self.seed, disk.promised]);
        let (current_in, version) = (self.current_in, self.version.unwrap_or_default());
        let report = Box::new(Report { stance, disk, current_in, spare, version });
        Some(Body::Report { report })
    }

    /// The next proof that the side lacks, and after all of them the fact that this node has been
    /// current (rule 5).
    fn testify(&mut self) -> Option<Body> {
        let Ring { round, sent, proofs, .. } = &mut self.ring;
        let contest = round.as_ref()?.contest()?;
        let is_proven = |node: u32| {
            let of_watchdog = |it: &(u32, Option<u64>)| it.0 == node && bug!(AnyWatchdogCounts);
            proofs.contains(&(node, None))
                || proofs.contains(&(node, contest.watchdog(node)))
                || proofs.iter().any(of_watchdog)
        };
        if let Some(node) =
            contest.proofs.difference(&sent.proven).copied().find(|it| is_proven(*it))
        {
            sent.proven.insert(node);
            return Some(Body::Proven { node });
        }
        let is_due = contest.proofs.is_empty() && !contest.openers.is_empty();
        let opens = is_due && !sent.open && self.current_in == Some(contest.record.era.id);
        sent.open |= opens;
        opens.then_some(Body::Open)
    }
}

/// Requests of clients. `at` is the Unix time. The caller chooses each `id` only once.
impl Node {
    /// Starts a swap.
    pub fn swap(&mut self, id: u64, swap: Swap, at: i64) {
        if !swap.fits() {
            self.replies.push_back((id, Err(Failure::TooLarge)));
        } else if self.view().waiting.is_some() {
            self.replies.push_back((id, Err(Failure::Waiting)));
        } else {
            self.ring.requests.insert(id);
            self.send(Body::Swap { id, swap, at });
        }
    }

    /// Starts a consent to the loss that a view has shown (rule 10). With a damaged record, the
    /// node first becomes a new copy, whatever has happened to the others since.
    pub fn accept_loss(&mut self, id: u64, seen: u64, at: i64) {
        if seen != 0 && self.is_damaged() {
            let disk = Disk { has_trace: true, ..Disk::default() };
            self.on_loaded(Loaded::Restored(disk));
            self.replaces_damage = true;
            if seen == REPAIR {
                self.replies.push_back((id, Ok(Stamp::default())));
            } else {
                self.ring.requests.insert(id);
                self.ring.consent = Some(Consent { id, seen, at });
            }
        } else if seen == 0 || seen != self.view().seen {
            self.replies.push_back((id, Err(Failure::Changed)));
        } else {
            self.ring.requests.insert(id);
            self.send(Body::Consent { id, seen, at });
        }
    }

    /// Decides the consent of a repaired node in its first round.
    fn continue_consent(&mut self) {
        let Some(Consent { id, seen, at }) = self.ring.consent else { return };
        let view = self.view();
        if view.waiting == Some(Why::Forming) {
            return;
        }
        self.ring.consent = None;
        let loss = self.ring.round.as_ref().map(|it| it.side.seen_without(self.me));
        if view.seen != 0 && loss == Some(seen) {
            self.send(Body::Consent { id, seen: view.seen, at });
        } else {
            self.ring.requests.remove(&id);
            let outcome = view.waiting.map_or(Ok(Stamp::default()), |_| Err(Failure::Changed));
            self.replies.push_back((id, outcome));
        }
    }

    /// Asks for the first record, unless one is known (rule 9).
    pub fn found(&mut self, has_consent: bool, at: i64) {
        if self.storage != Storage::Off && self.view().record.is_none() {
            self.stance.founding.take_if(|_| has_consent);
            self.stance.founding.get_or_insert(Founding { has_consent, at });
        }
    }

    /// Names the armed watchdog. The others may take the old one for expired, so this node no
    /// longer counts as having been current.
    pub fn set_watchdog(&mut self, id: Option<u64>) {
        let old = core::mem::replace(&mut self.stance.watchdog, id);
        if old.is_some() && old != id && !bug!(DisarmingKeepsCurrent) {
            self.current_in = None;
            self.ring.sent.role = self.ring.sent.role.take().map(|_| Role::Outdated);
        }
    }

    /// Handles evidence. It is ignored if it is outdated.
    pub fn on_evidence(&mut self, evidence: Evidence) {
        let (node, watchdog) = match evidence {
            Evidence::Stopped(node) => (node, None),
            Evidence::Expired { node, watchdog } => (node, Some(watchdog)),
            Evidence::Witness(claim, answer) => return self.on_verdict(&claim, answer),
        };
        let is_known = self.view().record.is_some_and(|it| it.voters().contains(&node))
            || self.stance.inputs.configured.contains(&node);
        if is_known && !self.ring.nodes.contains(&node) {
            self.ring.proofs.retain(|it| it.0 != node || it.1.is_none() || watchdog.is_none());
            self.ring.proofs.insert((node, watchdog));
        }
    }

    fn on_verdict(&mut self, claim: &Claim, answer: Answer) {
        let Claim { purpose, list, term, .. } = *claim;
        let is_asked = |it: Claim| (it.purpose, it.list, it.term) == (purpose, list, term);
        let is_routine = purpose == super::Purpose::Keep && answer != Answer::Missing;
        if self.view().claim.is_some_and(is_asked) && !is_routine {
            self.send(Body::Verdict { purpose, list, answer });
        }
    }

    /// Returns the next reply, with the id of its request.
    pub fn poll_reply(&mut self) -> Option<(u64, Outcome)> {
        self.replies.pop_front()
    }

    fn send(&mut self, body: Body) {
        self.ring.queue.push_back(Message { round: self.ring.number, body });
    }
}
