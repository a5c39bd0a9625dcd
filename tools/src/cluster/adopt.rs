//! `cluster adopt`: moves a running cluster from Corosync to `clusterd` while its services keep
//! running, or back.
//!
//! The engines cannot communicate, so all nodes switch at the same time, in the phases of
//! [`transaction`]. If a node does not come back, all return to the old engine. After an
//! interruption, another run finishes the work.

mod attributes;
mod differences;
mod forecast;
mod hosts;
mod journal;
mod lock;
mod pacemaker;
mod prediction;
mod proxmox;
mod restarts;
mod standby;
mod step;
mod transaction;
mod watchdogs;

use std::io::{self, Write};
use std::time::{Duration, Instant};

use confdb::load::{Configuration, configuration};
use health::adopt::{HOW_TO_FINISH, UNFINISHED};
use nix::sys::signal::{SigSet, Signal};
use text::printable_lines;

use self::hosts::{Failure, Hosts, Reports};
use self::lock::{Conflict, lock, require_alone};
pub(super) use self::restarts::Restarts;
use self::step::Step;
use self::transaction::Outcome;
pub(super) use self::transaction::restart::Abandoned;
use super::engine::{COROSYNC_CONF, Engine};
use super::finding::{Finding, News, any_problem, print};
use super::host_report::{Host, ReportRequest};
use super::remote::{Remote, RemoteError, hostname, in_parallel};
use super::{EXIT_PROBLEM, NAME, Session, collect, diagnosis, node_names};

const POLL_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Adoption {
    pub(super) to: Engine,
    /// Change nothing.
    pub(super) check: bool,
}

/// Findings for `cluster check`: an unfinished switch, and timeouts that exceed a watchdog.
pub(super) fn findings(hosts: &[Host], conf: &Configuration) -> Vec<Finding> {
    let mut findings = watchdogs::findings(hosts, &conf.cluster.ring.timers);
    let has = |host: &&Host| host.report.engine.as_ref().is_some_and(|it| it.journal.is_some());
    let nodes = Vec::from_iter(hosts.iter().filter(has).map(|host| &host.name));
    if !nodes.is_empty() {
        findings.push(Finding::problem(nodes, UNFINISHED, HOW_TO_FINISH));
    }
    findings
}

/// Whether a run would continue an earlier switch, or find its journal damaged.
fn is_resumed(hosts: &[Host]) -> bool {
    transaction::find_journal(&reports(hosts)) != Ok(None)
}

impl Session<'_, '_, '_> {
    pub(super) fn adopt(&mut self, Adoption { to, check }: Adoption) -> io::Result<u8> {
        let conf = match corosync_conf() {
            Ok(conf) => conf,
            Err(finding) => return self.refuse(&[finding]),
        };
        let nodes = node_names(&conf);
        let remote = self.remote(&nodes).with_addresses(&conf.cluster.nodes);
        if check {
            let (hosts, mut findings) = inspect(&remote, &conf, to);
            findings.extend(self::findings(&hosts, &conf));
            return self.report(nodes.len(), |show| {
                show(News::Findings(&findings));
                findings
            });
        }
        let _lock = match lock() {
            Ok(lock) => lock,
            Err(finding) => return self.refuse(&[finding]),
        };
        let (hosts, findings) = inspect_idle(&remote, &conf, to);
        if any_problem(&findings) {
            return self.refuse(&findings);
        }
        print(&findings, self.streams.err)?;
        handle_signals();
        let out = (!self.options.json).then_some(&mut *self.streams.out);
        let mut ssh = Ssh { remote: &remote, nodes: &nodes, start: Instant::now(), out };
        let outcome = transaction::adopt(&mut ssh, &reports(&hosts), to);
        let (name, count, seconds) = (to.name(), nodes.len(), ssh.start.elapsed().as_secs());
        let (why, state) = match outcome {
            Outcome::AlreadyDone => {
                ssh.print(&format!("all {count} nodes already run {name}"));
                return Ok(0);
            }
            Outcome::Done => {
                ssh.print(&format!("{count} nodes run {name}, after {seconds} s"));
                if self.options.json {
                    let done =
                        serde_json::json!({ "engine": to, "nodes": nodes, "seconds": seconds });
                    writeln!(self.streams.out, "{done}")?;
                }
                return Ok(0);
            }
            Outcome::Unchanged(why) => (why, "nothing was changed".to_owned()),
            Outcome::RolledBack(why) => (why, format!("all nodes run {}", to.other().name())),
            Outcome::Unfinished(why) => (why, unfinished()),
        };
        self.failed(&format!("{}\n{state}", printable_lines(&why)))
    }
}

/// Inspects the nodes when the steps of an earlier run have ended. A live run is an obstacle.
fn inspect_idle(remote: &Remote, conf: &Configuration, to: Engine) -> (Vec<Host>, Vec<Finding>) {
    let nodes = node_names(conf);
    let others: Vec<String> = nodes.iter().filter(|it| !remote.is_own(it)).cloned().collect();
    let mut ssh = Ssh { remote, nodes: &nodes, start: Instant::now(), out: None };
    let conflict = match require_alone(&mut ssh, &others) {
        Err(running @ Conflict::Running(_)) => return (Vec::new(), vec![running.finding()]),
        result => result.err(),
    };
    // The inspection reports the nodes that do not answer, with a remedy.
    let idle = Step::AwaitIdle;
    in_parallel(&nodes, |node| remote.run(node, &idle.line(), &[], idle.timeout()).is_ok());
    let (hosts, mut findings) = inspect(remote, conf, to);
    findings.extend(watchdogs::findings(&hosts, &conf.cluster.ring.timers));
    if !any_problem(&findings) {
        findings.extend(conflict.map(Conflict::finding));
    }
    (hosts, findings)
}

fn unfinished() -> String {
    format!("the switch is unfinished, so services may not fail over; {HOW_TO_FINISH}")
}

/// The reports of all nodes, and the obstacles to a switch.
fn inspect(remote: &Remote, conf: &Configuration, to: Engine) -> (Vec<Host>, Vec<Finding>) {
    let nodes = node_names(conf);
    let request = ReportRequest { keeps_engine: false, ..collect::request(conf) };
    let (mut hosts, mut findings) = collect::reports(remote, &nodes, &request);
    collect::apply_corosync_conf(&mut hosts, conf);
    findings.extend(diagnosis::programs(&hosts));
    findings.extend(diagnosis::names::names(&hosts, &nodes));
    findings.extend(diagnosis::disks(&hosts));
    findings.extend(diagnosis::clocks(&hosts));
    findings.extend(differences::differences(&hosts, nodes.len(), to));
    findings.extend(diagnosis::engines::stopped_pacemaker(&hosts));
    findings.extend(prediction::findings(remote, &hosts, conf, to));
    // Not an obstacle: a witness that does not vote may be the reason for the way back.
    let witness = diagnosis::safety::quorum_device(&hosts, &conf.cluster, &findings);
    findings.extend(witness.into_iter().map(Finding::into_warning));
    if to == Engine::Clusterd {
        findings.extend(differences::of_configuration(conf, &hostname()));
    }
    (hosts, findings)
}

fn reports(hosts: &[Host]) -> Reports {
    hosts.iter().filter_map(|host| Some((host.name.clone(), host.report.engine.clone()?))).collect()
}

/// Continues when the terminal is closed. At Ctrl-C, ends with the way to finish the switch. The
/// steps that are running inherit the blocked signals, and complete.
fn handle_signals() {
    if SigSet::from_iter([Signal::SIGHUP, Signal::SIGINT]).thread_block().is_ok() {
        std::thread::spawn(|| {
            if SigSet::from(Signal::SIGINT).wait().is_ok() {
                // The main thread holds the lock of `io::stderr`.
                let message = format!("{NAME}: interrupted: {}\n", unfinished());
                let _ = rustix::io::write(io::stderr(), message.as_bytes());
                std::process::exit(EXIT_PROBLEM.into());
            }
        });
    }
}

struct Ssh<'a, 'o> {
    remote: &'a Remote,
    nodes: &'a [String],
    start: Instant,
    /// `None` with `--json`.
    out: Option<&'a mut (dyn Write + 'o)>,
}

impl Hosts for Ssh<'_, '_> {
    fn run(&mut self, steps: &[(String, Step)]) -> Vec<Result<String, String>> {
        let remote = self.remote;
        in_parallel(steps, |(node, step)| {
            match remote.run(node, &step.line(), &step.input(), step.timeout()) {
                Ok(output) => Ok(String::from_utf8_lossy(&output).trim().to_owned()),
                Err(RemoteError::Unreachable(why) | RemoteError::Failed(_, why)) => Err(why),
            }
        })
    }

    fn inspect(&mut self) -> (Reports, Vec<Failure>) {
        let request =
            ReportRequest { engine: true, keeps_engine: true, ..ReportRequest::default() };
        let (hosts, unreached) = collect::reports(self.remote, self.nodes, &request);
        let failure = |it: Finding| format!("{}: {}", it.nodes.join(" "), it.what);
        (reports(&hosts), unreached.into_iter().map(failure).collect())
    }

    fn pause(&mut self) -> Duration {
        std::thread::park_timeout(POLL_INTERVAL);
        self.start.elapsed()
    }

    fn print(&mut self, line: &str) {
        // A closed pipe must not stop the command half-way.
        let _ = self.out.as_mut().map(|out| writeln!(out, "{line}").and_then(|()| out.flush()));
    }

    fn warn(&mut self, line: &str) {
        let _ = writeln!(io::stderr(), "{NAME}: warning: {line}");
    }
}

/// The `corosync.conf` of this host.
pub(super) fn corosync_conf() -> Result<Configuration, Finding> {
    let here = hostname();
    let text = std::fs::read(COROSYNC_CONF).map_err(|why| {
        let remedy = "run this on a node of a Corosync cluster; pcs cluster setup creates one";
        Finding::problem([&here], format!("{COROSYNC_CONF}: {why}"), remedy)
    })?;
    let read = configuration(COROSYNC_CONF, &text);
    read.map_err(|problems| {
        let first = problems.first().map(ToString::to_string).unwrap_or_default();
        let remedy = "correct this line; ccs_config_validate lists all problems";
        Finding::problem([&here], format!("clusterd does not support this file: {first}"), remedy)
    })
}
