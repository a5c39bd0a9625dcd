//! Messages between the members in strict mode, and their encoding.
//!
//! Any other message in the group is an error. Integers are big-endian:
//!
//! | bytes | content |
//! |---|---|
//! | 1 | type: 1 flush, 2 message, 3 snapshot |
//! | 8 + 4 + 8 | view: sequence number and representative of its ring, and a hash of its members |
//! | 1 | only flush: 1 if the node of the sender is quorate |
//! | 1 + 36 | only flush: 1 if the sender has state, and the id of that state: see [`StateId`] |
//! | … | otherwise the content |
//!
//! An [`Extension`] is encoded as a snapshot of a view that cannot exist, with the number of the
//! extension in place of the hash. Its content begins with the real view.

use bytes::{Buf, Bytes};

use super::losses::{Losses, Partition, encode_partition, hash, read_partition};
use crate::error::Error;
use crate::groups::View;

/// Identifies a view of the group.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct ViewId {
    pub(super) generation: u64,
    pub(super) representative: u32,
    members: u64,
}

/// Identifies a state. States are ordered by the last ring that used them, then by the number of
/// installed views.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub(super) struct StateId {
    /// Sequence number of the last ring with an installed view of this state.
    pub(super) generation: u64,
    /// Number of installed views. The upper half is [`StateId::history`].
    pub(super) views: u64,
    /// Members that have the state together: the id of their ring and, if they have lost others
    /// since that view, the first of them.
    pub(super) partition: Partition,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum Message {
    Flush { view: ViewId, quorate: bool, state: Option<StateId> },
    Content { view: ViewId, content: Bytes },
    Snapshot { view: ViewId, content: Bytes },
    Extension { view: ViewId, extension: Extension },
}

/// Further messages. A member ignores those with an unknown number.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum Extension {
    /// The sender supports extensions and history ids. Precedes its first flush in each view.
    Hello,
    /// The flush timeout has expired: the view continues with the members that have flushed.
    Timeout,
    /// There will be no snapshot, because it has this many bytes and exceeds the limit.
    TooLarge(u64),
    /// Completes the id of the state in the next flush. Precedes every flush.
    Losses(Losses),
}

impl StateId {
    /// Identifies the initial state that this one descends from. It is 0 if a member of the first
    /// view has sent no [`Extension::Hello`].
    pub(super) const fn history(self) -> u64 {
        self.views >> 32
    }
}

const FLUSH: u8 = 1;
const MESSAGE: u8 = 2;
const SNAPSHOT: u8 = 3;

const HELLO: u64 = 1;
const TIMEOUT: u64 = 2;
const TOO_LARGE: u64 = 3;
const LOSSES: u64 = 4;

impl ViewId {
    pub(super) fn of(view: &View) -> Self {
        // Collisions are harmless: ids are compared within one ring only, and all members are
        // trusted.
        let numbers = view.members.iter().flat_map(|it| [it.node, it.pid]);
        let sum = hash(numbers.flat_map(u32::to_be_bytes));
        let (generation, representative) = (view.generation, view.representative);
        Self { generation, representative, members: sum }
    }

    /// The view under which the extension with this number travels. No node has the id 0.
    const fn of_extension(number: u64) -> Self {
        Self { generation: u64::MAX, representative: 0, members: number }
    }

    /// Initial value of [`StateId::views`] for a history that begins in this view.
    pub(super) fn new_history(self) -> u64 {
        let ring = (self.generation << 32) ^ u64::from(self.representative);
        let hash = (self.members ^ ring).wrapping_mul(0x9e37_79b9_7f4a_7c15);
        ((hash >> 33) | 1) << 32
    }

    fn read(bytes: &mut Bytes) -> Option<Self> {
        let (generation, representative) = (bytes.try_get_u64().ok()?, bytes.try_get_u32().ok()?);
        Some(Self { generation, representative, members: bytes.try_get_u64().ok()? })
    }

    fn put(self, kind: u8) -> Vec<u8> {
        let mut bytes = vec![kind];
        bytes.extend(self.generation.to_be_bytes());
        bytes.extend(self.representative.to_be_bytes());
        bytes.extend(self.members.to_be_bytes());
        bytes
    }
}

impl Message {
    pub(super) fn encode(&self) -> Vec<u8> {
        match self {
            Self::Flush { view, quorate, state } => {
                let mut bytes = view.put(FLUSH);
                bytes.extend([u8::from(*quorate), u8::from(state.is_some())]);
                let StateId { generation, views, partition } = state.unwrap_or_default();
                bytes.extend(generation.to_be_bytes());
                bytes.extend(views.to_be_bytes());
                bytes.extend(encode_partition(partition));
                bytes
            }
            Self::Content { view, content } => [&view.put(MESSAGE), &content[..]].concat(),
            Self::Snapshot { view, content } => [&view.put(SNAPSHOT), &content[..]].concat(),
            Self::Extension { view, extension } => {
                let (number, value) = match extension {
                    Extension::Hello => (HELLO, vec![0; 8]),
                    Extension::Timeout => (TIMEOUT, vec![0; 8]),
                    Extension::TooLarge(size) => (TOO_LARGE, size.to_be_bytes().into()),
                    Extension::Losses(losses) => (LOSSES, losses.encode()),
                };
                let outer = ViewId::of_extension(number).put(SNAPSHOT);
                [&outer, &view.put(0)[1..], &value].concat()
            }
        }
    }

    pub(super) fn decode(bytes: Bytes) -> Result<Self, Error> {
        let size = bytes.len();
        let nonsense = || {
            Error::Protocol(format!(
                "a message of {size} bytes that does not belong to strict mode"
            ))
        };
        Self::read(bytes).ok_or_else(nonsense)
    }

    fn read(mut bytes: Bytes) -> Option<Self> {
        let kind = bytes.try_get_u8().ok()?;
        let view = ViewId::read(&mut bytes)?;
        match kind {
            FLUSH => {
                let (quorate, has) = (flag(&mut bytes)?, flag(&mut bytes)?);
                let generation = bytes.try_get_u64().ok()?;
                let views = bytes.try_get_u64().ok()?;
                let partition = read_partition(&mut bytes)?;
                let state = has.then_some(StateId { generation, views, partition });
                bytes.is_empty().then_some(Self::Flush { view, quorate, state })
            }
            MESSAGE => Some(Self::Content { view, content: bytes }),
            SNAPSHOT => Some(
                Self::read_extension(view, bytes.clone())
                    .unwrap_or(Self::Snapshot { view, content: bytes }),
            ),
            _ => None,
        }
    }

    fn read_extension(outer: ViewId, mut bytes: Bytes) -> Option<Self> {
        if outer != ViewId::of_extension(outer.members) {
            return None;
        }
        let (view, value) = (ViewId::read(&mut bytes)?, bytes.try_get_u64().ok()?);
        let extension = match outer.members {
            HELLO => Extension::Hello,
            TIMEOUT => Extension::Timeout,
            TOO_LARGE => Extension::TooLarge(value),
            LOSSES => Extension::Losses(Losses::read(value, &mut bytes)?),
            _ => return None,
        };
        Some(Self::Extension { view, extension })
    }
}

fn flag(bytes: &mut Bytes) -> Option<bool> {
    match bytes.try_get_u8().ok()? {
        0 => Some(false),
        1 => Some(true),
        _ => None,
    }
}
