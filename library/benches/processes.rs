//! Long runs with three processes, each on a loopback address of this machine. `docs/tests.md` has
//! the commands.
//!
//! - `etcd [SECONDS] [ROW…]` measures writes, reads and pauses, beside etcd. The rows are `write`,
//!   `read`, `writers`, `large`, `follower`, `sequencer`, `distance` and `snapshot`, or
//!   all. If `HIQLITE_NODE` names the program of `tests/hiqlite`, the first three include hiqlite.
//! - `scale [ROW…]` measures the library alone. The rows are `one`, `prefixes`, `watches`,
//!   `guests`, `keys` and `maps`, or all.
//! - `faults [SECONDS]` kills and stops processes, and checks the history for linearizability.
//! - `steady [SECONDS]` checks that the leader stays on a loaded machine.

#[path = "processes/calls.rs"]
mod calls;
#[path = "processes/distance.rs"]
mod distance;
#[path = "processes/etcd.rs"]
mod etcd;
#[path = "processes/faults.rs"]
mod faults;
#[path = "processes/floor.rs"]
mod floor;
#[path = "../tests/founding/operator.rs"]
mod founding;
#[path = "processes/hiqlite.rs"]
mod hiqlite;
#[path = "../src/tests/history.rs"]
mod history;
#[path = "processes/load.rs"]
mod load;
#[path = "processes/scale.rs"]
mod scale;
#[path = "processes/snapshot.rs"]
mod snapshot;
#[path = "processes/speed.rs"]
mod speed;
#[path = "processes/steady.rs"]
mod steady;

use std::ffi::OsStr;
use std::fs::File;
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use clusterd::Node;
use rustix::process::{Pid, Signal, kill_process};
use tokio::process::{Child, Command};

use self::distance::Site;
use self::speed::Client;

const IDS: [u32; 3] = [1, 2, 3];

/// A token timeout like that of a daemon.
const DAEMON_TIMEOUT: Duration = Duration::from_secs(8);

/// The default time of one turn of a system.
const TURN: Duration = Duration::from_secs(2);

#[tokio::main(flavor = "current_thread")]
async fn main() {
    let arguments: Vec<String> = std::env::args().skip(1).filter(|it| it != "--bench").collect();
    let seconds = |text: &str| Duration::from_secs(text.parse().expect("a number of seconds"));
    match arguments.iter().map(String::as_str).collect::<Vec<_>>()[..] {
        [] => speed::compare(TURN, &[]).await,
        ["etcd", time, ref rows @ ..] if time.starts_with(char::is_numeric) => {
            speed::compare(seconds(time), rows).await;
        }
        ["etcd", ref rows @ ..] => speed::compare(TURN, rows).await,
        ["scale", ref rows @ ..] => scale::measure(scratch().path(), rows).await,
        ["faults"] => faults::run(Duration::from_secs(600)).await,
        ["faults", time] => faults::run(seconds(time)).await,
        ["steady"] => steady::run(Duration::from_secs(3600)).await,
        ["steady", time] => steady::run(seconds(time)).await,
        ["node", role, id, network, dir] => {
            tracing_subscriber::fmt().with_writer(std::io::stderr).init();
            serve(role, id.parse().expect("an id"), network, Path::new(dir)).await;
        }
        _ => panic!("usage: processes etcd|scale|faults|steady [SECONDS]"),
    }
}

async fn serve(role: &str, id: u32, network: &str, dir: &Path) {
    if role == "floor" {
        let floor = floor::Floor::start(network, id, dir).expect("the socket and the file open");
        return Client::Floor(floor.into()).serve().await;
    }
    let builder = Node::builder("bench", "the key of the benchmark");
    let builder = match role {
        "memory" => builder.port(5415),
        "scale" => builder.port(5455).state_dir(dir).admit_guests(),
        "snapshot" => builder.port(5445).state_dir(dir),
        "daemon" => builder.port(5425).failure_timeout(DAEMON_TIMEOUT).run_dir(dir),
        _ => builder.state_dir(dir),
    };
    // A restarted node finds its directory, and founds nothing.
    let state_dir = if role == "daemon" { dir.join("program") } else { dir.to_owned() };
    let is_founder = id == 1 && role != "memory" && !state_dir.join("replicas.redb").exists();
    std::fs::create_dir_all(&state_dir).expect("the directory is writable");
    if is_founder {
        founding::found(&state_dir);
    }
    let builder = builder.voters(IDS.map(|id| (id, format!("{network}.{id}"))));
    let started = std::time::Instant::now();
    let node = builder.clone().start(id).await.expect("the node starts");
    match role {
        "speed" => Client::library(&node).await.serve().await,
        "daemon" => {
            // The embedded node is the code of the daemon, and needs no root.
            let program = Node::connect("program").run_dir(dir).state_dir(state_dir);
            let program = program.start().await.expect("the daemon runs");
            Client::library(&program).await.serve().await;
        }
        "scale" => scale::serve(node, builder, started).await,
        "snapshot" => snapshot::serve(node).await,
        "faults" => faults::serve(node).await,
        _ => steady::serve(node).await,
    }
}

/// The addresses of the nodes without their last number, which is the id. Each run has other ones.
fn network(site: Option<&Site>) -> String {
    let pid = std::process::id();
    let loopback = || format!("127.{}.{}", 1 + pid / 256 % 250, pid % 256);
    site.map_or_else(loopback, |_| distance::NETWORK.to_owned())
}

/// Runs a program for a node. With a distant site, the last node is there.
fn command(program: impl AsRef<OsStr>, id: u32, site: Option<&Site>) -> Command {
    let Some(site) = site.filter(|_| id == IDS[2]) else { return Command::new(program) };
    let mut command = site.command();
    command.arg(program);
    command
}

/// A directory on the disk of the build, because `/tmp` may be in memory.
fn scratch() -> tempfile::TempDir {
    tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).expect("the directory is writable")
}

fn start_node(role: &str, id: u32, dir: &Path) -> Child {
    start_node_with(role, id, dir, None)
}

fn start_node_with(role: &str, id: u32, dir: &Path, site: Option<&Site>) -> Child {
    let mut command = command(std::env::current_exe().expect("this program has a file"), id, site);
    command.args(["node", role, &id.to_string(), &network(site)]);
    command.arg(dir.join(id.to_string())).stdin(Stdio::piped()).stdout(Stdio::piped());
    let log = File::options().append(true).create(true).open(dir.join(format!("{role}{id}.log")));
    command.stderr(log.expect("the directory is writable"));
    command.kill_on_drop(true).spawn().expect("this program starts")
}

fn signal(child: &Child, signal: Signal) {
    let pid = child.id().and_then(|id| Pid::from_raw(id.try_into().ok()?));
    kill_process(pid.expect("the process runs"), signal).expect("the process is ours");
}
