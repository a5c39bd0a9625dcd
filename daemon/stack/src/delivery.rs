//! Delivers the events of the ring: first to the membership, then to all services that depend on
//! it, in their order.
//!
//! The membership decides which nodes are lost before a service is notified of a new ring. A
//! service is notified of a ring before it receives the messages sent on that ring.

use std::collections::BTreeMap;

use quorum::Votes;
use totem::{Configuration, Instant, Kind, Message, NodeId};

use super::Stack;
use super::database::StackAction;
use super::effect::Report;
use super::members::Waiting;
use super::reconfigure::{Reconfiguration, Reconfigured};
use super::service::{Context, Service, ServiceMessage};
use super::sync::States;
use super::wire::{self, MessageError, PROTOCOL, ServiceId};

impl Stack {
    /// Calls `what` for each service, in their order.
    pub(super) fn for_each_service(
        &mut self,
        now: Instant,
        what: impl Fn(&mut dyn Service, &mut Context<'_>),
    ) {
        let Self { ring, members, services, outbox, .. } = self;
        for service in services.in_order() {
            what(service, &mut Context { now, ring, members, outbox });
        }
    }

    // -- rings ----------------------------------------------------------------------------------

    /// Handles a configuration change of the ring.
    pub(super) fn on_configuration(&mut self, now: Instant, configuration: &Configuration) {
        if configuration.kind == Kind::Transitional {
            let passed = self.members.on_ring_ended(configuration, &mut self.outbox);
            self.services.evs.on_configuration(configuration, &mut self.outbox);
            return self.announce_ring(now, &passed, BTreeMap::new());
        }
        let (configuration, judges) = self.members.on_ring(now, configuration, &mut self.outbox);
        let Self { ring, members, services, outbox, .. } = self;
        let off = services.lookup.powered_off(&configuration.members);
        members.voting.set_powered_off(&off);
        let context = &mut Context { now, ring, members, outbox };
        services.managers.announce_to_device(&configuration, off, context);
        let Some(judges) = judges.filter(|_| !members.is_ending()) else {
            return self.install(now, &configuration, BTreeMap::new());
        };
        services.evs.on_configuration(&configuration, outbox);
        members.suspend(now, configuration, judges, outbox);
    }

    /// Announces a delayed ring to the services, if its quorum device has reported or the timeout
    /// has expired. Returns whether anything was done.
    pub(super) fn check_device_delay(&mut self, now: Instant) -> bool {
        match self.members.check_device_delay(now, &mut self.outbox) {
            Waiting::Unchanged => false,
            Waiting::Over => true,
            Waiting::Judged(configuration, judged) => {
                self.install(now, &configuration, judged);
                true
            }
        }
    }

    /// Announces the current ring to the services, and then delivers the messages sent on it.
    fn install(
        &mut self,
        now: Instant,
        configuration: &Configuration,
        judged: BTreeMap<NodeId, Votes>,
    ) {
        self.members.on_services_informed(configuration);
        self.announce_ring(now, configuration, judged);
        for (from, body) in self.members.catch_up(&mut self.outbox) {
            let result = self.on_version(now, from, body);
            self.check(from, result);
        }
    }

    fn announce_ring(
        &mut self,
        now: Instant,
        configuration: &Configuration,
        judged: BTreeMap<NodeId, Votes>,
    ) {
        let lost = self.members.on_configuration(now, configuration, judged, &mut self.outbox);
        self.for_each_service(now, |service, context| {
            service.on_ring(configuration, &lost, context);
        });
        self.members.turn_over(configuration, &mut self.outbox);
        if configuration.kind == Kind::Regular {
            self.follow(now);
            self.send_states();
        }
    }

    /// Sends the state of the membership and of all services to the other nodes of a new ring.
    fn send_states(&mut self) {
        let mut states = self.members.states();
        for service in self.services.in_order() {
            if let Some(id) = service.id() {
                states.extend(service.state().into_iter().map(|piece| (id, piece)));
            }
        }
        self.members.sync.send_states(&states, &mut self.outbox);
    }

    /// Handles the end of synchronization: all nodes of the ring have sent their states.
    fn on_synced(&mut self, now: Instant, states: &States) {
        self.members.on_introductions(states, &mut self.outbox);
        self.for_each_service(now, |service, context| service.on_synced(states, context));
        self.members.on_synced(now, states, &mut self.outbox);
        self.for_each_service(now, |service, context| service.on_members(Some(states), context));
        self.members.judge(&mut self.outbox);
        self.follow(now);
    }

    // -- messages -------------------------------------------------------------------------------

    pub(super) fn on_message(&mut self, now: Instant, message: Message) {
        let from = message.from;
        let result = self.handle_message(now, message);
        self.check(from, result);
    }

    fn handle_message(&mut self, now: Instant, message: Message) -> Result<(), MessageError> {
        let Message { from, guarantee, payload } = message;
        let (id, version, body) = wire::split(payload)?;
        // Sync messages report the protocol version of their sender. All other messages of a
        // different version are ignored.
        if version != PROTOCOL && id != ServiceId::Sync {
            return Ok(());
        }
        match id {
            ServiceId::Sync => {
                if let Some(states) = self.members.sync.on_message(from, version, body)? {
                    self.on_synced(now, &states);
                }
                Ok(())
            }
            ServiceId::Nodes => self.members.on_table(from, body, &mut self.outbox),
            ServiceId::Voting => {
                let result = self.members.on_vote(from, body, &mut self.outbox);
                self.follow(now);
                result
            }
            ServiceId::Database => match self.members.keep(from, body) {
                Some(body) => self.on_version(now, from, body),
                None => Ok(()),
            },
            ServiceId::Evs
            | ServiceId::Groups
            | ServiceId::Ports
            | ServiceId::Links
            | ServiceId::Key
            | ServiceId::Faults
            | ServiceId::Register => {
                let Self { ring, members, services, outbox, .. } = self;
                let of_it = |service: &&mut dyn Service| service.id() == Some(id);
                let context = &mut Context { now, ring, members, outbox };
                let message = ServiceMessage { from, guarantee, body };
                let service = services.in_order().into_iter().find(of_it);
                service.map_or(Ok(()), |service| service.on_message(message, context))
            }
        }
    }

    /// Handles a message about the configuration from a node of the ring.
    fn on_version(
        &mut self,
        now: Instant,
        from: NodeId,
        body: bytes::Bytes,
    ) -> Result<(), MessageError> {
        if self.members.on_version(now, from, body, &mut self.outbox)? {
            self.for_each_service(now, |service, context| service.on_members(None, context));
        }
        self.follow(now);
        Ok(())
    }

    /// Logs a malformed message.
    fn check(&mut self, from: NodeId, result: Result<(), MessageError>) {
        if let Err(error) = result {
            self.outbox.report(Report::Malformed { node: from, error });
        }
    }

    // -- versions of the configuration ----------------------------------------------------------

    /// Carries out the output of the configuration replica, at this position in the total order.
    pub(super) fn follow(&mut self, now: Instant) {
        let features = self.ring.common_features();
        while let Some(step) = self.members.database.step(features, &mut self.outbox) {
            match step {
                StackAction::Switch(new) => {
                    let staying = self.adopt(now, &new).staying;
                    self.members.database.activate(new.version, staying, &mut self.outbox);
                    self.members.note_quorum();
                }
                StackAction::Introduce => {
                    let hello = self.members.nodes.hello(self.members.voting.quorum().state());
                    self.members.database.introduce(&hello, &mut self.outbox);
                }
            }
        }
    }

    /// Applies a configuration that the ring can work with. The ring itself gets the new settings
    /// when it is drained, because it is ahead of the events that it delivers.
    pub(super) fn adopt(&mut self, now: Instant, new: &Reconfiguration) -> Reconfigured {
        self.tuning = Some(new.tuning);
        let done = self.members.reconfigure(new, &mut self.outbox);
        self.for_each_service(now, |service, context| service.on_reconfigured(new, context));
        done
    }
}
