//! Soak test for memory leaks: does the heap of `clusterd` stop growing?
//!
//! Two nodes run for the whole time. A third one is fenced and rejoins, while versions of the
//! configuration, locks and clients come and go. The heap is the anonymous resident memory of the
//! daemon. Bounded histories and buffers may fill at first, so only the last third counts.

use std::fs;
use std::os::unix::net::UnixStream;
use std::process::ExitCode;
use std::time::{Duration, Instant};

use client::confdb::Edit;
use lab::power::Rack;
use lab::{Lab, Setup};

/// Time of one round: a version, [`LOCKS`] locks and [`CLIENTS`] clients.
const ROUND: Duration = Duration::from_secs(2);
const LOCKS: u32 = 2;
const CLIENTS: u32 = 12;
const ROUNDS_PER_REJOIN: u32 = 6;

/// Number of measurements.
const SAMPLES: u32 = 30;

/// Tolerated growth in the last third, in KiB. The allocator touches a few more pages now and then.
const MAX_GROWTH: u64 = 96;

/// One rise of up to this many KiB between two measurements does not count. Pages become resident
/// with their first use and stay so, for example when a temporary buffer of 64 KiB gets a new place
/// in the heap.
const MAX_STEP: u64 = 160;

/// Hosts whose daemons are measured, and the host that rejoins.
const MEASURED: [usize; 2] = [0, 1];
const REJOINING: usize = 2;

fn main() -> ExitCode {
    let Some(seconds) = std::env::args().nth(1).and_then(|it| it.parse().ok()) else {
        eprintln!("usage: soak SECONDS");
        return ExitCode::from(2);
    };
    let Some(lab) = Lab::new(&Setup::new(&conf(), 4)) else { return ExitCode::from(2) };
    let rack = Rack::new(&lab);
    rack.on(&[0, 1, REJOINING]);
    lock(&lab, 0, 0);
    let (start, interval) = (Instant::now(), Duration::from_secs(seconds) / SAMPLES);
    let (mut round, mut samples) = (0, Vec::new());
    println!("seconds  rejoins  versions   locks  clients  heaps in KiB");
    for sample in 1..=SAMPLES {
        while start.elapsed() < interval * sample {
            let begin = Instant::now();
            round += 1;
            work(&lab, &rack, round);
            // Limits the load.
            std::thread::park_timeout(ROUND.saturating_sub(begin.elapsed()));
        }
        let heaps = MEASURED.map(|host| heap(&lab, host));
        let (time, rejoins) = (start.elapsed().as_secs(), round / ROUNDS_PER_REJOIN);
        let (locks, clients) = (round * LOCKS, round * CLIENTS);
        println!("{time:7} {rejoins:8} {round:9} {locks:7} {clients:8}  {heaps:?}");
        samples.push(heaps);
    }
    let last_third = &samples[samples.len() * 2 / 3 - 1..];
    let heaps = |host: usize| last_third.iter().map(|heaps| heaps[host]).collect::<Vec<_>>();
    let growth = MEASURED.map(|host| growth(&heaps(host)));
    let grows = growth.iter().any(|growth| *growth > MAX_GROWTH);
    let verdict = if grows { "still grows" } else { "has stopped growing" };
    println!("the heap {verdict}: {growth:?} KiB in the last third, {MAX_GROWTH} are tolerated");
    ExitCode::from(u8::from(grows))
}

/// The growth of a heap in KiB. Its largest rise counts like the second largest one, plus what
/// exceeds [`MAX_STEP`]. So a steady leak counts in full.
fn growth(heaps: &[u64]) -> u64 {
    let mut rises: Vec<_> = heaps.windows(2).map(|it| it[1].saturating_sub(it[0])).collect();
    rises.sort_unstable_by(|a, b| b.cmp(a));
    let step = (rises[0] - rises[1]).min(MAX_STEP);
    heaps[heaps.len() - 1].saturating_sub(heaps[0] + step)
}

fn conf() -> String {
    let node = |id| {
        format!(
            r#"<clusternode name="iscsi{id}" nodeid="{id}"><fence><method name="1">
            <device name="switch" port="iscsi{id}"/></method></fence></clusternode>"#
        )
    };
    format!(
        r#"<cluster name="soak" config_version="1"><fence_daemon post_join_delay="30"/>
        <clusternodes>{}</clusternodes>
        <fencedevices><fencedevice name="switch" agent="fence_lab"/></fencedevices></cluster>"#,
        [1, 2, 3].map(node).concat()
    )
}

fn work(lab: &Lab, rack: &Rack<'_>, round: u32) {
    let host = |number: u32| MEASURED[usize::from(number % 2 == 1)];
    let connect = |number| lab.connect(host(number)).expect("the daemon runs");
    let (path, key) = ("cluster.fence_daemon".to_owned(), "post_join_delay".to_owned());
    let edits = [Edit::Set { path, key, value: (30 + round).to_string() }];
    let end = Instant::now() + lab::TIMEOUT;
    // A version is refused while the membership changes.
    while let Err(why) = connect(round).tree_edit(&edits) {
        assert!(Instant::now() < end, "{why}\n{}", lab.log(0));
        std::thread::park_timeout(ROUND / 10);
    }
    (0..LOCKS).for_each(|number| lock(lab, host(number), round));
    for number in 0..CLIENTS {
        let mut client = connect(number);
        client.watch(true).and_then(|()| client.status()).expect("the daemon replies");
    }
    if round.is_multiple_of(ROUNDS_PER_REJOIN) {
        lab.agree(&[0, 1, REJOINING]);
        let mut watch = lab.watch(0);
        let _ = rack.end_daemon(REJOINING);
        // The others fence the host, which then boots again.
        let _ = watch.members(&MEASURED);
        let _ = watch.members(&[0, 1, REJOINING]);
    }
}

/// Takes and releases a lock with a new name. Waits until `fenced` serves locks.
fn lock(lab: &Lab, host: usize, round: u32) {
    let line = format!("until cluster-lock job{round} -- true; do sleep 1; done");
    let ran = lab.run(host, &line);
    assert_eq!(ran.code, Some(0), "{ran:?}\n{}", lab.log(host));
}

/// Anonymous resident memory of a daemon in KiB.
fn heap(lab: &Lab, host: usize) -> u64 {
    let socket = UnixStream::connect(lab.home(host).socket()).expect("the daemon runs");
    let pid = rustix::net::sockopt::socket_peercred(socket).expect("it is connected").pid;
    let status = fs::read_to_string(format!("/proc/{}/status", pid.as_raw_nonzero()));
    let status = status.expect("the daemon runs");
    let field = status.lines().find_map(|line| line.strip_prefix("RssAnon:"));
    field.and_then(|it| it.split_whitespace().next()?.parse().ok()).expect("Linux reports it")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Measurements of a real daemon.
    const HEAPS: [u64; 11] = [3888, 3888, 3892, 3896, 4008, 4008, 4012, 4016, 4020, 4028, 4032];

    fn growth_with(leaked: fn(u64) -> u64) -> u64 {
        growth(&(0..).zip(HEAPS).map(|(sample, heap)| heap + leaked(sample)).collect::<Vec<_>>())
    }

    #[test]
    fn a_steady_leak_counts_in_full_beside_a_single_step() {
        assert_eq!(growth(&HEAPS), 40);
        assert_eq!(growth_with(|sample| sample * 8), 40 + 80);
    }

    #[test]
    fn a_second_step_or_a_large_one_is_growth() {
        assert!(growth_with(|sample| if sample >= 8 { 64 } else { 0 }) > MAX_GROWTH);
        assert!(growth_with(|sample| if sample >= 4 { 128 } else { 0 }) > MAX_GROWTH);
    }
}
