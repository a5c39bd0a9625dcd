//! The table of messages in `docs/speed.md`: throughput and latency through `libcpg`.
//!
//! All daemons get the same load, so latencies are compared at equal rates. The order of the
//! daemons is reversed in every other round, because the speed of a virtual machine drifts.

use std::time::Duration;

use super::Plan;
use super::loss::lose;
use crate::engine::{Engine, RaceCluster, Start, Tools};
use crate::load::{Load, SendMode};
use crate::meter;
use lab::record::{Journal, Measurement};
use lab::site::TestHosts;

/// Dropped packets of 10,000 in [`Case::Loss`].
const LOSS: u32 = 100;

const KIB: usize = 1 << 10;

/// A group of rows.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, clap::ValueEnum)]
pub enum Case {
    /// Throughput at full speed
    Throughput,
    /// Latency of one sender on a quiet ring
    Quiet,
    /// The 99th percentile of the latency at fixed rates
    Rates,
    /// Latency of senders that take turns
    Turns,
    /// Latency and throughput of safe delivery
    Safe,
    /// Throughput of a program that waits for each of its own messages
    Waiting,
    /// Throughput of a program with at most 16 undelivered messages
    Window,
    /// Throughput with 1 % packet loss
    Loss,
    /// Throughput without multicast
    Unicast,
}

impl Case {
    /// Name in results.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Throughput => "throughput",
            Self::Quiet => "quiet",
            Self::Rates => "rates",
            Self::Turns => "turns",
            Self::Safe => "safe",
            Self::Waiting => "waiting",
            Self::Window => "window",
            Self::Loss => "loss",
            Self::Unicast => "unicast",
        }
    }

    const fn network(self) -> Network {
        match self {
            Self::Throughput
            | Self::Quiet
            | Self::Rates
            | Self::Turns
            | Self::Safe
            | Self::Waiting
            | Self::Window => Network::Intact,
            Self::Loss => Network::Lossy,
            Self::Unicast => Network::Unicast,
        }
    }
}

/// Rows with the same network and the same number of nodes share their daemons.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
enum Network {
    Intact,
    Lossy,
    Unicast,
}

/// One row of the table. [`Load`] explains the fields.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Row {
    pub(crate) case: Case,
    pub(crate) nodes: usize,
    pub(crate) senders: usize,
    pub(crate) size: usize,
    pub(crate) rate: u64,
}

/// All rows in the order of the table.
pub(crate) fn rows() -> Vec<Row> {
    let row = |case, nodes, senders, size, rate| Row { case, nodes, senders, size, rate };
    let mut rows = Vec::new();
    for (nodes, senders) in [(3, 1), (3, 3), (8, 1), (8, 8)] {
        let sizes = [64, KIB, 8 * KIB, 64 * KIB];
        rows.extend(sizes.map(|size| row(Case::Throughput, nodes, senders, size, 0)));
    }
    rows.extend([
        row(Case::Safe, 3, 3, KIB, 0),
        row(Case::Waiting, 3, 1, KIB, 0),
        row(Case::Waiting, 3, 1, 64 * KIB, 0),
        row(Case::Window, 3, 1, 8 * KIB, 0),
        row(Case::Loss, 3, 3, KIB, 0),
        row(Case::Unicast, 3, 3, KIB, 0),
        row(Case::Unicast, 3, 3, 64 * KIB, 0),
        row(Case::Quiet, 2, 1, KIB, 100),
        row(Case::Quiet, 3, 1, KIB, 100),
        row(Case::Turns, 3, 3, KIB, 100),
        row(Case::Safe, 3, 1, KIB, 100),
        row(Case::Rates, 3, 1, KIB, 1000),
        row(Case::Rates, 3, 1, KIB, 5000),
        row(Case::Rates, 3, 3, KIB, 1000),
    ]);
    rows
}

impl Row {
    fn load(self, length: Duration) -> Load {
        let Self { case, senders, size, rate, .. } = self;
        let in_flight = if case == Case::Window { 16 } else { usize::from(case == Case::Waiting) };
        let safe = case == Case::Safe;
        Load { size, rate, senders, length, manner: SendMode { ordinary: false, in_flight, safe } }
    }

    const fn cluster(&self) -> (usize, Network) {
        (self.nodes, self.case.network())
    }
}

/// Measures the rows of these cases, or of all, that have a cluster size and a message size of the
/// plan.
///
/// # Errors
/// No row is selected, an engine lacks the C client, the hosts cannot be created, a program is
/// missing, or the results file cannot be written.
pub fn table(plan: &Plan, cases: &[Case], journal: &mut Journal) -> Result<(), String> {
    let mut rows = rows();
    if plan.engines.contains(&Engine::Clusterd) {
        return Err("the table needs the C client: use clusterd-cpg, not clusterd".to_owned());
    }
    rows.retain(|row| cases.is_empty() || cases.contains(&row.case));
    rows.retain(|row| plan.nodes.contains(&row.nodes) && plan.sizes.contains(&row.size));
    if rows.is_empty() {
        return Err("the table has no row with these cases, nodes and sizes".to_owned());
    }
    rows.sort_by_key(Row::cluster);
    for rows in rows.chunk_by(|a, b| a.cluster() == b.cluster()) {
        let (nodes, network) = rows[0].cluster();
        let site = TestHosts::new(nodes, plan.mtu)?;
        let tools = Tools::find(&site, &plan.engines)?;
        if network == Network::Lossy {
            (0..nodes).try_for_each(|host| lose(&site, host, "", LOSS))?;
        }
        let cman = if network == Network::Unicast { "transport=\"udpu\"" } else { "" };
        let mut engines = plan.engines.clone();
        for _ in 0..plan.rounds {
            for &engine in &engines {
                let start = Start { engine, nodes, token: None };
                let mut team = RaceCluster::with_attributes(&site, &tools, start, cman)?;
                team.go()?;
                rows.iter().try_for_each(|&row| run(&team, engine, row, plan.length, journal))?;
            }
            engines.reverse();
        }
    }
    Ok(())
}

fn run(
    team: &RaceCluster<'_>,
    engine: Engine,
    row: Row,
    length: Duration,
    journal: &mut Journal,
) -> Result<(), String> {
    let mut record = Measurement::new("table");
    record
        .text("engine", engine.name())
        .text("case", row.case.name())
        .count("nodes", row.nodes)
        .count("senders", row.senders)
        .count("size", row.size)
        .count("rate", row.rate)
        .hundredths("load", meter::load());
    let outcome = row.load(length).run(team, |_| {}).and_then(|outcome| match outcome.missing {
        0 => Ok(outcome),
        missing => Err(format!("{missing} messages were not delivered")),
    });
    match outcome {
        Ok(outcome) => outcome.describe(&mut record),
        Err(why) => {
            record.count("failure", journal.fail(&format!("{}, {row:?}", engine.name()), &why));
        }
    }
    journal.note(&record)
}
