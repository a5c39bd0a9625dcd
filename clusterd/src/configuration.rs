//! The configuration of an embedded node, as the text that nodes compare and send to each other.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::Error;

pub(crate) const DEFAULT_PORT: u16 = 5405;
pub(crate) const DEFAULT_FAILURE_TIMEOUT: Duration = Duration::from_millis(300);

/// Name of the text in messages.
pub(crate) const SOURCE: &str = "the settings of the program";

/// Why a program cannot change the voters.
pub(crate) const NOT_EMBEDDED: &str =
    "the voters of a daemon are the nodes in its configuration file";

/// Settings that must be the same on all nodes.
#[derive(Clone, Debug)]
pub(crate) struct Configuration {
    pub(crate) cluster: String,
    /// 1 for the voters of the program. Each change at run time adds 1.
    pub(crate) version: u32,
    pub(crate) voters: BTreeMap<u32, String>,
    pub(crate) port: u16,
    pub(crate) failure_timeout: Duration,
}

impl Configuration {
    pub(crate) fn new(cluster: &str) -> Self {
        Self {
            cluster: cluster.to_owned(),
            version: 1,
            voters: BTreeMap::new(),
            port: DEFAULT_PORT,
            failure_timeout: DEFAULT_FAILURE_TIMEOUT,
        }
    }

    /// Reads a result of [`Configuration::text`]. Returns `None` for the file of a daemon.
    pub(crate) fn parse(text: &[u8]) -> Option<Self> {
        let cluster = confdb::load::configuration(SOURCE, text).ok()?.cluster;
        let configuration = Self {
            cluster: cluster.name,
            version: cluster.config_version,
            voters: cluster.nodes.into_iter().map(|node| (node.id.get(), node.name)).collect(),
            port: cluster.ring.port,
            failure_timeout: cluster.ring.timers.token,
        };
        configuration.text().is_ok_and(|own| own.as_bytes() == text).then_some(configuration)
    }

    /// Finds mistakes in the list of voters, which `confdb` would report by a line of the text.
    fn check_voters(&self) -> Result<(), Error> {
        let mut ids = BTreeMap::new();
        for (id, host) in &self.voters {
            let shown = text::printable(host);
            if host.matches(':').count() == 1 || host.starts_with('[') {
                return Err(invalid(format!(
                    "voter {id} is {shown}: give only a name or an IP address. All nodes use the \
                     same port, see Builder::port"
                )));
            }
            if let Some(other) = ids.insert(host, id) {
                return Err(invalid(format!(
                    "voters {other} and {id} are both {shown}: each needs its own address. On one \
                     machine, use 127.0.0.1, 127.0.0.2 and so on"
                )));
            }
        }
        Ok(())
    }

    /// A node takes over any later version of the text from the cluster.
    pub(crate) fn text(&self) -> Result<String, Error> {
        self.check_voters()?;
        let escaped = |value: &str| confdb::edit::escaped(value).map_err(invalid);
        let (name, version, port) = (escaped(&self.cluster)?, self.version, self.port);
        let token = self.failure_timeout.as_millis();
        let (join, consensus) = ((token / 10).clamp(1, 60), token / 2);
        let mut text = format!(
            "<cluster name=\"{name}\" config_version=\"{version}\">\n  \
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
    /// The voters before the change, ascending.
    pub(crate) before: Vec<u32>,
}

/// The token timeout in the text of an embedded node or a daemon.
pub(crate) fn failure_timeout(text: &[u8]) -> Option<Duration> {
    Some(confdb::load::configuration(SOURCE, text).ok()?.cluster.ring.timers.token)
}

/// Returns the next version of a text, in which node `id` has this host, or is absent without one.
/// Returns `None` if that is so already.
pub(crate) fn with_voter(
    text: &[u8],
    id: u32,
    host: Option<&str>,
) -> Result<Option<Proposal>, Error> {
    let mut configuration = Configuration::parse(text).ok_or_else(|| invalid(NOT_EMBEDDED))?;
    let before: Vec<u32> = configuration.voters.keys().copied().collect();
    let force = before.len() == 1;
    let previous = match host {
        Some(host) => configuration.voters.insert(id, host.to_owned()),
        None => configuration.voters.remove(&id),
    };
    match (previous.as_deref(), host) {
        (previous, host) if previous == host => return Ok(None),
        (Some(previous), Some(_)) => {
            return Err(invalid(format!("node {id} is {previous} already")));
        }
        (_, _) => configuration.version += 1,
    }
    Ok(Some(Proposal { text: configuration.text()?, force, before }))
}

fn invalid(why: impl std::fmt::Display) -> Error {
    Error::Invalid(why.to_string())
}
