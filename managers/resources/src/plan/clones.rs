//! Turns a `<clone>` into services: one that describes its instances, and for a promotable clone
//! its primary.
//!
//! The instances of a promotable clone consist of its first `ocf` resource. The primary is an
//! ordinary service on the node of an instance. It promotes that resource, and then starts all
//! other resources of the clone, such as an address.

use confdb::resources::clones::{is_single_node, needs_pacemaker};

use super::{FailureScope, Policy, Resource, Role, Service};
use crate::backend::ResourceBackend;

/// Meta attributes by which agents recognize a promotable clone, with their old and new names.
const PROMOTABLE: [(&str, &str); 3] =
    [("CRM_meta_promotable", "true"), ("CRM_meta_promoted_max", "1"), ("CRM_meta_master_max", "1")];

/// Attribute of the promoted resource with the name of its clone.
const CLONE: &str = "__clone";

impl Resource {
    /// The promotable clone whose agent this is, such as `clone:db`.
    pub(crate) fn clone_name(&self) -> Option<&str> {
        self.attributes.get(CLONE).filter(|_| self.role != Role::Plain)
    }

    /// Whether this is an IP address.
    pub(crate) fn is_address(&self) -> bool {
        let agents = ["heartbeat:IPaddr", "heartbeat:IPaddr2", "heartbeat:IPv6addr"];
        let is_its = |agent: &String| agents.contains(&agent.as_str());
        self.kind == "ip"
            || matches!(&self.means, ResourceBackend::Ocf { agent, .. } if is_its(agent))
    }
}

/// The instances of a clone, followed by its primary if it has one.
pub(super) fn services(mut root: Resource) -> Vec<Service> {
    let first_agent = root.children.iter().position(|it| it.kind == "ocf");
    let Some(index) = first_agent.filter(|_| root.attributes.is_yes("promotable")) else {
        root.children.iter_mut().for_each(refuse_single_node);
        if root.attributes.is_yes("promotable") {
            let why = "a promotable clone needs an ocf resource";
            root.means = ResourceBackend::Missing(why.to_owned());
        }
        return vec![instances(root)];
    };
    let mut promoted = root.children.remove(index);
    root.stake = FailureScope::Service;
    prepare(&mut promoted);
    promoted.attributes.0.insert(0, (CLONE.to_owned(), root.id()));
    let instance = Resource { role: Role::Instance, children: Vec::new(), ..promoted.clone() };
    promoted.role = Role::Primary;
    promoted.children.append(&mut root.children);
    let primary = Resource { kind: "service".to_owned(), children: vec![promoted], ..root.clone() };
    // The instances have the constraints of the clone, and the primary needs an instance.
    let policy =
        Policy { with: Some(root.id()), depend: None, depend_hard: true, ..Policy::of(&primary) };
    let primary = Service { name: primary.id(), policy, root: primary };
    vec![instances(Resource { children: vec![instance], ..root }), primary]
}

fn instances(root: Resource) -> Service {
    // No other node waits for an instance, so fencing its node would only stop more services.
    let fence_on_failed_stop = root.attributes.is_yes("hardrecovery");
    let policy = Policy { fence_on_failed_stop, ..Policy::of(&root) };
    Service { name: root.id(), policy, root }
}

/// Adds the meta attributes to the parameters of an agent, or refuses one that cannot be promoted.
fn prepare(resource: &mut Resource) {
    // A restart in place would change the role, or hide an interruption, from the other nodes.
    resource.stake = FailureScope::Service;
    resource.patience = super::RateLimit::default();
    resource.actions.retain(|action| action.name != "recover");
    let ResourceBackend::Ocf { agent, parameters } = &mut resource.means else { return };
    let has = |name: &str| resource.actions.iter().any(|action| action.name == name);
    let why = if needs_pacemaker(agent) {
        format!("{agent} finds its primary through Pacemaker")
    } else if has("promote") && has("demote") {
        parameters.extend(PROMOTABLE.map(|(name, value)| (name.to_owned(), value.to_owned())));
        return;
    } else {
        format!("{agent} lacks the actions promote and demote")
    };
    resource.means = ResourceBackend::Missing(why);
}

/// Keeps a clone from starting if it contains an address or a disk that only one node may use.
fn refuse_single_node(resource: &mut Resource) {
    if is_single_node(&resource.kind, |name| resource.attributes.get(name).map(str::to_owned)) {
        let why = "only one node may use it, and a clone runs on several";
        resource.means = ResourceBackend::Missing(why.to_owned());
    }
    resource.children.iter_mut().for_each(refuse_single_node);
}
