//! Rules of the window for the bypass: which guarded frames wait, and the frames that are passed
//! over.
//!
//! They belong to the window and not to a phase, because the gather phase delivers frames, too.

use alloc::vec::Vec;

use super::{Slot, Stored, Window};
use crate::ids::{NodeId, Seq};
use crate::wire::{Frame, Guard, Range};

impl Window {
    /// Raises the capacity.
    pub(crate) fn widen(&mut self, capacity: u32) {
        self.capacity = self.capacity.max(capacity);
    }

    /// Whether the guarded frame at `seq` must not be delivered yet.
    pub(super) fn is_withheld(&self, seq: Seq) -> bool {
        self.is_frozen(seq) || self.unconfirmed.is_some_and(|own| own.contains(seq))
    }

    /// The frames that a skip frame may pass over. A skip frame exists only after the collecting
    /// rotation, which leaves a limit at every member except the sender of these frames.
    pub(crate) fn withheld(&self) -> impl Iterator<Item = &Stored> {
        (1..=self.high.distance_from(self.delivered))
            .filter_map(|offset| self.get(self.delivered.add(offset)))
            .filter(|stored| stored.frame.guard != Guard::Off && self.is_withheld(stored.frame.seq))
    }

    /// Whether `seq` lies above the limit of the collecting rotation.
    pub(crate) fn is_frozen(&self, seq: Seq) -> bool {
        self.limit.is_some_and(|limit| seq.after(limit))
    }

    /// Sets or removes the limit for guarded frames.
    pub(crate) const fn set_limit(&mut self, limit: Option<Seq>) {
        self.limit = limit;
    }

    /// Withholds the frame that this member has just assigned, until it is confirmed.
    pub(crate) fn withhold_own(&mut self, seq: Seq) {
        let first = self.unconfirmed.map_or(seq, |own| own.first);
        self.unconfirmed = Some(Range { first, last: seq });
    }

    /// The last own frame that waits for a confirmation.
    pub(crate) fn last_unconfirmed(&self) -> Option<Seq> {
        self.unconfirmed.map(|own| own.last)
    }

    /// Records that no further bypass can pass over the own frames up to `seq`.
    pub(crate) fn confirm(&mut self, seq: Seq) {
        let rest = self.unconfirmed.filter(|own| own.last.after(seq));
        self.unconfirmed = rest.map(|own| Range { first: own.first.max(seq.next()), ..own });
    }

    /// The last sequence number of the frames that follow `seq` without a gap, at most `max`.
    pub(crate) fn end_of_run(&self, seq: Seq, max: Seq) -> Seq {
        let mut end = seq.max(self.aru);
        while self.has(end.next()) {
            end = end.next();
        }
        end.min(max)
    }

    /// Marks the numbers between `keep` and `skip` as passed over. Their slots must exist.
    pub(super) fn pass_over(&mut self, keep: Seq, skip: Seq) {
        for offset in 1..skip.distance_from(keep) {
            let index = self.slot(keep.add(offset));
            let Some(slot) = index.and_then(|index| self.slots.get_mut(index)) else { continue };
            *slot = match core::mem::replace(slot, Slot::Passed) {
                Slot::Frame(stored) | Slot::Late(stored) => Slot::Late(stored),
                Slot::Missing | Slot::Passed => Slot::Passed,
            };
            self.has_late |= matches!(slot, Slot::Late(_));
        }
        self.confirm(skip);
    }

    /// Stores a frame that recovery has sent, even if its number is passed over.
    pub(crate) fn recover(&mut self, stored: Stored) {
        let index = self.slot(stored.frame.seq);
        if let Some(slot @ Slot::Passed) = index.and_then(|index| self.slots.get_mut(index)) {
            (*slot, self.has_late) = (Slot::Late(stored), true);
        } else {
            self.insert(stored);
        }
    }

    /// The frames that are passed over, in their order.
    pub(crate) fn late(&self) -> impl Iterator<Item = &Stored> {
        self.slots.iter().filter_map(|slot| match slot {
            Slot::Late(stored) => Some(stored),
            Slot::Missing | Slot::Frame(_) | Slot::Passed => None,
        })
    }

    /// Removes the passed-over frames of the selected senders, and returns them in their order.
    pub(crate) fn take_late(&mut self, is_selected: impl Fn(NodeId) -> bool) -> Vec<Frame> {
        let mut taken = Vec::new();
        if !core::mem::take(&mut self.has_late) {
            return taken;
        }
        for slot in &mut self.slots {
            let Slot::Late(stored) = slot else { continue };
            if is_selected(stored.frame.from) {
                taken.push(stored.frame.clone());
                *slot = Slot::Passed;
            } else {
                self.has_late = true;
            }
        }
        taken
    }

    /// The passed-over frames in their order, each with whether it follows no gap.
    pub(crate) fn late_with_gaps(&self) -> Vec<(Frame, bool)> {
        let (mut late, mut is_gapless) = (Vec::new(), true);
        for slot in &self.slots {
            match slot {
                Slot::Missing | Slot::Passed => is_gapless = false,
                Slot::Frame(stored) => is_gapless = self.aru.at_or_after(stored.frame.seq),
                Slot::Late(stored) => late.push((stored.frame.clone(), is_gapless)),
            }
        }
        late
    }

    /// Ends the regular configuration: delivers guarded frames exactly up to `delivered`.
    pub(crate) fn end_at(&mut self, delivered: Seq) {
        (self.unconfirmed, self.limit) = (None, Some(delivered));
    }
}
