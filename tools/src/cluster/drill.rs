//! `cluster drill`: moves each service to each of its nodes and back, and prints the outages.
//!
//! Each move is planned from new facts like `cluster service move`, and so passes the gate. After
//! a failure or an interrupt, all services return to the nodes on which they ran. A move that could
//! not be made counts as a failure, because it proves nothing about its node.

mod interrupt;

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Write};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use clap::Args;
use control::{Facts, Goal, Readiness, ServiceView};
use serde_json::json;

use super::backend::Inspect;
use super::command::{Checked, Plan, Status, Step};
use super::condition::Condition;
use super::execute::FailedStep;
use super::fence::terminal::Terminal;
use super::finding::{Finding, list};
use super::flags::AbsenceOptions;
use super::outcome::{Outcome, UNCHANGED};
use super::service::verbs::{self, Verb};
use super::steps::{StepResult, Steps};
use super::{EXIT_PROBLEM, Session, gate, live};

#[derive(Clone, PartialEq, Eq, Debug, Args)]
pub(super) struct DrillOptions {
    /// Name of the service. Default: all that should run.
    service: Option<String>,
    /// Do not ask before the first move.
    #[arg(short, long)]
    yes: bool,
    #[command(flatten)]
    options: AbsenceOptions,
}

/// The moves of a drill.
pub(super) struct Drill {
    /// The nodes that each service visits, before it returns.
    tours: Vec<(String, Vec<String>)>,
    /// The node of each running service before the drill.
    homes: BTreeMap<String, String>,
    /// The drilled services, and those that move with them. The drill moves no others back.
    affected: BTreeSet<String>,
    /// The predicted effects of the moves away from these nodes.
    effects: Vec<String>,
    /// Why other moves are not made.
    untested: Vec<Finding>,
    force: bool,
}

impl Session<'_, '_, '_> {
    pub(super) fn drill(&mut self, options: &DrillOptions) -> Status {
        let AbsenceOptions { force, steps: step_options } = options.options;
        let (cluster, facts) = self.connect()?;
        let plan = |facts: &Facts| Drill::plan(&cluster, facts, options.service.as_deref(), force);
        let drill = plan(&facts)?;
        if !options.yes && !step_options.dry_run {
            drill.confirm()?;
            if plan(&cluster.facts()?)?.effects != drill.effects {
                let what = "the services have changed since the question";
                return Err(Finding::new(what, "run the drill again").into());
            }
        }
        let is_interrupted = interrupt::catch()?;
        let mut silent = io::sink();
        let out: &mut dyn Write = if self.options.json { &mut silent } else { self.streams.out };
        let mut steps = Steps::new(&cluster, &cluster.remote, step_options, out);
        if !self.options.json {
            steps.err = Some(&mut *self.streams.err);
        }
        if self.options.verbose {
            steps.detail = super::command::Detail::Steps;
        }
        let outcome = drill.run(steps, is_interrupted);
        Ok(outcome.print(self.options.json, self.streams)?)
    }
}

impl Drill {
    /// Plans the drill of one service, or of all. It is refused if no move is possible.
    pub(super) fn plan(
        cluster: &dyn Inspect,
        facts: &Facts,
        only: Option<&str>,
        force: bool,
    ) -> Checked<Self> {
        let view = live::services(facts)?;
        let names = match only {
            Some(name) => vec![live::service_name(facts, name)?],
            None => movable(view),
        };
        let (tours, affected, effects, untested) = Default::default();
        let mut drill = Self { tours, homes: owners(view), affected, effects, untested, force };
        names.into_iter().for_each(|name| drill.add(cluster, facts, view, name));
        if !drill.tours.is_empty() {
            return Ok(drill);
        }
        if drill.untested.is_empty() {
            let what = only.map_or("no service has another node to move to".to_owned(), |name| {
                format!("{name} has no other node to move to")
            });
            drill.untested.push(Finding::new(what, gate::SHOW_SERVICES));
        }
        Err(drill.untested)
    }

    fn add(&mut self, cluster: &dyn Inspect, facts: &Facts, view: &ServiceView, name: String) {
        if !self.homes.contains_key(&name) && view.services.services().contains_key(&name) {
            let what = live::describe(view, &name);
            return self.untested.push(Finding::new(what, gate::show_command(&name)));
        }
        let (readiness, mut nodes) = (view.services.readiness(&name), Vec::new());
        for id in view.services.standbys(&name) {
            let node = view.services.policies().name(id);
            let planned = match readiness.iter().find(|it| it.0 == id && !self.force) {
                Some((_, Readiness::NotReady(why))) => {
                    let remedy = "repair it there, or try it with --force";
                    Err(Finding::new(format!("it is not ready: {why}"), remedy).into())
                }
                Some((_, Readiness::Ready | Readiness::Unknown)) | None => {
                    self.plan_move(cluster, facts, &name, &node)
                }
            };
            match planned {
                Ok(plan) => {
                    self.effects.extend(plan.effects.iter().map(ToString::to_string));
                    self.affected.extend(plan.effects.iter().map(|it| it.service.clone()));
                    self.affected.insert(name.clone());
                    nodes.push(node);
                }
                Err(problems) => self.untested.extend(problems.into_iter().map(|it| Finding {
                    what: format!("{name} is not tested on {node}: {}", it.what),
                    ..it
                })),
            }
        }
        self.tours.extend((!nodes.is_empty()).then_some((name, nodes)));
    }

    fn plan_move(
        &self,
        cluster: &dyn Inspect,
        facts: &Facts,
        name: &str,
        node: &str,
    ) -> Checked<Plan> {
        verbs::plan(cluster, facts, name, Verb::Move(Some(node)), self.force)
    }

    fn confirm(&self) -> Result<(), Finding> {
        let refusal = |what| Finding::new(what, "to interrupt the services, add --yes");
        let mut terminal = Terminal::open()
            .ok_or_else(|| refusal("a drill needs a confirmation, and there is no terminal"))?;
        let untested = self.untested.iter().map(|it| &it.what);
        let lines = self.effects.iter().chain(untested).map(|it| text::printable(it).into_owned());
        let question = format!(
            "{}\nEach move, and each move back, interrupts its service. Begin? [y/N]",
            Vec::from_iter(lines).join("\n")
        );
        let answer = terminal.ask(&question, false).unwrap_or_default().to_lowercase();
        let agrees = matches!(answer.as_str(), "y" | "yes");
        agrees.then_some(()).ok_or_else(|| refusal("the drill was not confirmed"))
    }

    /// Makes the moves. With `is_interrupted`, only those back are made.
    pub(super) fn run<'a>(self, mut steps: Steps<'a>, is_interrupted: &'a AtomicBool) -> Outcome {
        let untested = |it: &Finding| {
            let why = format!("{} ({})", it.what, it.remedy);
            FailedStep::because(it.nodes.first().map_or("", String::as_str), &why)
        };
        let failed = self.untested.iter().map(untested).collect();
        let mut record = Record { moves: Vec::new(), failed };
        if steps.dry_run {
            return self.outcome(steps, record, &[]);
        }
        let mut away = Vec::new();
        for (name, nodes) in &self.tours {
            steps.interrupt = Some(is_interrupted);
            for node in nodes.iter().take_while(|_| !is_interrupted.load(Ordering::Relaxed)) {
                self.visit(&mut steps, &mut record, name, node);
            }
            steps.interrupt = None;
            away = self.put_back(&mut steps, &mut record, name);
            if !away.is_empty() {
                break;
            }
        }
        if is_interrupted.load(Ordering::Relaxed) {
            record.failed.push(FailedStep::because("", "the drill was interrupted"));
        }
        self.outcome(steps, record, &away)
    }

    /// Moves a service, and records the result.
    fn visit(&self, steps: &mut Steps<'_>, record: &mut Record, name: &str, node: &str) {
        match self.move_to(steps, name, node) {
            Ok(outage) => {
                let seconds = outage.as_secs_f64();
                steps
                    .print(format_args!("{name} runs on {node} after an outage of {seconds:.1} s"));
                record.moves.push((name.to_owned(), node.to_owned(), outage));
            }
            Err(failed) => {
                let why = format!("the move of {name} to {node} has failed: {}", failed.why);
                record.failed.push(FailedStep::because(node, &why));
            }
        }
    }

    /// Returns the time until the service and those that follow it run and pass their checks.
    fn move_to(&self, steps: &mut Steps<'_>, name: &str, node: &str) -> StepResult<Duration> {
        steps.step(Step::Wait(Condition::Settled(vec![name.to_owned()])))?;
        let facts = steps.facts()?;
        if live::services(&facts).is_ok_and(|it| it.services.is_primary(name)) {
            steps.step(Step::Wait(Condition::SecondariesReady))?;
        }
        let plan = self.plan_move(steps.cluster, &steps.facts()?, name, node);
        let plan = plan.map_err(|problems| FailedStep::refused(node, "", &problems))?;
        let began = Instant::now();
        steps.all(plan.steps)?;
        Ok(began.elapsed())
    }

    /// Moves the service `first` to its node, and then all others that have left theirs. Returns
    /// those that are not back.
    fn put_back(&self, steps: &mut Steps<'_>, record: &mut Record, first: &str) -> Vec<String> {
        let away = |steps: &Steps<'_>| {
            let view = steps.facts().ok().and_then(|it| it.services.ok());
            let now = view.as_ref().map(owners).unwrap_or_default();
            let homes = self.homes.iter().filter(|(name, _)| self.affected.contains(*name));
            let away = homes.filter(|(name, node)| now.get(*name) != Some(node));
            // A service that somebody has disabled in the meantime stays so.
            let is_wanted = |name: &&String| view.as_ref().is_none_or(|it| is_wanted(it, name));
            Vec::from_iter(away.map(|(name, _)| name).filter(is_wanted).cloned())
        };
        let mut tried = Vec::new();
        loop {
            let left = away(steps);
            let untried = left.iter().filter(|it| !tried.contains(*it));
            let Some(name) = untried.min_by_key(|it| *it != first).cloned() else { return left };
            self.visit(steps, record, &name, &self.homes[&name]);
            tried.push(name);
        }
    }

    fn outcome(&self, mut steps: Steps<'_>, record: Record, away: &[String]) -> Outcome {
        let dry_run = steps.dry_run;
        if dry_run {
            self.effects.iter().for_each(|effect| steps.print(effect));
            for (name, _) in &self.tours {
                steps.print(format_args!("{name} returns to {}", self.homes[name]));
            }
        }
        let longest = record.moves.iter().map(|it| it.2).max().unwrap_or_default().as_secs_f64();
        let result = if dry_run {
            format!("dry run: {UNCHANGED}")
        } else if !away.is_empty() {
            let places = away.iter().map(|name| format!("{name} on {}", self.homes[name]));
            format!("not back: {}; {}", list(&Vec::from_iter(places)), gate::SHOW_SERVICES)
        } else if record.failed.is_empty() {
            let count = record.moves.len();
            format!("all {count} moves have worked; the longest outage was {longest:.1} s")
        } else {
            "the drill has failed; all services run where they did".to_owned()
        };
        let mut outcome = steps.finish(Ok(result), "");
        outcome.changed |= dry_run;
        outcome.effects.clone_from(&self.effects);
        outcome.steps.extend(record.moves.iter().map(|(name, node, outage)| {
            json!({ "moved": name, "to": node, "outage_seconds": outage.as_secs_f64() })
        }));
        outcome.failed.extend(record.failed);
        let lost = |name: &String| FailedStep::because("", &format!("{name} is not back"));
        outcome.failed.extend(away.iter().map(lost));
        outcome.status = if outcome.failed.is_empty() { 0 } else { EXIT_PROBLEM };
        outcome
    }
}

/// The results of the moves.
struct Record {
    /// Service, node and outage of those that have worked.
    moves: Vec<(String, String, Duration)>,
    failed: Vec<FailedStep>,
}

fn is_wanted(view: &ServiceView, name: &str) -> bool {
    view.services.services().get(name).is_some_and(|it| matches!(it.goal, Goal::Run | Goal::Pause))
}

/// The services that should run, and that move by themselves: they follow no other service.
fn movable(view: &ServiceView) -> Vec<String> {
    let policies = view.services.policies();
    let follows = |leader: &String| !policies.clones.contains_key(leader);
    let all = policies.services.iter().filter(|(name, policy)| {
        is_wanted(view, name)
            && policies.clone_of(name).is_none()
            && !policy.with.as_ref().is_some_and(follows)
    });
    all.map(|(name, _)| name.clone()).collect()
}

/// The node of each running service, without the instances of clones.
fn owners(view: &ServiceView) -> BTreeMap<String, String> {
    let policies = view.services.policies();
    let all = view.services.services().iter();
    all.filter(|(name, it)| policies.clone_of(name).is_none() && live::is_running(view, name, it))
        .filter_map(|(name, it)| Some((name.clone(), policies.name(it.owner?))))
        .collect()
}
