//! Packets of kind 8, which only nodes with [`crate::Features::RELAY`] receive. Integers are big
//! endian.
//!
//! | bytes | envelope | bytes | hello | bytes | list |
//! |---|---|---|---|---|---|
//! | 1 | type 1 | 1 | type 2 | 1 | type 3 |
//! | 1 | flags: 1 flooded | 8 | number of the path check | 8 | number of the path check |
//! | 1 | hop limit: number of further relays | | | 2 + 4n | nodes whose hello has arrived |
//! | 2 + 4n | receivers | | | | |
//! | rest | the packet, as its sender has encrypted it | | | | |
//!
//! The packets of a pair check need [`crate::Features::PAIR_RELAY`]:
//!
//! | bytes | field |
//! |---|---|
//! | 1 | type 4 for a request, 5 for a reply |
//! | 8 | number of the request |
//! | 4 | node that relays the request and its reply, or 0 |
//! | 8 | in a reply: number of the last request that has arrived directly, or 0 |

use bytes::{Buf, BufMut, Bytes, BytesMut};

use crate::ids::NodeId;
use crate::node_set::NodeSet;
use crate::seal;
use crate::wire::{KIND_RELAY, MAX_MEMBERS};

const ENVELOPE: u8 = 1;
const HELLO: u8 = 2;
const LIST: u8 = 3;
const REQUEST: u8 = 4;
const REPLY: u8 = 5;
const FLOODED: u8 = 1;

/// Header of a relayed packet.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Envelope {
    /// Every relay forwards the packet to all its neighbours, because the route is unknown.
    pub(super) flooded: bool,
    /// Number of relays that may still forward the packet.
    pub(super) hops: u8,
    pub(super) receivers: NodeSet,
}

impl Envelope {
    /// Encodes the header. The encrypted packet follows it.
    pub(super) fn encode(&self) -> BytesMut {
        let mut bytes = BytesMut::with_capacity(6 + 4 * self.receivers.len());
        bytes.put_u8(KIND_RELAY);
        bytes.put_u8(ENVELOPE);
        bytes.put_u8(if self.flooded { FLOODED } else { 0 });
        bytes.put_u8(self.hops);
        put_nodes(&mut bytes, &self.receivers);
        bytes
    }

    /// Encodes the header and the encrypted packet.
    pub(super) fn around(&self, sealed: &[u8]) -> Bytes {
        let mut bytes = self.encode();
        bytes.put_slice(sealed);
        bytes.freeze()
    }

    /// Decodes the header. Returns the encrypted packet as well.
    pub(super) fn decode(packet: &Bytes) -> Option<(Self, Bytes)> {
        let &[KIND_RELAY, ENVELOPE, flags @ (0 | FLOODED), hops] = packet.first_chunk()? else {
            return None;
        };
        let (receivers, length) = nodes(packet.get(4..)?)?;
        let sealed = packet.slice(4 + length..);
        (sealed.len() >= seal::OVERHEAD)
            .then_some((Self { flooded: flags == FLOODED, hops, receivers }, sealed))
    }
}

/// A request or a reply of a pair check.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct PairPacket {
    pub(super) number: u64,
    /// The relay; `None` for the direct path.
    pub(super) via: Option<NodeId>,
    /// Number of the last request that has arrived directly; `None` in a request.
    pub(super) received: Option<u64>,
}

impl PairPacket {
    pub(super) fn encode(self) -> Bytes {
        let mut bytes = BytesMut::with_capacity(22);
        bytes.put_u8(KIND_RELAY);
        bytes.put_u8(if self.received.is_some() { REPLY } else { REQUEST });
        bytes.put_u64(self.number);
        bytes.put_u32(self.via.map_or(0, NodeId::get));
        self.received.into_iter().for_each(|received| bytes.put_u64(received));
        bytes.freeze()
    }

    pub(super) fn decode(packet: &[u8]) -> Option<Self> {
        let (&[KIND_RELAY, kind @ (REQUEST | REPLY)], mut rest) = packet.split_first_chunk()?
        else {
            return None;
        };
        let (number, via) = (rest.try_get_u64().ok()?, NodeId::new(rest.try_get_u32().ok()?));
        let received = if kind == REPLY { Some(rest.try_get_u64().ok()?) } else { None };
        rest.is_empty().then_some(Self { number, via, received })
    }
}

/// Encodes a hello of the path check.
pub(super) fn hello(number: u64) -> Bytes {
    let mut bytes = BytesMut::with_capacity(10);
    bytes.put_u8(KIND_RELAY);
    bytes.put_u8(HELLO);
    bytes.put_u64(number);
    bytes.freeze()
}

/// Decodes a hello. Returns the number of the path check.
pub(super) fn read_hello(packet: &[u8]) -> Option<u64> {
    let &[KIND_RELAY, HELLO, ref number @ ..] = packet else { return None };
    Some(u64::from_be_bytes(number.try_into().ok()?))
}

/// Encodes the nodes whose hello has arrived.
pub(super) fn list(number: u64, receives: &NodeSet) -> Bytes {
    let mut bytes = BytesMut::with_capacity(12 + 4 * receives.len());
    bytes.put_u8(KIND_RELAY);
    bytes.put_u8(LIST);
    bytes.put_u64(number);
    put_nodes(&mut bytes, receives);
    bytes.freeze()
}

/// Decodes the number of a path check, and the nodes whose hello has arrived at the sender.
pub(super) fn read_list(packet: &[u8]) -> Option<(u64, NodeSet)> {
    let (&[KIND_RELAY, LIST], rest) = packet.split_first_chunk()? else { return None };
    let (number, rest) = rest.split_first_chunk()?;
    let (receives, length) = nodes(rest)?;
    (length == rest.len()).then_some((u64::from_be_bytes(*number), receives))
}

fn put_nodes(to: &mut BytesMut, nodes: &NodeSet) {
    let count = nodes.len().min(MAX_MEMBERS);
    to.put_u16(u16::try_from(count).expect("far below 2^16"));
    nodes.iter().take(count).for_each(|node| to.put_u32(node.get()));
}

/// Decodes a list of nodes. Returns its length in bytes as well.
fn nodes(bytes: &[u8]) -> Option<(NodeSet, usize)> {
    let count = usize::from(u16::from_be_bytes(*bytes.first_chunk()?));
    let length = 2 + 4 * count;
    let ids = bytes.get(2..length).filter(|_| count <= MAX_MEMBERS)?;
    let (ids, _) = ids.as_chunks::<4>();
    let nodes: Option<NodeSet> =
        ids.iter().map(|id| NodeId::new(u32::from_be_bytes(*id))).collect();
    Some((nodes?, length))
}
