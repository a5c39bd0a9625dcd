//! Checks on the nodes whether services could start there: before a change of the configuration,
//! for a joining node, and in `cluster check`.
//!
//! The agents find missing units, programs and devices. Addresses are checked here: the agent would
//! only fail at the start.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use confdb::cluster::lease::is_leased;
use confdb::{Handle, Tree};
use health::Program;

use super::plan::{self, Service};
use super::resource::parse_address;
use crate::cluster::elements::{descendants, find, value};
use crate::cluster::finding::Finding;
use crate::cluster::host_report::Host;
use crate::cluster::question;
use crate::cluster::remote::{Remote, RemoteError, in_parallel};

/// Seconds.
const TIMEOUT: u32 = 120;

/// Number of services in one call over `ssh`, which has a timeout.
const BATCH: usize = 50;

/// An address that a service gets.
#[derive(Clone, PartialEq, Eq, Debug)]
struct Wanted {
    address: String,
    /// The configured interface, with which the subnet does not matter.
    interface: Option<String>,
}

/// The parts of the configuration that decide whether a service can start.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(in crate::cluster) struct Definition {
    pub(in crate::cluster) service: Service,
    /// Type and attributes of each resource, including those that are referred to.
    pub(in crate::cluster) resources: Vec<(String, BTreeMap<String, String>)>,
    /// The attributes `claim` and `claimed`.
    pub(super) provider: [String; 2],
    /// The attribute `ready`.
    pub(super) ready: String,
    /// Whether the resources run under guards, which accept only some units.
    pub(in crate::cluster) is_leased: bool,
    /// The only nodes that may run the service; `None` if all may.
    only: Option<Vec<String>>,
}

impl Definition {
    pub(super) fn allows(&self, node: &String) -> bool {
        self.only.as_ref().is_none_or(|only| only.contains(node))
    }

    fn addresses(&self) -> impl Iterator<Item = Wanted> {
        self.resources.iter().filter(|(kind, _)| kind == "ip").filter_map(|(_, keys)| {
            let interface = keys.get("prefer_interface").cloned();
            Some(Wanted { address: keys.get("address")?.clone(), interface })
        })
    }
}

/// All services of a configuration by their full names, including the primaries of clones.
pub(in crate::cluster) fn definitions(tree: &Tree) -> BTreeMap<String, Definition> {
    let shared = find(tree, "cluster.rm.resources");
    let shared = shared.into_iter().flat_map(|section| tree.children(section));
    let id = |it: Handle| (tree.name(it), plan::identity(tree, it));
    let shared: BTreeMap<_, Handle> = shared.map(|it| (id(*it), *it)).collect();
    let resource = |it: Handle| {
        let referred = shared.get(&id(it)).filter(|_| tree.key(it, "ref").is_some());
        let keys = referred.into_iter().chain([&it]).flat_map(|it| tree.keys(*it));
        (tree.name(it).to_owned(), keys.map(|it| (it.name.clone(), it.value.to_string())).collect())
    };
    let mut all = BTreeMap::new();
    for element in plan::all(tree) {
        let id = format!("{}:{}", tree.name(element), value(tree, element, "name"));
        let service = Service::parse(&id);
        let own = (service.kind == "vm").then_some(element);
        let resources = own.into_iter().chain(descendants(tree, element)).map(resource).collect();
        let (only, primary) = (plan::restricted_to(tree, element), service.primary(tree));
        let provider = ["claim", "claimed"].map(|key| value(tree, element, key));
        let (ready, is_leased) = (value(tree, element, "ready"), is_leased(tree, element));
        let it = Definition { service, resources, provider, ready, is_leased, only };
        all.extend(primary.map(|service| (service.id(), Definition { service, ..it.clone() })));
        all.insert(id, it);
    }
    all
}

/// Checks whether the `members` can run the services of a new configuration, as far as these differ
/// from the `old` ones.
pub(in crate::cluster) fn check(
    remote: &Remote,
    members: &[String],
    old: &BTreeMap<String, Definition>,
    text: &str,
) -> Vec<Finding> {
    let new = definitions(&confdb::load::parse("", text.as_bytes()).tree);
    let bare = |it: &Wanted| it.address.split('/').next().unwrap_or_default().to_owned();
    let known: Vec<String> =
        old.values().flat_map(Definition::addresses).map(|it| bare(&it)).collect();
    let new_addresses = |all: &[&Definition]| {
        let mut all: Vec<Wanted> = all.iter().flat_map(|it| it.addresses()).collect();
        all.retain(|it| !known.contains(&bare(it)));
        all.sort_by_key(bare);
        all.dedup();
        all
    };
    let found = in_parallel(members, |node| {
        let is_checked = |(id, it): &(&String, &Definition)| {
            let is_known = |old: &Definition| {
                (&old.resources, &old.provider, old.is_leased)
                    == (&it.resources, &it.provider, it.is_leased)
                    && old.allows(node)
            };
            it.allows(node) && !old.get(*id).is_some_and(is_known)
        };
        let services: Vec<&Definition> = new.iter().filter(is_checked).map(|it| it.1).collect();
        let findings = subnets(remote, node, &new_addresses(&services));
        if findings.is_empty() { start_obstacles(remote, node, &services, text) } else { findings }
    });
    let mut findings = found.concat();
    if let Some(here) = remote.own().filter(|_| findings.is_empty()) {
        let addresses = new_addresses(&new.values().collect::<Vec<_>>());
        findings.extend(addresses.iter().filter_map(|it| answers(remote, here, it)));
    }
    findings
}

/// Warnings about the services of a configuration that these hosts may run, and could not start.
pub(in crate::cluster) fn unable(
    remote: &Remote,
    hosts: &[Host],
    text: Option<&str>,
) -> Vec<Finding> {
    let text = text.unwrap_or_default();
    let all = definitions(&confdb::load::parse("", text.as_bytes()).tree);
    let found = in_parallel(hosts, |Host { name, report, .. }| {
        // A missing package is reported elsewhere.
        let is_checked = |it: &&Definition| report.rgmanager_installed && it.allows(name);
        start_obstacles(remote, name, &all.values().filter(is_checked).collect::<Vec<_>>(), text)
    });
    found.concat().into_iter().map(Finding::into_warning).collect()
}

fn subnets(remote: &Remote, node: &String, addresses: &[Wanted]) -> Vec<Finding> {
    if addresses.is_empty() {
        return Vec::new();
    }
    match remote.run_idempotent(node, "ip -o addr show && ip -o link show", TIMEOUT) {
        Ok(shown) => addresses.iter().filter_map(|it| subnet(node, it, &shown)).collect(),
        Err(why) => vec![unchecked(node, &why)],
    }
}

fn start_obstacles(
    remote: &Remote,
    node: &String,
    all: &[&Definition],
    text: &str,
) -> Vec<Finding> {
    let mut findings = Vec::new();
    // Each call reads the whole configuration.
    let size = if remote.is_this_process(node) { usize::MAX } else { BATCH };
    for batch in all.chunks(size) {
        let services: Vec<String> = batch.iter().map(|it| it.service.id()).collect();
        let obstacles = match question::start_obstacles(remote, node, text, &services) {
            Ok(Some(obstacles)) => obstacles,
            Ok(None) => {
                let what = "rgmanager, which runs the services, is not installed";
                return vec![Finding::problem([node], what, Program::Rgmanager.installation())];
            }
            Err(why) => return [findings, vec![unchecked(node, &why)]].concat(),
        };
        for (id, reasons) in obstacles {
            findings.push(Finding::problem(
                [node],
                format!(
                    "{id}: the service could not start: {}",
                    reasons.join("; ").replace('\n', "; ")
                ),
                "correct the service, install what is missing, or name other nodes with --only",
            ));
        }
    }
    findings
}

fn unchecked(node: &str, why: &RemoteError) -> Finding {
    why.finding(node, "not checked whether the service can start here").into_warning()
}

/// Checks that the node has the interface or the subnet of an address, and does not use it itself.
fn subnet(node: &String, wanted: &Wanted, interfaces: &str) -> Option<Finding> {
    let (address, _) = parse_address(&wanted.address)?;
    let own: Vec<(IpAddr, u8)> = interfaces.lines().filter_map(interface).collect();
    let is_inside =
        |(own, prefix): &(IpAddr, u8)| network(*own, *prefix) == network(address, *prefix);
    if own.iter().any(|(used, _)| *used == address) {
        let what = format!("it already has the address {address}");
        let remedy = if wanted.interface.is_some() {
            "choose a free address, or remove this one from the network settings of the host"
        } else {
            "choose a free address"
        };
        return Some(Finding::problem([node], what, remedy));
    }
    let mut names = interfaces.lines().filter_map(interface_name).filter(|name| *name != "lo");
    if let Some(name) = &wanted.interface {
        let known: BTreeSet<&str> = names.collect();
        let missing = || Finding::no_such("interface", name, &Vec::from_iter(&known), "").at(node);
        return (name != "lo" && !known.contains(name.as_str())).then(missing);
    }
    if own.iter().any(is_inside) {
        return None;
    }
    let subnets = own.iter().filter(|(own, _)| !own.is_loopback());
    let subnets: Vec<String> = subnets.map(|(own, prefix)| format!("{own}/{prefix}")).collect();
    let (prefix, name) = (if address.is_ipv4() { 32 } else { 128 }, names.next().unwrap_or("eth0"));
    Some(Finding::problem(
        [node],
        format!("{address} is in no subnet of this node, which has {}", subnets.join(", ")),
        format!(
            "choose an address in one of them, or name the interface for that of a provider: --ip \
             {address}/{prefix}%{name}"
        ),
    ))
}

/// The name in a line of `ip -o addr` or `ip -o link`.
fn interface_name(line: &str) -> Option<&str> {
    line.split_whitespace().nth(1)?.split(['@', ':']).next()
}

/// The address and prefix length in a line of `ip -o addr`.
fn interface(line: &str) -> Option<(IpAddr, u8)> {
    let mut words = line.split_whitespace().skip_while(|word| !word.starts_with("inet"));
    let (address, prefix) = parse_address(words.nth(1)?)?;
    Some((address, prefix.unwrap_or(if address.is_ipv4() { 32 } else { 128 })))
}

/// The first bits of an address, and its family.
fn network(address: IpAddr, prefix: u8) -> (bool, u128) {
    let (bits, length) = match address {
        IpAddr::V4(address) => (u128::from(u32::from(address)), 32_u32),
        IpAddr::V6(address) => (u128::from(address), 128),
    };
    let rest = length.saturating_sub(prefix.into());
    (address.is_ipv4(), bits.checked_shr(rest).unwrap_or(0))
}

/// Finds another host that uses the address already. A host that drops pings still answers the
/// request for its hardware address.
fn answers(remote: &Remote, here: &String, wanted: &Wanted) -> Option<Finding> {
    let (address, _) = parse_address(&wanted.address)?;
    let line = format!(
        "ip neigh flush to {address}; ping -q -c 1 -W 1 {address} >/dev/null; \
         ip neigh show to {address}"
    );
    let known = remote.run(here, &line, &[], TIMEOUT).ok()?;
    String::from_utf8_lossy(&known).contains("lladdr").then(|| {
        let what = format!("another host already uses {address}");
        Finding::problem([here], what, "choose a free address")
    })
}

#[cfg(test)]
mod tests;
