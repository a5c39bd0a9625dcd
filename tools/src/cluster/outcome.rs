//! The end of a command: its closing line or JSON object, and its exit status. An interrupt prints
//! the same, with the way out.

use std::io;
use std::sync::{Mutex, Once, PoisonError};

use serde::Serialize;
use serde_json::Value;
use text::printable_lines;
use tokio::signal::unix::{SignalKind, signal};

use super::execute::FailedStep;
use super::finding::{self, Finding};
use super::{EXIT_PROBLEM, EXIT_REFUSED, NAME};
use crate::terminal::Streams;

pub(super) const UNCHANGED: &str = "nothing was changed";

/// The fields that all commands with a change have in JSON.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize)]
pub(super) struct Outcome {
    /// Whether something was changed, or would be without `--dry-run`.
    pub(super) changed: bool,
    /// The closing line. After a failure, it names the way out.
    pub(super) result: String,
    pub(super) steps: Vec<Value>,
    pub(super) findings: Vec<Finding>,
    pub(super) failed: Vec<FailedStep>,
    /// The predicted effect on each service.
    pub(super) effects: Vec<String>,
    /// The change of `cluster.conf`, in the format of `diff -u`.
    pub(super) difference: String,
    #[serde(skip)]
    pub(super) status: u8,
}

impl Outcome {
    pub(super) fn refused(findings: Vec<Finding>) -> Self {
        Self { result: UNCHANGED.to_owned(), findings, status: EXIT_REFUSED, ..Self::default() }
    }

    /// Prints the end of the command, and returns the exit status.
    pub(super) fn print(&self, json: bool, streams: &mut Streams<'_>) -> io::Result<u8> {
        if json {
            writeln!(streams.out, "{}", serde_json::to_string(self)?)?;
        } else if self.status == 0 {
            writeln!(streams.out, "{}", printable_lines(&self.result))?;
        } else if self.failed.is_empty() {
            finding::print(&self.findings, streams.err)?;
        }
        for failed in &self.failed {
            writeln!(streams.err, "{NAME}: {}", printable_lines(&failed.to_string()))?;
        }
        if self.status != 0 && (!json || !self.failed.is_empty()) {
            writeln!(streams.err, "{NAME}: {}", printable_lines(&self.result))?;
        }
        Ok(self.status)
    }
}

/// Standard output and standard error for an interrupt.
static INTERRUPT_OUTPUT: Mutex<[Vec<u8>; 2]> = Mutex::new([Vec::new(), Vec::new()]);

/// While this exists, SIGINT and SIGTERM print the way out before they end the process.
pub(super) struct InterruptNotice;

impl InterruptNotice {
    pub(super) fn new(json: bool, recovery: &str) -> Self {
        static HANDLER: Once = Once::new();
        let outcome = Outcome {
            changed: true,
            result: recovery.to_owned(),
            failed: vec![FailedStep::because("", "interrupted")],
            status: EXIT_PROBLEM,
            ..Outcome::default()
        };
        let (mut out, mut err) = (Vec::new(), Vec::new());
        // Writing to memory cannot fail.
        let _ = outcome.print(json, &mut Streams { out: &mut out, err: &mut err });
        *INTERRUPT_OUTPUT.lock().unwrap_or_else(PoisonError::into_inner) = [out, err];
        // Without a handler, the signals still end the process.
        HANDLER.call_once(|| drop(handle_signals()));
        Self
    }
}

impl Drop for InterruptNotice {
    fn drop(&mut self) {
        *INTERRUPT_OUTPUT.lock().unwrap_or_else(PoisonError::into_inner) = Default::default();
    }
}

fn handle_signals() -> io::Result<()> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_io().build()?;
    let kinds = [SignalKind::interrupt(), SignalKind::terminate()];
    let [interrupt, terminate] = runtime.block_on(async { kinds.map(signal) });
    let (mut interrupt, mut terminate) = (interrupt?, terminate?);
    std::thread::spawn(move || {
        let kind = runtime.block_on(async {
            tokio::select! { _ = interrupt.recv() => kinds[0], _ = terminate.recv() => kinds[1] }
        });
        let [out, err] = &*INTERRUPT_OUTPUT.lock().unwrap_or_else(PoisonError::into_inner);
        // The main thread holds the locks of both streams.
        let _ = rustix::io::write(io::stdout(), out).and(rustix::io::write(io::stderr(), err));
        std::process::exit(128 + kind.as_raw_value());
    });
    Ok(())
}
