//! `cluster stop` and `cluster start`: one node or the whole cluster.
//!
//! When all nodes stop, the services are disabled first, so that none moves from node to node. The
//! nodes then leave in stages: resource managers, lock managers of cluster file systems, fence
//! daemons, cluster daemons. When the votes become too few, nothing is left that would react to
//! that. With the last resource manager the state of the services is forgotten: they start again
//! with the cluster.

use std::io;

use super::drain::{has_manager, move_services, objections};
use super::engine::uses_directory;
use super::finding::{Finding, Level, any_problem, list};
use super::host_report::{Host, ReportRequest};
use super::live::{LiveCluster, ServiceStatus};
use super::operation::{AbsenceOptions, Scope, StepOptions};
use super::plan::{self, HostTask, join, shell_quote};
use super::service::state;
use super::steps::{StepResult, Steps};
use super::{Session, collect, node_names};
use crate::loader::Environment;

/// Waits until `fenced` and `rgmanager` have started, if they start with the cluster.
const START_MANAGERS: &str = "systemctl start cman.target && if systemctl -q is-enabled rgmanager; \
                              then systemctl start rgmanager; fi";

/// Stops a unit, if it runs.
fn stop(unit: &str) -> String {
    format!("if systemctl -q is-active {unit}; then systemctl stop {unit}; fi")
}

impl Session<'_, '_, '_> {
    pub(super) fn stop(&mut self, scope: &Scope, options: &AbsenceOptions) -> io::Result<u8> {
        let remedy = "pcs cluster stop; without pcs: systemctl stop pacemaker corosync on the node";
        let cluster = match LiveCluster::open_with_units(remedy) {
            Ok(cluster) => cluster,
            Err(finding) => return self.refuse(&[finding]),
        };
        if scope.all {
            return self.stop_all(&cluster, options);
        }
        self.stop_node(cluster, scope, options)
    }

    fn stop_node(
        &mut self,
        mut cluster: LiveCluster,
        scope: &Scope,
        options: &AbsenceOptions,
    ) -> io::Result<u8> {
        let name = scope.node.clone().unwrap_or_else(|| cluster.here.clone());
        let node = match cluster.node(&name) {
            Ok(node) => node,
            Err(finding) => return self.refuse(&[finding]),
        };
        let problems = objections(&mut cluster, &node, options.force);
        if any_problem(&problems) {
            return self.refuse(&problems);
        }
        let way_out = format!("to bring it back: cluster start {}", node.name);
        let hosts = [node.name.clone(), cluster.here.clone()];
        self.in_steps(&hosts, &options.steps, &way_out, |steps| {
            move_services(&cluster, &node.name, steps)?;
            steps.run(&[node.name], &stop("clusterd"))
        })
    }

    fn stop_all(&mut self, cluster: &LiveCluster, options: &AbsenceOptions) -> io::Result<u8> {
        let status = cluster.services();
        let problems = if options.force { Vec::new() } else { left_running(&status) };
        if any_problem(&problems) {
            return self.refuse(&problems);
        }
        let (here, members) = (cluster.here.clone(), cluster.members());
        let runs = |state: &str| !matches!(state, "disabled" | "failed");
        let services = status.services().filter(|it| runs(&it.state) && !it.frozen);
        // Clones stop last, or their primaries would move from one instance to the next.
        let (instances, services): (Vec<_>, Vec<_>) =
            services.partition(|it| it.clone_name().is_some());
        let stages = [services, instances]
            .map(|stage| stage.iter().map(|it| shell_quote(&it.name)).collect::<Vec<_>>());
        let again = stages.iter().rev().flatten().map(|it| format!("clusvcadm -e {it}"));
        let again: Vec<String> = again.collect();
        let way_out = format!(
            "to stop the rest, run the command again; to go back: cluster start --all{}{}",
            if again.is_empty() { "" } else { ", then " },
            again.join("; ")
        );
        self.in_steps(&members, &options.steps, &way_out, |steps| {
            // A host that cannot be reached is found before anything stops.
            members.iter().try_for_each(|host| steps.ask(host, ":").map(drop))?;
            let disable = |it: &String| HostTask::run(&here, format!("clusvcadm -d {it}"));
            for stage in &stages {
                steps.run_all(&stage.iter().map(disable).collect::<Vec<_>>())?;
            }
            let units = ["rgmanager", "dlm", "fenced", "clusterd"];
            units.iter().try_for_each(|unit| steps.run(&members, &stop(unit)))
        })
    }

    pub(super) fn start(&mut self, scope: &Scope, options: &StepOptions) -> io::Result<u8> {
        let (here, conf) = match self.local_host(&[]) {
            Ok(here) => here,
            Err(finding) => return self.refuse(&[finding]),
        };
        if conf.tree.original().is_some() {
            let what = "this cluster is configured in corosync.conf, and other units run it";
            let remedy = "pcs cluster start; without pcs: systemctl start corosync pacemaker on \
                          the node";
            return self.refuse(&[Finding::problem([&here.name], what, remedy)]);
        }
        let all = node_names(&conf);
        let nodes = match scope.nodes(&here.name, &all) {
            Ok(nodes) => nodes,
            Err(finding) => return self.refuse(&[finding]),
        };
        let remote = self.remote(&all);
        let request = ReportRequest::default();
        let (hosts, unreached) = collect::reports(&remote, &nodes, &request);
        if hosts.is_empty() {
            return self.refuse(&unreached);
        }
        // The others can start without a host that is off.
        let missing = unreached.into_iter().map(|it| Finding { level: Level::Warning, ..it });
        super::finding::print(&missing.collect::<Vec<_>>(), self.streams.err)?;
        let way_out = "cluster check finds the problem";
        self.in_steps(&all, options, way_out, |steps| {
            start(&hosts, steps)?;
            if scope.all { await_services(&hosts, steps) } else { Ok(()) }
        })
    }

    /// `cluster enable` and `cluster disable`.
    pub(super) fn start_at_boot(
        &mut self,
        on: bool,
        scope: &Scope,
        options: &StepOptions,
    ) -> io::Result<u8> {
        let found = self.nodes_with_units().and_then(|(here, all)| {
            let nodes = scope.nodes(&here, &all)?;
            Ok((nodes, all))
        });
        let (nodes, all) = match found {
            Ok(found) => found,
            Err(finding) => return self.refuse(&[finding]),
        };
        let line = format!("systemctl {} cman.target", if on { "enable" } else { "disable" });
        let way_out = "fix the problem, then run the command again";
        self.in_steps(&all, options, way_out, |steps| steps.run(&nodes, &line))
    }

    /// The names of this node and of all, if `cman.target` starts them.
    fn nodes_with_units(&self) -> Result<(String, Vec<String>), Finding> {
        if uses_directory(&Environment::from_env()) {
            // Without a `cluster.conf`, only the daemon has the names.
            let LiveCluster { here, nodes, .. } = LiveCluster::open()?;
            return Ok((here, nodes.into_iter().map(|node| node.name).collect()));
        }
        let (here, conf) = self.local_host(&[])?;
        if conf.tree.original().is_none() {
            return Ok((here.name, node_names(&conf)));
        }
        let what = "this cluster is configured in corosync.conf, and cman.target does not start it";
        let remedy = "pcs cluster enable, or disable; without pcs: systemctl enable corosync \
                      pacemaker, or disable, on each node";
        Err(Finding::problem([&here.name], what, remedy))
    }
}

impl Scope {
    fn nodes(&self, here: &str, all: &[String]) -> Result<Vec<String>, Finding> {
        match &self.node {
            _ if self.all => Ok(all.to_vec()),
            Some(node) if all.contains(node) => Ok(vec![node.clone()]),
            Some(node) => {
                let remedy = format!("the nodes are {}", list(all));
                Err(Finding::problem([node], "there is no such node in this cluster", remedy))
            }
            None => Ok(vec![here.to_owned()]),
        }
    }
}

/// Starts the daemons of these hosts, and waits until they are members, the cluster is quorate, and
/// the managers of fencing and services run.
fn start(hosts: &[Host], steps: &mut Steps<'_>) -> StepResult {
    let names: Vec<String> = hosts.iter().map(|host| host.name.clone()).collect();
    let mut stages = join::start(&hosts.iter().collect::<Vec<_>>());
    stages.push(plan::wait_for_members(&names[..1], &names, false));
    let units = hosts.iter().filter(|host| host.report.systemd);
    stages.push(units.map(|host| HostTask::run(&host.name, START_MANAGERS)).collect());
    stages.iter().filter(|stage| !stage.is_empty()).try_for_each(|stage| steps.run_all(stage))
}

/// Waits until the resource managers of these hosts have started all services that they can.
fn await_services(hosts: &[Host], steps: &mut Steps<'_>) -> StepResult {
    let is_managed = |host: &&Host| {
        host.report.systemd && (steps.dry_run || has_manager(steps, &host.name).unwrap_or(false))
    };
    let managers: Vec<&String> = hosts.iter().filter(is_managed).map(|it| &it.name).collect();
    let Some(first) = managers.first() else { return Ok(()) };
    let (remote, mut status) = (steps.remote().clone(), ServiceStatus::default());
    steps.wait("the services run", || match state::status(&remote, first) {
        Ok(now) => {
            status = now;
            status.starting(&managers)
        }
        Err(why) => Some(why),
    })?;
    // The cluster has started. These wait for something else, such as a node that is off.
    status.not_running().iter().for_each(|line| steps.print(line));
    Ok(())
}

/// Services that would keep running without the cluster.
fn left_running(status: &ServiceStatus) -> Vec<Finding> {
    let frozen = status.services().filter(|it| it.frozen && it.owner.is_some());
    let frozen = frozen.map(|it| {
        let what = format!("{} is frozen, and would keep running", it.name);
        let remedy = format!("clusvcadm -U {}, or accept that with --force", it.name);
        Finding::problem(&it.owner, what, remedy)
    });
    let failed = status.services().filter(|it| it.state == "failed").map(|it| {
        let what = format!("{} could not be stopped: {}", it.name, it.summary);
        Finding::problem(&it.owner, what, format!("clustat -l -s {}", it.name))
    });
    let maintenance = status.maintenance.then(|| {
        let what = "the cluster is in maintenance mode, so its services would keep running";
        let remedy = "cluster maintenance off, or accept that with --force";
        Finding::problem(["all nodes"], what, remedy)
    });
    maintenance.into_iter().chain(frozen).chain(failed).collect()
}
