//! Keeps the record of the last quorum on disk, and describes the wait that it can cause.
//!
//! A thread of its own reads and writes the file, so no membership change waits for the disk. Only
//! the exit of the daemon does, because a clean leave changes the record.

mod file;

use std::path::PathBuf;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::time::Duration;

use confdb::load::corosync::Details;
use nix::unistd::{AccessFlags, access};
use quorum::Stored;
use tokio::sync::watch;
use totem::seal::ClusterKey;
use tracing::{info, warn};

use self::file::{Owner, RecordFile};
use super::Shell;
use super::keys::files::is_in_memory;
use crate::options::Options;
use crate::settings::Settings;

/// Longest wait for the disk at the start and at the exit.
const DISK_TIMEOUT: Duration = Duration::from_secs(3);

/// Delay before a failed write is retried.
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// Handle for the thread that owns the file.
#[derive(Debug)]
pub(super) struct Recorder {
    dir: PathBuf,
    owner: Owner,
    stored: Stored,
    /// Whether a reboot loses the file.
    pub(super) is_in_memory: bool,
    jobs: Sender<(Owner, Stored)>,
    /// Gets the content of the file, and is disconnected when the thread has ended.
    replies: Receiver<Stored>,
    /// Why the last write has failed.
    trouble: watch::Receiver<Option<String>>,
}

impl Recorder {
    /// Reads the record of this node. `key` identifies a cluster with a `corosync.conf`, which can
    /// be renamed. Other clusters keep their name, and can change their key.
    pub(super) fn open(
        options: &Options,
        settings: &Settings,
        text: &[u8],
        key: Option<&ClusterKey>,
    ) -> Self {
        let file = RecordFile::new(&options.lib_dir, settings.me);
        let owner = key.map_or_else(|| Owner::named(&settings.cluster.name), Owner::with_key);
        let ((jobs, queue), (reply, replies)) = (channel(), channel());
        let (report, trouble) = watch::channel(None);
        let needs_peer = needs_peer(settings, text);
        let work = move || {
            // Fails if the caller has timed out.
            let _ = reply.send(read(&file, owner, needs_peer));
            write_all(&file, &queue, &report);
            drop(reply);
        };
        let thread = std::thread::Builder::new().name("record".to_owned()).stack_size(256 << 10);
        // Without a thread, the record is unreadable as on a hanging disk.
        drop(thread.spawn(work));
        let found = replies
            .recv_timeout(DISK_TIMEOUT)
            .unwrap_or_else(|_| damaged(&format!("{} does not answer", options.lib_dir.display())));
        let is_in_memory = is_in_memory(&options.lib_dir);
        // A node that was fenced must not take itself for a new one.
        let is_lost = is_in_memory && found == Stored::Absent && needs_peer;
        let found = if is_lost { damaged("the state directory is in memory") } else { found };
        // `cman_tool join -e` and `-v` are overrides. Two-node mode needs `-e 1` in CMAN.
        let before = &options.before;
        let is_overruled =
            before.votes.is_some() || before.expected_votes.is_some() && !before.two_node;
        let stored = if is_overruled { Stored::Absent } else { found };
        Self { dir: options.lib_dir.clone(), owner, stored, is_in_memory, jobs, replies, trouble }
    }

    /// The last record that was read or requested.
    pub(super) const fn stored(&self) -> &Stored {
        &self.stored
    }

    /// Whether the last write has failed, or the next one would, as on a read-only file system.
    pub(super) fn is_unwritable(&self) -> bool {
        self.trouble.borrow().is_some() || access(&self.dir, AccessFlags::W_OK).is_err()
    }

    /// Requests a write. It replaces earlier ones that are still queued.
    pub(super) fn store(&mut self, stored: Stored) {
        self.stored = stored.clone();
        // Fails only without a thread, which has been logged.
        let _ = self.jobs.send((self.owner, stored));
    }

    /// Keeps the record valid when the running cluster changes its key.
    pub(super) fn follow_key(&mut self, key: &ClusterKey) {
        let owner = self.owner.after_change_to(key);
        if std::mem::replace(&mut self.owner, owner) != owner {
            self.store(self.stored.clone());
        }
    }

    /// Waits for the last write.
    pub(super) fn finish(self) {
        drop(self.jobs);
        // The content of the file may have arrived after its timeout.
        let _ = self.replies.try_recv();
        if self.replies.recv_timeout(DISK_TIMEOUT) == Err(RecvTimeoutError::Timeout) {
            warn!(target: "QUORUM", "the disk does not answer: the last quorum is not stored");
        }
    }
}

impl Shell {
    /// The nodes that this one waits for because of a record, with the remedy.
    pub(super) fn last_quorum_wait(&self) -> Option<String> {
        let awaited = self.stack.awaited_voters();
        let names: Vec<String> = awaited.iter().map(|&node| self.reporter.name(node)).collect();
        let votes = self.stack.expected_votes();
        let command = if self.recorder.as_ref()?.owner.is_corosync() {
            format!("corosync-quorumtool -e {votes}")
        } else {
            format!("cman_tool expected -e {votes}")
        };
        (!names.is_empty()).then(|| {
            format!(
                "{}, which may have stayed quorate without this node. Start the missing nodes; \
                 or, only if none of them is running: {command}",
                names.join(", ")
            )
        })
    }

    /// Why the record cannot be written, for status queries.
    pub(super) fn record_trouble(&self) -> Option<String> {
        self.recorder.as_ref()?.trouble.borrow().clone()
    }
}

/// Whether this node is one of a pair, without `wait_for_all: 0` in a `corosync.conf`.
fn needs_peer(settings: &Settings, text: &[u8]) -> bool {
    let read = confdb::load::configuration("", text).ok();
    let details = read.and_then(|read| Details::of(&read.tree, &read.cluster));
    settings.voting.two_node() && details.is_none_or(|it| !it.never_waits)
}

/// A node that `needs_peer` may have been fenced before it got another id or cluster name, so only
/// a host without any record is new.
fn read(file: &RecordFile, owner: Owner, needs_peer: bool) -> Stored {
    match file.read() {
        Ok(Some((found, stored))) if found == owner => stored,
        Ok(_) if needs_peer && file.has_any() => {
            damaged("this host has one of another node id or cluster")
        }
        Ok(Some(_)) => {
            info!(target: "QUORUM", "ignoring the stored last quorum of another cluster");
            Stored::Absent
        }
        Ok(None) => Stored::Absent,
        Err(why) => damaged(&why.to_string()),
    }
}

fn damaged(why: &str) -> Stored {
    warn!(
        target: "QUORUM",
        "the last quorum is unknown: {why}. This node waits for a quorum of the other nodes, or \
         for all of them"
    );
    Stored::Damaged
}

/// Writes the latest record, with retries. Ends when the shell is gone.
fn write_all(
    file: &RecordFile,
    jobs: &Receiver<(Owner, Stored)>,
    report: &watch::Sender<Option<String>>,
) {
    let mut next = jobs.recv().ok();
    while let Some(job) = next {
        let (owner, stored) = jobs.try_iter().last().unwrap_or(job);
        let Err(why) = file.write(owner, &stored) else {
            report.send_replace(None);
            next = jobs.recv().ok();
            continue;
        };
        let text = format!("a disk for the last quorum: {why}. Make room, or repair the mount");
        if report.send_replace(Some(text.clone())).is_none() {
            warn!(target: "QUORUM", "waiting for {text}");
        }
        next = match jobs.recv_timeout(RETRY_DELAY) {
            Ok(newer) => Some(newer),
            Err(RecvTimeoutError::Timeout) => Some((owner, stored)),
            Err(RecvTimeoutError::Disconnected) => None,
        };
    }
}
