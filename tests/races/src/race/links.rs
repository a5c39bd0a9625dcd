//! Redundant links: the longest interruption when the first network is cut, and the throughput when
//! it loses packets.
//!
//! The second network always works. For every daemon, the faulty network is its first link.

use std::time::Duration;

use super::loss::lose;
use super::watchers::Watchers;
use super::{Plan, stand};
use crate::engine::{RaceCluster, Start, Tools};
use crate::load::{Load, SendMode};
use crate::meter;
use lab::record::{Journal, Measurement};
use lab::site::TestHosts;

/// Maximum time for the formation.
const TIMEOUT: Duration = Duration::from_secs(60);

/// Message size in bytes.
const SIZE: usize = 1024;

/// Messages per second of each node in the runs with a cut link.
const RATE: u64 = 1000;

/// Lost datagrams of 10,000.
const LOST_PER_10000: u32 = 500;

/// The link is cut after this many output lines of the first host, one per second. Knet needs ten
/// times longer to declare a new link down than one that is ten seconds old, and real clusters are
/// older than that.
const LINES_BEFORE_CUT: usize = 14;

/// Additional length of such a run.
const EXTRA_LENGTH: Duration = Duration::from_secs(12);

/// Fault of the first network.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Fault {
    None,
    /// All hosts lose packets.
    Loss,
    /// The first host is disconnected.
    Cut,
}

impl Fault {
    const fn name(self) -> &'static str {
        match self {
            Self::None => "none",
            Self::Loss => "loss",
            Self::Cut => "cut",
        }
    }
}

/// Measures the longest interruption after a cut link, and the throughput with packet loss. Each
/// run has new daemons, because queued messages would affect the next one.
///
/// # Errors
/// The hosts cannot be created, a program is missing, or the results file cannot be written.
pub fn links(plan: &Plan, journal: &mut Journal) -> Result<(), String> {
    for &nodes in &plan.nodes {
        let site = TestHosts::with_two_networks(nodes, plan.mtu)?;
        let tools = Tools::find(&site, &plan.engines)?;
        for _ in 0..plan.rounds {
            for fault in [Fault::None, Fault::Loss, Fault::Cut] {
                for &engine in &plan.engines {
                    let start = Start { engine, nodes, token: None };
                    let ran = stand(&site, &tools, start)
                        .and_then(|team| run(&site, team, plan, fault, journal));
                    site.lan().heal(0).map_err(|error| error.to_string())?;
                    (0..nodes).try_for_each(|host| lose(&site, host, "", 0))?;
                    journal.failures.extend(ran.err());
                }
            }
        }
    }
    Ok(())
}

fn run(
    site: &TestHosts,
    team: RaceCluster<'_>,
    plan: &Plan,
    fault: Fault,
    journal: &mut Journal,
) -> Result<(), String> {
    let start = team.start();
    let mut watchers = Watchers::start(&team)?;
    watchers.wait(start.nodes, None, 0, TIMEOUT).map_err(|why| team.explain(&why))?;
    watchers.rings();
    if fault == Fault::Loss {
        (0..start.nodes).try_for_each(|host| lose(site, host, "iifname eth0", LOST_PER_10000))?;
    }
    let (rate, length) = match fault {
        Fault::Cut => (RATE, plan.length + EXTRA_LENGTH),
        Fault::None | Fault::Loss => (0, plan.length),
    };
    let manner = SendMode::default();
    let load = Load { size: SIZE, rate, senders: start.nodes, length, manner };
    let (before, mut lines, mut cut) = (meter::load(), 0, Ok(()));
    let outcome = load.run(&team, |host| {
        lines += usize::from(host == 0);
        if fault == Fault::Cut && host == 0 && lines == LINES_BEFORE_CUT {
            cut = site.lan().cut(0);
        }
    })?;
    cut.map_err(|error| error.to_string())?;
    let mut record = Measurement::new("links");
    record
        .text("engine", start.engine.name())
        .count("nodes", start.nodes)
        .text("fault", fault.name())
        .count("size", SIZE)
        .count("missing", outcome.missing)
        .count("rings", watchers.rings());
    outcome.describe(&mut record);
    record.hundredths("load", before);
    journal.note(&record)?;
    team.stop()
}
