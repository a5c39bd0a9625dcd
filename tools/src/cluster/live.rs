//! The running cluster, as the daemon and the resource manager of this host see it.

use client::{Connection, Error, Node, NodeState, Step};
use health::Service;
use health::services::{NO_MANAGER, STILL_CHECKING, moves_with_another};
use serde::Deserialize;

use super::NAME;
use super::engine::connects_hosts;
use super::finding::{Finding, list};
use crate::cman::managers::service_status;
use crate::loader::{Environment, read_file};

/// State of the resource manager, from `clustat --json`. Empty if it does not run on this host.
#[derive(Clone, PartialEq, Eq, Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct ServiceStatus {
    pub(super) maintenance: bool,
    /// Version of the configuration that the resource managers use. Older releases do not report
    /// it.
    pub(super) config_version: Option<u64>,
    pub(super) members: Vec<Manager>,
    services: Option<Vec<PlacedService>>,
}

/// A node, as the resource manager sees it.
#[derive(Clone, PartialEq, Eq, Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct Manager {
    pub(super) name: String,
    /// Whether a resource manager runs there.
    pub(super) rgmanager: bool,
    pub(super) standby: bool,
}

/// A service, and the nodes that may run it.
#[derive(Clone, PartialEq, Eq, Debug, Default, Deserialize)]
#[serde(default)]
struct PlacedService {
    #[serde(flatten)]
    service: Service,
    nodes: Vec<Candidate>,
}

/// A node, and why a service cannot start there. The reason is empty if it can.
#[derive(Clone, PartialEq, Eq, Debug, Default, Deserialize)]
#[serde(default)]
struct Candidate {
    name: String,
    refuses: String,
}

impl ServiceStatus {
    pub(super) fn services(&self) -> impl Iterator<Item = &Service> {
        self.services.iter().flatten().map(|placed| &placed.service)
    }

    /// All services; `None` if no resource manager runs on this host.
    pub(super) fn into_services(self) -> Option<Vec<Service>> {
        Some(self.services?.into_iter().map(|placed| placed.service).collect())
    }

    /// The node with this name.
    pub(super) fn manager(&self, name: &str) -> Option<&Manager> {
        self.members.iter().find(|it| it.name == name)
    }

    /// Services that are starting, running or stopping on a node.
    pub(super) fn on(&self, node: &str) -> impl Iterator<Item = &Service> {
        self.services().filter(move |it| it.owner.as_deref() == Some(node))
    }

    /// Whether a node still checks which services run there. Until then, it can start none.
    pub(super) fn is_settling(&self) -> bool {
        let mut candidates = self.services.iter().flatten().flat_map(|it| &it.nodes);
        candidates.any(|candidate| candidate.refuses == STILL_CHECKING)
    }

    /// Describes the services that should run and do not, one line each.
    pub(super) fn not_running(&self) -> Vec<String> {
        let missing = self.services().filter(|it| it.wanted && !it.is_running());
        missing.map(|it| format!("{} is {}: {}", it.name, it.state, it.summary)).collect()
    }

    /// Describes the pending work of the resource managers on these nodes after their start. `None`
    /// if all services run, or wait for something else.
    pub(super) fn starting(&self, managers: &[&String]) -> Option<String> {
        let is_late = |name: &&&String| {
            let mut candidates = self.services.iter().flatten().flat_map(|it| &it.nodes);
            self.config_version == Some(0)
                || !self.manager(name).is_some_and(|it| it.rgmanager)
                || candidates.any(|it| it.name == ***name && it.refuses == NO_MANAGER)
        };
        if let Some(name) = managers.iter().find(is_late) {
            return Some(format!("rgmanager starts on {name}"));
        }
        let moves = |it: &Service| ["checking", "starting", "stopping"].contains(&&*it.state);
        let is_busy = self.is_settling() || self.services().any(moves);
        Some(self.not_running().join("; ")).filter(|lines| is_busy && !lines.is_empty())
    }

    /// The services on a node that will not move elsewhere: frozen and failed ones, and those that
    /// no other node can run.
    pub(super) fn stranded(&self, node: &str) -> Vec<Finding> {
        let one = |PlacedService { service, nodes }: &PlacedService| {
            let Service { name, state, frozen, .. } = service;
            let others = || nodes.iter().filter(|candidate| candidate.name != node);
            let problem =
                |what: String, remedy: String| Some(Finding::problem([node], what, remedy));
            if *frozen {
                return problem(
                    format!("{name} is frozen, and stays"),
                    format!("clusvcadm -U {name}"),
                );
            }
            if state == "failed" {
                let what = format!("{name} could not be stopped: {}", service.summary);
                return problem(what, format!("clustat -l -s {name}"));
            }
            // An instance of a clone stops with its node.
            if service.clone_name().is_some() {
                return None;
            }
            // A service that moves with another one can run where that one can.
            let is_able = |it: &Candidate| it.refuses.is_empty() || moves_with_another(&it.refuses);
            if others().any(is_able) {
                return None;
            }
            let why =
                others().map(|candidate| format!("{}: {}", candidate.name, candidate.refuses));
            let why = why.collect::<Vec<_>>().join("; ");
            let what = format!("{name} would stop, because no other node can run it ({why})");
            problem(what, "make another node able to run it, or accept that with --force".into())
        };
        let here = |it: &&PlacedService| it.service.owner.as_deref() == Some(node);
        self.services.iter().flatten().filter(here).filter_map(one).collect()
    }
}

/// Recommends a command for a host without `clusterd`.
fn remedy(environment: &Environment) -> &'static str {
    if uses_corosync_conf(environment) {
        "its cluster is configured in corosync.conf: use pcs, crm or ha-manager"
    } else {
        "run this on a member of the cluster; to start this one: cluster start"
    }
}

fn uses_corosync_conf(environment: &Environment) -> bool {
    let text = read_file(environment.file_in_use()).unwrap_or_default();
    connects_hosts(&String::from_utf8_lossy(&text))
}

pub(super) struct LiveCluster {
    pub(super) daemon: Connection,
    pub(super) environment: Environment,
    /// Name of this node.
    pub(super) here: String,
    pub(super) nodes: Vec<Node>,
}

impl LiveCluster {
    /// Connects to the daemon of this host.
    pub(super) fn open() -> Result<Self, Finding> {
        let environment = Environment::from_env();
        let hostname = nix::unistd::gethostname().unwrap_or_default();
        let ask = || {
            let mut daemon = Connection::open(&environment.socket, NAME)?;
            let (status, nodes) = (daemon.status()?, daemon.nodes()?);
            Ok::<_, Error>((daemon, status.me.name, nodes))
        };
        let (daemon, here, nodes) = ask().map_err(|why| {
            Finding::problem([hostname.to_string_lossy()], why.to_string(), remedy(&environment))
        })?;
        Ok(Self { daemon, environment, here, nodes })
    }

    /// Like `open`, for commands that stop units. Pacemaker and its engine run in other units.
    pub(super) fn open_with_units(remedy: &str) -> Result<Self, Finding> {
        // Corosync itself may run the cluster, and then there is no daemon to connect to.
        if !uses_corosync_conf(&Environment::from_env()) {
            return Self::open();
        }
        let hostname = nix::unistd::gethostname().unwrap_or_default();
        let what = "this cluster is configured in corosync.conf, and other units run it";
        Err(Finding::problem([hostname.to_string_lossy()], what, remedy))
    }

    /// Finds a node by its name, or by the first part of it.
    pub(super) fn node(&self, name: &str) -> Result<Node, Finding> {
        let is = |node: &&Node| node.name.eq_ignore_ascii_case(name);
        let begins = |node: &&Node| {
            node.name.split('.').next().is_some_and(|short| short.eq_ignore_ascii_case(name))
        };
        let found = self.nodes.iter().find(is).or_else(|| self.nodes.iter().find(begins));
        found.cloned().ok_or_else(|| {
            let names: Vec<&String> = self.nodes.iter().map(|node| &node.name).collect();
            let remedy = format!("the nodes are {}", list(&names));
            Finding::problem([name], "there is no such node in this cluster", remedy)
        })
    }

    /// Names of the members.
    pub(super) fn members(&self) -> Vec<String> {
        let members = self.nodes.iter().filter(|node| node.state == NodeState::Member);
        members.map(|node| node.name.clone()).collect()
    }

    pub(super) fn services(&self) -> ServiceStatus {
        service_status(&self.environment.socket)
    }

    /// A problem if the other members would lose quorum without this one.
    pub(super) fn quorum_without(&mut self, node: &Node) -> Option<Finding> {
        if node.state != NodeState::Member {
            return None;
        }
        let trial = self.daemon.what_if(&[Step::Leave(vec![node.id])]).ok()?;
        let verdict = trial.steps.first().filter(|verdict| !verdict.quorate)?;
        let missing: Vec<&String> = self
            .nodes
            .iter()
            .filter(|node| node.state != NodeState::Member)
            .map(|node| &node.name)
            .collect();
        let what = format!(
            "without it the cluster would lose quorum: {} of {} needed votes",
            verdict.present, verdict.needed
        );
        let remedy = if missing.is_empty() {
            "stop the whole cluster with cluster stop --all, or accept that with --force".to_owned()
        } else {
            format!("start {} first, or accept that with --force", list(&missing))
        };
        Some(Finding::problem([&node.name], what, remedy))
    }
}

#[cfg(test)]
mod tests;
