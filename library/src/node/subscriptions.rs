//! The calls by which a program follows the health of its node, and the leaders.

use super::Node;
use crate::{Leaders, NodeStatus, Statuses};

impl Node {
    /// The readiness and the sizes of the replicas on this node, and their problems on any node.
    /// The call sends no message, so it also works on a node that is cut off.
    #[must_use]
    pub fn status(&self) -> NodeStatus {
        NodeStatus::of(&self.0.registry.overview.rows.borrow())
    }

    /// Subscribes to [`Node::status`].
    ///
    /// ```no_run
    /// /// Waits until every voter has every replica, so that one of them may stop.
    /// async fn until_healthy(node: &clusterd::Node) {
    ///     let is_healthy = |it: clusterd::NodeStatus| {
    ///         it.problems.is_empty() && matches!(it.risk, None | Some(clusterd::Risk::Unused))
    ///     };
    ///     let mut statuses = node.statuses();
    ///     while statuses.next().await.is_some_and(|status| !is_healthy(status)) {}
    /// }
    /// ```
    #[must_use]
    pub fn statuses(&self) -> Statuses {
        Statuses::new(self.0.registry.overview.rows.subscribe(), self.views())
    }

    /// Subscribes to the holders of a lease, and to the values that they
    /// [announce](crate::Leader::announce). Leaders with [`Safety::Fenced`](crate::Safety::Fenced)
    /// are not shown.
    #[must_use]
    pub fn leaders(&self, name: &str) -> Leaders {
        Leaders::new(self.0.leases.table().clone(), name)
    }
}
