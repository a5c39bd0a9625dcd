//! Resource manager for one node: starts, stops and monitors the resources of a `<service>`, such
//! as file systems, IP addresses and init scripts.
//!
//! The service manager chooses the node for each service. This crate only executes that
//! decision. Every action has a timeout. A service counts as stopped only if each of its resources
//! has stopped, because otherwise a failover could start it on two nodes.
//!
//! | module | purpose |
//! |---|---|
//! | [`plan`] | parses the `<rm>` section of the configuration |
//! | [`types`] | resource types, and metadata of the installed agents |
//! | [`backend`] | maps resources to agents, and attributes to their parameters |
//! | [`order`] | start order, stop order and recovery |
//! | [`delta`] | changes by a configuration reload |
//! | `schedule` | times of the health checks |
//! | `provider` | when the address of a hosting provider is claimed |
//! | [`runner`] | runs the agents |
//! | [`rg_test`] | the command `rg_test` |
//!
//! Only [`runner`], [`rg_test`], the health checks in `check` and the query for agent metadata do
//! I/O.

pub mod backend;
mod check;
pub mod delta;
pub mod order;
pub mod plan;
mod provider;
pub mod rg_test;
pub mod runner;
mod schedule;
pub mod types;

pub use self::check::{Check, CheckResult, InvalidCheck, checks_of};
pub use self::plan::claims::{Claim, disks_by_uuid};
pub use self::provider::{MissingCommand, Provider, Routing};
pub use self::runner::shared::{Primary, Shared, Vetoes};
pub use plan::{Domain, Plan, Policy, Recovery, Resource, Role, Service, Warning};
pub use runner::{Applied, Checked, Failure, Found, Outcome, Runner};
pub use types::{Folders, Types};

/// Writes an executable file for a test. A separate `sh` process does it: if this process had the
/// file open for writing, a test in another thread could fork and inherit the descriptor, and
/// `exec` would fail with ETXTBSY ("Text file busy").
#[cfg(test)]
fn install(program: &std::path::Path, text: &str) {
    let write = "printf %s \"$1\" >\"$0\" && chmod 755 \"$0\"";
    let mut shell = std::process::Command::new("sh");
    let status = shell.args(["-c", write]).arg(program).arg(text).status();
    assert!(status.is_ok_and(|it| it.success()), "cannot write {}", program.display());
}
