//! `cluster`: sets up clusters over `ssh`, adds, removes and replaces nodes, services and fence
//! devices, takes nodes out of service, switches between Corosync and `clusterd`, shows the state
//! of the cluster, and diagnoses problems. `cluster invite` adds a node without `ssh`.
//!
//! Before the first change, all hosts are inspected. If there is a problem, nothing is changed. The
//! configuration of another cluster is replaced only with `--overwrite`. Only `upgrade` and
//! `replace --adopt` install programs. An interrupted command is completed by running it again.
//!
//! A command is a function from the facts ([`backend`]) to a plan ([`command`]). It passes its
//! changes through one [`gate`], and one runner executes the plan ([`steps`]). With `--json`, all
//! commands that change something print the same fields ([`outcome`]).
//!
//! | exit status | meaning |
//! |---|---|
//! | 0 | success, and no problems |
//! | 1 | a step failed, or there are problems |
//! | 2 | usage error |
//! | 3 | refused: nothing was changed |

pub(crate) mod access;
mod adopt;
mod alert;
mod apply;
mod backend;
mod check;
mod collect;
mod command;
mod condition;
mod config;
mod diagnosis;
mod doubt;
mod draft;
mod drain;
mod drill;
mod edit;
mod elements;
mod engine;
mod execute;
mod external;
mod fence;
mod finding;
mod flags;
pub(crate) mod fuzz;
pub(crate) mod gate;
mod host_report;
mod inspect;
mod invite;
mod key;
mod live;
mod log;
mod loss;
mod mode;
mod modes;
mod nodes;
mod operation;
mod options;
mod outcome;
mod pacemaker;
mod pcs;
mod plan;
mod probe;
mod question;
mod redact;
mod remote;
mod replace;
mod report;
mod service;
mod source;
mod status;
mod steps;
mod stop;
mod upgrade;
mod wait;
pub(crate) mod witness;

use std::ffi::OsString;
use std::fmt;
use std::io::{self, Write};

use confdb::load::{Configuration, configuration};
use control::Facts;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use text::{printable, printable_lines};

use self::backend::{Inspect, RealCluster};

use self::command::{Abort, Checked, Detail, Plan, Status};
use self::finding::{Finding, Level, News, any_problem};
use self::flags::{GlobalOptions, StepOptions};
use self::host_report::{Host, ReportRequest};
use self::options::{Command, SetupOptions};
use self::outcome::{InterruptNotice, Outcome};
use self::plan::config::NewCluster;
use self::remote::guest::Guest;
use self::remote::{Remote, hostname};
use self::steps::{StepResult, Steps};
use crate::loader::Environment;
use crate::terminal::Streams;

const NAME: &str = "cluster";

const DEFAULT_SSH: &str = "ssh";

/// Files of a node.
const CONF: &str = "/etc/cluster/cluster.conf";
const KEY: &str = "/etc/cluster/key";

/// Remedy on a host that is not a node.
const NO_CLUSTER: &str = "run this on a node of the cluster, or set one up: cluster setup";

/// The way out of a failure.
const AGAIN: &str = "earlier steps are complete: fix the problem, then run the command again";

const NOTHING_TO_CHANGE: &str = "nothing to change";

const EXIT_PROBLEM: u8 = 1;
const EXIT_REFUSED: u8 = 3;

/// Runs the command and returns its exit status.
pub fn run(arguments: Vec<OsString>, streams: &mut Streams<'_>) -> u8 {
    let options = match options::parse(arguments, streams) {
        Ok(options) => options,
        Err(code) => return code,
    };
    let mut session = Session { options: &options.global, streams, guest: None };
    let status = execute(&mut session, &options.command);
    session.conclude(status).unwrap_or_else(|why| {
        // A reader such as `head` has seen enough. An error of stderr cannot be reported anywhere.
        if why.kind() != io::ErrorKind::BrokenPipe {
            let _ = writeln!(streams.err, "{NAME}: {}", printable_lines(&why.to_string()));
        }
        EXIT_PROBLEM
    })
}

fn execute(session: &mut Session<'_, '_, '_>, command: &Command) -> Status {
    let options = session.options;
    Ok(match command {
        Command::Setup(options) => setup(session, options)?,
        Command::Add { nodes, change_options } => {
            let overwrite = change_options.overwrite;
            session
                .change_nodes(session.plan_new_nodes(nodes, overwrite)?, change_options.dry_run)?
        }
        Command::Apply(options) => session.apply_description(options)?,
        Command::Invitation(command) => session.invitation(command)?,
        Command::Remove { nodes, force, change_options } => {
            session.change_nodes(session.plan_remove(nodes, *force)?, change_options.dry_run)?
        }
        Command::Replace(options) => session.replace(options)?,
        Command::AcceptLoss(options) => session.accept_loss(*options)?,
        Command::Witness(command) => session.witness(command)?,
        Command::Operate(operation) => session.operate(operation)?,
        Command::Status { full } => status::run(options.json, *full, session.streams.out)?,
        Command::Log { lines } => session.log(*lines)?,
        Command::Report(options) => session.archive(options)?,
        Command::Check { nodes, here } => session.check(nodes, *here)?,
        Command::Wait(options) => session.wait(options)?,
        Command::Engine { claim: true, .. } => match engine::claim() {
            Ok(()) => 0,
            Err(why) => {
                // The journal reads the priority of a warning.
                writeln!(session.streams.err, "<4>{NAME}: {why}")?;
                EXIT_PROBLEM
            }
        },
        Command::Engine { engine, members, .. } => session.engine(*engine, *members)?,
        Command::Adopt { check, back } => {
            let to = if *back { engine::Engine::Corosync } else { engine::Engine::Clusterd };
            session.adopt(adopt::Adoption { to, check: *check })?
        }
        Command::Service(command) => session.service(command)?,
        Command::Fence(command) => session.fence(command)?,
        Command::Alert(command) => session.alert(command)?,
        Command::Key(command) => session.key(command)?,
        Command::Config(command) => session.config(command)?,
        Command::Files { arguments } => Err(external::FILES.exec(arguments, options.json))?,
        Command::MemoryRoot { arguments } => {
            Err(external::MEMORY_ROOT.exec(arguments, options.json))?
        }
        Command::Look => session.answer(|it| {
            Ok(inspect::inspect(&it, &Environment::from_env()).with_whole_key_files())
        })?,
        Command::Gather => {
            session.answer(|it| report::node::gather(it, &Environment::from_env()))?
        }
        Command::Answer => session.answer(|question: question::Question| question.answer())?,
        Command::Talk => probe::run(&mut io::stdin().lock(), session.streams.out).map(|()| 0)?,
    })
}

fn setup(session: &mut Session<'_, '_, '_>, options: &SetupOptions) -> Status {
    let SetupOptions { name, nodes, witness, store_options, fencing, unicast, change_options } =
        options.clone();
    let (witness, store) = store_options.of_setup(witness.as_deref())?;
    let (uuid, overwrite) = (Some(plan::config::random_uuid()?), change_options.overwrite);
    let new_cluster =
        NewCluster { name, uuid, nodes, witness, store, unicast, overwrite, text: None };
    let mut change = session.plan_setup(&new_cluster)?;
    session.plan_first_fencing(&mut change, fencing);
    session.change_nodes(change, change_options.dry_run)
}

/// The error message for an invalid command line. Used by the tests of the documentation.
#[cfg(test)]
pub(crate) fn usage_error(words: &[String]) -> Option<String> {
    let words = std::iter::once(NAME).chain(words.iter().map(String::as_str));
    let read = <options::Options as clap::Parser>::try_parse_from(words);
    read.err().filter(clap::Error::use_stderr).map(|why| why.to_string())
}

/// All commands and options. The reference in `docs/cluster.md` is generated from them.
#[cfg(test)]
pub(crate) fn command_line() -> clap::Command {
    <options::Options as clap::CommandFactory>::command()
}

struct Session<'o, 's, 't> {
    options: &'o GlobalOptions,
    streams: &'s mut Streams<'t>,
    /// The host that is joining without `ssh`.
    guest: Option<Guest>,
}

impl Session<'_, '_, '_> {
    fn remote<'h>(&self, hosts: impl IntoIterator<Item = &'h String>) -> Remote {
        Remote::new(&self.options.ssh, self.options.sudo, hosts).with_guest(self.guest.clone())
    }

    /// Like `local_host`, for commands that change `cluster.conf`.
    fn editable_host(&self, more: &[String]) -> Result<(Host, Configuration), Finding> {
        if Environment::from_env().uses_directory() {
            return Err(source::in_directory(&hostname()));
        }
        self.readable_host(more)
    }

    /// Like `local_host`, for commands that read the sections of `cluster.conf`.
    fn readable_host(&self, more: &[String]) -> Result<(Host, Configuration), Finding> {
        let (here, conf) = self.local_host(more)?;
        if conf.tree.original().is_none() {
            return Ok((here, conf));
        }
        if !source::connects_hosts(here.report.corosync_conf.as_deref().unwrap_or_default())
            && here.report.conf.is_none()
        {
            let what =
                "it has no cluster: its corosync.conf connects no hosts, like Debian's example";
            return Err(Finding::problem([hostname()], what, source::no_cluster()));
        }
        let what = "this cluster is configured in corosync.conf, which this command cannot change";
        Err(Finding::problem([&here.name], what, "use pcs, crm or pvecm"))
    }

    /// The report of this host, which also resolves the names in `more`, and the configuration of
    /// its cluster.
    fn local_host(&self, more: &[String]) -> Result<(Host, Configuration), Finding> {
        let environment = Environment::from_env();
        if let Some(why) = source::unreadable(&environment) {
            return Err(why);
        }
        let report = inspect::inspect(&ReportRequest::default(), &environment);
        let is_corosync = report.corosync_conf.is_some();
        let text = report.corosync_conf.or(report.conf).unwrap_or_default();
        let (hostname, path) = (hostname(), environment.file_in_use().to_string_lossy());
        let file = if is_corosync { "corosync.conf" } else { &path };
        let conf = configuration(file, text.as_bytes()).map_err(|problems| {
            let first = problems.iter().find(|it| it.severity == confdb::Severity::Error);
            let first = first.map(|it| format!(": {it}")).unwrap_or_default();
            let what = if is_corosync {
                format!("the corosync.conf of this host is invalid{first}")
            } else {
                format!("{file} is invalid on this host{first}")
            };
            Finding::problem([&hostname], what, "correct it; ccs_config_validate lists the errors")
        })?;
        let nodes = node_names(&conf);
        let remote = self.remote(&nodes).with_addresses(&conf.cluster.nodes);
        let name = remote.own().cloned().unwrap_or(hostname);
        let names = nodes.iter().chain(more).cloned().collect();
        let request = ReportRequest { names, ..ReportRequest::default() };
        let report = inspect::inspect(&request, &environment);
        Ok((Host { name, clock_offset: 0, report }, conf))
    }

    fn check(&mut self, named: &[String], only_here: bool) -> Status {
        let (here, conf) = self.local_host(&[])?;
        let all = node_names(&conf);
        let nodes = if named.is_empty() { all.clone() } else { named.to_vec() };
        let remote = self.remote(&all).with_addresses(&conf.cluster.nodes);
        if only_here {
            let request =
                ReportRequest { probe_witness: true, register: true, ..collect::request(&conf) };
            let report = inspect::inspect(&request, &Environment::from_env());
            let here = Host { report, ..here };
            return Ok(self.report(nodes.len(), |show| check::here(&remote, here, &conf, show))?);
        }
        Ok(self.report(nodes.len(), |show| check::all(&remote, &nodes, &conf, show))?)
    }

    /// Prints findings as they arrive, then a summary.
    fn report(
        &mut self,
        nodes: usize,
        check: impl FnOnce(&mut dyn FnMut(News<'_>)) -> Vec<Finding>,
    ) -> io::Result<u8> {
        if self.options.json {
            let mut object = json!({});
            let findings = check(&mut |news| match news {
                News::Register(copies) => object["register"] = json!(copies),
                News::Silences(silences) => object["silences"] = json!(silences),
                News::Progress(_) | News::Findings(_) => {}
            });
            let wrong = any_problem(&findings);
            object["works"] = json!(!wrong);
            object["findings"] = json!(findings);
            writeln!(self.streams.out, "{object}")?;
            return Ok(if wrong { EXIT_PROBLEM } else { 0 });
        }
        let (out, err) = (&mut *self.streams.out, &mut *self.streams.err);
        let mut printed = Ok(());
        let findings = check(&mut |news| {
            let now = match news {
                News::Progress(what) => writeln!(err, "{NAME}: {what}"),
                News::Register(copies) => {
                    writeln!(out, "{}", printable(&diagnosis::register::line(copies)))
                }
                News::Silences(silences) => writeln!(out, "{}", printable(&silences.line())),
                News::Findings(findings) => {
                    finding::print(findings, out).and_then(|()| out.flush())
                }
            };
            if printed.is_ok() {
                printed = now;
            }
        });
        printed?;
        writeln!(out, "{}", summary(nodes, &findings))?;
        Ok(if any_problem(&findings) { EXIT_PROBLEM } else { 0 })
    }

    /// Prints the result of a query: the object with `--json`, and else the lines.
    fn show(&mut self, object: &Value, lines: Vec<String>) -> Status {
        if self.options.json {
            writeln!(self.streams.out, "{object}")?;
        } else {
            lines
                .into_iter()
                .try_for_each(|it| writeln!(self.streams.out, "{}", printable(&it)))?;
        }
        Ok(0)
    }

    /// Replies to another host, which has sent its request as JSON over `ssh`.
    fn answer<Q: DeserializeOwned, A: Serialize>(
        &mut self,
        reply: impl FnOnce(Q) -> io::Result<A>,
    ) -> io::Result<u8> {
        let reply = reply(serde_json::from_reader(io::stdin().lock())?)?;
        writeln!(self.streams.out, "{}", serde_json::to_string(&reply)?).map(|()| 0)
    }

    /// Prints a line for the operator to standard error, except with `--json`.
    fn note(&mut self, line: fmt::Arguments<'_>) -> io::Result<()> {
        if self.options.json {
            return Ok(());
        }
        writeln!(self.streams.err, "{NAME}: {}", printable(&line.to_string()))
    }

    fn refuse(&mut self, findings: &[Finding]) -> io::Result<u8> {
        let findings = findings.iter().map(|it| it.clone().at(&hostname()));
        Outcome::refused(findings.collect()).print(self.options.json, self.streams)
    }

    /// Prints a refusal. Returns the exit status.
    fn conclude(&mut self, status: Status) -> io::Result<u8> {
        status.or_else(|abort| match abort {
            Abort::Refused(problems) => self.refuse(&problems),
            Abort::Io(why) => Err(why),
        })
    }

    /// The running cluster of this host, and its facts.
    fn connect(&self) -> Result<(RealCluster, Facts), Finding> {
        let facts = RealCluster::new(self.remote([])).facts()?;
        Ok((RealCluster::new(self.remote([]).with_own(facts.here())), facts))
    }

    /// Plans a command from the facts, and runs it.
    fn command(
        &mut self,
        options: StepOptions,
        plan: impl FnOnce(&dyn Inspect, &Facts) -> Checked<Plan>,
    ) -> Status {
        let (cluster, facts) = self.connect()?;
        self.carry_out(&cluster, options, plan(&cluster, &facts)?)
    }

    fn carry_out(&mut self, cluster: &RealCluster, options: StepOptions, plan: Plan) -> Status {
        let recovery = plan.recovery.clone();
        let outcome = self.with_runner(cluster, options, &recovery, |steps| steps.carry_out(plan));
        Ok(outcome.print(self.options.json, self.streams)?)
    }

    /// Runs the steps in `work`, which returns the closing line. After a failure, prints
    /// `recovery`: how to continue or to go back.
    fn in_steps(
        &mut self,
        cluster: &RealCluster,
        options: StepOptions,
        recovery: &str,
        work: impl FnOnce(&mut Steps<'_>) -> StepResult<String>,
    ) -> io::Result<u8> {
        let outcome = self.with_runner(cluster, options, recovery, |mut steps| {
            steps.detail = steps.detail.max(Detail::Waits);
            let done = work(&mut steps);
            steps.finish(done, recovery)
        });
        outcome.print(self.options.json, self.streams)
    }

    fn with_runner(
        &mut self,
        cluster: &RealCluster,
        options: StepOptions,
        recovery: &str,
        work: impl FnOnce(Steps<'_>) -> Outcome,
    ) -> Outcome {
        let (GlobalOptions { json, verbose, .. }, mut silent) = (self.options, io::sink());
        let _notice = (!options.dry_run).then(|| InterruptNotice::new(*json, recovery));
        let out: &mut dyn Write = if *json { &mut silent } else { &mut *self.streams.out };
        let mut steps = Steps::new(cluster, &cluster.remote, options, out);
        if !*json {
            steps.err = Some(&mut *self.streams.err);
        }
        if *verbose {
            steps.detail = Detail::Steps;
        }
        work(steps)
    }
}

/// The closing line of a check.
fn summary(nodes: usize, findings: &[Finding]) -> String {
    let problems = findings.iter().filter(|it| it.level == Level::Problem).count();
    let warnings = findings.len() - problems;
    format!("{nodes} nodes checked, {problems} problems, {warnings} warnings")
}

fn node_names(conf: &Configuration) -> Vec<String> {
    conf.cluster.nodes.iter().map(|node| node.name.clone()).collect()
}

#[cfg(test)]
mod tests;
