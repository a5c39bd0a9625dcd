//! The reads of the search. They change no state, so they run on copies of the replicas.

use std::collections::VecDeque;

use super::model::{Leases, Model, NAME};
use crate::replication::{Action, Core, Outcome, Output};

/// Number of rounds of messages that a read may take.
const ROUNDS: usize = 6;

impl Model {
    /// Reads on each node. The nodes outside of `ring` are still in their last epochs, and the ones
    /// with the same ballot deliver each other's messages. A ring has no gaps, so a node that has
    /// missed an entry there does not continue with those that have received it.
    pub(super) fn check_reads(&self, ring: &[u32]) -> Result<(), String> {
        let cores = || self.hosts.iter().map(|host| &host.running.core);
        for reader in cores().filter(|it| self.scope.reads && it.followed().is_some()) {
            let side = |core: &Core<Leases>| {
                let on_ring = core.epoch.as_ref().filter(|_| core.sequencer().is_none());
                (ring.contains(&core.node), core.meta.promised, on_ring.map(|epoch| epoch.head))
            };
            let others = cores().filter(|it| it.node != reader.node && side(it) == side(reader));
            let token = read([reader].into_iter().chain(others).cloned().collect(), self);
            if token.is_some_and(|token| token < self.last_token) {
                return Err(format!("node {} reads the old token {token:?}", reader.node));
            }
        }
        Ok(())
    }
}

/// Returns the token that the first replica reads, if the read returns.
fn read(mut cores: Vec<Core<Leases>>, model: &Model) -> Option<u64> {
    let (reader, id) = (cores[0].node, cores[0].read());
    let (mut queue, mut frames) = (VecDeque::new(), Vec::new());
    for _ in 0..ROUNDS {
        for core in &mut cores {
            core.flush(|_| false).unwrap();
            while let Some(output) = core.next_output() {
                if let Output::Send(message) = output {
                    queue.push_back((core.node, message));
                } else if let Output::Direct(Action::Send(to, frame) | Action::Defer(to, frame)) =
                    output
                {
                    frames.push((core.node, to, frame));
                } else if core.node == reader
                    && matches!(output, Output::Done(done, Outcome::Applied(_)) if done == id)
                {
                    return Some(core.state.0.holder(NAME).map_or(0, |it| it.token));
                }
            }
        }
        for (from, to, frame) in frames.drain(..).filter(|(from, to, _)| model.is_open(*from, *to))
        {
            if let Some(core) = cores.iter_mut().find(|core| core.node == to) {
                core.on_frame(from, frame).unwrap();
            }
        }
        while let Some((from, message)) = queue.pop_front() {
            cores.iter_mut().for_each(|core| core.on_message(from, message.clone()).unwrap());
        }
    }
    None
}
