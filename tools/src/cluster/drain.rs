//! Takes a node out of service for `cluster stop`, `reboot` and `upgrade`, and waits until it is
//! back.
//!
//! Its resource manager is stopped, which moves the services first. That works with every release
//! and every source of the configuration, and if the command is interrupted, the node returns to
//! service with its next start. `cluster standby` is for longer absences.

use client::Node;
use control::forecast::{Change, EffectKind};
use control::{Facts, Phase, ServiceView, Unknown};
use text::quote;

use super::backend::Inspect;
use super::command::{Checked, Detail, Plan, Step};
use super::condition::Condition;
use super::finding::Finding;
use super::{gate, live, pacemaker};

/// Prints the state of the unit, or that the host has no units.
const MANAGER_STATE: &str =
    "test -d /run/systemd/system || { echo none; exit; }; systemctl is-active rgmanager || :";

/// The hosts on which the unit of the resource manager runs. Fails if one of them cannot be
/// reached, or has no systemd.
pub(super) fn with_manager(cluster: &dyn Inspect, hosts: &[String]) -> Checked<Vec<String>> {
    let states = live::query(cluster, hosts, MANAGER_STATE)?;
    let having = |wanted: &[&str]| -> Vec<String> {
        let found = hosts.iter().zip(&states).filter(|(_, it)| wanted.contains(&it.as_str()));
        found.map(|(host, _)| host.clone()).collect()
    };
    let without_units = having(&["none"]);
    if !without_units.is_empty() {
        let what = "it does not run systemd, whose units this command controls";
        let remedy = "stop rgmanager, fenced and clusterd there, in this order";
        return Err(Finding::problem(&without_units, what, remedy).into());
    }
    Ok(having(&["active", "reloading", "activating", "deactivating"]))
}

/// Plans that the services leave a node. Also returns whether it runs a resource manager.
pub(super) fn vacate(
    cluster: &dyn Inspect,
    facts: &Facts,
    node: &Node,
    force: bool,
) -> Checked<(Plan, bool)> {
    let effects = gate::check(cluster, facts, &[Change::Leave(node.id)], force)?;
    let host = std::slice::from_ref(&node.name);
    let manages = !with_manager(cluster, host)?.is_empty();
    let mut steps = Vec::new();
    if manages {
        steps.push(Step::run(host, "systemctl stop --no-block rgmanager"));
        if !force || facts.services.is_ok() {
            let moving = if force { Vec::new() } else { gate::expected(&effects) };
            let moved = Condition::Moved { node: node.name.clone(), moving, leaves: true };
            steps.push(Step::Wait(moved));
        }
        // Returns when the unit has stopped. Without an `rgmanager` on this host, only this waits.
        steps.push(Step::run(host, "systemctl stop rgmanager"));
        // The `rgmanager` of this host ends before the services have started elsewhere.
        let target = effects.iter().find_map(|it| {
            let EffectKind::Moves(to) = &it.kind else { return None };
            (node.name == facts.here() && !force).then(|| to.clone())
        });
        steps.extend(target.map(|to| Step::WaitOn(to, gate::expected(&effects))));
    }
    let has_left = |view: &ServiceView| {
        let state = view.services.nodes().get(&node.id);
        !manages || state.is_some_and(|it| it.leaving)
    };
    if facts.services.as_ref().is_ok_and(has_left) && node.name != facts.here() && !force {
        steps.extend(gate::await_earlier_run(facts));
    }
    let findings = Vec::from_iter(pacemaker::stop(facts, host));
    Ok((Plan { steps, findings, effects, detail: Detail::Waits, ..Plan::default() }, manages))
}

/// Waits until a node is a member of the quorate cluster, and its resource manager runs if it
/// `manages` services. Its instances can then take over from a primary.
pub(super) fn await_return(facts: &Facts, node: &str, manages: bool) -> Vec<Step> {
    let mut steps = vec![Step::Wait(Condition::Member(node.to_owned()))];
    // Without an `rgmanager` on this host, there is no information about the others.
    if manages && facts.services != Err(Unknown::NotRunning) {
        steps.push(Step::Wait(Condition::Managed(vec![node.to_owned()])));
        steps.extend(live::has_primary(facts).then_some(Step::Wait(Condition::SecondariesReady)));
        let databases = facts.services.iter().flat_map(redundant_databases);
        steps.extend(databases.map(|it| Step::Wait(Condition::HasSuccessor(it.clone()))));
    }
    steps
}

/// The running databases that can fail over.
fn redundant_databases(view: &ServiceView) -> impl Iterator<Item = &String> {
    let has_successor =
        |name: &&String| view.services.database(name).is_some_and(|it| it.successor().is_some());
    // No standby starts in the maintenance mode.
    let is_kept = !view.services.policies().maintenance;
    let all = view.services.services().iter();
    let running = all.filter(move |(_, it)| is_kept && it.phase == Phase::Started);
    running.map(|(name, _)| name).filter(has_successor)
}

/// `cluster reboot`: moves the services of a node, reboots it, and waits until it is back.
pub(super) fn reboot(
    cluster: &dyn Inspect,
    facts: &Facts,
    name: &str,
    force: bool,
) -> Checked<Plan> {
    let node = live::node(facts, Some(name))?;
    let name = &node.name;
    if name == facts.here() {
        let what = "this command would end with this host, before the node is back";
        let remedy = "run it on another node, or use systemctl reboot, which moves services too";
        return Err(Finding::problem([name], what, remedy).into());
    }
    let (mut plan, manages) = vacate(cluster, facts, node, force)?;
    plan.steps.extend([Step::Reboot(name.clone()), Step::Wait(Condition::Gone(name.clone()))]);
    plan.steps.extend(await_return(facts, name, manages));
    let recovery =
        format!("see the console of {0}; then, on {0}: systemctl start cman.target", quote(name));
    Ok(Plan { result: format!("{name} has rebooted, and is a member again"), recovery, ..plan })
}
