//! Checks and changes the configuration of an embedded node.

use std::collections::BTreeMap;

use confdb::cluster::identity::{MAX_CLUSTER_NAME_LEN, check_cluster_name};
use confdb::cluster::nodes::{MAX_NODE_NAME_LEN, MAX_NODES, is_node_name};
use confdb::cluster::ring::{MAX_TIMEOUT, MIN_TOKEN_TIMEOUT};
pub(crate) use daemon::configuration::{Configuration, DEFAULT_FAILURE_TIMEOUT, InUse};
use daemon::split_port;

use crate::Error;

/// Why a program cannot change the voters.
pub(crate) const NOT_EMBEDDED: &str =
    "the voters of a daemon are the nodes in its configuration file";

/// The nodes cannot send these to each other in a name, just like control characters.
const NONCHARACTERS: [char; 2] = ['\u{fffe}', '\u{ffff}'];

/// Finds the mistakes that the node would report in the words of CMAN.
pub(crate) fn check(configuration: &Configuration) -> Result<(), Error> {
    let Configuration { cluster, voters, port, failure_timeout: timeout, .. } = configuration;
    let name = text::printable(cluster);
    let timeouts = u128::from(MIN_TOKEN_TIMEOUT)..=u128::from(MAX_TIMEOUT);
    Err(invalid(if check_cluster_name(cluster).is_err() || cluster.contains(NONCHARACTERS) {
        format!("the cluster name \"{name}\" needs 1 to {MAX_CLUSTER_NAME_LEN} printable bytes")
    } else if !timeouts.contains(&timeout.as_millis()) {
        format!("failure_timeout is {timeout:?}, and needs {MIN_TOKEN_TIMEOUT} ms to a day")
    } else if *port < 2 {
        format!("port {port} is too low: a node needs the port below it, too")
    } else if voters.len() > MAX_NODES {
        format!("there are {} voters, and at most {MAX_NODES} are possible", voters.len())
    } else if voters.contains_key(&0) {
        "a voter cannot have the id 0".to_owned()
    } else {
        return check_addresses(voters, *port);
    }))
}

fn check_addresses(voters: &BTreeMap<u32, String>, default_port: u16) -> Result<(), Error> {
    let mut earlier: Vec<(u32, &str, u16)> = Vec::new();
    for (&id, name) in voters {
        let is_plain = name.matches(':').count() != 1 && !name.starts_with('[');
        let address = if is_plain { Some((&**name, default_port)) } else { split_port(name) };
        let is_name = is_node_name(name) && !name.contains(NONCHARACTERS);
        let Some((host, port)) = address.filter(|_| is_name) else {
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

/// Another version of the configuration.
#[derive(Debug)]
pub(crate) struct Proposal {
    pub(crate) configuration: Configuration,
    /// The voters before the change, ascending.
    pub(crate) before: Vec<u32>,
}

/// Returns the next version, in which node `id` has this host, or is absent without one. Returns
/// `None` if that is so already.
pub(crate) fn with_voter(
    in_use: &InUse,
    id: u32,
    host: Option<&str>,
) -> Result<Option<Proposal>, Error> {
    let mut configuration = in_use.embedded().ok_or_else(|| invalid(NOT_EMBEDDED))?.clone();
    let before: Vec<u32> = configuration.voters.keys().copied().collect();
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
    check(&configuration)?;
    Ok(Some(Proposal { configuration, before }))
}

fn invalid(why: impl std::fmt::Display) -> Error {
    Error::Invalid(why.to_string())
}

#[cfg(test)]
mod tests;
