//! `cluster setup`, `add` and `remove`: inspects the hosts, runs the steps from [`plan`], and
//! checks the cluster afterwards. `replace`, `invite`, `witness` and `apply` use them, too.

use std::collections::BTreeSet;
use std::io;

use api::forecast::Change;
use confdb::load::Configuration;
use text::quote;

use super::backend::RealCluster;
use super::command::{Checked, Detail, Plan, Status, Step};
use super::finding::{self, Finding, Level, any_problem};
use super::host_report::{self, Host, ReportRequest};
use super::operation::StepOptions;
use super::options::ChangeOptions;
use super::plan::{self, PlanResult, Stages, config::NewCluster};
use super::remote::{Remote, RemoteError, remedy};
use super::{
    AGAIN, CONF, EXIT_PROBLEM, NOTHING_TO_CHANGE, Session, alert, check, collect, diagnosis, gate,
    key, node_names, service, summary,
};

/// A planned change, and the findings about its hosts.
pub(super) struct Planned {
    pub(super) stages: PlanResult,
    pub(super) findings: Vec<Finding>,
}

/// A planned change of the membership.
pub(super) struct PlannedChange {
    pub(super) planned: Planned,
    /// Findings that the user needs before the first step.
    pub(super) early: Vec<Finding>,
    pub(super) remote: Remote,
    pub(super) conf: Configuration,
    /// The hosts that join.
    pub(super) hosts: Vec<Host>,
}

impl Session<'_, '_, '_> {
    /// Inspects the hosts of a new cluster, and plans its steps.
    pub(super) fn plan_setup(&self, new_cluster: &NewCluster) -> Checked<PlannedChange> {
        let (_, conf) = plan::setup::make(new_cluster)?;
        let remote = self.remote(&new_cluster.nodes);
        let names = new_cluster.nodes.iter().chain(&new_cluster.witness).cloned().collect();
        let (hosts, mut findings) = collect::reports(
            &remote,
            &new_cluster.nodes,
            &ReportRequest { names, engine: true, ..ReportRequest::default() },
        );
        let occupied = diagnosis::engines::occupied(&hosts);
        if !occupied.is_empty() {
            return Err(occupied);
        }
        if let Some(witness) = &new_cluster.witness {
            findings.extend(check_witness(&remote, witness, &hosts));
        }
        let planned = plan::setup::setup(new_cluster, &hosts);
        findings.extend(check::ready(&remote, &hosts, &new_cluster.nodes, &conf));
        let planned = Planned { stages: planned, findings };
        Ok(PlannedChange { planned, early: Vec::new(), remote, conf, hosts })
    }

    /// Changes the membership of the running cluster. This host must be a member; `new` are the
    /// hosts to join.
    pub(super) fn change(
        &mut self,
        new: &[String],
        change_options: &ChangeOptions,
        plan: impl Fn(&Host, &[Host]) -> PlanResult,
    ) -> io::Result<u8> {
        let PlannedChange { planned, early, remote, conf, .. } = match self.plan_change(new, plan) {
            Ok(change) => change,
            Err(finding) => return self.refuse(&[finding]),
        };
        let is_possible = planned.stages.is_ok() && !any_problem(&planned.findings);
        if is_possible && !change_options.dry_run && !self.options.json {
            finding::print(&early, self.streams.err)?;
        }
        self.apply(&remote, planned, change_options, conf)
    }

    /// Inspects the hosts for [`Session::change`], and plans its steps.
    pub(super) fn plan_change(
        &self,
        new: &[String],
        plan: impl Fn(&Host, &[Host]) -> PlanResult,
    ) -> Result<PlannedChange, Finding> {
        let (here, conf) = self.editable_host(new)?;
        let members = here.report.daemon.iter().flat_map(|daemon| &daemon.members);
        let all: BTreeSet<String> = members.chain(new).cloned().collect();
        let all: Vec<String> = all.into_iter().collect();
        let nodes = node_names(&conf);
        let remote = self.remote(nodes.iter().chain(new));
        let (_, witness) = plan::join::key_and_witness(&conf);
        let names = all.iter().chain(&witness).cloned().collect();
        let request = ReportRequest { names, ..ReportRequest::default() };
        let (hosts, mut findings) = collect::reports(&remote, new, &request);
        let planned = plan(&here, &hosts);
        let mut early = check::missing_packages(&hosts, &conf);
        let mut programs = alert::missing_programs(&remote, &here.name, &hosts, &conf);
        programs.extend(service::hosts::unable(&remote, &hosts, here.report.conf.as_deref()));
        findings.extend(programs.iter().cloned());
        early.extend(programs);
        let known = |node: &&String| **node != here.name && !new.contains(node);
        let others: Vec<String> = all.iter().filter(known).cloned().collect();
        let (mut everyone, unreached) = collect::reports(&remote, &others, &request);
        // They get the new configuration through the cluster, so `ssh` is not required.
        let unchecked = self.unchecked(unreached, &hosts);
        findings.extend(unchecked.iter().cloned());
        everyone.extend(hosts.iter().cloned());
        everyone.push(here);
        findings.extend(check::ready(&remote, &everyone, &all, &conf));
        // Refusals and dry runs print all findings. Otherwise, only the check at the end prints
        // them: too late for the packages, and without `ssh` not the unchecked names.
        if self.guest.is_some() {
            early.extend(unchecked);
        }
        let planned = Planned { stages: planned, findings };
        Ok(PlannedChange { planned, early, remote, conf, hosts })
    }

    pub(super) fn remove(
        &mut self,
        node: &String,
        force: bool,
        change_options: &ChangeOptions,
    ) -> Status {
        let (here, conf) = self.editable_host(&[])?;
        let remote = self.remote(node_names(&conf).iter().chain([node]));
        let (hosts, unreached) =
            collect::reports(&remote, std::slice::from_ref(node), &ReportRequest::default());
        if let Some(why) = unreached.first().filter(|_| here.members().contains(node)) {
            let what = format!("it is running, and cannot be stopped from here: {}", why.what);
            let remedy = format!(
                "on {0}: systemctl stop clusterd; then run this command again, and delete \
                 {CONF} and the key on {0}",
                quote(node)
            );
            return Err(Finding::problem([node], what, remedy).into());
        }
        let mut planned = plan::change::remove(&here, node, hosts.first());
        // After an interruption, the node is not configured any more and may still have the key.
        let keeps_secrets = hosts.iter().all(|host| host.report.conf.is_none())
            && (conf.cluster.node(node).is_some() || (hosts.is_empty() && key::was_node(node)));
        if let (Ok(stages), true) = (&mut planned, keeps_secrets) {
            stages.push(Vec::from_iter(self.lock_out(&here)));
        }
        if let (Ok(_), Some(known)) = (&planned, conf.cluster.node(node)) {
            let (cluster, facts) = self.connect()?;
            gate::check(&cluster, &facts, &[Change::Leave(known.id.get())], force)?;
        }
        // A node that is down can still be removed.
        let findings = unreached.into_iter().map(|it| {
            let remedy = "it is removed anyway; if it comes back, stop its clusterd";
            Finding { level: Level::Warning, remedy: remedy.to_owned(), ..it }
        });
        let planned = Planned { stages: planned, findings: findings.collect() };
        let status = self.apply(&remote, planned, change_options, conf)?;
        Ok(if keeps_secrets { self.warn_of_old_host(node, status)? } else { status })
    }

    /// Runs a change of the nodes unless there are problems, then checks the cluster.
    pub(super) fn apply(
        &mut self,
        remote: &Remote,
        planned: Planned,
        change_options: &ChangeOptions,
        before: Configuration,
    ) -> io::Result<u8> {
        let (json, dry_run) = (self.options.json, change_options.dry_run);
        let (plan, cluster) = (planned.into_plan(), RealCluster::new(remote.clone()));
        let options = StepOptions { dry_run, seconds: plan::STEP_TIMEOUT };
        let mut outcome = self.with_runner(&cluster, options, AGAIN, |it| it.carry_out(plan));
        if outcome.status != 0 || dry_run {
            if outcome.status == 0 && !json {
                finding::print(&outcome.findings, self.streams.out)?;
            }
            return outcome.print(json, self.streams);
        }
        // If this host is not a node, the requested configuration applies.
        let conf = self.local_host(&[]).map_or(before, |(_, conf)| conf);
        let nodes = remote.reachable(node_names(&conf));
        if !json {
            return self.report(nodes.len(), |show| check::all(remote, &nodes, &conf, show));
        }
        outcome.findings = check::all(remote, &nodes, &conf, &mut |_| {});
        outcome.result = summary(nodes.len(), &outcome.findings);
        outcome.status = if any_problem(&outcome.findings) { EXIT_PROBLEM } else { 0 };
        outcome.print(json, self.streams)
    }
}

impl Planned {
    pub(super) fn into_plan(self) -> Plan {
        let Self { stages, mut findings } = self;
        let stages = stages.unwrap_or_else(|objections| {
            findings.splice(0..0, objections);
            Stages::new()
        });
        let (steps, result) = (Step::stages(stages).collect(), NOTHING_TO_CHANGE.to_owned());
        let way_out = AGAIN.to_owned();
        Plan { steps, findings, result, way_out, detail: Detail::Steps, ..Plan::default() }
    }
}

/// Checks that `corosync-qnetd` runs on the witness and `corosync-qdevice` is installed on the
/// nodes.
pub(super) fn check_witness(remote: &Remote, witness: &str, hosts: &[Host]) -> Option<Finding> {
    let absent = diagnosis::names_of(hosts, |host| {
        host.report.device == host_report::QdeviceState::NotInstalled
    });
    if !absent.is_empty() {
        let what = "corosync-qdevice is not installed";
        return Some(Finding::problem(&absent, what, "apt install corosync-qdevice"));
    }
    match remote.run(witness, plan::witness::READY, &[], plan::STEP_TIMEOUT) {
        Ok(_) => None,
        Err(RemoteError::Unreachable(errors)) => {
            let last = errors.lines().last().unwrap_or_default();
            let what = format!("ssh failed: {last}");
            Some(Finding::problem([witness], what, remedy(witness, &errors)))
        }
        Err(RemoteError::Failed(_, _)) => Some(Finding::problem(
            [witness],
            "corosync-qnetd does not run on the witness",
            "apt install corosync-qnetd; systemctl start corosync-qnetd",
        )),
    }
}
