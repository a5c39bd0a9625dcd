//! Evaluates a text of the configuration for this host, at the start and when another text is
//! proposed to a running node.
//!
//! The evaluation has no side effects, because its result may be discarded.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::net::IpAddr;
use std::path::PathBuf;

use confdb::cluster::local::LocalNode;
use confdb::cluster::nodes::ClusterNode;
use confdb::diff::changes_address;
use confdb::load::corosync::{Details, add_users, is_corosync};
use confdb::{Configuration, Problem, Severity};
use totem::NodeId;
use totem::seal::Keyring;

use super::keys::{Keys, UnusableKey, authkey};
use super::{LOG_FILE, StartError, files, names, origins, users};
use crate::ipc::translate::Origin;
use crate::names::{Answers, Known};
use crate::net::address::{AddressError, Addresses};
use crate::net::host_addresses::{AddressState, presence};
use crate::net::{LinkConfig, Transport};
use crate::options::{Loader, Options};
use crate::settings::addresses::{NodePorts, node_ports};
use crate::settings::{Further, KeySource, Settings, settings_with, zone};
use crate::shell::reload::files::ConfigFile;
use crate::shell::reload::revision;
use crate::stack::StoredConfiguration;
use crate::stack::command::NodeEntry;

/// Keys of a `corosync.conf` that only a start applies. As in Corosync, the map keeps their values.
const FIXED: [&str; 5] = [
    "system.sched_rr",
    "totem.cluster_name",
    "totem.ip_version",
    "totem.netmtu",
    "totem.transport",
];

/// Result of the evaluation of a configuration text for this host.
#[derive(Debug)]
pub(crate) struct Evaluation {
    pub settings: Settings,
    /// Addresses of the nodes.
    pub(super) addresses: Addresses,
    /// Addresses of the nodes in further networks.
    pub(in crate::shell) further: Vec<LinkConfig>,
    /// Keys that encrypt packets.
    pub(in crate::shell) keys: Keys,
    /// Probable mistakes in the configuration.
    pub(super) warnings: Vec<Problem>,
    /// Values from the local configuration file of this host.
    pub(super) local: Vec<Origin>,
    /// Values that were set at the start of the daemon.
    pub(super) start: Vec<Origin>,
    /// Addresses of the names in the configuration.
    pub(in crate::shell) names: Answers,
    /// Only for a `corosync.conf`, whose changes are postponed if they need a restart.
    pub(in crate::shell) details: Option<Details>,
    /// Postponed changes, one line each.
    pub(in crate::shell) postponed: Vec<String>,
    /// This node has a newer `corosync.conf`. It keeps the links of that file, and proposes it.
    pub(in crate::shell) has_newer_file: bool,
    /// The file of the next key, if this is a proposal and that key is revoked.
    pub(in crate::shell) revoked_key: Option<PathBuf>,
    /// Whether this is a proposal, and its key file has a revoked key.
    pub(in crate::shell) has_revoked_file: bool,
}

/// Evaluates a text for this host, with the names and key files that it refers to. A running node
/// passes its `known` names.
///
/// # Errors
/// The problem that keeps this host from using the text.
pub(in crate::shell) fn understand(
    options: &Options,
    source: &str,
    text: &[u8],
    known: Option<&Known>,
) -> Result<Evaluation, StartError> {
    understand_with_key(options, source, text, known, None)
}

/// Like [`understand`]. With a `key`, neither the key that the text names nor `uidgid.d` is read.
pub(in crate::shell) fn understand_with_key(
    options: &Options,
    source: &str,
    text: &[u8],
    known: Option<&Known>,
    key: Option<&KeySource>,
) -> Result<Evaluation, StartError> {
    let load = if key.is_some() { without_user_files } else { configuration };
    let configuration = load(options, source, text)?;
    let Configuration { tree, cluster, .. } = &configuration;
    if let Some(why) = options.objection(&cluster.nodes).filter(|_| known.is_none()) {
        return Err(StartError::Unconfigured(why));
    }
    let details = Details::of(tree, cluster);
    let mut resolved = names::resolve(cluster, known);
    if let Some(details) = &details {
        names::select_family(&mut resolved, details.ip_version, known);
    }
    let running = known.and_then(|known| running_node(&cluster.nodes, known));
    let configured = options.node_name.as_deref().or(cluster.host_settings.node_name.as_deref());
    let name = running.map(|node| node.name.as_str()).or(configured);
    let mut me = names::local_node(cluster, name, &resolved)?;
    // A running node keeps its address, unless a corosync.conf gives it another one that it has.
    let moves =
        details.is_some() && running.is_none() && presence(me.address) == AddressState::Usable;
    me.address = known.filter(|_| !moves).and_then(Known::own).unwrap_or(me.address);
    for_node(options, configuration, &me, resolved, key)
}

/// Evaluates a configuration for a node whose entry and address are known.
pub(super) fn for_node(
    options: &Options,
    configuration: Configuration,
    me: &LocalNode,
    resolved: Answers,
    key: Option<&KeySource>,
) -> Result<Evaluation, StartError> {
    let Configuration { tree, cluster, warnings } = configuration;
    let (path, details) = (options.config_path(), Details::of(&tree, &cluster));
    let settings = settings_with(&cluster, details.as_ref(), me, &resolved, &options.overrides())?;
    let settings = settings.with_witness(&tree);
    let log_file = options.log_dir.join(LOG_FILE);
    let (users, unknown) = users::resolve(&tree);
    let mut settings = Settings { log_file, ..settings }.showing(&tree, &cluster, &users);
    key.into_iter().for_each(|key| settings.key.clone_from(key));
    settings.notes.extend(unknown);
    settings.notes.extend(names::mixed_families(settings.host(), settings.address, &resolved));
    let numbers = details.as_ref().map_or(&[][..], |details| &details.link_numbers);
    let addresses = addresses(&settings, numbers, node_ports(&cluster, details.as_ref()));
    let addresses = addresses.map_err(|why| StartError::Addresses { path, why })?;
    let further = further(&mut settings, numbers);
    let mut keys = Keys::read(&settings.key, settings.next_key.as_deref())?;
    keys.authkey = details.as_ref().and_then(|_| authkey(&settings, &options.config_path()));
    let (local, start) = (origins::local(&tree), origins::start(options, &settings.name));
    Ok(Evaluation {
        settings,
        addresses,
        further,
        keys,
        warnings,
        local,
        start,
        names: resolved,
        details,
        postponed: Vec::new(),
        has_newer_file: false,
        revoked_key: None,
        has_revoked_file: false,
    })
}

/// The entry of a running node. It keeps its identity, even if its host has been renamed. If it is
/// named by its address, it is the node with the address that it has now.
fn running_node<'n>(nodes: &'n [ClusterNode], known: &Known) -> Option<&'n ClusterNode> {
    let own = known.own();
    let by_address = nodes.iter().find(|node| own.is_some() && node.host().parse().ok() == own);
    by_address.or_else(|| nodes.iter().find(|node| node.host() == known.me))
}

impl Evaluation {
    pub(in crate::shell) const fn node_ports(&self) -> &NodePorts {
        self.addresses.node_ports()
    }

    /// All values that do not come from the configuration that all nodes share.
    pub(in crate::shell) fn origins(&self) -> Vec<Origin> {
        self.local.iter().chain(&self.start).cloned().collect()
    }

    /// Replaces settings that a running node cannot change by the current ones, if they may be
    /// postponed. `keeps_first_link` is false if another link becomes the first one.
    pub(in crate::shell) fn postpone(&mut self, running: &Settings, keeps_first_link: bool) {
        if self.details.is_none() {
            return;
        }
        let new = &mut self.settings;
        // Nodes are identified by their ids.
        new.name.clone_from(&running.name);
        if new.network != running.network && keeps_first_link {
            let (was, is) = (network(running), network(new));
            self.postponed.push(format!("the network changes from {was} to {is}"));
            new.network = running.network;
        }
        for name in FIXED {
            let entry = |it: &Settings| it.shown.keys.iter().rfind(|(key, _)| key == name).cloned();
            let (was, is) = (entry(running), entry(new));
            if was != is {
                self.postponed.push(format!("{name} changes"));
                new.shown.keys.retain(|(key, _)| key != name);
                new.shown.keys.extend(was.filter(|_| is.is_some()));
            }
        }
    }

    /// The first link of a `corosync.conf`, which may be another one than before.
    pub(in crate::shell) fn first_link(&self) -> Option<LinkConfig> {
        let numbers = &self.details.as_ref()?.link_numbers;
        let addresses = addresses(&self.settings, numbers, self.node_ports().clone()).ok()?;
        Some(LinkConfig { addresses, transport: self.settings.network.transport })
    }

    /// Checks that a running node can switch to the new keys. If not, keeps the `held` keys, if the
    /// change may be postponed.
    ///
    /// # Errors
    /// The node cannot use the keys, and the change may not be postponed.
    pub(in crate::shell) fn fit_keys(&mut self, held: &Keyring) -> Result<(), UnusableKey> {
        match self.keys.fits(held) {
            Err(why) if self.details.is_some() => {
                self.postponed.push(why.to_string());
                self.keys = self.keys.held(held);
                Ok(())
            }
            fits => fits,
        }
    }
}

/// The changes that a running node cannot make, each with both values.
#[derive(Debug, thiserror::Error)]
#[error("{}", .0.join("\n"))]
pub(crate) struct NeedsRestart(Vec<String>);

/// Refuses changes that a running node cannot make without a restart.
///
/// # Errors
/// The setting that cannot change, with both values.
pub(in crate::shell) fn fits(running: &Settings, new: &Settings) -> Result<(), NeedsRestart> {
    let differs = |what: &str, from: String, to: String| {
        let text = format!("{what} of this node changes from {from} to {to}: this needs a restart");
        (from != to).then_some(text)
    };
    let differences = [
        differs("the id", running.me.to_string(), new.me.to_string()),
        differs("the name", running.name.clone(), new.name.clone())
            .filter(|_| !changes_address(&running.name, &new.name)),
        differs("the network", network(running), network(new)),
    ];
    let texts: Vec<String> = differences.into_iter().flatten().collect();
    if texts.is_empty() { Ok(()) } else { Err(NeedsRestart(texts)) }
}

fn network(Settings { network, .. }: &Settings) -> String {
    let transport = match network.transport {
        Transport::Multicast { group, ttl } => format!("multicast to {group} with ttl {ttl}"),
        Transport::Broadcast => "broadcast".to_owned(),
        Transport::Unicast => "unicast".to_owned(),
    };
    format!("{transport}, port {}", network.port)
}

/// Loads the configuration of the cluster, with the local settings of this host on top.
pub(super) fn configuration(
    options: &Options,
    source: &str,
    text: &[u8],
) -> Result<Configuration, StartError> {
    let mut read = without_user_files(options, source, text)?;
    if read.tree.original().is_some() {
        for file in options.user_files() {
            let name = file.display().to_string();
            let content = files::read("the permissions", &file)?;
            read.warnings.extend(add_users(&mut read.tree, &name, &content));
        }
    }
    Ok(read)
}

fn without_user_files(
    options: &Options,
    source: &str,
    text: &[u8],
) -> Result<Configuration, StartError> {
    let local = options.local_config();
    let own = match files::read("the local configuration", &local) {
        _ if options.no_config => None,
        Err(StartError::Read { source, .. }) if source.kind() == ErrorKind::NotFound => None,
        read => Some(read?),
    };
    let local = local.display().to_string();
    let own = own.as_deref().map(|own| (local.as_str(), own));
    confdb::load::with_overlay(source, text, own).map_err(|problems| wrong(problems, text))
}

/// Converts problems to an error. If the markup is broken, only the first error is kept, because
/// the others mostly result from it.
fn wrong(mut problems: Vec<Problem>, text: &[u8]) -> StartError {
    if !confdb::load::parse("", text).well_formed {
        problems.retain(|problem| problem.severity == Severity::Error);
        problems.truncate(1);
    }
    StartError::Configuration(problems)
}

/// Returns the configuration as it is stored on disk. Nodes without a configuration have nothing
/// that could differ.
pub(super) fn held(
    options: &Options,
    settings: &Settings,
    keys: &Keys,
    text: &[u8],
) -> StoredConfiguration {
    if options.no_config {
        return StoredConfiguration::default();
    }
    let cluster = &settings.cluster;
    let revised = is_corosync("", text)
        .then(|| revision::at_start(&options.lib_dir, cluster.config_version, text));
    let version = revised.unwrap_or(cluster.config_version.into());
    let accepted = ConfigFile::of_versions(options, version).left_behind(version);
    let mark = keys.mark(cluster.id.into(), cluster.config_version);
    // Other nodes fetch the text from this node, and all must read the same one.
    let text = confdb::load::normalize::normalize(text).into_owned();
    StoredConfiguration {
        text: text.into(),
        accepted,
        mark,
        copied: options.loader() == Loader::Directory,
        revised,
    }
}

fn addresses(
    settings: &Settings,
    numbers: &[u8],
    ports: NodePorts,
) -> Result<Addresses, AddressError> {
    let of = first_addresses(settings);
    Ok(Addresses::with_node_ports(settings.me, settings.network.port, of, ports)?
        .with_interface_name(zone(settings.host()))
        .with_link_number(numbers.first().copied()))
}

/// Addresses of the nodes in further networks, up to the first network with a contradiction.
fn further(settings: &mut Settings, numbers: &[u8]) -> Vec<LinkConfig> {
    let (links, why) = &mut settings.further;
    let mut sites = Vec::new();
    for (Further { network, addresses, zone, names: _ }, number) in links.iter().zip(1..) {
        match Addresses::new(settings.me, network.port, addresses.clone()) {
            Ok(addresses) => {
                let addresses = addresses.with_interface_name(zone.clone());
                let addresses = addresses.with_link_number(numbers.get(number).copied());
                sites.push(LinkConfig { addresses, transport: network.transport });
            }
            Err(contradiction) => {
                *why = Some(format!("link {number} is not used: {contradiction}"));
                break;
            }
        }
    }
    sites
}

/// The first address of each node that has one.
pub(in crate::shell) fn first_addresses(settings: &Settings) -> BTreeMap<NodeId, IpAddr> {
    let first = |node: &NodeEntry| Some((node.id, *node.addresses.first()?));
    settings.nodes.iter().filter_map(first).collect()
}
