//! Wire formats of the key agreement: messages on the ring, and datagrams for nodes outside of it.
//!
//! A *mark* is a fingerprint that reveals nothing about its key. A list begins with its
//! size in bytes, as a number of 16 bits.

use std::collections::BTreeSet;

use bytes::Bytes;
use confdb::agreed_key::{HostId, Ids, KeyRecord, MAX_IDS, Roster, SeatId};
use totem::{NodeId, RingId};

use crate::wire::{MessageError, Reader, ServiceId, put_long, put_short};

/// First bytes of a datagram. Those of an encrypted packet are `0x546d`.
const MAGIC: [u8; 2] = [0x54, 0x6b];

/// The order of keys. Of two nodes that meet, the one with the lower rank asks for the other's key.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) struct Rank {
    /// 0 for the key that is derived from the cluster's name.
    pub(super) generation: u64,
    pub(super) mark: u64,
}

impl Rank {
    fn put(self, bytes: &mut Vec<u8>) {
        bytes.extend([self.generation, self.mark].into_iter().flat_map(u64::to_be_bytes));
    }

    fn read(reader: &mut Reader) -> Result<Self, MessageError> {
        Ok(Self { generation: reader.u64()?, mark: reader.u64()? })
    }
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Signature {
    pub(super) public_key: Bytes,
    pub(super) bytes: Bytes,
}

impl Signature {
    fn put(&self, bytes: &mut Vec<u8>) {
        put_short(bytes, &self.public_key);
        put_short(bytes, &self.bytes);
    }

    fn read(reader: &mut Reader) -> Result<Self, MessageError> {
        Ok(Self { public_key: reader.short()?, bytes: reader.short()? })
    }
}

fn read_host(reader: &mut Reader) -> Result<HostId, MessageError> {
    Ok(HostId((u128::from(reader.u64()?) << 64) | u128::from(reader.u64()?)))
}

/// The state of one node.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Offer {
    /// The key in use.
    pub(super) rank: Rank,
    /// Mark of the `authkey` of the host, or 0.
    pub(super) authkey: u64,
    pub(super) is_in_memory: bool,
    /// The configuration is changing to a key of its own.
    pub(super) is_paused: bool,
    pub(super) host: HostId,
    pub(super) seat: SeatId,
    /// Fingerprint of the seats that its configuration lists.
    pub(super) listed: u64,
    pub(super) guests: BTreeSet<SeatId>,
    pub(super) roster: Roster,
}

impl Offer {
    fn put(&self, bytes: &mut Vec<u8>) {
        self.rank.put(bytes);
        bytes.extend([self.is_in_memory, self.is_paused].map(u8::from));
        bytes.extend(self.host.0.to_be_bytes());
        bytes.extend([self.seat.0, self.listed].into_iter().flat_map(u64::to_be_bytes));
        let guests = self.guests.iter().take(MAX_IDS).flat_map(|seat| seat.0.to_be_bytes());
        put_long(bytes, &Vec::from_iter(guests));
        put_long(
            bytes,
            &KeyRecord { roster: self.roster.clone(), ..KeyRecord::default() }.encode(),
        );
    }

    fn read(authkey: u64, reader: &mut Reader) -> Result<Self, MessageError> {
        Ok(Self {
            authkey,
            rank: Rank::read(reader)?,
            is_in_memory: reader.u8()? != 0,
            is_paused: reader.u8()? != 0,
            host: read_host(reader)?,
            seat: SeatId(reader.u64()?),
            listed: reader.u64()?,
            guests: list(reader, |it| it.u64().map(SeatId))?,
            roster: KeyRecord::decode(&reader.long()?)
                .ok_or_else(|| reader.bad("roster", 0_u8))?
                .roster,
        })
    }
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
                begin(1, &offer.authkey);
                offer.put(&mut bytes);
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
            1 => Self::Offer(Offer::read(number, &mut reader)?),
            2 => Self::Proposal { base: number, nodes: list(&mut reader, Reader::u32)? },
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

fn list<T: Ord>(
    reader: &mut Reader,
    item: impl Fn(&mut Reader) -> Result<T, MessageError>,
) -> Result<BTreeSet<T>, MessageError> {
    let (mut list, mut items) = (Reader::new("list of nodes", reader.long()?), BTreeSet::new());
    while !list.is_empty() {
        if items.len() == MAX_IDS {
            return Err(MessageError::TooMany { what: "nodes", most: MAX_IDS });
        }
        items.insert(item(&mut list)?);
    }
    Ok(items)
}

/// Seconds since the start of a node that has been alone so far, and the maximum for any other.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) struct Seniority(pub(super) u32);

/// A host asks for the key.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Request {
    /// The key that it uses.
    pub(super) rank: Rank,
    /// Whether its identity is on its disk.
    pub(super) is_stored: bool,
    /// Whether the recipient has a seat in its roster.
    pub(super) knows_host: bool,
    /// Whether it gives up its key if the two are unrelated.
    pub(super) gives_way: bool,
    /// Whether the recipient could take a seat from it.
    pub(super) has_vacancy: bool,
    pub(super) seniority: Seniority,
    /// The ephemeral key for the grant.
    pub(super) public_key: Bytes,
    pub(super) signature: Signature,
}

/// The key for one request. It travels in fragments.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Grant {
    /// Whether the envelope is made with the key of the recipient, and not with that of the name.
    pub(super) knows_key: bool,
    pub(super) signature: Signature,
    pub(super) sealed: Bytes,
}

impl Grant {
    pub(super) fn encode(&self) -> Vec<u8> {
        let mut bytes = vec![u8::from(self.knows_key)];
        self.signature.put(&mut bytes);
        put_long(&mut bytes, &self.sealed);
        bytes
    }

    pub(super) fn decode(bytes: Bytes) -> Result<Self, MessageError> {
        let mut reader = Reader::new("grant of the key", bytes);
        let (knows_key, signature) = (reader.u8()? != 0, Signature::read(&mut reader)?);
        let sealed = reader.long()?;
        reader.end().map(|()| Self { knows_key, signature, sealed })
    }
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum Datagram {
    /// The key that the sender uses, and the host that it claims to be.
    Hello(Rank, HostId),
    Request(Request),
    /// The key of the recipient is outdated. It gets the current one soon if it `is_invited`.
    Refusal {
        proof: u64,
        is_invited: bool,
        signature: Signature,
    },
    /// The reply to a request if neither host knows the other one or its key.
    Unrelated {
        seniority: Seniority,
        has_vacancy: bool,
    },
    /// A part of a [`Grant`].
    Fragment {
        index: u8,
        is_last: bool,
        bytes: Bytes,
    },
}

impl Datagram {
    pub(super) fn encode(&self, from: NodeId) -> Vec<u8> {
        let mut bytes = [&MAGIC[..], &from.get().to_be_bytes()].concat();
        match self {
            Self::Hello(rank, host) => {
                bytes.push(1);
                rank.put(&mut bytes);
                bytes.extend(host.0.to_be_bytes());
            }
            Self::Request(it) => {
                bytes.push(2);
                bytes.extend(
                    [it.is_stored, it.knows_host, it.gives_way, it.has_vacancy].map(u8::from),
                );
                bytes.extend(it.seniority.0.to_be_bytes());
                it.rank.put(&mut bytes);
                put_short(&mut bytes, &it.public_key);
                it.signature.put(&mut bytes);
            }
            Self::Refusal { proof, is_invited, signature } => {
                bytes.extend([3, u8::from(*is_invited)]);
                bytes.extend(proof.to_be_bytes());
                signature.put(&mut bytes);
            }
            Self::Unrelated { seniority: Seniority(seconds), has_vacancy } => {
                bytes.extend([5, u8::from(*has_vacancy)]);
                bytes.extend(seconds.to_be_bytes());
            }
            Self::Fragment { index, is_last, bytes: part } => {
                bytes.extend([4, *index, u8::from(*is_last)]);
                put_long(&mut bytes, part);
            }
        }
        bytes
    }

    fn decode(mut reader: Reader) -> Result<Self, MessageError> {
        let datagram = match reader.u8()? {
            1 => Self::Hello(Rank::read(&mut reader)?, read_host(&mut reader)?),
            2 => Self::Request(Request {
                is_stored: reader.u8()? != 0,
                knows_host: reader.u8()? != 0,
                gives_way: reader.u8()? != 0,
                has_vacancy: reader.u8()? != 0,
                seniority: Seniority(reader.u32()?),
                rank: Rank::read(&mut reader)?,
                public_key: reader.short()?,
                signature: Signature::read(&mut reader)?,
            }),
            3 => Self::Refusal {
                is_invited: reader.u8()? != 0,
                proof: reader.u64()?,
                signature: Signature::read(&mut reader)?,
            },
            4 => Self::Fragment {
                index: reader.u8()?,
                is_last: reader.u8()? != 0,
                bytes: reader.long()?,
            },
            5 => Self::Unrelated {
                has_vacancy: reader.u8()? != 0,
                seniority: Seniority(reader.u32()?),
            },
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
