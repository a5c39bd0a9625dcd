//! `dlm_fenced`: tells `dlm_controld` when a lost node is proven to have stopped.
//!
//! `dlm_controld` calls it like a fence agent, and continues with the locks of the node only after
//! exit status 0. See [`crate::dlm`] for what counts as a proof.

use std::ffi::OsString;
use std::io::{self, Read};
use std::path::Path;
use std::time::{Duration, Instant};

use client::NodeState;
use lexopt::prelude::*;
use runtime::log::{self, LogFile};
use tracing::info;

use super::HostPaths;
use crate::dlm::{Lost, Membership, NextStep};
use crate::shell::control::{Answer, Asker, ControlRequest, View};

const NAME: &str = "dlm_fenced";

const USAGE: &str = "\
Usage: dlm_fenced [options]

Proves to the lock manager of the kernel that a lost node has stopped.

dlm_controld calls this program for each lost node, if /etc/dlm/dlm.conf has the line
\"fence_all /usr/sbin/dlm_fenced\". It waits until fenced has a proof. Its log is
/var/log/cluster/dlm_fenced.log.

Standard input:
  node=<id>            The lost node
  fail_time=<seconds>  Unix time of the loss

Options:
  -n <id>              The lost node, instead of standard input
  -t <seconds>         Unix time of the loss, instead of standard input
  -V                   Print program version information, then exit
  -h                   Print this help, then exit

Exit status:
  0                    fenced has proof that the node has stopped
  1                    The request is incomplete or not supported, or the caller has ended

";

/// Interval for reading the membership again while nothing changes, and for repeating a request to
/// fence the node.
const REPEAT_INTERVAL: Duration = Duration::from_secs(5);

/// Lock spaces of this host and their nodes, as `dlm_controld` has configured the kernel.
const LOCK_SPACES: &str = "/sys/kernel/config/dlm/cluster/spaces";

/// Delay before the next attempt to connect.
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// Runs the program and returns its exit status.
pub async fn run(arguments: Vec<OsString>, paths: &HostPaths) -> u8 {
    let path = paths.log_dir.join("dlm_fenced.log");
    // `dlm_controld` discards standard error.
    let _ = log::start("fence", Some(LogFile { path, daemon: NAME }));
    let lost = match request(arguments) {
        Ok(Some(input)) => Lost::parse(&input).map_err(|why| why.to_string()),
        Ok(None) => return 0,
        Err(why) => Err(why.to_string()),
    };
    match lost {
        Ok(lost) => {
            let node = lost.node;
            info!(
                node,
                "waiting for the proof that node {node} has stopped since {}", lost.fail_time
            );
            let proof = wait(lost, paths).await;
            info!(node, "{proof}: the locks of node {node} may be recovered");
            0
        }
        Err(why) => {
            info!(error = why, "{why}");
            1
        }
    }
}

/// Returns the request as lines; `None` after `--help` or `--version`.
fn request(arguments: Vec<OsString>) -> Result<Option<String>, lexopt::Error> {
    let mut parser = lexopt::Parser::from_args(arguments);
    let mut input = String::new();
    while let Some(argument) = parser.next()? {
        match argument {
            Short('n') => input += &format!("node={}\n", parser.value()?.string()?),
            Short('t') => input += &format!("fail_time={}\n", parser.value()?.string()?),
            Short('h') | Long("help") => {
                print!("{USAGE}");
                return Ok(None);
            }
            Short('V') | Long("version") => {
                println!("{NAME} {}", env!("CARGO_PKG_VERSION"));
                return Ok(None);
            }
            other @ (Short(_) | Long(_) | Value(_)) => return Err(other.unexpected()),
        }
    }
    if input.is_empty() {
        io::stdin().read_to_string(&mut input).map_err(|why| why.to_string())?;
    }
    Ok(Some(input))
}

/// Returns the proof, as text. Waits for it across restarts of `fenced`.
async fn wait(mut lost: Lost, paths: &HostPaths) -> String {
    let (node, mut logged) = (lost.node, String::new());
    loop {
        let why = match follow(&mut lost, paths, &mut logged) {
            Ok(proof) => return proof,
            Err(why) => format!("fenced does not answer ({why}): systemctl start fenced"),
        };
        note(node, &mut logged, why);
        tokio::time::sleep(RETRY_DELAY).await;
    }
}

/// Logs a reason for waiting if it is new.
fn note(node: u32, logged: &mut String, why: String) {
    if *logged != why {
        info!(node, "{why}");
        *logged = why;
    }
}

/// Follows the state of the fence domain until it has a proof.
fn follow(lost: &mut Lost, paths: &HostPaths, logged: &mut String) -> io::Result<String> {
    let mut fenced = Asker::open(&paths.run_dir)?;
    fenced.set_reply_timeout(Some(REPEAT_INTERVAL))?;
    let mut view = View::default();
    let mut answer = fenced.ask(&ControlRequest::Follow);
    let mut requested: Option<Instant> = None;
    loop {
        match answer {
            Ok(Answer::Domain(new)) => view = *new,
            Ok(other) => return Err(io::Error::other(format!("unexpected answer {other:?}"))),
            Err(why) if is_timeout(&why) => {}
            Err(why) => return Err(why),
        }
        match lost.judge(&view, membership(paths, lost.node)?) {
            NextStep::Stopped(proof) => return Ok(proof),
            NextStep::Wait(why) => note(lost.node, logged, why),
            NextStep::Return(why) => {
                note(lost.node, logged, why);
                if has_locks(Path::new(LOCK_SPACES), lost.node) && is_due(&mut requested) {
                    let ask = ControlRequest::NeedsReboot { node: lost.node };
                    Asker::open(&paths.run_dir)?.look(&ask)?;
                }
            }
            NextStep::Fence { boot, why } => {
                note(lost.node, logged, why);
                if is_due(&mut requested) {
                    Asker::open(&paths.run_dir)?
                        .look(&ControlRequest::Guard { node: lost.node, boot })?;
                }
            }
        }
        answer = fenced.next_answer();
    }
}

/// Whether a request has to be sent or repeated now. `last` is the time of the last one.
fn is_due(last: &mut Option<Instant>) -> bool {
    let due = last.is_none_or(|at| at.elapsed() >= REPEAT_INTERVAL);
    if due {
        *last = Some(Instant::now());
    }
    due
}

/// Whether a node had locks in a lock space of this host. `dlm_controld` removes it from the lock
/// space when it has been fenced.
fn has_locks(spaces: &Path, node: u32) -> bool {
    std::fs::read_dir(spaces).is_ok_and(|mut spaces| {
        spaces.any(|it| it.is_ok_and(|it| it.path().join(format!("nodes/{node}")).exists()))
    })
}

fn is_timeout(why: &io::Error) -> bool {
    matches!(why.kind(), io::ErrorKind::WouldBlock | io::ErrorKind::TimedOut)
}

/// Queries the cluster daemon of this host.
fn membership(paths: &HostPaths, id: u32) -> io::Result<Membership> {
    let query = || -> Result<Membership, client::Error> {
        let mut daemon = super::connect(paths, NAME)?;
        let history = daemon.history()?;
        let node = daemon.nodes()?.into_iter().find(|node| node.id == id);
        let joins = history.iter().filter(|event| event.joined.contains(&id));
        let leaves = history.iter().filter(|event| event.left.iter().any(|(left, _)| *left == id));
        Ok(Membership {
            member: node
                .as_ref()
                .is_some_and(|node| matches!(node.state, NodeState::Member | NodeState::Leaving)),
            joined: node.and_then(|node| node.joined).or(joins.map(|event| event.at).next_back()),
            left: leaves.map(|event| event.at).next_back(),
        })
    };
    query().map_err(io::Error::other)
}

#[cfg(test)]
mod tests {
    use super::has_locks;

    #[test]
    fn a_node_has_locks_if_it_is_in_a_lock_space() {
        let dir = std::env::temp_dir().join(format!("lock-spaces-{}", std::process::id()));
        std::fs::create_dir_all(dir.join("data/nodes/2")).unwrap();
        std::fs::create_dir_all(dir.join("other/nodes/1")).unwrap();
        assert!(has_locks(&dir, 2) && !has_locks(&dir, 3));
        assert!(!has_locks(&dir.join("absent"), 2));
        std::fs::remove_dir_all(&dir).unwrap();
    }
}
