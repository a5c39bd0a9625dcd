//! Addresses of this host's interfaces: which there are, whether one can be used yet, and when they
//! change.
//!
//! An IPv6 address is tentative while the kernel asks whether another host uses it (duplicate
//! address detection, RFC 4862), and cannot be bound before that is over.

use std::fs;
use std::io;
use std::net::{IpAddr, Ipv6Addr, SocketAddr, SocketAddrV6, UdpSocket};

use nix::ifaddrs::getifaddrs;
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;

use super::errors::socket_address;
use super::netlink::Netlink;
use super::{interfaces, path_discovery};

/// Where the kernel lists IPv6 addresses with their flags.
const IF_INET6: &str = "/proc/net/if_inet6";

/// `IFA_F_DADFAILED` and `IFA_F_TENTATIVE` (rtnetlink(7)).
const DUPLICATE: u8 = 0x08;
const TENTATIVE: u8 = 0x40;

/// Whether this host can use an address.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum AddressState {
    /// Sockets can be bound to it.
    Usable,
    /// The kernel is still checking that no other host uses it.
    Tentative,
    /// Another host uses it.
    Duplicate,
    /// No interface has it.
    Absent,
}

/// Whether this host can use an address now.
pub(crate) fn presence(address: IpAddr) -> AddressState {
    if matches!(address, IpAddr::V4(v4) if v4.is_loopback()) {
        // The loopback interface has the whole network 127.0.0.0/8, and lists one address of it.
        return AddressState::Usable;
    }
    // `net.ipv4.ip_nonlocal_bind` lets sockets be bound to addresses of other hosts.
    let all = interfaces::all();
    let interface = all.iter().find(|it| it.attachment.address == address).map(|it| it.index);
    let Some(interface) = interface else {
        let routed = interfaces::is_routed_here(address);
        return if routed { AddressState::Usable } else { AddressState::Absent };
    };
    let at = match address {
        IpAddr::V4(_) => SocketAddr::new(address, 0),
        IpAddr::V6(v6) => SocketAddrV6::new(v6, 0, 0, interface).into(),
    };
    match (UdpSocket::bind(at), address) {
        (Err(why), IpAddr::V6(v6)) if why.kind() == io::ErrorKind::AddrNotAvailable => {
            let flags = fs::read_to_string(IF_INET6).map_or(0, |list| flags(&list, v6));
            if flags & DUPLICATE != 0 { AddressState::Duplicate } else { AddressState::Tentative }
        }
        (Err(why), IpAddr::V4(_)) if why.kind() == io::ErrorKind::AddrNotAvailable => {
            AddressState::Absent
        }
        // Anything else is for the start to report.
        (Ok(_) | Err(_), _) => AddressState::Usable,
    }
}

/// The flags of an address in the kernel's list, whose lines are: address, interface, prefix
/// length, scope, flags, all hexadecimal, and the name of the interface.
fn flags(list: &str, address: Ipv6Addr) -> u8 {
    let digits = const_hex::encode(address.octets());
    let mut lines = list.lines().filter(|line| line.starts_with(&digits));
    let flags = lines.next().and_then(|line| line.split_whitespace().nth(4));
    // Newer kernels have more flags than fit into a byte; those matter here.
    let flags = flags.and_then(|flags| u32::from_str_radix(flags, 16).ok()).unwrap_or(0);
    u8::try_from(flags & u32::from(DUPLICATE | TENTATIVE)).unwrap_or(0)
}

/// Addresses of this host that others can reach: neither loopback nor link-local ones.
pub(crate) fn addresses() -> Vec<IpAddr> {
    let local = |address: &IpAddr| match address {
        IpAddr::V4(v4) => v4.is_loopback() || v4.is_link_local(),
        IpAddr::V6(v6) => v6.is_loopback() || v6.is_unicast_link_local(),
    };
    let interfaces = getifaddrs().into_iter().flatten();
    let all = interfaces.filter_map(|interface| socket_address(interface.address.as_ref()?));
    all.map(|address| address.ip()).filter(|address| !local(address)).collect()
}

/// Reports changes of interfaces and addresses.
#[derive(Debug)]
pub(crate) struct Changes(AsyncFd<Netlink>);

impl Changes {
    /// Needs a tokio runtime around it. `None` where the kernel does not report them.
    pub(crate) fn new() -> Option<Self> {
        path_discovery::netlink().map(Self)
    }

    /// Returns after the next change. May be cancelled at any time without loss.
    pub(crate) async fn next(&mut self) {
        loop {
            path_discovery::changed(Some(&self.0)).await;
            let mut any = false;
            let _ = self.0.try_io(Interest::READABLE, |netlink| -> io::Result<()> {
                any = netlink.read().any;
                // All was read: the reactor waits for more.
                Err(io::ErrorKind::WouldBlock.into())
            });
            if any {
                return;
            }
        }
    }
}

#[cfg(test)]
mod tests;
