//! Extended Virtual Synchrony (EVS) for clients: attached sessions receive every ring configuration
//! and every raw message in the total order that all members share. Payloads are opaque.

use std::collections::BTreeSet;

use bytes::Bytes;
use totem::{Configuration, Guarantee, Kind, NodeId, NodeSet, RingId};

use super::command::SessionId;
use super::effect::Notice;
use super::outbox::Outbox;
use super::service::{Context, Service, ServiceMessage};
use super::wire::{MessageError, ServiceId};

/// The attached sessions.
#[derive(Debug, Default)]
pub(crate) struct Evs {
    attached: BTreeSet<SessionId>,
    /// The current regular configuration, for sessions that attach later.
    current: Option<Configuration>,
    /// The last announced configuration.
    last: Option<(Kind, RingId)>,
}

impl Service for Evs {
    fn id(&self) -> Option<ServiceId> {
        Some(ServiceId::Evs)
    }

    fn on_ring(&mut self, new: &Configuration, _lost: &NodeSet, context: &mut Context<'_>) {
        self.on_configuration(new, context.outbox);
    }

    fn on_message(
        &mut self,
        message: ServiceMessage,
        context: &mut Context<'_>,
    ) -> Result<(), MessageError> {
        self.deliver(message.from, message.guarantee, &message.body, context.outbox);
        Ok(())
    }

    fn on_disconnected(&mut self, session: SessionId, _context: &mut Context<'_>) {
        self.remove_session(session);
    }
}

impl Evs {
    /// Attaches a session, which first receives the current configuration. The call is idempotent.
    pub(crate) fn attach(&mut self, session: SessionId, outbox: &mut Outbox) {
        if self.attached.insert(session)
            && let Some(configuration) = self.current.clone()
        {
            outbox.notify(session, Notice::Configuration(configuration));
        }
    }

    fn remove_session(&mut self, session: SessionId) {
        self.attached.remove(&session);
    }

    /// Announces a ring configuration, unless it was announced already.
    pub(crate) fn on_configuration(&mut self, configuration: &Configuration, outbox: &mut Outbox) {
        let this = Some((configuration.kind, configuration.ring));
        if std::mem::replace(&mut self.last, this) == this {
            return;
        }
        for &session in &self.attached {
            outbox.notify(session, Notice::Configuration(configuration.clone()));
        }
        if configuration.kind == Kind::Regular {
            self.current = Some(configuration.clone());
        }
    }

    fn deliver(&self, from: NodeId, guarantee: Guarantee, payload: &Bytes, outbox: &mut Outbox) {
        for &session in &self.attached {
            let payload = payload.clone();
            outbox.notify(session, Notice::Message { from, guarantee, payload });
        }
    }

    /// Builds the message that carries `payload` on the ring.
    pub(crate) fn message(payload: &Bytes) -> Bytes {
        let mut message = ServiceId::Evs.message(payload.len());
        message.extend_from_slice(payload);
        message.into()
    }
}

#[cfg(test)]
mod tests;
