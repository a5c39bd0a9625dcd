//! Questions about fence devices and resources. The functions block, and each call of an agent has
//! a timeout.

use std::io;

pub use fence::tools::check::Checked as DeviceCheck;
use fence::tools::{HostPaths, check};
use resources::order::Layout;
use resources::{Folders, Plan, Types, rg_test};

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
