//! Sending a message to a process group. On the wire, a message consists of the prefix that its
//! sender got when it joined, one byte for the kind of part, and the content.
//!
//! A message in one part is sent without copying its content. The parts of a large message follow
//! each other directly, so the connection is locked until the last part is sent.

use std::io::IoSlice;
use std::time::Instant;

use bytes::{BufMut, Bytes, BytesMut};

use crate::connection::Connection;
use crate::error::Error;
use crate::evs::Guarantee;
use crate::proto::{self, Reason, request};

/// Largest payload of one part in bytes, as in Corosync. Larger messages are fragmented.
pub const MAX_PART_SIZE: usize = (1 << 20) - 1024;

/// Largest message in bytes, reassembled from its parts.
pub const MAX_MESSAGE_SIZE: usize = 256 << 20;

/// Field numbers of `GroupMulticast` in `Request` and of its content.
const MULTICAST: (u32, u32) = (82, 2);

/// A message to be sent, in several parts if it is larger than [`MAX_PART_SIZE`].
#[derive(Debug)]
pub struct Outgoing<'a> {
    prefix: &'a [u8],
    guarantee: proto::Guarantee,
    content: &'a [IoSlice<'a>],
    size: usize,
}

impl<'a> Outgoing<'a> {
    /// Creates a message. `prefix` is [`proto::JoinedGroup::prefix`].
    ///
    /// # Errors
    /// [`Error::Refused`] for more than [`MAX_MESSAGE_SIZE`] bytes.
    pub fn new(
        prefix: &'a [u8],
        guarantee: Guarantee,
        content: &'a [IoSlice<'a>],
    ) -> Result<Self, Error> {
        let size = content.iter().map(|piece| piece.len()).sum();
        if size > MAX_MESSAGE_SIZE {
            return Err(too_large(size, MAX_MESSAGE_SIZE));
        }
        let guarantee = match guarantee {
            Guarantee::Agreed => proto::Guarantee::Agreed,
            Guarantee::Safe => proto::Guarantee::Safe,
        };
        Ok(Self { prefix, guarantee, content, size })
    }

    /// Size of the content in bytes.
    #[must_use]
    pub const fn size(&self) -> usize {
        self.size
    }

    /// Sends the message in one part without waiting for a reply.
    ///
    /// # Errors
    /// As [`Connection::post`]; [`Error::Refused`] if the message is larger than [`MAX_PART_SIZE`].
    pub fn post(
        &self,
        daemon: &mut Connection,
        deadline: impl Fn() -> Option<Instant>,
    ) -> Result<(), Error> {
        if self.size > MAX_PART_SIZE {
            return Err(too_large(self.size, MAX_PART_SIZE));
        }
        let whole = [part_kind(true, true)];
        let mut content = Vec::with_capacity(self.content.len() + 2);
        content.extend([IoSlice::new(self.prefix), IoSlice::new(&whole)]);
        content.extend_from_slice(self.content);
        daemon.post(MULTICAST, &self.part(Bytes::new()), &content, deadline)
    }

    /// Sends the message in as many parts as needed. Returns when the daemon has accepted the last
    /// part. Only then is it certain that no member joined in between, which would have cancelled
    /// the message. `deadline` applies to the first part, and the reply timeout to each later one.
    ///
    /// # Errors
    /// As [`Connection::request`] and, for the first of several parts, [`Connection::post`].
    pub fn send(
        &self,
        daemon: &mut Connection,
        deadline: impl Fn() -> Option<Instant>,
    ) -> Result<(), Error> {
        const ASKED: &str = "group multicast";
        let mut parts = self.parts().peekable();
        let Some(first) = parts.next() else { return Ok(()) };
        if parts.peek().is_none() {
            return daemon.done_taking_notices(ASKED, &request::What::GroupMulticast(first));
        }
        let content = [IoSlice::new(&first.message)];
        daemon.post(MULTICAST, &self.part(Bytes::new()), &content, deadline)?;
        while let Some(part) = parts.next() {
            if parts.peek().is_none() {
                // The last part is never refused because of pending notices, so no retry is needed.
                return daemon.request_done(ASKED, request::What::GroupMulticast(part));
            }
            daemon.post_fragment(part)?;
        }
        Ok(())
    }

    /// The parts of the message, at least one.
    pub fn parts(&self) -> impl Iterator<Item = proto::GroupMulticast> {
        let last = self.size.saturating_sub(1) / MAX_PART_SIZE;
        let (mut content, mut at) = (self.content, 0);
        (0..=last).map(move |index| {
            let room = MAX_PART_SIZE.min(self.size - index * MAX_PART_SIZE);
            let mut message = BytesMut::with_capacity(self.prefix.len() + 1 + room);
            message.put_slice(self.prefix);
            message.put_u8(part_kind(index == 0, index == last));
            copy_bytes(&mut content, &mut at, room, &mut message);
            self.part(message.freeze())
        })
    }

    fn part(&self, message: Bytes) -> proto::GroupMulticast {
        proto::GroupMulticast { guarantee: self.guarantee.into(), message }
    }
}

fn too_large(size: usize, limit: usize) -> Error {
    let text = format!("message of {size} bytes, at most {limit} are possible");
    Error::Refused { reason: Reason::TooLarge, text }
}

/// Number of the kind of part, as in `GroupMulticast`.
fn part_kind(is_first: bool, is_last: bool) -> u8 {
    u8::from(is_first) + 2 * u8::from(is_last)
}

/// Copies `room` bytes out of the buffers, starting at offset `at` of the first one.
fn copy_bytes(pieces: &mut &[IoSlice<'_>], at: &mut usize, mut room: usize, to: &mut BytesMut) {
    while let Some((piece, others)) = pieces.split_first()
        && room > 0
    {
        let rest = piece.get(*at..).unwrap_or_default();
        let taken = rest.get(..room).unwrap_or(rest);
        to.put_slice(taken);
        room -= taken.len();
        *at += taken.len();
        if *at == piece.len() {
            (*pieces, *at) = (others, 0);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fragments_contain_the_message_in_order() {
        let large: Vec<u8> = (0..u8::MAX).cycle().take(MAX_PART_SIZE).collect();
        let pieces = [IoSlice::new(b"head"), IoSlice::new(&[]), IoSlice::new(&large)];
        let message = Outgoing::new(b"me", Guarantee::Agreed, &pieces).expect("not too large");
        let parts: Vec<Bytes> = message.parts().map(|part| part.message).collect();
        let [first, last] = &parts[..] else { panic!("{} parts", parts.len()) };
        assert_eq!((&first[..7], first.len()), (&b"me\x01head"[..], 3 + MAX_PART_SIZE));
        assert_eq!(&last[..3], b"me\x02");
        assert_eq!([&first[7..], &last[3..]].concat(), large);
    }

    #[test]
    fn an_empty_message_is_one_part() {
        let message = Outgoing::new(b"me", Guarantee::Safe, &[]).expect("not too large");
        let parts: Vec<Bytes> = message.parts().map(|part| part.message).collect();
        assert_eq!(parts, [&b"me\x03"[..]]);
    }
}
