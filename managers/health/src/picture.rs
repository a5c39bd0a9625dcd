//! Status of the cluster as text for people: its present condition, and the differences between two
//! snapshots.
//!
//! [`Picture::take`] queries the daemon; comparing pictures does not. The texts are not a stable
//! interface. Programs should use the values.

mod changes;
mod condition;

pub use self::changes::{Kind, News, several};
pub use self::condition::Condition;
pub(crate) use self::condition::{OPERATIONAL, ring_waits};
use client::{Connection, Error, Node, NodeState, PeerPath, Status};

/// A snapshot of this node, the cluster and the node table.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Picture {
    /// Status of this node and of the cluster.
    pub status: Status,
    /// The node table, by ascending id.
    pub nodes: Vec<Node>,
}

impl Picture {
    /// Queries the daemon. To follow the cluster without missing an event, call
    /// [`Connection::watch`] first, then take one picture at once and another after each change.
    ///
    /// # Errors
    /// As [`Connection::request`].
    pub fn take(daemon: &mut Connection) -> Result<Self, Error> {
        Ok(Self { status: daemon.status()?, nodes: daemon.nodes()? })
    }

    /// The problems of the cluster; `None` if there are none.
    #[must_use]
    pub fn condition(&self) -> Option<Condition> {
        Condition::of(&self.status, &self.nodes)
    }

    /// Quorum and the number of members, in one line.
    #[must_use]
    pub fn headline(&self) -> String {
        let quorate = if self.status.quorum.quorate { "quorate" } else { "not quorate" };
        let members = self.nodes.iter().filter(|node| is_there(node)).count();
        match self.nodes.len() {
            1 if members == 1 => format!("{quorate}, the only node is a member"),
            all if all == members => format!("{quorate}, all {all} nodes are members"),
            all => format!("{quorate}, {members} of {all} nodes are members"),
        }
    }

    /// Events since the snapshot `before`, most important first.
    #[must_use]
    pub fn news(&self, before: &Self) -> Vec<News> {
        changes::between(before, self)
    }

    /// Whether the ring has formed, and its nodes have exchanged their states. Until then, the node
    /// table and the votes are those of the previous ring.
    #[must_use]
    pub fn is_settled(&self) -> bool {
        self.status.phase == OPERATIONAL && self.status.synchronized
    }

    /// The row of a node in the node table.
    #[must_use]
    pub fn node(&self, id: u32) -> Option<&Node> {
        self.nodes.iter().find(|node| node.id == id)
    }

    /// State of the path to a node, if the daemon reports it.
    #[must_use]
    pub fn way(&self, node: u32) -> Option<&PeerPath> {
        self.status.ways.iter().find(|path| path.node == node)
    }

    /// Value of a counter of the ring, if the daemon has it.
    #[must_use]
    pub fn counter(&self, name: &str) -> Option<u64> {
        let found = self.status.counters.iter().find(|(known, _)| known == name);
        found.map(|(_, value)| *value)
    }

    /// Description of a counter; empty if the daemon does not provide one.
    #[must_use]
    pub fn meaning(&self, name: &str) -> &str {
        self.status.meanings.get(name).map_or("", String::as_str)
    }
}

/// Whether the node is a member of the cluster.
#[must_use]
pub const fn is_there(node: &Node) -> bool {
    match node.state {
        NodeState::Member | NodeState::Leaving => true,
        NodeState::Joining | NodeState::Dead | NodeState::Disallowed => false,
    }
}

#[cfg(test)]
mod tests;
