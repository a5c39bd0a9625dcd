//! Staggers the snapshots: the replicas of a group take turns. There is no I/O.
//!
//! All replicas reach the size for a snapshot at the same entry, and each one applies nothing while
//! it encodes its state. So they queue in the order of their `Turn` messages. Safety does not
//! depend on that.

use super::wire::{Ballot, Body};
use super::{Core, State};

/// The queue of one ballot.
#[derive(Clone, Debug, Default)]
pub(super) struct Turns {
    ballot: Ballot,
    queue: Vec<u32>,
    pub(super) has_requested: bool,
}

impl<S: State> Core<S> {
    fn turns(&mut self) -> &mut Turns {
        if self.turns.ballot != self.meta.promised {
            self.turns = Turns { ballot: self.meta.promised, ..Turns::default() };
        }
        &mut self.turns
    }

    pub(super) fn on_turn(&mut self, from: u32, is_requested: bool) {
        let queue = &mut self.turns().queue;
        queue.retain(|node| *node != from);
        queue.extend(is_requested.then_some(from));
    }

    /// Requests or releases the turn, and returns whether this replica has it.
    pub(super) fn take_turn(&mut self, is_needed: bool) -> bool {
        // In a new epoch, a replica that has begun sends first, because it does not wait until it
        // is ready. `wait` would hide a planned election.
        if self.turns().has_requested != is_needed
            && self.followed().is_some()
            && (self.is_busy() || self.obstacle_to_readiness().is_none())
        {
            self.turns.has_requested = is_needed;
            self.send(Body::Turn(is_needed));
        }
        let works =
            |node: &u32| self.group.members.contains(node) && !self.unresponsive().contains(node);
        self.turns.queue.iter().find(|node| **node == self.node || works(node)) == Some(&self.node)
    }
}
