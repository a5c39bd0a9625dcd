//! Campaign of the differential test: compares `clusterd` with Corosync on many seeds. Needs root.
//!
//! ```text
//! differential files|histories FIRST_SEED COUNT [THREADS [ROOT]]
//! ```
//!
//! `ROOT` is the tree of another system with Corosync, as `debootstrap` creates it. `clusterd` and
//! `install-libs` are taken from `CLUSTER_BIN`, or from the directory of this program. The exit
//! status is 1 if a seed shows a difference that is not intended, and 2 if no seed was compared.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::{Mutex, PoisonError};

use lab::differential::files::Bench;
use lab::differential::plan::Plan;
use lab::differential::{Comparison, Engines, generator, history};

const USAGE: &str = "usage: differential files|histories FIRST_SEED COUNT [THREADS [ROOT]]";

/// Number of steps of a history.
const STEPS: usize = 8;

/// Label of the results that fail the campaign.
const DIFFERENT: &str = "different";

/// Label of the seeds that compare nothing.
const NOT_RUN: &str = "not run by Corosync";

fn main() -> ExitCode {
    match campaign() {
        Ok(counts) => {
            counts.iter().for_each(|(label, count)| println!("{count:6} {label}"));
            ExitCode::from(u8::from(counts.contains_key(DIFFERENT)))
        }
        Err(why) => {
            eprintln!("{why}");
            ExitCode::from(2)
        }
    }
}

/// Returns the number of seeds with each result.
fn campaign() -> Result<BTreeMap<String, u64>, String> {
    let words: Vec<String> = std::env::args().skip(1).collect();
    let number = |at: usize| words.get(at).and_then(|word| word.parse::<u64>().ok()).ok_or(USAGE);
    let (first, count) = (number(1)?, number(2)?);
    let threads = words.get(3).map_or(Ok(2), |word| word.parse()).map_err(|_| USAGE)?;
    let own = std::env::current_exe().map_err(|why| why.to_string())?.with_file_name("");
    let programs = std::env::var_os("CLUSTER_BIN").map_or(own, PathBuf::from);
    let engines = Engines::new(&programs, words.get(4).map(PathBuf::from))?;
    let counts = Mutex::new(BTreeMap::new());
    let report = |seed: u64, verdict: Comparison| {
        let (label, details) = match verdict {
            Comparison::Same => ("same".to_owned(), String::new()),
            Comparison::NotRun(why) => (NOT_RUN.to_owned(), why),
            Comparison::Intended(names) => (format!("intended: {names:?}"), String::new()),
            Comparison::NotRepeated(what) => ("different only once".to_owned(), what),
            Comparison::Different(what) => (DIFFERENT.to_owned(), what),
        };
        println!("{}", format!("seed {seed}: {label}\n{details}").trim_end());
        *counts.lock().unwrap_or_else(PoisonError::into_inner).entry(label).or_default() += 1;
    };
    let seeds = first..first.saturating_add(count);
    match words[0].as_str() {
        "files" => kit::in_parallel(seeds, threads, |next| {
            let mut bench = Bench::new(&engines);
            while let Some(seed) = next() {
                let verdict = bench.as_mut().map(|bench| bench.compare(&generator::file(seed)));
                report(seed, verdict.unwrap_or_else(|why| Comparison::Different(why.clone())));
            }
        }),
        "histories" => kit::for_each_in_parallel(seeds, threads, |seed| {
            report(seed, history::compare(&engines, &Plan::draw(seed, STEPS)));
        }),
        _ => return Err(USAGE.to_owned()),
    }
    let counts = counts.into_inner().unwrap_or_else(PoisonError::into_inner);
    if counts.keys().all(|label| label == NOT_RUN) {
        return Err("nothing was compared: Corosync ran with none of these seeds".to_owned());
    }
    Ok(counts)
}
