//! Log of recent membership and quorum events as seen by this node, for troubleshooting afterwards.
//! When the history is full, the oldest event is dropped. Intermediate states before the members
//! have synchronized are not recorded.

use std::collections::VecDeque;

use super::api::membership::MembershipEvent;
use super::service::{Context, Service};

/// Maximum number of events.
const MAX_EVENTS: usize = 256;

/// The recorded events, the oldest first.
#[derive(Debug, Default)]
pub(super) struct History {
    events: VecDeque<MembershipEvent>,
}

impl Service for History {
    fn on_membership(&mut self, event: &MembershipEvent, context: &mut Context<'_>) {
        if context.members.sync.is_done() {
            self.note(event);
        }
    }
}

impl History {
    /// The recorded events, the oldest first.
    pub(super) fn events(&self) -> Vec<MembershipEvent> {
        self.events.iter().cloned().collect()
    }

    /// Records an event, unless only the vote count changed.
    fn note(&mut self, event: &MembershipEvent) {
        let quorate = event.verdict.quorate;
        let is_known = self.events.back().is_some_and(|last| last.verdict.quorate == quorate);
        if is_known && !event.is_of_members() {
            return;
        }
        if self.events.len() >= MAX_EVENTS {
            self.events.pop_front();
        }
        self.events.push_back(event.clone());
    }
}

#[cfg(test)]
mod tests;
