//! Addresses that the kernel removes by itself when their lifetime ends. See rtnetlink(7).

mod announce;

use std::io;
use std::net::IpAddr;
use std::time::Duration;

use nix::ifaddrs::getifaddrs;
use nix::libc;
use nix::net::if_::{InterfaceFlags, if_nametoindex};
use nix::sys::socket::SockaddrStorage;
use rustix::io::Errno;
use rustix::net::{AddressFamily, RecvFlags, SendFlags, SocketFlags, SocketType};
use serde::{Deserialize, Serialize};

pub(crate) use self::announce::announce;

/// The kernel counts a lifetime in whole seconds, and removes an address up to 1.01 s late. With
/// this addition, that is within the 1.8 s which the other nodes allow after a deadline.
const LIFETIME_MARGIN: Duration = Duration::from_millis(800);

/// Size of the header of a netlink message.
const HEADER_LEN: usize = 16;

/// Where an address is added.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Placement {
    pub interface: String,
    pub prefix: u8,
    /// Whether the host has a route to that subnet already.
    pub is_routed: bool,
}

/// Why an address has no place on this host.
#[derive(Debug, thiserror::Error)]
pub enum Unplaced {
    #[error("no interface is in the subnet of {0}: name one, as in {0}%eth0")]
    NoSubnet(IpAddr),
    #[error("there is no interface {0}")]
    NoInterface(String),
    #[error("the interfaces cannot be listed: {0}")]
    Kernel(#[from] io::Error),
}

/// An address that an interface has.
struct Assigned {
    address: IpAddr,
    placement: Placement,
    is_loopback: bool,
}

impl Placement {
    /// Completes the prefix length and the interface from the smallest subnet with the address.
    ///
    /// # Errors
    /// See [`Unplaced`].
    pub fn find(ip: IpAddr, prefix: Option<u8>, interface: Option<&str>) -> Result<Self, Unplaced> {
        let fits = |it: &Assigned| {
            let is_named = interface.map_or(!it.is_loopback, |name| name == it.placement.interface);
            let host_bits = u32::from(width(ip).saturating_sub(it.placement.prefix));
            let differs = (bits(ip) ^ bits(it.address)).checked_shr(host_bits).unwrap_or(0) != 0;
            is_named && it.address != ip && it.address.is_ipv4() == ip.is_ipv4() && !differs
        };
        let subnets = assigned()?.into_iter().filter(fits).map(|it| it.placement);
        let found = match (subnets.max_by_key(|it| it.prefix), interface) {
            (Some(found), _) => found,
            (None, None) => return Err(Unplaced::NoSubnet(ip)),
            (None, Some(name)) => {
                if_nametoindex(name).map_err(|_| Unplaced::NoInterface(name.to_owned()))?;
                Self { interface: name.to_owned(), prefix: width(ip), is_routed: false }
            }
        };
        let prefix = prefix.unwrap_or(found.prefix);
        Ok(Self { prefix, is_routed: found.is_routed && prefix == found.prefix, ..found })
    }
}

/// Whether an interface of this host has the address.
///
/// # Errors
/// The interfaces cannot be listed.
pub fn is_assigned(ip: IpAddr) -> io::Result<bool> {
    Ok(assigned()?.iter().any(|it| it.address == ip))
}

/// Adds an address for the `rest` of its lease, or extends its lifetime.
pub(crate) fn assign(ip: IpAddr, placement: &Placement, rest: Duration) -> io::Result<()> {
    let valid = u32::try_from((rest + LIFETIME_MARGIN).as_secs()).map_err(io::Error::other)?;
    // The host must not choose it as the source of its own IPv6 packets.
    let preferred = if ip.is_ipv4() { valid } else { 0 };
    let lifetimes = [preferred, valid, 0, 0].map(u32::to_ne_bytes).concat();
    let flags = libc::NLM_F_CREATE | libc::NLM_F_REPLACE;
    let mut more = attribute(libc::IFA_CACHEINFO, &lifetimes);
    if ip.is_ipv4() {
        promote_secondaries(&placement.interface);
    } else {
        // The lease does the job of duplicate address detection. A route of the host to the same
        // subnet must not get this lifetime.
        let route = if placement.is_routed { libc::IFA_F_NOPREFIXROUTE } else { 0 };
        more.extend(attribute(libc::IFA_FLAGS, &(libc::IFA_F_NODAD | route).to_ne_bytes()));
    }
    request(libc::RTM_NEWADDR, flags, ip, placement, &more)
}

/// Without this setting, the end of the first address of an IPv4 subnet also ends all later ones.
/// systemd makes it the default, so a failure, as in a container, is harmless there.
fn promote_secondaries(interface: &str) {
    let _ = std::fs::write(format!("/proc/sys/net/ipv4/conf/{interface}/promote_secondaries"), "1");
}

/// Deletes an address from all interfaces.
pub(crate) fn delete(ip: IpAddr) -> io::Result<()> {
    for it in assigned()?.iter().filter(|it| it.address == ip) {
        match request(libc::RTM_DELADDR, 0, ip, &it.placement, &[]) {
            // Its lifetime has just ended.
            Err(why) if Errno::from_io_error(&why) == Some(Errno::ADDRNOTAVAIL) => {}
            deleted => deleted?,
        }
    }
    Ok(())
}

fn assigned() -> io::Result<Vec<Assigned>> {
    let ip = |it: Option<SockaddrStorage>| {
        let v4 = it?.as_sockaddr_in().map(|it| IpAddr::V4(it.ip()));
        v4.or(it?.as_sockaddr_in6().map(|it| IpAddr::V6(it.ip())))
    };
    let all = getifaddrs()?.filter_map(|it| {
        let prefix = u8::try_from(bits(ip(it.netmask)?).count_ones()).ok()?;
        // An IPv4 address can have a label, such as `eth0:1`.
        let interface = it.interface_name.split(':').next()?.to_owned();
        let is_loopback = it.flags.contains(InterfaceFlags::IFF_LOOPBACK);
        Some(Assigned {
            address: ip(it.address)?,
            placement: Placement { interface, prefix, is_routed: true },
            is_loopback,
        })
    });
    Ok(all.collect())
}

fn bits(ip: IpAddr) -> u128 {
    match ip {
        IpAddr::V4(ip) => ip.to_bits().into(),
        IpAddr::V6(ip) => ip.to_bits(),
    }
}

const fn width(ip: IpAddr) -> u8 {
    if ip.is_ipv4() { 32 } else { 128 }
}

/// Encodes a value whose length is a multiple of four, so that it needs no padding.
fn attribute(kind: u16, value: &[u8]) -> Vec<u8> {
    let length = u16::try_from(value.len() + 4).expect("an attribute has a few bytes");
    [&length.to_ne_bytes(), &kind.to_ne_bytes(), value].concat()
}

/// Sends a request about an address, and returns the result of the kernel.
fn request(kind: u16, flags: i32, ip: IpAddr, at: &Placement, more: &[u8]) -> io::Result<()> {
    let (family, octets) = match ip {
        IpAddr::V4(ip) => (libc::AF_INET, ip.octets().to_vec()),
        IpAddr::V6(ip) => (libc::AF_INET6, ip.octets().to_vec()),
    };
    let family = u8::try_from(family).map_err(io::Error::other)?;
    let body = [
        &[family, at.prefix, 0, libc::RT_SCOPE_UNIVERSE],
        &if_nametoindex(at.interface.as_str())?.to_ne_bytes(),
        &attribute(libc::IFA_LOCAL, &octets)[..],
        &attribute(libc::IFA_ADDRESS, &octets),
        more,
    ]
    .concat();
    let length = u32::try_from(HEADER_LEN + body.len()).map_err(io::Error::other)?;
    let flags = u16::try_from(flags | libc::NLM_F_REQUEST | libc::NLM_F_ACK);
    let flags = flags.map_err(io::Error::other)?.to_ne_bytes();
    let message = [&length.to_ne_bytes()[..], &kind.to_ne_bytes(), &flags, &[0; 8], &body].concat();
    let (netlink, raw) = (AddressFamily::NETLINK, SocketType::RAW);
    let socket = rustix::net::socket_with(netlink, raw, SocketFlags::CLOEXEC, None)?;
    rustix::net::send(&socket, &message, SendFlags::empty())?;
    // The acknowledgement begins with a negative error number, or with 0.
    let mut reply = [0; HEADER_LEN + 4];
    rustix::net::recv(&socket, &mut reply, RecvFlags::empty())?;
    let [.., a, b, c, d] = reply;
    match i32::from_ne_bytes([a, b, c, d]) {
        0 => Ok(()),
        error => Err(io::Error::from_raw_os_error(error.saturating_neg())),
    }
}
