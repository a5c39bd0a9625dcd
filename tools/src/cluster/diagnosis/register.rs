//! Checks the register. Each host reports its copy, and judges it like `cluster status`.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use client::Connection;
use client::register::Why;
use control::{Facts, Managers};
use health::{Kind, Problem};

use crate::cluster::NAME;
use crate::cluster::finding::{Finding, list};
use crate::cluster::host_report::{Host, RegisterReport};
use crate::cluster::inspect::daemon::now;
use crate::loader::Environment;

/// Time for each reply. The whole report of a host has 30 s.
const REPLY_TIMEOUT: Duration = Duration::from_secs(3);

/// The nodes by the state of their copy.
pub(in crate::cluster) type Copies = BTreeMap<String, Vec<String>>;

/// The report of this host; `None` unless its daemon replies, and has a register.
pub(in crate::cluster) fn report(environment: &Environment) -> Option<RegisterReport> {
    let socket = &environment.socket;
    let mut daemon = Connection::open_within(socket, NAME, Some(REPLY_TIMEOUT)).ok()?;
    let managers = Managers::beside(socket).with_timeout(REPLY_TIMEOUT);
    let facts = Facts::collect(&mut daemon, &managers).ok()?;
    let why = control::register::reason(facts.register.as_ref()?);
    let problems = facts.assess(now() / 1000).problems.into_iter();
    let texts = |it: Problem| (it.names, format!("{}: {}", it.what, it.why), it.remedy);
    Some(RegisterReport {
        state: state(why).to_owned(),
        is_needed: why != Some(Why::Unused) && !facts.is_register_idle(),
        problems: problems.filter(|it| it.kind == Kind::RegisterWaits).map(texts).collect(),
    })
}

const fn state(why: Option<Why>) -> &'static str {
    match why {
        None => "current",
        Some(Why::Unused | Why::OldRelease | Why::Unfounded) => "not created yet",
        Some(Why::Lost) => "lost",
        Some(Why::Forming | Why::NoQuorum | Why::Voters | Why::Proof | Why::Witness) => {
            "possibly behind"
        }
        Some(Why::Diverged) => "diverged",
        Some(Why::Damaged) => "damaged",
        Some(Why::Disk) => "not writable",
    }
}

/// The copies of all `nodes`. Empty unless files or clones need the register.
pub(in crate::cluster) fn copies(hosts: &[Host], nodes: &[String]) -> Copies {
    let report = |node: &String| hosts.iter().find(|it| it.name == *node)?.report.register.as_ref();
    let mut copies = Copies::new();
    if nodes.iter().filter_map(report).any(|it| it.is_needed) {
        for node in nodes {
            let state = report(node).map_or("unknown", |it| &it.state);
            copies.entry(state.to_owned()).or_default().push(node.clone());
        }
    }
    copies
}

pub(in crate::cluster) fn line(copies: &Copies) -> String {
    let parts = copies.iter().map(|(state, nodes)| format!("{state} on {}", list(nodes)));
    format!("register: {}", Vec::from_iter(parts).join("; "))
}

/// One warning for each problem, with all hosts that have it.
pub(in crate::cluster) fn findings(hosts: &[Host]) -> Vec<Finding> {
    let mut found: BTreeMap<_, BTreeSet<&String>> = BTreeMap::new();
    for Host { name, report, .. } in hosts {
        for (nodes, what, remedy) in report.register.iter().flat_map(|it| &it.problems) {
            let nodes = if nodes.is_empty() { std::slice::from_ref(name) } else { &nodes[..] };
            found.entry((what, remedy)).or_default().extend(nodes);
        }
    }
    found.into_iter().map(|((what, remedy), nodes)| Finding::warning(nodes, what, remedy)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_copy_is_shown_if_needed_and_each_problem_once() {
        let nodes = ["a", "b", "c", "d"].map(str::to_owned);
        let hosts = |is_needed| {
            [("a", None), ("b", None), ("c", Some(Why::Damaged))].map(|(name, why)| {
                let problems = vec![(vec!["c".to_owned()], "x".to_owned(), "y".to_owned())];
                let mut host = Host { name: name.to_owned(), ..Host::default() };
                let state = state(why).to_owned();
                host.report.register = Some(RegisterReport { state, is_needed, problems });
                host
            })
        };
        let shown = line(&copies(&hosts(true), &nodes));
        assert_eq!(shown, "register: current on a and b; damaged on c; unknown on d");
        assert!(copies(&hosts(false), &nodes).is_empty());
        assert_eq!(findings(&hosts(true)), [Finding::warning(["c"], "x", "y")]);
    }
}
