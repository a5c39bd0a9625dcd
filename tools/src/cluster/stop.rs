//! `cluster stop`, `start`, `enable`, `disable` and `destroy`: one node or the whole cluster.
//!
//! When all nodes stop, they are locked and the services are stopped first, so that none moves from
//! node to node. The nodes then leave in stages: resource managers, lock managers of cluster file
//! systems, fence daemons, cluster daemons. When the votes become too few, nothing is left that
//! would react to that. With the last resource manager, locks and stops are forgotten. After an
//! interruption, `cluster start --all` undoes both; services that were disabled before stay so.

use client::NodeState;
use control::forecast::{Change, forecast};
use control::{Facts, Goal, Operation, Phase, ServiceRecord, Unknown};
use health::services::split_instance;
use text::{operand, quote};

use super::access::witness::Witness;
use super::access::{AccessList, inventory};
use super::backend::{Inspect, RealCluster};
use super::command::{Checked, Detail, Plan, Status, Step};
use super::condition::Condition;
use super::drain::{vacate, with_manager};
use super::finding::{Finding, Level, list};
use super::flags::{AbsenceOptions, Scope, StepOptions};
use super::host_report::{Host, ReportRequest};
use super::plan::{self, HostTask, join, witness};
use super::witness::change::has_qnetd;
use super::witness::store;
use super::{Session, collect, gate, live, node_names, pacemaker};

/// Waits until `fenced` and `rgmanager` have started, if they start with the cluster.
const START_MANAGERS: &str = "systemctl start cman.target && if systemctl -q is-enabled rgmanager; \
                              then systemctl start rgmanager; fi";

/// The units of a node, in the order in which they stop.
const UNITS: [&str; 4] = ["rgmanager", "dlm", "fenced", "clusterd"];

/// Stops a unit, if it runs.
fn stop(unit: &str) -> String {
    format!("if systemctl -q is-active {unit}; then systemctl stop {unit}; fi")
}

pub(super) fn stop_node(
    cluster: &dyn Inspect,
    facts: &Facts,
    name: Option<&str>,
    force: bool,
) -> Checked<Plan> {
    let node = live::node(facts, name)?;
    let (mut plan, _) = vacate(cluster, facts, node, force)?;
    let step = if node.state == NodeState::Dead { Step::ensure } else { Step::run };
    plan.steps.push(step(std::slice::from_ref(&node.name), &stop("clusterd")));
    let recovery = format!("to bring it back: cluster start {}", operand(&node.name));
    Ok(Plan { result: format!("{} is stopped", node.name), recovery, ..plan })
}

pub(super) fn stop_all(cluster: &dyn Inspect, facts: &Facts, force: bool) -> Checked<Plan> {
    let mut plan = stop_services(cluster, facts, force)?;
    let members = live::members(facts);
    // A host that cannot be reached is found before anything stops.
    with_manager(cluster, &members)?;
    let others = facts.picture.nodes.iter().map(|it| &it.name).filter(|it| !members.contains(it));
    let others: Vec<&String> = others.collect();
    if !facts.picture.status.quorum.quorate && !others.is_empty() {
        let what = "this command does not stop it, and it may have quorum";
        plan.findings.push(Finding::warning(others, what, "if it runs, repeat the command there"));
    }
    plan.findings.extend(pacemaker::stop(facts, &members));
    plan.steps.extend(UNITS.map(|unit| Step::run(&members, &stop(unit))));
    Ok(Plan { result: format!("the cluster is stopped on {}", list(&members)), ..plan })
}

/// Plans that all services stop, and start on no node.
fn stop_services(cluster: &dyn Inspect, facts: &Facts, force: bool) -> Checked<Plan> {
    let recovery = "to stop the rest, run the command again; to go back: cluster start --all";
    let mut plan = Plan { recovery: recovery.to_owned(), detail: Detail::Waits, ..Plan::default() };
    let view = match gate::known_services(cluster, facts, None) {
        Ok(Some(view)) => view,
        Err(unknown) if !force => return Err(unknown.into()),
        Ok(None) | Err(_) => return Ok(plan),
    };
    let objections = [gate::hanging(view, &[]), gate::left_behind(view, None)].concat();
    if !objections.is_empty() && !force {
        return Err(objections);
    }
    let services = &view.services;
    let stops = |(name, it): &(&String, &ServiceRecord)| {
        it.goal != Goal::Off && it.phase != Phase::Failed && !services.is_held(name)
    };
    let names = services.services().iter().filter(stops).map(|(name, _)| name.clone());
    let names: Vec<String> = names.collect();
    let changes = names.iter().map(|name| Change::Operate(name.clone(), Operation::Stop));
    plan.effects = forecast(view, &changes.collect::<Vec<_>>()).effects;
    let managers: Vec<String> = services.present().map(|id| services.policies().name(id)).collect();
    // Clones stop last, because other services may need them.
    let (instances, others) = names.into_iter().partition(|name| split_instance(name).is_some());
    let request = if force { Step::Attempt } else { Step::Operate };
    // Status 243 means that a lost peer could undo the lock. That is harmless before a stop.
    let is_apart = view.caveat(&[], Operation::Lock).is_some();
    let lock = if is_apart { "clusvcadm -l || test $? = 243" } else { "clusvcadm -l" };
    plan.steps.push(Step::run(&managers, lock));
    plan.steps.extend([others, instances].map(|names| request(names, Operation::Stop)));
    Ok(plan)
}

/// Starts the daemons of these hosts, and waits until they are members, the cluster is quorate, and
/// the managers of fencing and services run. With `all`, it also waits for the services.
pub(super) fn start(hosts: &[Host], all: bool) -> Plan {
    let names: Vec<String> = hosts.iter().map(|host| host.name.clone()).collect();
    let mut steps: Vec<Step> = Step::stages(join::start(&Vec::from_iter(hosts))).collect();
    steps.push(Step::Tasks(plan::wait_for_members(&names[..1], &names, false)));
    steps.push(start_managers(hosts));
    steps.extend(all.then(|| start_services(hosts)));
    let recovery = "cluster check finds the problem".to_owned();
    let result = format!("the cluster runs on {}", list(&names));
    Plan { steps, result, recovery, detail: Detail::Waits, ..Plan::default() }
}

pub(super) fn start_managers(hosts: &[Host]) -> Step {
    let task = |Host { name, report, .. }: &Host| {
        let is_stopped = report.rgmanager_installed && !report.rgmanager;
        let task = if is_stopped { HostTask::run } else { HostTask::ensure };
        task(name, START_MANAGERS)
    };
    Step::Tasks(hosts.iter().filter(|host| host.report.systemd).map(task).collect())
}

/// Waits for the resource managers of these hosts, and then for the services.
fn start_services(hosts: &[Host]) -> Step {
    let units = hosts.iter().filter(|host| host.report.systemd);
    let units: Vec<String> = units.map(|host| host.name.clone()).collect();
    Step::later(move |cluster| {
        // In a dry run, the daemon has not started.
        let facts = cluster.facts().ok();
        let Some(facts) = facts.filter(|facts| facts.required.rgmanager) else {
            return Ok(Vec::new());
        };
        let managers = with_manager(cluster, &units)?;
        let is_local = facts.services != Err(Unknown::NotRunning)
            || managers.iter().any(|name| name == facts.here());
        Ok(match managers.first() {
            _ if is_local => vec![Step::Wait(Condition::Managed(managers)), Step::later(resume)],
            Some(_) => vec![Step::ensure(&managers[..1], "cluster wait --services -t 600")],
            None => {
                let what = "rgmanager runs on no node, so no service does";
                let remedy = "cluster check finds the problem";
                return Err(Finding::problem([facts.here()], what, remedy).into());
            }
        })
    })
}

/// Undoes the locks and stops of [`stop_services`], and waits until the services run.
fn resume(cluster: &dyn Inspect) -> Checked<Vec<Step>> {
    let facts = cluster.facts()?;
    let Some(view) = facts.services.as_ref().ok() else {
        return Ok(vec![Step::Wait(Condition::AllRunning)]);
    };
    let services = &view.services;
    let is_locked = |id: &u32| services.nodes().get(id).is_some_and(|node| node.locked);
    let locked = services.present().filter(is_locked).map(|id| services.policies().name(id));
    let stopped = services.services().iter().filter(|(_, it)| it.goal == Goal::Rest);
    let stopped = stopped.map(|(name, _)| name.clone()).filter(|name| !services.is_held(name));
    Ok(vec![
        Step::run(&locked.collect::<Vec<_>>(), "clusvcadm -u"),
        // A request to start a service that is still stopping takes effect afterwards.
        Step::Attempt(stopped.collect(), Operation::Enable { target: None, only: false }),
        Step::Wait(Condition::AllRunning),
    ])
}

impl Session<'_, '_, '_> {
    pub(super) fn stop(&mut self, scope: &Scope, options: &AbsenceOptions) -> Status {
        live::require_own_units(&format!(
            "pcs cluster stop{}; without pcs: systemctl stop pacemaker corosync on the node",
            scope.arguments()
        ))?;
        self.command(options.steps, |cluster, facts| match scope.all {
            true => stop_all(cluster, facts, options.force),
            false => stop_node(cluster, facts, scope.node.as_deref(), options.force),
        })
    }

    pub(super) fn start(&mut self, scope: &Scope, options: StepOptions) -> Status {
        let (here, conf) = self.local_host(&[])?;
        if conf.tree.original().is_some() {
            let remedy = format!(
                "pcs cluster start{}; without pcs: systemctl start corosync pacemaker on the node",
                scope.arguments()
            );
            return Err(Finding::problem([&here.name], live::OTHER_UNITS, remedy).into());
        }
        let all = node_names(&conf);
        let (nodes, remote) = (scope.nodes(&here.name, &all)?, self.remote(&all));
        let (hosts, unreached) = collect::reports(&remote, &nodes, &ReportRequest::default());
        if hosts.is_empty() {
            return Err(unreached.into());
        }
        // The others can start without a host that is off.
        let findings = unreached.into_iter().map(Finding::into_warning);
        let plan = Plan { findings: findings.collect(), ..start(&hosts, scope.all) };
        self.carry_out(&RealCluster::new(remote), options, plan)
    }

    /// `cluster enable` and `cluster disable`.
    pub(super) fn start_at_boot(
        &mut self,
        on: bool,
        scope: &Scope,
        options: StepOptions,
    ) -> Status {
        let (here, all) = self.nodes_with_units()?;
        let (nodes, cluster) = (scope.nodes(&here, &all)?, RealCluster::new(self.remote(&all)));
        let states = live::query(&cluster, &nodes, "systemctl is-enabled cman.target || :")?;
        let (verb, starts) = if on { ("enable", "starts") } else { ("disable", "does not start") };
        let task = |(node, state): (&String, &String)| {
            let task = if (state == "enabled") == on { HostTask::ensure } else { HostTask::run };
            task(node, format!("systemctl {verb} cman.target"))
        };
        let plan = Plan {
            steps: vec![Step::Tasks(nodes.iter().zip(&states).map(task).collect())],
            result: format!("the cluster {starts} at boot on {}", list(&nodes)),
            recovery: "fix the problem, then run the command again".to_owned(),
            ..Plan::default()
        };
        self.carry_out(&cluster, options, plan)
    }

    /// The names of this node and of all, if `cman.target` starts them.
    fn nodes_with_units(&self) -> Result<(String, Vec<String>), Finding> {
        let (here, conf) = self.local_host(&[])?;
        if conf.tree.original().is_none() {
            return Ok((here.name, node_names(&conf)));
        }
        let what = "this cluster is configured in corosync.conf, and cman.target does not start it";
        let remedy = "pcs cluster enable, or disable; without pcs: systemctl enable corosync \
                      pacemaker, or disable, on each node";
        Err(Finding::problem([&here.name], what, remedy))
    }

    /// `cluster destroy`: stops all nodes, and deletes their configurations and keys.
    pub(super) fn destroy(&mut self, name: &str, options: &AbsenceOptions) -> Status {
        let (here, conf) = self.editable_host(&[])?;
        if conf.cluster.name != name {
            let what = format!("it is a node of {}, not of {name}", conf.cluster.name);
            return Err(
                Finding::problem([&here.name], what, "name the cluster of this host").into()
            );
        }
        let all = node_names(&conf);
        let cluster = RealCluster::new(self.remote(&all));
        let (mut hosts, unreached) =
            collect::reports(&cluster.remote, &all, &ReportRequest::default());
        let running = hosts.iter().find(|host| host.report.daemon.is_some());
        let mut plan = match (cluster.facts(), running) {
            (Ok(facts), _) => stop_services(&cluster, &facts, options.force)?,
            (Err(_), Some(other)) if other.report.rgmanager && !options.force => {
                let remedy = format!("run this on {}, or accept that with --force", other.name);
                let what = "its daemon does not run, so the state of the services is unknown";
                return Err(Finding::problem([&here.name], what, remedy).into());
            }
            (Err(_), _) => Plan::default(),
        };
        let level = if options.force { Level::Warning } else { Level::Problem };
        plan.findings.extend(unreached.into_iter().map(|it| Finding { level, ..it }));
        hosts.retain(|host| host.conf().is_some_and(|it| it.cluster.name == name));
        for unit in UNITS {
            let units = hosts.iter().filter(|host| host.report.systemd);
            let tasks = units.map(|host| HostTask::run(&host.name, stop(unit)));
            plan.steps.push(Step::Tasks(tasks.collect()));
        }
        let others = hosts.iter().filter(|it| !it.report.systemd && it.report.daemon.is_some());
        let leave = others.map(|host| HostTask::run(&host.name, "cman_tool -t 60 -w leave force"));
        plan.steps.push(Step::Tasks(leave.collect()));
        if has_qnetd(&conf) {
            plan.steps.push(Step::Tasks(witness::stop(&hosts)));
        }
        plan.steps
            .extend(Witness::of(&cluster.remote, &AccessList::of(&conf)).map(Witness::forget));
        // This host is the last one, so that the command can be run again after an interruption.
        hosts.sort_by_key(|host| host.name == here.name);
        let erase = |host| inventory::erase(host, &conf.cluster, false);
        plan.steps.extend(hosts.iter().flat_map(erase).map(Step::Tasks));
        let kept = |it| format!("the record in {it} stays: delete it before a new cluster uses it");
        plan.steps.extend(store::address(&conf).map(kept).map(Step::Note));
        hosts.sort_by_key(|host| host.name != here.name);
        let names: Vec<&String> = hosts.iter().map(|host| &host.name).collect();
        let result = format!("cluster {name} is destroyed on {}", list(&names));
        let recovery = "to complete it, run the command again".to_owned();
        self.carry_out(&cluster, options.steps, Plan { result, recovery, ..plan })
    }
}

impl Scope {
    /// The same nodes for a command of `pcs`, after a blank.
    fn arguments(&self) -> String {
        let node = self.node.as_ref().map(|node| format!(" {}", quote(node)));
        if self.all { " --all".to_owned() } else { node.unwrap_or_default() }
    }

    fn nodes(&self, here: &str, all: &[String]) -> Result<Vec<String>, Finding> {
        match &self.node {
            _ if self.all => Ok(all.to_vec()),
            Some(node) if all.contains(node) => Ok(vec![node.clone()]),
            Some(node) => Err(live::no_such_node(node, all)),
            None => Ok(vec![here.to_owned()]),
        }
    }
}
