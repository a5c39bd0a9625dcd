//! The search for planted bugs, which shows that a simulation can fail.

use std::fmt::{Debug, Display};
use std::sync::Mutex;

use crate::parallel::{for_each_in_parallel, processors};

/// Columns of a violation in the line that reports a found bug.
const MAX_COLUMNS: usize = 120;

/// Searches the seeds for one that fails with `bug`, and prints it. `violation` runs a seed with
/// the bug or without one. Wrap a simulation that panics in [`failure_of`](crate::failure_of).
/// A failed search can leave the bug planted on this thread.
///
/// # Errors
/// No seed finds the bug, or the first one also fails without it, which proves nothing.
pub fn find_bug<B: Copy + Debug, V: Display>(
    bug: B,
    seeds: impl IntoIterator<Item = u64>,
    mut violation: impl FnMut(u64, Option<B>) -> Option<V>,
) -> Result<(), String> {
    let found = seeds.into_iter().find_map(|seed| Some((seed, violation(seed, Some(bug))?)));
    let (seed, why) = found.ok_or_else(|| format!("no seed finds {bug:?}"))?;
    if let Some(why) = violation(seed, None) {
        return Err(format!("seed {seed} also fails without {bug:?}: {why}"));
    }
    let why = why.to_string();
    println!("seed {seed} finds {bug:?}: {:.MAX_COLUMNS$}", why.lines().next().unwrap_or_default());
    Ok(())
}

/// Runs a search with [`find_bug`] for each of `bugs`, on all processors.
///
/// # Panics
/// If a search fails, or if there is no bug, as after a misspelt name in a filter.
#[track_caller]
pub fn check_bugs<B: Send>(
    bugs: impl IntoIterator<Item = B>,
    search: impl Fn(B) -> Result<(), String> + Sync,
) {
    let (bugs, missed) = (Vec::from_iter(bugs), Mutex::new(Vec::new()));
    assert!(!bugs.is_empty(), "no planted bug is selected");
    for_each_in_parallel(bugs.into_iter(), processors(), |bug| {
        if let Err(why) = search(bug) {
            missed.lock().expect("the lock is not poisoned").push(why);
        }
    });
    let missed = missed.into_inner().expect("the lock is not poisoned");
    assert!(missed.is_empty(), "{}", missed.join("\n"));
}

#[cfg(test)]
mod tests {
    use super::{check_bugs, find_bug};
    use crate::failure_of;

    /// Each bug shows in the seed of its number. Seed 7 always fails.
    fn report(bugs: &[u64], end: u64) -> Option<String> {
        let violation = |seed, bug| (bug == Some(seed) || seed == 7).then_some("two owners");
        failure_of(|| check_bugs(bugs, |&bug| find_bug(bug, 0..end, violation)))
    }

    #[test]
    fn a_bug_is_found_only_by_a_seed_that_passes_without_it() {
        assert_eq!(report(&[0, 4], 5), None);
        assert_eq!(report(&[0, 5], 5).unwrap(), "no seed finds 5");
        assert_eq!(report(&[8], 9).unwrap(), "seed 7 also fails without 8: two owners");
        assert_eq!(report(&[], 5).unwrap(), "no planted bug is selected");
    }
}
