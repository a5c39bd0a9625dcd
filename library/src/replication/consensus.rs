//! The agreement on the log: which epoch this replica is in, and its role there.
//!
//! This part sends nothing, and does not depend on the path of a ballot. It returns the messages
//! that are due. [`election`] starts an epoch, [`behind`] reaches it, and [`seats`] has its voters.

mod behind;
mod election;
mod seats;

use std::time::Duration;

use self::behind::CatchUp;
pub(super) use self::election::RETRY_INTERVAL;
use self::election::{Ballots, Election};
pub(crate) use self::seats::{Identity, Seating};
use super::Setup;
use super::bootstrap::{Attempt, Bootstrap, FirstStart, Rule};
use super::epoch::{Epoch, is_majority};
use super::group::Group;
use super::log::Log;
use super::store::{Receipt, Store};
use super::wire::{Ack, Ballot, Body, Entry, Presence, Request, Seat, Seats, Voters};
use crate::Wait;
use crate::planted::{Bug, planted};

/// No requests are sent while this many entries wait for a majority.
pub(super) const MAX_UNCOMMITTED: u64 = 8192;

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

/// The node of a replica, its clocks and its random numbers.
#[derive(Clone, Debug)]
struct Local {
    node: u32,
    /// Identifies the witness; 0 without one.
    witness: u64,
    /// Monotonic time and Unix time.
    now: Duration,
    wall: Duration,
    random: fastrand::Rng,
}

impl Local {
    /// A random number that is neither 0 nor 1, which have special meanings.
    fn nonce(&mut self) -> u64 {
        self.random.u64(2..)
    }

    fn wall_micros(&self) -> u64 {
        u64::try_from(self.wall.as_micros()).unwrap_or(0)
    }
}

#[derive(Clone, Debug)]
pub(crate) struct Consensus {
    local: Local,
    store: Store,
    group: Group,
    bootstrap: Bootstrap,
    ballots: Ballots,
    role: Role,
    epoch: Option<Epoch>,
    vote: Vote,
}

impl Consensus {
    pub(super) fn new(setup: Setup) -> Self {
        let Setup { node, witness, listens_until, is_lease_table, .. } = setup;
        let mut random = fastrand::Rng::with_seed(setup.seed);
        Self {
            store: Store::new(random.u64(1..), random.u64(..)),
            local: Local { node, witness, now: Duration::ZERO, wall: Duration::ZERO, random },
            group: Group::default(),
            bootstrap: Bootstrap {
                listens_until,
                tolerates_loss: is_lease_table,
                ..Bootstrap::default()
            },
            ballots: Ballots::default(),
            role: Role::Idle,
            epoch: None,
            vote: Vote::default(),
        }
    }

    pub(super) const fn node(&self) -> u32 {
        self.local.node
    }

    pub(super) const fn witness(&self) -> u64 {
        self.local.witness
    }

    pub(super) const fn now(&self) -> Duration {
        self.local.now
    }

    pub(super) const fn set_time(&mut self, now: Duration, wall: Duration) {
        (self.local.now, self.local.wall) = (now, wall);
    }

    pub(super) fn nonce(&mut self) -> u64 {
        self.local.nonce()
    }

    pub(super) const fn store(&self) -> &Store {
        &self.store
    }

    pub(super) const fn store_mut(&mut self) -> &mut Store {
        &mut self.store
    }

    pub(super) const fn id(&self) -> u64 {
        self.store.id()
    }

    pub(super) const fn promised(&self) -> Ballot {
        self.store.promised()
    }

    pub(super) const fn log(&self) -> &Log {
        self.store.log()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.log().last().index == 0
    }

    fn is_volatile(&self) -> bool {
        let lacks_disk = !self.store.is_durable() || planted(Bug::DisksTolerateLoss);
        self.bootstrap.tolerates_loss && lacks_disk
    }

    pub(super) const fn group(&self) -> &Group {
        &self.group
    }

    pub(super) fn set_members(&mut self, members: Vec<u32>) {
        self.group.set_members(members);
        if self.bootstrap.attempt == Attempt::Sent {
            self.bootstrap.attempt = Attempt::Unknown;
        }
    }

    pub(super) fn on_disconnected(&mut self) {
        self.group.was_disconnected |= self.is_volatile() && self.store.lineage() != 0;
    }

    pub(super) fn note_old_release(&mut self, node: u32) {
        self.group.too_old.insert(node);
    }

    pub(super) fn note_refusal(&mut self, from: u32, body: &Body) {
        self.group.note_refusal(from, body);
    }

    /// Allows a first start, or forbids it.
    pub(super) fn set_first_start(&mut self, first_start: Option<FirstStart>) {
        let was_founder = self.is_founder();
        self.bootstrap.first_start = first_start;
        if !self.is_founder() {
            self.bootstrap.attempt = Attempt::None;
        }
        self.ballots.must_report |= was_founder != self.is_founder();
    }

    pub(super) const fn set_daemons(&mut self, has_daemons: bool) {
        self.bootstrap.has_daemons = has_daemons;
    }

    pub(super) const fn set_recorded(&mut self, is_recorded: bool) {
        self.bootstrap.is_unrecorded = !is_recorded;
    }

    pub(crate) const fn is_recorded(&self) -> bool {
        !self.bootstrap.is_unrecorded
    }

    /// The permission of this replica, while it is empty.
    pub(crate) fn first_start(&self) -> Option<FirstStart> {
        self.bootstrap.first_start.filter(|_| self.is_empty())
    }

    fn is_founder(&self) -> bool {
        self.first_start().is_some_and(|it| it.rule == Rule::Founder)
    }

    /// Whether commands must wait for the record. A history that began without all voters could
    /// otherwise begin again after the loss of one disk, with the voter that it has left out.
    fn awaits_record(&self, voters: &Voters) -> bool {
        !self.is_recorded() && voters.origin != 0 && voters.current.values().any(|id| *id == 0)
    }

    /// The start of the timeout of a new request. The wait before a first start does not count.
    pub(super) fn request_time(&self) -> Duration {
        if self.is_empty() { self.bootstrap.listens_until.max(self.now()) } else { self.now() }
    }

    pub(super) const fn epoch(&self) -> Option<&Epoch> {
        self.epoch.as_ref()
    }

    /// The epoch, if the log of this replica is that of the epoch.
    pub(super) fn followed(&self) -> Option<&Epoch> {
        self.epoch.as_ref().filter(|_| matches!(self.role, Role::Following))
    }

    fn follow(&mut self) {
        self.role = Role::Following;
        self.store.on_followed(self.epoch.as_ref().map_or(0, |epoch| epoch.voters.lineage));
        self.group.was_disconnected = false;
    }

    pub(super) const fn is_idle(&self) -> bool {
        matches!(self.role, Role::Idle)
    }

    pub(super) const fn is_behind(&self) -> bool {
        matches!(self.role, Role::Behind(_))
    }

    /// The entries up to this index may be applied.
    pub(super) fn commit(&self) -> u64 {
        self.followed().map_or(0, |epoch| epoch.commit)
    }

    /// Like [`Self::commit`], with the own acknowledgement before that has been ordered.
    pub(super) fn early_commit(&self) -> u64 {
        let own = Ack { id: self.id(), index: self.vote.acknowledged };
        self.followed().map_or(0, |epoch| epoch.commit_with(self.node(), own))
    }

    /// Why this replica is not ready, apart from a change of the path. `is_delayed` if its state is
    /// too far behind the log.
    pub(super) fn obstacle_to_readiness(&self, is_delayed: bool) -> Option<Wait> {
        if !self.group.too_old.is_empty() {
            return Some(Wait::Upgrade);
        } else if let Some(reason) = self.exclusion() {
            return Some(reason);
        }
        match (&self.role, &self.epoch) {
            (Role::Electing(election), _) => Some(self.obstacle(election)),
            (Role::Behind(_), _) => Some(Wait::CatchUp),
            (Role::Excluded, _) => Some(Wait::OtherHistory),
            (Role::Following, Some(epoch)) if epoch.commit > 0 => {
                let is_seated = epoch.has_stable_voters() && self.own_seat(epoch).is_none();
                (!is_seated || is_delayed).then_some(Wait::CatchUp)
            }
            (Role::Idle | Role::Following | Role::Unlisted, _) => Some(Wait::Majority),
        }
    }

    /// Passes an event to the epoch, and keeps the entry that results from it.
    fn append(&mut self, event: impl FnOnce(&mut Epoch) -> Option<Entry>) {
        let Some(entry) = self.epoch.as_mut().and_then(event) else { return };
        match &mut self.role {
            Role::Following => self.store.push(entry),
            Role::Behind(progress) => progress.keep(entry),
            Role::Idle | Role::Electing(_) | Role::Excluded | Role::Unlisted => {}
        }
    }

    pub(super) fn on_request(&mut self, request: Request) {
        self.append(|epoch| Some(epoch.on_request(request)));
    }

    pub(super) fn on_ack(&mut self, from: u32, ack: Ack) {
        self.append(|epoch| epoch.on_ack(from, ack));
    }

    pub(super) fn on_seat(&mut self, from: u32, seat: Seat) {
        self.vote.requested_seat &= from != self.node();
        self.append(|epoch| epoch.on_seat(seat));
    }

    pub(super) fn on_presence(&mut self, from: u32, presence: Presence) {
        self.epoch.as_mut().map(|epoch| epoch.presences.insert(from, presence));
    }

    /// Counts a read barrier. Returns its number, and the end of the log before it.
    pub(super) fn on_barrier(&mut self) -> Option<(u64, u64)> {
        self.epoch.as_mut().map(|epoch| (epoch.on_barrier(), epoch.head))
    }

    pub(super) fn on_confirm(&mut self, from: u32, confirm: Ack) {
        self.epoch.iter_mut().for_each(|epoch| epoch.on_confirm(from, confirm));
    }

    /// The statements that the next write makes true.
    pub(super) fn receipt(&self) -> Receipt {
        let last = matches!(self.role, Role::Following).then(|| self.log().last());
        Receipt { promised: self.promised(), last }
    }

    /// The statements that this replica may send.
    fn durable(&self) -> Receipt {
        self.store.written().unwrap_or_else(|| self.receipt())
    }

    pub(super) fn has_stored_promise(&self) -> bool {
        self.durable().promised == self.promised()
    }

    /// The last index that this replica has acknowledged in its epoch.
    pub(super) const fn acknowledged(&self) -> u64 {
        self.vote.acknowledged
    }

    /// The acknowledgement that is due, until [`Self::on_ack_sent`].
    pub(super) fn due_ack(&self) -> Option<Ack> {
        let (ballot, stored) = (self.epoch.as_ref()?.ballot, self.durable().last?);
        let is_current = stored.epoch == ballot || planted(Bug::AcksEarlierEpoch);
        let ack = Ack { id: self.id(), index: stored.index };
        (is_current && stored.index > self.vote.acknowledged).then_some(ack)
    }

    pub(super) const fn on_ack_sent(&mut self, index: u64) {
        self.vote.acknowledged = index;
    }

    /// The change of the voters that this replica must request now.
    pub(super) fn next_seat(&mut self) -> Option<Seat> {
        let epoch = self.epoch.as_ref()?;
        let seat = self.own_seat(epoch).or_else(|| self.obsolete_seat(epoch))?;
        // A direct epoch keeps the acknowledgements of nodes that have left.
        let is_present = |seats: Seats| {
            is_majority(&seats.into_keys().collect::<Vec<_>>(), |it| {
                self.group.members.contains(it)
            })
        };
        let is_due = !self.vote.requested_seat
            && self.vote.acknowledged > 0
            && epoch.changed_by(seat).is_some_and(is_present);
        self.vote.requested_seat |= is_due;
        is_due.then_some(seat)
    }

    /// Whether the epoch takes further requests.
    pub(super) fn accepts_requests(&self) -> bool {
        self.epoch.as_ref().is_some_and(|Epoch { base, head, commit, voters, .. }| {
            head - commit.max(&base.index) < MAX_UNCOMMITTED && !self.awaits_record(voters)
        })
    }

    /// Whether a forced epoch may have inherited this entry, which follows index `previous`.
    pub(super) fn may_precede_loss(&self, entry: &Entry, previous: u64) -> bool {
        let has_loss = || self.log().entries_after(previous).any(|it| it.after_loss);
        self.followed().is_none_or(|epoch| epoch.ballot != entry.epoch && has_loss())
            && !planted(Bug::InheritedReplyCounts)
    }
}

#[cfg(test)]
#[cfg(feature = "testing")]
mod fingerprint;
#[cfg(test)]
mod tampering;
