//! State machine replication over a process group, without I/O.
//!
//! # Protocol
//!
//! The ring orders the commands, and majorities make them durable. Time is divided into epochs:
//!
//! 1. After each change of the group or the ring, a replica sends `Prepare` with a new ballot.
//!    Each replica sends a `Report` and stores the ballot. Unless the [`reports`] forbid it, it
//!    then sends a `Promise` with the end of its log.
//! 2. The epoch starts when a majority has promised. It continues the most recent of their logs.
//!    Replicas that lack a part of that log fetch it ([`catch_up`]).
//! 3. Each replica appends the requests in the order of their delivery, stores them, and sends an
//!    `Ack`. An entry is committed and applied when a majority has acknowledged it.
//!
//! Linearizable [`reads`] need a majority, and no write. No step waits for all replicas, so a
//! replica that hangs delays nobody. When all replicas are connected, one of them orders the
//! messages of the next epoch in place of the ring ([`direct`]).
//!
//! # Safety
//!
//! **Order.** The only assumption about the ring is this: from a `Prepare` to the next change of
//! the group, ring change or transitional message, the sequences of two replicas are prefixes of
//! each other. Agreed delivery in a regular configuration guarantees that. A transitional
//! configuration can have gaps, so a replica leaves its epoch at the first such message. Safe
//! delivery would not replace the acknowledgements: it shows that the other nodes have received a
//! message, not that their programs have stored it.
//!
//! **Commitment.** Within an epoch, all replicas therefore compute the same log, as if a leader had
//! sent it. The argument of Raft (Ongaro and Ousterhout, 2014, section 5.4) applies: the majority
//! that acknowledged an entry and the majority that promised a later ballot share a replica, so the
//! most recent log contains the entry. Replicas acknowledge only logs that reach into the current
//! epoch, so an old entry is committed only together with a new one. A minority can append entries,
//! but never applies them. The quorum verdict of the cluster is not used: two-node mode, a quorum
//! device or changed expected votes allow quorums that share no replica.
//!
//! **Crashes.** Promises and acknowledgements are sent after their write ([`durability`]). A write
//! that a power failure loses was never counted, also if all nodes fail together.
//!
//! **Lost state.** A replica without a disk, or with a new one, has forgotten its promises. So
//! votes belong to random replica ids, not to nodes, and the voters are part of the log. An empty
//! replica has a new id. It gets the vote of its node after it has caught up, by joint consensus
//! (section 6 of the paper). Nodes are added and removed in the same way ([`seats`]). A disk that
//! is reset to an earlier state breaks this argument ([`erasure`]).
//!
//! **Forced epochs.** Without a majority of the seats, an epoch starts in two cases only: a first
//! start is allowed ([`bootstrap`]), or all replicas are volatile (the lease table without a disk).
//! Its first entry tells the state machine that entries may be missing. So does the first entry of
//! an epoch that joins replicas from different forced epochs. A command from before such an entry
//! has an unknown outcome, because it was computed from an incomplete state. A replica with a state
//! on its disk never follows another history. After a loss, only a [recovery](crate::recovery)
//! continues, as a new cluster.
//!
//! **Two voters.** With a witness, one of two seats can continue without the other ([`alone`]).
//!
//! **Snapshots.** A replica applies nothing while it encodes or decodes its state ([`jobs`]), so
//! the applied position can be behind the committed one. The replicas take [`turns`].
//!
//! # Parts
//!
//! [`interface`] has all inputs and outputs, and [`invariants`] the checks after each flush. Each
//! field of [`Core`] is the state of one job, in the module of its type.

mod alone;
mod bootstrap;
mod catch_up;
mod comparison;
mod direct;
mod durability;
mod election;
mod epoch;
mod erasure;
mod feed;
mod group;
mod interface;
mod invariants;
mod jobs;
mod log;
mod progress;
mod reads;
mod reports;
mod requests;
#[cfg(test)]
#[cfg(feature = "testing")]
mod search;
mod seats;
#[cfg(test)]
mod tests;
mod turns;
mod watchdog;
pub(crate) mod wire;

use std::collections::VecDeque;
use std::time::Duration;

use bytes::Bytes;
use prost::Message;

use self::alone::Witnessed;
pub(crate) use self::alone::{PEER_TIMEOUT, Reading};
use self::bootstrap::Bootstrap;
pub(crate) use self::bootstrap::{FirstStart, Rule};
use self::catch_up::{CatchUp, Transfer};
use self::comparison::Comparison;
use self::direct::Direct;
pub(crate) use self::direct::{Action, announcement};
use self::durability::Disk;
pub(crate) use self::durability::{Seeds, Stored, Write};
use self::election::{Ballots, Election};
use self::epoch::Epoch;
pub(crate) use self::epoch::is_majority;
use self::erasure::Evidence;
use self::group::Group;
pub(crate) use self::group::Roster;
pub(crate) use self::interface::{Input, Notice, Outcome, Output, Setup};
use self::invariants::Checked;
use self::jobs::Jobs;
pub(crate) use self::jobs::{Job, MAX_HOLD_MILLIS, Product};
use self::log::Log;
pub(crate) use self::progress::Progress;
use self::reads::Barriers;
use self::requests::Queue;
pub(crate) use self::seats::{Identity, Seating};
use self::turns::Turns;
use self::watchdog::Watchdog;
use self::wire::{Ack, Ballot, Body, Entry, Envelope, Meta, Position, Requests, StateHash};
use crate::planted::{Bug, planted};
use crate::{Error, Wait, checksum};

/// Time after which a request gets a result in any case.
pub(crate) const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

/// No requests are sent while this many entries wait for a majority.
const MAX_UNCOMMITTED: u64 = 8192;

/// The replicated state, with encoded commands and snapshots. An error ends the replica.
pub(crate) trait State {
    type Reply;
    /// Whether the replicas compare the results of [`State::hash`].
    const HAS_HASH: bool = false;
    fn apply(&mut self, command: &[u8]) -> Result<Self::Reply, Error>;
    /// Committed commands may be missing before this epoch.
    fn after_loss(&mut self, epoch: Ballot);
    /// The first command, if a forced epoch lets this name begin again.
    fn opening(&self) -> Option<wire::Opening> {
        None
    }
    fn save(&self) -> Result<Bytes, Error>;
    fn restore(&mut self, snapshot: &[u8]) -> Result<(), Error>;
    /// The hash of the state and its cost; `None` if the state is too large.
    fn hash(&self) -> Option<(StateHash, usize)> {
        None
    }
}

/// Sizes in bytes. Tests use small ones, so that short runs contain snapshots.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Limits {
    /// Growth of the log between two compactions; 0 for one after each entry.
    pub(crate) log: usize,
    /// One part of a state transfer.
    pub(crate) chunk: usize,
}

impl Default for Limits {
    fn default() -> Self {
        Self { log: 4 << 20, chunk: 64 << 10 }
    }
}

#[derive(Clone, Debug)]
enum Role {
    Idle,
    Electing(Election),
    Behind(CatchUp),
    Following,
    /// The epoch belongs to another history, which must not replace the state of this replica.
    Excluded,
    /// The replicas with a seat do not list this node.
    Unlisted,
}

/// The messages that this replica has sent for its seat in the current epoch.
#[derive(Clone, Copy, Debug, Default)]
struct Vote {
    acknowledged: u64,
    requested_seat: bool,
}

/// One replica.
#[cfg_attr(test, derive(Clone))]
pub(crate) struct Core<S: State> {
    node: u32,
    limits: Limits,
    random: fastrand::Rng,
    /// Monotonic time and Unix time.
    now: Duration,
    wall: Duration,
    outputs: VecDeque<Output<S::Reply>>,
    failure: Option<Error>,
    checked: Checked,

    // The replicated data.
    state: S,
    applied: Position,
    meta: Meta,
    log: Log,
    disk: Disk,
    jobs: Jobs,
    turns: Turns,
    transfer: Transfer,

    // The agreement on the log.
    group: Group,
    bootstrap: Bootstrap,
    ballots: Ballots,
    role: Role,
    epoch: Option<Epoch>,
    vote: Vote,
    witness: Witnessed,
    direct: Direct,

    // The calls of the application.
    requests: Queue,
    barriers: Barriers,

    // The checks of the other replicas.
    watchdog: Watchdog,
    comparison: Comparison,
    evidence: Evidence,
}

impl<S: State> Core<S> {
    /// Creates an empty replica.
    fn new(node: u32, state: S, seed: u64, limits: Limits) -> Self {
        let mut random = fastrand::Rng::with_seed(seed);
        Self {
            node,
            limits,
            now: Duration::ZERO,
            wall: Duration::ZERO,
            outputs: VecDeque::new(),
            failure: None,
            checked: Checked::default(),
            state,
            applied: Position::default(),
            meta: Meta { id: random.u64(1..), ..Meta::default() },
            log: Log::default(),
            disk: Disk::default(),
            jobs: Jobs::default(),
            turns: Turns::default(),
            transfer: Transfer::new(limits),
            group: Group::default(),
            bootstrap: Bootstrap::default(),
            ballots: Ballots::default(),
            role: Role::Idle,
            epoch: None,
            vote: Vote::default(),
            witness: Witnessed::default(),
            direct: Direct::default(),
            requests: Queue::new(random.u64(..)),
            barriers: Barriers::default(),
            watchdog: Watchdog::default(),
            comparison: Comparison::default(),
            evidence: Evidence::default(),
            random,
        }
    }

    const fn set_time(&mut self, now: Duration, wall: Duration) {
        (self.now, self.wall) = (now, wall);
    }

    /// Lets the replica continue after a loss, unless it has a disk.
    const fn tolerate_loss(&mut self) {
        self.bootstrap.tolerates_loss = true;
    }

    fn set_members(&mut self, members: Vec<u32>) {
        self.group.set_members(members);
        self.reset_backoff();
        self.on_ring_change();
    }

    fn disconnect(&mut self) {
        self.group.was_disconnected |= self.is_volatile() && self.meta.lineage != 0;
        self.set_members(Vec::new());
    }

    /// Submits a command, or an entry without one. One [`Output::Done`] has the returned id.
    pub(crate) fn submit(&mut self, command: Option<Bytes>) -> u64 {
        // The wait before a first start does not count.
        let start =
            if self.is_empty() { self.bootstrap.listens_until.max(self.now) } else { self.now };
        self.requests.push(command, start + REQUEST_TIMEOUT)
    }

    /// Handles a message that was delivered in a regular configuration.
    fn on_message(&mut self, from: u32, message: Bytes) -> Result<(), Error> {
        self.deliver(from, message, true)
    }

    fn deliver(&mut self, from: u32, message: Bytes, is_on_ring: bool) -> Result<(), Error> {
        // The others may have received an intact copy, so this replica has a gap.
        if !checksum::is_intact(&message) {
            self.group.too_old.extend(checksum::is_absent(&message).then_some(from));
            self.interrupt();
            return Ok(());
        }
        // All replicas ignore an invalid message, so they still agree.
        let Ok(Envelope { epoch, body: Some(body) }) = Envelope::decode(message) else {
            return Ok(());
        };
        if is_on_ring {
            self.note_refusal(from, &body);
        }
        match body {
            Body::Prepare(it) if is_on_ring => self.on_ring_prepare(from, epoch, it.is_tentative),
            Body::Announce(ref ticket) if is_on_ring => self.on_announce(from, ticket),
            _ if is_on_ring && (epoch != self.meta.promised || self.sequencer().is_some()) => {
                self.on_foreign_message(from, epoch, &body);
            }
            _ if epoch != self.meta.promised => {}
            Body::Report(report) => self.on_report(from, report),
            Body::Promise(promise) => self.on_promise(from, promise),
            Body::Force(force) => self.on_force(&force),
            Body::Alone(alone) => self.on_alone(from, alone),
            Body::Presence(presence) => {
                self.epoch.as_mut().map(|epoch| epoch.presences.insert(from, presence));
            }
            Body::Requests(Requests { requests }) => {
                for request in requests {
                    self.append(|epoch| Some(epoch.on_request(request)));
                }
            }
            Body::Ack(ack) => self.append(|epoch| epoch.on_ack(from, ack)),
            Body::Seat(seat) => {
                self.vote.requested_seat &= from != self.node;
                self.append(|epoch| epoch.on_seat(seat));
            }
            Body::Barrier(last_read) => self.on_barrier(from, last_read),
            Body::Confirm(ack) => self.epoch.iter_mut().for_each(|it| it.on_confirm(from, ack)),
            Body::Compare(()) => self.on_compare(),
            Body::Digest(digest) => self.on_digest(from, digest),
            Body::Turn(is_requested) => self.on_turn(from, is_requested),
            Body::Fetch(fetch) => {
                self.watchdog.on_fetch(from);
                self.start_fetch_timeout(from);
                if self.followed().is_some_and(|epoch| epoch.donor == self.node) {
                    self.serve(from, fetch)?;
                }
            }
            Body::Entries(entries) if entries.to == self.node => self.on_entries(entries)?,
            Body::Chunk(chunk) if chunk.to == self.node => self.on_chunk(&chunk)?,
            Body::Parcel(parcel) if parcel.to == self.node => self.on_parcel(from, parcel.ticket),
            Body::Entries(_) | Body::Chunk(_) | Body::Parcel(_) => {}
            Body::Prepare(_) | Body::Announce(_) | Body::Moved(()) => {}
        }
        self.apply(self.followed().map_or(0, |epoch| epoch.commit))
    }

    /// Handles timeouts, and sends the messages that the events since the last call require.
    /// A request that `is_cancelled` is refused instead of being sent.
    pub(crate) fn flush(&mut self, is_cancelled: impl Fn(u64) -> bool) -> Result<(), Error> {
        self.failure.clone().map_or(Ok(()), Err)?;
        // This resets the budget for applying entries, so it is not part of a step.
        self.resume()?;
        self.step(&is_cancelled)?;
        while self.deliver_ordered()? {
            self.step(&is_cancelled)?;
        }
        self.check_invariants();
        Ok(())
    }

    fn step(&mut self, is_cancelled: impl Fn(u64) -> bool) -> Result<(), Error> {
        while let Some((id, is_unknown)) = self.requests.next_expired(self.now) {
            let refused = Outcome::Refused(self.wait().unwrap_or(self.watchdog.timeout_reason()));
            let outcome = if is_unknown { Outcome::Unknown } else { refused };
            self.outputs.push_back(Output::Done(id, outcome));
        }
        self.transfer.expire(self.now);
        self.watchdog.check(self.now, self.epoch.as_ref(), &self.group.listed());
        self.name_silent_members();
        self.choose_path();
        self.report();
        self.follow_witness();
        match &self.role {
            Role::Idle | Role::Electing(_) => self.elect(),
            Role::Behind(progress) if progress.deadline <= self.now => self.on_fetch_timeout(),
            Role::Behind(_) | Role::Excluded | Role::Unlisted => {}
            Role::Following => {
                self.acknowledge();
                self.apply_early()?;
                self.log_unconfirmed_reads();
                self.send_requests(is_cancelled);
                self.serve_reads();
            }
        }
        self.compare();
        self.compact()
    }

    fn next_output(&mut self) -> Option<Output<S::Reply>> {
        self.outputs.pop_front()
    }

    /// Changes with the replicated state.
    pub(crate) const fn applied(&self) -> Position {
        self.applied
    }

    /// Like [`Core::wait`], without regard to a change of the path.
    fn obstacle_to_readiness(&self) -> Option<Wait> {
        if !self.group.too_old.is_empty() {
            return Some(Wait::Upgrade);
        } else if let Some(reason) = self.exclusion() {
            return Some(reason);
        }
        match (&self.role, &self.epoch) {
            (Role::Electing(election), _) => {
                let obstacle = self.obstacle(election);
                self.witness_obstacle(obstacle).or(Some(obstacle))
            }
            (Role::Behind(_), _) => Some(Wait::CatchUp),
            (Role::Excluded, _) => Some(Wait::OtherHistory),
            (Role::Following, Some(epoch)) if epoch.commit > 0 => {
                let is_seated = epoch.has_stable_voters() && self.own_seat(epoch).is_none();
                (!is_seated || self.is_delayed()).then_some(Wait::CatchUp)
            }
            (Role::Idle | Role::Following | Role::Unlisted, _) => Some(Wait::Majority),
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.log.last().index == 0
    }

    fn is_volatile(&self) -> bool {
        self.bootstrap.tolerates_loss && (!self.disk.is_durable || planted(Bug::DisksTolerateLoss))
    }

    fn followed(&self) -> Option<&Epoch> {
        self.epoch.as_ref().filter(|_| matches!(self.role, Role::Following))
    }

    /// Passes an event to the epoch, and keeps the entry that results from it.
    fn append(&mut self, event: impl FnOnce(&mut Epoch) -> Option<Entry>) {
        let Some(entry) = self.epoch.as_mut().and_then(event) else { return };
        match &mut self.role {
            Role::Following => self.log.push(entry),
            Role::Behind(progress) => progress.keep(entry),
            Role::Idle | Role::Electing(_) | Role::Excluded | Role::Unlisted => {}
        }
    }

    /// Applies the entries up to index `commit`.
    fn apply(&mut self, commit: u64) -> Result<(), Error> {
        while self.applied.index < commit
            && self.may_apply()
            && let Some(entry) = self.log.get(self.applied.index + 1)
        {
            if entry.epoch != self.applied.epoch {
                self.requests.resend_before(entry.epoch);
            }
            if entry.after_loss {
                self.state.after_loss(entry.epoch);
            }
            if let Some(request) = &entry.request {
                let command = request.command.as_deref();
                let reply = command.map(|command| self.state.apply(command)).transpose()?;
                let is_reliable = self.requests.is_own(request) && !self.may_precede_loss(entry);
                // A read barrier that does not count is sent again.
                if (is_reliable || reply.is_some()) && self.requests.complete(request) {
                    let outcome =
                        if is_reliable { Outcome::Applied(reply) } else { Outcome::Unknown };
                    self.outputs.push_back(Output::Done(request.id, outcome));
                }
            }
            self.applied = Position { epoch: entry.epoch, index: self.applied.index + 1 };
            self.disk.compaction.applied_bytes += entry.size();
            self.send_digest();
            self.on_applied();
        }
        Ok(())
    }

    /// Whether a forced epoch may have inherited this entry, which is the next one to apply.
    fn may_precede_loss(&self, entry: &Entry) -> bool {
        let has_loss = || self.log.entries_after(self.applied.index).any(|it| it.after_loss);
        self.followed().is_none_or(|epoch| epoch.ballot != entry.epoch && has_loss())
            && !planted(Bug::InheritedReplyCounts)
    }

    /// Sends the acknowledgement, and a change of the voters.
    fn acknowledge(&mut self) {
        let Some(epoch) = &self.epoch else { return };
        let seat = self.own_seat(epoch).or_else(|| self.obsolete_seat(epoch));
        // A direct epoch keeps the acknowledgements of nodes that have left.
        let is_present = |seats: wire::Seats| {
            is_majority(&seats.into_keys().collect::<Vec<_>>(), |it| {
                self.group.members.contains(it)
            })
        };
        let works = |seat: &wire::Seat| epoch.changed_by(*seat).is_some_and(is_present);
        let seat = seat.filter(|seat| !self.vote.requested_seat && works(seat));
        let stored = self.durable().last;
        let stored = stored.filter(|it| it.epoch == epoch.ballot || planted(Bug::AcksEarlierEpoch));
        if let Some(Position { index, .. }) = stored.filter(|it| it.index > self.vote.acknowledged)
        {
            self.send_ack(Ack { id: self.meta.id, index });
        }
        if let Some(seat) = seat.filter(|_| self.vote.acknowledged > 0) {
            self.vote.requested_seat = true;
            self.send(Body::Seat(seat));
        }
    }

    fn send_requests(&mut self, is_cancelled: impl Fn(u64) -> bool) {
        let Some(&Epoch { ballot, base, head, commit, ref voters, .. }) = self.epoch.as_ref()
        else {
            return;
        };
        let is_full = head - commit.max(base.index) >= MAX_UNCOMMITTED;
        if is_full || !self.requests.can_send() || self.awaits_record(voters) {
            return;
        }
        for id in self.requests.withdraw(is_cancelled) {
            self.outputs.push_back(Output::Done(id, Outcome::Refused(Wait::Majority)));
        }
        self.refuse_outdated_commands(ballot);
        while let Some(requests) = self.requests.next_batch(ballot) {
            self.send(Body::Requests(Requests { requests }));
        }
    }

    /// A random number that is neither 0 nor 1, which have special meanings.
    fn nonce(&mut self) -> u64 {
        self.random.u64(2..)
    }

    fn send(&mut self, body: Body) {
        self.route(encode(self.meta.promised, body));
    }
}

fn encode(epoch: Ballot, body: Body) -> Bytes {
    checksum::encode(&Envelope { epoch, body: Some(body) }).into()
}
