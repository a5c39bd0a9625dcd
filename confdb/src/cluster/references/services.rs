//! Checks the constraints between services: `depend`, `with` and `apart_from`.
//!
//! A service that can never start because of them is a warning, since a node can run without
//! services.

use std::collections::{BTreeMap, BTreeSet};

use super::super::reader::Reader;
use super::super::services::is_enabled;
use super::unknown_name;
use crate::error::Fault;
use crate::tree::{Handle, Tree};

/// Full names of services in a list: `db, vm:guest` becomes `service:db` and `vm:guest`.
pub fn service_names(text: &str) -> impl Iterator<Item = String> + '_ {
    text.split([',', ' ', '\t', '\n']).filter(|name| !name.is_empty()).map(full_name)
}

fn full_name(name: &str) -> String {
    if name.contains(':') { name.to_owned() } else { format!("service:{name}") }
}

/// Constraints of one service.
struct Service {
    object: Handle,
    /// The services that this one needs, each with the attribute that names it.
    needed: Vec<(&'static str, String)>,
    apart_from: Vec<String>,
    /// The only nodes that may run the service; `None` if all may.
    nodes: Option<BTreeSet<String>>,
}

type Services = BTreeMap<String, Service>;

/// Checks the services of a section `rm`.
pub(super) fn check(reader: &mut Reader<'_>, rm: Handle, services: &[Handle]) {
    let tree = reader.tree();
    let text = |object: Handle, key: &str| reader.text(Some(object), key).unwrap_or_default();
    let domains = allowed_nodes(tree, rm);
    let mut all = Services::new();
    for &object in services {
        let named =
            |key| Some(text(object, key)).filter(|name| !name.is_empty()).map(|it| full_name(&it));
        let needed = ["depend", "with"].into_iter().filter_map(|key| Some((key, named(key)?)));
        let service = Service {
            object,
            needed: needed.collect(),
            apart_from: service_names(&text(object, "apart_from")).collect(),
            nodes: domains.get(&text(object, "domain").to_ascii_lowercase()).cloned().flatten(),
        };
        let name = text(object, "name");
        if name.is_empty() {
            continue;
        }
        let id = format!("{}:{name}", tree.name(object));
        if is_clone(&id) && is_enabled(tree, object, "promotable") {
            let (needed, nodes) = (vec![("with", id.clone())], service.nodes.clone());
            let primary = Service { object, needed, apart_from: Vec::new(), nodes };
            all.entry(full_name(&name)).or_insert(primary);
        }
        all.insert(id, service);
    }
    check_clones(reader, &all);
    check_names(reader, &all);
    check_cycles(reader, &all);
    check_colocation(reader, &all);
}

fn is_clone(name: &str) -> bool {
    name.starts_with("clone:")
}

/// Warns about constraints that a clone cannot satisfy, because it runs on several nodes.
fn check_clones(reader: &mut Reader<'_>, services: &Services) {
    for (name, service) in services {
        let mut warn = |key, fault| reader.warning(Some(service.object), Some(key), fault);
        if service.apart_from.iter().any(|other| is_clone(other)) {
            let fault = Fault::new("a service cannot run apart from a clone");
            warn("apart_from", fault.expected("failover domains without a common node"));
        }
        let Some((_, with)) = service.needed.iter().find(|(key, _)| *key == "with") else {
            continue;
        };
        let allowed = services.get(with).and_then(|other| other.nodes.as_ref());
        let nodes = service.nodes.as_ref().zip(allowed).filter(|(own, _)| !own.is_empty());
        if is_clone(name) && !is_clone(with) {
            let fault = Fault::new("a clone cannot run with a service, which has only one node");
            warn("with", fault.expected("another clone, or depend instead of with"));
        } else if is_clone(with) && nodes.is_some_and(|(own, other)| own.is_disjoint(other)) {
            let fault = Fault::new(format!("no node may run it together with {with}"));
            warn("with", fault.expected("failover domains with a common node"));
        }
    }
}

/// Nodes of each failover domain, by its name in lower case; `None` if it is not restricted. The
/// first domain with a name counts.
fn allowed_nodes(tree: &Tree, rm: Handle) -> BTreeMap<String, Option<BTreeSet<String>>> {
    let name = |object| tree.key(object, "name").map(|key| key.value.to_string());
    let sections = tree.children_named(rm, "failoverdomains");
    let mut domains = BTreeMap::new();
    for domain in sections.flat_map(|section| tree.children_named(section, "failoverdomain")) {
        let Some(key) = name(domain) else { continue };
        let nodes = tree.children_named(domain, "failoverdomainnode").filter_map(name);
        let nodes = is_enabled(tree, domain, "restricted").then(|| nodes.collect());
        domains.entry(key.to_ascii_lowercase()).or_insert(nodes);
    }
    domains
}

fn check_names(reader: &mut Reader<'_>, services: &Services) {
    let names: BTreeSet<String> = services.keys().cloned().collect();
    for service in services.values() {
        let apart = service.apart_from.iter().map(|name| ("apart_from", name));
        let named = service.needed.iter().map(|(key, name)| (*key, name)).chain(apart);
        for (key, name) in named.filter(|(_, name)| !names.contains(*name)) {
            reader.warning(
                Some(service.object),
                Some(key),
                unknown_name(name, "a service", &names),
            );
        }
    }
}

/// Warns about services that never start, because they need each other.
fn check_cycles(reader: &mut Reader<'_>, services: &Services) {
    let mut checked: BTreeSet<&String> = BTreeSet::new();
    for first in services.keys() {
        let (mut path, mut open) = (vec![first], BTreeSet::from([first]));
        while let Some(&name) = path.last() {
            let service = &services[name];
            let mut needed = service
                .needed
                .iter()
                .filter(|(_, needed)| services.contains_key(needed) && !checked.contains(needed));
            match needed.next() {
                Some((_, needed)) if open.insert(needed) => {
                    path.push(needed);
                    continue;
                }
                Some((key, _)) => {
                    let fault = Fault::new("services that need each other never start")
                        .expected("a service that does not need this one");
                    reader.warning(Some(service.object), Some(key), fault);
                }
                None => {}
            }
            checked.insert(name);
            path.pop();
        }
    }
}

/// The service that selects the node of each service: the last one in its chain of `with`. A clone
/// selects no node.
fn leaders(services: &Services) -> BTreeMap<&String, &String> {
    let next = |name: &String| {
        let with = services[name].needed.iter().find(|(key, it)| *key == "with" && !is_clone(it));
        with.and_then(|(_, name)| services.get_key_value(name)).map(|(name, _)| name)
    };
    let mut leaders: BTreeMap<&String, &String> = BTreeMap::new();
    for first in services.keys() {
        let (mut path, mut last) = (BTreeSet::from([first]), first);
        // A cycle ends the chain, too.
        while let Some(name) = next(last).filter(|name| path.insert(name)) {
            last = name;
            if leaders.contains_key(name) {
                break;
            }
        }
        let leader = leaders.get(last).copied().unwrap_or(last);
        leaders.extend(path.into_iter().map(|name| (name, leader)));
    }
    leaders
}

/// Warns about services that must run on the same node and cannot, and about services that must run
/// on different nodes and cannot.
fn check_colocation(reader: &mut Reader<'_>, services: &Services) {
    let leaders = leaders(services);
    let mut groups: BTreeMap<&String, Option<BTreeSet<String>>> = BTreeMap::new();
    for (name, leader) in &leaders {
        let service = &services[*name];
        let common = groups.entry(leader).or_insert_with(|| services[*leader].nodes.clone());
        let Some(nodes) = &service.nodes else { continue };
        let both = common.as_ref().map_or_else(|| nodes.clone(), |common| common & nodes);
        if both.is_empty() && !nodes.is_empty() && common.as_ref().is_some_and(|it| !it.is_empty())
        {
            let fault = Fault::new(format!("no node may run it together with {leader}"));
            let fault = fault.expected("failover domains with a common node");
            reader.warning(Some(service.object), Some("with"), fault);
        }
        *common = Some(both);
    }
    for (name, service) in services {
        for other in service.apart_from.iter().filter(|other| services.contains_key(*other)) {
            let (own, others) = (leaders[name], leaders[other]);
            let fault = if own == others {
                let fault =
                    Fault::new(format!("{other} runs on the same node because of \"with\""));
                fault.expected("a service that does not run with this one")
            } else if let (Some(nodes), true) = (&groups[own], groups[own] == groups[others])
                && let [node] = Vec::from_iter(nodes)[..]
            {
                let fault = Fault::new(format!("{node} is the only node for it and for {other}"));
                fault.expected("failover domains with another node")
            } else {
                continue;
            };
            reader.warning(Some(service.object), Some("apart_from"), fault);
        }
    }
}
