//! Asks a node to found a cluster, as an operator does.

use std::path::Path;

pub(crate) fn found(state_dir: &Path) {
    std::fs::create_dir_all(state_dir).expect("the directory is writable");
    std::fs::write(state_dir.join("new-cluster"), "").expect("the directory is writable");
}
