//! Validation of the section `rm`, services and resources, with the table of resource types.
//!
//! Unknown elements and attributes are warnings only, since they may belong to a custom agent.
//! Typos of known attributes are schema violations.

use super::super::reader::Reader;
use super::{Children, ElementSchema, Keys, element, inner, is_typo, leaf};
use crate::error::Fault;
use crate::resources::{self, Backend, COMMON, ResourceType};
use crate::spelling::nearest;
use crate::tree::{Handle, Key};

/// The element `rm`.
pub(super) const RM: ElementSchema = ElementSchema {
    name: "rm",
    keys: Keys::Named(&[
        "log_level",
        "log_facility",
        "status_poll_interval",
        "status_child_max",
        "statusmax",
        "transition_throttling",
        "central_processing",
        "disabled",
        "maintenance",
    ]),
    open: false,
    children: Children::Services(&[DOMAINS, EVENTS, RESOURCES]),
};

const RESOURCES: ElementSchema = ElementSchema {
    name: "resources",
    keys: Keys::Named(&[]),
    open: true,
    children: Children::Resources,
};

const DOMAINS: ElementSchema = inner(
    "failoverdomains",
    &[],
    &[inner(
        "failoverdomain",
        &["name", "ordered", "restricted", "nofailback"],
        &[leaf("failoverdomainnode", &["name", "priority"])],
    )],
);

const EVENTS: ElementSchema = inner(
    "events",
    &[],
    &[leaf(
        "event",
        &[
            "name",
            "class",
            "priority",
            "service",
            "service_state",
            "service_owner",
            "node",
            "node_id",
            "node_state",
            "node_clean",
            "node_local",
            "file",
        ],
    )],
);

/// The element `action` of a resource.
pub(super) const ACTION: ElementSchema = leaf("action", &["name", "depth", "interval", "timeout"]);

/// Whether the element is a service, clone or virtual machine, which are direct children of `rm`.
pub(super) fn is_service(name: &str) -> bool {
    resources::TOP_LEVEL.contains(&name)
}

/// Reports unknown names and settings without effect in a resource and its children. Recursive; the
/// depth of a tree is limited.
pub(super) fn check(reader: &mut Reader<'_>, object: Handle) {
    let tree = reader.tree();
    let name = tree.name(object);
    if name == ACTION.name {
        return element(reader, object, &ACTION);
    }
    match resources::find(name) {
        Some(kind) => {
            if let Backend::Unsupported(why) = kind.backend {
                reader.warning(Some(object), None, Fault::new(why));
            }
            tree.keys(object).iter().for_each(|key| attribute(reader, object, kind, key));
        }
        None => unknown(reader, object),
    }
    tree.children(object).iter().for_each(|child| check(reader, *child));
}

fn attribute(reader: &mut Reader<'_>, object: Handle, kind: &ResourceType, key: &Key) {
    let name = key.name.as_str();
    if let Some(known) = kind.attribute(name) {
        if let Some(instead) = known.why_ignored(&key.value.to_string()) {
            let what = format!("{name} has no effect: {instead}");
            reader.warning(Some(object), Some(name), Fault::new(what));
        }
        return;
    }
    let known = || kind.attributes.iter().chain(COMMON).map(|it| it.name);
    let what = format!("{} has no attribute {name}; it has no effect", kind.name);
    if let Some(meant) = known().find(|known| is_typo(name, known)) {
        reader.violation(object, Some(name), Fault::new(what).meant(meant));
    } else if let Some(meant) = nearest(name, known()) {
        reader.warning(Some(object), Some(name), Fault::new(what).expected(meant));
    } else {
        let what = format!("{what}, unless a custom agent supports it");
        reader.warning(Some(object), Some(name), Fault::new(what));
    }
}

/// A custom agent can have any name, but a near match is probably a typo.
fn unknown(reader: &mut Reader<'_>, object: Handle) {
    let name = reader.tree().name(object);
    let known = resources::types().map(|kind| kind.name).chain(["ocf", "action"]);
    if let Some(meant) = nearest(name, known).filter(|known| *known != name) {
        let fault = Fault::new(format!("there is no resource type {name}")).expected(meant);
        reader.warning(Some(object), None, fault);
    }
}
