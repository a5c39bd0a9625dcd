//! Finds elements and attributes in the tree of a configuration.

use confdb::boolean::parse_bool;
use confdb::{Handle, Path, Tree};

/// The attribute that lets a service start without an operator.
pub(super) const AUTOSTART: &str = "autostart";

/// The elements with this path. Without an index, all siblings with the name match.
pub(super) fn find(tree: &Tree, path: &str) -> Vec<Handle> {
    path.parse().map_or_else(|_| Vec::new(), |path: Path| tree.find(&path))
}

/// The first element with this path and name.
pub(super) fn find_named(tree: &Tree, path: &str, name: &str) -> Option<Handle> {
    find(tree, path).into_iter().find(|it| value(tree, *it, "name") == name)
}

/// The names of the elements with this path.
pub(super) fn names(tree: &Tree, path: &str) -> Vec<String> {
    find(tree, path).into_iter().map(|it| value(tree, it, "name")).collect()
}

/// All objects of a tree.
pub(super) fn descendants(tree: &Tree, object: Handle) -> Vec<Handle> {
    let mut found: Vec<Handle> = tree.children(object).to_vec();
    let mut next = 0;
    while let Some(object) = found.get(next).copied() {
        found.extend(tree.children(object));
        next += 1;
    }
    found
}

/// The value of an attribute without surrounding blanks; empty if it is missing.
pub(super) fn value(tree: &Tree, object: Handle, key: &str) -> String {
    tree.key(object, key).map(|key| key.value.to_string().trim().to_owned()).unwrap_or_default()
}

/// The names of the clones with a primary.
pub(super) fn promotable_clones(tree: &Tree) -> Vec<String> {
    let mut clones = find(tree, "cluster.rm.clone");
    clones.retain(|it| parse_bool(&value(tree, *it, "promotable")) == Some(true));
    clones.into_iter().map(|it| value(tree, it, "name")).collect()
}
