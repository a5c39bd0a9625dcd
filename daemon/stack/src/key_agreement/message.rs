//! Wire formats of the key agreement: messages on the ring, and datagrams for nodes outside of it.
//!
//! A *mark* is a fingerprint that reveals nothing about its key. A list of ids begins with its
//! size in bytes, as a number of 16 bits.

use bytes::Bytes;
use confdb::agreed_key::{Ids, MAX_EARLIER, MAX_IDS};
use totem::{NodeId, RingId};

use crate::wire::{MessageError, Reader, ServiceId, put_long, put_short};

/// First bytes of a datagram. Those of an encrypted packet are `0x546d`.
const MAGIC: [u8; 2] = [0x54, 0x6b];

/// The state of one node.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(super) struct Offer {
    /// Mark of the key in use.
    pub(super) mark: u64,
    /// Mark of the `authkey` of the host, or 0.
    pub(super) authkey: u64,
    pub(super) is_in_memory: bool,
    /// The configuration is changing to a key of its own.
    pub(super) is_paused: bool,
    pub(super) is_exposed: bool,
    pub(super) holders: Ids,
    pub(super) joined: Ids,
    pub(super) guests: Ids,
}

/// A message on the ring. The proposals of a ring are numbered in the order of their delivery.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum Message {
    Offer(Offer),
    /// The leader has a key for these `nodes`, which replaces the one with the mark `base`.
    Proposal {
        base: u64,
        nodes: Ids,
    },
    Request {
        proposal: u64,
        public_key: Bytes,
    },
    Grant {
        proposal: u64,
        to: u32,
        sealed: Bytes,
    },
    Stored {
        proposal: u64,
    },
}

impl Message {
    /// The sequence number identifies a ring among those of one sender.
    pub(super) fn encode(&self, ring: RingId) -> Vec<u8> {
        let mut bytes = ServiceId::Key.message(0);
        bytes.extend(ring.seq.get().to_be_bytes());
        let mut begin = |kind: u8, number: &u64| {
            bytes.push(kind);
            bytes.extend(number.to_be_bytes());
        };
        match self {
            Self::Offer(offer) => {
                begin(1, &offer.mark);
                bytes.extend(offer.authkey.to_be_bytes());
                bytes.extend([offer.is_in_memory, offer.is_paused, offer.is_exposed].map(u8::from));
                for ids in [&offer.holders, &offer.joined, &offer.guests] {
                    put_ids(&mut bytes, ids);
                }
            }
            Self::Proposal { base, nodes } => {
                begin(2, base);
                put_ids(&mut bytes, nodes);
            }
            Self::Request { proposal, public_key } => {
                begin(3, proposal);
                put_short(&mut bytes, public_key);
            }
            Self::Grant { proposal, to, sealed } => {
                begin(4, proposal);
                bytes.extend(to.to_be_bytes());
                put_long(&mut bytes, sealed);
            }
            Self::Stored { proposal } => begin(5, proposal),
        }
        bytes
    }

    /// Returns the sequence number of the ring, and the message.
    pub(super) fn decode(body: Bytes) -> Result<(u64, Self), MessageError> {
        let mut reader = Reader::new("key message", body);
        let (ring, kind, number) = (reader.u64()?, reader.u8()?, reader.u64()?);
        let message = match kind {
            1 => Self::Offer(Offer {
                mark: number,
                authkey: reader.u64()?,
                is_in_memory: reader.u8()? != 0,
                is_paused: reader.u8()? != 0,
                is_exposed: reader.u8()? != 0,
                holders: ids(&mut reader)?,
                joined: ids(&mut reader)?,
                guests: ids(&mut reader)?,
            }),
            2 => Self::Proposal { base: number, nodes: ids(&mut reader)? },
            3 => Self::Request { proposal: number, public_key: reader.short()? },
            4 => Self::Grant { proposal: number, to: reader.u32()?, sealed: reader.long()? },
            5 => Self::Stored { proposal: number },
            unknown => return Err(reader.bad("kind", unknown)),
        };
        reader.end().map(|()| (ring, message))
    }
}

fn put_ids(bytes: &mut Vec<u8>, ids: &Ids) {
    let ids: Vec<u8> = ids.iter().take(MAX_IDS).flat_map(|id| id.to_be_bytes()).collect();
    put_long(bytes, &ids);
}

fn ids(reader: &mut Reader) -> Result<Ids, MessageError> {
    let (mut list, mut ids) = (Reader::new("list of nodes", reader.long()?), Ids::new());
    while !list.is_empty() {
        if ids.len() == MAX_IDS {
            return Err(MessageError::TooMany { what: "nodes", most: MAX_IDS });
        }
        ids.insert(list.u32()?);
    }
    Ok(ids)
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum Datagram {
    /// The sender uses the key with this `mark`. It has a proof for each key that is outdated.
    Refusal {
        mark: u64,
        is_invited: bool,
        proofs: Vec<u64>,
    },
    /// The sender uses the outdated key with this `mark`.
    Request {
        mark: u64,
        public_key: Bytes,
    },
    Grant {
        public_key: Bytes,
        sealed: Bytes,
    },
}

impl Datagram {
    pub(super) fn encode(&self, from: NodeId) -> Vec<u8> {
        let mut bytes = [&MAGIC[..], &from.get().to_be_bytes()].concat();
        match self {
            Self::Refusal { mark, is_invited, proofs } => {
                bytes.extend([1, u8::from(*is_invited)]);
                bytes.extend([mark].into_iter().chain(proofs).flat_map(|it| it.to_be_bytes()));
            }
            Self::Request { mark, public_key } => {
                bytes.push(2);
                bytes.extend(mark.to_be_bytes());
                put_short(&mut bytes, public_key);
            }
            Self::Grant { public_key, sealed } => {
                bytes.push(3);
                put_short(&mut bytes, public_key);
                put_long(&mut bytes, sealed);
            }
        }
        bytes
    }

    fn decode(mut reader: Reader) -> Result<Self, MessageError> {
        let datagram = match reader.u8()? {
            1 => {
                let (is_invited, mark, mut proofs) = (reader.u8()? != 0, reader.u64()?, Vec::new());
                while !reader.is_empty() && proofs.len() <= MAX_EARLIER {
                    proofs.push(reader.u64()?);
                }
                Self::Refusal { mark, is_invited, proofs }
            }
            2 => Self::Request { mark: reader.u64()?, public_key: reader.short()? },
            3 => Self::Grant { public_key: reader.short()?, sealed: reader.long()? },
            unknown => return Err(reader.bad("kind", unknown)),
        };
        reader.end().map(|()| datagram)
    }
}

/// A datagram of the key agreement. Its sender is not authenticated.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct KeyDatagram {
    pub from: NodeId,
    pub(super) content: Datagram,
}

impl KeyDatagram {
    /// `None` for a malformed datagram, and for any other packet.
    #[inline]
    #[must_use]
    pub fn decode(packet: &[u8]) -> Option<Self> {
        let body = packet.strip_prefix(&MAGIC)?;
        let mut reader = Reader::new("key datagram", Bytes::copy_from_slice(body));
        let from = NodeId::new(reader.u32().ok()?)?;
        Some(Self { from, content: Datagram::decode(reader).ok()? })
    }
}
