//! Reachability matrix of the gather phase: for each candidate, the nodes whose packets it
//! receives.
//!
//! The rows come from the packets that this node receives, from the `heard` sets in joins, and from
//! probes of silent nodes. A missing packet proves a broken link only if its sender is running and
//! has sent several.

use alloc::vec::Vec;
use core::time::Duration;

use super::{Gather, LastJoin};
use crate::clique::{NodeBits, choose};
use crate::ids::NodeId;
use crate::instant::Instant;
use crate::local::{JoinSets, Local};
use crate::node_set::NodeSet;
use crate::wire::Join;

/// After this many identical joins, the `heard` set of a node is final: every other node has sent
/// at least as many joins in the meantime.
const STABLE_REPEATS: u32 = 4;

/// Joins are sent this many times as often until the reachability matrix is complete.
const JOIN_SPEEDUP: u32 = 4;

impl LastJoin {
    /// Keeps the count of repetitions if the `heard` set has not changed.
    pub(super) fn inherit(&mut self, before: &Self) {
        if self.join.heard == before.join.heard {
            self.repeated = before.repeated;
        }
    }

    /// Records a repeated join.
    pub(super) fn repeat(&mut self, now: Instant, join: Join) {
        (self.at, self.join) = (now, join);
        self.repeated = self.repeated.saturating_add(1);
    }
}

impl Gather {
    /// Discards the reported reachability of nodes whose multicast does not arrive, or that were
    /// given up. Otherwise other nodes would consider the link as working.
    pub(super) fn expire_unheard(&self, local: &mut Local, now: Instant) {
        let recently = now - 2 * local.settle_time();
        for &node in &self.candidates {
            let given_up = self.failed.contains(&node) && self.is_unheard(local, now, node);
            let unheard = given_up || self.is_mute(local, now, node);
            if unheard && !local.peers.heard_since(node, recently) {
                local.peers.note_gone(node);
            }
        }
    }

    /// Whether a member answers probes, but its multicast does not arrive here. The member must
    /// have answered for long enough to send joins. A node whose other packets arrive has not
    /// started to gather, so its reachability is unknown.
    pub(super) fn is_mute(&self, local: &Local, now: Instant, node: NodeId) -> bool {
        let settle = local.settle_time();
        let last_join = self.joins.get(&node).map_or(self.entered, |last| last.at);
        self.old.members.contains(&node)
            && self.is_unheard(local, now, node)
            && !local.peers.heard_since(node, self.entered.max(now - 2 * settle))
            && local.peers.has_answered(node, last_join, now, settle)
    }

    /// Probes candidates that sent no join recently: they may be silent, or only their multicast is
    /// lost. In a large cluster, the first joins of new candidates get time to arrive: each probe
    /// costs six packets, and all nodes would probe all others.
    pub(super) fn probe_silent(&self, local: &mut Local, now: Instant) {
        if local.negotiation.is_large() && now < self.last_addition + local.join_interval() {
            return;
        }
        let (me, recently) = (local.me(), now - local.settle_time());
        for &node in self.candidates.iter().filter(|&&node| node != me) {
            let silent = self.joins.get(&node).is_none_or(|last| last.at < recently);
            if silent && !local.is_departed(node) {
                local.probe(node);
            }
        }
    }

    /// Counts repetitions of this node's own join.
    pub(super) fn count_repeat(&mut self, sets: &JoinSets) {
        if sets == &self.sent {
            self.repeated = self.repeated.saturating_add(1);
        } else if sets.heard != self.sent.heard {
            self.repeated = 0;
        }
    }

    /// When to send the next join. Sooner if all members answer and the reachability matrix is not
    /// complete yet.
    pub(super) fn next_join_at(&self, local: &mut Local, now: Instant) -> Instant {
        let pause = local.next_join_interval();
        let normal =
            !self.prompt || now >= self.settled_at(local) || self.is_fully_connected(local, now);
        now + if normal { pause } else { pause / JOIN_SPEEDUP + 4 * self.crowd_delay() }
    }

    /// Whether all proposed nodes receive packets from each other.
    fn is_fully_connected(&self, local: &Local, now: Instant) -> bool {
        let proposed = self.proposed();
        let hears_all = |last: &LastJoin| last.join.heard.is_superset(&proposed);
        let mut others = proposed.iter().filter(|&&node| node != local.me());
        others.all(|node| self.joins.get(node).is_some_and(hears_all))
            && local.peers.reachable_since(now, self.entered).is_superset(&proposed)
    }

    /// Whether the reachability of all nodes in `rest` is final, or reported by a node whose own is
    /// final.
    pub(super) fn is_settled_early(&self, local: &Local, rest: &NodeSet) -> bool {
        let certain = |last: &&LastJoin| last.repeated >= STABLE_REPEATS;
        let known = |node: &NodeId| match self.joins.get(node) {
            Some(last) => certain(&last),
            None => self.joins.values().filter(certain).any(|last| last.join.heard.contains(node)),
        };
        self.prompt
            && self.repeated >= STABLE_REPEATS
            && rest.iter().all(|node| *node == local.me() || known(node))
    }

    /// Selects the members of the next ring from the matrix. All nodes with the same matrix select
    /// the same set. A silent candidate counts as connected with all others, unless another node
    /// receives its packets or it answers probes: then it runs, and missing links count.
    pub(super) fn choose(&self, local: &Local, now: Instant, candidates: &NodeSet) -> NodeSet {
        let me = local.me();
        let mut reachable = local.peers.reachable_since(now, self.entered);
        reachable.retain(|&node| node == me || !self.is_mute(local, now, node));
        let hears = |node| match self.joins.get(node) {
            _ if *node == me => Some(&reachable),
            last => last.map(|last| &last.join.heard),
        };
        let rows: Vec<Option<&NodeSet>> = candidates.iter().map(hears).collect();
        let mut running = candidates.clone();
        running.retain(|node| {
            let heard = || rows.iter().flatten().any(|hears| hears.contains(node));
            *node == me
                || self.joins.contains_key(node)
                || heard()
                || self.is_mute(local, now, *node)
        });
        if rows.iter().flatten().all(|hears| hears.is_superset(&running)) {
            return candidates.clone();
        }
        let bits = |set| NodeBits::of(candidates, set);
        let rows: Vec<Option<NodeBits>> = rows.into_iter().map(|row| row.map(bits)).collect();
        let running = bits(&running);
        let hears = |a: usize, b: usize| rows[a].as_ref().is_none_or(|hears| hears.has(b));
        let linked =
            |a: usize, b: usize| !running.has(a) || !running.has(b) || hears(a, b) && hears(b, a);
        let preference = |node| local.peers.preference(node, &self.old.members);
        let chosen = choose(candidates.as_slice(), preference, linked);
        if chosen.contains(&me) { chosen } else { NodeSet::from([me]) }
    }

    /// Whether the old ring was intact until now, and ended for a departed or a joining node. This
    /// proves that all other members are alive.
    pub(super) fn is_prompt(local: &Local, silence: Duration) -> bool {
        silence < local.config.timing.token / 2
    }
}
