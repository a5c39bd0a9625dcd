//! Runs the simulator for many seeds, or for one seed with a complete trace. The exit status is an
//! error if a property was violated.

use core::time::Duration;
use std::process::ExitCode;
use std::time::Instant;

use clap::Parser;
use simulator::campaign::{Campaign, Outcome, install_panic_hook, run, run_all};
use simulator::plan::Kind;
use simulator::statistics::hundredths;
use simulator::trace::Detail;
use simulator::violation::replay;

/// Run random simulated clusters and check every event
#[derive(Debug, Parser)]
struct Options {
    /// Kind of the simulated worlds
    #[arg(long, default_value = "usual", value_parser = Kind::ALL.map(|(name, _)| name))]
    world: String,
    /// Number of seeds; the variable SEEDS=FIRST..END replaces this and --from
    #[arg(long, default_value_t = 1_000)]
    seeds: u64,
    /// First seed
    #[arg(long, default_value_t = 0)]
    from: u64,
    /// Number of threads
    #[arg(long, default_value_t = 2)]
    threads: usize,
    /// Stop after this many violations
    #[arg(long, default_value_t = 3)]
    violations: usize,
    /// Run only this seed
    #[arg(long)]
    seed: Option<u64>,
    /// With --seed: print every packet and timer
    #[arg(long)]
    trace: bool,
    /// Write the statistics to this file as JSON
    #[arg(long)]
    json: Option<std::path::PathBuf>,
}

fn main() -> ExitCode {
    let mut options = Options::parse();
    if let Some(seeds) = kit::chosen_seeds() {
        (options.from, options.seeds) = (seeds.start, seeds.end - seeds.start);
    }
    install_panic_hook();
    let named = Kind::ALL.into_iter().find(|(name, _)| *name == options.world);
    let (_, kind) = named.expect("the parser accepts no other names");
    match options.seed {
        Some(seed) => one(kind, seed, options.trace),
        None => many(kind, &options),
    }
}

fn one(kind: Kind, seed: u64, everything: bool) -> ExitCode {
    let plan = kind.draw(seed);
    if everything {
        println!("{plan:#?}");
    }
    let detail = if everything { Detail::Everything } else { Detail::Story };
    let (figures, result) = run(plan, detail, true);
    print!("{}", figures.table());
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(mut violation) => {
            violation.tail.clear();
            println!("{violation}");
            ExitCode::FAILURE
        }
    }
}

fn many(kind: Kind, options: &Options) -> ExitCode {
    let campaign = Campaign {
        kind,
        from: options.from,
        seeds: options.seeds,
        threads: options.threads,
        most_violations: options.violations,
    };
    let start = Instant::now();
    let outcome = run_all(campaign, |seeds, _| {
        if seeds % 1_000 == 0 {
            eprintln!("{seeds} seeds in {:?}", start.elapsed());
        }
    });
    report(options, &outcome, start.elapsed())
}

fn report(options: &Options, outcome: &Outcome, wall: Duration) -> ExitCode {
    for violation in &outcome.violations {
        println!("{violation}\n");
    }
    let nanos = u64::try_from(wall.as_nanos()).unwrap_or(u64::MAX);
    let seconds = hundredths(nanos, 1_000_000_000);
    print!("{}", outcome.figures.table());
    println!("{:<28}{seconds:>18}", "wall time, s");
    println!("{:<28}{:>18}", "violations", outcome.violations.len());
    let seeds: Vec<String> = outcome.violations.iter().map(|v| v.seed.to_string()).collect();
    let json = format!(
        "{{\"from\": {}, {}, \"wall_seconds\": {seconds}, \"violations\": [{}]}}\n",
        options.from,
        outcome.figures.json(),
        seeds.join(", ")
    );
    match &options.json {
        None => print!("{json}"),
        Some(path) => {
            if let Err(error) = std::fs::write(path, json) {
                eprintln!("{}: {error}", path.display());
                return ExitCode::FAILURE;
            }
        }
    }
    for violation in &outcome.violations {
        println!("{}", replay(violation.kind, violation.seed));
    }
    if outcome.violations.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}
