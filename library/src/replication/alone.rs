//! Two voters and a witness: failover to one replica, and the return of the other. There is no I/O.
//!
//! The witness has a record of the *current copies* of each replicated state, and only a current
//! copy can change it (`quorum::witness`). The log says whether it is in use.
//!
//! | state | a commit needs | claim |
//! |---|---|---|
//! | the log has no witness | both | both; the first seat overwrites any record |
//! | the log has the witness | both | both, when the peer has all committed entries |
//! | alone | the replica with the grant | that replica |
//!
//! A replica whose peer is absent, empty or too slow claims the record for itself. After the grant
//! it sends `Alone` in place of a promise. The peer follows such an epoch when it is back, and
//! commits need both again from its first acknowledgement on.
//!
//! # Safety
//!
//! **A replica with a grant has all committed entries.** Each majority of two seats contains it,
//! and the seats cannot change without it. So it can only lack entries that another replica has
//! committed alone. That one has first removed it from the record, and lists it again only after
//! it has acknowledged them. The grant lasts until the replica takes part in another epoch than its
//! own, so it needs no witness for further ones.
//!
//! **The record is overwritten only while no replica can use it.** If the record is missing or
//! lists neither replica, they commit an entry without a witness. The first seat then writes the
//! record, and proposes the witness again after that write has succeeded. This makes its earlier
//! writes fail. The peer must have found itself in the record, so both reach the same store. A new
//! witness, another address, other voters and a forced epoch take the same path.
//!
//! **Both replicas have a disk.** Replicas in memory force an epoch after a loss, and rely on
//! the absent ones having no majority. That does not stop a replica with a grant.
//!
//! **The record belongs to one cluster** (`witness::ownership`). Another one gets no grant, and
//! overwrites nothing.
//!
//! **A removed voter** may still have a seat in its own log. The remaining nodes evict it from the
//! record (`witness::eviction`).

use std::time::Duration;

use witness::rule::{Arbiter, Claim, Permit, Standing};

use super::epoch::Epoch;
use super::wire::{Alone, Ballot, Body, Presence, Request, Requests, Voters};
use super::{Core, State};
use crate::planted::{Bug, planted};
use crate::{Risk, Wait};

/// Time that a replica waits for a peer that is a member. It doubles until the next grant, so that
/// a replica that cannot continue alone lets a slow peer finish. A backoff that outlasted grants
/// would make each commit as slow as the peer, and no short lease could be acquired.
pub(crate) const PEER_TIMEOUT: Duration = Duration::from_millis(500);

/// Time that a replica without its peer withholds its promise while the witness decides.
const GRANT_TIMEOUT: Duration = Duration::from_secs(1);

/// A topic without a meaning. After the witness was emptied, the first seat may write a generation
/// that the second one has seen already, and refuses. A write of this topic raises it.
const GENERATION: &str = "generation";

/// The claim that a replica needs.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
struct Wanted {
    claim: Claim,
    overwrites: bool,
    /// The peer has written the record, so a refusal may be out of date.
    is_peer_listed: bool,
    raises_generation: bool,
    /// Rises when the first seat should check that its write is still there, with a backoff.
    checks: u32,
}

/// The state of the witness, as the node passes it to a replica.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Reading<'a> {
    pub(crate) topic: &'a str,
    pub(crate) arbiter: &'a Arbiter,
    pub(crate) is_failing: bool,
    /// Whether the record belongs to another cluster.
    pub(crate) is_foreign: bool,
    /// The time before this replica competes with a peer that is not a member.
    pub(crate) delay: Duration,
}

/// The state of a replica whose node has a witness.
#[derive(Clone, Debug, Default)]
pub(super) struct Witnessed {
    /// Identifies the witness; 0 without one.
    address: u64,
    memory: u64,
    is_failing: bool,
    /// This replica must not add its topic to the record.
    lacks_room: bool,
    /// Time that an election waits for an absent peer.
    delay: Duration,
    /// The claim that the arbiter has, and its standing.
    claimed: Option<Wanted>,
    standing: Option<Standing>,
    /// The term of the attempt to continue alone. It outlasts ballots.
    attempt: Option<u64>,
    /// An acknowledgement that the peer has not matched, and its time.
    lag: Option<(u64, Duration)>,
    timeouts: u32,
    has_given_up: bool,
    /// Since when the first seat has waited for the peer to confirm its write.
    written_at: Option<Duration>,
    /// The last messages of each kind, with the epoch or the entry that they belong to.
    presence: Option<(Ballot, Presence)>,
    proposed: Option<(Ballot, u64)>,
    started: Ballot,
}

/// The identity of a copy. The three numbers are random.
pub(super) const fn copy(id: u64, memory: u64, lineage: u64) -> u64 {
    id ^ memory.rotate_left(21) ^ lineage.rotate_left(42)
}

impl<S: State> Core<S> {
    /// Gives this replica a witness. `address` is not 0.
    pub(super) const fn set_witness(&mut self, address: u64) {
        self.witness.address = address;
    }

    /// Takes the standing of the claim.
    pub(super) fn read_witness(&mut self, reading: Reading<'_>) {
        let Reading { topic, arbiter, is_failing, is_foreign, delay } = reading;
        let own = &mut self.witness;
        (own.memory, own.is_failing, own.delay) = (arbiter.memory().id, is_failing, delay);
        own.standing = own.claimed.as_ref().and_then(|Wanted { claim, .. }| {
            let standing = arbiter.standing(topic, claim)?;
            let is_lost = *standing == Standing::Granted && arbiter.is_missing(topic);
            Some(if is_foreign || (is_lost && claim.copies.len() > 1) {
                Standing::Missing
            } else {
                standing.clone()
            })
        });
    }

    /// Sets whether this replica may add its topic to the record.
    pub(super) const fn set_room(&mut self, has_room: bool) {
        self.witness.lacks_room = !has_room;
    }

    /// Whether [`Core::write_witness`] has work.
    pub(crate) fn has_new_claim(&self) -> bool {
        self.wanted() != self.witness.claimed
    }

    /// Updates the claim. Call it after [`Core::flush`], and before its messages are sent.
    pub(crate) fn write_witness(&mut self, topic: &str, arbiter: &mut Arbiter) {
        let wanted = self.wanted();
        let claim = |it: &Option<Wanted>| it.as_ref().map(|it| it.claim.clone());
        let checks = |it: &Option<Wanted>| it.as_ref().map_or(0, |it| it.checks);
        if wanted.as_ref().is_some_and(|it| it.raises_generation) {
            arbiter.claim(GENERATION, Claim { term: 0, copies: [(self.node, 0)].into() });
            arbiter.permit(GENERATION, Some(Permit::AcceptLoss));
        }
        if claim(&wanted) != claim(&self.witness.claimed) {
            self.witness.standing = None;
            arbiter.release(topic);
            if let Some(Wanted { claim, overwrites, .. }) = &wanted {
                arbiter.claim(topic, claim.clone());
                arbiter.permit(topic, overwrites.then_some(Permit::AcceptLoss));
            }
        } else if self.witness.standing != Some(Standing::Granted)
            || checks(&wanted) > checks(&self.witness.claimed)
        {
            arbiter.probe();
        }
        self.witness.claimed = wanted;
    }

    fn wanted(&self) -> Option<Wanted> {
        let own = &self.witness;
        if let Some(term) = own.attempt {
            let lineage = self.latest_voters().lineage;
            let copies = [(self.node, copy(self.meta.id, own.memory, lineage))].into();
            return Some(Wanted { claim: Claim { term, copies }, ..Wanted::default() });
        }
        let (epoch, peer) = self.pair()?;
        let Voters { current, lineage, witness, .. } = &epoch.voters;
        let memory = |node: u32| if node == self.node { own.memory } else { peer.memory };
        let copies = current.iter().map(|(node, id)| (*node, copy(*id, memory(*node), *lineage)));
        let claim = Claim { term: epoch.ballot.number, copies: copies.collect() };
        let overwrites = *witness == 0 && self.is_first(epoch) && !self.has_proposed(epoch);
        if overwrites && own.lacks_room {
            return None;
        }
        let overwrites = overwrites || planted(Bug::PairOverwritesRecord);
        let raises_generation = *witness == 0 && !self.is_first(epoch) && peer.is_listed;
        let waited = own.written_at.map_or(0, |at| self.now.saturating_sub(at).as_secs());
        let checks = (waited.min(63) + 1).ilog2();
        Some(Wanted {
            claim,
            overwrites,
            is_peer_listed: peer.is_listed,
            raises_generation,
            checks,
        })
    }

    /// The standing of the claim that this replica needs now.
    pub(super) fn standing(&self) -> &Standing {
        let claimed = self.witness.claimed.as_ref().map(|it| &it.claim);
        let is_needed = |_: &&Standing| self.wanted().as_ref().map(|it| &it.claim) == claimed;
        self.witness.standing.as_ref().filter(is_needed).unwrap_or(&Standing::Pending)
    }

    /// The epoch and the peer, if both seats have this witness and all committed entries.
    fn pair(&self) -> Option<(&Epoch, &Presence)> {
        let epoch = self.followed().filter(|it| it.is_pair() && self.is_seated(it))?;
        let peer = epoch.presences.get(&self.peer()?)?;
        let is_usable = [0, peer.address].contains(&epoch.voters.witness);
        (is_usable && peer.address == self.witness.address).then_some((epoch, peer))
    }

    /// The other one of two seats.
    pub(crate) fn peer(&self) -> Option<u32> {
        self.latest_voters().current.keys().copied().find(|node| *node != self.node)
    }

    fn is_seated(&self, epoch: &Epoch) -> bool {
        epoch.voters.current.get(&self.node) == Some(&self.meta.id)
    }

    fn is_first(&self, epoch: &Epoch) -> bool {
        epoch.voters.current.keys().next() == Some(&self.node)
    }

    fn has_proposed(&self, epoch: &Epoch) -> bool {
        self.witness.proposed == Some((epoch.ballot, epoch.voters_index))
    }

    /// Whether a grant would let this replica continue alone.
    pub(super) fn may_claim(&self) -> bool {
        let voters = self.latest_voters();
        self.witness.address != 0
            && voters.witness == self.witness.address
            && voters.depends_on(self.node, self.meta.id)
            && self.group.roster.is_admitted
            && !self.group.was_disconnected
    }

    /// Whether this replica commits without its peer.
    pub(crate) fn is_alone(&self) -> bool {
        self.followed().is_some_and(|epoch| epoch.alone == Some(self.node))
    }

    /// Starts the epoch alone if that is necessary and granted. Returns whether the election, which
    /// began at `since`, must wait for that.
    pub(super) fn elect_alone(&mut self, since: Duration) -> bool {
        if !self.may_claim() || self.durable().promised != self.meta.promised {
            return false;
        }
        let (term, voters) = (self.meta.promised.number, self.latest_voters().clone());
        let waited = self.now.saturating_sub(since);
        let is_gone = |(node, id): (&u32, &u64)| {
            !self.group.members.contains(node)
                || self.ballots.reports.get(*node).is_some_and(|it| it.log.id != *id)
        };
        let lacks_peer = voters.current.iter().any(is_gone);
        let is_needed = lacks_peer || self.witness.has_given_up || waited >= self.peer_timeout();
        // A peer that is only slow may answer before the witness, and then needs this promise.
        let withholds = lacks_peer && waited < GRANT_TIMEOUT;
        let is_in_turn = waited >= self.witness.delay;
        if is_needed && is_in_turn {
            self.witness.attempt.get_or_insert(term);
        }
        if self.witness.attempt.is_none() {
            return withholds;
        }
        match self.standing() {
            Standing::Pending if !planted(Bug::AloneWithoutGrant) => withholds,
            Standing::Pending | Standing::Granted => {
                self.start_alone(voters.lineage, waited);
                true
            }
            Standing::Outdated(_) | Standing::Superseded | Standing::Missing => false,
        }
    }

    fn start_alone(&mut self, lineage: u64, waited: Duration) {
        let has_reports =
            self.group.members.iter().all(|node| self.ballots.reports.has_replied(*node));
        if (has_reports || waited >= PEER_TIMEOUT) && self.witness.started != self.meta.promised {
            self.witness.started = self.meta.promised;
            self.send(Body::Alone(Alone { log: self.promise(), lineage }));
        }
    }

    /// Lets the next election claim the record at once.
    pub(super) const fn give_up_peer(&mut self) {
        self.witness.timeouts += 1;
        self.witness.has_given_up = true;
    }

    pub(super) fn peer_timeout(&self) -> Duration {
        PEER_TIMEOUT * (1 << self.witness.timeouts.min(7))
    }

    /// Ends an attempt or an epoch that is over, and sends the messages about the witness.
    pub(super) fn follow_witness(&mut self) {
        let Some(epoch) = &self.epoch else { return };
        let is_own = epoch.alone == Some(self.node);
        self.witness.has_given_up = false;
        if !is_own && !planted(Bug::GrantOutlastsReturn) {
            self.witness.attempt = None;
        }
        let is_granted = *self.standing() == Standing::Granted;
        let is_unconfirmed = |(it, _): (&Epoch, _)| it.voters.witness == 0 && self.is_first(it);
        let waits = is_granted && self.pair().is_some_and(is_unconfirmed);
        self.witness.written_at = waits.then(|| self.witness.written_at.unwrap_or(self.now));
        if is_granted {
            self.witness.timeouts = 0;
        }
        if is_own && !is_granted && !planted(Bug::AloneWithoutGrant) {
            self.interrupt();
        } else if self.has_peer_timed_out() {
            self.give_up_peer();
            self.interrupt();
            self.prepare();
        } else {
            self.announce(is_granted && !is_own);
            self.propose();
        }
    }

    fn has_peer_timed_out(&mut self) -> bool {
        let shared = self.followed().filter(|it| it.alone.is_none() && self.may_claim());
        let commit = shared.map_or(u64::MAX, |epoch| epoch.commit);
        self.witness.lag.take_if(|(index, _)| *index <= commit);
        if self.vote.acknowledged > commit {
            self.witness.lag.get_or_insert((self.vote.acknowledged, self.now));
        }
        let reads = self.unconfirmed_since().filter(|_| commit != u64::MAX);
        let mut waits = self.witness.lag.map(|(_, since)| since).into_iter().chain(reads);
        waits.any(|since| since + self.peer_timeout() <= self.now)
            || (commit != u64::MAX && self.is_stalled_for(self.peer_timeout()))
    }

    /// Forgets the acknowledgements of an epoch that has ended.
    pub(super) const fn reset_lag(&mut self) {
        self.witness.lag = None;
    }

    fn announce(&mut self, is_granted: bool) {
        let Witnessed { address, memory, is_failing, .. } = self.witness;
        let presence = Presence { address, memory, is_listed: is_granted && !is_failing };
        let current = (self.meta.promised, presence);
        if address != 0 && self.witness.presence.replace(current) != Some(current) {
            self.send(Body::Presence(presence));
        }
    }

    /// Proposes to begin or to end the use of the witness.
    fn propose(&mut self) {
        let Some(epoch) = self.followed().filter(|it| it.is_pair() && self.is_seated(it)) else {
            return;
        };
        let (used, address) = (epoch.voters.witness, self.witness.address);
        let witness = match self.standing() {
            _ if self.has_proposed(epoch) || (used == 0 && !self.is_first(epoch)) => None,
            _ if used != 0 && used != address => Some(0),
            Standing::Pending => None,
            Standing::Granted => {
                let is_confirmed = self.pair().is_some_and(|(_, peer)| peer.is_listed);
                (used == 0 && is_confirmed).then_some(address)
            }
            Standing::Outdated(current) => {
                let own = self.wanted().map(|it| it.claim.copies).unwrap_or_default();
                own.iter().all(|(node, id)| current.get(node) != Some(id)).then_some(0)
            }
            Standing::Superseded | Standing::Missing => Some(0),
        };
        if witness.is_some() {
            self.witness.proposed = Some((epoch.ballot, epoch.voters_index));
            let requests = vec![Request { witness, ..Request::default() }];
            self.send(Body::Requests(Requests { requests }));
        }
    }

    /// The reason to wait, if the witness explains an election better than `obstacle`.
    pub(super) fn witness_obstacle(&self, obstacle: Wait) -> Option<Wait> {
        let peer = self.peer().filter(|_| self.may_claim())?;
        // A list of the program that lacks the peer makes this node a majority by itself.
        let is_unlisted = !self.group.roster.lists(peer);
        match (self.standing(), obstacle) {
            (Standing::Outdated(_) | Standing::Superseded, Wait::Majority) => Some(Wait::Outdated),
            (Standing::Outdated(_) | Standing::Superseded, Wait::StateLost) if is_unlisted => {
                Some(Wait::Outdated)
            }
            (Standing::Pending | Standing::Granted, Wait::StateLost) => Some(Wait::Witness),
            (_, Wait::Majority) => self.witness.attempt.map(|_| Wait::Witness),
            (_, _) => None,
        }
    }

    /// Why one more failure could stop this replica, apart from a witness that fails.
    pub(crate) fn risk(&self) -> Option<Risk> {
        let Some(epoch) = self.followed() else {
            return Some(Risk::Unconfirmed);
        };
        if self.is_alone() {
            return Some(Risk::Alone);
        }
        match self.pair() {
            Some((_, peer)) if peer.is_listed && epoch.voters.witness != 0 => {
                (*self.standing() != Standing::Granted).then_some(Risk::Unconfirmed)
            }
            None if epoch.alone.is_none() && epoch.has_stable_voters() => {
                let is_returning = epoch.voters.witness != 0;
                Some(if is_returning { Risk::Unconfirmed } else { Risk::Unused })
            }
            Some(_) | None => Some(Risk::Unconfirmed),
        }
    }
}

#[cfg(test)]
#[cfg(feature = "testing")]
mod fingerprint;
