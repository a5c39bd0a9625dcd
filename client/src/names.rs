//! Host name resolution, shared by the daemon, the tools and the C libraries.
//!
//! A name server that does not answer blocks these calls for seconds, so threads with deadlines
//! must not call them.

mod parallel;

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv6Addr, ToSocketAddrs};
use std::time::Duration;

/// With the defaults of resolv.conf(5), a query to three dead name servers fails after 30 s.
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(120);

/// Splits a link-local IPv6 address with a zone, such as `fe80::1%eth1` (RFC 4007, §11), into
/// address and interface.
#[must_use]
pub fn zoned(name: &str) -> Option<(IpAddr, &str)> {
    let (address, interface) = name.split_once('%')?;
    let address: Ipv6Addr = address.parse().ok()?;
    (address.is_unicast_link_local() && !interface.is_empty())
        .then_some((address.into(), interface))
}

/// Resolves a host name. Returns the preferred address first, and nothing if the name does not
/// resolve.
#[must_use]
pub fn addresses(name: &str) -> Vec<IpAddr> {
    // The zone may name an interface of another host that does not exist here.
    if let Some((address, _)) = zoned(name) {
        return vec![address];
    }
    let mut found: Vec<IpAddr> = Vec::new();
    for address in (name, 0).to_socket_addrs().into_iter().flatten() {
        if !found.contains(&address.ip()) {
            found.push(address.ip());
        }
    }
    found
}

/// Resolves many names as [`look_up_within`] does, with a timeout of two minutes.
pub fn look_up<'a>(names: impl Iterator<Item = &'a str>) -> BTreeMap<String, Vec<IpAddr>> {
    look_up_within(names.map(str::to_owned).collect(), DEFAULT_TIMEOUT)
}

/// Resolves many names. Names that do not resolve, or not within `timeout`, are absent from the
/// result. Slow lookups run in parallel, so that a dead name server costs its timeout only once.
#[must_use]
pub fn look_up_within(names: Vec<String>, timeout: Duration) -> BTreeMap<String, Vec<IpAddr>> {
    parallel::look_up_with(addresses, names, timeout)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn link_local_addresses_may_name_a_zone_of_another_host() {
        let address = "fe80::1".parse().expect("an address");
        assert_eq!(addresses("fe80::1%no-such-interface"), [address]);
        assert_eq!(zoned("fe80::1%eth1"), Some((address, "eth1")));
        assert_eq!([zoned("fe80::1"), zoned("fe80::1%"), zoned("fd00::1%eth1")], [None; 3]);
    }

    #[test]
    fn look_up_returns_only_names_that_resolve() {
        let found = look_up(["192.0.2.1", "no name", "2001:db8::1"].into_iter());
        let expected = ["192.0.2.1", "2001:db8::1"]
            .map(|text| (text.to_owned(), vec![text.parse().expect("an address")]));
        assert_eq!(found, expected.into());
    }
}
