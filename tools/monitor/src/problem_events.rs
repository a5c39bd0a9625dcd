//! Turns problems into events, so that alerts cover everything that `cluster status` warns of.

use std::collections::{BTreeMap, BTreeSet};

use health::{Code, Problem, Severity};

use crate::event::Event;

/// Seconds for which a problem must last. Each start of a node causes short ones.
const MIN_DURATION: i64 = 10;

/// The kinds of events that report a problem at once.
const REPORTED: [(&str, Code); 10] = [
    ("daemon_gone", Code::DaemonDown),
    ("quorum_lost", Code::NotQuorate),
    ("nodes_lost", Code::NodeMissing),
    ("nodes_left", Code::NodeLeft),
    ("link_lost", Code::LinkDown),
    ("fence_wanted", Code::FencingPending),
    ("fence_failed", Code::FencingFailed),
    ("fence_trouble", Code::FenceDeviceFails),
    ("service_recovering", Code::ServiceDown),
    ("service_failed", Code::ServiceFailed),
];

/// Problems that follow from other events, or from a command of an operator.
const IMPLIED: [Code; 7] = [
    Code::ProgramStarting,
    Code::NodeSilent,
    Code::NodeFenced,
    Code::NoFenceMethod,
    Code::NoServiceRuns,
    Code::ServiceChanging,
    Code::ResourcesChanging,
];

/// The problem that begins with an event of this kind.
pub(crate) fn code_of(event: &Event) -> Option<Code> {
    REPORTED.iter().find(|(kind, _)| *kind == event.kind).map(|(_, code)| *code)
}

/// The present problems that have no event of their own, by code and name.
#[derive(Debug, Default)]
pub(crate) struct OpenProblems(BTreeMap<(Code, String), Open>);

#[derive(Debug)]
struct Open {
    /// Unix time.
    first_seen: i64,
    /// The summary, once an event has reported it.
    reported: Option<String>,
}

impl OpenProblems {
    /// Stores the problems at the Unix time `at`, and returns the events.
    pub(crate) fn update(&mut self, at: i64, problems: &[Problem]) -> Vec<(Event, Code)> {
        let (mut before, mut events) = (std::mem::take(&mut self.0), Vec::new());
        let event = |kind, trouble, text| Event { at, kind, trouble, nodes: Vec::new(), text };
        for problem in problems.iter().filter(|it| needs_event(it)) {
            // The names are separate, because a problem that spreads to another node has not ended.
            let (mut begins, whole) = (false, [String::new()]);
            for name in if problem.names.is_empty() { &whole[..] } else { &problem.names } {
                let key = (problem.code, name.clone());
                let known = before.remove(&key).unwrap_or(Open { first_seen: at, reported: None });
                let open = self.0.entry(key).or_insert(known);
                if open.reported.is_none() && at - open.first_seen >= MIN_DURATION {
                    (begins, open.reported) = (true, Some(problem.what.clone()));
                }
            }
            if begins {
                let text = format!("{}: {}", problem.what, problem.why);
                events.push((event("problem_began", true, text), problem.code));
            }
        }
        // A service that is starting does not run yet.
        let is_starting = |name: &String| {
            problems.iter().any(|it| it.code == Code::ServiceChanging && it.names.contains(name))
        };
        let (open, before): (Vec<_>, Vec<_>) = before
            .into_iter()
            .partition(|((code, name), _)| *code == Code::ServiceDown && is_starting(name));
        self.0.extend(open);
        let ended = before.into_iter().filter_map(|((code, _), it)| Some((code, it.reported?)));
        let mut ended: BTreeSet<(Code, String)> = ended.collect();
        // One event has reported several names. Its problem ends with the last of them.
        for ((code, _), open) in &self.0 {
            open.reported.iter().for_each(|what| _ = ended.remove(&(*code, what.clone())));
        }
        for (code, what) in ended {
            events
                .push((event("problem_ended", false, format!("no longer reported: {what}")), code));
        }
        events
    }
}

fn needs_event(problem: &Problem) -> bool {
    // A service that no node may run is down without a recovery.
    let is_reported =
        problem.code != Code::ServiceDown && REPORTED.iter().any(|(_, it)| *it == problem.code);
    problem.severity < Severity::Note && !is_reported && !IMPLIED.contains(&problem.code)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_service_is_down_until_its_start_has_ended() {
        let problem =
            |code| [Problem::new(code, vec!["db".to_owned()], [const { String::new() }; 3])];
        let mut open = OpenProblems::default();
        open.update(0, &problem(Code::ServiceDown));
        assert_eq!(open.update(10, &problem(Code::ServiceDown)).len(), 1);
        assert!(open.update(11, &problem(Code::ServiceChanging)).is_empty());
        assert_eq!(open.update(18, &[])[0].0.kind, "problem_ended");
    }

    #[test]
    fn a_lasting_problem_has_one_event_at_its_start_and_one_at_its_end() {
        let problem = |code| Problem::new(code, Vec::new(), [const { String::new() }; 3]);
        let all = [Code::CrashLoop, Code::NotQuorate, Code::NodeStandby].map(problem);
        let mut open = OpenProblems::default();
        let mut kinds = |at, problems: &[Problem]| -> Vec<(&'static str, Code)> {
            open.update(at, problems).into_iter().map(|(it, code)| (it.kind, code)).collect()
        };
        assert_eq!([kinds(0, &all), kinds(5, &[]), kinds(10, &all)], [[], [], []]);
        assert_eq!(kinds(20, &all), [("problem_began", Code::CrashLoop)]);
        assert_eq!(kinds(30, &all), []);
        assert_eq!(kinds(40, &[]), [("problem_ended", Code::CrashLoop)]);
    }

    #[test]
    fn a_problem_ends_when_its_last_node_has_recovered() {
        let mut open = OpenProblems::default();
        let mut kinds = |at, names: &str| -> Vec<&'static str> {
            let texts = [names, "", ""].map(str::to_owned);
            let nodes = names.split(' ').map(str::to_owned).collect();
            let problem = Problem::new(Code::ProgramMissing, nodes, texts);
            open.update(at, &[problem]).into_iter().map(|(it, _)| it.kind).collect()
        };
        assert_eq!([kinds(0, "a b"), kinds(10, "a b")].concat(), ["problem_began"]);
        assert_eq!([kinds(11, "a b c"), kinds(12, "b c")].concat(), [""; 0]);
        assert_eq!(kinds(21, "c"), ["problem_began", "problem_ended"]);
    }
}
