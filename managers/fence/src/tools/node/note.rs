//! Notes of `fence_node` about its work, in the run directory. A `fenced` that restarts in the
//! meantime reads them, and does not fence the same node again.
//!
//! `fence_node` holds a lock on its note until it ends, however that happens.

use std::fs::File;
use std::io::{Read, Write};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use rustix::fs::{FlockOperation, flock};

/// Written when the fence devices have reported success.
const STOPPED: &str = "stopped";

/// Interval for checking whether `fence_node` has ended. No event reports a released lock: inotify
/// reports the closed file before the kernel releases its lock, and a thread that blocks on the
/// lock would keep `fenced` from exiting.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// A note about a node that this process fences.
#[derive(Debug)]
pub(crate) struct Note(File);

impl Note {
    /// `None` if another process fences the node, or if the file cannot be written: then a `fenced`
    /// that restarts fences the node again.
    pub(crate) fn new(run_dir: &Path, node: u32, incarnation: u64) -> Option<Self> {
        let mut file = os::file::open_lock(&path(run_dir, node)).ok()?;
        flock(&file, FlockOperation::NonBlockingLockExclusive).ok()?;
        file.set_len(0).and_then(|()| writeln!(file, "{incarnation}")).ok()?;
        Some(Self(file))
    }

    /// The fence devices have reported success.
    pub(crate) fn stopped(&mut self) {
        // As without a note.
        let _ = writeln!(self.0, "{STOPPED}");
    }
}

impl Drop for Note {
    fn drop(&mut self) {
        // Sets the time to the end of the process.
        let _ = writeln!(self.0);
    }
}

fn path(run_dir: &Path, node: u32) -> PathBuf {
    run_dir.join(format!("fence_node.{node}"))
}

/// Whether `fence_node` fences a node as it is in this incarnation, or has done so within the time
/// `recent`.
pub(crate) fn is_about(run_dir: &Path, node: u32, incarnation: u64, recent: Duration) -> bool {
    let Some((file, text)) = read(run_dir, node) else { return false };
    let ended = file.metadata().and_then(|it| it.modified());
    let age = ended.ok().and_then(|at| SystemTime::now().duration_since(at).ok());
    let same = text.lines().next().and_then(|line| line.parse().ok()) == Some(incarnation);
    same && (!is_free(&file) || age.is_none_or(|age| age < recent))
}

/// Waits for the end of `fence_node`. Returns whether it has stopped the node.
pub(crate) async fn result(run_dir: &Path, node: u32) -> bool {
    while let Some((file, text)) = read(run_dir, node) {
        if is_free(&file) {
            return text.lines().any(|line| line == STOPPED);
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    false
}

fn read(run_dir: &Path, node: u32) -> Option<(File, String)> {
    let (mut file, mut text) = (File::open(path(run_dir, node)).ok()?, String::new());
    file.read_to_string(&mut text).ok()?;
    Some((file, text))
}

fn is_free(file: &File) -> bool {
    flock(file, FlockOperation::NonBlockingLockShared).is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_note_covers_one_incarnation_and_expires() {
        let dir = std::env::temp_dir().join(format!("fence-notes-{}", std::process::id()));
        std::fs::create_dir_all(&dir).unwrap();
        let about = |incarnation, recent| is_about(&dir, 3, incarnation, recent);
        assert!(!about(1, Duration::MAX));
        let mut note = Note::new(&dir, 3, 1).unwrap();
        assert!(Note::new(&dir, 3, 1).is_none(), "one process at a time");
        assert!(about(1, Duration::ZERO) && !about(2, Duration::MAX));
        note.stopped();
        drop(note);
        // Until it executes its program, a process that another test starts shares the lock.
        assert!(result(&dir, 3).await && !result(&dir, 4).await);
        assert!(about(1, Duration::from_secs(60)) && !about(1, Duration::ZERO));
        std::fs::remove_dir_all(&dir).unwrap();
    }
}
