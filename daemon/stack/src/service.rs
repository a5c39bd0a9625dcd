//! Interface between the stack and its services: the events that a service receives, and the
//! context for handling them.
//!
//! Services use [`Members`] for the cluster membership and the quorum state. `services.rs` defines
//! the order of event delivery. A service does not send to the ring while it is delivering, but
//! queues messages in the outbox. Client requests are the exception: their messages are multicast
//! immediately, so that the client notices when the ring is full (backpressure).

use bytes::Bytes;
use totem::{Configuration, Guarantee, Instant, NodeId, NodeSet, Refused, Ring, Source, Topic};

use super::api::membership::MembershipEvent;
use super::command::{RequestId, SessionId};
use super::effect::{Refusal, Reply};
use super::members::Members;
use super::outbox::Outbox;
use super::reconfigure::Reconfiguration;
use super::sync::States;
use super::wire::{HEADER, MessageError, ServiceId};

/// Event handlers of a service. All are optional.
pub(super) trait Service {
    /// Message id of the service; `None` if it is local to the node.
    fn id(&self) -> Option<ServiceId> {
        None
    }

    /// A new ring configuration. `_lost` are the members of the cluster that were lost with the
    /// previous ring.
    fn on_ring(&mut self, _new: &Configuration, _lost: &NodeSet, _context: &mut Context<'_>) {}

    /// State of the service for the exchange on a new ring, in pieces of at most
    /// [`LARGEST`](super::wire::LARGEST) bytes.
    fn state(&mut self) -> Vec<Vec<u8>> {
        Vec::new()
    }

    /// All nodes of the ring have exchanged their states. No other message was delivered on this
    /// ring before.
    fn on_synced(&mut self, _states: &States, _context: &mut Context<'_>) {}

    /// The cluster membership has changed. `_states` has the exchanged states if all members were
    /// admitted together, and is `None` if some were admitted later than the others.
    fn on_members(&mut self, _states: Option<&States>, _context: &mut Context<'_>) {}

    /// A message from a peer.
    fn on_message(
        &mut self,
        _message: ServiceMessage,
        _context: &mut Context<'_>,
    ) -> Result<(), MessageError> {
        Ok(())
    }

    /// A new configuration is in force.
    fn on_reconfigured(&mut self, _new: &Reconfiguration, _context: &mut Context<'_>) {}

    /// When to call [`Service::on_time`].
    fn deadline(&self) -> Option<Instant> {
        None
    }

    /// The deadline has passed.
    fn on_time(&mut self, _context: &mut Context<'_>) {}

    /// A client has disconnected.
    fn on_disconnected(&mut self, _session: SessionId, _context: &mut Context<'_>) {}

    /// The cluster members or the quorum state have changed. Called once for all changes with the
    /// same cause.
    fn on_membership(&mut self, _event: &MembershipEvent, _context: &mut Context<'_>) {}

    /// All consequences of the last input were processed.
    fn on_idle(&mut self, _context: &mut Context<'_>) {}

    /// This node has left the ring, so its pending messages will not be delivered.
    fn on_left(&mut self, _context: &mut Context<'_>) {}
}

/// Access to the rest of the stack for event handlers.
pub(super) struct Context<'a> {
    pub(super) now: Instant,
    /// For statistics only.
    pub(super) ring: &'a Ring,
    pub(super) members: &'a Members,
    pub(super) outbox: &'a mut Outbox,
}

/// A message from the service of another node, or of this one.
pub(super) struct ServiceMessage {
    pub(super) from: NodeId,
    /// Delivery guarantee.
    pub(super) guarantee: Guarantee,
    /// Content without the header of the service.
    pub(super) body: Bytes,
}

/// A client request, with the parts of the stack that can be used to execute it.
pub(super) struct RequestContext<'a> {
    pub(super) now: Instant,
    pub(super) request: RequestId,
    pub(super) ring: &'a mut Ring,
    pub(super) members: &'a mut Members,
    pub(super) outbox: &'a mut Outbox,
}

impl RequestContext<'_> {
    pub(super) fn reply(&mut self, reply: Reply) {
        self.outbox.reply(self.request, reply);
    }

    /// Sends a message to all members, if the ring has room for it.
    pub(super) fn multicast(
        &mut self,
        guarantee: Guarantee,
        message: Bytes,
    ) -> Result<(), Refusal> {
        self.multicast_on(None, guarantee, message)
    }

    /// The same for a message that keeps its place among those of other clients.
    pub(super) fn multicast_on(
        &mut self,
        topic: Option<Topic>,
        guarantee: Guarantee,
        message: Bytes,
    ) -> Result<(), Refusal> {
        if self.members.is_ending() {
            return Err(Refusal::Leaving);
        }
        let source = Source { client: Some(self.request.session.0), topic };
        match self.ring.multicast_from(self.now, source, guarantee, message) {
            Ok(()) => Ok(()),
            Err(Refused::Full { .. }) => Err(Refusal::TryAgain),
            Err(Refused::TooLarge { size, max }) => {
                Err(Refusal::TooLarge { size: size - HEADER, most: max.saturating_sub(HEADER) })
            }
            Err(Refused::Leaving) => Err(Refusal::Leaving),
        }
    }
}
