//! Derives the cluster policy and the local services from the configuration.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use client::Error;
use client::tasks::Daemon;
use confdb::cluster::modes::Modes;
use confdb::tree::{Handle, Tree};
use fence::plan::Plan as FencePlan;
use fence::tools::HostPaths;
use resources::backend::ResourceBackend;
use resources::{Folders, Plan, Service, Types};

use crate::clones::ClonePolicy;
use crate::policy::{ClusterPolicy, Domain, NodePolicy, Policy};

/// Configuration that the cluster applies.
pub(super) struct Text {
    pub(super) version: u64,
    pub(super) text: Vec<u8>,
    /// Id of this node.
    pub(super) me: u32,
    /// Ids and names of the cluster nodes.
    pub(super) nodes: Vec<(u32, String)>,
    /// Whether two nodes that lose each other both stay quorate (two-node mode).
    pub(super) contest: bool,
}

impl Text {
    /// An earlier configuration, of which only the resources of this node matter.
    pub(super) fn former(text: Vec<u8>, me: &client::Node) -> Self {
        Self { version: 0, text, me: me.id, nodes: vec![(me.id, me.name.clone())], contest: false }
    }
}

/// Reads the active configuration of the cluster.
pub(super) async fn text(daemon: &Daemon) -> Result<Text, Error> {
    let ask = |daemon: &mut client::Connection| {
        let (running, status, nodes) = (daemon.running()?, daemon.status()?, daemon.nodes()?);
        let nodes = nodes.into_iter().map(|node| (node.id, node.name)).collect();
        let (version, contest) = (status.config_version, status.two_node);
        Ok(Text { version, text: running.text.to_vec(), me: status.me.id, nodes, contest })
    };
    daemon.ask(ask).await
}

/// Parsed configuration.
pub(super) struct Settings {
    pub(super) text: Vec<u8>,
    pub(super) policies: ClusterPolicy,
    pub(super) services: BTreeMap<String, Arc<Service>>,
    /// Probable mistakes in the configuration.
    pub(super) warnings: Vec<String>,
    pub(super) has_witness: bool,
    /// The known agents and the configuration, if a resource has no agent.
    pub(super) lacks_agent: Option<Box<(Types, Tree)>>,
}

impl Settings {
    /// Parses the configuration, and queries the metadata of the agents that it uses.
    pub(super) async fn read(text: Text) -> Self {
        let tree = confdb::load::xml::load("cluster.conf", &text.text).tree;
        let mut types = Types::new();
        let mut warnings = types.learn(&tree, &Folders::default()).await;
        let plan = Plan::read(&tree, &types);
        warnings.extend(plan.warnings.iter().map(|warning| format!("cluster.conf: {warning}")));
        let policies = cluster_policy(&tree, &plan, &text.nodes);
        let policies = ClusterPolicy { version: text.version, contest: text.contest, ..policies };
        let services = definitions(&plan, &policies, text.me);
        let has_witness = confdb::witness::of(&tree).is_some();
        let mut resources = plan.services.iter().flat_map(|it| it.root.all());
        let is_missing = resources.any(|it| matches!(it.means, ResourceBackend::Missing(_)));
        let lacks_agent = is_missing.then(|| Box::new((types, tree)));
        Self { text: text.text, policies, services, warnings, has_witness, lacks_agent }
    }
}

impl Settings {
    /// Names of the services whose resources, attributes or failover domain have changed.
    pub(super) fn redefined(
        &self,
        policies: &ClusterPolicy,
        services: &BTreeMap<String, Arc<Service>>,
    ) -> Vec<String> {
        let differs = |(name, old): &(&String, &Arc<Service>)| {
            let domain = old.policy.domain.as_deref().unwrap_or_default().to_lowercase();
            self.services.get(*name).is_some_and(|new| new != *old)
                || self.policies.domains.get(&domain) != policies.domains.get(&domain)
        };
        services.iter().filter(differs).map(|(name, _)| name.clone()).collect()
    }
}

/// The policy of a configuration, without its version and the two-node mode. `nodes` are the ids
/// and names of the cluster nodes.
#[must_use]
pub fn cluster_policy(tree: &Tree, plan: &Plan, nodes: &[(u32, String)]) -> ClusterPolicy {
    let fences = FencePlan::read(tree);
    let modes = Modes::read(tree);
    let node = |(id, name): &(u32, String)| {
        let fenced = fences.by_name(name).is_some_and(|node| !node.methods.is_empty());
        let standby = modes.standby.iter().any(|it| it.eq_ignore_ascii_case(name));
        (*id, NodePolicy { name: name.clone(), fenced, standby })
    };
    let id = |name: &str| {
        let named = nodes.iter().find(|(_, it)| it.eq_ignore_ascii_case(name));
        named.map(|(id, _)| *id)
    };
    let domain = |domain: &resources::Domain| {
        let member = |(name, priority): &(String, u32)| Some((id(name)?, *priority));
        let members = domain.nodes.iter().filter_map(member).collect();
        let resources::Domain { ordered, restricted, nofailback, .. } = *domain;
        (domain.name.to_lowercase(), Domain { ordered, restricted, nofailback, members })
    };
    ClusterPolicy {
        maintenance: modes.maintenance,
        leases_suffice: confdb::cluster::lease::replaces_fencing(tree),
        nodes: nodes.iter().map(node).collect(),
        domains: plan.domains.iter().map(domain).collect(),
        services: plan.services.iter().filter(is_plain).map(named_policy).collect(),
        clones: clones(plan),
        ..ClusterPolicy::default()
    }
}

fn is_plain(service: &&Service) -> bool {
    !service.is_clone() && service.promotes().is_none()
}

fn clones(plan: &Plan) -> BTreeMap<String, ClonePolicy> {
    let clone = |service: &Service| {
        let primary = plan.services.iter().find(|it| it.promotes() == Some(&service.name));
        let (name, instance) = named_policy(service);
        (name, ClonePolicy { instance, primary: primary.map(named_policy) })
    };
    plan.services.iter().filter(|it| it.is_clone()).map(clone).collect()
}

/// The resources of all services on node `me`. The instances of other nodes have none here: their
/// probes would find the instance of this node.
fn definitions(plan: &Plan, policies: &ClusterPolicy, me: u32) -> BTreeMap<String, Arc<Service>> {
    let by_name = plan.services_by_name();
    let definition = |name: String| {
        let clone = policies.clone_of(&name);
        let mut service = (*by_name.get(clone.unwrap_or(&name))?).clone();
        if clone.is_some() && policies.node_of(&name) != Some(me) {
            service.root.children.clear();
        }
        service.name.clone_from(&name);
        Some((name, Arc::new(service)))
    };
    policies.clone().with_instances().services.into_keys().filter_map(definition).collect()
}

fn named_policy(service: &Service) -> (String, Policy) {
    (service.name.clone(), policy(service))
}

fn policy(service: &Service) -> Policy {
    let policy = &service.policy;
    Policy {
        autostart: policy.autostart,
        exclusive: policy.exclusive,
        domain: policy.domain.clone(),
        recovery: policy.recovery,
        max_restarts: policy.max_restarts,
        restart_expire: policy.restart_expire.as_secs(),
        depend: policy.depend.clone(),
        with: policy.with.clone(),
        depend_hard: policy.depend_hard,
        apart_from: policy.apart_from.iter().cloned().collect(),
        fences: policy.fence_on_failed_stop,
        claims: service.claims(),
        leases: service.leases(),
        database: service.database().filter(|_| is_plain(&service)).map(ToString::to_string),
    }
}

/// Path of the log file: configured for `rgmanager`, or the default.
pub(super) fn log_file(text: &[u8], paths: &HostPaths) -> PathBuf {
    let tree = confdb::load::xml::load("cluster.conf", text).tree;
    let configured = || {
        let cluster = tree.children_named(Handle::ROOT, "cluster").next()?;
        let logging = tree.children_named(cluster, "logging").next()?;
        let mut daemons = tree.children_named(logging, "logging_daemon");
        let own = daemons.find(|it| text_of(&tree, *it, "name").as_deref() == Some("rgmanager"))?;
        text_of(&tree, own, "logfile").map(PathBuf::from)
    };
    configured().unwrap_or_else(|| paths.log_dir.join("rgmanager.log"))
}

fn text_of(tree: &Tree, object: Handle, key: &str) -> Option<String> {
    let text = tree.key(object, key)?.value.as_text()?.trim();
    (!text.is_empty()).then(|| text.to_owned())
}
