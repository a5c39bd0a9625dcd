//! The log of a replica that lacks a part of its epoch.
//!
//! The replica keeps the latest entries of the others, and follows the epoch as soon as the part
//! that it has [fetched](super::super::catch_up) reaches them.

use std::collections::VecDeque;

use super::super::wire::{Entry, Position};
use super::{Consensus, Role};

/// Maximum size of the recent entries that a replica keeps while it catches up, bytes.
const MAX_RECENT: usize = 16 << 20;

/// Progress of a replica that is behind.
#[derive(Clone, Debug, Default)]
pub(super) struct CatchUp {
    /// The next request continues here.
    cursor: Position,
    /// The last entries of the epoch, without gaps.
    recent: VecDeque<Entry>,
    recent_bytes: usize,
}

impl CatchUp {
    pub(super) fn at(cursor: Position) -> Self {
        Self { cursor, ..Self::default() }
    }

    pub(super) fn keep(&mut self, entry: Entry) {
        self.recent_bytes += entry.size();
        self.recent.push_back(entry);
        while self.recent_bytes > MAX_RECENT
            && let Some(oldest) = self.recent.pop_front()
        {
            self.recent_bytes -= oldest.size();
        }
    }
}

impl Consensus {
    /// The position after which a replica that is behind needs entries.
    pub(in crate::replication) const fn cursor(&self) -> Option<Position> {
        if let Role::Behind(progress) = &self.role { Some(progress.cursor) } else { None }
    }

    /// Adds fetched entries after `cursor`, and returns the position of the last one.
    pub(in crate::replication) fn add_fetched(
        &mut self,
        mut cursor: Position,
        entries: Vec<Entry>,
    ) -> Position {
        for entry in entries {
            cursor = Position { epoch: entry.epoch, index: cursor.index + 1 };
            // Equal entries stay, and so do those after them: they may be committed.
            if !self.log().contains(cursor) {
                self.store.erase_after(cursor.index - 1);
                self.store.push(entry);
            }
        }
        cursor
    }

    /// Notes the end of the fetched part, and follows the epoch if that reaches the recent entries.
    pub(in crate::replication) fn catch_up_to(&mut self, cursor: Position) {
        let (Role::Behind(progress), Some(epoch)) = (&mut self.role, &self.epoch) else { return };
        progress.cursor = cursor;
        let missing =
            usize::try_from(epoch.head.saturating_sub(cursor.index)).unwrap_or(usize::MAX);
        let Some(known) = progress.recent.len().checked_sub(missing) else { return };
        self.store.erase_after(cursor.index);
        progress.recent.drain(known..).for_each(|entry| self.store.push(entry));
        self.follow();
    }
}

#[cfg(test)]
mod tests {
    use super::super::super::tests::entry;
    use super::*;

    #[test]
    fn the_recent_entries_have_a_bound() {
        let (mut progress, large) = (CatchUp::default(), entry(1, (1 << 20) - entry(1, 0).size()));
        for count in 1..20 {
            progress.keep(large.clone());
            assert_eq!(progress.recent.len(), count.min(16));
        }
    }
}
