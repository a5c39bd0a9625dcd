//! The committed state of a replica, for its [guests](crate::guest). Nothing here sends a message
//! to another voter.

use bytes::Bytes;

use super::wire::{Entry, Position, Voters};
use super::{Core, State, is_majority};
use crate::planted::{Bug, planted};
use crate::{Error, checksum};

impl<S: State> Core<S> {
    /// Whether this is the cluster of a guest that has followed `history`, and expects `voters`.
    ///
    /// A node that has lost its disk can found a second cluster with an old list. So another
    /// history counts only after a consent, or if most of these voters have or had a seat in it.
    /// They are then missing in the first cluster.
    pub(crate) fn is_cluster_of(&self, history: Option<&Voters>, voters: &[u32]) -> bool {
        let own = self.latest_voters();
        let continues =
            |it: &Voters| own.has_same_history(it) || (own.replaces(it) && !self.is_volatile());
        history.is_some_and(continues)
            || is_majority(voters, |it| own.current.contains_key(it) || own.unseated.contains(it))
            || planted(Bug::GuestJoinsAnyCluster)
    }

    /// Whether the log has all entries after a position. An empty guest starts with a snapshot.
    pub(crate) fn can_continue(&self, position: Position) -> bool {
        position.index > 0 && self.log.contains(position)
    }

    /// Size of the entries or the chunk in one update, bytes.
    pub(crate) const fn part_size(&self) -> usize {
        self.limits.chunk
    }

    /// Returns the next applied entries, and advances the cursor. `rename` gives the new id of a
    /// request of this replica. All other requests get 0.
    pub(crate) fn feed(&self, cursor: &mut Position, rename: impl Fn(u64) -> u64) -> Vec<Entry> {
        let (mut entries, mut size) = (Vec::new(), 0);
        while cursor.index < self.applied.index
            && size < self.part_size()
            && let Some(mut entry) = self.log.get(cursor.index + 1).cloned()
        {
            if let Some(request) = &mut entry.request {
                request.id = if self.requests.is_own(request) { rename(request.id) } else { 0 };
            }
            *cursor = Position { epoch: entry.epoch, index: cursor.index + 1 };
            size += entry.size();
            entries.push(entry);
        }
        entries
    }

    /// Returns an encoded snapshot and its position, or `None` if the caller must ask again later.
    pub(crate) fn snapshot_for_guests(&mut self) -> Result<Option<(Position, Bytes)>, Error> {
        let snapshot = self.snapshot()?;
        Ok(Some((snapshot.position, checksum::encode(&snapshot).into())))
    }

    /// Delays the compaction of the log, or a slow guest would need one snapshot after the other.
    pub(crate) const fn pin_log(&mut self, is_pinned: bool) {
        self.log.is_pinned = is_pinned;
    }
}
