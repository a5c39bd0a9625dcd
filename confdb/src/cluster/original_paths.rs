//! Paths in the problems of a tree that was converted from a `corosync.conf`.

use std::collections::BTreeMap;

use crate::error::Problem;
use crate::tree::{Handle, Tree};

/// Replaces the paths in problems by those of the `corosync.conf`, since users never see the
/// converted tree.
pub(super) fn restore_paths(tree: &Tree, problems: &mut [Problem]) {
    let Some(written) = tree.original() else { return };
    let positions = positions(written);
    for problem in problems.iter_mut().filter(|problem| problem.source == tree.source()) {
        let position = (problem.line.unwrap_or_default(), problem.column.unwrap_or_default());
        if let Some((object, key)) = positions.get(&position) {
            let path = written.path(*object);
            let path = key.iter().fold(path, |path, key| path.join(key, None));
            problem.path = path.to_string();
        }
    }
}

/// Index of all sections and keys by line and column.
fn positions(written: &Tree) -> BTreeMap<(u32, u32), (Handle, Option<&str>)> {
    let mut positions = BTreeMap::new();
    let mut waiting = vec![Handle::ROOT];
    while let Some(object) = waiting.pop() {
        let section = written.position(object).map(|position| (position, None));
        let keys = written.keys(object).iter();
        let keys = keys.filter_map(|key| Some((key.position?, Some(key.name.as_str()))));
        for (position, key) in section.into_iter().chain(keys) {
            positions.insert((position.line, position.column), (object, key));
        }
        waiting.extend(written.children(object));
    }
    positions
}
