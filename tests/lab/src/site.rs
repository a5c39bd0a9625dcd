//! Hosts on one bridge for benchmarks and crash tests. Processes and files are removed together
//! with the hosts.

use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::process::Command;

use testbed::lan::{self, Lan, own_user_namespace};
use testbed::process::Process;
use testbed::scratch::Scratch;

use crate::host::{Host, Mounts};

/// Runs a command with real-time priority, if that is permitted.
const FIRST: &str = "chrt -r 30 true 2>/dev/null && exec chrt -r 30 \"$@\"; exec \"$@\"";

/// Command for a program that sends through a daemon. Its real-time priority is lower than that of
/// the daemons and higher than everything else. The load generator inside `clusterd` has the same
/// advantage, so that other processes on the machine do not distort the comparison.
#[must_use]
pub fn sender(program: &Path) -> Command {
    let mut command = Command::new("sh");
    command.args(["-c", FIRST, "sh"]).arg(program);
    command
}

/// The same with the normal priority of user programs.
#[must_use]
pub fn ordinary(program: &Path) -> Command {
    let mut command = Command::new("sh");
    command.args(["-c", "exec \"$@\"", "sh"]).arg(program);
    command
}

#[derive(Debug)]
pub struct TestHosts {
    /// Must precede the directory, because programs write to it.
    hosts: Vec<Host>,
    scratch: Scratch,
    clusterd: PathBuf,
    networks: u8,
}

/// Gives this process the rights to create hosts, if it does not have them. The process must have a
/// single thread.
///
/// # Errors
/// Why the rights are not available.
pub fn enter() -> Result<(), String> {
    if rustix::process::geteuid().is_root() {
        return Ok(());
    }
    own_user_namespace().map_err(|error| format!("hosts need root or user namespaces: {error}"))
}

impl TestHosts {
    /// Creates hosts on a bridge with this MTU.
    ///
    /// # Errors
    /// The kernel refuses, or `clusterd` is missing.
    pub fn new(hosts: usize, mtu: u32) -> Result<Self, String> {
        Self::with_networks(hosts, 1, mtu)
    }

    /// Creates hosts with two networks.
    ///
    /// # Errors
    /// The same as [`TestHosts::new`].
    pub fn with_two_networks(hosts: usize, mtu: u32) -> Result<Self, String> {
        Self::with_networks(hosts, 2, mtu)
    }

    fn with_networks(hosts: usize, networks: u8, mtu: u32) -> Result<Self, String> {
        let clusterd = clusterd()?;
        let scratch = Scratch::new("cluster-bench").map_err(|error| error.to_string())?;
        scratch.go_on_panic();
        let names: Vec<String> = (1..=hosts).map(|n| format!("iscsi{n}")).collect();
        let hosts = Host::create_all(scratch.path(), &names, Mounts::Shared, networks, mtu)?;
        Ok(Self { hosts, scratch, clusterd, networks })
    }

    /// Addresses of a host, one per network.
    pub fn addresses(&self, host: usize) -> impl Iterator<Item = Ipv4Addr> {
        let [a, b, c, d] = lan::address(host).octets();
        (0..self.networks).map(move |network| Ipv4Addr::new(a, b, c + network, d))
    }

    #[must_use]
    pub const fn hosts(&self) -> usize {
        self.hosts.len()
    }

    /// The network of the hosts.
    ///
    /// # Panics
    /// If there is no host.
    #[must_use]
    pub fn lan(&self) -> &Lan {
        self.hosts[0].lan()
    }

    #[must_use]
    pub fn names(&self) -> Vec<String> {
        self.hosts.iter().map(|host| host.name.clone()).collect()
    }

    /// Path of `clusterd`.
    #[must_use]
    pub fn clusterd(&self) -> &Path {
        &self.clusterd
    }

    /// Directory for temporary files.
    #[must_use]
    pub fn path(&self) -> &Path {
        self.scratch.path()
    }

    /// Creates an empty directory with this name.
    ///
    /// # Errors
    /// The file system refuses.
    pub fn fresh(&self, name: &str) -> Result<PathBuf, String> {
        let path = self.scratch.path().join(name);
        let made = if path.exists() { std::fs::remove_dir_all(&path) } else { Ok(()) };
        let made = made.and_then(|()| std::fs::create_dir_all(&path));
        made.map_err(|error| format!("{}: {error}", path.display()))?;
        Ok(path)
    }

    /// Starts a program on a host.
    ///
    /// # Errors
    /// The program does not start.
    pub fn spawn(&self, host: usize, command: &mut Command) -> Result<Process, String> {
        self.hosts.get(host).ok_or("no such host")?.spawn(command)
    }
}

/// Path of `clusterd`.
///
/// # Errors
/// The program is missing.
pub fn clusterd() -> Result<PathBuf, String> {
    let own = std::env::current_exe().map_err(|error| error.to_string())?;
    let beside = own.parent().map(PathBuf::from).unwrap_or_default();
    let dir = std::env::var_os("CLUSTER_BIN").map_or(beside, PathBuf::from);
    let file = dir.join("clusterd");
    if file.is_file() {
        return Ok(file);
    }
    Err(format!("{} is missing: cargo build -p daemon, with the same profile", file.display()))
}
