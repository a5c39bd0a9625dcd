//! Durable writes and linearizable reads of 100 bytes: the library, etcd and the floor. All three
//! acknowledge a write after two of three processes have synced it, and the first two encrypt
//! between the nodes. The systems take turns, and each node is the client once.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use clusterd::{Map, Node};
use rustix::process::Signal;
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::process::Child;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use crate::floor::Floor;
use crate::load::Probe;
use crate::{IDS, etcd, scratch, signal, start_node};

/// After a failure, a write to etcd is repeated after this time, because a lost one would wait 7 s.
const ETCD_RETRY: Duration = Duration::from_millis(100);

/// Time for a stopped process to return to its cluster.
const RECOVERY: Duration = Duration::from_secs(5);

/// A process is stopped this long after the writes have begun. They end after the second time.
const STOP_AFTER: Duration = Duration::from_millis(200);
const STOP_WINDOW: Duration = Duration::from_millis(1200);

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
enum Row {
    Write,
    Read,
    Writers,
    LostFollower,
    LostSequencer,
}

#[derive(Serialize, Deserialize)]
enum Request {
    /// The reply is the figure of the row.
    Measure(Row, Duration),
    /// The reply is 1 if this node orders the writes, and otherwise 0.
    Orders,
}

pub(crate) enum Client {
    Library(u32, Map<String, String>),
    Etcd(u32, Option<etcd::Client>),
    Floor(Arc<Floor>),
}

impl Client {
    pub(crate) async fn library(node: &Node) -> Self {
        Self::Library(node.id(), node.map("speed").await.expect("the map opens"))
    }

    /// Repeats one call until it has succeeded.
    async fn call(&mut self, row: Row, key: String) {
        let value = (row != Row::Read).then(|| "x".repeat(100));
        let is_loss = matches!(row, Row::LostFollower | Row::LostSequencer);
        let limit = if is_loss { ETCD_RETRY } else { Duration::from_secs(10) };
        loop {
            let has_succeeded = match (&mut *self, &value) {
                (Self::Library(_, map), Some(it)) => map.put(key.clone(), it.clone()).await.is_ok(),
                (Self::Library(_, map), None) => map.get(&key).await.is_ok(),
                (Self::Floor(floor), _) => floor.write().is_ok(),
                (Self::Etcd(id, client @ None), _) => {
                    *client = etcd::Client::connect(*id).await.ok();
                    continue;
                }
                (Self::Etcd(_, Some(client)), _) => {
                    let call = client.put_or_get(&key, value.as_deref());
                    matches!(timeout(limit, call).await, Ok(Ok(true)))
                }
            };
            if has_succeeded {
                return;
            }
            *self = self.another();
        }
    }

    fn another(&self) -> Self {
        match self {
            Self::Library(id, map) => Self::Library(*id, map.clone()),
            Self::Etcd(id, _) => Self::Etcd(*id, None),
            Self::Floor(floor) => Self::Floor(Arc::clone(floor)),
        }
    }

    /// Returns calls per second, or the median or the longest latency in milliseconds.
    async fn measure(&self, row: Row, time: Duration) -> f64 {
        let (start, mut tasks) = (Instant::now(), JoinSet::new());
        for number in 0..if row == Row::Writers { 64 } else { 1 } {
            let mut client = self.another();
            tasks.spawn(async move {
                let mut latencies = Vec::new();
                while latencies.is_empty() || start.elapsed() < time {
                    let before = Instant::now();
                    client.call(row, format!("{number}/{}", latencies.len() % 100)).await;
                    latencies.push(before.elapsed().as_secs_f64() * 1e3);
                }
                latencies
            });
        }
        let latencies = tasks.join_all().await.concat();
        let count = f64::from(u32::try_from(latencies.len()).unwrap_or(u32::MAX));
        let rate = count / start.elapsed().as_secs_f64();
        let [_, median, longest] = spread(latencies);
        match row {
            Row::Write | Row::Read => median,
            Row::Writers => rate,
            Row::LostFollower | Row::LostSequencer => longest,
        }
    }

    async fn reply(&self, request: Request) -> f64 {
        match (request, self) {
            (Request::Measure(row, time), _) => self.measure(row, time).await,
            (Request::Orders, Self::Library(id, map)) => {
                (map.status().sequencer == Some(*id)).into()
            }
            (Request::Orders, Self::Etcd(id, _)) => {
                let mut client = etcd::Client::connect(*id).await.expect("etcd runs");
                client.is_leader().await.expect("etcd runs").into()
            }
            (Request::Orders, Self::Floor(_)) => 0.0,
        }
    }

    /// Replies inside a node, to each line of standard input.
    pub(crate) async fn serve(self) {
        let read = || std::io::stdin().lines().next();
        while let Ok(Some(Ok(line))) = tokio::task::spawn_blocking(read).await {
            println!("{}", self.reply(serde_json::from_str(&line).expect("a request")).await);
        }
    }
}

/// The lowest value, the median and the highest value.
fn spread(mut values: Vec<f64>) -> [f64; 3] {
    values.sort_by(f64::total_cmp);
    [0, values.len() / 2, values.len() - 1].map(|index| values[index])
}

async fn request(process: &mut Child, index: usize, request: Request) -> f64 {
    let Child { stdin: Some(input), stdout: Some(output), .. } = process else {
        return Client::Etcd(IDS[index], None).reply(request).await;
    };
    let request = serde_json::to_string(&request).expect("numbers") + "\n";
    input.write_all(request.as_bytes()).await.expect("the node runs");
    let line = BufReader::new(output).lines().next_line().await.expect("the node runs");
    line.expect("the node runs").parse().expect("a number")
}

struct System {
    processes: [Child; 3],
    /// The results so far, for the rows that this system has.
    results: BTreeMap<Row, Vec<f64>>,
}

impl System {
    async fn start(role: &str, rows: &[Row], dir: &Path) -> Self {
        let dir = dir.join(role);
        std::fs::create_dir(&dir).expect("the directory is writable");
        let start =
            |id| if role == "etcd" { etcd::start(id, &dir) } else { start_node(role, id, &dir) };
        let mut processes = IDS.map(start);
        let first = request(&mut processes[0], 0, Request::Measure(Row::Write, RECOVERY / 5));
        timeout(Duration::from_secs(60), first).await.expect("the cluster forms");
        Self { processes, results: rows.iter().map(|row| (*row, Vec::new())).collect() }
    }

    /// The index of the process that orders the writes.
    async fn sequencer(&mut self) -> usize {
        let search = async {
            loop {
                for (index, process) in self.processes.iter_mut().enumerate() {
                    if request(process, index, Request::Orders).await > 0.0 {
                        return index;
                    }
                }
                sleep(STOP_AFTER).await;
            }
        };
        timeout(Duration::from_secs(90), search).await.expect("a node orders the writes")
    }

    /// Stops a process during the writes of another one. It is silent, like a host without power.
    async fn lose(&mut self, row: Row, round: usize) -> f64 {
        let first = self.sequencer().await;
        let (lost, writer) = match row {
            Row::LostSequencer => (first, (first + 1 + round % 2) % 3),
            Row::LostFollower | Row::Write | Row::Read | Row::Writers => {
                ((first + 1) % 3, (first + round % 2 * 2) % 3)
            }
        };
        let [lost, process] = self.processes.get_disjoint_mut([lost, writer]).expect("they differ");
        let stop = async {
            sleep(STOP_AFTER).await;
            signal(lost, Signal::STOP);
        };
        let writes = request(process, writer, Request::Measure(row, STOP_WINDOW));
        let (longest, ()) = tokio::join!(writes, stop);
        signal(lost, Signal::CONT);
        sleep(RECOVERY).await;
        longest
    }

    async fn measure(&mut self, row: Row, round: usize, time: Duration) {
        let result = match row {
            _ if !self.results.contains_key(&row) => return,
            Row::LostFollower | Row::LostSequencer => self.lose(row, round).await,
            Row::Write | Row::Read | Row::Writers => {
                request(&mut self.processes[round], round, Request::Measure(row, time)).await
            }
        };
        self.results.entry(row).or_default().push(result);
    }

    fn spread(&self, row: Row) -> Option<[f64; 3]> {
        self.results.get(&row).cloned().map(spread)
    }
}

fn print(systems: &[System; 4]) {
    let [floor, library, _, etcd] = systems;
    let median = |system: &System, row| system.spread(row).map_or(f64::NAN, |it| it[1]);
    let ratio = |row, other, of| median(library, row) / median(other, of);
    let write = [floor, etcd].map(|other| ratio(Row::Write, other, Row::Write));
    let write = format!("{:.2} times the floor; {:.2} of etcd's time", write[0], write[1]);
    let read = format!("{:.2} of a write", ratio(Row::Read, library, Row::Write));
    let writers = format!("{:.1} times etcd", ratio(Row::Writers, etcd, Row::Writers));
    println!("| median (span) | floor | library | behind a daemon | etcd | ratio of the library |");
    println!("|---|---|---|---|---|---|");
    for (row, name, digits, ratio) in [
        (Row::Write, "one durable write, ms", 2, write.as_str()),
        (Row::Read, "one linearizable read, ms", 2, &read),
        (Row::Writers, "64 writers, writes per second", 0, &writers),
        (Row::LostFollower, "a follower is lost: longest write, ms", 0, ""),
        (Row::LostSequencer, "the ordering node is lost: longest write, ms", 0, ""),
    ] {
        let cell =
            |it: [f64; 3]| format!("{:.digits$} ({:.digits$}–{:.digits$})", it[1], it[0], it[2]);
        let cells = systems.each_ref().map(|it| it.spread(row).map(cell).unwrap_or_default());
        println!("| {name} | {} | {ratio} |", cells.join(" | "));
    }
}

pub(crate) async fn compare(time: Duration) {
    let rows = [Row::Write, Row::Read, Row::Writers, Row::LostFollower, Row::LostSequencer];
    let dir = scratch();
    let mut systems = [
        System::start("floor", &[Row::Write], dir.path()).await,
        System::start("speed", &rows, dir.path()).await,
        System::start("daemon", &rows, dir.path()).await,
        System::start("etcd", &rows, dir.path()).await,
    ];
    let probe = Probe::start(dir.path());
    for row in rows {
        for round in 0..IDS.len() {
            for system in &mut systems {
                system.measure(row, round, time).await;
            }
        }
    }
    print(&systems);
    println!("{}", probe.report());
}
