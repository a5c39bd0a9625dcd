//! Types for node ids, ring ids and sequence numbers.
//!
//! Sequence numbers of frames wrap around and are compared as serial numbers (RFC 1982). Ring
//! sequences have 64 bits and only grow.

use core::fmt;
use core::time::Duration;

/// Id of a node in the cluster configuration. Never zero.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct NodeId(u32);

impl NodeId {
    /// Returns `None` for zero.
    #[must_use]
    pub const fn new(id: u32) -> Option<Self> {
        if id == 0 { None } else { Some(Self(id)) }
    }

    /// The id as a number.
    #[must_use]
    pub const fn get(self) -> u32 {
        self.0
    }
}

impl fmt::Display for NodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.0)
    }
}

impl fmt::Debug for NodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "n{}", self.0)
    }
}

/// Ring generation: grows by [`RingSeq::STEP`] with every new ring, and is kept across restarts.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct RingSeq(u64);

impl RingSeq {
    /// Increment between two rings. The paper reserves numbers between them for transitional
    /// configurations, and operators expect multiples of four.
    pub const STEP: u64 = 4;

    /// A ring sequence read from stable storage.
    #[must_use]
    pub const fn new(seq: u64) -> Self {
        Self(seq)
    }

    /// The sequence as a number.
    #[must_use]
    pub const fn get(self) -> u64 {
        self.0
    }

    /// First ring sequence after the stored one was lost, from the wall-clock time since the Unix
    /// epoch.
    ///
    /// Microseconds grow faster than any cluster forms rings, so the result is higher than all
    /// earlier sequences unless the clock was set back.
    #[must_use]
    pub fn from_clock(wall: Duration) -> Self {
        let micros = u64::try_from(wall.as_micros()).unwrap_or(u64::MAX);
        Self(micros.min(Self::MAX.0 / 2) / Self::STEP * Self::STEP)
    }

    /// Upper limit. Packets with a higher ring sequence are rejected when they are decoded.
    pub const MAX: Self = Self(1 << 62);

    /// The sequence of the next ring, at most [`Self::MAX`].
    #[must_use]
    pub const fn next(self) -> Self {
        Self((self.0 / Self::STEP + 1) * Self::STEP)
    }

    /// Skips the sequences of all rings that this node may have formed and forgotten, for example
    /// after a virtual machine returned to a snapshot.
    pub(crate) fn skip_forgotten(self) -> Self {
        const FORGOTTEN: u64 = 1 << 16;
        Self(self.0 + FORGOTTEN * Self::STEP).min(Self::MAX)
    }
}

impl fmt::Display for RingSeq {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.0)
    }
}

impl fmt::Debug for RingSeq {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "r{}", self.0)
    }
}

/// Ring id: sequence and representative. The pair is never used for two rings (Totem §3).
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RingId {
    /// Ring generation. Compared first.
    pub seq: RingSeq,
    /// The member with the lowest id.
    pub representative: NodeId,
}

impl fmt::Display for RingId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.representative, self.seq)
    }
}

impl fmt::Debug for RingId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// Sequence number of a frame in the total order of one ring. It wraps around: [`Seq::after`] and
/// the other comparisons are correct for distances below 2^31.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Default)]
pub struct Seq(u32);

impl Seq {
    /// Wraps the number that is sent in packets.
    #[must_use]
    pub const fn new(seq: u32) -> Self {
        Self(seq)
    }

    /// The number that is sent in packets.
    #[must_use]
    pub const fn get(self) -> u32 {
        self.0
    }

    /// The following sequence number.
    #[must_use]
    pub const fn next(self) -> Self {
        Self(self.0.wrapping_add(1))
    }

    /// The preceding sequence number.
    #[must_use]
    pub const fn prev(self) -> Self {
        Self(self.0.wrapping_sub(1))
    }

    /// The sequence number `count` places further.
    #[must_use]
    pub const fn add(self, count: u32) -> Self {
        Self(self.0.wrapping_add(count))
    }

    /// Whether `self` comes later than `other`.
    #[must_use]
    pub const fn after(self, other: Self) -> bool {
        let distance = self.0.wrapping_sub(other.0);
        distance != 0 && distance < 1 << 31
    }

    /// Whether `self` equals `other` or comes later.
    #[must_use]
    pub const fn at_or_after(self, other: Self) -> bool {
        self.0.wrapping_sub(other.0) < 1 << 31
    }

    /// Distance from `base` to `self`, or zero if `self` comes before `base`.
    #[must_use]
    pub const fn distance_from(self, base: Self) -> u32 {
        if self.at_or_after(base) { self.0.wrapping_sub(base.0) } else { 0 }
    }

    /// The later of the two.
    #[must_use]
    pub const fn max(self, other: Self) -> Self {
        if self.after(other) { self } else { other }
    }

    /// The earlier of the two.
    #[must_use]
    pub const fn min(self, other: Self) -> Self {
        if self.after(other) { other } else { self }
    }
}

impl fmt::Display for Seq {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.0)
    }
}

impl fmt::Debug for Seq {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "s{}", self.0)
    }
}

#[cfg(test)]
mod tests;
