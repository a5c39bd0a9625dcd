//! Large clusters: formation, rolling restart, steady writes, crash and packet loss.
//!
//! The steps run one after the other on one cluster, because 40 daemons need long to start on one
//! machine. If a cluster does not recover from a step, the next step gets a new one. The programs
//! and the token timeout are those of [`super::faults`].

use std::time::{Duration, Instant};

use super::Plan;
use super::faults::blocked::blocked;
use super::faults::{AGE, BLOCKED, FORMATION_TIMEOUT, RECOVERY_TIMEOUT, TOKEN, crash};
use super::loss::lose;
use super::watchers::Watchers;
use crate::engine::{RaceCluster, Start, Tools};
use crate::load::Load;
use crate::meter;
use daemon::load::delays::now_nanos;
use lab::record::{Journal, Measurement};
use lab::site::TestHosts;

/// Number of hosts in the rolling restart.
const RESTARTS: usize = 3;

/// Messages per second of each host in [`Step::Writes`].
const WRITE_RATE: u64 = 50;

/// Duration of the steady writes and of the packet loss.
const LENGTH: Duration = Duration::from_secs(8);

/// A measurement on a large cluster.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Step {
    /// Time from the start of all daemons until all report the full membership.
    Formation,
    /// Longest time without a write while daemons restart.
    Restart,
    /// 99th percentile of the latency while all hosts send to one group.
    Writes,
    /// Longest time without a write during packet loss.
    Loss,
    /// Longest time without a write after a host has lost its power.
    Crash,
}

impl Step {
    /// All steps in their order.
    pub const ALL: [Self; 5] =
        [Self::Formation, Self::Restart, Self::Writes, Self::Loss, Self::Crash];

    /// Name in results.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Formation => "formation",
            Self::Restart => "restart",
            Self::Writes => "writes",
            Self::Loss => "loss",
            Self::Crash => "crash",
        }
    }

    /// Description in the table.
    #[must_use]
    pub const fn title(self) -> &'static str {
        match self {
            Self::Formation => "the cluster forms",
            Self::Restart => "three daemons restart in turn: no write",
            Self::Writes => "50 writes per second of each host: latency p99",
            Self::Loss => "10 % packet loss for 8 s: no write",
            Self::Crash => "one host crashes: no write",
        }
    }
}

/// Measures all steps for each cluster size.
///
/// # Errors
/// The hosts cannot be created, a program is missing, or the results file cannot be written.
pub fn large(plan: &Plan, journal: &mut Journal) -> Result<(), String> {
    for &nodes in &plan.nodes {
        let site = TestHosts::new(nodes, plan.mtu)?;
        let tools = Tools::find(&site, &plan.engines)?;
        for _ in 0..plan.rounds {
            for &engine in &plan.engines {
                every_step(&site, &tools, Start { engine, nodes, token: Some(TOKEN) }, journal)?;
                site.lan().heal(nodes - 1).map_err(|error| error.to_string())?;
            }
        }
    }
    Ok(())
}

fn every_step(
    site: &TestHosts,
    tools: &Tools,
    start: Start,
    journal: &mut Journal,
) -> Result<(), String> {
    let mut kept: Option<Running<'_>> = None;
    for step in Step::ALL {
        let load = meter::load();
        let running = kept.take().map_or_else(|| Running::form(site, tools, start), Ok);
        let result = running.and_then(|mut running| {
            let took = running.measure(step).map_err(|why| running.team.explain(&why))?;
            kept = running.is_healthy.then_some(running);
            Ok(took)
        });
        let mut record = Measurement::new("large");
        record.text("engine", start.engine.name()).count("nodes", start.nodes);
        record.text("step", step.name());
        match result {
            Ok(took) => record.count("nanos", took.as_nanos()),
            Err(why) => {
                let (name, nodes) = (start.engine.name(), start.nodes);
                let run = format!("{name}, {nodes} nodes, {}", step.name());
                record.count("failure", journal.fail(&run, &why))
            }
        };
        journal.note(record.hundredths("load", load))?;
    }
    Ok(())
}

/// A cluster with a writing program on each host.
struct Running<'a> {
    site: &'a TestHosts,
    watchers: Watchers,
    team: RaceCluster<'a>,
    formation: Duration,
    /// Whether all hosts were members and could write at the end of the last step.
    is_healthy: bool,
}

impl<'a> Running<'a> {
    fn form(site: &'a TestHosts, tools: &'a Tools, start: Start) -> Result<Self, String> {
        let mut team = RaceCluster::new(site, tools, start)?;
        let mut watchers = Watchers::writing(&team)?;
        let began = now_nanos();
        team.go()?;
        let formed = watchers.wait(start.nodes, None, began, FORMATION_TIMEOUT);
        let formed = formed.map_err(|why| team.explain(&why))?;
        watchers.pass(AGE);
        let formation = Duration::from_nanos(formed.saturating_sub(began));
        Ok(Self { site, watchers, team, formation, is_healthy: true })
    }

    fn measure(&mut self, step: Step) -> Result<Duration, String> {
        let (began, nodes) = (now_nanos(), self.team.len());
        match step {
            Step::Formation => return Ok(self.formation),
            Step::Restart => (0..nodes).rev().take(RESTARTS).try_for_each(|it| self.restart(it))?,
            Step::Writes => {
                let latency = self.latency()?;
                self.recover(began, None);
                return Ok(latency);
            }
            Step::Loss => {
                (0..nodes).try_for_each(|host| lose(self.site, host, "", 1000))?;
                self.watchers.pass(LENGTH);
                (0..nodes).try_for_each(|host| lose(self.site, host, "", 0))?;
            }
            Step::Crash => {
                crash(self.site, &mut self.team, nodes - 1)?;
                return Ok(self.recover(began, Some(nodes - 1)));
            }
        }
        Ok(self.recover(began, None))
    }

    /// Stops a daemon cleanly, starts it again, and waits until it is a member.
    fn restart(&mut self, host: usize) -> Result<(), String> {
        let began = now_nanos();
        self.watchers.stop(host, began);
        self.team.restart(host)?;
        self.watchers.follow(host, self.team.writer(host)?)?;
        self.watchers.wait(self.team.len(), None, began, RECOVERY_TIMEOUT)?;
        self.watchers.pass(BLOCKED);
        Ok(())
    }

    fn latency(&self) -> Result<Duration, String> {
        let (senders, manner) = (self.team.len(), self.team.writer_mode());
        let load = Load { size: 1024, rate: WRITE_RATE, senders, length: LENGTH, manner };
        let outcome = load.run(&self.team, |_| {})?;
        let [_, own_p99, _, _, peer_p99, _, silence] = outcome.delays;
        // Messages that were never delivered have no latency.
        Ok(Duration::from_nanos(if own_p99 == 0 { silence } else { own_p99.max(peer_p99) }))
    }

    /// Waits until all hosts except the `crashed` one are members and can write, at most for
    /// [`RECOVERY_TIMEOUT`]. Returns the longest time without a write since `began`.
    fn recover(&mut self, began: u64, crashed: Option<usize>) -> Duration {
        let (hosts, deadline) =
            (crashed.unwrap_or(self.team.len()), Instant::now() + RECOVERY_TIMEOUT);
        loop {
            self.watchers.pass(2 * BLOCKED);
            let are_members = self.watchers.wait(hosts, crashed, 0, Duration::ZERO).is_ok();
            let result = blocked(self.watchers.reports(), hosts, began..now_nanos());
            self.is_healthy = are_members && result.at_end < BLOCKED;
            if self.is_healthy || Instant::now() > deadline {
                return result.longest;
            }
        }
    }
}
