//! Warns if two links of this node share a subnet or an interface, and would fail together. The
//! daemon logs the same warning when it runs.

use std::net::IpAddr;

use client::names::zoned;
use confdb::cluster::local::LocalNode;
use confdb::link_overlap::{LinkAddress, Overlap, overlaps};
use confdb::{Cluster, Handle, Problem, Severity, Tree};

use super::HostFacts;

pub(super) fn problems(
    tree: &Tree,
    cluster: &Cluster,
    node: &LocalNode,
    facts: &HostFacts,
) -> Vec<Problem> {
    let Some(found) = cluster.nodes.iter().find(|known| known.id == node.id) else {
        return Vec::new();
    };
    let at = |address: IpAddr, name: &str| {
        let zone = zoned(name).map(|(_, interface)| interface);
        facts.networks.iter().find(|it| {
            it.address == address && zone.is_none_or(|interface| interface == it.interface)
        })
    };
    let alternate = |name: &str| {
        let literal = name.parse().ok().or_else(|| zoned(name).map(|(address, _)| address));
        let resolved = facts.resolved.get(name).into_iter().flatten().copied();
        literal.into_iter().chain(resolved).find_map(|address| at(address, name))
    };
    let first = at(node.address, &node.name);
    let others = found.altnames.iter().map(|other| alternate(&other.name));
    let links: Vec<Option<&LinkAddress>> = std::iter::once(first).chain(others).collect();
    let problem = |overlap: Overlap| {
        let (Overlap::Interface([_, second], _) | Overlap::Subnet([_, second], ..)) = overlap;
        let object: Handle = second
            .checked_sub(1)
            .and_then(|at| found.altnames.get(at))
            .map_or(found.object, |it| it.object);
        let place = tree.position(object);
        Problem {
            severity: Severity::Warning,
            source: tree.source_of(object, None).to_owned(),
            line: place.map(|place| place.line),
            column: place.map(|place| place.column),
            path: tree.path(object).to_string(),
            what: overlap.to_string(),
            expected: None,
            misspelled: false,
            hazard: None,
        }
    };
    overlaps(&links).into_iter().map(problem).collect()
}
