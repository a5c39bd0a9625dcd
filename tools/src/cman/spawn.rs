//! Starts the daemon in the background and waits until it is ready.
//!
//! The daemon writes `ready` to a pipe, or the reason for its failure. The end of the pipe means
//! that it has exited, so no timeout is needed to detect a failed start. Stdin and stderr are
//! `/dev/null`, except that `join -d` shows the log on this terminal.

use std::io::{self, Read, Write};
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::path::Path;
use std::process::{Child, ChildStdout, Command, Stdio};
use std::time::{Duration, Instant};

use rustix::event::{PollFd, PollFlags, Timespec, poll};

use super::failure::{Failure, Summary};
use super::{Context, NAME, SOCKET};
use crate::loader::Defaults;

/// Written by the daemon when it accepts clients.
const READY: &str = "ready";

/// If the start takes longer, `cman_tool` prints what the daemon is waiting for.
const EXPLAIN_AFTER: Duration = Duration::from_secs(2);

/// Maximum length of the daemon's output, bytes.
const MAX_OUTPUT: usize = 64 << 10;

/// Exit status of the daemon for an invalid configuration.
const INVALID_CONFIGURATION: i32 = 8;

#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct SpawnOptions {
    /// Environment variables that override the configuration.
    pub(super) variables: Vec<(&'static str, String)>,
    /// Show the log of the daemon on this terminal.
    pub(super) show_log: bool,
    /// The configuration was not validated before the start.
    pub(super) skip_validation: bool,
}

/// Starts the daemon. Returns its process id when it is ready.
pub(super) fn start(
    context: &Context,
    options: SpawnOptions,
    err: &mut dyn Write,
) -> Result<u32, Failure> {
    let SpawnOptions { variables, show_log, skip_validation } = options;
    let run_dir = run_dir(context)?;
    let program = context.environment.daemon();
    let child = Command::new(&program)
        .args(["--ready-fd", "1"])
        .env("CLUSTER_RUN_DIR", run_dir)
        // The daemon reads neither `COROSYNC_CLUSTER_CONFIG_FILE` nor the files with the defaults.
        .envs(context.environment.config.iter().map(|path| ("CLUSTER_CONF", path)))
        .envs(Defaults::read().for_directory().all())
        .envs(variables)
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(if show_log { Stdio::inherit() } else { Stdio::null() })
        // Signals from the terminal, such as Ctrl-C, must not reach the daemon.
        .process_group(0)
        .spawn()
        .map_err(|why| Failure::Message(format!("cannot start {}: {why}", program.display())))?;
    let explain_at = Instant::now() + EXPLAIN_AFTER;
    let deadline = context.deadline.map_or(explain_at, |deadline| deadline.min(explain_at));
    if let Some(stream) = &child.stdout
        && matches!(wait_readable(stream, Some(deadline)), Ok(false))
    {
        print_waits(context, err);
    }
    wait_until_ready(child, context.deadline, skip_validation)
}

/// Prints what delays the start of the daemon, such as a missing network address.
fn print_waits(context: &Context, err: &mut dyn Write) {
    let status = context.connect().and_then(|mut daemon| Ok(daemon.status()?));
    for wait in status.iter().flat_map(|status| &status.waits) {
        // An error of stderr cannot be reported anywhere.
        let _ = writeln!(err, "{NAME}: waiting for {wait}");
    }
}

/// The run directory that makes the daemon listen on the requested socket.
fn run_dir(context: &Context) -> Result<&Path, Failure> {
    let path = &context.socket;
    match (path.parent(), path.file_name()) {
        (Some(dir), Some(name)) if name == SOCKET => Ok(dir),
        _ => Err(Failure::Message(format!(
            "cannot start a daemon on {}: the name of the socket must be {SOCKET}",
            path.display()
        ))),
    }
}

fn wait_until_ready(
    mut child: Child,
    deadline: Option<Instant>,
    skip_validation: bool,
) -> Result<u32, Failure> {
    let system = |why: io::Error| Failure::Message(format!("cannot watch clusterd: {why}"));
    let mut stream = child.stdout.take().expect("its standard output is a pipe");
    let output = match read_reply(&mut stream, deadline).map_err(system)? {
        StartupReply::Ready => return Ok(child.id()),
        StartupReply::Text(output) => output,
        StartupReply::TimedOut => return Err(Failure::TimedOut),
    };
    // Without `ready`, the daemon is exiting. Closing the pipe keeps it from blocking on long
    // output.
    drop(stream);
    let status = child.wait().map_err(system)?;
    let lines = || output.lines().map(str::to_owned).collect();
    let summary = match (status.code(), status.signal()) {
        (Some(INVALID_CONFIGURATION), _) if !skip_validation => {
            return Err(Failure::invalid_configuration(lines()));
        }
        (Some(code), _) if code == INVALID_CONFIGURATION || output.is_empty() => {
            Summary::Died(code)
        }
        (None, Some(signal)) => Summary::Killed(signal),
        (Some(_), _) | (None, None) => Summary::DidNotStart,
    };
    Err(Failure::NotStarted { output, summary })
}

#[derive(Clone, PartialEq, Eq, Debug)]
enum StartupReply {
    Ready,
    /// Other output, until the end of the pipe.
    Text(String),
    TimedOut,
}

/// Reads until `ready`, the end of the pipe, or the deadline.
fn read_reply(stream: &mut ChildStdout, deadline: Option<Instant>) -> io::Result<StartupReply> {
    let mut text = Vec::new();
    let mut chunk = [0; 4096];
    let ready = format!("{READY}\n");
    while text.len() < MAX_OUTPUT {
        if text.starts_with(ready.as_bytes()) {
            return Ok(StartupReply::Ready);
        }
        if !wait_readable(stream, deadline)? {
            return Ok(StartupReply::TimedOut);
        }
        match stream.read(&mut chunk) {
            Ok(0) => break,
            Ok(size) => text.extend_from_slice(chunk.get(..size).unwrap_or_default()),
            Err(why) if why.kind() == io::ErrorKind::Interrupted => {}
            Err(why) => return Err(why),
        }
    }
    Ok(StartupReply::Text(String::from_utf8_lossy(&text).trim_end().to_owned()))
}

/// Waits for data or the end of the pipe. Returns false at the deadline.
fn wait_readable(stream: &ChildStdout, deadline: Option<Instant>) -> io::Result<bool> {
    loop {
        let left = deadline.map(|at| at.saturating_duration_since(Instant::now()));
        let timeout = left.map(Timespec::try_from).transpose().unwrap_or(None);
        match poll(&mut [PollFd::new(stream, PollFlags::IN)], timeout.as_ref()) {
            Ok(0) => return Ok(false),
            Ok(_) => return Ok(true),
            Err(rustix::io::Errno::INTR) => {}
            Err(why) => return Err(why.into()),
        }
    }
}

#[cfg(test)]
mod tests;
