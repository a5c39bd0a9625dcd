//! Starts the daemons that a benchmark compares, `clusterd` or Corosync in several configurations,
//! and the client programs next to them.
//!
//! All of them have equal conditions: the daemons of a cluster start at the same moment, and the
//! clients have the same priority. Each Corosync daemon has its own `/etc/corosync`,
//! `/var/lib/corosync`, `/run` and `/dev/shm`, so an installation on this machine is not affected.

use std::cell::Cell;
use std::fs::{self, File};
use std::io::Write as _;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};
use testbed::conf;
use testbed::home::{self, Home};
use testbed::process::Process;

use lab::site::{TestHosts, ordinary, sender};

use super::load::{Load, SendMode};
use super::watch;

mod corosync;
mod tools;

pub use self::tools::Tools;

/// Time that a daemon has to stop before it is killed.
const STOP_TIMEOUT: Duration = Duration::from_secs(5);

/// Maximum size of a cluster with real-time priority. The daemons of a larger one would leave no
/// processor time for anything else on this machine.
const MAX_REALTIME: usize = 16;

/// Waits for a line on standard input, then executes its arguments.
const GATED: &str = "read -r go && exec \"$@\"";

/// A daemon with its configuration and client library.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, clap::ValueEnum)]
pub enum Engine {
    /// `clusterd` with a client of its own library.
    Clusterd,
    /// `clusterd` with the C client and the project's `libcpg.so.4`.
    ClusterdCpg,
    /// The same without the bypass.
    ClusterdNoBypass,
    /// `clusterd` with the same client and the `corosync.conf` of [`Engine::CorosyncAes256`], as
    /// after `cluster adopt`.
    ClusterdAdopted,
    /// Like [`Engine::ClusterdCpg`], with the daemon and the libraries of an earlier release.
    ClusterdFormer,
    /// Corosync over knet with AES-256 and SHA-256, the meaning of `secauth: on`.
    CorosyncAes256,
    /// Corosync over knet without encryption.
    CorosyncPlain,
    /// Corosync over UDP unicast. This transport does not support encryption.
    CorosyncUdpu,
}

impl Engine {
    /// Name in results.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Clusterd => "clusterd",
            Self::ClusterdCpg => "clusterd-cpg",
            Self::ClusterdNoBypass => "clusterd-no-bypass",
            Self::ClusterdAdopted => "clusterd-adopted",
            Self::ClusterdFormer => "clusterd-former",
            Self::CorosyncAes256 => "corosync-aes256",
            Self::CorosyncPlain => "corosync-plain",
            Self::CorosyncUdpu => "corosync-udpu",
        }
    }

    /// Whether the daemon is `clusterd`.
    #[must_use]
    pub const fn is_own(self) -> bool {
        match self {
            Self::Clusterd
            | Self::ClusterdCpg
            | Self::ClusterdNoBypass
            | Self::ClusterdAdopted
            | Self::ClusterdFormer => true,
            Self::CorosyncAes256 | Self::CorosyncPlain | Self::CorosyncUdpu => false,
        }
    }

    /// The attribute of `<cman>` that turns the bypass on or off.
    const fn bypass(self) -> &'static str {
        match self {
            Self::Clusterd | Self::ClusterdCpg => "bypass=\"1\"",
            Self::ClusterdNoBypass => "bypass=\"0\"",
            Self::ClusterdAdopted
            | Self::ClusterdFormer
            | Self::CorosyncAes256
            | Self::CorosyncPlain
            | Self::CorosyncUdpu => "",
        }
    }

    /// Whether the daemon reads a `corosync.conf`.
    const fn reads_corosync_conf(self) -> bool {
        match self {
            Self::Clusterd | Self::ClusterdCpg | Self::ClusterdNoBypass | Self::ClusterdFormer => {
                false
            }
            Self::ClusterdAdopted
            | Self::CorosyncAes256
            | Self::CorosyncPlain
            | Self::CorosyncUdpu => true,
        }
    }
}

/// Daemons of one kind on the first hosts.
#[derive(Debug)]
pub struct RaceCluster<'a> {
    site: &'a TestHosts,
    tools: &'a Tools,
    start: Start,
    homes: Vec<Home>,
    daemons: Vec<Process>,
    /// Number of load generators that were started. Each run has one on each host.
    senders: Cell<usize>,
}

/// Parameters of a cluster.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Start {
    pub engine: Engine,
    /// Number of hosts.
    pub nodes: usize,
    /// Token timeout in milliseconds; `None` for the default of the daemon.
    pub token: Option<u32>,
}

impl<'a> RaceCluster<'a> {
    /// Prepares the daemons, which then wait for [`RaceCluster::go`].
    ///
    /// # Errors
    /// A program does not start.
    pub fn new(site: &'a TestHosts, tools: &'a Tools, start: Start) -> Result<Self, String> {
        Self::with_attributes(site, tools, start, "")
    }

    /// The same with further attributes of `<cman>`, for daemons that read a `cluster.conf`.
    ///
    /// # Errors
    /// A program does not start.
    pub fn with_attributes(
        site: &'a TestHosts,
        tools: &'a Tools,
        start: Start,
        cman: &str,
    ) -> Result<Self, String> {
        let Start { engine, nodes, .. } = start;
        let (homes, daemons, senders) = (Vec::new(), Vec::new(), Cell::new(0));
        let mut team = Self { site, tools, start, homes, daemons, senders };
        let names: Vec<String> = site.names().into_iter().take(nodes).collect();
        for host in 0..names.len() {
            if engine.is_own() {
                team.configure(&names, host, cman)?;
            } else {
                corosync::configure(site, tools, start, host)?;
            }
            team.daemons.push(team.gated_daemon(host)?);
        }
        Ok(team)
    }

    /// Creates the files of `clusterd` on a host.
    fn configure(&mut self, names: &[String], host: usize, cman: &str) -> Result<(), String> {
        let name = names.get(host).ok_or("no such host")?;
        let failed = |error: std::io::Error| format!("{name}: {error}");
        let dir = self.site.fresh(name)?;
        let (file, text) = if self.start.engine.reads_corosync_conf() {
            ("corosync.conf", corosync::configuration(self.site, self.tools, self.start))
        } else {
            ("cluster.conf", self.cluster_conf(names, cman))
        };
        let config = dir.join(file);
        fs::write(&config, text).map_err(failed)?;
        self.homes.push(Home::new(dir, config).map_err(failed)?);
        Ok(())
    }

    /// Starts a process that becomes the daemon of a host when its gate is opened.
    fn gated_daemon(&self, host: usize) -> Result<Process, String> {
        let Some(home) = self.home(host) else { return corosync::wait(self.site, host) };
        let log = File::create(home.log()).map_err(|error| format!("the log: {error}"))?;
        let program = match self.tools.former_for(self.start.engine) {
            Some(directory) => directory.join("clusterd"),
            None => self.site.clusterd().to_owned(),
        };
        let mut command = Command::new("sh");
        home.settle(&mut command);
        command
            .args(["-c", GATED, "sh"])
            .arg(program)
            .args(self.is_large().then_some("--no-realtime"))
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(log)
            .process_group(0);
        self.site.spawn(host, &mut command)
    }

    fn cluster_conf(&self, names: &[String], cman: &str) -> String {
        let cman = format!("{} {cman}", self.start.engine.bypass());
        let mut text = conf::text("bench", names, cman.trim());
        if let Some(token) = self.start.token {
            let totem = format!("  <totem token=\"{token}\"/>\n</cluster>");
            text = text.replace("</cluster>", &totem);
        }
        for host in 0..names.len() {
            let node = format!("nodeid=\"{}\"", host + 1);
            let others = self.site.addresses(host).skip(1);
            let others: String = others.map(|it| format!("<altname name=\"{it}\"/>")).collect();
            let all = format!("{node}>{others}</clusternode>");
            text = text.replace(&format!("{node}/>"), &all);
        }
        text
    }

    /// Starts all waiting daemons at the same moment.
    ///
    /// # Errors
    /// A daemon has already ended.
    pub fn go(&mut self) -> Result<(), String> {
        let mut gates: Vec<_> = self.daemons.iter_mut().map(Process::take_stdin).collect();
        for gate in gates.iter_mut().flatten() {
            gate.write_all(b"go\n").map_err(|error| format!("opening the gate: {error}"))?;
        }
        Ok(())
    }

    /// Stops the daemon of a host cleanly, and starts it again with the files that it has stored.
    ///
    /// # Errors
    /// There is no such host, or the daemon does not start.
    pub fn restart(&mut self, host: usize) -> Result<(), String> {
        self.signal(host, Signal::TERM)?;
        farewell(vec![self.daemons.remove(host)]);
        self.daemons.insert(host, self.gated_daemon(host)?);
        self.go()
    }

    /// Parameters of the cluster.
    #[must_use]
    pub const fn start(&self) -> Start {
        self.start
    }

    /// Number of started daemons.
    #[must_use]
    pub const fn len(&self) -> usize {
        self.daemons.len()
    }

    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.daemons.is_empty()
    }

    /// Process id of the daemon on a host.
    #[must_use]
    pub fn pid(&self, host: usize) -> Option<u32> {
        self.daemons.get(host).map(Process::pid)
    }

    pub fn daemon(&mut self, host: usize) -> Option<&mut Process> {
        self.daemons.get_mut(host)
    }

    /// Sends a signal to the daemon on a host.
    ///
    /// # Errors
    /// There is no such host, or the daemon has ended.
    pub fn signal(&self, host: usize, signal: Signal) -> Result<(), String> {
        let pid = self.pid(host).and_then(|pid| Pid::from_raw(i32::try_from(pid).ok()?));
        kill_process(pid.ok_or("no such host")?, signal).map_err(|error| error.to_string())
    }

    /// Directory and files of `clusterd` on a host.
    #[must_use]
    pub fn home(&self, host: usize) -> Option<&Home> {
        self.homes.get(host)
    }

    /// Starts a load generator on a host. Its output is a pipe.
    ///
    /// # Errors
    /// The program does not start, or the daemon is not ready in time.
    pub fn sender(&self, host: usize, load: &Load) -> Result<Process, String> {
        let manner = SendMode { ordinary: load.manner.ordinary || self.is_large(), ..load.manner };
        if self.start.engine != Engine::Clusterd {
            let run = self.senders.replace(self.senders.get() + 1) / self.len();
            return self.spawn(host, self.peer(host, manner, &load.words(host, self.len(), run))?);
        }
        let home = self.home(host).ok_or("no such host")?;
        watch::reach(&home.socket()).map_err(|why| self.explain(&why.to_string()))?;
        let mut command = at(manner)(self.site.clusterd());
        command.args(load.own_words()).arg("--run-dir").arg(home.dir());
        self.spawn(host, command)
    }

    /// Starts a program on a host that prints membership and quorum changes. Its output is a pipe.
    ///
    /// # Errors
    /// The program does not start.
    pub fn watcher(&self, host: usize) -> Result<Process, String> {
        let mut command = if self.start.engine == Engine::Clusterd {
            let own = std::env::current_exe().map_err(|error| error.to_string())?;
            let mut command = sender(&own);
            command.arg("watch").arg(self.home(host).ok_or("no such host")?.socket());
            command
        } else {
            self.peer(host, SendMode::default(), &["watch".to_owned()])?
        };
        // Error messages are expected when the daemon is killed.
        command.stderr(Stdio::null());
        self.spawn(host, command)
    }

    /// Starts a program on a host that writes all the time, and prints each delivery besides the
    /// changes of a watcher. Its output is a pipe.
    ///
    /// # Errors
    /// The program does not start.
    pub fn writer(&self, host: usize) -> Result<Process, String> {
        let mut command = self.peer(host, self.writer_mode(), &["write".to_owned()])?;
        // Error messages are expected when the daemon is killed.
        command.stderr(Stdio::null());
        self.spawn(host, command)
    }

    const fn is_large(&self) -> bool {
        self.start.nodes > MAX_REALTIME
    }

    /// Programs have real-time priority only if the daemons have it.
    #[must_use]
    pub fn writer_mode(&self) -> SendMode {
        SendMode { ordinary: self.is_large(), ..SendMode::default() }
    }

    /// The C client for the daemon on a host.
    fn peer(&self, host: usize, manner: SendMode, words: &[String]) -> Result<Command, String> {
        if let Some(home) = self.home(host) {
            let former = self.tools.former_for(self.start.engine);
            let libraries = former.or(self.tools.libraries.as_deref());
            let libraries = libraries.ok_or("no libcpg.so.4 of ours")?;
            let mut command = at(manner)(&self.tools.race);
            home.settle(&mut command);
            command.env("LD_LIBRARY_PATH", libraries);
            command.env("CLUSTER_SOCKET", home.socket()).args(words);
            return Ok(command);
        }
        let pid = self.pid(host).ok_or("no such host")?;
        let mut command = at(manner)(Path::new("nsenter"));
        command.arg(format!("--mount=/proc/{pid}/ns/mnt"));
        command.arg(&self.tools.race).args(words);
        Ok(command)
    }

    fn spawn(&self, host: usize, mut command: Command) -> Result<Process, String> {
        command.stdin(Stdio::null()).stdout(Stdio::piped()).process_group(0);
        self.site.spawn(host, &mut command)
    }

    /// Stops all daemons.
    ///
    /// # Errors
    /// The kernel refuses.
    pub fn stop(mut self) -> Result<(), String> {
        for daemon in &mut self.daemons {
            daemon.terminate().map_err(|error| error.to_string())?;
        }
        farewell(self.daemons);
        Ok(())
    }

    /// Adds the last log lines of the daemons to an error message.
    #[must_use]
    pub fn explain(&self, why: &str) -> String {
        let words: Vec<String> = if self.start.engine.is_own() {
            self.homes.iter().flat_map(|home| home.last_words(4)).collect()
        } else {
            corosync::last_words(self.site, self.len())
        };
        words.iter().fold(why.to_owned(), |text, line| text + "\n  " + line)
    }
}

/// The function that creates the command with the priority for this mode.
const fn at(manner: SendMode) -> fn(&Path) -> Command {
    if manner.ordinary { ordinary } else { sender }
}

/// Waits until programs have stopped. Kills those that do not stop in time.
pub(super) fn farewell(processes: Vec<Process>) {
    let deadline = Instant::now() + STOP_TIMEOUT;
    for mut process in processes {
        // A remaining process is killed when it is dropped.
        let _ = process.wait(Some(deadline));
    }
}

/// `PATH` with the directories for administrators, which an ordinary user's path may lack.
fn path() -> String {
    format!("{}:/usr/sbin:/sbin", std::env::var("PATH").unwrap_or_default())
}

/// Waits for the line "ready".
fn ready(process: &mut Process) -> Result<(), String> {
    home::ready(process.take_stdout().ok_or("the program has no output")?)
}

/// The directory in an environment variable, if it exists.
fn directory(name: &str) -> Option<PathBuf> {
    std::env::var_os(name).map(PathBuf::from).filter(|path| path.is_dir())
}
