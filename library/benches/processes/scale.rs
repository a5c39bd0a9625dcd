//! The rows that only the library has: guests, many watches, many maps, and a million keys.
//!
//! The first of three processes measures. The others only have their replicas.

use std::path::Path;
use std::time::{Duration, Instant};

use clusterd::{Batch, Builder, Change, Map, Node};
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::Child;
use tokio::task::JoinSet;
use tokio::time::timeout;

use crate::calls::{self, Caller, Row, spread};
use crate::{IDS, start_node};

const MAPS: usize = 100;
const GUESTS: u32 = 20;
const WATCHES: usize = 1000;
const KEYS: usize = 1_000_000;

/// Number of keys in one write that fills the large map.
const BATCH: usize = 2000;

/// The time of one of three turns.
const TURN: Duration = Duration::from_secs(2);

/// The run fails without a line for this time.
const TIMEOUT: Duration = Duration::from_secs(180);

type Texts = Map<String, String>;

/// Writes to the maps in turn.
struct Writer(Vec<Texts>);

impl Caller for Writer {
    fn another(&self) -> Self {
        Self(self.0.clone())
    }

    async fn call(&mut self, row: Row, key: String) {
        let (map, value) = (&self.0[fastrand::usize(..self.0.len())], row.value());
        while map.put(key.clone(), value.clone().unwrap_or_default()).await.is_err() {}
    }
}

/// Prints the time of one write, and the rate of 64 writers.
async fn print(title: &str, maps: &[Texts]) {
    let (writer, mut cells) = (Writer(maps.to_vec()), Vec::new());
    for (row, digits) in [(Row::Write, 2), (Row::Writers, 0)] {
        let mut results = Vec::new();
        for _ in 0..3 {
            results.push(calls::measure(&writer, row, TURN).await);
        }
        let [low, median, high] = spread(results);
        cells.push(format!("{median:.digits$} ({low:.digits$}–{high:.digits$})"));
    }
    println!("| {title} | {} |", cells.join(" | "));
}

async fn open(node: &Node, name: &str) -> Texts {
    node.map(name).await.expect("the map opens")
}

/// The watches run beside the writers, so their work is part of the figures.
async fn watches(map: &Texts, title: &str, prefix: fn(usize) -> String) {
    let mut tasks = JoinSet::new();
    for number in 0..WATCHES {
        let mut watch = map.watch_prefix(prefix(number));
        watch.next().await.expect("the replica runs");
        tasks.spawn(async move {
            while !matches!(watch.next().await, Ok(Change::Reset { .. }) | Err(_)) {}
        });
    }
    print(title, std::slice::from_ref(map)).await;
    assert!(tasks.try_join_next().is_none(), "a watch has lost changes");
}

async fn guests(builder: &Builder, map: &Texts) {
    let mut maps = Vec::new();
    for id in 101..=100 + GUESTS {
        let guest = builder.clone().start_guest(id).await.expect("the guest starts");
        maps.push(open(&guest, "0").await);
        guest.ready().await.expect("the guest runs");
        if maps.len() == 1 {
            print("through a guest", &maps).await;
        }
    }
    print(&format!("{GUESTS} guests follow, in the same process"), std::slice::from_ref(map)).await;
}

fn resident_megabytes() -> u64 {
    let status = std::fs::read_to_string("/proc/self/status").expect("this is Linux");
    let line = status.lines().find_map(|it| it.strip_prefix("VmRSS:")?.split_whitespace().next());
    line.and_then(|it| it.parse::<u64>().ok()).expect("the line exists") / 1000
}

/// Runs inside a node. A restarted one reports its start.
pub(crate) async fn serve(node: Node, builder: Builder, start: Instant) {
    let large = open(&node, "large").await;
    if large.get_local(&"key/0".to_owned()).is_some() {
        large.ready().await.expect("the replica runs");
        let (time, memory) = (start.elapsed(), resident_megabytes());
        return println!("With a million keys, a node starts in {time:.2?}, and has {memory} MB.");
    }
    let mut maps = vec![open(&node, "0").await];
    if node.id() == IDS[0] {
        print("one map", &maps).await;
        watches(&maps[0], "1,000 watches with a prefix each", |it| format!("{it}/")).await;
        watches(&maps[0], "1,000 watches of all keys", |_| String::new()).await;
        guests(&builder, &maps[0]).await;
        for first in (0..KEYS).step_by(BATCH) {
            let put = |all: Batch<_, _>, it| all.put(format!("key/{it}"), "x".repeat(100));
            while large.write((first..first + BATCH).fold(Batch::new(), put)).await.is_err() {}
        }
        print("a map with a million keys", std::slice::from_ref(&large)).await;
        while maps[0].put("next".to_owned(), String::new()).await.is_err() {}
    }
    let mut next = maps[0].watch_prefix("next");
    while maps[0].get_local(&"next".to_owned()).is_none() {
        next.next().await.expect("the replica runs");
    }
    let start = Instant::now();
    for name in 1..MAPS {
        maps.push(open(&node, &name.to_string()).await);
    }
    if node.id() == IDS[0] {
        for map in &maps {
            map.ready().await.expect("the replica runs");
        }
        print(&format!("{MAPS} maps, created in {:.1?}", start.elapsed()), &maps).await;
        println!();
    }
    std::future::pending::<()>().await;
}

/// Prints the lines of a process, up to an empty one or its end.
async fn relay(process: &mut Child) {
    let mut lines = BufReader::new(process.stdout.take().expect("a pipe")).lines();
    while let Ok(Some(line)) = timeout(TIMEOUT, lines.next_line()).await.expect("the node replies")
    {
        println!("{line}");
        if line.is_empty() {
            break;
        }
    }
}

pub(crate) async fn measure(dir: &Path) {
    println!("| median (span) | one durable write, ms | 64 writers, writes per second |");
    println!("|---|---|---|");
    let mut processes = IDS.map(|id| start_node("scale", id, dir));
    relay(&mut processes[0]).await;
    assert!(processes[0].try_wait().is_ok_and(|it| it.is_none()), "the node has failed");
    processes[0].kill().await.expect("the process is ours");
    relay(&mut start_node("scale", IDS[0], dir)).await;
}
