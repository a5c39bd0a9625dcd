//! Log of a manager: prints `tracing` events as lines on stderr, and appends them to its log file.
//!
//! A line has only the message of the event, because scripts read it. Fields are for other
//! subscribers. Control characters in the message are escaped, so that a name or the output of an
//! agent cannot forge a line. The log file is opened for each line, so log rotation needs no
//! signal.
//!
//! Logging is best effort. A full or hung disk and a missing directory never stop a manager.

mod outlet;

use std::fmt;
use std::fs::{File, OpenOptions};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use jiff::Zoned;
use tracing::level_filters::LevelFilter;
use tracing::{Event, Subscriber};
use tracing_subscriber::filter::Targets;
use tracing_subscriber::fmt::format::{FormatEvent, FormatFields, Writer, debug_fn};
use tracing_subscriber::fmt::writer::{BoxMakeWriter, OptionalWriter};
use tracing_subscriber::fmt::{FmtContext, layer};
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::registry::LookupSpan;
use tracing_subscriber::util::{SubscriberInitExt, TryInitError};

use self::outlet::Outlet;
pub use self::outlet::in_bulk;

/// Log file of one daemon.
#[derive(Clone, Debug)]
pub struct LogFile {
    pub path: PathBuf,
    /// Name of the daemon in each line.
    pub daemon: &'static str,
}

/// Logs the events of the crate `name` and of this one from now on, in the whole process.
///
/// # Errors
/// The process has a log already.
pub fn start(name: &'static str, file: Option<LogFile>) -> Result<(), TryInitError> {
    let filter = Targets::new().with_targets([name, "runtime"].map(|it| (it, LevelFilter::INFO)));
    let file = file.map(|LogFile { path, daemon }| {
        let writer = writer(move |line| {
            append_to(&path).map(|mut file| file.write_all(line));
        });
        layer()
            .event_format(Lines { daemon: Some(daemon) })
            .fmt_fields(message())
            .with_writer(writer)
    });
    let terminal = writer(|line| drop(io::stderr().write_all(line)));
    let terminal =
        layer().event_format(Lines { daemon: None }).fmt_fields(message()).with_writer(terminal);
    tracing_subscriber::registry().with(filter).with(terminal).with(file).try_init()
}

/// Writes lines with a thread of their own, so that a hung disk or journal does not delay this one.
fn writer(write: impl FnMut(&[u8]) + Send + 'static) -> BoxMakeWriter {
    let outlet = Outlet::new(write).ok();
    BoxMakeWriter::new(move || OptionalWriter::from(outlet.clone()))
}

fn append_to(path: &Path) -> Option<File> {
    if let Some(dir) = path.parent() {
        let _ = std::fs::create_dir_all(dir);
    }
    OpenOptions::new().append(true).create(true).open(path).ok()
}

/// Prints the message of an event, and none of its other fields.
fn message() -> impl for<'writer> FormatFields<'writer> + 'static {
    debug_fn(|writer, field, value| match field.name() {
        "message" => writer.write_str(&text::printable(&format!("{value:?}"))),
        _ => Ok(()),
    })
}

/// Format of a line. In a file, it begins with the time and the name of the daemon.
struct Lines {
    daemon: Option<&'static str>,
}

impl<S, N> FormatEvent<S, N> for Lines
where
    S: Subscriber + for<'span> LookupSpan<'span>,
    N: for<'writer> FormatFields<'writer> + 'static,
{
    fn format_event(
        &self,
        context: &FmtContext<'_, S, N>,
        mut writer: Writer<'_>,
        event: &Event<'_>,
    ) -> fmt::Result {
        if let Some(daemon) = self.daemon {
            write!(writer, "{} {daemon} ", Zoned::now().strftime("%b %d %H:%M:%S"))?;
        }
        context.format_fields(writer.by_ref(), event)?;
        writeln!(writer)
    }
}

#[cfg(test)]
mod tests;
