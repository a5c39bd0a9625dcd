//! Problems that the cluster daemon reports: quorum, nodes, links and configuration.

use crate::picture::{OPERATIONAL, Picture, is_there, ring_waits};
use client::faults::FaultKind;
use client::proto::Departure;
use client::{Link, Node, NodeState};
use text::operand;

use crate::code::Code;
use crate::facts::Facts;
use crate::faults::is_too_old;
use crate::problem::{Found, List};
use crate::severity::Severity;
use crate::times::Times;

/// Remedy for everything that has several possible causes.
pub(crate) const CHECK: &str = "find the cause with: cluster check";

pub(crate) const CHECK_LINK: &str =
    "check its cable, switch and firewall; all paths: cman_tool links";

const FOREIGN_PACKETS: &str = "; packets with another key or of another cluster have arrived, so \
                               the other nodes may run without this one";

/// State of a node as text, and how serious it is. A missing node is a warning: whether its
/// services run elsewhere is their state.
#[must_use]
pub fn state(node: &Node) -> (Severity, &'static str) {
    let severity = if node.state == NodeState::Member { Severity::Good } else { Severity::Warning };
    (severity, state_and_cause(node).0)
}

/// State of a node as text, and the cause of its absence alone.
fn state_and_cause(node: &Node) -> (&'static str, &'static str) {
    macro_rules! missing {
        ($why:literal) => {
            (concat!("missing: ", $why), $why)
        };
    }
    match (node.state, node.departure) {
        (NodeState::Member, _) => ("member", ""),
        (NodeState::Joining, _) => ("joining", ""),
        (NodeState::Leaving, _) => ("leaving", ""),
        (NodeState::Disallowed, _) => ("disallowed: it has to restart", ""),
        (NodeState::Dead, Some(Departure::Left)) => ("left cleanly", "it left cleanly"),
        (NodeState::Dead, Some(Departure::Refused | Departure::Restarted)) => {
            missing!("its daemon has exited")
        }
        (NodeState::Dead, Some(Departure::Silent)) => missing!("it stopped responding"),
        (NodeState::Dead, Some(Departure::Deaf | Departure::Unreachable)) => {
            missing!("not all nodes can reach it")
        }
        (NodeState::Dead, Some(Departure::Killed | Departure::Rejoined)) => {
            missing!("it was killed")
        }
        (NodeState::Dead, Some(Departure::Unspecified) | None) if node.incarnation == 0 => {
            missing!("never seen")
        }
        (NodeState::Dead, Some(Departure::Unspecified) | None) => ("missing", ""),
    }
}

pub(crate) fn problems(picture: &Picture, times: &Times, facts: &Facts<'_>) -> List {
    let mut list = unconfirmed(picture);
    if !list.is_empty() {
        // The node table and the votes are outdated, and would only add symptoms.
        return list;
    }
    let nodes = || picture.nodes.iter().filter(|node| !is_too_old(node, facts.faults));
    // Nobody has to find out why such a node has not joined since the start of this one.
    let is_off = |node: &Node| {
        node.state == NodeState::Dead && node.incarnation == 0 && facts.fenced.contains(&node.name)
    };
    let may_continue = picture.condition().is_some_and(|it| it.remedy.is_some());
    list.extend(quorum(picture, times, may_continue && !facts.has_witness));
    let others: Vec<Node> = nodes().filter(|it| !is_off(it)).cloned().collect();
    list.extend(waits(picture, &others, facts));
    list.extend(missing_votes(picture).map(|found| (Code::VotesMissing, found)));
    let gone = nodes().filter(|node| node.state == NodeState::Dead);
    list.extend(gone.map(|node| {
        left_after_fencing(node, times, facts).unwrap_or_else(|| missing(node, times, is_off(node)))
    }));
    let joining = nodes().filter(|node| node.state == NodeState::Joining && picture.is_settled());
    list.extend(joining.map(refused));
    list.extend(nodes().filter(|it| is_there(it)).flat_map(|it| paths(it, picture)));
    if let Some(why) = &picture.status.copy {
        let found = Found {
            predicate: "this node uses its last good copy of the configuration".to_owned(),
            why: why.clone(),
            remedy: CHECK.to_owned(),
            ..Found::default()
        };
        list.push((Code::OldConfiguration, found));
    }
    list
}

/// The lost members, while this node still shows a quorum that depends on a new vote of its device.
fn unconfirmed(picture: &Picture) -> List {
    let status = &picture.status;
    let members = picture.nodes.iter().filter(|node| is_there(node));
    let (stayed, lost): (Vec<&Node>, Vec<&Node>) =
        members.partition(|node| status.ring_members.contains(&node.id));
    let votes = stayed.iter().fold(0, |sum: u32, node| sum.saturating_add(node.votes));
    let depends = status.quorum.quorate && status.quorum.device > 0 && votes < status.quorum.needed;
    let awaits_vote = depends && status.phase == OPERATIONAL && !status.synchronized;
    let problem = |node: &Node| {
        let found = Found {
            name: node.name.clone(),
            predicate: "is lost, and the quorum of this node is not confirmed".to_owned(),
            why: "the quorum device has not voted since; without its vote the services stop here, \
                  and the other side may take them over before that"
                .to_owned(),
            remedy: "check the network of this node".to_owned(),
            since: None,
        };
        (Code::QuorumUnconfirmed, found)
    };
    lost.into_iter().filter(|_| awaits_vote).map(problem).collect()
}

/// All that this node waits for, as one problem.
fn waits(picture: &Picture, nodes: &[Node], facts: &Facts<'_>) -> Option<(Code, Found)> {
    let status = &picture.status;
    // Unlike the status, the report leaves out the nodes that are too old.
    let own = facts.faults.iter().find(|it| it.node == status.me.id && it.is_complete());
    let mut waits = own.map_or_else(
        || status.waits.clone(),
        |own| own.of_kind(FaultKind::Wait).map(|it| it.detail.clone()).collect(),
    );
    waits.extend(ring_waits(status, nodes));
    if waits.is_empty() && !picture.is_settled() {
        waits.push("its ring".to_owned());
    }
    let found = Found {
        predicate: "this node waits".to_owned(),
        why: format!("for {}", waits.join("; and for ")),
        remedy: CHECK.to_owned(),
        ..Found::default()
    };
    (!waits.is_empty()).then_some((Code::NodeWaits, found))
}

fn refused(node: &Node) -> (Code, Found) {
    let found = Found {
        name: node.name.clone(),
        predicate: "is not admitted".to_owned(),
        why: "its packets arrive, but its configuration, cluster name or release differs"
            .to_owned(),
        remedy: CHECK.to_owned(),
        since: None,
    };
    (Code::NodeRefused, found)
}

fn quorum(picture: &Picture, times: &Times, may_continue: bool) -> Option<(Code, Found)> {
    let quorum = &picture.status.quorum;
    if quorum.quorate {
        return None;
    }
    let start = "start the missing nodes";
    let consent = format!("{start}; or, only if no missing node is running: cluster accept-loss");
    // Other nodes may be running while this one cannot join them.
    let hears_foreign = picture.counter("foreign_packets").is_some_and(|count| count > 0);
    let is_held_up = !picture.status.waits.is_empty() || hears_foreign;
    let votes = format!("{} of {} needed votes are here", quorum.present, quorum.needed);
    let (remedy, votes) = if awaits_last_quorum(&picture.status.waits) && !hears_foreign {
        (consent, "a missing node may have stayed quorate".to_owned())
    } else if is_held_up {
        (CHECK.to_owned(), votes)
    } else {
        (if may_continue { consent } else { start.to_owned() }, votes)
    };
    let foreign = if hears_foreign { FOREIGN_PACKETS } else { "" };
    let found = Found {
        predicate: "no quorum here, so no service runs here".to_owned(),
        why: format!("{votes} ({}){foreign}", quorum.why),
        remedy,
        since: times.quorum,
        ..Found::default()
    };
    Some((Code::NotQuorate, found))
}

/// Whether the daemon waits only for the nodes of its last quorum.
fn awaits_last_quorum(waits: &[String]) -> bool {
    matches!(waits, [wait] if wait.contains("Start the missing nodes; "))
}

/// Expected votes that no missing node explains: those of a quorum disk or a witness.
fn missing_votes(picture: &Picture) -> Option<Found> {
    let client::Verdict { quorate, present, expected, device, .. } = picture.status.quorum;
    let are_members = picture.nodes.iter().all(|node| node.state == NodeState::Member);
    (quorate && are_members && device == 0 && present < expected).then(|| Found {
        predicate: format!("only {present} of {expected} expected votes are here"),
        why: "all nodes are members, so the quorum disk or the witness does not vote, or \
              expected_votes is too high; the loss of a node may cost the quorum"
            .to_owned(),
        remedy: CHECK.to_owned(),
        ..Found::default()
    })
}

/// A node that learns of its fencing says goodbye, but that is no clean stop.
fn left_after_fencing(node: &Node, times: &Times, facts: &Facts<'_>) -> Option<(Code, Found)> {
    let known = facts.fencing?.iter().find(|it| it.name == node.name)?;
    (known.heard_after_fencing && node.departure == Some(Departure::Left)).then(|| {
        let (code, found) = missing(node, times, true);
        let why = "it left after it was fenced: if it has not rebooted, its device did not stop it";
        (code, Found { why: why.to_owned(), ..found })
    })
}

fn missing(node: &Node, times: &Times, is_fenced: bool) -> (Code, Found) {
    let (why, name) = (state_and_cause(node).1, &node.name);
    let start = format!("if it does not return by itself: cluster start {}", operand(name));
    let (code, predicate, why, remedy) = match node.departure {
        _ if is_fenced => {
            (Code::NodeFenced, "is missing", "it was fenced, or confirmed to be off", start)
        }
        Some(Departure::Left) => (
            Code::NodeLeft,
            "is down",
            why,
            format!("to bring it back: cluster start {}", operand(name)),
        ),
        // Its host may have been fenced or rebooted by an operator.
        Some(Departure::Refused | Departure::Restarted) => {
            (Code::NodeMissing, "is missing", why, start)
        }
        _ => (Code::NodeMissing, "is missing", why, CHECK.to_owned()),
    };
    let [predicate, why] = [predicate, why].map(str::to_owned);
    let since = times.of_node(&node.name);
    (code, Found { name: name.clone(), predicate, why, remedy, since })
}

/// Whether a link to a member has failed since that joined. Before its first answer to a probe, the
/// state of the link is unknown.
#[must_use]
pub fn has_failed(link: &Link, node: &Node) -> bool {
    let is_tested = node.joined.is_none_or(|at| link.outages > 0 && link.since >= at);
    link.dead || !link.way.answers && is_tested
}

/// Problems of the network between this node and another member.
fn paths(node: &Node, picture: &Picture) -> List {
    let mut list = List::new();
    let links = || picture.status.links.iter().filter(|link| link.way.node == node.id);
    let is_silent = links().all(|link| has_failed(link, node) && link.via.is_none());
    if let Some(since) = links().map(|link| link.since).max().filter(|_| is_silent) {
        let found = Found {
            name: node.name.clone(),
            predicate: "does not respond".to_owned(),
            why: "no link reaches it, so its services may be down; the cluster removes it if that \
                  lasts"
                .to_owned(),
            since: Some(since).filter(|since| *since > 0),
            ..Found::default()
        };
        return vec![(Code::NodeSilent, found)];
    }
    for link in links().filter(|link| link.dead) {
        list.push((Code::LinkDown, dead_link(link, node, picture)));
    }
    let path = picture.way(node.id);
    if path.is_some_and(|path| path.copies || path.unheard) {
        let found = Found {
            name: node.name.clone(),
            predicate: "is reached by unicast copies".to_owned(),
            why: "multicast or a port is blocked".to_owned(),
            remedy: CHECK.to_owned(),
            since: None,
        };
        list.push((Code::NoMulticast, found));
    }
    list
}

fn dead_link(link: &Link, node: &Node, picture: &Picture) -> Found {
    let via = link.via.and_then(|via| picture.nodes.iter().find(|node| node.id == via));
    let why = match via {
        Some(via) => format!("no link reaches it, and {} relays its packets", via.name),
        None => "messages take the other links".to_owned(),
    };
    Found {
        name: node.name.clone(),
        predicate: format!("is not reached on link {}", link.number),
        why,
        remedy: CHECK_LINK.to_owned(),
        since: Some(link.since),
    }
}
