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

use super::consensus::Consensus;
use super::epoch::Epoch;
use super::peer_timeout::{PEER_TIMEOUT, PeerTimeout};
use super::wire::{Alone, Ballot, Body, Presence, Request, Requests, Voters};
use crate::planted::{Bug, planted};
use crate::{Risk, Wait};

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

/// Whether an election ends with an epoch of this replica alone.
pub(super) enum Solo {
    No,
    /// The replica withholds its promise.
    Undecided,
    Start(Box<Alone>),
}

/// Whether the witness lets an epoch continue.
pub(super) enum Verdict {
    /// The peer may need this message.
    Continue(Option<Presence>),
    NoGrant,
    PeerIsLate,
}

/// The state of a replica whose node has a witness.
#[derive(Clone, Debug, Default)]
pub(super) struct Witnessed {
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
    timeout: PeerTimeout,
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

impl Witnessed {
    /// Takes the standing of the claim.
    pub(super) fn read(&mut self, reading: Reading<'_>) {
        let Reading { topic, arbiter, is_failing, is_foreign, delay } = reading;
        (self.memory, self.is_failing, self.delay) = (arbiter.memory().id, is_failing, delay);
        self.standing = self.claimed.as_ref().and_then(|Wanted { claim, .. }| {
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
        self.lacks_room = !has_room;
    }

    /// Whether [`Self::write`] has work.
    pub(super) fn has_new_claim(&self, cx: &Consensus) -> bool {
        self.wanted(cx) != self.claimed
    }

    /// Updates the claim. Call it after a flush, and before its messages are sent.
    pub(super) fn write(&mut self, cx: &Consensus, topic: &str, arbiter: &mut Arbiter) {
        let wanted = self.wanted(cx);
        let claim = |it: &Option<Wanted>| it.as_ref().map(|it| it.claim.clone());
        let checks = |it: &Option<Wanted>| it.as_ref().map_or(0, |it| it.checks);
        if wanted.as_ref().is_some_and(|it| it.raises_generation) {
            arbiter.claim(GENERATION, Claim { term: 0, copies: [(cx.node(), 0)].into() });
            arbiter.permit(GENERATION, Some(Permit::AcceptLoss));
        }
        if claim(&wanted) != claim(&self.claimed) {
            self.standing = None;
            arbiter.release(topic);
            if let Some(Wanted { claim, overwrites, .. }) = &wanted {
                arbiter.claim(topic, claim.clone());
                arbiter.permit(topic, overwrites.then_some(Permit::AcceptLoss));
            }
        } else if self.standing != Some(Standing::Granted)
            || checks(&wanted) > checks(&self.claimed)
        {
            arbiter.probe();
        }
        self.claimed = wanted;
    }

    fn wanted(&self, cx: &Consensus) -> Option<Wanted> {
        if let Some(term) = self.attempt {
            let lineage = cx.latest_voters().lineage;
            let copies = [(cx.node(), copy(cx.id(), self.memory, lineage))].into();
            return Some(Wanted { claim: Claim { term, copies }, ..Wanted::default() });
        }
        let (epoch, peer) = Self::pair(cx)?;
        let Voters { current, lineage, witness, .. } = &epoch.voters;
        let memory = |node: u32| if node == cx.node() { self.memory } else { peer.memory };
        let copies = current.iter().map(|(node, id)| (*node, copy(*id, memory(*node), *lineage)));
        let claim = Claim { term: epoch.ballot.number, copies: copies.collect() };
        let overwrites = *witness == 0 && is_first(cx, epoch) && !self.has_proposed(epoch);
        if overwrites && self.lacks_room {
            return None;
        }
        let overwrites = overwrites || planted(Bug::PairOverwritesRecord);
        let raises_generation = *witness == 0 && !is_first(cx, epoch) && peer.is_listed;
        let waited = self.written_at.map_or(0, |at| cx.now().saturating_sub(at).as_secs());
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
    fn standing(&self, cx: &Consensus) -> &Standing {
        let claimed = self.claimed.as_ref().map(|it| &it.claim);
        let is_needed = |_: &&Standing| self.wanted(cx).as_ref().map(|it| &it.claim) == claimed;
        self.standing.as_ref().filter(is_needed).unwrap_or(&Standing::Pending)
    }

    /// The epoch and the peer, if both seats have this witness and all committed entries.
    fn pair(cx: &Consensus) -> Option<(&Epoch, &Presence)> {
        let epoch = cx.followed().filter(|it| it.is_pair() && is_seated(cx, it))?;
        let peer = epoch.presences.get(&cx.peer()?)?;
        let is_usable = [0, peer.address].contains(&epoch.voters.witness);
        (is_usable && peer.address == cx.witness()).then_some((epoch, peer))
    }

    fn has_proposed(&self, epoch: &Epoch) -> bool {
        self.proposed == Some((epoch.ballot, epoch.voters_index))
    }

    /// Starts the epoch alone if that is necessary and granted. The election began at `since`.
    pub(super) fn elect(&mut self, cx: &Consensus, since: Duration) -> Solo {
        if !cx.may_claim() || !cx.has_stored_promise() {
            return Solo::No;
        }
        let (term, voters) = (cx.promised().number, cx.latest_voters().clone());
        let waited = cx.now().saturating_sub(since);
        let is_gone = |(node, id): (&u32, &u64)| {
            !cx.group().members.contains(node)
                || cx.reports().get(*node).is_some_and(|it| it.log.id != *id)
        };
        let lacks_peer = voters.current.iter().any(is_gone);
        let is_needed = lacks_peer || self.timeout.has_expired(waited);
        // A peer that is only slow may answer before the witness, and then needs this promise.
        let withholds = lacks_peer && waited < GRANT_TIMEOUT;
        let without_grant = if withholds { Solo::Undecided } else { Solo::No };
        let is_in_turn = waited >= self.delay;
        if is_needed && is_in_turn {
            self.attempt.get_or_insert(term);
        }
        if self.attempt.is_none() {
            return without_grant;
        }
        match self.standing(cx) {
            Standing::Pending if !planted(Bug::AloneWithoutGrant) => without_grant,
            Standing::Pending | Standing::Granted => self.start_alone(cx, voters.lineage, waited),
            Standing::Outdated(_) | Standing::Superseded | Standing::Missing => Solo::No,
        }
    }

    fn start_alone(&mut self, cx: &Consensus, lineage: u64, waited: Duration) -> Solo {
        let has_reports = cx.group().members.iter().all(|node| cx.reports().has_replied(*node));
        if !(has_reports || waited >= PEER_TIMEOUT) || self.started == cx.promised() {
            return Solo::Undecided;
        }
        self.started = cx.promised();
        Solo::Start(Box::new(Alone { log: cx.promise(), lineage }))
    }

    pub(super) const fn peer_timeout(&mut self) -> &mut PeerTimeout {
        &mut self.timeout
    }

    /// Ends an attempt that is over, and decides whether the epoch may continue. A read has waited
    /// for the peer since `reads`.
    pub(super) fn follow(
        &mut self,
        cx: &Consensus,
        reads: Option<Duration>,
        is_stalled_for: impl Fn(Duration) -> bool,
    ) -> Verdict {
        let Some(epoch) = cx.epoch() else { return Verdict::Continue(None) };
        let is_own = epoch.alone == Some(cx.node());
        self.timeout.on_epoch();
        if !is_own && !planted(Bug::GrantOutlastsReturn) {
            self.attempt = None;
        }
        let is_granted = *self.standing(cx) == Standing::Granted;
        let is_unconfirmed = |(it, _): (&Epoch, _)| it.voters.witness == 0 && is_first(cx, it);
        let waits = is_granted && Self::pair(cx).is_some_and(is_unconfirmed);
        self.written_at = waits.then(|| self.written_at.unwrap_or(cx.now()));
        if is_granted {
            self.timeout.on_grant();
        }
        if is_own && !is_granted && !planted(Bug::AloneWithoutGrant) {
            Verdict::NoGrant
        } else if self.has_peer_timed_out(cx, reads, is_stalled_for) {
            self.timeout.give_up();
            Verdict::PeerIsLate
        } else {
            Verdict::Continue(self.announce(cx, is_granted && !is_own))
        }
    }

    fn has_peer_timed_out(
        &mut self,
        cx: &Consensus,
        reads: Option<Duration>,
        is_stalled_for: impl Fn(Duration) -> bool,
    ) -> bool {
        let shared = cx.followed().filter(|it| it.alone.is_none() && cx.may_claim());
        let commit = shared.map_or(u64::MAX, |epoch| epoch.commit);
        self.lag.take_if(|(index, _)| *index <= commit);
        if cx.acknowledged() > commit {
            self.lag.get_or_insert((cx.acknowledged(), cx.now()));
        }
        let reads = reads.filter(|_| commit != u64::MAX);
        let mut waits = self.lag.map(|(_, since)| since).into_iter().chain(reads);
        waits.any(|since| since + self.timeout.duration() <= cx.now())
            || (commit != u64::MAX && is_stalled_for(self.timeout.duration()))
    }

    /// Forgets the acknowledgements of an epoch that has ended.
    pub(super) const fn reset_lag(&mut self) {
        self.lag = None;
    }

    fn announce(&mut self, cx: &Consensus, is_granted: bool) -> Option<Presence> {
        let (address, memory) = (cx.witness(), self.memory);
        let presence = Presence { address, memory, is_listed: is_granted && !self.is_failing };
        let current = (cx.promised(), presence);
        (address != 0 && self.presence.replace(current) != Some(current)).then_some(presence)
    }

    /// Proposes to begin or to end the use of the witness.
    pub(super) fn propose(&mut self, cx: &Consensus) -> Option<Body> {
        let epoch = cx.followed().filter(|it| it.is_pair() && is_seated(cx, it))?;
        let (used, address) = (epoch.voters.witness, cx.witness());
        let witness = match self.standing(cx) {
            _ if self.has_proposed(epoch) || (used == 0 && !is_first(cx, epoch)) => None,
            _ if used != 0 && used != address => Some(0),
            Standing::Pending => None,
            Standing::Granted => {
                let is_confirmed = Self::pair(cx).is_some_and(|(_, peer)| peer.is_listed);
                (used == 0 && is_confirmed).then_some(address)
            }
            Standing::Outdated(current) => {
                let own = self.wanted(cx).map(|it| it.claim.copies).unwrap_or_default();
                own.iter().all(|(node, id)| current.get(node) != Some(id)).then_some(0)
            }
            Standing::Superseded | Standing::Missing => Some(0),
        };
        let requests = vec![Request { witness: Some(witness?), ..Request::default() }];
        self.proposed = Some((epoch.ballot, epoch.voters_index));
        Some(Body::Requests(Requests { requests }))
    }

    /// The reason to wait, if the witness explains an election better than `obstacle`.
    pub(super) fn obstacle(&self, cx: &Consensus, obstacle: Wait) -> Option<Wait> {
        let peer = cx.peer().filter(|_| cx.may_claim())?;
        // A list of the program that lacks the peer makes this node a majority by itself.
        let is_unlisted = !cx.group().roster.lists(peer);
        match (self.standing(cx), obstacle) {
            (Standing::Outdated(_) | Standing::Superseded, Wait::Majority) => Some(Wait::Outdated),
            (Standing::Outdated(_) | Standing::Superseded, Wait::StateLost) if is_unlisted => {
                Some(Wait::Outdated)
            }
            (Standing::Pending | Standing::Granted, Wait::StateLost) => Some(Wait::Witness),
            (_, Wait::Majority) => self.attempt.map(|_| Wait::Witness),
            (_, _) => None,
        }
    }

    /// Why one more failure could stop this replica, apart from a witness that fails.
    pub(super) fn risk(&self, cx: &Consensus) -> Option<Risk> {
        let Some(epoch) = cx.followed() else {
            return Some(Risk::Unconfirmed);
        };
        if cx.is_alone() {
            return Some(Risk::Alone);
        }
        match Self::pair(cx) {
            Some((_, peer)) if peer.is_listed && epoch.voters.witness != 0 => {
                (*self.standing(cx) != Standing::Granted).then_some(Risk::Unconfirmed)
            }
            None if epoch.alone.is_none() && epoch.has_stable_voters() => {
                let is_returning = epoch.voters.witness != 0;
                Some(if is_returning { Risk::Unconfirmed } else { Risk::Unused })
            }
            Some(_) | None => Some(Risk::Unconfirmed),
        }
    }
}

fn is_seated(cx: &Consensus, epoch: &Epoch) -> bool {
    epoch.voters.current.get(&cx.node()) == Some(&cx.id())
}

fn is_first(cx: &Consensus, epoch: &Epoch) -> bool {
    epoch.voters.current.keys().next() == Some(&cx.node())
}

#[cfg(test)]
#[cfg(feature = "testing")]
mod fingerprint;
