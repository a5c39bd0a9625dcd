//! The event queue of a simulation.

use std::collections::BTreeMap;

/// Events by virtual time `T`. Events with equal times keep the order in which they were pushed.
#[derive(Debug)]
pub struct EventQueue<T, E> {
    events: BTreeMap<(T, u64), E>,
    pushed: u64,
}

impl<T, E> Default for EventQueue<T, E> {
    fn default() -> Self {
        Self { events: BTreeMap::new(), pushed: 0 }
    }
}

impl<T: Copy + Ord, E> EventQueue<T, E> {
    pub fn push(&mut self, at: T, event: E) {
        self.pushed += 1;
        self.events.insert((at, self.pushed), event);
    }

    /// Time of the earliest event.
    #[must_use]
    pub fn next_time(&self) -> Option<T> {
        self.events.first_key_value().map(|(&(at, _), _)| at)
    }

    /// Removes the earliest event, and returns it with its time.
    pub fn pop(&mut self) -> Option<(T, E)> {
        self.events.pop_first().map(|((at, _), event)| (at, event))
    }
}
