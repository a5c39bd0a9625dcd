//! Sends commands to the replicated state again until the state reflects them.
//!
//! The caller derives the commands that are still needed from the state itself. So a command that
//! is lost in a view change costs one interval and nothing else.

use std::collections::BTreeMap;
use std::time::Duration;

/// Resend interval for commands that have had no effect yet.
const RESEND_INTERVAL: Duration = Duration::from_secs(1);

/// Commands that were sent and have had no effect yet.
#[derive(Debug)]
pub struct Outbox<C> {
    sent: Vec<(C, Duration)>,
    /// Participants of the view when the commands were sent.
    participants: Vec<u32>,
}

impl<C> Default for Outbox<C> {
    fn default() -> Self {
        Self { sent: Vec::new(), participants: Vec::new() }
    }
}

impl<C: Clone> Outbox<C> {
    /// Sets the participants of the current view. A view change drops undelivered commands, so all
    /// of them are due again. Returns whether the participants have changed.
    pub fn on_view(&mut self, present: impl Iterator<Item = u32>) -> bool {
        let present: Vec<u32> = present.collect();
        let changed = present != self.participants;
        if changed {
            self.participants = present;
            self.clear();
        }
        changed
    }

    /// Forgets what was sent: all commands are due again.
    pub fn clear(&mut self) {
        self.sent.clear();
    }

    /// Returns those of the needed commands that must be sent now. `same` compares two commands
    /// without their time.
    pub fn due(&mut self, now: Duration, needed: Vec<C>, same: impl Fn(&C, &C) -> bool) -> Vec<C> {
        self.due_by_key(now, needed, |_| (), same)
    }

    /// Like [`Outbox::due`], for many commands: it compares only those with the same `key`.
    pub fn due_by_key<K: Ord>(
        &mut self,
        now: Duration,
        needed: Vec<C>,
        key: impl Fn(&C) -> K,
        same: impl Fn(&C, &C) -> bool,
    ) -> Vec<C> {
        // Each command with the time of its last transmission, and whether it is still needed.
        let mut sent: BTreeMap<K, Vec<(C, Duration, bool)>> = BTreeMap::new();
        for (command, at) in self.sent.drain(..) {
            sent.entry(key(&command)).or_default().push((command, at, false));
        }
        let is_due = |command: &C| {
            let similar = sent.entry(key(command)).or_default();
            let Some((_, at, is_needed)) = similar.iter_mut().find(|it| same(&it.0, command))
            else {
                similar.push((command.clone(), now, true));
                return true;
            };
            let is_due = now >= *at + RESEND_INTERVAL;
            (*at, *is_needed) = (if is_due { now } else { *at }, true);
            is_due
        };
        let due = needed.into_iter().filter(is_due).collect();
        let needed = sent.into_values().flatten().filter(|(_, _, is_needed)| *is_needed);
        self.sent.extend(needed.map(|(command, at, _)| (command, at)));
        due
    }

    /// Time of the next retransmission of each command.
    pub fn deadlines(&self) -> impl Iterator<Item = Duration> {
        self.sent.iter().map(|(_, at)| *at + RESEND_INTERVAL)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commands_are_repeated_until_they_are_no_longer_needed() {
        let mut outbox = Outbox::default();
        let second = Duration::from_secs(1);
        let same = |one: &u32, other: &u32| one == other;
        assert_eq!(outbox.due(second, vec![1, 2], same), [1, 2]);
        assert_eq!(outbox.due(second, vec![1, 2, 3], same), [3]);
        assert_eq!(outbox.due(2 * second, vec![2], same), [2]);
        assert_eq!(outbox.deadlines().collect::<Vec<_>>(), [3 * second]);
        assert!(outbox.on_view([1, 2].into_iter()) && !outbox.on_view([1, 2].into_iter()));
        assert_eq!(outbox.due(2 * second, vec![2], same), [2]);
    }
}
