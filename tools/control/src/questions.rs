//! Questions about the fence devices, the resources and the root in memory of this host. The
//! functions block, and each call of an agent has a timeout.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use std::sync::Arc;

pub use fence::tools::check::Checked as DeviceCheck;
use fence::tools::{HostPaths, check};
pub use memroot::report::Problem as MemoryRootProblem;
use resources::runner::Host;
use resources::{Folders, Plan, Runner, Service, Types, rg_test};

pub(crate) fn block_on<T>(work: impl Future<Output = T>) -> io::Result<T> {
    Ok(tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(work))
}

/// Requests the power state of each node from its fence devices. `client` is the name of the
/// calling program.
///
/// # Errors
/// The cluster daemon does not reply.
pub fn fence_devices(client: &str) -> io::Result<Vec<DeviceCheck>> {
    block_on(check::check_all(&HostPaths::of_process(), client))?.map_err(io::Error::other)
}

/// Requests the power state of silent nodes from the fence devices of Pacemaker, until the cluster
/// daemon ends. Returns the reason of the end.
#[must_use]
pub fn watch_power() -> io::Error {
    let ended = block_on(fence::power::pacemaker::serve(&HostPaths::of_process()));
    ended.map_or_else(|why| why, |Err(why)| io::Error::other(why))
}

/// Describes which resources start and stop when one `cluster.conf` replaces another, one line for
/// each effect on a service. Texts in other formats have no services.
///
/// # Errors
/// The process has too many open files.
pub fn resource_changes(old: &[u8], new: &[u8]) -> io::Result<Vec<String>> {
    // Without its metadata, an agent counts as one that every change restarts.
    block_on(async { rg_test::changes(&read_plan(old).await.0, &read_plan(new).await.0) })
}

/// The services of a `cluster.conf`, and the errors of agents whose metadata cannot be read.
async fn read_plan(text: &[u8]) -> (Plan, Vec<String>) {
    let (tree, mut types) = (confdb::load::xml::load("cluster.conf", text).tree, Types::new());
    let faults = types.learn(&tree, &Folders::default()).await;
    (Plan::read(&tree, &types), faults)
}

/// Tests whether these services of a `cluster.conf` could start on this host, and starts nothing.
/// Returns those that could not, each with its reasons.
///
/// # Errors
/// The process has too many open files.
pub fn start_obstacles(text: &[u8], services: &[String]) -> io::Result<Vec<(String, Vec<String>)>> {
    block_on(async {
        let ((plan, faults), mut found) = (read_plan(text).await, Vec::new());
        let roots = plan
            .services
            .iter()
            .flat_map(|it| it.root.all().into_iter().map(move |root| (it, root)));
        let roots: BTreeMap<String, _> = roots.map(|it| (it.1.id(), it)).rev().collect();
        for name in services {
            let reasons = match roots.get(name).copied() {
                Some((service, root)) => {
                    let part = Service { root: root.clone(), ..service.clone() };
                    let preview =
                        Runner::new(Host::default(), Arc::new(|_| {})).preview(&part).await;
                    preview
                        .obstacles
                        .iter()
                        .map(|it| format!("{}: {}", it.resource, it.reason))
                        .collect()
                }
                None => vec!["its definition is invalid".to_owned()],
            };
            if !reasons.is_empty() {
                found.push((name.clone(), [faults.clone(), reasons].concat()));
            }
        }
        found
    })
}

/// Whether the critical resources of a service in a `cluster.conf` run on this host. The probe
/// keeps its files in the directory `scratch`, apart from those of `rgmanager`.
///
/// # Errors
/// The process has too many open files.
pub fn is_up(text: &[u8], service: &str, scratch: &Path) -> io::Result<bool> {
    block_on(async {
        let (plan, _) = read_plan(text).await;
        let Some(service) = plan.services.iter().find(|it| it.name == service) else {
            return false;
        };
        let run_dir = HostPaths::of_process().run_dir;
        let host = Host { work: scratch.join("agents"), run_dir, ..Host::default() };
        let found = Runner::new(host, Arc::new(|_| {})).probe(service).await;
        // A service without resources of its own is never up.
        found.is_up
            || found.stopped.is_empty() && found.unsure.is_empty() && found.unanswered.is_empty()
    })
}

/// Why the cluster daemons of this host would hang with its disk, although they should run in
/// memory. Empty while the root in memory is off.
#[must_use]
pub fn memory_root() -> Vec<MemoryRootProblem> {
    match memroot::Setup::of_process() {
        Ok(setup) => memroot::report::Report::now(&setup).problems,
        Err(why) => {
            let what = format!("the root in memory was not checked: {why}");
            vec![MemoryRootProblem { what, remedy: "correct that variable".to_owned() }]
        }
    }
}
