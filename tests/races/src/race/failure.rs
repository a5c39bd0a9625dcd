//! Failover and formation times: the time from a failure, or from the start of the daemons, until
//! the last host reports the new membership and quorum.
//!
//! Reports with an earlier time stamp than the event are ignored.

use std::time::Duration;

use rustix::process::Signal;

use super::watchers::Watchers;
use super::{Plan, stand};
use crate::engine::{RaceCluster, Start, Tools};
use crate::meter;
use daemon::load::delays::now_nanos;
use lab::record::{Journal, Measurement};
use lab::site::TestHosts;

/// Timeout for a membership change.
const TIMEOUT: Duration = Duration::from_secs(180);

/// A failure of the last host.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum HostFailure {
    /// The daemon is killed.
    Kill,
    /// The link is cut.
    Cut,
    /// The daemon is stopped with SIGSTOP.
    Stop,
    /// The daemon is asked to leave cleanly.
    Leave,
}

impl HostFailure {
    const fn name(self) -> &'static str {
        match self {
            Self::Kill => "kill",
            Self::Cut => "cut",
            Self::Stop => "stop",
            Self::Leave => "leave",
        }
    }

    /// Causes the failure. Returns the time before it.
    fn strike(
        self,
        site: &TestHosts,
        team: &mut RaceCluster<'_>,
        host: usize,
    ) -> Result<u64, String> {
        let before = now_nanos();
        let signal = |signal| team.signal(host, signal);
        match self {
            Self::Kill => signal(Signal::KILL)?,
            Self::Stop => signal(Signal::STOP)?,
            Self::Leave => signal(Signal::TERM)?,
            Self::Cut => site.lan().cut(host).map_err(|error| error.to_string())?,
        }
        Ok(before)
    }

    /// Repairs the link, or resumes the daemon.
    fn undo(self, site: &TestHosts, team: &RaceCluster<'_>, host: usize) {
        match self {
            Self::Cut => drop(site.lan().heal(host)),
            // The daemon is killed soon in any case.
            Self::Stop => drop(team.signal(host, Signal::CONT)),
            Self::Kill | Self::Leave => {}
        }
    }
}

/// All failures with their token timeouts in milliseconds; `None` for the default.
const FAILURES: [(HostFailure, Option<u32>); 5] = [
    (HostFailure::Kill, None),
    (HostFailure::Leave, None),
    (HostFailure::Cut, None),
    (HostFailure::Cut, Some(1000)),
    (HostFailure::Stop, Some(1000)),
];

/// Measures how long the remaining nodes need to report the new membership and quorum.
///
/// # Errors
/// The hosts cannot be created, a program is missing, or the results file cannot be written.
pub fn failures(plan: &Plan, journal: &mut Journal) -> Result<(), String> {
    for &nodes in &plan.nodes {
        for _ in 0..plan.rounds {
            for (host_failure, token) in FAILURES {
                for &engine in &plan.engines {
                    // A host sends about one ICMP error a second. After an earlier run, the loss of
                    // its daemon would be noticed late.
                    let site = TestHosts::new(nodes, plan.mtu)?;
                    let tools = Tools::find(&site, &[engine])?;
                    let start = Start { engine, nodes, token };
                    let took = failure(&site, &tools, start, host_failure);
                    note("failure", host_failure.name(), start, took, journal)?;
                }
            }
        }
    }
    Ok(())
}

fn failure(
    site: &TestHosts,
    tools: &Tools,
    start: Start,
    host_failure: HostFailure,
) -> Result<FailoverTime, String> {
    let mut team = stand(site, tools, start)?;
    let mut watchers = Watchers::start(&team)?;
    let formed = watchers.wait(start.nodes, None, 0, TIMEOUT);
    formed.map_err(|why| team.explain(&why))?;
    watchers.rings();
    let victim = start.nodes - 1;
    let began = host_failure.strike(site, &mut team, victim)?;
    let told = watchers.wait(victim, Some(victim), began, TIMEOUT);
    host_failure.undo(site, &team, victim);
    let told = told.map_err(|why| team.explain(&why))?;
    let took = FailoverTime { nanos: told.saturating_sub(began), rings: watchers.rings() };
    team.stop()?;
    Ok(took)
}

/// Measures how long nodes that start together need until all of them report the full membership
/// and quorum.
///
/// # Errors
/// The same as [`failures`].
pub fn formation(plan: &Plan, journal: &mut Journal) -> Result<(), String> {
    for &nodes in &plan.nodes {
        let site = TestHosts::new(nodes, plan.mtu)?;
        let tools = Tools::find(&site, &plan.engines)?;
        for _ in 0..plan.rounds {
            for &engine in &plan.engines {
                let start = Start { engine, nodes, token: None };
                let took = form(&site, &tools, start);
                note("formation", "start", start, took, journal)?;
            }
        }
    }
    Ok(())
}

fn form(site: &TestHosts, tools: &Tools, start: Start) -> Result<FailoverTime, String> {
    let mut team = RaceCluster::new(site, tools, start)?;
    let mut watchers = Watchers::start(&team)?;
    let began = now_nanos();
    team.go()?;
    let told = watchers.wait(start.nodes, None, began, TIMEOUT);
    let told = told.map_err(|why| team.explain(&why))?;
    let took = FailoverTime { nanos: told.saturating_sub(began), rings: watchers.rings() };
    team.stop()?;
    Ok(took)
}

/// Result of a run.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
struct FailoverTime {
    nanos: u64,
    /// Maximum number of rings that one host reported in the meantime.
    rings: usize,
}

fn note(
    what: &'static str,
    why: &'static str,
    start: Start,
    took: Result<FailoverTime, String>,
    journal: &mut Journal,
) -> Result<(), String> {
    let mut record = Measurement::new(what);
    record
        .text("engine", start.engine.name())
        .count("nodes", start.nodes)
        .text("blow", why)
        .count("token", start.token.unwrap_or(0));
    match took {
        Ok(took) => {
            record.hundredths("ms", took.nanos / 10_000).count("rings", took.rings);
        }
        Err(text) => {
            let run = format!("{}, {} nodes, {why}", start.engine.name(), start.nodes);
            record.count("failure", journal.fail(&run, &text));
        }
    }
    record.hundredths("load", meter::load());
    journal.note(&record)
}
