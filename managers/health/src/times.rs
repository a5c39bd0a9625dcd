//! Start of problems.
//!
//! The daemon does not report when a node was lost, so that is derived from its history of
//! membership changes.

use std::collections::BTreeMap;

use crate::picture::Picture;
use client::HistoryEvent;

/// When nodes and quorum were lost, as far as the history reaches. All times are Unix times.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Times {
    /// Time of the loss of quorum; `None` while this node is quorate.
    pub quorum: Option<i64>,
    /// Departure of nodes that are not members.
    left: BTreeMap<String, i64>,
}

impl Times {
    #[must_use]
    pub fn of(picture: Option<&Picture>, history: &[HistoryEvent]) -> Self {
        let (mut quorum, mut left) = (None, BTreeMap::new());
        for event in history {
            quorum = if event.quorate { None } else { quorum.or(Some(event.at)) };
            left.extend(event.left.iter().map(|(node, _)| (*node, event.at)));
            // A restarted node is in both lists.
            left.retain(|node, _| !event.joined.contains(node));
        }
        let nodes = picture.map(|picture| &picture.nodes[..]).unwrap_or_default();
        let named = nodes.iter().filter(|node| !crate::picture::is_there(node));
        let left = named.filter_map(|node| Some((node.name.clone(), *left.get(&node.id)?)));
        Self { quorum, left: left.collect() }
    }

    /// When the node was lost; `None` if it is a member, or if this is unknown.
    #[must_use]
    pub fn of_node(&self, name: &str) -> Option<i64> {
        self.left.get(name).copied()
    }
}
