//! Compares `clusterd` and Corosync on the same hosts.
//!
//! The daemons take turns: each round has one run of every daemon, because the other load of the
//! machine changes over time.

use std::time::Duration;

use super::engine::{Engine, RaceCluster, Start, Tools};
use super::gather::Outcome;
use super::load::{Load, SendMode};
use super::meter;
use lab::record::{Journal, Measurement};
use lab::site::TestHosts;

pub mod failure;
pub mod faults;
pub mod idle;
pub mod large;
pub mod limit;
pub mod links;
pub mod loss;
pub mod ordinary;
pub mod table;
mod watchers;

/// Parameters of a comparison.
#[derive(Clone, Debug)]
pub struct Plan {
    /// Compared daemons.
    pub engines: Vec<Engine>,
    /// Cluster sizes. Each one is a separate comparison.
    pub nodes: Vec<usize>,
    /// Message sizes in bytes.
    pub sizes: Vec<usize>,
    /// Number of rounds.
    pub rounds: usize,
    /// Length of one run.
    pub length: Duration,
    /// MTU of the bridge in bytes.
    pub mtu: u32,
}

/// Throughput and latency: throughput for each size with one sender and with all, and latency at
/// 100 messages per second and at half of the maximum rate of one sender.
///
/// # Errors
/// The hosts cannot be created, a program is missing, or the results file cannot be written.
pub fn speed(plan: &Plan, journal: &mut Journal) -> Result<(), String> {
    for &nodes in &plan.nodes {
        let site = TestHosts::new(nodes, plan.mtu)?;
        let tools = Tools::find(&site, &plan.engines)?;
        for _ in 0..plan.rounds {
            for &engine in &plan.engines {
                let start = Start { engine, nodes, token: None };
                let ran =
                    stand(&site, &tools, start).and_then(|team| speeds_of(plan, &team, journal));
                journal.failures.extend(ran.err());
            }
        }
    }
    Ok(())
}

/// Starts the daemons. The clients wait until all nodes are members.
fn stand<'a>(
    site: &'a TestHosts,
    tools: &'a Tools,
    start: Start,
) -> Result<RaceCluster<'a>, String> {
    let mut team = RaceCluster::new(site, tools, start)?;
    team.go()?;
    Ok(team)
}

fn speeds_of(plan: &Plan, team: &RaceCluster<'_>, journal: &mut Journal) -> Result<(), String> {
    let (length, manner) = (plan.length, SendMode::default());
    let mut run = |what, size, rate, senders| {
        note(what, team, Load { size, rate, senders, length, manner }, plan.mtu, journal)
    };
    let latency_size = plan.sizes.iter().copied().find(|&size| size >= 1024);
    let mut half = None;
    run("latency", 1024, 100, 1)?;
    for &size in &plan.sizes {
        let outcome = run("throughput", size, 0, 1)?.filter(|_| Some(size) == latency_size);
        half = outcome.map(|outcome| (outcome.messages / 2).max(1)).or(half);
    }
    if let Some(rate) = half {
        run("latency", 1024, rate, 1)?;
    }
    // This comes last, because a large cluster delivers the queued messages for a minute.
    plan.sizes.iter().try_for_each(|&size| run("throughput", size, 0, team.len()).map(drop))
}

/// Runs a load and records the result; `None` if it failed, which is recorded too.
fn note(
    what: &'static str,
    team: &RaceCluster<'_>,
    load: Load,
    mtu: u32,
    journal: &mut Journal,
) -> Result<Option<Outcome>, String> {
    let run = Run { start: team.start(), load, mtu, load_average: meter::load() };
    let outcome = load.run(team, |_| {});
    record_outcome(what, outcome, run, journal)
}

/// Conditions of one run.
#[derive(Clone, Copy, Debug)]
struct Run {
    start: Start,
    load: Load,
    /// MTU of the bridge in bytes.
    mtu: u32,
    /// Load average of the machine before the run, in hundredths.
    load_average: u64,
}

/// Records the result of a load.
fn record_outcome(
    what: &'static str,
    outcome: Result<Outcome, String>,
    run: Run,
    journal: &mut Journal,
) -> Result<Option<Outcome>, String> {
    let Run { start, load, mtu, load_average } = run;
    let mut record = Measurement::new(what);
    record
        .text("engine", start.engine.name())
        .count("nodes", start.nodes)
        .count("mtu", mtu)
        .count("size", load.size)
        .count("senders", load.senders)
        .count("rate", load.rate)
        .count("in_flight", load.manner.in_flight);
    let outcome = match outcome {
        Ok(outcome) => {
            outcome.describe(&mut record);
            // CPU nanoseconds of all hosts per message.
            let cost = outcome.cpus * 10_000_000 / outcome.messages.max(1);
            record.count("cpu_ns_per_message", cost);
            Some(outcome)
        }
        Err(why) => {
            let run = format!("{}, {} nodes, {load:?}", start.engine.name(), start.nodes);
            record.count("failure", journal.fail(&run, &why));
            None
        }
    };
    record.hundredths("load", load_average);
    journal.note(&record)?;
    Ok(outcome)
}
