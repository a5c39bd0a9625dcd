//! Configured nodes that run with an unrelated key, such as that of a namesake cluster.
//!
//! Neither side can prove anything to the other, so the administrator has to choose one. In
//! two-node mode both would be quorate until then, and each would fence the other after its boot.
//! So a node gives up its quorum if it has been alone since its start, unless the other one has
//! clearly started later. Nothing authenticates this, and so it never applies to a node that has
//! met a member.

use std::collections::BTreeMap;
use std::time::Duration;

use confdb::agreed_key::Ids;
use totem::{Instant, NodeId, NodeSet};

use super::message::Seniority;
use crate::api::keys::KeyEvent;
use crate::effect::Report;
use crate::outbox::Outbox;

/// A node counts as stopped after this time without a datagram.
pub(super) const FORGET_DELAY: Duration = Duration::from_secs(10);

/// Two nodes that have started within this many seconds both give up their quorum.
const TIE_SECS: u32 = 5;

#[derive(Debug, Default)]
pub(super) struct Unrelated {
    /// The start of this node, until it meets another one with its key.
    alone_since: Option<Instant>,
    peers: BTreeMap<NodeId, Peer>,
}

/// A node whose key is unrelated to the one with this `mark`, which this node uses.
#[derive(Clone, Copy, Debug)]
pub(super) struct Sighting {
    pub(super) node: NodeId,
    pub(super) seniority: Seniority,
    pub(super) mark: u64,
}

#[derive(Debug)]
struct Peer {
    end: Instant,
    /// Mark of the key of this node that the peer's is unrelated to.
    mark: u64,
    has_priority: bool,
}

impl Unrelated {
    pub(super) const fn new(now: Instant) -> Self {
        Self { alone_since: Some(now), peers: BTreeMap::new() }
    }

    pub(super) fn seniority(&self, now: Instant) -> Seniority {
        let seconds = self.alone_since.and_then(|it| now.since(it).as_secs().try_into().ok());
        Seniority(seconds.unwrap_or(u32::MAX))
    }

    pub(super) fn insert(
        &mut self,
        now: Instant,
        Sighting { node, seniority: Seniority(theirs), mark }: Sighting,
        outbox: &mut Outbox,
    ) {
        let Seniority(own) = self.seniority(now);
        let known = self.peers.get(&node);
        if known.is_none() {
            outbox.report(Report::Key(KeyEvent::Unrelated(node)));
        }
        // Rounding must not let the quorum flap at the limit of a tie.
        let had_priority = known.is_some_and(|it| it.has_priority);
        let tie = if had_priority { 2 * TIE_SECS } else { TIE_SECS };
        let has_priority = own <= theirs.saturating_add(tie);
        self.peers.insert(node, Peer { end: now + FORGET_DELAY, mark, has_priority });
    }

    pub(super) fn remove(&mut self, node: NodeId) {
        self.peers.remove(&node);
    }

    /// Sets the nodes on the ring that use the key of this one, which has this `mark`.
    pub(super) fn on_present(&mut self, present: &Ids, mark: u64) {
        self.alone_since.take_if(|_| present.len() > 1);
        self.peers.retain(|node, peer| peer.mark == mark && !present.contains(&node.get()));
    }

    pub(super) fn deadline(&self) -> Option<Instant> {
        self.peers.values().map(|peer| peer.end).min()
    }

    pub(super) fn on_time(&mut self, now: Instant) {
        self.peers.retain(|_, peer| now < peer.end);
    }

    pub(super) fn nodes(&self) -> Ids {
        self.peers.keys().map(|node| node.get()).collect()
    }

    /// The nodes to which this one leaves the quorum, if their votes are one.
    pub(super) fn with_priority(&self) -> NodeSet {
        let peers = self.peers.iter().filter(|_| self.alone_since.is_some());
        peers.filter(|(_, peer)| peer.has_priority).map(|(node, _)| *node).collect()
    }
}
