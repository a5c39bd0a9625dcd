//! Converts a client's changes of configuration objects into edits of cluster.conf.
//!
//! Nothing is changed here: the edits become a new configuration version, which either all nodes
//! activate or none. A derived value, which does not appear in cluster.conf in this form, is
//! refused, and the error names the attribute that determines it.
//!
//! | shown | written |
//! |---|---|
//! | `cluster.…` | the same |
//! | `totem.…`, `logging.…`, `uidgid.…` | the same within `cluster` |

use confdb::Value;
use confdb::edit::batch::PathEdit;
use confdb::{Handle, Path, Tree};

use super::CONFIGURATION;
use crate::api::objects::{ObjectRefused, TreeCommand};
use crate::database::waiting_clients::{ReplyKind, Written};

/// Root element of a cluster.conf.
const CLUSTER: &str = "cluster";

/// Sections of `cluster` that also appear as top-level objects.
const SECTIONS: [&str; 3] = ["logging", "totem", "uidgid"];

/// Converts a request with several edits.
pub(super) fn edits(steps: &[PathEdit]) -> Result<Written, ObjectRefused> {
    let about = steps.first().map_or_else(String::new, |step| path(step).to_string());
    let steps = steps.iter().map(placed).collect::<Result<_, _>>()?;
    Ok(Written { steps, about, confirmation: ReplyKind::Version })
}

/// Converts a request about one object. Returns `None` if it does not change the configuration.
pub(super) fn written(
    tree: &Tree,
    command: &TreeCommand,
) -> Result<Option<Written>, ObjectRefused> {
    let (object, confirmation, step) = match command {
        TreeCommand::Create { parent, name } => {
            let path = tree.path(*parent).join(name, None);
            let siblings = tree.children_named(*parent, name).count();
            let place = u32::try_from(siblings + 1).ok().and_then(core::num::NonZeroU32::new);
            let confirmation = ReplyKind::Object(tree.path(*parent).join(name, place));
            (*parent, confirmation, PathEdit::Append { object: path, keys: Vec::new() })
        }
        TreeCommand::Set { object, key, value } if concerns(tree, *object) => {
            let (key, value) = (key.clone(), text(key, value)?);
            let set = PathEdit::Set { object: tree.path(*object), key, value, create: false };
            (*object, ReplyKind::Done, set)
        }
        TreeCommand::Unset { object, key } => {
            let unset = PathEdit::Unset { object: tree.path(*object), key: key.clone() };
            (*object, ReplyKind::Done, unset)
        }
        TreeCommand::Delete(object) => {
            (*object, ReplyKind::Done, PathEdit::Delete(tree.path(*object)))
        }
        TreeCommand::Set { .. }
        | TreeCommand::Edit(_)
        | TreeCommand::List { .. }
        | TreeCommand::Find(_)
        | TreeCommand::Watch { .. }
        | TreeCommand::Unwatch(_) => return Ok(None),
    };
    // Missing objects and the top-level objects of the configuration are refused by the caller.
    let stays = matches!(command, TreeCommand::Delete(_)) && path(&step).segments().len() == 1;
    if !concerns(tree, object) || stays {
        return Ok(None);
    }
    let about = path(&step).to_string();
    Ok(Some(Written { steps: vec![placed(&step)?], about, confirmation }))
}

/// Whether the object exists and is part of the configuration.
fn concerns(tree: &Tree, object: Handle) -> bool {
    let path = tree.path(object);
    path.segments().first().is_some_and(|top| CONFIGURATION.contains(&top.name.as_str()))
}

/// Converts a value to the text of an attribute.
fn text(key: &str, value: &Value) -> Result<String, ObjectRefused> {
    let refused = || ObjectRefused::Value { key: key.to_owned(), expected: "text in UTF-8" };
    value.as_text().map(str::to_owned).ok_or_else(refused)
}

/// The path of the object that an edit affects.
const fn path(step: &PathEdit) -> &Path {
    match step {
        PathEdit::Set { object, .. }
        | PathEdit::Create(object)
        | PathEdit::Append { object, .. }
        | PathEdit::Unset { object, .. }
        | PathEdit::Delete(object) => object,
    }
}

/// Converts an edit of the object tree to one of cluster.conf.
fn placed(step: &PathEdit) -> Result<PathEdit, ObjectRefused> {
    Ok(match step {
        PathEdit::Set { object, key, value, create } => PathEdit::Set {
            object: place(object, &[key])?,
            key: key.clone(),
            value: value.clone(),
            create: *create || is_implicit(object),
        },
        PathEdit::Create(object) => PathEdit::Create(place(object, &[])?),
        PathEdit::Append { object, keys } => {
            let names: Vec<&str> = keys.iter().map(|(name, _)| name.as_str()).collect();
            PathEdit::Append { object: place(object, &names)?, keys: keys.clone() }
        }
        PathEdit::Unset { object, key } => {
            PathEdit::Unset { object: place(object, &[key])?, key: key.clone() }
        }
        PathEdit::Delete(object) => PathEdit::Delete(place(object, &[])?),
    })
}

/// Whether an element appears in the tree even if it is not in cluster.conf, so that an edit may
/// have to create it. Other elements of that kind come from the settings of this host and do not
/// belong to the shared configuration.
fn is_implicit(shown: &Path) -> bool {
    let names: Vec<&str> = shown.segments().iter().map(|step| step.name.as_str()).collect();
    matches!(names.as_slice(), ["cluster", "cman"] | ["totem" | "logging"])
}

/// Path in cluster.conf of an object whose keys `keys` will change.
fn place(shown: &Path, keys: &[&str]) -> Result<Path, ObjectRefused> {
    let names: Vec<&str> = shown.segments().iter().map(|step| step.name.as_str()).collect();
    let key = keys.iter().find_map(|key| Some((*key, derived(&names, Some(key))?)));
    let whole = derived(&names, None).map(|instead| ("", instead));
    if let Some((key, instead)) = key.or(whole) {
        let path = if key.is_empty() { shown.to_string() } else { format!("{shown}.{key}") };
        return Err(ObjectRefused::Derived { path, instead });
    }
    match names.first() {
        Some(&CLUSTER) => Ok(shown.clone()),
        Some(top) if SECTIONS.contains(top) => {
            let inside = Path::root().join(CLUSTER, None);
            let steps = shown.segments().iter();
            Ok(steps.fold(inside, |path, step| path.join(&step.name, step.index)))
        }
        Some(_) | None => Err(ObjectRefused::Elsewhere(shown.to_string())),
    }
}

/// For a derived object or key: what to change instead.
fn derived(names: &[&str], key: Option<&str>) -> Option<&'static str> {
    match (names, key) {
        (["cluster", "cman"], Some("nodename")) => {
            Some("it is the name of this node alone, from its local.conf or its start")
        }
        (["totem"], Some("nodeid")) => Some("write nodeid of this node's cluster.clusternodes"),
        (["totem"], Some("version" | "vsftype")) => Some("it is always the same"),
        (["totem", "interface", ..], _) => Some(
            "write cluster.cman.port, cluster.cman.multicast.addr, or the node's name in \
             cluster.clusternodes",
        ),
        (["quorum", ..], _) => {
            Some("write expected_votes, two_node and others of cluster.cman, or votes of nodes")
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests;
