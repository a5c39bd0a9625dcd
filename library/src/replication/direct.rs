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
//! to the ring. They also return when a request has waited for silent connections ([`failover`]).
//!
//! # Safety
//!
//! Both kinds of ballot are one series, and each ballot has one path. The replicas of a direct
//! ballot receive prefixes of the sequence of the sequencer: a connection has no gaps, and **a
//! ballot never continues on another connection**. To ignore a `Prepare` is safe, because the
//! replica then ignores all messages of that ballot, like one that hangs.

mod context;
mod failover;
mod peers;
mod urgency;

use std::collections::VecDeque;
use std::time::Duration;

use bytes::Bytes;
use prost::Message;

pub(super) use self::context::Context;
use self::failover::Backoff;
pub(crate) use self::peers::{Action, announcement};
use self::peers::{Connection, Peers};
pub(super) use self::urgency::Kind;
use super::consensus::{Consensus, RETRY_INTERVAL};
use super::epoch::is_majority;
use super::peer_timeout::PeerTimeout;
use super::wire::{Ack, Ballot, Body, Content, Frame, Ordered, Purpose};
use super::{Output, encode};
use crate::Wait;
use crate::planted::{Bug, planted};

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

/// The message in a frame, which the replica must deliver.
pub(super) enum Delivery {
    /// The sequencer has forwarded it from this node.
    Ordered(u32, Bytes),
    /// This replica has ordered it, so [`Direct::next_ordered`] returns it.
    Submitted(Kind),
}

/// The path of the promised ballot, and the connections for direct ones.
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

impl Direct {
    /// Lets this replica use direct connections. The caller must execute each [`Action`].
    pub(super) const fn enable(&mut self) {
        self.is_enabled = true;
    }

    /// The node that orders the messages of this replica; `None` if the ring does.
    pub(super) const fn sequencer(&self) -> Option<u32> {
        self.sequencer
    }

    fn is_sequencer(&self, cx: &Consensus) -> bool {
        self.sequencer() == Some(cx.node())
    }

    /// The ring or the group has changed, or a message was delivered in a transitional
    /// configuration.
    pub(super) fn on_ring_change<R>(&mut self, cx: &mut Context<R>) {
        // Messages on the ring may be lost.
        self.is_falling_back = false;
        self.admission_until = Some(cx.now() + ADMISSION_TIMEOUT);
        self.peers.announce_at = Some(cx.now());
        self.drop_peers(cx);
        let lacks_donor = cx.is_behind()
            && cx.epoch().is_some_and(|epoch| !cx.group().members.contains(&epoch.donor));
        if self.sequencer().is_some() && !lacks_donor {
            cx.forget_absent();
        } else {
            self.interrupt(cx);
        }
    }

    /// Another process has joined or left, which explains the next ballot.
    pub(super) fn reset_backoff(&mut self) {
        self.backoff.reset();
    }

    /// Leaves the epoch and its path. Later messages may not have reached all of its replicas.
    pub(super) fn interrupt<R>(&mut self, cx: &mut Context<R>) {
        self.is_lost |= self.sequencer.take().is_some();
        (self.election_since, self.handover_until) = (None, Duration::ZERO);
        self.backoff.on_interruption(cx.now());
        self.ordered.clear();
        cx.leave_epoch(self.is_lost);
    }

    fn on_prepare<R>(&mut self, cx: &mut Context<R>, ballot: Ballot) {
        if cx.accept(ballot) {
            self.interrupt(cx);
            cx.begin_election();
        }
    }

    /// Proposes a new epoch on the ring.
    pub(super) fn prepare<R>(&self, cx: &mut Context<R>) {
        cx.prepare_on_ring(self.is_tentative(cx));
    }

    /// Ends an epoch whose donor hangs. That sends no promise, so the next epoch has another one.
    pub(super) fn leave_donor<R>(&mut self, cx: &mut Context<R>) {
        match self.followed_sequencer(cx) {
            // The next ballot must not wait behind the backlog of this one.
            Some(node) => self.reset_connection(cx, node),
            None => self.interrupt(cx),
        }
        self.prepare(cx);
    }

    /// Whether the next `Prepare` on the ring should spare a direct epoch. One of two voters is
    /// needed in each epoch.
    fn is_tentative(&self, cx: &Consensus) -> bool {
        self.may_connect(cx) && cx.group().roster.voters.len() > 2
    }

    pub(super) fn on_ring_prepare<R>(
        &mut self,
        cx: &mut Context<R>,
        from: u32,
        ballot: Ballot,
        is_tentative: bool,
    ) {
        self.is_falling_back &= from != cx.node() || is_tentative;
        // A direct epoch would not reply, and this node would lose the reason for its exclusion.
        if is_tentative && cx.is_shut_out() {
            cx.report_again();
            return;
        }
        let is_new = ballot > cx.promised();
        if self.sequencer().is_some() && (is_tentative || !is_new) {
            cx.note_ballot(ballot);
            if !is_tentative {
                self.fall_back(cx);
            }
            return;
        }
        // The sender may have found that the connections have stalled. With a witness, the
        // reason is a peer that is late.
        if self.sequencer().is_some() && !cx.may_claim() {
            self.peers.connections.values_mut().for_each(Connection::measure_again);
        }
        self.on_prepare(cx, ballot);
        if is_new {
            self.is_lost = false;
            self.election_since = is_tentative.then_some(cx.now());
        }
    }

    /// Draws the conclusions from a message on the ring that is not part of the own ballot there.
    pub(super) fn on_foreign_message<R>(
        &mut self,
        cx: &mut Context<R>,
        from: u32,
        ballot: Ballot,
        body: &Body,
    ) {
        // A follower gets the next direct ballot on a connection, perhaps after this message.
        let is_proof = matches!(body, Body::Promise(_))
            || (matches!(body, Body::Moved(())) && self.followed_sequencer(cx).is_none());
        let is_refusal = matches!(body, Body::Report(report) if !report.lists(from));
        if ballot > cx.promised() && is_proof && !cx.is_idle() {
            self.interrupt(cx);
        } else if ballot == cx.promised() && is_refusal {
            self.fall_back(cx);
        }
    }

    /// Returns all replicas to the ring. A direct epoch continues until the ring has delivered
    /// that request, so a ring that has stopped does not stop it.
    fn fall_back<R>(&mut self, cx: &mut Context<R>) {
        if !std::mem::replace(&mut self.is_falling_back, true) && !planted(Bug::NoFallback) {
            cx.prepare_on_ring(false);
        }
    }

    pub(super) fn send<R>(&mut self, cx: &mut Context<R>, body: Body) {
        self.route(cx, encode(cx.promised(), body));
    }

    /// Sends a message with the promised ballot on the path of that ballot.
    pub(super) fn route<R>(&mut self, cx: &mut Context<R>, message: Bytes) {
        match self.sequencer() {
            None => cx.emit(Output::Send(message)),
            Some(node) if node == cx.node() => self.order(cx, node, Kind::of(&message), message),
            Some(node) => self.send_frame(cx, node, Content::Submit(message)),
        }
    }

    pub(super) fn send_ack<R>(&mut self, cx: &mut Context<R>, ack: Ack) {
        let (index, ack) = (ack.index, Body::Ack(ack));
        match self.followed_sequencer(cx).filter(|_| self.may_defer_ack(cx, index)) {
            Some(node) => {
                let frame = frame(cx.promised(), Content::Submit(encode(cx.promised(), ack)));
                cx.emit(Output::Direct(Action::Defer(node, frame)));
            }
            None => self.send(cx, ack),
        }
        cx.on_ack_sent(index);
    }

    fn order<R>(&mut self, cx: &mut Context<R>, from: u32, kind: Kind, message: Bytes) {
        let frame =
            frame(cx.promised(), Content::Ordered(Ordered { from, message: message.clone() }));
        for to in self.peers.receivers() {
            let action =
                if self.is_urgent(cx, kind, from, to) { Action::Send } else { Action::Defer };
            cx.emit(Output::Direct(action(to, frame.clone())));
        }
        self.ordered.push_back((from, message));
    }

    /// The next message that this replica has ordered, and must deliver to itself.
    pub(super) fn next_ordered(&mut self) -> Option<(u32, Bytes)> {
        self.ordered.pop_front()
    }

    fn send_frame<R>(&self, cx: &mut Context<R>, to: u32, content: Content) {
        cx.emit(Output::Direct(Action::Send(to, frame(cx.promised(), content))));
    }

    /// Handles the next frame of the connection with a node.
    pub(super) fn on_frame<R>(
        &mut self,
        cx: &mut Context<R>,
        from: u32,
        frame: Bytes,
    ) -> Option<Delivery> {
        let connection = self.peers.connections.get_mut(&from)?;
        connection.on_frame(cx.now());
        let is_receiver = connection.is_receiver;
        let Ok(Frame { epoch, content }) = Frame::decode(frame) else {
            // The frame may have been a message of the ballot.
            self.reset_connection(cx, from);
            return None;
        };
        let sequencer = self.sequencer().filter(|_| epoch == cx.promised());
        match content {
            Some(Content::Prepare(())) => self.on_direct_prepare(cx, from, epoch),
            Some(Content::Submit(message)) if sequencer == Some(cx.node()) && is_receiver => {
                let kind = Kind::of(&message);
                self.order(cx, from, kind, message);
                return Some(Delivery::Submitted(kind));
            }
            Some(Content::Ordered(it)) if sequencer == Some(from) => {
                return Some(Delivery::Ordered(it.from, it.message));
            }
            Some(Content::Probe(probe)) => self.on_probe(cx, from, epoch, &probe),
            Some(Content::Submit(_) | Content::Ordered(_)) | None => {}
        }
        None
    }

    fn on_direct_prepare<R>(&mut self, cx: &mut Context<R>, from: u32, ballot: Ballot) {
        if ballot <= cx.promised() {
            return self.send_notice(cx, from);
        }
        let obstacle = cx.obstacle();
        let until = match (self.wait(cx, obstacle), obstacle) {
            (None, None) => cx.now() + HANDOVER_TIME,
            (None, Some(_)) => self.handover_until,
            (Some(_), _) => Duration::ZERO,
        };
        let is_repeated = self.followed_sequencer(cx) == Some(from);
        self.on_prepare(cx, ballot);
        (self.sequencer, self.is_lost, self.handover_until) = (Some(from), false, until);
        self.election_since = Some(cx.now());
        self.backoff.on_ballot(cx.now(), is_repeated);
        self.peers.on_ballot(from == cx.node());
    }

    /// Proposes a ballot that this replica orders.
    fn prepare_direct<R>(&mut self, cx: &mut Context<R>) {
        let ballot = cx.next_ballot();
        self.on_direct_prepare(cx, cx.node(), ballot);
        for node in self.peers.receivers().collect::<Vec<_>>() {
            self.send_frame(cx, node, Content::Prepare(()));
        }
        // A replica whose connection breaks now would otherwise stay in its last epoch.
        cx.emit(Output::Send(encode(ballot, Body::Moved(()))));
    }

    /// Requests the next epoch on the same path, if this replica is still in that of `ballot`. A
    /// sequencer need not follow its epoch. The caller repeats the call until the epoch has ended.
    pub(super) fn end_epoch<R>(&mut self, cx: &mut Context<R>, ballot: Ballot) {
        let is_current = cx.epoch().is_some_and(|epoch| epoch.ballot == ballot);
        if !is_current || self.is_falling_back || cx.now() < self.may_end_at {
            return;
        }
        self.may_end_at = cx.now() + END_INTERVAL;
        match self.sequencer() {
            None => cx.prepare_on_ring(false),
            Some(node) if node == cx.node() => {
                // A backoff that a guest has raised would delay the return of a voter.
                self.reset_backoff();
                self.prepare_direct(cx);
            }
            Some(node) => self.send_probe(cx, node, Purpose::End),
        }
    }

    /// Keeps the connections, and changes the path when that is due.
    pub(super) fn choose_path<R>(&mut self, cx: &mut Context<R>, witness: &mut PeerTimeout) {
        if !self.is_enabled {
            return;
        }
        self.drop_peers(cx);
        self.connect_peers(cx);
        self.probe_peers(cx);
        if self.has_election_timed_out(cx, witness)
            || self.has_admission_timed_out(cx)
            || self.is_cut_off(cx)
        {
            self.fall_back(cx);
        }
        let may_order = self.backoff.has_passed(cx.now())
            && cx.group().roster.voters.contains(&cx.node())
            && !self.peers.connections.is_empty();
        if may_order && self.should_order(cx) {
            self.prepare_direct(cx);
        }
        self.send_doubt(cx);
    }

    fn has_election_timed_out(&mut self, cx: &Consensus, witness: &mut PeerTimeout) -> bool {
        let is_direct = self.sequencer().is_some();
        // The others may have disks that are as slow as this one.
        if is_direct && !cx.has_stored_promise() {
            self.election_since.iter_mut().for_each(|it| *it = cx.now());
        }
        let since = cx.electing_since().and(self.election_since);
        let Some(waited) = since.map(|since| cx.now().saturating_sub(since)) else { return false };
        if is_direct && cx.may_claim() && waited >= witness.duration() {
            witness.give_up();
        } else if waited < ELECTION_TIMEOUT
            || (is_direct && waited < RETRY_INTERVAL && self.awaits_disks(cx))
        {
            return false;
        }
        self.election_since = None;
        is_direct || self.peers.tickets.keys().any(|it| !cx.reports().has_replied(*it))
    }

    /// Whether a majority agrees on the history, and some of it are still storing their promises.
    /// The ring would be no faster then. Only the sequencer needs a connection with each of them.
    fn awaits_disks(&self, cx: &Consensus) -> bool {
        let responds = |node: u32| {
            self.sequencer() != Some(cx.node())
                || node == cx.node()
                || self.peers.connections.get(&node).is_some_and(Connection::responds)
        };
        let takes_part = |node: &u32| cx.is_undisputed(*node) && responds(*node);
        is_majority(&cx.group().roster.voters, takes_part)
            && cx.group().roster.voters.iter().any(|it| takes_part(it) && cx.awaits_promise(*it))
    }

    fn has_admission_timed_out(&mut self, cx: &Consensus) -> bool {
        self.admission_until.take_if(|until| *until <= cx.now()).is_some()
            && self.sequencer() == Some(cx.node())
            && self.peers.receivers().count() + 1 < cx.group().listed_count()
    }

    fn should_order<R>(&self, cx: &Context<R>) -> bool {
        if self.is_candidate() {
            return self.has_votes(cx);
        }
        !self.is_falling_back
            && match self.sequencer() {
                None => self.should_leave_ring(cx),
                Some(node) if node == cx.node() => self.peers.has_outsider(),
                Some(node) => self.is_nearer_than(cx, node),
            }
    }

    fn should_leave_ring<R>(&self, cx: &Context<R>) -> bool {
        let Some(epoch) = cx.followed().filter(|it| it.alone.is_none()) else { return false };
        let follows = |node: &u32| epoch.acknowledged(*node) > 0;
        // The acknowledgement of a lower voter may be on its way. Both would propose a ballot.
        let is_early = cx.now() < self.handover_until;
        let may_order =
            |node: &&u32| follows(node) || (is_early && cx.group().members.contains(node));
        self.reaches_all(cx)
            && cx.group().roster.voters.iter().find(may_order) == Some(&cx.node())
            && is_majority(&cx.group().roster.voters, follows)
            && cx.obstacle().is_none()
    }

    pub(super) fn on_epoch(&mut self, cx: &Consensus) {
        if self.sequencer().is_none() {
            self.handover_until = cx.now() + HANDOVER_TIME;
        } else {
            self.backoff.on_epoch(cx.now());
        }
    }

    /// Why this replica is not ready, given the `obstacle` apart from a change of the path.
    ///
    /// A planned ballot is no outage. An epoch on the ring that is about to end does not count,
    /// so that a node is ready only when the loss of another one no longer stops it.
    pub(super) fn wait(&self, cx: &Consensus, obstacle: Option<Wait>) -> Option<Wait> {
        if cx.now() >= self.handover_until {
            obstacle
        } else if self.sequencer().is_some() {
            let has_started = cx.epoch().is_some_and(|epoch| epoch.commit > 0);
            obstacle.filter(|_| has_started)
        } else {
            let is_shared = cx.epoch().is_some_and(|epoch| epoch.alone.is_none());
            let has_ticket = |node: &u32| self.peers.tickets.contains_key(node);
            let is_announced = cx.group().listed().iter().all(has_ticket);
            obstacle
                .or((is_shared && is_announced && self.may_connect(cx)).then_some(Wait::CatchUp))
        }
    }

    /// The sequencer, if that is another node.
    pub(super) fn followed_sequencer(&self, cx: &Consensus) -> Option<u32> {
        self.sequencer().filter(|node| *node != cx.node())
    }
}

fn frame(epoch: Ballot, content: Content) -> Bytes {
    Frame { epoch, content: Some(content) }.encode_to_vec().into()
}

#[cfg(test)]
#[cfg(feature = "testing")]
mod fingerprint;
#[cfg(test)]
mod tests;
