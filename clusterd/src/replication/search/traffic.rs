//! The messages of one step of the search.

use std::collections::VecDeque;

use bytes::Bytes;
use prost::Message;

use crate::replication::Stored;
use crate::replication::wire::{Body, Envelope};

/// The messages of one ring.
pub(super) struct Traffic<'a> {
    pub(super) ring: &'a [u32],
    pub(super) tear: Option<(Tear, usize)>,
    /// Number of nodes that receive messages.
    pub(super) reached: usize,
    pub(super) queue: VecDeque<(u32, Bytes)>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Tear {
    Promise,
    Force,
    Seat,
    Request,
    Ack,
}

impl Tear {
    pub(super) fn matches(self, message: &Bytes) -> bool {
        matches!(
            (self, Envelope::decode(message.clone()).unwrap().body),
            (Self::Promise, Some(Body::Promise(_)))
                | (Self::Force, Some(Body::Force(_)))
                | (Self::Seat, Some(Body::Seat(_)))
                | (Self::Request, Some(Body::Requests(_)))
                | (Self::Ack, Some(Body::Ack(_)))
        )
    }
}

/// Whether a message is true after a power failure.
pub(super) fn is_stored(message: &Bytes, disk: &Stored) -> bool {
    let Envelope { epoch, body } = Envelope::decode(message.clone()).unwrap();
    let snapshot = disk.snapshot.as_ref().map(|it| it.position).unwrap_or_default();
    let last = disk.entries.last().map_or(snapshot.epoch, |entry| entry.epoch);
    let index = snapshot.index + u64::try_from(disk.entries.len()).unwrap();
    if let Some(Body::Ack(ack)) = &body {
        return last == epoch && index >= ack.index;
    }
    !matches!(body, Some(Body::Promise(_) | Body::Alone(_)))
        || disk.meta.is_some_and(|it| it.promised == epoch)
}
