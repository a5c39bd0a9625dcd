//! Throughput of programs with normal priority that use the C libraries.
//!
//! Each daemon is measured with two send modes, and the better result counts: sending until a
//! message is refused, and a limited number of undelivered messages. If one mode fails, the failure
//! is recorded instead.

use super::{Plan, Run, record_outcome, stand};
use crate::engine::{RaceCluster, Start, Tools};
use crate::gather::Outcome;
use crate::load::{Load, SendMode};
use crate::meter;
use lab::record::Journal;
use lab::site::TestHosts;

/// Approximate limit of undelivered bytes in the second mode.
const MAX_IN_FLIGHT: usize = 1 << 20;

/// Measures each message size with one sender and with all.
///
/// # Errors
/// The hosts cannot be created, a program is missing, or the results file cannot be written.
pub fn speeds(plan: &Plan, journal: &mut Journal) -> Result<(), String> {
    for &nodes in &plan.nodes {
        let site = TestHosts::new(nodes, plan.mtu)?;
        let tools = Tools::find(&site, &plan.engines)?;
        for _ in 0..plan.rounds {
            for &engine in &plan.engines {
                let start = Start { engine, nodes, token: None };
                let ran =
                    stand(&site, &tools, start).and_then(|team| every_size(plan, &team, journal));
                journal.failures.extend(ran.err());
            }
        }
    }
    Ok(())
}

fn every_size(plan: &Plan, team: &RaceCluster<'_>, journal: &mut Journal) -> Result<(), String> {
    let start = team.start();
    for &size in &plan.sizes {
        for senders in [1, start.nodes] {
            let bounded = (MAX_IN_FLIGHT / size.max(1)).clamp(8, 1024);
            let loads = [0, bounded].map(|in_flight| {
                let manner = SendMode { ordinary: true, in_flight, safe: false };
                Load { size, rate: 0, senders, length: plan.length, manner }
            });
            let load_average = meter::load();
            let ran = loads.map(|load| (load, load.run(team, |_| {})));
            let best = |(_, outcome): &&(Load, Result<Outcome, String>)| {
                outcome.as_ref().map_or(u64::MAX, |outcome| outcome.messages)
            };
            if let Some((load, outcome)) = ran.iter().max_by_key(best) {
                let run = Run { start, load: *load, mtu: plan.mtu, load_average };
                record_outcome("ordinary", outcome.clone(), run, journal)?;
            }
        }
    }
    Ok(())
}
