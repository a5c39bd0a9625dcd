//! Checks of clusters that run Corosync, or that have moved from it to `clusterd`.

use super::{group_by, names_of, usual_and_others};
use crate::cluster::engine::{Engine, connects_hosts};
use crate::cluster::finding::Finding;
use crate::cluster::host_report::Host;

/// Nodes with different engines, which cannot communicate.
pub(in crate::cluster) fn engines(hosts: &[Host]) -> Vec<Finding> {
    let running = group_by(hosts, |host| host.report.engine.as_ref()?.running.clone());
    let Some((usual, others)) = usual_and_others(hosts, &running) else { return Vec::new() };
    let finding = |(engine, nodes): (&String, &Vec<String>)| {
        let what = format!("it runs {engine} and the others {usual}, which cannot communicate");
        Finding::problem(nodes, what, format!("on it: cluster engine {usual}"))
    };
    others.into_iter().map(finding).collect()
}

/// Nodes whose engine runs without Pacemaker, while other nodes run Pacemaker.
pub(in crate::cluster) fn stopped_pacemaker(hosts: &[Host]) -> Option<Finding> {
    let runs_pacemaker = |host: &Host| {
        let engine = host.report.engine.as_ref()?;
        engine.running.is_some().then_some(engine.pacemaker)
    };
    let stopped = names_of(hosts, |host| runs_pacemaker(host) == Some(false));
    let is_used = hosts.iter().any(|host| runs_pacemaker(host) == Some(true));
    let what = "Pacemaker does not run there, so no service can move there";
    (is_used && !stopped.is_empty())
        .then(|| Finding::warning(&stopped, what, "on each: systemctl start pacemaker"))
}

/// Links of Corosync that are down.
pub(in crate::cluster) fn broken_links(host: &Host) -> Vec<Finding> {
    let links = host.report.engine.iter().flat_map(|engine| &engine.broken_links);
    let finding = |link: &String| {
        let what = format!("a link of Corosync is down: {link}");
        Finding::warning([&host.name], what, "check the network: corosync-cfgtool -n")
    };
    links.map(finding).collect()
}

/// Hosts that must not be part of a new cluster, because they run one with a `corosync.conf`. The
/// one-node cluster that Debian starts after the installation does not count, also with a
/// Pacemaker that has no resources.
pub(in crate::cluster) fn occupied(hosts: &[Host]) -> Vec<Finding> {
    let finding = |host: &Host| {
        let engine = host.report.engine.as_ref()?;
        let is_corosync = engine.running.as_deref()? == Engine::Corosync.name();
        let is_used = engine.pacemaker && !engine.has_empty_cib
            || connects_hosts(engine.conf.as_deref().unwrap_or_default());
        if !is_used || !is_corosync && engine.has_cluster_conf {
            return None;
        }
        let programs = if engine.pacemaker { "Pacemaker" } else { "a cluster" };
        let (what, remedy) = if is_corosync {
            let remedy = "to move that cluster to clusterd while its services keep running: \
                          cluster adopt";
            (format!("it runs {programs} on Corosync"), remedy)
        } else {
            let remedy =
                "the cluster uses clusterd already: change its nodes with pcs, crm or pvecm";
            (format!("it runs {programs} with a corosync.conf"), remedy)
        };
        Some(Finding::problem([&host.name], what, remedy))
    };
    hosts.iter().filter_map(finding).collect()
}

#[cfg(test)]
mod tests;
