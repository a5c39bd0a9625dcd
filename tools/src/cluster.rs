//! `cluster`: sets up clusters over `ssh`, adds, removes and replaces nodes, services and fence
//! devices, takes nodes out of service, switches between Corosync and `clusterd`, shows the state
//! of the cluster, and diagnoses problems. `cluster invite` adds a node without `ssh`.
//!
//! Before the first change, all hosts are inspected. If there is a problem, nothing is changed. The
//! configuration of another cluster is replaced only with `--overwrite`. Only `upgrade` and
//! `replace --adopt` install programs. An interrupted command is completed by running it again.
//!
//! `--json` prints one object: `steps` (those that ran, or would run with `--dry-run`), `findings`
//! (each with `level`, `nodes`, `what` and `remedy`) and `failed` (each with `on`, `deed` and
//! `why`).
//!
//! | exit status | meaning |
//! |---|---|
//! | 0 | success, and no problems |
//! | 1 | a step failed, or there are problems |
//! | 2 | usage error |
//! | 3 | refused: nothing was changed |

mod adopt;
mod alert;
mod check;
mod collect;
mod config;
mod diagnosis;
mod drain;
mod edit;
mod engine;
mod execute;
mod fence;
mod files;
mod finding;
mod host_report;
mod inspect;
mod invite;
mod key;
mod live;
mod memory_root;
mod modes;
mod operation;
mod options;
mod pcs;
mod plan;
mod probe;
mod reboot;
mod remote;
mod replace;
mod report;
mod service;
mod status;
mod steps;
mod stop;
mod upgrade;
mod wait;
mod witness;

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::io::{self, BufReader, Write};
use std::path::Path;

use confdb::load::{Configuration, configuration};
use jiff::Timestamp;
use serde_json::json;

use self::check::News;
use self::finding::{Finding, Level, any_problem};
use self::host_report::{Host, ReportRequest};
use self::options::{ChangeOptions, Command, Options};
use self::plan::{PlanResult, Stages, config::NewCluster};
use self::remote::{Remote, RemoteError, remedy};
use self::report::Report;
use crate::ldif::Streams;
use crate::loader::Environment;

const NAME: &str = "cluster";

/// Files of a node.
const CONF: &str = "/etc/cluster/cluster.conf";
const KEY: &str = "/etc/cluster/key";

/// Remedy on a host that is not a node.
const NO_CLUSTER: &str = "run this on a node of the cluster, or set one up: cluster setup";

const EXIT_PROBLEM: u8 = 1;
const EXIT_REFUSED: u8 = 3;

/// Runs the command and returns its exit status.
pub fn run(arguments: Vec<OsString>, streams: &mut Streams<'_>) -> u8 {
    let options = match options::parse(arguments, streams) {
        Ok(options) => options,
        Err(code) => return code,
    };
    let done = execute(&options, streams);
    done.unwrap_or_else(|why| {
        // An error of stderr cannot be reported anywhere.
        let _ = writeln!(streams.err, "{NAME}: {why}");
        EXIT_PROBLEM
    })
}

fn execute(options: &Options, streams: &mut Streams<'_>) -> io::Result<u8> {
    let environment = Environment::from_env();
    let mut session = Session { options, streams, guest: None };
    match &options.command {
        Command::Setup { name, nodes, witness, unicast, change_options } => {
            let (nodes, witness) = (nodes.clone(), witness.clone());
            let overwrite = change_options.overwrite;
            let new_cluster =
                NewCluster { name: name.clone(), nodes, witness, unicast: *unicast, overwrite };
            session.setup(&new_cluster, change_options)
        }
        Command::Add { nodes, change_options } => {
            session.change(nodes, change_options, |here, hosts| {
                plan::change::add(here, hosts, change_options.overwrite)
            })
        }
        Command::Invitation(command) => session.invitation(command),
        Command::Remove { node, change_options } => session.remove(node, change_options),
        Command::Replace(options) => session.replace(options),
        Command::Witness(command) => session.witness(command),
        Command::Operate(operation) => session.operate(operation),
        Command::Status => status::run(options.json, session.streams.out),
        Command::Report { from, to, file } => session.archive(*from, *to, file.as_deref()),
        Command::Check { nodes, here } => session.check(nodes, *here),
        Command::Wait { nodes, seconds, witness, gone } => {
            let timeout = std::time::Duration::from_secs((*seconds).into());
            let (nodes, witness, gone) = (nodes.clone(), *witness, *gone);
            let wait_for = wait::WaitFor { nodes, witness, gone, timeout };
            match wait::wait(&environment.socket, &wait_for) {
                Ok(()) => Ok(0),
                Err(why) => Err(io::Error::other(why)),
            }
        }
        Command::Engine { claim: true, .. } => match engine::claim() {
            Ok(()) => Ok(0),
            Err(why) => {
                // The journal reads the priority of a warning.
                writeln!(session.streams.err, "<4>{NAME}: {why}")?;
                Ok(EXIT_PROBLEM)
            }
        },
        Command::Engine { engine, members, .. } => session.engine(*engine, *members),
        Command::Adopt { check, back } => {
            let to = if *back { engine::Engine::Corosync } else { engine::Engine::Clusterd };
            session.adopt(adopt::Adoption { to, check: *check })
        }
        Command::Service(command) => session.service(command),
        Command::Fence(command) => session.fence(command),
        Command::Alert(command) => session.alert(command),
        Command::Key(command) => session.key(command),
        Command::Config(command) => session.config(command),
        Command::Files { arguments } => Err(files::exec(arguments, options.json)),
        Command::MemoryRoot { arguments } => Err(memory_root::exec(arguments, options.json)),
        Command::Look | Command::Gather | Command::Talk => {
            answer_host(&options.command, &environment, session.streams.out)
        }
    }
}

/// Runs a command that another host has called over `ssh`.
fn answer_host(
    command: &Command,
    environment: &Environment,
    out: &mut dyn Write,
) -> io::Result<u8> {
    if *command == Command::Look {
        let request: ReportRequest = serde_json::from_reader(io::stdin().lock())?;
        let report = inspect::inspect(&request, environment);
        writeln!(out, "{}", serde_json::to_string(&report)?)?;
    } else if *command == Command::Gather {
        let range = serde_json::from_reader(io::stdin().lock())?;
        let files = report::node::gather(range, environment);
        writeln!(out, "{}", serde_json::to_string(&files)?)?;
    } else {
        probe::run(&mut BufReader::new(io::stdin()), out)?;
    }
    Ok(0)
}

/// The error message for an invalid command line. Used by the tests of the documentation.
#[cfg(test)]
pub(crate) fn usage_error(words: &[String]) -> Option<String> {
    let words = std::iter::once(NAME).chain(words.iter().map(String::as_str));
    let read = <Options as clap::Parser>::try_parse_from(words);
    read.err().filter(clap::Error::use_stderr).map(|why| why.to_string())
}

/// A planned change, and the findings about its hosts.
struct Planned {
    stages: PlanResult,
    findings: Vec<Finding>,
}

/// A planned change of the membership.
struct PlannedChange {
    planned: Planned,
    /// Findings that the user needs before the first step.
    early: Vec<Finding>,
    remote: Remote,
    conf: Configuration,
}

struct Session<'o, 's, 't> {
    options: &'o Options,
    streams: &'s mut Streams<'t>,
    /// The host that is joining without `ssh`.
    guest: Option<invite::Guest>,
}

impl Session<'_, '_, '_> {
    fn remote<'h>(&self, hosts: impl IntoIterator<Item = &'h String>) -> Remote {
        Remote::new(&self.options.ssh, self.options.sudo, hosts).with_guest(self.guest.clone())
    }

    fn setup(
        &mut self,
        new_cluster: &NewCluster,
        change_options: &ChangeOptions,
    ) -> io::Result<u8> {
        let conf = match plan::setup::make(new_cluster) {
            Ok((_, conf)) => conf,
            Err(objections) => return self.refuse(&objections),
        };
        let remote = self.remote(&new_cluster.nodes);
        let names = new_cluster.nodes.iter().chain(&new_cluster.witness).cloned().collect();
        let (hosts, mut findings) = collect::reports(
            &remote,
            &new_cluster.nodes,
            &ReportRequest { names, engine: true, ..ReportRequest::default() },
        );
        let occupied = diagnosis::engines::occupied(&hosts);
        if !occupied.is_empty() {
            return self.refuse(&occupied);
        }
        if let Some(witness) = &new_cluster.witness {
            findings.extend(check_witness(&remote, witness, &hosts));
        }
        let planned = plan::setup::setup(new_cluster, &hosts);
        findings.extend(check::ready(&remote, &hosts, &new_cluster.nodes, &conf));
        self.apply(&remote, Planned { stages: planned, findings }, change_options, conf)
    }

    /// Changes the membership of the running cluster. This host must be a member; `new` are the
    /// hosts to join.
    fn change(
        &mut self,
        new: &[String],
        change_options: &ChangeOptions,
        plan: impl Fn(&Host, &[Host]) -> PlanResult,
    ) -> io::Result<u8> {
        let PlannedChange { planned, early, remote, conf } = match self.plan_change(new, plan) {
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
    fn plan_change(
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
        let programs = alert::missing_programs(&remote, &here.name, &hosts, &conf);
        findings.extend(programs.iter().cloned());
        early.extend(programs);
        let known = |node: &&String| **node != here.name && !new.contains(node);
        let others: Vec<String> = all.iter().filter(known).cloned().collect();
        let (mut everyone, unreached) = collect::reports(&remote, &others, &request);
        // They get the new configuration through the cluster, so `ssh` is not required.
        let unchecked = self.unchecked(unreached, &hosts);
        findings.extend(unchecked.iter().cloned());
        everyone.extend(hosts);
        everyone.push(here);
        findings.extend(check::ready(&remote, &everyone, &all, &conf));
        // Refusals and dry runs print all findings. Otherwise, only the check at the end prints
        // them: too late for the packages, and without `ssh` not the unchecked names.
        if self.guest.is_some() {
            early.extend(unchecked);
        }
        Ok(PlannedChange { planned: Planned { stages: planned, findings }, early, remote, conf })
    }

    fn remove(&mut self, node: &String, change_options: &ChangeOptions) -> io::Result<u8> {
        let (here, conf) = match self.editable_host(&[]) {
            Ok(here) => here,
            Err(finding) => return self.refuse(&[finding]),
        };
        let remote = self.remote(node_names(&conf).iter().chain([node]));
        let (hosts, unreached) =
            collect::reports(&remote, std::slice::from_ref(node), &ReportRequest::default());
        if let Some(why) = unreached.first().filter(|_| here.members().contains(node)) {
            let what = format!("it is running, and cannot be stopped from here: {}", why.what);
            let remedy = format!(
                "on {node}: systemctl stop clusterd; then run this command again, and delete \
                 {CONF} and the key on {node}"
            );
            return self.refuse(&[Finding::problem([node], what, remedy)]);
        }
        let mut planned = plan::change::remove(&here, node, hosts.first());
        // After an interruption, the node is not configured any more and may still have the key.
        let keeps_secrets = hosts.iter().all(|host| host.report.conf.is_none())
            && (conf.cluster.node(node).is_some() || (hosts.is_empty() && key::was_node(node)));
        if let (Ok(stages), true) = (&mut planned, keeps_secrets) {
            stages.push(Vec::from_iter(self.lock_out(&here)));
        }
        // A node that is down can still be removed.
        let findings = unreached.into_iter().map(|it| {
            let remedy = "it is removed anyway; if it comes back, stop its clusterd";
            Finding { level: Level::Warning, remedy: remedy.to_owned(), ..it }
        });
        let planned = Planned { stages: planned, findings: findings.collect() };
        let status = self.apply(&remote, planned, change_options, conf)?;
        if keeps_secrets { self.warn_of_old_host(node, status) } else { Ok(status) }
    }

    /// Like `local_host`, for commands that change `cluster.conf`.
    fn editable_host(&self, more: &[String]) -> Result<(Host, Configuration), Finding> {
        let (here, conf) = self.local_host(more)?;
        if conf.tree.original().is_none() {
            return Ok((here, conf));
        }
        if !engine::connects_hosts(here.report.corosync_conf.as_deref().unwrap_or_default())
            && here.report.conf.is_none()
        {
            let hostname = nix::unistd::gethostname().unwrap_or_default();
            let what = "its corosync.conf connects no hosts, like the example that Debian installs";
            return Err(Finding::problem([hostname.to_string_lossy()], what, NO_CLUSTER));
        }
        let what = "this cluster is configured in corosync.conf, which this command cannot change";
        Err(Finding::problem([&here.name], what, "use pcs, crm or pvecm"))
    }

    /// The report of this host, which also resolves the names in `more`, and the configuration of
    /// its cluster.
    fn local_host(&self, more: &[String]) -> Result<(Host, Configuration), Finding> {
        let report = inspect::inspect(&ReportRequest::default(), &Environment::from_env());
        let is_corosync = report.corosync_conf.is_some();
        let has_file = report.conf.is_some();
        let text = report.corosync_conf.or(report.conf).unwrap_or_default();
        let hostname =
            nix::unistd::gethostname().unwrap_or_default().to_string_lossy().into_owned();
        let conf = configuration(CONF, text.as_bytes()).map_err(|_| {
            let correct = "correct it; ccs_config_validate lists the errors";
            let (what, remedy) = if is_corosync {
                ("the corosync.conf of this host is invalid".to_owned(), correct)
            } else if has_file {
                (format!("{CONF} is invalid on this host"), correct)
            } else {
                (format!("{CONF} is missing or unreadable on this host"), NO_CLUSTER)
            };
            Finding::problem([&hostname], what, remedy)
        })?;
        let nodes = node_names(&conf);
        let remote = self.remote(&nodes).with_addresses(&conf.cluster.nodes);
        let name = remote.own().cloned().unwrap_or(hostname);
        let names = nodes.iter().chain(more).cloned().collect();
        let request = ReportRequest { names, ..ReportRequest::default() };
        let report = inspect::inspect(&request, &Environment::from_env());
        Ok((Host { name, clock_offset: 0, report }, conf))
    }

    fn check(&mut self, named: &[String], only_here: bool) -> io::Result<u8> {
        let (here, conf) = match self.local_host(&[]) {
            Ok(here) => here,
            Err(finding) => return self.refuse(&[finding]),
        };
        let all = node_names(&conf);
        let nodes = if named.is_empty() { all.clone() } else { named.to_vec() };
        let remote = self.remote(&all).with_addresses(&conf.cluster.nodes);
        if only_here {
            let report = inspect::inspect(&check::request(&conf), &Environment::from_env());
            let here = Host { report, ..here };
            return self
                .report(nodes.len(), |progress| check::here(&remote, here, &conf, progress));
        }
        self.report(nodes.len(), |progress| check::all(&remote, &nodes, &conf, progress))
    }

    /// Collects a report from all nodes.
    fn archive(
        &mut self,
        from: Option<Timestamp>,
        to: Option<Timestamp>,
        file: Option<&Path>,
    ) -> io::Result<u8> {
        let conf = match self.local_host(&[]) {
            Ok((_, conf)) => conf,
            Err(finding) => return self.refuse(&[finding]),
        };
        let nodes = node_names(&conf);
        let request = Report { cluster: &conf.cluster.name, nodes: &nodes, from, to, file };
        report::run(&request, &self.remote(&nodes), self.options.json, self.streams)
    }

    /// Prints findings as they arrive, then a summary.
    fn report(
        &mut self,
        nodes: usize,
        check: impl FnOnce(&mut dyn FnMut(News<'_>)) -> Vec<Finding>,
    ) -> io::Result<u8> {
        if self.options.json {
            let findings = check(&mut |_| {});
            let wrong = any_problem(&findings);
            writeln!(self.streams.out, "{}", json!({ "works": !wrong, "findings": findings }))?;
            return Ok(if wrong { EXIT_PROBLEM } else { 0 });
        }
        let (out, err) = (&mut *self.streams.out, &mut *self.streams.err);
        let mut printed = Ok(());
        let findings = check(&mut |news| {
            let now = match news {
                News::Progress(what) => writeln!(err, "{NAME}: {what}"),
                News::Findings(findings) => {
                    finding::print(findings, out).and_then(|()| out.flush())
                }
            };
            if printed.is_ok() {
                printed = now;
            }
        });
        printed?;
        let problems = findings.iter().filter(|it| it.level == Level::Problem).count();
        let warnings = findings.len() - problems;
        writeln!(out, "{nodes} nodes checked, {problems} problems, {warnings} warnings")?;
        Ok(if problems > 0 { EXIT_PROBLEM } else { 0 })
    }

    fn refuse(&mut self, findings: &[Finding]) -> io::Result<u8> {
        if self.options.json {
            writeln!(self.streams.out, "{}", json!({ "steps": [], "findings": findings }))?;
        } else {
            finding::print(findings, self.streams.err)?;
            writeln!(self.streams.err, "{NAME}: nothing was changed")?;
        }
        Ok(EXIT_REFUSED)
    }

    /// Runs the plan unless there are problems, then checks the cluster.
    fn apply(
        &mut self,
        remote: &Remote,
        planned: Planned,
        change_options: &ChangeOptions,
        before: Configuration,
    ) -> io::Result<u8> {
        let Planned { stages, mut findings } = planned;
        let stages = stages.unwrap_or_else(|objections| {
            findings.splice(0..0, objections);
            Stages::new()
        });
        if any_problem(&findings) {
            return self.refuse(&findings);
        }
        let steps: Vec<_> = stages.iter().flatten().collect();
        if change_options.dry_run {
            if self.options.json {
                writeln!(self.streams.out, "{}", json!({ "steps": steps, "findings": findings }))?;
                return Ok(0);
            }
            for line in stages.iter().flat_map(|stage| plan::lines(stage)) {
                writeln!(self.streams.out, "{line}")?;
            }
            finding::print(&findings, self.streams.out)?;
            return Ok(0);
        }
        let (json, out) = (self.options.json, &mut *self.streams.out);
        let done = execute::run_stages(remote, &stages, &mut |line| {
            if !json {
                let line = line.lines().next().unwrap_or_default();
                // A closed pipe must not stop the command half-way.
                let _ = writeln!(out, "{line}").and_then(|()| out.flush());
            }
        });
        if let Err(failed) = done {
            if json {
                let failed: Vec<_> = failed
                    .iter()
                    .map(|it| json!({ "on": it.host, "deed": it.action, "why": it.why }))
                    .collect();
                writeln!(self.streams.out, "{}", json!({ "failed": failed }))?;
            }
            failed.iter().try_for_each(|it| writeln!(self.streams.err, "{NAME}: {it}"))?;
            let again = "earlier steps are complete: fix the problem, then run the command again";
            writeln!(self.streams.err, "{NAME}: {again}")?;
            return Ok(EXIT_PROBLEM);
        }
        // If this host is not a node, the requested configuration applies.
        let conf = self.local_host(&[]).map_or(before, |(_, conf)| conf);
        let nodes = remote.reachable(node_names(&conf));
        if json {
            let findings = check::all(remote, &nodes, &conf, &mut |_| {});
            let wrong = any_problem(&findings);
            writeln!(self.streams.out, "{}", json!({ "steps": steps, "findings": findings }))?;
            return Ok(if wrong { EXIT_PROBLEM } else { 0 });
        }
        self.report(nodes.len(), |progress| check::all(remote, &nodes, &conf, progress))
    }
}

fn node_names(conf: &Configuration) -> Vec<String> {
    conf.cluster.nodes.iter().map(|node| node.name.clone()).collect()
}

/// Checks that `corosync-qnetd` runs on the witness and `corosync-qdevice` is installed on the
/// nodes.
fn check_witness(remote: &Remote, witness: &str, hosts: &[Host]) -> Option<Finding> {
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
