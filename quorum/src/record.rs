//! The record of a quorum that a node keeps on its disk, and its encoding.
//!
//! Nodes also exchange their records in this form. Integers are big-endian:
//!
//! | type | content |
//! |---|---|
//! | 1 no record | |
//! | 2 damaged record | |
//! | 3 record | generation, votes needed and digest of the file `u64` each; device votes `u32`; then id and votes of each voter, `u32` each, ids ascending |

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use bytes::Buf;
use totem::{NodeId, NodeSet};

use crate::error::MessageError;
use crate::message::{decode_vote_table, encode_vote_table};
use crate::votes::Votes;

const ABSENT: u8 = 1;
const DAMAGED: u8 = 2;
const INTACT: u8 = 3;

/// The voters of a quorate partition, present or not, and the votes that they need.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Record {
    /// Higher than the generation of every record that a member had before.
    pub(crate) generation: u64,
    pub(crate) votes: BTreeMap<NodeId, Votes>,
    /// Votes that a quorum device may add.
    pub(crate) device: Votes,
    /// The fewest votes that keep some of these voters quorate.
    pub(crate) needed: u64,
    /// Digest of the votes in the configuration.
    pub(crate) file: u64,
}

/// The content of the disk of a node.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Stored {
    /// The node has never been quorate in this cluster.
    Absent,
    /// The record cannot be read, so the node may have been in any quorum.
    Damaged,
    /// The last quorum of the node.
    Intact(Record),
}

impl Record {
    /// Whether the recorded voters lack a quorum without these nodes.
    pub(crate) fn depends_on(&self, nodes: &NodeSet, has_device: bool) -> bool {
        self.sum(|node| !nodes.contains(node), !has_device) < self.needed
    }

    /// Whether these nodes are a quorum of the recorded voters, and the other ones are none.
    pub(crate) fn is_won_by(&self, nodes: &NodeSet, has_device: bool) -> bool {
        self.depends_on(nodes, has_device)
            && self.sum(|node| nodes.contains(node), has_device) >= self.needed
    }

    fn sum(&self, counts: impl Fn(&NodeId) -> bool, with_device: bool) -> u64 {
        let votes = self.votes.iter().filter(|(node, _)| counts(node)).map(|(_, votes)| *votes);
        Votes::sum(votes.chain(with_device.then_some(self.device)))
    }
}

impl Stored {
    /// The record, if it exists and can be read.
    #[must_use]
    pub const fn record(&self) -> Option<&Record> {
        match self {
            Self::Intact(record) => Some(record),
            Self::Absent | Self::Damaged => None,
        }
    }

    /// Encodes the record for the disk, or for other nodes.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let record = match self {
            Self::Absent => return [ABSENT].into(),
            Self::Damaged => return [DAMAGED].into(),
            Self::Intact(record) => record,
        };
        let mut bytes = Vec::from([INTACT]);
        for number in [record.generation, record.needed, record.file] {
            bytes.extend(number.to_be_bytes());
        }
        bytes.extend(record.device.get().to_be_bytes());
        encode_vote_table(&record.votes, &mut bytes);
        bytes
    }

    /// Decodes the result of [`Stored::encode`].
    ///
    /// # Errors
    /// The bytes are incomplete, too long or invalid.
    pub fn decode(mut bytes: &[u8]) -> Result<Self, MessageError> {
        let rest = &mut bytes;
        let stored = match rest.try_get_u8()? {
            ABSENT => Self::Absent,
            DAMAGED => Self::Damaged,
            INTACT => Self::Intact(Record {
                generation: rest.try_get_u64()?,
                needed: rest.try_get_u64()?,
                file: rest.try_get_u64()?,
                device: Votes::new(rest.try_get_u32()?),
                votes: decode_vote_table(rest)?,
            }),
            unknown => return Err(MessageError::UnknownKind(unknown)),
        };
        match rest.len() {
            0 => Ok(stored),
            extra => Err(MessageError::Trailing { extra }),
        }
    }
}

#[cfg(test)]
mod tests;
