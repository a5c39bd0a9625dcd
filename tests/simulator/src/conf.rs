//! Configuration files (`cluster.conf`) of simulated clusters.
//!
//! Each file has a different log file name, so that checks can distinguish files with the same
//! version number.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::sync::Arc;

use confdb::Cluster;
use confdb::load::corosync::Details;
use daemon::settings::{self, Overrides};
use daemon::stack::command::NodeEntry;
use quorum::Votes;
use totem::NodeId;

use crate::disk::Text;
use crate::plan::{Plan, Voting};

/// Changes of the votes compared to the plan.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct VoteChange {
    /// Number of additional nodes that never start, with one vote each.
    pub added: u32,
    /// Index of a node, and its new votes.
    pub votes: Option<(usize, u32)>,
    /// Expected votes; `None` for the sum of all votes.
    pub expected: Option<u32>,
    /// Leave two-node mode.
    pub strict: bool,
}

/// A configuration file with this version. `serial` distinguishes files of the same version.
#[must_use]
pub fn text(plan: &Plan, version: u64, serial: u64) -> Text {
    text_with(plan, version, serial, &VoteChange::default())
}

/// The same with changed votes.
#[must_use]
pub fn text_with(plan: &Plan, version: u64, serial: u64, change: &VoteChange) -> Text {
    let mut text = format!("<cluster name=\"simulated\" config_version=\"{version}\">\n");
    let two_node = plan.two_node && !change.strict && change.added == 0;
    let expected = change.expected.or(plan.voting.low_expected).filter(|_| !two_node);
    let two_node = if two_node { " two_node=\"1\" expected_votes=\"1\"" } else { "" };
    let expected = expected.map_or_else(String::new, |it| format!(" expected_votes=\"{it}\""));
    let keeps_out = plan.disallowed.is_some_and(|from| from <= version);
    let disallowed = if keeps_out { " disallowed=\"1\"" } else { "" };
    let _ = writeln!(text, "<cman cluster_id=\"46516\"{two_node}{expected}{disallowed}/>");
    let _ = writeln!(text, "<logging logfile=\"/var/log/{serial}\"/>\n<clusternodes>");
    let mut node = |id: u32, votes: u32| {
        let _ =
            writeln!(text, "<clusternode name=\"node{id}\" nodeid=\"{id}\" votes=\"{votes}\"/>");
    };
    for (index, machine) in plan.machines.iter().enumerate() {
        let other = change.votes.filter(|(of, _)| *of == index && !plan.two_node);
        node(machine.id.get(), other.map_or(machine.votes.get(), |(_, votes)| votes));
    }
    let highest = plan.machines.iter().map(|machine| machine.id.get()).max().unwrap_or(0);
    (1..=change.added).for_each(|number| node(highest + number, 1));
    text.push_str("</clusternodes>\n</cluster>\n");
    Arc::from(text.as_bytes())
}

/// The same file with another version.
#[must_use]
pub fn renumbered(text: &[u8], new: u64) -> Text {
    let [old, new] = [version(text), new].map(|it| format!("config_version=\"{it}\""));
    Arc::from(String::from_utf8_lossy(text).replace(&old, &new).as_bytes())
}

/// Parses a configuration file.
///
/// # Panics
/// If the file is incomplete. No daemon would start with it.
#[must_use]
pub fn read(text: &[u8]) -> Cluster {
    match confdb::load::configuration("cluster.conf", text) {
        Ok(read) => read.cluster,
        Err(problems) => panic!("no start with such a file: {problems:?}"),
    }
}

#[must_use]
pub fn version(text: &[u8]) -> u64 {
    read(text).config_version.into()
}

/// The nodes of a configuration.
#[must_use]
pub fn entries(cluster: &Cluster) -> Vec<NodeEntry> {
    let entry = |node: &confdb::cluster::nodes::ClusterNode| NodeEntry {
        id: id(node),
        name: node.name.clone(),
        votes: node.votes,
        addresses: Vec::new(),
    };
    cluster.nodes.iter().map(entry).collect()
}

/// The vote counter's settings for one node. An operator may have started the node with other
/// expected votes.
///
/// # Panics
/// If the votes are inconsistent.
#[must_use]
pub fn voting(
    cluster: &Cluster,
    plan: &Plan,
    me: NodeId,
    expected: Option<Votes>,
) -> quorum::Config {
    if let Some(lines) = &plan.voting.corosync {
        return corosync_voting(cluster, lines, me);
    }
    let votes: BTreeMap<NodeId, Votes> =
        cluster.nodes.iter().map(|node| (id(node), Votes::new(node.votes))).collect();
    let two_node = cluster.voting.two_node && !plan.voting.strict.contains(&me);
    let written = cluster.voting.counting().expected_votes.filter(|_| !cluster.voting.two_node);
    let expected = expected.or(written.map(Votes::new));
    let config = quorum::Config::new(me, votes, expected, two_node)
        .and_then(|config| config.with_rules(plan.voting.rules.clone()))
        .expect("plans draw votes that fit together");
    let Voting { device_timeout, sync_timeout, .. } = plan.voting;
    let config = device_timeout.map_or(config.clone(), |it| config.with_device_timeout(it));
    let config = sync_timeout.map_or(config.clone(), |it| config.with_sync_timeout(it));
    totem::planted!(plan.plant, HalfIsQuorum => {
        return config.with_planted(quorum::Planted::HalfIsEnough)
    });
    #[cfg(feature = "planted")]
    if let Some(bug) = plan.voting.bug {
        return config.with_planted(bug);
    }
    config
}

/// The settings that the daemon takes from a `corosync.conf` with the nodes of `cluster`, and these
/// lines in `quorum`.
fn corosync_voting(cluster: &Cluster, lines: &str, me: NodeId) -> quorum::Config {
    let mut text = format!(
        "totem {{\nversion: 2\ncluster_name: simulated\n}}\n\
         quorum {{\nprovider: corosync_votequorum\n{lines}\n}}\nnodelist {{\n"
    );
    for confdb::cluster::nodes::ClusterNode { name, id, votes, .. } in &cluster.nodes {
        let _ =
            writeln!(text, "node {{\nring0_addr: {name}\nnodeid: {id}\nquorum_votes: {votes}\n}}");
    }
    text.push_str("}\n");
    let read = confdb::load::configuration("corosync.conf", text.as_bytes());
    let read = read.expect("plans draw options that fit together");
    let (details, nodes) = (Details::of(&read.tree, &read.cluster), entries(cluster));
    settings::voting::config(&read.cluster, details.as_ref(), me, &nodes, &Overrides::default())
        .expect("nothing is overridden")
}

fn id(node: &confdb::cluster::nodes::ClusterNode) -> NodeId {
    NodeId::new(node.id.get()).expect("a configured id is not zero")
}
