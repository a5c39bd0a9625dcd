//! Hello message: introduces a node to a new ring, and shows whether the node belongs to this
//! cluster.
//!
//! A hello that cannot be parsed is rejected, and its sender is not admitted. The version of the
//! service protocol precedes it, in the header of every message. Numbers are big-endian. Strings
//! have a length prefix of one byte, and the vote counter's state has one of two bytes:
//!
//! | bytes | content |
//! |---|---|
//! | 2 | cluster id |
//! | 8 | configuration version |
//! | 1 | flags: 1 has state, 2 never a member with others, 4 keeps nodes out |
//! | 8 + 4 | sequence and representative of the previous ring; both 0 for none |
//! | 1 + n | cluster name |
//! | 1 + n | node name |
//! | 2 + n | the vote counter's state |
//! | 1 | number of addresses, at most [`MAX_ADDRESSES`] |
//! | 5 or 17 each | address: 4 or 6, and the address |

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use bytes::Bytes;
use quorum::{Message, State};
use totem::{NodeId, RingId, RingSeq};

use super::super::effect::Conflict;
use super::super::wire::{MessageError, Reader, put_long, put_text};

/// Maximum number of addresses in a hello: one per ring network.
pub(crate) const MAX_ADDRESSES: usize = 8;

const WHAT: &str = "hello";

/// Introduction of a node to a ring.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Hello {
    /// Cluster that the node joins.
    pub(crate) cluster: Cluster,
    /// Flags that decide whether the node may be kept out.
    pub(crate) flags: Flags,
    /// Previous ring of the node.
    pub(crate) from: Option<RingId>,
    pub(crate) name: String,
    /// State of the node's vote counter.
    pub(crate) voting: State,
    pub(crate) addresses: Vec<IpAddr>,
}

/// Flags that decide whether a node may be kept out.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) struct Flags {
    /// The node has state that outlives a partition.
    pub(crate) dirty: bool,
    /// The node was never a member together with others.
    pub(crate) fresh: bool,
    /// The node keeps others out.
    pub(crate) sees_disallowed: bool,
}

const DIRTY: u8 = 1;
const FRESH: u8 = 2;
const SEES_DISALLOWED: u8 = 4;

impl Flags {
    fn to_byte(self) -> u8 {
        let Self { dirty, fresh, sees_disallowed } = self;
        let bit = |set, bit| if set { bit } else { 0 };
        bit(dirty, DIRTY) | bit(fresh, FRESH) | bit(sees_disallowed, SEES_DISALLOWED)
    }

    /// Returns `None` for a byte that no node of this version sends.
    fn from_byte(byte: u8) -> Option<Self> {
        let [dirty, fresh, sees_disallowed] =
            [DIRTY, FRESH, SEES_DISALLOWED].map(|bit| byte & bit != 0);
        (byte & !(DIRTY | FRESH | SEES_DISALLOWED) == 0).then_some(Self {
            dirty,
            fresh,
            sees_disallowed,
        })
    }
}

/// Identity of a cluster, the same on all members.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Cluster {
    pub(crate) name: String,
    pub(crate) id: u16,
    pub(crate) config_version: u64,
}

impl Cluster {
    /// Returns the first mismatch that excludes a node of `theirs` from this cluster, in the order
    /// of CMAN's checks. Configuration versions are checked elsewhere.
    pub(crate) fn conflict(&self, theirs: &Self) -> Option<Conflict> {
        if self.name != theirs.name {
            let (remote, local) = (theirs.name.clone(), self.name.clone());
            return Some(Conflict::Name { remote, local });
        }
        if self.id != theirs.id {
            return Some(Conflict::ClusterId { remote: theirs.id, local: self.id });
        }
        None
    }
}

impl Hello {
    /// Encodes the hello, which is sent as the state of this node.
    pub(crate) fn encode(&self) -> Vec<u8> {
        let mut bytes = Vec::new();
        bytes.extend(self.cluster.id.to_be_bytes());
        bytes.extend(self.cluster.config_version.to_be_bytes());
        bytes.push(self.flags.to_byte());
        let (seq, representative) =
            self.from.map_or((0, 0), |ring| (ring.seq.get(), ring.representative.get()));
        bytes.extend(seq.to_be_bytes());
        bytes.extend(representative.to_be_bytes());
        put_text(&mut bytes, &self.cluster.name);
        put_text(&mut bytes, &self.name);
        put_long(&mut bytes, &Message::State(self.voting.clone()).encode());
        let addresses = &self.addresses[..self.addresses.len().min(MAX_ADDRESSES)];
        bytes.push(u8::try_from(addresses.len()).expect("MAX_ADDRESSES fits a byte"));
        for address in addresses {
            match address {
                IpAddr::V4(address) => {
                    bytes.push(4);
                    bytes.extend(address.octets());
                }
                IpAddr::V6(address) => {
                    bytes.push(6);
                    bytes.extend(address.octets());
                }
            }
        }
        bytes
    }

    /// Decodes a hello.
    pub(crate) fn decode(bytes: Bytes) -> Result<Self, MessageError> {
        let mut reader = Reader::new(WHAT, bytes);
        let id = reader.u16()?;
        let config_version = reader.u64()?;
        let flags = reader.u8()?;
        let flags = Flags::from_byte(flags).ok_or_else(|| reader.bad("flags", flags))?;
        let (seq, representative) = (reader.u64()?, reader.u32()?);
        let from = match NodeId::new(representative) {
            Some(representative) => Some(RingId { seq: RingSeq::new(seq), representative }),
            None if seq == 0 => None,
            None => return Err(reader.bad("representative", representative)),
        };
        let cluster = Cluster { name: reader.text("cluster name")?, id, config_version };
        let name = reader.text("node name")?;
        let voting = match Message::decode(&reader.long()?)? {
            Message::State(state) => state,
            Message::SetExpected(_)
            | Message::SetVotes { .. }
            | Message::LastManStanding(_)
            | Message::DeviceStatus(_)
            | Message::WitnessStatus { .. }
            | Message::SetDeviceVotes(_)
            | Message::ForcedExpected(_)
            | Message::ForcedVotes { .. } => {
                return Err(MessageError::Missing { what: "state of the vote counter" });
            }
        };
        let count = reader.u8()?;
        if usize::from(count) > MAX_ADDRESSES {
            return Err(reader.bad("number of addresses", count));
        }
        let addresses = (0..count).map(|_| address(&mut reader)).collect::<Result<_, _>>()?;
        reader.end()?;
        Ok(Self { cluster, flags, from, name, voting, addresses })
    }
}

fn address(reader: &mut Reader) -> Result<IpAddr, MessageError> {
    match reader.u8()? {
        4 => Ok(Ipv4Addr::from_bits(reader.u32()?).into()),
        6 => {
            let (high, low) = (reader.u64()?, reader.u64()?);
            Ok(Ipv6Addr::from_bits(u128::from(high) << 64 | u128::from(low)).into())
        }
        family => Err(reader.bad("address family", family)),
    }
}

#[cfg(test)]
mod tests;
