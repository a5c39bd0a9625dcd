//! State of the root in memory, and its problems with their remedies, for `cluster memory-root` and
//! `cluster check`.

use std::os::unix::fs::MetadataExt;
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::time::Duration;
use std::{fs, io};

use client::Connection;
use os::file;
use rustix::net::sockopt::socket_peercred;
use serde::{Deserialize, Serialize};

use crate::pending::PendingRefresh;
use crate::{Setup, install, megabytes};

/// File in the run directory with the result of the last preparation.
const FILE: &str = "memory-root.json";

/// Drop-in that lets the cluster daemon run in the root. It exists while the unit is enabled.
const DROP_IN: &str = "/run/systemd/generator/clusterd.service.d/10-memory-root.conf";

/// Daemons with a socket: its name, and the command that restarts the daemon in the root.
const DAEMONS: [(&str, &str, &str); 2] = [
    ("clusterd", "clusterd.sock", "systemctl restart clusterd"),
    ("fenced", "fenced.sock", "systemctl restart fenced"),
];

const REPLY_TIMEOUT: Duration = Duration::from_secs(5);

/// A problem and its remedy.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Problem {
    pub what: String,
    pub remedy: String,
}

impl Problem {
    #[must_use]
    pub fn new(what: impl Into<String>, remedy: impl Into<String>) -> Self {
        Self { what: what.into(), remedy: remedy.into() }
    }
}

/// Result of a preparation.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Report {
    /// Whether the unit is enabled.
    pub enabled: bool,
    /// Unix time of the last preparation; 0 if there was none.
    pub prepared: u64,
    /// Version of the configuration that the root was prepared for; 0 if it has no number.
    pub version: u64,
    /// Newer version in use, while its files are being copied.
    pub next: Option<u64>,
    /// Size of the files, in bytes.
    pub size: u64,
    /// Maximum size, in bytes.
    pub limit: u64,
    /// Fence agents that were tested in the root.
    pub agents: Vec<String>,
    pub problems: Vec<Problem>,
}

impl Report {
    /// Stores the result of a preparation.
    ///
    /// # Errors
    /// The run directory is not writable.
    pub fn store(&self, setup: &Setup) -> io::Result<()> {
        fs::create_dir_all(&setup.paths.run_dir)?;
        file::replace(&setup.paths.run_dir.join(FILE), file::PUBLIC, &serde_json::to_vec(self)?)
    }

    /// The result of the last preparation; the default if there was none.
    #[must_use]
    pub fn stored(setup: &Setup) -> Self {
        let stored = fs::read(setup.paths.run_dir.join(FILE)).ok();
        stored.and_then(|text| serde_json::from_slice(&text).ok()).unwrap_or_default()
    }

    /// The result of the last preparation, with the problems that exist now.
    #[must_use]
    pub fn now(setup: &Setup) -> Self {
        let mut report = Self::stored(setup);
        report.enabled = Path::new(DROP_IN).exists();
        if !report.enabled {
            report.problems.clear();
            return report;
        }
        if !install::is_mounted(&setup.root) {
            if report.problems.is_empty() {
                report.problems.push(Problem::new(
                    "the root in memory was not prepared: the cluster daemons use the disk",
                    "journalctl -u cluster-memory-root",
                ));
            }
            return report;
        }
        report.problems.extend(outside(setup));
        let daemon =
            Connection::open_within(&setup.paths.socket, "memory-root", Some(REPLY_TIMEOUT));
        if let Ok(status) = daemon.and_then(|mut daemon| daemon.status()) {
            let is_pending = PendingRefresh::new(&setup.paths.run_dir).is_in_time();
            report.compare(status.config_version, is_pending);
        }
        report
    }

    /// Compares the root with the version in use. An older root is a problem unless a refresh is
    /// pending.
    fn compare(&mut self, in_use: u64, is_pending: bool) {
        let version = self.version;
        if version == 0 || version == in_use {
            return;
        }
        if is_pending {
            self.next = Some(in_use);
            return;
        }
        self.problems.push(Problem::new(
            format!(
                "the root in memory is of version {version} of the configuration, and version \
                 {in_use} is in use"
            ),
            "systemctl reload cluster-memory-root",
        ));
    }

    /// The state in a few lines.
    #[must_use]
    pub fn text(&self) -> String {
        if !self.enabled {
            return "off; to turn it on: systemctl enable --now cluster-memory-root\n".to_owned();
        }
        let size = format!("{} of at most {} MB", megabytes(self.size), megabytes(self.limit));
        let agents = if self.agents.is_empty() { "none".to_owned() } else { self.agents.join(" ") };
        let state = match (self.problems.is_empty(), self.next) {
            (true, None) => "complete and current",
            (true, Some(_)) => "complete",
            (false, _) => "has problems",
        };
        let mut lines = vec![
            format!("{state}, for version {} of the configuration", self.version),
            format!("size: {size}"),
            format!("fence agents tested in it: {agents}"),
        ];
        let next = self.next.map(|next| format!("version {next} is in use: copying its files"));
        lines.extend(next);
        for Problem { what, remedy } in &self.problems {
            lines.extend([format!("PROBLEM {what}"), format!("        {remedy}")]);
        }
        lines.iter().map(|line| format!("{line}\n")).collect()
    }
}

/// Daemons that run outside of the root, because they were started before it was prepared.
fn outside(setup: &Setup) -> Vec<Problem> {
    let Ok(root) = fs::metadata(&setup.root) else { return Vec::new() };
    let is_outside = |socket: &str| {
        let stream = UnixStream::connect(setup.paths.run_dir.join(socket)).ok()?;
        let pid = socket_peercred(&stream).ok()?.pid;
        // Only root may read it.
        let used = fs::metadata(format!("/proc/{pid}/root")).ok()?;
        Some(used.dev() != root.dev())
    };
    let running = DAEMONS.iter().filter(|(_, socket, _)| is_outside(socket) == Some(true));
    let problem = |(name, _, command): &(&str, &str, &str)| {
        Problem::new(format!("{name} does not run in the root in memory yet"), *command)
    };
    running.map(problem).collect()
}

#[cfg(test)]
mod tests;
