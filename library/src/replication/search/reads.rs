//! The reads of the search. They change no state, so they run on copies of the replicas.

use std::collections::VecDeque;

use super::model::{Leases, Model, NAME};
use crate::replication::{Action, Core, Input, Outcome, Output};

/// Number of rounds of messages that a read may take.
const ROUNDS: usize = 6;

impl Model {
    /// Reads on each node. The nodes outside of `ring` are still in their last epochs, and the ones
    /// with the same ballot deliver each other's messages. A ring has no gaps, so a node that has
    /// missed an entry there does not continue with those that have received it.
    pub(super) fn check_reads(&self, ring: &[u32]) -> Result<(), String> {
        let cores = || self.hosts.iter().map(|host| &host.running.core);
        for reader in cores().filter(|it| self.scope.reads && it.consensus.followed().is_some()) {
            let side = |core: &Core<Leases>| {
                let on_ring = core.consensus.epoch().filter(|_| core.sequencer().is_none());
                (
                    ring.contains(&core.consensus.node()),
                    core.consensus.promised(),
                    on_ring.map(|epoch| epoch.head),
                )
            };
            let others = cores().filter(|it| {
                it.consensus.node() != reader.consensus.node() && side(it) == side(reader)
            });
            let token = read([reader].into_iter().chain(others).cloned().collect(), self);
            if token.is_some_and(|token| token < self.last_token) {
                return Err(format!(
                    "node {} reads the old token {token:?}",
                    reader.consensus.node()
                ));
            }
        }
        Ok(())
    }
}

/// Returns the token that the first replica reads, if the read returns.
fn read(mut cores: Vec<Core<Leases>>, model: &Model) -> Option<u64> {
    let (reader, id) = (cores[0].consensus.node(), cores[0].read());
    let (mut queue, mut frames) = (VecDeque::new(), Vec::new());
    for _ in 0..ROUNDS {
        for core in &mut cores {
            core.flush(|_| false).unwrap();
            while let Some(output) = core.outputs.pop_front() {
                if let Output::Send(message) = output {
                    queue.push_back((core.consensus.node(), message));
                } else if let Output::Direct(Action::Send(to, frame) | Action::Defer(to, frame)) =
                    output
                {
                    frames.push((core.consensus.node(), to, frame));
                } else if core.consensus.node() == reader
                    && matches!(output, Output::Done(done, Outcome::Applied(_)) if done == id)
                {
                    return Some(core.applier.state().0.holder(NAME).map_or(0, |it| it.token));
                }
            }
        }
        for (from, to, frame) in frames.drain(..).filter(|(from, to, _)| model.is_open(*from, *to))
        {
            if let Some(core) = cores.iter_mut().find(|core| core.consensus.node() == to) {
                core.take(Input::Frame(from, frame));
            }
        }
        while let Some((from, message)) = queue.pop_front() {
            cores.iter_mut().for_each(|core| core.take(Input::Message(from, message.clone())));
        }
    }
    None
}
