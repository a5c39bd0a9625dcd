//! The files from which `cluster log` reads events after a restart of all nodes: one for `fenced`
//! and one for `rgmanager`, with one JSON object in each line.
//!
//! A full file replaces its predecessor, which has the suffix `.1`. A thread writes, so that a disk
//! that hangs does not stop a manager.

use std::collections::{BTreeSet, VecDeque};
use std::fs::{self, OpenOptions};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};

use serde::{Deserialize, Serialize};
use tracing::warn;

use crate::domain::{Domain, FenceRecord, Proof};

/// Names of the files in the directory for state.
pub const FENCING_LOG: &str = "fencing-events.jsonl";
pub const SERVICE_LOG: &str = "service-events.jsonl";

/// Maximum size of a file, in bytes.
const MAX_FILE_SIZE: u64 = 512 << 10;

/// Maximum number of characters that are stored of a text.
const MAX_TEXT_LEN: usize = 2000;

/// Maximum number of batches that wait for the disk.
const MAX_BATCHES: usize = 1024;

/// An event of `cluster log`.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub struct LogEntry {
    /// Unix time.
    pub at: u64,
    /// Distinguishes events with the same time and text.
    pub number: u64,
    /// Whether it concerns a fencing. Otherwise it concerns a service.
    pub is_fencing: bool,
    pub text: String,
}

impl LogEntry {
    #[must_use]
    pub fn new(at: u64, number: u64, is_fencing: bool, text: &str) -> Self {
        Self { at, number, is_fencing, text: text.chars().take(MAX_TEXT_LEN).collect() }
    }

    /// The event of a fencing attempt.
    #[must_use]
    pub fn of_fencing(domain: &Domain, record: &FenceRecord) -> Self {
        let FenceRecord { name, by, why, method, words, stopped, at, millis, .. } =
            record.with_reason();
        let by = domain.nodes().get(&by).map_or("?", |node| &node.name);
        let result = match stopped {
            true if method == Proof::Acknowledged.name() => format!("confirmed to be off on {by}"),
            true => format!("fenced by {by}, method {method}"),
            false => format!("{by} FAILED to fence it: {words}"),
        };
        Self::new(at, millis, true, &format!("{name} {}: {result}", why.text()))
    }
}

/// The items of a history that follow the end of its earlier state. After a state transfer, these
/// may be all.
pub fn added<'h, T: PartialEq>(
    before: &VecDeque<T>,
    after: &'h VecDeque<T>,
) -> impl Iterator<Item = &'h T> + use<'h, T> {
    let last = after.iter().rposition(|it| Some(it) == before.back());
    after.iter().skip(last.map_or(0, |index| index + 1))
}

/// The writer of a file.
pub struct EventLog(SyncSender<Vec<LogEntry>>);

impl EventLog {
    #[must_use]
    pub fn open(path: PathBuf) -> Self {
        let (sender, batches) = sync_channel(MAX_BATCHES);
        let thread = std::thread::Builder::new().name("events".to_owned());
        if let Err(why) = thread.spawn(move || write(&path, &batches)) {
            warn!("events are not stored: {why}");
        }
        Self(sender)
    }

    /// Stores those of the entries that the file does not contain yet.
    pub fn append(&self, entries: impl Iterator<Item = LogEntry>) {
        let batch: Vec<LogEntry> = entries.collect();
        if !batch.is_empty() {
            // While the disk hangs, the replicated state still has the newest events.
            let _ = self.0.try_send(batch);
        }
    }
}

/// Reads the stored events, the oldest first. Damaged lines are skipped.
///
/// # Errors
/// A file exists, and cannot be read.
pub fn read_events(path: &Path) -> io::Result<Vec<LogEntry>> {
    let mut entries = Vec::new();
    for file in [&predecessor(path), path] {
        let bytes = match fs::read(file) {
            Err(why) if why.kind() == ErrorKind::NotFound => continue,
            other => other?,
        };
        let lines = bytes.split(|byte| *byte == b'\n');
        entries.extend(lines.filter_map(|line| serde_json::from_slice::<LogEntry>(line).ok()));
    }
    Ok(entries)
}

fn predecessor(path: &Path) -> PathBuf {
    path.with_extension("jsonl.1")
}

fn write(path: &Path, batches: &Receiver<Vec<LogEntry>>) {
    let stored = || BTreeSet::from_iter(read_events(path).unwrap_or_default());
    let (mut known, mut has_failed) = (stored(), false);
    while let Ok(first) = batches.recv() {
        let mut entries: Vec<LogEntry> =
            first.into_iter().chain(batches.try_iter().flatten()).collect();
        entries.retain(|it| known.insert(it.clone()));
        let result = store(path, &entries);
        if !matches!(result, Ok(false)) {
            known = stored();
        }
        if let (Err(why), false) = (&result, has_failed) {
            warn!("cannot write {}: {why}", path.display());
        }
        has_failed = result.is_err();
    }
}

/// Appends entries. Returns whether a full file was replaced.
fn store(path: &Path, entries: &[LogEntry]) -> io::Result<bool> {
    let directory = path.parent().unwrap_or(Path::new("."));
    fs::create_dir_all(directory)?;
    let open = || OpenOptions::new().read(true).append(true).create(true).mode(0o600).open(path);
    let mut file = open()?;
    let (mut size, mut last, mut is_replaced) = (file.metadata()?.len(), [b'\n'], false);
    let is_new = size == 0;
    if !is_new {
        file.read_exact_at(&mut last, size - 1)?;
    }
    // A loss of power may have left half a line.
    let mut separator = if last == [b'\n'] { "" } else { "\n" };
    for entry in entries {
        let line = format!("{}{}\n", std::mem::take(&mut separator), serde_json::to_string(entry)?);
        let length = u64::try_from(line.len()).unwrap_or(MAX_FILE_SIZE);
        if size + length > MAX_FILE_SIZE {
            file.sync_data()?;
            fs::rename(path, predecessor(path))?;
            (file, size, is_replaced) = (open()?, 0, true);
        }
        file.write_all(line.as_bytes())?;
        size += length;
    }
    file.sync_data()?;
    if is_new || is_replaced {
        fs::File::open(directory)?.sync_all()?;
    }
    Ok(is_replaced)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entry(number: u64) -> LogEntry {
        LogEntry::new(7, number, false, &"line\n".repeat(1000))
    }

    /// Runs a writer from its start to its end.
    fn run(path: &Path, numbers: std::ops::Range<u64>) -> Vec<u64> {
        let (sender, batches) = sync_channel(1);
        sender.send(numbers.map(entry).collect()).unwrap();
        drop(sender);
        write(path, &batches);
        read_events(path).unwrap().iter().map(|it| it.number).collect()
    }

    #[test]
    fn events_are_stored_once_and_survive_a_torn_line() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join(SERVICE_LOG);
        assert_eq!(run(&path, 0..3), [0, 1, 2]);
        let bytes = fs::read(&path).unwrap();
        fs::write(&path, &bytes[..bytes.len() - 9]).unwrap();
        assert_eq!(run(&path, 1..4), [0, 1, 2, 3]);
    }

    #[test]
    fn the_oldest_events_are_dropped_at_the_limit() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join(SERVICE_LOG);
        let kept = run(&path, 0..1000);
        assert!(kept.len() > 200 && kept.iter().copied().eq(kept[0]..1000), "{kept:?}");
        let sizes = fs::read_dir(dir.path()).unwrap().map(|it| it.unwrap().metadata().unwrap());
        assert!(sizes.map(|it| it.len()).sum::<u64>() <= 2 * MAX_FILE_SIZE);
    }
}
