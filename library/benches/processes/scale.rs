//! The rows that only the library has: guests, many watches, many maps, and a million keys.
//!
//! The first of three processes measures. The others only have their replicas.

use std::path::Path;
use std::time::{Duration, Instant};

use clusterd::{Batch, Builder, Change, Map, Node};
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::process::Child;
use tokio::task::JoinSet;
use tokio::time::timeout;

use crate::calls::{self, Caller, Row, spread};
use crate::{IDS, start_node};

const ROWS: [&str; 6] = ["one", "prefixes", "watches", "guests", "keys", "maps"];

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

/// The line that the first process reads.
#[derive(Serialize, Deserialize)]
struct Plan {
    rows: Vec<String>,
    processes: [u32; 3],
}

impl Plan {
    fn has(&self, row: &str) -> bool {
        self.rows.is_empty() || self.rows.iter().any(|it| it == row)
    }

    /// The processor time of all three processes so far, microseconds.
    fn processor_time(&self) -> f64 {
        let ticks = |pid: &u32| -> f64 {
            let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).expect("it runs");
            stat.split(' ').skip(13).take(2).flat_map(str::parse::<f64>).sum()
        };
        self.processes.iter().map(ticks).sum::<f64>() * 1e4
    }

    /// Prints the time of one write, the rate of 64 writers, and the cost of each of their writes.
    async fn print(&self, title: &str, maps: &[Texts]) {
        let (writer, mut times) = (Writer(maps.to_vec()), Vec::new());
        let (mut rates, mut costs) = (Vec::new(), Vec::new());
        for _ in 0..3 {
            times.push(calls::measure(&writer, Row::Write, TURN).await);
        }
        for _ in 0..3 {
            let (start, before) = (Instant::now(), self.processor_time());
            let rate = calls::measure(&writer, Row::Writers, TURN).await;
            costs.push((self.processor_time() - before) / (rate * start.elapsed().as_secs_f64()));
            rates.push(rate);
        }
        let cells = [(times, 2), (rates, 0), (costs, 0)].map(|(results, digits)| {
            let [low, median, high] = spread(results);
            format!("{median:.digits$} ({low:.digits$}–{high:.digits$})")
        });
        println!("| {title} | {} |", cells.join(" | "));
    }
}

async fn open(node: &Node, name: &str) -> Texts {
    node.map(name).await.expect("the map opens")
}

/// The watches run beside the writers, so their work is part of the figures.
async fn watches(plan: &Plan, map: &Texts, title: &str, prefix: fn(usize) -> String) {
    let mut tasks = JoinSet::new();
    for number in 0..WATCHES {
        let mut watch = map.watch_prefix(prefix(number));
        watch.next().await.expect("the replica runs");
        tasks.spawn(async move {
            while !matches!(watch.next().await, Ok(Change::Reset { .. }) | Err(_)) {}
        });
    }
    plan.print(title, std::slice::from_ref(map)).await;
    assert!(tasks.try_join_next().is_none(), "a watch has lost changes");
}

async fn guests(plan: &Plan, builder: &Builder, map: &Texts) {
    let mut maps = Vec::new();
    for id in 101..=100 + GUESTS {
        let guest = builder.clone().start_guest(id).await.expect("the guest starts");
        maps.push(open(&guest, "0").await);
        guest.ready().await.expect("the guest runs");
        if maps.len() == 1 {
            plan.print("through a guest", &maps).await;
        }
    }
    let title = format!("{GUESTS} guests follow, in the same process");
    plan.print(&title, std::slice::from_ref(map)).await;
}

fn resident_megabytes() -> u64 {
    let status = std::fs::read_to_string("/proc/self/status").expect("this is Linux");
    let line = status.lines().find_map(|it| it.strip_prefix("VmRSS:")?.split_whitespace().next());
    line.and_then(|it| it.parse::<u64>().ok()).expect("the line exists") / 1000
}

/// The rows before the further maps are opened.
async fn single_maps(plan: &Plan, builder: &Builder, small: &Texts, large: &Texts) {
    if plan.has("one") {
        plan.print("one map", std::slice::from_ref(small)).await;
    }
    if plan.has("prefixes") {
        watches(plan, small, "1,000 watches with a prefix each", |it| format!("{it}/")).await;
    }
    if plan.has("watches") {
        watches(plan, small, "1,000 watches of all keys", |_| String::new()).await;
    }
    if plan.has("guests") {
        guests(plan, builder, small).await;
    }
    if plan.has("keys") {
        for first in (0..KEYS).step_by(BATCH) {
            let put = |all: Batch<_, _>, it| all.put(format!("key/{it}"), "x".repeat(100));
            while large.write((first..first + BATCH).fold(Batch::new(), put)).await.is_err() {}
        }
        plan.print("a map with a million keys", std::slice::from_ref(large)).await;
    }
}

async fn open_further(node: &Node, first: Texts) -> Vec<Texts> {
    let mut maps = vec![first];
    for name in 1..MAPS {
        maps.push(open(node, &name.to_string()).await);
    }
    maps
}

async fn lead(node: &Node, builder: &Builder, small: Texts, large: &Texts) {
    let line = tokio::task::spawn_blocking(|| std::io::stdin().lines().next()).await;
    let line = line.ok().flatten().and_then(Result::ok).expect("the parent writes a line");
    let plan: Plan = serde_json::from_str(&line).expect("a plan");
    small.ready().await.expect("the replica runs");
    single_maps(&plan, builder, &small, large).await;
    let mut maps = Vec::new();
    if plan.has("maps") {
        while small.put("next".to_owned(), String::new()).await.is_err() {}
        let start = Instant::now();
        maps = open_further(node, small).await;
        for map in &maps {
            map.ready().await.expect("the replica runs");
        }
        plan.print(&format!("{MAPS} maps, created in {:.1?}", start.elapsed()), &maps).await;
    }
    println!();
    keep(maps).await;
}

async fn keep(_maps: Vec<Texts>) {
    std::future::pending::<()>().await;
}

/// Runs inside a node. A restarted one reports its start.
pub(crate) async fn serve(node: Node, builder: Builder, start: Instant) {
    let large = open(&node, "large").await;
    if large.get_local(&"key/0".to_owned()).is_some() {
        large.ready().await.expect("the replica runs");
        let (time, memory) = (start.elapsed(), resident_megabytes());
        return println!("With a million keys, a node starts in {time:.2?}, and has {memory} MB.");
    }
    let small = open(&node, "0").await;
    if node.id() == IDS[0] {
        return lead(&node, &builder, small, &large).await;
    }
    let mut next = small.watch_prefix("next");
    while small.get_local(&"next".to_owned()).is_none() {
        next.next().await.expect("the replica runs");
    }
    keep(open_further(&node, small).await).await;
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

/// Prints the rows with these names, or all rows.
pub(crate) async fn measure(dir: &Path, rows: &[&str]) {
    assert!(rows.iter().all(|row| ROWS.contains(row)), "the rows are {ROWS:?}");
    let columns = "one durable write, ms | 64 writers, writes per second | processor time, µs each";
    println!("| median (span) | {columns} |");
    println!("|---|---|---|---|");
    let mut processes = IDS.map(|id| start_node("scale", id, dir));
    let rows = rows.iter().map(|row| (*row).to_owned()).collect();
    let plan = Plan { rows, processes: processes.each_ref().map(|it| it.id().expect("it runs")) };
    let line = serde_json::to_string(&plan).expect("names and numbers") + "\n";
    let input = processes[0].stdin.as_mut().expect("a pipe");
    input.write_all(line.as_bytes()).await.expect("the node runs");
    relay(&mut processes[0]).await;
    assert!(processes[0].try_wait().is_ok_and(|it| it.is_none()), "the node has failed");
    if plan.has("keys") {
        processes[0].kill().await.expect("the process is ours");
        relay(&mut start_node("scale", IDS[0], dir)).await;
    }
}
