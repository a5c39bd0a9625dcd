//! Staggers the snapshots: the replicas of a group take turns. There is no I/O.
//!
//! All replicas reach the size for a snapshot at the same entry, and each one applies nothing while
//! it encodes its state. So they queue in the order of their `Turn` messages. Safety does not
//! depend on that.

use super::consensus::Consensus;
use super::wire::{Ballot, Body};

/// The queue of one ballot.
#[derive(Clone, Debug, Default)]
pub(super) struct Turns {
    ballot: Ballot,
    queue: Vec<u32>,
    has_requested: bool,
}

impl Turns {
    /// Begins an empty queue for a new ballot.
    pub(super) fn renew(&mut self, ballot: Ballot) {
        if self.ballot != ballot {
            *self = Self { ballot, ..Self::default() };
        }
    }

    pub(super) fn on_turn(&mut self, ballot: Ballot, from: u32, is_requested: bool) {
        self.renew(ballot);
        self.queue.retain(|node| *node != from);
        self.queue.extend(is_requested.then_some(from));
    }

    pub(super) const fn has_requested(&self) -> bool {
        self.has_requested
    }

    /// The message that requests or releases the turn.
    pub(super) const fn request(&mut self, is_needed: bool) -> Body {
        self.has_requested = is_needed;
        Body::Turn(is_needed)
    }

    pub(super) fn has_turn(&self, cx: &Consensus, unresponsive: &[u32]) -> bool {
        let works = |node: &u32| cx.group().members.contains(node) && !unresponsive.contains(node);
        self.queue.iter().find(|node| **node == cx.node() || works(node)) == Some(&cx.node())
    }
}
