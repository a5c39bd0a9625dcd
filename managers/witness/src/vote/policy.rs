//! Decides without I/O what a node claims for its ring, and when the ring gets the vote.
//!
//! The term of a claim is the generation of the ring. Its copies are this node, and the members
//! that have announced their identity and have been members ever since. A node announces itself
//! when it has the configuration of the cluster on its disk. Timers only select the winner of a
//! partition: that there is at most one follows from `quorum::internal::witness`.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use common::internal::witness::VOTE;
use serde::{Deserialize, Serialize};
use witness::internal::rule::{Arbiter, Claim, Copies, Permit, Standing};

/// Time for new members to announce themselves, before a claim leaves them out.
const GRACE: Duration = Duration::from_millis(500);

/// Head start of the side that ran more services.
const HEAD_START: Duration = Duration::from_millis(700);

/// Minimum time between two attempts to create the record.
const CREATE_INTERVAL: Duration = Duration::from_secs(5);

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
    /// Votes of all configured nodes.
    pub(super) total: u32,
    /// Votes needed for a quorum.
    pub(super) needed: u32,
    /// This node is admitted on the ring, and has stored the configuration.
    pub(super) is_ready: bool,
}

impl Ring {
    pub(super) const fn needs_vote(&self) -> bool {
        self.votes < self.needed
    }

    const fn is_majority(&self) -> bool {
        self.votes > self.total / 2
    }
}

/// The state that a node sends to the process group whenever it changes.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub(super) struct Hello {
    /// The message counts only if it is delivered on this ring.
    pub(super) generation: u64,
    /// `None` until the sender has everything.
    pub(super) id: Option<u64>,
    /// The copies of its granted claim.
    pub(super) granted: Option<Copies>,
    /// Changes when the sender has found the record missing.
    pub(super) token: u64,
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
    /// The record is missing, and the members are no majority.
    Missing,
    /// These members are current, and have not listed this node yet.
    Joining(Vec<u32>),
    /// Only these nodes are current, in a state that no member has.
    Outdated(Vec<u32>),
    /// The record is from a later ring.
    Superseded,
}

/// An announced identity.
#[derive(Clone, Copy, Debug)]
struct Announced {
    id: u64,
    generation: u64,
}

#[derive(Debug, Default)]
pub(super) struct Policy {
    me: u32,
    ring: Option<Ring>,
    peers: BTreeMap<u32, Announced>,
    /// Number of services on each node.
    services: BTreeMap<u32, usize>,
    /// End of the head start of the lost nodes.
    hold_until: Duration,
    grace_until: Duration,
    /// The last granted claim, while the present one only adds copies to it. It may be from the
    /// previous process.
    grant: Option<Claim>,
    token: u64,
    /// The claim that found the record missing before `token` was sent, and that time.
    asked: Option<(Claim, Duration)>,
}

impl Policy {
    /// `grant` is the last [`Policy::grant`] of the previous process for the same witness.
    pub(super) fn new(me: u32, grant: Option<Claim>, random: u64) -> Self {
        Self { me, grant, token: random, ..Self::default() }
    }

    pub(super) const fn ring(&self) -> Option<&Ring> {
        self.ring.as_ref()
    }

    pub(super) const fn grant(&self) -> Option<&Claim> {
        self.grant.as_ref()
    }

    pub(super) fn on_services(&mut self, services: BTreeMap<u32, usize>) {
        self.services = services;
    }

    /// Handles a new ring, or a change of the present one.
    pub(super) fn on_ring(&mut self, now: Duration, ring: Ring) {
        let generation = ring.generation;
        if self.ring.as_ref().is_none_or(|last| last.generation != generation) {
            self.grant.take_if(|it| it.term != generation);
            let granted = self.grant.iter().flat_map(|it| &it.copies);
            self.peers.extend(granted.map(|(node, id)| (*node, Announced { id: *id, generation })));
            self.grace_until = if self.grant.is_some() { now } else { now + GRACE };
            let count = |node: &u32| self.services.get(node).copied().unwrap_or(0);
            let lost = self.ring.iter().flat_map(|last| last.members.difference(&ring.members));
            let rivals: usize = lost.filter(|it| !ring.left.contains(it)).map(count).sum();
            if rivals > ring.members.iter().map(count).sum() && ring.needs_vote() {
                self.hold_until = now + HEAD_START;
            }
        }
        // A message may overtake the notice of its ring.
        self.peers.retain(|node, it| {
            let has_stayed = it.generation == generation || !ring.left.contains(node);
            it.generation > generation || ring.members.contains(node) && has_stayed
        });
        self.ring = Some(ring);
    }

    /// Handles a safe message that was delivered on its ring. Returns whether the record should be
    /// read again.
    pub(super) fn on_hello(&mut self, from: u32, hello: &Hello, arbiter: &mut Arbiter) -> bool {
        let generation = hello.generation;
        if self.ring.as_ref().is_some_and(|ring| generation < ring.generation) {
            return false;
        }
        if from == self.me {
            let is_confirmed = |(claim, _): &(Claim, _)| {
                claim.term == generation && arbiter.standing(VOTE, claim).is_some()
            };
            if hello.token == self.token && self.asked.as_ref().is_some_and(is_confirmed) {
                arbiter.permit(VOTE, Some(Permit::Create));
            }
            return false;
        }
        self.peers.extend(hello.id.map(|id| (from, Announced { id, generation })));
        let Some((copies, (_, standing))) = hello.granted.as_ref().zip(claim_of(arbiter)) else {
            return false;
        };
        let is_listed = copies.get(&self.me) == Some(&arbiter.memory().id);
        is_listed != (*standing == Standing::Granted && !arbiter.is_missing(VOTE))
    }

    /// The identities of this node, and of the members that have announced theirs.
    pub(super) fn identities(&self, arbiter: &Arbiter) -> Copies {
        let is_member = |node: &u32| self.ring.as_ref().is_some_and(|it| it.members.contains(node));
        let peers = self.peers.iter().filter(|(node, _)| is_member(node));
        peers.map(|(node, it)| (*node, it.id)).chain([(self.me, arbiter.memory().id)]).collect()
    }

    /// The ring, if the vote would make it quorate or it is quorate.
    fn eligible(&self) -> Option<&Ring> {
        let is_enough = |ring: &&Ring| ring.votes.saturating_add(1) >= ring.needed;
        self.ring.as_ref().filter(is_enough).filter(|ring| ring.members.contains(&self.me))
    }

    /// Updates the claim. Call it after each event, and at the [`Policy::deadline`].
    pub(super) fn step(&mut self, now: Duration, arbiter: &mut Arbiter) {
        let copies = self.identities(arbiter);
        let is_due = |ring: &&Ring| {
            now >= self.hold_until
                && (copies.len() == ring.members.len() || now >= self.grace_until)
        };
        let Some(ring) = self.eligible().filter(is_due) else {
            self.asked = None;
            return arbiter.release(VOTE);
        };
        let (claim, is_majority) = (Claim { term: ring.generation, copies }, ring.is_majority());
        arbiter.claim(VOTE, claim.clone());
        let is_listed = |(node, id): (&u32, &u64)| claim.copies.get(node) == Some(id);
        match arbiter.standing(VOTE, &claim) {
            // A grant remains while added copies are written, and those are not current yet.
            Some(Standing::Granted) => {
                let recorded = arbiter.topics().get(VOTE).filter(|it| it.term == claim.term);
                let recorded = recorded.filter(|it| it.copies.iter().all(is_listed));
                self.grant = recorded.cloned().or(self.grant.take());
            }
            Some(Standing::Pending | Standing::Missing) => {
                self.grant.take_if(|it| !it.copies.iter().all(is_listed));
            }
            Some(Standing::Outdated(_) | Standing::Superseded) | None => self.grant = None,
        }
        let is_asked = |(it, at): &(Claim, Duration)| *it == claim && now < *at + CREATE_INTERVAL;
        if !(is_majority && arbiter.is_missing(VOTE)) {
            self.asked = None;
        } else if !self.asked.as_ref().is_some_and(is_asked) {
            (self.token, self.asked) = (self.token.wrapping_add(1), Some((claim, now)));
        }
    }

    pub(super) fn deadline(&self, now: Duration) -> Option<Duration> {
        [self.hold_until, self.grace_until].into_iter().filter(|at| *at > now).min()
    }

    pub(super) fn hello(&self, arbiter: &Arbiter) -> Option<Hello> {
        let ring = self.ring.as_ref()?;
        let is_recorded = |it: &&Claim| arbiter.topics().get(VOTE) == Some(it);
        Some(Hello {
            generation: ring.generation,
            id: ring.is_ready.then(|| arbiter.memory().id),
            granted: self.grant.as_ref().filter(is_recorded).map(|it| it.copies.clone()),
            token: self.token,
        })
    }

    /// The vote after a [`Policy::step`]. `is_failing` if the last access to the witness failed.
    pub(super) fn vote(&self, arbiter: &Arbiter, is_failing: bool) -> Vote {
        let Some(ring) = self.eligible() else { return Vote::No(Refusal::TooFew) };
        let (standing, is_missing) = (claim_of(arbiter).map(|it| it.1), arbiter.is_missing(VOTE));
        match (&self.grant, standing) {
            // No other side can win while the witness fails, so the grant stays true.
            (Some(grant), Some(_)) if ring.needs_vote() || !(is_failing || is_missing) => {
                Vote::Yes(grant.copies.clone())
            }
            _ if is_failing && !ring.needs_vote() => Vote::No(Refusal::Failing),
            _ if is_missing && ring.is_majority() => Vote::No(Refusal::Creating),
            _ if is_missing => Vote::No(Refusal::Missing),
            (_, Some(Standing::Outdated(current))) => {
                let mut here = self.identities(arbiter);
                here.retain(|node, id| current.get(node) == Some(id));
                Vote::No(if here.is_empty() {
                    Refusal::Outdated(current.keys().copied().collect())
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
