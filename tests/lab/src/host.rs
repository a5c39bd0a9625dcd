//! A host in namespaces, connected to the other hosts of a test by bridges. It runs any programs:
//! `clusterd`, Corosync or systemd.
//!
//! The hosts of a test share their bridges, which are removed with the last host. That also kills
//! all remaining processes. So drop the hosts before the directory that they write to.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus};
use std::sync::Arc;
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};
use testbed::lan::{self, Lan};
use testbed::process::Process;

use crate::{Ran, TIMEOUT};

/// Name of the file in the directory of a test that is `/etc/hosts` on its hosts.
pub(crate) const HOSTS_FILE: &str = "hosts";

/// The file systems that the programs of a host see.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Mounts {
    /// Those of this machine, except for `/etc/hosts`. The host needs no boot.
    Shared,
    /// Those that the command of [`Host::boot`] mounts. No program starts while the host is off,
    /// because it would change the files of this machine.
    Private,
}

#[derive(Debug)]
pub(crate) struct Host {
    /// Programs in the background, by name. Removing one kills it. The fields are dropped in this
    /// order: programs, init process, network.
    pub(crate) processes: BTreeMap<&'static str, Process>,
    init: Option<Init>,
    lan: Arc<Lan>,
    mounts: Mounts,
    /// Position among the hosts, from 0. It determines the addresses.
    pub(crate) index: usize,
    pub(crate) name: String,
    /// Directory for the files of this host.
    pub(crate) dir: PathBuf,
    /// Directory for the output of [`Host::run`].
    output_dir: PathBuf,
}

/// The process that holds the private namespaces of a host.
#[derive(Debug)]
struct Init {
    /// Process id outside of the host.
    pid: u32,
    /// The boot command: that process itself, or its parent.
    command: Process,
}

impl Host {
    /// Creates one host per name, each with an interface in every network and a subdirectory of
    /// `dir`. The hosts see the file systems that are mounted at this time.
    pub(crate) fn create_all(
        dir: &Path,
        names: &[String],
        mounts: Mounts,
        networks: u8,
        mtu: u32,
    ) -> Result<Vec<Self>, String> {
        let failed = |error: lan::LanError| format!("cannot create hosts: {error}");
        let mut lan = Lan::new(names, mtu, &dir.join(HOSTS_FILE)).map_err(failed)?;
        (1..networks).try_for_each(|_| lan.widen(mtu)).map_err(failed)?;
        let lan = Arc::new(lan);
        let mut hosts = Vec::new();
        for (index, name) in names.iter().enumerate() {
            let own = dir.join(name);
            fs::create_dir_all(&own).map_err(|error| format!("{}: {error}", own.display()))?;
            let output_dir = match mounts {
                // `own` is the run directory of a daemon, and tests inspect its contents.
                Mounts::Shared => dir.to_owned(),
                Mounts::Private => own.clone(),
            };
            hosts.push(Self {
                processes: BTreeMap::new(),
                init: None,
                lan: Arc::clone(&lan),
                mounts,
                index,
                name: name.clone(),
                dir: own,
                output_dir,
            });
        }
        Ok(hosts)
    }

    /// Switches the host on with a command that creates its private namespaces. `until_ready` waits
    /// for the mounts, and returns the id of a process in these namespaces.
    pub(crate) fn boot(
        &mut self,
        command: &mut Command,
        until_ready: impl FnOnce(&mut Process) -> Result<u32, String>,
    ) -> Result<(), String> {
        let mut command = self.lan.spawn(self.index, command).map_err(|error| error.to_string())?;
        let pid = until_ready(&mut command)?;
        self.init = Some(Init { pid, command });
        Ok(())
    }

    /// Id of the process that holds the private namespaces. Fails if the host is off.
    pub(crate) fn init_pid(&self) -> Result<u32, String> {
        self.init.as_ref().map(|init| init.pid).ok_or_else(|| format!("{} is off", self.name))
    }

    /// Waits until the boot command ends. Returns `None` if the host still runs after `limit`.
    pub(crate) fn until_off(&mut self, limit: Duration) -> Result<Option<ExitStatus>, String> {
        let Some(init) = &mut self.init else { return Err(format!("{} is off", self.name)) };
        let ended = init.command.wait(Some(Instant::now() + limit));
        let ended = ended.map_err(|error| self.failed(error))?;
        if ended.is_some() {
            self.init = None;
        }
        Ok(ended)
    }

    /// Kills the init process, and waits until the host is off. Its network stays connected.
    pub(crate) fn crash(&mut self) -> Result<(), String> {
        let init = to_pid(self.init_pid()?)?;
        kill_process(init, Signal::KILL).map_err(|error| self.failed(error))?;
        // The kernel keeps a PID namespace until all its processes are reaped.
        self.processes.clear();
        self.until_off(TIMEOUT)?.map(drop).ok_or_else(|| self.failed("it does not go down"))
    }

    /// Kills the boot command, as dropping the host does, but keeps the network.
    pub(crate) fn kill_boot_command(&mut self) {
        self.init = None;
    }

    /// Starts a program on the host. It ends when the returned process is dropped.
    pub(crate) fn spawn(&self, command: &mut Command) -> Result<Process, String> {
        let started = match self.mounts {
            Mounts::Shared => self.lan.spawn(self.index, command),
            Mounts::Private => lan::beside(self.init_pid()?, command),
        };
        let program = command.get_program().display();
        started.map_err(|error| self.failed(format!("{program}: {error}")))
    }

    /// Runs a program on the host and collects its output. Without a `limit`, the command must have
    /// a timeout of its own.
    pub(crate) fn run(
        &self,
        command: &mut Command,
        limit: Option<Duration>,
    ) -> Result<Ran, String> {
        let failed = |error: std::io::Error| self.failed(error);
        // Uses files instead of pipes, because a daemon started by the command may keep them open.
        // Several threads may run commands at once.
        let thread = rustix::thread::gettid().as_raw_nonzero();
        let files = ["stdout", "stderr"].map(|it| self.output_dir.join(format!("{it}.{thread}")));
        let [out, err] = files.each_ref().map(File::create);
        command.stdout(out.map_err(failed)?).stderr(err.map_err(failed)?);
        let mut process = self.spawn(command)?;
        let ended = process.wait(limit.map(|limit| Instant::now() + limit)).map_err(failed)?;
        let status = ended.ok_or_else(|| self.failed(format!("{command:?} does not end")))?;
        let [stdout, stderr] = files
            .map(|path| fs::read(path).map(|bytes| String::from_utf8_lossy(&bytes).into_owned()));
        let (stdout, stderr) = (stdout.map_err(failed)?, stderr.map_err(failed)?);
        Ok(Ran { code: status.code(), stdout, stderr })
    }

    /// Removes a program from [`Host::processes`]. Fails if it is not there.
    pub(crate) fn take(&mut self, name: &str) -> Result<Process, String> {
        self.processes.remove(name).ok_or_else(|| self.failed(format!("no {name} was started")))
    }

    /// Sends SIGTERM to a program in the background and waits for its end. Returns the time before
    /// the signal.
    pub(crate) fn stop(&mut self, name: &str, limit: Duration) -> Result<Instant, String> {
        let mut process = self.take(name)?;
        let failed = |error: std::io::Error| self.failed(format!("{name}: {error}"));
        let before = process.terminate().map_err(failed)?;
        let ended = process.wait(Some(before + limit)).map_err(failed)?;
        ended.map(|_| before).ok_or_else(|| self.failed(format!("{name} does not stop")))
    }

    /// Disconnects the host from its first network. Returns the time before that.
    pub(crate) fn cut(&self) -> Result<Instant, String> {
        self.plug(0, false)
    }

    /// Reconnects the host to its first network. Returns the time before that.
    pub(crate) fn heal(&self) -> Result<Instant, String> {
        self.plug(0, true)
    }

    /// Connects or disconnects the host on a network, counted from 0. Returns the time before that.
    pub(crate) fn plug(&self, network: u8, plugged: bool) -> Result<Instant, String> {
        let before = Instant::now();
        let change = if plugged { Lan::heal_in } else { Lan::cut_in };
        change(self.lan(), network, self.index).map_err(|error| self.failed(error))?;
        Ok(before)
    }

    /// The network of all hosts.
    pub(crate) fn lan(&self) -> &Lan {
        &self.lan
    }

    /// Paths of the network and UTS namespaces of the host, and of the namespace of the bridges.
    pub(crate) fn namespaces(&self) -> [PathBuf; 3] {
        self.lan.entries(self.index).expect("the network was created with this host")
    }

    /// Command that runs a program in the network namespace of the bridges.
    pub(crate) fn at_bridges(&self, program: &str) -> Command {
        let [.., bridges] = self.namespaces();
        in_network(&bridges, program)
    }

    fn failed(&self, error: impl Display) -> String {
        format!("{}: {error}", self.name)
    }
}

/// Command that runs a program in a network namespace, with the files of this machine.
pub(crate) fn in_network(namespace: &Path, program: &str) -> Command {
    let mut command = Command::new("nsenter");
    command.arg(format!("--net={}", namespace.display())).arg(program);
    command
}

/// Lets a command append its standard output and standard error to a file.
pub(crate) fn append_output(command: &mut Command, path: &Path) -> Result<(), String> {
    let failed = |error: std::io::Error| format!("{}: {error}", path.display());
    let file = File::options().create(true).append(true).open(path).map_err(failed)?;
    command.stdout(file.try_clone().map_err(failed)?).stderr(file);
    Ok(())
}

pub(crate) fn to_pid(id: u32) -> Result<Pid, String> {
    let pid = i32::try_from(id).ok().and_then(Pid::from_raw);
    pid.ok_or_else(|| format!("{id} is not a process id"))
}
