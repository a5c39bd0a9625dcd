//! Units and processes of this host, and the membership of its node on either engine.

use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use client::{Connection, NodeState};

use super::Engine;
use super::error::EngineError;
use crate::cluster::NAME;

/// Corosync sends no event that a node has become a member: its tool is called at this interval.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Exit status of `timeout`.
const TIMED_OUT: i32 = 124;

/// Runs a program and returns its stdout.
///
/// # Errors
/// The output of a program that failed or timed out.
pub(in crate::cluster) fn run(
    program: &str,
    words: &[&str],
    timeout: Duration,
) -> Result<String, EngineError> {
    let seconds = timeout.as_secs();
    let mut command = Command::new("timeout");
    command.arg(seconds.to_string()).arg(program).args(words).stdin(Stdio::null());
    let ran = command
        .output()
        .map_err(|source| EngineError::NotStarted { program: program.to_owned(), source })?;
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).trim().to_owned();
    match ran.status.code() {
        Some(0) => Ok(text(&ran.stdout)),
        Some(TIMED_OUT) => Err(EngineError::TimedOut { program: program.to_owned(), seconds }),
        _ => Err(EngineError::Failed(
            [text(&ran.stdout), text(&ran.stderr)].join("\n").trim().to_owned(),
        )),
    }
}

pub(super) fn property(unit: &str, name: &str) -> String {
    run("systemctl", &["show", "-P", name, unit], super::QUERY_TIMEOUT).unwrap_or_default()
}

/// Whether a unit runs, starts or stops.
pub(super) fn is_active(unit: &str) -> bool {
    !matches!(property(unit, "ActiveState").as_str(), "inactive" | "failed" | "")
}

/// Whether a unit runs, starts, or waits for others before it starts.
pub(in crate::cluster) fn will_run(unit: &str) -> bool {
    is_active(unit) || !matches!(property(unit, "Job").as_str(), "" | "0")
}

/// Whether a unit starts when the host boots.
pub(super) fn is_enabled(unit: &str) -> bool {
    run("systemctl", &["--quiet", "is-enabled", unit], super::QUERY_TIMEOUT).is_ok()
}

/// The engine that a unit is running. The process may have the name of the other one.
pub(super) fn running(unit: &str) -> Option<Engine> {
    let process = property(unit, "MainPID");
    let command = fs::read(format!("/proc/{process}/cmdline")).ok()?;
    match command.split(|byte| *byte == 0).next()?.rsplit(|byte| *byte == b'/').next()? {
        b"clusterd" => Some(Engine::Clusterd),
        b"corosync" => Some(Engine::Corosync),
        _ => None,
    }
}

/// The engine whose libraries new programs load; `None` if the linker does not know any.
pub(super) fn libraries() -> Option<Engine> {
    let cache = run("ldconfig", &["-p"], super::QUERY_TIMEOUT).ok()?;
    let first = cache.lines().find(|line| line.trim_start().starts_with("libcpg.so.4 "))?;
    Some(if first.contains("/clusterd/") { Engine::Clusterd } else { Engine::Corosync })
}

/// Stops units, and waits for sbd: it stops with the engine, in a job that `systemctl` does not
/// wait for.
pub(super) fn stop(units: &[&str], timeout: Duration) -> Result<(), EngineError> {
    run("sh", &["-c", &stop_line(units)], timeout).map(drop)
}

/// The shell command of [`stop`].
pub(in crate::cluster) fn stop_line(units: &[impl AsRef<str>]) -> String {
    let units: Vec<_> = units.iter().map(|unit| text::quote_for_script(unit.as_ref())).collect();
    format!(
        "systemctl stop {} && while systemctl list-jobs {} | grep -q ' stop '; do sleep 0.1; done",
        units.join(" "),
        super::SBD
    )
}

/// Membership and quorum, as one node sees them.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(super) struct Membership {
    pub(super) members: u32,
    pub(super) quorate: bool,
    /// Votes of the members and of the witness.
    pub(super) votes: u32,
}

/// The membership that the running engine reports.
pub(super) fn membership(engine: Engine, socket: &Path) -> Result<Membership, EngineError> {
    match engine {
        Engine::Clusterd => {
            let mut daemon = Connection::open(socket, NAME)?;
            clusterd_membership(&mut daemon)
        }
        Engine::Corosync => {
            // The exit status is 2 without quorum.
            let line = "corosync-quorumtool -s || test $? = 2";
            run("sh", &["-c", line], super::QUERY_TIMEOUT).map(|text| parse_quorumtool(&text))
        }
    }
}

fn clusterd_membership(daemon: &mut Connection) -> Result<Membership, EngineError> {
    let status = daemon.status()?;
    let is_member = status.me.state == NodeState::Member;
    let members = if is_member { status.members } else { 0 };
    Ok(Membership { members, quorate: status.quorum.quorate, votes: status.quorum.present })
}

fn parse_quorumtool(text: &str) -> Membership {
    let value = |name: &str| {
        let mut lines = text.lines();
        lines.find_map(|line| line.strip_prefix(name)?.strip_prefix(':').map(str::trim))
    };
    Membership {
        members: value("Nodes").and_then(|count| count.parse().ok()).unwrap_or(0),
        quorate: value("Quorate") == Some("Yes"),
        votes: value("Total votes").and_then(|count| count.parse().ok()).unwrap_or(0),
    }
}

/// Waits until the node is a member of a cluster with this many members. More than one must also
/// be quorate.
///
/// # Errors
/// The last membership when the time is over, or the error message of the engine.
pub(super) fn wait(
    engine: Engine,
    socket: &Path,
    members: u32,
    timeout: Duration,
) -> Result<Membership, EngineError> {
    let end = Instant::now() + timeout;
    let enough = |now: &Membership| now.members >= members && (members == 1 || now.quorate);
    let mut daemon = match engine {
        Engine::Clusterd => Some(Connection::open(socket, NAME)?),
        Engine::Corosync => None,
    };
    if let Some(daemon) = &mut daemon {
        daemon.watch(true)?;
    }
    loop {
        let now = match &mut daemon {
            Some(daemon) => clusterd_membership(daemon),
            None => membership(engine, socket),
        };
        if let Some(now) = now.as_ref().ok().filter(|now| enough(now)) {
            return Ok(now.clone());
        }
        if Instant::now() >= end {
            let Membership { members: present, quorate, .. } = now?;
            let seconds = timeout.as_secs();
            return Err(EngineError::TooFewMembers { seconds, present, needed: members, quorate });
        }
        match &mut daemon {
            Some(daemon) => drop(daemon.change(Some(end))?),
            None => std::thread::park_timeout(POLL_INTERVAL),
        }
    }
}

#[cfg(test)]
mod tests;
