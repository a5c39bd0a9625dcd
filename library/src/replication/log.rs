//! The recent entries of the replicated log, in memory, and the part of them that is not on disk.

use std::collections::VecDeque;

use super::store::MAX_KEPT_LOG;
use super::wire::{Entry, Position, Snapshot, Voters};

/// Approximate size of an entry without its command, bytes.
const OVERHEAD: usize = 96;

/// Number of epochs whose end a log remembers after their entries are gone.
const MAX_EPOCH_ENDS: usize = 256;

impl Entry {
    pub(super) fn size(&self) -> usize {
        let command = self.request.as_ref().and_then(|request| request.command.as_ref());
        OVERHEAD + command.map_or(0, |command| command.len())
    }
}

#[derive(Clone, Debug, Default)]
pub(super) struct Log {
    /// Position before the first entry.
    base: Position,
    base_voters: Voters,
    /// The ends of the epochs before that of `base`.
    base_ends: Vec<Position>,
    entries: VecDeque<Entry>,
    /// The indexes of the entries with voters, ascending.
    with_voters: Vec<u64>,
    bytes: usize,
    /// The lowest index that has changed since the last write.
    changed_from: Option<u64>,
    /// Whether a guest that catches up needs the old entries.
    pub(super) is_pinned: bool,
}

impl Log {
    pub(super) fn after(snapshot: &Snapshot) -> Self {
        Self {
            base: snapshot.position,
            base_voters: snapshot.voters.clone(),
            base_ends: snapshot.epoch_ends.clone(),
            changed_from: Some(snapshot.position.index + 1),
            ..Self::default()
        }
    }

    pub(super) const fn bytes(&self) -> usize {
        self.bytes
    }

    pub(super) fn last(&self) -> Position {
        let epoch = self.entries.back().map_or(self.base.epoch, |entry| entry.epoch);
        let count = u64::try_from(self.entries.len()).unwrap_or(u64::MAX);
        Position { epoch, index: self.base.index + count }
    }

    /// Number of entries up to and including `index`.
    fn count(&self, index: u64) -> usize {
        let count = usize::try_from(index.saturating_sub(self.base.index)).unwrap_or(usize::MAX);
        count.min(self.entries.len())
    }

    pub(super) fn get(&self, index: u64) -> Option<&Entry> {
        self.entries.get(usize::try_from(index.checked_sub(self.base.index + 1)?).ok()?)
    }

    pub(super) fn position(&self, index: u64) -> Option<Position> {
        if index == self.base.index {
            return Some(self.base);
        }
        self.get(index).map(|entry| Position { epoch: entry.epoch, index })
    }

    /// Two logs that contain the same position are equal up to it.
    pub(super) fn contains(&self, position: Position) -> bool {
        self.position(position.index) == Some(position)
    }

    pub(super) fn entries_after(&self, index: u64) -> impl Iterator<Item = &Entry> {
        self.entries.range(self.count(index)..)
    }

    pub(super) fn voters_at(&self, index: u64) -> &Voters {
        let last = self.with_voters.iter().rfind(|it| **it <= index);
        last.and_then(|it| self.get(*it)?.voters.as_deref()).unwrap_or(&self.base_voters)
    }

    /// The last entry of each of the most recent epochs before that of the entry at `index`.
    pub(super) fn epoch_ends(&self, index: u64) -> Vec<Position> {
        let (mut ends, mut last) = (self.base_ends.clone(), self.base);
        for entry in self.entries.range(..self.count(index)) {
            ends.extend((entry.epoch != last.epoch).then_some(last));
            last = Position { epoch: entry.epoch, index: last.index + 1 };
        }
        ends.split_off(ends.len().saturating_sub(MAX_EPOCH_ENDS))
    }

    pub(super) fn push(&mut self, entry: Entry) {
        self.changed_from.get_or_insert(self.last().index + 1);
        if entry.voters.is_some() {
            self.with_voters.push(self.last().index + 1);
        }
        self.bytes += entry.size();
        self.entries.push_back(entry);
    }

    /// Removes the entries after `index`.
    pub(super) fn truncate(&mut self, index: u64) {
        if index < self.last().index {
            self.with_voters.retain(|it| *it <= index);
            let removed = self.entries.drain(self.count(index)..);
            self.bytes -= removed.map(|entry| entry.size()).sum::<usize>();
            self.changed_from = Some(self.changed_from.unwrap_or(u64::MAX).min(index + 1));
        }
    }

    /// Forgets the entries up to `index`.
    pub(super) fn trim(&mut self, index: u64) {
        let Some(base) = self.position(index) else { return };
        self.base_voters = self.voters_at(index).clone();
        self.base_ends = self.epoch_ends(index);
        let removed = self.entries.drain(..self.count(index));
        self.bytes -= removed.map(|entry| entry.size()).sum::<usize>();
        self.with_voters.retain(|it| *it > index);
        self.base = base;
    }

    /// Like [`Log::trim`], for the oldest entries with about this size, unless they are pinned.
    pub(super) fn trim_part(&mut self, index: u64, mut bytes: usize) {
        if self.is_pinned && self.bytes <= MAX_KEPT_LOG {
            return;
        }
        let mut last = self.base.index;
        while bytes > 0
            && last < index
            && let Some(entry) = self.get(last + 1)
        {
            (bytes, last) = (bytes.saturating_sub(entry.size()), last + 1);
        }
        if last > self.base.index {
            self.trim(last);
        }
    }

    pub(super) const fn has_changed(&self) -> bool {
        self.changed_from.is_some()
    }

    /// Returns the lowest index to write, and regards the log as written.
    pub(super) fn take_changes(&mut self) -> u64 {
        self.changed_from.take().unwrap_or(self.last().index + 1)
    }
}

#[cfg(test)]
mod tests;
