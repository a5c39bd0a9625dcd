//! Cycles between the top-level modules of `confdb`. A module includes the files in its directory.

use std::collections::{BTreeMap, BTreeSet};

use super::{Source, nothing, sources};

/// The first name of each path in this file that starts at the root of the crate. Unit tests do not
/// count, and neither does `pub use`.
fn used_modules(source: &Source, depth: usize) -> BTreeSet<String> {
    let is_in_name = |letter: char| letter.is_alphanumeric() || letter == '_';
    let mut used = BTreeSet::new();
    for (_, line) in source.code().take_while(|(_, line)| *line != "mod tests {") {
        if line.trim_start().starts_with("pub use ") {
            continue;
        }
        let line = line.replace(&"super::".repeat(depth), "crate::");
        for path in line.split("crate::").skip(1) {
            let names: Vec<&str> = match path.strip_prefix('{') {
                Some(list) => list.split(", ").collect(),
                None => vec![path],
            };
            for name in names {
                used.insert(name.chars().take_while(|letter| is_in_name(*letter)).collect());
            }
        }
    }
    used
}

#[test]
fn the_modules_of_confdb_form_no_cycle() {
    let mut uses: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    for source in sources().iter().filter(|source| !source.is_test()) {
        let Some(path) = source.path.strip_prefix("confdb/src/") else { continue };
        if path == "lib.rs" {
            continue;
        }
        let module = path.split(['/', '.']).next().unwrap_or(path);
        let mut used = used_modules(source, path.split('/').count());
        used.remove(module);
        uses.entry(module.to_owned()).or_default().extend(used);
    }
    assert!(uses["load"].contains("tree"), "the imports were not found: {uses:?}");

    // `crate::Tree` would hide which module is used.
    let unknown = uses.values().flatten().filter(|name| !uses.contains_key(*name));
    let unknown: Vec<String> = unknown.cloned().collect();
    nothing(&unknown, "import these from their module, not from the root of the crate");

    while let Some(leaf) = uses.iter().find(|(_, used)| used.is_empty()).map(|it| it.0.clone()) {
        uses.remove(&leaf);
        for used in uses.values_mut() {
            used.remove(&leaf);
        }
    }
    let left: Vec<String> = uses.iter().map(|(name, used)| format!("{name}: {used:?}")).collect();
    nothing(&left, "these modules are in a cycle, or use one");
}
