//! The directory in which all programs of a node keep their persistent state.

use std::path::PathBuf;

/// The directory unless `CLUSTER_LIB_DIR` names another one.
pub const DEFAULT_LIB_DIR: &str = "/var/lib/cluster";

/// The directory for this process. An empty variable counts as not set.
#[must_use]
pub fn lib_dir() -> PathBuf {
    let moved = std::env::var_os("CLUSTER_LIB_DIR").filter(|it| !it.is_empty());
    moved.map_or_else(|| DEFAULT_LIB_DIR.into(), PathBuf::from)
}
