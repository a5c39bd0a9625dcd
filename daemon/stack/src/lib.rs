//! Cluster node without I/O: the Totem ring, and the services on top of it (membership, quorum,
//! configuration, process groups, ports, barriers and others).
//!
//! Like the ring, the stack receives events with the current time, and returns its actions in one
//! ordered queue. It reads no clock and uses no unordered maps, so a simulator can reproduce every
//! run from its seed.
//!
//! Each event is passed to the ring first. Then all outputs of the ring are processed, and each
//! delivered message or configuration is passed to the members and the services in a fixed order
//! (`services.rs`). Requests of the services to the ring are executed only after that: the ring is
//! ahead of the messages that it delivers, and such a request must not take effect in the middle of
//! a configuration change.

pub mod api;
pub mod command;
mod config;
pub mod connections;
mod database;
mod delivery;
pub mod effect;
mod evs;
mod faults;
mod groups;
mod history;
mod key_agreement;
mod linked;
mod links;
pub mod lookup;
mod managers;
pub mod map;
mod members;
mod nodes;
pub mod objects;
mod old_nodes;
mod outbox;
mod pending_requests;
mod ports;
pub mod reconfigure;
mod register;
mod service;
mod services;
mod shell_interface;
mod shutdown;
mod silence;
mod sync;
mod voting;
mod wire;

use std::collections::BTreeMap;

use totem::{
    Deadline, Event, Input, Instant, Lane, NodeId, Output, PacketError, Refused, Release, Ring,
    Timer, Tuning,
};

pub use self::api::keys::{Crypto, KeySetup, Recipient};
use self::command::{Command, RequestId, SessionId};
pub use self::config::{Config, StoredConfiguration};
pub use self::database::arbiter::{Arbiter, Candidate, Roles};
use self::effect::{Effect, Report};
pub use self::key_agreement::KeyDatagram;
pub use self::linked::{Adapter, Inbound, LinkedStack, SealedPacket};
use self::members::Members;
pub use self::nodes::hosts::{HostId, Unproven};
use self::outbox::Outbox;
use self::service::RequestContext;
use self::services::Services;
use self::wire::LARGEST;

/// One cluster node.
#[derive(Debug)]
pub struct Stack {
    ring: Ring,
    members: Members,
    services: Services,
    outbox: Outbox,
    /// New timeouts and limits for the ring, applied after its outputs have been processed.
    tuning: Option<Tuning>,
    /// Next timeout of the ring.
    deadline: Option<Deadline>,
    /// The refused nodes that were reported last.
    old_nodes: BTreeMap<NodeId, Release>,
}

impl Stack {
    /// Starts the node. It is alone and searches for others.
    ///
    /// # Panics
    /// The ring does not accept messages of the size that the services need, a few kilobytes.
    #[must_use]
    pub fn new(config: Config, now: Instant) -> Self {
        assert!(
            config.ring.limits().message >= LARGEST,
            "messages of the ring are limited to {}, services need {LARGEST}",
            config.ring.limits().message
        );
        let mut stack = Self {
            members: Members::new(&config, config.ring.plant()),
            services: Services::new(&config),
            outbox: Outbox::default(),
            tuning: None,
            deadline: None,
            old_nodes: BTreeMap::new(),
            ring: Ring::new(config.ring, config.last, now),
        };
        stack.services.lookup.show_configuration(config.shown, &mut stack.outbox);
        stack.settle(now);
        stack
    }

    /// Processes a packet, a timeout or another event.
    ///
    /// # Errors
    /// A peer has sent an invalid packet. It is ignored.
    pub fn handle(&mut self, now: Instant, input: Input) -> Result<(), PacketError> {
        if self.members.has_left() {
            return Ok(());
        }
        if input.is_frame() {
            return self.handle_frame(now, input);
        }
        self.run_timers(now);
        let is_timeout = matches!(input, Input::Timeout);
        if is_timeout || matches!(input, Input::FalseAlarm) {
            // The others continue without a silent member only if no rival side can be quorate.
            let quorum = self.members.voting.quorum();
            self.ring.permit_bypass(|node| quorum.has_majority_without(node));
        }
        let result = self.ring.handle(now, input);
        self.follow_old_nodes();
        if is_timeout {
            self.services.lookup.probe_for_silence(now, &mut self.ring);
        }
        self.settle(now);
        result
    }

    /// The services run once for each run of fragments, when it has completed a message.
    fn handle_frame(&mut self, now: Instant, frame: Input) -> Result<(), PacketError> {
        let result = self.ring.handle(now, frame);
        if self.ring.has_output() {
            self.run_timers(now);
            self.follow_old_nodes();
            self.settle(now);
        } else if let Output::Wait(deadline) = self.ring.poll() {
            self.deadline = deadline;
        }
        result
    }

    fn run_timers(&mut self, now: Instant) {
        self.members.on_time(now, &mut self.outbox);
        self.for_each_service(now, |service, context| {
            if service.deadline().is_some_and(|at| at <= now) {
                service.on_time(context);
            }
        });
    }

    /// Processes a request of a client.
    pub fn command(&mut self, now: Instant, request: RequestId, command: Command) {
        let Self { ring, members, services, outbox, .. } = self;
        outbox.client = Some(request.session);
        services.command(command, &mut RequestContext { now, request, ring, members, outbox });
        outbox.client = None;
        self.settle(now);
    }

    /// Processes the end of a client connection.
    pub fn remove_session(&mut self, now: Instant, session: SessionId) {
        self.outbox.watch(session, false);
        self.outbox.client = Some(session);
        self.members.remove_session(session, &mut self.outbox);
        self.for_each_service(now, |service, context| service.on_disconnected(session, context));
        self.outbox.client = None;
        self.settle(now);
    }

    /// Whether a client of this node is a member of a process group, as all cluster managers are.
    /// Other nodes may rely on its state.
    #[must_use]
    pub fn has_group_members(&self) -> bool {
        self.services.groups.has_local_members()
    }

    /// Removes the next action. The queue ends with `Wait`.
    pub fn poll(&mut self) -> Effect {
        self.outbox.poll().unwrap_or_else(|| Effect::Wait(self.earliest()))
    }

    /// The mark of the packet that [`Stack::poll`] has returned last, for
    /// [`totem::Transport::send`].
    #[must_use]
    pub const fn attempt(&self) -> totem::Attempt {
        self.outbox.attempt
    }

    fn earliest(&mut self) -> Option<Deadline> {
        if self.members.has_left() {
            return None;
        }
        let own = [self.members.deadline(), self.services.lookup.silence.due];
        let services =
            self.services.in_order().into_iter().filter_map(|service| service.deadline());
        // Any timer type except those of the ring works here, because only the time matters.
        let others =
            services.chain(own.into_iter().flatten()).map(|at| Deadline { at, why: Timer::Leave });
        self.deadline.into_iter().chain(others).min_by_key(|deadline| deadline.at)
    }

    /// Processes the outputs of the ring and the requests of the services until both are done.
    fn settle(&mut self, now: Instant) {
        self.follow(now);
        while self.drain(now)
            || self.services.key.advance(&self.ring, &mut self.members, &mut self.outbox)
        {}
        while let Some(silence) = self.ring.poll_pause() {
            self.outbox.report(Report::Silence(silence));
        }
        self.for_each_service(now, |service, context| service.on_idle(context));
        if let Some(event) = self.members.event(now, &mut self.outbox) {
            self.for_each_service(now, |service, context| service.on_membership(&event, context));
        }
    }

    /// Processes all outputs of the ring, then executes the next request to it. Returns `false` if
    /// there is none.
    fn drain(&mut self, now: Instant) -> bool {
        loop {
            match self.ring.poll() {
                Output::Send { to, packet } => self.outbox.send(to, packet, self.ring.attempt()),
                Output::Store(seq) => self.outbox.push(Effect::Store(seq)),
                Output::Event(Event::Configuration(change)) => self.on_configuration(now, &change),
                Output::Event(Event::Message(message)) => self.on_message(now, message),
                Output::Event(Event::Left) => {
                    let exit = self.members.on_left(&mut self.outbox);
                    self.for_each_service(now, |service, context| service.on_left(context));
                    self.outbox.push(Effect::Exit(exit));
                }
                Output::Wait(deadline) => {
                    self.deadline = deadline;
                    break;
                }
            }
        }
        !self.members.has_left() && (self.check_device_delay(now) || self.pass_next_request(now))
    }

    /// Passes the next request to the ring: new timeouts, a departure, or a message.
    fn pass_next_request(&mut self, now: Instant) -> bool {
        if let Some(tuning) = self.tuning.take() {
            self.ring.retune(now, tuning).expect("the tuning was validated before");
            return true;
        }
        let between_rings = self.ring.in_use().is_none();
        if between_rings {
            self.members.on_ring_lost(now);
        }
        let Self { ring, members, services, outbox, .. } = self;
        if services.register.advance(now, ring, members, outbox) {
            true
        } else if self.members.leaves_now(between_rings, &mut self.outbox) {
            self.ring.leave(now);
            true
        } else if self.members.opens() {
            self.ring.open_data_lane(now);
            true
        } else {
            self.services.faults.send(&self.ring, &self.members, &mut self.outbox);
            // The announcement of a departure would overtake deferred messages, and lose them.
            let is_held = self.members.nodes.is_leaving() && self.ring.has_deferred();
            !is_held && self.pass_on(now, Lane::Sync) || self.pass_on(now, Lane::Data)
        }
    }

    /// Passes the next message of a service to the ring. Returns `false` if there is none, or if
    /// flow control does not accept it yet.
    fn pass_on(&mut self, now: Instant, lane: Lane) -> bool {
        let Some(pending) = self.outbox.next_message(lane) else { return false };
        let (guarantee, message) = (pending.guarantee, pending.message.clone());
        let queued = match lane {
            Lane::Sync => self.ring.multicast(now, lane, guarantee, message),
            Lane::Data => self.ring.multicast_from(now, pending.source, guarantee, message),
        };
        match queued {
            Ok(()) => true,
            Err(Refused::Full { .. }) => {
                self.outbox.requeue(lane, pending);
                false
            }
            // A node that leaves sends no more messages.
            Err(Refused::Leaving) => true,
            Err(Refused::TooLarge { size, max }) => {
                unreachable!("{size} bytes of a service, the ring was checked to carry {max}")
            }
        }
    }
}

#[cfg(test)]
mod tests;
