//! Pacemaker in a cluster with a `cluster.conf`. `cluster` controls only the services of
//! `rgmanager`, so a command that speaks for a whole node refuses, or names the rest.

use client::Node;
use confdb::Handle;
use control::Facts;
use text::quote;

use super::backend::Inspect;
use super::elements::{descendants, value};
use super::finding::Finding;

/// An objection to a standby, unless Pacemaker has no resources on the node, and starts none.
pub(super) fn standby(cluster: &dyn Inspect, facts: &Facts, node: &Node) -> Option<Finding> {
    let hosts = &facts.pacemaker;
    let host = hosts.iter().find(|it| *it == facts.here()).or(hosts.first())?;
    let reply = cluster.query(std::slice::from_ref(host), "crm_mon --output-as=xml").pop();
    let state = reply.and_then(Result::ok).and_then(|xml| is_vacated(&xml, node.id));
    let what = match state {
        Some(true) => return None,
        Some(false) => "Pacemaker runs resources there, or may start some",
        None => "Pacemaker runs in this cluster, and its state is unknown",
    };
    let command = format!("crm_standby -N {} -v on", quote(&node.name));
    let remedy = format!("first run {command} on {host}, or accept that with --force");
    Some(Finding::problem([&node.name], what, remedy))
}

/// Reads the output of `crm_mon`. `None` if it lists no nodes.
pub(super) fn is_vacated(xml: &str, id: u32) -> Option<bool> {
    let tree = confdb::load::xml::load("crm_mon", xml.as_bytes()).tree;
    let all = descendants(&tree, Handle::ROOT);
    let nodes = all.into_iter().find(|it| tree.name(*it) == "nodes")?;
    let mut own =
        tree.children(nodes).iter().filter(|it| value(&tree, **it, "id") == id.to_string());
    Some(own.all(|it| {
        value(&tree, *it, "standby") == "true" && value(&tree, *it, "resources_running") == "0"
    }))
}

/// A warning if Pacemaker runs on one of these nodes, which are about to stop.
pub(super) fn stop(facts: &Facts, nodes: &[String]) -> Option<Finding> {
    let hosts = Vec::from_iter(facts.pacemaker.iter().filter(|it| nodes.contains(it)));
    let what = "Pacemaker runs there, too: this command neither predicts nor awaits its resources";
    (!hosts.is_empty()).then(|| Finding::warning(hosts, what, "to see its state: crm_mon -1"))
}

/// A warning that the maintenance mode does not apply to Pacemaker.
pub(super) fn maintenance(facts: &Facts) -> Option<Finding> {
    let hosts = &facts.pacemaker;
    let what = "Pacemaker runs there, and has a maintenance mode of its own";
    let remedy = "to turn it on: crm_attribute -n maintenance-mode -v true";
    (!hosts.is_empty()).then(|| Finding::warning(hosts, what, remedy))
}
