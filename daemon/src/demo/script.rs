//! Script of the demonstration: start a cluster, kill the last node, restart it, and stop all
//! nodes.
//!
//! All output is based on notifications of the daemons. Each printed duration ends when the node in
//! question was notified. Every wait is for an event and has a timeout.

use std::io;
use std::path::Path;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender};
use std::time::{Duration, Instant};

use testbed::home::Home;
use testbed::process::Process;

use super::hosts::Hosts;
use super::listen::{self, DemoEvent, NodeReport};
use super::screen::{Screen, seconds, short};
use super::views::{NodeView, Views};

/// Time limit for the nodes to agree on a view.
const AGREEMENT_TIMEOUT: Duration = Duration::from_secs(60);

/// Time limit for a daemon to leave the cluster and exit.
const LEAVE_TIMEOUT: Duration = Duration::from_secs(10);

/// Number of log lines that an error message quotes per daemon.
const QUOTED_LOG_LINES: usize = 8;

/// Maximum number of survivors that are listed by name.
const MAX_NAMED: usize = 4;

/// Why the demonstration ended early.
#[derive(Debug)]
pub(super) enum End {
    /// By a signal of the operator.
    Interrupted,
    /// The output cannot be written.
    Output(io::Error),
    /// With this error message.
    Failed(String),
}

impl From<io::Error> for End {
    fn from(why: io::Error) -> Self {
        Self::Output(why)
    }
}

/// One node and its current daemon.
#[derive(Debug)]
pub(super) struct Node {
    name: String,
    home: Home,
    process: Option<Process>,
    /// Number of earlier daemons of this node.
    run: u32,
    /// Whether the node was killed on purpose.
    doomed: bool,
}

impl Node {
    pub(super) fn new(name: String, home: Home) -> Self {
        Self { name, home, process: None, run: 0, doomed: false }
    }
}

pub(super) struct Script<'a> {
    pub(super) screen: Screen<'a>,
    /// The nodes are dropped before the network that they run on.
    pub(super) nodes: Vec<Node>,
    pub(super) hosts: &'a Hosts,
    pub(super) program: &'a Path,
    pub(super) sender: Sender<DemoEvent>,
    pub(super) events: Receiver<DemoEvent>,
    pub(super) views: Views,
    /// Whether a node reported a loss of quorum since this was reset.
    pub(super) blocked: bool,
    /// Whether the end of a daemon is no error, because the operator may kill it (`--keep`).
    pub(super) free: bool,
}

impl Script<'_> {
    /// Runs the script. The daemons are stopped even if it is interrupted.
    pub(super) fn play(&mut self, keep: bool) -> Result<(), End> {
        let played = self.acts(keep);
        let stopped = match &played {
            Ok(()) | Err(End::Interrupted) => self.stop(),
            Err(End::Output(_) | End::Failed(_)) => Ok(()),
        };
        played.and(stopped)
    }

    fn acts(&mut self, keep: bool) -> Result<(), End> {
        self.start()?;
        if self.nodes.len() > 1 {
            self.lose()?;
            self.regain()?;
        } else {
            self.screen.line("\nA single node has no survivors to show: try --nodes 3.")?;
        }
        if keep { self.keep() } else { Ok(()) }
    }

    fn start(&mut self) -> Result<(), End> {
        self.screen.head()?;
        for index in 0..self.nodes.len() {
            self.launch(index)?;
        }
        let all = self.ids();
        self.until("the nodes did not form a cluster", |views| views.all_agree_on(&all))
    }

    /// Kills the last node and reports how long the others took to agree.
    fn lose(&mut self) -> Result<(), End> {
        let (mut survivors, victim) = (self.ids(), self.nodes.len() - 1);
        let id = survivors.pop().unwrap_or_default();
        let Some(node) = self.nodes.get_mut(victim) else { return Ok(()) };
        self.screen.line(&format!("\nKilling {} with SIGKILL, as a crash would:", node.name))?;
        node.doomed = true;
        let killed = match node.process.as_mut().map(Process::kill) {
            Some(Ok(killed)) => killed,
            Some(Err(why)) => return Err(End::Failed(format!("cannot kill a daemon: {why}"))),
            None => return Ok(()),
        };
        self.views.forget(id);
        self.blocked = false;
        self.until("the survivors did not agree", |views| views.all_agree_on(&survivors))?;
        let times: Vec<(String, Duration)> = self
            .nodes
            .iter()
            .zip(&survivors)
            .filter_map(|(node, id)| Some((node.name.clone(), self.views.view(*id)?)))
            .map(|(name, view)| (name, view.at.saturating_duration_since(killed)))
            .collect();
        self.screen.line(&format!("  {}", agreed(&times)))?;
        if let Some(view) = survivors.first().and_then(|id| self.views.view(*id)) {
            let sentence = quorum(view, self.blocked, self.nodes.len() == 2);
            self.screen.line(&format!("  {sentence}"))?;
        }
        Ok(())
    }

    /// Restarts the last node.
    fn regain(&mut self) -> Result<(), End> {
        let last = self.nodes.len() - 1;
        let name = self.name(last);
        self.screen.line(&format!("\nStarting {name} again:"))?;
        let begin = Instant::now();
        self.launch(last)?;
        let all = self.ids();
        self.until("the node did not come back", |views| views.all_agree_on(&all))?;
        let latest = all.iter().filter_map(|id| Some(self.views.view(*id)?.at)).max();
        let took = latest.map_or(Duration::ZERO, |at| at.saturating_duration_since(begin));
        Ok(self.screen.line(&format!("  It was back {} after its start.", short(took)))?)
    }

    /// Keeps the cluster running until the operator interrupts the program.
    fn keep(&mut self) -> Result<(), End> {
        self.invite()?;
        self.free = true;
        loop {
            match self.events.recv() {
                Ok(DemoEvent::Stop) | Err(_) => return Ok(()),
                Ok(event) => self.on_event(event)?,
            }
        }
    }

    fn invite(&mut self) -> Result<(), End> {
        self.screen.line("\nThe cluster runs until Ctrl-C. Look at it from another terminal:\n")?;
        let tool = self.program.with_file_name("cman_tool");
        let tool = if tool.is_file() {
            tool.display().to_string()
        } else {
            "cargo run -q --release -p tools --bin cman_tool --".to_owned()
        };
        for node in &self.nodes {
            let socket = node.home.socket();
            let line = format!("  {tool} --socket {} status", socket.display());
            self.screen.line(&line)?;
        }
        self.screen.line("\nInstead of status: nodes, nodes -a, version, wait -q, leave.")?;
        let pids: Vec<String> = self
            .nodes
            .iter()
            .filter_map(|node| Some(format!("{} {}", node.name, node.process.as_ref()?.pid())))
            .collect();
        self.screen.line(&format!("For kill -9, the process ids: {}.", pids.join(", ")))?;
        let first = self.nodes.first().and_then(|node| Some(node.process.as_ref()?.pid()));
        if let (Hosts::Network(_), Some(pid)) = (self.hosts, first) {
            let text = "A shell on the first host: nsenter --preserve-credentials -U -m -u -n -t";
            self.screen.line(&format!("{text} {pid}"))?;
        }
        self.screen.line("")?;
        Ok(self.screen.head()?)
    }

    /// Stops all daemons with SIGTERM, one after the other, so that they leave cleanly.
    fn stop(&mut self) -> Result<(), End> {
        self.screen.line("\nStopping all nodes, which leave cleanly:")?;
        let begin = Instant::now();
        let (mut left, mut count) = (0, 0);
        for node in self.nodes.iter_mut().filter(|node| !node.doomed) {
            let Some(mut process) = node.process.take() else { continue };
            count += 1;
            let failed = |why| End::Failed(format!("cannot stop {}: {why}", node.name));
            process.terminate().map_err(failed)?;
            match process.wait(Some(Instant::now() + LEAVE_TIMEOUT)).map_err(failed)? {
                Some(status) if status.success() => left += 1,
                Some(status) => {
                    self.screen.line(&format!("  {} ended with {status}", node.name))?;
                }
                None => {
                    let text = format!("  {} did not leave in time and is killed", node.name);
                    self.screen.line(&text)?;
                }
            }
        }
        let took = short(begin.elapsed());
        Ok(self.screen.line(&format!("  {left} of {count} left within {took}."))?)
    }

    fn launch(&mut self, index: usize) -> Result<(), End> {
        let Some(node) = self.nodes.get_mut(index) else { return Ok(()) };
        if node.process.take().is_some() {
            node.run += 1;
        }
        node.doomed = false;
        let start = || -> Result<Process, String> {
            let command = node.home.daemon(self.program, self.hosts.before());
            let mut command = command.map_err(|why| format!("cannot open its log: {why}"))?;
            // A demonstration must not take CPU time from other programs by real-time scheduling.
            command.env("CLUSTER_NO_REALTIME", "true").args(["--node-name", &node.name]);
            self.hosts.spawn(index, &mut command).map_err(|why| why.to_string())
        };
        let mut process = start().map_err(|why| End::Failed(format!("{}: {why}", node.name)))?;
        let pipe = process.take_stdout();
        node.process = Some(process);
        listen::daemon(index, node.run, pipe, node.home.socket(), self.sender.clone());
        Ok(())
    }

    /// Processes events until the condition holds. The error message begins with `or`.
    fn until(&mut self, or: &str, so: impl Fn(&Views) -> bool) -> Result<(), End> {
        let deadline = Instant::now() + AGREEMENT_TIMEOUT;
        while !so(&self.views) {
            let left = deadline.saturating_duration_since(Instant::now());
            match self.events.recv_timeout(left) {
                Ok(event) => self.on_event(event)?,
                Err(RecvTimeoutError::Timeout | RecvTimeoutError::Disconnected) => {
                    let within = seconds(AGREEMENT_TIMEOUT);
                    let logs: String =
                        (0..self.nodes.len()).map(|index| self.last_words(index)).collect();
                    return Err(End::Failed(format!("{or} within {within}{logs}")));
                }
            }
        }
        Ok(())
    }

    fn on_event(&mut self, event: DemoEvent) -> Result<(), End> {
        let DemoEvent::Node { index, run, report } = event else { return Err(End::Interrupted) };
        let Some(node) = self.nodes.get_mut(index).filter(|node| node.run == run) else {
            return Ok(());
        };
        let name = node.name.clone();
        match report {
            NodeReport::View(_) if node.doomed => Ok(()),
            NodeReport::View(view) => {
                self.blocked |= !view.quorate;
                match self.views.note(id(index), view) {
                    Some(shared) => Ok(self.screen.row(shared)?),
                    None => Ok(()),
                }
            }
            NodeReport::NotStarted(why) => {
                let logs = self.last_words(index);
                Err(End::Failed(format!("{name} does not start: {why}{logs}")))
            }
            NodeReport::Gone if node.doomed => Ok(()),
            NodeReport::Gone => {
                self.views.forget(id(index));
                let ended = node.process.as_mut().and_then(|process| {
                    process.wait(Some(Instant::now() + LEAVE_TIMEOUT)).ok().flatten()
                });
                let how = ended.map_or_else(|| "hung up".to_owned(), |s| format!("ended: {s}"));
                if self.free {
                    node.process = None;
                    return Ok(self.screen.line(&format!("{:>18}  {name} {how}", ""))?);
                }
                let logs = self.last_words(index);
                Err(End::Failed(format!("{name} {how}{logs}")))
            }
            NodeReport::Misunderstood(why) => Err(End::Failed(format!("{name}: {why}"))),
        }
    }

    fn ids(&self) -> Vec<u32> {
        (0..self.nodes.len()).map(id).collect()
    }

    fn name(&self, index: usize) -> String {
        self.nodes.get(index).map_or_else(String::new, |node| node.name.clone())
    }

    fn last_words(&self, index: usize) -> String {
        let Some(node) = self.nodes.get(index) else { return String::new() };
        let words = node.home.last_words(QUOTED_LOG_LINES);
        words.iter().map(|line| format!("\n  {}: {line}", node.name)).collect()
    }
}

/// Node id of the node with this index.
fn id(index: usize) -> u32 {
    u32::try_from(index + 1).unwrap_or(u32::MAX)
}

/// Sentence on the time that each survivor took to agree.
fn agreed(times: &[(String, Duration)]) -> String {
    if times.len() <= MAX_NAMED {
        let one = |(name, time): &(String, Duration)| format!("{name} after {}", short(*time));
        let all: Vec<String> = times.iter().map(one).collect();
        return format!("The survivors agreed: {}.", all.join(", "));
    }
    let of = |(_, time): &(String, Duration)| *time;
    let first = times.iter().map(of).min().unwrap_or_default();
    let last = times.iter().map(of).max().unwrap_or_default();
    let count = times.len();
    format!(
        "The {count} survivors agreed: the first after {}, the last after {}.",
        short(first),
        short(last)
    )
}

/// Sentence on the quorum of the survivors.
fn quorum(view: &NodeView, blocked: bool, two: bool) -> String {
    let NodeView { quorate, present, needed, expected, .. } = view;
    let votes = format!("{present} of {expected} votes, {needed} needed");
    match (*quorate, blocked, two) {
        (true, false, true) => format!("Quorum was kept, by two_node: {votes}."),
        (true, false, false) => format!("Quorum was kept: {votes}."),
        (true, true, _) => format!("Quorum was lost and regained: {votes}."),
        (false, _, _) => format!("Quorum was lost: {votes}."),
    }
}

#[cfg(test)]
mod tests;
