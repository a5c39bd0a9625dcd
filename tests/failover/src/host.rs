//! A simulated host: a directory and the processes that belong to it. They are recognized by
//! `CLUSTER_RUN_DIR` in their environment, so that no other process is ever killed.

use std::fs::{self, File};
use std::io;
use std::net::SocketAddr;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{ChildStdout, Command, Stdio};
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};
use testbed::home::Home;
use testbed::process::kill;

use crate::{fence_agent, page, programs};

const KILL_TIMEOUT: Duration = Duration::from_secs(10);

/// Name of the file that marks a host without power.
const POWERLESS: &str = "powerless";

/// Directories and addresses of the demonstration.
#[derive(Clone, Debug)]
pub(crate) struct Paths {
    pub(crate) hosts: PathBuf,
    pub(crate) programs: PathBuf,
    pub(crate) page: SocketAddr,
}

#[derive(Debug)]
pub(crate) struct Host {
    pub(crate) name: String,
    pub(crate) home: Home,
    paths: Paths,
}

impl Host {
    pub(crate) fn new(name: &str, config: &Path, paths: &Paths) -> io::Result<Self> {
        let home = Home::new(paths.hosts.join(name), config.to_owned())?;
        Ok(Self { name: name.to_owned(), home, paths: paths.clone() })
    }

    /// Starts the cluster daemon. It writes to the returned pipe when it is ready.
    pub(crate) fn boot(&self) -> io::Result<Option<ChildStdout>> {
        // The file exists only after a loss of power.
        let _ = fs::remove_file(self.home.dir().join(POWERLESS));
        let mut daemon = self.home.daemon(&self.paths.programs.join("clusterd"), &[])?;
        self.set_environment(&mut daemon);
        // The demonstration must not compete with other programs for real-time priority.
        daemon.env("CLUSTER_NO_REALTIME", "true").args(["--node-name", &self.name]);
        Ok(daemon.spawn()?.stdout)
    }

    /// Starts a manager, such as `fenced`.
    pub(crate) fn start(&self, program: &str, arguments: &[&str]) -> io::Result<()> {
        let log = File::create(self.home.dir().join(format!("{program}.out")))?;
        let mut command = Command::new(self.paths.programs.join(program));
        self.home.settle(&mut command);
        self.set_environment(&mut command);
        // Signals from the terminal, such as Ctrl-C, must not reach the program.
        command.args(arguments).process_group(0);
        command.stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log).spawn().map(drop)
    }

    /// Sets the environment variables that the programs of a host need.
    fn set_environment(&self, command: &mut Command) {
        let Paths { hosts, programs, page } = &self.paths;
        let usual = std::env::var_os("PATH").unwrap_or_default();
        let path = std::iter::once(programs.clone()).chain(std::env::split_paths(&usual));
        command
            .env("PATH", std::env::join_paths(path).unwrap_or_else(|_| programs.into()))
            .env(programs::OWNER, std::process::id().to_string())
            .env(fence_agent::HOSTS, hosts)
            .env(page::ADDRESS, page.to_string());
    }
}

/// Halts all processes of a host, like a loss of power. If they ended, this machine would refuse
/// packets for their ports, and the host would look like one whose daemon has crashed.
pub(crate) fn cut_power(dir: &Path) -> io::Result<()> {
    for pid in running(dir) {
        // The process may have exited by itself.
        let _ = kill_process(pid, Signal::STOP);
    }
    fs::write(dir.join(POWERLESS), "")
}

pub(crate) fn has_power(dir: &Path) -> bool {
    !dir.join(POWERLESS).exists() && !running(dir).is_empty()
}

/// Kills all processes of a host.
pub(crate) fn power_off(dir: &Path) -> io::Result<()> {
    let deadline = Instant::now() + KILL_TIMEOUT;
    loop {
        let found = running(dir);
        if found.is_empty() {
            return Ok(());
        }
        for pid in found {
            match kill(pid, deadline) {
                Err(why) if why.kind() == io::ErrorKind::TimedOut => return Err(why),
                // The process has exited by itself.
                Ok(_) | Err(_) => {}
            }
        }
    }
}

/// Process ids of a host.
fn running(dir: &Path) -> Vec<Pid> {
    let mark = format!("CLUSTER_RUN_DIR={}", dir.display());
    let is_of_host = |pid: &Pid| {
        let variables = fs::read(format!("/proc/{}/environ", pid.as_raw_nonzero()));
        variables.is_ok_and(|all| all.split(|byte| *byte == 0).any(|it| it == mark.as_bytes()))
    };
    let Ok(entries) = fs::read_dir("/proc") else { return Vec::new() };
    let names = entries.filter_map(|entry| entry.ok()?.file_name().into_string().ok());
    let pids = names.filter_map(|name| Pid::from_raw(name.parse().ok()?));
    pids.filter(is_of_host).collect()
}
