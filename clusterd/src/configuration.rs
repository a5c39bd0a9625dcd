//! The configuration of an embedded node, as the text that nodes compare and send to each other.

use std::collections::BTreeMap;
use std::time::Duration;

use confdb::edit::{Document, Element};
use confdb::tree::Handle;

use crate::Error;

pub(crate) const DEFAULT_PORT: u16 = 5405;
pub(crate) const DEFAULT_FAILURE_TIMEOUT: Duration = Duration::from_millis(300);

/// Name of the text in messages.
pub(crate) const SOURCE: &str = "the settings of the program";

/// Settings that must be the same on all nodes.
#[derive(Clone, Debug)]
pub(crate) struct Configuration {
    pub(crate) cluster: String,
    pub(crate) voters: BTreeMap<u32, String>,
    pub(crate) port: u16,
    pub(crate) failure_timeout: Duration,
}

impl Configuration {
    pub(crate) fn new(cluster: &str) -> Self {
        Self {
            cluster: cluster.to_owned(),
            voters: BTreeMap::new(),
            port: DEFAULT_PORT,
            failure_timeout: DEFAULT_FAILURE_TIMEOUT,
        }
    }

    /// Returns version 1 of the text. A node takes over any later version from the cluster.
    pub(crate) fn text(&self) -> Result<String, Error> {
        let escaped = |value: &str| confdb::edit::escaped(value).map_err(invalid);
        let (name, port) = (escaped(&self.cluster)?, self.port);
        let token = self.failure_timeout.as_millis();
        let (join, consensus) = ((token / 10).clamp(1, 60), token / 2);
        let mut text = format!(
            "<cluster name=\"{name}\" config_version=\"1\">\n  \
             <cman transport=\"udpu\" port=\"{port}\"/>\n  \
             <totem token=\"{token}\" join=\"{join}\" consensus=\"{consensus}\"/>\n  \
             <clusternodes>\n"
        );
        for (id, host) in &self.voters {
            text += &format!("    <clusternode name=\"{}\" nodeid=\"{id}\"/>\n", escaped(host)?);
        }
        Ok(text + "  </clusternodes>\n</cluster>\n")
    }
}

/// Another version of the configuration.
#[derive(Debug)]
pub(crate) struct Proposal {
    pub(crate) text: String,
    /// Whether the cluster may lose quorum. A single node has none until a second one starts.
    pub(crate) force: bool,
}

/// Returns the next version of a text, in which node `id` has this host, or is absent without one.
/// Returns `None` if that is so already.
pub(crate) fn with_voter(
    text: &[u8],
    id: u32,
    host: Option<&str>,
) -> Result<Option<Proposal>, Error> {
    let unreadable = || invalid("the configuration in use is not a cluster.conf");
    let cluster = confdb::load::configuration(SOURCE, text).map_err(|_| unreadable())?.cluster;
    let index = cluster.nodes.iter().position(|node| node.id.get() == id);
    let mut document = Document::parse(SOURCE, text).map_err(|_| unreadable())?;
    let child = |document: &Document, parent, name, index| {
        document.tree().children_named(parent, name).nth(index).ok_or_else(unreadable)
    };
    let root = child(&document, Handle::ROOT, "cluster", 0)?;
    let list = child(&document, root, "clusternodes", 0)?;
    match (index, host) {
        (None, None) => return Ok(None),
        (Some(index), Some(host)) if cluster.nodes[index].name == host => return Ok(None),
        (Some(index), Some(_)) => {
            return Err(invalid(format!("node {id} is {} already", cluster.nodes[index].name)));
        }
        (Some(index), None) => document.remove(child(&document, list, "clusternode", index)?),
        (None, Some(host)) => {
            let node = Element::new("clusternode").key("name", host).key("nodeid", &id.to_string());
            document.append(list, &node)
        }
    }
    .map_err(invalid)?;
    let root = child(&document, Handle::ROOT, "cluster", 0)?;
    let version = u64::from(cluster.config_version) + 1;
    document.set(root, "config_version", &version.to_string()).map_err(invalid)?;
    Ok(Some(Proposal { text: document.text(), force: cluster.nodes.len() == 1 }))
}

fn invalid(why: impl std::fmt::Display) -> Error {
    Error::Invalid(why.to_string())
}
