//! Checks progress during faults: nodes that are all connected to each other must continue to
//! deliver messages.
//!
//! The check applies to the largest group of fully connected nodes, if there is only one and it
//! also has the most votes. Otherwise nodes may disagree about which of them to exclude.
//!
//! - Until nothing has changed for as long as the detection of a lost token may take, a message
//!   must only arrive at its own sender.
//! - Afterwards the group must not stop again, whatever the nodes outside of it do, and messages
//!   must arrive at all its members quickly.
//! - A ring that is at least as large as the group, or has more than half of the votes, may
//!   continue although a member of the group is outside of it.

use core::time::Duration;

use totem::{Guarantee, Instant};

use super::{ScheduledEvent, World};
use crate::check::Breach;
use crate::check::group::NodeIndexSet;
use crate::message::MessageId;

/// Name of the property in reports.
pub const NAME: &str = "progress of connected nodes";

/// Maximum time from the token timeout until the group continues without a lost node.
const RECOVERY_MARGIN: Duration = Duration::from_millis(500);

/// The same with a faulty disk, because the group may have waited for its node first.
const MAX_DISK_RECOVERY: Duration = Duration::from_millis(2_000);

/// Maximum delivery time when a link fails and another one works.
const MAX_FAILOVER: Duration = Duration::from_millis(100);

/// The same for busy hosts.
const MAX_BUSY_FAILOVER: Duration = Duration::from_millis(200);

/// The same for clusters with more than 16 nodes.
const MAX_LARGE_FAILOVER: Duration = Duration::from_millis(500);

/// Time to merge after the network was repaired. Each partition may have failed to merge before,
/// and waits a few token timeouts between two attempts.
const TOKENS_TO_MERGE: u32 = 7;
const MAX_MERGE: Duration = Duration::from_millis(1_500);

/// A message that must arrive.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Due {
    message: MessageId,
    /// Nodes that must deliver it.
    group: NodeIndexSet,
    /// The message is not checked if something has changed since this time.
    since: Instant,
    /// The deadline was extended, because a path failed while the message was on its way.
    extended: bool,
}

impl World {
    /// Restarts the waiting time after a change.
    pub(super) fn disturb(&mut self) {
        self.disturbed = self.now;
        let history = self.checks.history();
        let up = (0..self.nodes.len()).filter(|&node| self.nodes[node].is_up());
        let rings: Vec<_> =
            up.map(|node| history.local_ring(node).map(|local| local.ring)).collect();
        self.forming = rings.iter().any(|ring| ring.is_none() || *ring != rings[0]);
    }

    /// The network was repaired, and the partitions have to merge.
    pub(super) fn repair(&mut self) {
        self.repaired = Some(self.now);
    }

    /// Sends messages at this interval and checks that they arrive in time.
    pub fn demand(&mut self, every: Duration) {
        self.schedule(every, ScheduledEvent::Demand { every });
    }

    /// Sends a message from one of the connected nodes.
    pub(super) fn send_timed_message(&mut self, every: Duration) {
        if self.is_healing() {
            return;
        }
        self.schedule(every, ScheduledEvent::Demand { every });
        let Some(group) = self.largest_connected_group() else { return };
        let speakers: Vec<usize> = group.iter().collect();
        let node = speakers[self.spoken_up % speakers.len()];
        self.spoken_up += 1;
        let message = MessageId { sender: node, number: self.nodes[node].sent };
        let safe = message.number.is_multiple_of(2);
        self.multicast(node, if safe { Guarantee::Safe } else { Guarantee::Agreed }, 60);
        let timing = self.slowest().timing;
        let ill = self.nodes.iter().any(|node| node.disk.may_block());
        let apart = self.nodes.iter().filter(|node| node.is_up()).count() - group.len();
        let beyond = match apart {
            _ if ill => MAX_DISK_RECOVERY,
            // The loss of a second node may be detected only after the ring has excluded the first
            // one.
            2.. => 2 * RECOVERY_MARGIN,
            _ => RECOVERY_MARGIN,
        };
        let merged = self.repaired.map(|at| at + TOKENS_TO_MERGE * timing.token + MAX_MERGE);
        // While a ring forms, its members wait this long for a node that has agreed to join, and
        // may try a second time.
        let forming = 2 * timing.token.max(20 * timing.join);
        let forming = (self.forming && self.network.links() == 1).then_some(forming);
        let noticed = forming.unwrap_or(timing.token).max(timing.grace);
        let settled = (self.disturbed + noticed + beyond).max(merged.unwrap_or_default());
        // Shorter than the time to wait for a node that does not answer.
        let brief = 3 * timing.join + Duration::from_millis(20);
        // With a pause grace, a message may take a token timeout.
        let brief = if timing.grace > timing.token { timing.token } else { brief };
        let redundant = self.network.links() > 1 || self.plan.relays;
        let busy = !self.plan.packet_cost.is_zero();
        let failover = if busy { MAX_BUSY_FAILOVER } else { MAX_FAILOVER };
        let brief = if redundant { brief.min(failover) } else { brief };
        let brief = if self.is_large() { MAX_LARGE_FAILOVER } else { brief };
        let group = if self.now < settled { NodeIndexSet::of(node) } else { group };
        // A node that joins later does not get the message.
        let group = self.concerned(group, node);
        let due = Due { message, group, since: self.disturbed, extended: false };
        self.schedule_at(settled.max(self.now) + brief, ScheduledEvent::Due(due));
    }

    const fn is_large(&self) -> bool {
        self.nodes.len() > 16
    }

    /// Checks that a message has arrived.
    pub(super) fn due(&mut self, due: Due) {
        let Due { message, group, since, extended } = due;
        if self.is_healing() || self.disturbed != since {
            return;
        }
        self.figures.count("message demanded in time");
        let history = self.checks.history();
        if history.was_refused(message) {
            return;
        }
        let group = self.concerned(group, message.sender);
        if let Some(node) = group.iter().find(|node| !history.has_delivered(*node, message)) {
            // Each fault has its own time. One extension shows that the ring gets ahead of them.
            let detected = self.path_failed() + MAX_FAILOVER;
            if self.plan.relays && !self.is_large() && !extended && self.now < detected {
                let due = Due { extended: true, ..due };
                return self.schedule_at(detected, ScheduledEvent::Due(due));
            }
            let detail = format!("{group:?} are connected, nothing changed since {since}");
            let breach =
                Breach { nodes: vec![message.sender, node], messages: vec![message], detail };
            let detail = breach.detail.clone();
            self.fail(NAME, &breach, detail);
        }
    }

    /// The nodes that must deliver a message of this sender. If a ring continues that need not end
    /// for the group, only members on the sender's ring must.
    fn concerned(&self, group: NodeIndexSet, sender: usize) -> NodeIndexSet {
        let history = self.checks.history();
        let ring = |node| history.local_ring(node).and_then(|local| history.rings.get(&local.ring));
        let members = |node| ring(node).map_or(NodeIndexSet::of(node), |ring| ring.members);
        let all = self.votes((0..self.nodes.len()).collect());
        let stays = |ring: NodeIndexSet| ring.len() >= group.len() || 2 * self.votes(ring) > all;
        let goes_on = group.iter().any(|node| stays(members(node)));
        if goes_on && !stays(members(sender)) {
            // The sender stops now and then, and tries to join the continuing ring.
            return NodeIndexSet::EMPTY;
        }
        if goes_on { group.and(members(sender)) } else { group }
    }

    /// The largest fully connected group of running daemons, if it is unique. Lost tokens do not
    /// matter, because there is a fallback port. Nodes with faulty disks are not part of the group.
    fn largest_connected_group(&self) -> Option<NodeIndexSet> {
        let runs = |node: &usize| {
            let node = &self.nodes[*node];
            node.is_up() && !node.is_paused() && !node.disk.may_block()
        };
        let running: Vec<usize> = (0..self.nodes.len()).filter(runs).collect();
        let relayed = self.is_connected_by_relays() && self.can_merge();
        if relayed && !running.is_empty() {
            return Some(running.into_iter().collect());
        }
        let whole = |a, b| (0..self.network.links()).any(|link| self.joins(link, a, b));
        let mut groups: Vec<NodeIndexSet> = vec![NodeIndexSet::EMPTY];
        for &node in &running {
            let joined = groups.iter().filter(|group| group.iter().all(|other| whole(node, other)));
            let joined: Vec<NodeIndexSet> = joined
                .map(|group| {
                    let mut group = *group;
                    group.insert(node);
                    group
                })
                .collect();
            groups.extend(joined);
        }
        let most = groups.iter().map(|group| group.len()).max().filter(|most| *most > 0)?;
        let mut largest = groups.iter().filter(|group| group.len() == most);
        let group = *largest.next().filter(|_| largest.next().is_none())?;
        let mut rivals = groups.iter().filter(|other| !other.within(group));
        rivals.all(|other| self.votes(*other) < self.votes(group)).then_some(group)
    }

    fn votes(&self, group: NodeIndexSet) -> u32 {
        group.iter().map(|node| self.plan.machines[node].votes.get()).sum()
    }
}
