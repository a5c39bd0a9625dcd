//! Throughput and interruptions on a network with random packet loss.
//!
//! Datagrams are dropped at the receiving host, before the daemon reads them. If the kernel has
//! merged several of them (GRO), all are dropped together: the average loss is the same, but it
//! comes in longer runs.

use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use super::{Plan, stand};
use crate::engine::{RaceCluster, Start, Tools};
use crate::load::{Load, SendMode};
use lab::record::{Journal, Measurement};
use lab::site::TestHosts;

/// Dropped packets of 10,000.
const RATES: [u32; 5] = [0, 1, 10, 100, 500];

/// Loss rates with a second run, which measures the longest interruption at a limited message rate.
/// At full speed, the programs with real-time priority use all CPUs, and the kernel stops them for
/// 50 ms per second (real-time throttling).
const RATES_WITH_LIMIT: [u32; 2] = [0, 100];

/// Messages per second of each node in these runs.
const RATE: u64 = 1000;

/// Message size in bytes.
const SIZE: usize = 1024;

/// Measures throughput and the longest interruption for each loss rate.
///
/// # Errors
/// The hosts cannot be created, a program is missing, or the results file cannot be written.
pub fn losses(plan: &Plan, journal: &mut Journal) -> Result<(), String> {
    for &nodes in &plan.nodes {
        let site = TestHosts::new(nodes, plan.mtu)?;
        let tools = Tools::find(&site, &plan.engines)?;
        for _ in 0..plan.rounds {
            for &engine in &plan.engines {
                let start = Start { engine, nodes, token: None };
                let ran = stand(&site, &tools, start)
                    .and_then(|team| every_rate(&site, &team, plan, journal));
                for host in 0..nodes {
                    lose(&site, host, "", 0)?;
                }
                journal.failures.extend(ran.err());
            }
        }
    }
    Ok(())
}

fn every_rate(
    site: &TestHosts,
    team: &RaceCluster<'_>,
    plan: &Plan,
    journal: &mut Journal,
) -> Result<(), String> {
    let (senders, manner) = (team.start().nodes, SendMode::default());
    let load = Load { size: SIZE, rate: 0, senders, length: plan.length, manner };
    for rate in RATES {
        for host in 0..senders {
            lose(site, host, "", rate)?;
        }
        run(team, "loss", rate, load, journal)?;
        if RATES_WITH_LIMIT.contains(&rate) {
            run(team, "silence", rate, Load { rate: RATE, ..load }, journal)?;
        }
    }
    Ok(())
}

fn run(
    team: &RaceCluster<'_>,
    what: &'static str,
    rate: u32,
    load: Load,
    journal: &mut Journal,
) -> Result<(), String> {
    let start = team.start();
    let mut record = Measurement::new(what);
    record
        .text("engine", start.engine.name())
        .count("nodes", start.nodes)
        .count("size", SIZE)
        .hundredths("loss_per_cent", rate.into());
    match load.run(team, |_| {}) {
        Ok(outcome) => outcome.describe(&mut record),
        Err(why) => {
            let run = format!("{}, {rate} of 10,000 lost", start.engine.name());
            record.count("failure", journal.fail(&run, &why));
        }
    }
    journal.note(&record)
}

/// Drops this many of 10,000 received datagrams that match, on one host.
pub(super) fn lose(site: &TestHosts, host: usize, matches: &str, rate: u32) -> Result<(), String> {
    let rule = match rate {
        0 => String::new(),
        1..10_000 => format!("{matches} meta l4proto udp numgen random mod 10000 < {rate} drop"),
        _ => format!("{matches} meta l4proto udp drop"),
    };
    let table = format!(
        "add table inet race\ndelete table inet race\n\
         table inet race {{\n chain in {{\n type filter hook input priority 0;\n {rule}\n }}\n}}\n"
    );
    let path = format!("{}:/usr/sbin:/sbin", std::env::var("PATH").unwrap_or_default());
    let mut command = Command::new("nft");
    command.arg(table).env("PATH", path).stdin(Stdio::null()).stdout(Stdio::null());
    let mut nft = site.spawn(host, &mut command)?;
    let deadline = Instant::now() + Duration::from_secs(10);
    match nft.wait(Some(deadline)) {
        Ok(Some(status)) if status.success() => Ok(()),
        Ok(ended) => Err(format!("nft, of the package nftables, ended with {ended:?}")),
        Err(error) => Err(format!("nft: {error}")),
    }
}
