//! Barriers of CMAN: clients on several nodes wait until enough nodes have arrived. All of them
//! continue at the same position in the total order of messages.
//!
//! Arrivals are counted only from ordered messages, and again from the states of all nodes after a
//! ring change. Nodes that receive the same messages therefore pass a barrier together. If a member
//! is lost, waiting at a barrier for a fixed number of nodes fails, while a barrier for all members
//! continues with the remaining ones.
//!
//! A node has at most one message in flight for each barrier. If its state has changed by the time
//! that the message is delivered, it sends another one. This limits the number of messages that
//! clients can cause.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use totem::{Instant, NodeId, NodeSet};

use super::super::api::ports::{BarrierChange, MAX_BARRIERS, PortRefused};
use super::super::command::{RequestId, SessionId};
use super::super::effect::{Refusal, Reply, Report};
use super::super::outbox::Outbox;
use super::super::wire::MessageError;
use super::message::{Arrival, Message, Name};

/// State of all barriers on this node.
#[derive(Debug)]
pub(crate) struct Barriers {
    me: NodeId,
    /// Barriers that local clients have registered.
    local: BTreeMap<Name, Barrier>,
    /// Arrivals at each barrier, as delivered by the ring.
    arrivals: BTreeMap<Name, Arrivals>,
    /// Barriers with a message of this node in flight.
    flying: BTreeSet<Name>,
}

/// Nodes that have arrived at a barrier.
#[derive(Debug)]
struct Arrivals {
    /// Number of nodes that must arrive; 0 for all members.
    nodes: u32,
    here: NodeSet,
}

/// Local state of a barrier.
#[derive(Debug)]
struct Barrier {
    nodes: u32,
    /// Delete the barrier after it was passed.
    once: bool,
    timeout: Option<Duration>,
    /// Sessions that registered the barrier. It is deleted with the last of them.
    owners: BTreeSet<SessionId>,
    waiters: Vec<RequestId>,
    /// This node has arrived without a waiting client, and stays when clients disconnect.
    unattended: bool,
    phase: Phase,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Phase {
    /// This node has not arrived.
    Away,
    /// This node has arrived. Contains the end of the timeout, if there is one.
    Arrived(Option<Instant>),
    /// The barrier was passed, or waiting failed. Clients that wait now receive this result
    /// immediately.
    Over(Result<(), PortRefused>),
}

impl Barriers {
    pub(crate) const fn new(me: NodeId) -> Self {
        Self { me, local: BTreeMap::new(), arrivals: BTreeMap::new(), flying: BTreeSet::new() }
    }

    // -- client requests ------------------------------------------------------------------------

    /// Registers a session for a barrier. If the barrier exists, it must have the same number of
    /// nodes.
    pub(crate) fn register(
        &mut self,
        session: SessionId,
        name: Name,
        nodes: u32,
        once: bool,
    ) -> Result<(), PortRefused> {
        if let Some(barrier) = self.local.get_mut(&name) {
            if barrier.nodes != nodes {
                return Err(PortRefused::OtherNodes(barrier.nodes));
            }
            barrier.owners.insert(session);
            return Ok(());
        }
        if self.local.len() >= MAX_BARRIERS {
            return Err(PortRefused::TooManyBarriers);
        }
        let (owners, waiters) = (BTreeSet::from([session]), Vec::new());
        let barrier = Barrier {
            nodes,
            once,
            timeout: None,
            owners,
            waiters,
            unattended: false,
            phase: Phase::Away,
        };
        self.local.insert(name, barrier);
        Ok(())
    }

    /// Changes a setting of a barrier. Has no effect after the barrier was passed.
    pub(crate) fn change(
        &mut self,
        now: Instant,
        name: &Name,
        change: BarrierChange,
        outbox: &mut Outbox,
    ) -> Result<(), PortRefused> {
        let barrier = self.local.get_mut(name).ok_or(PortRefused::NoBarrier)?;
        let away = match barrier.phase {
            Phase::Over(_) => return Ok(()),
            Phase::Away => true,
            Phase::Arrived(_) => false,
        };
        match change {
            BarrierChange::Once(once) => barrier.once = once,
            BarrierChange::Nodes(nodes) if away => barrier.nodes = nodes,
            BarrierChange::Patience(timeout) if away => barrier.timeout = timeout,
            BarrierChange::Nodes(_) | BarrierChange::Patience(_) => {
                return Err(PortRefused::Arrived);
            }
            BarrierChange::Arrive => {
                self.arrive(now, name, outbox)?;
                if let Some(barrier) = self.local.get_mut(name) {
                    barrier.unattended = true;
                }
            }
        }
        Ok(())
    }

    /// Makes this node arrive. The reply follows when the barrier is passed or waiting fails.
    pub(crate) fn wait(
        &mut self,
        now: Instant,
        request: RequestId,
        name: &Name,
        outbox: &mut Outbox,
    ) -> Result<(), PortRefused> {
        let barrier = self.local.get_mut(name).ok_or(PortRefused::NoBarrier)?;
        if let Phase::Over(result) = barrier.phase {
            outbox.reply(request, reply(result));
            if barrier.once {
                self.local.remove(name);
            } else if result.is_err() {
                barrier.phase = Phase::Away;
            }
            return Ok(());
        }
        if barrier.waiters.iter().any(|waiter| waiter.session == request.session) {
            return Err(PortRefused::Waiting);
        }
        self.arrive(now, name, outbox)?;
        if let Some(barrier) = self.local.get_mut(name) {
            barrier.waiters.push(request);
        }
        Ok(())
    }

    /// Deletes a barrier on this node. Waiting clients receive an error.
    pub(crate) fn delete(&mut self, name: &Name, outbox: &mut Outbox) -> Result<(), PortRefused> {
        let barrier = self.local.remove(name).ok_or(PortRefused::NoBarrier)?;
        let gone = Err(PortRefused::NoBarrier);
        barrier.waiters.iter().for_each(|waiter| outbox.reply(*waiter, reply(gone)));
        self.reconcile(name, outbox);
        Ok(())
    }

    /// Removes a client that has disconnected. If it was the last one that waited at a barrier, the
    /// arrival of this node is withdrawn.
    pub(crate) fn remove_session(&mut self, session: SessionId, outbox: &mut Outbox) {
        let (mut forgotten, mut left) = (Vec::new(), Vec::new());
        for (name, barrier) in &mut self.local {
            let was_last = barrier.stop_waiting(session);
            if barrier.owners.remove(&session) && barrier.owners.is_empty() {
                forgotten.push(name.clone());
            } else if was_last {
                barrier.phase = Phase::Away;
                left.push(name.clone());
            }
        }
        for name in forgotten {
            // The barrier exists, so this cannot fail.
            let _ = self.delete(&name, outbox);
        }
        left.iter().for_each(|name| self.reconcile(name, outbox));
    }

    fn arrive(
        &mut self,
        now: Instant,
        name: &Name,
        outbox: &mut Outbox,
    ) -> Result<(), PortRefused> {
        let room = self.flying.len() < MAX_BARRIERS || self.flying.contains(name);
        let barrier = self.local.get_mut(name).ok_or(PortRefused::NoBarrier)?;
        if barrier.phase != Phase::Away {
            return Ok(());
        }
        if !room {
            return Err(PortRefused::TooManyBarriers);
        }
        barrier.phase = Phase::Arrived(barrier.timeout.map(|timeout| now + timeout));
        self.reconcile(name, outbox);
        Ok(())
    }

    // -- timeouts -------------------------------------------------------------------------------

    /// Earliest timeout: when to call [`Barriers::on_time`].
    pub(crate) fn deadline(&self) -> Option<Instant> {
        let until = |barrier: &Barrier| match barrier.phase {
            Phase::Arrived(until) => until,
            Phase::Away | Phase::Over(_) => None,
        };
        self.local.values().filter_map(until).min()
    }

    /// Ends the waits that have timed out.
    pub(crate) fn on_time(&mut self, now: Instant, outbox: &mut Outbox) {
        let late = |barrier: &Barrier| match barrier.phase {
            Phase::Arrived(until) => until.is_some_and(|until| until <= now),
            Phase::Away | Phase::Over(_) => false,
        };
        self.fail_where(late, PortRefused::TimedOut, outbox);
    }

    // -- messages of the ring -------------------------------------------------------------------

    /// Handles an arrival, or the withdrawal of one.
    pub(crate) fn on_message(
        &mut self,
        from: NodeId,
        message: Result<Arrival, Name>,
        outbox: &mut Outbox,
    ) -> Result<(), MessageError> {
        let name = match message {
            Ok(Arrival { name, nodes }) => {
                self.on_arrival(from, &name, nodes, outbox)?;
                name
            }
            Err(name) => {
                self.withdraw(from, &name);
                name
            }
        };
        if from == self.me {
            self.flying.remove(&name);
            self.reconcile(&name, outbox);
        }
        Ok(())
    }

    /// Handles a message that does not count because this node or the sender is not a member.
    pub(crate) fn on_ignored(&mut self, from: NodeId, name: &Name) {
        if from == self.me {
            self.flying.remove(name);
        }
    }

    fn on_arrival(
        &mut self,
        from: NodeId,
        name: &Name,
        nodes: u32,
        outbox: &mut Outbox,
    ) -> Result<(), MessageError> {
        let places = self.arrivals.values().filter(|arrivals| arrivals.here.contains(&from));
        if places.count() >= MAX_BARRIERS {
            return Err(MessageError::TooMany { what: "barriers", most: MAX_BARRIERS });
        }
        let new = || Arrivals { nodes, here: NodeSet::new() };
        let arrivals = self.arrivals.entry(name.clone()).or_insert_with(new);
        if arrivals.nodes == nodes {
            arrivals.here.insert(from);
        } else if from == self.me {
            let other = PortRefused::OtherNodes(arrivals.nodes);
            self.end(name, Err(other), outbox);
        }
        Ok(())
    }

    fn withdraw(&mut self, from: NodeId, name: &Name) {
        if let Some(arrivals) = self.arrivals.get_mut(name) {
            arrivals.here.remove(&from);
            if arrivals.here.is_empty() {
                self.arrivals.remove(name);
            }
        }
    }

    /// Handles the loss of members: waiting for a fixed number of nodes fails.
    pub(crate) fn on_lost(&mut self, outbox: &mut Outbox) {
        let counts = |barrier: &Barrier| barrier.nodes > 0;
        self.fail_where(counts, PortRefused::NodeLost, outbox);
    }

    /// Resets all barriers, because this node is not a member, or because nodes were admitted that
    /// do not have the previous arrivals.
    pub(crate) fn reset_all(&mut self, why: PortRefused, outbox: &mut Outbox) {
        self.arrivals.clear();
        self.fail_where(|_| true, why, outbox);
    }

    /// Fails all waits after this node has left the ring.
    pub(crate) fn on_left(&mut self, outbox: &mut Outbox) {
        let waiters = self.local.values_mut().flat_map(|it| std::mem::take(&mut it.waiters));
        waiters.for_each(|waiter| outbox.reply(waiter, Reply::Refused(Refusal::Leaving)));
    }

    /// Arrivals of this node for the next state exchange: those that were delivered on the ring
    /// that is ending.
    pub(crate) fn own(&mut self) -> Vec<Arrival> {
        let me = self.me;
        let local = &self.local;
        let wanted = |name: &Name| local.get(name).is_some_and(Barrier::has_arrived);
        // Arrivals that this node has given up in the meantime are omitted.
        self.arrivals.retain(|name, arrivals| {
            wanted(name) || !arrivals.here.remove(&me) || !arrivals.here.is_empty()
        });
        let here = self.arrivals.iter().filter(|(_, arrivals)| arrivals.here.contains(&me));
        here.map(|(name, arrivals)| Arrival { name: name.clone(), nodes: arrivals.nodes }).collect()
    }

    /// Applies the arrivals from the states of all nodes.
    pub(crate) fn on_synced(&mut self, states: Vec<(NodeId, Vec<Arrival>)>, outbox: &mut Outbox) {
        self.arrivals.clear();
        for (from, arrived) in states {
            for Arrival { name, nodes } in arrived {
                // If the numbers of nodes differ, the first one is used, as for ordinary messages.
                if let Err(error) = self.on_arrival(from, &name, nodes, outbox) {
                    outbox.report(Report::Malformed { node: from, error });
                }
            }
        }
        let names: Vec<Name> = self.local.keys().cloned().collect();
        names.iter().for_each(|name| self.reconcile(name, outbox));
    }

    /// Passes all barriers where enough nodes have arrived.
    pub(crate) fn pass(&mut self, members: &NodeSet, outbox: &mut Outbox) {
        let complete = |arrivals: &Arrivals| match usize::try_from(arrivals.nodes) {
            Ok(0) => !members.is_empty() && members.is_subset(&arrivals.here),
            Ok(nodes) => arrivals.here.len() >= nodes,
            Err(_) => false,
        };
        let passed = self.arrivals.iter().filter(|(_, arrivals)| complete(arrivals));
        let passed: Vec<Name> = passed.map(|(name, _)| name.clone()).collect();
        for name in passed {
            self.arrivals.remove(&name);
            self.end(&name, Ok(()), outbox);
        }
    }

    // -- state of this node ---------------------------------------------------------------------

    fn fail_where(
        &mut self,
        which: impl Fn(&Barrier) -> bool,
        why: PortRefused,
        outbox: &mut Outbox,
    ) {
        let ends = |(_, barrier): &(&Name, &Barrier)| barrier.has_arrived() && which(barrier);
        let names: Vec<Name> =
            self.local.iter().filter(ends).map(|(name, _)| name.clone()).collect();
        for name in names {
            self.end(&name, Err(why), outbox);
            self.reconcile(&name, outbox);
        }
    }

    /// Ends the wait of this node at a barrier.
    fn end(&mut self, name: &Name, result: Result<(), PortRefused>, outbox: &mut Outbox) {
        let Some(barrier) = self.local.get_mut(name).filter(|barrier| barrier.has_arrived()) else {
            return;
        };
        let waiters = std::mem::take(&mut barrier.waiters);
        barrier.unattended = false;
        barrier.phase = match result {
            // The waiting clients receive the error. Waiting again requires another arrival.
            Err(_) if !waiters.is_empty() => Phase::Away,
            result => Phase::Over(result),
        };
        if barrier.once && !waiters.is_empty() && result.is_ok() {
            self.local.remove(name);
        }
        waiters.into_iter().for_each(|waiter| outbox.reply(waiter, reply(result)));
    }

    /// Sends the current state of this node at a barrier if it differs from the last one delivered,
    /// unless a message is in flight.
    fn reconcile(&mut self, name: &Name, outbox: &mut Outbox) {
        if self.flying.contains(name) {
            return;
        }
        let wanted = self.local.get(name).filter(|barrier| barrier.has_arrived());
        let delivered = self.arrivals.get(name).is_some_and(|all| all.here.contains(&self.me));
        let message = match (wanted, delivered) {
            (Some(barrier), false) => {
                Message::Arrive(Arrival { name: name.clone(), nodes: barrier.nodes })
            }
            (None, true) => Message::Withdraw(name.clone()),
            (Some(_), true) | (None, false) => return,
        };
        self.flying.insert(name.clone());
        outbox.multicast_safe(message.encode());
    }
}

impl Barrier {
    const fn has_arrived(&self) -> bool {
        match self.phase {
            Phase::Arrived(_) => true,
            Phase::Away | Phase::Over(_) => false,
        }
    }

    /// Removes a waiting session. Returns true if it was the last one and this node arrived only
    /// for its clients.
    fn stop_waiting(&mut self, session: SessionId) -> bool {
        let before = self.waiters.len();
        self.waiters.retain(|waiter| waiter.session != session);
        self.waiters.is_empty() && before > 0 && !self.unattended
    }
}

fn reply(result: Result<(), PortRefused>) -> Reply {
    result.map_or_else(|why| Reply::Refused(Refusal::Port(why)), |()| Reply::Done)
}

#[cfg(test)]
mod tests;
