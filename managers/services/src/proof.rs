//! Converts the evidence of the fence domain for the service manager. Both managers share the
//! definition of a valid proof, [`fence::domain::Evidence`].

use std::collections::BTreeSet;

use fence::domain::{Domain, Evidence};

use crate::machine::Services;
use crate::node_agent::Proof;

/// Returns the nodes that are proven to have stopped, or to run no services. `settled` is whether
/// the membership has not changed for a while. Only then a member without a service manager counts
/// as idle, because its manager would have started by now.
#[must_use]
pub fn proofs(domain: &Domain, services: &Services, settled: bool) -> Vec<Proof> {
    let one = |&node: &u32| {
        let boot = services.nodes().get(&node).map_or("", |it| it.boot.as_str());
        let how = match domain.evidence(node, boot, settled)? {
            Evidence::Fenced(by) => domain.nodes().get(&by).map_or_else(
                || "it was fenced".to_owned(),
                |by| format!("it was fenced by {}", by.name),
            ),
            Evidence::Acknowledged => "an operator confirmed that it is off".to_owned(),
            Evidence::Rebooted => "it has booted since".to_owned(),
            Evidence::Idle => "it runs no services".to_owned(),
            Evidence::Away => "it is not in the cluster".to_owned(),
        };
        Some(Proof { node, boot: boot.to_owned(), how })
    };
    domain.nodes().keys().filter_map(one).collect()
}

/// Failed nodes that the fence domain already fences.
#[must_use]
pub fn lost(domain: &Domain) -> BTreeSet<u32> {
    let lost = domain.nodes().iter().filter(|(_, node)| !node.member && node.victim.is_some());
    lost.map(|(id, _)| *id).collect()
}

/// Nodes that the fence domain must guard, each with the last known boot id of its service manager.
/// They run services, or may still run them, although their `fenced` has not joined the domain.
#[must_use]
pub fn unguarded(domain: &Domain, services: &Services) -> Vec<(u32, String)> {
    let boot = |id: u32| services.nodes().get(&id).map_or("", |node| node.boot.as_str());
    let unguarded = |id: &u32| {
        let known = domain.nodes().get(id);
        known.is_some_and(|node| {
            // Wait until the domain has recorded its return: an earlier fencing does not cover the
            // present boot.
            let outside = node.member && (!node.joined || node.outside) && services.runs_on(*id);
            let lost = !node.member && services.awaits(*id);
            (outside || lost) && !domain.answers_for(*id, boot(*id))
        })
    };
    let nodes = domain.nodes().keys().copied().filter(unguarded);
    let dropped = services.dropped().filter(|id| !domain.nodes().contains_key(id));
    nodes.chain(dropped).map(|id| (id, boot(id).to_owned())).collect()
}

#[cfg(test)]
mod tests;
