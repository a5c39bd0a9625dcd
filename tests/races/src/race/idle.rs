//! CPU time, memory and network packets of an idle cluster.
//!
//! The measurement begins after the formation, and after the programs that observe it have ended.

use std::time::{Duration, Instant};

use super::watchers::Watchers;
use super::{Plan, stand};
use crate::engine::{Start, Tools};
use crate::meter::{self, Activity, pause};
use lab::record::{Journal, Measurement};
use lab::site::TestHosts;

/// Maximum time for the formation.
const TIMEOUT: Duration = Duration::from_secs(180);

/// Pause between the formation and the measurement.
const SETTLE_TIME: Duration = Duration::from_secs(2);

/// Measures CPU time, memory and packets of an idle daemon.
///
/// # Errors
/// The hosts cannot be created, a program is missing, or the results file cannot be written.
pub fn idle(plan: &Plan, journal: &mut Journal) -> Result<(), String> {
    for &nodes in &plan.nodes {
        let site = TestHosts::new(nodes, plan.mtu)?;
        let tools = Tools::find(&site, &plan.engines)?;
        for _ in 0..plan.rounds {
            for &engine in &plan.engines {
                let start = Start { engine, nodes, token: None };
                let ran = rest(&site, &tools, start, plan.length, journal);
                journal.failures.extend(ran.err());
            }
        }
    }
    Ok(())
}

fn rest(
    site: &TestHosts,
    tools: &Tools,
    start: Start,
    length: Duration,
    journal: &mut Journal,
) -> Result<(), String> {
    let team = stand(site, tools, start)?;
    let mut watchers = Watchers::start(&team)?;
    let formed = watchers.wait(start.nodes, None, 0, TIMEOUT);
    drop(watchers);
    let name = start.engine.name();
    formed.map_err(|why| team.explain(&format!("{name}, {} nodes: {why}", start.nodes)))?;
    pause(SETTLE_TIME);
    let pids: Vec<u32> = (0..team.len()).filter_map(|host| team.pid(host)).collect();
    let look = || {
        pids.iter().map(|&pid| meter::activity(pid)).fold(Activity::default(), |sum, one| {
            Activity { nanos: sum.nanos + one.nanos, packets: sum.packets + one.packets }
        })
    };
    let (before, began) = (look(), Instant::now());
    pause(length);
    let (after, took) = (look(), began.elapsed());
    let hosts = u64::try_from(pids.len()).unwrap_or(1).max(1);
    let each = u64::try_from(took.as_nanos()).unwrap_or(u64::MAX).max(1) * hosts;
    let busy = after.nanos.saturating_sub(before.nanos);
    let packets = after.packets.saturating_sub(before.packets);
    let resident = pids.iter().map(|&pid| meter::usage(&[pid]).resident).max().unwrap_or(0);
    let mut record = Measurement::new("idle");
    record
        .text("engine", name)
        .count("nodes", start.nodes)
        .count("cpu_millionths", busy * 1_000_000 / each)
        .hundredths("resident_mib", (resident * 100) >> 20)
        .count("packets_per_second", packets * 1_000_000_000 / each)
        .hundredths("load", meter::load());
    journal.note(&record)?;
    team.stop()
}
