//! Durable writes of 100 bytes, with the library and with etcd. Both acknowledge a write after two
//! of three nodes have called `fsync`. The systems take turns, and each node is the writer once.

use std::time::{Duration, Instant};

use clusterd::{Map, Node};
use rustix::process::Signal;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::process::Child;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use crate::load::Probe;
use crate::{IDS, etcd, scratch, signal, start_node};

/// After a failure, a write to etcd is repeated after this time, because a lost one would wait 7 s.
const ETCD_RETRY: Duration = Duration::from_millis(100);

/// Time for a stopped process to return to its cluster.
const RECOVERY: Duration = Duration::from_secs(4);

/// Number of times that each process is stopped.
const STOPS: usize = 3;

enum Writer {
    Library(Map<String, String>),
    Etcd(u32, Option<etcd::Client>),
}

impl Writer {
    /// Writes until it has succeeded. Without time for a measurement, it repeats early.
    async fn put(&mut self, key: &str, retries_early: bool) {
        let value = "x".repeat(100);
        let limit = if retries_early { ETCD_RETRY } else { Duration::from_secs(10) };
        loop {
            match self {
                Self::Library(map) if map.put(key.into(), value.clone()).await.is_ok() => return,
                Self::Library(_) => {}
                Self::Etcd(id, client @ None) => *client = etcd::Client::connect(*id).await.ok(),
                Self::Etcd(_, Some(client)) => {
                    match timeout(limit, client.put(key, &value)).await {
                        Ok(Ok(true)) => return,
                        Ok(Ok(false) | Err(_)) | Err(_) => *self = self.another(),
                    }
                }
            }
        }
    }

    fn another(&self) -> Self {
        match self {
            Self::Library(map) => Self::Library(map.clone()),
            Self::Etcd(id, _) => Self::Etcd(*id, None),
        }
    }

    /// Returns writes per second and the median latency in milliseconds. Each writer writes at
    /// least once.
    async fn measure(&self, writers: u32, time: Duration) -> [f64; 2] {
        let (start, mut tasks) = (Instant::now(), JoinSet::new());
        for number in 0..writers {
            let mut writer = self.another();
            tasks.spawn(async move {
                let mut latencies = Vec::new();
                while latencies.is_empty() || start.elapsed() < time {
                    let before = Instant::now();
                    writer
                        .put(&format!("{number}/{}", latencies.len() % 100), time.is_zero())
                        .await;
                    latencies.push(before.elapsed());
                }
                latencies
            });
        }
        let mut latencies = tasks.join_all().await.concat();
        latencies.sort();
        let count = f64::from(u32::try_from(latencies.len()).unwrap_or(u32::MAX));
        [count / start.elapsed().as_secs_f64(), latencies[latencies.len() / 2].as_secs_f64() * 1e3]
    }
}

/// Measures inside a node, for each line of standard input.
pub(crate) async fn serve(node: Node) {
    let writer = Writer::Library(node.map("speed").await.expect("the map opens"));
    let read = || std::io::stdin().lines().next();
    while let Ok(Some(Ok(line))) = tokio::task::spawn_blocking(read).await {
        let (writers, time) = serde_json::from_str(&line).expect("a request");
        println!("{:?}", writer.measure(writers, time).await);
    }
}

struct System {
    name: &'static str,
    processes: [Child; 3],
}

impl System {
    async fn measure(&mut self, index: usize, writers: u32, time: Duration) -> [f64; 2] {
        let Child { stdin: Some(input), stdout: Some(output), .. } = &mut self.processes[index]
        else {
            return Writer::Etcd(IDS[index], None).measure(writers, time).await;
        };
        let request = serde_json::to_string(&(writers, time)).expect("numbers") + "\n";
        input.write_all(request.as_bytes()).await.expect("the node runs");
        let line = BufReader::new(output).lines().next_line().await.expect("the node runs");
        serde_json::from_str(&line.expect("the node runs")).expect("a result")
    }
}

pub(crate) async fn compare(time: Duration) {
    let dir = scratch();
    let mut systems = [
        System { name: "library", processes: IDS.map(|id| start_node("speed", id, dir.path())) },
        System { name: "etcd", processes: IDS.map(|id| etcd::start(id, dir.path())) },
    ];
    for system in &mut systems {
        let first = timeout(Duration::from_secs(60), system.measure(0, 1, Duration::from_secs(1)));
        first.await.expect("the cluster forms");
    }
    let probe = Probe::start(dir.path());
    println!("| system | node | writes/s, 64 writers | latency, 1 writer | pauses when it stops |");
    for (index, id) in IDS.into_iter().enumerate() {
        for system in &mut systems {
            let [rate, _] = system.measure(index, 64, time).await;
            let [_, latency] = system.measure(index, 1, time).await;
            let mut pauses = Vec::new();
            for _ in 0..STOPS {
                // A stopped process is silent, like a host without power.
                signal(&system.processes[index], Signal::STOP);
                pauses.push(system.measure((index + 1) % 3, 1, Duration::ZERO).await[1]);
                signal(&system.processes[index], Signal::CONT);
                sleep(RECOVERY).await;
            }
            println!("| {} | {id} | {rate:.0} | {latency:.2} ms | {pauses:.0?} ms |", system.name);
        }
    }
    println!("{}", probe.report());
}
