//! `cluster wait`: waits until nodes are members, or no longer are, as the local daemon sees it.
//! The daemon sends a notice on every change, so nothing is polled.

use std::path::Path;
use std::time::{Duration, Instant};

use clap::Args;
use client::register::Why;
use client::{Connection, Error, NodeState};
use control::register::reason;

use super::command::{Plan, Status, Step};
use super::condition::Condition;
use super::execute::FailedStep;
use super::finding::list;
use super::flags::StepOptions;
use super::outcome::Outcome;
use super::{EXIT_PROBLEM, NAME, Session};
use crate::loader::Environment;

#[derive(Clone, PartialEq, Eq, Debug, Args)]
pub(super) struct WaitOptions {
    /// Names of the nodes; default: all configured ones.
    #[arg(value_name = "NODE")]
    nodes: Vec<String>,
    /// Time out after this many seconds.
    #[arg(short = 't', long = "timeout", value_name = "SECONDS", default_value_t = 60)]
    seconds: u32,
    /// Wait for the vote of the witness too.
    #[arg(long)]
    witness: bool,
    /// Wait until the nodes are no longer members.
    #[arg(long, requires = "nodes", conflicts_with = "witness")]
    gone: bool,
    /// Wait for the services instead: until all run, except disabled ones.
    #[arg(long, conflicts_with_all = ["nodes", "witness", "gone"])]
    services: bool,
    /// Wait until pushes and promotions are possible too.
    #[arg(long, conflicts_with_all = ["gone", "services"])]
    register: bool,
    /// Do not wait for the quorum, which other missing nodes may prevent.
    #[arg(long, hide = true)]
    without_quorum: bool,
}

impl Session<'_, '_, '_> {
    pub(super) fn wait(&mut self, options: &WaitOptions) -> Status {
        if options.services {
            let step_options = StepOptions { dry_run: false, seconds: options.seconds };
            return self.command(step_options, |_, facts| {
                let steps = facts.required.rgmanager.then_some(Step::Wait(Condition::AllRunning));
                let [result, recovery] =
                    ["all enabled services run", super::gate::SHOW_SERVICES].map(str::to_owned);
                Ok(Plan { steps: Vec::from_iter(steps), result, recovery, ..Plan::default() })
            });
        }
        let mut outcome = Outcome::default();
        outcome.result = match wait(&Environment::from_env().socket, options) {
            Ok(()) if options.gone => format!("no longer members: {}", list(&options.nodes)),
            Ok(()) if options.without_quorum => "the nodes are members".to_owned(),
            Ok(()) => "the nodes are members of a quorate cluster".to_owned(),
            Err(why) => {
                (outcome.failed, outcome.status) =
                    (vec![FailedStep::because("", &why)], EXIT_PROBLEM);
                "the wait failed".to_owned()
            }
        };
        Ok(outcome.print(self.options.json, self.streams)?)
    }
}

/// Waits until the condition holds.
///
/// # Errors
/// The timeout has expired; the message lists the unmet conditions.
fn wait(socket: &Path, wait_for: &WaitOptions) -> Result<(), String> {
    let end = Instant::now() + Duration::from_secs(wait_for.seconds.into());
    let text = |why: Error| why.to_string();
    let mut daemon = Connection::open(socket, NAME).map_err(text)?;
    daemon.watch(true).map_err(text)?;
    loop {
        let missing = missing(&mut daemon, wait_for).map_err(text)?;
        if missing.is_empty() {
            return if wait_for.register { await_register(&mut daemon, end) } else { Ok(()) };
        }
        if daemon.change(Some(end)).map_err(text)?.is_none() {
            let seconds = wait_for.seconds;
            return Err(format!("timed out after {seconds} s, waiting for {}", missing.join("; ")));
        }
    }
}

/// Waits until the register is current, unless the cluster does not use it.
fn await_register(daemon: &mut Connection, end: Instant) -> Result<(), String> {
    let text = |why: Error| why.to_string();
    let mut view = daemon.register("").map_err(text)?;
    while reason(&view).is_some_and(|why| why != Why::Unused) {
        if Instant::now() >= end {
            return Err("timed out, waiting for the register: cluster status shows why".to_owned());
        }
        view = daemon.next_register("", view.serial).map_err(text)?;
    }
    Ok(())
}

fn missing(daemon: &mut Connection, wait_for: &WaitOptions) -> Result<Vec<String>, Error> {
    let (status, nodes) = (daemon.status()?, daemon.nodes()?);
    let mut missing = Vec::new();
    let is_member =
        |name: &str| nodes.iter().any(|node| node.name == name && node.state == NodeState::Member);
    if wait_for.gone {
        let here: Vec<&String> = wait_for.nodes.iter().filter(|name| is_member(name)).collect();
        let waits = || format!("{} to leave", list(&here));
        return Ok(if here.is_empty() { Vec::new() } else { vec![waits()] });
    }
    let all: Vec<&String> = match &wait_for.nodes[..] {
        [] => nodes.iter().map(|node| &node.name).collect(),
        some => some.iter().collect(),
    };
    let away: Vec<&String> = all.into_iter().filter(|name| !is_member(name)).collect();
    if !away.is_empty() {
        missing.push(format!("{} to become a member", list(&away)));
    }
    if !status.quorum.quorate && !wait_for.without_quorum {
        missing.push(format!("quorum ({})", status.quorum.why));
    }
    if wait_for.witness && status.quorum.device == 0 {
        missing.push("the witness to vote".to_owned());
    }
    Ok(missing)
}
