//! Wire format of the messages about process groups.
//!
//! The payload of a multicast is not copied: the client library writes the header, and the daemon
//! only verifies it. Integers are big endian:
//!
//! | bytes | content |
//! |---|---|
//! | 1 | kind: 1 join, 2 leave, 3 multicast |
//! | 8 | session id, which identifies the member together with its node |
//! | 4 | join only: process id |
//! | 1 + n | join only: name of the group, 1 to [`MAX_GROUP_NAME`] bytes |
//! | 1 | leave only: reason, 2 the process left, 5 it ended |
//! | 1 | multicast only: position of the fragment, see [`Part`] |
//! | … | multicast only: payload |
//!
//! In the state exchange after a ring change, each node lists its members with session id, process
//! id and group name, in the format above.

use bytes::Bytes;

use super::super::api::groups::{GroupReason, MAX_GROUP_NAME, Part};
use super::super::command::SessionId;
use super::super::wire::{HEADER, LARGEST, MessageError, PROTOCOL, Reader, ServiceId, put_short};

/// Length of a multicast header up to the fragment position, including the header of the service.
pub(crate) const PREFIX: usize = HEADER + 9;

/// Length of a multicast without its payload and without the header of the service.
pub(crate) const OVERHEAD: usize = PREFIX - HEADER + 1;

const WHAT: &str = "message of a group";
const JOIN: u8 = 1;
const LEAVE: u8 = 2;
const MULTICAST: u8 = 3;

/// A message about process groups.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Message {
    /// A process joins a group.
    Join(MemberEntry),
    /// A member leaves its group.
    Leave { session: SessionId, why: GroupReason },
    /// A member sends a message or a fragment.
    Multicast { session: SessionId, part: Part, payload: Bytes },
}

/// An entry in the list of members of a node.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct MemberEntry {
    pub(crate) session: SessionId,
    pub(crate) pid: u32,
    pub(crate) group: Bytes,
}

/// Fragment positions by their number: bit 0 marks the beginning of a message, bit 1 its end.
const PARTS: [Part; 4] = [Part::Middle, Part::First, Part::Last, Part::Whole];

impl Part {
    /// Decodes a fragment position.
    pub(crate) fn from_number(number: u8) -> Option<Self> {
        PARTS.get(usize::from(number)).copied()
    }

    fn number(self) -> u8 {
        let place = (0..).zip(PARTS).find(|(_, part)| *part == self);
        place.map_or(0, |(number, _)| number)
    }
}

impl Message {
    /// Encodes the message with the header of the service. Multicasts are normally encoded by the
    /// client library.
    pub(crate) fn encode(&self) -> Vec<u8> {
        match self {
            Self::Join(listed) => {
                let mut bytes = start(JOIN, listed.session);
                bytes.extend(listed.pid.to_be_bytes());
                put_short(&mut bytes, &listed.group);
                bytes
            }
            Self::Leave { session, why } => {
                let mut bytes = start(LEAVE, *session);
                bytes.push(why.number());
                bytes
            }
            Self::Multicast { session, part, payload } => {
                let mut bytes = prefix(*session);
                bytes.push(part.number());
                bytes.extend_from_slice(payload);
                bytes
            }
        }
    }

    /// Decodes a message without the header of the service.
    pub(crate) fn decode(bytes: Bytes) -> Result<Self, MessageError> {
        let mut reader = Reader::new(WHAT, bytes);
        let kind = reader.u8()?;
        let session = SessionId(reader.u64()?);
        match kind {
            JOIN => {
                let (pid, group) = (reader.u32()?, name(&mut reader)?);
                reader.end()?;
                Ok(Self::Join(MemberEntry { session, pid, group }))
            }
            LEAVE => {
                let number = reader.u8()?;
                let why = match number {
                    2 => GroupReason::Leave,
                    5 => GroupReason::ProcessDown,
                    unknown => return Err(reader.bad("reason", unknown)),
                };
                reader.end()?;
                Ok(Self::Leave { session, why })
            }
            MULTICAST => {
                let part = reader.u8()?;
                let part = Part::from_number(part).ok_or_else(|| reader.bad("part", part))?;
                Ok(Self::Multicast { session, part, payload: reader.rest() })
            }
            unknown => Err(reader.bad("kind", unknown)),
        }
    }
}

/// Header of all multicasts of a member, up to the fragment position.
pub(crate) fn prefix(session: SessionId) -> Vec<u8> {
    start(MULTICAST, session)
}

fn start(kind: u8, session: SessionId) -> Vec<u8> {
    let mut bytes = vec![ServiceId::Groups.number(), PROTOCOL, kind];
    bytes.extend(session.0.to_be_bytes());
    bytes
}

fn name(reader: &mut Reader) -> Result<Bytes, MessageError> {
    let name = reader.short()?;
    if name.is_empty() || name.len() > MAX_GROUP_NAME {
        return Err(reader.bad("length of the name", u64::try_from(name.len()).unwrap_or(u64::MAX)));
    }
    Ok(name)
}

/// Encodes the members of one node, in pieces that fit the limit of the state exchange.
pub(crate) fn encode_list(members: impl Iterator<Item = MemberEntry>) -> Vec<Vec<u8>> {
    let mut pieces: Vec<Vec<u8>> = Vec::new();
    for MemberEntry { session, pid, group } in members {
        let mut entry = session.0.to_be_bytes().to_vec();
        entry.extend(pid.to_be_bytes());
        put_short(&mut entry, &group);
        match pieces.last_mut().filter(|piece| piece.len() + entry.len() <= LARGEST) {
            Some(piece) => piece.extend(entry),
            None => pieces.push(entry),
        }
    }
    pieces
}

/// Decodes one piece of a list of members.
pub(crate) fn decode_list(piece: Bytes) -> Result<Vec<MemberEntry>, MessageError> {
    let mut reader = Reader::new("list of members", piece);
    let mut members = Vec::new();
    while !reader.is_empty() {
        let (session, pid) = (SessionId(reader.u64()?), reader.u32()?);
        members.push(MemberEntry { session, pid, group: name(&mut reader)? });
    }
    Ok(members)
}

#[cfg(test)]
mod tests;
