//! Membership event of the cluster. All notifications about membership and quorum are derived from
//! it. `members/event.rs` decides when one occurs.

use std::collections::BTreeMap;

use quorum::Tally;
use totem::{Instant, NodeId, NodeSet, RingId};

use super::nodes::Departure;

/// A change of the cluster members or of the quorum state.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct MembershipEvent {
    pub at: Instant,
    pub ring: RingId,
    /// Members of the cluster on this ring: all its nodes except those in conflict.
    pub members: NodeSet,
    /// Nodes that joined since the last event. A node that restarted is in `joined` and in `left`.
    pub joined: NodeSet,
    /// Nodes that left since the last event, with the reason if it is known.
    pub left: BTreeMap<NodeId, Option<Departure>>,
    /// The quorum state.
    pub verdict: Tally,
}

impl MembershipEvent {
    /// Whether the members changed, and not only the quorum state.
    pub(in super::super) fn is_of_members(&self) -> bool {
        !self.joined.is_empty() || !self.left.is_empty()
    }
}
