//! Keeps nodes that have restarted from forming a second quorate partition (split brain).
//!
//! A starting node reads the votes from its file. Those of the running nodes may differ: after
//! `leave remove`, after a change of votes, or because the file has been edited. So each quorate
//! node stores a [`Record`], and the nodes exchange their records on each ring. Members that do not
//! join a quorate partition need a quorum by their files, and must also satisfy the newest record:
//!
//! - The recorded voters that are absent must lack a quorum. Every later quorum then had one of
//!   these members, which would have a newer record.
//! - If the files differ from the recorded one, the members must be a quorum by the record too. Two
//!   partitions with different files could otherwise both satisfy the first condition.
//!
//! In two-node mode one vote is a quorum. So a node that starts waits for its peer, unless that has
//! left cleanly, was fenced, or was reported as off. Losing the peer is not enough: the loser of a
//! fence race has been alone, too.
//!
//! An operator who sets the expected votes replaces the record.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use totem::{Instant, NodeId, NodeSet};

use super::{Departure, Quorum};
use crate::digest::Digest;
use crate::planted::planted;
use crate::record::{Record, Stored};
use crate::rule::{DecidingRule, Decision, majority};
use crate::votes::Votes;

/// The record of this node, and the conditions that follow from those of the ring.
#[derive(Clone, Debug, Default)]
pub(super) struct Memory {
    /// `None` if this node keeps no record.
    own: Option<Stored>,
    /// This node has started without a record, and has been alone since.
    is_new: bool,
    /// Generation of the records that are made on this ring.
    generation: u64,
    /// Nodes that may be counting with `needed`, or have a device with `device` votes.
    voters: NodeSet,
    needed: u64,
    device: Votes,
    powered_off: NodeSet,
    /// Whether this node has been asked to leave with `remove`; `None` if it stays.
    leaves: Option<bool>,
    /// Other members that have announced their leave on this ring, each with its `remove`.
    leavers: BTreeMap<NodeId, bool>,
    /// The leave of this node has been delivered, so its record is final.
    has_left: bool,
    barrier: Barrier,
}

/// Conditions for the first quorum of a ring. It is empty once the members have been quorate.
#[derive(Clone, Debug, Default)]
struct Barrier {
    /// The records with the highest generation. They differ if a node has missed a change.
    newest: Vec<Record>,
    /// Nodes whose record is damaged.
    damaged: NodeSet,
    /// The newest records that require more than the files do.
    demands: Vec<Demand>,
}

#[derive(Clone, Debug)]
struct Demand {
    record: Record,
    has_same_file: bool,
}

/// Makes this node keep a record, beginning with the one from its disk.
pub fn restore(quorum: &mut Quorum, stored: Stored) {
    quorum.memory.is_new = stored == Stored::Absent;
    quorum.memory.own = Some(stored);
}

/// The record that this node announces on a new ring; `None` if it keeps none.
#[must_use]
pub const fn own(quorum: &Quorum) -> Option<&Stored> {
    quorum.memory.own.as_ref()
}

/// Prepares an exchange of states, with the records of all nodes of the ring. They restrict the
/// quorum only if every node keeps one, because all members must reach the same verdict.
pub fn begin(quorum: &mut Quorum, ring: &BTreeMap<NodeId, Option<Stored>>) {
    let records = || ring.values().flatten().filter_map(Stored::record);
    let highest = records().map(|record| record.generation).max().unwrap_or(0);
    let newest: Vec<Record> = records().filter(|it| it.generation == highest).cloned().collect();
    let damaged = ring.iter().filter(|(_, stored)| **stored == Some(Stored::Damaged));
    let damaged = damaged.map(|(&node, _)| node).collect();
    let applies = ring.values().all(Option::is_some) && !planted!(quorum.config, RecordIgnored);
    let memory = &mut quorum.memory;
    memory.generation = highest.saturating_add(1);
    memory.voters = newest.iter().flat_map(|record| record.votes.keys().copied()).collect();
    if newest.is_empty() && quorum.config.two_node {
        // The peer may have started alone, too.
        memory.voters.extend(quorum.config.votes.keys());
    }
    memory.is_new &= ring.len() == 1;
    memory.needed = newest.iter().map(|record| record.needed).max().unwrap_or(0);
    memory.device = newest.iter().map(|record| record.device).max().unwrap_or(Votes::ZERO);
    memory.leavers.clear();
    memory.barrier =
        if applies { Barrier { newest, damaged, demands: Vec::new() } } else { Barrier::default() };
}

/// Sets the lost nodes that their fence devices have reported as off. Call it before the departure.
pub fn set_powered_off(quorum: &mut Quorum, nodes: &NodeSet) {
    quorum.memory.powered_off.clone_from(nodes);
}

/// Forgets an absent node that has been fenced: it returns only by a start.
pub fn on_fenced(quorum: &mut Quorum, node: NodeId) {
    if !quorum.electorate.voter(node).present {
        quorum.memory.voters.remove(&node);
    }
}

/// This node is about to announce its leave. From now on it records the count of those that stay,
/// because they may receive the announcement even if this node does not.
pub const fn prepare_leave(quorum: &mut Quorum, remove: bool) {
    if quorum.memory.leaves.is_none() {
        quorum.memory.leaves = Some(remove);
    }
}

/// Applies the announcement that a node leaves, in the order of the other messages. Of two nodes
/// that leave together, only the later one may take itself for the last.
pub fn on_leave(quorum: &mut Quorum, node: NodeId, remove: bool) {
    if node == quorum.config.me {
        quorum.memory.has_left = true;
    } else {
        quorum.memory.leavers.insert(node, remove);
    }
}

/// Returns the record to store, if it has changed since the last call.
pub fn take_change(quorum: &mut Quorum) -> Option<Stored> {
    if quorum.memory.own.is_none() || quorum.memory.has_left || !quorum.verdict.quorate {
        return None;
    }
    let successor = quorum.after_own_leave().filter(|it| it.verdict.quorate);
    // A clean stop is no fencing, so the next start of a new node is a first one again.
    let stays_new = quorum.memory.is_new && quorum.memory.leaves.is_some() && quorum.mode.two_node;
    let record = successor.as_ref().unwrap_or(quorum).record();
    let stored = if stays_new { Stored::Absent } else { Stored::Intact(record) };
    let before = quorum.memory.own.replace(stored.clone());
    (before.as_ref() != Some(&stored)).then_some(stored)
}

/// The absent nodes that the records make the members wait for. Some of them may suffice.
#[must_use]
pub fn awaited(quorum: &Quorum) -> NodeSet {
    let Barrier { newest, damaged, demands } = &quorum.memory.barrier;
    let members = quorum.electorate.members();
    let has_device = quorum.electorate.device() > Votes::ZERO;
    let is_met = |Demand { record, has_same_file }: &Demand| {
        record.is_won_by(&members, has_device)
            || *has_same_file && record.depends_on(&members, has_device)
    };
    let unmet = demands.iter().filter(|demand| !is_met(demand));
    let mut voters: NodeSet = unmet.flat_map(|it| it.record.votes.keys().copied()).collect();
    if !damaged.is_empty() {
        let intact = &members - damaged;
        if newest.is_empty() || !newest.iter().all(|it| it.is_won_by(&intact, has_device)) {
            voters.extend(quorum.electorate.configured_voters());
        }
    }
    &voters - &members
}

impl Memory {
    /// Ends the wait for recorded voters, because the members follow a quorate partition.
    pub(super) fn lift_barrier(&mut self) {
        self.barrier = Barrier::default();
    }

    /// An operator has decided that the absent nodes do not run.
    pub(super) fn overrule(&mut self) {
        self.lift_barrier();
        self.voters.clear();
    }

    /// The nodes whose leave with `remove` has been delivered on this ring.
    pub(super) fn removing(&self, me: NodeId) -> NodeSet {
        let others = self.leavers.iter().filter(|(_, remove)| **remove).map(|(&node, _)| node);
        others.chain((self.has_left && self.leaves == Some(true)).then_some(me)).collect()
    }

    /// Forgets nodes that have left cleanly: they return only by a start.
    pub(super) fn forget(&mut self, left: &NodeSet) {
        self.voters.retain(|node| !left.contains(node));
    }
}

impl Quorum {
    /// Compares the newest records with the count of members that have no quorate partition.
    pub(super) fn raise_barrier(&mut self) {
        let votes = voting(self.electorate.vote_table());
        let expects_all = self.expects_all(&votes);
        let needed = self.fewest_votes(majority(self.electorate.expected().to_u64(), 0));
        // A pair with a `corosync.conf` needs no record if it waits for all votes anyway.
        let waits = self.config.rules.wait_for_all
            && self.electorate.expected().to_u64() >= Votes::sum(votes.values().copied());
        let is_exempt = self.config.never_waits || self.follows_corosync() && waits;
        let is_implied = |record: &Record| {
            let is_pair = is_exempt && self.mode.two_node && record.needed == 1;
            is_pair || expects_all && record.votes == votes && record.needed == needed
        };
        let file = digest_of(&votes);
        let demand = |record: &Record| Demand {
            record: record.clone(),
            has_same_file: expects_all && record.file == file,
        };
        let newest = self.memory.barrier.newest.iter();
        self.memory.barrier.demands = newest.filter(|it| !is_implied(it)).map(demand).collect();
    }

    /// Whether the records keep the members from a quorum.
    pub(super) fn awaits_recorded_voters(&self) -> bool {
        !awaited(self).is_empty()
    }

    /// Withholds a quorum that the records forbid.
    pub(super) fn obey_records(&self, decision: Decision, total: u64) -> Decision {
        if decision.is_met_by(total) && self.awaits_recorded_voters() {
            Decision { why: DecidingRule::WaitingForLastQuorum, ..decision }
        } else {
            decision
        }
    }

    /// Follows the count of quorate members.
    pub(super) fn remember_quorum(&mut self) {
        let needed = self.fewest_votes(self.floor);
        let memory = &mut self.memory;
        memory.lift_barrier();
        if needed < memory.needed {
            // Absent nodes do not learn of the lower number.
            memory.voters.clear();
            memory.device = Votes::ZERO;
        }
        memory.needed = needed;
        memory.voters = &(&memory.voters - &memory.powered_off) | &self.electorate.members();
        let configured = self.config.device.unwrap_or(Votes::ZERO);
        memory.device = memory.device.max(configured).max(self.electorate.device());
    }

    fn record(&self) -> Record {
        let Memory { generation, needed, device, .. } = self.memory;
        let mut votes = voting(self.electorate.vote_table());
        if !self.expects_all(&votes) {
            votes.retain(|node, _| self.memory.voters.contains(node));
        }
        let file = digest_of(&voting(self.config.votes.clone()));
        Record { generation, votes, device, needed, file }
    }

    /// The vote counter of the members that stay, if this node leaves. The last voter stays itself.
    fn after_own_leave(&self) -> Option<Self> {
        let mut leavers = self.memory.leavers.clone();
        let remove = self.memory.leaves?;
        leavers.retain(|node, _| self.electorate.voter(*node).present);
        let stays = |node: &NodeId| *node != self.config.me && !leavers.contains_key(node);
        if self.electorate.voting_members().iter().any(stays) {
            leavers.insert(self.config.me, remove);
        }
        let all: NodeSet = leavers.keys().copied().collect();
        let removed = leavers.iter().filter(|(_, remove)| **remove).map(|(&id, _)| id).collect();
        let gone = Departure { left: all.clone(), all, removed, ..Departure::default() };
        let mut copy = self.for_prediction();
        copy.on_departure(Instant::ORIGIN, &gone);
        Some(copy)
    }

    /// Whether the members expect all of these votes, so that any two quorums have a common voter.
    fn expects_all(&self, votes: &BTreeMap<NodeId, Votes>) -> bool {
        let sum = Votes::sum(votes.values().copied());
        !self.mode.two_node && self.electorate.expected().to_u64() >= sum
    }

    /// The fewest votes that can be quorate, given the majority: a tie-breaker makes half suffice.
    fn fewest_votes(&self, majority: u64) -> u64 {
        let expected = self.electorate.expected().to_u64();
        let may_tie = self.config.rules.tie_breaker.is_some()
            && (expected.is_multiple_of(2) || self.follows_corosync());
        if may_tie { majority.min(expected / 2).max(1) } else { majority }
    }
}

/// The nodes that have votes.
fn voting(mut votes: BTreeMap<NodeId, Votes>) -> BTreeMap<NodeId, Votes> {
    votes.retain(|_, votes| *votes > Votes::ZERO);
    votes
}

fn digest_of(votes: &BTreeMap<NodeId, Votes>) -> u64 {
    let mut digest = Digest::default();
    for (node, votes) in votes {
        digest.add(node.get().into());
        digest.add(votes.to_u64());
    }
    digest.value()
}
