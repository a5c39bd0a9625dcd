//! Writes ring sequences to disk on a dedicated thread. A ring can form only after its sequence is
//! stored, so these writes do not share the thread pool with slower work.
//!
//! Failed writes are retried until they succeed. A disk that hangs is waited for. Both are logged
//! with increasing intervals: at the first, second, fourth, eighth time and so on. Until the disk
//! recovers, the node uses the block of sequence numbers that it has already reserved.

use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::time::Duration;

use tokio::sync::mpsc;
use tokio::time::{Interval, interval};
use totem::RingSeq;
use tracing::{info, warn};

use super::{DiskError, Store};

/// Delay before a failed write is retried.
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// A write that takes longer than this is reported as hanging. Also the interval of further checks.
const HANG_TIMEOUT: Duration = Duration::from_secs(5);

/// Capacity of the channel for results.
const RESULT_QUEUE: usize = 8;

type Written = (RingSeq, Result<(), DiskError>);

/// Handle for the writer thread, and health of the disk.
#[derive(Debug)]
pub(crate) struct Disk {
    /// `None` if the node stores nothing.
    store: Option<Store>,
    place: String,
    jobs: Sender<RingSeq>,
    results: mpsc::Receiver<Written>,
    /// The highest sequence that was requested.
    wanted: RingSeq,
    /// Detects a hanging disk while a write is pending: the timer, and the number of its ticks.
    watch: Option<(Interval, u32)>,
    /// At least one write has succeeded since startup.
    works: bool,
    trouble: Option<Trouble>,
}

/// A problem with the disk.
#[derive(Debug)]
struct Trouble {
    text: String,
    /// Number of times that it was detected.
    times: u32,
}

impl Disk {
    /// Starts the writer thread. Must be called inside a tokio runtime.
    ///
    /// Without a store, every write succeeds and is forgotten. Such a node takes its numbers from
    /// the wall clock at each start.
    pub(in crate::shell) fn new(store: Option<Store>) -> Self {
        let (jobs, queue) = channel();
        let (done, results) = mpsc::channel(RESULT_QUEUE);
        let place = store.as_ref().map(|it| it.dir.display().to_string()).unwrap_or_default();
        let thread = std::thread::Builder::new().name("disk".to_owned()).stack_size(256 << 10);
        let mut disk = Self {
            store: store.clone(),
            place,
            jobs,
            results,
            wanted: RingSeq::default(),
            watch: None,
            works: false,
            trouble: None,
        };
        if let Err(why) = thread.spawn(move || run(store.as_ref(), &queue, &done)) {
            disk.report_problem(&format!("cannot start the writer thread: {why}"));
        }
        disk
    }

    /// Requests that a sequence is written. It replaces lower ones that are still queued.
    pub(crate) fn store(&mut self, seq: RingSeq) {
        self.wanted = self.wanted.max(seq);
        self.watch.get_or_insert_with(|| (interval(HANG_TIMEOUT), 0));
        // Fails only if the thread could not be started, which has been logged.
        let _ = self.jobs.send(seq);
    }

    /// Stores a boot epoch in the background. If the write fails, peers report the epoch again.
    pub(crate) fn store_boot(&self, boot: u64) {
        let Some(store) = self.store.clone() else { return };
        tokio::task::spawn_blocking(move || {
            if let Err(why) = store.store_boot(boot) {
                warn!(target: "TOTEM", "{why}");
            }
        });
    }

    /// Waits for the next successful write and returns its sequence. Cancel safe.
    pub(crate) async fn stored(&mut self) -> RingSeq {
        loop {
            tokio::select! {
                written = self.results.recv() => match written {
                    Some((seq, Ok(()))) => {
                        self.note(seq);
                        return seq;
                    }
                    Some((_, Err(why))) => self.report_problem(&why.to_string()),
                    None => std::future::pending().await,
                },
                checks = next_check(&mut self.watch) => {
                    // The first tick is immediate. A disk that has reported an error does not hang.
                    if checks > 1 && self.trouble.as_ref().is_none_or(|it| it.text.contains(HUNG)) {
                        self.report_problem(HUNG);
                    }
                }
            }
        }
    }

    /// The current problem of the disk, for status queries.
    #[must_use]
    pub(crate) fn trouble(&self) -> Option<&str> {
        self.trouble.as_ref().map(|trouble| trouble.text.as_str())
    }

    fn note(&mut self, seq: RingSeq) {
        self.works = true;
        if seq >= self.wanted {
            self.watch = None;
        }
        if self.trouble.take().is_some() {
            info!(target: "TOTEM", "{} can be written again", self.place);
        }
    }

    /// Records a problem, and logs it when its count is a power of two.
    fn report_problem(&mut self, what: &str) {
        let place = &self.place;
        let so = if self.works {
            "this node continues with the ring ids that it has reserved, enough for a long time"
        } else {
            "this node stays out of the cluster until it can write there"
        };
        let text = format!("the disk of {place}: {what}; {so}. Make room, or repair the mount");
        let times = self.trouble.take().map_or(0, |trouble| trouble.times) + 1;
        if times.is_power_of_two() {
            warn!(target: "TOTEM", "{text}");
        }
        self.trouble = Some(Trouble { text, times });
    }
}

/// Text for a disk that hangs.
const HUNG: &str = "no response for several seconds";

async fn next_check(watch: &mut Option<(Interval, u32)>) -> u32 {
    let Some((interval, checks)) = watch else { return std::future::pending().await };
    interval.tick().await;
    *checks = checks.saturating_add(1);
    *checks
}

/// Writes the highest requested sequence, with retries. Ends when the shell is gone.
fn run(store: Option<&Store>, jobs: &Receiver<RingSeq>, done: &mpsc::Sender<Written>) {
    while let Ok(mut seq) = jobs.recv() {
        loop {
            seq = jobs.try_iter().fold(seq, RingSeq::max);
            let written = store.map_or(Ok(()), |store| store.store_ring_seq(seq));
            let works = written.is_ok();
            if done.blocking_send((seq, written)).is_err() {
                return;
            }
            if works {
                break;
            }
            match jobs.recv_timeout(RETRY_DELAY) {
                Ok(newer) => seq = seq.max(newer),
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => return,
            }
        }
    }
}
