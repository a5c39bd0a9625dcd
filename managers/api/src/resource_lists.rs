//! The resources of the services, as the configuration lists them.

use std::collections::BTreeMap;

use resources::order::Layout;
use resources::{Plan, Service, Types};

/// The resources of each service and clone in a `cluster.conf`, each as `type:name`, in their start
/// order.
#[must_use]
pub fn resource_lists(text: &[u8]) -> BTreeMap<String, Vec<String>> {
    let plan = Plan::read(&confdb::load::xml::load("cluster.conf", text).tree, &Types::new());
    let list = |service: &Service| {
        let layout = Layout::new(&service.root);
        let ids = layout.subtree(0).into_iter().map(|place| layout.resource(place).id());
        (service.name.clone(), ids.filter(|id| *id != service.name).collect())
    };
    plan.services.iter().map(list).collect()
}
