//! The messages of one step of the search.

use std::collections::VecDeque;

use bytes::Bytes;
use prost::Message;

use crate::replication::wire::{Body, Content, Envelope, Frame};
use crate::replication::{Action, Output, Stored};

/// The messages of one ring.
pub(super) struct Traffic<'a> {
    pub(super) ring: &'a [u32],
    pub(super) tear: Option<(Tear, usize)>,
    /// Number of nodes that receive messages.
    pub(super) reached: usize,
    pub(super) queue: VecDeque<(u32, Bytes)>,
    pub(super) network: Network,
    /// The frames of the direct connections, with sender and receiver.
    pub(super) frames: VecDeque<(u32, u32, Bytes)>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Network {
    Working,
    /// The ring waits for a lost node, and delivers nothing.
    Stalled,
    /// The last node has no connections.
    Firewall,
    /// The last node loses the first ordered frame of a kind, together with its connection.
    Reset(Tear),
}

impl<'a> Traffic<'a> {
    pub(super) fn new(ring: &'a [u32], network: Network) -> Self {
        let (queue, frames) = (VecDeque::new(), VecDeque::new());
        Self { ring, tear: None, reached: ring.len(), queue, network, frames }
    }

    pub(super) fn torn(ring: &'a [u32], at: Tear, reached: usize) -> Self {
        Self { tear: Some((at, reached)), ..Self::new(ring, Network::Working) }
    }

    /// Tears the ring if this is the message for it.
    pub(super) fn on_message(&mut self, message: &Bytes) {
        if let Some((_, reached)) = self.tear.filter(|(at, _)| at.matches(message)) {
            self.reached = reached;
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.queue.is_empty() && self.frames.is_empty()
    }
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

/// The message in an output, unless the node only forwards it.
fn own_message<R>(output: &Output<R>, node: u32) -> Option<Bytes> {
    if let Output::Send(message) = output {
        return Some(message.clone());
    }
    let Output::Direct(Action::Send(_, frame) | Action::Defer(_, frame)) = output else {
        return None;
    };
    match Frame::decode(frame.clone()).unwrap().content? {
        Content::Submit(message) => Some(message),
        Content::Ordered(it) => (it.from == node).then_some(it.message),
        Content::Prepare(()) | Content::Probe(_) => None,
    }
}

/// Whether an output of a node is true after a power failure.
pub(super) fn is_stored<R>(output: &Output<R>, node: u32, disk: &Stored) -> bool {
    let Some(message) = own_message(output, node) else { return true };
    let Envelope { epoch, body } = Envelope::decode(message).unwrap();
    let snapshot = disk.snapshot.as_ref().map(|it| it.position).unwrap_or_default();
    let last = disk.entries.last().map_or(snapshot.epoch, |entry| entry.epoch);
    let index = snapshot.index + u64::try_from(disk.entries.len()).unwrap();
    if let Some(Body::Ack(ack)) = &body {
        return last == epoch && index >= ack.index;
    }
    !matches!(body, Some(Body::Promise(_) | Body::Alone(_)))
        || disk.meta.is_some_and(|it| it.promised == epoch)
}
