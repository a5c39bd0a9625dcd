//! Converts cluster.conf to the settings of this node for the ring, the vote counter, the sockets
//! and the logs.
//!
//! This module reads no files and resolves no names. Resolved addresses are arguments, and a key in
//! a file is returned as the path of the file. Every part is built once here as a check, so that an
//! invalid value stops the start early, with the reason.

pub(crate) mod addresses;
mod links;
#[cfg(target_os = "linux")]
pub(crate) mod map_keys;
#[cfg(target_os = "linux")]
mod objects;
pub mod voting;

use core::net::{IpAddr, Ipv4Addr};
use core::num::NonZeroU32;
use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use confdb::cluster::ldap_watch::LdapWatch;
use confdb::cluster::local::LocalNode;
use confdb::cluster::logging::LogSettings;
use confdb::cluster::nodes::{ClusterNode, MAX_VOTES};
use confdb::cluster::ring::{self, Key};
use confdb::load::corosync::Details;
use confdb::{Cluster, Tree};
use thiserror::Error;
use totem::links::MAX_LINKS;
use totem::{Identity, Limits, NodeId, RingSeq, Timing, Tuning};

pub use self::links::Further;
#[cfg(target_os = "linux")]
pub(crate) use self::links::zone;
use crate::stack::command::NodeEntry;
use crate::stack::lookup::Shown;
use crate::stack::reconfigure::Reconfiguration;
use crate::stack::{self, StoredConfiguration};
use crate::transport::Transport;

/// Default log file.
const LOG_FILE: &str = "/var/log/cluster/clusterd.log";

/// Name of this daemon in `logging_daemon` entries.
const DAEMON: &str = "corosync";

/// Configuration of one node.
#[derive(Clone, Debug)]
pub struct Settings {
    /// Name and id of the cluster, and version of its configuration.
    pub cluster: Identification,
    /// Id of this node.
    pub me: NodeId,
    /// Name of this node.
    pub name: String,
    /// Source address of this node's packets.
    pub address: IpAddr,
    /// Configured nodes in document order, including this one.
    pub nodes: Vec<NodeEntry>,
    /// Host name or address of each node in the first network.
    pub hosts: BTreeMap<NodeId, String>,
    /// Timeouts and intervals of the ring.
    pub timing: Timing,
    /// Flow control limits of the ring.
    pub limits: Limits,
    /// Priorities of the links, by number.
    pub link_priorities: [u8; MAX_LINKS],
    /// Configuration of the vote counter.
    pub voting: quorum::Config,
    /// Whether nodes that come back with state are kept out.
    pub disallowed: bool,
    /// Timeout for programs to answer whether this node may leave.
    pub shutdown_timeout: Duration,
    /// Transport and port of the first network.
    pub network: Network,
    /// Further networks, and why the remaining ones of the configuration are not used, if there are
    /// any.
    pub further: (Vec<Further>, Option<String>),
    /// Names of nodes in further networks that do not resolve.
    pub unresolved: Vec<String>,
    /// Addresses in the configuration: those of nodes, services and fence devices. This node uses
    /// one of them only if its own name leads there.
    pub assigned: BTreeSet<IpAddr>,
    /// Source of the key that encrypts packets.
    pub key: KeySource,
    /// File of the next key, for a key change.
    pub next_key: Option<PathBuf>,
    /// Log targets and levels.
    pub logging: LogSettings,
    /// Log settings of the parts of this daemon that have their own entry, by name.
    pub subsystems: Vec<(String, LogSettings)>,
    /// Whether to lock memory and raise the priority, as far as the configuration decides it.
    pub realtime: bool,
    /// How to watch the LDAP directory for changes, if the configuration comes from one.
    pub following: LdapWatch,
    /// Notes for the operator that are not faults, one line each. Log them once.
    pub notes: Vec<String>,
    /// Log file for all parts that do not set another one.
    pub log_file: PathBuf,
    /// Configuration keys that programs can look up.
    pub shown: Shown,
}

/// Identity of a cluster, and version of its configuration.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Identification {
    /// At most 15 bytes.
    pub name: String,
    pub id: u16,
    pub config_version: u32,
    /// The random id that stored state names.
    pub uuid: Option<confdb::cluster::identity::Uuid>,
}

/// Numeric ids of the users and groups that may change things, besides those that always may.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Users {
    pub uids: BTreeSet<u32>,
    pub gids: BTreeSet<u32>,
}

/// Transport and port of a network.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Network {
    /// How packets for all nodes are sent.
    pub transport: Transport,
    /// Port of packets for all nodes. Tokens use the port below.
    pub port: u16,
}

impl Network {
    /// Address of packets for all nodes, as `cman_tool status` shows it; `None` for unicast, where
    /// each node gets its own packet.
    #[must_use]
    pub const fn everyone(&self) -> Option<IpAddr> {
        match self.transport {
            Transport::Multicast { group, .. } => Some(group),
            Transport::Broadcast => Some(IpAddr::V4(Ipv4Addr::BROADCAST)),
            Transport::Unicast => None,
        }
    }
}

/// Source of the key that encrypts packets.
#[derive(Clone, PartialEq, Eq)]
pub enum KeySource {
    /// The cluster's name, which keeps clusters apart but is not secret.
    Name(Vec<u8>),
    /// A key in the configuration.
    Configured(Vec<u8>),
    /// A key file.
    File(PathBuf),
}

impl KeySource {
    /// Whether the key is secret, so that another cluster of the same name has a different one.
    #[must_use]
    pub const fn is_secret(&self) -> bool {
        !matches!(self, Self::Name(_))
    }
}

/// Prints the source of a key, never the key.
impl core::fmt::Debug for KeySource {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        match self {
            Self::Name(_) => f.write_str("Name(..)"),
            Self::Configured(_) => f.write_str("Configured(..)"),
            Self::File(path) => f.debug_tuple("File").field(path).finish(),
        }
    }
}

/// Settings from the start of the daemon, which override the configuration.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Overrides {
    /// Multicast group.
    pub group: Option<IpAddr>,
    pub port: Option<u16>,
    /// Votes of this node.
    pub votes: Option<u32>,
    /// Votes of the whole cluster.
    pub expected_votes: Option<u32>,
    /// File with the key.
    pub keyfile: Option<PathBuf>,
    /// Two-node mode: two nodes with one vote each, and one vote is enough.
    pub two_node: bool,
    /// Id of this node.
    pub node_id: Option<NonZeroU32>,
    /// Whether there is no configuration, so that nothing lists the nodes.
    pub unlisted: bool,
    /// Turns the bypass off. The library has short timeouts, and leases that rely on them.
    pub no_bypass: bool,
}

impl Overrides {
    /// Those of a node that runs inside a program.
    #[must_use]
    pub fn embedded() -> Self {
        Self { no_bypass: true, ..Self::default() }
    }
}

/// A configuration that this node cannot run with.
#[derive(Clone, PartialEq, Eq, Debug, Error)]
pub enum SettingsError {
    /// More nodes than a ring can have members.
    #[error("{count} nodes are configured, a ring has at most {most}")]
    TooManyNodes { count: usize, most: usize },
    /// The requested group is not a multicast address, or multicast is not in use.
    #[error("multicast address {0} cannot be used: {1}")]
    Group(IpAddr, &'static str),
    /// The requested port has no lower neighbour, which the tokens need.
    #[error("port {0} cannot be used: it and the port below it are needed")]
    Port(u16),
    /// Broadcast from an IPv6 address.
    #[error("broadcast needs an IPv4 address, this node has {0}")]
    Broadcast(IpAddr),
    /// The requested id belongs to another node.
    #[error("node id {id} cannot be used: it is the id of {name}")]
    NodeId {
        id: NonZeroU32,
        /// Name of the node that has the id.
        name: String,
    },
    /// The key cannot change on a node that was started with a key file.
    #[error(
        "next_keyfile {} cannot follow: this node was started with key file {}, which goes before \
         the configuration; start it without", next.display(), given.display()
    )]
    NextKey {
        /// The file of the next key.
        next: PathBuf,
        /// The key file given at the start.
        given: PathBuf,
    },
    /// The requested number of votes is out of range.
    #[error("{0} votes cannot be used: a node has 0 to {MAX_VOTES}")]
    Votes(u32),
    /// The ring rejects a value.
    #[error("totem: {0}")]
    Ring(#[from] totem::ConfigError),
    /// The vote counter rejects a value.
    #[error("{0}")]
    Voting(#[from] quorum::ConfigError),
}

/// Builds the settings of this node. `resolved` has the addresses of the configured names that
/// could be resolved, the best one first.
///
/// # Errors
/// The first value that this node cannot run with.
pub fn settings(
    cluster: &Cluster,
    me: &LocalNode,
    resolved: &BTreeMap<String, Vec<IpAddr>>,
    overrides: &Overrides,
) -> Result<Settings, SettingsError> {
    settings_with(cluster, None, me, resolved, overrides)
}

/// Like [`settings`], with the details of a `corosync.conf`.
pub(crate) fn settings_with(
    cluster: &Cluster,
    details: Option<&Details>,
    me: &LocalNode,
    resolved: &BTreeMap<String, Vec<IpAddr>>,
    overrides: &Overrides,
) -> Result<Settings, SettingsError> {
    let most = totem::wire::MAX_MEMBERS;
    if cluster.nodes.len() > most {
        return Err(SettingsError::TooManyNodes { count: cluster.nodes.len(), most });
    }
    let (cluster, me) = &renumbered(cluster, me, overrides)?;
    let further = links::further(cluster, me, resolved);
    let entry = |node: &ClusterNode| NodeEntry {
        id: node_id(node.id),
        name: node.name.clone(),
        votes: own_votes(node, me, overrides),
        addresses: addresses::all(node, me, resolved, &further.0),
    };
    let mut nodes: Vec<NodeEntry> = cluster.nodes.iter().map(entry).collect();
    let hosts = addresses::hosts(cluster);
    let ports = addresses::node_ports(cluster, details);
    let outdated = addresses::distinct(&mut nodes, &hosts, &ports, me);
    let key = key(cluster, overrides);
    let next_key = next_key(cluster, overrides)?;
    let settings = Settings {
        cluster: Identification {
            uuid: cluster.uuid,
            name: cluster.name.clone(),
            id: cluster.id,
            config_version: cluster.config_version,
        },
        me: node_id(me.id),
        name: me.name.clone(),
        address: me.address,
        timing: timing(&cluster.ring.timers, overrides),
        limits: limits(&cluster.ring.limits, me.address),
        link_priorities: links::priorities(&cluster.ring.link_priorities),
        voting: voting::config(cluster, details, node_id(me.id), &nodes, overrides)?,
        disallowed: cluster.voting.disallowed,
        shutdown_timeout: cluster.voting.shutdown_timeout,
        network: network(cluster, me, overrides)?,
        further,
        unresolved: links::unresolved(cluster, me, resolved),
        assigned: BTreeSet::new(),
        notes: outdated.into_iter().collect(),
        nodes,
        hosts,
        key,
        next_key,
        realtime: cluster.host_settings.realtime.unwrap_or(true),
        following: cluster.ldap_watch,
        logging: cluster.logging.for_daemon(DAEMON, None),
        subsystems: subsystems(cluster),
        log_file: PathBuf::from(LOG_FILE),
        shown: Shown::default(),
    };
    settings.ring(0, 0)?;
    Ok(settings)
}

impl Settings {
    /// Adds the keys that programs can look up, from the configuration as written, as parsed, and
    /// as this node uses it. Also adds the users and groups that may change things.
    #[cfg(target_os = "linux")]
    #[must_use]
    pub fn showing(mut self, tree: &Tree, cluster: &Cluster, users: &Users) -> Self {
        self.assigned = addresses::assigned(tree);
        self.shown = Shown {
            keys: map_keys::keys(tree, cluster, &self, users),
            objects: objects::objects(tree, &self),
        };
        self
    }

    /// Host name or address of this node in the first network.
    #[must_use]
    pub fn host(&self) -> &str {
        self.hosts.get(&self.me).unwrap_or(&self.name)
    }

    /// Configuration of the ring. `boot` must grow with every start of this node; `seed` is any
    /// number.
    ///
    /// # Errors
    /// The first invalid value. The result of [`settings`] has none.
    pub fn ring(&self, boot: u64, seed: u64) -> Result<totem::Config, totem::ConfigError> {
        let own = self.nodes.iter().find(|node| node.id == self.me);
        let weight = own.map_or(0, |node| node.votes);
        let identity = Identity { me: self.me, boot, weight, seed };
        totem::Config::new(identity, self.timing, self.limits)
    }

    /// Configuration of the stack, with the ring sequence `last` and the configuration from stable
    /// storage.
    ///
    /// # Errors
    /// As [`Settings::ring`].
    pub fn stack(
        &self,
        boot: u64,
        seed: u64,
        last: RingSeq,
        held: StoredConfiguration,
    ) -> Result<stack::Config, totem::ConfigError> {
        Ok(stack::Config {
            ring: self.ring(boot, seed)?,
            last,
            cluster: self.cluster.name.clone(),
            cluster_id: self.cluster.id,
            config_version: u64::from(self.cluster.config_version),
            nodes: self.nodes.clone(),
            voting: self.voting.clone(),
            disallowed: self.disallowed,
            shutdown_timeout: self.shutdown_timeout,
            held,
            shown: self.shown.clone(),
        })
    }

    /// Adds the witness of a configuration, whose address is only in the tree.
    pub(crate) fn with_witness(mut self, tree: &Tree) -> Self {
        if let Some(witness) = confdb::witness::of(tree) {
            self.voting = self.voting.with_witness(witness.url, witness.endpoint);
        }
        self
    }

    /// The settings that a running stack can adopt, with a fingerprint of the keys.
    #[must_use]
    pub fn reconfiguration(&self, keys: u64) -> Reconfiguration {
        let own = self.nodes.iter().find(|node| node.id == self.me);
        Reconfiguration {
            version: self.cluster.config_version.into(),
            nodes: self.nodes.clone(),
            voting: Some(self.voting.clone()),
            keeps_votes: false,
            tuning: Tuning {
                timing: self.timing,
                window: self.limits.window,
                per_turn: self.limits.per_turn,
                accelerated: self.limits.accelerated,
                weight: own.map_or(0, |node| node.votes),
            },
            disallowed: self.disallowed,
            shutdown_timeout: self.shutdown_timeout,
            shown: self.shown.clone(),
            separates: None,
            keys,
        }
    }
}

fn node_id(id: NonZeroU32) -> NodeId {
    NodeId::new(id.get()).expect("a configured node id is not zero")
}

/// Applies the requested node id to the configuration.
fn renumbered(
    cluster: &Cluster,
    me: &LocalNode,
    overrides: &Overrides,
) -> Result<(Cluster, LocalNode), SettingsError> {
    let (mut cluster, mut me) = (cluster.clone(), me.clone());
    let Some(id) = overrides.node_id else { return Ok((cluster, me)) };
    if let Some(other) = cluster.nodes.iter().find(|node| node.id == id && node.name != me.name) {
        return Err(SettingsError::NodeId { id, name: other.name.clone() });
    }
    for node in cluster.nodes.iter_mut().filter(|node| node.name == me.name) {
        node.id = id;
    }
    me.id = id;
    Ok((cluster, me))
}

fn own_votes(node: &ClusterNode, me: &LocalNode, overrides: &Overrides) -> u32 {
    let own = if overrides.two_node { Some(1) } else { overrides.votes };
    if node.id == me.id { own.unwrap_or(node.votes) } else { node.votes }
}

/// Defaults that must stay below the token timeout shrink with it.
fn timing(timers: &ring::Timers, overrides: &Overrides) -> Timing {
    let default = Timing::default();
    let share = (timers.token / 8).max(Duration::from_millis(1));
    Timing {
        token: timers.token,
        grace: timers.grace,
        retransmit: timers.token_retransmit.unwrap_or(default.retransmit.min(share)),
        hold: timers.hold.unwrap_or(default.hold.min(share)),
        join: timers.join,
        consensus: timers.consensus,
        beacon: timers.merge,
        probe: default.probe.min(share),
        bypass: (timers.bypass && !overrides.no_bypass).then_some(default.probe.min(share)),
    }
}

fn limits(limits: &ring::Limits, own: IpAddr) -> Limits {
    /// Bytes of a UDP header (RFC 768).
    const UDP: usize = 8;
    let ip = if own.is_ipv4() { 20 } else { 40 };
    let netmtu = usize::try_from(limits.netmtu).unwrap_or(usize::MAX);
    let headers = ip + UDP + totem::seal::OVERHEAD;
    let default = Limits::for_packet(netmtu.saturating_sub(headers));
    let (window, per_turn) = match (limits.window_size, limits.max_messages) {
        (Some(window), per_turn) => (window, per_turn.unwrap_or(default.per_turn).min(window)),
        (None, Some(per_turn)) => (default.window.max(per_turn), per_turn),
        (None, None) => (default.window, default.per_turn),
    };
    Limits { window, per_turn, accelerated: default.accelerated.min(per_turn / 2), ..default }
}

fn network(
    cluster: &Cluster,
    me: &LocalNode,
    overrides: &Overrides,
) -> Result<Network, SettingsError> {
    let port = overrides.port.unwrap_or(cluster.ring.port);
    if port < 2 {
        return Err(SettingsError::Port(port));
    }
    let transport = match cluster.ring.transport {
        ring::Transport::Multicast { ttl, .. } => {
            let configured = cluster.group(me.address).expect("the transport is multicast");
            let group = overrides.group.unwrap_or(configured);
            if !group.is_multicast() {
                return Err(SettingsError::Group(group, "it is no multicast address"));
            }
            if group.is_ipv4() != me.address.is_ipv4() {
                let what = "Node address family does not match multicast address family";
                return Err(SettingsError::Group(group, what));
            }
            Transport::Multicast { group, ttl }
        }
        ring::Transport::Broadcast if me.address.is_ipv6() => {
            return Err(SettingsError::Broadcast(me.address));
        }
        ring::Transport::Broadcast => Transport::Broadcast,
        ring::Transport::Unicast => Transport::Unicast,
    };
    match (transport, overrides.group) {
        (Transport::Broadcast | Transport::Unicast, Some(group)) => {
            Err(SettingsError::Group(group, "the transport is not multicast"))
        }
        (_, _) => Ok(Network { transport, port }),
    }
}

pub(crate) fn key(cluster: &Cluster, overrides: &Overrides) -> KeySource {
    if let Some(file) = &overrides.keyfile {
        return KeySource::File(file.clone());
    }
    match &cluster.ring.key {
        Key::Name(key) => KeySource::Name(key.clone()),
        Key::Configured(key) => KeySource::Configured(key.clone()),
        Key::File(file) => KeySource::File(file.into()),
    }
}

/// File of the next key. Refused on a node that was started with a key file, because it would keep
/// that key when the other nodes change theirs.
fn next_key(cluster: &Cluster, overrides: &Overrides) -> Result<Option<PathBuf>, SettingsError> {
    match (&cluster.ring.next_key, &overrides.keyfile) {
        (Some(next), Some(given)) => {
            Err(SettingsError::NextKey { next: next.into(), given: given.clone() })
        }
        (next, _) => Ok(next.as_ref().map(PathBuf::from)),
    }
}

fn subsystems(cluster: &Cluster) -> Vec<(String, LogSettings)> {
    let entries = cluster.logging.daemons.iter().filter(|entry| entry.name == DAEMON);
    let names: BTreeSet<&String> = entries.filter_map(|entry| entry.subsystem.as_ref()).collect();
    names
        .into_iter()
        .map(|name| (name.clone(), cluster.logging.for_daemon(DAEMON, Some(name))))
        .collect()
}

#[cfg(test)]
mod tests;
