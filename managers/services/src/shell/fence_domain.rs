//! Connects the services to the fence domain: its proofs, the weight of this node, and the guard of
//! nodes that have not joined it.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use super::{Manager, SETTLED, fence_client};
use crate::node_agent::{Input, Standing};
use crate::proof::{lost, proofs, unguarded};

/// Interval for repeated requests that the fence domain guards a node.
const GUARD_AGAIN: Duration = Duration::from_secs(2);

impl Manager {
    /// Passes new proofs of the fence domain to the node agent.
    pub(super) fn prove(&mut self) {
        let view = self.fences.borrow();
        let known = view.joined && view.acting;
        // The reports of the other nodes were dropped in the meantime, and are on their way.
        if !std::mem::replace(&mut self.knows_domain, known) && known {
            self.changed = Instant::now();
        }
        let settled = self.changed.elapsed() >= SETTLED;
        let found =
            if known { proofs(&view.domain, &self.state.shared, settled) } else { Vec::new() };
        let lost = if known { lost(&view.domain) } else { BTreeSet::new() };
        drop(view);
        self.node_agent.set_lost_nodes(lost);
        if found != self.proofs {
            self.proofs.clone_from(&found);
            self.step(Input::Proven(found));
        }
    }

    /// Reports the weight of this node to the fence domain: nodes that run services win a fence
    /// race against nodes without any.
    pub(super) fn weigh(&self) {
        let weight = self.node_agent.weight();
        let view = self.fences.borrow();
        let known = view.domain.nodes().get(&self.me).filter(|_| view.joined);
        if known.is_some_and(|node| node.weight != weight || !node.weighed) {
            fence_client::weigh(&self.paths.run_dir, weight);
        }
    }

    /// Requests that the fence domain guards nodes that run services without having joined it, so
    /// that they are fenced when they are lost.
    pub(super) fn guard(&mut self) {
        let view = self.fences.borrow();
        let acts = self.standing() == Standing::Acting;
        let outside = acts && !view.joined && self.node_agent.weight() > 0;
        let nodes = if acts && view.joined && view.acting {
            unguarded(&view.domain, &self.state.shared)
        } else {
            Vec::new()
        };
        drop(view);
        if std::mem::replace(&mut self.outside, outside) != outside && outside {
            self.journal.log(
                "services run here, and this node is not in the fence domain: systemctl restart \
                 fenced",
            );
        }
        if nodes.is_empty() {
            self.guard_at = None;
            return;
        }
        let now = Instant::now();
        if self.guard_at.is_some_and(|at| now < at) {
            return;
        }
        self.guard_at = Some(now + GUARD_AGAIN);
        for (node, boot) in nodes {
            let name = self.state.shared.policies().name(node);
            let text = format!("asking the fence domain to fence {name} if it is lost");
            self.journal.log_node(node, &text);
            fence_client::guard(&self.paths.run_dir, node, boot);
        }
    }
}
