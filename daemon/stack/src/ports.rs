//! Ports of CMAN: a client binds a port number, clients on any member send messages to it, and all
//! nodes have the bound ports of each node. The module [`barriers`] implements barriers.
//!
//! Only members of the cluster can send and receive. After each ring change all nodes exchange
//! their bound ports, so the ports of a lost node do not remain open.

mod barriers;
mod message;

use std::collections::BTreeMap;

use bytes::Bytes;
use totem::{Configuration, Guarantee, Instant, NodeId, NodeSet};

use self::barriers::Barriers;
use self::message::{Arrival, Message, Name, Own, PortSet};
use super::api::ports::{BarrierCommand, PortCommand, PortRefused};
use super::command::SessionId;
use super::effect::{Notice, Refusal, Reply, Report};
use super::nodes::Nodes;
use super::outbox::Outbox;
use super::service::{Context, RequestContext, Service, ServiceMessage};
use super::sync::States;
use super::wire::{MessageError, ServiceId};

/// Ports of this node and of its peers, and the barriers.
#[derive(Debug)]
pub(crate) struct Ports {
    me: NodeId,
    /// Sessions by the port that they are bound to.
    listeners: BTreeMap<u8, SessionId>,
    /// Bound ports of each node on the ring, as announced by it.
    open: BTreeMap<NodeId, PortSet>,
    /// An announcement of this node's ports has not been delivered yet.
    announcing: bool,
    barriers: Barriers,
}

impl Service for Ports {
    fn id(&self) -> Option<ServiceId> {
        Some(ServiceId::Ports)
    }

    fn on_ring(&mut self, _new: &Configuration, lost: &NodeSet, context: &mut Context<'_>) {
        self.on_lost(lost, context.outbox);
    }

    fn state(&mut self) -> Vec<Vec<u8>> {
        let open = self.listeners.keys().copied().collect();
        vec![Own { open, arrived: self.barriers.own() }.encode()]
    }

    fn on_members(&mut self, states: Option<&States>, context: &mut Context<'_>) {
        match states {
            Some(states) => {
                let (ours, members) = (context.members.ours(), context.members.nodes.admitted());
                self.on_states(states, &ours, &members, context.outbox);
            }
            // Nodes that were admitted later than the others have no record of earlier arrivals.
            None => self.barriers.reset_all(PortRefused::MembersChanged, context.outbox),
        }
    }

    fn on_message(
        &mut self,
        message: ServiceMessage,
        context: &mut Context<'_>,
    ) -> Result<(), MessageError> {
        let nodes = &context.members.nodes;
        let counts = nodes.is_admitted(message.from) && nodes.is_admitted(self.me);
        let members = counts.then(|| nodes.admitted());
        self.handle_message(message, members.as_ref(), context.outbox)
    }

    fn deadline(&self) -> Option<Instant> {
        self.barriers.deadline()
    }

    fn on_time(&mut self, context: &mut Context<'_>) {
        self.barriers.on_time(context.now, context.outbox);
    }

    fn on_disconnected(&mut self, session: SessionId, context: &mut Context<'_>) {
        self.remove_session(session, context.outbox);
    }

    fn on_left(&mut self, context: &mut Context<'_>) {
        self.barriers.on_left(context.outbox);
    }
}

impl Ports {
    pub(crate) fn new(me: NodeId) -> Self {
        let listeners = BTreeMap::new();
        let barriers = Barriers::new(me);
        Self { me, listeners, open: BTreeMap::new(), announcing: false, barriers }
    }

    /// The bound ports of this node, ascending.
    pub(crate) fn bound(&self) -> Vec<u8> {
        self.listeners.keys().copied().collect()
    }

    /// Unbinds the port of a client that has disconnected.
    fn remove_session(&mut self, session: SessionId, outbox: &mut Outbox) {
        if self.bound_port(session) > 0 {
            self.stop_listening(session, outbox);
        }
        self.barriers.remove_session(session, outbox);
    }

    /// The bound port of a session, 0 if there is none.
    fn bound_port(&self, session: SessionId) -> u8 {
        let found = self.listeners.iter().find(|(_, listener)| **listener == session);
        found.map_or(0, |(port, _)| *port)
    }

    fn listen(
        &mut self,
        session: SessionId,
        port: u8,
        outbox: &mut Outbox,
    ) -> Result<(), PortRefused> {
        let own = self.bound_port(session);
        if port == 0 {
            return Err(PortRefused::NoPort);
        } else if self.listeners.contains_key(&port) {
            return Err(PortRefused::InUse(port));
        } else if own > 0 {
            return Err(PortRefused::Listening(own));
        }
        self.listeners.insert(port, session);
        self.announce_ports(outbox);
        Ok(())
    }

    fn stop_listening(&mut self, session: SessionId, outbox: &mut Outbox) {
        self.listeners.retain(|_, listener| *listener != session);
        self.announce_ports(outbox);
    }

    /// Announces the bound ports of this node. Only one announcement is in flight at a time, so
    /// that clients that connect and disconnect while there is no ring do not fill the queue.
    fn announce_ports(&mut self, outbox: &mut Outbox) {
        if !self.announcing {
            self.announcing = true;
            let message = Message::Open(self.listeners.keys().copied().collect());
            outbox.multicast(totem::Lane::Data, message.encode());
        }
    }

    /// Builds a message to a port. Port 0 stands for the port of the sender.
    fn message(
        &self,
        session: SessionId,
        to: Option<NodeId>,
        port: u8,
        payload: Bytes,
    ) -> Result<Bytes, PortRefused> {
        let from_port = self.bound_port(session);
        let port = if port > 0 { port } else { from_port };
        if port == 0 {
            return Err(PortRefused::NoPort);
        }
        Ok(Message::Data { to, from_port, port, payload }.encode().into())
    }

    // -- messages of the ring -------------------------------------------------------------------

    /// Removes the ports of lost members.
    fn on_lost(&mut self, lost: &NodeSet, outbox: &mut Outbox) {
        for node in lost {
            if let Some(open) = self.open.remove(node) {
                self.notify(*node, open, PortSet::default(), outbox);
            }
        }
        if !lost.is_empty() {
            self.barriers.on_lost(outbox);
        }
    }

    /// Applies the ports and barriers of all nodes after a state exchange. `ours` are the nodes of
    /// this cluster, and `members` those that are admitted.
    fn on_states(
        &mut self,
        states: &States,
        ours: &NodeSet,
        members: &NodeSet,
        outbox: &mut Outbox,
    ) {
        let mut before = std::mem::take(&mut self.open);
        let mut arrived = Vec::new();
        for &node in ours {
            let Some(message) = states.piece(ServiceId::Ports, node) else { continue };
            let own = match Own::decode(message.clone()) {
                Ok(own) => own,
                Err(error) => {
                    outbox.report(Report::Malformed { node, error });
                    continue;
                }
            };
            self.open.insert(node, own.open);
            self.notify(node, before.remove(&node).unwrap_or_default(), own.open, outbox);
            if members.contains(&node) {
                arrived.push((node, own.arrived));
            }
        }
        if members.contains(&self.me) {
            self.barriers.on_synced(arrived, outbox);
            self.barriers.pass(members, outbox);
        } else {
            self.barriers.reset_all(PortRefused::NotMember, outbox);
        }
    }

    /// Handles a message about ports. `members` is `None` if this node or the sender is not a
    /// member.
    fn handle_message(
        &mut self,
        message: ServiceMessage,
        members: Option<&NodeSet>,
        outbox: &mut Outbox,
    ) -> Result<(), MessageError> {
        let from = message.from;
        match Message::decode(message.body)? {
            Message::Open(open) => {
                let before = self.open.insert(from, open).unwrap_or_default();
                self.notify(from, before, open, outbox);
                if from == self.me {
                    self.announcing = false;
                    if open != self.listeners.keys().copied().collect() {
                        self.announce_ports(outbox);
                    }
                }
            }
            Message::Data { to, from_port, port, payload } => {
                let for_me = members.is_some() && to.is_none_or(|to| to == self.me);
                if let Some(&listener) = self.listeners.get(&port).filter(|_| for_me) {
                    outbox.notify(listener, Notice::Data { from, from_port, payload });
                }
            }
            Message::Arrive(Arrival { name, .. }) | Message::Withdraw(name)
                if members.is_none() =>
            {
                self.barriers.on_ignored(from, &name);
            }
            Message::Arrive(arrival) => {
                self.barriers.on_message(from, Ok(arrival), outbox)?;
                members.iter().for_each(|members| self.barriers.pass(members, outbox));
            }
            Message::Withdraw(name) => self.barriers.on_message(from, Err(name), outbox)?,
        }
        Ok(())
    }

    /// Notifies local clients when a node binds or unbinds the port that they are bound to.
    fn notify(&self, node: NodeId, before: PortSet, now: PortSet, outbox: &mut Outbox) {
        for (&port, &listener) in &self.listeners {
            let open = now.contains(port);
            if open != before.contains(port) {
                outbox.notify(listener, Notice::Port { node, port, open });
            }
        }
    }

    fn barrier(&mut self, name: Bytes, command: BarrierCommand, context: &mut RequestContext<'_>) {
        let (now, request, outbox) = (context.now, context.request, &mut *context.outbox);
        let (size, session) = (name.len(), request.session);
        let done = match (Name::new(name), command) {
            (None, _) => Err(PortRefused::Name(size)),
            (Some(name), BarrierCommand::Register { nodes, once }) => {
                self.barriers.register(session, name, nodes, once)
            }
            (Some(name), BarrierCommand::Change(change)) => {
                self.barriers.change(now, &name, change, outbox)
            }
            (Some(name), BarrierCommand::Delete) => self.barriers.delete(&name, outbox),
            (Some(name), BarrierCommand::Wait) => {
                match self.barriers.wait(now, request, &name, outbox) {
                    // The reply follows when the barrier is passed.
                    Ok(()) => return,
                    Err(why) => Err(why),
                }
            }
        };
        outbox.reply(request, answer(done));
    }
}

fn answer(done: Result<(), PortRefused>) -> Reply {
    done.map_or_else(|why| Reply::Refused(Refusal::Port(why)), |()| Reply::Done)
}

/// Client requests.
impl Ports {
    pub(super) fn command(&mut self, command: PortCommand, context: &mut RequestContext<'_>) {
        let session = context.request.session;
        let reply = match command {
            PortCommand::IsListening { node, port } => {
                self.is_listening(node.unwrap_or(self.me), port, &context.members.nodes)
            }
            PortCommand::StopListening => {
                self.stop_listening(session, context.outbox);
                Reply::Done
            }
            PortCommand::Listen(_) | PortCommand::Send { .. } | PortCommand::Barrier { .. }
                if context.members.is_ending() =>
            {
                Reply::Refused(Refusal::Leaving)
            }
            PortCommand::Listen(port) => answer(self.listen(session, port, context.outbox)),
            PortCommand::Send { .. } | PortCommand::Barrier { .. }
                if !context.members.nodes.is_admitted(self.me) =>
            {
                answer(Err(PortRefused::NotMember))
            }
            PortCommand::Send { to, port, payload } => {
                match self.message(session, to, port, payload) {
                    Ok(message) => match context.multicast(Guarantee::Agreed, message) {
                        Ok(()) => Reply::Done,
                        Err(refusal) => Reply::Refused(refusal),
                    },
                    Err(why) => answer(Err(why)),
                }
            }
            PortCommand::Barrier { name, command } => {
                self.barrier(name, command, context);
                return;
            }
        };
        context.reply(reply);
    }

    fn is_listening(&self, node: NodeId, port: u8, nodes: &Nodes) -> Reply {
        if node == self.me {
            return Reply::Listening(self.listeners.contains_key(&port));
        }
        if !nodes.is_known(node) {
            return Reply::Refused(Refusal::UnknownNode(node));
        }
        if !nodes.is_admitted(node) {
            return Reply::Refused(Refusal::NotThere(node));
        }
        Reply::Listening(self.open.get(&node).is_some_and(|open| open.contains(port)))
    }
}

#[cfg(test)]
mod tests;
