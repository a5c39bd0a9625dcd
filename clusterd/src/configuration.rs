//! The configuration of an embedded node, as the text that nodes compare and send to each other.

use std::collections::BTreeMap;
use std::time::Duration;

use confdb::cluster::identity::{MAX_CLUSTER_NAME_LEN, check_cluster_name};
use confdb::cluster::nodes::{MAX_NODE_NAME_LEN, MAX_NODES, is_node_name};
use confdb::cluster::ring::{MAX_TIMEOUT, MIN_TOKEN_TIMEOUT};
use daemon::internal::split_port;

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
    /// The announced address of each voter: a host, with or without a port.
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

    /// Finds the mistakes that `confdb` would report by a line of the text, in the words of CMAN.
    fn check(&self) -> Result<(), Error> {
        let (name, timeout) = (text::printable(&self.cluster), self.failure_timeout);
        let timeouts = u128::from(MIN_TOKEN_TIMEOUT)..=u128::from(MAX_TIMEOUT);
        Err(invalid(if check_cluster_name(&self.cluster).is_err() {
            format!("the cluster name \"{name}\" needs 1 to {MAX_CLUSTER_NAME_LEN} printable bytes")
        } else if !timeouts.contains(&timeout.as_millis()) {
            format!("failure_timeout is {timeout:?}, and needs {MIN_TOKEN_TIMEOUT} ms to a day")
        } else if self.port < 2 {
            format!("port {} is too low: a node needs the port below it, too", self.port)
        } else if self.voters.len() > MAX_NODES {
            format!("there are {} voters, and at most {MAX_NODES} are possible", self.voters.len())
        } else if self.voters.contains_key(&0) {
            "a voter cannot have the id 0".to_owned()
        } else {
            return self.check_addresses();
        }))
    }

    fn check_addresses(&self) -> Result<(), Error> {
        let mut earlier: Vec<(u32, &str, u16)> = Vec::new();
        for (&id, name) in &self.voters {
            let is_plain = name.matches(':').count() != 1 && !name.starts_with('[');
            let address = if is_plain { Some((&**name, self.port)) } else { split_port(name) };
            let Some((host, port)) = address.filter(|_| is_node_name(name)) else {
                return Err(invalid(format!(
                    "voter {id} is \"{}\": give HOST, HOST:PORT or [IPV6]:PORT, with a port from \
                     2, without blanks, and in at most {MAX_NODE_NAME_LEN} bytes",
                    text::printable(name)
                )));
            };
            let overlaps = |it: &&(u32, &str, u16)| it.1 == host && it.2.abs_diff(port) < 2;
            if let Some((other, ..)) = earlier.iter().find(overlaps) {
                return Err(invalid(format!(
                    "voters {other} and {id} are both at {host}: give them ports that differ by at \
                     least 2, as in 127.0.0.1:7001 and 127.0.0.1:7003"
                )));
            }
            earlier.push((id, host, port));
        }
        Ok(())
    }

    /// A node takes over any later version of the text from the cluster.
    pub(crate) fn text(&self) -> Result<String, Error> {
        self.check()?;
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

#[cfg(test)]
mod tests;
