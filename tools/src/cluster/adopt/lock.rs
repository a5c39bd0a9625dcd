//! Mutual exclusion of `cluster adopt` and `cluster upgrade` under Pacemaker, in the whole cluster.
//!
//! A run locks a file on its own host, and then tests that file on all other nodes. Of two runs, at
//! least one sees the other. The lock ends with its process, so a journal without a lock on any
//! node is abandoned.

use std::fs::File;

use rustix::fs::FlockOperation::NonBlockingLockExclusive;
use rustix::fs::flock;
use rustix::io::Errno;

use super::hosts::{Failure, Hosts, none};
use super::step::Step;
use crate::cluster::finding::Finding;
use crate::cluster::remote::hostname;

pub(super) const RUN_LOCK: &str = "/run/cluster-adopt.lock";

/// Why a run must not begin.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum Conflict {
    /// This node has another run.
    Running(String),
    /// A node does not answer, and may have one.
    Unknown(Failure),
}

impl Conflict {
    pub(super) fn finding(self) -> Finding {
        match self {
            Self::Running(node) => {
                let what = "an upgrade or a switch of the engine is still running there";
                Finding::problem([node], what, "wait until it has ended")
            }
            Self::Unknown(why) => Finding::new(
                format!("another run may be in progress on a node that does not answer: {why}"),
                "correct that, and run this again",
            ),
        }
    }
}

/// A user without access to the file takes no lock here. The steps still take theirs.
pub(super) fn lock() -> Result<Option<File>, Finding> {
    let lock = os::file::open_lock(RUN_LOCK.as_ref()).ok();
    if lock.as_ref().is_some_and(|it| flock(it, NonBlockingLockExclusive) == Err(Errno::WOULDBLOCK))
    {
        return Err(Conflict::Running(hostname()).finding());
    }
    Ok(lock)
}

/// Tests the lock on the nodes other than this host. The caller must already hold its own.
pub(super) fn require_alone(hosts: &mut dyn Hosts, others: &[String]) -> Result<(), Conflict> {
    let steps: Vec<_> = others.iter().map(|node| (node.clone(), Step::QueryRunLock)).collect();
    let mut failures = Vec::new();
    for (node, reply) in others.iter().zip(hosts.run(&steps)) {
        match reply {
            Ok(output) if output.is_empty() => {}
            Ok(_) => return Err(Conflict::Running(node.clone())),
            Err(why) => failures.push(format!("{node}: {why}")),
        }
    }
    none(failures).map_err(Conflict::Unknown)
}
