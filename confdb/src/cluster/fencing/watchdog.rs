//! The fence device `watchdog`: a lost node is reset by its own watchdog.
//!
//! This works only if a lost node loses its quorum. With two nodes and no third vote, either both
//! stay quorate and none is reset, or the remaining one is reset as well.

use core::time::Duration;

use super::{descendants, text};
use crate::cluster::Cluster;
use crate::cluster::reader::Reader;
use crate::error::Fault;
use crate::tree::{Handle, Tree};

/// Name of the device, which needs no `fencedevice`.
pub const DEVICE: &str = "watchdog";

/// Fence agent of the device.
pub const AGENT: &str = "fenced_watchdog";

/// Shortest timeout of a watchdog that is set by default.
const MIN_TIMEOUT: Duration = Duration::from_secs(10);

/// Timeout of the watchdogs if none is configured, in a cluster without `pause_grace`.
#[must_use]
pub fn default_timeout(token: Duration) -> Duration {
    default_timeout_with_grace(token, Duration::ZERO)
}

/// Timeout of the watchdogs if none is configured. `grace` is the `pause_grace`, or zero.
#[must_use]
pub fn default_timeout_with_grace(token: Duration, grace: Duration) -> Duration {
    safe_timeout(token, grace).max(MIN_TIMEOUT)
}

/// Shortest timeout, in whole seconds, with which the loss of a node does not reset the others.
/// Messages are delayed until the node is given up, and by up to a token timeout for the new ring.
/// Half of that is added as a reserve.
fn safe_timeout(token: Duration, grace: Duration) -> Duration {
    let delay = token.max(grace).saturating_add(token);
    let seconds = (delay.as_millis() * 3).div_ceil(2000);
    Duration::from_secs(u64::try_from(seconds).unwrap_or(u64::MAX))
}

/// Refuses watchdogs that would reset no node or all nodes, and warns about short timeouts.
pub(in crate::cluster) fn check(reader: &mut Reader<'_>, object: Handle, cluster: &Cluster) {
    let tree = reader.tree();
    let devices = devices(tree, object);
    let Some(&first) = devices.first() else { return };
    let voting = &cluster.voting;
    let third = cluster.quorum_disk.is_some() || voting.device_votes.is_some();
    if voting.two_node || cluster.nodes.len() == 2 && !third {
        let what = "two nodes without a third vote cannot fence each other with watchdogs";
        let expected = "a quorum disk, a witness (cluster witness add), or a third node";
        return reader.error(Some(first), Some("name"), Fault::new(what).expected(expected));
    }
    let common = descendants(tree, object, &["fencedevices", "fencedevice"]);
    let common = common.filter(|it| text(tree, *it, "agent").is_some_and(|agent| is_agent(&agent)));
    let least = safe_timeout(cluster.ring.timers.token, cluster.ring.timers.grace);
    for device in common.chain(devices) {
        let Some(value) = text(tree, device, "timeout") else { continue };
        let seconds = value.parse().map_or(Duration::ZERO, Duration::from_secs);
        if seconds < least {
            let what = format!(
                "after the loss of a node, messages may be delayed for longer than {value} s: the \
                 watchdogs would reset the other nodes"
            );
            let fault = Fault::new(what).expected(format!("at least {}", least.as_secs()));
            reader.warning(Some(device), Some("timeout"), fault);
        }
    }
}

/// Whether any node is fenced by its watchdog.
pub(in crate::cluster) fn is_used(tree: &Tree, cluster: Handle) -> bool {
    !devices(tree, cluster).is_empty()
}

fn devices(tree: &Tree, cluster: Handle) -> Vec<Handle> {
    let path = ["clusternodes", "clusternode", "fence", "method", "device"];
    descendants(tree, cluster, &path).filter(|it| is_watchdog(tree, cluster, *it)).collect()
}

fn is_agent(agent: &str) -> bool {
    agent.rsplit('/').next() == Some(AGENT)
}

/// Whether the `device` of a node is a watchdog. Its own attributes come first, as in `fenced`.
fn is_watchdog(tree: &Tree, cluster: Handle, device: Handle) -> bool {
    if let Some(agent) = text(tree, device, "agent").filter(|it| !it.trim().is_empty()) {
        return is_agent(&agent);
    }
    let name = text(tree, device, "name").unwrap_or_default();
    let mut known = descendants(tree, cluster, &["fencedevices", "fencedevice"]);
    let common = known.find(|it| text(tree, *it, "name").is_some_and(|other| other == name));
    match common {
        Some(common) => text(tree, common, "agent").is_some_and(|agent| is_agent(&agent)),
        None => name == DEVICE,
    }
}

#[cfg(test)]
mod tests {
    use core::time::Duration;

    use super::{default_timeout, default_timeout_with_grace};
    use crate::load::configuration;

    /// Errors and warnings for a cluster whose nodes have watchdogs.
    fn problems(nodes: u32, device: &str, more: &str) -> String {
        let node = |id: u32| {
            format!(
                "<clusternode name=\"n{id}\" nodeid=\"{id}\"><fence><method name=\"m\"><device \
                 name=\"watchdog\" {device}/></method></fence></clusternode>"
            )
        };
        let nodes: String = (1..=nodes).map(node).collect();
        let text = format!(
            "<cluster name=\"c\" config_version=\"1\"><totem token=\"3000\"/>{more}<clusternodes>\
             {nodes}</clusternodes></cluster>"
        );
        let read = configuration("f", text.as_bytes());
        let problems = read.map_or_else(|problems| problems, |read| read.warnings);
        problems.iter().map(|problem| format!("{problem}\n")).collect()
    }

    #[test]
    fn watchdogs_need_a_third_vote() {
        let refused = "two nodes without a third vote cannot fence each other with watchdogs";
        assert!(problems(2, "", "").contains(refused));
        let cman = "<cman two_node=\"1\" expected_votes=\"1\"/>";
        assert!(problems(2, "", cman).contains(refused));
        let disk = "<cman expected_votes=\"3\"/><quorumd label=\"x\" votes=\"1\" tko=\"2\"/>";
        assert!(!problems(2, "", disk).contains(refused));
        assert_eq!(problems(3, "path=\"/dev/watchdog1\"", ""), "");
    }

    #[test]
    fn watchdogs_must_outlast_the_loss_of_a_node() {
        assert!(problems(3, "timeout=\"8\"", "").contains("would reset the other nodes"));
        assert_eq!(problems(3, "timeout=\"9\"", ""), "");
        let seconds = |token| default_timeout(Duration::from_secs(token)).as_secs();
        assert_eq!([seconds(1), seconds(10)], [10, 30]);
    }

    #[test]
    fn watchdogs_must_outlast_the_pause_grace() {
        let grace = "<cman pause_grace=\"15\"/>";
        assert!(problems(3, "timeout=\"26\"", grace).contains("would reset the other nodes"));
        assert_eq!(problems(3, "timeout=\"27\"", grace), "");
        let [token, grace] = [3, 15].map(Duration::from_secs);
        assert_eq!(default_timeout_with_grace(token, grace).as_secs(), 27);
    }
}
