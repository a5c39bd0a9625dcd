//! What happens to a host from outside: power cuts, and copies of its disk.

use std::fs;
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::process::{PidfdFlags, Signal, pidfd_open, pidfd_send_signal};
use testbed::lan;

use super::tree::{run, script};
use super::{Image, Machines};
use crate::TIMEOUT;
use crate::host::{in_network, to_pid};

/// Script that copies the disk of a host, which is frozen during the copy.
const SNAPSHOT: &str = include_str!("snapshot.sh");

/// The power plug of a host, for one boot. Another thread can pull it, as a fence device does.
#[derive(Debug)]
pub struct Plug {
    host: usize,
    /// A pidfd of the first process.
    first: OwnedFd,
    /// The network namespaces of the host and of the bridge.
    networks: [PathBuf; 2],
}

impl Plug {
    /// Cuts the power, and returns when no process of the host is left. The host stays
    /// disconnected until [`Machines::heal`], because its network namespace would still reply.
    ///
    /// # Panics
    /// If the host does not end.
    pub fn pull(self) {
        let [own, bridge] = &self.networks;
        ip(bridge, &format!("link set port{} nomaster", self.host));
        // Fails if the host has shut down.
        let _ = pidfd_send_signal(&self.first, Signal::KILL);
        let timeout = Timespec::try_from(TIMEOUT).expect("a minute fits");
        let ended = poll(&mut [PollFd::new(&self.first, PollFlags::IN)], Some(&timeout));
        assert_eq!(ended, Ok(1), "the host at {} does not end", lan::address(self.host));
        drop_service_addresses(own);
    }
}

/// The network namespace of a host outlasts a boot, but a real host loses these addresses.
pub(super) fn drop_service_addresses(network: &Path) {
    ip(network, "-4 address flush dev eth0 secondary");
}

fn ip(network: &Path, line: &str) {
    run(in_network(network, "ip").args(line.split(' '))).expect("the test owns the network");
}

/// A disk from which any thread can create hosts, so that packages are installed only once.
#[derive(Debug)]
pub struct Template {
    layers: String,
    /// See [`Image::tutorial`].
    tutorial: bool,
}

impl Template {
    /// Creates hosts on a network of their own, switched off.
    ///
    /// # Panics
    /// If they cannot be created.
    #[must_use]
    pub fn machines(&self, hosts: usize) -> Machines {
        let image = Image { tutorial: self.tutorial, ..Image::default() };
        Machines::of(&self.layers, &image, hosts).expect("hosts are supported")
    }
}

/// Power and disks of [`Machines`].
pub trait Hardware {
    /// The plug of a running host.
    ///
    /// # Panics
    /// If the host is off.
    #[must_use]
    fn plug(&self, host: usize) -> Plug;

    /// Waits until a host has shut down or lost its power. Returns `false` if it still runs.
    ///
    /// # Panics
    /// If the kernel refuses.
    #[must_use]
    fn ends_within(&mut self, host: usize, limit: Duration) -> bool;

    /// Directory with the files that a host has written. Only for reading.
    #[must_use]
    fn disk(&self, host: usize) -> PathBuf;

    /// Copies the disk of a running host at one instant, as a hypervisor does.
    ///
    /// # Panics
    /// If the copy fails.
    fn snapshot(&self, host: usize);

    /// Replaces the disk of a host that is off by its last snapshot.
    ///
    /// # Panics
    /// If there is no snapshot.
    fn restore(&mut self, host: usize);

    /// Makes the disk of a host a template. The host must stay off, and these machines must exist
    /// for as long as the template is in use.
    ///
    /// # Panics
    /// If it is called twice.
    #[must_use]
    fn template(&self, host: usize) -> Template;
}

impl Hardware for Machines {
    fn plug(&self, host: usize) -> Plug {
        let first = self.hosts[host].init_pid().and_then(to_pid).expect("the host is on");
        let first = pidfd_open(first, PidfdFlags::empty()).expect("the host is on");
        let [own, _, bridge] = self.hosts[host].namespaces();
        Plug { host, first, networks: [own, bridge] }
    }

    fn ends_within(&mut self, host: usize, limit: Duration) -> bool {
        let host = &mut self.hosts[host];
        host.init_pid().is_err() || host.until_off(limit).expect("the test owns it").is_some()
    }

    fn disk(&self, host: usize) -> PathBuf {
        self.hosts[host].dir.join("own")
    }

    fn snapshot(&self, host: usize) {
        let (group, dir) = (self.control_group(host), &self.hosts[host].dir);
        run(script(SNAPSHOT).arg(group).arg(dir)).expect("the test owns the host");
    }

    fn restore(&mut self, host: usize) {
        let dir = &self.hosts[host].dir;
        fs::remove_dir_all(dir.join("own")).expect("the test owns it");
        let mut copy = Command::new("cp");
        run(copy.arg("-a").args([dir.join("snapshot"), dir.join("own")])).expect("it has a copy");
    }

    fn template(&self, host: usize) -> Template {
        let layer = self.disk(host);
        fs::remove_dir_all(layer.join("var/log/journal")).expect("the host has run");
        Template {
            layers: format!("{}:{}", layer.display(), self.layers),
            tutorial: self.addresses,
        }
    }
}
