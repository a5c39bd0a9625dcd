//! Receive window: stores the frames of a ring by sequence number until all members have them.
//!
//! Frames are delivered in order and without gaps, and stored until no member can request them
//! again. These limits only grow, and always `released ≤ delivered ≤ aru ≤ high`. Frames beyond the
//! fixed capacity are dropped and requested again later.

mod bypass;

use alloc::collections::VecDeque;
use alloc::vec::Vec;

use bytes::Bytes;

use crate::ids::Seq;
use crate::wire::{Body, Frame, Guard, Range};

/// A frame together with its encoded packet, which is used for retransmissions.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Stored {
    pub(crate) frame: Frame,
    pub(crate) packet: Bytes,
    /// Number of retransmissions by this node.
    resends: u32,
}

impl Stored {
    pub(crate) const fn new(frame: Frame, packet: Bytes) -> Self {
        Self { frame, packet, resends: 0 }
    }
}

/// Result of [`Window::insert`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Insertion {
    /// The frame was stored.
    New,
    /// The frame is a duplicate.
    Known,
    /// The frame lies outside of the capacity.
    Outside,
}

/// Content of one sequence number.
#[derive(Debug)]
enum Slot {
    Missing,
    Frame(Stored),
    /// A bypass has passed the number over.
    Passed,
    /// The same, with the frame that the absent member had assigned to it.
    Late(Stored),
}

/// Frames of one ring.
#[derive(Debug)]
pub(crate) struct Window {
    /// Slot `i` holds the sequence number `released + 1 + i`.
    slots: VecDeque<Slot>,
    capacity: u32,
    released: Seq,
    delivered: Seq,
    aru: Seq,
    high: Seq,
    /// All members have received the frames up to this one.
    safe: Seq,
    /// Own guarded frames that a bypass may still pass over. They are not delivered yet.
    unconfirmed: Option<Range>,
    /// Guarded frames after this one are neither delivered nor confirmed.
    limit: Option<Seq>,
    /// Whether a slot may be [`Slot::Late`].
    has_late: bool,
}

impl Window {
    /// An empty window. The first frame will be `first.next()`.
    pub(crate) const fn new(first: Seq, capacity: u32) -> Self {
        Self {
            slots: VecDeque::new(),
            capacity,
            released: first,
            delivered: first,
            aru: first,
            high: first,
            safe: first,
            unconfirmed: None,
            limit: None,
            has_late: false,
        }
    }

    /// All frames up to this one have been received.
    pub(crate) const fn aru(&self) -> Seq {
        self.aru
    }

    /// Highest assigned sequence number that this node has seen.
    pub(crate) const fn high(&self) -> Seq {
        self.high
    }

    /// All frames up to this one have been delivered.
    pub(crate) const fn delivered(&self) -> Seq {
        self.delivered
    }

    /// All frames up to this one have been removed.
    pub(crate) const fn released(&self) -> Seq {
        self.released
    }

    /// All members have received the frames up to this one.
    pub(crate) const fn safe(&self) -> Seq {
        self.safe
    }

    fn slot(&self, seq: Seq) -> Option<usize> {
        if !seq.after(self.released) {
            return None;
        }
        usize::try_from(seq.distance_from(self.released) - 1).ok()
    }

    /// The frame at `seq`, if it is stored.
    pub(crate) fn get(&self, seq: Seq) -> Option<&Stored> {
        match self.slots.get(self.slot(seq)?)? {
            Slot::Frame(stored) => Some(stored),
            Slot::Missing | Slot::Passed | Slot::Late(_) => None,
        }
    }

    /// Whether the frame at `seq` is stored, or the number is passed over.
    fn has(&self, seq: Seq) -> bool {
        let slot = self.slot(seq).and_then(|slot| self.slots.get(slot));
        slot.is_some_and(|slot| !matches!(slot, Slot::Missing))
    }

    /// Counts a retransmission of the frame at `seq`. Returns its packet and the new count.
    pub(crate) fn resend(&mut self, seq: Seq) -> Option<(Bytes, u32)> {
        let slot = self.slot(seq)?;
        let Slot::Frame(stored) = self.slots.get_mut(slot)? else { return None };
        stored.resends = stored.resends.saturating_add(1);
        Some((stored.packet.clone(), stored.resends))
    }

    /// Stores a frame.
    pub(crate) fn insert(&mut self, stored: Stored) -> Insertion {
        let seq = stored.frame.seq;
        if !seq.after(self.aru) {
            return Insertion::Known;
        }
        // An invalid sequence number more than 2^31 after the aru compares as earlier than
        // `released`, and has no slot.
        let Some(slot) =
            self.slot(seq).filter(|_| seq.distance_from(self.released) <= self.capacity)
        else {
            return Insertion::Outside;
        };
        if self.slots.len() <= slot {
            self.slots.resize_with(slot + 1, || Slot::Missing);
        }
        if !matches!(self.slots[slot], Slot::Missing) {
            return Insertion::Known;
        }
        if let Body::Skip(keep) = stored.frame.body {
            // No member of a correct ring has delivered a frame that is passed over.
            if !keep.at_or_after(self.delivered) {
                return Insertion::Outside;
            }
            self.pass_over(keep, seq);
        }
        self.slots[slot] = Slot::Frame(stored);
        self.high = self.high.max(seq);
        while self.has(self.aru.next()) {
            self.aru = self.aru.next();
        }
        Insertion::New
    }

    /// Records the highest assigned sequence number from a token.
    pub(crate) fn note_assigned(&mut self, seq: Seq) {
        if seq.distance_from(self.released) <= self.capacity {
            self.high = self.high.max(seq);
        }
    }

    /// Records that all members have received the frames up to `seq`.
    pub(crate) fn note_safe(&mut self, seq: Seq) {
        self.safe = self.safe.max(seq.min(self.aru));
    }

    /// Missing frames up to `limit`, as at most `max` ranges.
    pub(crate) fn holes(&self, limit: Seq, max: usize) -> Vec<Range> {
        self.runs(limit.min(self.high), max, false)
    }

    /// Stored frames after the first gap, as at most `max` ranges.
    pub(crate) fn beyond_aru(&self, max: usize) -> Vec<Range> {
        self.runs(self.high, max, true)
    }

    /// Consecutive frames after the aru, up to `limit`, that are either all present or all missing.
    fn runs(&self, limit: Seq, max: usize, present: bool) -> Vec<Range> {
        let mut runs: Vec<Range> = Vec::new();
        for offset in 1..=limit.distance_from(self.aru) {
            let seq = self.aru.add(offset);
            if self.has(seq) != present {
                continue;
            }
            let full = runs.len() == max;
            match runs.last_mut() {
                Some(run) if run.last.next() == seq => run.last = seq,
                Some(_) | None if full => break,
                Some(_) | None => runs.push(Range { first: seq, last: seq }),
            }
        }
        runs
    }

    /// Removes the next deliverable frame from the queue. There must be no gap before it, and a
    /// safe frame must have been received by all members. Later frames wait for it (Totem §4.1).
    pub(crate) fn next_deliverable(&mut self) -> Option<Frame> {
        loop {
            let seq = self.delivered.next();
            let frame = match self.slots.get(self.slot(seq)?)? {
                Slot::Missing => return None,
                Slot::Frame(stored) => Some(&stored.frame),
                Slot::Passed | Slot::Late(_) => None,
            };
            let is_guarded = frame.is_none_or(|frame| frame.guard != Guard::Off);
            let is_unsafe = frame.is_some_and(|frame| frame.safe) && !self.safe.at_or_after(seq);
            if is_unsafe || is_guarded && self.is_withheld(seq) {
                return None;
            }
            let frame = frame.cloned();
            self.delivered = seq;
            if frame.is_some() {
                return frame;
            }
        }
    }

    /// Removes all frames that are not delivered yet and skips gaps, for the end of an old ring.
    pub(crate) fn take_rest(&mut self) -> Vec<Frame> {
        let rest = (1..=self.high.distance_from(self.delivered))
            .filter_map(|offset| self.get(self.delivered.add(offset)))
            .map(|stored| stored.frame.clone())
            .collect();
        self.slots.clear();
        rest
    }

    /// Releases the frames of a recovery that all members have. They contain nothing to deliver.
    pub(crate) fn release_recovered(&mut self) {
        let is_recovered = |stored: &Stored| matches!(stored.frame.body, Body::Recovered(_));
        while self.get(self.delivered.next()).is_some_and(is_recovered) {
            self.delivered = self.delivered.next();
        }
        self.release();
    }

    /// Removes delivered frames that all members have. Returns their number.
    pub(crate) fn release(&mut self) -> u32 {
        let until = self.safe.min(self.delivered);
        let count = until.distance_from(self.released);
        let slots = usize::try_from(count).unwrap_or(usize::MAX).min(self.slots.len());
        self.slots.drain(..slots);
        self.released = self.released.max(until);
        count
    }

    /// Checks the order of the limits, and that no received frame is missing.
    pub(crate) fn check(&self) {
        assert!(self.aru.at_or_after(self.delivered), "delivered past a gap: {self:?}");
        assert!(self.delivered.at_or_after(self.released), "released what is not delivered");
        assert!(self.high.at_or_after(self.aru), "received what was not assigned");
        let slots = u32::try_from(self.slots.len()).unwrap_or(u32::MAX);
        assert!(slots <= self.capacity, "window of {slots} frames beyond its capacity");
        #[cfg(debug_assertions)]
        for offset in 1..=self.aru.distance_from(self.released) {
            assert!(self.has(self.released.add(offset)), "a frame below the aru is gone");
        }
    }
}

#[cfg(test)]
mod tests;
