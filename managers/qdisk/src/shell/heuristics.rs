//! Runs the heuristics, and adds up their scores.
//!
//! They run in a thread of their own, so that they do not inherit the real-time priority of
//! `qdiskd`. A program that takes longer than its `interval` × `tko` is killed and has failed.

use std::time::Duration;

use agents::Call;
use confdb::cluster::quorum_disk::Heuristic;
use text::secrets::redact;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::time::MissedTickBehavior;

/// Result of a heuristic's program.
#[derive(Clone, Copy, Debug)]
pub(super) struct Outcome {
    /// Number of the heuristic, from 0.
    heuristic: usize,
    is_good: bool,
}

/// Scores of the heuristics.
#[derive(Clone, Debug)]
pub(super) struct Score {
    heuristics: Vec<(Heuristic, Option<Health>)>,
    required: u32,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Health {
    Up,
    /// Number of failures since it was up. The score is kept until there are `tko`.
    Failing(u32),
    Down,
}

impl Score {
    pub(super) fn new(heuristics: &[Heuristic], required: u32) -> Self {
        let heuristics = heuristics.iter().map(|it| (it.clone(), None)).collect();
        Self { heuristics, required }
    }

    /// Processes a result. Returns a line for the log if the state changed.
    pub(super) fn on_outcome(&mut self, outcome: Outcome) -> Option<String> {
        let Outcome { heuristic: index, is_good } = outcome;
        let (heuristic, health) = self.heuristics.get_mut(index)?;
        let before = *health;
        let after = match before {
            _ if is_good => Health::Up,
            None | Some(Health::Down) => Health::Down,
            Some(Health::Up) if heuristic.tko > 1 => Health::Failing(1),
            Some(Health::Failing(count)) if count + 1 < heuristic.tko => Health::Failing(count + 1),
            Some(Health::Up | Health::Failing(_)) => Health::Down,
        };
        *health = Some(after);
        let has_score = |health| matches!(health, Health::Up | Health::Failing(_));
        let has_changed = before.is_none_or(|before| has_score(before) != has_score(after));
        let state = if has_score(after) { "UP" } else { "DOWN" };
        // Other users can read the log.
        let shown = redact("program", &heuristic.program);
        let name = if shown == heuristic.program { shown } else { format!("number {}", index + 1) };
        has_changed.then(|| format!("Heuristic: '{name}' {state}"))
    }

    /// Whether each heuristic has run.
    pub(super) fn is_complete(&self) -> bool {
        self.heuristics.iter().all(|(_, health)| health.is_some())
    }

    /// The score now, the highest one, and the one that a master needs.
    pub(super) fn numbers(&self) -> (u32, u32, u32) {
        if self.heuristics.is_empty() {
            return (1, 1, self.required);
        }
        let sum = |is_counted: &dyn Fn(Option<Health>) -> bool| {
            let counted = self.heuristics.iter().filter(|(_, health)| is_counted(*health));
            counted.fold(0_u32, |sum, (heuristic, _)| sum.saturating_add(heuristic.score))
        };
        let has_score =
            |health: Option<Health>| matches!(health, Some(Health::Up | Health::Failing(_)));
        (sum(&has_score), sum(&|_| true), self.required)
    }

    pub(super) fn is_enough(&self) -> bool {
        let (score, _, required) = self.numbers();
        score >= required
    }
}

/// Runs all heuristics until the receiver is dropped.
pub(super) fn start(heuristics: Vec<Heuristic>) -> UnboundedReceiver<Outcome> {
    let (to, outcomes) = unbounded_channel();
    std::thread::spawn(move || {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        let Ok(runtime) = runtime else { return tracing::error!("the heuristics cannot start") };
        runtime.block_on(async {
            let tasks: Vec<_> = heuristics
                .into_iter()
                .enumerate()
                .map(|(number, it)| tokio::spawn(repeat(number, it, to.clone())))
                .collect();
            for task in tasks {
                let _ = task.await;
            }
        });
    });
    outcomes
}

async fn repeat(number: usize, heuristic: Heuristic, to: UnboundedSender<Outcome>) {
    let Heuristic { program, interval, tko, .. } = heuristic;
    let arguments = vec!["-c".into(), program.into()];
    let limit = (interval * tko).max(Duration::from_secs(1));
    let call = Call { arguments, limit, keep: 4096, ..Call::new("sh") };
    let mut ticks = tokio::time::interval(interval);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        ticks.tick().await;
        let outcome = agents::run(&call).await;
        if to.send(Outcome { heuristic: number, is_good: outcome.is_success() }).is_err() {
            return;
        }
    }
}

#[cfg(test)]
mod tests;
