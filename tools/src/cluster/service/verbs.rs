//! `cluster service move`, `enable`, `disable`, `restart`, `freeze`, `unfreeze`, `clear` and
//! `show`.
//!
//! A request that `rgmanager` would refuse is refused before any change. The closing line shows the
//! service, and all others that the request has affected.

use std::collections::BTreeMap;

use control::forecast::Change;
use control::{
    Facts, Goal, Operation, Phase, Readiness, ServiceRecord, ServiceView, action_text, checks_text,
    copy_lines, resource_lists, restarts_text,
};
use health::duration;
use jiff::Timestamp;
use serde_json::json;

use super::takeovers::Takeovers;
use crate::cluster::backend::{Inspect, Source};
use crate::cluster::command::{Checked, Plan, Status, Step};
use crate::cluster::condition::Condition;
use crate::cluster::doubt::{
    Doubts, await_probes, check_caveats, warn_of_parts_and_copies, warn_of_remaining,
};
use crate::cluster::finding::Finding;
use crate::cluster::live::{self, parts, whole};
use crate::cluster::mode::{Mode, ModeChange};
use crate::cluster::{Session, gate, source};

/// An operation on a running cluster.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(in crate::cluster) enum Verb<'a> {
    /// To this node, or to the best other one.
    Move(Option<&'a str>),
    Enable,
    Disable,
    Restart,
    Freeze,
    Unfreeze,
}

impl Verb<'_> {
    /// The request to `rgmanager`. `target` is the id of the node of a move.
    const fn operation(self, target: Option<u32>) -> Operation {
        match self {
            Self::Move(_) => Operation::Relocate { target },
            Self::Enable => Operation::Enable { target: None, only: false },
            Self::Disable => Operation::Disable,
            Self::Restart => Operation::Restart,
            Self::Freeze => Operation::Freeze,
            Self::Unfreeze => Operation::Thaw,
        }
    }
}

pub(in crate::cluster) fn plan(
    cluster: &dyn Inspect,
    facts: &Facts,
    name: &str,
    verb: Verb<'_>,
    force: bool,
) -> Checked<Plan> {
    if let Verb::Move(Some(node)) = verb
        && let (name, node) = (live::service_name(facts, name)?, live::node(facts, Some(node))?)
        && let Some(mut steps) = super::database::prefer(facts, &name, node.id)
    {
        let (service, node) = (name.clone(), node.name.clone());
        steps.push(Step::call(format!("move {name}"), move || {
            Ok(vec![Step::later(move |cluster| {
                let verb = Verb::Move(Some(&node));
                Ok(plan_request(cluster, &cluster.facts()?, &service, verb, force)?.steps)
            })])
        }));
        return Ok(with_closing(Plan { steps, ..Plan::default() }, name, verb));
    }
    plan_request(cluster, facts, name, verb, force)
}

fn plan_request(
    cluster: &dyn Inspect,
    facts: &Facts,
    name: &str,
    verb: Verb<'_>,
    force: bool,
) -> Checked<Plan> {
    let (name, view) = (live::service_name(facts, name)?, live::services(facts)?);
    if let Some((what, remedy)) = obstacle(view, &name, verb) {
        return Err(Finding::problem([facts.here()], what, remedy).into());
    }
    let target = if let Verb::Move(node) = verb { node } else { None };
    let target = target.map(|node| live::node(facts, Some(node))).transpose()?;
    let operation = verb.operation(target.map(|node| node.id));
    let is_clone = !view.services.services().contains_key(&name);
    let doubts = Doubts::new(view);
    let is_needed = |(part, it): &(&String, &ServiceRecord)| match verb {
        // The manager refuses, and names the reason.
        Verb::Move(_) | Verb::Enable if doubts.is_only_held(part, it) => true,
        Verb::Move(_) => it.phase != Phase::Started || it.owner != target.map(|node| node.id),
        Verb::Enable => it.phase != Phase::Started && !view.services.is_due_later(part),
        Verb::Disable => (it.phase, it.goal) != (Phase::Idle, Goal::Off),
        Verb::Restart => !is_clone || it.phase == Phase::Started,
        Verb::Freeze => !it.frozen,
        Verb::Unfreeze => it.frozen,
    };
    let primary = view.services.primary_of(&name).filter(|_| is_clone && verb == Verb::Restart);
    let names = in_order(view, parts(view, &name).filter(is_needed), primary);
    let changes = Vec::from_iter(names.iter().map(|it| Change::Operate(it.clone(), operation)));
    let effects = gate::check(cluster, facts, &changes, force)?;
    let mut plan = Plan { effects, ..Plan::default() };
    let policies = view.services.policies();
    let is_configured = parts(view, &name).any(|(part, _)| policies.services.contains_key(part));
    let is_mode = is_configured && matches!(verb, Verb::Enable | Verb::Disable);
    let store = || make_lasting(cluster, facts, &name, verb == Verb::Disable, &mut plan);
    let unstored = is_mode.then(store).transpose()?.flatten();
    if verb == Verb::Disable && !names.is_empty() {
        plan.steps.extend(gate::failed_stops::before_disable(view, &names, force));
    }
    let waits = is_clone && verb == Verb::Restart && live::has_primary(facts) && !force;
    let takeovers = (verb == Verb::Restart).then(|| Takeovers::new(&names, primary, &plan));
    let record = takeovers.as_ref().map(Takeovers::record);
    plan.steps.extend(requests(&names, operation, is_clone, waits, record));
    plan.steps
        .extend(target.map(|it| Step::Wait(Condition::RunsOn(name.clone(), it.name.clone()))));
    if verb == Verb::Unfreeze {
        // An earlier run may have unfrozen some parts, and ended before the result.
        let names = parts(view, &name).map(|(part, _)| part.clone()).collect();
        plan.steps.push(Step::Wait(Condition::Resumed { names, failing: Vec::new() }));
    }
    let mut expected = gate::expected(&plan.effects);
    expected.extend((verb == Verb::Enable).then(|| name.clone()));
    // An earlier run may have ended before the services that follow this one have started.
    expected.extend(live::underway(view).into_iter().filter(|it| live::needs(view, it, &name)));
    plan.steps.extend(gate::await_running(expected));
    plan.steps.extend(takeovers.map(Takeovers::check));
    if verb == Verb::Disable {
        plan.steps.push(await_probes(parts(view, &name).map(|(part, _)| part.clone()).collect()));
    }
    plan.steps.push(check_caveats(name.clone(), operation));
    plan.steps.extend(unstored.map(|problem| Step::later(move |_| Err(problem.into()))));
    let confirmation = gate::failed_stops::confirmation(view, &name);
    let plan = with_closing(plan, name, verb);
    Ok(Plan {
        recovery: confirmation.filter(|_| verb == Verb::Disable).unwrap_or(plan.recovery),
        ..plan
    })
}

/// Why the verb is impossible in any state of the service, and the remedy.
fn obstacle(view: &ServiceView, name: &str, verb: Verb<'_>) -> Option<(&'static str, String)> {
    if !view.acting {
        let remedy = "cluster status shows what is missing".to_owned();
        Some(("the cluster has no quorum here", remedy))
    } else if matches!(verb, Verb::Move(_)) && name.starts_with("clone:") {
        let what = "a clone has one instance for each node, and none of them moves";
        Some((what, gate::show_command(name)))
    } else if verb == Verb::Freeze && !view.services.has_claims() {
        let what = "an older rgmanager would forget the freeze when all managers end";
        Some((what, "upgrade all nodes first".to_owned()))
    } else {
        None
    }
}

/// Forgets the failures of a service, or of all instances of a clone.
pub(super) fn clear(facts: &Facts, name: &str) -> Checked<Plan> {
    let (name, view) = (live::service_name(facts, name)?, live::services(facts)?);
    let names = parts(view, &name).map(|(part, _)| part.clone()).collect();
    let steps =
        vec![Step::Operate(names, Operation::Clear), check_caveats(name.clone(), Operation::Clear)];
    Ok(Plan { steps, ..Plan::default() }.with_result(format!("the failures of {name} are cleared")))
}

/// The names of the parts. The instance with the `primary` is last, so that this moves only once.
fn in_order<'v>(
    view: &ServiceView,
    parts: impl Iterator<Item = (&'v String, &'v ServiceRecord)>,
    primary: Option<&String>,
) -> Vec<String> {
    let owner = primary.and_then(|it| view.services.services().get(it)?.owner);
    let mut parts = Vec::from_iter(parts);
    parts.sort_by_key(|(_, it)| owner.is_some() && it.owner == owner);
    parts.into_iter().map(|(name, _)| name.clone()).collect()
}

/// With `waits`, each request waits until the primaries could fail over. `first` runs when the
/// services have settled.
fn requests(
    names: &[String],
    operation: Operation,
    is_clone: bool,
    waits: bool,
    first: Option<Step>,
) -> Vec<Step> {
    // A move or a restart interrupts a change, but a freeze does not.
    let state = if operation == Operation::Freeze { Condition::AtRest } else { Condition::Settled };
    let settled = || Step::Wait(state(names.to_vec()));
    let request = |name: &String| {
        let wait = waits.then_some(Step::Wait(Condition::SecondariesReady));
        wait.into_iter().chain([Step::Operate(vec![name.clone()], operation)])
    };
    if names.is_empty() {
        Vec::new()
    } else if operation == Operation::Disable {
        vec![Step::Operate(names.to_vec(), operation)]
    } else if matches!(operation, Operation::Enable { .. }) {
        // The instance of an absent node is enabled now, and starts when the node returns.
        let step = if is_clone { Step::Attempt } else { Step::Operate };
        vec![step(names.to_vec(), operation)]
    } else {
        // A failed restart ends the command, so that the other instances keep running.
        std::iter::once(settled()).chain(first).chain(names.iter().flat_map(request)).collect()
    }
}

fn with_closing(mut plan: Plan, name: String, verb: Verb<'_>) -> Plan {
    if matches!(verb, Verb::Enable | Verb::Move(_)) {
        let name = name.clone();
        plan.steps.push(warn_of_remaining(move |part, _| part == name || whole(part) == name));
    }
    plan.steps.push(warn_of_parts_and_copies(vec![name.clone()]));
    let others = plan.effects.iter().map(|it| whole(&it.service).to_owned());
    plan.shown = others.filter(|it| it != whole(&name)).collect();
    plan.shown.dedup();
    plan.recovery = if plan.shown.is_empty() {
        format!("{} explains its state", gate::show_command(&name))
    } else {
        gate::SHOW_SERVICES.to_owned()
    };
    match verb {
        Verb::Disable => plan.result = format!("{name} is disabled"),
        Verb::Freeze => plan.result = format!("{name} is frozen"),
        Verb::Move(_) | Verb::Enable | Verb::Restart | Verb::Unfreeze => plan.shown.insert(0, name),
    }
    plan
}

/// Stores in `cluster.conf` whether a service is disabled, so that this survives a restart of all
/// nodes. Instances and primaries of clones have no element for that. Returns the problem of a
/// service that stops now, and that only a change in an LDAP directory keeps disabled.
fn make_lasting(
    cluster: &dyn Inspect,
    facts: &Facts,
    name: &str,
    on: bool,
    plan: &mut Plan,
) -> Result<Option<Finding>, Finding> {
    let change = ModeChange { mode: Mode::Disabled(name.to_owned()), on };
    let has_element = match cluster.configuration()? {
        Source::File(_, text) => {
            change.mode.element(&confdb::load::parse("", &text).tree).is_some()
        }
        Source::Directory => {
            match cluster.text_in_use().map(|(version, text)| change.edit(version, &text)) {
                Some(Ok(editor)) if !editor.is_changed() => return Ok(None),
                // Such a service may be meant to start only by hand.
                Some(Ok(_)) | None if !on => {
                    let what = format!("{name} stays off after a restart of all nodes");
                    plan.findings.push(Finding::warning(
                        [facts.here()],
                        what,
                        change.in_directory(),
                    ));
                    return Ok(None);
                }
                Some(Ok(_)) | None => {
                    let what =
                        format!("{name} is stopped, but starts after a restart of all nodes");
                    return Ok(Some(Finding::problem([facts.here()], what, change.in_directory())));
                }
                Some(Err(_)) => false,
            }
        }
        Source::Corosync => false,
    };
    if has_element {
        plan.steps.extend(change.plan(cluster, facts.here())?);
    } else if on {
        let what = format!("{name} starts again after a restart of all nodes");
        let remedy = "to prevent that, disable its whole clone, or set autostart to 0";
        plan.findings.push(Finding::warning([facts.here()], what, remedy));
    }
    Ok(None)
}

impl Session<'_, '_, '_> {
    /// Explains one service or clone, or all.
    pub(super) fn show_services(&mut self, name: Option<&str>) -> Status {
        let (_, facts) = self.connect()?;
        let view = live::services(&facts)?;
        let name = name.map(|name| live::service_name(&facts, name)).transpose()?;
        let now = Timestamp::now().as_second();
        let assessment = facts.assess(now);
        let mut services = assessment.services.unwrap_or_default();
        if let Some(name) = &name {
            // A primary is shown with the instances of its clone.
            let short = name.strip_prefix("service:").filter(|_| view.services.is_primary(name));
            let clone = short.map_or_else(|| name.clone(), |it| format!("clone:{it}"));
            services.retain(|it| it.name == *name || whole(&it.name) == clone);
            services.sort_by_key(|it| it.name != *name);
        }
        // Only root may read the configuration.
        let resources = source::running().map(|it| resource_lists(&it.text)).unwrap_or_default();
        let (mut objects, mut lines) = (Vec::new(), Vec::new());
        for service in &services {
            let (nodes, mut object) = (view.explain(&service.name).nodes, json!(service));
            let failed_starts = failed_starts(view, &service.name);
            object["failed_starts"] = json!(failed_starts);
            object["nodes"] =
                nodes.iter().map(|(node, why)| json!({ "name": node, "refuses": why })).collect();
            let (checks, restarts) =
                (checks_text(view, &service.name), restarts_text(view, &service.name, now));
            object["checks"] = json!(checks);
            let provider = view.services.routing(&service.name).map(|it| it.to_string());
            object["provider"] = json!(provider);
            let lease = view.services.describe_lease(&service.name);
            object["lease"] = json!(view.services.lease(&service.name));
            object["recent_restarts"] = json!(view.services.recent_restarts(&service.name, now));
            let resources = resources.get(whole(&service.name));
            object["resources"] = json!(resources);
            let (readiness, action) =
                (view.readiness(&service.name), action_text(view, &service.name, now));
            object["standbys"] =
                readiness.iter().map(|(node, it)| standby_object(node, it)).collect();
            object["action"] = json!(action);
            object["copies"] = copy_objects(view, &service.name);
            objects.push(object);
            let standbys = readiness.iter().map(|(node, it)| format!("{node}: {it}"));
            let standbys = Some(Vec::from_iter(standbys).join("; "));
            lines.extend(describe(
                service,
                &duration(now - service.since(&assessment.times)),
                &nodes,
                &failed_starts,
                [
                    resources.map(|it| it.join(", ")),
                    lease,
                    checks,
                    provider,
                    restarts,
                    action,
                    standbys,
                ]
                .map(Option::unwrap_or_default),
            ));
            lines.extend(copy_lines(view, &service.name).iter().map(|it| row("copy on", it)));
        }
        lines.extend(services.is_empty().then(|| "no service is configured".to_owned()));
        self.show(&json!({ "services": objects }), lines)
    }
}

/// The copies of the database of a service, by the name of the node.
fn copy_objects(view: &ServiceView, name: &str) -> serde_json::Value {
    let copies = view.services.database(name).into_iter().flat_map(|it| &it.copies);
    copies.map(|(id, it)| (view.services.policies().name(*id), json!(it))).collect()
}

/// `ready` is null without a result.
fn standby_object(node: &str, readiness: &Readiness) -> serde_json::Value {
    let (ready, why) = match readiness {
        Readiness::Ready => (Some(true), ""),
        Readiness::Unknown => (None, ""),
        Readiness::NotReady(why) => (Some(false), why.as_str()),
    };
    json!({ "name": node, "ready": ready, "reason": why })
}

/// The nodes on which the last start of a service has failed, with the reasons.
fn failed_starts(view: &ServiceView, name: &str) -> FailedStarts {
    let failed = view.services.failed_starts(name);
    failed.map(|(id, why)| (view.services.policies().name(id), why.to_owned())).collect()
}

type FailedStarts = BTreeMap<String, String>;

fn describe(
    service: &health::Service,
    lasts: &str,
    nodes: &[(String, String)],
    failed_starts: &FailedStarts,
    [resources, lease, checks, provider, restarts, action, standbys]: [String; 7],
) -> Vec<String> {
    let place = service.owner.as_ref().map(|node| format!(" on {node}")).unwrap_or_default();
    let frozen = if service.frozen { ", frozen" } else { "" };
    let head = format!("{}: {}{place}{frozen}, for {lasts}", service.name, service.state);
    let allowed = nodes.iter().filter(|(_, why)| why.is_empty()).map(|(node, _)| node.as_str());
    let (failed, able): (Vec<_>, Vec<_>) = allowed.partition(|it| failed_starts.contains_key(*it));
    let reason = if service.is_running() { String::new() } else { service.reason.clone() };
    let mut rows = vec![
        ("reason", reason),
        ("resources", resources),
        ("lease", lease),
        ("last check", service.unanswered.clone()),
        ("checks", checks),
        ("provider", provider),
        ("restarts", restarts),
        ("waits for", service.waits_for.clone()),
        ("action", action),
        ("may run on", able.join(", ")),
        ("standby", standbys),
    ];
    rows.extend(failed.iter().map(|it| ("failed on", format!("{it}: {}", failed_starts[*it]))));
    let unable = nodes.iter().filter(|(_, why)| !why.is_empty());
    rows.extend(unable.map(|(node, why)| ("not on", format!("{node}: {why}"))));
    rows.push(("to do", service.next.clone()));
    rows.retain(|(_, text)| !text.is_empty());
    std::iter::once(head).chain(rows.iter().map(|(title, text)| row(title, text))).collect()
}

fn row(title: &str, text: &str) -> String {
    format!("  {title:<11} {}", text.replace('\n', "; "))
}
