//! Keeps the register on disk, on a thread of its own, and reports its faults.
//!
//! A failed access is repeated until it succeeds. The stack notices the silence, and leaves this
//! node out of the rounds in the meantime.

mod file;
mod trace;

use std::io;
use std::path::PathBuf;
use std::sync::Mutex;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::time::Duration;

use client::faults::{Fault, FaultKind};
use quorum::register::{Loaded, View, Why, Write};
use tokio::sync::{mpsc, watch};
use totem::Instant;
use tracing::{info, warn};

use self::file::RegisterFile;
use self::trace::Trace;
use super::{Shell, clock};
use crate::net::identity::random;
use crate::options::Options;
use crate::settings::Settings;

/// Delay before a failed access is retried.
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// Interval at which the thread looks whether the file was touched, or the one aside was deleted.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// Longest delay of the daemon's end by the last of these checks.
const EXIT_TIMEOUT: Duration = Duration::from_secs(1);

/// Held during each access. A node can start again within its process, and its old thread must not
/// write after the new one has read.
static ACCESS: Mutex<()> = Mutex::new(());

/// The end of an access.
#[derive(Debug)]
pub(super) enum Done {
    Loaded { loaded: Loaded, has_consent: bool, has_trace: bool },
    Written,
}

#[derive(Clone, Debug, Default)]
struct Health {
    /// Why the last access has failed.
    error: Option<String>,
    has_aside: bool,
}

/// Handle for the thread that owns the file.
#[derive(Debug)]
pub(super) struct RegisterStore {
    path: PathBuf,
    seed: u64,
    has_id: bool,
    jobs: Sender<Write>,
    /// Closes when the thread has ended. The mutex only keeps the shell `Sync`.
    ended: Mutex<Receiver<()>>,
    results: mpsc::Receiver<Done>,
    health: watch::Receiver<Health>,
    /// The standing that was logged last, with its era.
    logged: (Option<Why>, Option<u64>),
}

struct Worker {
    file: RegisterFile,
    /// `None` with a `uuid`, and once it is written.
    trace: Option<Trace>,
    jobs: Receiver<Write>,
    _running: Sender<()>,
    done: mpsc::Sender<Done>,
    health: watch::Sender<Health>,
}

impl RegisterStore {
    /// Starts to read the file in the state directory.
    pub(super) fn open(options: &Options, settings: &Settings) -> io::Result<Self> {
        let (id, name) = (settings.cluster.uuid, &settings.cluster.name);
        let file = RegisterFile::new(&options.lib_dir, id, name, settings.me);
        let trace = id.is_none().then(|| Trace::beside(&options.config, name));
        Self::start(file, trace)
    }

    fn start(file: RegisterFile, trace: Option<Trace>) -> io::Result<Self> {
        let (has_id, (running, ended)) = (trace.is_none(), channel());
        let (path, seed) = (file.path(), u64::from(random()?) << 32 | u64::from(random()?));
        let ((jobs, queue), (done, results)) = (channel(), mpsc::channel(1));
        let (report, health) = watch::channel(Health::default());
        let worker = Worker { file, trace, jobs: queue, _running: running, done, health: report };
        let thread = std::thread::Builder::new().name("register".to_owned()).stack_size(256 << 10);
        thread.spawn(move || worker.run())?;
        let logged = (Some(Why::Forming), None);
        Ok(Self { path, seed, has_id, jobs, ended: ended.into(), results, health, logged })
    }

    /// Waits for the end of the next access. Cancel safe.
    pub(super) async fn next(store: Option<&mut Self>) -> Done {
        if let Some(store) = store
            && let Some(done) = store.results.recv().await
        {
            return done;
        }
        std::future::pending().await
    }
}

impl Drop for RegisterStore {
    /// Lets the thread check the file once more, so that an earlier `chmod` counts as no restore.
    fn drop(&mut self) {
        self.jobs = channel().0;
        let _ = self.ended.get_mut().map(|it| it.recv_timeout(EXIT_TIMEOUT));
    }
}

impl Worker {
    /// Ends when the shell is gone.
    fn run(mut self) -> Option<()> {
        let loaded = self.retry(RegisterFile::load)?;
        // A record that was set aside may be of this cluster, under another id or name.
        let has_trace = self.file.has_aside() || self.trace.as_ref().is_some_and(Trace::exists);
        let has_consent = self.file.has_consent();
        self.done.blocking_send(Done::Loaded { loaded, has_consent, has_trace }).ok()?;
        loop {
            let has_aside = self.file.has_aside();
            self.health.send_modify(|it| it.has_aside = has_aside);
            let is_watched = has_aside || self.file.has_record();
            let timeout = if is_watched { CHECK_INTERVAL } else { Duration::MAX };
            let write = match self.jobs.recv_timeout(timeout) {
                Ok(write) => write,
                Err(why) => {
                    if let Some(disk) = self.file.touched() {
                        self.retry(|file| file.write(&disk))?;
                        self.retry(RegisterFile::mirror)?;
                    }
                    if why == RecvTimeoutError::Disconnected {
                        return None;
                    }
                    continue;
                }
            };
            if write.sets_aside {
                self.retry(RegisterFile::set_aside)?;
            }
            self.retry(|file| file.write(&write.disk))?;
            self.done.blocking_send(Done::Written).ok()?;
            self.retry(RegisterFile::mirror)?;
            if let Some(trace) = self.trace.take_if(|_| write.disk.record().is_some()) {
                trace.leave();
            }
        }
    }

    fn retry<T>(&mut self, access: impl Fn(&mut RegisterFile) -> io::Result<T>) -> Option<T> {
        loop {
            let turn = ACCESS.lock();
            if self.done.is_closed() {
                return None;
            }
            let result = access(&mut self.file);
            drop(turn);
            let error = result.as_ref().err().map(ToString::to_string);
            if let Some(why) = error.as_ref().filter(|_| self.health.borrow().error.is_none()) {
                warn!(target: "QUORUM", "cannot write {}: {why}", self.file.path().display());
            }
            self.health.send_modify(|it| it.error = error);
            if let Ok(value) = result {
                return Some(value);
            }
            // The channel of jobs may hold the next write, so it cannot time the delay.
            std::thread::park_timeout(RETRY_DELAY);
        }
    }
}

impl Shell {
    pub(super) fn start_register(&mut self, now: Instant) {
        if let Some(store) = &self.sources.register {
            self.stack.start_register(now, store.seed, store.has_id);
        }
    }

    pub(super) fn on_register_file(&mut self, done: Done) {
        let now = self.clock.now();
        self.set_unix_time();
        match done {
            Done::Loaded { loaded, has_consent, has_trace } => {
                if has_trace {
                    self.stack.note_register_trace();
                }
                self.stack.register_loaded(now, loaded, has_consent);
            }
            Done::Written => self.stack.register_written(now),
        }
        self.drain(now);
    }

    pub(super) fn set_unix_time(&mut self) {
        self.stack.set_unix_time(i64::try_from(clock::wall().as_secs()).unwrap_or(i64::MAX));
    }

    /// Starts the next write, and logs a change of the standing.
    pub(super) fn follow_register(&mut self, now: Instant) {
        let Some(store) = &mut self.sources.register else { return };
        if let Some(write) = self.stack.take_register_write(now) {
            // The thread runs as long as the store exists.
            let _ = store.jobs.send(write);
        }
        let View { waiting, needs, record, .. } = &self.stack.register().view;
        let standing = (*waiting, record.as_ref().map(|it| it.era.id));
        if *waiting == Some(Why::Forming)
            || std::mem::replace(&mut store.logged, standing) == standing
        {
            return;
        }
        let ids = needs.iter().filter_map(|it| totem::NodeId::new(*it));
        let names = ids.map(|it| self.reporter.name(it)).collect::<Vec<_>>().join(", ");
        match standing {
            (None, Some(era)) => info!(target: "QUORUM", "the register is current, era {era:x}"),
            (Some(why), _) => describe(why, &names).into_iter().for_each(|wait| {
                info!(target: "QUORUM", "the register waits for {wait}");
            }),
            (None, None) => {}
        }
    }

    pub(super) fn register_faults(&self) -> Vec<Fault> {
        let Some(store) = &self.sources.register else { return Vec::new() };
        let Health { error, has_aside } = store.health.borrow().clone();
        let is_silent = self.stack.register().view.waiting == Some(Why::Disk);
        let error = error.or_else(|| is_silent.then(|| "the disk does not answer".to_owned()));
        let path = store.path.display();
        let damage = self.stack.is_register_damaged().then(|| format!("{path}: it is unreadable"));
        let faults = [
            (FaultKind::RegisterDamaged, damage),
            (FaultKind::RegisterDisk, error.map(|why| format!("{path}: {why}"))),
            (FaultKind::RegisterSetAside, has_aside.then(|| format!("{path}.aside"))),
        ];
        faults.into_iter().filter_map(|(kind, text)| Some(Fault::new(kind, &text?))).collect()
    }
}

/// The object of a wait that deserves a line in the log.
fn describe(why: Why, names: &str) -> Option<String> {
    Some(match why {
        Why::Forming | Why::Unused | Why::OldRelease | Why::NoQuorum => return None,
        Why::Unfounded => "its first record, which needs all nodes".to_owned(),
        Why::Lost => "a node that has its record, or for a consent".to_owned(),
        Why::Voters => format!("{names}, or for a consent"),
        Why::Proof => format!("the fencing of {names}"),
        Why::Witness => "the witness".to_owned(),
        Why::Diverged => format!("a consent, because of another history on {names}"),
        Why::Damaged => "a consent, because the record of this node is damaged".to_owned(),
        Why::Disk => "the disk of this node".to_owned(),
    })
}
