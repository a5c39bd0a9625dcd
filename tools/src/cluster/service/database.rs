//! The parts of `cluster service add`, `move` and `remove`, and of `cluster check`, for a
//! PostgreSQL database. `cluster-postgresql` does the work on each host.

use std::collections::BTreeMap;

use control::postgresql::Instance;
use control::postgresql::control::Request;
use control::postgresql::view::{Activity, Fitness, Inspection, Replica, Role};
use control::{Facts, Managers, ServiceView};

use super::hosts::{Definition, definitions};
use super::options::Parts;
use super::plan::{self, Service};
use crate::cluster::backend::{Inspect, RealCluster};
use crate::cluster::command::{Checked, Plan, Progress, Step};
use crate::cluster::draft::Draft;
use crate::cluster::finding::{Finding, any_problem, list};
use crate::cluster::live;
use crate::cluster::plan::shell_quote;
use crate::loader::Environment;

const MAX_COPIES: usize = 3;

/// Length of the progress bar.
const BAR: usize = 20;

const LIMITS: &str = "the server restarts once, and listens on all addresses. Not kept in a \
                      failover: unlogged tables, and commits with synchronous_commit=off or local";

fn instance(definition: &Definition) -> Option<Instance> {
    let (_, keys) = definition.resources.iter().find(|(kind, _)| kind == "postgresql")?;
    keys.get("name")?.parse().ok()
}

/// The names of the services that have a database.
pub(in crate::cluster) fn services(tree: &confdb::Tree) -> Vec<String> {
    let all = definitions(tree).into_iter().filter(|(_, it)| instance(it).is_some());
    all.map(|(id, _)| id.trim_start_matches("service:").to_owned()).collect()
}

/// The definitions before and after the change.
fn versions(draft: &Draft) -> [BTreeMap<String, Definition>; 2] {
    let before = confdb::load::parse("", draft.editor.original()).tree;
    [definitions(&before), definitions(draft.editor.tree())]
}

fn nodes_of(draft: &Draft, definition: &Definition) -> Vec<String> {
    let names = draft.facts.picture.nodes.iter().map(|it| &it.name);
    names.filter(|it| definition.allows(it)).cloned().collect()
}

/// The service of an earlier run of the same `add`, which this one completes.
pub(super) fn added_before(draft: &Draft, name: &str, parts: &Parts) -> Option<Service> {
    let mut editor = parts.postgresql.as_ref().map(|_| draft.editor.clone())?;
    plan::change(&mut editor, name, parts, false, &[]).ok().filter(|_| !editor.is_changed())
}

/// Checks all hosts, and records the server of this one as the primary, unless that is done.
pub(super) fn convert(draft: &Draft, service: &Service, plan: &mut Plan) -> Checked<()> {
    let [before, after] = versions(draft);
    let Some(definition) = after.get(&service.id()) else { return Ok(()) };
    let Some(database) = instance(definition) else { return Ok(()) };
    let view = live::services(&draft.facts)?;
    let known = view.services.policies().services.get(&service.id());
    let (here, mut others) = (&draft.here.name, nodes_of(draft, definition));
    let is_same = known.is_some_and(|it| it.database == Some(database.to_string()));
    if is_same && view.services.database(&service.id()).is_some_and(|it| !it.named.is_empty()) {
        let former = before.get(&service.id()).map(|it| nodes_of(draft, it)).unwrap_or_default();
        return Ok(check_nodes(draft, &former, &others)?);
    }
    check_source(draft, view, &others)?;
    check_nodes(draft, &[], &others)?;
    others.retain(|it| it != here);
    let line = format!("cluster-postgresql inspect {database}");
    let output = live::query(&draft.cluster, std::slice::from_ref(here), &line)?.concat();
    let Some(profile) = read_inspection(here, &output, &mut plan.findings) else {
        return if any_problem(&plan.findings) { Err(plan.findings.clone()) } else { Ok(()) };
    };
    let replies = draft.cluster.query(&others, &format!("{line} {}", shell_quote(&profile)));
    for (node, reply) in others.iter().zip(replies) {
        match reply {
            Ok(output) => drop(read_inspection(node, &output, &mut plan.findings)),
            Err(why) => plan.findings.push(why.finding(node, "not checked").into_warning()),
        }
    }
    if any_problem(&plan.findings) {
        return Err(plan.findings.clone());
    }
    let line = format!("cluster-postgresql convert {database}");
    let steps = [Step::run(std::slice::from_ref(here), &line), Step::Note(LIMITS.to_owned())];
    plan.steps.splice(0..0, steps);
    Ok(())
}

fn check_source(draft: &Draft, view: &ServiceView, nodes: &[String]) -> Result<(), Finding> {
    let here = &draft.here.name;
    let (what, remedy) = if !view.services.has_claims() {
        ("a node of an older release cannot keep a copy", "upgrade all nodes first")
    } else if !nodes.contains(here) {
        ("the service may not run on this node", "run this where the data is")
    } else {
        return Ok(());
    };
    Err(Finding::problem([here], what, remedy))
}

/// Checks a change of the nodes that have copies.
fn check_nodes(draft: &Draft, former: &[String], nodes: &[String]) -> Result<(), Finding> {
    let members = live::members(&draft.facts);
    let is_absent = |it: &&String| !former.contains(it) && !members.contains(it);
    let absent = Vec::from_iter(nodes.iter().filter(is_absent));
    let (what, remedy) = if former != nodes && !(2..=MAX_COPIES).contains(&nodes.len()) {
        ("a database needs two or three nodes", "name them with --only".to_owned())
    } else if !absent.is_empty() {
        ("a node that should get a copy is no member", format!("start {}", list(&absent)))
    } else {
        return Ok(());
    };
    Err(Finding::problem([&draft.here.name], what, remedy))
}

/// Returns the profile of a server that is not converted yet.
fn read_inspection(node: &str, output: &str, findings: &mut Vec<Finding>) -> Option<String> {
    let inspection = serde_json::from_str(output).unwrap_or_else(|why| {
        let obstacle = (format!("cluster-postgresql gives no result: {why}"), String::new());
        Inspection { obstacles: vec![obstacle], profile: None }
    });
    let problem = |(what, remedy): (String, String)| Finding::problem([node], what, remedy);
    findings.extend(inspection.obstacles.into_iter().map(problem));
    inspection.profile
}

/// Waits until the copies of a running database stream, and one can take over.
pub(super) fn await_copies(draft: &Draft, service: &Service, plan: &mut Plan) {
    let ([before, after], id) = (versions(draft), service.id());
    let of = |all: &BTreeMap<String, Definition>| {
        all.get(&id).and_then(|it| Some((instance(it)?, nodes_of(draft, it))))
    };
    if of(&after).is_none() || of(&before) == of(&after) && draft.editor.is_changed() {
        return;
    }
    let cluster = RealCluster::new(draft.cluster.remote.clone());
    if !draft.editor.is_changed() {
        plan.shown = vec![id.clone()];
    }
    let nodes = of(&after).map(|(_, nodes)| nodes).unwrap_or_default();
    let progress = move || match cluster.facts().map(|it| it.services) {
        Ok(Ok(view)) => progress(&view, &id, &nodes),
        Ok(Err(_)) | Err(_) => Some(Progress::waiting("the state of the copies is unknown")),
    };
    plan.steps.push(Step::Track("the copies are complete".to_owned(), Box::new(progress)));
}

fn progress(view: &ServiceView, name: &str, nodes: &[String]) -> Option<Progress> {
    let record = view.services.services().get(name)?;
    let database = view.services.database(name).filter(|_| live::is_due(view, name, record))?;
    let node = |id: &u32| view.services.policies().name(*id);
    // The keeper may not have read the new configuration yet.
    let is_unlisted =
        |id: &&u32| nodes.iter().any(|it| *it == node(id)) && !database.copies.contains_key(id);
    if let Some(id) = view.members.iter().find(is_unlisted) {
        return Some(Progress::waiting(format!("{}: no copy yet", node(id))));
    }
    if let Some(id) = database.copies.keys().find(|id| !nodes.contains(&node(id))) {
        return Some(Progress::waiting(format!("{}: still has a copy", node(id))));
    }
    let is_open = |(id, it): &(&u32, &Replica)| {
        view.members.contains(id)
            && ![Activity::Serving, Activity::Streaming].contains(&it.activity)
    };
    let Some((id, copy)) = database.copies.iter().find(is_open) else {
        let is_fit = |id| view.services.fitness(name, id) == Some(&Fitness::Partner);
        let lines = || Progress::waiting(control::copy_lines(view, name).join("; "));
        return (!database.successor().is_some_and(is_fit)).then(lines);
    };
    let Activity::Copying { done, total: total @ 1.. } = copy.activity else {
        return Some(Progress::waiting(format!("{}: {copy}", node(id))));
    };
    let percent = usize::try_from(done.min(total) * 100 / total).unwrap_or_default();
    let bar = "#".repeat(percent * BAR / 100);
    let line = format!("copying to {} [{bar:<BAR$}] {} %", node(id), bar.len() * 100 / BAR);
    Some(Progress { line, done: Some(done) })
}

/// Leaves a plain server of each database that the change removes.
pub(super) fn release(draft: &Draft, plan: &mut Plan) {
    let ([before, after], members) = (versions(draft), live::members(&draft.facts));
    for definition in before.values() {
        let is_kept = |it: &Instance| after.values().any(|new| instance(new).as_ref() == Some(it));
        let Some(database) = instance(definition).filter(|it| !is_kept(it)) else { continue };
        let line = format!("cluster-postgresql release {database}");
        plan.recovery = format!("once the service is removed, run on each node: {line}");
        let nodes = nodes_of(draft, definition).into_iter();
        let (mut present, absent): (Vec<_>, Vec<_>) = nodes.partition(|it| members.contains(it));
        // Any node with a resource manager may have had a copy before a change.
        let view = draft.facts.services.as_ref().ok();
        let managers = view
            .iter()
            .flat_map(|view| view.members.iter().map(|id| view.services.policies().name(*id)));
        present.extend(Vec::from_iter(managers.filter(|it| !present.contains(it))));
        let what = format!("its copy of {database} cannot start until it is released");
        let warning =
            Finding::warning(&absent, what, format!("when it is back, run there: {line}"));
        plan.findings.extend((!absent.is_empty()).then_some(warning));
        plan.steps.push(Step::run(&present, &line));
        let primary = view.and_then(|view| {
            let id = view.services.database(&definition.service.id())?.named.first()?;
            Some(view.services.policies().name(*id)).filter(|it| present.contains(it))
        });
        let note =
            |node| format!("{database} is a plain server on {node}; other copies are stopped");
        plan.steps.extend(primary.map(note).map(Step::Note));
    }
}

/// The steps that make a spare the partner, so that the service can move there.
pub(super) fn prefer(facts: &Facts, name: &str, node: u32) -> Option<Vec<Step>> {
    let services = &facts.services.as_ref().ok()?.services;
    let copy = services.database(name)?.copies.get(&node)?;
    if (copy.role, copy.activity) != (Role::Spare, Activity::Streaming) || services.is_held(name) {
        return None;
    }
    let database = services.policies().services.get(name)?.database.as_ref()?.parse().ok()?;
    let what = format!("{} is the partner", services.policies().name(node));
    let (here, name) = (facts.here().to_owned(), name.to_owned());
    let managers = Managers::beside(&Environment::from_env().socket);
    Some(vec![Step::call(format!("ask that {what}"), move || {
        managers.tell_keeper(&database, &Request::Prefer(node)).map_err(|why| {
            Finding::problem([here], format!("cluster-postgresql {why}"), "repeat the command")
        })?;
        let missing = move || {
            let Ok(view) = managers.services() else { return Some("rgmanager".to_owned()) };
            let is_partner = view.services.fitness(&name, node) == Some(&Fitness::Partner);
            (!is_partner).then(|| control::copy_lines(&view, &name).join("; "))
        };
        Ok(vec![Step::Until(what, Box::new(missing))])
    })])
}

/// The warnings about copies whose settings differ from those of the primary.
pub(in crate::cluster) fn differences(view: &ServiceView, name: &str) -> Vec<Finding> {
    let copies = view.services.database(name).into_iter().flat_map(|it| &it.copies);
    let different = copies.filter(|(_, it)| !it.differences.is_empty());
    let warning = |(id, copy): (&u32, &Replica)| {
        let what =
            format!("its copy of {name} differs from the primary in {}", list(&copy.differences));
        let remedy = "make them equal: files in /etc/postgresql and ALTER SYSTEM apply to one node";
        Finding::warning([view.services.policies().name(*id)], what, remedy)
    };
    different.map(warning).collect()
}
