//! `cluster service`: adds, changes, removes and lists the services of `cluster.conf`.
//!
//! Before a change, the nodes check whether they could start the service. After it, the command
//! waits until the service runs. A service is stopped before it is removed.

mod hosts;
pub(super) mod options;
mod plan;
pub(super) mod resource;
pub(super) mod state;

use std::io;

use confdb::{Handle, Tree};
use serde_json::json;

use self::hosts::{Check, Wanted};
use self::options::{Parts, ServiceCommand};
use self::plan::Service;
use self::resource::Mistake;
use super::edit::{Draft, descendants, findings, value};
use super::finding::{Finding, any_problem};
use super::modes::{managers_before, old_managers};
use super::{EXIT_PROBLEM, NAME, Session};
use crate::cman;
use crate::cman::version::service_changes;

/// Version of the rules of `rgmanager` that introduced clones.
const CLONE_RULES: u32 = 2;

impl Session<'_, '_, '_> {
    pub(super) fn service(&mut self, command: &ServiceCommand) -> io::Result<u8> {
        if let ServiceCommand::List = command {
            return self.list_services();
        }
        let mut draft = match self.draft() {
            Ok(draft) => draft,
            Err(finding) => return self.refuse(&[finding]),
        };
        let (planned, parts, dry_run) = match command {
            ServiceCommand::Add { name, parts, clone, promotable, dry_run } => {
                let added = if *clone || *promotable {
                    plan::add_clone(&mut draft.editor, name, parts, *promotable)
                } else {
                    plan::add(&mut draft.editor, name, parts)
                };
                (added, parts, *dry_run)
            }
            ServiceCommand::Change { name, parts, also, without, dry_run } => {
                let changed = plan::change(&mut draft.editor, name, parts, *also, without);
                (changed, parts, *dry_run)
            }
            ServiceCommand::Remove { name, dry_run } => {
                let service = Service::resolve(draft.editor.tree(), name);
                return self.remove_service(&mut draft, &service, *dry_run);
            }
            ServiceCommand::List => return Ok(0),
        };
        match planned {
            Ok(service) => self.start_service(&mut draft, &service, parts, dry_run),
            Err(mistake) => self.refuse_mistake(&draft, mistake),
        }
    }

    pub(super) fn refuse_mistake(&mut self, draft: &Draft, mistake: Mistake) -> io::Result<u8> {
        let (what, remedy) = mistake;
        self.refuse(&[Finding::problem([&draft.here.name], what, remedy)])
    }

    /// Activates a new or changed service, and waits until it runs.
    fn start_service(
        &mut self,
        draft: &mut Draft,
        service: &Service,
        parts: &Parts,
        dry_run: bool,
    ) -> io::Result<u8> {
        let here = draft.here.name.clone();
        let mut all = findings(&draft.editor, &here, |it| it.path.starts_with("cluster.rm"));
        let nodes = candidates(draft, service);
        let remote = self.remote(nodes.iter().chain([&here]));
        let managed = state::states(&remote, &here);
        if let Err(why) = &managed {
            let remedy = "systemctl start rgmanager; the service starts with it";
            all.push(Finding::warning([&here], why.clone(), remedy));
        }
        all.extend(unsupported(draft, service, parts));
        let primary = service.primary(draft.editor.tree());
        let (text, mut addresses) = (draft.editor.text(), new_addresses(draft));
        for Service { kind, name } in std::iter::once(service).chain(&primary) {
            if !any_problem(&all) && parts.has_resources() {
                let addresses = &std::mem::take(&mut addresses);
                let check = Check { kind, name, text: &text, addresses };
                all.extend(hosts::check(&remote, &here, &nodes, &check));
            }
        }
        let changes = if dry_run { changes(draft) } else { Vec::new() };
        if let Some(code) = self.finish(draft, &all, dry_run)? {
            if code == 0 && !self.options.json {
                changes.iter().try_for_each(|line| writeln!(self.streams.out, "{line}"))?;
            }
            return Ok(code);
        }
        let starts_alone = plan::starts_alone(draft.editor.tree(), service);
        let mut results = Vec::new();
        for id in std::iter::once(service).chain(&primary).map(Service::id) {
            let before = managed.as_ref().ok().map(|all| state::was_idle(all, &id));
            if before.is_none_or(|idle| idle.unwrap_or(!starts_alone)) {
                results.push(format!("{id} is configured; clusvcadm -e {id} starts it"));
                break;
            }
            match state::wait(&remote, &here, &id, draft.editor.next_version()) {
                Ok(owner) if results.is_empty() => results.push(format!("{id} runs on {owner}")),
                Ok(owner) => results.push(format!("its primary {id} runs on {owner}")),
                Err(why) => {
                    writeln!(self.streams.err, "{NAME}: {id} does not run: {why}")?;
                    writeln!(self.streams.err, "{NAME}: clustat -l explains its state")?;
                    return Ok(EXIT_PROBLEM);
                }
            }
        }
        self.done(&all, &results.join("; "))
    }

    fn remove_service(
        &mut self,
        draft: &mut Draft,
        service: &Service,
        dry_run: bool,
    ) -> io::Result<u8> {
        let primary = service.primary(draft.editor.tree());
        if let Err(mistake) = plan::remove(&mut draft.editor, service) {
            return self.refuse_mistake(draft, mistake);
        }
        let here = draft.here.name.clone();
        let all = findings(&draft.editor, &here, |_| false);
        let remote = self.remote([&here]);
        let id = service.id();
        // The primary stops first. Clones do not run while a node has an old `rgmanager`.
        let mut running: Vec<String> = primary.iter().chain([service]).map(Service::id).collect();
        if let (true, Ok(known)) = (service.is_clone(), state::states(&remote, &here)) {
            running.retain(|id| known.iter().any(|it| state::is_part(it, id)));
        }
        if !dry_run {
            if !self.options.json {
                writeln!(self.streams.out, "stopping {id}")?;
                self.streams.out.flush()?;
            }
            if let Err(why) =
                running.iter().try_for_each(|it| state::enable(&remote, &here, it, false))
            {
                let what = format!("{id} cannot be stopped: {}", why.trim().replace('\n', "; "));
                let remedy = "clustat -l explains its state; rgmanager must run on this node";
                return self.refuse(&[Finding::problem([&here], what, remedy)]);
            }
        }
        match self.finish(draft, &all, dry_run)? {
            None => self.done(&all, &format!("{id} is stopped and removed")),
            Some(0) => {
                if !self.options.json {
                    writeln!(self.streams.out, "{id} would be stopped first")?;
                }
                Ok(0)
            }
            Some(code) => {
                let again =
                    running.iter().rev().try_for_each(|it| state::enable(&remote, &here, it, true));
                let now = match again {
                    Ok(()) => "runs again".to_owned(),
                    Err(why) => format!("is stopped, and could not be started again: {why}"),
                };
                writeln!(self.streams.err, "{NAME}: {id} {now}")?;
                Ok(code)
            }
        }
    }

    fn list_services(&mut self) -> io::Result<u8> {
        let (_, conf) = match self.editable_host(&[]) {
            Ok(here) => here,
            Err(finding) => return self.refuse(&[finding]),
        };
        let services = plan::all(&conf.tree);
        if self.options.json {
            let one = |service: &Handle| {
                let tree = &conf.tree;
                json!({
                    "name": format!("{}:{}", tree.name(*service), value(tree, *service, "name")),
                    "attributes": attributes(tree, *service),
                    "resources": resources(tree, *service),
                })
            };
            let all: Vec<_> = services.iter().map(one).collect();
            writeln!(self.streams.out, "{}", json!({ "services": all }))?;
            return Ok(0);
        }
        for service in services {
            let name = value(&conf.tree, service, "name");
            let mut line = format!("{name}: {}", resources(&conf.tree, service).join(", "));
            let mut others = attributes(&conf.tree, service);
            if conf.tree.name(service) == "clone" {
                others.insert(0, "clone".to_owned());
            }
            if !others.is_empty() {
                line = format!("{line} ({})", others.join(" "));
            }
            writeln!(self.streams.out, "{line}")?;
        }
        Ok(0)
    }
}

/// Findings about settings that the resource manager of some node does not support.
fn unsupported(draft: &mut Draft, service: &Service, parts: &Parts) -> Option<Finding> {
    let remedy = "upgrade it: cluster upgrade";
    let tree = draft.editor.tree();
    let with = service.require(tree).map(|it| value(tree, it, "with")).unwrap_or_default();
    if service.is_clone() || parts.with.is_some() && with.starts_with("clone:") {
        let old = managers_before(&mut draft.daemon, CLONE_RULES);
        let what = "its rgmanager does not support clones, so none would run";
        return (!old.is_empty()).then(|| Finding::problem(&old, what, remedy));
    }
    let old = old_managers(&mut draft.daemon);
    let what = "rgmanager of release 0.2 or earlier runs there, so that services do not run \
                together or apart yet";
    (parts.has_colocation() && !old.is_empty()).then(|| Finding::warning(&old, what, remedy))
}

/// The effect of a draft on running services, as `rg_test` prints it.
pub(super) fn changes(draft: &mut Draft) -> Vec<String> {
    let running = draft.daemon.running().map(|running| running.text).unwrap_or_default();
    let program_dir = cman::Environment::from_env().program_dir;
    let new = draft.editor.text();
    service_changes(program_dir.as_deref(), &running, new.as_bytes()).unwrap_or_default()
}

/// Resources of a service, as `type:name`.
fn resources(tree: &Tree, service: Handle) -> Vec<String> {
    let inner = descendants(tree, service).into_iter().filter(|it| tree.name(*it) != "action");
    inner.map(|it| format!("{}:{}", tree.name(it), plan::identity(tree, it))).collect()
}

/// Attributes of a service except its name, as `attribute=value`.
fn attributes(tree: &Tree, service: Handle) -> Vec<String> {
    let keys = tree.keys(service).iter().filter(|key| key.name != "name");
    keys.map(|key| format!("{}={}", key.name, key.value)).collect()
}

/// The members that may run the service.
fn candidates(draft: &Draft, service: &Service) -> Vec<String> {
    let only = plan::restricted_to(draft.editor.tree(), service);
    let members = draft.here.report.daemon.iter().flat_map(|daemon| &daemon.members);
    members.filter(|node| only.as_ref().is_none_or(|only| only.contains(node))).cloned().collect()
}

/// The addresses that the configuration in use does not have.
fn new_addresses(draft: &Draft) -> Vec<Wanted> {
    let addresses = |tree: &Tree| -> Vec<Wanted> {
        let all = descendants(tree, Handle::ROOT).into_iter().filter(|it| tree.name(*it) == "ip");
        let wanted = all.map(|it| Wanted {
            address: value(tree, it, "address"),
            has_interface: !value(tree, it, "prefer_interface").is_empty(),
        });
        wanted.filter(|it| !it.address.is_empty()).collect()
    };
    let old = addresses(&draft.editor.original_tree());
    let bare = |it: &Wanted| it.address.split('/').next().unwrap_or_default().to_owned();
    let mut new = addresses(draft.editor.tree());
    new.retain(|it| !old.iter().any(|old| bare(old) == bare(it)));
    new
}
