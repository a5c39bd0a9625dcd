//! The seed runner: runs a simulation for many seeds, and reports how to repeat those that fail.
//! `SEEDS` applies to a test that takes its seeds from [`seeds`](crate::seeds()).

use std::any::Any;
use std::collections::BTreeMap;
use std::fmt::Display;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Mutex;

use crate::parallel::{for_each_in_parallel, processors};

/// A test starts no further seed after this many failures.
const MAX_FAILURES: usize = 3;

/// The result of one seed. A simulation that only asserts returns `()`.
pub trait SeedResult {
    /// The text of the failure, if there is one.
    fn failure(self) -> Option<String>;
}

impl SeedResult for () {
    fn failure(self) -> Option<String> {
        None
    }
}

impl<E: Display> SeedResult for Result<(), E> {
    fn failure(self) -> Option<String> {
        self.err().map(|why| why.to_string())
    }
}

/// Runs the seeds in order on this thread, so they use its planted bug and its namespaces.
///
/// # Panics
/// If a seed fails or panics, or if there is no seed.
#[track_caller]
pub fn check_seeds<V: SeedResult>(
    seeds: impl IntoIterator<Item = u64>,
    mut simulate: impl FnMut(u64) -> V,
) {
    let failed = expect_some(seeds.into_iter())
        .filter_map(|seed| Some((seed, failure_of(|| simulate(seed))?)));
    expect_none(&failed.take(MAX_FAILURES).collect());
}

/// Runs the seeds on all processors.
///
/// # Panics
/// If a seed fails or panics, or if there is no seed.
#[track_caller]
pub fn check_seeds_in_parallel<V: SeedResult>(
    seeds: impl Iterator<Item = u64> + Send,
    simulate: impl Fn(u64) -> V + Sync,
) {
    let failure = |seed| failure_of(|| simulate(seed));
    expect_none(&failed_seeds(seeds, processors(), MAX_FAILURES, failure));
}

/// Runs the seeds on several threads, and returns the failures by seed. After `max_failures`, or
/// after one if that is 0, only the running seeds finish.
///
/// # Panics
/// If there is no seed, or if `failure` panics.
#[track_caller]
pub fn failed_seeds<F: Send>(
    seeds: impl Iterator<Item = u64> + Send,
    threads: usize,
    max_failures: usize,
    failure: impl Fn(u64) -> Option<F> + Sync,
) -> BTreeMap<u64, F> {
    let failures = Mutex::new(BTreeMap::new());
    let locked = || failures.lock().expect("the lock is not poisoned");
    let seeds = expect_some(seeds).take_while(|_| locked().len() < max_failures.max(1));
    for_each_in_parallel(seeds, threads, |seed| {
        if let Some(failure) = failure(seed) {
            locked().insert(seed, failure);
        }
    });
    std::mem::take(&mut locked())
}

/// Runs one simulation. Returns the text of its failure or of its panic.
pub fn failure_of<V: SeedResult>(simulate: impl FnOnce() -> V) -> Option<String> {
    catch_unwind(AssertUnwindSafe(simulate))
        .map_or_else(|panic| Some(panic_message(&*panic).to_owned()), SeedResult::failure)
}

/// The message in the payload of a panic.
#[must_use]
pub fn panic_message(panic: &(dyn Any + Send)) -> &str {
    let formatted = panic.downcast_ref::<String>().map(String::as_str);
    formatted.or_else(|| panic.downcast_ref().copied()).unwrap_or("a panic without a message")
}

#[track_caller]
fn expect_some(mut seeds: impl Iterator<Item = u64>) -> impl Iterator<Item = u64> {
    let Some(first) = seeds.next() else { panic!("no seed is selected") };
    std::iter::once(first).chain(seeds)
}

#[track_caller]
fn expect_none(failures: &BTreeMap<u64, String>) {
    let Some(first) = failures.keys().next() else { return };
    let texts: String =
        failures.iter().map(|(seed, why)| format!("seed {seed}: {why}\n\n")).collect();
    panic!("{texts}failed seeds: {:?}; repeat this test with SEEDS={first}", failures.keys());
}

#[cfg(test)]
mod tests;
