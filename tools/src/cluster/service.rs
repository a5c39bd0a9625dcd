//! `cluster service`: adds, changes, removes and lists the services of `cluster.conf`.
//!
//! Before a change, the nodes check whether they could start the service. After it, the command
//! waits until the service runs. A service is stopped before it is removed.

pub(super) mod database;
pub(super) mod hosts;
mod lease;
pub(super) mod options;
pub(super) mod plan;
pub(super) mod promote;
pub(super) mod provider;
mod reload;
pub(super) mod resource;
mod takeovers;
pub(super) mod verbs;

use confdb::{Handle, Tree};
use control::{Goal, Operation};
use serde_json::json;
use text::secrets::redact;

use self::options::{ServiceCommand, Target};
use self::plan::Service;
use self::verbs::Verb;
use super::command::{Checked, Plan, Status, Step};
use super::condition::Condition;
use super::draft::Draft;
use super::elements::{descendants, value};
use super::finding::Finding;
use super::gate::config::Words;
use super::gate::failed_stops::{check_stoppable, refuse_new_failures};
use super::{Session, gate, live};

impl Session<'_, '_, '_> {
    pub(super) fn service(&mut self, command: &ServiceCommand) -> Status {
        let (target, verb) = match command {
            ServiceCommand::Add { name, parts, clone, promotable, options } => {
                return self.edit(*options, |draft| {
                    let added = if *clone || *promotable {
                        plan::add_clone(&mut draft.editor, name, parts, *promotable)
                    } else if let Some(service) = database::added_before(draft, name, parts) {
                        Ok(service)
                    } else {
                        plan::add(&mut draft.editor, name, parts)
                    };
                    activate(draft, &added?)
                });
            }
            ServiceCommand::Change { name, parts, also, without, options } => {
                return self.edit(*options, |draft| {
                    let changed = plan::change(&mut draft.editor, name, parts, *also, without);
                    activate(draft, &changed?)
                });
            }
            ServiceCommand::Remove { name, options } => {
                return self.edit(*options, |draft| remove(draft, name));
            }
            ServiceCommand::List => return self.list_services(),
            ServiceCommand::Show { name } => return self.show_services(name.as_deref()),
            ServiceCommand::Promote { target, node } => {
                return self.command(target.options.steps, |cluster, facts| {
                    promote::plan(cluster, facts, target, node)
                });
            }
            ServiceCommand::Reload(Target { name, options }) => {
                return self.command(options.steps, |_, facts| reload::plan(facts, name));
            }
            ServiceCommand::Clear(Target { name, options }) => {
                return self.command(options.steps, |_, facts| verbs::clear(facts, name));
            }
            ServiceCommand::Move { target, node } => (target, Verb::Move(node.as_deref())),
            ServiceCommand::Enable(target) => (target, Verb::Enable),
            ServiceCommand::Disable(target) => (target, Verb::Disable),
            ServiceCommand::Restart(target) => (target, Verb::Restart),
            ServiceCommand::Freeze(target) => (target, Verb::Freeze),
            ServiceCommand::Unfreeze(target) => (target, Verb::Unfreeze),
        };
        self.command(target.options.steps, |cluster, facts| {
            verbs::plan(cluster, facts, &target.name, verb, target.options.force)
        })
    }

    fn list_services(&mut self) -> Status {
        let (_, conf) = self.readable_host(&[])?;
        let (tree, mut objects, mut lines) = (&conf.tree, Vec::new(), Vec::new());
        for service in plan::all(tree) {
            let (kind, name) = (tree.name(service), value(tree, service, "name"));
            let (mut attributes, resources) = (attributes(tree, service), resources(tree, service));
            let id = format!("{kind}:{name}");
            objects.push(json!({ "name": id, "attributes": attributes, "resources": resources }));
            attributes.splice(0..0, (kind == "clone").then(|| kind.to_owned()));
            let more = (!attributes.is_empty()).then(|| format!(" ({})", attributes.join(" ")));
            lines.push(format!("{name}: {}{}", resources.join(", "), more.unwrap_or_default()));
        }
        self.show(&json!({ "services": objects }), lines)
    }
}

/// Activates a new or changed service, and waits until it runs.
fn activate(draft: &Draft, service: &Service) -> Checked<Plan> {
    let mut plan = gate::config::check(draft, Words::New)?;
    database::convert(draft, service, &mut plan)?;
    if let Err(why) = &draft.facts.services {
        let remedy = "systemctl start rgmanager; the service starts with it";
        plan.findings.push(Finding::warning(
            [&draft.here.name],
            format!("rgmanager {why}"),
            remedy,
        ));
    }
    plan.recovery = format!("{} explains its state", gate::show_command(&service.id()));
    if !draft.editor.is_changed() {
        let runs = Condition::Running(vec![service.id()]);
        let is_down = draft.facts.services.is_ok() && runs.check(&draft.facts).is_err();
        plan.steps.extend(is_down.then_some(Step::Wait(runs)));
        database::await_copies(draft, service, &mut plan);
        return Ok(plan);
    }
    let primary = service.primary(draft.editor.tree());
    plan.shown = std::iter::once(service).chain(&primary).map(Service::id).collect();
    lease::complete(draft, service, &mut plan)?;
    database::await_copies(draft, service, &mut plan);
    database::release(draft, &mut plan);
    Ok(plan.with_result(String::new()))
}

/// Stops a service, and removes it.
fn remove(draft: &mut Draft, name: &str) -> Checked<Plan> {
    let service = Service::resolve(draft.editor.tree(), name);
    let primary = service.primary(draft.editor.tree());
    plan::remove(&mut draft.editor, &service)?;
    let (id, view) = (service.id(), live::services(&draft.facts)?);
    let objections = gate::databases::invalid_primary(&draft.cluster, view, &id);
    if !draft.force && !objections.is_empty() {
        return Err(objections);
    }
    let mut plan = gate::config::check(draft, Words::Known)?;
    let mut stops = vec![Step::Note(format!("stopping {id}"))];
    // The primary stops first.
    for name in primary.iter().chain([&service]).map(Service::id) {
        check_stoppable(view, &name)?;
        let parts = || live::parts(view, &name);
        let names = Vec::from_iter(parts().map(|it| it.0.clone()));
        stops.push(refuse_new_failures(view, &names));
        stops.push(Step::Operate(names.clone(), Operation::Disable));
        if !draft.force && !names.is_empty() {
            // A probe may still find a copy.
            stops.push(Step::Wait(Condition::Settled(names)));
        }
        let due = parts().filter(|(name, it)| live::is_due(view, name, it)).map(|it| it.0.clone());
        plan.undo.insert(0, enable_if_disabled(due.collect()));
        // The new version stops the copies that were started by hand.
        plan.steps.push(Step::Wait(Condition::NoRemains(name)));
    }
    plan.steps.splice(0..0, stops);
    plan.recovery = format!("{} explains its state", gate::show_command(&id));
    database::release(draft, &mut plan);
    Ok(plan.with_result(format!("{id} is stopped and removed")))
}

fn enable_if_disabled(mut names: Vec<String>) -> Step {
    Step::later(move |cluster| {
        let facts = cluster.facts()?;
        let records = live::services(&facts)?.services.services();
        names.retain(|name| records.get(name).is_some_and(|it| it.goal == Goal::Off));
        Ok(vec![Step::Operate(names, Operation::Enable { target: None, only: false })])
    })
}

/// Resources of a service, as `type:name`.
fn resources(tree: &Tree, service: Handle) -> Vec<String> {
    let inner = descendants(tree, service).into_iter().filter(|it| tree.name(*it) != "action");
    inner.map(|it| plan::resource_id(tree, it)).collect()
}

/// Attributes of a service except its name, as `attribute=value`.
fn attributes(tree: &Tree, service: Handle) -> Vec<String> {
    let keys = tree.keys(service).iter().filter(|key| key.name != "name");
    keys.map(|key| format!("{}={}", key.name, redact(&key.name, &key.value.to_string()))).collect()
}
