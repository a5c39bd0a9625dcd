//! Agreement of the gather phase: the fail set, the deadlines, and when all nodes agree.
//!
//! A candidate is left out if it is proven gone, was silent for too long, forms a ring of its own,
//! or cannot exchange packets with all others while they are preferred. The set is computed again
//! after each change, and only proofs and the last resort are kept.

use super::{Gather, LastJoin};
use crate::configuration::{Cause, Evidence};
use crate::ids::NodeId;
use crate::instant::Instant;
use crate::local::Local;
use crate::node_set::NodeSet;
use crate::wire::Join;

/// If no candidate has sent anything new for this many settle times, and there is still no
/// agreement, this node forms a ring by itself. The others have probably agreed on something that
/// it cannot see.
const LAST_RESORT: u32 = 6;
/// The same limit while candidates keep changing their joins, counted from the last new candidate.
const LAST_RESORT_IN_FLUX: u32 = 40;

impl LastJoin {
    fn has_agreed(&self, proposed: &NodeSet) -> bool {
        self.proposed == *proposed && self.join.heard.is_superset(proposed)
    }
}

impl Gather {
    /// Recomputes the fail set.
    pub(super) fn evaluate(&mut self, local: &mut Local, now: Instant) {
        self.ignore_disk_blocked(local, now);
        let me = local.me();
        let alone = self.alone || self.is_disk_blocked(local, now);
        let (mut failed, mut waiting) = (NodeSet::new(), false);
        for &node in self.candidates.iter().filter(|&&node| node != me) {
            if let Some(gone) = local.departures.get(&node).copied() {
                local.note_evidence(node, gone.evidence);
            }
            if local.is_departed(node) || alone || self.goes_alone(node, me) {
                failed.insert(node);
            } else if self.is_unheard(local, now, node) && !self.is_mute(local, now, node) {
                waiting |= !self.failed.contains(&node) || self.is_awaited(local, now, node);
                if self.silence_deadline(local, node) <= now {
                    local.note_evidence(node, Evidence::Silent);
                    failed.insert(node);
                }
            }
        }
        // Limits the wait if a candidate sends only occasional packets.
        if waiting && now <= self.entered + local.config.timing.silence_timeout() {
            self.last_wait = now;
        }
        let rest = &self.candidates - &failed;
        if now < self.settled_at(local) && self.is_settled_early(local, &rest) {
            self.settled_early = Some(now);
        }
        if now >= self.settled_at(local) {
            let chosen = self.choose(local, now, &rest);
            if chosen != rest && !self.awaits_relays(local, now, &rest) {
                for &node in rest.difference(&chosen) {
                    local.note_evidence(node, Evidence::Unreachable);
                    failed.insert(node);
                }
            }
        }
        self.failed = failed;
        self.expire_unheard(local, now);
    }

    /// Whether all proposed nodes propose the same set and receive packets from each other.
    pub(super) fn agrees(&self, local: &Local, now: Instant, proposed: &NodeSet) -> bool {
        let mut others = proposed.iter().filter(|&&node| node != local.me());
        others.all(|node| self.joins.get(node).is_some_and(|last| last.has_agreed(proposed)))
            && local.peers.reachable_since(now, self.entered).is_superset(proposed)
    }

    /// Whether the timeout of a silent member has expired at another member of the old ring. The
    /// earliest deadline counts, because an old token after a pause is a false sign of life.
    fn has_expired_elsewhere(&self, local: &Local, silent: NodeId) -> bool {
        let is_of_old_ring = |node: &NodeId, join: &Join| {
            self.old.members.contains(node)
                && self.old.id.is_some_and(|ring| ring.seq == join.highest)
                && !local.departures.contains_key(node)
        };
        self.old.members.contains(&silent)
            && self.joins.iter().any(|(node, LastJoin { join, .. })| {
                join.failed.contains(&silent)
                    && !join.heard.contains(&silent)
                    && !join.failed.contains(&local.me())
                    && is_of_old_ring(node, join)
            })
    }

    /// Whether another candidate still waits for a silent member, as one of release 0.5 does after
    /// a pause. Without an agreement until then, each node would form a ring alone.
    fn is_awaited(&self, local: &Local, now: Instant, silent: NodeId) -> bool {
        self.old.members.contains(&silent)
            && self.joins.iter().any(|(&node, last)| {
                last.proposed.contains(&silent)
                    && !last.join.heard.contains(&silent)
                    && !self.is_unheard(local, now, node)
            })
    }

    /// Whether the last join of this node excludes all other nodes.
    fn goes_alone(&self, node: NodeId, me: NodeId) -> bool {
        self.joins.get(&node).is_some_and(|last| {
            last.proposed.as_slice() == [node] && last.join.failed.contains(&me)
        })
    }

    // -- deadlines --------------------------------------------------------------------------

    /// When all running nodes have had time to receive each other's joins.
    pub(super) fn settled_at(&self, local: &Local) -> Instant {
        self.settled_early.unwrap_or_else(|| self.last_addition + local.settle_time())
    }

    /// When to give up on an agreement. Waiting for a silent member does not count.
    pub(super) fn last_resort_at(&self, local: &Local) -> Instant {
        let settle = local.settle_time();
        let (last_change, last_addition) =
            (self.last_change.max(self.last_wait), self.last_addition.max(self.last_wait));
        (last_change + LAST_RESORT * settle).min(last_addition + LAST_RESORT_IN_FLUX * settle)
    }

    /// Whether a candidate has sent no join, or none recently.
    pub(super) fn is_unheard(&self, local: &Local, now: Instant, node: NodeId) -> bool {
        let recently = now - 2 * local.settle_time();
        self.joins.get(&node).is_none_or(|last| last.at < recently)
    }

    /// When to give up on a silent candidate. Members and nodes that sent joins get the token
    /// timeout since their last sign of life, other nodes get a few join intervals. The consensus
    /// timeout limits both.
    fn silence_deadline(&self, local: &Local, node: NodeId) -> Instant {
        let timing = &local.config.timing;
        let unresponsive = self.unresponsive.contains(&node);
        let earliest = self.entered + if unresponsive { timing.join } else { local.settle_time() };
        let latest = self.entered + timing.consensus.max(local.settle_time());
        let member = self.old.members.contains(&node).then_some(self.old.last_alive);
        // A node that excluded this one in its last join, and is silent since, has formed its own
        // ring.
        let last_join =
            self.joins.get(&node).filter(|last| !last.join.failed.contains(&local.me()));
        let last_join = last_join.map(|last| last.at);
        let alive = member.max(last_join).max(self.old.heard.get(&node).copied());
        let own = match self.grace.filter(|_| member.is_some()) {
            // The member may be paused, and keeps its grace even if another member departs.
            Some(grace) => alive.map_or(earliest, |alive| alive + grace).max(earliest),
            None => alive.map_or(earliest, |alive| alive + timing.token).clamp(earliest, latest),
        };
        let settled = self.entered + local.settle_time();
        if own > settled && self.has_expired_elsewhere(local, node) { settled } else { own }
    }

    /// When the evaluation may change without new packets.
    pub(super) fn deadline(&self, local: &Local, now: Instant) -> Instant {
        let remaining = self.candidates.iter().copied().filter(|node| !self.failed.contains(node));
        let others = remaining.filter(|&node| node != local.me());
        let silent = others.map(|node| {
            let falls_silent = self.joins.get(&node).map(|last| last.at + 2 * local.settle_time());
            let falls_silent = falls_silent.map(|at| at + core::time::Duration::from_nanos(1));
            self.silence_deadline(local, node).max(falls_silent.unwrap_or(self.entered))
        });
        let fixed = [self.settled_at(local), self.last_resort_at(local)];
        let relays = local.expects_relays.then(|| self.relay_deadline(local));
        let fixed = fixed.into_iter().chain(relays).chain(local.disk_deadline());
        let next = silent.chain(fixed).filter(|&at| at > now).min();
        next.unwrap_or(now + local.settle_time())
    }

    /// Earliest time to act on an agreement. A starting node waits for others that start at the
    /// same time, and a node alone waits for answers.
    pub(super) fn earliest_commit(&self, local: &Local, proposed: &NodeSet) -> Instant {
        let starting = local.transition.as_ref().is_some_and(|e| e.cause == Cause::Started);
        if proposed.len() == 1 && self.candidates.len() == 1 {
            self.entered + local.settle_time()
        } else if starting && self.old.id.is_none() {
            self.last_addition + 2 * local.join_interval()
        } else {
            self.entered
        }
    }
}
