//! Runs the simulation for many seeds in parallel and collects the first violations.
//!
//! Seeds share no state, so the result of a seed does not depend on the other threads.

use core::cell::Cell;
use core::time::Duration;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Mutex;

use crate::plan::{Kind, Plan};
use crate::statistics::Statistics;
use crate::trace::Detail;
use crate::violation::{Violation, replay};
use crate::world::World;

thread_local! {
    static SEED: Cell<Option<(Option<Kind>, u64)>> = const { Cell::new(None) };
}

/// Installs a panic hook that prints the current seed. The hook runs before the process ends, which
/// matters in builds that abort on panic.
pub fn install_panic_hook() {
    let usual = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        if let Some((kind, seed)) = SEED.get() {
            eprintln!("seed {seed} panics, reproduce with: {}", replay(kind, seed));
        }
        usual(panic);
    }));
}

/// Number of trace lines in a report.
pub const REPORTED_TRACE_LINES: usize = 60;

/// Runs one plan. `echo` prints its trace while it runs.
pub fn run(plan: Plan, detail: Detail, echo: bool) -> (Statistics, Result<(), Box<Violation>>) {
    let (kind, seed) = (plan.kind, plan.seed);
    SEED.set(Some((kind, seed)));
    let mut world = World::with_faults(plan, detail);
    world.trace.keep = REPORTED_TRACE_LINES;
    world.trace.echo = echo;
    let result = catch_unwind(AssertUnwindSafe(|| world.run()));
    SEED.set(None);
    let result = result.unwrap_or_else(|panic| {
        Err(Box::new(Violation {
            property: "nobody panics",
            seed,
            kind,
            at: world.now(),
            nodes: Vec::new(),
            messages: Vec::new(),
            detail: kit::panic_message(&*panic).into(),
            tail: Vec::new(),
        }))
    });
    let result = result.map_err(|mut violation| {
        violation.tail = world.trace.tail(REPORTED_TRACE_LINES);
        violation
    });
    (world.figures, result)
}

/// Runs one seed. A failed seed runs a second time with a complete trace.
pub fn run_seed(kind: Kind, seed: u64) -> (Statistics, Result<(), Box<Violation>>) {
    let (figures, result) = run(kind.draw(seed), Detail::Nothing, false);
    if result.is_ok() {
        return (figures, result);
    }
    (figures, run(kind.draw(seed), Detail::Everything, false).1)
}

/// Parameters of a campaign.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Campaign {
    /// Kind of the simulated worlds.
    pub kind: Kind,
    pub from: u64,
    pub seeds: u64,
    pub threads: usize,
    /// The campaign stops after this many violations.
    pub most_violations: usize,
}

/// Result of a campaign.
#[derive(Clone, Debug, Default)]
pub struct Outcome {
    /// Counters, summed over all seeds.
    pub figures: Statistics,
    /// Violations in ascending order of their seeds.
    pub violations: Vec<Violation>,
}

#[must_use]
pub fn run_all(campaign: Campaign, progress: impl Fn(u64, Duration) + Sync) -> Outcome {
    let seeds = campaign.from..campaign.from.saturating_add(campaign.seeds);
    let sum = Mutex::new(Statistics::default());
    let failed = kit::failed_seeds(seeds, campaign.threads, campaign.most_violations, |seed| {
        let (figures, result) = run_seed(campaign.kind, seed);
        let mut sum = sum.lock().expect("no thread panicked");
        sum.add(&figures);
        progress(sum.seeds, Duration::from_nanos(sum.nanos));
        result.err().map(|violation| *violation)
    });
    let figures = sum.into_inner().expect("no thread panicked");
    Outcome { figures, violations: failed.into_values().collect() }
}
