//! Evaluates a text of the configuration for an embedded node.
//!
//! Unlike a daemon, such a node knows which entry it is, and reads no file. The name of a node may
//! end with a port, and the sockets may have another address than the name.

use std::net::{IpAddr, SocketAddr};

use confdb::cluster::nodes::ClusterNode;
use totem::NodeId;

use super::evaluate::{Evaluation, for_node};
use super::{StartError, names};
use crate::names::Known;
use crate::options::Options;
use crate::settings::KeySource;
use crate::settings::addresses::split_port;
use crate::shell::reload::memory::SOURCE;

/// The settings of an embedded node that are not in the text.
#[derive(Clone, Debug)]
pub(in crate::shell) struct Voter {
    pub(super) options: Options,
    pub(super) key: KeySource,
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
        let mut configuration = loaded.map_err(StartError::Configuration)?;
        for node in configuration.cluster.nodes.iter_mut().filter(|it| it.address.is_none()) {
            node.address = split_port(&node.name).map(|(host, _)| host.to_owned());
        }
        let (cluster, known) = (&configuration.cluster, running.map(|(_, known)| known));
        let is_own = |node: &&ClusterNode| match running {
            Some((id, _)) => node.id.get() == id.get(),
            None => Some(&node.name) == self.options.node_name.as_ref(),
        };
        let Some(own) = cluster.nodes.iter().find(is_own) else {
            let text = "it is running, and the list of voters does not contain it";
            return Err(StartError::Unconfigured(text.to_owned()));
        };
        let mut resolved = names::resolve(cluster, known);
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
        let new = for_node(&self.options, configuration, &me, resolved, Some(&self.key))?;
        Ok(Evaluation { addresses: new.addresses.with_bind_address(self.bind), ..new })
    }
}
