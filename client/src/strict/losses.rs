//! The losses of nodes since the last installed view.
//!
//! Each loss replaces the partition in the id of a state. If partitions merge and lose a node
//! before they install a view, different states thus get equal ids. The replaced values distinguish
//! them. They are not part of the id, which has a fixed size.

use std::collections::VecDeque;

use bytes::{Buf, Bytes};

/// Sequence number and representative of a ring, and node and pid of a member or zeros.
pub(super) type Partition = (u64, u32, u32, u32);

/// After more losses, different states stay different, but their order is arbitrary.
pub(super) const MAX_LOSSES: usize = 16;

/// The replaced partitions, newest first, so that a common loss keeps the order of two states.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub(super) struct Losses(VecDeque<Partition>);

impl Losses {
    /// Adds a partition. Above the limit, a hash replaces the two oldest ones.
    pub(super) fn push(&mut self, replaced: Partition) {
        self.0.push_front(replaced);
        if self.0.len() > MAX_LOSSES {
            let oldest = hash(self.0.drain(MAX_LOSSES - 1..).flat_map(encode_partition));
            self.0.push_back((oldest, 0, 0, 0));
        }
    }

    /// The number of partitions in 8 bytes, and 20 bytes for each.
    pub(super) fn encode(&self) -> Vec<u8> {
        let count = u64::try_from(self.0.len()).unwrap_or(u64::MAX).to_be_bytes();
        count.into_iter().chain(self.0.iter().copied().flat_map(encode_partition)).collect()
    }

    /// Reads the partitions after their number. `None` if there are too many, or bytes are missing.
    pub(super) fn read(count: u64, bytes: &mut Bytes) -> Option<Self> {
        let count = usize::try_from(count).ok().filter(|it| *it <= MAX_LOSSES)?;
        (0..count).map(|_| read_partition(bytes)).collect::<Option<_>>().map(Self)
    }
}

pub(super) fn encode_partition(partition: Partition) -> impl Iterator<Item = u8> {
    let (ring, representative, node, pid) = partition;
    let numbers = [representative, node, pid].into_iter().flat_map(u32::to_be_bytes);
    ring.to_be_bytes().into_iter().chain(numbers)
}

pub(super) fn read_partition(bytes: &mut Bytes) -> Option<Partition> {
    let ring = bytes.try_get_u64().ok()?;
    let mut number = || bytes.try_get_u32().ok();
    Some((ring, number()?, number()?, number()?))
}

/// FNV-1a.
pub(super) fn hash(bytes: impl Iterator<Item = u8>) -> u64 {
    let step = |sum: u64, byte| (sum ^ u64::from(byte)).wrapping_mul(0x0000_0100_0000_01b3);
    bytes.fold(0xcbf2_9ce4_8422_2325, step)
}
