//! Generates a configuration for a node that has none (`cman_tool join -X`). Such a node can only
//! join nodes that were given the same cluster name.

use std::net::IpAddr;
use std::num::NonZeroU32;

use client::names::addresses;

use crate::options::Options;

/// Default cluster name.
const CLUSTER: &str = "RHCluster";

/// Name of this configuration in error messages.
pub(super) const SOURCE: &str = "without configuration";

/// Why the options are not enough for a configuration.
#[derive(Debug, thiserror::Error)]
pub(super) enum GenerateError {
    #[error("two-node mode needs a configuration that names both nodes")]
    TwoNode,
    #[error("node {0:?} has no address to derive a node id from: set one")]
    NoAddress(String),
}

/// Text of a configuration that contains only this host.
///
/// # Errors
/// No node id was given and the node name has no address to derive one from, or two-node mode is
/// requested, which requires that both nodes are named.
pub(super) fn text(options: &Options) -> Result<String, GenerateError> {
    if options.before.two_node {
        return Err(GenerateError::TwoNode);
    }
    let hostname = nix::unistd::gethostname().unwrap_or_default();
    let name = options.node_name.clone().unwrap_or_else(|| hostname.to_string_lossy().into());
    let id = match options.before.node_id {
        Some(id) => id,
        None => {
            address(&name).and_then(id).ok_or_else(|| GenerateError::NoAddress(name.clone()))?
        }
    };
    let cluster = options.before.cluster_name.as_deref().unwrap_or(CLUSTER);
    Ok(format!(
        "<cluster name=\"{}\" config_version=\"1\"><cman expected_votes=\"1\"/><clusternodes>\
         <clusternode name=\"{}\" nodeid=\"{id}\" votes=\"1\"/></clusternodes></cluster>",
        quoted(cluster),
        quoted(&name),
    ))
}

fn address(name: &str) -> Option<IpAddr> {
    addresses(name).into_iter().find(|address| !address.is_loopback())
}

/// Node id derived from an address: an IPv4 address, or the last four bytes of an IPv6 address, in
/// native byte order as in CMAN.
fn id(address: IpAddr) -> Option<NonZeroU32> {
    let octets = match address {
        IpAddr::V4(address) => address.octets(),
        IpAddr::V6(address) => *address.octets().last_chunk()?,
    };
    NonZeroU32::new(u32::from_ne_bytes(octets))
}

/// Escapes an attribute value for XML.
fn quoted(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('"', "&quot;")
}

#[cfg(test)]
mod tests;
