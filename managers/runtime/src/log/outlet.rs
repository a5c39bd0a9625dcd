//! A destination of log lines that may hang, because the disk or the journal does.
//!
//! A thread writes the lines. The caller waits until its line is written, so that the last lines of
//! a process are not lost, but only for [`MAX_DELAY`]. From then on it does not wait until the
//! destination responds again. Lines that do not fit into the queue are dropped.

use std::cell::Cell;
use std::io::{self, Write};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::thread;
use std::time::Duration;

/// Maximum time that a log line delays the caller.
const MAX_DELAY: Duration = Duration::from_millis(200);

/// Capacity of the queue, in lines.
const QUEUE: usize = 1024;

thread_local! {
    /// More lines follow at once, so the caller does not wait for the present one.
    static MORE_FOLLOW: Cell<bool> = const { Cell::new(false) };
}

/// Calls `log` for each item, and waits for the destinations only after every few hundred. On a
/// busy host, each wait for their threads takes milliseconds.
pub fn in_bulk<T>(items: &[T], log: impl Fn(&T)) {
    for (last, others) in items.chunks(QUEUE / 4).filter_map(<[T]>::split_last) {
        MORE_FOLLOW.set(true);
        others.iter().for_each(&log);
        MORE_FOLLOW.set(false);
        log(last);
    }
}

/// A line, and the channel that is closed when it is written.
type Line = (Vec<u8>, SyncSender<()>);

/// Sends lines to the thread. Each write is one line.
#[derive(Clone, Debug)]
pub(super) struct Outlet {
    lines: SyncSender<Line>,
    /// The destination has not responded for [`MAX_DELAY`].
    hangs: Arc<AtomicBool>,
}

impl Outlet {
    /// Starts a thread that calls `write` for each line.
    pub(super) fn new(write: impl FnMut(&[u8]) + Send + 'static) -> io::Result<Self> {
        let (lines, queue) = sync_channel(QUEUE);
        let hangs = Arc::new(AtomicBool::new(false));
        let responds = Arc::clone(&hangs);
        thread::Builder::new()
            .name("log".to_owned())
            .stack_size(256 << 10)
            .spawn(move || work(&queue, &responds, write))?;
        Ok(Self { lines, hangs })
    }
}

fn work(queue: &Receiver<Line>, hangs: &AtomicBool, mut write: impl FnMut(&[u8])) {
    while let Ok((line, written)) = queue.recv() {
        write(&line);
        hangs.store(false, Ordering::Relaxed);
        drop(written);
    }
}

impl Write for Outlet {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        let (written, wait) = sync_channel(0);
        let is_queued = self.lines.try_send((line.to_vec(), written)).is_ok();
        if is_queued && !MORE_FOLLOW.get() && !self.hangs.load(Ordering::Relaxed) {
            // The channel is closed without a message when the line is written.
            let waited = wait.recv_timeout(MAX_DELAY);
            let is_late = waited == Err(std::sync::mpsc::RecvTimeoutError::Timeout);
            self.hangs.store(is_late, Ordering::Relaxed);
        }
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests;
