//! Complete virtual machines in containers: hosts that boot systemd with their own files, network
//! and kernel command line, to test units and packages as users install them.
//!
//! Everything is removed when the test ends. If such hosts cannot be created on this machine, the
//! test prints the reason and is skipped.

mod disk;
pub(crate) mod power;
mod tree;

use std::ffi::OsString;
use std::os::fd::OwnedFd;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Stdio};
use std::sync::MutexGuard;
use std::time::{Duration, Instant};
use std::{fs, io};

use client::Connection;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::fs::{Mode, OFlags, mkfifoat};
use testbed::lan::ETHERNET_MTU;
use testbed::scratch::Scratch;

use self::disk::Disk;
pub use self::disk::Frozen;
use self::tree::{Trees, script};
use super::{COMMAND_TIMEOUT, Ran, TIMEOUT, WebClient};
use crate::file_watch::FileWatch;
use crate::host::{HOSTS_FILE, Host, Mounts, append_output};
use crate::managers::place::Remover;

/// Script that turns a process into a host.
const BOOT: &str = include_str!("systemd/boot.sh");

/// Unit that reports that the service manager is ready. Other services may still be starting.
const UP: &str = "\
[Unit]
After=dbus.socket
[Service]
Type=oneshot
ExecStart=/bin/sh -c 'echo up > /up'
";

/// Exit status of a host that requests a reboot.
const REBOOT: i32 = 133;

/// Files and packages that are installed on a host before its first boot.
#[derive(Clone, Debug, Default)]
pub struct Image {
    /// Whether the cluster managers of Debian are installed. They are not enabled.
    pub managers: bool,
    /// Whether these and `pcs`, `crm` and the server of quorum devices are installed.
    pub administration: bool,
    /// Whether sbd is installed in addition to all of these.
    pub sbd: bool,
    /// Whether the managers, `rpm` and `dnf` are installed.
    pub rpm: bool,
    /// Whether the managers are installed, and `nginx` and `memcached` can be installed without a
    /// network, from the repository `/srv/repository`.
    pub repository: bool,
    /// Whether the managers and the Debian packages of `docs/first-cluster.md` are installed, and
    /// the hosts may change their addresses.
    pub tutorial: bool,
    /// Whether PostgreSQL and its agent for Pacemaker are installed in addition to these.
    pub postgresql: bool,
    /// Whether OpenLDAP and Ansible are installed in addition to those of the tutorial.
    pub provisioning: bool,
    /// Whether keepalived and `nft` are installed in addition to those of the tutorial.
    pub keepalived: bool,
    /// Whether only PostgreSQL, `sshd` and `nft` are installed, and the hosts may change their
    /// addresses.
    pub database: bool,
    /// Whether Patroni and etcd are installed in addition to these.
    pub patroni: bool,
    /// Whether each host has a file system of its own, which can be frozen.
    pub disks: bool,
    /// Path below `/`, content and permissions of each file.
    files: Vec<(String, Vec<u8>, u32)>,
    /// Files and directories to be copied, with their destinations.
    copies: Vec<(PathBuf, String)>,
    /// Units to be enabled.
    enabled: Vec<String>,
}

impl Image {
    /// Adds a file.
    #[must_use]
    pub fn with(mut self, path: &str, content: impl Into<Vec<u8>>, mode: u32) -> Self {
        self.files.push((below(path).to_owned(), content.into(), mode));
        self
    }

    /// Adds a copy of a file or of a directory's content.
    #[must_use]
    pub fn copy(mut self, from: &Path, path: &str) -> Self {
        self.copies.push((from.to_owned(), below(path).to_owned()));
        self
    }

    /// Enables units of the image.
    #[must_use]
    pub fn enable(mut self, units: &[&str]) -> Self {
        self.enabled.extend(units.iter().map(|unit| (*unit).to_owned()));
        self
    }

    fn install(&self, into: &Path) -> io::Result<()> {
        for (path, content, mode) in &self.files {
            write(&into.join(path), content, *mode)?;
        }
        for (from, path) in &self.copies {
            copy(from, &into.join(path))?;
        }
        if self.enabled.is_empty() {
            return Ok(());
        }
        let mut root = OsString::from("--root=");
        root.push(into);
        let ran = Command::new("systemctl").arg(root).arg("enable").args(&self.enabled).output()?;
        let output = String::from_utf8_lossy(&ran.stderr).into_owned();
        if ran.status.success() { Ok(()) } else { Err(io::Error::other(output)) }
    }
}

#[derive(Debug)]
pub struct Machines {
    /// The fields are dropped in this order: hosts, disks, files.
    hosts: Vec<Host>,
    _disks: Vec<Disk>,
    _remover: Remover,
    scratch: Scratch,
    layers: String,
    /// Whether the hosts may change their addresses.
    addresses: bool,
    _alone: Option<MutexGuard<'static, ()>>,
}

impl Machines {
    /// Creates the hosts `iscsi1`, `iscsi2` and so on, switched off. Prints a line and returns
    ///
    /// # Panics
    /// If hosts are supported, but these ones cannot be created.
    #[must_use]
    pub fn new(image: &Image, hosts: usize) -> Self {
        kit::need(rustix::process::geteuid().is_root(), "run as root, to create hosts");
        let alone = super::alone();
        let trees = Trees::find(image).and_then(|trees| trees.proven(boots));
        let trees = kit::need_ok(trees.map_err(|why| format!("no hosts with systemd: {why}")));
        let mut machines = Self::of(&trees.layers(), image, hosts).expect("hosts are supported");
        machines._alone = Some(alone);
        machines
    }

    fn of(layers: &str, image: &Image, hosts: usize) -> io::Result<Self> {
        let scratch = Scratch::new("cluster-machines")?;
        let remover = Remover::new(scratch.path()).map_err(io::Error::other)?;
        let names: Vec<String> = (1..=hosts).map(|n| format!("iscsi{n}")).collect();
        // Hosts have the mounts that exist when their network is created.
        let with_disk = names.iter().filter(|_| image.disks);
        let disks = with_disk.map(|name| Disk::new(&scratch.path().join(name)));
        let disks = disks.collect::<io::Result<Vec<Disk>>>()?;
        let hosts = Host::create_all(scratch.path(), &names, Mounts::Private, 1, ETHERNET_MTU)
            .map_err(io::Error::other)?;
        let installed = scratch.path().join("installed");
        image.install(&installed)?;
        write(&installed.join("etc/systemd/system/up.service"), UP.as_bytes(), 0o644)?;
        let wants = installed.join("etc/systemd/system/basic.target.wants");
        fs::create_dir_all(&wants)?;
        std::os::unix::fs::symlink("../up.service", wants.join("up.service"))?;
        fs::copy(scratch.path().join(HOSTS_FILE), installed.join("etc/hosts"))?;
        for Host { index, name, dir, .. } in &hosts {
            identify(dir, name, index + 1)?;
            mkfifoat(rustix::fs::CWD, dir.join("up"), Mode::RUSR | Mode::WUSR)?;
        }
        let layers = format!("{}:{layers}", installed.display());
        Ok(Self {
            hosts,
            _disks: disks,
            _remover: remover,
            scratch,
            layers,
            addresses: image.tutorial || image.database,
            _alone: None,
        })
    }

    /// The name of a host's control group, which is unique on this machine.
    fn control_group(&self, host: usize) -> String {
        let unique = self.scratch().file_name().unwrap_or_default();
        format!("{}-{}", self.hosts[host].name, unique.display())
    }

    /// The network namespace of a host.
    #[must_use]
    pub fn network(&self, host: usize) -> PathBuf {
        let [network, ..] = self.hosts[host].namespaces();
        network
    }

    /// Directory for temporary files.
    #[must_use]
    pub fn scratch(&self) -> &Path {
        self.scratch.path()
    }

    /// Writes a file of a host. On a running host, no program may have opened it.
    ///
    /// # Panics
    /// If the file cannot be written.
    pub fn write(&self, host: usize, path: &str, content: &str) {
        let path = below(path);
        match self.hosts[host].init_pid().ok() {
            None => write(&self.hosts[host].dir.join("own").join(path), content.as_bytes(), 0o644)
                .expect("the test owns it"),
            // Writes through the host's root directory, because the layers below a mounted overlay
            // must not change.
            Some(first) => {
                let path = format!("/proc/{first}/root/{path}");
                write(Path::new(&path), content.as_bytes(), 0o644).expect("the test owns it");
            }
        }
    }

    /// Connects to the daemon of a host.
    ///
    /// # Errors
    /// The same as [`Connection::open`].
    ///
    /// # Panics
    /// If the host is off.
    pub fn connect(&self, host: usize) -> Result<Connection, client::Error> {
        let first = self.hosts[host].init_pid().expect("the host is on");
        let socket = format!("/proc/{first}/root/run/cluster/clusterd.sock");
        Connection::open(Path::new(&socket), super::NAME)
    }

    /// Boots a host with these arguments on its kernel command line, and waits until its service
    /// manager is ready. Services may still be starting.
    ///
    /// # Panics
    /// If the host does not boot.
    pub fn boot(&mut self, host: usize, words: &[&str]) {
        if let Err(why) = self.try_boot(host, words) {
            panic!("{} does not boot: {why}\n{}", self.hosts[host].name, self.console(host));
        }
    }

    fn try_boot(&mut self, host: usize, words: &[&str]) -> io::Result<()> {
        let dir = &self.hosts[host].dir;
        let flags = OFlags::RDWR | OFlags::NONBLOCK | OFlags::CLOEXEC;
        let up = rustix::fs::open(dir.join("up"), flags, Mode::empty())?;
        let mut command = script(BOOT);
        command
            .arg(self.control_group(host))
            .args([dir.as_os_str(), self.layers.as_ref()])
            .args(self.addresses.then_some("--capability=CAP_NET_ADMIN"))
            .args(words)
            .stdin(Stdio::null());
        append_output(&mut command, &dir.join("console")).map_err(io::Error::other)?;
        let booted = self.hosts[host].boot(&mut command, |process| {
            let first = wait_until_up(&up).and_then(|()| first_process(process.pid()));
            first.map_err(|error| error.to_string())
        });
        booted.map_err(io::Error::other)
    }

    /// Reboots a host as an operator does, and waits until its service manager is ready again.
    ///
    /// # Panics
    /// If the host does not shut down cleanly, or does not boot.
    pub fn reboot(&mut self, host: usize) {
        let _ = self.run(host, "systemctl reboot");
        self.boot_again(host);
    }

    /// Waits until a host requests a reboot, as another host may have told it, and boots it.
    ///
    /// # Panics
    /// If the host does not shut down cleanly, or does not boot.
    pub fn boot_again(&mut self, host: usize) {
        assert_eq!(self.ended(host).code(), Some(REBOOT), "the host requests a reboot");
        self.boot(host, &[]);
    }

    /// Shuts a host down as an operator does, and waits until it is off.
    ///
    /// # Panics
    /// If the host does not shut down cleanly.
    pub fn power_off(&mut self, host: usize) {
        let _ = self.run(host, "systemctl poweroff");
        assert!(self.ended(host).success(), "{}", self.console(host));
    }

    /// Cuts the power of a host for good. The next boot starts a new machine with the same name,
    /// which has only the files of the image.
    ///
    /// # Panics
    /// If the host does not end.
    pub fn replace(&mut self, host: usize) {
        let number = self.hosts.len() + host + 1;
        if self.hosts[host].init_pid().is_ok() {
            self.hosts[host].crash().expect("the test owns it");
        }
        let Host { name, dir, .. } = &self.hosts[host];
        for part in ["own", "work"] {
            fs::remove_dir_all(dir.join(part)).expect("the test owns it");
        }
        identify(dir, name, number).expect("the test owns it");
    }

    /// Waits until a host has shut down.
    fn ended(&mut self, host: usize) -> ExitStatus {
        let ended = self.hosts[host].until_off(TIMEOUT).expect("the host is on");
        if self.addresses {
            let [network, ..] = self.hosts[host].namespaces();
            power::drop_service_addresses(&network);
        }
        ended.unwrap_or_else(|| panic!("the host does not shut down\n{}", self.console(host)))
    }

    /// Runs a shell command on a host as root.
    ///
    /// # Panics
    /// If the host is off.
    #[must_use]
    pub fn run(&self, host: usize, line: &str) -> Ran {
        self.run_within(host, line, COMMAND_TIMEOUT)
    }

    /// Like [`Machines::run`] with another time limit.
    ///
    /// # Panics
    /// If the host is off.
    #[must_use]
    pub fn run_within(&self, host: usize, line: &str, limit: Duration) -> Ran {
        let mut command = Command::new("/usr/bin/timeout");
        command
            .args([&limit.as_secs().to_string(), "/bin/sh", "-c", line])
            .env_clear()
            .env("PATH", "/usr/sbin:/usr/bin:/sbin:/bin")
            .stdin(Stdio::null());
        self.hosts[host].run(&mut command, None).expect("the host is on")
    }

    /// Runs a shell command that must succeed. Returns its output.
    ///
    /// # Panics
    /// If the command fails.
    #[must_use]
    pub fn run_ok(&self, host: usize, line: &str) -> String {
        let ran = self.run(host, line);
        let journal = || self.run(host, "journalctl --no-pager -n 60").stdout;
        assert_eq!(ran.code, Some(0), "{line}: {ran:?}\n{}", journal());
        ran.stdout
    }

    /// Waits until a shell command succeeds. Repeats it whenever the host's journal grows.
    ///
    /// # Panics
    /// After a timeout.
    pub fn until(&self, host: usize, line: &str) {
        let deadline = Instant::now() + TIMEOUT;
        let journal = self.hosts[host].dir.join("own/var/log/journal");
        let id = self.run_ok(host, "cat /etc/machine-id");
        let journal = journal.join(id.trim());
        let watch = FileWatch::new([journal.as_path()].into_iter()).expect("inotify works");
        loop {
            let ran = self.run_within(host, line, TIMEOUT);
            if ran.code == Some(0) {
                return;
            }
            if Instant::now() > deadline {
                let state = "systemctl list-jobs --no-pager; systemctl --failed --no-pager; \
                             journalctl --no-pager -n 80";
                panic!("timeout: {line}: {ran:?}\n{}", self.run(host, state).stdout);
            }
            watch.wait().expect("inotify works");
        }
    }

    /// Starts a web client at the address of a host, which may be off.
    #[must_use]
    pub fn web_client(&self, host: usize, server: std::net::SocketAddr) -> WebClient {
        let [network, ..] = self.hosts[host].namespaces();
        WebClient::start(&network, server)
    }

    /// Freezes the file system of a host with [`Image::disks`].
    ///
    /// # Panics
    /// If the kernel refuses.
    #[must_use]
    pub fn freeze(&self, host: usize) -> Frozen {
        Frozen::new(&self.hosts[host].dir).expect("the host has a file system of its own")
    }

    /// Disconnects a host from the network.
    ///
    /// # Panics
    /// If the kernel refuses.
    pub fn cut(&self, host: usize) {
        self.hosts[host].cut().expect("the kernel accepts the change of the bridge");
    }

    /// Reconnects a host to the network.
    ///
    /// # Panics
    /// If the kernel refuses.
    pub fn heal(&self, host: usize) {
        self.hosts[host].heal().expect("the kernel accepts the change of the bridge");
    }

    /// Output of a host's console.
    #[must_use]
    pub fn console(&self, host: usize) -> String {
        let output = fs::read(self.hosts[host].dir.join("console")).unwrap_or_default();
        String::from_utf8_lossy(&output).into_owned()
    }
}

impl Drop for Machines {
    fn drop(&mut self) {
        let names: Vec<String> = (0..self.hosts.len()).map(|it| self.control_group(it)).collect();
        self.hosts.iter_mut().for_each(Host::kill_boot_command);
        tree::forget(&names);
    }
}

/// Tests whether a host without additional files boots.
fn boots(trees: &Trees) -> Result<(), String> {
    let mut machines =
        Machines::of(&trees.layers(), &Image::default(), 1).map_err(|why| why.to_string())?;
    let booted = machines.try_boot(0, &[]);
    booted.map_err(|why| format!("boot fails: {why}: {}", machines.console(0).trim()))
}

/// Waits until a host reports that it has booted.
fn wait_until_up(up: &OwnedFd) -> io::Result<()> {
    let timeout = Timespec::try_from(TIMEOUT).map_err(io::Error::other)?;
    let mut ready = [PollFd::new(up, PollFlags::IN)];
    if poll(&mut ready, Some(&timeout))? == 0 {
        return Err(io::ErrorKind::TimedOut.into());
    }
    // Discards the message, so that it is not mistaken for that of the next boot.
    while matches!(rustix::io::read(up, &mut [0_u8; 64]), Ok(n) if n > 0) {}
    Ok(())
}

/// Process id of the first process inside `container`.
fn first_process(container: u32) -> io::Result<u32> {
    let children = fs::read_to_string(format!("/proc/{container}/task/{container}/children"))?;
    let first = children.split_whitespace().find(|child| {
        fs::read_to_string(format!("/proc/{child}/comm")).is_ok_and(|name| name == "systemd\n")
    });
    let none = || io::Error::other("there is no first process");
    first.and_then(|first| first.parse().ok()).ok_or_else(none)
}

/// Gives a host its name and the id of its machine.
fn identify(dir: &Path, name: &str, number: usize) -> io::Result<()> {
    write(&dir.join("own/etc/machine-id"), format!("{number:032x}\n").as_bytes(), 0o444)?;
    write(&dir.join("own/etc/hostname"), format!("{name}\n").as_bytes(), 0o644)
}

fn below(path: &str) -> &str {
    path.trim_start_matches('/')
}

fn copy(from: &Path, to: &Path) -> io::Result<()> {
    if !from.is_dir() {
        to.parent().map_or(Ok(()), fs::create_dir_all)?;
        return fs::copy(from, to).map(drop);
    }
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        copy(&entry.path(), &to.join(entry.file_name()))?;
    }
    Ok(())
}

fn write(path: &Path, content: &[u8], mode: u32) -> io::Result<()> {
    path.parent().map_or(Ok(()), fs::create_dir_all)?;
    fs::write(path, content)?;
    fs::set_permissions(path, fs::Permissions::from_mode(mode))
}
