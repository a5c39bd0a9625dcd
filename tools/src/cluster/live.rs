//! Finds nodes and services in the facts of the running cluster, and describes them.

use client::{Node, NodeState};
use control::{Facts, Goal, Phase, ServiceRecord, ServiceView};
use health::Remedy;
use health::services::split_instance;

use super::backend::Inspect;
use super::finding::{Finding, list};
use super::remote::hostname;
use super::source::uses_corosync_conf;
use crate::loader::Environment;

pub(super) const OTHER_UNITS: &str =
    "this cluster is configured in corosync.conf, and other units run it";

/// Refuses a command that stops units, if Pacemaker and its engine run in other ones.
pub(super) fn require_own_units(remedy: &str) -> Result<(), Finding> {
    if !uses_corosync_conf(&Environment::from_env()) {
        return Ok(());
    }
    Err(Finding::problem([hostname()], OTHER_UNITS, remedy))
}

/// Finds a node by its name, or by the first part of it. Without a name, this node.
pub(super) fn node<'f>(facts: &'f Facts, name: Option<&str>) -> Result<&'f Node, Finding> {
    let (name, nodes) = (name.unwrap_or(facts.here()), &facts.picture.nodes);
    let is = |node: &&Node| node.name.eq_ignore_ascii_case(name);
    let begins = |node: &&Node| {
        node.name.split('.').next().is_some_and(|short| short.eq_ignore_ascii_case(name))
    };
    nodes.iter().find(is).or_else(|| nodes.iter().find(begins)).ok_or_else(|| {
        let names: Vec<&String> = nodes.iter().map(|node| &node.name).collect();
        no_such_node(name, &names)
    })
}

pub(super) fn no_such_node<N: AsRef<str>>(name: &str, all: &[N]) -> Finding {
    let remedy = format!("the nodes are {}", list(all));
    Finding::problem([name], "there is no such node in this cluster", remedy)
}

/// Names of the members.
pub(super) fn members(facts: &Facts) -> Vec<String> {
    let members = facts.picture.nodes.iter().filter(|node| node.state == NodeState::Member);
    members.map(|node| node.name.clone()).collect()
}

/// The output of a shell command on each host. A host that does not reply refuses the command.
pub(super) fn query(
    cluster: &dyn Inspect,
    hosts: &[String],
    line: &str,
) -> Result<Vec<String>, Vec<Finding>> {
    let (mut outputs, mut problems) = (Vec::new(), Vec::new());
    for (host, reply) in hosts.iter().zip(cluster.query(hosts, line)) {
        match reply {
            Ok(output) => outputs.push(output.trim().to_owned()),
            Err(why) => problems.push(why.finding(host, "ssh failed")),
        }
    }
    if problems.is_empty() { Ok(outputs) } else { Err(problems) }
}

/// The reply of a manager, for a command that cannot work without it.
pub(super) fn require<'r, V>(
    facts: &Facts,
    manager: &str,
    reply: &'r Result<V, control::Unknown>,
) -> Result<&'r V, Finding> {
    let remedy = "run this on a node where it works";
    reply
        .as_ref()
        .map_err(|why| Finding::problem([facts.here()], format!("{manager} {why}"), remedy))
}

pub(super) fn services(facts: &Facts) -> Result<&ServiceView, Finding> {
    require(facts, "rgmanager", &facts.services)
}

/// The full name of a service, a clone or an instance. The type may be omitted.
pub(super) fn service_name(facts: &Facts, name: &str) -> Result<String, Finding> {
    let view = services(facts)?;
    let typed = ["service", "vm", "clone"].map(|kind| format!("{kind}:{name}"));
    let mut candidates = std::iter::once(name.to_owned()).chain(typed);
    candidates.find(|name| parts(view, name).next().is_some()).ok_or_else(|| {
        let all = view.services.services().keys().map(|name| whole(name));
        let mut all: Vec<&str> = all.map(|it| it.split_once(':').map_or(it, |it| it.1)).collect();
        all.dedup();
        Finding::no_such("service", name, &all, "none is configured").at(facts.here())
    })
}

/// The clone of an instance, or else the service itself.
pub(super) fn whole(name: &str) -> &str {
    split_instance(name).map_or(name, |(clone, _)| clone)
}

/// The service with this name, or the instances of that clone.
pub(super) fn parts<'v>(
    view: &'v ServiceView,
    name: &str,
) -> impl Iterator<Item = (&'v String, &'v ServiceRecord)> {
    view.services.services().get_key_value(name).into_iter().chain(view.services.instances(name))
}

/// Whether a service is known to run.
pub(super) fn is_running(view: &ServiceView, name: &str, record: &ServiceRecord) -> bool {
    record.phase == Phase::Started && view.condition(name).owner.is_some()
}

/// Like [`is_running`], but by the last state of a manager that waits for a flush. That proves
/// nothing, and only selects the services that a plan waits for.
pub(super) fn was_running(
    facts: &Facts,
    view: &ServiceView,
    name: &str,
    record: &ServiceRecord,
) -> bool {
    let shown = view.services.condition(name, &view.members, facts.picture.status.quorum.quorate);
    record.phase == Phase::Started && shown.owner.is_some()
}

/// Whether a service should run now.
pub(super) fn is_due(view: &ServiceView, name: &str, record: &ServiceRecord) -> bool {
    matches!(record.goal, Goal::Run | Goal::Pause)
        && !view.services.is_held(name)
        && !view.services.is_due_later(name)
}

/// The services that do not run yet, and will when the jobs of `rgmanager` are done.
pub(super) fn underway(view: &ServiceView) -> Vec<String> {
    let after = view.services.after_all_jobs();
    let starts =
        |name: &str| after.services().get(name).is_some_and(|it| it.phase == Phase::Started);
    let found =
        view.services.services().iter().filter(|(name, it)| {
            it.phase == Phase::New || it.phase != Phase::Started && starts(name)
        });
    found.map(|(name, _)| name.clone()).collect()
}

/// Whether a service runs only while `other` does, directly or through further ones.
pub(super) fn needs(view: &ServiceView, name: &str, other: &str) -> bool {
    let (mut chain, mut next) = (vec![name], 0);
    while let Some(name) = chain.get(next) {
        for needed in view.services.policies().services.get(*name).iter().flat_map(|it| it.needed())
        {
            if !chain.contains(&needed) {
                chain.push(needed);
            }
        }
        next += 1;
    }
    chain.contains(&whole(other))
}

/// The reason of the state of a service, and the event that it waits for.
pub(super) fn reason(view: &ServiceView, name: &str) -> String {
    let (why, waits) = (view.condition(name).why, view.explain(name).waits);
    let text = if waits.is_empty() { why } else { format!("{why}; waits for {waits}") };
    text.replace('\n', "; ")
}

/// A service with its state and the reason.
pub(super) fn describe(view: &ServiceView, name: &str) -> String {
    format!("{name} is {}: {}", view.condition(name).state, reason(view, name))
}

/// The same for the progress of a wait. A start or stop needs no further explanation.
pub(super) fn progress(view: &ServiceView, name: &str) -> String {
    let shown = view.condition(name);
    let Some(owner) = shown.owner else { return describe(view, name) };
    let (node, phase) =
        (view.services.policies().name(owner), view.services.services()[name].phase);
    if view.services.unresponsive().contains(&owner) {
        format!("{name} is {} on {node}, where rgmanager does not answer", shown.state)
    } else if view.services.remedy(name, &view.members).is_some()
        || view.services.gets_its_resources(name).is_some()
    {
        describe(view, name)
    } else if phase == Phase::Starting {
        format!("{name} is starting on {node}")
    } else if phase == Phase::Stopping {
        format!("{name} is stopping on {node}: {}", shown.why.replace('\n', "; "))
    } else {
        format!("{name} still runs on {node}")
    }
}

/// Where a service or a clone runs, or else its state.
pub(super) fn location(facts: &Facts, name: &str) -> String {
    let view = facts.services.as_ref().ok();
    let Some((view, (first, _))) = view.and_then(|view| Some((view, parts(view, name).next()?)))
    else {
        return format!("{name} is configured; {} starts it", Remedy::Enable(name.to_owned()));
    };
    let running = parts(view, name).filter(|(name, it)| is_running(view, name, it));
    let owners = running.filter_map(|(_, it)| it.owner);
    let owners: Vec<String> = owners.map(|id| view.services.policies().name(id)).collect();
    if !owners.is_empty() {
        let successor = view.services.database(name).and_then(|it| it.successor());
        let node = successor.map(|id| view.services.policies().name(id));
        let partner = node.map(|it| format!("; {it} has every commit")).unwrap_or_default();
        return format!("{name} runs on {}{partner}", list(&owners));
    }
    let state = view.condition(first).state;
    match view.services.remedy(first, &view.members) {
        Some(Remedy::Enable(needed)) if whole(&needed) == whole(name) => {
            format!("{name} is {state}; {} starts it", Remedy::Enable(name.to_owned()))
        }
        Some(_) | None => format!("{name} is {state}"),
    }
}

/// Whether the cluster is known to have a promotable clone or a database.
pub(super) fn has_primary(facts: &Facts) -> bool {
    let mut clones = facts.services.iter().flat_map(|it| it.services.policies().clones.values());
    clones.any(|it| it.primary.is_some())
        || facts.services.as_ref().is_ok_and(|it| it.services.has_database())
}
