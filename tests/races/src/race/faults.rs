//! Longest time that a quorate node could write nothing, during faults of hosts and of their
//! network.
//!
//! A program on each host sends one small message at a time, waits until the daemon delivers it,
//! and sends the next one 50 ms later, like `pmxcfs` of Proxmox VE, which resets a host after 60 s
//! without a write. The token timeout is the same in clusters of all sizes.

use std::time::{Duration, Instant};

use rustix::process::Signal;

use super::loss::lose;
use super::watchers::Watchers;
use super::{Plan, stand};
use crate::engine::{RaceCluster, Start, Tools};
use crate::meter;
use daemon::load::delays::now_nanos;
use lab::record::{Journal, Measurement};
use lab::site::TestHosts;

pub(super) mod blocked;

use self::blocked::blocked;

/// Token timeout in milliseconds: the default of Corosync for three nodes.
pub(super) const TOKEN: u32 = 3650;

/// Maximum time for the formation.
pub(super) const FORMATION_TIMEOUT: Duration = Duration::from_secs(120);

/// Time between the formation and the fault. Knet needs ten times longer to declare a new link down
/// than one that is ten seconds old, and real clusters are older than that.
pub(super) const AGE: Duration = Duration::from_secs(14);

/// Writes are still measured for this long after the fault, because the nodes form a common ring
/// again.
const AFTERMATH: Duration = Duration::from_secs(10);

/// Maximum time after that until all quorate nodes can write again.
pub(super) const RECOVERY_TIMEOUT: Duration = Duration::from_secs(60);

/// A node that wrote nothing for this long at the end of a run is still blocked.
pub(super) const BLOCKED: Duration = Duration::from_secs(1);

/// A fault of the first or last host, which are neighbours on the ring, or of all.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, clap::ValueEnum)]
pub enum Fault {
    /// Two hosts receive nothing from each other
    Pair,
    /// One host receives nothing from another one
    OneWay,
    /// All hosts lose packets
    Loss,
    /// The link of a host fails again and again
    Flap,
    /// A host is disconnected, and returns
    Isolation,
    /// A host loses its power
    Crash,
    /// A host is paused, and resumes
    Pause,
}

impl Fault {
    /// All faults in the order of the table.
    pub const ALL: [Self; 7] = [
        Self::Pair,
        Self::OneWay,
        Self::Loss,
        Self::Flap,
        Self::Isolation,
        Self::Crash,
        Self::Pause,
    ];

    /// Name in results.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Pair => "pair",
            Self::OneWay => "one-way",
            Self::Loss => "loss",
            Self::Flap => "flap",
            Self::Isolation => "isolation",
            Self::Crash => "crash",
            Self::Pause => "pause",
        }
    }

    /// Description in the table.
    #[must_use]
    pub const fn title(self) -> &'static str {
        match self {
            Self::Pair => "two hosts cannot reach each other for 30 s",
            Self::OneWay => "one host does not receive packets of another one for 30 s",
            Self::Loss => "10 % packet loss for 15 s",
            Self::Flap => "one host's link fails three times for 5 s",
            Self::Isolation => "one host is disconnected for 30 s",
            Self::Crash => "one host crashes",
            Self::Pause => "one host is paused for 5 s",
        }
    }

    /// Whether the last host is cut off or down, so that its own writes do not count.
    const fn stops_last_host(self) -> bool {
        match self {
            Self::Pair | Self::OneWay | Self::Loss => false,
            Self::Flap | Self::Isolation | Self::Crash | Self::Pause => true,
        }
    }

    /// Causes the fault, and ends it after its time.
    fn happen(
        self,
        site: &TestHosts,
        team: &mut RaceCluster<'_>,
        watchers: &mut Watchers,
    ) -> Result<(), String> {
        let last = team.len() - 1;
        let text = |error: testbed::lan::LanError| error.to_string();
        let mut pass = |seconds| watchers.pass(Duration::from_secs(seconds));
        match self {
            Self::Pair | Self::OneWay => {
                deafen(site, 0, last)?;
                if self == Self::Pair {
                    deafen(site, last, 0)?;
                }
                pass(30);
                [0, last].into_iter().try_for_each(|host| lose(site, host, "", 0))
            }
            Self::Loss => {
                (0..=last).try_for_each(|host| lose(site, host, "", 1000))?;
                pass(15);
                (0..=last).try_for_each(|host| lose(site, host, "", 0))
            }
            Self::Flap => (0..3).try_for_each(|_| {
                site.lan().cut(last).map_err(text)?;
                pass(5);
                site.lan().heal(last).map_err(text)?;
                pass(5);
                Ok(())
            }),
            Self::Isolation => {
                site.lan().cut(last).map_err(text)?;
                pass(30);
                site.lan().heal(last).map_err(text)
            }
            Self::Crash => {
                crash(site, team, last)?;
                pass(5);
                Ok(())
            }
            Self::Pause => {
                team.signal(last, Signal::STOP)?;
                pass(5);
                team.signal(last, Signal::CONT)
            }
        }
    }
}

/// Kills a daemon and cuts its link: the kernel of a crashed host does not answer for it.
pub(super) fn crash(
    site: &TestHosts,
    team: &mut RaceCluster<'_>,
    host: usize,
) -> Result<(), String> {
    site.lan().cut(host).map_err(|error| error.to_string())?;
    let daemon = team.daemon(host).ok_or("no such host")?;
    daemon.kill().map(drop).map_err(|error| error.to_string())
}

/// Drops all datagrams that `host` receives from `other`.
fn deafen(site: &TestHosts, host: usize, other: usize) -> Result<(), String> {
    let address = site.addresses(other).next().ok_or("the host has no address")?;
    lose(site, host, &format!("ip saddr {address}"), 10_000)
}

/// Measures the longest time without a write for each fault. Each run has new daemons.
///
/// # Errors
/// The hosts cannot be created, a program is missing, or the results file cannot be written.
pub fn faults(plan: &Plan, faults: &[Fault], journal: &mut Journal) -> Result<(), String> {
    for &nodes in &plan.nodes {
        let site = TestHosts::new(nodes, plan.mtu)?;
        let tools = Tools::find(&site, &plan.engines)?;
        for _ in 0..plan.rounds {
            for &fault in faults {
                for &engine in &plan.engines {
                    let start = Start { engine, nodes, token: Some(TOKEN) };
                    let load = meter::load();
                    let result = measure(&site, &tools, start, fault);
                    (0..nodes).try_for_each(|host| lose(&site, host, "", 0))?;
                    site.lan().heal(nodes - 1).map_err(|error| error.to_string())?;
                    note(fault, start, result, load, journal)?;
                }
            }
        }
    }
    Ok(())
}

/// Longest time without a write in nanoseconds.
fn measure(site: &TestHosts, tools: &Tools, start: Start, fault: Fault) -> Result<u64, String> {
    let mut team = stand(site, tools, start)?;
    let result = observe(site, &mut team, fault).map_err(|why| team.explain(&why));
    team.stop()?;
    result
}

fn observe(site: &TestHosts, team: &mut RaceCluster<'_>, fault: Fault) -> Result<u64, String> {
    let nodes = team.len();
    let mut watchers = Watchers::writing(team)?;
    watchers.wait(nodes, None, 0, FORMATION_TIMEOUT)?;
    watchers.pass(AGE);
    let began = now_nanos();
    let hosts = if fault.stops_last_host() { nodes - 1 } else { nodes };
    let before = blocked(watchers.reports(), hosts, 0..began);
    if before.at_end > BLOCKED {
        return Err(format!("no write for {:?} before the fault", before.at_end));
    }
    fault.happen(site, team, &mut watchers)?;
    watchers.pass(AFTERMATH);
    let deadline = Instant::now() + RECOVERY_TIMEOUT;
    loop {
        let result = blocked(watchers.reports(), hosts, began..now_nanos());
        if result.at_end < BLOCKED || Instant::now() > deadline {
            return Ok(u64::try_from(result.longest.as_nanos()).unwrap_or(u64::MAX));
        }
        watchers.pass(BLOCKED);
    }
}

fn note(
    fault: Fault,
    start: Start,
    result: Result<u64, String>,
    load: u64,
    journal: &mut Journal,
) -> Result<(), String> {
    let (name, nodes) = (start.engine.name(), start.nodes);
    let mut record = Measurement::new("faults");
    record.text("engine", name).count("nodes", nodes).text("fault", fault.name());
    record.count("token", start.token.unwrap_or(0));
    match result {
        Ok(nanos) => {
            record.hundredths("seconds", nanos / 10_000_000);
        }
        Err(why) => {
            let run = format!("{name}, {nodes} nodes, {}", fault.name());
            record.count("failure", journal.fail(&run, &why));
        }
    }
    record.hundredths("load", load);
    journal.note(&record)
}
