//! Directory of one daemon (socket, state and logs), so that several daemons can run on one
//! machine.
//!
//! Daemons and tools get their paths from environment variables. Variables of this process that
//! configure another daemon are removed, not inherited.

use std::ffi::OsString;
use std::fs::{self, OpenOptions};
use std::io::{self, BufRead, BufReader, Read};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

/// Maximum length in bytes of the status line that a starting daemon writes.
const MAX_STATUS_LINE: u64 = 16 << 10;

/// Number of bytes that are read from the end of a log.
const MAX_LOG_TAIL: usize = 16 << 10;

/// Directory and configuration file of one daemon.
#[derive(Clone, Debug)]
pub struct Home {
    dir: PathBuf,
    config: PathBuf,
}

impl Home {
    /// Creates `dir` for a daemon that reads the configuration file `config`.
    ///
    /// # Errors
    /// The directory cannot be created.
    pub fn new(dir: PathBuf, config: PathBuf) -> io::Result<Self> {
        fs::create_dir_all(&dir)?;
        Ok(Self { dir, config })
    }

    #[must_use]
    pub fn dir(&self) -> &Path {
        &self.dir
    }

    #[must_use]
    pub fn config(&self) -> &Path {
        &self.config
    }

    /// Path of the daemon's socket for clients.
    #[must_use]
    pub fn socket(&self) -> PathBuf {
        self.dir.join("clusterd.sock")
    }

    /// Sets the environment of a daemon or tool that uses this directory.
    pub fn settle(&self, command: &mut Command) {
        for (name, _) in std::env::vars_os().filter(|(name, _)| steers(name)) {
            command.env_remove(name);
        }
        command
            .env("CLUSTER_CONF", &self.config)
            .env("CLUSTER_RUN_DIR", &self.dir)
            .env("CLUSTER_LIB_DIR", self.dir.join("lib"))
            .env("CLUSTER_LOG_DIR", self.dir.join("log"));
    }

    /// Command that runs the daemon `program`, with the arguments `before` in front of its own. The
    /// daemon reports its readiness or the reason of a failed start on stdout, a pipe (see
    /// [`ready`]). Its stderr is appended to a log file.
    ///
    /// # Errors
    /// The log file cannot be opened.
    pub fn daemon(&self, program: &Path, before: &[&str]) -> io::Result<Command> {
        let mut command = Command::new(program);
        self.settle(&mut command);
        let log = OpenOptions::new().create(true).append(true).open(self.log())?;
        command
            .args(before)
            .args(["--ready-fd", "1"])
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(log)
            // In its own process group, the daemon does not get the Ctrl-C of the terminal.
            .process_group(0);
        Ok(command)
    }

    /// File with the stderr output of the daemons.
    #[must_use]
    pub fn log(&self) -> PathBuf {
        self.dir.join("stderr.log")
    }

    /// Last `count` lines of that file.
    #[must_use]
    pub fn last_words(&self, count: usize) -> Vec<String> {
        let bytes = fs::read(self.log()).unwrap_or_default();
        let end = bytes.get(bytes.len().saturating_sub(MAX_LOG_TAIL)..).unwrap_or_default();
        let text = String::from_utf8_lossy(end);
        let lines: Vec<&str> = text.lines().collect();
        let from = lines.len().saturating_sub(count);
        lines.iter().skip(from).map(|line| (*line).to_owned()).collect()
    }
}

/// Waits until the daemon at the other end of the pipe reports that it is ready.
///
/// # Errors
/// The daemon failed to start. The text is the reason that it gave, or empty.
pub fn ready(pipe: impl Read) -> Result<(), String> {
    let mut line = String::new();
    let read = BufReader::new(pipe.take(MAX_STATUS_LINE)).read_line(&mut line);
    match (read, line.trim_end()) {
        (Ok(_), "ready") => Ok(()),
        (Ok(_), other) => Err(other.to_owned()),
        (Err(why), _) => Err(why.to_string()),
    }
}

fn steers(name: &OsString) -> bool {
    let name = name.to_string_lossy();
    ["NOTIFY_SOCKET", "CONFIG_LOADER", "LDAP_BINDPWD"].contains(&name.as_ref())
        || ["CLUSTER", "CMAN_", "COROSYNC_", "WATCHDOG_"]
            .iter()
            .any(|prefix| name.starts_with(prefix))
}

#[cfg(test)]
mod tests;
