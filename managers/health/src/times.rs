//! Start of problems.
//!
//! The daemon does not report when a node was lost, so that is derived from its history of
//! membership changes.

use std::collections::BTreeMap;

use client::{HistoryEvent, Node};

use crate::facts::Facts;
use crate::picture::Picture;

/// When nodes and quorum were lost, as far as the history reaches. All times are Unix times.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Times {
    /// Time of the loss of quorum; `None` while this node is quorate.
    pub quorum: Option<i64>,
    /// Departure of nodes that are not members.
    left: BTreeMap<String, i64>,
    /// Start of the members that ran before this node, and have not left since.
    earlier: BTreeMap<u32, i64>,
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
        Self { quorum, left: left.collect(), earlier: BTreeMap::new() }
    }

    pub(crate) fn with_starts(self, facts: &Facts<'_>) -> Self {
        let me = facts.picture.map(|picture| picture.status.me.id);
        let own = facts.faults.iter().find(|it| Some(it.node) == me).and_then(|it| it.started);
        let left = || facts.history.iter().flat_map(|event| &event.left);
        let stayed = facts.faults.iter().filter(|it| left().all(|(id, _)| *id != it.node));
        let starts = stayed.filter_map(|it| Some((it.node, it.started?)));
        Self { earlier: starts.filter(|(_, at)| Some(*at) < own).collect(), ..self }
    }

    /// Since when a node is a member. The daemon counts from its own start at the earliest, which
    /// says nothing about a node that ran before.
    #[must_use]
    pub fn member_since(&self, node: &Node) -> Option<i64> {
        node.joined.map(|at| self.earlier.get(&node.id).copied().unwrap_or(at))
    }

    /// When the node was lost; `None` if it is a member, or if this is unknown.
    #[must_use]
    pub fn of_node(&self, name: &str) -> Option<i64> {
        self.left.get(name).copied()
    }
}
