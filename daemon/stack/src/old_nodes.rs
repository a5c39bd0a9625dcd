//! Passes the nodes that the ring refuses for their release to the log and to the vote counter.

use std::collections::BTreeMap;

use totem::{NodeId, Release};

use crate::Stack;
use crate::effect::Report;

impl Stack {
    /// Running nodes that cannot join, because they are older than [`Release::MIN_SUPPORTED`].
    #[must_use]
    pub const fn old_nodes(&self) -> &BTreeMap<NodeId, Release> {
        &self.old_nodes
    }

    /// Call this before the outputs of the ring are processed, so that its first verdict is right.
    pub(crate) fn follow_old_nodes(&mut self) {
        if self.ring.old_nodes().eq(self.old_nodes.iter().map(|(node, old)| (*node, *old))) {
            return;
        }
        let before = std::mem::replace(&mut self.old_nodes, self.ring.old_nodes().collect());
        for (&node, &release) in &self.old_nodes {
            if before.get(&node) != Some(&release) {
                self.outbox.report(Report::OldRelease { node, release });
            }
        }
        let nodes = self.old_nodes.keys().copied().collect();
        self.members.voting.set_refused_nodes(nodes, &mut self.outbox);
    }
}
