//! Link monitoring for IP addresses.

use std::net::IpAddr;

use nix::ifaddrs::getifaddrs;
use nix::net::if_::InterfaceFlags;

/// Interface that has this address, if it has lost its link. `None` if the link is up or unknown.
pub(super) fn lost(address: &str) -> Option<String> {
    let (flags, name) = interface(address)?;
    (!flags.contains(InterfaceFlags::IFF_RUNNING)).then_some(name)
}

/// Whether this host has one of these addresses.
pub(super) fn has_any(addresses: &[String]) -> bool {
    addresses.iter().any(|it| interface(it).is_some())
}

fn interface(address: &str) -> Option<(InterfaceFlags, String)> {
    let address: IpAddr = address.split('/').next()?.trim().parse().ok()?;
    let has = |interface: &nix::ifaddrs::InterfaceAddress| {
        let own = interface.address?;
        let own = match (own.as_sockaddr_in(), own.as_sockaddr_in6()) {
            (Some(own), _) => IpAddr::V4(own.ip()),
            (None, Some(own)) => IpAddr::V6(own.ip()),
            (None, None) => return None,
        };
        (own == address).then_some(interface.flags)
    };
    getifaddrs().ok()?.find_map(|it| Some((has(&it)?, it.interface_name)))
}
