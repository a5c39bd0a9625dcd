//! Network interfaces of this host and their addresses.
//!
//! A link-local address is ambiguous without its interface. The configured interface is used
//! (`fe80::1%eth1`), or else the first one with the address.

use std::collections::BTreeSet;
use std::fs;
use std::net::{IpAddr, Ipv4Addr, SocketAddr, UdpSocket};

use confdb::link_overlap::LinkAddress;
use nix::ifaddrs::getifaddrs;
use nix::net::if_::{InterfaceFlags, if_nametoindex};

use super::address::Addresses;
use super::errors::socket_address;

/// A port; any will do, since nothing is sent to it.
const DISCARD: u16 = 9;

/// Levels of VLANs, bonds and bridges that are followed down to the network card.
const MAX_LEVELS: u32 = 4;

/// One address of this host.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Interface {
    pub(super) index: u32,
    /// Whether the interface is up and has a carrier.
    pub(super) running: bool,
    pub(super) loopback: bool,
    pub(super) attachment: LinkAddress,
}

/// All of them.
pub(super) fn all() -> Vec<Interface> {
    let found = getifaddrs().into_iter().flatten();
    let addresses = found.filter_map(|it| {
        let ip = |address: &_| socket_address(address).as_ref().map(SocketAddr::ip);
        let address = ip(it.address.as_ref()?)?;
        let prefix = it.netmask.as_ref().and_then(ip).map_or(0, prefix);
        let interface = it.interface_name;
        Some(Interface {
            index: if_nametoindex(interface.as_str()).ok()?,
            running: it.flags.contains(InterfaceFlags::IFF_UP | InterfaceFlags::IFF_RUNNING),
            loopback: it.flags.contains(InterfaceFlags::IFF_LOOPBACK),
            attachment: LinkAddress { address, prefix, interface, cards: BTreeSet::new() },
        })
    });
    addresses.collect()
}

/// The interface that has the address of this node on a link.
pub(super) fn of<'a>(all: &'a [Interface], addresses: &Addresses) -> Option<&'a Interface> {
    all.iter().find(|it| {
        let zone = addresses.zone().is_none_or(|zone| *zone == it.attachment.interface);
        it.attachment.address == addresses.local().ip() && zone
    })
}

/// Index of that interface; 0 for the wildcard address, and for an address that only a route
/// assigns to this host.
pub(super) fn index_of(addresses: &Addresses) -> Option<u32> {
    let index = of(&all(), addresses).map(|it| it.index);
    let local = addresses.local().ip();
    index.or_else(|| (local.is_unspecified() || is_routed_here(local)).then_some(0))
}

/// Whether sockets can use an address that no interface has, because a local route leads to it
/// (AnyIP: `ip route add local 192.0.2.0/24 dev lo`). `net.ipv4.ip_nonlocal_bind` lets sockets be
/// bound to any address, so the kernel is also asked for the source of packets to that address: it
/// is the same one only for addresses of this host. Nothing is sent. IPv6 has no such binding.
pub(super) fn is_routed_here(address: IpAddr) -> bool {
    let source = || {
        let socket = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0))?;
        socket.connect((address, DISCARD))?;
        socket.local_addr()
    };
    address.is_ipv4()
        && source().is_ok_and(|source| source.ip() == address)
        && UdpSocket::bind((address, 0)).is_ok()
}

/// The network cards below an interface: those of a VLAN, a bond or a bridge, or its own name.
pub(super) fn cards(interface: &str) -> BTreeSet<String> {
    below(interface, MAX_LEVELS)
}

fn below(interface: &str, levels: u32) -> BTreeSet<String> {
    let entries = fs::read_dir(format!("/sys/class/net/{interface}"));
    let names = entries.into_iter().flatten().flatten().map(|entry| entry.file_name());
    let lower = names.filter_map(|name| name.to_str()?.strip_prefix("lower_").map(str::to_owned));
    let cards: BTreeSet<String> = match levels.checked_sub(1) {
        Some(levels) => lower.flat_map(|name| below(&name, levels)).collect(),
        None => BTreeSet::new(),
    };
    if cards.is_empty() { [interface.to_owned()].into() } else { cards }
}

/// Length of the prefix that a netmask stands for.
const fn prefix(mask: IpAddr) -> u32 {
    match mask {
        IpAddr::V4(mask) => mask.to_bits().leading_ones(),
        IpAddr::V6(mask) => mask.to_bits().leading_ones(),
    }
}
