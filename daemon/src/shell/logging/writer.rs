//! The log writer thread, which distributes lines to the log files, syslog and standard error.
//!
//! It runs until the process ends. It cannot use the log for its own problems, so it reports a
//! failing log file to syslog and standard error.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::time::{Duration, Instant};

use confdb::cluster::logging::{LogSettings, Priority};
use jiff::tz::TimeZone;
use jiff::{SignedDuration, Timestamp};
use tracing::Level;
use tracing::level_filters::LevelFilter;

use super::file_writer::FileWriter;
use super::syslog::{Syslog, severity};
use super::terminal::{Terminal, is_journal};
use super::{LogCommand, PROGRAM, Plan, QueuedLine, Shared, priority};

/// Interval for checking log files that are being written.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// How long shutdown waits for the log files.
const FLUSH_TIMEOUT: Duration = Duration::from_millis(800);

/// All outputs of the log.
#[derive(Debug)]
pub(super) struct Writer {
    shared: Arc<Shared>,
    plan: Arc<Plan>,
    zone: TimeZone,
    files: BTreeMap<PathBuf, FileWriter>,
    syslog: Syslog,
    terminal: Terminal,
    journal: bool,
}

impl Writer {
    pub(super) fn new(shared: Arc<Shared>) -> Self {
        let plan = shared.plan();
        Self {
            syslog: Syslog::new(plan.syslog.clone()),
            plan,
            shared,
            zone: TimeZone::system(),
            files: BTreeMap::new(),
            terminal: Terminal::new(),
            journal: is_journal(),
        }
    }

    /// Executes commands until all handles are dropped.
    pub(super) fn run(&mut self, queue: &Receiver<LogCommand>) {
        loop {
            let order = self.next(queue);
            self.report_faults();
            let order = match order {
                Ok(order) => order,
                Err(RecvTimeoutError::Timeout) => continue,
                Err(RecvTimeoutError::Disconnected) => return self.flush(),
            };
            self.follow();
            let lost = self.shared.lost.swap(0, Ordering::Relaxed);
            if lost > 0 {
                self.complain(format!(
                    "{lost} log lines were dropped: an output of the log is too slow"
                ));
            }
            match order {
                LogCommand::Write(record) => self.write(&record),
                LogCommand::Reopen => self.files.values_mut().for_each(FileWriter::reopen),
                LogCommand::Started => self.terminal.release(),
                LogCommand::Flush(done) => {
                    self.flush();
                    // The requester may have timed out.
                    let _ = done.send(());
                }
            }
        }
    }

    /// Waits for the next command. While a log file is being written, the wait has a timeout.
    fn next(&self, queue: &Receiver<LogCommand>) -> Result<LogCommand, RecvTimeoutError> {
        if self.files.values().any(FileWriter::is_busy) {
            queue.recv_timeout(CHECK_INTERVAL)
        } else {
            queue.recv().map_err(|_| RecvTimeoutError::Disconnected)
        }
    }

    /// Waits for the log files to write their queues, with a short timeout.
    fn flush(&mut self) {
        let until = Instant::now() + FLUSH_TIMEOUT;
        self.files.values_mut().for_each(|file| file.flush(until));
        self.report_faults();
    }

    /// Reports problems and recoveries of log files to standard error and syslog.
    fn report_faults(&mut self) {
        let news: Vec<String> = self.files.values_mut().flat_map(FileWriter::news).collect();
        for text in news {
            let time = self.time(super::clock::wall());
            self.terminal.write(&if self.journal {
                format!("<{}>[MAIN  ] {text}\n", severity(Level::WARN))
            } else {
                format!("{PROGRAM}: {text}\n")
            });
            let common = &self.plan.common;
            if common.to_syslog && !(self.journal && common.to_stderr != Some(false)) {
                let text = format!("[MAIN  ] {text}");
                self.syslog.write(common.syslog_facility, Level::WARN, &time, &text);
            }
        }
    }

    /// Applies a changed configuration, and closes log files that are no longer used.
    fn follow(&mut self) {
        let plan = self.shared.plan();
        if Arc::ptr_eq(&plan, &self.plan) {
            return;
        }
        let kept: Vec<PathBuf> = plan.files();
        self.files.retain(|path, _| kept.contains(path));
        self.plan = plan;
    }

    fn write(&mut self, record: &QueuedLine) {
        let plan = Arc::clone(&self.plan);
        let settings = plan.settings(&record.subsystem);
        let time = self.time(record.at);
        let body = body(record);
        let debug = self.shared.debug.load(Ordering::Relaxed) || settings.debug;
        // The command line can select a lower or a higher level than the configuration.
        let passes = |least: Priority| {
            debug
                || (record.level <= plan.level
                    && (priority(record.level) <= least || plan.level > LevelFilter::INFO))
        };
        if settings.to_stderr != Some(false) && passes(Priority::Info) {
            // The journal adds time and program name, but needs the priority as a prefix.
            self.terminal.write(&if self.journal {
                format!("<{}>{body}\n", severity(record.level))
            } else {
                format!("{time} {PROGRAM} {body}\n")
            });
        }
        if settings.to_logfile && passes(settings.logfile_priority) {
            self.file(&plan, settings, &time, &body);
        }
        // systemd forwards the journal to syslog, so every line would appear there twice.
        let twice = self.journal && settings.to_stderr != Some(false);
        if settings.to_syslog && !twice && passes(settings.syslog_priority) {
            self.syslog.write(settings.syslog_facility, record.level, &time, &body);
        }
    }

    /// Writes a line to the log file that these settings select.
    fn file(&mut self, plan: &Plan, settings: &LogSettings, time: &str, body: &str) {
        let path = plan.file(settings);
        let file = self.files.entry(path.clone()).or_insert_with(|| FileWriter::new(path));
        file.write(if settings.timestamp { time } else { "" }, body);
    }

    fn complain(&mut self, text: String) {
        self.write(&QueuedLine {
            at: super::clock::wall(),
            level: Level::WARN,
            subsystem: "MAIN".to_owned(),
            text,
        });
    }

    fn time(&self, at: Duration) -> String {
        let since = SignedDuration::try_from(at).unwrap_or_default();
        let at = Timestamp::from_duration(since).unwrap_or_default();
        at.to_zoned(self.zone.clone()).strftime("%b %d %H:%M:%S").to_string()
    }
}

/// Line in the format of Corosync, `[TOTEM ] text`.
pub(super) fn body(record: &QueuedLine) -> String {
    format!("[{:<6}] {}", record.subsystem, record.text)
}
