//! Hosts that run one of the two engines. Each has three networks, and its own `/etc/corosync`,
//! `/run` and `/var/lib`.

use std::fmt::Write as _;
use std::fs::{self, File};
use std::io::Write as _;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use rustix::process::{Signal, kill_process};
use testbed::home;
use testbed::lan::ETHERNET_MTU;
use testbed::scratch::Scratch;

use super::Engines;
use crate::host::{HOSTS_FILE, Host, Mounts, append_output, to_pid};
use crate::{Ran, TIMEOUT};

/// Number of networks. Partitions leave the last one connected, for the witness.
pub(super) const NETWORKS: u8 = 3;

/// Interval between two runs of a tool while waiting. The tools have no way to wait.
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(300);

/// Runs a daemon without locked memory and real-time priority, so that many fit on one machine.
const UNPRIVILEGED: &str = "exec prlimit --memlock=65536 setpriv --inh-caps=-all \
                            --bounding-set=-ipc_lock,-sys_nice,-sys_resource";

/// Waits between two observations.
///
/// Corosync's tools cannot wait for a change, or report that none follows.
pub(super) fn let_pass(time: Duration) {
    let end = Instant::now() + time;
    while let Some(left) = end.checked_duration_since(Instant::now()) {
        std::thread::park_timeout(left);
    }
}

/// IPv4 address of a host in a network, both counted from 0.
pub(super) fn address(host: usize, network: u8) -> String {
    format!("192.168.{}.{}", 10 + network, 11 + host)
}

/// IPv6 address of a host in a network.
pub(super) fn address6(host: usize, network: u8) -> String {
    format!("fd00:{}::{}", 10 + network, 11 + host)
}

/// A host name with both addresses.
pub(super) fn dual_name(host: usize, network: u8) -> String {
    format!("both{}-{network}", host + 1)
}

/// A host name with only the IPv4 address.
pub(super) fn ipv4_name(host: usize, network: u8) -> String {
    format!("four{}-{network}", host + 1)
}

/// Hosts named `node1` and so on.
#[derive(Debug)]
pub(super) struct Site<'e> {
    /// Must precede the directory, because programs write to it.
    hosts: Vec<Host>,
    scratch: Scratch,
    engines: &'e Engines,
    pub(super) is_corosync: bool,
}

impl<'e> Site<'e> {
    /// One site for Corosync and one for `clusterd`.
    pub(super) fn pair(engines: &'e Engines, hosts: usize) -> Result<[Self; 2], String> {
        Ok([Self::new(engines, hosts, true)?, Self::new(engines, hosts, false)?])
    }

    fn new(engines: &'e Engines, count: usize, is_corosync: bool) -> Result<Self, String> {
        let scratch = Scratch::new("cluster-differential").map_err(text)?;
        let names: Vec<String> = (1..=count).map(|n| format!("node{n}")).collect();
        let dir = scratch.path();
        let hosts = Host::create_all(dir, &names, Mounts::Private, NETWORKS, ETHERNET_MTU)?;
        let mut file = File::options().append(true).open(dir.join(HOSTS_FILE)).map_err(text)?;
        for (host, network) in (0..9).flat_map(|host| (0..NETWORKS).map(move |it| (host, it))) {
            let (four, six) = (address(host, network), address6(host, network));
            let name = dual_name(host, network);
            writeln!(file, "{four} {name}\n{six} {name}").map_err(text)?;
            writeln!(file, "{four} {}", ipv4_name(host, network)).map_err(text)?;
        }
        let mut site = Self { hosts, scratch, engines, is_corosync };
        (0..count).try_for_each(|host| site.boot(host))?;
        let bridge = |it| format!("link add side{it} up type bridge mcast_snooping 0\n");
        site.at_bridge(&(0..NETWORKS).map(bridge).collect::<String>())?;
        Ok(site)
    }

    fn boot(&mut self, host: usize) -> Result<(), String> {
        let etc = self.etc(host);
        fs::create_dir_all(etc.join("uidgid.d")).map_err(text)?;
        let mut command = Command::new("unshare");
        command.args(["--mount", "--ipc", "sh", "-c", include_str!("host.sh"), "sh"]).arg(etc);
        command.arg(self.engines.root.clone().unwrap_or_default()).env("PATH", PATH);
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).process_group(0);
        self.hosts[host].boot(&mut command, |process| {
            let pipe = process.take_stdout().ok_or("the host has no output")?;
            home::ready(pipe).map_err(|why| format!("the host does not boot: {why}"))?;
            Ok(process.pid())
        })
    }

    /// Gives a host its IPv6 addresses.
    pub(super) fn add_ipv6(&self, host: usize) -> Result<(), String> {
        let add = |it| format!("ip address add {}/64 dev eth{it} nodad", address6(host, it));
        let ran = self.run(host, &(0..NETWORKS).map(add).collect::<Vec<_>>().join(" && "))?;
        if ran.code == Some(0) { Ok(()) } else { Err(ran.stderr) }
    }

    /// Lets the names of [`ipv4_name`] resolve to addresses that no host has.
    pub(super) fn move_names(&self) -> Result<(), String> {
        let path = self.scratch.path().join(HOSTS_FILE);
        let moved = |line: &str| {
            line.replacen("192.168.1", "192.168.2", usize::from(line.contains(" four"))) + "\n"
        };
        let new: String = fs::read_to_string(&path).map_err(text)?.lines().map(moved).collect();
        fs::write(path, new).map_err(text)
    }

    fn etc(&self, host: usize) -> PathBuf {
        self.scratch.path().join(format!("etc{host}"))
    }

    fn log_file(&self, host: usize) -> PathBuf {
        self.scratch.path().join(format!("log{host}"))
    }

    /// Writes a file in `/etc/corosync`.
    pub(super) fn write(&self, host: usize, name: &str, content: &[u8]) -> Result<(), String> {
        fs::write(self.etc(host).join(name), content).map_err(text)
    }

    /// The names in `/etc/corosync`.
    pub(super) fn names(&self, host: usize) -> String {
        let entries = fs::read_dir(self.etc(host)).into_iter().flatten().flatten();
        let mut names: Vec<String> =
            entries.map(|it| it.file_name().display().to_string()).collect();
        names.sort();
        names.join(" ")
    }

    /// The `corosync.conf` of a host.
    pub(super) fn file(&self, host: usize) -> String {
        fs::read_to_string(self.etc(host).join("corosync.conf")).unwrap_or_default()
    }

    /// The last lines that the programs of a host have printed.
    pub(super) fn log(&self, host: usize, lines: usize) -> String {
        let log = fs::read(self.log_file(host)).unwrap_or_default();
        let log = String::from_utf8_lossy(&log);
        // These repeat the line about the ring.
        let all = || log.lines().filter(|line| !line.contains("[CLM   ]"));
        let last = all().skip(all().count().saturating_sub(lines));
        last.map(|line| format!("  node{}: {line}\n", host + 1)).collect()
    }

    /// Kills the programs of a host, and removes what they have stored.
    pub(super) fn reset(&mut self, host: usize) -> Result<(), String> {
        self.kill(host);
        fs::write(self.log_file(host), "").map_err(text)?;
        self.run(host, "rm -rf /var/lib/cluster /var/lib/corosync/* /dev/shm/*").map(drop)
    }

    fn command(&self, line: &str) -> Command {
        let mut command = Command::new("sh");
        command.args(["-c", line]).env_clear().env("PATH", PATH).current_dir("/");
        command.env("CONFIG_LOADER", "corosync").stdin(Stdio::null()).process_group(0);
        if !self.is_corosync {
            command.env("LD_LIBRARY_PATH", self.engines.libraries.path());
        }
        command
    }

    fn host(&self, host: usize) -> Result<&Host, String> {
        self.hosts.get(host).ok_or_else(|| format!("no host {host}"))
    }

    /// Runs a shell command on a host.
    pub(super) fn run(&self, host: usize, line: &str) -> Result<Ran, String> {
        self.host(host)?.run(&mut self.command(line), Some(TIMEOUT))
    }

    /// Starts a program in the background.
    pub(super) fn spawn(
        &mut self,
        host: usize,
        name: &'static str,
        line: &str,
    ) -> Result<(), String> {
        let mut command = self.command(&format!("{UNPRIVILEGED} {line}"));
        append_output(&mut command, &self.log_file(host))?;
        let process = self.host(host)?.spawn(&mut command)?;
        self.hosts[host].processes.insert(name, process);
        Ok(())
    }

    /// Starts the engine without waiting for it.
    pub(super) fn launch(&mut self, host: usize) -> Result<(), String> {
        let ours = format!("'{}'", self.engines.clusterd.display());
        self.spawn(host, "engine", if self.is_corosync { "corosync -f" } else { &ours })
    }

    /// Waits until the engine is a member of a ring. Returns false if it has ended instead.
    pub(super) fn is_up(&mut self, host: usize) -> Result<bool, String> {
        let deadline = Instant::now() + TIMEOUT;
        while Instant::now() < deadline {
            let engine =
                self.hosts[host].processes.get_mut("engine").ok_or("it was not started")?;
            if engine.wait(Some(Instant::now() + POLL_INTERVAL / 2)).map_err(text)?.is_some() {
                return Ok(false);
            }
            if self.run(host, "corosync-cmapctl runtime.members.")?.stdout.contains("joined") {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Stops the programs of a host cleanly, the engine last.
    pub(super) fn stop(&mut self, host: usize) -> Result<(), String> {
        for name in ["device", "engine"] {
            if self.hosts[host].processes.contains_key(name) {
                self.hosts[host].stop(name, TIMEOUT)?;
            }
        }
        Ok(())
    }

    /// Kills the programs of a host.
    pub(super) fn kill(&mut self, host: usize) {
        self.hosts[host].processes.clear();
    }

    /// Pauses or resumes the programs of a host.
    pub(super) fn pause(&self, host: usize, is_paused: bool) -> Result<(), String> {
        let signal = if is_paused { Signal::STOP } else { Signal::CONT };
        for process in self.host(host)?.processes.values() {
            kill_process(to_pid(process.pid())?, signal).map_err(text)?;
        }
        Ok(())
    }

    /// Separates these hosts from the others, and connects all others.
    pub(super) fn partition(&self, apart: &[usize]) -> Result<(), String> {
        let mut script = String::new();
        for host in 0..self.hosts.len() {
            let ports = [(format!("port{host}"), "lan"), (format!("port{host}n1"), "lan1")];
            for (network, (port, bridge)) in ports.into_iter().enumerate() {
                let side = format!("side{network}");
                let bridge = if apart.contains(&host) { &side } else { bridge };
                writeln!(script, "link set {port} master {bridge}").map_err(text)?;
            }
        }
        self.at_bridge(&script)
    }

    fn at_bridge(&self, script: &str) -> Result<(), String> {
        let file = self.scratch.path().join("script");
        fs::write(&file, script).map_err(text)?;
        let mut command = self.host(0)?.at_bridges("ip");
        let ran = command.arg("-batch").arg(file).env("PATH", PATH).output().map_err(text)?;
        if ran.status.success() { Ok(()) } else { Err(String::from_utf8_lossy(&ran.stderr).into()) }
    }
}

const PATH: &str = "/usr/sbin:/usr/bin:/sbin:/bin";

fn text(error: impl std::fmt::Display) -> String {
    error.to_string()
}
