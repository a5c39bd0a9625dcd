//! Questions about the fence devices, the resources and the root in memory of this host. The
//! functions block, and each call of an agent has a timeout.

use std::io;
use std::sync::Arc;

pub use fence::tools::check::Checked as DeviceCheck;
use fence::tools::{HostPaths, check};
pub use memroot::report::Problem as MemoryRootProblem;
use resources::order::Layout;
use resources::runner::Host;
use resources::{Folders, Plan, Runner, Service, Types, rg_test};

fn block_on<T>(work: impl Future<Output = T>) -> io::Result<T> {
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

/// Describes which resources start and stop when one `cluster.conf` replaces another, one line for
/// each effect on a service. Texts in other formats have no services.
///
/// # Errors
/// The process has too many open files.
pub fn resource_changes(old: &[u8], new: &[u8]) -> io::Result<Vec<String>> {
    let plan = async |text: &[u8]| {
        let (tree, mut types) = (confdb::load::xml::load("cluster.conf", text).tree, Types::new());
        // Without its metadata, an agent counts as one that every change restarts.
        drop(types.learn(&tree, &Folders::default()).await);
        Plan::read(&tree, &types)
    };
    block_on(async { rg_test::changes(&plan(old).await, &plan(new).await) })
}

/// The resources of a service in a `cluster.conf`, each as `type:name`, in their start order.
#[must_use]
pub fn resources_of(text: &[u8], service: &str) -> Vec<String> {
    let plan = Plan::read(&confdb::load::xml::load("cluster.conf", text).tree, &Types::new());
    let Some(found) = plan.services.iter().find(|it| it.name == service) else { return Vec::new() };
    let layout = Layout::new(&found.root);
    let ids = layout.subtree(0).into_iter().map(|place| layout.resource(place).id());
    ids.filter(|id| id != service).collect()
}

/// Tests whether these services of a `cluster.conf` could start on this host, and starts nothing.
/// Returns those that could not, each with its reasons.
///
/// # Errors
/// The process has too many open files.
pub fn start_obstacles(text: &[u8], services: &[String]) -> io::Result<Vec<(String, Vec<String>)>> {
    block_on(async {
        let (tree, mut types) = (confdb::load::xml::load("cluster.conf", text).tree, Types::new());
        let faults = types.learn(&tree, &Folders::default()).await;
        let (plan, mut found) = (Plan::read(&tree, &types), Vec::new());
        let roots = plan
            .services
            .iter()
            .flat_map(|it| it.root.all().into_iter().map(move |root| (it, root)));
        for name in services {
            let reasons = match roots.clone().find(|(_, root)| root.id() == *name) {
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

/// Why the cluster daemons of this host would hang with its disk, although they should run in
/// memory. Empty while the root in memory is off.
#[must_use]
pub fn memory_root() -> Vec<MemoryRootProblem> {
    let setup = memroot::Setup::of_process();
    setup.map(|setup| memroot::report::Report::now(&setup).problems).unwrap_or_default()
}
