//! Decides without I/O what a node claims for its ring, and when the ring gets the vote.
//!
//! The term of a claim is the generation of the ring. Its copies are this node, and the members
//! that have announced their identity and have been members ever since. A node announces itself
//! when it has the configuration of the cluster on its disk, and withdraws if it cannot store a
//! later one. Timers only select the winner of a partition: that there is at most one follows from
//! `quorum::witness`.
//!
//! A grant ends with its ring, because another copy may have won in between. Only a grant that is
//! exclusive outlasts the ring: no other node can be current, so none can write.
//!
//! One member creates a missing record, after all members have read again and found none. Nodes
//! that reach different stores therefore do not create one each.
//!
//! A consent without a reply of the witness lowers the expected votes, and begins an era of the
//! register. That side replaces the given-up copies in the record as soon as it reaches the store.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use runtime::witness::VOTE;
use serde::{Deserialize, Serialize};
use witness::rule::{Arbiter, Claim, Copies, Permit, Standing};
use witness::session::Stamp;

/// Time for new members to announce themselves, before a claim leaves them out.
const GRACE: Duration = Duration::from_millis(500);

/// Head start of the side that ran more services.
const HEAD_START: Duration = Duration::from_millis(700);

/// Minimum time between two attempts to create the record.
const CREATE_INTERVAL: Duration = Duration::from_secs(5);

/// Time for joining nodes to be admitted, before a missing record ends the vote of the last ring.
const ADMISSION_TIMEOUT: Duration = Duration::from_secs(10);

/// Time for the daemon to store a new configuration, before this node withdraws its identity.
const STORE_TIMEOUT: Duration = Duration::from_secs(1);

/// The side of this node.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(super) struct Ring {
    pub(super) generation: u64,
    pub(super) representative: u32,
    pub(super) members: BTreeSet<u32>,
    /// Nodes that were lost before this ring; a restarted one is also a member. While the daemon
    /// waits for the vote, only those that are known to have stopped.
    pub(super) left: Vec<u32>,
    /// Votes of the members, without the witness.
    pub(super) votes: u32,
    /// The part of `votes` that the daemon counts. A ring is announced before it admits new nodes.
    pub(super) admitted: u32,
    /// Votes of all configured nodes.
    pub(super) total: u32,
    /// Votes needed for a quorum.
    pub(super) needed: u32,
    /// This node is admitted on the ring, and has stored the configuration.
    pub(super) is_ready: bool,
    /// This node would start with an earlier configuration than the one that it uses.
    pub(super) is_unstored: bool,
}

impl Ring {
    pub(super) const fn needs_vote(&self) -> bool {
        self.admitted < self.needed
    }

    const fn is_majority(&self) -> bool {
        self.admitted > self.total / 2
    }
}

/// The state that a node sends to the process group whenever it changes.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub(super) struct Hello {
    /// The message counts only if it is delivered on this ring.
    pub(super) generation: u64,
    /// `None` until the sender has everything.
    pub(super) id: Option<u64>,
    /// The identity of a sender that must not be current, because it lacks the configuration.
    pub(super) withdrawn: Option<u64>,
    /// The copies of its granted claim.
    pub(super) granted: Option<Copies>,
    /// The highest generation of the record that the sender has seen.
    pub(super) seen: u64,
    /// The content of the sender's store at its last access. The session provides it.
    pub(super) found: Option<Stamp>,
    /// Asks all members to read again, because the sender has found the record missing.
    pub(super) token: Option<u64>,
    /// The tokens of the members for which the sender has read again, and has found no record.
    pub(super) confirmed: BTreeMap<u32, u64>,
}

/// A granted claim.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Grant {
    pub(super) claim: Claim,
    /// The record lists only this node, which has done nothing since that could add another one.
    pub(super) is_exclusive: bool,
}

/// The state of the vote for the present ring.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum Vote {
    /// The witness lists these copies.
    Yes(Copies),
    /// An earlier vote lasts until the daemon discards it.
    Undecided,
    No(Refusal),
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum Refusal {
    /// The members would not be quorate even with the vote.
    TooFew,
    /// The members are quorate without the vote, and could not get it after a failure.
    Failing,
    /// The record is missing, and the members are about to create it.
    Creating,
    /// The record is missing here, and not every member has confirmed that in time.
    Unconfirmed,
    /// The members reach different stores.
    Split,
    /// The record is missing, and the members are no majority.
    Missing,
    /// These members are current, and have not listed this node yet.
    Joining(Vec<u32>),
    /// Only these nodes are current, in a state that no member has. The `replaced` ones are members
    /// with another identity.
    Outdated { absent: Vec<u32>, replaced: Vec<u32> },
    /// This node is not current, because it cannot store the configuration.
    Unstored,
    /// The record is from a later ring.
    Superseded,
}

/// An announced identity.
#[derive(Clone, Copy, Debug)]
struct Announced {
    id: u64,
    generation: u64,
    is_withdrawn: bool,
}

/// An attempt to create the record.
#[derive(Debug)]
struct Attempt {
    /// The claim that found the record missing before the token was sent.
    claim: Claim,
    at: Duration,
    is_repeated: bool,
    /// The members that have confirmed the token, with their [`Hello::seen`].
    confirmed: BTreeMap<u32, u64>,
    is_permitted: bool,
}

/// The attempt of a peer to create the record.
#[derive(Debug)]
struct Question {
    token: u64,
    seen: u64,
    /// Whether a later read has confirmed it; `None` until that read has ended.
    answer: Option<bool>,
}

#[derive(Debug, Default)]
pub(super) struct Policy {
    pub(super) me: u32,
    ring: Option<Ring>,
    peers: BTreeMap<u32, Announced>,
    /// Number of services on each node.
    services: BTreeMap<u32, usize>,
    /// End of the head start of the lost nodes.
    hold_until: Duration,
    grace_until: Duration,
    /// The last granted claim, while the present one only adds copies to it. It may be from the
    /// previous process.
    grant: Option<Grant>,
    /// Set while nodes join a ring that had a grant.
    joining_until: Option<Duration>,
    token: u64,
    attempt: Option<Attempt>,
    questions: BTreeMap<u32, Question>,
    is_split: bool,
    /// The nodes that are current in the register, if a consent has begun its era.
    consented: BTreeSet<u32>,
    /// The claim that has got a permit for that reason.
    overruling: Option<Claim>,
    /// Set while the configuration is not stored.
    withdraw_at: Option<Duration>,
    is_withdrawn: bool,
}

impl Policy {
    /// `grant` is the last [`Policy::grant`] of the previous process for the same witness.
    pub(super) fn new(me: u32, grant: Option<Grant>, random: u64) -> Self {
        Self { me, grant, token: random, ..Self::default() }
    }

    pub(super) const fn ring(&self) -> Option<&Ring> {
        self.ring.as_ref()
    }

    pub(super) const fn grant(&self) -> Option<&Grant> {
        self.grant.as_ref()
    }

    pub(super) fn on_services(&mut self, services: BTreeMap<u32, usize>) {
        self.services = services;
    }

    /// Withholds the vote while a peer is known to reach another store. The claim stays for the
    /// consent of an operator, but the session does not write it.
    pub(super) const fn set_split(&mut self, is_split: bool) {
        self.is_split = is_split;
    }

    pub(super) fn set_consented(&mut self, side: BTreeSet<u32>) {
        self.consented = side;
    }

    /// Handles a new ring, or a change of the present one.
    pub(super) fn on_ring(&mut self, now: Duration, ring: Ring) {
        let generation = ring.generation;
        if self.ring.as_ref().is_none_or(|last| last.generation != generation) {
            let has_grown =
                self.ring.as_ref().is_some_and(|it| it.members.is_subset(&ring.members));
            let had_vote = self.grant.is_some() || self.joining_until.is_some();
            self.joining_until = (has_grown && had_vote).then_some(now + ADMISSION_TIMEOUT);
            // A new process continues only the grant of its ring: the daemon may have restarted.
            if let Some(grant) = self.grant.as_mut().filter(|it| it.is_exclusive)
                && self.ring.is_some()
            {
                grant.claim.term = generation;
            }
            self.grant.take_if(|it| it.claim.term != generation);
            self.questions.clear();
            let granted = self.grant.iter().flat_map(|it| &it.claim.copies);
            let announced = |id: &u64| Announced { id: *id, generation, is_withdrawn: false };
            self.peers.extend(granted.map(|(node, id)| (*node, announced(id))));
            self.grace_until = if self.grant.is_some() { now } else { now + GRACE };
            let count = |node: &u32| self.services.get(node).copied().unwrap_or(0);
            let lost = self.ring.iter().flat_map(|last| last.members.difference(&ring.members));
            let rivals: usize = lost.filter(|it| !ring.left.contains(it)).map(count).sum();
            if rivals > ring.members.iter().map(count).sum()
                && ring.needs_vote()
                && self.grant.is_none()
            {
                self.hold_until = now + HEAD_START;
            }
        }
        // A message may overtake the notice of its ring.
        self.peers.retain(|node, it| {
            let has_stayed = it.generation == generation || !ring.left.contains(node);
            it.generation > generation || ring.members.contains(node) && has_stayed
        });
        let withdraw_at = self.withdraw_at.unwrap_or(now + STORE_TIMEOUT);
        self.withdraw_at = ring.is_unstored.then_some(withdraw_at);
        self.ring = Some(ring);
    }

    /// Handles a safe message that was delivered on its ring. Returns whether the record should be
    /// read again.
    pub(super) fn on_hello(&mut self, from: u32, hello: &Hello, arbiter: &mut Arbiter) -> bool {
        let generation = hello.generation;
        if self.ring.as_ref().is_some_and(|ring| generation < ring.generation) {
            return false;
        }
        let token =
            if from == self.me { hello.token } else { hello.confirmed.get(&self.me).copied() };
        if let Some(attempt) = self.attempt.as_mut().filter(|it| it.claim.term == generation)
            && token == Some(self.token)
        {
            attempt.confirmed.insert(from, hello.seen);
        }
        if from == self.me {
            return false;
        }
        if let Some(token) = hello.token
            && self.questions.get(&from).is_none_or(|it| it.token != token)
        {
            self.questions.insert(from, Question { token, seen: hello.seen, answer: None });
            // The next step claims again. That claim is pending until a read that begins after it.
            arbiter.release(VOTE);
            self.attempt.iter_mut().for_each(|it| it.is_permitted = false);
        }
        let (id, is_withdrawn) = (hello.withdrawn.or(hello.id), hello.withdrawn.is_some());
        self.peers.extend(id.map(|id| (from, Announced { id, generation, is_withdrawn })));
        let Some((copies, (_, standing))) = hello.granted.as_ref().zip(claim_of(arbiter)) else {
            return false;
        };
        let is_listed = copies.get(&self.me) == Some(&arbiter.memory().id);
        is_listed != (*standing == Standing::Granted && !arbiter.is_missing(VOTE))
    }

    /// The identities of this node, and of the members that have announced theirs.
    pub(super) fn announced(&self, arbiter: &Arbiter) -> Copies {
        let is_member = |node: &u32| self.ring.as_ref().is_some_and(|it| it.members.contains(node));
        let peers = self.peers.iter().filter(|(node, _)| is_member(node));
        peers.map(|(node, it)| (*node, it.id)).chain([(self.me, arbiter.memory().id)]).collect()
    }

    /// The same without the members that have withdrawn. If this node has too, it leaves out only
    /// those that are not current: it has no better configuration.
    fn identities(&self, arbiter: &Arbiter) -> Copies {
        let mut copies = self.announced(arbiter);
        let listed = arbiter.topics().get(VOTE).filter(|_| self.withdraw_at.is_some());
        copies.retain(|node, id| {
            !self.peers.get(node).is_some_and(|it| it.is_withdrawn)
                || listed.is_some_and(|it| it.copies.get(node) == Some(&*id))
        });
        copies
    }

    /// The ring, if the vote would make it quorate or it is quorate.
    fn eligible(&self) -> Option<&Ring> {
        let is_enough = |ring: &&Ring| ring.votes.saturating_add(1) >= ring.needed;
        self.ring.as_ref().filter(is_enough).filter(|ring| ring.members.contains(&self.me))
    }

    /// Updates the claim. Call it after each event, and at the [`Policy::deadline`].
    pub(super) fn step(&mut self, now: Duration, arbiter: &mut Arbiter) {
        self.joining_until.take_if(|it| now >= *it);
        self.is_withdrawn = self.withdraw_at.is_some_and(|it| now >= it);
        let (copies, announced) = (self.identities(arbiter), self.announced(arbiter).len());
        let is_due = |ring: &&Ring| {
            now >= self.hold_until && (announced == ring.members.len() || now >= self.grace_until)
        };
        let Some(ring) = self.eligible().filter(is_due) else {
            self.attempt = None;
            return arbiter.release(VOTE);
        };
        let claim = Claim { term: ring.generation, copies };
        arbiter.claim(VOTE, claim.clone());
        let is_listed = |(node, id): (&u32, &u64)| claim.copies.get(node) == Some(id);
        match arbiter.standing(VOTE, &claim) {
            // A grant remains while added copies are written, and those are not current yet.
            Some(Standing::Granted) => {
                let recorded = arbiter.topics().get(VOTE).filter(|it| it.term == claim.term);
                let recorded = recorded.filter(|it| it.copies.iter().all(is_listed));
                let grant = recorded.map(|it| Grant { claim: it.clone(), is_exclusive: true });
                self.grant = grant.or(self.grant.take());
            }
            Some(Standing::Pending | Standing::Missing) => {
                self.grant.take_if(|it| !it.claim.copies.iter().all(is_listed));
            }
            Some(Standing::Outdated(_) | Standing::Superseded) | None => self.grant = None,
        }
        self.overrule(&claim, arbiter);
        self.answer(&claim, arbiter);
        self.grant.take_if(|_| self.is_split);
        if let Some(grant) = &mut self.grant {
            // A peer that has a confirmation may create a record that lists itself.
            let has_confirmed = self.questions.values().any(|it| it.answer == Some(true));
            grant.is_exclusive &= claim.copies.len() == 1 && !has_confirmed;
        }
        self.create(now, claim, arbiter);
    }

    /// Applies a consent that the witness has missed. Each claim does that at most once, so a later
    /// consent on the other side is not undone.
    fn overrule(&mut self, claim: &Claim, arbiter: &mut Arbiter) {
        let has_consent = self.ring.as_ref().is_some_and(|ring| {
            ring.members == self.consented && !ring.needs_vote() && !ring.is_majority()
        });
        let is_other = |(node, id): (&u32, &u64)| claim.copies.get(node) != Some(id);
        let is_refused = matches!(
            arbiter.standing(VOTE, claim),
            Some(Standing::Outdated(current)) if current.iter().all(is_other)
        );
        let is_permitted = self.overruling.as_ref() == Some(claim);
        if has_consent && is_refused && !is_permitted {
            self.overruling = Some(claim.clone());
            arbiter.permit(VOTE, Some(Permit::AcceptLoss));
        } else if !has_consent && is_permitted {
            self.overruling = None;
            arbiter.permit(VOTE, None);
        }
    }

    /// Answers the questions of peers, once the claim has a result.
    fn answer(&mut self, claim: &Claim, arbiter: &Arbiter) {
        if arbiter.standing(VOTE, claim) == Some(&Standing::Pending) {
            return;
        }
        for it in self.questions.values_mut() {
            // A record that is older than one that the peer has seen counts as missing.
            it.answer
                .get_or_insert(arbiter.is_missing(VOTE) || arbiter.memory().generation < it.seen);
        }
    }

    /// Asks the members whether the record is missing, and permits its creation if all confirm it.
    fn create(&mut self, now: Duration, claim: Claim, arbiter: &mut Arbiter) {
        let is_needed = |it: &&Ring| it.is_majority() && !arbiter.topics().contains_key(VOTE);
        let ring = self.ring.as_ref().filter(is_needed);
        self.attempt.take_if(|it| ring.is_none() || it.claim != claim);
        let Some(ring) = ring.filter(|_| arbiter.is_missing(VOTE)) else { return };
        let is_repeated = self.attempt.is_some();
        let Some(attempt) = self.attempt.as_mut().filter(|it| now < it.at + CREATE_INTERVAL) else {
            let confirmed = BTreeMap::new();
            self.attempt =
                Some(Attempt { claim, at: now, is_repeated, confirmed, is_permitted: false });
            self.token = self.token.wrapping_add(1);
            return;
        };
        // The member with the highest generation creates it, so that the others accept its record.
        let creator = attempt.confirmed.iter().max_by_key(|(node, seen)| (**seen, Reverse(**node)));
        if creator.is_some_and(|(node, _)| *node == self.me)
            && ring.members.iter().all(|node| attempt.confirmed.contains_key(node))
            && !attempt.is_permitted
        {
            attempt.is_permitted = true;
            arbiter.permit(VOTE, Some(Permit::Create));
        }
    }

    pub(super) fn deadline(&self, now: Duration) -> Option<Duration> {
        [self.hold_until, self.grace_until]
            .into_iter()
            .chain(self.withdraw_at)
            .filter(|at| *at > now)
            .min()
    }

    /// `stored_id` is the identity that is on the disk.
    pub(super) fn hello(&self, arbiter: &Arbiter, stored_id: Option<u64>) -> Option<Hello> {
        let ring = self.ring.as_ref()?;
        let granted = self.grant.as_ref().map(|it| &it.claim);
        let confirmed = self.questions.iter().filter(|(_, it)| it.answer == Some(true));
        let is_recorded = |it: &&Claim| arbiter.topics().get(VOTE) == Some(it);
        Some(Hello {
            generation: ring.generation,
            id: stored_id.filter(|id| ring.is_ready && *id == arbiter.memory().id),
            withdrawn: self.is_withdrawn.then(|| arbiter.memory().id),
            granted: granted.filter(is_recorded).map(|it| it.copies.clone()),
            seen: arbiter.memory().generation,
            found: None,
            token: self.attempt.as_ref().map(|_| self.token),
            confirmed: confirmed.map(|(node, it)| (*node, it.token)).collect(),
        })
    }

    /// The vote after a [`Policy::step`]. `is_failing` if the last access to the witness failed.
    pub(super) fn vote(&self, arbiter: &Arbiter, is_failing: bool) -> Vote {
        let Some(ring) = self.eligible() else { return Vote::No(Refusal::TooFew) };
        let (standing, is_missing) = (claim_of(arbiter).map(|it| it.1), arbiter.is_missing(VOTE));
        let is_repeated = self.attempt.as_ref().is_some_and(|it| it.is_repeated);
        // A missing record stays so while it is read again.
        let is_missing = is_missing || self.attempt.is_some();
        match (&self.grant, standing) {
            _ if self.is_split => Vote::No(Refusal::Split),
            // No other side can win while the witness fails, so the grant stays true.
            (Some(grant), Some(_)) if ring.needs_vote() || !(is_failing || is_missing) => {
                Vote::Yes(grant.claim.copies.clone())
            }
            _ if is_failing && !ring.needs_vote() => Vote::No(Refusal::Failing),
            // The daemon discards the earlier vote if a member was lost.
            _ if is_missing && ring.needs_vote() && self.joining_until.is_some() => Vote::Undecided,
            _ if is_repeated => Vote::No(Refusal::Unconfirmed),
            _ if is_missing && ring.is_majority() => Vote::No(Refusal::Creating),
            _ if is_missing => Vote::No(Refusal::Missing),
            (_, Some(Standing::Outdated(_))) if self.is_withdrawn => Vote::No(Refusal::Unstored),
            (_, Some(Standing::Outdated(current))) => {
                let mut here = self.announced(arbiter);
                let (replaced, absent): (Vec<u32>, Vec<u32>) =
                    current.keys().copied().partition(|node| here.contains_key(node));
                here.retain(|node, id| current.get(node) == Some(id));
                Vote::No(if here.is_empty() {
                    Refusal::Outdated { absent, replaced }
                } else {
                    Refusal::Joining(here.into_keys().collect())
                })
            }
            (_, Some(Standing::Superseded)) => Vote::No(Refusal::Superseded),
            (_, Some(Standing::Pending | Standing::Granted | Standing::Missing) | None) => {
                Vote::Undecided
            }
        }
    }
}

fn claim_of(arbiter: &Arbiter) -> Option<(&Claim, &Standing)> {
    arbiter.claims().find(|it| it.0 == VOTE).map(|(_, claim, standing)| (claim, standing))
}

#[cfg(test)]
mod tests;
