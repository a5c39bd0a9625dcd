//! Snapshots of a map of 1 GB, while each node writes to that map and holds a lease of 2 s.
//!
//! A node applies nothing during its own snapshot. So the figure is the longest time in which two
//! nodes both waited for one write: the delay of a write on another node.
//!
//! The nodes share one disk. A second figure leaves out the time in which that disk has delayed an
//! unrelated sync, too.

use std::fs::File;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::{Arc, Mutex};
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

/// A sync of 4 KiB that takes longer is a stall of the disk, milliseconds.
const STALL: f64 = 50.0;

/// The start and the end of a wait.
type Interval = [f64; 2];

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

/// Syncs a file of its own, and records the stalls.
async fn find_stalls(file: File, stalls: Arc<Mutex<Vec<Interval>>>) {
    let file = Arc::new(file);
    loop {
        let (start, file) = (now(), Arc::clone(&file));
        let write = move || file.write_all_at(&[1; 4096], 0).and_then(|()| file.sync_data());
        let Ok(result) = tokio::task::spawn_blocking(write).await else { return };
        result.expect("the directory is writable");
        stalls.lock().expect("no panic").extend((now() - start > STALL).then(|| [start, now()]));
        sleep(PAUSE).await;
    }
}

fn overlap(one: &Interval, other: &Interval) -> Option<Interval> {
    Some([one[0].max(other[0]), one[1].min(other[1])]).filter(|[start, end]| start < end)
}

/// The longest time in which two nodes have both waited, without the `stalls`.
fn longest_wait(writes: &[Vec<Interval>; 3], stalls: &[Interval]) -> f64 {
    let length = |[start, end]: Interval| end - start;
    let net = |wait: Interval| {
        length(wait) - stalls.iter().filter_map(|it| overlap(&wait, it)).map(length).sum::<f64>()
    };
    let mut longest = 0.0;
    for [one, other] in [[0, 1], [0, 2], [1, 2]] {
        for write in &writes[one] {
            let waits = writes[other].iter().filter_map(|it| overlap(write, it));
            longest = waits.map(net).fold(longest, f64::max);
        }
    }
    longest
}

/// Returns the text for the table.
pub(crate) async fn measure(dir: &Path) -> String {
    let (sender, mut lines) = mpsc::channel(1 << 16);
    let (file, stalls) = (File::create(dir.join("stalls")), Arc::default());
    let probe = find_stalls(file.expect("the directory is writable"), Arc::clone(&stalls));
    let probe = tokio::spawn(probe);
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
    probe.abort();
    for process in &mut processes {
        process.kill().await.expect("the process is ours");
    }
    if are_done.contains(&false) {
        return format!("not finished after {TIMEOUT:?}");
    }
    let stalls = stalls.lock().expect("no panic");
    let [all, net] = [&[], &stalls[..]].map(|stalls| longest_wait(&writes, stalls));
    format!("{all:.0}; {net:.0} without stalls of the disk; {lost} of 3 leases ended")
}
