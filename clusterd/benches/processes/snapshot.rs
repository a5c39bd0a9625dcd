//! Snapshots of a map of 1 GB, while each node writes to that map and holds a lease of 2 s.
//!
//! A node applies nothing during its own snapshot. So the figure is the longest time in which two
//! nodes both waited for one write: the delay of a write on another node.

use std::path::Path;
use std::time::{Duration, SystemTime};

use clusterd::{Map, Node, Safety};
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, timeout_at};

use crate::{IDS, start_node};

const SIZE: usize = 1_000_000_000;
const VALUE: usize = 250_000;
const KEYS: usize = SIZE / VALUE;

const LEASE: Safety = Safety::Lease(Duration::from_secs(2));

/// Time between two writes of a task, after the map is filled.
const PAUSE: Duration = Duration::from_millis(5);

/// The run fails if a node has no snapshot of the whole map after this time.
const TIMEOUT: Duration = Duration::from_secs(400);

/// The measurement continues this long after the last snapshot.
const AFTERMATH: Duration = Duration::from_secs(2);

/// Unix time in milliseconds.
fn now() -> f64 {
    SystemTime::UNIX_EPOCH.elapsed().expect("the clock is set").as_secs_f64() * 1e3
}

/// Fills the map, and then overwrites its values, so that further snapshots become due.
async fn fill(map: Map<usize, String>) {
    for count in 0.. {
        while map.put(count % KEYS, "x".repeat(VALUE)).await.is_err() {}
        if count >= KEYS {
            sleep(PAUSE).await;
        }
    }
}

/// Runs inside a node, and prints a line for each event.
pub(crate) async fn serve(node: Node) {
    let map: Map<usize, String> = node.map("large").await.expect("the map opens");
    if node.id() == IDS[0] {
        tokio::spawn(fill(map.clone()));
    }
    while node.status().replicas["map/large"].keys < Some(KEYS) {
        sleep(PAUSE).await;
    }
    let leader = node.lead(&node.id().to_string(), LEASE).await.expect("the lease is valid");
    tokio::spawn(async move {
        let _ = leader.run(std::future::pending::<()>()).await;
        println!("lost");
    });
    loop {
        let start = now();
        while map.put(KEYS, "x".repeat(100)).await.is_err() {}
        let is_done = node.status().replicas["map/large"].snapshot_bytes >= SIZE;
        println!("{start} {} {is_done}", now());
        sleep(PAUSE).await;
    }
}

/// The longest time that is part of an interval in each of two lists.
fn longest_overlap(one: &[[f64; 2]], other: &[[f64; 2]]) -> f64 {
    let overlap = |a: &[f64; 2], b: &[f64; 2]| a[1].min(b[1]) - a[0].max(b[0]);
    one.iter().flat_map(|a| other.iter().map(move |b| overlap(a, b))).fold(0.0, f64::max)
}

/// Returns the text for the table.
pub(crate) async fn measure(dir: &Path) -> String {
    let (sender, mut lines) = mpsc::channel(1 << 16);
    let mut processes = IDS.map(|id| start_node("snapshot", id, dir));
    for (index, process) in processes.iter_mut().enumerate() {
        let mut output = BufReader::new(process.stdout.take().expect("a pipe")).lines();
        let sender = sender.clone();
        tokio::spawn(async move {
            while let Ok(Some(line)) = output.next_line().await {
                let _ = sender.send((index, line)).await;
            }
        });
    }
    let (mut writes, mut are_done) = (IDS.map(|_| Vec::new()), IDS.map(|_| false));
    let (mut end, mut lost) = (Instant::now() + TIMEOUT, 0);
    while let Ok(Some((index, line))) = timeout_at(end, lines.recv()).await {
        let [start, stop, is_done] = line.split(' ').collect::<Vec<_>>()[..] else {
            lost += 1;
            continue;
        };
        writes[index].push([start, stop].map(|it| it.parse::<f64>().expect("a time")));
        are_done[index] = is_done == "true";
        if !are_done.contains(&false) {
            end = end.min(Instant::now() + AFTERMATH);
        }
    }
    for process in &mut processes {
        process.kill().await.expect("the process is ours");
    }
    if are_done.contains(&false) {
        return format!("not finished after {TIMEOUT:?}");
    }
    let pairs = [[0, 1], [0, 2], [1, 2]].map(|[a, b]| longest_overlap(&writes[a], &writes[b]));
    format!("{:.0}; {lost} of 3 leases ended", pairs.into_iter().fold(0.0, f64::max))
}
