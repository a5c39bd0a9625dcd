//! Services with `takeover="lease"`, which fail over without fencing: which ones may have a lease,
//! and how long it lasts.
//!
//! The end of a lease removes addresses and kills the processes of units. That stops no write to a
//! disk, and nothing that a script or an agent has started. A service with such a resource is an
//! unsafe setting, and keeps waiting for fencing.

use core::net::IpAddr;
use core::time::Duration;
use std::collections::BTreeMap;

use super::Cluster;
use super::reader::Reader;
use crate::error::Fault;
use crate::hazard::Hazard;
use crate::resources::{self, checks::is_check};
use crate::tree::{Handle, Tree};

/// Time for a new ring and the vote of a witness, and the age of the last renewal.
const RENEWAL_MARGIN: Duration = Duration::from_secs(3);

/// Suffixes of units that have no processes to kill.
const OTHER_UNITS: [&str; 7] =
    [".target", ".mount", ".socket", ".timer", ".path", ".slice", ".swap"];

/// Why a service cannot have a lease.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
enum Refusal {
    #[error("a lease cannot stop this {0}: its writes or processes can outlast the lease")]
    Resource(String),
    #[error("a lease can only stop a unit of the type service, which {0} is not")]
    Unit(String),
    #[error("a lease needs an IP address, which {0} is not")]
    Address(String),
    #[error("a lease needs an address or a unit")]
    Empty,
}

/// Why the votes of a cluster do not suit leases, which need a majority of all configured votes.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub enum Unsuitable {
    #[error("one of two nodes has no majority, so it would lose its lease with the other node")]
    TwoNodes,
    #[error("the vote of a quorum disk or of corosync-qnetd does not count for a lease")]
    Device,
    #[error("a quorum by a tie-breaker or by lowered votes does not count for a lease")]
    Rules,
}

/// Duration of a lease from the sending of its renewal.
#[must_use]
pub fn length(cluster: &Cluster) -> Duration {
    let timers = &cluster.ring.timers;
    timers.token.max(timers.grace).saturating_add(RENEWAL_MARGIN)
}

/// Time without a renewal after which other nodes may take over. It covers clock rates that differ
/// by a tenth, and the kernel's removal of an address whose guard has failed.
#[must_use]
pub fn wait(length: Duration) -> Duration {
    length.saturating_add(length / 10).saturating_add(Duration::from_secs(2))
}

/// Why this cluster cannot have leases; `None` if it can.
#[must_use]
pub fn unsuitable(cluster: &Cluster, tree: &Tree) -> Option<Unsuitable> {
    let (voting, has_witness) = (&cluster.voting, crate::witness::of(tree).is_some());
    let rules = &voting.rules;
    if cluster.quorum_disk.is_some() || voting.device_votes.is_some() && !has_witness {
        Some(Unsuitable::Device)
    } else if voting.two_node || cluster.nodes.len() == 2 && !has_witness {
        Some(Unsuitable::TwoNodes)
    } else {
        let lowers = rules.last_man_standing.is_some() || rules.allow_downscale;
        (lowers || rules.tie_breaker.is_some()).then_some(Unsuitable::Rules)
    }
}

/// Whether this child of `<rm>` asks for a lease, and may have one.
#[must_use]
pub fn is_leased(tree: &Tree, service: Handle) -> bool {
    asks(tree, service) && refusals(tree, service).is_empty()
}

/// Whether any service has a lease.
#[must_use]
pub fn is_used(tree: &Tree) -> bool {
    services(tree).any(|it| is_leased(tree, it))
}

/// Whether there are leases, and nothing waits for fencing. A clone of units does not, because no
/// other node takes over its instances.
#[must_use]
pub fn replaces_fencing(tree: &Tree) -> bool {
    let has_only_units = |it| parts(tree, it).iter().all(|part| tree.name(*part) == "systemd");
    let is_clone = |it| tree.name(it) == "clone" && has_only_units(it);
    is_used(tree) && services(tree).all(|it| is_leased(tree, it) || is_clone(it))
}

pub(super) fn check(reader: &mut Reader<'_>, cluster: &Cluster) {
    let tree = reader.tree();
    let units = |service| {
        let units = parts(tree, service).into_iter().filter(|it| tree.name(*it) == "systemd");
        units.map(|it| (name_of(tree, it).trim_end_matches(".service").to_owned(), it))
    };
    let mut users: BTreeMap<String, Vec<Handle>> = BTreeMap::new();
    for service in services(tree) {
        units(service).for_each(|(unit, _)| users.entry(unit).or_default().push(service));
    }
    for service in services(tree).filter(|it| tree.name(*it) == "service") {
        let word = text(tree, service, "takeover").filter(|it| !it.eq_ignore_ascii_case("fence"));
        let Some(word) = word else { continue };
        if !asks(tree, service) {
            reader.warning(Some(service), Some("takeover"), Fault::value(&word, "fence or lease"));
            continue;
        }
        let name = text(tree, service, "name").unwrap_or_default();
        let mut report = |object, fault| {
            reader.hazard(Hazard::UnsafeLease(name.clone()), Some(object), None, fault);
        };
        if let Some(why) = unsuitable(cluster, tree) {
            let expected = "a witness (cluster witness add) or three nodes, without such a rule";
            report(service, Fault::new(why.to_string()).expected(expected));
        }
        for (object, why) in refusals(tree, service) {
            let expected = "only ip, systemd, postgresql and checks, or takeover=\"fence\"";
            report(object, Fault::new(why.to_string()).expected(expected));
        }
        for (unit, object) in units(service) {
            let Some(other) = users[&unit].iter().find(|it| **it != service) else { continue };
            let other = text(tree, *other, "name").unwrap_or_default();
            let what = format!("{other} has this unit too, and a lease allows only one copy");
            report(object, Fault::new(what).expected("one service for both"));
        }
    }
}

fn services(tree: &Tree) -> impl Iterator<Item = Handle> {
    let clusters = tree.children_named(Handle::ROOT, "cluster");
    let all = clusters.flat_map(|it| tree.children_named(it, "rm"));
    let all = all.flat_map(|it| tree.children(it)).copied();
    all.filter(|it| resources::TOP_LEVEL.contains(&tree.name(*it)))
}

fn asks(tree: &Tree, service: Handle) -> bool {
    tree.name(service) == "service"
        && text(tree, service, "takeover").is_some_and(|it| it.eq_ignore_ascii_case("lease"))
}

/// The resources of a service, without its health checks.
fn parts(tree: &Tree, service: Handle) -> Vec<Handle> {
    let (mut found, mut open) = (Vec::new(), tree.children(service).to_vec());
    while let Some(next) = open.pop() {
        open.extend(tree.children(next));
        let kind = tree.name(next);
        found.extend((kind != "action" && !is_check(kind)).then_some(next));
    }
    found
}

fn refusals(tree: &Tree, service: Handle) -> Vec<(Handle, Refusal)> {
    let refusal = |part: Handle| {
        let name = name_of(tree, part);
        let is_address = name.split('/').next().is_some_and(|it| it.parse::<IpAddr>().is_ok());
        let why = match tree.name(part) {
            "ip" => (!is_address).then_some(Refusal::Address(name)),
            "systemd" => {
                OTHER_UNITS.iter().any(|it| name.ends_with(it)).then_some(Refusal::Unit(name))
            }
            // Its disk belongs to one host, and no commit depends on the lease.
            "postgresql" => None,
            other => Some(Refusal::Resource(other.to_owned())),
        };
        Some((part, why?))
    };
    let parts = parts(tree, service);
    if parts.is_empty() {
        return vec![(service, Refusal::Empty)];
    }
    parts.into_iter().filter_map(refusal).collect()
}

/// The address or the unit of a resource. A reference names it too.
fn name_of(tree: &Tree, part: Handle) -> String {
    let own = || text(tree, part, resources::primary(tree.name(part)));
    text(tree, part, "ref").or_else(own).unwrap_or_default()
}

fn text(tree: &Tree, object: Handle, key: &str) -> Option<String> {
    let value = tree.key(object, key)?.value.to_string();
    Some(value.trim().to_owned()).filter(|it| !it.is_empty())
}

#[cfg(test)]
mod tests {
    use core::time::Duration;

    use super::{is_used, length, replaces_fencing, wait};
    use crate::load::{Configuration, configuration};

    const WEB: &str = "<ip address='10.0.0.8/24'/><systemd unit='nginx'/>";

    fn cluster(nodes: u32, more: &str, services: &str) -> Configuration {
        let node = |id: u32| format!("<clusternode name='n{id}' nodeid='{id}'/>");
        let nodes: String = (1..=nodes).map(node).collect();
        let text = format!(
            "<cluster name='c' config_version='1'>{more}<clusternodes>{nodes}</clusternodes>\
             <rm>{services}</rm></cluster>"
        );
        configuration("f", text.as_bytes()).unwrap()
    }

    fn leased(name: &str, resources: &str) -> String {
        format!("<service name='{name}' takeover=' Lease'>{resources}</service>")
    }

    /// The reasons for which a running cluster refuses these services.
    fn refused(nodes: u32, more: &str, services: &str) -> String {
        let added = cluster(nodes, more, services).hazards_since(&cluster(nodes, more, ""));
        added.iter().map(ToString::to_string).collect()
    }

    #[test]
    fn a_resource_that_outlasts_its_lease_is_refused_and_keeps_its_fencing() {
        for (resource, why) in [
            ("<fs name='a' device='/dev/a' mountpoint='/a'/>", "cannot stop this fs"),
            ("<script name='a' file='/a'/>", "cannot stop this script"),
            ("<ocf type='heartbeat:Dummy'/>", "cannot stop this ocf"),
            ("<systemd unit='a'><netfs ref='a'/></systemd>", "cannot stop this netfs"),
            ("<systemd unit='a.mount'/>", "which a.mount is not"),
            ("<ip address='www'/>", "which www is not"),
        ] {
            let service = leased("www", &format!("{WEB}{resource}"));
            assert!(refused(3, "", &service).contains(why), "{resource}");
            assert!(!is_used(&cluster(3, "", &service).tree), "{resource}");
        }
        let twice = leased("a", WEB) + "<clone name='b'><systemd unit='nginx.service'/></clone>";
        assert!(refused(3, "", &twice).contains("b has this unit too"));
    }

    #[test]
    fn a_lease_needs_a_majority_that_survives_one_node() {
        let www = leased("www", &format!("{WEB}<check_tcp address='10.0.0.8:80'/>"));
        assert_eq!(refused(3, "", &www), "");
        for (nodes, more, why) in [
            (2, "", "one of two nodes"),
            (2, "<cman two_node='1' expected_votes='1'/>", "one of two nodes"),
            (2, "<quorumd label='q' votes='1'/>", "quorum disk"),
            (4, "<cman auto_tie_breaker='1'/>", "tie-breaker"),
            (5, "<cman last_man_standing='1' wait_for_all='1'/>", "lowered votes"),
        ] {
            assert!(refused(nodes, more, &www).contains(why), "{more}");
        }
    }

    #[test]
    fn only_leases_and_clones_of_units_need_no_fencing() {
        let with =
            |other: &str| replaces_fencing(&cluster(3, "", &(leased("a", WEB) + other)).tree);
        assert!(with("") && with("<clone name='b'><systemd unit='b'/></clone>"));
        assert!(
            !with("<service name='b'/>") && !with("<clone name='b'><clusterfs ref='b'/></clone>")
        );
        assert!(!replaces_fencing(&cluster(3, "", "").tree));
    }

    #[test]
    fn a_missing_fence_method_is_reported_unless_leases_replace_it() {
        let is_reported = |services: &str| {
            let warnings = cluster(3, "", services).warnings;
            warnings.iter().any(|it| it.to_string().contains("has no fence method"))
        };
        assert!(!is_reported(&leased("a", WEB)));
        assert!(is_reported(&(leased("a", WEB) + "<service name='b'/>")));
    }

    #[test]
    fn the_times_follow_the_token_timeout_or_a_longer_pause_grace() {
        let of = |more: &str| length(&cluster(3, more, "").cluster);
        assert_eq!(wait(of("<totem token='4000'/>")), Duration::from_millis(9700));
        assert_eq!(of("<totem token='4000'/><cman pause_grace='15'/>"), Duration::from_secs(18));
    }
}
