//! The state of the cluster daemon of this host, `clusterd` or Corosync, for its report.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::{Duration, SystemTime};

use client::map::Value;
use client::{Connection, Error, Link, Map, Node, NodeState};
use health::corosync::CorosyncState;
use health::picture::Picture;

use crate::cluster::NAME;
use crate::cluster::host_report::{Daemon, PeerPath};

const REPLY_TIMEOUT: Duration = Duration::from_secs(10);

/// Time that a daemon needs to test the paths to a new member, in seconds.
const PATH_TEST: i64 = 15;

/// Prefix of the statistics with the longest silence of a node, whose id follows.
const SILENCES: &str = "stats.longest_silence_ms.";

/// Unix time in milliseconds.
pub(in crate::cluster) fn now() -> i64 {
    let since = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    i64::try_from(since.as_millis()).unwrap_or(i64::MAX)
}

/// State of the daemon, and the configuration that it uses. Only root may read that.
pub(in crate::cluster) fn clusterd(socket: &Path) -> Option<(Daemon, Option<Vec<u8>>)> {
    let mut daemon = Connection::open_within(socket, NAME, Some(REPLY_TIMEOUT)).ok()?;
    let picture = Picture::take(&mut daemon).ok()?;
    let running = daemon.running().ok().map(|running| running.text.to_vec());
    let device_unregistered = matches!(daemon.device(), Ok(None));
    let silences = silences(&mut daemon, &picture.nodes);
    let state = state(picture, daemon.welcome().daemon.clone());
    Some((Daemon { device_unregistered, silences, ..state }, running))
}

/// The longest silences by the name of the node. Missing ones are shown as unknown.
fn silences(daemon: &mut Connection, nodes: &[Node]) -> BTreeMap<String, u64> {
    let page = daemon.map_list(Map::Statistics, SILENCES, "");
    let named = page.into_iter().flat_map(|it| it.entries).filter_map(|entry| {
        let id: u32 = entry.key.strip_prefix(SILENCES)?.parse().ok()?;
        let Value::U64(millis) = entry.value else { return None };
        Some((nodes.iter().find(|node| node.id == id)?.name.clone(), millis))
    });
    named.collect()
}

/// The value of [`client::map::UNUSED`]; empty if no daemon with that key runs.
pub(in crate::cluster) fn unused(socket: &Path) -> String {
    let Ok(mut daemon) = Connection::open(socket, NAME) else { return String::new() };
    match daemon.map_get(Map::Keys, client::map::UNUSED) {
        Ok(value) => value.as_text().unwrap_or_default().to_owned(),
        Err(Error::Refused { .. }) => String::new(),
        Err(why) => format!("this is not known, because {why}"),
    }
}

/// The state of a cluster that runs Corosync, as this host sees it.
pub(in crate::cluster) fn corosync() -> Option<Daemon> {
    let CorosyncState { mut picture, links } = CorosyncState::take().ok()?;
    // Knet does not count the headers of its packets, so its MTU cannot be compared.
    picture.status.ways.iter_mut().for_each(|path| path.fits = 0);
    Some(state(picture, links.release.unwrap_or_default()))
}

fn state(Picture { status, nodes }: Picture, release: String) -> Daemon {
    let members = nodes.iter().filter(|node| node.state == NodeState::Member);
    let foreign = status.counters.iter().find(|(name, _)| name == "foreign_packets");
    let known = |node: &Node| Some((node.name.clone(), status.releases.get(&node.id)?.clone()));
    Daemon {
        releases: nodes.iter().filter_map(known).collect(),
        release,
        members: members.map(|node| node.name.clone()).collect(),
        cluster: status.cluster,
        version: status.config_version,
        quorate: status.quorum.quorate,
        device_votes: status.quorum.device,
        device_unregistered: false,
        has_old_key: status.counters.iter().any(|(name, _)| name == "old_key"),
        lacks_key: status.key.refused_by != 0 || !status.key.unrelated.is_empty(),
        has_agreed_key: status.key.agreed,
        has_exposed_key: status.key.changing || !status.key.former_nodes.is_empty(),
        foreign_packets: foreign.map_or(0, |(_, packets)| *packets),
        waits: status.waits,
        silences: BTreeMap::new(),
        paths: tested(&status.ways, &status.links, &nodes)
            .filter_map(|it| peer_path(it, &nodes))
            .collect(),
    }
}

/// The paths that the daemon has tested. No answer of a member that has just joined proves nothing.
fn tested<'w>(
    paths: &'w [client::PeerPath],
    links: &[Link],
    nodes: &[Node],
) -> impl Iterator<Item = &'w client::PeerPath> {
    let now = now() / 1000;
    let is_recent = move |since: i64| now.saturating_sub(since) < PATH_TEST;
    let is_new = move |path: &client::PeerPath| {
        let mut links = links.iter().filter(|link| link.way.node == path.node).peekable();
        let new = |link: &Link| link.outages == 0 && is_recent(link.since);
        // The node may have been configured, but absent, for a long time.
        let joined = nodes.iter().find(|node| node.id == path.node).and_then(|node| node.joined);
        joined.is_some_and(is_recent) || links.peek().is_some() && links.all(new)
    };
    paths.iter().filter(move |path| path.answers || path.hears || !is_new(path))
}

fn peer_path(path: &client::PeerPath, nodes: &[Node]) -> Option<PeerPath> {
    let client::PeerPath { node, answers, copies, unheard, fits, hears } = *path;
    let node = nodes.iter().find(|it| it.id == node)?.name.clone();
    Some(PeerPath { node, hears, answers, copies, unheard, fits })
}

#[cfg(test)]
mod tests;
