//! Log destinations, syslog facilities and priorities.
//!
//! `logging` holds the defaults. A `logging_daemon` overrides them for one daemon, or for one
//! subsystem of it. Unknown facilities and priorities are errors, since a typo could silence a log.

use core::fmt;

use super::reader::Reader;
use crate::boolean;
use crate::error::Fault;
use crate::tree::Handle;

/// Log configuration of the cluster.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Logging {
    /// Options for all daemons.
    pub common: LogOptions,
    /// Options for single daemons and subsystems, in document order.
    pub daemons: Vec<DaemonLogging>,
}

/// The configured options; `None` if not configured.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct LogOptions {
    /// Log to syslog.
    pub to_syslog: Option<bool>,
    /// Log to [`LogOptions::logfile`].
    pub to_logfile: Option<bool>,
    /// Log to standard error.
    pub to_stderr: Option<bool>,
    /// Path of the log file.
    pub logfile: Option<String>,
    /// Syslog facility.
    pub syslog_facility: Option<Facility>,
    /// Lowest priority that is sent to syslog.
    pub syslog_priority: Option<Priority>,
    /// Lowest priority that is written to the log file.
    pub logfile_priority: Option<Priority>,
    /// Log debug messages.
    pub debug: Option<bool>,
    /// Begin each line of the log file with the time.
    pub timestamp: Option<bool>,
}

/// Options for one daemon or subsystem.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct DaemonLogging {
    /// Name of the daemon, such as `corosync` or `fenced`.
    pub name: String,
    /// Subsystem such as `TOTEM`; `None` for the whole daemon.
    pub subsystem: Option<String>,
    /// Options that override the common ones.
    pub options: LogOptions,
}

/// The options of one daemon, with defaults.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct LogSettings {
    /// Log to syslog.
    pub to_syslog: bool,
    /// Log to `logfile`.
    pub to_logfile: bool,
    /// Log to standard error; `None` if not configured: only daemons in the foreground do.
    pub to_stderr: Option<bool>,
    /// Path of the log file; `None` for the default path of the daemon.
    pub logfile: Option<String>,
    /// Syslog facility.
    pub syslog_facility: Facility,
    /// Lowest priority that is sent to syslog.
    pub syslog_priority: Priority,
    /// Lowest priority that is written to the log file.
    pub logfile_priority: Priority,
    /// Log debug messages.
    pub debug: bool,
    /// Begin each line of the log file with the time.
    pub timestamp: bool,
}

/// Syslog severity of a message (RFC 5424, table 2), highest first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum Priority {
    /// The system is unusable.
    Emergency,
    /// Action must be taken immediately.
    Alert,
    /// Critical condition.
    Critical,
    /// Error condition.
    Error,
    /// Warning condition.
    Warning,
    /// Normal but significant condition.
    Notice,
    /// Informational message.
    Info,
    /// Debug message.
    Debug,
}

/// Syslog facility: the numerical code of RFC 5424, table 1.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct Facility(u8);

impl Facility {
    /// CMAN's default.
    pub const LOCAL4: Self = Self(20);

    /// The numerical code.
    #[must_use]
    pub const fn code(self) -> u8 {
        self.0
    }
}

impl fmt::Display for Facility {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = FACILITIES.iter().find(|(_, facility)| facility == self);
        name.map_or(Ok(()), |(name, _)| f.write_str(name))
    }
}

const FACILITIES: [(&str, Facility); 20] = [
    ("kern", Facility(0)),
    ("user", Facility(1)),
    ("mail", Facility(2)),
    ("daemon", Facility(3)),
    ("auth", Facility(4)),
    ("syslog", Facility(5)),
    ("lpr", Facility(6)),
    ("news", Facility(7)),
    ("uucp", Facility(8)),
    ("cron", Facility(9)),
    ("authpriv", Facility(10)),
    ("ftp", Facility(11)),
    ("local0", Facility(16)),
    ("local1", Facility(17)),
    ("local2", Facility(18)),
    ("local3", Facility(19)),
    ("local4", Facility::LOCAL4),
    ("local5", Facility(21)),
    ("local6", Facility(22)),
    ("local7", Facility(23)),
];

const PRIORITIES: [(&str, Priority); 10] = [
    ("emerg", Priority::Emergency),
    ("alert", Priority::Alert),
    ("crit", Priority::Critical),
    ("error", Priority::Error),
    ("err", Priority::Error),
    ("warning", Priority::Warning),
    ("warn", Priority::Warning),
    ("notice", Priority::Notice),
    ("info", Priority::Info),
    ("debug", Priority::Debug),
];

impl Logging {
    /// The options of `daemon`, or of one of its subsystems. An entry for the subsystem overrides
    /// one for the whole daemon, and later entries override earlier ones.
    #[must_use]
    pub fn for_daemon(&self, daemon: &str, subsystem: Option<&str>) -> LogSettings {
        let of_daemon = self.daemons.iter().filter(|entry| entry.name == daemon);
        let whole = of_daemon.clone().filter(|entry| entry.subsystem.is_none());
        let part = of_daemon
            .filter(|entry| entry.subsystem.is_some() && entry.subsystem.as_deref() == subsystem);
        let mut options = self.common.clone();
        for entry in whole.chain(part) {
            options.override_with(&entry.options);
        }
        options.settings()
    }
}

impl LogOptions {
    fn override_with(&mut self, other: &Self) {
        let other = other.clone();
        *self = Self {
            to_syslog: other.to_syslog.or(self.to_syslog),
            to_logfile: other.to_logfile.or(self.to_logfile),
            to_stderr: other.to_stderr.or(self.to_stderr),
            logfile: other.logfile.or(self.logfile.take()),
            syslog_facility: other.syslog_facility.or(self.syslog_facility),
            syslog_priority: other.syslog_priority.or(self.syslog_priority),
            logfile_priority: other.logfile_priority.or(self.logfile_priority),
            debug: other.debug.or(self.debug),
            timestamp: other.timestamp.or(self.timestamp),
        };
    }

    fn settings(self) -> LogSettings {
        LogSettings {
            to_syslog: self.to_syslog.unwrap_or(true),
            to_logfile: self.to_logfile.unwrap_or(true),
            to_stderr: self.to_stderr,
            logfile: self.logfile,
            syslog_facility: self.syslog_facility.unwrap_or(Facility::LOCAL4),
            syslog_priority: self.syslog_priority.unwrap_or(Priority::Info),
            logfile_priority: self.logfile_priority.unwrap_or(Priority::Info),
            debug: self.debug.unwrap_or(false),
            timestamp: self.timestamp.unwrap_or(true),
        }
    }
}

pub(super) fn read(reader: &mut Reader<'_>, logging: Option<Handle>) -> Logging {
    let common = options(reader, logging);
    let objects: Vec<Handle> = logging
        .map(|logging| reader.tree().children_named(logging, "logging_daemon").collect())
        .unwrap_or_default();
    let mut daemons = Vec::new();
    for object in objects {
        let name = reader.non_empty(Some(object), "name");
        if name.is_none() && reader.tree().key(object, "name").is_none() {
            let fault = Fault::new("there is no name").expected("the name of a daemon");
            reader.error(Some(object), Some("name"), fault);
        }
        let subsystem = reader.non_empty(Some(object), "subsys");
        let options = options(reader, Some(object));
        daemons.extend(name.map(|name| DaemonLogging { name, subsystem, options }));
    }
    Logging { common, daemons }
}

fn options(reader: &mut Reader<'_>, section: Option<Handle>) -> LogOptions {
    LogOptions {
        to_syslog: reader.boolean(section, "to_syslog"),
        to_logfile: reader.boolean(section, "to_logfile"),
        to_stderr: reader.boolean(section, "to_stderr"),
        logfile: reader.non_empty(section, "logfile"),
        syslog_facility: reader.choice(section, "syslog_facility", &FACILITIES),
        syslog_priority: reader.choice(section, "syslog_priority", &PRIORITIES),
        logfile_priority: reader.choice(section, "logfile_priority", &PRIORITIES),
        debug: debug(reader, section),
        timestamp: reader.boolean(section, "timestamp"),
    }
}

/// CMAN also accepts `trace`.
fn debug(reader: &mut Reader<'_>, section: Option<Handle>) -> Option<bool> {
    let text = reader.text(section, "debug").filter(|text| !text.is_empty())?;
    let words = [("yes", true), ("no", false), ("trace", true)];
    boolean::parse_bool(&text).or_else(|| reader.choice(section, "debug", &words))
}

#[cfg(test)]
mod tests;
