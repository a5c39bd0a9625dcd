//! Messages between the vote counters of the nodes, and their encoding.
//!
//! Decoding checks the range of every field. Whether a message has an effect is decided where it is
//! applied. Integers are big-endian:
//!
//! | type | content |
//! |---|---|
//! | 1 state | own votes `u32`, expected votes `u32`, flags `u8`; highest expected votes, configured expected votes, device votes and losses `u32` each; floor, votes present, digest of the rules and digest of the last quorate membership `u64` each; then the vote table: id and votes of each node, `u32` each, ids ascending |
//! | 2 set expected votes | expected votes `u32`, not 0 |
//! | 3 set votes | node `u32`, not 0; votes `u32` |
//! | 4 last man standing | votes of the members `u64`, not 0 |
//! | 5 device status | votes `u32`, 0 when the device is lost |
//! | 6 set device votes | votes `u32` |
//! | 7 witness status | votes `u32`, not 0; losses `u32` |
//!
//! Flags of a state: 1 two-node mode, 2 quorate, 4 `wait_for_all`, 8 lowers the expected votes at
//! runtime, 16 the device is a witness.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use bytes::Buf;
use totem::NodeId;

use crate::error::MessageError;
use crate::votes::Votes;

/// State that every node announces after a membership change: how it has counted until then.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct State {
    /// Votes of the sender.
    pub votes: Votes,
    /// Expected votes of the sender.
    pub expected: Votes,
    /// Two-node mode: the one in force in a quorate partition, otherwise the configured one.
    pub two_node: bool,
    /// The sender comes from a quorate partition.
    pub quorate: bool,
    /// `wait_for_all` is configured.
    pub wait_for_all: bool,
    /// `last_man_standing` or `allow_downscale` is in force: the expected votes follow the members.
    pub lowers_expected: bool,
    /// Highest expected votes among the previous members of the sender.
    pub highest_expected: Votes,
    /// Expected votes in the configuration file of the sender.
    pub configured_expected: Votes,
    /// Votes of the quorum device registered on the sender.
    pub device: Votes,
    /// That device is a witness.
    pub is_witness: bool,
    /// Number of membership losses that the sender has counted.
    pub losses: u32,
    /// Lower bound of the quorum after losses.
    pub floor: u64,
    /// Votes present in the previous partition of the sender.
    pub present: u64,
    /// Digest of the configured rules.
    pub rules_digest: u64,
    /// Digest of the sender's last quorate membership; 0 if there was none.
    pub last_quorate: u64,
    /// Votes of every node, as counted by a quorate partition; empty if the sender was not quorate.
    pub vote_table: BTreeMap<NodeId, Votes>,
}

/// A message to the vote counters of all members.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Message {
    /// State of the sender, exchanged after a membership change.
    State(State),
    /// An operator sets the expected votes of the cluster.
    SetExpected(Votes),
    /// An operator sets the votes of a node.
    SetVotes {
        /// The node whose votes change.
        node: NodeId,
        /// New number of votes of that node.
        votes: Votes,
    },
    /// The window of `last_man_standing` has passed without a membership change. From now on only
    /// these votes, those of the members, are expected.
    LastManStanding(u64),
    /// Votes of the plain quorum device registered on the sender; zero when it is lost.
    DeviceStatus(Votes),
    /// Vote of the witness registered on the sender, valid until a member is lost.
    WitnessStatus {
        /// Votes of the witness, never zero.
        votes: Votes,
        /// Number of membership losses that the sender had counted. It identifies votes that were
        /// sent before a loss and arrive after it; they are void.
        losses: u32,
    },
    /// An operator sets the votes of the quorum device on all members.
    SetDeviceVotes(Votes),
    /// As [`Message::SetExpected`], even if the members lose quorum or two partitions can have it.
    ForcedExpected(Votes),
    /// As [`Message::SetVotes`], under the same conditions.
    ForcedVotes {
        /// The node.
        node: NodeId,
        /// Votes that it has from now on.
        votes: Votes,
    },
}

const STATE: u8 = 1;
const SET_EXPECTED: u8 = 2;
const SET_VOTES: u8 = 3;
const LAST_MAN_STANDING: u8 = 4;
const DEVICE_STATUS: u8 = 5;
const SET_DEVICE_VOTES: u8 = 6;
const WITNESS_STATUS: u8 = 7;
const FORCED_EXPECTED: u8 = 8;
const FORCED_VOTES: u8 = 9;

const TWO_NODE: u8 = 1;
const QUORATE: u8 = 2;
const WAIT_FOR_ALL: u8 = 4;
const LOWERS_EXPECTED: u8 = 8;
const WITNESS: u8 = 16;

impl Message {
    /// Encodes the message.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(64);
        match self {
            Self::State(state) => {
                bytes.push(STATE);
                state.encode(&mut bytes);
            }
            Self::SetExpected(expected) => {
                bytes.push(SET_EXPECTED);
                put(&mut bytes, [expected.get()]);
            }
            Self::SetVotes { node, votes } => {
                bytes.push(SET_VOTES);
                put(&mut bytes, [node.get(), votes.get()]);
            }
            Self::LastManStanding(votes) => {
                bytes.push(LAST_MAN_STANDING);
                bytes.extend(votes.to_be_bytes());
            }
            Self::DeviceStatus(votes) => {
                bytes.push(DEVICE_STATUS);
                put(&mut bytes, [votes.get()]);
            }
            Self::WitnessStatus { votes, losses } => {
                bytes.push(WITNESS_STATUS);
                put(&mut bytes, [votes.get(), *losses]);
            }
            Self::SetDeviceVotes(votes) => {
                bytes.push(SET_DEVICE_VOTES);
                put(&mut bytes, [votes.get()]);
            }
            Self::ForcedExpected(expected) => {
                bytes.push(FORCED_EXPECTED);
                put(&mut bytes, [expected.get()]);
            }
            Self::ForcedVotes { node, votes } => {
                bytes.push(FORCED_VOTES);
                put(&mut bytes, [node.get(), votes.get()]);
            }
        }
        bytes
    }

    /// Decodes a message.
    ///
    /// # Errors
    /// The bytes are incomplete, too long or invalid.
    pub fn decode(mut bytes: &[u8]) -> Result<Self, MessageError> {
        let rest = &mut bytes;
        let message = match rest.try_get_u8()? {
            STATE => Self::State(State::decode(rest)?),
            SET_EXPECTED => Self::SetExpected(expected(rest)?),
            SET_VOTES => {
                let (node, votes) = votes_of(rest)?;
                Self::SetVotes { node, votes }
            }
            FORCED_EXPECTED => Self::ForcedExpected(expected(rest)?),
            FORCED_VOTES => {
                let (node, votes) = votes_of(rest)?;
                Self::ForcedVotes { node, votes }
            }
            LAST_MAN_STANDING => match rest.try_get_u64()? {
                0 => return Err(bad("votes left standing", 0)),
                votes => Self::LastManStanding(votes),
            },
            DEVICE_STATUS => Self::DeviceStatus(votes(rest)?),
            SET_DEVICE_VOTES => Self::SetDeviceVotes(votes(rest)?),
            WITNESS_STATUS => {
                let votes = positive("votes of a device", rest.try_get_u32()?)?;
                Self::WitnessStatus { votes, losses: rest.try_get_u32()? }
            }
            unknown => return Err(MessageError::UnknownKind(unknown)),
        };
        match rest.len() {
            0 => Ok(message),
            extra => Err(MessageError::Trailing { extra }),
        }
    }
}

impl State {
    fn encode(&self, bytes: &mut Vec<u8>) {
        put(bytes, [self.votes.get(), self.expected.get()]);
        let flags = [
            (self.two_node, TWO_NODE),
            (self.quorate, QUORATE),
            (self.wait_for_all, WAIT_FOR_ALL),
            (self.lowers_expected, LOWERS_EXPECTED),
            (self.is_witness, WITNESS),
        ];
        bytes.push(flags.iter().filter(|(set, _)| *set).map(|(_, bit)| bit).sum());
        put(
            bytes,
            [
                self.highest_expected.get(),
                self.configured_expected.get(),
                self.device.get(),
                self.losses,
            ],
        );
        for number in [self.floor, self.present, self.rules_digest, self.last_quorate] {
            bytes.extend(number.to_be_bytes());
        }
        encode_vote_table(&self.vote_table, bytes);
    }

    /// Decodes a state. Its vote table extends to the end of the message.
    fn decode(rest: &mut &[u8]) -> Result<Self, MessageError> {
        let (own, expected) = (votes(rest)?, votes(rest)?);
        let flags = rest.try_get_u8()?;
        if flags & !(TWO_NODE | QUORATE | WAIT_FOR_ALL | LOWERS_EXPECTED | WITNESS) != 0 {
            return Err(bad("flags", flags.into()));
        }
        Ok(Self {
            votes: own,
            expected,
            two_node: flags & TWO_NODE != 0,
            quorate: flags & QUORATE != 0,
            wait_for_all: flags & WAIT_FOR_ALL != 0,
            lowers_expected: flags & LOWERS_EXPECTED != 0,
            highest_expected: votes(rest)?,
            configured_expected: votes(rest)?,
            device: votes(rest)?,
            losses: rest.try_get_u32()?,
            is_witness: flags & WITNESS != 0,
            floor: rest.try_get_u64()?,
            present: rest.try_get_u64()?,
            rules_digest: rest.try_get_u64()?,
            last_quorate: rest.try_get_u64()?,
            vote_table: decode_vote_table(rest)?,
        })
    }
}

pub(crate) fn encode_vote_table(table: &BTreeMap<NodeId, Votes>, bytes: &mut Vec<u8>) {
    for (node, votes) in table {
        put(bytes, [node.get(), votes.get()]);
    }
}

/// Decodes all remaining bytes.
pub(crate) fn decode_vote_table(rest: &mut &[u8]) -> Result<BTreeMap<NodeId, Votes>, MessageError> {
    let mut table = BTreeMap::new();
    while rest.has_remaining() {
        let id = rest.try_get_u32()?;
        let node = NodeId::new(id).ok_or(bad("node", 0))?;
        if table.last_key_value().is_some_and(|(&last, _)| last >= node) {
            return Err(bad("node out of order", id));
        }
        table.insert(node, votes(rest)?);
    }
    Ok(table)
}

fn expected(rest: &mut &[u8]) -> Result<Votes, MessageError> {
    positive("expected votes", rest.try_get_u32()?)
}

fn votes_of(rest: &mut &[u8]) -> Result<(NodeId, Votes), MessageError> {
    let node = NodeId::new(rest.try_get_u32()?).ok_or(bad("node", 0))?;
    Ok((node, votes(rest)?))
}

fn votes(rest: &mut &[u8]) -> Result<Votes, MessageError> {
    Ok(Votes::new(rest.try_get_u32()?))
}

fn put<const N: usize>(bytes: &mut Vec<u8>, numbers: [u32; N]) {
    numbers.iter().for_each(|number| bytes.extend(number.to_be_bytes()));
}

fn positive(field: &'static str, votes: u32) -> Result<Votes, MessageError> {
    if votes == 0 { Err(bad(field, 0)) } else { Ok(Votes::new(votes)) }
}

const fn bad(field: &'static str, value: u32) -> MessageError {
    MessageError::BadField { field, value }
}

#[cfg(test)]
mod tests;
