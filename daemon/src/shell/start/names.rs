//! Determines which configured node this host is. The rules are in the crate `confdb`; this module
//! collects the hostname, the addresses of the interfaces, and the DNS results for them.
//!
//! Name resolution blocks, so it runs before the ring starts or on another thread.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use client::names::look_up_within;
use confdb::Cluster;
use confdb::cluster::local::{Host, Interface, LocalError, LocalNode};
use confdb::load::corosync::IpVersion;
use nix::ifaddrs::getifaddrs;

use crate::names::{Answers, Known};
use crate::net::errors::socket_address;
use crate::settings::addresses::prefer_known;

/// Timeouts for name resolution: at startup, and in a running node. Names that take longer are
/// resolved later.
const STARTUP_TIMEOUT: Duration = Duration::from_secs(30);
const RUNTIME_TIMEOUT: Duration = Duration::from_secs(7);

/// Addresses of the configured names, the preferred one first. Names that do not resolve are
/// absent. A running node keeps the addresses that it has and resolves only new names. It prefers
/// addresses of the family that it uses.
pub(super) fn resolve(cluster: &Cluster, known: Option<&Known>) -> Answers {
    let names = cluster.names().into_iter().map(str::to_owned);
    let Some(known) = known else { return look_up_within(names.collect(), STARTUP_TIMEOUT) };
    let (old, new): (Vec<String>, Vec<String>) =
        names.partition(|name| known.names.contains_key(name));
    let mut resolved = look_up_within(new, RUNTIME_TIMEOUT);
    prefer_known(&mut resolved, cluster, &known.names);
    let own = known.own().map(|own| own.is_ipv4());
    for addresses in resolved.values_mut() {
        addresses.sort_by_key(|address| Some(address.is_ipv4()) != own);
    }
    let kept = |name: String| known.names.get(&name).cloned().map(|addresses| (name, addresses));
    resolved.extend(old.into_iter().filter_map(kept));
    resolved
}

/// Applies `ip_version` to the names that were just resolved. Names in use keep their addresses.
pub(super) fn select_family(resolved: &mut Answers, version: IpVersion, known: Option<&Known>) {
    for (name, addresses) in resolved {
        if !known.is_some_and(|known| known.names.contains_key(name)) {
            version.select(addresses);
        }
    }
}

/// Warning for a name with both IPv4 and IPv6 addresses. If one host has no IPv6, or if the names
/// were changed while nodes were running, nodes choose different families and cannot reach each
/// other.
pub(super) fn mixed_families(
    name: &str,
    own: IpAddr,
    resolved: &BTreeMap<String, Vec<IpAddr>>,
) -> Option<String> {
    let other = resolved.get(name)?.iter().find(|other| other.is_ipv4() != own.is_ipv4())?;
    Some(format!(
        "{name} is {own} and {other}, and this node uses {own}: nodes that use the other address \
         family cannot reach it; if some do not join, use one family for all names in /etc/hosts"
    ))
}

/// Determines which node this host is.
pub(super) fn local_node(
    cluster: &Cluster,
    asked_for: Option<&str>,
    resolved: &BTreeMap<String, Vec<IpAddr>>,
) -> Result<LocalNode, LocalError> {
    cluster.local_node(&Host {
        override_name: asked_for,
        hostname: &hostname(),
        interfaces: &interfaces(),
        resolved,
    })
}

pub(super) fn hostname() -> String {
    nix::unistd::gethostname().unwrap_or_default().to_string_lossy().into_owned()
}

fn interfaces() -> Vec<Interface> {
    let interfaces = getifaddrs().into_iter().flatten();
    let addresses = interfaces.filter_map(|interface| socket_address(interface.address.as_ref()?));
    addresses.map(|address| Interface { address: address.ip(), name: None }).collect()
}

#[cfg(test)]
mod tests;
