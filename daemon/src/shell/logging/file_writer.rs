//! A writer thread for each log file, so that a hanging mount (NFS, a lost LUN) delays neither the
//! other files nor syslog and standard error. Lines that exceed the queue are dropped, counted, and
//! reported later.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::time::{Duration, Instant};

use super::PROGRAM;
use super::file::LogFile;
use crate::shell::clock;

/// Capacity of the queue to one file, lines.
const QUEUE: usize = 1024;

/// A file that accepts no line for this long is reported as hanging.
const HANG_TIMEOUT: Duration = Duration::from_secs(5);

/// A command for the thread.
#[derive(Debug)]
enum FileCommand {
    /// Append a line. `time` is printed before the program name and `text` after it.
    Write { time: String, text: String },
    /// Reopen the file with the next line.
    Reopen,
    /// Reply after all previous commands are done.
    Flush(SyncSender<()>),
}

/// Counters shared with the thread.
#[derive(Debug, Default)]
struct Shared {
    /// Commands that are not finished.
    waiting: AtomicU64,
    /// Commands that are finished.
    done: AtomicU64,
    /// Lines dropped because the queue was full.
    lost: AtomicU64,
}

/// Handle for one log file and its thread.
#[derive(Debug)]
pub(super) struct FileWriter {
    path: PathBuf,
    commands: SyncSender<FileCommand>,
    troubles: Receiver<String>,
    shared: Arc<Shared>,
    /// Number of finished commands at the last check, and the time of the last progress.
    seen: (u64, Instant),
    /// The file has been reported as hanging.
    still: bool,
}

impl FileWriter {
    /// Starts the thread. If that fails, a message is queued and the file gets no lines.
    pub(super) fn new(path: PathBuf) -> Self {
        let (commands, queue) = sync_channel(QUEUE);
        let (reports, troubles) = sync_channel(QUEUE);
        let shared = Arc::new(Shared::default());
        let (file, counts, failures) =
            (LogFile::new(path.clone()), Arc::clone(&shared), reports.clone());
        let thread = std::thread::Builder::new().name("logfile".to_owned()).stack_size(256 << 10);
        if let Err(why) = thread.spawn(move || run(file, &queue, &reports, &counts)) {
            // The channel is still empty, so there is room.
            let _ = failures.try_send(format!("cannot write the log {}: {why}", path.display()));
        }
        Self { path, commands, troubles, shared, seen: (0, Instant::now()), still: false }
    }

    /// Queues a line. `time` is empty if the configuration turns timestamps off.
    pub(super) fn write(&mut self, time: &str, text: &str) {
        if !self.send(FileCommand::Write { time: time.to_owned(), text: text.to_owned() }) {
            self.shared.lost.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Reopens the file with the next line, because the path may lead to another one now.
    pub(super) fn reopen(&mut self) {
        self.send(FileCommand::Reopen);
    }

    /// Waits until all queued lines were written or have failed, at most until `until`.
    pub(super) fn flush(&mut self, until: Instant) {
        let (done, wait) = sync_channel(1);
        if self.send(FileCommand::Flush(done)) {
            // On a timeout the other files continue.
            let _ = wait.recv_timeout(until.saturating_duration_since(Instant::now()));
        }
    }

    fn send(&mut self, command: FileCommand) -> bool {
        if !self.is_busy() {
            self.seen.1 = Instant::now();
        }
        self.shared.waiting.fetch_add(1, Ordering::Relaxed);
        let sent = self.commands.try_send(command).is_ok();
        if !sent {
            self.shared.waiting.fetch_sub(1, Ordering::Relaxed);
        }
        sent
    }

    /// Whether a command is queued or running.
    pub(super) fn is_busy(&self) -> bool {
        self.shared.waiting.load(Ordering::Relaxed) > 0
    }

    /// Problems and recoveries since the last call, as messages for the other logs.
    pub(super) fn news(&mut self) -> Vec<String> {
        let mut news: Vec<String> = self.troubles.try_iter().collect();
        let done = self.shared.done.load(Ordering::Relaxed);
        if done != self.seen.0 || !self.is_busy() {
            self.seen = (done, Instant::now());
        }
        let still = self.seen.1.elapsed() >= HANG_TIMEOUT;
        let path = self.path.display();
        match (self.still, still) {
            (false, true) => news.push(format!(
                "the log {path} has accepted no lines for {} seconds: its disk or mount hangs",
                HANG_TIMEOUT.as_secs()
            )),
            (true, false) => news.push(format!("the log {path} accepts lines again")),
            (true, true) | (false, false) => {}
        }
        self.still = still;
        news
    }
}

/// Executes commands until the handle is dropped.
fn run(
    mut file: LogFile,
    queue: &Receiver<FileCommand>,
    reports: &SyncSender<String>,
    shared: &Shared,
) {
    let mut failed = false;
    while let Ok(command) = queue.recv() {
        match command {
            FileCommand::Write { time, text } => {
                file.lose(shared.lost.swap(0, Ordering::Relaxed));
                let (trouble, works) = append(&mut file, &time, &text);
                let news = match trouble {
                    Some(why) => Some(why),
                    None if failed && works => {
                        Some(format!("{} can be written again", file.name()))
                    }
                    None => None,
                };
                failed = !works;
                // If the channel is full, the message is dropped: a thousand others are unread.
                news.into_iter().for_each(|news| drop(reports.try_send(news)));
            }
            FileCommand::Reopen => file.reopen(),
            // The requester may have timed out.
            FileCommand::Flush(done) => drop(done.send(())),
        }
        shared.waiting.fetch_sub(1, Ordering::Relaxed);
        shared.done.fetch_add(1, Ordering::Relaxed);
    }
}

/// Appends a line, preceded by the number of lost lines if there are any. Returns a new problem,
/// and whether the file is writable.
fn append(file: &mut LogFile, time: &str, text: &str) -> (Option<String>, bool) {
    let line = |text: &str| format!("{time} {PROGRAM} {text}\n").trim_start().to_owned();
    let now = clock::wall();
    let mut outcome = file.write(&line(text), now);
    let lost = file.take_lost();
    if lost > 0 {
        let gone = format!("[MAIN  ] {lost} lines before this one could not be written");
        outcome = outcome.and(file.write(&line(&gone), now));
    }
    (outcome.err().map(|why| why.to_string()), !file.has_failed())
}
