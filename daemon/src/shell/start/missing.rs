//! Conditions that a start waits for instead of failing: the name or the address of this node,
//! which the network may provide seconds or minutes after the daemon was started (DHCP after a
//! power failure, duplicate address detection, a name server, a bond or a VLAN that comes up late).
//!
//! A start waits only if it can succeed without a change of files on this host:
//!
//! - the name of this node does not resolve, or no interface has its address;
//! - this host cannot determine which node it is, because it has no name or no address yet.
//!
//! A host that has run as one of the nodes before also waits if it matches none of them now, or if
//! its name leads to 127.0.1.1. Some tools rewrite `/etc/hosts` at each boot, and the node must
//! return without a command once its name is correct.
//!
//! All other errors end the start: a new host that is none of the nodes or whose name leads to
//! 127.0.1.1, as Debian's installer writes it to `/etc/hosts`, and every error in the configuration
//! or the key.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::num::NonZeroU32;

use confdb::cluster::local::{LocalError, LocalNode};
use confdb::cluster::nodes::ClusterNode;
use confdb::cluster::ring::Transport;
use confdb::load::corosync::Details;
use confdb::{Cluster, Configuration};
use thiserror::Error;
use totem::NodeId;

use super::config_source::Found;
use super::evaluate::{Evaluation, configuration, understand};
use super::keys::Keys;
use super::{StartError, names};
use crate::net::host_addresses::{self, AddressState};
use crate::options::Options;
use crate::settings::{Settings, Users, settings_with};
use crate::shell::disk::Store;
use crate::shell::lookup::hosts;

/// Host names that mean that no name has been set yet.
const NAMELESS: [&str; 4] = ["", "(none)", "localhost", "localhost.localdomain"];

/// A name or an address that the network has yet to provide.
#[derive(Clone, Debug, Error)]
#[error("waiting for {what}")]
pub struct Missing {
    /// Description, and what to check if the wait does not end, in one line.
    pub(super) what: String,
    /// Settings of this node that are available so far, for requests of programs.
    pub(super) settings: Box<Settings>,
    /// Text of the configuration.
    pub(super) text: Vec<u8>,
}

/// Reads the configuration and evaluates it for this host, if nothing is missing.
///
/// # Errors
/// [`StartError::Missing`] if the network may still bring what is missing.
pub(super) fn read(options: &Options) -> Result<(Found, Evaluation), StartError> {
    let found = Found::find(options)?;
    match understand(options, &found.source, &found.text, None) {
        Ok(evaluation) => match absent(&evaluation.settings) {
            Some(what) => {
                let settings = Box::new(evaluation.settings);
                let missing = Missing { what, settings, text: found.text };
                Err(StartError::Missing(missing))
            }
            None => Ok((found, evaluation)),
        },
        Err(StartError::Local(why)) => Err(excused(options, found, why)),
        Err(why) => Err(why),
    }
}

/// Describes the address of this node, if this host cannot use it yet.
fn absent(settings: &Settings) -> Option<String> {
    let is_usable = host_addresses::presence(settings.address) == AddressState::Usable;
    (!is_usable).then(|| hosts::absent(settings.host(), settings.address, hosts::STARTING))
}

/// Returns the same error, or the missing part if the network may still provide it.
fn excused(options: &Options, found: Found, why: LocalError) -> StartError {
    let offline = host_addresses::addresses().is_empty();
    let (name, what) = match &why {
        LocalError::Unresolved(name) => (
            Some(name),
            format!(
                "an address of {}, which is this node: the name does not resolve; add it to \
                 /etc/hosts, or check the name server",
                host(options, &found, name).unwrap_or_else(|| name.clone()),
            ),
        ),
        // `nss-myhostname` returns a loopback address while the host has no other one.
        LocalError::Loopback { name, address }
            if offline && hosts::line(name, *address).is_none() =>
        {
            (Some(name), format!("a network address of this node: {name} is {address} until then"))
        }
        LocalError::Loopback { name, address } if was_node(options, &found).unwrap_or(false) => {
            let host = host(options, &found, name).unwrap_or_else(|| name.clone());
            let place = hosts::defining(&host, *address);
            (
                Some(name),
                format!(
                    "an address at which others reach this node: {host} is {address}; correct \
                     {place}"
                ),
            )
        }
        LocalError::Unknown { hostname, configured }
            if offline
                || NAMELESS.contains(&hostname.as_str())
                || was_node(options, &found).unwrap_or(false) =>
        {
            let what = format!(
                "a name or an address that shows which node this host is: it is called \
                 {hostname:?}, and {}; the nodes are {configured}; if one of them is this host, \
                 correct its name or address in the configuration here: this node then starts \
                 without a further command",
                hosts::have(),
            );
            (None, what)
        }
        LocalError::Unknown { .. }
        | LocalError::Loopback { .. }
        | LocalError::OverrideTooLong(_)
        | LocalError::OverrideUnknown { .. }
        | LocalError::HostnameTooLong(_)
        | LocalError::Family { .. } => return why.into(),
    };
    match provisional(options, &found, name.map(String::as_str)) {
        Ok(settings) => {
            StartError::Missing(Missing { what, settings: Box::new(settings), text: found.text })
        }
        Err(why) => why,
    }
}

/// Host name of a node in the first network.
fn host(options: &Options, found: &Found, name: &str) -> Option<String> {
    let cluster = configuration(options, &found.source, &found.text).ok()?.cluster;
    cluster.node(name).map(|node| node.host().to_owned())
}

/// Whether this host has run as one of the configured nodes before.
fn was_node(options: &Options, found: &Found) -> Option<bool> {
    let cluster = configuration(options, &found.source, &found.text).ok()?.cluster;
    let ids = cluster.nodes.iter().filter_map(|node| NodeId::new(node.id.get()));
    Some(ids.into_iter().any(|id| Store::new(&options.lib_dir, id).is_used()))
}

/// Settings of this node without an address. They answer requests of programs, and show whether the
/// node could run at all.
fn provisional(
    options: &Options,
    found: &Found,
    name: Option<&str>,
) -> Result<Settings, StartError> {
    let Configuration { tree, mut cluster, .. } =
        configuration(options, &found.source, &found.text)?;
    let node = match name.and_then(|name| cluster.node(name)) {
        Some(node) => node.clone(),
        None => stranger(&mut cluster),
    };
    let address = match cluster.ring.transport {
        Transport::Multicast { group: Some(IpAddr::V6(_)), .. } => Ipv6Addr::UNSPECIFIED.into(),
        Transport::Multicast { .. } | Transport::Broadcast | Transport::Unicast => {
            Ipv4Addr::UNSPECIFIED.into()
        }
    };
    let me = LocalNode { id: node.id, name: node.name, address };
    let (details, overrides) = (Details::of(&tree, &cluster), options.overrides());
    let mut settings =
        settings_with(&cluster, details.as_ref(), &me, &BTreeMap::new(), &overrides)?;
    Keys::read(&settings.key, settings.next_key.as_deref())?;
    for node in &mut settings.nodes {
        node.addresses.retain(|address| !address.is_unspecified());
    }
    Ok(settings.with_witness(&tree).showing(&tree, &cluster, &Users::default()))
}

/// Adds an entry without votes for a host that may be any of the nodes.
fn stranger(cluster: &mut Cluster) -> ClusterNode {
    let mut node = cluster.nodes.first().expect("a configuration without nodes is refused").clone();
    let last = cluster.nodes.iter().map(|node| node.id).max().unwrap_or(NonZeroU32::MIN);
    node.id = last.saturating_add(1);
    (node.name, node.address, node.votes) = (names::hostname(), None, 0);
    cluster.voting.two_node = false;
    cluster.nodes.push(node.clone());
    node
}

#[cfg(test)]
mod tests;
