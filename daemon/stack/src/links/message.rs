//! Wire format of link status reports. Integers are big endian:
//!
//! | bytes | content |
//! |---|---|
//! | 1 | bit 0: first part of a report; bit 1: last part |
//! | 24 each | links |
//!
//! | bytes of a link | content |
//! |---|---|
//! | 4 | node id of the peer |
//! | 1 | number of the link |
//! | 1 | flags: 0 answers, 1 inbound, 2 copies, 3 inbound copies, 4 carries messages, 5 relayed |
//! | 2 | path MTU, bytes |
//! | 2 | lost packets per thousand |
//! | 4 | round-trip time, nanoseconds; 0 if not measured yet |
//! | 8 | time since the link last came up or failed, milliseconds |
//! | 2 | number of outages |
//! | 4 | only if relayed, which all members support then: node id of the relay |
//!
//! The first four flags are fields of [`PathStatus`].

use std::time::Duration;

use bytes::Bytes;
use totem::links::MAX_LINKS;
use totem::paths::PathStatus;
use totem::wire::MAX_MEMBERS;
use totem::{Instant, NodeId};

use super::super::effect::LinkReport;
use super::super::wire::{HEADER, LARGEST, MessageError, Reader, ServiceId};

const FIRST: u8 = 1;
const LAST: u8 = 2;

/// Encoded length of a link.
const LINK_SIZE: usize = 24;

/// Additional length if another member relays the packets.
const RELAY_SIZE: usize = 4;

/// One message of a report, with some of the links of a node.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Part {
    pub(super) first: bool,
    pub(super) last: bool,
    pub(super) links: Vec<LinkReport>,
}

/// Rejects a report with more links than a node can have.
pub(super) const fn check(links: usize) -> Result<(), MessageError> {
    let max = MAX_LINKS * MAX_MEMBERS;
    if links > max { Err(MessageError::TooMany { what: "links", most: max }) } else { Ok(()) }
}

/// Encodes a report as messages with the header of the service.
pub(super) fn encode(links: &[LinkReport], now: Instant) -> Vec<Vec<u8>> {
    // A node without links sends an empty report.
    let relayed = links.iter().any(|link| link.via.is_some());
    let size = if relayed { LINK_SIZE + RELAY_SIZE } else { LINK_SIZE };
    let max = (LARGEST - HEADER - 1) / size;
    let count = links.len().div_ceil(max).max(1);
    let part = |number: usize| {
        let these = links.iter().skip(number * max).take(max);
        let mut message = ServiceId::Links.message(1 + these.len() * size);
        let first = if number == 0 { FIRST } else { 0 };
        message.push(first | if number + 1 == count { LAST } else { 0 });
        these.for_each(|link| put(&mut message, link, now));
        message
    };
    (0..count).map(part).collect()
}

fn put(message: &mut Vec<u8>, report: &LinkReport, now: Instant) {
    let LinkReport { link, carries, way: status, via, earlier: _ } = *report;
    let PathStatus {
        node,
        answers,
        inbound,
        copies,
        inbound_copies,
        mtu,
        round_trip,
        loss,
        since,
        outages,
    } = status;
    let flags = [answers, inbound, copies, inbound_copies, carries, via.is_some()];
    let bits = flags.iter().rev().fold(0, |bits, &flag| bits << 1 | u8::from(flag));
    let round_trip =
        round_trip.map_or(0, |round_trip| u32::try_from(round_trip.as_nanos()).unwrap_or(u32::MAX));
    let age = u64::try_from(now.since(since).as_millis()).unwrap_or(u64::MAX);
    message.extend(node.get().to_be_bytes());
    message.extend([link, bits]);
    message.extend(u16::try_from(mtu).unwrap_or(u16::MAX).to_be_bytes());
    message.extend(u16::try_from(loss).unwrap_or(u16::MAX).to_be_bytes());
    message.extend(round_trip.to_be_bytes());
    message.extend(age.to_be_bytes());
    message.extend(u16::try_from(outages).unwrap_or(u16::MAX).to_be_bytes());
    message.extend(via.into_iter().flat_map(|via| via.get().to_be_bytes()));
}

impl Part {
    /// Decodes a message without the header of the service.
    pub(super) fn decode(body: Bytes, now: Instant) -> Result<Self, MessageError> {
        let mut reader = Reader::new("report of links", body);
        let parts = reader.u8()?;
        if parts & !(FIRST | LAST) != 0 {
            return Err(reader.bad("part", parts));
        }
        let mut links = Vec::new();
        while !reader.is_empty() {
            links.push(take(&mut reader, now)?);
        }
        Ok(Self { first: parts & FIRST != 0, last: parts & LAST != 0, links })
    }
}

fn take(reader: &mut Reader, now: Instant) -> Result<LinkReport, MessageError> {
    let node = reader.u32()?;
    let node = NodeId::new(node).ok_or_else(|| reader.bad("node", node))?;
    let (link, bits) = (reader.u8()?, reader.u8()?);
    if usize::from(link) >= MAX_LINKS {
        return Err(reader.bad("link", link));
    }
    let has = |bit: u8| bits & 1 << bit != 0;
    let (mtu, loss) = (reader.u16()?.into(), reader.u16()?.into());
    let round_trip = Duration::from_nanos(reader.u32()?.into());
    let age = Duration::from_millis(reader.u64()?);
    let status = PathStatus {
        node,
        answers: has(0),
        inbound: has(1),
        copies: has(2),
        inbound_copies: has(3),
        mtu,
        round_trip: Some(round_trip).filter(|round_trip| !round_trip.is_zero()),
        loss,
        since: now - age,
        outages: reader.u16()?.into(),
    };
    let earlier = age.saturating_sub(now.since(Instant::ORIGIN));
    let via = if has(5) { NodeId::new(reader.u32()?) } else { None };
    Ok(LinkReport { link, carries: has(4), way: status, via, earlier })
}
