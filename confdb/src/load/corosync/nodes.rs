//! Converts `nodelist`: names, ids, votes and addresses of the nodes.
//!
//! The address of link 0 (`ring0_addr`) is independent of the name of the node. It is stored in the
//! attribute `address`, which exists only in the converted tree.

use core::net::Ipv4Addr;
use std::collections::BTreeMap;

use super::keys::{ADDRESSES, NODE};
use super::ring::{PORT, link_number};
use super::translation::{Translation, Written, is_true};
use crate::cluster::nodes::{MAX_COROSYNC_VOTES, is_node_name};
use crate::error::quoted;
use crate::tree::{Handle, Position};

/// Default of `knet_link_priority`, which also replaces 0.
const PRIORITY: u32 = 1;

/// Settings that apply to all nodes.
struct Cluster {
    /// Links that at least one node has, with their ports.
    links: Vec<(usize, Option<Written>)>,
    /// Whether `nodeid` defaults to the IPv4 address. Not with knet.
    has_derived_ids: bool,
    /// Whether derived ids are below 2^31.
    clears_high_bit: bool,
}

pub(super) fn translate(it: &mut Translation<'_>) {
    let nodelist = it.section("nodelist");
    let nodes = it.sections(nodelist, "node");
    let element = it.create(it.cluster, "clusternodes", nodelist);
    if nodes.is_empty() {
        let what = "there are no nodes: add nodelist { node { ... } } with name, nodeid and \
                    ring0_addr of each node";
        return it.error(nodelist, None, what);
    }
    let cluster = Cluster::new(it, &nodes);
    let mut taken = BTreeMap::new();
    for object in nodes {
        node(it, element, object, &cluster, &mut taken);
    }
}

impl Cluster {
    fn new(it: &mut Translation<'_>, nodes: &[Handle]) -> Self {
        let totem = it.section("totem");
        let transport = it.text(totem, "transport").map(|(transport, _)| transport);
        let is_knet = transport.is_none_or(|transport| transport == "knet");
        let mut ports: BTreeMap<usize, _> = BTreeMap::new();
        let mut priorities: BTreeMap<usize, u32> = BTreeMap::new();
        for interface in it.sections(totem, "interface") {
            let number = link_number(it, interface).and_then(|number| number.try_into().ok());
            let Some(number) = number else { continue };
            if let Some(port) = it.number(Some(interface), "mcastport", 2..=u16::MAX.into()) {
                ports.insert(number, (port.to_string(), it.position(Some(interface), "mcastport")));
            }
            if let Some(priority) = it.number(Some(interface), "knet_link_priority", 0..=255) {
                priorities.insert(number, priority.max(PRIORITY));
            }
        }
        let is_there = |key: &str| nodes.iter().any(|node| it.text(Some(*node), key).is_some());
        let there = ADDRESSES.iter().enumerate().filter(|(_, key)| is_there(key));
        let mut links = Vec::new();
        for (number, _) in there {
            let usual = || {
                let port = PORT.saturating_add(u16::try_from(number).unwrap_or_default());
                (is_knet || links.is_empty()).then(|| (port.to_string(), None))
            };
            let port = ports.remove(&number).or_else(usual);
            links.push((number, port));
        }
        if let Some((_, Some((port, position)))) = links.first() {
            it.put(it.cman, "port", port.clone(), *position);
        }
        let numbers: Vec<String> = links.iter().map(|(number, _)| number.to_string()).collect();
        it.put(it.cman, "link_numbers", numbers.join(" "), None);
        if !priorities.is_empty() {
            let of = |(link, _): &(usize, _)| priorities.get(link).unwrap_or(&PRIORITY).to_string();
            let list: Vec<String> = links.iter().map(of).collect();
            it.put(it.cman, "link_priorities", list.join(" "), None);
        }
        let clears_high_bit =
            it.text(totem, "clear_node_high_bit").is_some_and(|it| is_true(&it.0));
        Self { links, has_derived_ids: !is_knet, clears_high_bit }
    }

    /// Default of `nodeid`, which Corosync derives from the address.
    fn derived_id(&self, address: Option<&str>) -> Option<u32> {
        let address: Ipv4Addr = address.filter(|_| self.has_derived_ids)?.parse().ok()?;
        let mask = if self.clears_high_bit { i32::MAX.unsigned_abs() } else { u32::MAX };
        Some(address.to_bits() & mask)
    }
}

fn node(
    it: &mut Translation<'_>,
    element: Handle,
    written: Handle,
    cluster: &Cluster,
    taken: &mut BTreeMap<String, Option<Position>>,
) {
    let object = Some(written);
    it.check_keys(object, &[&NODE]);
    let addresses: Vec<_> = cluster
        .links
        .iter()
        .map(|(number, port)| (ADDRESSES.get(*number).copied().unwrap_or_default(), port))
        .map(|(key, port)| (key, it.text(object, key), port))
        .collect();
    if it.text(object, "ring8_addr").is_some() {
        it.excess(object, "ring8_addr", format!("at most {} links are used", ADDRESSES.len()));
    }
    for (key, address, _) in &addresses {
        if let Some((address, _)) = address.as_ref().filter(|(address, _)| !is_node_name(address)) {
            let what = format!("{} is neither a name nor an address", quoted(address));
            it.error(object, Some(key), what);
        }
    }
    let key = addresses.first().map_or("ring0_addr", |(key, ..)| key);
    let Some((address, position)) = it.text(object, key) else {
        return it.error(object, None, format!("this node has no {key}: add its address"));
    };
    if let Some(other) = taken.insert(address.clone(), position).flatten() {
        let (address, line) = (quoted(&address), other.line);
        let what = format!("{address} is the address of the node in line {line} already");
        it.error(object, Some(key), what);
    }
    let copy = it.create(element, "clusternode", object);
    let (name, named) = it.text(object, "name").unwrap_or_else(|| (address.clone(), position));
    it.put(copy, "name", name, named);
    it.put(copy, "address", address.clone(), position);
    // Corosync treats the id 0 as none.
    let has_id = it.text(object, "nodeid").is_some_and(|(id, _)| id.parse() != Ok(0_u32));
    let id = has_id.then(|| it.number(object, "nodeid", 1..=u32::MAX)).flatten();
    match id.or(cluster.derived_id(Some(&address))) {
        Some(id) => it.put(copy, "nodeid", id.to_string(), it.position(object, "nodeid")),
        None if has_id => {}
        None => it.error(object, None, "this node has no nodeid: add one that no other node has"),
    }
    if let Some(votes) = it.number(object, "quorum_votes", 0..=MAX_COROSYNC_VOTES) {
        it.put(copy, "votes", votes.to_string(), it.position(object, "quorum_votes"));
    }
    further(it, copy, written, addresses.get(1..).unwrap_or_default());
}

/// Name of an address key, its value, and the port of the link.
type Address<'c> = (&'static str, Option<Written>, &'c Option<Written>);

/// Converts the addresses of links 1 to 7. An `altname` has no link number, so a node without an
/// address for one link cannot use the later ones.
fn further(it: &mut Translation<'_>, copy: Handle, written: Handle, addresses: &[Address<'_>]) {
    let mut missing = None;
    for (key, address, port) in addresses {
        match (address, missing) {
            (Some((address, position)), None) => {
                let link = it.create(copy, "altname", Some(written));
                it.put(link, "name", address.clone(), *position);
                port.iter().for_each(|(port, at)| it.put(link, "port", port.clone(), *at));
            }
            (Some(_), Some(missing)) => {
                let what = format!("this link is not used: the node has no {missing}, add it");
                it.warning(Some(written), Some(key), what);
            }
            (None, _) => missing = missing.or(Some(*key)),
        }
    }
}
