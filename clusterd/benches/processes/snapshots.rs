//! Node 1 leads and fills a map, until each node has stored a snapshot of the whole size. All nodes
//! make small writes in the meantime. A write may be slow only on the node that encodes its state.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use clusterd::{Map, Node, Safety};
use serde::{Deserialize, Serialize, Serializer};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, timeout_at};

use crate::load::Probe;
use crate::{IDS, scratch, start_node};

const LEASE: Safety = Safety::Lease(Duration::from_secs(2));
const VALUE_SIZE: usize = 128 << 10;
const WRITE_INTERVAL: Duration = Duration::from_millis(20);
const TARGET_MILLIS: usize = 200;

/// Time for the last node to write its file, and to remove the old one.
const STORE_TIME: Duration = Duration::from_secs(15);
const TIME_LIMIT: Duration = Duration::from_secs(1800);

/// Number of values that this process has encoded for snapshots.
static ENCODED: AtomicUsize = AtomicUsize::new(0);

#[derive(Clone, Deserialize)]
#[serde(transparent)]
struct Value(String);

impl Serialize for Value {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if std::thread::current().name() != Some("main") {
            ENCODED.fetch_add(1, Ordering::Relaxed);
        }
        serializer.serialize_str(&self.0)
    }
}

pub(crate) async fn serve(node: Node) {
    let line = std::io::stdin().lines().next().expect("a line").expect("a pipe");
    let keys = line.parse::<usize>().expect("a size").div_ceil(VALUE_SIZE);
    let map: Map<usize, Value> = node.map("large").await.expect("the map opens");
    node.ready().await.expect("the node runs");
    if node.id() == 1 {
        let (leader, map) = (node.lead("leader", LEASE).await.expect("the node runs"), map.clone());
        tokio::spawn(async move {
            leader.lost().await;
            println!("lost 1");
        });
        tokio::spawn(async move {
            for key in (1..=keys).cycle() {
                while map.put(key, Value("x".repeat(VALUE_SIZE))).await.is_err() {}
            }
        });
    }
    // The first write after a snapshot waits for the entries that have arrived during it.
    let mut encoded = [0; 2];
    loop {
        let start = Instant::now();
        while map.put(0, Value(String::new())).await.is_err() {}
        let now = ENCODED.load(Ordering::Relaxed);
        let kind = if encoded[0] == now { "other" } else { "own" };
        encoded = [encoded[1], now];
        println!("{kind} {}", start.elapsed().as_millis());
        println!("snapshot {}", node.status().replicas["map/large"].snapshot_bytes);
        sleep(WRITE_INTERVAL).await;
    }
}

pub(crate) async fn run(megabytes: usize) {
    let (dir, size, (sender, mut lines)) = (scratch(), megabytes * 1_000_000, mpsc::channel(1024));
    let (probe, start) = (Probe::start(dir.path()), Instant::now());
    let mut nodes = IDS.map(|id| (id, start_node("snapshots", id, dir.path())));
    for (id, node) in &mut nodes {
        let input = node.stdin.as_mut().expect("a pipe");
        input.write_all(format!("{size}\n").as_bytes()).await.expect("the node runs");
        let mut output = BufReader::new(node.stdout.take().expect("a pipe")).lines();
        let (id, sender) = (*id, sender.clone());
        tokio::spawn(async move {
            while let Ok(Some(line)) = output.next_line().await
                && sender.send((id, line)).await.is_ok()
            {}
        });
    }
    // The highest number of each kind, by node.
    let (mut highest, mut end) = (BTreeMap::<(String, u32), usize>::new(), start + TIME_LIMIT);
    let (mut writes, mut slow, mut is_complete) = (0, 0, false);
    while let Ok(Some((id, line))) = timeout_at(end, lines.recv()).await {
        let (kind, number) = line.split_once(' ').expect("two words");
        let number = number.parse().expect("a number");
        writes += usize::from(kind == "other");
        slow += usize::from(kind == "other" && number > TARGET_MILLIS);
        let slot = highest.entry((kind.to_owned(), id)).or_default();
        if number > *slot {
            *slot = number;
            println!("{:.1?}: node {id}: {line}", start.elapsed());
        }
        let has_stored = |id: &u32| highest.get(&("snapshot".to_owned(), *id)) >= Some(&size);
        is_complete = IDS.iter().all(has_stored);
        if is_complete {
            end = end.min(Instant::now() + STORE_TIME);
        }
    }
    drop(nodes);
    let of = |kind: &str| IDS.map(|id| highest.get(&(kind.to_owned(), id)).copied().unwrap_or(0));
    println!("{}", probe.report());
    println!("longest write during an own snapshot, ms: {:?}", of("own"));
    println!("longest other write, ms: {:?}", of("other"));
    println!("{slow} of {writes} other writes took more than {TARGET_MILLIS} ms");
    println!("lost leases: {}", of("lost")[0]);
    let has_passed = is_complete && slow == 0 && of("lost")[0] == 0;
    assert!(has_passed, "the logs are in {}", dir.keep().display());
}
