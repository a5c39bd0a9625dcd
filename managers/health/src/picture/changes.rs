//! Events between two snapshots of the cluster, one line each, with the reason.
//!
//! Nodes with the same event share a line, so that a failed switch is reported as one event and not
//! as a hundred.

use std::collections::BTreeMap;

use super::{Picture, is_there};
use client::proto::Departure;
use client::{Link, Node, NodeState, PeerPath};

/// Maximum number of node names in one line.
const MAX_NAMES: usize = 8;

/// Type of an event.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Kind {
    /// This node is no longer quorate.
    QuorumLost,
    /// Members failed.
    NodesLost,
    /// Members left cleanly.
    NodesLeft,
    /// Running nodes are excluded from the cluster.
    NodesKeptOut,
    /// Multicast fails, so that packets are sent as copies, or the path MTU has decreased.
    NetworkDegraded,
    /// One of several links to a node failed.
    LinkLost,
    /// This node is quorate again.
    QuorumGained,
    /// Nodes joined.
    NodesJoined,
    /// The network works normally again.
    NetworkRestored,
    /// A link to a node works again.
    LinkRestored,
    /// The number of expected votes changed.
    VotesExpected,
    /// Another version of the configuration is in use.
    Configuration,
}

impl Kind {
    /// Name of the type for programs.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::QuorumLost => "quorum_lost",
            Self::NodesLost => "nodes_lost",
            Self::NodesLeft => "nodes_left",
            Self::NodesKeptOut => "nodes_kept_out",
            Self::NetworkDegraded => "network_degraded",
            Self::LinkLost => "link_lost",
            Self::QuorumGained => "quorum_gained",
            Self::NodesJoined => "nodes_joined",
            Self::NetworkRestored => "network_restored",
            Self::LinkRestored => "link_restored",
            Self::VotesExpected => "votes_expected",
            Self::Configuration => "configuration",
        }
    }

    /// Whether an operator should look into the event.
    #[must_use]
    pub const fn is_trouble(self) -> bool {
        match self {
            Self::QuorumLost
            | Self::NodesLost
            | Self::NodesKeptOut
            | Self::NetworkDegraded
            | Self::LinkLost => true,
            Self::NodesLeft
            | Self::QuorumGained
            | Self::NodesJoined
            | Self::NetworkRestored
            | Self::LinkRestored
            | Self::VotesExpected
            | Self::Configuration => false,
        }
    }
}

/// An event with its text.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct News {
    /// Type of the event.
    pub kind: Kind,
    /// Names of all affected nodes.
    pub nodes: Vec<String>,
    /// The event and its reason, in one line.
    pub text: String,
}

pub(super) fn between(before: &Picture, now: &Picture) -> Vec<News> {
    let mut news = members(before, now);
    news.extend(paths(before, now));
    news.extend(links(before, now));
    news.extend(quorum(before, now));
    let (old, new) = (&before.status, &now.status);
    let mut single = |kind, text| news.push(News { kind, nodes: Vec::new(), text });
    if old.quorum.expected != new.quorum.expected {
        let text = format!(
            "{} votes are expected from now on, {} before",
            new.quorum.expected, old.quorum.expected
        );
        single(Kind::VotesExpected, text);
    }
    if old.config_version != new.config_version {
        let text = format!("version {} of the configuration is in use", new.config_version);
        single(Kind::Configuration, text);
    }
    news.sort_by_key(|news| news.kind);
    news
}

/// Node names, grouped by the type and the text of their event.
#[derive(Default)]
struct NewsByText<'a>(BTreeMap<(Kind, String), Vec<&'a str>>);

impl<'a> NewsByText<'a> {
    /// Adds a node. The names replace `{}` in the text.
    fn add(&mut self, node: &'a Node, kind: Kind, words: &str) {
        self.0.entry((kind, words.to_owned())).or_default().push(&node.name);
    }

    fn news(self) -> impl Iterator<Item = News> {
        self.0.into_iter().map(|((kind, words), names)| News {
            kind,
            nodes: names.iter().map(|&name| name.to_owned()).collect(),
            text: words.replacen("{}", &several(&names), 1),
        })
    }
}

fn members(before: &Picture, now: &Picture) -> Vec<News> {
    let mut grouped = NewsByText::default();
    // The others may have run long before this node, so it cannot tell who has joined whom.
    let is_new = before.nodes.iter().all(|it| it.id == now.status.me.id || it.incarnation == 0);
    for node in &now.nodes {
        let old = before.nodes.iter().find(|old| old.id == node.id);
        let was_there = old.is_some_and(is_there);
        let own = node.id == now.status.me.id;
        // The node left and rejoined between the two snapshots.
        let again = !own && old.is_some_and(|old| old.incarnation != node.incarnation);
        if was_there && (!is_there(node) || again) {
            let (kind, words) = departure_text(node.departure, is_there(node));
            grouped.add(node, kind, words);
        }
        if is_there(node) && (!was_there || again) {
            let words = match is_new && !own {
                true => "this node has met {} for the first time since its start",
                false => "{} joined",
            };
            grouped.add(node, Kind::NodesJoined, words);
        }
        let was_refused = old.is_some_and(|old| old.state == NodeState::Disallowed);
        if node.state == NodeState::Disallowed && !was_refused {
            let words = "{} came back with state and must restart before joining again";
            grouped.add(node, Kind::NodesKeptOut, words);
        }
    }
    let known = |old: &&Node| now.nodes.iter().any(|node| node.id == old.id);
    for old in before.nodes.iter().filter(|old| is_there(old) && !known(old)) {
        grouped.add(old, Kind::NodesLeft, "{} left, and is not in the configuration any more");
    }
    grouped.news().collect()
}

/// Type and text for a departure. The text fits one node or several.
const fn departure_text(why: Option<Departure>, back: bool) -> (Kind, &'static str) {
    match why {
        Some(Departure::Left) => (Kind::NodesLeft, "{} left cleanly"),
        Some(Departure::Refused) => {
            (Kind::NodesLost, "{} was lost: its host responds, but the cluster daemon has exited")
        }
        Some(Departure::Restarted) => {
            (Kind::NodesLost, "{} was lost: the cluster daemon has restarted")
        }
        Some(Departure::Deaf) => {
            (Kind::NodesLost, "{} was lost: it sends packets, but does not receive any")
        }
        Some(Departure::Silent) => {
            (Kind::NodesLost, "{} was lost: it does not respond; host, network or power has failed")
        }
        Some(Departure::Unreachable) => {
            (Kind::NodesLost, "{} was lost: not all nodes can reach it")
        }
        Some(Departure::Killed) => (Kind::NodesLost, "{} was killed by an operator or a program"),
        Some(Departure::Rejoined) => {
            (Kind::NodesLost, "{} was killed because it rejoined with state")
        }
        Some(Departure::Unspecified) | None if back => {
            (Kind::NodesLost, "{} was lost for a moment")
        }
        Some(Departure::Unspecified) | None => (Kind::NodesLost, "{} was lost"),
    }
}

fn paths(before: &Picture, now: &Picture) -> Vec<News> {
    let mut grouped = NewsByText::default();
    let unprobed = |node| PeerPath {
        node,
        answers: false,
        copies: false,
        unheard: false,
        fits: 0,
        hears: false,
    };
    for node in now.nodes.iter().filter(|node| is_there(node)) {
        let Some(path) = now.way(node.id) else { continue };
        let old = before.way(node.id).copied().unwrap_or_else(|| unprobed(node.id));
        if path.copies != old.copies {
            grouped.add(
                node,
                network_kind(path.copies),
                match path.copies {
                    true => "multicast of this node does not reach {}: it sends unicast copies",
                    false => "multicast of this node reaches {} again",
                },
            );
        }
        if path.unheard != old.unheard {
            grouped.add(
                node,
                network_kind(path.unheard),
                match path.unheard {
                    true => "multicast of {} does not arrive here, unicast copies do",
                    false => "multicast of {} arrives here again",
                },
            );
        }
        if old.fits > 0 && path.fits < old.fits {
            let words = format!("packets of more than {} bytes do not reach {{}}", path.fits);
            grouped.add(node, Kind::NetworkDegraded, &words);
        }
        if old.fits > 0 && path.fits > old.fits {
            let words = format!("packets of up to {} bytes reach {{}} again", path.fits);
            grouped.add(node, Kind::NetworkRestored, &words);
        }
    }
    grouped.news().collect()
}

/// Failed and restored links. A dead switch is one event for all nodes.
fn links(before: &Picture, now: &Picture) -> Vec<News> {
    let mut grouped = NewsByText::default();
    for link in &now.status.links {
        let node = now.nodes.iter().find(|node| node.id == link.way.node && is_there(node));
        let is_same = |old: &&Link| (old.number, old.way.node) == (link.number, link.way.node);
        let was_dead = before.status.links.iter().find(is_same).is_some_and(|old| old.dead);
        let Some(node) = node.filter(|_| link.dead != was_dead) else { continue };
        let number = link.number;
        let via = link.via.and_then(|via| now.nodes.iter().find(|node| node.id == via));
        if let Some(via) = via.filter(|_| link.dead) {
            let words = format!("packets do not reach {{}}, {} relays them", via.name);
            grouped.add(node, Kind::LinkLost, &words);
        } else if link.dead {
            let words = format!("link {number} to {{}} failed, messages take the other links");
            grouped.add(node, Kind::LinkLost, &words);
        } else {
            let words = format!("link {number} to {{}} works again");
            grouped.add(node, Kind::LinkRestored, &words);
        }
    }
    grouped.news().collect()
}

const fn network_kind(begins: bool) -> Kind {
    if begins { Kind::NetworkDegraded } else { Kind::NetworkRestored }
}

fn quorum(before: &Picture, now: &Picture) -> Option<News> {
    let verdict = &now.status.quorum;
    if before.status.quorum.quorate == verdict.quorate {
        return None;
    }
    let (kind, what) = if verdict.quorate {
        (Kind::QuorumGained, "the cluster is quorate")
    } else {
        (Kind::QuorumLost, "the cluster is not quorate here")
    };
    let (present, needed, why) = (verdict.present, verdict.needed, &verdict.why);
    let text = format!("{what}: {present} of {needed} needed votes are here ({why})");
    Some(News { kind, nodes: Vec::new(), text })
}

/// Formats names for a sentence: the first ones, and the number of the others.
#[must_use]
pub fn several(names: &[&str]) -> String {
    let more = names.len().saturating_sub(MAX_NAMES);
    let first = names.iter().take(MAX_NAMES).copied().collect::<Vec<_>>().join(", ");
    if more == 0 { first } else { format!("{first} and {more} more") }
}
