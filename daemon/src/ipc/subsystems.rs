//! Counts the clients that CMAN would count as subsystems. Every client of Corosync's libraries
//! requests the status when it connects, so the count must not read all sessions.

use std::collections::{BTreeMap, BTreeSet};

use super::flow::send_queue::SendQueue;
use crate::stack::command::SessionId;

#[derive(Debug, Default)]
pub(super) struct Subsystems {
    counted: BTreeSet<SessionId>,
    /// Sessions whose name was unknown at the last [`Subsystems::classify`].
    new: BTreeSet<SessionId>,
}

impl Subsystems {
    pub(super) fn add(&mut self, session: SessionId) {
        self.new.insert(session);
    }

    pub(super) fn remove(&mut self, session: SessionId) {
        self.new.remove(&session);
        self.counted.remove(&session);
    }

    /// Decides once for each session that has sent its name.
    pub(super) fn classify(&mut self, sessions: &BTreeMap<SessionId, SendQueue>) {
        self.new.retain(|session| {
            let Some(queue) = sessions.get(session).filter(|it| it.has_name()) else { return true };
            self.counted.extend(queue.is_subsystem().then_some(*session));
            false
        });
    }

    pub(super) fn count(&self, sessions: &BTreeMap<SessionId, SendQueue>) -> usize {
        let counts = |it: &&SessionId| sessions.get(*it).is_some_and(SendQueue::is_subsystem);
        self.counted.len() + self.new.iter().filter(counts).count()
    }
}
