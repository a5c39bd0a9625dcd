//! `cluster setup`, `add` and `remove`: inspects the hosts, runs the steps from [`plan`], and
//! checks the cluster afterwards. `replace`, `invite`, `witness` and `apply` use them, too.

use std::collections::BTreeSet;

use confdb::load::Configuration;
use control::forecast::Change;
use text::quote;

use super::access::ssh::Survey;
use super::access::{AccessList, inventory, lock_out, ring};
use super::backend::RealCluster;
use super::command::{Checked, Plan, Status, Step};
use super::draft::Draft;
use super::edit::NODES;
use super::elements::names;
use super::fence::probe;
use super::finding::{Finding, News, any_problem, list};
use super::flags::StepOptions;
use super::host_report::{Host, QdeviceState, ReportRequest};
use super::plan::{self, config::NewCluster};
use super::remote::{Remote, RemoteError};
use super::witness::record::Voters;
use super::witness::{store, vote};
use super::{
    AGAIN, CONF, EXIT_PROBLEM, Session, alert, check, collect, diagnosis, gate, node_names, service,
};
use crate::loader::Environment;

/// A planned change of the nodes.
pub(super) struct NodeChange {
    pub(super) plan: Plan,
    pub(super) remote: Remote,
    /// The configuration before the change, or that of a new cluster.
    pub(super) conf: Configuration,
    /// The hosts that join.
    pub(super) hosts: Vec<Host>,
}

/// Combines steps, or the objections to them, with the findings about their hosts.
pub(super) fn plan_of(stages: Checked<Vec<Step>>, findings: Vec<Finding>, result: String) -> Plan {
    let (steps, findings) = match stages {
        Ok(steps) => (steps, findings),
        Err(objections) => (Vec::new(), [objections, findings].concat()),
    };
    Plan {
        steps,
        findings,
        result,
        recovery: AGAIN.to_owned(),
        hides_versions: true,
        ..Plan::default()
    }
}

impl Session<'_, '_, '_> {
    /// Inspects the hosts of a new cluster, and plans its steps.
    pub(super) fn plan_setup(&self, new_cluster: &NewCluster) -> Checked<NodeChange> {
        let (NewCluster { name, nodes, witness, store, .. }, (_, conf)) =
            (new_cluster, plan::setup::make(new_cluster)?);
        let remote = self.remote(nodes);
        let names = nodes.iter().chain(witness).cloned().collect();
        let request = ReportRequest { names, engine: true, ..ReportRequest::default() };
        let (hosts, mut findings) = collect::reports(&remote, nodes, &request);
        let occupied = diagnosis::engines::occupied(&hosts);
        if !occupied.is_empty() {
            return Err(occupied);
        }
        findings.extend(witness.iter().flat_map(|it| check_witness(&remote, it, &hosts)));
        findings.extend(check::ready(&remote, &hosts, nodes, &conf));
        let result = format!("cluster {name} runs on {}", list(nodes));
        let mut plan = plan_of(plan::setup::setup(new_cluster, &hosts), findings, result);
        let new = diagnosis::names_of(&hosts, |it| !plan::setup::is_set_up(it, new_cluster));
        plan.steps.push(lock_out::forget_former(&remote, name, new));
        plan.steps.push(self.exchange_keys(&remote, nodes, &conf).into());
        if let Some(store) = store.as_ref().filter(|_| !any_problem(&plan.findings)) {
            let is_first_run = !hosts.iter().any(|it| plan::setup::is_set_up(it, new_cluster));
            plan.findings.extend(store.check(&remote, &hosts, &conf, is_first_run));
            plan.steps.splice(0..0, store.distribute(&remote, &hosts));
            // In a repeated run, only a node with the key can tell whose record it is.
            let first = remote.own().into_iter().chain(nodes).take(1).cloned();
            // The file of this host may be the operator's only copy.
            let option = if remote.own().is_some() { " --keep-credentials" } else { "" };
            let remove = self.nested(&format!("cluster witness remove{option}"));
            let undo = Step::run(&Vec::from_iter(first), &remove);
            let is_new = hosts.iter().all(|it| it.report.daemon.is_none());
            let (members, address) = (nodes.clone(), store.address.clone());
            let voters = Voters { remote: remote.clone(), members, address };
            let wait = voters.await_record_or(Vec::from_iter(is_new.then_some(undo)));
            plan.steps.extend([vote::start(&hosts), wait]);
        }
        plan.steps.push(Step::ensure(&nodes[..1], "cluster wait -t 90 --register"));
        // The first steps overwrite the files that this warning comes from.
        let former = hosts.iter().filter(|it| !plan::setup::is_set_up(it, new_cluster));
        plan.steps.splice(0..0, lock_out::left_behind(former, nodes));
        Ok(NodeChange { plan, remote, conf, hosts })
    }

    /// `cluster add`.
    pub(super) fn plan_new_nodes(&self, new: &[String], overwrite: bool) -> Checked<NodeChange> {
        let mut change =
            self.plan_add(new, |here, hosts| plan::change::add(here, hosts, overwrite))?;
        self.require_register(&mut change, new);
        Ok(change)
    }

    /// Refuses nodes that are not configured yet, while an absent one may have a later version.
    pub(super) fn require_register(&self, change: &mut NodeChange, new: &[String]) {
        if new.iter().any(|it| change.conf.cluster.node(it).is_none()) {
            let remedy = "cluster status shows how to end the wait";
            let objection = |(_, facts)| gate::register::objection(&facts, remedy);
            change.plan.findings.extend(self.connect().map_or_else(Some, objection));
        }
    }

    /// Plans how hosts join the running cluster, and get access to the other nodes.
    pub(super) fn plan_add(
        &self,
        new: &[String],
        stages: impl Fn(&Host, &[Host]) -> Checked<Vec<Step>>,
    ) -> Checked<NodeChange> {
        let (mut change, here) = self.plan_join(new, stages)?;
        let NodeChange { plan, remote, conf, hosts } = &mut change;
        if !any_problem(&plan.findings) {
            plan.findings.extend(store::prove_join(remote, &here, hosts).unwrap_or_else(Some));
        }
        let others = hosts.iter().filter(|it| !lock_out::is_same_host(remote, &here, it));
        let mut replaced: Vec<String> = others.map(|it| it.name.clone()).collect();
        // A node that was removed can get its id again.
        plan.findings
            .extend(hosts.iter().filter_map(|it| lock_out::objection(remote, &here, it, &it.name)));
        replaced.retain(|node| lock_out::has_predecessor(conf, node, self.guest.is_none()));
        for node in &replaced {
            plan.findings.extend(probe::inherited(remote, &here, node, node));
            lock_out::record(&mut plan.steps, &here, node, BTreeSet::new())?;
            plan.steps.insert(0, lock_out::evict(remote, &here, node));
        }
        let nodes = [&node_names(conf), new].concat();
        plan.steps.push(self.exchange_keys(remote, &nodes, conf).into());
        plan.steps.push(self.lock_out(remote, &here, conf, replaced));
        let known = hosts.iter().filter(|it| conf.cluster.node(&it.name).is_some());
        plan.steps.extend(known.filter_map(|it| lock_out::assumption(remote, &here, it)));
        Ok(change)
    }

    /// Inspects the members and the `new` hosts, and plans how these join. Also returns this host,
    /// which must be a member.
    pub(super) fn plan_join(
        &self,
        new: &[String],
        stages: impl Fn(&Host, &[Host]) -> Checked<Vec<Step>>,
    ) -> Result<(NodeChange, Host), Finding> {
        let (here, conf) = self.editable_host(new)?;
        let all: BTreeSet<String> = here.members().iter().chain(new).cloned().collect();
        let all: Vec<String> = all.into_iter().collect();
        let remote = self.remote(node_names(&conf).iter().chain(new));
        let (_, witness) = plan::join::key_and_witness(&conf);
        let names = all.iter().chain(&witness).cloned().collect();
        let request = ReportRequest { names, ..ReportRequest::default() };
        let (hosts, mut findings) = collect::reports(&remote, new, &request);
        let mut early = alert::missing_programs(&remote, &here.name, &hosts, &conf);
        early.extend(service::hosts::unable(&remote, &hosts, here.report.conf.as_deref()));
        findings.extend(early.iter().cloned());
        let known = |node: &&String| **node != here.name && !new.contains(node);
        let others: Vec<String> = all.iter().filter(known).cloned().collect();
        let (mut everyone, unreached) = collect::reports(&remote, &others, &request);
        // They get the new configuration through the cluster, so `ssh` is not required.
        let unchecked = self.unchecked(unreached, &hosts);
        findings.extend(unchecked.iter().cloned());
        everyone.extend(hosts.iter().chain([&here]).cloned());
        findings.extend(check::ready(&remote, &everyone, &all, &conf));
        // Refusals and dry runs print all findings. Otherwise, only the check at the end prints
        // them: too late for the packages, and without `ssh` not the unchecked names.
        early.splice(0..0, check::missing_packages(&hosts, &conf));
        early.extend(unchecked.into_iter().filter(|_| self.guest.is_some()));
        let are = if new.len() == 1 { "is a member" } else { "are members" };
        let result = format!("{} {are} of cluster {}", list(new), conf.cluster.name);
        let mut plan = plan_of(stages(&here, &hosts), findings, result);
        let first = early.into_iter().map(Step::Warn);
        plan.steps.splice(0..0, first.chain([lock_out::catch_up(&remote, &here, &hosts)]));
        Ok((NodeChange { plan, remote, conf, hosts }, here))
    }

    pub(super) fn plan_remove(&self, names: &[String], force: bool) -> Checked<NodeChange> {
        let (here, conf) = self.editable_host(&[])?;
        let mut nodes = node_names(&conf);
        let names = Vec::from_iter(names.iter().cloned().collect::<BTreeSet<_>>());
        let remote = self.remote(nodes.iter().chain(&names));
        let (hosts, unreached) = collect::reports(&remote, &names, &ReportRequest::default());
        let host = |node: &String| hosts.iter().find(|it| it.name == *node);
        let mut failures =
            unreached.iter().flat_map(|why| why.nodes.iter().map(move |it| (it, why)));
        if let Some((node, why)) = failures.find(|(node, _)| here.members().contains(node)) {
            let what = format!("it is running, and cannot be stopped from here: {}", why.what);
            let remedy = format!(
                "on {0}: systemctl stop clusterd; then run this command again, and delete \
                 {CONF} and the key on {0}",
                quote(node)
            );
            return Err(Finding::problem([node], what, remedy).into());
        }
        let removed = Vec::from_iter(names.iter().map(|it| (it.as_str(), host(it))));
        let stages = plan::change::remove(&here, &removed);
        let known = names.iter().filter_map(|it| conf.cluster.node(it));
        let leaves = Vec::from_iter(known.map(|it| Change::Leave(it.id.get())));
        if stages.is_ok() && !leaves.is_empty() {
            let (cluster, facts) = self.connect()?;
            gate::check(&cluster, &facts, &leaves, force)?;
        }
        // A node that is down can still be removed.
        let remedy = "it is removed anyway; if it comes back, stop its clusterd";
        let findings = unreached.into_iter().map(|it| Finding::warning(it.nodes, it.what, remedy));
        let are = if names.len() == 1 { "is" } else { "are" };
        let result = format!("{} {are} not in cluster {}", list(&names), conf.cluster.name);
        let mut plan = plan_of(stages, findings.collect(), result);
        let mut dropped = Vec::new();
        for node in &names {
            dropped.extend(drop_host(&mut plan.steps, &remote, &here, node, host(node))?);
        }
        nodes.retain(|it| !names.contains(it));
        plan.steps.push(self.exchange_keys(&remote, &nodes, &conf).only_if_used().into());
        plan.steps.push(self.lock_out(&remote, &here, &conf, dropped));
        Ok(NodeChange { plan, remote, conf, hosts })
    }

    /// Completes the plan of a new text: after its activation, the `joins` run, and the hosts of
    /// the nodes that it lacks are locked out. So are those in `pending`, dropped earlier.
    pub(super) fn follow_nodes(
        &self,
        draft: &Draft,
        plan: &mut Plan,
        joins: Vec<Step>,
        mut pending: Vec<String>,
    ) -> Checked<()> {
        let Draft { here, editor, cluster: RealCluster { remote, .. }, .. } = draft;
        let Some(conf) = here.conf() else { return Ok(()) };
        let (nodes, members) = (names(editor.tree(), NODES), here.members());
        // A service that fails to start must not prevent the lock-out.
        let activation = plan.steps.iter().rposition(|it| matches!(it, Step::Activate(_)));
        let waits = plan.steps.split_off(activation.map_or(0, |it| it + 1));
        let earlier = pending.len();
        for node in node_names(&conf).iter().filter(|it| !nodes.contains(it)) {
            pending.extend(drop_host(&mut plan.steps, remote, here, node, None)?);
        }
        plan.steps.extend(joins);
        // A text can be changed in a cluster that uses no `ssh`.
        let has_ssh = || {
            AccessList::of(&conf).has_keys()
                || Survey::all(remote, &members, &[]).len() == members.len()
        };
        if !pending.is_empty() && has_ssh() {
            plan.steps.push(self.exchange_keys(remote, &nodes, &conf).only_if_used().into());
            plan.steps.push(self.lock_out(remote, here, &conf, pending));
            plan.steps.push(super::access::check::warn_of_own_lines(remote, &here.name));
            plan.recovery = "to lock the old hosts out: cluster key revoke".to_owned();
        } else if !pending.is_empty() {
            // After an earlier drop, the present key may be the new one already.
            if pending.len() > earlier {
                plan.steps.push(ring::revoke(remote, &here.name, vec![here.name.clone()]));
            }
            let what = "its old host is not locked out, because ssh does not reach all members";
            let remedy = "see \"Without ssh\" in /usr/share/doc/clusterd/docs/security.md";
            plan.findings.push(Finding::warning(pending, what, remedy));
        }
        plan.steps.extend(waits);
        Ok(())
    }

    /// Runs a change of the nodes unless there are problems, then checks the cluster.
    pub(super) fn change_nodes(&mut self, change: NodeChange, dry_run: bool) -> Status {
        let (NodeChange { mut plan, remote, conf, .. }, json) = (change, self.options.json);
        if !dry_run && !any_problem(&plan.findings) {
            // The check reports those that remain.
            plan.findings.clear();
        }
        let (cluster, seconds) = (RealCluster::new(remote), plan::STEP_TIMEOUT);
        let options = StepOptions { dry_run, seconds };
        let mut outcome = self.with_runner(&cluster, options, AGAIN, |it| it.carry_out(plan));
        if outcome.status != 0 || dry_run {
            return Ok(outcome.print(json, self.streams)?);
        }
        // If this host is not a node, the requested configuration applies.
        let conf = self.local_host(&[]).map_or(conf, |(_, conf)| conf);
        let (remote, nodes) = (&cluster.remote, cluster.remote.reachable(node_names(&conf)));
        if json {
            let found = check::all(remote, &nodes, &conf, &mut |_| {});
            outcome.findings.retain(|it| !found.contains(it));
            outcome.status = if any_problem(&found) { EXIT_PROBLEM } else { 0 };
            outcome.findings.extend(found);
        } else {
            outcome.status = self.report(nodes.len(), |show| {
                // A ring that has just formed has hardly any measurements.
                check::all(remote, &nodes, &conf, &mut |news| {
                    if !matches!(news, News::Silences(_)) {
                        show(news);
                    }
                })
            })?;
        }
        if outcome.status != 0 {
            outcome.result += ", but the check has found problems";
        }
        self.show(&serde_json::json!(outcome), vec![outcome.result])?;
        Ok(outcome.status)
    }
}

/// Adds the steps that record the removal of a node, and erase its `host` if that has replied.
/// Returns the node if its old host must be locked out, because it is not the erased one.
fn drop_host(
    steps: &mut Vec<Step>,
    remote: &Remote,
    here: &Host,
    node: &String,
    host: Option<&Host>,
) -> Checked<Vec<String>> {
    let Some(conf) = here.conf() else { return Ok(Vec::new()) };
    let is_ours = |host: &&Host| host.conf().is_none_or(|it| it.cluster.name == conf.cluster.name);
    let erasable = host.filter(|it| it.report.conf.is_some()).filter(is_ours);
    // Another tool or an older release may have removed the node without a record.
    let is_dropped = conf.cluster.node(node).is_some()
        || AccessList::has_missed_drop(Environment::from_env().file(), node);
    let is_pending = AccessList::of(&conf).pending().contains(node);
    if is_dropped {
        let survey = host.and_then(|_| Survey::of(remote, node, &[]).ok());
        lock_out::record(steps, here, node, survey.map(|it| it.marks()).unwrap_or_default())?;
        let members: Vec<String> = here.members().into_iter().filter(|it| it != node).collect();
        let reached = Vec::from_iter(Survey::all(remote, &members, &[]).into_keys());
        steps.extend(inventory::erase_copies(node).map(|line| Step::run(&reached, &line)));
    } else if !is_pending {
        // The stored versions are limited, and this host may have missed some.
        let what = "it is not a node, so this command locks no host out";
        let remedy = "if another tool has dropped it: cluster key revoke";
        steps.push(Step::Warn(Finding::warning([node], what, remedy)));
    }
    let Some(host) = erasable else {
        steps.insert(0, lock_out::evict(remote, here, node));
        return Ok(Vec::from_iter(is_dropped.then(|| node.clone())));
    };
    steps.extend(Step::stages(inventory::erase(host, &conf.cluster, true)));
    if is_dropped && !lock_out::is_same_host(remote, here, host) {
        steps.insert(0, lock_out::evict(remote, here, node));
        return Ok(vec![node.clone()]);
    }
    steps.extend(lock_out::assumption(remote, here, host).filter(|_| is_dropped));
    // A record that is pending already may be that of an earlier host.
    if is_dropped && !is_pending {
        steps.push(lock_out::complete(&here.name, vec![node.clone()]));
    }
    Ok(Vec::new())
}

/// Checks that `corosync-qnetd` runs on the witness and `corosync-qdevice` is installed on the
/// nodes.
pub(super) fn check_witness(remote: &Remote, witness: &str, hosts: &[Host]) -> Option<Finding> {
    let absent = diagnosis::names_of(hosts, |it| it.report.device == QdeviceState::NotInstalled);
    if !absent.is_empty() {
        let what = "corosync-qdevice is not installed";
        return Some(Finding::problem(&absent, what, "apt install corosync-qdevice"));
    }
    match remote.run(witness, plan::witness::READY, &[], plan::STEP_TIMEOUT).err()? {
        why @ RemoteError::Unreachable(_) => Some(why.finding(witness, "ssh failed")),
        RemoteError::Failed(_, _) => Some(Finding::problem(
            [witness],
            "corosync-qnetd does not run on the witness",
            "apt install corosync-qnetd; systemctl start corosync-qnetd",
        )),
    }
}
