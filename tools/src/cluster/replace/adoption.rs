//! `cluster replace --adopt`: turns a blank machine into a complete replacement of a node.
//!
//! The node is in standby while the machine gets the packages of the cluster, joins, runs
//! `cluster-files adopt` and reboots. The machine records the progress, so any member can continue
//! after a failure.

use std::path::PathBuf;
use std::{fs, io};

use client::NodeState;
use control::Facts;
use text::{operand, operand_with};

use super::machine::{self, Machine, Phase};
use super::packages::Packages;
use super::{ReplaceOptions, copies, host_keys};
use crate::cluster::access::check::warn_of_own_lines;
use crate::cluster::access::lock_out;
use crate::cluster::backend::RealCluster;
use crate::cluster::command::{Checked, Plan, Status, Step};
use crate::cluster::condition::Condition;
use crate::cluster::drain::await_return;
use crate::cluster::execute::FailedStep;
use crate::cluster::finding::{Finding, Level};
use crate::cluster::flags::{GlobalOptions, StepOptions};
use crate::cluster::mode::{Mode, ModeChange};

use crate::cluster::remote::{KEEP_HOST_KEYS, Remote};
use crate::cluster::steps::{StepResult, Steps};
use crate::cluster::{EXIT_PROBLEM, Session, live};
use crate::terminal::Streams;

/// A replacement that can begin or continue.
struct Adoption<'a> {
    options: &'a ReplaceOptions,
    /// Inspects the hosts, and prints nothing.
    planner: &'a Session<'a, 'a, 'a>,
    remote: Remote,
    /// The state before the first step.
    facts: Facts,
    machine: Machine,
    packages: Packages,
    is_member: bool,
    /// Whether the node was in standby before the first attempt.
    was_standby: bool,
}

impl Session<'_, '_, '_> {
    pub(super) fn replace_and_adopt(&mut self, options: &ReplaceOptions) -> Status {
        let ssh = format!("{} {KEEP_HOST_KEYS}", self.options.ssh);
        let global = GlobalOptions { ssh, ..self.options.clone() };
        let mut silent = Streams { out: &mut io::sink(), err: &mut io::sink() };
        let planner = Session { options: &global, streams: &mut silent, guest: None };
        let adoption = Adoption::prepare(options, &planner)?;
        let node = &options.node;
        let cluster = RealCluster::new(adoption.remote.clone());
        let recovery = format!(
            "{node} gets no services until it is complete, and its old host may still get in: fix \
             the problem, then run the command again, which continues here"
        );
        let ReplaceOptions { seconds, change_options, .. } = *options;
        let step_options = StepOptions { dry_run: change_options.dry_run, seconds };
        let mut session = Session { options: &global, streams: self.streams, guest: None };
        let mut all_run = true;
        let status = session.in_steps(&cluster, step_options, &recovery, |steps| {
            adoption.run(steps)?;
            all_run = steps.dry_run || adoption.print_services(steps)?;
            Ok(format!("{node} is replaced"))
        })?;
        Ok(if all_run { status } else { EXIT_PROBLEM })
    }
}

impl<'a> Adoption<'a> {
    /// Checks everything that can be checked before the first change.
    fn prepare(options: &'a ReplaceOptions, planner: &'a Session<'a, 'a, 'a>) -> Checked<Self> {
        let adoption = Self::inspect(options, planner)?;
        if adoption.machine.phase() == Phase::Blank && adoption.machine.has("clusterd") {
            adoption.plan_join()?;
        }
        Ok(adoption)
    }

    fn inspect(
        options: &'a ReplaceOptions,
        planner: &'a Session<'a, 'a, 'a>,
    ) -> Result<Self, Finding> {
        let node = &options.node;
        let problem = |what: &str, remedy: &str| Err(Finding::problem([node], what, remedy));
        if options.by.as_ref().is_some_and(|by| !by.ends_with(".deb")) {
            let what = "with --adopt the machine gets the name and the files of this node";
            return problem(what, "give it the same name, or leave out --adopt");
        }
        let (cluster, facts) = planner.connect()?;
        let (found, here) = (live::node(&facts, Some(node))?, facts.here());
        if found.name != *node {
            return problem("this is not its full name", &format!("use {}", found.name));
        } else if node == here {
            return problem("a node cannot replace itself", "run this on another node");
        } else if !facts.picture.status.quorum.quorate {
            let what = "this host is not a member of a quorate cluster";
            let remedy = "run this on a quorate member; cluster check finds the problem";
            return Err(Finding::problem([here], what, remedy));
        }
        let is_standby = standby(node, true).plan(&cluster, here)?.is_none();
        if !copies(node).is_dir() {
            let what = "this host has no copies of its files, which need <host/> in <files>";
            return problem(what, "run this on a node that has them, or leave out --adopt");
        }
        let remote = cluster.remote;
        let machine = Machine::inspect(&remote, node)?;
        let is_member = found.state == NodeState::Member;
        let old_id = fs::read_to_string(copies(node).join("files/etc/machine-id")).ok();
        if !machine.is_new(old_id.as_deref()) {
            let what = "it has a cluster.conf, and nothing shows that it is a new machine";
            return problem(what, "to repair a node that has its files, leave out --adopt");
        } else if is_member && !machine.has_conf {
            return problem("it is a member: the old machine is still running", "switch it off");
        }
        // The second argument is a package file here.
        let files = options.by.iter().map(PathBuf::from).chain(options.files.iter().cloned());
        let inventory = fs::read_to_string(copies(node).join("state/inventory"));
        let files: Vec<PathBuf> = files.collect();
        let packages = Packages::select(&inventory.unwrap_or_default(), &machine, &files)?;
        let was_standby = machine.was_standby.unwrap_or(is_standby);
        Ok(Self { options, planner, remote, facts, machine, packages, is_member, was_standby })
    }

    /// The steps of `cluster replace`, or the problems that prevent them.
    fn plan_join(&self) -> Checked<Vec<Step>> {
        let new = std::slice::from_ref(&self.options.node);
        let (change, here) = self
            .planner
            .plan_join(new, |here, hosts| self.options.plan(&self.remote, here, hosts))?;
        let Plan { mut steps, mut findings, .. } = change.plan;
        if !self.is_member {
            steps.insert(0, lock_out::evict(&self.remote, &here, &self.options.node));
        }
        // The adoption is about to install what the warnings are about.
        steps.retain(|step| !matches!(step, Step::Warn(_)));
        findings.retain(|finding| finding.level == Level::Problem);
        if findings.is_empty() { Ok(steps) } else { Err(findings) }
    }

    fn run(&self, steps: &mut Steps<'_>) -> StepResult {
        let (node, phase) = (&self.options.node, self.machine.phase());
        let host = std::slice::from_ref(node);
        if self.machine.was_standby.is_none() {
            steps.run(host, &machine::record_begin(self.was_standby))?;
        }
        if phase == Phase::Blank {
            self.keep_services_away(steps)?;
            host_keys::trust(&self.remote, self.facts.here(), node, steps)?;
            self.packages.install(node, steps)?;
            self.join(steps)?;
            self.adopt(steps)?;
        }
        if phase != Phase::Rebooted {
            self.reboot(steps)?;
        }
        // The node may have been set not to start the cluster at boot.
        steps.run(host, "systemctl start --no-block cman.target")?;
        let manages = steps.query(node, "systemctl is-enabled rgmanager || :")?.trim() == "enabled";
        steps.all(await_return(&self.facts, node, manages))?;
        // Only now the machine has its final host keys.
        if let Ok((here, conf)) = self.planner.local_host(&[]) {
            steps.step(self.planner.replace_keys(&self.remote, &conf, [node, node]))?;
            steps.step(self.planner.lock_out(&self.remote, &here, &conf, vec![node.clone()]))?;
            steps.step(warn_of_own_lines(&self.remote, &here.name))?;
        }
        if !self.was_standby {
            steps.step(Step::Set(standby(node, false)))?;
        }
        steps.all(
            self.facts.services.is_ok().then_some(Step::Wait(Condition::Settled(Vec::new()))),
        )?;
        steps.run(host, &machine::record_end())
    }

    fn keep_services_away(&self, steps: &mut Steps<'_>) -> StepResult {
        let node = self.options.node.clone();
        steps.step(Step::Set(standby(&node, true)))?;
        // A machine that has joined without `--adopt` may run some already.
        let moved = Step::Wait(Condition::Moved { node, moving: Vec::new(), leaves: false });
        steps.all((self.is_member && self.facts.services.is_ok()).then_some(moved))
    }

    fn join(&self, steps: &mut Steps<'_>) -> StepResult {
        let node = &self.options.node;
        if steps.dry_run && !self.machine.has("clusterd") {
            // These steps depend on the report of the machine, which needs the package.
            steps.print(format_args!("{node}: get the key and the configuration, and join"));
            return Ok(());
        }
        steps.all(self.plan_join().map_err(|why| FailedStep::refused(node, "joining", &why))?)
    }

    fn adopt(&self, steps: &mut Steps<'_>) -> StepResult {
        let node = &self.options.node;
        let host = std::slice::from_ref(node);
        steps.run(host, "systemctl start cluster-files")?;
        let force = if self.options.force { " --force" } else { "" };
        let adopted =
            steps.run_and_print(node, &format!("cluster-files adopt --unattended{force}"));
        adopted.map_err(|mut failed| {
            if !self.options.force {
                let command = format!("cluster replace {}", operand_with(node, "--adopt --force"));
                failed.why =
                    format!("{}\nto continue without missing parts: {command}", failed.why);
            }
            failed
        })?;
        steps.run(host, &self.machine.record_adoption())
    }

    /// Reboots the machine. Its boot id proves the reboot, however short the absence is.
    fn reboot(&self, steps: &mut Steps<'_>) -> StepResult {
        let node = &self.options.node;
        steps.step(Step::Reboot(node.clone()))?;
        steps.wait(&format!("{node} has rebooted"), || match Machine::inspect(&self.remote, node) {
            Ok(machine) if machine.phase() == Phase::Rebooted => None,
            Ok(_) => Some(format!("{node} is shutting down")),
            Err(finding) => Some(finding.what),
        })
    }

    /// Prints where the services run. Returns `false` if one should run, and does not.
    fn print_services(&self, steps: &mut Steps<'_>) -> StepResult<bool> {
        let (node, facts) = (&self.options.node, steps.facts()?);
        if self.was_standby {
            let command = format!("cluster unstandby {}", operand(node));
            steps.print(format_args!("{node} is in standby, as before; to end that: {command}"));
        }
        let Ok(view) = &facts.services else { return Ok(!facts.required.rgmanager) };
        let mut all_run = true;
        for (name, record) in view.services.services() {
            let runs = live::is_running(view, name, record);
            steps.print(if runs {
                live::location(&facts, name)
            } else {
                live::describe(view, name)
            });
            all_run &= runs || !live::is_due(view, name, record);
        }
        Ok(self.was_standby || all_run)
    }
}

fn standby(node: &str, on: bool) -> ModeChange {
    ModeChange { mode: Mode::Standby(node.to_owned()), on }
}
