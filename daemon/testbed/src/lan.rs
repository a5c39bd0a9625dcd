//! Virtual Ethernet for real daemons on one machine: each host is a network namespace with a veth
//! pair to a common bridge. Hosts can be started, killed and disconnected.
//!
//! The network of the machine itself is not touched: the bridge has its own namespace, and the host
//! names are in an `/etc/hosts` that only processes on the hosts see (a bind mount).
//!
//! Nothing remains afterwards. All processes on the hosts share a PID namespace whose init process
//! is `cat`, reading a pipe from this process. When this process ends for any reason, `cat` gets an
//! end of file and exits, and the kernel kills all other processes of the namespace. The kernel
//! removes namespaces without processes.
//!
//! `setns` and `unshare` affect a single thread, so each operation runs on a thread of its own. The
//! process needs root, or root in its own user namespace: see [`own_user_namespace`].

use std::fs::{self, File};
use std::io::{self, Write};
use std::net::Ipv4Addr;
use std::os::fd::AsRawFd;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};
use std::{panic, thread};

use nix::mount::{MsFlags, mount};
use nix::sched::{CloneFlags, setns, unshare};
use nix::sys::signal::SigSet;
use nix::unistd::{getegid, geteuid, sethostname};
use os::process::{self, Process};
use thiserror::Error;

/// Maximum number of hosts in a network.
pub const MAX_HOSTS: usize = 200;

/// Default MTU of Ethernet in bytes.
pub const ETHERNET_MTU: u32 = 1500;

/// Time limit for the kernel to kill the processes that are left on the hosts.
const KILL_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Debug, Error)]
pub enum LanError {
    /// A system call failed.
    #[error("cannot {what}: {source}")]
    System {
        /// Operation that failed.
        what: &'static str,
        source: io::Error,
    },
    /// `ip` failed, with this error output.
    #[error("ip: {0}")]
    Ip(String),
}

/// Moves this process into a new user namespace where it is root and may create other namespaces.
/// Root continues without one if the kernel refuses.
///
/// # Errors
/// User namespaces are disabled, or this process has more than one thread.
pub fn own_user_namespace() -> Result<(), LanError> {
    let (user, group) = (geteuid(), getegid());
    match unshare(CloneFlags::CLONE_NEWUSER) {
        Ok(()) => {}
        Err(_) if user.is_root() => return Ok(()),
        Err(errno) => return Err(refused("make a user namespace")(errno.into())),
    }
    for (file, content) in [
        ("/proc/self/setgroups", "deny".to_owned()),
        ("/proc/self/uid_map", format!("0 {user} 1")),
        ("/proc/self/gid_map", format!("0 {group} 1")),
    ] {
        fs::write(file, content).map_err(refused("map the user into a user namespace"))?;
    }
    Ok(())
}

/// Address of the host with this index, counted from 0: 192.168.10.11 and up.
#[must_use]
pub fn address(index: usize) -> Ipv4Addr {
    let last = u8::try_from(index.min(MAX_HOSTS)).unwrap_or(0);
    Ipv4Addr::new(192, 168, 10, 11 + last)
}

/// Name of the bridge port of a host.
fn port(host: usize, network: u8) -> String {
    if network == 0 { format!("port{host}") } else { format!("port{host}n{network}") }
}

fn bridge(network: u8) -> String {
    if network == 0 { "lan".to_owned() } else { format!("lan{network}") }
}

/// Hosts that are connected by one or more bridges.
#[derive(Debug)]
pub struct Lan {
    /// Must be the first field: dropping it kills the processes on the hosts before their
    /// namespaces are closed.
    keeper: PidNamespace,
    hub: File,
    mounts: File,
    hosts: Vec<Host>,
    bridges: u8,
}

#[derive(Debug)]
struct Host {
    net: File,
    uts: File,
}

impl Lan {
    /// Creates one host per name, and a bridge with this MTU between them. Writes the names and
    /// addresses to `hosts_file`, which becomes `/etc/hosts` on the hosts.
    ///
    /// # Errors
    /// A system call or `ip` failed, or there are more than [`MAX_HOSTS`] names.
    pub fn new(names: &[String], mtu: u32, hosts_file: &Path) -> Result<Self, LanError> {
        if names.len() > MAX_HOSTS {
            let text = format!("{} hosts, at most {MAX_HOSTS}", names.len());
            return Err(refused("make a network")(io::Error::other(text)));
        }
        fs::write(hosts_file, hosts_text(names)).map_err(refused("write the hosts' names"))?;
        let hub = apart(CloneFlags::CLONE_NEWNET, || {
            ip(&format!(
                "link add lan mtu {mtu} type bridge mcast_snooping 0\n\
                 link set lan up\n"
            ))?;
            own("net")
        })?;
        let hosts =
            names.iter().map(|name| Host::new(name)).collect::<Result<Vec<_>, LanError>>()?;
        let lan = Self {
            keeper: PidNamespace::new()?,
            hub,
            mounts: mounts(hosts_file)?,
            hosts,
            bridges: 1,
        };
        for (index, host) in lan.hosts.iter().enumerate() {
            lan.plug(index, 0, host, mtu)?;
        }
        Ok(lan)
    }

    /// Starts a program on a host.
    ///
    /// # Errors
    /// The program cannot be started, or there is no such host.
    pub fn spawn(&self, host: usize, command: &mut Command) -> Result<Process, LanError> {
        let Host { net, uts } = self.host(host)?;
        let spaces = [
            (net, CloneFlags::CLONE_NEWNET),
            (uts, CloneFlags::CLONE_NEWUTS),
            (&self.mounts, CloneFlags::CLONE_NEWNS),
            (&self.keeper.space, CloneFlags::CLONE_NEWPID),
        ];
        within(&spaces, || {
            unblock_signals();
            let child = command.spawn().map_err(refused("start a program"))?;
            Process::new(child).map_err(refused("watch a program"))
        })
    }

    /// Connects all hosts by one more bridge. The first call adds the network 192.168.11.0/24 at
    /// the interfaces `eth1`, with the same last byte in each address.
    ///
    /// # Errors
    /// A system call or `ip` failed.
    pub fn widen(&mut self, mtu: u32) -> Result<(), LanError> {
        let number = self.bridges;
        self.run_ip_at_bridge(&format!(
            "link add lan{number} mtu {mtu} type bridge mcast_snooping 0\n\
             link set lan{number} up\n"
        ))?;
        self.bridges += 1;
        self.hosts.iter().enumerate().try_for_each(|(at, host)| self.plug(at, number, host, mtu))
    }

    /// Disconnects a host from the bridge. Its own interface stays up, so the host itself sees no
    /// link failure.
    ///
    /// # Errors
    /// `ip` failed, or there is no such host.
    pub fn cut(&self, host: usize) -> Result<(), LanError> {
        self.cut_in(0, host)
    }

    /// Reconnects a host to the bridge.
    ///
    /// # Errors
    /// `ip` failed, or there is no such host.
    pub fn heal(&self, host: usize) -> Result<(), LanError> {
        self.heal_in(0, host)
    }

    /// Like [`Lan::cut`] for one of several networks, counted from 0.
    ///
    /// # Errors
    /// `ip` failed, or there is no such host.
    pub fn cut_in(&self, network: u8, host: usize) -> Result<(), LanError> {
        self.host(host)?;
        self.run_ip_at_bridge(&format!("link set {} nomaster\n", port(host, network)))
    }

    /// Like [`Lan::heal`] for one of several networks, counted from 0.
    ///
    /// # Errors
    /// `ip` failed, or there is no such host.
    pub fn heal_in(&self, network: u8, host: usize) -> Result<(), LanError> {
        self.host(host)?;
        let bridge = bridge(network);
        self.run_ip_at_bridge(&format!("link set {} master {bridge}\n", port(host, network)))
    }

    /// Paths of the namespaces of a host, for use by other programs: the network and UTS namespaces
    /// of the host, and the network namespace with the bridge `lan`. The bridge port of the host is
    /// called `port` and its index.
    ///
    /// # Errors
    /// There is no such host.
    pub fn entries(&self, host: usize) -> Result<[PathBuf; 3], LanError> {
        let Host { net, uts } = self.host(host)?;
        let path = |file: &File| format!("/proc/{}/fd/{}", std::process::id(), file.as_raw_fd());
        Ok([net, uts, &self.hub].map(path).map(PathBuf::from))
    }

    fn host(&self, index: usize) -> Result<&Host, LanError> {
        let none = || refused("find the host")(io::Error::other(format!("no host {index}")));
        self.hosts.get(index).ok_or_else(none)
    }

    fn plug(&self, index: usize, network: u8, host: &Host, mtu: u32) -> Result<(), LanError> {
        let [net, ..] = self.entries(index)?;
        let (net, port, bridge) = (net.display(), port(index, network), bridge(network));
        self.run_ip_at_bridge(&format!(
            "link add {port} mtu {mtu} type veth peer name eth{network} mtu {mtu} netns {net}\n\
             link set {port} master {bridge}\n\
             link set {port} up\n"
        ))?;
        let [a, b, c, d] = address(index).octets();
        let address = Ipv4Addr::new(a, b, c + network, d);
        within(&[(&host.net, CloneFlags::CLONE_NEWNET)], || {
            ip(&format!(
                "link set lo up\n\
                 link set eth{network} up\n\
                 address add {address}/24 broadcast + dev eth{network}\n"
            ))?;
            if network == 0 { ip("route add 224.0.0.0/4 dev eth0\n") } else { Ok(()) }
        })
    }

    fn run_ip_at_bridge(&self, script: &str) -> Result<(), LanError> {
        within(&[(&self.hub, CloneFlags::CLONE_NEWNET)], || ip(script))
    }
}

impl Host {
    fn new(name: &str) -> Result<Self, LanError> {
        apart(CloneFlags::CLONE_NEWNET | CloneFlags::CLONE_NEWUTS, || {
            sethostname(name).map_err(|errno| refused("name a host")(errno.into()))?;
            Ok(Self { net: own("net")?, uts: own("uts")? })
        })
    }
}

/// Keeps the PID namespace alive with its init process, which exits at the end of its input.
#[derive(Debug)]
struct PidNamespace {
    process: Child,
    space: File,
}

impl PidNamespace {
    fn new() -> Result<Self, LanError> {
        apart(CloneFlags::CLONE_NEWPID, || {
            let process = Command::new("cat")
                .stdin(Stdio::piped())
                .stdout(Stdio::null())
                .stderr(Stdio::null())
                // In its own process group, it does not get the Ctrl-C of the terminal.
                .process_group(0)
                .spawn()
                .map_err(refused("start cat"))?;
            let path = format!("/proc/{}/ns/pid", process.id());
            let space = File::open(path).map_err(refused("open a process namespace"))?;
            Ok(Self { process, space })
        })
    }
}

impl Drop for PidNamespace {
    fn drop(&mut self) {
        // A failure does not matter: the kernel also kills the process when this one ends.
        let _ = self.process.kill();
        // An init process ends after all others in its namespace. A program that was started here
        // and not waited for delays it; then the kernel cleans up when this process ends.
        let ended = process::ended(&self.process)
            .and_then(|fd| process::wait(&fd, Some(Instant::now() + KILL_TIMEOUT)));
        if let Ok(true) = ended {
            let _ = self.process.wait();
        }
    }
}

/// Runs `work` on a thread in new namespaces of these kinds.
fn apart<T: Send>(
    kinds: CloneFlags,
    work: impl FnOnce() -> Result<T, LanError> + Send,
) -> Result<T, LanError> {
    on_a_thread(|| {
        unshare(kinds).map_err(|errno| refused("make namespaces")(errno.into()))?;
        work()
    })
}

/// Runs `work` on a thread that has entered these namespaces.
fn within<T: Send>(
    spaces: &[(&File, CloneFlags)],
    work: impl FnOnce() -> Result<T, LanError> + Send,
) -> Result<T, LanError> {
    on_a_thread(|| {
        let refused = || refused("enter a namespace");
        // `setns` refuses a mount namespace if the thread shares its working directory with others.
        unshare(CloneFlags::CLONE_FS).map_err(|errno| refused()(errno.into()))?;
        for (space, kind) in spaces {
            setns(space, *kind).map_err(|errno| refused()(errno.into()))?;
        }
        work()
    })
}

fn on_a_thread<T: Send>(work: impl FnOnce() -> Result<T, LanError> + Send) -> Result<T, LanError> {
    thread::scope(|scope| match scope.spawn(work).join() {
        Ok(result) => result,
        Err(panicked) => panic::resume_unwind(panicked),
    })
}

/// Unblocks all signals in this thread, because child processes inherit the signal mask.
pub fn unblock_signals() {
    // Fails only for an invalid signal set.
    let _ = SigSet::all().thread_unblock();
}

/// Creates a mount namespace with `hosts_file` mounted over `/etc/hosts`.
fn mounts(hosts_file: &Path) -> Result<File, LanError> {
    const NONE: Option<&str> = None;
    apart(CloneFlags::CLONE_NEWNS, || {
        let refused = |errno: nix::Error| refused("mount a private /etc/hosts")(errno.into());
        let private = MsFlags::MS_REC | MsFlags::MS_PRIVATE;
        mount(NONE, "/", NONE, private, NONE).map_err(refused)?;
        mount(Some(hosts_file), "/etc/hosts", NONE, MsFlags::MS_BIND, NONE).map_err(refused)?;
        own("mnt")
    })
}

/// Opens the namespace of this kind that the current thread is in.
fn own(kind: &str) -> Result<File, LanError> {
    File::open(format!("/proc/thread-self/ns/{kind}")).map_err(refused("open a namespace"))
}

/// Starts a program in all namespaces of the running process `first`, which is on a host. That
/// process may be the init process of a PID namespace of its own, like a container.
///
/// # Errors
/// There is no such process, or the program cannot be started.
pub fn beside(first: u32, command: &mut Command) -> Result<Process, LanError> {
    let open = |(kind, flag): (&str, CloneFlags)| {
        let space = File::open(format!("/proc/{first}/ns/{kind}"));
        space.map(|space| (space, flag)).map_err(refused("open a namespace"))
    };
    let kinds = [
        ("net", CloneFlags::CLONE_NEWNET),
        ("uts", CloneFlags::CLONE_NEWUTS),
        ("ipc", CloneFlags::CLONE_NEWIPC),
        ("pid", CloneFlags::CLONE_NEWPID),
        ("mnt", CloneFlags::CLONE_NEWNS),
    ];
    let spaces = kinds.into_iter().map(open).collect::<Result<Vec<_>, LanError>>()?;
    let spaces: Vec<_> = spaces.iter().map(|(space, flag)| (space, *flag)).collect();
    within(&spaces, || {
        unblock_signals();
        let child = command.spawn().map_err(refused("start a program"))?;
        Process::new(child).map_err(refused("watch a program"))
    })
}

fn hosts_text(names: &[String]) -> String {
    let host = |(index, name)| format!("{} {name}\n", address(index));
    let hosts: String = names.iter().enumerate().map(host).collect();
    format!("127.0.0.1 localhost\n{hosts}")
}

/// Runs `ip -batch` in the namespaces of this thread.
fn ip(script: &str) -> Result<(), LanError> {
    // The `PATH` of an ordinary user often lacks the sbin directories.
    let path = std::env::var("PATH").unwrap_or_default();
    let mut child = Command::new("ip")
        .args(["-batch", "-"])
        .env("PATH", format!("{path}:/usr/sbin:/sbin"))
        .stdin(Stdio::piped())
        .stdout(Stdio::null())
        .stderr(Stdio::piped())
        .spawn()
        .map_err(refused("run ip from the package iproute2"))?;
    if let Some(mut input) = child.stdin.take() {
        input.write_all(script.as_bytes()).map_err(refused("write to ip"))?;
    }
    let ended = child.wait_with_output().map_err(refused("run ip"))?;
    if ended.status.success() {
        return Ok(());
    }
    let errors = String::from_utf8_lossy(&ended.stderr);
    Err(LanError::Ip(errors.trim().replace('\n', "; ")))
}

fn refused(what: &'static str) -> impl FnOnce(io::Error) -> LanError {
    move |source| LanError::System { what, source }
}

#[cfg(test)]
mod tests;
