//! Log lines for membership changes: the lines of Corosync, and one line with
//! the cause, the evidence, and the duration of each step.
//!
//! This module makes no decisions, and adds nothing to the reports. Its functions are pure: they
//! return lines, and the shell logs them.

mod embedded;
mod identity;
mod keys;
mod paths;
mod pauses;
mod versions;
mod waits;

use std::collections::BTreeMap;
use std::fmt::Write;
use std::net::IpAddr;
use std::time::Duration;

use quorum::Tally;
use totem::{Cause, Configuration, Evidence, NodeId, NodeSet, Release, RingId};
use tracing::Level;

use self::waits::Waits;
use crate::net::PathEvent;
use crate::stack::command::NodeEntry;
use crate::stack::effect::{Conflict, Disallowed, KillReason, Report};

/// A line for the log.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Line {
    pub level: Level,
    /// Name of the component, as in Corosync.
    pub subsystem: &'static str,
    pub text: String,
    pub subject: Subject,
}

/// Subject of a log line, as fields of the event for programs. The text contains the same for
/// people.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(super) struct Subject {
    pub node: Option<NodeId>,
    pub link: Option<usize>,
    pub ring: Option<RingId>,
}

impl Line {
    /// Creates a line without a subject.
    #[must_use]
    pub(super) fn new(level: Level, subsystem: &'static str, text: impl Into<String>) -> Self {
        Self { level, subsystem, text: text.into(), subject: Subject::default() }
    }

    fn about_node(self, node: NodeId) -> Self {
        Self { subject: Subject { node: Some(node), ..self.subject }, ..self }
    }

    fn about_link(self, link: usize) -> Self {
        Self { subject: Subject { link: Some(link), ..self.subject }, ..self }
    }

    fn about_ring(self, ring: RingId) -> Self {
        Self { subject: Subject { ring: Some(ring), ..self.subject }, ..self }
    }
}

/// Renders reports, and keeps the state that later reports need.
#[derive(Debug)]
pub(super) struct Reporter {
    me: NodeId,
    nodes: BTreeMap<NodeId, (String, Option<IpAddr>)>,
    /// Name of the cluster, and whether it has a key of its own.
    cluster: (String, bool),
    members: NodeSet,
    quorate: bool,
    failure_reported: bool,
    /// Nodes killed on the current ring, each with the node that ordered it.
    killed: BTreeMap<NodeId, NodeId>,
    waits: Waits,
    /// Whether advice has to name the keys of a `corosync.conf`.
    is_corosync: bool,
    /// Whether advice has to name the settings of a program.
    is_embedded: bool,
}

impl Reporter {
    /// Creates the reporter of node `me`, with the names and addresses of these nodes.
    #[must_use]
    pub(super) fn new(me: NodeId, nodes: &[NodeEntry]) -> Self {
        let nodes = named(nodes);
        Self {
            me,
            nodes,
            cluster: (String::new(), false),
            members: NodeSet::new(),
            quorate: false,
            failure_reported: false,
            killed: BTreeMap::new(),
            waits: Waits::default(),
            is_corosync: false,
            is_embedded: false,
        }
    }

    /// Sets the name of the cluster, and whether it has a key of its own.
    #[must_use]
    pub(super) fn of_cluster(self, name: &str, has_key: bool) -> Self {
        Self { cluster: (name.to_owned(), has_key), ..self }
    }

    pub(super) fn embedded(self, is_embedded: bool) -> Self {
        Self { is_embedded, ..self }
    }

    /// Gives advice for a `corosync.conf` from now on.
    pub(super) const fn set_corosync(&mut self) {
        self.is_corosync = true;
    }

    /// Replaces the configured nodes.
    pub(super) fn set_nodes(&mut self, nodes: &[NodeEntry]) {
        self.nodes = named(nodes);
    }

    /// Returns the lines of a report, in order.
    pub(super) fn lines(&mut self, report: &Report) -> Vec<Line> {
        let mut lines = self.lines_for(report);
        if self.is_embedded {
            lines = embedded::lines(self, report, lines);
        }
        self.waits.note(report, &lines);
        lines
    }

    /// Reported conditions that this node is waiting for, as text for people.
    #[must_use]
    pub(super) fn waits(&self) -> Vec<String> {
        self.waits.words()
    }

    /// Why a node is ignored, and how to upgrade it.
    pub(super) fn old_release(&self, node: NodeId, release: Release) -> String {
        let Release { major, minor, .. } = Release::MIN_SUPPORTED;
        format!(
            "{} runs release {release} and is ignored: upgrade it to {major}.{minor} first, or \
             stop the cluster and upgrade all nodes (docs/upgrade.md)",
            self.name(node)
        )
    }

    fn lines_for(&mut self, report: &Report) -> Vec<Line> {
        match report {
            Report::RingLost(cause) => self.ring_lost(*cause),
            Report::Installed(configuration) => self.installed(configuration),
            Report::Synchronized { .. } => {
                let text = "Completed service synchronization, ready to provide service.";
                vec![info("MAIN", text)]
            }
            Report::Quorum(verdict) => self.quorum(verdict),
            Report::Conflict { node, why } => vec![self.conflict(*node, why).about_node(*node)],
            Report::Version { me, event } => versions::lines(self, *me, event),
            Report::NoEntry { node, name } => vec![warning(format!(
                "Got node from AIS id {node} with no config entry: it calls itself {name:?} and \
                 is listed as Node{node} without a vote; add it to cluster.conf, or correct its \
                 nodeid there"
            ))
            .about_node(*node)],
            Report::Killed { node, by, reason } => {
                vec![self.kill(*node, *by, *reason).about_node(*node)]
            }
            Report::Disallowed { node, what } => {
                vec![self.disallowed(*node, *what).about_node(*node)]
            }
            Report::SawDisallowed { by } => {
                let text = "CMAN: Joined a cluster with disallowed nodes. must die";
                vec![error(format!("{text} ({} keeps nodes out)", self.name(*by))).about_node(*by)]
            }
            Report::OtherHost { node, is_replaced } => {
                vec![self.other_host(*node, *is_replaced).about_node(*node)]
            }
            Report::Differs { node, what } => {
                let text = format!("{} has different vote settings: {what}", self.name(*node));
                vec![warning(text).about_node(*node)]
            }
            Report::VotesSet { by, what } => vec![self.votes_set(*by, what)],
            Report::AwaitsDevice(ring) => {
                let text = format!("waiting for the quorum device to vote on ring {ring}");
                vec![info("CMAN", text).about_ring(*ring)]
            }
            Report::DeviceSilent(ring) => {
                let text = format!("the quorum device did not vote on ring {ring} in time");
                vec![warning(text).about_ring(*ring)]
            }
            Report::Silence(silence) => vec![pauses::line(self, silence)],
            Report::OldRelease { node, release } => {
                vec![error(self.old_release(*node, *release)).about_node(*node)]
            }
            Report::Key(event) => vec![keys::line(self, *event)],
            Report::DeviceLost => vec![info("CMAN", "lost contact with quorum device")],
            Report::NotReloaded { why, later: true } => {
                why.lines().map(|why| warning(why.to_owned())).collect()
            }
            Report::NotReloaded { why, later: false } => {
                why.lines().map(|why| error(format!("not reloaded: {why}"))).collect()
            }
            Report::Malformed { node, error } => {
                let text = format!("dropped a message of {}: {error}", self.name(*node));
                vec![warning(text).about_node(*node)]
            }
        }
    }

    /// Returns the line for a change of the path to a node.
    #[must_use]
    pub(super) fn path(&self, event: &PathEvent) -> Line {
        let line = paths::line(self, event);
        let text = self.is_embedded.then(|| embedded::path_text(self, event)).flatten();
        Line { text: text.unwrap_or(line.text), ..line }
    }

    /// Reports whether the cluster is quorate, and which nodes are missing, in one line.
    #[must_use]
    pub(super) fn state(&self) -> String {
        let quorate = if self.quorate { "quorate" } else { "not quorate" };
        let missing = self.nodes.keys().filter(|node| !self.members.contains(node));
        let missing: Vec<String> = missing.map(|&node| self.name(node)).collect();
        let there = self.members.len();
        if missing.is_empty() && there == 1 {
            return format!("{quorate}, the only node is a member");
        }
        if missing.is_empty() {
            return format!("{quorate}, all {there} nodes are members");
        }
        format!(
            "{quorate}, {there} of {} nodes are members; missing: {}",
            there + missing.len(),
            missing.join(", ")
        )
    }

    fn ring_lost(&mut self, cause: Cause) -> Vec<Line> {
        let mut lines = Vec::new();
        match cause {
            Cause::TokenLost
            | Cause::Deaf(_)
            | Cause::Unheard
            | Cause::CommitLost
            | Cause::RecoveryLost => {
                lines.push(self.failed());
            }
            // A departed node may have left cleanly. The evidence is available when the new ring is
            // formed.
            Cause::Started
            | Cause::Departed(_)
            | Cause::Joining(_)
            | Cause::Gathering(_)
            | Cause::Disk => {}
        }
        lines.push(info("TOTEM", format!("gathering: {}", self.cause(cause))));
        lines
    }

    fn failed(&mut self) -> Line {
        self.failure_reported = true;
        info("TOTEM", "A processor failed, forming new configuration.")
    }

    fn installed(&mut self, configuration: &Configuration) -> Vec<Line> {
        let Configuration { members, joined, change, .. } = configuration;
        // `left` in the configuration is relative to the transitional configuration before it,
        // which already lacked these nodes. A node that restarted has left and joined.
        let stayed: NodeSet = members.difference(joined).copied().collect();
        let left: NodeSet = self.members.difference(&stayed).copied().collect();
        let mut lines = Vec::new();
        let in_order = |node: &NodeId| {
            let has_left = change.evidence.get(node) == Some(&Evidence::Left);
            has_left && !self.killed.contains_key(node)
        };
        let crashed = !left.iter().all(in_order);
        if crashed && !self.failure_reported {
            lines.push(self.failed());
        }
        self.failure_reported = false;
        self.change(&mut lines, &stayed, &left, &NodeSet::new());
        self.change(&mut lines, members, &NodeSet::new(), joined);
        let formed = "A processor joined or left the membership and a new membership was formed.";
        lines.push(info("TOTEM", formed));
        let cause = info("TOTEM", self.root_cause(configuration, &left));
        lines.push(cause.about_ring(configuration.ring));
        self.members.clone_from(members);
        self.killed.clear();
        lines.push(self.member_line());
        lines
    }

    /// Adds the block of lines that Corosync logs for each of the two configurations.
    fn change(&self, lines: &mut Vec<Line>, now: &NodeSet, left: &NodeSet, joined: &NodeSet) {
        lines.push(info("CLM", "CLM CONFIGURATION CHANGE"));
        let parts =
            [("New Configuration:", now), ("Members Left:", left), ("Members Joined:", joined)];
        for (title, nodes) in parts {
            lines.push(info("CLM", title));
            for &node in nodes {
                let address = self.nodes.get(&node).and_then(|(_, address)| *address);
                let address = address.map_or_else(|| node.to_string(), |it| it.to_string());
                lines.push(info("CLM", format!("\tr(0) ip({address}) ")));
            }
        }
    }

    fn root_cause(&self, configuration: &Configuration, left: &NodeSet) -> String {
        let Configuration { ring, previous, members, joined, change, .. } = configuration;
        let mut text = format!("ring {ring} of {}", list(members));
        if let Some(previous) = previous {
            add(&mut text, format_args!(" after {previous}"));
        }
        add(&mut text, format_args!(": {}", self.cause(change.cause)));
        for node in left {
            let how = match (self.killed.get(node), change.evidence.get(node)) {
                (Some(by), _) => format!("killed by {}", self.name(*by)),
                (None, Some(evidence)) => evidence.to_string(),
                (None, None) => "not on it".to_owned(),
            };
            add(&mut text, format_args!("; lost {} ({how})", self.name(*node)));
        }
        for node in joined {
            add(&mut text, format_args!("; joined {}", self.name(*node)));
        }
        let [gather, commit, recovery] =
            [change.gather, change.commit, change.recovery].map(milliseconds);
        add(&mut text, format_args!("; gather {gather}, commit {commit}, recovery {recovery}"));
        text
    }

    fn quorum(&mut self, verdict: &Tally) -> Vec<Line> {
        let mut lines = Vec::new();
        if verdict.quorate != self.quorate {
            let [first, second] = if verdict.quorate {
                [
                    "quorum regained, resuming activity",
                    "This node is within the primary component and will provide service.",
                ]
            } else {
                [
                    "quorum lost, blocking activity",
                    "This node is within the non-primary component and will NOT provide any \
                     services.",
                ]
            };
            lines.push(info("CMAN", first));
            lines.push(info("QUORUM", second));
            lines.push(self.member_line());
        }
        self.quorate = verdict.quorate;
        lines.push(info("QUORUM", verdict.to_string()));
        lines
    }

    /// Reports why a node is not admitted, and how an operator can correct that. The other side
    /// logs the same with the values exchanged.
    fn conflict(&self, node: NodeId, why: &Conflict) -> Line {
        let (what, remote, local, remedy) = match why {
            Conflict::Name { remote, local } => (
                "cluster name",
                format!("'{remote}'"),
                format!("'{local}'"),
                "give both the same cluster name, or another multicast address or port",
            ),
            Conflict::ClusterId { remote, local } => (
                "cluster id",
                remote.to_string(),
                local.to_string(),
                "give both the same cluster name and cluster_id, or another multicast address or \
                 port",
            ),
            Conflict::Protocol { remote, local } => (
                "version id",
                remote.to_string(),
                local.to_string(),
                "install the same release of clusterd on both",
            ),
        };
        let name = self.name(node);
        error(format!(
            "Node {node} conflict, remote {what}={remote}, local={local}: {name} is not admitted; \
             {remedy}"
        ))
    }

    fn other_host(&self, node: NodeId, is_replaced: bool) -> Line {
        let name = self.name(node);
        if is_replaced {
            return error(format!(
                "{name} is not admitted: another host has taken the place of this one. Switch \
                 this one off"
            ));
        }
        error(format!(
            "{name} is not admitted: it is another machine or installation than the last host of \
             this node, which is lost and may still run. Make sure that the other host is off. \
             Then accept the loss if there is no quorum, and run on a member with fenced: \
             cluster fence confirm {node}. Afterwards, start this one again"
        ))
    }

    fn kill(&mut self, node: NodeId, by: NodeId, reason: KillReason) -> Line {
        self.killed.insert(node, by);
        if self.me == node {
            return error(killed(by, reason));
        }
        let because = match reason {
            KillReason::Rejected => "its membership application was rejected".to_owned(),
            KillReason::Operator => "cman_tool or another application asked for it".to_owned(),
            KillReason::Rejoined => "it has rejoined the cluster without a full restart".to_owned(),
            KillReason::Other(number) => format!("of reason {number}"),
        };
        let (node, by) = (self.name(node), self.name(by));
        info("CMAN", format!("{node} is killed by {by} because {because}"))
    }

    fn disallowed(&self, node: NodeId, what: Disallowed) -> Line {
        let name = match self.nodes.get(&node) {
            Some((name, _)) => name.clone(),
            None => format!("Node{node}"),
        };
        error(match what {
            Disallowed::KeptOut => {
                format!("Node {name} not joined to cman because it has existing state")
            }
            Disallowed::Killed => format!(
                "Killing node {name} because it has rejoined the cluster with existing state"
            ),
            Disallowed::Spared => format!(
                "Not killing node {name} despite it rejoining the cluster with existing state, \
                 it has a lower node ID"
            ),
        })
    }

    fn votes_set(&self, by: NodeId, what: &quorum::Message) -> Line {
        let at = self.name(by);
        let text = match what {
            quorum::Message::SetExpected(votes) | quorum::Message::ForcedExpected(votes) => {
                format!("{votes} votes are expected")
            }
            quorum::Message::SetVotes { node, votes }
            | quorum::Message::ForcedVotes { node, votes } => {
                format!("{} has {votes} votes", self.name(*node))
            }
            quorum::Message::SetDeviceVotes(votes) => {
                format!("the quorum device has {votes} votes")
            }
            quorum::Message::State(_)
            | quorum::Message::LastManStanding(_)
            | quorum::Message::DeviceStatus(_)
            | quorum::Message::WitnessStatus { .. } => "other vote settings apply".to_owned(),
        };
        info("CMAN", format!("{text} from now on, requested on {at}"))
    }

    fn member_line(&self) -> Line {
        info("QUORUM", format!("Members[{}]: {}", self.members.len(), list(&self.members)))
    }

    fn cause(&self, cause: Cause) -> String {
        match cause {
            Cause::Departed(node) => format!("{} gone", self.name(node)),
            Cause::Joining(node) => format!("{} joins", self.name(node)),
            Cause::Gathering(node) => format!("{} gathers", self.name(node)),
            Cause::Deaf(node) => format!("{} does not receive", self.name(node)),
            Cause::Started
            | Cause::TokenLost
            | Cause::Unheard
            | Cause::CommitLost
            | Cause::RecoveryLost
            | Cause::Disk => cause.to_string(),
        }
    }

    pub(super) fn name(&self, node: NodeId) -> String {
        match self.nodes.get(&node) {
            Some((name, _)) => format!("node {node} ({name})"),
            None => format!("node {node}"),
        }
    }
}

fn named(nodes: &[NodeEntry]) -> BTreeMap<NodeId, (String, Option<IpAddr>)> {
    let first = |node: &NodeEntry| node.addresses.first().copied();
    nodes.iter().map(|node| (node.id, (node.name.clone(), first(node)))).collect()
}

fn info(subsystem: &'static str, text: impl Into<String>) -> Line {
    Line::new(Level::INFO, subsystem, text)
}

fn error(text: String) -> Line {
    Line::new(Level::ERROR, "CMAN", text)
}

/// Why this node ends when another node has killed it, in Corosync's words.
#[must_use]
pub(super) fn killed(by: NodeId, reason: KillReason) -> String {
    let because = match reason {
        KillReason::Rejected => "our membership application was rejected".to_owned(),
        KillReason::Operator => "we were killed by cman_tool or other application".to_owned(),
        KillReason::Rejoined => "we rejoined the cluster without a full restart".to_owned(),
        KillReason::Other(number) => format!("we got kill message number {number}"),
    };
    format!("cman killed by node {by} because {because}")
}

fn warning(text: String) -> Line {
    Line::new(Level::WARN, "CMAN", text)
}

fn add(text: &mut String, more: std::fmt::Arguments<'_>) {
    // Writing into a string cannot fail.
    let _ = text.write_fmt(more);
}

fn list(nodes: &NodeSet) -> String {
    let nodes: Vec<String> = nodes.iter().map(NodeId::to_string).collect();
    nodes.join(" ")
}

fn milliseconds(span: Duration) -> String {
    let micros = span.as_micros();
    format!("{}.{} ms", micros / 1000, micros % 1000 / 100)
}

#[cfg(test)]
mod tests;
