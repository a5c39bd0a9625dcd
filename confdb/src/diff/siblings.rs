//! Matches the objects of an old and a new tree.
//!
//! Objects with the same element and name match, even if the file was reordered. The exception is a
//! `clusternode`, which also matches by its id if it was renamed. Each object needs one lookup,
//! since a hostile configuration can have tens of thousands of siblings.

use core::num::NonZeroU32;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

use crate::tree::{Handle, Tree};

/// An object of the old tree, the new tree, or both.
pub(super) struct Pair {
    pub(super) element: String,
    /// Number among its siblings with the same element, in the new tree if possible. `None` if
    /// there is only one.
    pub(super) index: Option<NonZeroU32>,
    /// Name of the object, from its identifying keys.
    pub(super) title: Option<String>,
    /// The object has a name, or is empty. It is then added or removed as a whole.
    pub(super) whole: bool,
    pub(super) old: Option<Handle>,
    pub(super) new: Option<Handle>,
}

/// Identifies an object: its element and its identifying keys.
type Identity = (String, Option<String>);

/// Pairs the children of two matching objects: first those of the new tree in their order, then the
/// removed ones.
pub(super) fn matched(
    old_tree: &Tree,
    old: Option<Handle>,
    new_tree: &Tree,
    new: Option<Handle>,
) -> Vec<Pair> {
    let old_children = old.map_or(&[][..], |object| old_tree.children(object));
    let new_children = new.map_or(&[][..], |object| new_tree.children(object));
    let partners = partners(old_tree, old_children, new_tree, new_children);
    let taken: BTreeSet<Handle> = partners.values().copied().collect();
    let mut pairs = Vec::new();
    for (child, index) in numbered(new_tree, new_children) {
        let partner = partners.get(&child).copied();
        pairs.push(pair(new_tree, child, index, partner, Some(child)));
    }
    for (child, index) in numbered(old_tree, old_children) {
        if !taken.contains(&child) {
            pairs.push(pair(old_tree, child, index, Some(child), None));
        }
    }
    pairs
}

/// Maps each new object to the matching old one.
fn partners(
    old_tree: &Tree,
    old: &[Handle],
    new_tree: &Tree,
    new: &[Handle],
) -> BTreeMap<Handle, Handle> {
    let mut waiting: BTreeMap<Identity, VecDeque<Handle>> = BTreeMap::new();
    for &child in old {
        waiting.entry(identity(old_tree, child)).or_default().push_back(child);
    }
    let mut partners = BTreeMap::new();
    let mut alone = Vec::new();
    for &child in new {
        match waiting.get_mut(&identity(new_tree, child)).and_then(VecDeque::pop_front) {
            Some(old) => {
                partners.insert(child, old);
            }
            None => alone.push(child),
        }
    }
    let left = waiting.into_values().flatten();
    let mut by_id: BTreeMap<String, Handle> =
        left.filter_map(|child| Some((node_id(old_tree, child)?, child))).collect();
    for child in alone {
        let old = node_id(new_tree, child).and_then(|id| by_id.remove(&id));
        partners.extend(old.map(|old| (child, old)));
    }
    partners
}

fn pair(
    tree: &Tree,
    object: Handle,
    index: Option<NonZeroU32>,
    old: Option<Handle>,
    new: Option<Handle>,
) -> Pair {
    let (element, title) = identity(tree, object);
    // A heuristic is identified by its command line.
    let is_command = tree.key(object, "program").is_some();
    let title = title.map(|it| if is_command { text::secrets::redact("program", &it) } else { it });
    let bare = tree.keys(object).is_empty() && tree.children(object).is_empty();
    Pair { whole: title.is_some() || bare, element, index, title, old, new }
}

/// Numbers the siblings with the same element, from 1.
fn numbered(tree: &Tree, children: &[Handle]) -> Vec<(Handle, Option<NonZeroU32>)> {
    let mut counts: BTreeMap<&str, u32> = BTreeMap::new();
    let mut ordinals = Vec::with_capacity(children.len());
    for &child in children {
        let count = counts.entry(tree.name(child)).or_default();
        *count += 1;
        ordinals.push((child, *count));
    }
    let number = |(child, ordinal): (Handle, u32)| {
        let several = counts.get(tree.name(child)).is_some_and(|count| *count > 1);
        (child, NonZeroU32::new(ordinal).filter(|_| several))
    };
    ordinals.into_iter().map(number).collect()
}

fn identity(tree: &Tree, object: Handle) -> Identity {
    /// Identifying keys, by priority.
    const NAMING: [&str; 6] = ["name", "ref", "address", "program", "uid", "mark"];
    let value = |key: &str| tree.key(object, key).map(|key| key.value.to_string());
    let name = NAMING.iter().find_map(|key| value(key));
    let title = match (name, value("subsys")) {
        (Some(name), Some(part)) => Some(format!("{name} {part}")),
        (name, _) => name,
    };
    (tree.name(object).to_owned(), title)
}

fn node_id(tree: &Tree, object: Handle) -> Option<String> {
    let is_node = tree.name(object) == "clusternode";
    tree.key(object, "nodeid").filter(|_| is_node).map(|key| key.value.to_string())
}
