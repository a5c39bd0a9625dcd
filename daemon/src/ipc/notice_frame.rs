//! Encodes notices for clients as protobuf frames.
//!
//! The payload of a group message is copied at most once, into the send buffer, because such
//! messages are by far the most frequent ones.

use bytes::{BufMut, Bytes, BytesMut};
use client::frame::{self, FrameError, Tailed};
use client::proto::{self, from_daemon};

use super::translate;
use crate::stack::effect::{GroupNotice, Notice};

/// Field numbers of `notice` in `FromDaemon` and of `group_message` in `Notice`.
const GROUP_MESSAGE: [u32; 2] = [2, 81];

/// Field number of `payload` in `GroupMessage`.
const PAYLOAD: u32 = 5;

/// A payload of at least this many bytes is written from its own buffer. A smaller one may share
/// that with other messages, which would all stay in memory.
const LARGE: usize = 16 << 10;

/// Bytes that suffice for the frame of a group message without its payload.
const MAX_HEAD: usize = 48;

/// A notice that is ready to be encoded.
#[derive(Debug)]
pub(super) enum NoticeFrame<'a> {
    /// A group message, with its payload separate.
    GroupMessage(proto::GroupMessage, &'a Bytes),
    /// Any other notice.
    Other(proto::FromDaemon),
}

impl<'a> NoticeFrame<'a> {
    pub(super) fn of(notice: &'a Notice) -> Self {
        if let Notice::Group(GroupNotice::Message {
            from,
            guarantee,
            part,
            payload,
            transitional,
        }) = notice
        {
            let head = translate::group_message(*from, *guarantee, *part, *transitional);
            return Self::GroupMessage(head, payload);
        }
        let notice = proto::Notice { what: Some(translate::notice(notice)) };
        Self::Other(proto::FromDaemon { what: Some(from_daemon::What::Notice(notice)) })
    }

    /// Size of the frame in bytes, including the length prefix. Fails if the content exceeds `most`
    /// bytes.
    pub(super) fn size(&self, max: usize) -> Result<usize, FrameError> {
        match self {
            Self::GroupMessage(head, payload) => tailed(head, payload).size(max),
            Self::Other(message) => frame::size(message, max),
        }
    }

    /// Appends the frame to a buffer, which remains unchanged if the frame is too large.
    pub(super) fn append(&self, max: usize, to: &mut BytesMut) -> Result<(), FrameError> {
        match self {
            Self::GroupMessage(head, payload) => {
                tailed(head, payload).append_head(max, to)?;
                to.put_slice(payload);
                Ok(())
            }
            Self::Other(message) => frame::append(message, max, to),
        }
    }

    /// The frame of a large group message without its payload, and that payload.
    pub(super) fn large_parts(&self, max: usize) -> Option<(Bytes, Bytes)> {
        let Self::GroupMessage(head, payload) = self else { return None };
        if payload.len() < LARGE {
            return None;
        }
        let mut encoded = BytesMut::with_capacity(MAX_HEAD);
        tailed(head, payload).append_head(max, &mut encoded).ok()?;
        Some((encoded.freeze(), Bytes::clone(payload)))
    }

    /// Encodes the frame into a new buffer.
    pub(super) fn frame(&self, max: usize) -> Result<Bytes, FrameError> {
        let mut frame = BytesMut::with_capacity(self.size(max)?);
        self.append(max, &mut frame)?;
        Ok(frame.freeze())
    }
}

const fn tailed<'a>(
    what: &'a proto::GroupMessage,
    payload: &Bytes,
) -> Tailed<'a, proto::GroupMessage> {
    Tailed { path: &GROUP_MESSAGE, what, last: PAYLOAD, tail: payload.len() }
}

#[cfg(test)]
mod tests;
