//! The typed configuration of embedded nodes, and the document that the node derives from it.
//!
//! Nodes compare the document by its digest and send it to each other, and clients can read it. It
//! must stay the same in all releases, byte for byte.

use std::collections::BTreeMap;
use std::time::Duration;

use confdb::dump::to_xml;
use confdb::{Handle, Tree, TreeError};

const DEFAULT_PORT: u16 = 5405;
pub const DEFAULT_FAILURE_TIMEOUT: Duration = Duration::from_millis(300);

/// Name of the configuration in messages.
pub const SOURCE: &str = "the settings of the program";

/// Settings that must be the same on all nodes.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Configuration {
    pub cluster: String,
    /// 1 for the voters of the program. Each change at run time adds 1.
    pub version: u32,
    /// The announced address of each voter: a host, with or without a port.
    pub voters: BTreeMap<u32, String>,
    pub port: u16,
    pub failure_timeout: Duration,
}

impl Configuration {
    #[must_use]
    pub fn new(cluster: &str) -> Self {
        Self {
            cluster: cluster.to_owned(),
            version: 1,
            voters: BTreeMap::new(),
            port: DEFAULT_PORT,
            failure_timeout: DEFAULT_FAILURE_TIMEOUT,
        }
    }

    /// Reads a result of [`Configuration::text`]. Returns `None` for the file of a daemon.
    #[must_use]
    pub fn parse(text: &[u8]) -> Option<Self> {
        InUse::read(text).embedded().cloned()
    }

    /// Returns the document.
    ///
    /// # Errors
    /// A name is too long, or has a character that the document cannot contain.
    pub fn text(&self) -> Result<String, TreeError> {
        let tree = self.tree()?;
        let xml = to_xml(&tree, tree.children(Handle::ROOT)[0])?;
        // The document has no declaration, and is indented with blanks. Tabs in values are escaped.
        Ok(xml.split_inclusive('\n').skip(1).map(|line| line.replace('\t', "  ")).collect())
    }

    /// Builds the tree that the node starts with. The document has the same objects and keys.
    pub(crate) fn tree(&self) -> Result<Tree, TreeError> {
        let mut tree = Tree::new(SOURCE);
        let mut add = |parent: Handle, name: &str, keys: &[(&str, String)]| {
            let object = tree.create(parent, name)?;
            for (key, value) in keys {
                tree.set(object, key, value.as_str().into())?;
            }
            Ok::<_, TreeError>(object)
        };
        let keys = [("name", self.cluster.clone()), ("config_version", self.version.to_string())];
        let cluster = add(Handle::ROOT, "cluster", &keys)?;
        let keys = [("transport", "udpu".to_owned()), ("port", self.port.to_string())];
        add(cluster, "cman", &keys)?;
        let token = self.failure_timeout.as_millis();
        let (join, consensus) = ((token / 10).clamp(1, 60), token / 2);
        let timers = [("token", token), ("join", join), ("consensus", consensus)];
        add(cluster, "totem", &timers.map(|(key, millis)| (key, millis.to_string())))?;
        let nodes = add(cluster, "clusternodes", &[])?;
        for (id, name) in &self.voters {
            add(nodes, "clusternode", &[("name", name.clone()), ("nodeid", id.to_string())])?;
        }
        Ok(tree)
    }
}

/// The configuration that a cluster uses.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum InUse {
    Embedded(Configuration),
    /// The file of daemons, with its token timeout if it can be read.
    Daemons(Option<Duration>),
}

impl InUse {
    /// Reads a document that the cluster has distributed.
    #[must_use]
    pub fn read(text: &[u8]) -> Self {
        let Ok(loaded) = confdb::load::configuration(SOURCE, text) else {
            return Self::Daemons(None);
        };
        let cluster = loaded.cluster;
        let configuration = Configuration {
            cluster: cluster.name,
            version: cluster.config_version,
            voters: cluster.nodes.into_iter().map(|node| (node.id.get(), node.name)).collect(),
            port: cluster.ring.port,
            failure_timeout: cluster.ring.timers.token,
        };
        if configuration.text().is_ok_and(|own| own.as_bytes() == text) {
            Self::Embedded(configuration)
        } else {
            Self::Daemons(Some(configuration.failure_timeout))
        }
    }

    #[must_use]
    pub const fn embedded(&self) -> Option<&Configuration> {
        match self {
            Self::Embedded(configuration) => Some(configuration),
            Self::Daemons(_) => None,
        }
    }

    #[must_use]
    pub const fn failure_timeout(&self) -> Option<Duration> {
        match self {
            Self::Embedded(configuration) => Some(configuration.failure_timeout),
            Self::Daemons(timeout) => *timeout,
        }
    }
}

#[cfg(test)]
mod tests;
