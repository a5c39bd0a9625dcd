//! The typed and validated configuration: every value parsed, within its limits, with CMAN's
//! defaults.
//!
//! [`Cluster::read`] either returns a `Cluster` that a node can run with, or all errors. It does
//! not guess: a value that CMAN would have read as zero because it is not a number is an error
//! here.
//!
//! Each part of the configuration has its own module: [`identity`] the cluster id, multicast
//! address and default key; [`nodes`]; [`ring`] the totem section and the transport; [`links`] the
//! redundant networks; [`voting`] the quorum; [`quorum_disk`] the settings of `qdiskd`;
//! [`files`] the groups of `cluster-files`;
//! [`logging`]; [`host_settings`] the settings of a single host; [`ldap_watch`] the polling of an
//! LDAP directory; [`modes`] standby nodes and maintenance. [`local`] finds the entry of this host
//! in the list of nodes.

pub mod alerts;
mod clones;
pub mod fencing;
pub mod files;
pub mod host_settings;
pub mod identity;
pub mod ldap_watch;
pub mod lease;
pub mod links;
pub mod local;
pub mod logging;
pub mod modes;
pub mod nodes;
mod original_paths;
pub mod quorum_disk;
mod reader;
mod references;
pub mod ring;
pub mod schema;
mod servers;
mod services;
pub mod voting;

use core::net::IpAddr;
use std::collections::BTreeSet;

use self::files::Files;
use self::host_settings::HostSettings;
use self::identity::Uuid;
use self::ldap_watch::LdapWatch;
use self::links::Link;
use self::local::{Host, LocalError, LocalNode};
use self::logging::Logging;
use self::nodes::ClusterNode;
use self::quorum_disk::QuorumDisk;
use self::reader::Reader;
pub use self::references::service_names;
use self::ring::{Ring, Transport};
use self::voting::Voting;
use crate::error::{Fault, Problem};
use crate::tree::{Handle, Tree};

/// A valid configuration.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Cluster {
    /// Name of the cluster, 1 to [`identity::MAX_CLUSTER_NAME_LEN`] bytes, or up to 255 bytes if it
    /// comes from a `corosync.conf`.
    pub name: String,
    /// Cluster id: configured, or a hash of the name. Two clusters can have the same id.
    pub id: u16,
    /// The random id from `cluster setup`. `None` if another tool or a release before 0.6 has
    /// created the cluster, and for a `corosync.conf`.
    pub uuid: Option<Uuid>,
    /// Version of the configuration, from 1; 0 for a `corosync.conf` without one.
    pub config_version: u32,
    /// The nodes in document order, at least one.
    pub nodes: Vec<ClusterNode>,
    /// Transport, timeouts and key of the totem ring.
    pub ring: Ring,
    /// Redundant networks (`altname`), link 1 first.
    pub links: Vec<Link>,
    /// Votes and quorum rules.
    pub voting: Voting,
    /// The quorum disk, if one is configured.
    pub quorum_disk: Option<QuorumDisk>,
    /// Files that are identical on all nodes, if any are configured.
    pub files: Option<Files>,
    /// Log destinations and priorities.
    pub logging: Logging,
    /// Settings that apply to this host only.
    pub host_settings: HostSettings,
    /// Polling of the LDAP directory for newer versions.
    pub ldap_watch: LdapWatch,
}

/// A valid configuration with its warnings.
#[derive(Clone, Debug)]
pub struct Reading {
    /// The configuration.
    pub cluster: Cluster,
    /// Settings that are valid but probably unintended.
    pub warnings: Vec<Problem>,
}

impl Cluster {
    /// Reads a tree whose root holds one `cluster`.
    ///
    /// # Errors
    /// All errors and warnings, in the order of the source.
    pub fn read(tree: &Tree) -> Result<Reading, Vec<Problem>> {
        let mut reader = Reader::new(tree);
        let Some(cluster) = root(&mut reader) else { return Err(reader.finish()) };
        if tree.original().is_none() {
            schema::check(&mut reader, cluster);
        }
        references::check(&mut reader, cluster);
        fencing::check(&mut reader, cluster);
        services::check(&mut reader, cluster);
        modes::check(&mut reader, cluster);
        alerts::check(&mut reader, cluster);
        servers::check(&mut reader, cluster);
        let cman = reader.section(cluster, "cman");
        let totem = reader.section(cluster, "totem");
        let logging = reader.section(cluster, "logging");
        let device = reader.section(cluster, "quorum");
        let device = device.and_then(|quorum| reader.section(quorum, "device"));
        let name = identity::name(&mut reader, cluster);
        let nodes = nodes::read(&mut reader, cluster);
        let ring = ring::read(&mut reader, cman, totem, nodes.len(), &name);
        let mut parts = Self {
            id: identity::id(&mut reader, cman, &name),
            uuid: identity::uuid(&mut reader, cluster),
            config_version: identity::config_version(&mut reader, cluster),
            links: links::read(&mut reader, cman, &nodes, &ring),
            ring,
            voting: voting::read(&mut reader, cman, device, &nodes),
            quorum_disk: None,
            files: None,
            logging: logging::read(&mut reader, logging),
            host_settings: host_settings::read(&mut reader, cman),
            ldap_watch: ldap_watch::read(&mut reader, cman),
            name,
            nodes,
        };
        let quorumd = reader.section(cluster, "quorumd");
        parts.quorum_disk = quorumd.map(|quorumd| quorum_disk::read(&mut reader, quorumd, &parts));
        voting::expected::settle(&mut reader, cman, &mut parts);
        let files = reader.section(cluster, "files");
        parts.files = files.map(|files| files::read(&mut reader, files, &parts));
        fencing::watchdog::check(&mut reader, cluster, &parts);
        lease::check(&mut reader, &parts);
        // Renewals are safe messages, and their margins do not cover the catch-up after a bypass.
        let has_renewals = lease::is_used(tree) || fencing::watchdog::is_used(tree, cluster);
        parts.ring.timers.bypass &= !has_renewals;
        if reader.has_errors() {
            return Err(reader.finish());
        }
        Ok(Reading { cluster: parts, warnings: reader.finish() })
    }

    /// The node with this name, compared byte by byte.
    #[must_use]
    pub fn node(&self, name: &str) -> Option<&ClusterNode> {
        self.nodes.iter().find(|node| node.name == name)
    }

    /// The multicast address for a node with this IP address: the configured one, or one derived
    /// from the cluster id, in the address family of the node. `None` if the transport is not
    /// multicast.
    #[must_use]
    pub fn group(&self, address: IpAddr) -> Option<IpAddr> {
        match self.ring.transport {
            Transport::Multicast { group: Some(group), .. } => Some(group),
            Transport::Multicast { group: None, .. } => Some(identity::group(self.id, address)),
            Transport::Broadcast | Transport::Unicast => None,
        }
    }

    /// The names of all nodes in all networks, which the caller resolves for [`Host`].
    #[must_use]
    pub fn names(&self) -> BTreeSet<&str> {
        let names = self.nodes.iter().flat_map(|node| {
            std::iter::once(node.host()).chain(node.altnames.iter().map(|it| it.name.as_str()))
        });
        names.collect()
    }

    /// Finds the node that this host is. Loopback addresses are accepted only if all nodes have
    /// one.
    ///
    /// # Errors
    /// The host is not in the list of nodes, or its address is unusable; see [`LocalError`].
    pub fn local_node(&self, host: &Host<'_>) -> Result<LocalNode, LocalError> {
        local::find(self, host)
    }
}

fn root(reader: &mut Reader<'_>) -> Option<Handle> {
    let mut cluster = None;
    for object in reader.tree().children(Handle::ROOT).to_vec() {
        let name = reader.tree().name(object).to_owned();
        if name == "cluster" && cluster.is_none() {
            cluster = Some(object);
        } else {
            reader.error(Some(object), None, Fault::value(&name, "the element cluster"));
        }
    }
    if cluster.is_none() && !reader.has_errors() {
        reader.error(None, None, Fault::new("there is no element cluster"));
    }
    cluster
}

#[cfg(test)]
mod tests;
