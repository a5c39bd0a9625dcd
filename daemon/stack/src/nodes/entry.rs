//! A row of the node table, without the votes, which the vote counter stores. Properties of an
//! earlier incarnation, such as its leave message or the reason why it was killed, are reset when
//! the node leaves.

use std::net::IpAddr;

use quorum::Quorum;
use totem::{Evidence, Instant, NodeId, RingId};

use super::super::command::Leave;
use super::super::effect::{Departure, Disallowed, KillReason, Node, NodeState};

/// A row of the node table.
#[derive(Debug)]
pub(crate) struct Entry {
    pub(super) name: String,
    pub(super) configured: bool,
    pub(super) addresses: Vec<IpAddr>,
    pub(super) state: NodeState,
    /// Sequence of the ring that admitted it; 0 if it never was a member.
    pub(super) incarnation: u64,
    pub(super) joined: Option<Instant>,
    pub(super) departure: Option<Departure>,
    /// Content of its leave message.
    pub(super) leave: Option<Leave>,
    /// Reason if it was killed and has not left yet.
    pub(super) killed: Option<KillReason>,
    /// After it left: the last ring that it shared with this node.
    pub(super) last_on: Option<RingId>,
    /// The ring where it was killed, and the reason.
    pub(super) killed_on: Option<(RingId, KillReason)>,
    /// The last report about this disallowed node.
    pub(super) reported: Option<Disallowed>,
    pub(super) host: HostVerdict,
}

/// Whether the host that is on the ring under an id may have that id.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum HostVerdict {
    /// The state exchange has not ended. A host that refuses itself can leave before that.
    Pending,
    Accepted,
    Refused,
}

impl Entry {
    pub(super) fn new(name: String, configured: bool, addresses: Vec<IpAddr>) -> Self {
        Self {
            name,
            configured,
            addresses,
            state: NodeState::Dead,
            incarnation: 0,
            joined: None,
            departure: None,
            leave: None,
            killed: None,
            last_on: None,
            killed_on: None,
            reported: None,
            host: HostVerdict::Accepted,
        }
    }

    /// A node that is not configured.
    pub(super) fn stranger(id: NodeId) -> Self {
        Self::new(format!("Node{id}"), false, Vec::new())
    }

    /// Whether it is a member, so that its votes count.
    pub(super) const fn is_admitted(&self) -> bool {
        matches!(self.state, NodeState::Member | NodeState::Leaving)
    }

    pub(super) const fn is_on_ring(&self) -> bool {
        !matches!(self.state, NodeState::Dead)
    }

    pub(super) const fn is_disallowed(&self) -> bool {
        matches!(self.state, NodeState::Disallowed)
    }

    /// Admits the node, unless it is a member already.
    pub(super) fn admit(&mut self, now: Instant, ring: RingId) {
        if self.is_admitted() {
            return;
        }
        // A node that announced its departure before it was admitted is leaving anyway.
        let leaving = self.leave.is_some() || self.killed.is_some();
        self.state = if leaving { NodeState::Leaving } else { NodeState::Member };
        self.incarnation = ring.seq.get();
        self.joined = Some(now);
        (self.departure, self.host) = (None, HostVerdict::Accepted);
    }

    /// Marks the node as dead. `ring` is the last one that it was on, and `evidence` is how its
    /// departure was detected.
    pub(super) fn depart(&mut self, ring: Option<RingId>, evidence: Option<Evidence>) {
        let evidence = evidence.or(self.leave.map(|_| Evidence::Left));
        // The departure of another host says nothing about the last member.
        let counted = match self.host {
            HostVerdict::Accepted => Some(evidence),
            HostVerdict::Pending if evidence != Some(Evidence::Left) => {
                Some(evidence.map(|_| Evidence::Silent))
            }
            HostVerdict::Pending | HostVerdict::Refused => None,
        };
        if let Some(evidence) = counted {
            self.last_on = ring;
            self.departure = self.killed.map(Departure::Killed).or(evidence.map(Departure::Found));
        }
        self.state = NodeState::Dead;
        self.joined = None;
        self.leave = None;
        self.killed = None;
        self.reported = None;
    }

    /// The row as shown to clients.
    pub(super) fn row(&self, id: NodeId, quorum: &Quorum) -> Node {
        let voter = quorum.voter(id);
        Node {
            id,
            name: self.name.clone(),
            state: self.state,
            incarnation: self.incarnation,
            joined: self.joined,
            votes: voter.votes.get(),
            expected: voter.expected.get(),
            addresses: self.addresses.clone(),
            departure: self.departure,
        }
    }
}
