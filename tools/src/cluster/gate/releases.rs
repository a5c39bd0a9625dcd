//! Objections to new settings of services that the `rgmanager` of some node does not support.

use std::collections::BTreeSet;

use confdb::resources::checks::is_check;
use confdb::{Handle, Tree};

use crate::cluster::backend::Inspect;
use crate::cluster::edit::{descendants, find, value};
use crate::cluster::finding::{Finding, Level};
use crate::cluster::modes::managers_before;

struct Feature {
    /// Version of the rules of `rgmanager` that introduced it.
    rules: u32,
    level: Level,
    is_used_by: fn(&Tree, Handle) -> bool,
    consequence: &'static str,
}

const FEATURES: [Feature; 3] = [
    Feature {
        rules: 1,
        level: Level::Warning,
        is_used_by: |tree, it| ["with", "apart_from"].iter().any(|key| tree.key(it, key).is_some()),
        consequence: "rgmanager of release 0.2 or earlier runs there, so that services do not run \
                      together or apart yet",
    },
    Feature {
        rules: 2,
        level: Level::Problem,
        is_used_by: |tree, it| {
            tree.name(it) == "clone" || value(tree, it, "with").starts_with("clone:")
        },
        consequence: "its rgmanager does not support clones, so none would run",
    },
    Feature {
        rules: 4,
        level: Level::Problem,
        is_used_by: |tree, it| is_check(tree.name(it)),
        consequence: "its rgmanager does not support health checks, and would stop the service",
    },
];

/// The features that a child of `<rm>` uses more often in `new`, and that some manager lacks.
pub(super) fn unsupported(cluster: &dyn Inspect, old: &Tree, new: &Tree) -> Vec<Finding> {
    let users = |tree: &Tree, feature: &Feature| {
        let services = find(tree, "cluster.rm").into_iter().flat_map(|rm| tree.children(rm));
        let mut names = Vec::new();
        for service in services.copied() {
            let elements = descendants(tree, service).into_iter().chain([service]);
            let uses = elements.filter(|it| (feature.is_used_by)(tree, *it)).enumerate();
            names.extend(uses.map(|(number, _)| (value(tree, service, "name"), number)));
        }
        BTreeSet::from_iter(names)
    };
    let finding = |feature: &Feature| match managers_before(cluster, feature.rules) {
        Ok(nodes) if nodes.is_empty() => None,
        Ok(nodes) => {
            let problem =
                Finding::problem(nodes, feature.consequence, "upgrade it: cluster upgrade");
            Some(Finding { level: feature.level, ..problem })
        }
        Err(unknown) => Some(unknown),
    };
    let added = FEATURES.iter().filter(|it| !users(new, it).is_subset(&users(old, it)));
    added.filter_map(finding).collect()
}
