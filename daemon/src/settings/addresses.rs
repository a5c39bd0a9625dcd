//! Addresses of the configured nodes, as far as their names resolve.

use core::net::IpAddr;
use std::collections::{BTreeMap, BTreeSet};

use confdb::cluster::local::LocalNode;
use confdb::cluster::nodes::ClusterNode;
use confdb::load::corosync::Details;
use confdb::{Cluster, Handle, Tree};
use totem::NodeId;

use super::{Further, node_id};
use crate::stack::command::NodeEntry;

/// Host name or address of each node in the first network.
pub(super) fn hosts(cluster: &Cluster) -> BTreeMap<NodeId, String> {
    cluster.nodes.iter().map(|node| (node_id(node.id), node.host().to_owned())).collect()
}

/// Splits the name of an embedded node, `HOST:PORT` or `[HOST]:PORT`. Returns `None` for any other
/// name, such as an IPv6 address.
#[must_use]
pub fn split_port(name: &str) -> Option<(&str, u16)> {
    let (host, port) = name.rsplit_once(':')?;
    let bracketed = host.strip_prefix('[').and_then(|rest| rest.strip_suffix(']'));
    let host = bracketed.or_else(|| (!host.contains(':')).then_some(host))?;
    let is_host = !host.is_empty() && !host.contains(['[', ']']);
    Some((host, port.parse().ok().filter(|port| is_host && *port >= 2)?))
}

/// The configured nodes, with their data ports unless they use that of the cluster.
pub(crate) type NodePorts = BTreeMap<NodeId, Option<u16>>;

/// The ports that an embedded node has split off the names. For a daemon, a host differs from the
/// name only in a `corosync.conf`, which has `details` and no such ports.
pub(crate) fn node_ports(cluster: &Cluster, details: Option<&Details>) -> NodePorts {
    let port = |node: &ClusterNode| {
        let (host, port) = split_port(&node.name).filter(|_| details.is_none())?;
        (node.host() == host).then_some(port)
    };
    cluster.nodes.iter().map(|node| (node_id(node.id), port(node))).collect()
}

/// Removes duplicate addresses. A name server may still return the old address of a node after
/// another node got it. The node is then looked up again, and found at the source address of its
/// packets. Duplicates in the configuration itself stay, and are refused.
pub(super) fn distinct(
    nodes: &mut [NodeEntry],
    hosts: &BTreeMap<NodeId, String>,
    ports: &NodePorts,
    me: &LocalNode,
) -> Vec<String> {
    let port_of = |id| ports.get(&id).copied().flatten();
    let mut taken = BTreeMap::from([((me.address, port_of(node_id(me.id))), me.name.clone())]);
    let mut notes = Vec::new();
    for node in nodes.iter_mut().filter(|node| node.name != me.name) {
        let Some(&address) = node.addresses.first() else { continue };
        let host = hosts.get(&node.id).unwrap_or(&node.name);
        let port = port_of(node.id);
        if let Some(other) = taken.get(&(address, port))
            && host.parse::<IpAddr>().is_err()
        {
            notes.push(format!(
                "{host} is {address} here, which is the address of {other}: it is looked up again; \
                 correct /etc/hosts or the name server"
            ));
            node.addresses.clear();
        } else {
            taken.insert((address, port), node.name.clone());
        }
    }
    notes
}

/// Removes the addresses from `new` answers that other nodes hold by their `known` names. Otherwise
/// [`distinct`] would choose by the order of the nodes, and an outdated name could undo a takeover.
pub(crate) fn prefer_known(
    new: &mut BTreeMap<String, Vec<IpAddr>>,
    cluster: &Cluster,
    known: &BTreeMap<String, Vec<IpAddr>>,
) {
    let ports = node_ports(cluster, None);
    let port_of = |node: &ClusterNode| ports.get(&node_id(node.id)).copied().flatten();
    let mut held = BTreeSet::new();
    for node in &cluster.nodes {
        held.extend(known.get(node.host()).into_iter().flatten().map(|it| (*it, port_of(node))));
    }
    for node in cluster.nodes.iter().filter(|node| node.host().parse::<IpAddr>().is_err()) {
        if let Some(addresses) = new.get_mut(node.host()) {
            addresses.retain(|it| !held.contains(&(*it, port_of(node))));
        }
    }
    new.retain(|_, addresses| !addresses.is_empty());
}

/// All addresses in a configuration, with or without the length of a prefix.
pub(super) fn assigned(tree: &Tree) -> BTreeSet<IpAddr> {
    let mut found = BTreeSet::new();
    let mut waiting = vec![Handle::ROOT];
    while let Some(object) = waiting.pop() {
        waiting.extend(tree.children(object));
        let texts = tree.keys(object).iter().filter_map(|key| key.value.as_text());
        found
            .extend(texts.filter_map(|text| text.split('/').next()?.trim().parse::<IpAddr>().ok()));
    }
    found
}

/// One address for each network that this node uses; empty for a name that does not resolve. A
/// loopback address never reaches a node on another host.
pub(super) fn all(
    node: &ClusterNode,
    me: &LocalNode,
    resolved: &BTreeMap<String, Vec<IpAddr>>,
    further: &[Further],
) -> Vec<IpAddr> {
    let fits = |address: &IpAddr| {
        address.is_ipv4() == me.address.is_ipv4()
            && (me.address.is_loopback() || !address.is_loopback())
    };
    let look_up = |name: &str| match name.parse() {
        Ok(address) => Some(address),
        Err(_) => resolved.get(name)?.iter().copied().find(fits),
    };
    let first = if node.id == me.id { Some(me.address) } else { look_up(node.host()) };
    let Some(first) = first else { return Vec::new() };
    // Networks are identified by their index, so the list ends at the first missing one.
    let others = further.iter().map_while(|link| link.addresses.get(&node_id(node.id)).copied());
    core::iter::once(first).chain(others).collect()
}
