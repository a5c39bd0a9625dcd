//! Inputs of the ring: packets, network errors, timeouts and completed disk writes.
//!
//! Requests of the application are methods of [`crate::Ring`], because they can be refused.

use bytes::Bytes;

use crate::ids::{NodeId, RingSeq};
use crate::wire::KIND_FRAME;

/// An input for [`crate::Ring::handle`].
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Input {
    /// A received packet, already decrypted and authenticated by [`crate::seal`].
    Packet {
        /// The authenticated sender.
        from: NodeId,
        /// The plain packet.
        bytes: Bytes,
    },
    /// The kernel reported an unreachable port of this node (ICMP). Such a report can be forged, so
    /// it only triggers a probe.
    Unreachable(NodeId),
    /// The deadline of [`crate::Output::Wait`] has passed. Calls that are early or late do no harm.
    Timeout,
    /// This ring sequence has been written to stable storage.
    Stored(RingSeq),
    /// Treats the successor as silent without probing it. A bypass must be harmless at any moment,
    /// and simulators prove that with this input.
    FalseAlarm,
}

impl Input {
    /// Whether this is a packet that begins like a frame.
    #[must_use]
    pub fn is_frame(&self) -> bool {
        matches!(self, Self::Packet { bytes, .. } if bytes.first() == Some(&KIND_FRAME))
    }
}
