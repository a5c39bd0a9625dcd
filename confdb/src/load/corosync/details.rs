//! Settings that only a `corosync.conf` has: link numbers, address family and DSCP. The conversion
//! stores them as attributes of `cman`.

use core::net::IpAddr;
use core::time::Duration;

use crate::cluster::Cluster;
use crate::cluster::voting::{Rules, TieBreaker};
use crate::tree::{Handle, Tree};

/// Settings of a `corosync.conf` that are not part of a [`Cluster`].
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Details {
    /// Number of each link in the file, ascending. The first one is the network of
    /// [`Cluster::ring`], and the others are [`Cluster::links`].
    pub link_numbers: Vec<u8>,
    /// Address family for host names.
    pub ip_version: IpVersion,
    /// Differentiated services code point of all packets, 0 to 63.
    pub dscp: u8,
    /// Corosync's consensus timeout, which is part of the pause grace.
    pub consensus: Duration,
    /// The quorum rules before Corosync resolves their conflicts. Nodes compare their digest.
    pub written_rules: Rules,
    /// The file explicitly turns `wait_for_all` off.
    pub never_waits: bool,
}

/// Selects among the addresses of a host name (`ip_version`).
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum IpVersion {
    /// Only IPv4.
    V4,
    /// Only IPv6.
    V6,
    /// IPv4 if the name has such an address.
    PreferV4,
    /// IPv6 if the name has such an address.
    PreferV6,
}

impl IpVersion {
    pub(super) fn parse(text: &str) -> Option<Self> {
        match text {
            "ipv4" => Some(Self::V4),
            "ipv6" => Some(Self::V6),
            "ipv4-6" => Some(Self::PreferV4),
            "ipv6-4" => Some(Self::PreferV6),
            _ => None,
        }
    }

    /// Removes the addresses of an excluded family, and moves the preferred ones to the front. A
    /// name without an address of the required family keeps the others.
    pub fn select(self, addresses: &mut Vec<IpAddr>) {
        let wants_v4 = matches!(self, Self::V4 | Self::PreferV4);
        let is_wanted = |address: &IpAddr| address.is_ipv4() == wants_v4;
        if matches!(self, Self::V4 | Self::V6) && addresses.iter().any(is_wanted) {
            addresses.retain(is_wanted);
        }
        addresses.sort_by_key(|address| !is_wanted(address));
    }
}

impl Details {
    /// The settings of a valid configuration; `None` for a `cluster.conf`.
    #[must_use]
    pub fn of(tree: &Tree, cluster: &Cluster) -> Option<Self> {
        let file = tree.original()?;
        let quorum = file.children_named(Handle::ROOT, "quorum").next();
        let wait = quorum.and_then(|quorum| file.key(quorum, "wait_for_all"));
        let root = tree.children_named(Handle::ROOT, "cluster").next()?;
        let cman = tree.children_named(root, "cman").next()?;
        let text = |name: &str| tree.key(cman, name).map(|key| key.value.to_string());
        let written_tie_breaker =
            text("written_tie_breaker").and_then(|text| match text.as_str() {
                "0" => None,
                "lowest" => Some(TieBreaker::Lowest),
                "highest" => Some(TieBreaker::Highest),
                list => {
                    let mut ids = Vec::new();
                    for id in list.split([',', ' ']).filter_map(|id| id.parse().ok()) {
                        if !ids.contains(&id) {
                            ids.push(id);
                        }
                    }
                    Some(TieBreaker::List(ids))
                }
            });
        let numbers = text("link_numbers")?;
        Some(Self {
            link_numbers: numbers.split(' ').filter_map(|it| it.parse().ok()).collect(),
            ip_version: IpVersion::parse(&text("ip_version")?)?,
            dscp: text("dscp").and_then(|dscp| dscp.parse().ok()).unwrap_or(0),
            consensus: Duration::from_millis(text("corosync_consensus")?.parse().ok()?),
            written_rules: Rules {
                wait_for_all: text("written_wait_for_all").is_some(),
                tie_breaker: written_tie_breaker,
                ..cluster.voting.rules.clone()
            },
            never_waits: wait.is_some() && !cluster.voting.rules.wait_for_all,
        })
    }
}
