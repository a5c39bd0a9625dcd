//! Outputs of the ring: packets to send, sequences to store, events for the application, and the
//! next deadline.
//!
//! Outputs form one queue, and the caller must execute them in this order.

use alloc::boxed::Box;
use bytes::Bytes;

use crate::configuration::Configuration;
use crate::ids::{NodeId, RingSeq};
use crate::timers::Deadline;

/// An action that the caller must execute.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Output {
    /// Encrypt this packet and send it.
    Send {
        /// The receivers.
        to: Destination,
        /// The plain packet.
        packet: Bytes,
    },
    /// Write this ring sequence to stable storage, then pass [`crate::Input::Stored`].
    ///
    /// Until then the node uses no higher sequence, but it continues with lower ones. The caller
    /// must retry a failed write. Writing the last requested sequence also completes the earlier
    /// requests.
    Store(RingSeq),
    /// Deliver this event to the application.
    Event(Event),
    /// The queue is empty. Call again at this deadline at the latest. Repeated calls return the
    /// same deadline.
    Wait(Option<Deadline>),
}

/// Receivers and port of a packet.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Destination {
    /// All other nodes, at the data port: ordered data, joins and beacons.
    Everyone,
    /// One node, at the token port, which is one below the data port: tokens and probes.
    Node(NodeId),
    /// One node, at the data port. This is the fallback for a firewall that blocks the token port.
    Fallback(NodeId),
}

impl Destination {
    /// The receiver of a unicast packet.
    #[must_use]
    pub const fn node(self) -> Option<NodeId> {
        match self {
            Self::Everyone => None,
            Self::Node(node) | Self::Fallback(node) => Some(node),
        }
    }
}

/// Marks a packet of the ring as new or as a retransmission, see [`crate::Ring::attempt`].
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Attempt {
    /// Number of earlier copies of the packet that seem to be lost.
    pub(crate) lost: u32,
    /// The same packet has just been sent to the other port of the receiver.
    pub(crate) is_copy: bool,
}

impl Attempt {
    /// A packet that is sent for the first time.
    pub const FIRST: Self = Self::after(0);

    pub(crate) const fn after(lost: u32) -> Self {
        Self { lost, is_copy: false }
    }

    /// The same attempt at the second port.
    pub(crate) const fn copy(self) -> Self {
        Self { is_copy: true, ..self }
    }

    /// Whether the packet is sent again because it seems to be lost.
    #[must_use]
    pub const fn is_retransmission(self) -> bool {
        self.lost > 0
    }

    /// Whether two copies seem to be lost, which random loss rarely explains.
    pub(crate) const fn suggests_broken_path(self) -> bool {
        self.lost >= 2
    }
}

/// An event in the total order that all members share.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Event {
    /// A membership change: first the transitional configuration, then the regular one. Messages
    /// between the two belong to the transitional configuration.
    Configuration(Box<Configuration>),
    /// A message from a member, possibly this node.
    Message(Message),
    /// This node has left the ring on request. No events follow.
    Left,
}

/// A delivered message.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Message {
    /// The sender.
    pub from: NodeId,
    /// The delivery guarantee that the sender requested.
    pub guarantee: Guarantee,
    /// The complete, reassembled content.
    pub payload: Bytes,
}

/// Delivery guarantee of a message (Totem §2).
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Guarantee {
    /// Delivered in total order, after all earlier messages.
    Agreed,
    /// Agreed delivery, but only after every member of the configuration has acknowledged the
    /// message.
    Safe,
}

/// Origin of a message on its node. While a member is bypassed, safe messages wait. A later message
/// overtakes a waiting one only if they have neither the client nor the topic in common.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Source {
    /// The client whose request has caused the message.
    pub client: Option<u64>,
    /// The state that the message changes, if several clients share it.
    pub topic: Option<Topic>,
}

impl Source {
    /// The services of the node itself.
    pub const NODE: Self = Self { client: None, topic: Some(Topic::Node) };
}

/// Messages that keep their order across the clients of a node.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Topic {
    /// Those of the node's services.
    Node,
    /// Those of one process group.
    Group(u64),
    /// Those that all attached clients get.
    Evs,
}

/// Send queue of a message.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Lane {
    /// For services that synchronize their state after a membership change. Always open.
    Sync,
    /// For applications. Closed from the end of a ring until [`crate::Ring::open_data_lane`].
    Data,
}
