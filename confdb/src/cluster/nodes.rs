//! The nodes of the cluster (`clusternodes`): names, ids, votes and redundant addresses.
//!
//! Names and ids are unique. Otherwise two nodes would see different peers under the same id.
//! Fencing is not parsed here; the fence agents read it from the element [`ClusterNode::object`].

use core::net::IpAddr;
use core::num::NonZeroU32;
use std::collections::BTreeMap;

use super::reader::Reader;
use super::ring::{Transport, multicast_address, port};
use crate::error::{Fault, quoted};
use crate::tree::Handle;

/// Maximum number of `altname`s of a node.
pub const MAX_ALTNAMES: usize = 7;

/// Maximum number of nodes, which is the size of the largest ring.
pub const MAX_NODES: usize = 128;
/// Maximum length of a node name in bytes.
pub const MAX_NODE_NAME_LEN: usize = 254;
/// Maximum number of votes of a node.
pub const MAX_VOTES: u32 = 255;
/// Maximum number of votes of a node in a `corosync.conf`. The sum of all nodes has 31 bits.
pub(crate) const MAX_COROSYNC_VOTES: u32 = (1 << 24) - 1;

/// A configured node.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ClusterNode {
    /// Host name or address of the node, 1 to [`MAX_NODE_NAME_LEN`] bytes, case-sensitive.
    pub name: String,
    /// Host name or address of link 0, if it differs from `name`: `ring0_addr` of a
    /// `corosync.conf`. Read it with [`ClusterNode::host`].
    pub address: Option<String>,
    /// Node id.
    pub id: NonZeroU32,
    /// Number of votes, 0 to [`MAX_VOTES`].
    pub votes: u32,
    /// Weight in the election of a DLM master node; 0 excludes the node.
    pub weight: u32,
    /// Names in the redundant networks, link 1 first.
    pub altnames: Vec<AltName>,
    /// Handle of the `clusternode` element.
    pub object: Handle,
}

/// Name of a node in a redundant network (`altname`), with optional settings for that link.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct AltName {
    /// Host name or address in that network.
    pub name: String,
    /// UDP port of data.
    pub port: Option<u16>,
    /// Multicast address.
    pub group: Option<IpAddr>,
    /// Time to live of multicast packets.
    pub ttl: Option<u8>,
    /// How packets to all nodes are sent.
    pub transport: Option<Transport>,
    /// Handle of the `altname` element.
    pub object: Handle,
}

impl ClusterNode {
    /// Host name or address of link 0.
    #[must_use]
    pub fn host(&self) -> &str {
        self.address.as_deref().unwrap_or(&self.name)
    }
}

/// Whether the text is a valid node name: not too long, without blanks and control characters.
#[must_use]
pub fn is_node_name(name: &str) -> bool {
    let hostile = |c: char| c.is_whitespace() || c.is_control();
    (1..=MAX_NODE_NAME_LEN).contains(&name.len()) && !name.contains(hostile)
}

pub(super) fn read(reader: &mut Reader<'_>, cluster: Handle) -> Vec<ClusterNode> {
    let Some(section) = reader.section(cluster, "clusternodes") else {
        let fault = Fault::new("there is no element clusternodes, so there are no nodes");
        reader.error(Some(cluster), None, fault.expected("clusternodes"));
        return Vec::new();
    };
    let objects: Vec<Handle> = reader.tree().children_named(section, "clusternode").collect();
    if objects.is_empty() {
        let fault = Fault::new("there is no element clusternode, so there are no nodes");
        reader.error(Some(section), None, fault.expected("clusternode"));
    }
    if let Some(excess) = objects.get(MAX_NODES) {
        let what = format!("there are {} nodes, at most {MAX_NODES} are allowed", objects.len());
        reader.error(Some(*excess), None, Fault::new(what));
    }
    // Invalid nodes still count, so that they do not cause misleading errors about missing nodes.
    let nodes: Vec<Option<ClusterNode>> =
        objects.iter().map(|object| node(reader, *object)).collect();
    let nodes: Vec<ClusterNode> = nodes.into_iter().flatten().collect();
    duplicates(reader, &nodes);
    if !nodes.is_empty() && nodes.len() == objects.len() && nodes.iter().all(|n| n.votes == 0) {
        let fault = Fault::new("no node has a vote: the cluster can never be quorate");
        reader.error(Some(section), None, fault);
    }
    nodes
}

fn node(reader: &mut Reader<'_>, object: Handle) -> Option<ClusterNode> {
    let name = node_name(reader, object);
    let id = node_id(reader, object, name.as_deref());
    let is_corosync = reader.tree().original().is_some();
    let max = if is_corosync { MAX_COROSYNC_VOTES } else { MAX_VOTES };
    let votes = reader.number(Some(object), "votes", 0..=max);
    if votes == Some(0) {
        let fault = Fault::new("\"0\": the node has no vote").expected("a number from 1 to 255");
        reader.violation(object, Some("votes"), fault);
    }
    let weight = reader.number(Some(object), "weight", 0..=i32::MAX.unsigned_abs());
    let altnames = altnames(reader, object);
    let name = name?;
    // Only a corosync.conf has this attribute.
    let address = reader.text(Some(object), "address").filter(|_| is_corosync);
    Some(ClusterNode {
        address,
        name,
        id: id?,
        votes: votes.unwrap_or(1),
        weight: weight.unwrap_or(1),
        altnames,
        object,
    })
}

fn node_name(reader: &mut Reader<'_>, object: Handle) -> Option<String> {
    let expected = format!("1 to {MAX_NODE_NAME_LEN} bytes without blanks");
    let Some(name) = reader.text(Some(object), "name") else {
        let fault = Fault::new("there is no name").expected(expected);
        reader.error(Some(object), Some("name"), fault);
        return None;
    };
    if !is_node_name(&name) {
        let what = format!("{} with {} bytes is not a node name", quoted(&name), name.len());
        reader.error(Some(object), Some("name"), Fault::new(what).expected(expected));
        return None;
    }
    Some(name)
}

fn node_id(reader: &mut Reader<'_>, object: Handle, name: Option<&str>) -> Option<NonZeroU32> {
    if reader.text(Some(object), "nodeid").is_none() {
        let name = name.unwrap_or("a node without name");
        let what = format!("No node ID for {name}, run 'ccs_tool addnodeids' to fix");
        let fault = Fault::new(what).expected(format!("a number from 1 to {}", u32::MAX));
        reader.error(Some(object), Some("nodeid"), fault);
        return None;
    }
    reader.number(Some(object), "nodeid", 1..=u32::MAX).and_then(NonZeroU32::new)
}

fn altnames(reader: &mut Reader<'_>, object: Handle) -> Vec<AltName> {
    let objects: Vec<Handle> = reader.tree().children_named(object, "altname").collect();
    if let Some(excess) = objects.get(MAX_ALTNAMES) {
        let what =
            format!("Configuration of more than {} rings is not supported", MAX_ALTNAMES + 1);
        reader.error(Some(*excess), None, Fault::new(what));
    }
    let words = [
        ("udp", Transport::Multicast { group: None, ttl: 1 }),
        ("udpb", Transport::Broadcast),
        ("udpu", Transport::Unicast),
    ];
    let mut altnames = Vec::new();
    for altname in objects {
        let section = Some(altname);
        let name = node_name(reader, altname);
        let port = port(reader, section);
        let group = multicast_address(reader, section, "mcast");
        let ttl = reader.number(section, "ttl", 0..=255).and_then(|ttl| u8::try_from(ttl).ok());
        let transport = reader.choice(section, "transport", &words);
        let object = altname;
        altnames.extend(name.map(|name| AltName { name, port, group, ttl, transport, object }));
    }
    altnames
}

fn duplicates(reader: &mut Reader<'_>, nodes: &[ClusterNode]) {
    let mut ids: BTreeMap<NonZeroU32, &ClusterNode> = BTreeMap::new();
    let mut names: BTreeMap<&str, &ClusterNode> = BTreeMap::new();
    for node in nodes {
        if let Some(other) = ids.get(&node.id) {
            let what = format!("\"{}\" is already the id of node {}", node.id, other.name);
            let fault = Fault::new(what).expected("a unique id");
            reader.error(Some(node.object), Some("nodeid"), fault);
        } else {
            ids.insert(node.id, node);
        }
        if let Some(other) = names.get(node.name.as_str()) {
            let what = format!("{} is already the name of node {}", quoted(&node.name), other.id);
            let fault = Fault::new(what).expected("a unique name");
            reader.error(Some(node.object), Some("name"), fault);
        } else {
            names.insert(&node.name, node);
        }
    }
}

#[cfg(test)]
mod tests;
