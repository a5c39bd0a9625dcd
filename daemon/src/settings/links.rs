//! Settings of the secondary links, which are the networks beside the first one.
//!
//! An unusable link never keeps a node from starting. The node runs with the links before it, and
//! reports the reason.

use core::net::IpAddr;
use core::num::NonZeroU32;
use std::collections::BTreeMap;

use client::names::zoned;
use confdb::Cluster;
use confdb::cluster::links::Link;
use confdb::cluster::local::LocalNode;
use confdb::cluster::nodes::ClusterNode;
use confdb::cluster::ring;
use totem::NodeId;
use totem::links::MAX_LINKS;

use super::{Network, node_id};
use crate::transport::Transport;

/// A further network.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Further {
    /// Transport and port.
    pub network: Network,
    /// Addresses of the nodes whose names resolve, including this one.
    pub addresses: BTreeMap<NodeId, IpAddr>,
    /// The interface of this node's address, if the configuration names one (`fe80::1%eth1`).
    pub zone: Option<String>,
    /// Names of the nodes in this network.
    pub names: BTreeMap<NodeId, String>,
}

/// Returns the further networks in order, up to the first that this node cannot use, and the reason
/// for the operator.
pub(super) fn further(
    cluster: &Cluster,
    me: &LocalNode,
    resolved: &BTreeMap<String, Vec<IpAddr>>,
) -> (Vec<Further>, Option<String>) {
    let mut found: Vec<Further> = Vec::new();
    let host = cluster.node(&me.name).map_or(me.name.as_str(), ClusterNode::host);
    let mut taken = vec![(me.address, zone(host), cluster.ring.port)];
    for (link, number) in cluster.links.iter().zip(1..) {
        match one(cluster, link, number, me, resolved) {
            Ok((own, further)) => {
                let port = further.network.port;
                let zone = further.zone.clone();
                let is_taken = |(address, of, other): &(IpAddr, Option<String>, u16)| {
                    (*address, of) == (own, &zone) && port.abs_diff(*other) < 2
                };
                if taken.iter().any(is_taken) {
                    let why = format!(
                        "link {number} is not used: its altname of this node is {own}, which is \
                         the address of another of its networks; give it the one in that network"
                    );
                    return (found, Some(why));
                }
                taken.push((own, zone, port));
                found.push(further);
            }
            Err(why) => return (found, Some(format!("link {number} is not used: {why}"))),
        }
    }
    (found, None)
}

/// Priorities of all possible links. Links without one have the lowest.
pub(super) fn priorities(configured: &[u8]) -> [u8; MAX_LINKS] {
    let mut all = [0; MAX_LINKS];
    all.iter_mut().zip(configured).for_each(|(priority, configured)| *priority = *configured);
    all
}

/// Interface in a configured address (`fe80::1%eth1`).
pub(crate) fn zone(name: &str) -> Option<String> {
    zoned(name).map(|(_, interface)| interface.to_owned())
}

/// Names of nodes in further networks that do not resolve.
pub(super) fn unresolved(
    cluster: &Cluster,
    me: &LocalNode,
    resolved: &BTreeMap<String, Vec<IpAddr>>,
) -> Vec<String> {
    let names = cluster.links.iter().flat_map(|link| link.names.values());
    let is_known = |name: &String| {
        let known = resolved.get(name).is_some_and(|all| all.iter().any(|it| reaches(me, it)));
        known || name.parse::<IpAddr>().is_ok()
    };
    names.filter(|name| !is_known(name)).cloned().collect()
}

/// Whether the other nodes can be reached at this address. A loopback address works only if all
/// nodes run on this host.
const fn reaches(me: &LocalNode, address: &IpAddr) -> bool {
    me.address.is_loopback() || !address.is_loopback()
}

/// Returns the address of this node in a further network, and the network.
fn one(
    cluster: &Cluster,
    link: &Link,
    number: u16,
    me: &LocalNode,
    resolved: &BTreeMap<String, Vec<IpAddr>>,
) -> Result<(IpAddr, Further), String> {
    let configured = match link.transport {
        ring::Transport::Multicast { group, .. } => group,
        ring::Transport::Broadcast | ring::Transport::Unicast => None,
    };
    let look_up = |name: &String, fits: &dyn Fn(&IpAddr) -> bool| match name.parse() {
        Ok(address) => Some(address),
        Err(_) => resolved.get(name)?.iter().copied().find(fits),
    };
    let name = link.names.get(&me.id).ok_or("this node has no altname for it in cluster.conf")?;
    let fits = |address: &IpAddr| {
        reaches(me, address) && configured.is_none_or(|group| group.is_ipv4() == address.is_ipv4())
    };
    // A running node may have another address than the one that its altname is.
    let used = resolved.get(name).and_then(|all| all.iter().copied().find(fits));
    let own = used.or_else(|| look_up(name, &fits));
    let own = own.ok_or_else(|| {
        format!(
            "{name}, the altname of this node, has no suitable address; add it to /etc/hosts: the \
             link is used as soon as the name resolves"
        )
    })?;
    let transport = match (link.transport, link.group(cluster.id, number, own)) {
        (ring::Transport::Multicast { ttl, .. }, Some(group))
            if group.is_ipv4() == own.is_ipv4() =>
        {
            Transport::Multicast { group, ttl }
        }
        (ring::Transport::Multicast { .. }, _) => {
            return Err(format!("{own} and its multicast address are not of one family"));
        }
        (ring::Transport::Broadcast, _) if own.is_ipv6() => {
            return Err(format!("broadcast needs an IPv4 address, this node has {own} there"));
        }
        (ring::Transport::Broadcast, _) => Transport::Broadcast,
        (ring::Transport::Unicast, _) => Transport::Unicast,
    };
    let fits = |address: &IpAddr| reaches(me, address) && address.is_ipv4() == own.is_ipv4();
    let of = |(id, name): (&NonZeroU32, &String)| {
        let own = (*id == me.id).then_some(own);
        Some((node_id(*id), own.or_else(|| look_up(name, &fits))?))
    };
    let addresses = link.names.iter().filter_map(of).collect();
    let names = link.names.iter().map(|(id, name)| (node_id(*id), name.clone())).collect();
    let network = Network { transport, port: link.port };
    Ok((own, Further { network, addresses, zone: zone(name), names }))
}

#[cfg(test)]
mod tests;
