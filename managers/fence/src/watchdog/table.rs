//! Replicated table of the watchdogs: which nodes have a running one, and which nodes have to let
//! it expire.

use std::collections::BTreeMap;
use std::time::Duration;

use runtime::planted;
use runtime::replica::Shared;
use serde::{Deserialize, Serialize};

/// State that all replicas share.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Table {
    nodes: BTreeMap<u32, Node>,
    /// Number of the last query of each node.
    queries: BTreeMap<u32, u64>,
}

/// The watchdog of a node.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Node {
    pub name: String,
    /// Boot id of the kernel that the watchdog resets.
    pub boot: String,
    /// Announced timeout in milliseconds; 0 while the watchdog is not running. It is odd, and
    /// longer than that of the device, see [`reset_limit`](super::reset_limit).
    pub timeout: u64,
    /// Why the watchdog is not running; empty if none is configured.
    pub trouble: String,
    /// Number of the last renewal.
    pub renewal: u64,
    /// The `fenced` of the node takes part.
    pub present: bool,
    /// The node has to let its watchdog expire: no renewal is accepted any more.
    pub condemned: bool,
}

/// A command that all replicas apply at the same position of the total order.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Command {
    /// The watchdog of the sender is running. The sender may feed it when it receives this command.
    Renew {
        name: String,
        boot: String,
        /// As [`Node::timeout`].
        timeout: u64,
        /// Higher than that of any earlier renewal.
        number: u64,
    },
    /// The sender has no running watchdog, or is about to stop it.
    Disarm { name: String, boot: String, trouble: String },
    /// A node has to let its watchdog expire, if it still runs in this boot.
    Reset { node: u32, boot: String },
    /// When the sender receives this command, its table is up to date.
    Query { number: u64 },
}

impl Shared for Table {
    type Command = Command;
    const RULES: u32 = 1;
    const MIN_RULES: u32 = 1;
    /// No node feeds its watchdog during a flush, so the wait must be short. A daemon that is left
    /// out gets no renewal, so it cannot feed its watchdog. If it was only slow, it rejoins.
    const FLUSH_TIMEOUT: Option<Duration> = Some(Duration::from_secs(1));

    fn on_view(&mut self, members: impl Iterator<Item = (u32, u32)>) {
        let members: Vec<u32> = members.map(|(id, _)| id).collect();
        for (id, node) in &mut self.nodes {
            node.present = members.contains(id);
        }
    }

    fn on_command(&mut self, from: u32, command: Command) {
        match command {
            Command::Renew { name, boot, timeout, number } => {
                if let Some(node) = self.report(from, name, boot) {
                    (node.timeout, node.renewal) = (timeout, number);
                    node.trouble.clear();
                }
            }
            Command::Disarm { name, boot, trouble } => {
                if let Some(node) = self.report(from, name, boot) {
                    (node.timeout, node.trouble) = (0, trouble);
                }
            }
            Command::Reset { node, boot } => {
                let node = self.nodes.get_mut(&node).filter(|node| node.boot == boot);
                node.into_iter().for_each(|node| node.condemned = true);
            }
            Command::Query { number } => {
                self.queries.insert(from, number);
            }
        }
    }
}

impl Table {
    /// The watchdogs of all nodes that have reported one, by node id.
    #[must_use]
    pub const fn nodes(&self) -> &BTreeMap<u32, Node> {
        &self.nodes
    }

    /// Number of the last query of a node that all replicas have received.
    #[must_use]
    pub fn query(&self, node: u32) -> u64 {
        self.queries.get(&node).copied().unwrap_or(0)
    }

    /// Returns the entry of a reporting node, unless it has to let its watchdog expire.
    fn report(&mut self, from: u32, name: String, boot: String) -> Option<&mut Node> {
        let node = self.nodes.entry(from).or_default();
        if node.boot != boot {
            *node = Node { boot, ..Node::default() };
        }
        (node.name, node.present) = (name, true);
        (!node.condemned || planted!(CondemnedNodeRenews)).then_some(node)
    }
}

#[cfg(test)]
mod tests {
    use confdb::cluster::fencing::watchdog::default_timeout_with_grace;

    use super::*;
    use crate::watchdog::interval;

    #[test]
    fn the_default_timeout_outlasts_a_lost_node_and_a_daemon_that_hangs() {
        for (token, grace) in [(1000, 0), (3000, 0), (3333, 0), (10_000, 0), (3000, 15_000)] {
            let [token, grace] = [token, grace].map(Duration::from_millis);
            let timeout = default_timeout_with_grace(token, grace);
            let outage = token.max(grace) + token + Table::FLUSH_TIMEOUT.unwrap();
            // The last renewal precedes the outage by up to an interval, and the next follows it.
            assert!(outage + 2 * interval(timeout) < timeout, "{token:?} {grace:?}");
        }
    }

    #[test]
    fn a_query_is_confirmed_only_for_its_sender() {
        let mut table = Table::default();
        table.on_command(1, Command::Query { number: 7 });
        assert_eq!([table.query(1), table.query(2)], [7, 0]);
    }
}
