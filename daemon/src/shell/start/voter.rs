//! Evaluates a configuration for an embedded node.
//!
//! Unlike a daemon, such a node knows which entry it is, and reads no file. The name of a node may
//! end with a port, and the sockets may have another address than the name.

use std::net::{IpAddr, SocketAddr};

use confdb::Configuration;
use confdb::cluster::local::LocalError;
use confdb::cluster::nodes::ClusterNode;
use confdb::load::corosync::Details;
use totem::NodeId;

use super::evaluate::{Evaluation, for_node};
use super::{StartError, files, names};
use crate::configuration::SOURCE;
use crate::names::Known;
use crate::net::address::AddressError;
use crate::options::Options;
use crate::settings::KeySource;
use crate::settings::addresses::split_port;

/// The settings of an embedded node that are not in the configuration.
#[derive(Clone, Debug)]
pub(in crate::shell) struct Voter {
    pub(super) options: Options,
    pub(super) key: KeySource,
    pub(super) next_key: Option<KeySource>,
    /// Local address of the data socket, if it is not that of the name.
    pub(super) bind: Option<SocketAddr>,
}

impl Voter {
    /// Evaluates a text. A `running` node passes its id and its known names.
    pub(in crate::shell) fn evaluate(
        &self,
        text: &[u8],
        running: Option<(NodeId, &Known)>,
    ) -> Result<Evaluation, StartError> {
        let loaded = confdb::load::configuration(SOURCE, text);
        self.evaluate_loaded(loaded.map_err(StartError::Configuration)?, running)
    }

    pub(super) fn evaluate_loaded(
        &self,
        configuration: Configuration,
        running: Option<(NodeId, &Known)>,
    ) -> Result<Evaluation, StartError> {
        self.evaluation(configuration, running).map_err(for_program)
    }

    fn evaluation(
        &self,
        mut configuration: Configuration,
        running: Option<(NodeId, &Known)>,
    ) -> Result<Evaluation, StartError> {
        let details = Details::of(&configuration.tree, &configuration.cluster);
        for node in configuration.cluster.nodes.iter_mut().filter(|_| details.is_none()) {
            node.address = split_port(&node.name).map(|(host, _)| host.to_owned());
        }
        let (cluster, known) = (&configuration.cluster, running.map(|(_, known)| known));
        let Some(own) = cluster.nodes.iter().find(|node| self.is_own(node, running)) else {
            let text = "it is running, and the list of voters does not contain it";
            return Err(StartError::Unconfigured(text.to_owned()));
        };
        let mut resolved = names::resolve(cluster, known);
        if let Some(details) = &details {
            names::select_family(&mut resolved, details.ip_version, known);
        }
        let fits = |address: &IpAddr| self.bind.is_none_or(|it| it.is_ipv4() == address.is_ipv4());
        // The bind address selects the family of a name that has both.
        if let Some(all) = resolved.get_mut(own.host()).filter(|all| all.iter().any(fits)) {
            all.retain(fits);
        }
        let mut me = names::local_node(cluster, Some(&own.name), &resolved)?;
        me.address = known.and_then(Known::own).unwrap_or(me.address);
        if let Some(bind) = self.bind.filter(|_| !fits(&me.address)) {
            return Err(StartError::Unconfigured(format!(
                "this node is {} and cannot bind to {}: both must be IPv4, or both IPv6",
                me.address,
                bind.ip()
            )));
        }
        let mut new = for_node(&self.options, configuration, &me, resolved, Some(&self.key))?;
        if let Some(next) = &self.next_key {
            new.keys.next = Some(files::key(&files::secret(next)?)?);
        }
        let addresses = new.addresses.with_bind_address(self.bind);
        Ok(Evaluation { addresses, ..new })
    }

    /// Whether an entry is this node. The id is not enough, because a new voter at another address
    /// may get the id of a removed one.
    fn is_own(&self, node: &ClusterNode, running: Option<(NodeId, &Known)>) -> bool {
        let name = self.options.node_name.as_deref().unwrap_or_default();
        let Some((id, known)) = running else { return node.name == name };
        let port = |name| split_port(name).map(|(_, port)| port);
        let is_own_address = known.own().is_some_and(|own| node.host().parse() == Ok(own));
        node.id.get() == id.get()
            && port(&node.name) == port(name)
            && (node.name == name || node.host() == known.me || is_own_address)
    }
}

/// Replaces the errors about addresses whose texts name a file or a remedy of the daemon.
fn for_program(why: StartError) -> StartError {
    let text = if let StartError::Local(LocalError::Loopback { name, address }) = why {
        format!(
            "voter {name} has the loopback address {address}, which other hosts cannot reach: \
             list it with an address that they can reach, or all voters with loopback addresses"
        )
    } else if let StartError::Addresses { why, .. } = why {
        if let AddressError::Shared { address, first, second } = why {
            format!(
                "voters {first} and {second} are both at {address}: give them ports that differ \
                 by at least 2"
            )
        } else {
            why.to_string()
        }
    } else {
        return why;
    };
    StartError::Unconfigured(text)
}
