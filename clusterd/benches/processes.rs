//! Long runs with three processes, each on a loopback address of this machine. `docs/tests.md` has
//! the commands.
//!
//! - `etcd [SECONDS]` measures durable writes and their pause after a failure, beside etcd.
//! - `faults [SECONDS]` kills and stops processes, and checks the history for linearizability.
//! - `snapshots [MEGABYTES]` checks that a large snapshot delays no other node, and ends no lease.
//! - `steady [SECONDS]` checks that the leader stays on a loaded machine.

#[path = "processes/etcd.rs"]
mod etcd;
#[path = "processes/faults.rs"]
mod faults;
#[path = "../src/tests/history.rs"]
mod history;
#[path = "processes/load.rs"]
mod load;
#[path = "processes/snapshots.rs"]
mod snapshots;
#[path = "processes/speed.rs"]
mod speed;
#[path = "processes/steady.rs"]
mod steady;

use std::fs::File;
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use clusterd::Node;
use rustix::process::{Pid, Signal, kill_process};
use tokio::process::{Child, Command};

const IDS: [u32; 3] = [1, 2, 3];

#[tokio::main(flavor = "current_thread")]
async fn main() {
    let arguments: Vec<String> = std::env::args().skip(1).filter(|it| it != "--bench").collect();
    let seconds = |text: &str| Duration::from_secs(text.parse().expect("a number of seconds"));
    match arguments.iter().map(String::as_str).collect::<Vec<_>>()[..] {
        [] | ["etcd"] => speed::compare(Duration::from_secs(5)).await,
        ["etcd", time] => speed::compare(seconds(time)).await,
        ["faults"] => faults::run(Duration::from_secs(600)).await,
        ["faults", time] => faults::run(seconds(time)).await,
        ["snapshots"] => snapshots::run(1000).await,
        ["snapshots", size] => snapshots::run(size.parse().expect("a number of megabytes")).await,
        ["steady"] => steady::run(Duration::from_secs(3600)).await,
        ["steady", time] => steady::run(seconds(time)).await,
        ["node", role, id, parent, dir] => {
            tracing_subscriber::fmt().with_writer(std::io::stderr).init();
            let (id, parent) = (id.parse().expect("an id"), parent.parse().expect("a process id"));
            let builder = Node::builder("bench", "the key of the benchmark");
            let builder =
                if role == "memory" { builder.port(5415) } else { builder.state_dir(dir) };
            let node = builder.voters(IDS.map(|id| (id, host(parent, id)))).start(id).await;
            let node = node.expect("the node starts");
            match role {
                "speed" => speed::serve(node).await,
                "faults" => faults::serve(node).await,
                "snapshots" => snapshots::serve(node).await,
                _ => steady::serve(node).await,
            }
        }
        _ => panic!("usage: processes etcd|faults|steady [SECONDS], or snapshots [MEGABYTES]"),
    }
}

/// The address of a node. Each run has other ones.
fn host(parent: u32, id: u32) -> String {
    format!("127.{}.{}.{id}", 1 + parent / 256 % 250, parent % 256)
}

/// A directory on the disk of the build, because `/tmp` may be in memory.
fn scratch() -> tempfile::TempDir {
    tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).expect("the directory is writable")
}

fn start_node(role: &str, id: u32, dir: &Path) -> Child {
    let mut command = Command::new(std::env::current_exe().expect("this program has a file"));
    command.args(["node", role, &id.to_string(), &std::process::id().to_string()]);
    command.arg(dir.join(id.to_string())).stdin(Stdio::piped()).stdout(Stdio::piped());
    let log = File::options().append(true).create(true).open(dir.join(format!("{role}{id}.log")));
    command.stderr(log.expect("the directory is writable"));
    command.kill_on_drop(true).spawn().expect("this program starts")
}

fn signal(child: &Child, signal: Signal) {
    let pid = child.id().and_then(|id| Pid::from_raw(id.try_into().ok()?));
    kill_process(pid.expect("the process runs"), signal).expect("the process is ours");
}
