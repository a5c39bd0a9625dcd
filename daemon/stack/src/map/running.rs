//! Keys that show the state of the cluster as seen by this node. A node that was never a member has
//! no keys here. A node that left keeps them, with the status `left`.

use std::collections::BTreeMap;
use std::net::IpAddr;

use confdb::Value;
use totem::NodeId;

use super::name;
use crate::effect::{Node, NodeState};
use crate::wire::ServiceId;

/// Keys that are 1 while a new configuration is being applied.
pub(super) const RELOADING: [&str; 2] =
    ["config.reload_in_progress", "config.totemconfig_reload_in_progress"];

/// State of the cluster that the keys are generated from.
#[derive(Debug)]
pub(crate) struct ClusterState {
    /// This node.
    pub(crate) me: NodeId,
    /// Version of the configuration in use.
    pub(crate) version: u64,
    /// The node table.
    pub(crate) nodes: Vec<Node>,
    /// Expected votes.
    pub(crate) expected: u32,
    /// Whether two-node mode is active.
    pub(crate) two_node: bool,
    /// Whether this node waits for all nodes; `None` if `wait_for_all` is off.
    pub(crate) waits_for_all: Option<bool>,
    /// Whether the vote of the quorum device decides alone; `None` without a device.
    pub(crate) device_wins: Option<bool>,
}

/// For each node, the incarnation that was counted last and the number of joins.
#[derive(Debug, Default)]
pub(crate) struct Joins(BTreeMap<NodeId, (u64, u32)>);

impl Joins {
    fn note(&mut self, nodes: &[Node]) {
        self.0.retain(|id, _| nodes.iter().any(|node| node.id == *id));
        for node in nodes.iter().filter(|node| node.incarnation > 0) {
            let (last, count) = self.0.entry(node.id).or_default();
            if *last != node.incarnation {
                (*last, *count) = (node.incarnation, count.saturating_add(1));
            }
        }
    }

    pub(crate) fn of(&self, node: NodeId) -> u32 {
        self.0.get(&node).map_or(0, |(_, count)| *count)
    }
}

/// All keys that show the state of the cluster.
pub(crate) fn keys(picture: &ClusterState, joins: &mut Joins) -> Vec<(String, Value)> {
    joins.note(&picture.nodes);
    let mut keys: Vec<(String, Value)> =
        RELOADING.iter().map(|name| ((*name).to_owned(), Value::flag(false))).collect();
    let seen = picture.nodes.iter().filter(|node| node.incarnation > 0);
    for node in seen {
        keys.extend(member(node, picture.version, joins.of(node.id)));
    }
    keys.extend(votes(picture));
    keys.extend(services());
    keys
}

/// Whether the node is a member of the cluster.
pub(crate) const fn is_there(node: &Node) -> bool {
    match node.state {
        NodeState::Member | NodeState::Leaving => true,
        NodeState::Joining | NodeState::Dead | NodeState::Disallowed => false,
    }
}

/// Addresses in the format of Corosync.
pub(crate) fn addresses(addresses: &[IpAddr]) -> String {
    let each = addresses.iter().enumerate();
    each.map(|(ring, address)| format!("r({ring}) ip({address}) ")).collect()
}

fn member(node: &Node, version: u64, joins: u32) -> [(String, Value); 4] {
    let status = if is_there(node) { "joined" } else { "left" };
    let key = |name: &str| format!("runtime.members.{}.{name}", node.id);
    [
        (key("config_version"), Value::U64(version)),
        (key("ip"), Value::from(addresses(&node.addresses))),
        (key("join_count"), Value::U32(joins)),
        (key("status"), Value::from(status)),
    ]
}

fn votes(picture: &ClusterState) -> Vec<(String, Value)> {
    let members = || picture.nodes.iter().filter(|node| is_there(node)).map(|node| node.id.get());
    let key = |name: &str, value| (format!("runtime.votequorum.{name}"), value);
    let mut keys = vec![
        key("ev_barrier", Value::U32(picture.expected)),
        key("this_node_id", Value::U32(picture.me.get())),
        key("two_node", Value::flag(picture.two_node)),
    ];
    keys.extend(picture.waits_for_all.map(|it| key("wait_for_all_status", Value::flag(it))));
    let wins = picture.device_wins;
    keys.extend(wins.map(|wins| (name::DEVICE_WINS.to_owned(), Value::flag(wins))));
    if let (Some(lowest), Some(highest)) = (members().min(), members().max()) {
        keys.push(key("lowest_node_id", Value::U32(lowest)));
        keys.push(key("highest_node_id", Value::U32(highest)));
    }
    keys
}

fn services() -> impl Iterator<Item = (String, Value)> {
    let key = |service: &ServiceId| {
        let name = format!("runtime.services.{}.service_id", service.name());
        (name, Value::U16(service.number().into()))
    };
    ServiceId::ALL.iter().map(key)
}
