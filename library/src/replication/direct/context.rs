//! Everything outside of [`Direct`](super::Direct) that the choice of a path reads or changes.

use std::ops::{Deref, DerefMut};

use super::super::consensus::Consensus;
use super::super::wire::{Body, Prepare};
use super::super::{Output, Outputs, encode};
use crate::Wait;

/// The consensus, with the queue for its messages.
pub(in crate::replication) struct Context<'a, R> {
    pub(in crate::replication) consensus: &'a mut Consensus,
    pub(in crate::replication) outputs: &'a mut Outputs<R>,
    /// Whether a caller waits for a result.
    pub(in crate::replication) has_requests: bool,
    /// Whether the state is too far behind the log for the replica to be ready.
    pub(in crate::replication) is_delayed: bool,
}

impl<R> Context<'_, R> {
    pub(super) fn emit(&mut self, output: Output<R>) {
        self.outputs.push_back(output);
    }

    pub(super) fn obstacle(&self) -> Option<Wait> {
        self.obstacle_to_readiness(self.is_delayed)
    }

    pub(super) fn prepare_on_ring(&mut self, is_tentative: bool) {
        let message = encode(self.next_ballot(), Body::Prepare(Prepare { is_tentative }));
        self.emit(Output::Send(message));
    }
}

impl<R> Deref for Context<'_, R> {
    type Target = Consensus;

    fn deref(&self) -> &Consensus {
        self.consensus
    }
}

impl<R> DerefMut for Context<'_, R> {
    fn deref_mut(&mut self) -> &mut Consensus {
        self.consensus
    }
}
