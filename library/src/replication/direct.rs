//! Direct ballots: the proposer of an epoch orders its messages over TCP, in place of the ring.
//!
//! The replicas of a group keep connections to each other ([`peers`]). The sender of a `Prepare` on
//! these connections is the *sequencer* of that ballot. All messages with the ballot go to it, and
//! it forwards them to everybody in one order. It never waits for a reader, and a change of the
//! ring does not end its epoch. So a lost or distant follower delays nobody.
//!
//! | a replica proposes a direct ballot | if |
//! |---|---|
//! | the lowest voter of an epoch on the ring | it is connected with all members |
//! | the sequencer | a connected member is not in its ballot, or a guest needs a new epoch |
//! | a follower | a majority has lost the sequencer ([`failover`]), or that is far away |
//!
//! # The ring as the fallback
//!
//! A direct election only continues a history that a majority of the voters has. First starts,
//! losses, other histories, strangers and the grant of a witness are decided on the ring. Only
//! members of the group are connected, so the ring also decides which nodes take part.
//! An unlisted member keeps all on the ring until it has reported that the cluster refuses it.
//!
//! A replica without an epoch prepares on the ring, and marks its first `Prepare` as tentative.
//! Replicas in a direct ballot ignore that one, because their sequencer is about to admit the
//! sender. If that does not happen in time, the sender repeats it without the mark, and all return
//! to the ring.
//!
//! # Safety
//!
//! Both kinds of ballot are one series, and each ballot has one path. The replicas of a direct
//! ballot receive prefixes of the sequence of the sequencer: a connection has no gaps, and **a
//! ballot never continues on another connection**. To ignore a `Prepare` is safe, because the
//! replica then ignores all messages of that ballot, like one that hangs.

mod failover;
mod peers;
mod urgency;

use std::collections::VecDeque;
use std::time::Duration;

use bytes::Bytes;
use prost::Message;

use self::failover::Backoff;
pub(crate) use self::peers::{Action, announcement};
use self::peers::{Connection, Peers};
use self::urgency::Kind;
use super::election::RETRY_INTERVAL;
use super::epoch::is_majority;
use super::wire::{Ack, Ballot, Body, Content, Frame, Ordered, Purpose};
use super::{Core, Output, Role, State, encode};
use crate::planted::{Bug, planted};
use crate::{Error, Wait};

/// Time after which a direct or tentative election moves to the ring. It ends before an election
/// stops waiting for the reports of the members that ignore it.
const ELECTION_TIMEOUT: Duration = Duration::from_millis(800);

/// Time after a change of the ring at which all members must be in the ballot of a sequencer. A
/// node that the cluster refuses neither connects nor prepares, and needs the reports on the ring.
const ADMISSION_TIMEOUT: Duration = Duration::from_secs(2);

/// Time for which a change to a direct ballot does not show in the readiness of a replica.
const HANDOVER_TIME: Duration = Duration::from_millis(200);

/// Minimum time between two attempts to end an epoch for guests (rate limit).
const END_INTERVAL: Duration = Duration::from_millis(250);

#[derive(Clone, Debug, Default)]
pub(super) struct Direct {
    is_enabled: bool,
    peers: Peers,
    /// The node that orders the promised ballot; `None` on the ring, and after an interruption.
    sequencer: Option<u32>,
    /// Messages that this replica has ordered, and not yet delivered to itself.
    ordered: VecDeque<(u32, Bytes)>,
    /// The last ballot was direct, and this replica has left it.
    is_lost: bool,
    /// When this replica has last sent a `Doubt`, and until when it follows up that of a peer.
    doubted_at: Duration,
    asked_until: Duration,
    backoff: Backoff,
    /// The start of [`ELECTION_TIMEOUT`], and the end of [`ADMISSION_TIMEOUT`].
    election_since: Option<Duration>,
    admission_until: Option<Duration>,
    /// A `Prepare` of this replica is on its way that returns all to the ring.
    is_falling_back: bool,
    /// The end of [`HANDOVER_TIME`], since the last direct ballot or the last epoch on the ring.
    handover_until: Duration,
    /// The end of [`END_INTERVAL`].
    may_end_at: Duration,
}

impl<S: State> Core<S> {
    /// Lets this replica use direct connections. The caller must execute each [`Action`].
    pub(super) const fn enable_direct(&mut self) {
        self.direct.is_enabled = true;
    }

    /// The node that orders the messages of this replica; `None` if the ring does.
    pub(crate) const fn sequencer(&self) -> Option<u32> {
        self.direct.sequencer
    }

    fn is_sequencer(&self) -> bool {
        self.sequencer() == Some(self.node)
    }

    /// The ring or the group has changed, or a message was delivered in a transitional
    /// configuration.
    pub(super) fn on_ring_change(&mut self) {
        // Messages on the ring may be lost.
        self.direct.is_falling_back = false;
        self.direct.admission_until = Some(self.now + ADMISSION_TIMEOUT);
        self.announce_again();
        self.drop_peers();
        let lacks_donor = matches!(self.role, Role::Behind(_))
            && self.epoch.as_ref().is_some_and(|epoch| !self.group.members.contains(&epoch.donor));
        if self.sequencer().is_some() && !lacks_donor {
            self.ballots.reports.retain(&self.group.members);
        } else {
            self.interrupt();
        }
    }

    /// Another process has joined or left, which explains the next ballot.
    pub(super) fn reset_backoff(&mut self) {
        self.direct.backoff.reset();
    }

    /// Leaves a direct ballot. Returns whether this replica looks for another sequencer.
    pub(super) fn leave_sequencer(&mut self) -> bool {
        let it = &mut self.direct;
        it.is_lost |= it.sequencer.take().is_some();
        (it.election_since, it.handover_until) = (None, Duration::ZERO);
        it.backoff.on_interruption(self.now);
        it.ordered.clear();
        it.is_lost
    }

    /// Whether the next `Prepare` on the ring should spare a direct epoch. One of two voters is
    /// needed in each epoch.
    pub(super) fn is_tentative(&self) -> bool {
        self.may_connect() && self.group.roster.voters.len() > 2
    }

    pub(super) fn on_ring_prepare(&mut self, from: u32, ballot: Ballot, is_tentative: bool) {
        self.direct.is_falling_back &= from != self.node || is_tentative;
        // A direct epoch would not reply, and this node would lose the reason for its exclusion.
        if is_tentative && self.is_shut_out() {
            self.ballots.must_report = true;
            return;
        }
        let is_new = ballot > self.meta.promised;
        if self.sequencer().is_some() && (is_tentative || !is_new) {
            self.ballots.last_prepared = self.ballots.last_prepared.max(ballot.number);
            if !is_tentative {
                self.fall_back();
            }
            return;
        }
        self.on_prepare(ballot);
        if is_new {
            self.direct.is_lost = false;
            self.direct.election_since = is_tentative.then_some(self.now);
        }
    }

    /// Draws the conclusions from a message on the ring that is not part of the own ballot there.
    pub(super) fn on_foreign_message(&mut self, from: u32, ballot: Ballot, body: &Body) {
        // A follower gets the next direct ballot on a connection, perhaps after this message.
        let is_proof = matches!(body, Body::Promise(_))
            || (matches!(body, Body::Moved(())) && self.followed_sequencer().is_none());
        let is_refusal = matches!(body, Body::Report(report) if !report.lists(from));
        if ballot > self.meta.promised && is_proof && !matches!(self.role, Role::Idle) {
            self.interrupt();
        } else if ballot == self.meta.promised && is_refusal {
            self.fall_back();
        }
    }

    /// Returns all replicas to the ring. A direct epoch continues until the ring has delivered
    /// that request, so a ring that has stopped does not stop it.
    fn fall_back(&mut self) {
        if !std::mem::replace(&mut self.direct.is_falling_back, true) && !planted(Bug::NoFallback) {
            self.prepare_on_ring(false);
        }
    }

    /// Sends a message with the promised ballot on the path of that ballot.
    pub(super) fn route(&mut self, message: Bytes) {
        match self.sequencer() {
            None => self.outputs.push_back(Output::Send(message)),
            Some(node) if node == self.node => self.order(node, Kind::of(&message), message),
            Some(node) => self.send_frame(node, Content::Submit(message)),
        }
    }

    pub(super) fn send_ack(&mut self, ack: Ack) {
        let (index, ack) = (ack.index, Body::Ack(ack));
        match self.followed_sequencer().filter(|_| self.may_defer_ack(index)) {
            Some(node) => {
                let frame = self.frame(Content::Submit(encode(self.meta.promised, ack)));
                self.outputs.push_back(Output::Direct(Action::Defer(node, frame)));
            }
            None => self.send(ack),
        }
        self.vote.acknowledged = index;
    }

    fn order(&mut self, from: u32, kind: Kind, message: Bytes) {
        let frame = self.frame(Content::Ordered(Ordered { from, message: message.clone() }));
        for to in self.direct.peers.receivers() {
            let action = if self.is_urgent(kind, from, to) { Action::Send } else { Action::Defer };
            self.outputs.push_back(Output::Direct(action(to, frame.clone())));
        }
        self.direct.ordered.push_back((from, message));
    }

    /// Delivers the messages that this replica has ordered. Returns whether there were any.
    pub(super) fn deliver_ordered(&mut self) -> Result<bool, Error> {
        let has_any = !self.direct.ordered.is_empty();
        while let Some((from, message)) = self.direct.ordered.pop_front() {
            self.deliver(from, message, false)?;
        }
        Ok(has_any)
    }

    fn frame(&self, content: Content) -> Bytes {
        Frame { epoch: self.meta.promised, content: Some(content) }.encode_to_vec().into()
    }

    fn send_frame(&mut self, to: u32, content: Content) {
        self.outputs.push_back(Output::Direct(Action::Send(to, self.frame(content))));
    }

    /// Handles the next frame of the connection with a node.
    pub(super) fn on_frame(&mut self, from: u32, frame: Bytes) -> Result<(), Error> {
        let Some(connection) = self.direct.peers.connections.get_mut(&from) else { return Ok(()) };
        connection.on_frame(self.now);
        let is_receiver = connection.is_receiver;
        let Ok(Frame { epoch, content }) = Frame::decode(frame) else {
            // The frame may have been a message of the ballot.
            self.reset_connection(from);
            return Ok(());
        };
        let sequencer = self.sequencer().filter(|_| epoch == self.meta.promised);
        match content {
            Some(Content::Prepare(())) => self.on_direct_prepare(from, epoch),
            Some(Content::Submit(message)) if sequencer == Some(self.node) && is_receiver => {
                let kind = Kind::of(&message);
                self.order(from, kind, message);
                self.deliver_ordered()?;
                self.note_awaited(from, kind);
            }
            Some(Content::Ordered(it)) if sequencer == Some(from) => {
                self.deliver(it.from, it.message, false)?;
            }
            Some(Content::Probe(probe)) => self.on_probe(from, epoch, &probe),
            Some(Content::Submit(_) | Content::Ordered(_)) | None => {}
        }
        Ok(())
    }

    fn on_direct_prepare(&mut self, from: u32, ballot: Ballot) {
        if ballot <= self.meta.promised {
            return self.send_notice(from);
        }
        let until = match (self.wait(), self.obstacle_to_readiness()) {
            (None, None) => self.now + HANDOVER_TIME,
            (None, Some(_)) => self.direct.handover_until,
            (Some(_), _) => Duration::ZERO,
        };
        let is_repeated = self.followed_sequencer() == Some(from);
        self.on_prepare(ballot);
        let it = &mut self.direct;
        (it.sequencer, it.is_lost, it.handover_until) = (Some(from), false, until);
        it.election_since = Some(self.now);
        it.backoff.on_ballot(self.now, is_repeated);
        it.peers.on_ballot(from == self.node);
    }

    /// Proposes a ballot that this replica orders.
    fn prepare_direct(&mut self) {
        let ballot = self.next_ballot();
        self.on_direct_prepare(self.node, ballot);
        for node in self.direct.peers.receivers().collect::<Vec<_>>() {
            self.send_frame(node, Content::Prepare(()));
        }
        // A replica whose connection breaks now would otherwise stay in its last epoch.
        self.outputs.push_back(Output::Send(encode(ballot, Body::Moved(()))));
    }

    /// Requests the next epoch on the same path, if this replica is still in that of `ballot`. A
    /// sequencer need not follow its epoch. The caller repeats the call until the epoch has ended.
    pub(super) fn end_epoch(&mut self, ballot: Ballot) {
        let is_current = self.epoch.as_ref().is_some_and(|epoch| epoch.ballot == ballot);
        if !is_current || self.direct.is_falling_back || self.now < self.direct.may_end_at {
            return;
        }
        self.direct.may_end_at = self.now + END_INTERVAL;
        match self.sequencer() {
            None => self.prepare_on_ring(false),
            Some(node) if node == self.node => {
                // A backoff that a guest has raised would delay the return of a voter.
                self.reset_backoff();
                self.prepare_direct();
            }
            Some(node) => self.send_probe(node, Purpose::End),
        }
    }

    /// Keeps the connections, and changes the path when that is due.
    pub(super) fn choose_path(&mut self) {
        if !self.direct.is_enabled {
            return;
        }
        self.drop_peers();
        self.connect_peers();
        self.probe_peers();
        if self.has_election_timed_out() || self.has_admission_timed_out() {
            self.fall_back();
        }
        let may_order = self.direct.backoff.has_passed(self.now)
            && self.group.roster.voters.contains(&self.node)
            && !self.direct.peers.connections.is_empty();
        if may_order && self.should_order() {
            self.prepare_direct();
        }
        self.send_doubt();
    }

    fn has_election_timed_out(&mut self) -> bool {
        let is_direct = self.sequencer().is_some();
        // The others may have disks that are as slow as this one.
        if is_direct && self.durable().promised != self.meta.promised {
            self.direct.election_since.iter_mut().for_each(|it| *it = self.now);
        }
        let since = self.direct.election_since.filter(|_| matches!(self.role, Role::Electing(_)));
        let Some(waited) = since.map(|since| self.now.saturating_sub(since)) else { return false };
        if is_direct && self.may_claim() && waited >= self.peer_timeout() {
            self.give_up_peer();
        } else if waited < ELECTION_TIMEOUT
            || (is_direct && waited < RETRY_INTERVAL && self.awaits_disks())
        {
            return false;
        }
        self.direct.election_since = None;
        is_direct
            || self.direct.peers.tickets.keys().any(|it| !self.ballots.reports.has_replied(*it))
    }

    /// Whether a majority agrees on the history, and some of it are still storing their promises.
    /// The ring would be no faster then. Only the sequencer needs a connection with each of them.
    fn awaits_disks(&self) -> bool {
        let Role::Electing(election) = &self.role else { return false };
        let responds = |node: u32| {
            self.sequencer() != Some(self.node)
                || node == self.node
                || self.direct.peers.connections.get(&node).is_some_and(Connection::responds)
        };
        let takes_part = |node: &u32| self.is_undisputed(*node) && responds(*node);
        is_majority(&self.group.roster.voters, takes_part)
            && self
                .group
                .roster
                .voters
                .iter()
                .any(|it| takes_part(it) && self.awaits(election, *it))
    }

    fn has_admission_timed_out(&mut self) -> bool {
        self.direct.admission_until.take_if(|until| *until <= self.now).is_some()
            && self.sequencer() == Some(self.node)
            && self.direct.peers.receivers().count() + 1 < self.group.listed_count()
    }

    fn should_order(&self) -> bool {
        if self.is_candidate() {
            return self.has_votes();
        }
        !self.direct.is_falling_back
            && match self.sequencer() {
                None => self.should_leave_ring(),
                Some(node) if node == self.node => self.direct.peers.has_outsider(),
                Some(node) => self.is_nearer_than(node),
            }
    }

    fn should_leave_ring(&self) -> bool {
        let Some(epoch) = self.followed().filter(|it| it.alone.is_none()) else { return false };
        let follows = |node: &u32| epoch.acknowledged(*node) > 0;
        // The acknowledgement of a lower voter may be on its way. Both would propose a ballot.
        let is_early = self.now < self.direct.handover_until;
        let may_order =
            |node: &&u32| follows(node) || (is_early && self.group.members.contains(node));
        self.reaches_all()
            && self.group.roster.voters.iter().find(may_order) == Some(&self.node)
            && is_majority(&self.group.roster.voters, follows)
            && self.obstacle_to_readiness().is_none()
    }

    pub(super) fn on_epoch(&mut self) {
        if self.sequencer().is_none() {
            self.direct.handover_until = self.now + HANDOVER_TIME;
        } else {
            self.direct.backoff.on_epoch(self.now);
        }
    }

    /// Why this replica is not ready; `None` if it is up to date and has the vote of its node.
    ///
    /// A planned ballot is no outage. An epoch on the ring that is about to end does not count,
    /// so that a node is ready only when the loss of another one no longer stops it.
    pub(crate) fn wait(&self) -> Option<Wait> {
        let obstacle = self.obstacle_to_readiness();
        if self.now >= self.direct.handover_until {
            obstacle
        } else if self.sequencer().is_some() {
            let has_started = self.epoch.as_ref().is_some_and(|epoch| epoch.commit > 0);
            obstacle.filter(|_| has_started)
        } else {
            let is_shared = self.epoch.as_ref().is_some_and(|epoch| epoch.alone.is_none());
            let has_ticket = |node: &u32| self.direct.peers.tickets.contains_key(node);
            let is_announced = self.group.listed().iter().all(has_ticket);
            obstacle.or((is_shared && is_announced && self.may_connect()).then_some(Wait::CatchUp))
        }
    }

    /// Applies the entries that are committed together with the own acknowledgement, before that
    /// has returned from the sequencer. With three voters, a write then takes two hops on each
    /// node. The epoch does not see it, because its decisions must depend only on the order.
    pub(super) fn apply_early(&mut self) -> Result<(), Error> {
        let epoch = self.followed().filter(|_| self.followed_sequencer().is_some());
        let Some(epoch) = epoch else { return Ok(()) };
        self.apply(
            epoch.commit_with(self.node, Ack { id: self.meta.id, index: self.vote.acknowledged }),
        )
    }

    /// The sequencer, if that is another node.
    pub(super) fn followed_sequencer(&self) -> Option<u32> {
        self.sequencer().filter(|node| *node != self.node)
    }
}

#[cfg(test)]
#[cfg(feature = "testing")]
mod fingerprint;
#[cfg(test)]
mod tests;
