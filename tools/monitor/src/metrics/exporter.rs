//! Metrics with the names and labels of `ha_cluster_exporter`. Its dashboards select the node with
//! status `dc`, so exactly one member must have it.

use health::picture::{Picture, is_there};
use std::collections::BTreeSet;

use client::{Link, Node, NodeState, PeerPath};
use health::ServiceState;
use services::machine::{Phase, Services};
use services::shell::control::ServiceView;

use super::{Values, size};
use crate::state::ClusterState;

/// Votes, quorum and rings, as for Corosync.
pub(super) fn corosync(values: &mut Values, picture: &Picture) {
    let status = &picture.status;
    let quorum = &status.quorum;
    values.flag("ha_cluster_corosync_quorate", &[], quorum.quorate);
    let votes = [
        ("expected_votes", quorum.expected),
        ("highest_expected", quorum.expected),
        ("total_votes", quorum.present),
        ("quorum", quorum.needed),
    ];
    for (kind, votes) in votes {
        values.add("ha_cluster_corosync_quorum_votes", &[kind], votes.into());
    }
    let there = |node: &&Node| is_there(node);
    for node in picture.nodes.iter().filter(there) {
        let local = if node.id == status.me.id { "true" } else { "false" };
        let labels = [&node.id.to_string(), node.name.as_str(), local];
        values.add("ha_cluster_corosync_member_votes", &labels, node.votes.into());
    }
    let is_member = |id: u32| picture.nodes.iter().filter(there).any(|node| node.id == id);
    let detour = |path: &PeerPath| is_member(path.node) && (path.copies || path.unheard);
    let is_well = |at: usize, number: u32| {
        let links = status.links.iter().filter(|link| link.number == number);
        let mut first = status.ways.iter().filter(|_| at == 0);
        let down = |link: &Link| is_member(link.way.node) && link.dead;
        status.synchronized
            && !first.any(detour)
            && !links.clone().any(|link| down(link) || detour(&link.way))
    };
    let first = status.ring_members.first().copied().unwrap_or_default();
    let ring = format!("{first}.{:x}", status.generation);
    let id = status.me.id.to_string();
    let mut errors = 0;
    // A corosync.conf may leave out link numbers.
    let numbers: BTreeSet<u32> = status.links.iter().map(|link| link.number).collect();
    let next = numbers.last().map_or(0, |last| last.saturating_add(1));
    let numbers = numbers.into_iter().chain(next..u32::MAX);
    for (at, (address, number)) in status.me.addresses.iter().zip(numbers).enumerate() {
        let well = is_well(at, number);
        errors += usize::from(!well);
        let labels = [&ring, &id, &number.to_string(), &address.to_string()];
        values.flag("ha_cluster_corosync_rings", &labels.map(String::as_str), well);
    }
    values.add("ha_cluster_corosync_ring_errors", &[], size(errors));
}

/// Node states, as for Pacemaker. The first member counts as the designated coordinator (`dc`).
pub(super) fn nodes(values: &mut Values, picture: &Picture, state: &ClusterState) {
    let first = picture.nodes.iter().find(|node| is_there(node)).map(|node| node.id);
    let wanted = |id: u32| {
        let known = state.fencing().and_then(|view| view.domain.nodes().get(&id));
        known.is_some_and(|node| node.victim.is_some())
    };
    let rests = |id: u32| {
        let services = state.services().map(|view| &view.services);
        let is_locked = |it: &Services| it.nodes().get(&id).is_some_and(|node| node.locked);
        services.is_some_and(|it| is_locked(it) || it.policies().is_standby(id))
    };
    for node in &picture.nodes {
        for (status, is_so) in [
            ("online", is_there(node)),
            ("pending", node.state == NodeState::Joining),
            ("shutdown", node.state == NodeState::Leaving),
            ("unclean", wanted(node.id)),
            ("standby", rests(node.id)),
            ("dc", first == Some(node.id)),
        ] {
            values.flag("ha_cluster_pacemaker_nodes", &[&node.name, "member", status], is_so);
        }
    }
    values.flag("ha_cluster_pacemaker_stonith_enabled", &[], state.fencing().is_some());
}

/// Services, as Pacemaker resources.
pub(super) fn resources(values: &mut Values, view: &ServiceView) {
    for (name, service) in view.services.services() {
        let shown = view.condition(name);
        let owner = shown.owner.map(|owner| view.services.policies().name(owner));
        let node = owner.as_deref().unwrap_or_default();
        let managed = if view.services.is_held(name) { "false" } else { "true" };
        let kind = name.split(':').next().unwrap_or_default();
        let failed = service.phase == Phase::Failed;
        let state = ServiceState::of(shown.state);
        let active = state == ServiceState::Started;
        for (status, is_so) in [("active", active), ("blocked", failed), ("failed", failed)] {
            let labels = [node, name, role(state), managed, status, kind, "", ""];
            values.flag("ha_cluster_pacemaker_resources", &labels, is_so);
        }
        if !node.is_empty() {
            let count = service.count.into();
            values.add("ha_cluster_pacemaker_fail_count", &[node, name], count);
        }
    }
}

fn role(state: ServiceState) -> &'static str {
    use ServiceState::{
        Checking, Disabled, Failed, Recovering, Started, Starting, Stopped, Stopping, Unknown,
    };
    match state {
        Started | Failed => "started",
        Starting => "starting",
        Stopping => "stopping",
        Checking | Stopped | Disabled | Recovering | Unknown => "stopped",
    }
}
