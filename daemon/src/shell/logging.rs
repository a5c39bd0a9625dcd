//! Logging to standard error, syslog and files, in the line format of CMAN and Corosync.
//!
//! Logging never blocks the ring. Lines are passed to a writer thread through a bounded queue. If
//! the queue is full because a disk or terminal hangs, lines are dropped and counted. Control
//! characters are replaced, so that a peer cannot forge log lines with a newline in its data.

mod file;
mod file_writer;
mod syslog;
mod terminal;
mod writer;

use std::fmt::{self, Write};
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use confdb::cluster::logging::{LogSettings, Priority};
use tracing::field::{Field, Visit};
use tracing::level_filters::LevelFilter;
use tracing::{Event, Level, Metadata, Subscriber};
use tracing_subscriber::layer::{Context, SubscriberExt};
use tracing_subscriber::{Layer, Registry, reload};

use self::writer::Writer;
use super::clock;

/// Program name in log lines.
const PROGRAM: &str = "clusterd";

/// Capacity of the queue to the writer thread, lines.
const QUEUE: usize = 1024;

/// How long shutdown waits for the last lines to be written.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(1);

/// Socket of the syslog daemon.
pub(super) const SYSLOG: &str = "/dev/log";

/// Name of the event field that overrides the subsystem, for code that logs on behalf of several.
pub(super) const SUBSYSTEM: &str = "subsystem";

/// Fields that tell subscribers what an event is about. Events with a [`SUBSYSTEM`] name it in
/// their message as well, so it is not printed again.
const SUBJECT: [&str; 3] = ["node", "link", "ring"];

/// Destinations of log lines, and their minimum levels.
#[derive(Clone, Debug)]
pub(super) struct Plan {
    /// Settings for subsystems without their own.
    pub common: LogSettings,
    /// Settings of subsystems that have their own, by name.
    pub subsystems: Vec<(String, LogSettings)>,
    /// Log file if the configuration does not name one.
    pub file: PathBuf,
    /// Log level of the command line.
    pub level: LevelFilter,
    /// Socket of the syslog daemon.
    pub syslog: PathBuf,
}

impl Plan {
    /// Effective settings of a subsystem.
    fn settings(&self, subsystem: &str) -> &LogSettings {
        let own = self.subsystems.iter().find(|(name, _)| name == subsystem);
        own.map_or(&self.common, |(_, settings)| settings)
    }

    /// Log file that these settings select.
    fn file(&self, settings: &LogSettings) -> PathBuf {
        settings.logfile.as_ref().map_or_else(|| self.file.clone(), PathBuf::from)
    }

    /// All log files in use, without duplicates.
    #[must_use]
    pub(super) fn files(&self) -> Vec<PathBuf> {
        let parts = self.subsystems.iter().map(|(_, settings)| settings);
        let written = parts.chain([&self.common]).filter(|settings| settings.to_logfile);
        let mut files: Vec<PathBuf> = written.map(|settings| self.file(settings)).collect();
        files.sort();
        files.dedup();
        files
    }

    /// The most detailed level that any log file or syslog may need.
    fn most_detailed(&self) -> LevelFilter {
        let parts = self.subsystems.iter().map(|(_, settings)| settings);
        let debug = parts.chain([&self.common]).any(|settings| settings.debug);
        if debug { self.level.max(LevelFilter::DEBUG) } else { self.level }
    }
}

/// State that is shared with the writer thread. It can change while lines are queued.
#[derive(Debug)]
struct Shared {
    plan: Mutex<Arc<Plan>>,
    /// Debug logging is on, regardless of the configuration.
    debug: AtomicBool,
    /// Number of lines dropped because the queue was full.
    lost: AtomicU64,
}

impl Shared {
    fn new(plan: Plan) -> Self {
        let (debug, lost) = (AtomicBool::new(false), AtomicU64::new(0));
        Self { plan: Mutex::new(Arc::new(plan)), debug, lost }
    }

    fn plan(&self) -> Arc<Plan> {
        Arc::clone(&self.plan.lock().unwrap_or_else(PoisonError::into_inner))
    }

    fn level(&self) -> LevelFilter {
        let level = self.plan().most_detailed();
        let debug = self.debug.load(Ordering::Relaxed);
        if debug { level.max(LevelFilter::DEBUG) } else { level }
    }
}

/// A log line in the queue.
#[derive(Clone, PartialEq, Eq, Debug)]
struct QueuedLine {
    /// Unix time of the event.
    at: Duration,
    level: Level,
    subsystem: String,
    text: String,
}

/// The level filter as a layer of the subscriber.
type Filter = reload::Layer<LevelFilter, Registry>;

/// A command for the writer thread.
#[derive(Debug)]
enum LogCommand {
    Write(QueuedLine),
    /// Reopen the log files, because `logrotate` has moved them.
    Reopen,
    /// Startup has succeeded: release the lines held back from standard error.
    Started,
    /// Reply after all previous lines are written.
    Flush(SyncSender<()>),
}

/// Handle for the logging system.
#[derive(Clone, Debug)]
pub(super) struct Logging {
    orders: SyncSender<LogCommand>,
    shared: Arc<Shared>,
    /// Level filter in front of everything, so that lines below the level are not even formatted.
    filter: reload::Handle<LevelFilter, Registry>,
}

/// Why logging did not start.
#[derive(Debug, thiserror::Error)]
pub(super) enum LoggingError {
    #[error("cannot start the log: {0}")]
    Thread(std::io::Error),
    #[error("{0}")]
    Subscriber(tracing::subscriber::SetGlobalDefaultError),
}

impl Logging {
    /// Starts the writer thread and installs the global `tracing` subscriber.
    ///
    /// # Errors
    /// A subscriber is already installed, or no thread can be started.
    pub(super) fn start(plan: Plan) -> Result<Self, LoggingError> {
        let (logging, queue, filter) = Self::new(plan, QUEUE);
        let mut writer = Writer::new(Arc::clone(&logging.shared));
        std::thread::Builder::new()
            .name("log".to_owned())
            .stack_size(256 << 10)
            .spawn(move || writer.run(&queue))
            .map_err(LoggingError::Thread)?;
        let collector = Collector(logging.clone()).with_filter(filter);
        let subscriber = tracing_subscriber::registry().with(collector);
        tracing::subscriber::set_global_default(subscriber).map_err(LoggingError::Subscriber)?;
        Ok(logging)
    }

    fn new(plan: Plan, room: usize) -> (Self, Receiver<LogCommand>, Filter) {
        let (orders, queue) = sync_channel(room);
        let shared = Arc::new(Shared::new(plan));
        let (layer, filter) = reload::Layer::new(shared.level());
        (Self { orders, shared, filter }, queue, layer)
    }

    /// Turns debug logging on, or returns to the configured level.
    pub(super) fn set_debug(&self, on: bool) {
        self.shared.debug.store(on, Ordering::Relaxed);
        self.refilter();
    }

    /// Applies new settings, also to lines that are already queued. The settings of the command
    /// line stay in force.
    pub(super) fn apply(&self, common: LogSettings, subsystems: Vec<(String, LogSettings)>) {
        {
            let mut plan = self.shared.plan.lock().unwrap_or_else(PoisonError::into_inner);
            let old = Plan::clone(&plan);
            *plan = Arc::new(Plan { common, subsystems, ..old });
        }
        self.refilter();
    }

    fn refilter(&self) {
        let level = self.shared.level();
        if let Err(error) = self.filter.reload(level) {
            tracing::warn!(target: "MAIN", "cannot change the log level: {error}");
        }
    }

    /// Reopens the log files.
    pub(super) fn reopen(&self) {
        self.send(LogCommand::Reopen);
    }

    /// Reports that startup has succeeded, which releases the log lines held back from standard
    /// error. If startup fails, they appear only in the file and in syslog.
    pub(super) fn started(&self) {
        self.send(LogCommand::Started);
    }

    /// Waits until all lines are written, with a short timeout.
    pub(super) fn finish(&self) {
        let (done, wait) = sync_channel(1);
        self.send(LogCommand::Flush(done));
        // The process ends now, with or without a reply.
        let _ = wait.recv_timeout(FLUSH_TIMEOUT);
    }

    fn send(&self, order: LogCommand) {
        if self.orders.try_send(order).is_err() {
            self.shared.lost.fetch_add(1, Ordering::Relaxed);
        }
    }
}

/// Prints to standard error why the daemon could not start. The journal adds the program name
/// itself and receives the line with error priority.
pub(super) fn print_startup_error(line: &str) {
    let line = text::printable_lines(line);
    if terminal::is_journal() {
        eprintln!("<{}>{line}", syslog::severity(Level::ERROR));
    } else {
        eprintln!("{}: {line}", PROGRAM);
    }
}

/// `tracing` layer that converts events to log lines.
#[derive(Debug)]
struct Collector(Logging);

impl<S: Subscriber> Layer<S> for Collector {
    fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
        let metadata = event.metadata();
        let names_subject = metadata.fields().field(SUBSYSTEM).is_some();
        let mut text = Text { names_subject, ..Text::default() };
        event.record(&mut text);
        let subsystem = text.subsystem.unwrap_or_else(|| subsystem(metadata).to_owned());
        let mut line = text.message;
        line.push_str(&text.fields);
        let text = text::printable(&line).into_owned();
        let record = QueuedLine { at: clock::wall(), level: *metadata.level(), subsystem, text };
        self.0.send(LogCommand::Write(record));
    }
}

/// Subsystem of an event, derived from its target.
fn subsystem(metadata: &Metadata<'_>) -> &'static str {
    const BY_PREFIX: [(&str, &str); 9] = [
        ("TOTEM", "TOTEM"),
        ("totem", "TOTEM"),
        ("daemon::net", "TOTEM"),
        ("CMAN", "CMAN"),
        ("quorum", "QUORUM"),
        ("confdb", "CONFDB"),
        ("ipc", "IPC"),
        ("daemon::ipc", "IPC"),
        ("stack", "CMAN"),
    ];
    let found = BY_PREFIX.iter().find(|(prefix, _)| metadata.target().starts_with(prefix));
    found.map_or("MAIN", |(_, name)| name)
}

/// Formatted text of an event.
#[derive(Debug, Default)]
struct Text {
    message: String,
    fields: String,
    subsystem: Option<String>,
    /// Whether the message contains the fields in [`SUBJECT`].
    names_subject: bool,
}

impl Text {
    fn add(&mut self, field: &Field, value: fmt::Arguments<'_>) {
        // Writing to a string cannot fail.
        let _ = match field.name() {
            "message" => self.message.write_fmt(value),
            name if self.names_subject && SUBJECT.contains(&name) => Ok(()),
            name => write!(self.fields, " {name}={value}"),
        };
    }
}

impl Visit for Text {
    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        self.add(field, format_args!("{value:?}"));
    }

    fn record_str(&mut self, field: &Field, value: &str) {
        if field.name() == SUBSYSTEM {
            self.subsystem = Some(value.to_owned());
        } else {
            self.add(field, format_args!("{value}"));
        }
    }
}

/// Maps a `tracing` level to the priority that the configuration uses.
const fn priority(level: Level) -> Priority {
    match level {
        Level::ERROR => Priority::Error,
        Level::WARN => Priority::Warning,
        Level::INFO => Priority::Info,
        Level::DEBUG | Level::TRACE => Priority::Debug,
    }
}

#[cfg(test)]
mod tests;
