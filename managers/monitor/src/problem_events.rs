//! Turns problems into events, so that alerts cover everything that `cluster status` warns of.

use std::collections::BTreeMap;

use health::Severity;
use health::internal::{Code, CodedProblem};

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
const IMPLIED: [Code; 6] = [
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

/// The present problems that have no event of their own, by code and names.
#[derive(Debug, Default)]
pub(crate) struct OpenProblems(BTreeMap<(Code, Vec<String>), Open>);

#[derive(Debug)]
struct Open {
    /// Unix time.
    first_seen: i64,
    /// The summary, once an event has reported it.
    reported: Option<String>,
}

impl OpenProblems {
    /// Stores the problems at the Unix time `at`, and returns the events.
    pub(crate) fn update(&mut self, at: i64, problems: &[CodedProblem]) -> Vec<(Event, Code)> {
        let (mut before, mut events) = (std::mem::take(&mut self.0), Vec::new());
        let event = |kind, trouble, text| Event { at, kind, trouble, nodes: Vec::new(), text };
        for problem in problems.iter().filter(|it| needs_event(it)) {
            let key = (problem.code, problem.names.clone());
            let known = before.remove(&key).unwrap_or(Open { first_seen: at, reported: None });
            let open = self.0.entry(key).or_insert(known);
            if open.reported.is_none() && at - open.first_seen >= MIN_DURATION {
                open.reported = Some(problem.what.clone());
                let text = format!("{}: {}", problem.what, problem.why);
                events.push((event("problem_began", true, text), problem.code));
            }
        }
        for ((code, _), open) in before {
            let text = open.reported.map(|what| format!("no longer reported: {what}"));
            events.extend(text.map(|text| (event("problem_ended", false, text), code)));
        }
        events
    }
}

fn needs_event(problem: &CodedProblem) -> bool {
    let is_reported = REPORTED.iter().any(|(_, code)| *code == problem.code);
    problem.severity < Severity::Note && !is_reported && !IMPLIED.contains(&problem.code)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lasting_problem_has_one_event_at_its_start_and_one_at_its_end() {
        let problem = |code| CodedProblem::new(code, Vec::new(), [const { String::new() }; 3]);
        let all = [Code::CrashLoop, Code::NotQuorate, Code::NodeStandby].map(problem);
        let mut open = OpenProblems::default();
        let mut kinds = |at, problems: &[CodedProblem]| -> Vec<(&'static str, Code)> {
            open.update(at, problems).into_iter().map(|(it, code)| (it.kind, code)).collect()
        };
        assert_eq!([kinds(0, &all), kinds(5, &[]), kinds(10, &all)], [[], [], []]);
        assert_eq!(kinds(20, &all), [("problem_began", Code::CrashLoop)]);
        assert_eq!(kinds(30, &all), []);
        assert_eq!(kinds(40, &[]), [("problem_ended", Code::CrashLoop)]);
    }
}
