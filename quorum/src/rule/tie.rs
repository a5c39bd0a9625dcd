//! Selection of the node that breaks ties (`auto_tie_breaker`).
//!
//! The tie-breaker node is never on both sides of a split. `lowest` and `highest` select one
//! configured node, whether it is alive or not. A list selects its first node that was in the last
//! quorate membership, so that a dead node does not block the list. This requires that all present
//! members took part in that membership and that none has forgotten it by a restart. Otherwise a
//! later quorate membership may exist on the other side, won with the tie-breaker.

use alloc::vec::Vec;

use totem::{NodeId, NodeSet};

/// How the tie-breaker node is selected.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum TieBreaker {
    /// The lowest id of a configured node with a vote.
    Lowest,
    /// The highest id of a configured node with a vote.
    Highest,
    /// The first of these nodes that was in the last quorate membership.
    List(Vec<NodeId>),
}

/// Whether the tie-breaker node is among `members`. `voters` are the configured nodes with a vote.
/// `last_quorate` is the last quorate membership, if all members took part in it.
pub(crate) fn is_on_this_side(
    tie_breaker: &TieBreaker,
    voters: &NodeSet,
    members: &NodeSet,
    last_quorate: Option<&NodeSet>,
) -> bool {
    select(tie_breaker, voters, last_quorate).is_some_and(|node| members.contains(&node))
}

/// The tie-breaker node. The arguments are those of [`is_on_this_side`].
pub(crate) fn select(
    tie_breaker: &TieBreaker,
    voters: &NodeSet,
    last_quorate: Option<&NodeSet>,
) -> Option<NodeId> {
    let node = match tie_breaker {
        TieBreaker::Lowest => voters.first(),
        TieBreaker::Highest => voters.last(),
        TieBreaker::List(list) => last_quorate
            .and_then(|last_quorate| list.iter().find(|node| last_quorate.contains(node))),
    };
    node.copied()
}

#[cfg(test)]
mod tests;
