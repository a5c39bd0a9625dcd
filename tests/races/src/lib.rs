//! Benchmarks: throughput, latency, failover times and CPU cost of `clusterd`, alone and compared
//! with Corosync.
//!
//! Each record contains the load average at the start of its run. Compared daemons take turns
//! within one benchmark, and missing programs are reported.
//!
//! - [`mesh`] runs rings in memory without I/O, and [`mod@seal`] measures the encryption alone.
//! - [`swarm`] simulates large rings, to show how their cost grows.
//! - [`steady`] counts instructions, to detect performance regressions.
//! - [`mod@live`] measures `clusterd` on the hosts of the lab.
//! - [`race`] compares daemons: [`engine`] starts them, [`load`] describes the traffic, and
//!   [`watch`] prints membership changes.
//! - [`gather`] collects the results of the load generators, and [`meter`] reads CPU time and
//!   memory from the kernel.

pub mod engine;
pub mod gather;
pub mod live;
pub mod load;
pub mod mesh;
pub mod meter;
pub mod race;
pub mod report;
pub mod seal;
mod stacks;
pub mod steady;
pub mod swarm;
pub mod watch;

use std::time::Duration;

use self::gather::Outcome;
use lab::record::{Journal, Measurement, median};
use lab::site;
use testbed::lan::ETHERNET_MTU;

/// Length and number of measurements.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Effort {
    /// Length of one run.
    pub length: Duration,
    /// Number of runs. The result is their median.
    pub rounds: usize,
}

/// Number of daemons in benchmarks without Corosync.
const HOSTS: usize = 3;

/// The same number for divisions.
const MEMBERS: u64 = 3;

/// Message sizes for rings without I/O, in bytes.
const RING_SIZES: [usize; 3] = [64, 1024, 64 << 10];

/// Message sizes for daemons, in bytes.
const LIVE_SIZES: [usize; 2] = [1024, 64 << 10];

/// Throughput of two, three and eight rings in this process.
///
/// # Errors
/// The results file cannot be written.
pub fn rings(effort: Effort, journal: &mut Journal) -> Result<(), String> {
    for nodes in [2, 3, 8] {
        for size in RING_SIZES {
            for sealed in [false, true] {
                let mut speeds = Vec::new();
                let mut load = None;
                for _ in 0..effort.rounds {
                    load.get_or_insert(meter::load());
                    speeds.push(mesh::run(nodes, size, sealed, effort.length / 5));
                }
                speeds.sort_unstable_by_key(|speed| speed.messages);
                let speed = speeds[speeds.len() / 2];
                let mut record = Measurement::new("rings");
                record
                    .count("nodes", nodes)
                    .count("size", size)
                    .text("path", if sealed { "sealed" } else { "plain" })
                    .count("messages_per_second", speed.messages)
                    .hundredths("megabytes_per_second", speed.bytes / 10_000)
                    .count("runs", effort.rounds)
                    .hundredths("load", load.unwrap_or(0));
                journal.note(&record)?;
            }
        }
    }
    Ok(())
}

/// Time to encrypt and decrypt a packet.
///
/// # Errors
/// The results file cannot be written.
pub fn seal(effort: Effort, journal: &mut Journal) -> Result<(), String> {
    for size in [64, 537, 1350, 8850] {
        let load = meter::load();
        let costs: Vec<_> =
            (0..effort.rounds).map(|_| seal::run(size, effort.length / 10)).collect();
        let mut record = Measurement::new("seal");
        record
            .count("size", size)
            .count("seal_ns", median(costs.iter().map(|cost| cost.seal)))
            .count("open_ns", median(costs.iter().map(|cost| cost.open)))
            .count("runs", effort.rounds)
            .hundredths("load", load);
        journal.note(&record)?;
    }
    Ok(())
}

/// Time for passing the token between two of three daemons under a light load.
///
/// # Errors
/// The hosts or daemons cannot be started, or a run does not finish.
pub fn hop(effort: Effort, journal: &mut Journal) -> Result<(), String> {
    let site = site::TestHosts::new(HOSTS, ETHERNET_MTU)?;
    let mut hops = Vec::new();
    for _ in 0..effort.rounds {
        let load = meter::load();
        let rotations = live::rotations(&site, effort.length)?;
        let rotation = median(rotations.iter().copied());
        let mut record = Measurement::new("hop");
        record
            .count("nodes", HOSTS)
            .count("samples", rotations.len())
            .count("rotation_ns", rotation)
            .count("hop_ns", rotation / MEMBERS)
            .hundredths("load", load);
        journal.note(&record)?;
        hops.push(rotation / MEMBERS);
    }
    let mut record = Measurement::new("hop-median");
    record.count("nodes", HOSTS).count("hop_ns", median(hops)).count("runs", effort.rounds);
    journal.note(&record)
}

/// Throughput of three daemons that all send.
///
/// # Errors
/// The hosts or daemons cannot be started, or a run does not finish.
pub fn live(effort: Effort, journal: &mut Journal) -> Result<(), String> {
    let site = site::TestHosts::new(HOSTS, ETHERNET_MTU)?;
    LIVE_SIZES.into_iter().try_for_each(|size| repeat(&site, size, effort, journal))
}

/// Records several runs and their medians.
fn repeat(
    site: &site::TestHosts,
    size: usize,
    effort: Effort,
    journal: &mut Journal,
) -> Result<(), String> {
    let mut outcomes: Vec<Outcome> = Vec::new();
    for _ in 0..effort.rounds {
        let load = meter::load();
        let mut record = Measurement::new("live");
        record.text("engine", "clusterd").count("size", size);
        match live::run(site, size, effort.length) {
            Ok(outcome) => {
                outcome.describe(&mut record);
                outcomes.push(outcome);
            }
            // The remaining runs are still useful. This one counts as failed.
            Err(why) => {
                record.count("failure", journal.fail(&format!("{size} bytes"), &why));
            }
        }
        record.hundredths("load", load);
        journal.note(&record)?;
    }
    let mut record = Measurement::new("live-median");
    record.text("engine", "clusterd").count("size", size);
    let of = || outcomes.iter().map(|outcome| outcome.megabytes);
    if !outcomes.is_empty() {
        Outcome::median(&outcomes).describe(&mut record);
        let (least, most) = (of().min().unwrap_or(0), of().max().unwrap_or(0));
        record.hundredths("least", least).hundredths("most", most);
    }
    record.count("runs", outcomes.len()).count("failed", effort.rounds - outcomes.len());
    journal.note(&record)
}
