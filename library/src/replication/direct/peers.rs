//! Which replicas are connected, and the round-trip time and the silence of each connection.
//!
//! After each change of the ring, a replica multicasts its address and a random key. Two replicas
//! are connected while both are members of the group, and have received both announcements.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use bytes::Bytes;

use super::super::consensus::Consensus;
use super::super::epoch::is_majority;
use super::super::wire::{Ballot, Body, Ticket};
use super::super::{Output, encode};
use super::urgency::Awaited;
use super::{Context, Direct};
use crate::planted::{Bug, planted};

/// A larger group stays on the ring, because the frames of a write grow with its square.
const MAX_MEMBERS: usize = 16;

/// Interval between attempts to announce a port that cannot be opened.
const ANNOUNCE_INTERVAL: Duration = Duration::from_secs(5);

/// The round-trip time is the shortest of this many samples, so that queues do not count.
const SAMPLES: usize = 8;

/// A peer whose reply is later than this is no reason for a direct ballot.
const MAX_SILENCE: Duration = Duration::from_millis(500);

/// A request to the caller of the replica.
#[derive(Clone, Debug)]
pub(crate) enum Action {
    /// Open the port, and multicast the [`announcement`] of its ticket.
    Announce,
    /// Keep a connection with this node. The tickets are the own one and that of the node.
    Connect(u32, Box<[Ticket; 2]>),
    /// Close it, and report no further event of it.
    Disconnect(u32),
    /// Send a frame. If that is not possible, no later frame may use the same connection.
    Send(u32, Bytes),
    /// Like [`Action::Send`], but the frame may wait a few milliseconds for the next one.
    Defer(u32, Bytes),
}

pub(crate) fn announcement(ticket: Ticket) -> Bytes {
    encode(Ballot::default(), Body::Announce(ticket))
}

#[derive(Clone, Debug, Default)]
pub(super) struct Connection {
    /// Whether this replica is the sequencer, and has sent the whole ballot on this connection.
    pub(super) is_receiver: bool,
    pub(super) awaited: Awaited,
    pub(super) heard_at: Duration,
    pub(super) pinged_at: Option<Duration>,
    pub(super) awaits_pong: bool,
    /// The last reply to a part of a frame.
    pub(super) noticed_at: Duration,
    /// Time without a frame while a ping was open and this replica was running.
    pub(super) silence: Duration,
    pub(super) counted_at: Duration,
    pub(super) round_trips: VecDeque<Duration>,
    /// Until this time, the peer agrees to another sequencer.
    pub(super) votes_until: Duration,
    /// The round-trip time from the peer to its nearest majority.
    pub(super) distance: Duration,
}

impl Connection {
    pub(super) const fn on_frame(&mut self, now: Duration) {
        (self.heard_at, self.counted_at, self.silence) = (now, now, Duration::ZERO);
    }

    pub(super) fn on_pong(&mut self, now: Duration) {
        let Some(at) = self.pinged_at.filter(|_| self.awaits_pong) else { return };
        self.awaits_pong = false;
        self.round_trips.truncate(SAMPLES - 1);
        self.round_trips.push_front(now.saturating_sub(at));
    }

    /// The connection counts as silent until the next ping has a reply.
    pub(super) fn measure_again(&mut self) {
        self.round_trips.clear();
        self.pinged_at.take_if(|_| !self.awaits_pong);
    }

    /// Whether the reply to a ping is late by this time.
    pub(super) fn is_late(&self, time: Duration) -> bool {
        self.silence >= time && self.round_trip().is_some_and(|it| self.silence >= time + 2 * it)
    }

    pub(super) fn responds(&self) -> bool {
        !self.round_trips.is_empty() && self.silence < MAX_SILENCE
    }

    /// `None` until the peer has replied once.
    pub(super) fn round_trip(&self) -> Option<Duration> {
        self.round_trips.iter().min().copied()
    }
}

#[derive(Clone, Debug, Default)]
pub(super) struct Peers {
    /// The last announcement of each member, this one included.
    pub(super) tickets: BTreeMap<u32, Ticket>,
    pub(super) announce_at: Option<Duration>,
    /// The nodes for which the caller has an [`Action::Connect`].
    pub(super) wanted: BTreeSet<u32>,
    pub(super) connections: BTreeMap<u32, Connection>,
}

impl Peers {
    pub(super) fn receivers(&self) -> impl Iterator<Item = u32> {
        self.connections.iter().filter(|(_, it)| it.is_receiver).map(|(node, _)| *node)
    }

    /// Whether a peer responds, and is not in the ballot of this sequencer.
    pub(super) fn has_outsider(&self) -> bool {
        self.connections.values().any(|it| !it.is_receiver && it.responds())
    }

    pub(super) fn on_ballot(&mut self, is_own: bool) {
        for connection in self.connections.values_mut() {
            (connection.is_receiver, connection.votes_until) = (is_own, Duration::ZERO);
            connection.awaited = Awaited::default();
        }
    }
}

impl Direct {
    /// Whether the members are a majority of the voters, and nothing that the ring must judge.
    pub(super) fn may_connect(&self, cx: &Consensus) -> bool {
        self.is_enabled
            && cx.group().is_usable()
            && (2..=MAX_MEMBERS).contains(&cx.group().listed_count())
            && cx
                .group()
                .members
                .iter()
                .all(|node| cx.group().roster.lists(*node) || cx.group().is_refused(*node))
            && is_majority(&cx.group().roster.voters, |node| cx.group().members.contains(node))
    }

    /// Whether all other members respond on their connections.
    pub(super) fn reaches_all(&self, cx: &Consensus) -> bool {
        let all = &self.peers.connections;
        !all.is_empty()
            && all.len() + 1 == cx.group().listed_count()
            && all.values().all(Connection::responds)
    }

    pub(in crate::replication) fn on_announce<R>(
        &mut self,
        cx: &mut Context<R>,
        from: u32,
        ticket: &Ticket,
    ) {
        let peers = &mut self.peers;
        peers.announce_at.take_if(|_| from == cx.node());
        if peers.tickets.insert(from, ticket.clone()).is_some_and(|old| old != *ticket) {
            let outdated = peers.wanted.iter().filter(|node| from == **node || from == cx.node());
            for node in outdated.copied().collect::<Vec<_>>() {
                self.reset_connection(cx, node);
            }
            self.reset_backoff();
        }
    }

    /// Closes the connections that are no longer allowed.
    pub(super) fn drop_peers<R>(&mut self, cx: &mut Context<R>) {
        let (may_connect, peers) = (self.may_connect(cx), &mut self.peers);
        peers.tickets.retain(|node, _| cx.group().members.contains(node));
        let is_allowed =
            |node: u32| peers.tickets.contains_key(&node) && cx.group().roster.lists(node);
        let gone = peers.wanted.iter().filter(|it| !may_connect || !is_allowed(**it));
        for node in gone.copied().collect::<Vec<_>>() {
            self.reset_connection(cx, node);
        }
        if !may_connect && (self.sequencer().is_some() || self.is_lost) {
            (self.sequencer, self.is_lost) = (None, false);
            self.interrupt(cx);
        }
    }

    pub(super) fn connect_peers<R>(&mut self, cx: &mut Context<R>) {
        if !self.may_connect(cx) {
            return;
        }
        let Peers { tickets, announce_at, wanted, .. } = &mut self.peers;
        if announce_at.is_some_and(|at| at <= cx.now()) {
            *announce_at = Some(cx.now() + ANNOUNCE_INTERVAL);
            cx.emit(Output::Direct(Action::Announce));
        }
        let Some(own) = tickets.get(&cx.node()) else { return };
        for (&node, ticket) in &*tickets {
            if node != cx.node() && cx.group().roster.lists(node) && wanted.insert(node) {
                let tickets = Box::new([own.clone(), ticket.clone()]);
                cx.emit(Output::Direct(Action::Connect(node, tickets)));
            }
        }
    }

    /// Closes a connection. The next flush requests a new one.
    pub(in crate::replication) fn reset_connection<R>(&mut self, cx: &mut Context<R>, node: u32) {
        if self.peers.wanted.remove(&node) {
            cx.emit(Output::Direct(Action::Disconnect(node)));
        }
        self.on_disconnected(cx, node);
    }

    /// Closes a connection whose queue is full. The size of the queue limits the rate of these
    /// elections. With a backoff, the slow reader would return all replicas to the ring.
    pub(in crate::replication) fn on_overflow<R>(&mut self, cx: &mut Context<R>, node: u32) {
        self.reset_connection(cx, node);
        self.reset_backoff();
    }

    /// A new connection with a node has replaced any earlier one.
    pub(in crate::replication) fn on_connected<R>(&mut self, cx: &mut Context<R>, node: u32) {
        self.on_disconnected(cx, node);
        if self.wants(node) {
            self.peers.connections.entry(node).or_default().on_frame(cx.now());
        }
    }

    /// The connection with a node has ended. Its last frames may be lost, in both directions.
    pub(in crate::replication) fn on_disconnected<R>(&mut self, cx: &mut Context<R>, node: u32) {
        if planted(Bug::BallotOutlastsConnection) && self.wants(node) {
            return;
        }
        self.peers.connections.remove(&node);
        if self.sequencer() == Some(node) {
            self.interrupt(cx);
        }
    }

    pub(in crate::replication) fn wants(&self, node: u32) -> bool {
        self.peers.wanted.contains(&node)
    }
}
