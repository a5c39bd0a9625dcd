//! Tests against the drivers of Debian's kernel on two virtual machines. `tests/drivers` starts
//! this program.
//!
//! | test | subject |
//! |---|---|
//! | `contract` | the rules of `softdog` and `i6300esb`, also with `nowayout` |
//! | `sctp` | GFS2 continues when the first of two networks fails |
//! | `race` | a busy node does not lose the fence race that it should win |
//! | `drbd` | old data is not promoted after replication was cut |
//! | `watchdog` | a node is reset before the proof, although `fenced` ends and `wdctl` runs |
//! | `qdisk` | restart of `qdiskd`, a copy of the disk, and a reboot while all disks hang |
//! | `postgresql` | no commit is lost with the power of the primary, the standby, or both |

mod drbd;
mod postgresql;
mod quorum_disk;
mod race;
mod sctp;
mod watchdog;

use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Instant;
use std::{io, thread};

use lab::machines::Machines;

const NODES: [&str; 2] = ["node1", "node2"];

/// Beginning of the paths of the shared disks.
const DISKS: &str = "/dev/disk/by-id/scsi-0QEMU_QEMU_HARDDISK_";

type Test = fn(&Machines) -> io::Result<()>;

const TESTS: [(&str, Test); 7] = [
    ("contract", watchdog::contracts),
    ("sctp", sctp::test),
    ("race", race::test),
    ("drbd", drbd::test),
    ("watchdog", watchdog::fencing),
    ("qdisk", quorum_disk::test),
    ("postgresql", postgresql::test),
];

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();
    let done = match *arguments {
        // This one runs on a machine.
        ["--verify", path] => watchdog::verify(Path::new(path)),
        [dir, "-"] => run(PathBuf::from(dir), io::stdin().lines().map_while(Result::ok)),
        [dir] => run(PathBuf::from(dir), TESTS.iter().map(|(name, _)| (*name).to_owned())),
        [dir, ref names @ ..] => run(PathBuf::from(dir), names.iter().map(|it| (*it).to_owned())),
        [] => Err(io::Error::other("usage: kernel DIR [-|TEST...]")),
    };
    if let Err(why) = done {
        eprintln!("kernel: {why}");
        return ExitCode::FAILURE;
    }
    ExitCode::SUCCESS
}

fn run(dir: PathBuf, names: impl Iterator<Item = String>) -> io::Result<()> {
    let machines = Machines::new(dir)?;
    let mut failed = 0;
    for name in names {
        let found = TESTS.iter().find(|(known, _)| *known == name);
        let (_, test) = found.ok_or_else(|| io::Error::other(format!("no test {name:?}")))?;
        let began = Instant::now();
        match test(&machines) {
            Ok(()) => println!("{name}: passed after {} s", began.elapsed().as_secs()),
            Err(why) => {
                println!("{name}: FAILED: {why}");
                failed += 1;
                for node in NODES {
                    // A machine may be off.
                    let _ = machines.save_log(node, &format!("{name}-{node}"));
                }
            }
        }
    }
    ensure(failed == 0, &format!("{failed} failures"))
}

fn ensure(condition: bool, otherwise: &str) -> io::Result<()> {
    if condition { Ok(()) } else { Err(io::Error::other(otherwise)) }
}

/// Boots both machines, and runs a shell command on both at once.
fn on_both(machines: &Machines, line: &str) -> io::Result<()> {
    thread::scope(|scope| {
        let run = |node| machines.boot(node).and_then(|()| machines.run(node, line));
        let started = NODES.map(|node| scope.spawn(move || run(node).map(drop)));
        let panicked = |_| io::Error::other("a thread has panicked");
        started.into_iter().try_for_each(|it| it.join().map_err(panicked)?)
    })
}

/// A shell command that waits for a condition, for at most 500 seconds.
fn until(condition: &str) -> String {
    format!(
        "end=$(($(date +%s) + 500)); until {condition}; \
         do [ $(date +%s) -lt $end ] || exit; sleep 2; done"
    )
}

/// Stops the cluster, and installs a new one with these elements. `node` is the content of each
/// node, with `#` for its number.
fn configure(machines: &Machines, node: &str, elements: &str) -> io::Result<()> {
    let node = |id: &str| {
        let content = node.replace('#', id);
        format!("<clusternode name=\"node{id}\" nodeid=\"{id}\">{content}</clusternode>")
    };
    let nodes = ["1", "2"].map(node).concat();
    on_both(
        machines,
        &format!(
            "systemctl stop cman.target clusterd; rm -rf /var/lib/cluster/* && echo '<cluster \
             name=\"storage\" config_version=\"1\"><clusternodes>{nodes}</clusternodes>{elements}\
             </cluster>' >/etc/cluster/cluster.conf && sync"
        ),
    )
}

/// Fence method of a node, and the elements of two nodes with a power switch. The idle token would
/// keep an emulated processor busy.
const SWITCHED: (&str, &str) = (
    "<fence><method name=\"1\"><device name=\"switch\" port=\"node#\"/></method></fence>",
    "<cman two_node=\"1\" expected_votes=\"1\" realtime=\"no\"/>\
     <totem token=\"20000\" hold=\"1000\"/><fencedevices>\
     <fencedevice name=\"switch\" agent=\"fence_machine\" action=\"off\"/></fencedevices>",
);

/// Starts the cluster, and waits until both nodes are in the fence domain.
fn start(machines: &Machines) -> io::Result<()> {
    let joined = until("fence_tool ls | grep '^members  *1 2 *$'");
    on_both(machines, &format!("systemctl start cman.target; {joined}"))
}
