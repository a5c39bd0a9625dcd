//! Command-line tools: `fence_tool` and `fence_node`, compatible with CMAN, `dlm_fenced` for
//! `dlm_controld`, `cluster-lock`, and the fence agent `fenced_watchdog`.
//!
//! Output and exit statuses of the first two equal those of CMAN byte for byte, because scripts
//! parse them. Only new options print something else.

pub mod check;
pub mod dlm;
pub mod domain;
pub mod lock;
pub mod node;
pub mod watchdog;

use client::{Connection, Error};
pub use runtime::host_paths::HostPaths;

use crate::plan::Plan;

/// Connects to the cluster daemon of this node as client `name`.
fn connect(paths: &HostPaths, name: &str) -> Result<Connection, Error> {
    Connection::open(&paths.socket, name)
}

/// Reads the fence configuration from the configuration that the cluster is running.
fn plan(paths: &HostPaths, name: &str) -> Result<(Plan, client::Status), Error> {
    let mut daemon = connect(paths, name)?;
    let running = daemon.running()?;
    let tree = confdb::load::xml::load("cluster.conf", &running.text).tree;
    Ok((Plan::read(&tree), daemon.status()?))
}
