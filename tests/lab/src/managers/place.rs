//! The hosts of one scenario, and the bridge between them.
//!
//! Everything is cleaned up even if the test is killed: processes end with the process that holds
//! the network, mounts disappear with the last process that uses them, and a separate process
//! removes the files.

use std::fs;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use testbed::lan::ETHERNET_MTU;
use testbed::scratch::Scratch;

use super::Setup;
use super::engine::{self, ClusterShape, Engine};
use super::machine::VirtualHost;
use crate::file_watch::FileWatch;
use crate::host::{Host, Mounts};

/// Timeout for a single step of a scenario.
pub const TIMEOUT: Duration = Duration::from_secs(90);

/// Removes a directory when standard input closes. Retries, because remaining processes may still
/// write to it.
const REMOVE: &str = "read -r _; n=0; until rm -rf -- \"$1\" 2>/dev/null || [ $n = 100 ]; \
                      do n=$((n+1)); sleep 0.1; done";

/// Hosts on a bridge, with the programs on them.
#[derive(Debug)]
pub struct Hosts {
    /// Must precede the directory, because programs write to it.
    pub machines: Vec<VirtualHost>,
    setup: Setup,
    _remover: Remover,
    scratch: Scratch,
}

impl Hosts {
    /// Creates the hosts and switches them on, without cluster programs. The first hosts are the
    /// nodes of the cluster.
    ///
    /// # Errors
    /// The kernel refuses.
    pub fn new(setup: &Setup, shape: &ClusterShape) -> Result<Self, String> {
        let scratch = Scratch::new("cluster-managers").map_err(|error| error.to_string())?;
        let remover = Remover::new(scratch.path())?;
        let names = shape.names();
        let hosts = Host::create_all(scratch.path(), &names, Mounts::Private, 1, ETHERNET_MTU)?;
        let files = engine::files(setup, shape)?;
        let mut machines = Vec::new();
        for host in hosts {
            let mut machine = VirtualHost::new(host, &files)?;
            machine.boot(setup)?;
            machines.push(machine);
        }
        let setup = setup.clone();
        Ok(Self { machines, setup, _remover: remover, scratch })
    }

    #[must_use]
    pub const fn setup(&self) -> &Setup {
        &self.setup
    }

    /// Directory for temporary files.
    #[must_use]
    pub fn scratch(&self) -> &Path {
        self.scratch.path()
    }

    /// Starts the cluster daemon on a host. Only `clusterd` is ready afterwards.
    ///
    /// # Errors
    /// The daemon does not start.
    pub fn engine(&mut self, host: usize) -> Result<(), String> {
        let started = engine::start(&self.setup, &self.machines[host])?;
        self.machines[host].host.processes.extend(started.map(|process| ("engine", process)));
        Ok(())
    }

    /// Starts a program on a host without waiting for its end, as [`VirtualHost::start`] does.
    /// It replaces an earlier program with this name.
    ///
    /// # Errors
    /// The program does not start.
    pub fn start(&mut self, host: usize, name: &'static str, line: &str) -> Result<(), String> {
        let process = self.machines[host].start(name, line)?;
        self.machines[host].host.processes.insert(name, process);
        Ok(())
    }

    /// Sends SIGTERM to the program with this name and waits for its end. Returns the time before
    /// that.
    ///
    /// # Errors
    /// The program is not running, or does not end.
    pub fn stop(&mut self, host: usize, name: &'static str) -> Result<Instant, String> {
        self.machines[host].host.stop(name, TIMEOUT)
    }

    /// Waits until the program with this name has ended by itself.
    ///
    /// # Errors
    /// The program is not running, does not end, or fails.
    pub fn finish(&mut self, host: usize, name: &'static str) -> Result<(), String> {
        let mut process = self.machines[host].host.take(name)?;
        let ended = process.wait(Some(Instant::now() + TIMEOUT));
        let ended = ended.map_err(|error| format!("{name}: {error}"))?;
        let text = || self.machines[host].printed(name);
        match ended {
            Some(status) if status.success() => Ok(()),
            Some(status) => Err(format!("{name} ends with {status}:\n{}", text())),
            None => Err(format!("{name} does not end:\n{}", text())),
        }
    }

    /// Kills all programs of a host. Returns the time before that.
    ///
    /// # Errors
    /// The host is off.
    pub fn kill_all(&mut self, host: usize) -> Result<Instant, String> {
        let before = self.machines[host].kill_all()?;
        self.machines[host].host.processes.clear();
        Ok(before)
    }

    /// Kills the cluster daemon of a host. Returns the time before that.
    ///
    /// # Errors
    /// The daemon is not running.
    pub fn kill_engine(&mut self, host: usize) -> Result<Instant, String> {
        match self.setup.engine {
            Engine::Corosync => {
                let before = Instant::now();
                let ran = self.machines[host].run("kill -9 $(cat /run/corosync.pid)")?;
                if ran.fine() { Ok(before) } else { Err(ran.output) }
            }
            Engine::Clusterd => {
                let mut process = self.machines[host].host.take("engine")?;
                process.kill().map_err(|error| error.to_string())
            }
        }
    }

    /// Switches a host off abruptly. Returns the time before that. Its network is cut first,
    /// because the remaining network namespace would answer that the ports are closed.
    ///
    /// # Errors
    /// The host is already off.
    pub fn crash(&mut self, host: usize) -> Result<Instant, String> {
        let before = self.cut(host)?;
        self.machines[host].host.crash().map(|()| before)
    }

    /// Switches a host on again.
    ///
    /// # Errors
    /// The kernel refuses.
    pub fn boot(&mut self, host: usize) -> Result<(), String> {
        self.heal(host)?;
        self.machines[host].boot(&self.setup)
    }

    /// Disconnects a host from the network. Returns the time before that.
    ///
    /// # Errors
    /// The kernel refuses.
    pub fn cut(&self, host: usize) -> Result<Instant, String> {
        self.machines[host].host.cut()
    }

    /// Reconnects a host to the network. Returns the time before that.
    ///
    /// # Errors
    /// The kernel refuses.
    pub fn heal(&self, host: usize) -> Result<Instant, String> {
        self.machines[host].host.heal()
    }

    /// Waits until a condition is met, and checks it whenever a host writes to a log. Returns the
    /// time of the successful check.
    ///
    /// # Errors
    /// The last observed state after a timeout, or a failed check.
    pub fn until(
        &self,
        what: &str,
        mut look: impl FnMut(&Self) -> Result<Condition, String>,
    ) -> Result<Instant, String> {
        let deadline = Instant::now() + TIMEOUT;
        let logs: Vec<_> = self.machines.iter().map(VirtualHost::logs).collect();
        let parts = ["", "corosync", "cluster", "pacemaker"];
        let places: Vec<_> = logs.iter().flat_map(|log| parts.map(|part| log.join(part))).collect();
        let watch = FileWatch::new(places.iter().map(std::path::PathBuf::as_path))?;
        loop {
            match look(self)? {
                Condition::Met => return Ok(Instant::now()),
                Condition::NotYet(_) if Instant::now() < deadline => watch.wait()?,
                Condition::NotYet(instead) => {
                    let seconds = TIMEOUT.as_secs();
                    return Err(format!("not in {seconds} s: {what}; instead:\n{instead}"));
                }
            }
        }
    }

    /// The last lines of all logs of all hosts.
    #[must_use]
    pub fn last_log_lines(&self, lines: usize) -> String {
        let mut text = String::new();
        for machine in &self.machines {
            for part in ["", "corosync", "cluster", "pacemaker"] {
                let mut files: Vec<_> = fs::read_dir(machine.logs().join(part))
                    .into_iter()
                    .flatten()
                    .filter_map(|entry| Some(entry.ok()?.path()))
                    .filter(|path| path.is_file())
                    .collect();
                files.sort();
                for file in files {
                    let content = fs::read(&file).unwrap_or_default();
                    let content = String::from_utf8_lossy(&content);
                    let all: Vec<&str> = content.lines().collect();
                    let name = file.file_name().unwrap_or_default().to_string_lossy();
                    for line in all.iter().skip(all.len().saturating_sub(lines)) {
                        text.push_str(&format!("{} {name}: {line}\n", machine.name()));
                    }
                }
            }
        }
        text
    }
}

/// Result of checking a condition.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Condition {
    /// The condition is met.
    Met,
    /// The condition is not met; contains the observed state.
    NotYet(String),
}

impl Condition {
    /// Creates the result from a condition and the observed state.
    #[must_use]
    pub fn when(so: bool, seen: &str) -> Self {
        if so { Self::Met } else { Self::NotYet(seen.to_owned()) }
    }
}

/// A process that removes a directory when this process ends for any reason.
#[derive(Debug)]
pub(crate) struct Remover {
    process: Child,
}

impl Remover {
    pub(crate) fn new(dir: &Path) -> Result<Self, String> {
        let mut command = Command::new("sh");
        command.args(["-c", REMOVE, "sh"]).arg(dir).stdin(Stdio::piped()).process_group(0);
        let process = command.spawn().map_err(|error| format!("sh: {error}"))?;
        Ok(Self { process })
    }
}

impl Drop for Remover {
    fn drop(&mut self) {
        // Closing the input lets the process remove the directory and end.
        drop(self.process.stdin.take());
        let _ = self.process.wait();
    }
}
