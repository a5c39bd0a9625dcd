//! Restart of the master without a gap in its votes.
//!
//! The old process stores the state of its election and ends without withdrawing its vote, which
//! the cluster daemon counts until it expires. The new process continues with this state. For the
//! other nodes, the master has only paused, which the election tolerates for any time.

use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fs, io};

use serde::{Deserialize, Serialize};

use crate::election::Election;

/// `qdiskd.service` creates this file in the run directory before it restarts the daemon.
const REQUEST: &str = "qdiskd.restart";

/// File with the state in the run directory, which does not survive a reboot.
const STATE: &str = "qdiskd.state";

/// Files of the handover.
pub(super) struct Handover {
    run_dir: PathBuf,
    /// Name of the disk, and id of this node.
    block: (String, u32),
}

#[derive(Serialize, Deserialize)]
struct State {
    block: (String, u32),
    /// The vote has expired at this time, so nothing is gained by the state.
    until: Duration,
    election: Election,
}

impl Handover {
    pub(super) fn new(run_dir: &Path, disk: &str, me: u32) -> Self {
        let handover = Self { run_dir: run_dir.to_owned(), block: (disk.to_owned(), me) };
        // A request to an earlier process must not turn the next stop into a restart.
        handover.take_request();
        handover
    }

    /// Whether the service manager has announced a restart.
    pub(super) fn take_request(&self) -> bool {
        fs::remove_file(self.run_dir.join(REQUEST)).is_ok()
    }

    pub(super) fn store(&self, election: &Election, until: Duration) -> io::Result<()> {
        let state = State { block: self.block.clone(), until, election: election.clone() };
        fs::write(self.run_dir.join(STATE), serde_json::to_vec(&state)?)
    }

    /// The election of the previous process with the same block. It can be taken only once.
    pub(super) fn take(&self, now: Duration) -> Option<Election> {
        let path = self.run_dir.join(STATE);
        let text = fs::read(&path).ok().filter(|_| fs::remove_file(&path).is_ok())?;
        let state: State = serde_json::from_slice(&text).ok()?;
        (state.block == self.block && now < state.until).then_some(state.election)
    }
}
