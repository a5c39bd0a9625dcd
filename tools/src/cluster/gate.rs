//! The gate that every change passes: predicts its effect on quorum and on each service, and
//! refuses one that would stop a service by accident. `--force` accepts all objections.
//!
//! If the state of the services is unknown, that is an objection too.

pub(super) mod approval;
pub(crate) mod config;
pub(super) mod databases;
pub(super) mod failed_stops;
pub(super) mod register;

use client::{Node, NodeState};
use control::forecast::{Change, Effect, EffectKind, forecast};
use control::{Code, Facts, Operation, Phase, ServiceView, Unknown, stray_problem};
use health::{Remedy, hang_remedy};
use text::quote;

use super::backend::Inspect;
use super::command::{Checked, Step};
use super::condition::Condition;
use super::finding::{Finding, list};
use super::live::{describe, reason, underway};

pub(super) const SHOW_SERVICES: &str = "cluster service show explains the services";

const END_MAINTENANCE: &str = "cluster maintenance off, or accept that with --force";

/// Returns the effects of changes that are made one after the other.
pub(super) fn check(
    cluster: &dyn Inspect,
    facts: &Facts,
    changes: &[Change],
    force: bool,
) -> Checked<Vec<Effect>> {
    let node = |id: &u32| facts.picture.nodes.iter().find(|node| node.id == *id);
    let is_member = |node: &&Node| node.state == NodeState::Member;
    let (mut objections, mut vacated) = (Vec::new(), None);
    for change in changes {
        if let Change::Leave(id) | Change::Fence(id) = change
            && let Some(node) = node(id).filter(is_member)
            && !force
        {
            objections.extend(quorum_without(cluster, facts, node)?);
        }
        if let Change::Leave(id) | Change::Fence(id) | Change::Standby(id, true) = change {
            vacated = node(id);
        }
    }
    let mut effects = Vec::new();
    match known_services(cluster, facts, vacated) {
        Ok(Some(view)) => {
            objections.extend(hanging(view, changes));
            let predicted = forecast(view, changes);
            if !force {
                let effects = &predicted.effects;
                objections.extend(databases::invalid_files(cluster, view, changes, effects));
            }
            if let Some((service, code)) = &predicted.refusal {
                return Err(refusal(facts, &predicted.after, service, *code).into());
            }
            let is_standby = changes.iter().all(|it| matches!(it, Change::Standby(..)));
            let is_deferred = is_standby && view.services.policies().maintenance;
            let vacated = vacated.filter(|node| is_member(node) && !is_deferred);
            objections.extend(vacated.into_iter().flat_map(|node| left_behind(view, Some(node))));
            // Services that need a disabled one stop with it, as the operator has configured.
            if !changes.iter().all(|it| matches!(it, Change::Operate(_, Operation::Disable))) {
                objections.extend(predicted.stranded().map(stranded));
            }
            objections.extend(predicted.effects.iter().filter_map(|it| unready(view, changes, it)));
            effects = predicted.effects;
        }
        Ok(None) => {}
        Err(unknown) => objections.push(unknown),
    }
    if force || objections.is_empty() { Ok(effects) } else { Err(objections) }
}

/// The state of the services; `None` if it is certain that none is affected. `only` is the node
/// whose services are affected, if those of other nodes are not.
pub(super) fn known_services<'f>(
    cluster: &dyn Inspect,
    facts: &'f Facts,
    only: Option<&Node>,
) -> Result<Option<&'f ServiceView>, Finding> {
    let why = match &facts.services {
        // Without quorum, no service runs here, unless it is frozen.
        Ok(_) if !facts.picture.status.quorum.quorate => return Ok(None),
        Ok(view) if !view.services.policies().nodes.is_empty() => return Ok(Some(view)),
        _ if !facts.required.rgmanager => return Ok(None),
        Ok(_) => "has not loaded the configuration yet".to_owned(),
        Err(why) => why.to_string(),
    };
    let mut others = cluster.managers()?;
    let is_managed = others.iter().any(|name| only.is_none_or(|node| node.name == *name));
    if !is_managed && facts.services == Err(Unknown::NotRunning) {
        return Ok(None);
    }
    others.retain(|name| name != facts.here());
    let place = others.first().map_or_else(|| "again".to_owned(), |it| format!("on {it}"));
    let what = format!("the effect on the services is unknown, because rgmanager {why}");
    let remedy = format!("run this {place}, or accept that with --force");
    Err(Finding::problem([facts.here()], what, remedy))
}

/// Other nodes whose `rgmanager` hangs, unless a change fences them. The forecast assumes that they
/// do their jobs.
pub(super) fn hanging(view: &ServiceView, changes: &[Change]) -> Vec<Finding> {
    let finding = |id: &u32| {
        let node = view.services.policies().name(*id);
        let what = "the effect on the services is unknown, because rgmanager does not answer there";
        let (kill, fence) = (hang_remedy("rgmanager", &node), Remedy::Fence(node.clone()));
        let remedy = format!("{kill}; or {fence}; or accept that with --force");
        Finding::problem([node], what, remedy)
    };
    let ids = view.services.unresponsive().iter();
    ids.filter(|id| !changes.contains(&Change::Fence(**id))).map(finding).collect()
}

fn stranded(effect: &Effect) -> Finding {
    let remedy = "make another node able to run it, or accept that with --force";
    Finding::problem([&effect.node], effect.to_string(), remedy)
}

/// A move to a standby whose present test of readiness fails. Only the fencing of a node whose
/// `rgmanager` hangs does not wait for that.
fn unready(view: &ServiceView, changes: &[Change], effect: &Effect) -> Option<Finding> {
    let (Effect { service, .. }, EffectKind::Moves(to)) = (effect, &effect.kind) else {
        return None;
    };
    let services = &view.services;
    let unready = [services.failed_ready_commands(service), services.obstacles(service)].concat();
    let (_, why) = unready.iter().find(|it| services.policies().name(it.0) == *to)?;
    let is_repair =
        |it: &Change| matches!(it, Change::Fence(id) if services.unresponsive().contains(id));
    let what = format!("{service} would move to {to}, which is not ready: {why}");
    let remedy = "repair it there, or accept that with --force";
    (!changes.iter().any(is_repair)).then(|| Finding::problem([to], what, remedy))
}

/// Services that would stay on a node that leaves. Without a node, all nodes leave.
pub(super) fn left_behind(view: &ServiceView, node: Option<&Node>) -> Vec<Finding> {
    let policies = view.services.policies();
    if policies.maintenance {
        let effect = if node.is_some() { "not move" } else { "keep running" };
        let what = format!("the cluster is in maintenance mode, so its services would {effect}");
        let name = node.map_or("all nodes", |it| &it.name);
        return vec![Finding::problem([name], what, END_MAINTENANCE)];
    }
    let mut found = Vec::new();
    for (name, record) in view.services.services() {
        let owner = record.owner.filter(|owner| node.is_none_or(|node| node.id == *owner));
        let Some(owner) = owner.map(|id| policies.name(id)) else { continue };
        if record.frozen {
            let effect = if node.is_some() { "stays" } else { "would keep running" };
            found.push(frozen(owner, name, effect));
        } else if record.phase == Phase::Failed {
            let what = format!("{name} could not be stopped: {}", reason(view, name));
            found.push(Finding::problem([owner], what, show_command(name)));
        }
    }
    found
}

fn frozen(node: String, service: &str, effect: &str) -> Finding {
    let remedy = format!("{}, or accept that with --force", Remedy::Unfreeze(service.to_owned()));
    Finding::problem([node], format!("{service} is frozen, and {effect}"), remedy)
}

/// The command that explains the state of a service.
pub(super) fn show_command(service: &str) -> String {
    format!("cluster service show {}", quote(service))
}

/// Why `rgmanager` would refuse a request.
fn refusal(facts: &Facts, view: &ServiceView, service: &str, code: Code) -> Finding {
    let copy = facts.services.as_ref().ok().and_then(|now| stray_problem(now, service));
    if let Some(copy) = copy.filter(|_| matches!(code, Code::Abort | Code::Fence)) {
        let health::Problem { what, why, remedy, .. } = copy;
        return Finding::problem([facts.here()], format!("{what}: {why}"), remedy);
    }
    let nodes = view.explain(service).nodes.into_iter().filter(|(_, why)| !why.is_empty());
    let mut reasons: Vec<String> = nodes.map(|(node, why)| format!("{node}: {why}")).collect();
    if reasons.is_empty() || matches!(code, Code::Frozen | Code::Invalid) {
        reasons = vec![describe(view, service)];
    }
    let remedy = view.services.remedy(service, &view.members);
    let leader = view.services.policies().services.get(service).and_then(|it| it.with.as_ref());
    let leader = leader.filter(|it| !it.starts_with("clone:"));
    let follows =
        leader.filter(|_| code == Code::Depend).map(|it| format!("move {it}, which it follows"));
    let remedy =
        remedy.map(|it| it.to_string()).or(follows).unwrap_or_else(|| show_command(service));
    let cause = match (code, view.services.policies().maintenance) {
        (Code::Frozen, true) => "the cluster is in maintenance mode",
        (Code::Frozen, false) => "it is frozen",
        (_, _) => explain(code),
    };
    let what = format!("{service}: {cause} ({})", reasons.join("; "));
    Finding::problem([facts.here()], what, remedy)
}

/// The reply of `rgmanager` to a request.
pub(super) const fn explain(code: Code) -> &'static str {
    match code {
        Code::Success | Code::Runs => "it runs",
        Code::Fail => "it did not reach the requested state",
        Code::Abort => "it could not be stopped",
        Code::NoService => "there is no such service",
        Code::Again => "this is not possible now",
        Code::Depend => "it needs another service",
        Code::Invalid => "this is not possible in its state",
        Code::Quorum => "the cluster has no quorum",
        Code::Frozen => "it is frozen, or the cluster is in maintenance mode",
        Code::Node | Code::Domain | Code::Exclusive => "no suitable node can run it",
        Code::Fence => "it may still run on a lost node",
        Code::Stayed => "it started on no other node, and runs where it did",
        Code::Permission => "only root may change services",
    }
}

/// A problem if the other members would lose quorum without this one.
fn quorum_without(cluster: &dyn Inspect, facts: &Facts, node: &Node) -> Checked<Option<Finding>> {
    let Some((present, needed)) = cluster.lacking_votes(node.id)? else {
        return Ok(cluster.witness_refusal(node.id)?.map(|why| {
            let what = format!("without it the cluster would need the vote of the witness: {why}");
            Finding::problem([&node.name], what, "correct that first, or accept that with --force")
        }));
    };
    let missing = facts.picture.nodes.iter().filter(|node| node.state != NodeState::Member);
    let missing: Vec<&String> = missing.map(|node| &node.name).collect();
    let what =
        format!("without it the cluster would lose quorum: {present} of {needed} needed votes");
    let remedy = if missing.is_empty() {
        "stop the whole cluster with cluster stop --all, or accept that with --force".to_owned()
    } else {
        format!("start {} first, or accept that with --force", list(&missing))
    };
    Ok(Some(Finding::problem([&node.name], what, remedy)))
}

/// The services that should run after these effects.
pub(super) fn expected(effects: &[Effect]) -> Vec<String> {
    let runs = |it: &&Effect| !matches!(it.kind, EffectKind::Stops | EffectKind::Stranded(_));
    effects.iter().filter(runs).map(|it| it.service.clone()).collect()
}

/// The wait for these services, unless there are none.
pub(super) fn await_running(services: Vec<String>) -> Option<Step> {
    (!services.is_empty()).then_some(Step::Wait(Condition::Running(services)))
}

/// The waits of a command that finds its change already made. An earlier run may have ended before
/// the result, and a forecast has no effects for jobs that have begun. Empty in an idle cluster.
pub(super) fn await_earlier_run(facts: &Facts) -> Vec<Step> {
    let wait = |facts: &Facts| {
        Vec::from_iter(facts.services.as_ref().ok().and_then(|it| await_running(underway(it))))
    };
    if facts.services.is_err() || !facts.picture.status.quorum.quorate {
        Vec::new()
    } else if Condition::Applied.check(facts).is_ok() {
        wait(facts)
    } else {
        vec![Step::Wait(Condition::Applied), Step::later(move |it| Ok(wait(&it.facts()?)))]
    }
}

/// Warnings about services that no node could start. An earlier run may have moved them.
pub(super) fn failed_starts(facts: &Facts, view: &ServiceView) -> Vec<Finding> {
    let failed = view.services.services().iter().filter(|(_, it)| it.goal == control::Goal::Pause);
    failed
        .map(|(name, _)| Finding::warning([facts.here()], describe(view, name), show_command(name)))
        .collect()
}
