//! The fence domain: a replicated state machine that tracks lost nodes, and assigns each of them to
//! the node that fences it.
//!
//! A node counts as safe only with a proof that it has stopped. Only one node fences a victim at a
//! time, and no lost node is forgotten. All replicas apply the same commands and views in the same
//! order, and none reads a clock: commands carry the wall-clock time of their sender, for display
//! only.
//!
//! The tasks of a node follow from the state alone ([`Domain::duty`]), so a daemon that restarts,
//! or takes over from another one, needs no other data.

mod command;
mod evidence;
mod guard;
mod ports;
mod table;
mod tasks;
mod vacancy;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use serde::{Deserialize, Serialize};

use health::FencedNode;
use runtime::planted;

pub use self::command::{Call, Command, Host, Report, RoundResult, Seen};
pub use self::evidence::{Ended, Evidence};
pub use self::guard::STILL_MEMBER;
pub use self::ports::Ports;
pub use self::table::{
    FENCE_NODE, FenceAttempt, FenceReason, FenceRecord, How, Node, Proof, Safe, Victim, Work,
};
pub use self::tasks::{Duty, Order, Wait};

/// Maximum number of fencing records in the history.
pub const HISTORY: usize = 100;

/// Maximum length of stored agent output, in bytes.
pub const MAX_OUTPUT_LEN: usize = 1000;

/// Time that a node has to restart its cluster daemon after a crash before the others fence it. The
/// kernel of the node still answers: it has refused packets for the port of the daemon.
pub const CRASH_GRACE: Duration = Duration::from_secs(15);

/// Maximum time that a node can request for a restart of its cluster daemon, in seconds.
const MAX_RESTART_GRACE: u32 = 300;

/// Replicated state of the fence domain.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Domain {
    nodes: BTreeMap<u32, Node>,
    /// Records of the last fencing attempts, newest last.
    history: VecDeque<FenceRecord>,
    /// Nodes whose fence daemons participate, from the last view.
    present: BTreeSet<u32>,
    /// Process ids of these daemons, by node.
    daemons: BTreeMap<u32, u32>,
    /// Ring sequence number of the newest report.
    generation: u64,
    /// Nodes that were absent at the start have been detected.
    started: bool,
    /// Version of the rules that all daemons of the current view support: see [`runtime::replica`].
    /// It is part of every transferred state: a receiver that reads 0 may drop the evidence.
    rules: u32,
    /// Nodes whose daemons hang, as the local one sees it. Always empty in the replicas themselves.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) unresponsive: Vec<u32>,
}

/// Newest version of the rules that this release supports.
pub(crate) const RULES: u32 = 4;

impl Domain {
    /// The ids of the nodes whose `fenced` hangs, as the local one sees it.
    #[must_use]
    pub fn unresponsive(&self) -> &[u32] {
        &self.unresponsive
    }

    /// Known nodes by id.
    #[must_use]
    pub const fn nodes(&self) -> &BTreeMap<u32, Node> {
        &self.nodes
    }

    /// Ring sequence number of the newest report.
    pub(crate) const fn generation(&self) -> u64 {
        self.generation
    }

    /// Records of fencing attempts, oldest first.
    #[must_use]
    pub const fn history(&self) -> &VecDeque<FenceRecord> {
        &self.history
    }

    /// Nodes whose fence daemons participate.
    pub fn present(&self) -> impl Iterator<Item = u32> {
        self.present.iter().copied()
    }

    /// Participating nodes that have joined the domain. Only these can fence others.
    pub fn members(&self) -> impl Iterator<Item = u32> {
        let joined = |node: &&u32| self.nodes.get(node).is_some_and(|node| node.joined);
        self.present.iter().filter(joined).copied()
    }

    /// Nodes that have to be fenced.
    pub fn victims(&self) -> impl Iterator<Item = (u32, &Victim)> {
        self.nodes.iter().filter_map(|(&id, node)| Some((id, node.victim.as_ref()?)))
    }

    /// Whether the node is proven to have stopped, in this incarnation and all earlier ones.
    #[must_use]
    pub fn is_safe(&self, node: u32, incarnation: u64) -> bool {
        let safe = self.nodes.get(&node).and_then(|node| node.safe.as_ref());
        safe.is_some_and(|safe| safe.incarnation >= incarnation)
    }

    /// Switches to the version of the rules that all daemons of the domain support.
    pub fn on_rules(&mut self, rules: u32) {
        self.rules = rules;
        self.forget_unsupported();
    }

    /// The nodes as [`health`] judges them.
    #[must_use]
    pub fn facts(&self) -> Vec<FencedNode> {
        self.nodes.values().map(Node::facts).collect()
    }

    /// Warnings for the operator, such as nodes that could not be fenced, and nodes that could not
    /// be fenced if they were lost.
    #[must_use]
    pub fn warnings(&self) -> Vec<String> {
        self.facts().iter().filter_map(FencedNode::warning).collect()
    }

    /// Number of the last agent call that node `by` began for this fencing attempt, if it is still
    /// in progress.
    #[must_use]
    pub fn work(&self, by: u32, shooting: FenceAttempt) -> Option<u32> {
        let work = self.nodes.get(&shooting.victim)?.work?;
        ((work.by, work.shooting) == (by, shooting)).then_some(work.call)
    }

    /// Whether node `by` may make this agent call.
    #[must_use]
    pub fn allows(&self, by: u32, call: &Call) -> bool {
        self.work(by, call.shooting) == Some(call.number)
    }

    /// Whether the state already contains the membership of this report.
    #[must_use]
    pub fn reflects(&self, report: &Report) -> bool {
        let known = |seen: &Seen| {
            let node = self.nodes.get(&seen.id);
            node.is_some_and(|node| node.member == seen.member && node.name == seen.name)
        };
        self.started && report.nodes.iter().all(known)
    }

    /// Applies a new view, which consists of the participating nodes and the process ids of their
    /// daemons.
    pub fn on_view(&mut self, daemons: impl IntoIterator<Item = (u32, u32)>) {
        let daemons: BTreeMap<u32, u32> = daemons.into_iter().collect();
        self.present = daemons.keys().copied().collect();
        let before = std::mem::replace(&mut self.daemons, daemons);
        for (id, node) in &mut self.nodes {
            let daemon = self.daemons.get(id);
            if daemon.is_some() && daemon != before.get(id) && !planted!(StaleWeight) {
                // Services may have started on the node while no fence daemon was running there.
                node.weighed = false;
            }
        }
    }

    /// Applies a command sent by node `from`.
    pub fn on_command(&mut self, from: u32, command: Command) {
        match command {
            Command::Join(host) => self.join(from, host),
            Command::Leave { at } => self.leave(from, at),
            Command::Report(report) => self.report(from, report),
            Command::Begin(call) => self.begin(from, call),
            Command::Repeat(call) => self.repeat(from, call),
            Command::End { shooting, verdict, at, millis } => {
                self.end(from, Completed { shooting, verdict, at, millis });
            }
            Command::Confirm { node, how, at, incarnation } => {
                self.confirm(from, Confirmation { node, how, incarnation, at });
            }
            Command::Alive { node } => self.alive(node),
            Command::Guard { node, boot } => self.guard(node, boot),
            Command::Checked { node, trouble } => {
                if let Some(node) = self.nodes.get_mut(&node) {
                    node.trouble = shorten(trouble);
                }
            }
            Command::Ports { node, incarnation, ports } => self.set_ports(node, incarnation, ports),
            Command::Runs { off } => self.runs(from, &off),
            Command::Guest { is_guest } => self.set_guest(from, is_guest),
            Command::Vacant { node, is_vacant } => self.set_vacant(from, node, is_vacant),
            Command::Recall(record) => self.recall(record),
            Command::Weigh { weight, known } => {
                let node = self.nodes.entry(from).or_default();
                (node.weight, node.weighed) = (weight, known);
            }
            Command::Restart { grace } => {
                if let Some(node) = self.nodes.get_mut(&from).filter(|node| node.joined) {
                    node.restart_grace = grace.min(MAX_RESTART_GRACE);
                }
            }
            Command::NeedsReboot { node } => {
                let lost = self.nodes.get_mut(&node).filter(|node| node.victim.is_some());
                lost.into_iter().for_each(|node| node.restart_grace = 0);
            }
        }
        self.end_work_of_stopped_nodes();
    }

    /// Ends the fencing attempts of nodes that have stopped: nobody else would report their end.
    fn end_work_of_stopped_nodes(&mut self) {
        if planted!(WorkForEver) {
            return;
        }
        let stopped = self.nodes.iter().filter(|(_, node)| node.is_safe()).map(|(id, _)| *id);
        let stopped: BTreeSet<u32> = stopped.collect();
        for node in self.nodes.values_mut() {
            node.work.take_if(|work| stopped.contains(&work.by));
        }
    }

    fn join(&mut self, from: u32, host: Host) {
        let node = self.nodes.entry(from).or_default();
        let Host { name, boot, at } = host;
        // The node has rebooted: nothing of the previous boot runs any more, whatever the cause.
        let known = !node.boot.is_empty();
        let another = node.boot != boot && known;
        if node.incarnation > 0 && another && !node.is_safe() {
            let (proof, by, at) = node.confirmed_stop().unwrap_or((Proof::Rebooted, from, at));
            node.prove(proof, by, at);
        }
        node.arrives(&boot, from);
        // A restart of the daemon alone does not start a new incarnation.
        let anew = !node.joined || node.victim.is_some() || node.is_safe();
        if anew {
            node.incarnation += 1;
        }
        if let Some(ports) = node.ports.as_mut().filter(|_| anew || another) {
            // The node may have been off.
            ports.off.clear();
        }
        (node.name, node.boot, node.joined, node.member) = (name, boot, true, true);
        (node.unproven, node.restart_grace) = (false, 0);
        if !planted!(ReturnedIsShot) {
            node.victim = None;
        }
    }

    /// Handles a node that leaves cleanly, after it has stopped its services.
    fn leave(&mut self, from: u32, at: u64) {
        let node = self.nodes.entry(from).or_default();
        (node.joined, node.restart_grace) = (false, 0);
        node.prove(Proof::Left, from, at);
    }

    fn report(&mut self, from: u32, report: Report) {
        // A late report must not undo the changes of a newer one.
        if report.generation < self.generation || !self.present.contains(&from) {
            return;
        }
        self.generation = report.generation;
        let first = !std::mem::replace(&mut self.started, true);
        let mut stopped = Vec::new();
        for seen in report.nodes {
            let node = self.nodes.entry(seen.id).or_default();
            if seen.member && !node.member {
                node.is_heard_again();
            }
            if node.member && !seen.member && !seen.left && !node.joined {
                // Services may have started on the node after it had left the domain.
                node.weighed = false;
            }
            (node.name, node.member) = (seen.name, seen.member);
            node.unproven |= first && !node.joined && !report.clean_start;
            // The node left cleanly, and ran no services that the domain is responsible for.
            node.unproven &= !seen.left;
            if !seen.member && (seen.left || first && report.clean_start) {
                node.departs();
            }
            if !seen.member
                && let Some(Safe { incarnation, proof, by, at }) = node.stopped.take()
            {
                node.prove_until(incarnation, proof, by, at);
                stopped.push((seen.id, proof, by, at));
            }
            if seen.member || node.victim.is_some() {
                continue;
            }
            if node.unproven || node.joined && !node.is_safe() && !planted!(LostForgotten) {
                let contest = report.contest && seen.silent;
                let why = match seen.silent {
                    _ if !node.joined => FenceReason::Absent,
                    true => FenceReason::Silent,
                    false => FenceReason::Died,
                };
                node.victim = Some(Victim { why, contest, ..Victim::default() });
                if why == FenceReason::Died && !seen.left {
                    node.expect_restart();
                }
            }
        }
        for (victim, proof, by, at) in stopped {
            let why = FenceReason::Asked;
            self.record(Attempt { victim, by, at, why }, proof.name(), None);
        }
    }

    fn begin(&mut self, from: u32, call: Call) {
        let Call { shooting, number, gives } = call;
        let due = self.shooter(shooting.victim) == Some(from) || planted!(BeginUnchecked);
        let Some(node) = self.nodes.get_mut(&shooting.victim) else { return };
        let now = node.victim.as_ref().map(|victim| (node.incarnation, victim.attempt));
        let lost = due && now == Some((shooting.incarnation, shooting.attempt));
        let began = node.work.is_some_and(|work| (work.by, work.shooting) == (from, shooting));
        // An operator need not wait for the domain's delays.
        let same = now == Some((shooting.incarnation, shooting.attempt));
        let requested = gives && node.work.is_none() && same;
        if lost || requested || gives && (began || node.is_back()) {
            let wanted = node.victim.as_ref().map(|victim| victim.why);
            let why = wanted.or(node.work.map(|work| work.why)).unwrap_or_default();
            node.work = Some(Work { by: from, shooting, call: number, why });
        }
    }

    fn end(&mut self, from: u32, completed: Completed) {
        let Completed { shooting, verdict, at, millis } = completed;
        let FenceAttempt { victim, attempt, incarnation } = shooting;
        let Some(node) = self.nodes.get_mut(&victim) else { return };
        // After a partition, the number may be from a state that was replaced.
        let foreign = incarnation > node.incarnation;
        let its = |work: &mut Work| (work.by, work.shooting) == (from, shooting);
        let Some(Work { why, .. }) = node.work.take_if(its) else { return };
        let stopped = verdict.stopped;
        let words = shorten(verdict.words);
        let record = FenceRecord {
            victim,
            name: node.name.clone(),
            by: from,
            why,
            stopped,
            method: verdict.method,
            words: words.clone(),
            at,
            millis,
        };
        if stopped && !foreign {
            node.prove_until(incarnation, Proof::Fenced, from, at);
            if node.member {
                // The cluster saw the node again before this result arrived: the node has rebooted
                // since, or was never stopped.
                node.expire();
                if node.boot.is_empty() {
                    node.is_heard_again();
                }
            }
        } else if let Some(lost) = &mut node.victim
            && (node.incarnation, lost.attempt) == (incarnation, attempt)
        {
            lost.attempt += 1;
            lost.words = words;
        }
        self.remember(record);
    }

    /// Handles a confirmation by an operator or a fencing program that a node has stopped. An
    /// operator cannot confirm this for a current member. A success of `fence_node` takes effect as
    /// soon as the cluster loses the node.
    fn confirm(&mut self, from: u32, confirmation: Confirmation) {
        let Confirmation { node: victim, how, incarnation, at } = confirmation;
        let Some(node) = self.nodes.get_mut(&victim) else { return };
        let why = node.victim.as_ref().map_or(FenceReason::Asked, |victim| victim.why);
        let current = node.incarnation;
        let stopped = incarnation.filter(|_| !planted!(AnyIncarnation)).unwrap_or(current);
        if stopped > current {
            // After a partition, the number may be from a state that was replaced.
            return;
        }
        if node.member {
            if how == Proof::External && stopped == current {
                node.stopped = Some(Safe { incarnation: current, proof: how, by: from, at });
            }
            // The result is recorded when it is final.
            return;
        }
        node.prove_until(stopped, how, from, at);
        self.record(Attempt { victim, by: from, at, why }, how.name(), None);
    }

    /// Adds an attempt to the history, with the reason if it failed.
    fn record(&mut self, attempt: Attempt, method: &str, failure: Option<&str>) {
        let Attempt { victim, by, at, why } = attempt;
        let name = self.nodes.get(&victim).map_or_else(String::new, |node| node.name.clone());
        let (method, words) = (method.to_owned(), failure.unwrap_or_default().to_owned());
        let (stopped, millis) = (failure.is_none(), 0);
        self.remember(FenceRecord { victim, name, by, why, stopped, method, words, at, millis });
    }

    /// Whether the record is in the history, or too old for it.
    #[must_use]
    pub fn remembers(&self, record: &FenceRecord) -> bool {
        let full = self.history.len() >= HISTORY;
        let too_old = full && self.history.front().is_some_and(|first| record.at < first.at);
        too_old || self.history.contains(record)
    }

    fn recall(&mut self, record: FenceRecord) {
        if !self.remembers(&record) {
            let place = self.history.partition_point(|other| other.at <= record.at);
            self.history.insert(place, record);
            self.trim();
        }
    }

    fn remember(&mut self, record: FenceRecord) {
        self.history.push_back(record);
        self.trim();
    }

    fn trim(&mut self) {
        if self.history.len() > HISTORY {
            self.history.pop_front();
        }
    }
}

/// Round of fence methods that a node has completed.
struct Completed {
    shooting: FenceAttempt,
    verdict: RoundResult,
    /// Unix time in seconds.
    at: u64,
    /// Duration in milliseconds.
    millis: u64,
}

/// Confirmation by an operator or a fencing program that a node has stopped.
#[derive(Clone, Copy)]
struct Confirmation {
    node: u32,
    how: Proof,
    /// `None` for the present incarnation.
    incarnation: Option<u64>,
    /// Unix time in seconds.
    at: u64,
}

/// Attempt of node `by` to stop `victim`.
#[derive(Clone, Copy)]
struct Attempt {
    victim: u32,
    by: u32,
    /// Unix time in seconds.
    at: u64,
    why: FenceReason,
}

/// Truncates agent output to its end, which contains the reason of a failure.
pub(crate) fn shorten(mut words: String) -> String {
    let surplus = words.len().saturating_sub(MAX_OUTPUT_LEN);
    let cut = (surplus..words.len()).find(|at| words.is_char_boundary(*at)).unwrap_or(0);
    words.drain(..cut);
    words
}

#[cfg(test)]
mod tests;
