//! Checks references by name: fence devices, failover domains and shared resources.
//!
//! An unknown fence device is an error, since it would remain unnoticed until the device is needed.
//! Unknown names in the section `rm` are warnings, because the resource manager reports them when
//! it starts.

mod services;

use std::collections::{BTreeMap, BTreeSet};

pub use self::services::service_names;
use super::fencing::watchdog;
use super::reader::Reader;
use crate::error::{Fault, quoted};
use crate::resources::{TOP_LEVEL, primary};
use crate::tree::{Handle, Tree};

/// Maximum number of valid names in an error message.
const MAX_LISTED: usize = 8;

pub(super) fn check(reader: &mut Reader<'_>, cluster: Handle) {
    let devices = fence_devices(reader, cluster);
    let nodes = descendants(reader.tree(), cluster, &["clusternodes", "clusternode"]);
    for &node in &nodes {
        for method in descendants(reader.tree(), node, &["fence", "method"]) {
            if reader.text(Some(method), "name").is_none() {
                let fault = Fault::new("there is no name").expected("the name of the method");
                reader.violation(method, Some("name"), fault);
            }
        }
        let fencing = descendants(reader.tree(), node, &["fence", "method", "device"]);
        for device in
            fencing.into_iter().chain(descendants(reader.tree(), node, &["unfence", "device"]))
        {
            fence_device(reader, device, &devices);
        }
    }
    let nodes = names(reader, &nodes, "name");
    for rm in descendants(reader.tree(), cluster, &["rm"]) {
        resource_manager(reader, rm, &nodes);
    }
}

/// Checks the `fencedevice`s and returns their names.
fn fence_devices(reader: &mut Reader<'_>, cluster: Handle) -> BTreeSet<String> {
    let mut lines: BTreeMap<String, Option<u32>> = BTreeMap::new();
    for device in descendants(reader.tree(), cluster, &["fencedevices", "fencedevice"]) {
        single_lines(reader, device);
        // Any agent is accepted, but one must be configured.
        let _ = required(reader, device, "agent", "the name of a fence agent");
        let Some(name) = required(reader, device, "name", "a unique name") else { continue };
        let line = reader.tree().position(device).map(|position| position.line);
        if let Some(first) = lines.get(&name) {
            let position = first.map_or_else(String::new, |line| format!(" in line {line}"));
            let what = format!("{} is already the name of a fencedevice{position}", quoted(&name));
            let fault = Fault::new(what).expected("a unique name");
            reader.error(Some(device), Some("name"), fault);
        } else {
            lines.insert(name, line);
        }
    }
    lines.into_keys().collect()
}

fn fence_device(reader: &mut Reader<'_>, device: Handle, known: &BTreeSet<String>) {
    single_lines(reader, device);
    let Some(name) = required(reader, device, "name", "the name of a fencedevice") else { return };
    if !known.contains(&name) && name != watchdog::DEVICE {
        let fault = unknown_name(&name, "a fencedevice", known);
        reader.error(Some(device), Some("name"), fault);
    }
}

/// A fence agent reads one parameter per line, so it would get only the first line of a value. A
/// node still starts with such a value. The message does not quote it, since it may be a password.
fn single_lines(reader: &mut Reader<'_>, device: Handle) {
    for key in reader.tree().keys(device) {
        if key.value.to_string().trim().contains(['\n', '\r']) {
            let fault =
                Fault::new("the value has a line break, and the agent would get only a part");
            reader.violation(device, Some(&key.name), fault.expected("a value of one line"));
        }
    }
}

fn resource_manager(reader: &mut Reader<'_>, rm: Handle, nodes: &BTreeSet<String>) {
    let path = ["failoverdomains", "failoverdomain"];
    let domains = descendants(reader.tree(), rm, &path);
    for &domain in &domains {
        for node in descendants(reader.tree(), domain, &["failoverdomainnode"]) {
            check_reference(reader, node, "name", "a clusternode", nodes);
        }
    }
    let domains = names(reader, &domains, "name");
    let mut resources: BTreeMap<&str, BTreeSet<String>> = BTreeMap::new();
    // Addresses match with and without their prefix length.
    let mut addresses = BTreeSet::new();
    let bare = |name: &str| name.split('/').next().unwrap_or(name).to_owned();
    let tree = reader.tree();
    for resource in
        descendants(tree, rm, &["resources"]).iter().flat_map(|list| tree.children(*list))
    {
        let kind = tree.name(*resource);
        let name = reader.text(Some(*resource), primary(kind));
        if kind == "ip" {
            addresses.extend(name.as_deref().map(bare));
        }
        resources.entry(kind).or_default().extend(name);
    }
    let services: Vec<Handle> =
        TOP_LEVEL.into_iter().flat_map(|kind| tree.children_named(rm, kind)).collect();
    for &service in &services {
        check_reference(reader, service, "domain", "a failoverdomain", &domains);
    }
    services::check(reader, rm, &services);
    let none = BTreeSet::new();
    let mut waiting = services;
    while let Some(object) = waiting.pop() {
        waiting.extend(tree.children(object));
        let kind = tree.name(object);
        let name = if kind == "ip" { reader.text(Some(object), "ref") } else { None };
        if name.is_some_and(|name| addresses.contains(&bare(&name))) {
            continue;
        }
        let known = resources.get(kind).unwrap_or(&none);
        check_reference(reader, object, "ref", &format!("a resource {kind}"), known);
    }
}

/// Warns if a name is set but unknown.
fn check_reference(
    reader: &mut Reader<'_>,
    object: Handle,
    key: &str,
    kind: &str,
    known: &BTreeSet<String>,
) {
    let Some(name) = reader.text(Some(object), key) else { return };
    if !name.is_empty() && !known.contains(&name) {
        let fault = unknown_name(&name, kind, known);
        reader.warning(Some(object), Some(key), fault);
    }
}

fn unknown_name(name: &str, kind: &str, known: &BTreeSet<String>) -> Fault {
    let fault = Fault::new(format!("{} is not the name of {kind}", quoted(name)));
    let mut listed: Vec<String> = known.iter().take(MAX_LISTED).map(|name| quoted(name)).collect();
    if listed.is_empty() {
        return fault.expected(format!("{kind} with this name, but none is configured"));
    }
    if known.len() > listed.len() {
        listed.push(format!("{} others", known.len() - listed.len()));
    }
    fault.expected(listed.join(" or "))
}

/// The value of a mandatory attribute.
fn required(reader: &mut Reader<'_>, object: Handle, key: &str, expected: &str) -> Option<String> {
    if reader.text(Some(object), key).is_none() {
        let fault = Fault::new(format!("there is no {key}")).expected(expected);
        reader.error(Some(object), Some(key), fault);
        return None;
    }
    reader.non_empty(Some(object), key)
}

fn names(reader: &Reader<'_>, objects: &[Handle], key: &str) -> BTreeSet<String> {
    objects.iter().filter_map(|object| reader.text(Some(*object), key)).collect()
}

/// All objects at the end of a path.
fn descendants(tree: &Tree, object: Handle, steps: &[&str]) -> Vec<Handle> {
    let step = |objects: Vec<Handle>, name: &&str| {
        objects.into_iter().flat_map(|object| tree.children_named(object, name)).collect()
    };
    steps.iter().fold(vec![object], step)
}

#[cfg(test)]
mod tests;
