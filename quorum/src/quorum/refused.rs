//! Running nodes that the ring refuses because of their release, or that refuse this node because
//! of its key.
//!
//! A refusal splits a cluster whose network works, and the refused nodes count by the same
//! configuration. If that permits two quorate partitions, as two-node mode does, both sides would
//! act. Nodes of an old release cannot detect the conflict, so this side gives up its quorum. A
//! node with an outdated key receives the refusal, and gives up its own.

use totem::NodeSet;

use super::{Lowering, Quorum};
use crate::rule::{Count, DecidingRule, Decision, majority};

impl Quorum {
    /// Sets the nodes that are running and cannot join the ring.
    pub fn set_refused_nodes(&mut self, nodes: NodeSet) {
        self.refused = nodes;
        if self.check_member().is_ok() {
            self.recount(Lowering::Forbidden);
        }
    }

    /// Sets whether the cluster refuses the key of this node, which then has no quorum.
    pub fn set_excluded(&mut self, is_excluded: bool) {
        self.is_excluded = is_excluded;
        if self.check_member().is_ok() {
            self.recount(Lowering::Forbidden);
        }
    }

    /// Also requires the votes of the refused nodes, if these are a quorum by themselves. An
    /// excluded node requires a further vote.
    pub(super) fn yield_to_refused(&self, decision: Decision, count: &Count) -> Decision {
        let votes = self.refused.iter().filter_map(|node| self.config.votes.get(node));
        let votes: u64 = votes.map(|votes| votes.to_u64()).sum();
        // Expected votes that were lowered here at run time do not apply to them.
        let theirs = self.config.literal();
        let in_file = if theirs.two_node { 1 } else { theirs.expected.to_u64() / 2 + 1 };
        let yields = self.is_excluded || votes >= decision.floor.max(in_file);
        if !yields || !decision.is_met_by(count.total) {
            return decision;
        }
        let needed = majority(count.highest_expected, count.total).max(count.total + votes.max(1));
        Decision { needed, why: DecidingRule::Majority, ..decision }
    }
}
