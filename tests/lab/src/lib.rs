//! Test lab with real daemons: each host is a network namespace on a common bridge, where links can
//! be cut and daemons killed or paused.
//!
//! No packet leaves the namespaces. These tests need root, and are marked `#[ignore = "root"]`.
//! With it, they fail if namespaces cannot be created. Tests wait for events and never sleep for a
//! fixed time.
//!
//! - [`Lab`] is a set of hosts with one daemon each. [`power`] adds fence devices that switch hosts
//!   off, [`systemd`] boots complete systems in containers, and [`machines`] in virtual machines.
//! - [`old_release`] provides the programs of older releases for rolling upgrades.
//! - [`managers`] runs Pacemaker and other unmodified programs on `clusterd` and on Corosync.
//! - [`site`] provides hosts for any programs. [`mod@groups`] kills programs in process groups, and
//!   [`kills`] kills daemons during configuration changes.
//! - [`differential`] compares `clusterd` with Corosync on generated files and histories.
//! - [`record`] prints a measurement as a line and as JSON. [`WebClient`] measures outages.
//!
//! All hosts except the virtual machines are of one type, `Host` in `host.rs`.
//!
//! | variable | meaning |
//! |---|---|
//! | `CLUSTER_BIN` | directory of `clusterd` and `cman_tool`; by default that of the running test |

pub mod differential;
mod file_watch;
pub mod groups;
mod host;
pub mod keys;
pub mod kills;
pub mod machines;
pub mod managers;
pub mod normalize;
pub mod old_release;
mod pause;
pub mod power;
pub mod record;
pub mod site;
pub mod systemd;
pub mod transcript;
mod wait;
mod watch;
mod web_client;
mod witness;

use std::fs;
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Stdio};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use client::{Connection, Error, Status};
use testbed::home::{self, Home};
use testbed::lan::ETHERNET_MTU;
use testbed::process::{self, Process};
use testbed::scratch::Scratch;

use self::file_watch::FileWatch;
pub use self::file_watch::await_write;
use self::host::{Host, Mounts};
pub use self::pause::{Pause, suspend};
pub use self::systemd::power::{Hardware, Plug, Template};
pub use self::watch::{Watch, id};
pub use self::web_client::WebClient;
pub use self::witness::Witnessed;

/// Timeout for a single step of a test.
pub const TIMEOUT: Duration = Duration::from_secs(60);

/// Timeout for a command on a host with an init system. Some commands wait for several hosts.
pub const COMMAND_TIMEOUT: Duration = Duration::from_secs(300);

/// How long the daemons may take to agree before the set of running ones is determined again.
const RECHECK_INTERVAL: Duration = Duration::from_millis(250);

/// Client name in the connections to the daemons.
const NAME: &str = "lab";

/// Name of `clusterd` among the processes of a host.
const DAEMON: &str = "daemon";

/// Only one lab exists at a time, because tests measure times.
static ONE_AT_A_TIME: Mutex<()> = Mutex::new(());

/// Description of a lab.
#[derive(Clone, Debug)]
pub struct Setup {
    /// The `cluster.conf` of all hosts.
    pub conf: String,
    /// Host names. Host `n`, counted from 1, has the address 192.168.10.(10+n).
    pub hosts: Vec<String>,
    /// MTU of the bridge in bytes.
    pub mtu: u32,
    /// Number of networks. Host `n` has the address 192.168.11.(10+n) in the second one.
    pub networks: u8,
    /// Additional environment variables for daemons and programs.
    pub variables: Vec<(String, String)>,
}

impl Setup {
    /// A lab with the hosts `iscsi1`, `iscsi2` and so on, and this configuration.
    #[must_use]
    pub fn new(conf: &str, hosts: usize) -> Self {
        let hosts = (1..=hosts).map(|n| format!("iscsi{n}")).collect();
        Self { conf: conf.to_owned(), hosts, mtu: ETHERNET_MTU, networks: 1, variables: Vec::new() }
    }

    /// Adds environment variables for daemons and programs.
    #[must_use]
    pub fn with(mut self, variables: &[(&str, &str)]) -> Self {
        let owned = variables.iter().map(|(name, value)| ((*name).into(), (*value).into()));
        self.variables.extend(owned);
        self
    }

    /// Changes the token timeout.
    #[must_use]
    pub fn token(mut self, millis: u32) -> Self {
        let totem = format!("  <totem token=\"{millis}\"/>\n</cluster>");
        self.conf = self.conf.replace("</cluster>", &totem);
        self
    }
}

/// Hosts on a bridge, with one daemon each.
#[derive(Debug)]
pub struct Lab {
    /// Must precede the directory, because programs write to it.
    nodes: Vec<Node>,
    scratch: Scratch,
    variables: Vec<(String, String)>,
    _alone: MutexGuard<'static, ()>,
}

/// A host with the files of its daemon.
#[derive(Debug)]
struct Node {
    host: Host,
    home: Home,
    /// Directory of the programs that the host runs.
    programs: PathBuf,
}

/// Result of a command.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Ran {
    /// Exit status; `None` after a signal.
    pub code: Option<i32>,
    pub stdout: String,
    pub stderr: String,
}

/// Directory of the programs under test.
///
/// # Panics
/// Without root, or if a program is missing.
#[must_use]
pub fn programs() -> PathBuf {
    kit::need(rustix::process::geteuid().is_root(), "run as root, to create hosts");
    let own = std::env::current_exe().expect("a running program has a file");
    // `target/debug/deps/it-0123456789abcdef`
    let beside = own.ancestors().nth(2).unwrap_or(Path::new("/")).to_owned();
    let dir = std::env::var_os("CLUSTER_BIN").map_or(beside, PathBuf::from);
    for program in ["clusterd", "cman_tool"] {
        let file = dir.join(program);
        assert!(file.is_file(), "{} is missing: cargo build -p daemon -p tools", file.display());
    }
    dir
}

/// Prevents other tests that measure times from running at the same time.
pub fn alone() -> MutexGuard<'static, ()> {
    // A failed test must not cause others to fail.
    ONE_AT_A_TIME.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Lab {
    /// Creates the hosts without starting their daemons.
    ///
    /// # Panics
    /// If the hosts cannot be created.
    #[must_use]
    pub fn new(setup: &Setup) -> Self {
        let programs = programs();
        let alone = alone();
        let scratch = Scratch::new("cluster-lab").expect("the temporary directory is writable");
        let Setup { hosts: names, networks, mtu, .. } = setup;
        let hosts = match Host::create_all(scratch.path(), names, Mounts::Shared, *networks, *mtu) {
            Ok(hosts) => hosts,
            Err(why) => panic!("live tests need root, or unshare --map-root-user: {why}"),
        };
        let node = |host: Host| {
            let config = host.dir.join("cluster.conf");
            fs::write(&config, &setup.conf).expect("the directory is writable");
            let home = Home::new(host.dir.clone(), config).expect("the directory is writable");
            Node { host, home, programs: programs.clone() }
        };
        let nodes = hosts.into_iter().map(node).collect();
        let variables = setup.variables.clone();
        Self { nodes, scratch, variables, _alone: alone }
    }

    #[must_use]
    pub fn len(&self) -> usize {
        self.nodes.len()
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.nodes.is_empty()
    }

    /// Index of the host with this name.
    #[must_use]
    pub fn host(&self, name: &str) -> Option<usize> {
        self.nodes.iter().position(|node| node.host.name == name)
    }

    /// Directory for temporary files of the lab.
    #[must_use]
    pub fn scratch(&self) -> &Path {
        self.scratch.path()
    }

    /// Directory and files of a host's daemon.
    ///
    /// # Panics
    /// If the host does not exist.
    #[must_use]
    pub fn home(&self, host: usize) -> &Home {
        &self.at(host).home
    }

    /// Lets a host use the programs in this directory from its next start on.
    ///
    /// # Panics
    /// If the host does not exist.
    pub fn install(&mut self, host: usize, programs: &Path) {
        programs.clone_into(&mut self.nodes[host].programs);
    }

    /// Starts the daemons of all hosts and waits until they form one synchronized ring.
    ///
    /// # Panics
    /// If a daemon does not start, or after a timeout.
    pub fn start_all(&mut self) {
        let all: Vec<usize> = (0..self.len()).collect();
        for &host in &all {
            self.start(host, &[]);
        }
        self.agree(&all);
        // A complete cluster of this release gets a key at once.
        let is_of_this_release = self.nodes.iter().all(|node| {
            let daemon = Connection::open(&node.home.socket(), NAME);
            daemon.is_ok_and(|it| it.welcome().daemon == env!("CARGO_PKG_VERSION"))
        });
        let nodes = self.connect(0).and_then(|mut daemon| daemon.nodes()).unwrap_or_default();
        if is_of_this_release && nodes.len() == all.len() {
            self.await_key(&all);
        }
    }

    /// Starts the daemon of a host with additional arguments, and waits until it is ready.
    ///
    /// # Panics
    /// If it does not start.
    pub fn start(&mut self, host: usize, words: &[&str]) {
        self.launch(host, words);
        let pipe = self.daemon(host).take_stdout().expect("its output is a pipe");
        if let Err(why) = home::ready(pipe) {
            panic!("{} does not start: {why}\n{}", self.at(host).host.name, self.log(host));
        }
    }

    /// Starts the daemon of a host with additional arguments, without waiting until it is ready.
    ///
    /// # Panics
    /// If the program is missing.
    pub fn launch(&mut self, host: usize, words: &[&str]) {
        let Node { home, programs, .. } = self.at(host);
        let mut command =
            home.daemon(&programs.join("clusterd"), &[]).expect("the directory is writable");
        command.args(words).envs(self.variables.iter().cloned());
        let process = self.spawn(host, &mut command);
        self.nodes[host].host.processes.insert(DAEMON, process);
    }

    /// Kills the daemon of a host, even if the lab did not start it. Returns the time before the
    /// kill.
    ///
    /// # Panics
    /// If no daemon is running.
    pub fn kill(&mut self, host: usize) -> Instant {
        let before =
            process::kill(self.pid(host), Instant::now() + TIMEOUT).expect("the test owns it");
        self.nodes[host].host.processes.remove(DAEMON);
        before
    }

    /// Sends SIGTERM to the daemon that the lab started on a host. Returns the time before that.
    ///
    /// # Panics
    /// If no daemon is running.
    pub fn terminate(&mut self, host: usize) -> Instant {
        self.daemon(host).terminate().expect("the test owns it")
    }

    /// Waits until the daemon that the lab started on a host has ended.
    ///
    /// # Panics
    /// If no daemon is running, or after a timeout.
    pub fn ended(&mut self, host: usize) -> ExitStatus {
        let mut process = self.nodes[host].host.take(DAEMON).expect("the test has started it");
        let status = process.wait(Some(Instant::now() + TIMEOUT)).expect("the test owns it");
        status.unwrap_or_else(|| panic!("the daemon does not end\n{}", self.log(host)))
    }

    /// Disconnects a host from the network. Returns the time before that.
    ///
    /// # Panics
    /// If the kernel refuses.
    pub fn cut(&self, host: usize) -> Instant {
        self.at(host).host.cut().expect("the kernel accepts the change of the bridge")
    }

    /// Reconnects a host to the network. Returns the time before that.
    ///
    /// # Panics
    /// If the kernel refuses.
    pub fn heal(&self, host: usize) -> Instant {
        self.at(host).host.heal().expect("the kernel accepts the change of the bridge")
    }

    /// Connects or disconnects a host on one of its networks, counted from 0.
    ///
    /// # Panics
    /// If the kernel refuses.
    pub fn plug(&self, host: usize, network: u8, plugged: bool) {
        let changed = self.at(host).host.plug(network, plugged);
        changed.expect("the kernel accepts the change of the bridge");
    }

    /// Path of the host's network namespace, for other programs.
    ///
    /// # Panics
    /// If the host does not exist.
    #[must_use]
    pub fn network(&self, host: usize) -> PathBuf {
        let [network, ..] = self.at(host).host.namespaces();
        network
    }

    /// Runs a shell command on a host. The programs under test are in `PATH`, and use the files of
    /// the host's daemon.
    ///
    /// # Panics
    /// If there is no shell.
    #[must_use]
    pub fn run(&self, host: usize, line: &str) -> Ran {
        let mut command = Command::new("timeout");
        let Node { home, programs, .. } = self.at(host);
        home.settle(&mut command);
        let path = std::env::var("PATH").unwrap_or_default();
        command
            .args([&TIMEOUT.as_secs().to_string(), "sh", "-c", line])
            .env("PATH", format!("{}:{path}", programs.display()))
            .envs(self.variables.iter().cloned())
            .stdin(Stdio::null());
        self.at(host).host.run(&mut command, None).expect("every system has timeout")
    }

    /// Starts a program on a host. It ends when the returned process is dropped.
    ///
    /// # Panics
    /// If it does not start.
    pub fn spawn(&self, host: usize, command: &mut Command) -> Process {
        self.at(host).host.spawn(command).expect("the program exists")
    }

    /// Connects to the daemon of a host.
    ///
    /// # Errors
    /// The same as [`Connection::open`].
    pub fn connect(&self, host: usize) -> Result<Connection, Error> {
        Connection::open(&self.at(host).home.socket(), NAME)
    }

    /// Connects to the daemon of a host and subscribes to changes.
    ///
    /// # Panics
    /// If the daemon is not running.
    #[must_use]
    pub fn watch(&self, host: usize) -> Watch {
        Watch::new(self.connect(host).expect("the test has started the daemon"))
    }

    /// Waits until each of these hosts reports a synchronized ring of exactly these hosts.
    ///
    /// # Panics
    /// After a timeout.
    pub fn agree(&self, hosts: &[usize]) {
        let deadline = Instant::now() + TIMEOUT;
        let members: Vec<u32> = hosts.iter().map(|&host| id(host)).collect();
        for &host in hosts {
            if !self.watch(host).is_in(&members, deadline) {
                let logs: String = hosts.iter().map(|&host| self.log(host)).collect();
                panic!("{members:?} do not agree\n{logs}");
            }
        }
    }

    /// Waits until all running daemons report the same ring and configuration version. If a daemon
    /// is just leaving, the remaining ones are determined again.
    ///
    /// # Panics
    /// After a timeout.
    pub fn settle(&self) {
        let end = Instant::now() + TIMEOUT;
        loop {
            let status = |host: usize| Some((host, self.connect(host).ok()?.status().ok()?));
            let running: Vec<(usize, Status)> = (0..self.len()).filter_map(status).collect();
            let members: Vec<u32> = running.iter().map(|(host, _)| id(*host)).collect();
            let version = running.iter().map(|(_, status)| status.config_version).max();
            let soon = Instant::now() + RECHECK_INTERVAL;
            let agree = |&(host, _): &(usize, Status)| {
                let watch = self.connect(host).ok().and_then(Watch::of);
                watch.is_some_and(|mut watch| {
                    watch.is_in(&members, soon)
                        && watch.shows(|status| Some(status.config_version) == version, soon)
                })
            };
            if running.iter().all(agree) {
                return;
            }
            assert!(Instant::now() < end, "{members:?} do not agree");
        }
    }

    /// Resident memory of a host's daemon in bytes.
    ///
    /// # Panics
    /// If the daemon is not running.
    #[must_use]
    pub fn resident(&self, host: usize) -> u64 {
        let path = format!("/proc/{}/status", self.pid(host).as_raw_nonzero());
        let status = fs::read_to_string(path).expect("the daemon is running");
        let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:"));
        let kib = line.and_then(|line| line.trim().strip_suffix(" kB"));
        kib.and_then(|kib| kib.parse::<u64>().ok()).expect("the kernel reports the memory") << 10
    }

    /// Number of open file descriptors of a host's daemon.
    ///
    /// # Panics
    /// If the daemon is not running.
    #[must_use]
    pub fn descriptors(&self, host: usize) -> usize {
        let path = format!("/proc/{}/fd", self.pid(host).as_raw_nonzero());
        fs::read_dir(path).expect("the daemon is running").count()
    }

    /// Waits until a manager of a host has logged this. `log` is a file in its log directory.
    ///
    /// # Panics
    /// After a timeout.
    pub fn until_logged(&self, host: usize, log: &str, text: &str) {
        let dir = self.home(host).dir().join("log");
        let watch = FileWatch::new(std::iter::once(dir.as_path())).expect("inotify works");
        let end = Instant::now() + TIMEOUT;
        loop {
            let lines = fs::read_to_string(dir.join(log)).unwrap_or_default();
            if lines.contains(text) {
                return;
            }
            assert!(Instant::now() < end, "{text:?} is not in {log}:\n{lines}");
            watch.wait().expect("inotify works");
        }
    }

    /// The last log lines of a host's daemons.
    #[must_use]
    pub fn log(&self, host: usize) -> String {
        let Node { host: Host { name, .. }, home, .. } = self.at(host);
        let lines = home.last_words(60);
        lines.iter().map(|line| format!("{name}: {line}\n")).collect()
    }

    fn at(&self, host: usize) -> &Node {
        self.nodes.get(host).unwrap_or_else(|| panic!("no host {host}"))
    }

    fn daemon(&mut self, host: usize) -> &mut Process {
        self.nodes[host].host.processes.get_mut(DAEMON).expect("the test has started the daemon")
    }

    fn pid(&self, host: usize) -> rustix::process::Pid {
        let stream =
            UnixStream::connect(self.at(host).home.socket()).expect("the daemon is running");
        rustix::net::sockopt::socket_peercred(&stream).expect("the socket has a peer").pid
    }
}
