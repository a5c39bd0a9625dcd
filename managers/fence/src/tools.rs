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

use crate::domain::Domain;
use crate::plan::Plan;
use crate::shell::control::{Answer, Asker, ControlRequest};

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

/// The fence domain as the local `fenced` has it; empty if that does not reply.
fn domain_state(paths: &HostPaths) -> Domain {
    let answer = Asker::open(&paths.run_dir).and_then(|mut it| it.look(&ControlRequest::Domain));
    if let Ok(Answer::Domain(view)) = answer { view.domain } else { Domain::default() }
}
