//! Durable writes and linearizable reads of 100 bytes: the library, etcd, hiqlite and the floor.
//! All acknowledge a write after two of three processes have synced it, and all except the floor
//! encrypt between the nodes. The systems take turns, and each node is the client once.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use clusterd::{Map, Node};
use rustix::process::Signal;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::process::Child;
use tokio::time::{sleep, timeout};

use crate::calls::{self, Caller, Request, Row, spread};
use crate::distance::{self, Site};
use crate::floor::Floor;
use crate::load::Probe;
use crate::{IDS, etcd, hiqlite, network, scratch, signal, snapshot, start_node_with};

/// After a failure, a write to etcd is repeated after this time, because a lost one would wait 7 s.
const ETCD_RETRY: Duration = Duration::from_millis(100);

/// Time for a stopped process to return to its cluster.
const RECOVERY: Duration = Duration::from_secs(2);

/// A process is stopped this long after the writes have begun. They end after the second time.
const STOP_AFTER: Duration = Duration::from_millis(200);
const STOP_WINDOW: Duration = Duration::from_millis(1200);

/// Each row with its argument and its title.
const ROWS: [(Row, &str, &str); 8] = [
    (Row::Write, "write", "one durable write, ms"),
    (Row::Read, "read", "one linearizable read, ms"),
    (Row::Writers, "writers", "64 writers, writes per second"),
    (Row::Large, "large", "8 writers with values of 64 KiB, writes per second"),
    (Row::LostFollower, "follower", "a follower is lost: longest write, ms"),
    (Row::LostSequencer, "sequencer", "the ordering node is lost: longest write, ms"),
    (Row::Distance, "distance", "a follower is 50 ms away: longest write, ms"),
    (Row::Snapshot, "snapshot", "a snapshot of 1 GB: longest write on another node, ms"),
];

pub(crate) enum Client {
    Library(u32, Map<String, String>),
    Etcd(String, Option<etcd::Client>),
    Floor(Arc<Floor>),
}

impl Client {
    pub(crate) async fn library(node: &Node) -> Self {
        Self::Library(node.id(), node.map("speed").await.expect("the map opens"))
    }

    async fn reply(&self, request: Request) -> f64 {
        match (request, self) {
            (Request::Measure(row, time), _) => calls::measure(self, row, time).await,
            (Request::Orders, Self::Library(id, map)) => {
                (map.status().sequencer == Some(*id)).into()
            }
            (Request::Orders, Self::Etcd(host, _)) => {
                let is_leader = async { etcd::Client::connect(host).await?.is_leader().await };
                is_leader.await.unwrap_or(false).into()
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

impl Caller for Client {
    async fn call(&mut self, row: Row, key: String) {
        let value = row.value();
        let is_loss = matches!(row, Row::LostFollower | Row::LostSequencer);
        let limit = if is_loss { ETCD_RETRY } else { Duration::from_secs(10) };
        loop {
            let has_succeeded = match (&mut *self, &value) {
                (Self::Library(_, map), Some(it)) => map.put(key.clone(), it.clone()).await.is_ok(),
                (Self::Library(_, map), None) => map.get(&key).await.is_ok(),
                (Self::Floor(floor), _) => floor.write().is_ok(),
                (Self::Etcd(host, client @ None), _) => {
                    *client = etcd::Client::connect(host).await.ok();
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
            Self::Etcd(host, _) => Self::Etcd(host.clone(), None),
            Self::Floor(floor) => Self::Floor(Arc::clone(floor)),
        }
    }
}

/// A node that is its own client, or a server of etcd.
struct Process {
    child: Child,
    host: String,
}

impl Process {
    async fn request(&mut self, request: Request) -> f64 {
        let Child { stdin: Some(input), stdout: Some(output), .. } = &mut self.child else {
            return Client::Etcd(self.host.clone(), None).reply(request).await;
        };
        let request = serde_json::to_string(&request).expect("numbers") + "\n";
        input.write_all(request.as_bytes()).await.expect("the node runs");
        let line = BufReader::new(output).lines().next_line().await.expect("the node runs");
        line.expect("the node runs").parse().expect("a number")
    }
}

/// The columns of the table.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Kind {
    Floor,
    Library,
    Daemon,
    Etcd,
    Hiqlite,
}

const KINDS: [Kind; 5] = [Kind::Floor, Kind::Library, Kind::Daemon, Kind::Etcd, Kind::Hiqlite];

impl Kind {
    const fn role(self) -> &'static str {
        match self {
            Self::Floor => "floor",
            Self::Library => "speed",
            Self::Daemon => "daemon",
            Self::Etcd => "etcd",
            Self::Hiqlite => "hiqlite",
        }
    }

    fn has(self, row: Row) -> bool {
        match self {
            Self::Floor => row == Row::Write,
            Self::Daemon => row != Row::Distance,
            Self::Library | Self::Etcd => true,
            Self::Hiqlite => {
                matches!(row, Row::Write | Row::Read | Row::Writers) && hiqlite::program().is_some()
            }
        }
    }
}

struct System {
    kind: Kind,
    processes: [Process; 3],
}

impl System {
    async fn start(kind: Kind, dir: &Path, site: Option<&Site>) -> Self {
        let dir = dir.join(kind.role());
        std::fs::create_dir(&dir).expect("the directory is writable");
        let mut processes = IDS.map(|id| {
            let child = match kind {
                Kind::Etcd => etcd::start(id, &dir, site),
                Kind::Hiqlite => hiqlite::start(id, &dir),
                Kind::Floor | Kind::Library | Kind::Daemon => {
                    start_node_with(kind.role(), id, &dir, site)
                }
            };
            Process { child, host: format!("{}.{id}", network(site)) }
        });
        for time in [Duration::ZERO, STOP_WINDOW] {
            let first = processes[0].request(Request::Measure(Row::Write, time));
            timeout(Duration::from_secs(60), first).await.expect("the cluster forms");
        }
        Self { kind, processes }
    }

    /// The index of the process that orders the writes.
    async fn sequencer(&mut self) -> usize {
        let search = async {
            loop {
                for (index, process) in self.processes.iter_mut().enumerate() {
                    if process.request(Request::Orders).await > 0.0 {
                        return index;
                    }
                }
                sleep(STOP_AFTER).await;
            }
        };
        timeout(Duration::from_secs(90), search).await.expect("a node orders the writes")
    }

    /// Stops a process during the writes of another one. It is silent, like a host without power.
    async fn lose(&mut self, row: Row, indexes: [usize; 2]) -> f64 {
        let [lost, writer] = self.processes.get_disjoint_mut(indexes).expect("they differ");
        let stop = async {
            sleep(STOP_AFTER).await;
            signal(&lost.child, Signal::STOP);
        };
        let (longest, ()) = tokio::join!(writer.request(Request::Measure(row, STOP_WINDOW)), stop);
        signal(&lost.child, Signal::CONT);
        sleep(RECOVERY).await;
        longest
    }

    async fn measure(&mut self, row: Row, round: usize, time: Duration) -> f64 {
        let writer = match row {
            Row::LostFollower => {
                let first = self.sequencer().await;
                return self.lose(row, [(first + 1) % 3, (first + round % 2 * 2) % 3]).await;
            }
            Row::LostSequencer => {
                let first = self.sequencer().await;
                return self.lose(row, [first, (first + 1 + round % 2) % 3]).await;
            }
            Row::Distance => {
                while self.sequencer().await == 2 {
                    self.lose(Row::LostSequencer, [2, 0]).await;
                }
                round % 2
            }
            Row::Write | Row::Read | Row::Writers | Row::Large | Row::Snapshot => round,
        };
        self.processes[writer].request(Request::Measure(row, time)).await
    }
}

/// The result of each round.
#[derive(Default)]
struct Table(BTreeMap<(Row, Kind), Vec<f64>>);

impl Table {
    /// Starts the systems that have these rows, and lets them take turns.
    async fn measure(&mut self, rows: &[Row], time: Duration, site: Option<&Site>) {
        let (dir, mut systems) = (scratch(), Vec::new());
        for kind in KINDS.into_iter().filter(|kind| rows.iter().any(|row| kind.has(*row))) {
            systems.push(System::start(kind, dir.path(), site).await);
        }
        for &row in rows {
            for round in 0..IDS.len() {
                for system in systems.iter_mut().filter(|it| it.kind.has(row)) {
                    let result = system.measure(row, round, time).await;
                    self.0.entry((row, system.kind)).or_default().push(result);
                }
            }
            self.print(row);
        }
        for process in systems.iter_mut().flat_map(|it| &mut it.processes) {
            process.child.kill().await.expect("the process is ours");
        }
    }

    fn print(&self, row: Row) {
        let spread = |row, kind| self.0.get(&(row, kind)).cloned().map(spread);
        let median = |row, kind| spread(row, kind).map_or(f64::NAN, |it| it[1]);
        let ratio = |of, kind| median(row, Kind::Library) / median(of, kind);
        let (digits, ratio) = match row {
            Row::Write => {
                let [floor, etcd] = [Kind::Floor, Kind::Etcd].map(|kind| ratio(row, kind));
                (2, format!("{floor:.2} times the floor; {etcd:.2} of etcd's time"))
            }
            Row::Read => (3, format!("{:.2} of a write", ratio(Row::Write, Kind::Library))),
            Row::Writers | Row::Large => (0, format!("{:.1} times etcd", ratio(row, Kind::Etcd))),
            Row::LostFollower | Row::LostSequencer | Row::Distance | Row::Snapshot => {
                (0, String::new())
            }
        };
        let cell =
            |it: [f64; 3]| format!("{:.digits$} ({:.digits$}–{:.digits$})", it[1], it[0], it[2]);
        let cells = KINDS.map(|kind| spread(row, kind).map(cell).unwrap_or_default());
        println!("| {} | {} | {ratio} |", title(row), cells.join(" | "));
    }
}

fn title(row: Row) -> &'static str {
    ROWS.iter().find(|it| it.0 == row).map_or("", |it| it.2)
}

/// Prints the rows with these names, or all rows.
pub(crate) async fn compare(time: Duration, names: &[&str]) {
    let all = ROWS.map(|it| it.1);
    assert!(names.iter().all(|name| all.contains(name)), "the rows are {all:?}");
    let hiqlite = hiqlite::describe();
    // A read is compared with a write.
    let is_wanted = |name: &str| {
        names.is_empty() || names.contains(&name) || (name == "write" && names.contains(&"read"))
    };
    let mut rows: Vec<Row> = ROWS.iter().filter(|it| is_wanted(it.1)).map(|it| it.0).collect();
    let has_snapshot = rows.pop_if(|row| *row == Row::Snapshot).is_some();
    let has_distance = rows.pop_if(|row| *row == Row::Distance).is_some();
    if has_distance {
        distance::isolate();
    }
    let (dir, mut table) = (scratch(), Table::default());
    let probe = Probe::start(dir.path());
    let systems = "floor | library | behind a daemon | etcd | hiqlite";
    println!("| median (span) | {systems} | ratio of the library |");
    println!("|---|---|---|---|---|---|---|");
    table.measure(&rows, time, None).await;
    if has_distance {
        table.measure(&[Row::Distance], time, Some(&Site::create().await)).await;
    }
    if has_snapshot {
        let result = snapshot::measure(dir.path()).await;
        println!("| {} | | {result} | | | | |", title(Row::Snapshot));
    }
    println!("{hiqlite}");
    println!("{}", probe.report());
}
