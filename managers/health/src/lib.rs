//! Health of a cluster: a list of its problems, each with its severity, start time, cause and
//! remedy.
//!
//! This is the only definition of a problem, and `code.rs` lists all. The crate `api` adds those
//! that need the state of a manager, and passes one list to all tools and to the monitor. All
//! functions are pure: callers collect the [`Facts`] and pass the time.
//!
//! | module | problems of |
//! |---|---|
//! | [`nodes`] | quorum, nodes, links and configuration, from the cluster daemon |
//! | [`access`] | a missing key, and non-members in the ring |
//! | [`fencing`] | the fence domain |
//! | [`programs`] | members without `fenced` or `rgmanager` |
//! | [`modes`] | modes that an operator has turned on |
//! | [`services`] | services |
//! | [`remedy`] | the commands that resolve them |
//! | [`times`] | when nodes and quorum were lost, and the text of a duration |

pub mod access;
mod code;
pub mod fencing;
pub mod modes;
pub mod nodes;
pub mod programs;
pub mod remedy;
pub mod services;
pub mod times;
mod wait;

use std::collections::BTreeMap;

use client::HistoryEvent;
use client::picture::{Picture, several};
use serde::{Deserialize, Serialize};
use text::{printable, quote};

pub use self::code::{Code, CodedProblem, without_codes};
pub use self::fencing::FencedNode;
pub use self::programs::{ManagerView, MissingProgram, Program, Programs};
pub use self::remedy::Remedy;
pub use self::services::{Service, ServiceState};
pub use self::times::{Times, duration};
pub use self::wait::{Precondition, Wait};

/// State of a cluster, as its daemons report it. A field is `None` if its daemon does not reply.
#[derive(Clone, Copy, Debug, Default)]
pub struct Facts<'a> {
    /// Cause and start of an outage of the local cluster daemon.
    pub away: Option<(&'a str, Option<i64>)>,
    /// The last reply of the cluster daemon.
    pub picture: Option<&'a Picture>,
    /// Recent changes of membership and quorum, oldest first.
    pub history: &'a [HistoryEvent],
    /// Nodes of the fence domain.
    pub fencing: Option<&'a [FencedNode]>,
    /// The services.
    pub services: Option<&'a [Service]>,
    /// Members that do not run a required program.
    pub missing_programs: &'a [MissingProgram],
    /// Names of the nodes in standby.
    pub standby: &'a [String],
    /// Whether services are only checked, because of `cluster maintenance on`.
    pub maintenance: bool,
}

/// Further facts, for which [`Facts`] has no fields.
#[derive(Clone, Debug, Default)]
pub struct MoreFacts {
    /// The waits of the services, by name.
    pub waits: BTreeMap<String, Wait>,
    /// Names of the nodes that the fence domain has switched off, or an operator has confirmed.
    pub fenced: Vec<String>,
    /// The cluster has a witness, which fewer expected votes would bypass.
    pub has_witness: bool,
}

/// Severity of a problem or a service, the most serious one first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Severity {
    /// A service is down, or will not recover.
    Critical,
    /// All services run, but another failure may interrupt them.
    Warning,
    /// Intended by an operator, or harmless.
    Note,
    /// No problem.
    Good,
}

impl Severity {
    /// Label for text output, and for readers who cannot distinguish colors.
    #[must_use]
    pub const fn word(self) -> &'static str {
        match self {
            Self::Critical => "PROBLEM",
            Self::Warning => "WARNING",
            Self::Note => "NOTE",
            Self::Good => "OK",
        }
    }

    /// Name for a style sheet.
    #[must_use]
    pub const fn class(self) -> &'static str {
        match self {
            Self::Critical => "critical",
            Self::Warning => "warning",
            Self::Note => "note",
            Self::Good => "good",
        }
    }

    /// A symbol. The variation selector U+FE0E makes phones draw a text symbol instead of an emoji.
    #[must_use]
    pub const fn sign(self) -> &'static str {
        match self {
            Self::Critical => "\u{2716}\u{fe0e}",
            Self::Warning => "\u{25b2}\u{fe0e}",
            Self::Note => "\u{25cf}\u{fe0e}",
            Self::Good => "\u{2714}\u{fe0e}",
        }
    }
}

/// Kind of a problem. Reports are sorted by this order, the most serious kind first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Kind {
    /// The cluster daemon of this node does not reply, so the state of the cluster is unknown.
    DaemonDown,
    /// This node is not quorate, so no service runs here.
    NotQuorate,
    /// A service failed to stop. It stays down until an operator acts.
    ServiceFailed,
    /// A service should run, and does not.
    ServiceDown,
    /// A lost node could not be fenced, so no other node takes over its services.
    FencingFailed,
    /// No packets of a member arrive. The cluster removes it if that lasts.
    NodeSilent,
    /// A lost node is being fenced.
    FencingPending,
    /// A node is not a member.
    NodeMissing,
    /// Checks of a service give no result.
    ServiceUnchecked,
    /// A service runs on a node that the configuration forbids, because no other one can run it.
    ServiceMisplaced,
    /// A service is starting or stopping.
    ServiceChanging,
    /// A network to a node does not work.
    LinkDown,
    /// A node could not be fenced if it were lost.
    FencingWouldFail,
    /// A member does not run a program that the configuration requires.
    ProgramMissing,
    /// No LDAP server replies, so the node uses an old copy of the configuration.
    OldConfiguration,
    /// A condition that no other kind describes, such as one that this node waits for.
    Waiting,
    /// An operator has turned the maintenance mode on: services are checked, and not recovered.
    Maintenance,
    /// An operator has put a node in standby: no service runs there.
    NodeStandby,
    /// Multicast does not work, and copies are sent instead.
    NoMulticast,
    /// The cluster daemon of a node restarts while its services keep running.
    DaemonRestarting,
    /// An operator has frozen a service: it is neither checked nor recovered.
    ServiceFrozen,
}

impl Kind {
    /// Usual severity of the problems of this kind. [`Problem::severity`] may differ.
    #[must_use]
    pub const fn severity(self) -> Severity {
        match self {
            Self::DaemonDown
            | Self::NotQuorate
            | Self::ServiceFailed
            | Self::ServiceDown
            | Self::FencingFailed => Severity::Critical,
            Self::NodeSilent
            | Self::FencingPending
            | Self::NodeMissing
            | Self::ServiceUnchecked
            | Self::ServiceMisplaced
            | Self::ServiceChanging
            | Self::LinkDown
            | Self::FencingWouldFail
            | Self::ProgramMissing
            | Self::OldConfiguration
            | Self::Waiting => Severity::Warning,
            Self::Maintenance
            | Self::NodeStandby
            | Self::NoMulticast
            | Self::DaemonRestarting
            | Self::ServiceFrozen => Severity::Note,
        }
    }
}

/// A problem with its reason and its remedy.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct Problem {
    pub kind: Kind,
    pub severity: Severity,
    /// Names of the affected services or nodes. Empty if the whole cluster is affected.
    pub names: Vec<String>,
    /// Summary that includes the names, such as "iscsi2 is missing".
    pub what: String,
    /// Cause; may be empty.
    pub why: String,
    /// Recommended action: a sentence, a command, or "condition: command". Empty if the cluster
    /// recovers without an operator.
    pub remedy: String,
    /// Start of the problem, Unix time; `None` if unknown.
    pub since: Option<i64>,
}

impl Problem {
    /// Summary with the duration, such as "iscsi2 is missing, for 5 min".
    #[must_use]
    pub fn headline(&self, now: i64) -> String {
        with_duration(&self.what, self.since, now)
    }
}

/// A problem of one service or node. [`merge`] combines those with the same text.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct Found {
    /// Name of the service or node; empty for the whole cluster.
    pub(crate) name: String,
    /// Follows the name, for example "is missing".
    pub(crate) predicate: String,
    pub(crate) why: String,
    pub(crate) remedy: String,
    pub(crate) since: Option<i64>,
}

/// Problems in the order of detection, each with its code.
pub(crate) type List = Vec<(Code, Found)>;

/// Lists all problems, the most serious first. Services or nodes with the same problem share one
/// entry, so that a dead switch is one problem and not a hundred.
#[must_use]
pub fn problems(facts: &Facts<'_>, more: &MoreFacts) -> Vec<CodedProblem> {
    let times = Times::of(facts);
    let mut list = List::new();
    if let Some((why, since)) = facts.away {
        let found = Found {
            predicate: "the cluster daemon of this node does not answer".to_owned(),
            why: why.to_owned(),
            remedy: "cluster start, or find the cause with: cluster check --here".to_owned(),
            since,
            ..Found::default()
        };
        list.push((Code::DaemonDown, found));
    } else if let Some(picture) = facts.picture {
        list.extend(nodes::problems(picture, &times, more));
        list.extend(access::problems(picture));
    }
    let missing = |name: &str| times.of_node(name);
    for node in facts.fencing.unwrap_or_default() {
        list.extend(fencing::problem(node, missing(&node.name)));
    }
    for service in facts.services.unwrap_or_default() {
        let wait = more.waits.get(&service.name).cloned().unwrap_or_default();
        list.extend(services::problem(service, &wait, facts.fencing.unwrap_or_default(), &times));
    }
    if list.iter().all(|(code, _)| code.severity() > Severity::Critical) {
        list.extend(services::none_runs(facts.services.unwrap_or_default()));
    }
    list.extend(facts.missing_programs.iter().map(programs::problem));
    list.extend(modes::problems(facts.maintenance, facts.standby));
    // A fencing problem of a node includes that the node is missing.
    let fenced: Vec<String> = list
        .iter()
        .filter(|(code, _)| matches!(code, Code::FencingFailed | Code::FencingPending))
        .map(|(_, found)| found.name.clone())
        .collect();
    list.retain(|(code, found)| code.kind() != Kind::NodeMissing || !fenced.contains(&found.name));
    merge(list).into_iter().chain(facts.picture.and_then(access::no_key)).collect()
}

/// Replaces control characters. In the name of a node or service, or in the output of an agent,
/// they could reverse or overwrite the words of a headline.
fn visible(text: &str) -> String {
    let is_mark = |letter: char| {
        letter.is_control()
            || matches!(letter, '\u{200e}' | '\u{200f}')
            || ('\u{202a}'..='\u{202e}').contains(&letter)
            || ('\u{2066}'..='\u{2069}').contains(&letter)
    };
    printable(&text.replace(is_mark, "\u{fffd}")).into_owned()
}

fn merge(list: List) -> Vec<CodedProblem> {
    let mut merged: Vec<(Code, Found, Vec<String>)> = Vec::new();
    // Remedies that differ only in the name count as the same.
    let text = |it: &Found| {
        (it.predicate.clone(), it.why.clone(), it.remedy.replace(&*quote(&it.name), "{}"))
    };
    for (code, found) in list {
        let same = merged.iter_mut().find(|(other, first, names)| {
            *other == code && text(first) == text(&found) && !names.is_empty()
        });
        if let Some((_, first, names)) = same {
            first.since = first.since.into_iter().chain(found.since).min();
            names.push(found.name);
        } else {
            let names = Some(found.name.clone()).filter(|name| !name.is_empty());
            merged.push((code, found, names.into_iter().collect()));
        }
    }
    let problem = |(code, found, names): (Code, Found, Vec<String>)| {
        let shown: Vec<&str> = names.iter().map(String::as_str).collect();
        let what = match (found.predicate.strip_prefix("is "), &names[..]) {
            (_, []) => found.predicate,
            (Some(state), [_, _, ..]) => format!("{} are {state}", several(&shown)),
            (_, _) => format!("{} {}", several(&shown), found.predicate),
        };
        let Found { name, why, mut remedy, since, .. } = found;
        if names.len() > 1 && remedy.contains(&*quote(&name)) {
            remedy = format!("for each of them: {remedy}");
        }
        let mut coded = CodedProblem::new(code, names, [what, why, remedy]);
        coded.problem.since = since;
        coded
    };
    let mut problems: Vec<CodedProblem> = merged.into_iter().map(problem).collect();
    // The sort is stable: problems of the same kind keep their order.
    problems.sort_by_key(|problem| problem.kind);
    problems
}

/// State of a cluster in one line.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Headline {
    pub severity: Severity,
    pub text: String,
    /// Start of the problem, Unix time; `None` if unknown or without a problem.
    pub since: Option<i64>,
}

impl Headline {
    /// The text with the duration of the problem.
    #[must_use]
    pub fn text(&self, now: i64) -> String {
        with_duration(&self.text, self.since, now)
    }
}

fn with_duration(text: &str, since: Option<i64>, now: i64) -> String {
    match since {
        Some(since) => format!("{text}, for {}", duration(now - since)),
        None => text.to_owned(),
    }
}

/// Summarises a cluster: the most serious problem, or else the number of running services and of
/// members.
#[must_use]
pub fn headline(facts: &Facts<'_>, problems: &[CodedProblem]) -> Headline {
    if let Some(first) = problems.first().filter(|it| it.severity < Severity::Note) {
        let Problem { severity, what, since, .. } = &first.problem;
        return Headline { severity: *severity, text: what.clone(), since: *since };
    }
    let Some(picture) = facts.picture else {
        let text = "connecting to the cluster daemon of this node".to_owned();
        return Headline { severity: Severity::Warning, text, since: None };
    };
    let services = facts.services.unwrap_or_default();
    let text = match (services.iter().filter(|it| it.is_running()).count(), services.len()) {
        (_, 0) => picture.headline(),
        (1, 1) => format!("the service runs, {}", picture.headline()),
        (running, all) if running == all => {
            format!("all {all} services run, {}", picture.headline())
        }
        (running, all) => format!("{running} of {all} services run, {}", picture.headline()),
    };
    if problems.iter().any(|it| it.code == Code::PacemakerUnchecked) {
        let text = format!("{text}; the resources of Pacemaker are not checked");
        return Headline { severity: Severity::Note, text, since: None };
    }
    Headline { severity: Severity::Good, text, since: None }
}

/// Like [`nodes::state`], and tells a node that was fenced from one that was never seen.
#[must_use]
pub fn node_state(node: &client::Node, problems: &[CodedProblem]) -> (Severity, &'static str) {
    let is_fenced =
        |it: &CodedProblem| it.code == Code::NodeFenced && it.names.contains(&node.name);
    if node.incarnation == 0 && problems.iter().any(is_fenced) {
        return (Severity::Warning, "missing: it is off");
    }
    nodes::state(node)
}

/// The command that ends a manager that hangs. `systemctl restart` would wait for it. Systemd then
/// starts it again, and services keep running.
#[must_use]
pub fn hang_remedy(program: &str, node: &str) -> String {
    let node = quote(node);
    format!("on {node}: systemctl kill -s KILL --kill-who=main {program}")
}

#[cfg(test)]
mod tests;
