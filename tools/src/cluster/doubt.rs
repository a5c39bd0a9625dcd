//! Why a service may not run, although its record says that it has started.

use std::collections::BTreeSet;
use std::fmt;

use control::forecast::jobs;
use control::{
    CheckOutcome, Facts, Job, LocalState, Operation, Phase, ServiceRecord, ServiceView,
    missing_part_problem, stray_problem,
};
use health::Remedy;

use super::command::Step;
use super::condition::Condition;
use super::finding::Finding;
use super::gate::show_command;
use super::live::parts;

/// The first of these that applies to a service counts.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Doubt {
    NoManager,
    OpenProbe,
    Stopped,
    Frozen,
    FailedCheck,
    OpenCheck,
}

impl fmt::Display for Doubt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::NoManager => "rgmanager does not run on its node",
            Self::OpenProbe => "its node has not probed it yet",
            Self::Stopped => "its node has not found it running",
            Self::Frozen => "it is frozen, and not checked",
            Self::FailedCheck => "its last check has not passed",
            Self::OpenCheck => "its checks have no result yet",
        })
    }
}

/// Finds the doubts about the services of a view.
pub(super) struct Doubts<'v> {
    view: &'v ServiceView,
    /// The node and the service of each probe without a result.
    probes: BTreeSet<(u32, String)>,
}

impl<'v> Doubts<'v> {
    pub(super) fn new(view: &'v ServiceView) -> Self {
        let probes = jobs(&view.services).into_iter().filter(|(_, _, job, _)| *job == Job::Look);
        Self { view, probes: probes.map(|(node, name, ..)| (node, name)).collect() }
    }

    /// `None` if its owner confirms that the service runs, or if it has not started.
    pub(super) fn about(&self, name: &str, record: &ServiceRecord) -> Option<Doubt> {
        if record.phase != Phase::Started {
            return None;
        }
        let services = &self.view.services;
        let has_arrived = |id: &u32| services.nodes().get(id).is_some_and(|node| node.here);
        let manager = services.present().find(|id| record.owner == Some(*id)).filter(has_arrived);
        let Some(owner) = manager else { return Some(Doubt::NoManager) };
        let is_missing = services.is_held(name) && record.owner_state() != Some(&LocalState::Runs);
        if self.probes.contains(&(owner, name.to_owned())) {
            Some(Doubt::OpenProbe)
        } else if record.stopped || is_missing {
            Some(Doubt::Stopped)
        } else if record.frozen {
            Some(Doubt::Frozen)
        } else if record.unanswered.is_empty() {
            match services.check_verdict(name)? {
                CheckOutcome::Passes => None,
                CheckOutcome::Pending => Some(Doubt::OpenCheck),
                CheckOutcome::Fails(_) | CheckOutcome::Unknown(_) => Some(Doubt::FailedCheck),
            }
        } else {
            Some(Doubt::FailedCheck)
        }
    }

    /// Whether a service keeps its record only because it is frozen or in maintenance mode.
    pub(super) fn is_only_held(&self, name: &str, record: &ServiceRecord) -> bool {
        self.view.services.is_held(name)
            && !matches!(self.about(name, record), None | Some(Doubt::Frozen | Doubt::OpenCheck))
    }
}

/// The last step of a command that reports running services. It warns of each doubt that the waits
/// have left, if that `matters` for the service with this name.
pub(super) fn warn_of_remaining(matters: impl Fn(&str, Doubt) -> bool + 'static) -> Step {
    Step::later(move |cluster| {
        let facts = cluster.facts()?;
        let Ok(view) = &facts.services else { return Ok(vec![warn_of_unknown(&facts)]) };
        let doubts = Doubts::new(view);
        let warning = |(name, record): (&String, &ServiceRecord)| {
            let doubt = doubts.about(name, record).filter(|doubt| matters(name, *doubt))?;
            let remedy = if doubt == Doubt::Frozen {
                Remedy::Unfreeze(name.clone()).to_string()
            } else {
                show_command(name)
            };
            let what = format!("{name} may have stopped: {doubt}");
            Some(Step::Warn(Finding::warning([facts.here()], what, remedy)))
        };
        Ok(view.services.services().iter().filter_map(warning).collect())
    })
}

/// Warns of a service or clone that lacks a non-critical resource, or may run where it should not.
pub(super) fn warn_of_parts_and_copies(names: Vec<String>) -> Step {
    Step::later(move |cluster| {
        let facts = cluster.facts()?;
        let Ok(view) = &facts.services else { return Ok(Vec::new()) };
        let of = |part: &str| [stray_problem(view, part), missing_part_problem(view, part)];
        let mut steps = Vec::new();
        for name in &names {
            let problems = parts(view, name).flat_map(|(part, _)| of(part)).flatten();
            for it in problems {
                let remedy = if it.remedy.is_empty() { show_command(name) } else { it.remedy };
                steps.push(Step::Warn(Finding::warning([facts.here()], it.what, remedy)));
            }
        }
        Ok(steps)
    })
}

/// Waits for the probes that are open after a stop, because each can find a copy of the service.
pub(super) fn await_probes(names: Vec<String>) -> Step {
    Step::later(move |cluster| {
        let (facts, settled) = (cluster.facts()?, Condition::Settled(names));
        let is_open = facts.services.is_ok() && settled.check(&facts).is_err();
        Ok(Vec::from_iter(is_open.then_some(Step::Wait(settled))))
    })
}

/// Fails if an absent node or a copy leaves the result of `operation` open.
pub(super) fn check_caveats(name: String, operation: Operation) -> Step {
    Step::later(move |cluster| {
        let facts = cluster.facts()?;
        let view = match &facts.services {
            Ok(view) if view.acting => view,
            _ if operation == Operation::Disable => {
                let what = "nothing proves the stop, because rgmanager does not act here";
                let remedy = "run this again on a node with quorum and rgmanager";
                return Err(vec![Finding::problem([facts.here()], what, remedy)]);
            }
            _ => return Ok(vec![warn_of_unknown(&facts)]),
        };
        let names = Vec::from_iter(parts(view, &name).map(|(part, _)| part.clone()));
        let Some(caveat) = view.caveat(&names, operation) else { return Ok(Vec::new()) };
        Err(vec![Finding::problem([facts.here()], caveat.to_string(), caveat.remedy())])
    })
}

/// The warning of a command that cannot see the services.
pub(super) fn warn_of_unknown(facts: &Facts) -> Step {
    let what = "the state of the services is unknown, because rgmanager does not act here";
    let remedy = "to wait for them, run this again on a node with quorum and rgmanager";
    Step::Warn(Finding::warning([facts.here()], what, remedy))
}
