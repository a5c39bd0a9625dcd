//! Redundant networks: the `altname`s of the nodes, in order. The first `altname` of each node is
//! link 1.
//!
//! Contradictory settings of a link are a warning, not an error, because the cluster can run with
//! its first network alone. The first node that sets a value determines it for all.

use core::net::IpAddr;
use core::num::NonZeroU32;
use std::collections::BTreeMap;

use super::identity;
use super::nodes::ClusterNode;
use super::reader::Reader;
use super::ring::{Ring, Transport};
use crate::error::{Fault, quoted};
use crate::tree::Handle;

/// A redundant network.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Link {
    /// How packets to all nodes are sent.
    pub transport: Transport,
    /// UDP port of data. Tokens use the port below.
    pub port: u16,
    /// Names or addresses of the nodes in this network, by node id. Some nodes may be missing.
    pub names: BTreeMap<NonZeroU32, String>,
}

impl Link {
    /// The multicast address of the link for a node with this IP address. Without a configured one,
    /// it is derived from the cluster id plus `number`, which is 1 for link 1, as for CMAN's second
    /// ring.
    #[must_use]
    pub fn group(&self, id: u16, number: u16, address: IpAddr) -> Option<IpAddr> {
        match self.transport {
            Transport::Multicast { group, .. } => {
                Some(group.unwrap_or_else(|| identity::group(id.wrapping_add(number), address)))
            }
            Transport::Broadcast | Transport::Unicast => None,
        }
    }
}

/// The settings of one link, which each node may repeat.
struct LinkSettings<'r, 't> {
    reader: &'r mut Reader<'t>,
    /// Name and `altname` element of each node that has this link.
    sections: Vec<(String, Handle)>,
}

impl LinkSettings<'_, '_> {
    /// The value of the first node that sets this key. Warns about nodes with other values.
    fn first<T: Copy + PartialEq>(
        &mut self,
        key: &str,
        read: impl Fn(&ClusterNode) -> Option<T>,
        nodes: &[&ClusterNode],
    ) -> Option<T> {
        let mut found: Option<(T, &str)> = None;
        for (node, (name, section)) in nodes.iter().zip(&self.sections) {
            match (read(node), found) {
                (Some(value), None) => found = Some((value, name)),
                (Some(value), Some((first, whose))) if value != first => {
                    let text = self.reader.text(Some(*section), key).unwrap_or_default();
                    let what = format!(
                        "{} differs from the value of {whose} for this network",
                        quoted(&text)
                    );
                    let fault = Fault::new(what)
                        .expected("the same value on all nodes; the first one is used");
                    self.reader.warning(Some(*section), Some(key), fault);
                }
                (Some(_) | None, _) => {}
            }
        }
        found.map(|(value, _)| value)
    }
}

/// Reads the redundant networks from the `altname`s of all nodes.
pub(super) fn read(
    reader: &mut Reader<'_>,
    cman: Option<Handle>,
    nodes: &[ClusterNode],
    ring: &Ring,
) -> Vec<Link> {
    let second = cman.and_then(|cman| reader.section(cman, "altmulticast"));
    let count = nodes.iter().map(|node| node.altnames.len()).max().unwrap_or(0);
    let mut links: Vec<Link> = Vec::new();
    for at in 0..count {
        let second = second.filter(|_| at == 0);
        let link = link(reader, second, at, nodes, ring);
        let alternate = nodes.iter().find_map(|node| node.altnames.get(at)).map(|it| it.object);
        links.push(with_own_address(reader, link, alternate, ring, &links));
    }
    links
}

fn link(
    reader: &mut Reader<'_>,
    second: Option<Handle>,
    at: usize,
    nodes: &[ClusterNode],
    ring: &Ring,
) -> Link {
    let there: Vec<&ClusterNode> = nodes.iter().filter(|node| node.altnames.len() > at).collect();
    let names =
        there.iter().filter_map(|node| Some((node.id, node.altnames.get(at)?.name.clone())));
    let names = names.collect();
    // `altmulticast` has no effect in a cluster with one network, so its errors are ignored.
    let word = |key: &str| reader.text(second, key);
    let (group, ttl) = (word("addr"), word("ttl"));
    let group = group.and_then(|text| text.parse().ok()).filter(IpAddr::is_multicast);
    let ttl = ttl.and_then(|text| text.parse().ok());
    let port = word("port").and_then(|text| text.parse().ok()).filter(|port: &u16| *port > 1);
    let sections = |node: &&ClusterNode| Some((node.name.clone(), node.altnames.get(at)?.object));
    let sections = there.iter().filter_map(sections).collect();
    let mut settings = LinkSettings { reader, sections };
    let of = |node: &ClusterNode| node.altnames.get(at).cloned();
    let group = settings.first("mcast", |node| of(node)?.group, &there).or(group);
    let ttl = settings.first("ttl", |node| of(node)?.ttl, &there).or(ttl).unwrap_or(1);
    let kind = settings.first("transport", |node| of(node)?.transport, &there);
    let port = settings.first("port", |node| of(node)?.port, &there).or(port);
    let multicast = Transport::Multicast { group, ttl };
    let transport = match (kind, ring.transport) {
        (Some(Transport::Multicast { .. }), _) => multicast,
        (Some(other), _) => other,
        (None, Transport::Multicast { .. }) => multicast,
        (None, _) if group.is_some() => multicast,
        (None, other) => other,
    };
    // Broadcasts of all links arrive at the same address, so each link needs its own port.
    let step = u16::try_from(2 * (at + 1)).unwrap_or(0);
    let default_port = match transport {
        Transport::Broadcast => ring.port.checked_add(step).unwrap_or(ring.port - step),
        Transport::Multicast { .. } | Transport::Unicast => ring.port,
    };
    Link { transport, port: port.unwrap_or(default_port), names }
}

/// Replaces the multicast address if another link uses it with overlapping ports: nodes would
/// receive the packets of both links. `alternate` is the first `altname` of the link.
fn with_own_address(
    reader: &mut Reader<'_>,
    mut link: Link,
    alternate: Option<Handle>,
    ring: &Ring,
    others: &[Link],
) -> Link {
    let Transport::Multicast { group: Some(group), ttl } = link.transport else { return link };
    let others = others.iter().map(|other| (other.transport, other.port));
    let taken = std::iter::once((ring.transport, ring.port)).chain(others).any(|(other, port)| {
        let same = matches!(other, Transport::Multicast { group: Some(it), .. } if it == group);
        same && port.abs_diff(link.port) < 2
    });
    if taken {
        let what =
            format!("{group} is also the multicast address of another network with these ports");
        let fault = Fault::new(what).expected("a different address, or ports that differ by 2");
        reader.warning(alternate, Some("mcast"), fault);
        link.transport = Transport::Multicast { group: None, ttl };
    }
    link
}

#[cfg(test)]
mod tests;
