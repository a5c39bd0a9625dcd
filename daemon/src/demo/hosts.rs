//! Where the nodes of the demonstration run: each in a network namespace of its own, or all on
//! loopback addresses if namespaces are not available.
//!
//! Ordinary user rights are enough. No daemon outlives the demonstration: on the virtual network
//! the PID namespace ends with this process, and on loopback each daemon has set SIGKILL as its
//! parent-death signal (prctl(2), `PR_SET_PDEATHSIG`).

use std::ffi::OsString;
use std::io;
use std::net::Ipv4Addr;
use std::os::unix::process::{CommandExt, parent_id};
use std::path::Path;
use std::process::Command;

use nix::sys::prctl;
use nix::sys::signal::Signal;

use testbed::lan::{self, ETHERNET_MTU, Lan};
use testbed::process::Process;

/// Option of the child process that tests whether namespaces can be created.
pub(super) const PROBE: &str = "--probe";

/// Option that starts a daemon with a parent-death signal.
pub(super) const PARENT_DEATH_OPTION: &str = "--mortal";

/// Prefix of error messages.
pub(super) const ERROR_PREFIX: &str = "clusterd demo: ";

#[derive(Debug)]
pub(super) enum Hosts {
    /// Each node has a network namespace.
    Network(Lan),
    /// All nodes share this host, with the addresses 127.0.0.1 and up.
    Loopback,
}

/// Why a program did not start on a node.
#[derive(Debug, thiserror::Error)]
pub(super) enum SpawnError {
    #[error(transparent)]
    Network(lan::LanError),
    #[error("cannot start a program: {0}")]
    Loopback(io::Error),
}

/// Why namespaces are not available.
#[derive(Debug, thiserror::Error)]
pub(super) enum ProbeError {
    /// The child process did not run.
    #[error(transparent)]
    NotRun(#[from] io::Error),
    /// The child process failed with this message.
    #[error("{0}")]
    Failed(String),
}

impl Hosts {
    /// Starts a program on the node with this index.
    pub(super) fn spawn(&self, index: usize, command: &mut Command) -> Result<Process, SpawnError> {
        match self {
            Self::Network(lan) => lan.spawn(index, command).map_err(SpawnError::Network),
            Self::Loopback => command.spawn().and_then(Process::new).map_err(SpawnError::Loopback),
        }
    }

    /// First arguments of a daemon's command line.
    pub(super) const fn before(&self) -> &'static [&'static str] {
        match self {
            Self::Network(_) => &[],
            Self::Loopback => &["demo", PARENT_DEATH_OPTION, "--"],
        }
    }

    /// Name of the node with this index.
    pub(super) fn name(on_a_network: bool, index: usize) -> String {
        if on_a_network {
            return format!("iscsi{}", index + 1);
        }
        let last = u8::try_from(index + 1).unwrap_or(u8::MAX);
        Ipv4Addr::new(127, 0, 0, last).to_string()
    }
}

/// Tests in a child process whether namespaces can be created.
pub(super) fn probe() -> Result<(), ProbeError> {
    let program = std::env::current_exe()?;
    let tried = Command::new(program).args(["demo", PROBE]).output()?;
    if tried.status.success() {
        return Ok(());
    }
    let errors = String::from_utf8_lossy(&tried.stderr);
    let why = errors.lines().last().unwrap_or("no reason given");
    Err(ProbeError::Failed(why.strip_prefix(ERROR_PREFIX).unwrap_or(why).to_owned()))
}

/// The test itself, run by the child process of [`probe`].
pub(super) fn try_out(hosts_file: &Path) -> Result<(), lan::LanError> {
    lan::own_user_namespace()?;
    let lan = Lan::new(&["probe".to_owned()], ETHERNET_MTU, hosts_file)?;
    lan.spawn(0, &mut Command::new("true")).map(drop)
}

/// Replaces this process by a daemon that gets SIGKILL when its parent ends. Returns only on
/// failure.
pub(super) fn exec_with_parent_death_signal(arguments: &[OsString]) -> io::Error {
    let parent = parent_id();
    if let Err(errno) = prctl::set_pdeathsig(Signal::SIGKILL) {
        return errno.into();
    }
    if parent_id() != parent {
        return io::Error::other("the parent process has ended");
    }
    lan::unblock_signals();
    match std::env::current_exe() {
        Ok(program) => Command::new(program).args(arguments).exec(),
        Err(why) => why,
    }
}
