//! `fence_node`: fences or unfences a node as configured, without `fenced`. A running `fenced` is
//! notified, so that the node is fenced only once. If `fenced` has already begun, its result
//! counts.

mod exclusion;
pub(crate) mod member;
pub(crate) mod note;
pub(crate) mod verdict;

use std::io::{self, Write};

use agents::Ended;
use lexopt::prelude::*;
use serde_json::{Value as Json, json};

use self::exclusion::Exclusion;
use self::member::Member;
use self::verdict::FenceOutcome;
use super::{HostPaths, check};
use crate::domain::{Proof, STILL_MEMBER};
use crate::fencing_sequence::{Fencing, Next};
use crate::plan::{Agents, Device, NodePlan};
use crate::shell::agent_metadata;
use crate::shell::call::call;
use crate::shell::control::{Answer, Asker, ControlRequest};
use crate::wrong_ports::WrongPorts;

const NAME: &str = "fence_node";

/// Result text for a node that is on according to its device.
const ON: &str = "success on";

/// Prefix of the line with the reason why a device failed, in the output of `-v`.
pub const AGENT_OUTPUT: &str = "agent says: ";

const USAGE: &str = "\
Usage: fence_node [options] node_name

Stops a node by the fence devices of its configuration, without fenced.

Options:
  -U    Unfence the node, default local node name
  -S    Show whether the node is on, as its devices say
  -v    Show fence agent results, -vv for agent args
  --json  Print one JSON value besides: what each device was asked, and what it said
  -h    Print this help, then exit
  -V    Print program version information, then exit

Exit status:
  0  done
  1  failed, or the node is still a member of the cluster
  2  no fence devices are defined for the node

";

/// The requested operation.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Task {
    Fence,
    Unfence,
    Status,
}

/// Result of the operation.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Outcome {
    Success,
    /// The device reported success, but the node is still running.
    Alive,
    /// Power state, as requested with `-S`.
    State(&'static str),
    Failed,
    Undefined,
}

/// Runs the program and returns its exit status: 0 done, 1 failed, 2 not defined.
pub async fn run(
    arguments: Vec<std::ffi::OsString>,
    paths: &HostPaths,
    out: &mut impl Write,
    err: &mut impl Write,
) -> u8 {
    let err = &mut runtime::terminal::Printable(err);
    match execute(arguments, paths, out, err).await {
        Ok(code) => code,
        Err(why) => {
            // The error cannot be reported if this write fails, too.
            let _ = writeln!(err, "{NAME}: {why}");
            1
        }
    }
}

/// Parsed command line.
struct Wanted {
    task: Task,
    verbose: u32,
    name: Option<String>,
    json: bool,
}

/// Parses the arguments; `None` if only the help text or the version was requested.
fn parse(
    arguments: Vec<std::ffi::OsString>,
    out: &mut impl Write,
) -> Result<Option<Wanted>, Box<dyn std::error::Error>> {
    let mut wanted = Wanted { task: Task::Fence, verbose: 0, name: None, json: false };
    let mut parser = lexopt::Parser::from_args(arguments);
    while let Some(argument) = parser.next()? {
        match argument {
            Short('U') => wanted.task = Task::Unfence,
            Short('S') => wanted.task = Task::Status,
            Short('v') => wanted.verbose += 1,
            Long("json") => wanted.json = true,
            Short('h') | Long("help") => {
                write!(out, "{USAGE}")?;
                return Ok(None);
            }
            Short('V') | Long("version") => {
                writeln!(out, "{NAME} {}", env!("CARGO_PKG_VERSION"))?;
                return Ok(None);
            }
            Value(value) => wanted.name = Some(value.string()?),
            other @ (Short(_) | Long(_)) => return Err(other.unexpected().into()),
        }
    }
    if wanted.name.is_none() && wanted.task != Task::Unfence {
        return Err("no node name specified".into());
    }
    Ok(Some(wanted))
}

async fn execute(
    arguments: Vec<std::ffi::OsString>,
    paths: &HostPaths,
    out: &mut impl Write,
    err: &mut impl Write,
) -> Result<u8, Box<dyn std::error::Error>> {
    let Some(Wanted { task, verbose, name, json }) = parse(arguments, out)? else { return Ok(0) };
    let (plan, status) = super::plan(paths, NAME)?;
    let name = name.unwrap_or(status.me.name);
    let word = match task {
        Task::Fence => "fence",
        Task::Unfence => "unfence",
        Task::Status => "status",
    };
    let node = plan.by_name(&name);
    let agents = agent_metadata::ask(agent_metadata::used(node)).await;
    let mut reporter = Reporter { word, name: &name, verbose, agents, calls: Vec::new(), err };
    let result = match (node, task) {
        (None, _) => Outcome::Undefined,
        (Some(node), Task::Fence) => {
            let (domain, mut wrong) =
                (super::domain_state(paths), WrongPorts::load(&paths.lib_dir, &plan));
            wrong.learn(&domain);
            let (id, is_guest) = (node.id, domain.is_guest(node.id, crate::is_guest()));
            let fencing = Fencing::new(&plan, id, &reporter.agents, is_guest, &wrong.of(id));
            stop(paths, node, fencing, &mut reporter).await?
        }
        (Some(node), Task::Unfence) => unfence(node, &mut reporter).await?,
        (Some(node), Task::Status) => status_of(node, &mut reporter).await?,
    };
    let calls = std::mem::take(&mut reporter.calls);
    let still = format!("success, but {name} {STILL_MEMBER}");
    let (text, verdict, code) = match result {
        Outcome::Success => ("success", FenceOutcome::Success, 0),
        Outcome::Alive => (still.as_str(), FenceOutcome::StillMember, 1),
        Outcome::State(state) => (state, FenceOutcome::Success, 0),
        Outcome::Failed => ("failed", FenceOutcome::Failed, 1),
        Outcome::Undefined => ("undefined", FenceOutcome::Undefined, 2),
    };
    writeln!(err, "{word} {name} {text}")?;
    if json {
        let all = json!({
            "node": name, "task": word, "result": text, "verdict": verdict, "asked": calls,
        });
        writeln!(out, "{all}")?;
    }
    if let (Outcome::State(ON), Some(node)) = (result, node) {
        check::answered(&plan, node, paths);
    }
    Ok(code)
}

/// Fences a node, unless fencing is already in progress.
async fn stop(
    paths: &HostPaths,
    node: &NodePlan,
    fencing: Fencing,
    reporter: &mut Reporter<'_, impl Write>,
) -> io::Result<Outcome> {
    // Devices with unfencing only revoke access: the node keeps running, and remains a member.
    let stops = agent_metadata::unfencing(node, &reporter.agents).is_empty();
    let turn = if stops { Exclusion::ask(paths, node.id) } else { Exclusion::Own(None, None) };
    let member = Member::find(paths, node.id).filter(|_| stops);
    let (_announced, mut note) = match turn {
        Exclusion::Own(announced, note) => (announced, note),
        Exclusion::Other(other) => {
            let limit = reporter.agents.longest(node);
            let verbose = reporter.verbose > 0;
            if let Some(stopped) = other.result(reporter.name, verbose, limit, reporter.err)? {
                let stays = stopped && member.is_some_and(Member::stays);
                return Ok(match stopped {
                    _ if stays => Outcome::Alive,
                    true => Outcome::Success,
                    false => Outcome::Failed,
                });
            }
            // The process that had begun is gone.
            (None, None)
        }
    };
    let result = fence(fencing, reporter).await?;
    if let Some(note) = note.as_mut().filter(|_| result == Outcome::Success) {
        note.stopped();
    }
    Ok(confirm(paths, node.id, result, member))
}

/// Reports the result to `fenced`. Returns whether the fencing was announced before.
fn report(paths: &HostPaths, node: u32, failure: Option<&str>) -> bool {
    let failure = failure.map(str::to_owned);
    let asked = Asker::open(&paths.run_dir)
        .and_then(|mut it| it.look(&ControlRequest::Fenced { node, failure }));
    matches!(asked, Ok(Answer::Done))
}

/// Reports the result of the devices to `fenced`, and checks whether the cluster has lost the node.
fn confirm(paths: &HostPaths, node: u32, result: Outcome, member: Option<Member>) -> Outcome {
    if result != Outcome::Success {
        report(paths, node, Some("its fence devices failed"));
        return result;
    }
    if !report(paths, node, None)
        && let Ok(mut fenced) = Asker::open(&paths.run_dir)
    {
        // The node was lost before.
        let _ =
            fenced.ask(&ControlRequest::Confirm { node, how: Proof::External, incarnation: None });
    }
    if member.is_some_and(Member::stays) {
        report(paths, node, Some("success, but it is still a member"));
        return Outcome::Alive;
    }
    Outcome::Success
}

struct Reporter<'a, W> {
    word: &'a str,
    name: &'a str,
    verbose: u32,
    agents: Agents,
    /// Request to each device and its reply, for `--json`.
    calls: Vec<Json>,
    err: &'a mut W,
}

impl<W: Write> Reporter<'_, W> {
    /// Prints why a method is not used, like the reason of a failed agent.
    fn skipped(&mut self, why: &str) -> io::Result<()> {
        if self.verbose > 0 { writeln!(self.err, "{AGENT_OUTPUT}{why}") } else { Ok(()) }
    }

    /// Calls the agent, and prints the result as verbosely as requested.
    async fn ask(
        &mut self,
        method: usize,
        number: usize,
        device: &Device,
        action: Option<&str>,
    ) -> io::Result<crate::shell::call::Called> {
        let called = call(device, action, &self.agents).await;
        let agent = if device.agent.is_empty() { "none" } else { &device.agent };
        self.calls.push(json!({
            "method": method, "device": device.name, "agent": agent, "action": action,
            "worked": called.worked(), "words": called.full_output(),
            "millis": u64::try_from(called.0.took.as_millis()).unwrap_or(u64::MAX),
        }));
        if self.verbose > 0 {
            let (word, name, result) = (self.word, self.name, called.result());
            writeln!(
                self.err,
                "{word} {name} dev {method}.{number} agent {agent} result: {result}"
            )?;
            if !called.worked() {
                writeln!(self.err, "{AGENT_OUTPUT}{}", called.reason())?;
            }
        }
        if self.verbose > 1 {
            let arguments = device.input(action).replace('\n', " ");
            writeln!(self.err, "agent args: {arguments}")?;
        }
        Ok(called)
    }
}

async fn fence(
    mut fencing: Fencing,
    reporter: &mut Reporter<'_, impl Write>,
) -> io::Result<Outcome> {
    if fencing.methods.is_empty() {
        return Ok(Outcome::Undefined);
    }
    fencing.skipped.iter().try_for_each(|why| reporter.skipped(why))?;
    loop {
        match fencing.sequence.next() {
            Next::Ask(step) => {
                let device = &fencing.methods[step.method].devices[step.device];
                let action = step.action.as_deref();
                let called = reporter.ask(step.method, step.device, device, action).await?;
                if step.verifies && !called.worked() {
                    reporter.skipped(&fencing.still_wrong(device))?;
                }
                fencing.sequence.answered(called.worked());
            }
            Next::Done(_) => return Ok(Outcome::Success),
            Next::Failed => return Ok(Outcome::Failed),
        }
    }
}

/// Unfences a node. All devices are called, even if an earlier one fails.
async fn unfence(node: &NodePlan, reporter: &mut Reporter<'_, impl Write>) -> io::Result<Outcome> {
    let devices = agent_metadata::unfencing(node, &reporter.agents);
    let mut result = if devices.is_empty() { Outcome::Undefined } else { Outcome::Success };
    for (number, device) in devices.iter().enumerate() {
        let action = device.action.as_deref().unwrap_or("on");
        if !reporter.ask(0, number, device, Some(action)).await?.worked() {
            result = Outcome::Failed;
        }
    }
    Ok(result)
}

/// Returns whether the node is on, according to the first method that replies.
async fn status_of(
    node: &NodePlan,
    reporter: &mut Reporter<'_, impl Write>,
) -> io::Result<Outcome> {
    for (number, method) in node.methods.iter().enumerate() {
        let Some(device) = method.devices.first() else { continue };
        let called = reporter.ask(number, 0, device, Some("status")).await?;
        match called.0.ended {
            Ended::Exited(0) => return Ok(Outcome::State(ON)),
            Ended::Exited(2) => return Ok(Outcome::State("success off")),
            Ended::Exited(_) | Ended::Killed(_) | Ended::Overdue | Ended::Impossible(_) => {}
        }
    }
    Ok(if node.methods.is_empty() { Outcome::Undefined } else { Outcome::Failed })
}
