//! Defines which changes of the configuration take effect without a restart.
//!
//! This must match the daemon: a change is live only if the daemon applies it together with a new
//! version. Effective values are compared, not the text. If a port was the default and is now
//! configured explicitly, nothing changes.

use core::net::IpAddr;
use core::num::NonZeroU32;
use core::time::Duration;

use super::{Consequence, Effect, Values, origin, tag};
use crate::cluster::Cluster;
use crate::cluster::nodes::ClusterNode;
use crate::cluster::ring::{Key, Ring};
use crate::cluster::schema::{self, Applies};
use crate::error::{Problem, Severity};
use crate::load::Configuration;

/// The old and the new configuration.
#[derive(Clone, Copy)]
pub(super) struct Context<'a> {
    pub(super) old: &'a Cluster,
    pub(super) new: &'a Cluster,
}

const NEW_RING: &str = "nodes with the old and the new value could not communicate";

impl Context<'_> {
    /// The effect of a changed key or object. `names` are the element names below `cluster`.
    pub(super) fn effect(
        &self,
        names: &[&str],
        key: Option<&str>,
        values: &Values,
        name: Option<&str>,
    ) -> Effect {
        match (names, key) {
            ([], Some("name")) => self.identity(),
            ([], Some("uuid")) if self.old.uuid == self.new.uuid => unchanged(),
            ([], Some("uuid")) => Effect::Restart(
                "the stored state of the nodes belongs to this uuid; keep the attribute as it is"
                    .into(),
            ),
            ([], Some("config_version")) => {
                Effect::Live("the version that all nodes agree on".into())
            }
            (["cman"], Some("upgrading")) if self.old.id != self.new.id => self.identity(),
            (["cman"], Some(key)) => self.cman(key),
            (["cman", "multicast"], _) => self.network(),
            (["totem"], Some("keyfile" | "key")) => self.key(),
            (["totem"], Some(key)) => self.totem(key),
            (["clusternodes", "clusternode"], key) => {
                self.node(key, values.old.as_deref(), values.new.as_deref(), name)
            }
            (["clusternodes", "clusternode", "altname", ..], _) => {
                Effect::Live("nodes change their links without an interruption".into())
            }
            (
                ["clusternodes", "clusternode", ..]
                | ["fencedevices" | "fence_daemon" | "fence_xvmd", ..],
                _,
            ) => kept("read by the fence daemon"),
            (["logging", ..], _) => self.logging(),
            (["rm", ..], _) => kept("read by the resource manager"),
            (["files", ..], _) => kept("read by cluster-files"),
            (["alerts", ..], _) => kept("read by cluster-monitor alerts"),
            (["quorumd", ..], _) => kept("read by the quorum disk daemon"),
            (["dlm" | "gfs_controld" | "clvmd" | "group", ..], _) => {
                kept("read by the lock managers")
            }
            (["quorum", "device"], Some("votes")) => Effect::Live(self.quorum()),
            (["quorum", "device"], Some("timeout")) => {
                Effect::Live("applies from the next poll".into())
            }
            (["quorum", "device"], Some("sync_timeout")) => {
                Effect::Live("applies from the next loss of a member".into())
            }
            (["witness", ..] | ["quorum", "device", "witness", ..], _) => Effect::Live(
                "the vote of the previous witness or quorum device no longer counts".into(),
            ),
            (["quorum", ..], _) => kept("read by corosync-qdevice"),
            (_, _) => kept("not used"),
        }
    }

    fn cman(&self, key: &str) -> Effect {
        match schema::cman::applies(key) {
            Applies::Live(what) => Effect::Live(what.to_owned()),
            Applies::NextStart(what) => Effect::NextStart(what.to_owned()),
            Applies::Never => kept("not used"),
            Applies::AsQuorum => Effect::Live(self.quorum()),
            Applies::AsNetwork => self.network(),
            Applies::AsIdentity => self.identity(),
            Applies::AsKey => self.key(),
        }
    }

    fn identity(&self) -> Effect {
        if (&self.old.name, self.old.id) == (&self.new.name, self.new.id) {
            return unchanged();
        }
        Effect::Restart(
            "a running cluster cannot change its name or id; stop it on all nodes first".into(),
        )
    }

    fn network(&self) -> Effect {
        let wires = |cluster: &Cluster| (cluster.ring.transport, cluster.ring.port);
        if wires(self.old) == wires(self.new) {
            unchanged()
        } else {
            Effect::Restart(NEW_RING.into())
        }
    }

    /// Implements the two steps of [`Ring::next_key`].
    fn key(&self) -> Effect {
        let (old, new) = (&self.old.ring, &self.new.ring);
        let next = |ring: &Ring| ring.next_key.clone().map(Key::File);
        if old.key != new.key {
            if next(old) == Some(new.key.clone()) {
                return Effect::Live(
                    "all nodes encrypt with the next key, and discard the old one afterwards"
                        .into(),
                );
            }
            return Effect::Restart(
                "nodes with the old and the new key could not communicate; set next_keyfile to \
                 the new file first, and keyfile one version later"
                    .into(),
            );
        }
        match (&old.next_key, &new.next_key) {
            (old, new) if old == new => unchanged(),
            (_, Some(_)) => Effect::Live(
                "all nodes read this key and accept packets that use it; the next version can set \
                 it as keyfile"
                    .into(),
            ),
            (_, None) => Effect::Live("the next key is discarded".into()),
        }
    }

    fn totem(&self, key: &str) -> Effect {
        let (old, new) = (&self.old.ring, &self.new.ring);
        let times = |ring: &Ring| {
            let timers = &ring.timers;
            Some(match key {
                "token" => Some(timers.token),
                "join" => Some(timers.join),
                "consensus" => Some(timers.consensus),
                "merge" => Some(timers.merge),
                "token_retransmit" => timers.token_retransmit,
                "hold" => timers.hold,
                _ => return None,
            })
        };
        if let (Some(was), Some(is)) = (times(old), times(new)) {
            if was == is {
                return unchanged();
            }
            let meaning = if key == "token" { silence(new.timers.token) } else { String::new() };
            let separator = if meaning.is_empty() { "" } else { "; " };
            return Effect::Live(format!(
                "{key} {} -> {}{separator}{meaning}",
                time(was),
                time(is)
            ));
        }
        match key {
            "window_size" | "max_messages" => Effect::Live(format!(
                "messages per token rotation, from all nodes and from one: {} -> {}",
                flow(old),
                flow(new)
            )),
            "netmtu" if old.limits.netmtu == new.limits.netmtu => unchanged(),
            "netmtu" => Effect::Restart(
                "a running node cannot change its packet size; restart the nodes one by one".into(),
            ),
            _ => kept("this ring has no such setting"),
        }
    }

    fn node(
        &self,
        key: Option<&str>,
        old: Option<&str>,
        new: Option<&str>,
        name: Option<&str>,
    ) -> Effect {
        let name = name.unwrap_or("without name");
        let running = "a running node keeps its name and id until it restarts";
        let is_moved = old.zip(new).is_some_and(|(old, new)| changes_address(old, new));
        match (key, old, new) {
            (None, None, _) => Effect::Live(format!(
                "node {name} is added, and offline until it joins; {}",
                self.quorum()
            )),
            (None, _, None) => Effect::Live(format!(
                "node {name} is removed once it is offline; {}",
                self.quorum()
            )),
            (Some("votes"), ..) => Effect::Live(format!("votes of node {name}; {}", self.quorum())),
            (Some("name"), ..) if is_moved => Effect::Live(format!("the new address of {name}")),
            (Some("name" | "nodeid"), ..) => Effect::NextStart(running.into()),
            (Some("weight"), ..) => kept("read by the lock managers"),
            (Some("standby"), ..) => kept("read by the resource manager"),
            (..) => kept("not used"),
        }
    }

    fn logging(&self) -> Effect {
        if self.old.logging == self.new.logging {
            return unchanged();
        }
        Effect::Live("the new settings apply immediately".into())
    }

    /// Quorum with all nodes online, as text.
    fn quorum(&self) -> String {
        let (old, new) = (quorum(self.old), quorum(self.new));
        if old == new {
            format!("quorum stays {} of {}", new.0, new.1)
        } else {
            format!("quorum {} of {} -> {} of {}", old.0, old.1, new.0, new.1)
        }
    }

    /// All effective values that change.
    pub(super) fn consequences(&self) -> Vec<Consequence> {
        let mut found = Vec::new();
        let mut compare = |what: &str, old: String, new: String, meaning: String| {
            if old != new {
                found.push(Consequence { what: what.to_owned(), old, new, meaning });
            }
        };
        let (old, new) = (&self.old.ring.timers, &self.new.ring.timers);
        let none = String::new;
        compare("token timeout", time(old.token), time(new.token), silence(new.token));
        compare("consensus timeout", time(old.consensus), time(new.consensus), none());
        compare("join timeout", time(old.join), time(new.join), none());
        compare("merge timeout", time(old.merge), time(new.merge), none());
        let count = |cluster: &Cluster| cluster.nodes.len().to_string();
        compare("nodes", count(self.old), count(self.new), none());
        let votes = |cluster: &Cluster| votes(cluster).to_string();
        compare("votes of all nodes", votes(self.old), votes(self.new), none());
        let expected = |cluster: &Cluster| cluster.voting.expected_votes.to_string();
        compare("expected votes", expected(self.old), expected(self.new), none());
        let majority = |cluster: &Cluster| quorum(cluster).0.to_string();
        let when = "with all nodes online".to_owned();
        compare("quorum", majority(self.old), majority(self.new), when);
        found
    }
}

/// An error if the node `me` has another name or id in the new configuration. A node that is
/// missing there stays a member until it leaves. A node that is named by its address can get
/// another one.
pub(super) fn own_node(
    old: &Configuration,
    new: &Configuration,
    me: NonZeroU32,
) -> Option<Problem> {
    let by_id = |cluster: &Cluster| cluster.nodes.iter().find(|node| node.id == me).cloned();
    let mine: ClusterNode = by_id(&old.cluster)?;
    let other = match by_id(&new.cluster) {
        Some(same) if same.name == mine.name || changes_address(&mine.name, &same.name) => {
            return None;
        }
        Some(renamed) => renamed,
        None => new.cluster.node(&mine.name)?.clone(),
    };
    let at = origin(&new.tree, Some(other.object), None);
    Some(Problem {
        severity: Severity::Error,
        source: at.source,
        line: at.line,
        column: at.column,
        path: new.tree.path(other.object).to_string(),
        what: format!(
            "{} needs a restart: node {} with id {me} is running and cannot change its name or id",
            tag(&new.tree, other.object),
            mine.name,
        ),
        expected: Some(format!("name=\"{}\" nodeid=\"{me}\"", mine.name)),
        misspelled: false,
        hazard: None,
    })
}

/// Whether a node with this new name only gets another address, because both names are addresses.
#[must_use]
pub fn changes_address(old: &str, new: &str) -> bool {
    [old, new].iter().all(|name| name.parse::<IpAddr>().is_ok())
}

fn kept(reader: &str) -> Effect {
    Effect::Kept(reader.to_owned())
}

fn unchanged() -> Effect {
    kept("this is already the effective value")
}

fn silence(token: Duration) -> String {
    let seconds = token.as_secs_f64();
    format!("a node without a response is lost after {seconds} s")
}

/// Milliseconds, as in the configuration.
fn time(time: impl Into<Option<Duration>>) -> String {
    time.into().map_or_else(|| "default".to_owned(), |time| format!("{} ms", time.as_millis()))
}

fn flow(ring: &Ring) -> String {
    let number = |limit: Option<u32>| limit.map_or_else(|| "default".to_owned(), |n| n.to_string());
    format!("{} and {}", number(ring.limits.window_size), number(ring.limits.max_messages))
}

fn votes(cluster: &Cluster) -> u32 {
    cluster.nodes.iter().fold(0_u32, |sum, node| sum.saturating_add(node.votes))
}

/// Votes needed for a quorum with all nodes online, and the total.
fn quorum(cluster: &Cluster) -> (u32, u32) {
    let all = votes(cluster).max(cluster.voting.expected_votes);
    if cluster.voting.two_node && cluster.nodes.len() <= 2 {
        return (1, all);
    }
    (all / 2 + 1, all)
}
