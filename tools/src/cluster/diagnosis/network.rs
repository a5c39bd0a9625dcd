//! Finds firewalls, broken multicast and MTU problems from a reachability matrix.
//!
//! The matrix combines test packets (`cluster/probe.rs`) and the statistics of running daemons. It
//! leaves out hosts that could not process the packets.

use std::collections::{BTreeMap, BTreeSet};

use super::short_list;
use crate::cluster::finding::Finding;
use crate::cluster::host_report::{Host, PeerPath};
use crate::cluster::probe::{Kind, Received};

/// Kinds of packets that arrive, by sender and receiver. Pairs without information are missing.
pub(in crate::cluster) type Reachability = BTreeMap<(String, String), BTreeSet<Kind>>;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(in crate::cluster) struct NetworkSpec {
    /// Port for messages to all nodes. The port below is for messages to one node.
    pub(in crate::cluster) port: u16,
    /// Whether multicast was tested.
    pub(in crate::cluster) multicast: bool,
    /// Size of the largest packets, bytes.
    pub(in crate::cluster) size: usize,
}

/// The matrix from test packets, and findings for hosts that could not open their sockets.
pub(in crate::cluster) fn from_probe(
    senders: &BTreeSet<String>,
    answers: &BTreeMap<String, Received>,
) -> (Reachability, Vec<Finding>) {
    let (mut table, mut findings) = (Reachability::new(), Vec::new());
    for (to, answer) in answers {
        if let Some(why) = &answer.error {
            findings.push(Finding::problem(
                [to],
                format!("the ports of the cluster cannot be opened: {why}"),
                "stop the program that uses the port (see ss -ulpn), or configure another one: \
                 <cman port=\"…\"/>",
            ));
            continue;
        }
        for from in senders.iter().filter(|from| *from != to) {
            let how = answer.packets.get(from).cloned().unwrap_or_default();
            table.insert((from.clone(), to.clone()), how);
        }
    }
    (table, findings)
}

/// The matrix from the statistics of running daemons.
pub(in crate::cluster) fn from_daemons(hosts: &[Host], spec: NetworkSpec) -> Reachability {
    let path = |at: &str, to: &str| -> Option<&PeerPath> {
        let host = hosts.iter().find(|host| host.name == at)?;
        // A daemon cannot tell a packet with another key from a lost one.
        let daemon = host.report.daemon.as_ref().filter(|it| !it.lacks_key)?;
        daemon.paths.iter().find(|path| path.node == to)
    };
    let mut table = Reachability::new();
    for from in hosts.iter().map(|host| &host.name) {
        for to in hosts.iter().map(|host| &host.name).filter(|to| *to != from) {
            let (Some(there), Some(here)) = (path(to, from), path(from, to)) else { continue };
            let mut how = BTreeSet::new();
            // A daemon needs some seconds to test the path to a new member. An answer to one side
            // proves that packets arrive at the other.
            if there.hears || here.answers {
                how.extend([Kind::Alone, Kind::Data, Kind::Full, Kind::Everyone]);
            }
            if there.unheard || here.copies {
                how.remove(&Kind::Everyone);
            }
            if usize::try_from(here.fits).is_ok_and(|fits| fits > 0 && fits < spec.size) {
                how.remove(&Kind::Full);
            }
            table.insert((from.clone(), to.clone()), how);
        }
    }
    table
}

/// The problems that the matrix shows.
pub(in crate::cluster) fn problems(table: &Reachability, spec: NetworkSpec) -> Vec<Finding> {
    let separated = separated_pairs(table);
    let mut findings = closed_ports(table, &separated, spec);
    findings.extend(broken_paths(&separated, spec));
    let size = spec.size;
    let cut = |how: &BTreeSet<Kind>| how.contains(&Kind::Data) && !how.contains(&Kind::Full);
    for (to, from) in receivers(table, cut) {
        findings.push(Finding::warning(
            [to],
            format!("packets of {size} bytes from {} are lost", short_list(&from)),
            "check the MTU of network cards, tunnels and VPNs; until then the cluster sends \
             smaller packets",
        ));
    }
    let copied = |how: &BTreeSet<Kind>| how.contains(&Kind::Data) && !how.contains(&Kind::Everyone);
    let unreached = if spec.multicast { receivers(table, copied) } else { BTreeMap::new() };
    if !unreached.is_empty() {
        findings.push(Finding::warning(
            unreached.keys(),
            "multicast packets of other nodes do not arrive; they send unicast copies instead",
            "check switches (IGMP snooping needs a querier) and firewalls, or set <cman \
             transport=\"udpu\"/>",
        ));
    }
    findings
}

/// Senders and receivers between which no packets arrive, although both reach other hosts. So the
/// ports are open, and the path between the two is broken.
fn separated_pairs(table: &Reachability) -> BTreeSet<(&String, &String)> {
    let arrives = |wanted: &dyn Fn(&String, &String) -> bool| {
        table.iter().any(|((from, to), how)| !how.is_empty() && wanted(from, to))
    };
    let is_separated = |(from, to): &(&String, &String)| {
        arrives(&|_, other| other == *to) && arrives(&|other, _| other == *from)
    };
    let lost = table.iter().filter(|(_, how)| how.is_empty());
    lost.map(|((from, to), _)| (from, to)).filter(is_separated).collect()
}

/// One finding for each pair of hosts.
fn broken_paths(separated: &BTreeSet<(&String, &String)>, spec: NetworkSpec) -> Vec<Finding> {
    let finding = |&(from, to): &(&String, &String)| {
        let is_mutual = separated.contains(&(to, from));
        if is_mutual && from > to {
            return None;
        }
        let what = if is_mutual {
            "they cannot reach each other, although both reach other nodes".to_owned()
        } else {
            format!("packets from {from} do not arrive at {to}, although both reach other nodes")
        };
        let remedy = format!(
            "check cables, switch ports, routes and firewall rules between the two (UDP ports \
             {}-{}); until then other members relay their packets",
            spec.port - 1,
            spec.port
        );
        Some(Finding::problem([from, to], what, remedy))
    };
    separated.iter().filter_map(finding).collect()
}

/// Blocked UDP ports, except between `separated` hosts.
fn closed_ports(
    table: &Reachability,
    separated: &BTreeSet<(&String, &String)>,
    spec: NetworkSpec,
) -> Vec<Finding> {
    let (alone, data) = (spec.port - 1, spec.port);
    let has = |how: &BTreeSet<Kind>| [Kind::Alone, Kind::Data].map(|kind| how.contains(&kind));
    let mut findings = Vec::new();
    for (arrives, ports, range) in [
        ([false, false], format!("ports {alone} and {data}"), format!("{alone}-{data}")),
        ([false, true], format!("port {alone}"), alone.to_string()),
        ([true, false], format!("port {data}"), data.to_string()),
    ] {
        for (to, mut from) in receivers(table, |how| has(how) == arrives) {
            from.retain(|from| !separated.contains(&(from, to)));
            if from.is_empty() {
                continue;
            }
            findings.push(Finding::problem(
                [to],
                format!("packets from {} do not arrive at its UDP {ports}", short_list(&from)),
                format!(
                    "open its firewall: nft insert rule inet filter input udp dport {range} accept"
                ),
            ));
        }
    }
    findings
}

/// Receivers with a matching entry, each with the senders.
fn receivers(
    table: &Reachability,
    so: impl Fn(&BTreeSet<Kind>) -> bool,
) -> BTreeMap<&String, Vec<String>> {
    let mut found: BTreeMap<&String, Vec<String>> = BTreeMap::new();
    for ((from, to), _) in table.iter().filter(|(_, how)| so(how)) {
        found.entry(to).or_default().push(from.clone());
    }
    found
}
