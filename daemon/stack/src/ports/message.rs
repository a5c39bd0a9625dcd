//! Wire format of the messages about ports and barriers. Decoding checks that every field is in
//! range. Integers are big endian:
//!
//! | kind | content |
//! |---|---|
//! | 1 open | 32 bytes: bit `n % 8` of byte `n / 8` is set if port `n` is bound |
//! | 2 data | to `u32`, 0 for all; from port `u8`; to port `u8`, not 0; payload |
//! | 3 arrive | nodes `u32`, 0 for all; name of a barrier: length `u8`, 1 to 32 bytes |
//! | 4 withdraw | name |
//!
//! In the state exchange after a ring change, each node sends the 32 bytes of *open*, then the
//! barriers where it has arrived: their number as `u8`, and each one in the format of *arrive*.

use bytes::Bytes;
use totem::NodeId;

use super::super::api::ports::{MAX_BARRIERS, MAX_NAME};
use super::super::wire::{MessageError, Reader, ServiceId, put_short};

const OPEN: u8 = 1;
const DATA: u8 = 2;
const ARRIVE: u8 = 3;
const WITHDRAW: u8 = 4;

/// Length of an encoded port set.
const BITS: usize = 32;

/// Set of bound ports.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) struct PortSet([u8; BITS]);

impl PortSet {
    /// Adds or removes a port.
    pub(crate) fn set(&mut self, port: u8, open: bool) {
        let (byte, bit) = place(port);
        if open {
            self.0[byte] |= bit;
        } else {
            self.0[byte] &= !bit;
        }
    }

    pub(crate) fn contains(&self, port: u8) -> bool {
        let (byte, bit) = place(port);
        self.0[byte] & bit != 0
    }
}

impl FromIterator<u8> for PortSet {
    fn from_iter<I: IntoIterator<Item = u8>>(ports: I) -> Self {
        let mut set = Self::default();
        ports.into_iter().for_each(|port| set.set(port, true));
        set
    }
}

/// Index of the byte for a port, and mask of its bit.
fn place(port: u8) -> (usize, u8) {
    (usize::from(port / 8), 1 << (port % 8))
}

/// Name of a barrier, 1 to [`MAX_NAME`] bytes.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) struct Name(Bytes);

impl Name {
    /// Returns `None` if the name is empty or too long.
    pub(crate) fn new(bytes: Bytes) -> Option<Self> {
        (1..=MAX_NAME).contains(&bytes.len()).then_some(Self(bytes))
    }
}

/// A message about ports or barriers.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Message {
    /// The set of ports bound on the sender.
    Open(PortSet),
    /// A message to a port.
    Data {
        /// Destination; `None` for all nodes, including the sender.
        to: Option<NodeId>,
        /// The port of the sending client, 0 if it has none.
        from_port: u8,
        /// The destination port, not 0.
        port: u8,
        payload: Bytes,
    },
    /// The sender has arrived at a barrier.
    Arrive(Arrival),
    /// The sender withdraws its arrival.
    Withdraw(Name),
}

/// Arrival of a node at a barrier.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Arrival {
    pub(crate) name: Name,
    /// Number of nodes that must arrive; 0 for all members.
    pub(crate) nodes: u32,
}

impl Message {
    /// Encodes the message with the header of the service.
    pub(crate) fn encode(&self) -> Vec<u8> {
        let mut message = ServiceId::Ports.message(1 + BITS);
        match self {
            Self::Open(PortSet(bits)) => {
                message.push(OPEN);
                message.extend(bits);
            }
            Self::Data { to, from_port, port, payload } => {
                message.reserve(payload.len());
                message.push(DATA);
                message.extend(to.map_or(0, NodeId::get).to_be_bytes());
                message.extend([*from_port, *port]);
                message.extend_from_slice(payload);
            }
            Self::Arrive(arrival) => {
                message.push(ARRIVE);
                put_arrival(&mut message, arrival);
            }
            Self::Withdraw(Name(name)) => {
                message.push(WITHDRAW);
                put_short(&mut message, name);
            }
        }
        message
    }

    /// Decodes a message without the header of the service.
    pub(crate) fn decode(body: Bytes) -> Result<Self, MessageError> {
        let mut reader = Reader::new("port message", body);
        let message = match reader.u8()? {
            OPEN => Self::Open(ports(&mut reader)?),
            DATA => {
                let to = NodeId::new(reader.u32()?);
                let (from_port, port) = (reader.u8()?, reader.u8()?);
                if port == 0 {
                    return Err(reader.bad("port", port));
                }
                return Ok(Self::Data { to, from_port, port, payload: reader.rest() });
            }
            ARRIVE => Self::Arrive(arrival(&mut reader)?),
            WITHDRAW => Self::Withdraw(name(&mut reader)?),
            unknown => return Err(reader.bad("kind", unknown)),
        };
        reader.end()?;
        Ok(message)
    }
}

/// State of a node for the state exchange.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct Own {
    /// Bound ports.
    pub(crate) open: PortSet,
    /// Barriers where the node has arrived, at most [`MAX_BARRIERS`].
    pub(crate) arrived: Vec<Arrival>,
}

impl Own {
    pub(crate) fn encode(&self) -> Vec<u8> {
        let mut bytes = self.open.0.to_vec();
        let arrived = self.arrived.get(..MAX_BARRIERS).unwrap_or(&self.arrived);
        bytes.push(u8::try_from(arrived.len()).unwrap_or(u8::MAX));
        arrived.iter().for_each(|arrival| put_arrival(&mut bytes, arrival));
        bytes
    }

    pub(crate) fn decode(bytes: Bytes) -> Result<Self, MessageError> {
        let mut reader = Reader::new("state of ports", bytes);
        let open = ports(&mut reader)?;
        let count = reader.u8()?;
        if usize::from(count) > MAX_BARRIERS {
            return Err(reader.bad("number of barriers", count));
        }
        let arrived = (0..count).map(|_| arrival(&mut reader)).collect::<Result<_, _>>()?;
        reader.end()?;
        Ok(Self { open, arrived })
    }
}

fn put_arrival(bytes: &mut Vec<u8>, Arrival { name: Name(name), nodes }: &Arrival) {
    bytes.extend(nodes.to_be_bytes());
    put_short(bytes, name);
}

fn ports(reader: &mut Reader) -> Result<PortSet, MessageError> {
    let mut bits = [0; BITS];
    bits.copy_from_slice(&reader.bytes(BITS)?);
    Ok(PortSet(bits))
}

fn arrival(reader: &mut Reader) -> Result<Arrival, MessageError> {
    let nodes = reader.u32()?;
    Ok(Arrival { name: name(reader)?, nodes })
}

fn name(reader: &mut Reader) -> Result<Name, MessageError> {
    let bytes = reader.short()?;
    let size = u64::try_from(bytes.len()).unwrap_or(u64::MAX);
    Name::new(bytes).ok_or_else(|| reader.bad("length of a barrier's name", size))
}

#[cfg(test)]
mod tests;
