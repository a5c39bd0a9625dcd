//! Health of a cluster: a list of its problems, each with its severity, start time, cause and
//! remedy.
//!
//! This is the only definition of a problem, and `code.rs` lists all. The crate `control` adds
//! those that need the state of a manager, and passes one list to all tools and to the monitor. The
//! judgement is pure: callers collect the [`Facts`] and pass the time. [`picture`] queries the
//! daemon for that, and [`corosync`] a host that runs Corosync.
//!
//! | module | problems of |
//! |---|---|
//! | [`nodes`] | quorum, nodes, links and configuration, from the cluster daemon |
//! | `faults` | what each node reports about itself; [`unused`] files are one such fault |
//! | [`adopt`] | an unfinished switch of the engine |
//! | [`access`] | a missing, refused or exposed key, and non-members in the ring |
//! | [`fencing`] | the fence domain |
//! | `programs` | members without `fenced` or `rgmanager` |
//! | `register` | the register, which pushes and promotions need |
//! | [`modes`] | modes that an operator has turned on |
//! | [`services`] | services |
//! | `remedy` | the commands that resolve them |
//! | `times` | when nodes and quorum were lost |

pub mod access;
pub mod adopt;
mod code;
pub mod corosync;
mod duration;
mod facts;
mod faults;
pub mod fencing;
pub mod modes;
pub mod nodes;
pub mod picture;
mod problem;
mod programs;
mod register;
mod remedy;
pub mod services;
mod severity;
mod times;
pub mod unused;
mod wait;

use text::quote;

pub use self::code::{Code, Kind};
pub use self::duration::duration;
use self::duration::with_duration;
pub use self::facts::Facts;
pub use self::fencing::FencedNode;
pub use self::problem::Problem;
use self::problem::{Found, List, merge};
pub use self::programs::{ManagerView, MissingProgram, Program, Programs};
pub use self::remedy::Remedy;
pub use self::services::{Service, ServiceState};
pub use self::severity::Severity;
pub use self::times::Times;
pub use self::wait::{Precondition, Wait};

/// Lists all problems, the most serious first. Services or nodes with the same problem share one
/// entry, so that a dead switch is one problem and not a hundred.
#[must_use]
pub fn problems(facts: &Facts<'_>) -> Vec<Problem> {
    let times = facts.times();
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
        // A refused key explains the missing quorum or node that follows.
        list.extend(access::refusals(picture));
        list.extend(nodes::problems(picture, &times, facts));
        list.extend(faults::problems(picture, facts.faults));
        list.extend(access::problems(picture));
        list.extend(facts.register.and_then(|view| register::wait(picture, view)));
        if facts.is_register_idle {
            for (code, found) in &mut list {
                register::make_note(code, found);
            }
        }
    }
    let missing = |name: &str| times.of_node(name);
    for node in facts.fencing.unwrap_or_default() {
        list.extend(fencing::problem(node, missing(&node.name)));
    }
    for service in facts.services.unwrap_or_default() {
        let wait = facts.waits.iter().find(|(name, _)| *name == service.name);
        let wait = wait.map(|(_, wait)| wait.clone()).unwrap_or_default();
        list.extend(services::problem(service, &wait, facts, &times));
    }
    if list.iter().all(|(code, _)| code.severity() > Severity::Critical) {
        list.extend(services::none_runs(facts.services.unwrap_or_default()));
    }
    list.extend(facts.missing_programs.iter().map(programs::problem));
    list.extend(facts.starting_programs.iter().map(programs::starting));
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

/// Summarises a cluster: the most serious problem, or else the number of running services and of
/// members.
#[must_use]
pub fn headline(facts: &Facts<'_>, problems: &[Problem]) -> Headline {
    let worst = problems.iter().min_by_key(|it| it.severity);
    if let Some(first) = worst.filter(|it| it.severity < Severity::Note) {
        let Problem { severity, what, since, .. } = first;
        return Headline { severity: *severity, text: what.clone(), since: *since };
    }
    let Some(picture) = facts.picture else {
        let text = "connecting to the cluster daemon of this node".to_owned();
        return Headline { severity: Severity::Warning, text, since: None };
    };
    let text = match services::count(facts.services.unwrap_or_default()) {
        (_, 0) => picture.headline(),
        (1, 1) => format!("the service runs, {}", picture.headline()),
        (running, all) if running == all => {
            format!("all {all} services run, {}", picture.headline())
        }
        (running, all) => format!("{running} of {all} services run, {}", picture.headline()),
    };
    if facts.maintenance {
        let text = format!("maintenance mode, so nothing is recovered; {text}");
        return Headline { severity: Severity::Note, text, since: None };
    }
    if problems.iter().any(|it| it.code == Code::PacemakerUnchecked) {
        let text = format!("{text}; the resources of Pacemaker are not checked");
        return Headline { severity: Severity::Note, text, since: None };
    }
    Headline { severity: Severity::Good, text, since: None }
}

/// Like [`nodes::state`], with what the problems show about the node.
#[must_use]
pub fn node_state(node: &client::Node, problems: &[Problem]) -> (Severity, &'static str) {
    let has = |code| problems.iter().any(|it| it.code == code && it.names.contains(&node.name));
    if node.incarnation == 0 && has(Code::NodeFenced) {
        (Severity::Warning, "missing: it is off")
    } else if node.departure == Some(client::proto::Departure::Left) && has(Code::NodeFenced) {
        (Severity::Warning, "left after its fencing")
    } else if has(Code::OldRelease) {
        (Severity::Warning, "ignored: it is too old")
    } else if has(Code::NodeSilent) || has(Code::QuorumUnconfirmed) {
        (Severity::Warning, "member, but silent")
    } else {
        nodes::state(node)
    }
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
