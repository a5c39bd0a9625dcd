//! Updates the neighbour caches of a network: gratuitous ARP (RFC 5227, section 2.3), and
//! unsolicited neighbour advertisements (RFC 4861, section 7.2.6).

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddrV6};
use std::os::fd::AsRawFd;

use nix::ifaddrs::getifaddrs;
use nix::libc;
use nix::net::if_::InterfaceFlags;
use nix::sys::socket::{LinkAddr, MsgFlags, sendto};
use socket2::{Domain, Protocol, Socket, Type};

const ALL_NODES: Ipv6Addr = Ipv6Addr::new(0xff02, 0, 0, 0, 0, 0, 0, 1);

/// Announces an address on an Ethernet interface. Other interfaces have no such caches.
pub(crate) fn announce(ip: IpAddr, interface: &str) -> io::Result<()> {
    let named = getifaddrs()?.filter(|it| it.interface_name == interface);
    let mut links = named
        .filter(|it| !it.flags.contains(InterfaceFlags::IFF_NOARP))
        .filter_map(|it| it.address?.as_link_addr().copied());
    let link = links.find(|it| it.hatype() == libc::ARPHRD_ETHER);
    let Some((link, mac)) = link.and_then(|it| Some((it, it.addr()?))) else { return Ok(()) };
    match ip {
        IpAddr::V4(ip) => send_arp(ip, mac, &link),
        IpAddr::V6(ip) => advertise(ip, mac, &link),
    }
}

fn send_arp(ip: Ipv4Addr, mac: [u8; 6], link: &LinkAddr) -> io::Result<()> {
    let ethernet = [&[0xff; 6][..], &mac, &[0x08, 0x06]].concat();
    // A request about Ethernet and IPv4 addresses, whose sender and target are the same.
    let request = [0, 1, 0x08, 0, 6, 4, 0, 1];
    let frame = [&ethernet[..], &request, &mac, &ip.octets(), &[0; 6], &ip.octets()].concat();
    let socket = Socket::new(Domain::PACKET, Type::RAW, None)?;
    sendto(socket.as_raw_fd(), &frame, link, MsgFlags::MSG_DONTWAIT)?;
    Ok(())
}

fn advertise(ip: Ipv6Addr, mac: [u8; 6], link: &LinkAddr) -> io::Result<()> {
    // An advertisement with the flag "override". The kernel fills in the checksum.
    let head = [136, 0, 0, 0, 0x20, 0, 0, 0];
    let target_link_address = [2, 1];
    let packet = [&head[..], &ip.octets(), &target_link_address, &mac].concat();
    let index = u32::try_from(link.ifindex()).map_err(io::Error::other)?;
    let socket = Socket::new(Domain::IPV6, Type::RAW.nonblocking(), Some(Protocol::ICMPV6))?;
    socket.set_multicast_hops_v6(255)?;
    socket.set_multicast_loop_v6(false)?;
    socket.send_to(&packet, &SocketAddrV6::new(ALL_NODES, 0, 0, index).into())?;
    Ok(())
}
