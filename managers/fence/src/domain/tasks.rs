//! Assigns fencing tasks to nodes, based on the domain state alone.

use super::{Domain, FenceAttempt, FenceReason};

/// Current tasks of a node.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Duty {
    /// Report the cluster membership to the domain, now and after every change.
    pub report: bool,
    /// Nodes to fence.
    pub orders: Vec<Order>,
    /// Nodes whose fence devices this node checks, because it would be the first to fence them.
    pub checks: Vec<u32>,
}

/// A node to be fenced.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Order {
    /// The node, its incarnation, and the number of failed rounds.
    pub shooting: FenceAttempt,
    /// Reason for the delay before fencing begins.
    pub wait: Wait,
}

/// Reason why a node is not fenced immediately.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Wait {
    /// The configured `post_fail_delay`, plus the head start of a victim that should win a race.
    Failure,
    /// The node may only be late, or has come back and is about to join: `post_join_delay`.
    Startup,
    /// Fence race: the other node has more to lose, may be fencing this one, and wins if it is
    /// alive.
    Contest,
    /// The node restarts its cluster daemon while its services keep running, and has requested this
    /// many seconds.
    Restart(u32),
    /// Fence race: the node refuses packets. Its daemon may have crashed, but a firewall does the
    /// same while the node fences this one. The node agent uses this in place of a `Restart` that
    /// was not announced.
    Refusal,
    /// The node ran nothing, and may only be paused. The node agent uses this in place of
    /// `Failure`.
    Vacant,
    /// Backoff after a failed round.
    Retry,
    /// The node that was fencing the victim is lost itself, and its agents may still be running.
    /// Fencing waits until that node is safe, or until its agents must have ended.
    Predecessor,
}

impl Domain {
    /// Returns the current tasks of node `me`.
    #[must_use]
    pub fn duty(&self, me: u32) -> Duty {
        let order = |(victim, _)| (self.shooter(victim) == Some(me)).then(|| self.order(victim))?;
        Duty {
            report: self.present.first() == Some(&me),
            orders: self.victims().filter_map(order).collect(),
            checks: self.members().filter(|node| self.first_for(*node) == Some(me)).collect(),
        }
    }

    /// Returns the node that fences `victim`: the one that has begun, as long as it is present.
    /// Otherwise the members take turns, starting with the lowest id, since the devices may be
    /// unreachable from one node and reachable from the next.
    pub(super) fn shooter(&self, victim: u32) -> Option<u32> {
        let node = self.nodes.get(&victim)?;
        let lost = node.victim.as_ref()?;
        let members: Vec<u32> = self.members().filter(|member| *member != victim).collect();
        if let Some(work) = node.work.filter(|work| members.contains(&work.by)) {
            return Some(work.by);
        }
        let turn = usize::try_from(lost.attempt).unwrap_or(usize::MAX);
        members.get(turn.checked_rem(members.len())?).copied()
    }

    fn first_for(&self, victim: u32) -> Option<u32> {
        self.members().find(|member| *member != victim)
    }

    fn order(&self, victim: u32) -> Option<Order> {
        let node = self.nodes.get(&victim)?;
        let lost = node.victim.as_ref()?;
        let me = self.shooter(victim)?;
        let shooting =
            FenceAttempt { victim, incarnation: node.incarnation, attempt: lost.attempt };
        let predecessor = node.work.map(|work| work.by).filter(|by| *by != me);
        // The loss of the predecessor may not have been reported yet.
        let unsafe_still = |id| self.nodes.get(&id).is_some_and(|node| !node.is_safe());
        let wait = if predecessor.is_some_and(unsafe_still) {
            Wait::Predecessor
        } else if lost.attempt > 0 {
            Wait::Retry
        } else if node.restart_grace > 0 && lost.why == FenceReason::Died {
            Wait::Restart(node.restart_grace)
        } else if lost.why == FenceReason::Absent || node.member {
            Wait::Startup
        } else if lost.contest && self.wins(victim, me) {
            Wait::Contest
        } else {
            Wait::Failure
        };
        Some(Order { shooting, wait })
    }

    /// Whether `one` wins a fence race against `other`, unless a `delay` decides. The node with
    /// more to lose wins; with equal weights, the node with the lower id.
    #[must_use]
    pub fn wins(&self, one: u32, other: u32) -> bool {
        let rank = |id| {
            let weight = self.nodes.get(&id).map_or(0, |node| node.weight);
            (weight, std::cmp::Reverse(id))
        };
        rank(one) > rank(other)
    }
}
