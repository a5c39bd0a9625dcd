//! Problems of the cluster in plain words: lost quorum, missing nodes, and conditions that the node
//! is waiting for.
//!
//! A healthy cluster has no [`Condition`], so the output of status commands stays as short as that
//! of CMAN.

use client::proto::Departure;
use client::{Node, NodeState, Status, Verdict};

/// Phase of the ring while it delivers messages.
pub(crate) const OPERATIONAL: &str = "operational";

/// The present problems.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Condition {
    /// Quorum and the votes behind it.
    pub quorum: String,
    /// Whether the cluster is quorate.
    pub quorate: bool,
    /// Names of missing nodes.
    pub missing: Vec<String>,
    /// Conditions that the node is waiting for.
    pub waits: Vec<String>,
    /// Command that makes the members quorate now, if they are not and the daemon would accept it.
    pub remedy: Option<String>,
}

impl Condition {
    /// Derives the problems from the status; `None` if there are none.
    #[must_use]
    pub fn of(status: &Status, nodes: &[Node]) -> Option<Self> {
        let names = |state: NodeState| {
            let found = nodes.iter().filter(move |node| node.state == state);
            found.map(|node| node.name.clone()).collect::<Vec<_>>()
        };
        let quorum = &status.quorum;
        let (votes, needed) = (quorum.present, quorum.needed);
        let condition = Self {
            quorum: if quorum.quorate {
                format!("quorate, {votes} of {needed} needed votes are here")
            } else {
                format!(
                    "not quorate, {votes} of {needed} needed votes are here ({}): services stay \
                     stopped until more nodes join",
                    quorum.why
                )
            },
            quorate: quorum.quorate,
            missing: names(NodeState::Dead),
            waits: waits(status, nodes),
            remedy: remedy(status),
        };
        let well = condition.quorate && condition.missing.is_empty() && condition.waits.is_empty();
        (!well).then_some(condition)
    }

    /// Labels and values, one pair per line.
    #[must_use]
    pub fn lines(&self) -> Vec<(&'static str, String)> {
        let mut lines = vec![("Condition: ", self.quorum.clone())];
        if !self.missing.is_empty() {
            lines.push(("Missing nodes: ", self.missing.join(" ")));
        }
        lines.extend(self.waits.iter().map(|wait| ("Waiting for: ", wait.clone())));
        lines.extend(self.remedy.iter().map(|command| {
            let text = format!("{command} (only if no missing node is running)");
            ("To continue without them: ", text)
        }));
        lines
    }

    /// The same text in one line.
    #[must_use]
    pub fn sentence(&self) -> String {
        let lines = self.lines();
        let parts: Vec<String> =
            lines.iter().map(|(name, value)| format!("{}{value}", name.to_lowercase())).collect();
        parts.join("; ")
    }
}

/// Returns the command that lowers the expected votes, if necessary, until the votes that are here
/// are more than half. This also ends the waiting for all nodes.
fn remedy(status: &Status) -> Option<String> {
    let Verdict { quorate, present, expected, .. } = status.quorum;
    let refused = quorate || present == 0 || !status.disallowed_nodes.is_empty();
    let refused = refused || status.is_corosync();
    let votes = expected.clamp(1, present.saturating_mul(2).saturating_sub(1).max(1));
    (!refused).then(|| format!("cman_tool expected -e {votes}"))
}

/// Why a running node is not a member, and the remedy. Its arriving packets prove that
/// it runs.
fn isolated(status: &Status, node: &Node) -> Option<String> {
    let name = &node.name;
    if node.state == NodeState::Disallowed {
        return Some(format!(
            "{name} to be restarted: it rejoined with state; stop the side whose data may be lost"
        ));
    }
    let is_heard = status.ways.iter().any(|path| path.node == node.id && path.hears);
    if node.state != NodeState::Dead || !is_heard {
        return None;
    }
    let why = match node.departure {
        Some(Departure::Deaf) => "it does not receive packets",
        Some(Departure::Unreachable) => "not all members can reach it",
        None if node.incarnation == 0 => "it has never answered this node",
        Some(_) | None => return None,
    };
    Some(format!(
        "{name} to join: its packets arrive, but {why}; open the UDP ports of the cluster in both \
         firewalls, the log names them"
    ))
}

fn waits(status: &Status, nodes: &[Node]) -> Vec<String> {
    let is_settled = status.phase == OPERATIONAL && status.synchronized;
    let joining = nodes.iter().filter(|node| is_settled && node.state == NodeState::Joining);
    let admissions = joining.map(|node| {
        format!(
            "{} to be admitted: its packets arrive, but it is not a member; the log says which \
             version of the configuration, cluster name or release differs",
            node.name
        )
    });
    status.waits.iter().cloned().chain(admissions).chain(ring_waits(status, nodes)).collect()
}

/// The conditions that follow from the state of the ring and from absent nodes.
pub(crate) fn ring_waits(status: &Status, nodes: &[Node]) -> Vec<String> {
    let mut waits = Vec::new();
    if status.phase == Status::OFFLINE {
        // Without a local address, the state of the other nodes and of the network is unknown.
        return waits;
    }
    let others = || nodes.iter().filter(|node| node.id != status.me.id);
    let on_ring = |node: &&Node| status.ring_members.contains(&node.id);
    if status.phase != OPERATIONAL {
        waits.push(format!(
            "the nodes to agree on the members ({}); until then, no messages are delivered",
            status.phase
        ));
    } else if !status.synchronized {
        let names: Vec<&str> = others().filter(on_ring).map(|node| node.name.as_str()).collect();
        if !names.is_empty() {
            waits.push(format!("{} to send their state", names.join(" ")));
        } else if status.waits.is_empty() {
            waits.push("its new ring to be synchronized".to_owned());
        }
    }
    waits.extend(nodes.iter().filter_map(|node| isolated(status, node)));
    // No other node has been a member since this daemon started.
    let never = others().all(|node| node.state == NodeState::Dead && node.incarnation == 0);
    if others().count() > 0 && never {
        waits.push(
            "any other node; none was a member since this one started. Check that they run, that \
             the UDP ports of the cluster are open (by default 5404 and 5405), that the network \
             forwards multicast, and that all have the same cluster name and key file"
                .to_owned(),
        );
    }
    if status.shutdown {
        waits.push("programs to agree that this node leaves".to_owned());
    }
    waits
}
