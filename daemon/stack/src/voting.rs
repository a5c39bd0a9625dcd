//! Connects the vote counter to the ring, the node table and the clients, and publishes its quorum
//! verdict.
//!
//! Only votes of cluster members count. This module makes no decisions: the arithmetic is in the
//! `quorum` crate. A request that changes the vote settings of all members is answered when its
//! message has come back through the ring, applied or refused, and not before.

mod device;
mod handover;
mod last_quorum;
mod restart;
mod safe_count;

use std::collections::BTreeMap;

use quorum::{Departure, DeviceRefused, Message, Output, Quorum, State, Votes, losses};
use totem::{Instant, Lane, NodeId, NodeSet, RingId};

use self::handover::Confirmations;
use super::command::{NodeEntry, RequestId, SessionId, VoteCommand};
use super::effect::{Node, NodeState, Notice, Refusal, Reply, Report};
use super::nodes::Departed;
use super::outbox::Outbox;
use super::pending_requests::{PendingRequests, Returned};
use super::sync::States;
use super::wire::{MessageError, ServiceId};

/// The vote counter and the state last published.
#[derive(Debug)]
pub(crate) struct Voting {
    quorum: Quorum,
    /// Quorum state last logged.
    quorate: bool,
    /// Requests whose messages have not come back through the ring yet.
    pending: PendingRequests<Message>,
    /// The session that registered the quorum device.
    device: Option<SessionId>,
    /// The last vote of the device has its own end time, and so outlives its session.
    is_leased: bool,
    /// Whether outputs are held back until all changes are processed.
    muted: bool,
    /// See [`Voting::bridge`].
    is_bridged: bool,
    /// Ring that the members use.
    ring: Option<RingId>,
    /// The ring has lost a node, a member of the cluster or not, and no exchange has followed yet.
    has_shrunk: bool,
    /// `None` until the states of the ring are exchanged.
    confirmations: Option<Confirmations>,
    /// Running nodes that cannot join because of their release.
    too_old: NodeSet,
    /// Running nodes with an unrelated key that have priority over this one.
    rivals: NodeSet,
}

/// A client request, with the node table.
pub(crate) struct VoteRequest<'a> {
    pub(crate) now: Instant,
    pub(crate) request: RequestId,
    pub(crate) nodes: &'a [Node],
}

/// Losses in the change from one ring to the next.
#[derive(Debug, Default)]
pub(crate) struct Lost {
    /// Lost members of the cluster.
    pub(crate) departed: Departed,
    /// Whether any node was lost, a member of the cluster or not.
    pub(crate) shrunk: bool,
    /// Nodes whose devices have voted for the remaining members, with their number of votes.
    pub(crate) judged: BTreeMap<NodeId, Votes>,
}

impl From<Lost> for Departure {
    fn from(lost: Lost) -> Self {
        let Lost { departed: Departed { gone, left, removed }, judged, .. } = lost;
        Self { all: gone, left, removed, witness_votes: judged }
    }
}

impl Voting {
    pub(crate) fn new(config: &quorum::Config) -> Self {
        Self {
            quorum: Quorum::new(config),
            quorate: false,
            pending: PendingRequests::default(),
            device: None,
            is_leased: false,
            muted: false,
            is_bridged: false,
            ring: None,
            has_shrunk: false,
            confirmations: None,
            too_old: NodeSet::new(),
            rivals: NodeSet::new(),
        }
    }

    pub(crate) const fn quorum(&self) -> &Quorum {
        &self.quorum
    }

    /// Describes the votes that differ from those of the file with these nodes. Expected votes that
    /// the rules of the file explain do not count.
    pub(crate) fn differences(&self, nodes: &[NodeEntry]) -> Vec<String> {
        let quorum = &self.quorum;
        let differs = |node: &NodeEntry| {
            let (name, votes, file) = (&node.name, quorum.voter(node.id).votes.get(), node.votes);
            (votes != file).then(|| format!("{name} has {votes} instead of {file}"))
        };
        let mut found: Vec<String> = nodes.iter().filter_map(differs).collect();
        let (verdict, rules) = (quorum.verdict(), quorum.rules());
        let (expected, file) = (verdict.expected.to_u64(), quorum.config().expected().to_u64());
        let sum: u64 = nodes.iter().map(|node| u64::from(node.votes)).sum();
        let device = quorum.device().map_or(0, |device| device.votes.to_u64());
        // The expected votes rise to those present. Those of a device may be expected only later.
        let max = file.max(sum + device).max(verdict.present.to_u64());
        let may_drop = rules.last_man_standing.is_some() || rules.allow_downscale;
        let required = if quorum.config().has_device() { file.min(sum) } else { file };
        let min = if may_drop { 0 } else { required };
        if !(min..=max).contains(&expected) {
            found.push(format!("{expected} are expected instead of {file}"));
        }
        found
    }

    /// Starts a new ring.
    pub(crate) fn on_ring(&mut self, ring: RingId, outbox: &mut Outbox) {
        self.ring = Some(ring);
        self.confirmations = None;
        self.quorum.end_deferral();
        self.publish(outbox);
    }

    /// Pieces of the state for the exchange on a new ring. A peer that misses either piece counts
    /// by other rules.
    pub(crate) fn release_state(&self) -> Vec<Vec<u8>> {
        let rules = self.quorum.rules();
        let lowers = rules.last_man_standing.is_some() || rules.allow_downscale;
        let confirms = self.quorum.config().is_corosync() || rules.tie_breaker.is_some() || lowers;
        let second = confirms.then(|| handover::SUPPORT.to_vec());
        std::iter::once(safe_count::SUPPORT.to_vec()).chain(second).collect()
    }

    /// Finds out which rules all nodes support. Call this before a ring's votes are counted.
    pub(crate) fn select_rules(&mut self, states: &States) {
        self.has_shrunk = false;
        safe_count::begin(&mut self.quorum, states);
        self.confirmations =
            self.ring.map(|ring| Confirmations::begin(&mut self.quorum, ring, states));
    }

    /// Sets the running nodes that the ring refuses.
    pub(crate) fn set_refused_nodes(&mut self, nodes: NodeSet, outbox: &mut Outbox) {
        self.too_old = nodes;
        self.count_refused(outbox);
    }

    /// Sets the running nodes with an unrelated key to which this one leaves the quorum.
    pub(crate) fn set_rivals(&mut self, nodes: NodeSet, outbox: &mut Outbox) {
        self.rivals = nodes;
        self.count_refused(outbox);
    }

    fn count_refused(&mut self, outbox: &mut Outbox) {
        let nodes = self.too_old.iter().chain(self.rivals.iter());
        self.quorum.set_refused_nodes(nodes.copied().collect());
        self.publish(outbox);
    }

    /// Sets whether the cluster refuses the key of this node.
    pub(crate) fn set_excluded(&mut self, is_excluded: bool, outbox: &mut Outbox) {
        self.quorum.set_excluded(is_excluded);
        self.publish(outbox);
    }

    /// Holds back all outputs until [`Voting::unmute`], which publishes them together.
    pub(crate) const fn mute(&mut self) {
        self.muted = true;
    }

    /// Like [`Voting::mute`], but only [`Voting::end_bridge`] ends it.
    pub(crate) const fn bridge(&mut self) {
        (self.muted, self.is_bridged) = (true, true);
    }

    /// Publishes the outputs that [`Voting::bridge`] has held back, if it was called.
    pub(crate) fn end_bridge(&mut self, outbox: &mut Outbox) {
        if std::mem::take(&mut self.is_bridged) {
            self.unmute(outbox);
        }
    }

    /// Publishes the outputs that were held back, with only the last of several verdicts.
    pub(crate) fn unmute(&mut self, outbox: &mut Outbox) {
        if self.is_bridged {
            return self.publish(outbox);
        }
        self.muted = false;
        let outputs: Vec<Output> = std::iter::from_fn(|| self.quorum.poll()).collect();
        let last = outputs.iter().rposition(|output| matches!(output, Output::VerdictChanged(_)));
        for (index, output) in outputs.into_iter().enumerate() {
            if !matches!(output, Output::VerdictChanged(_)) || Some(index) == last {
                self.pass_on(output, outbox);
            }
        }
        self.publish(outbox);
    }

    /// Applies a new configuration. Votes set by operators are kept if the vote settings are
    /// unchanged. Nodes in `able` that are not members yet join with this configuration.
    pub(crate) fn reconfigure(
        &mut self,
        config: &quorum::Config,
        keeps: bool,
        able: &NodeSet,
        outbox: &mut Outbox,
    ) {
        if keeps {
            self.quorum.keep_votes(config);
        } else {
            self.quorum.reconfigure_with(config, able);
        }
        self.publish(outbox);
    }

    /// Discards runtime vote settings, after a version change that this node missed and has caught
    /// up on.
    pub(crate) fn undo_settings(&mut self, able: &NodeSet, outbox: &mut Outbox) {
        self.quorum.replay_reconfiguration(able);
        self.publish(outbox);
    }

    /// Time of the next call to [`Voting::on_time`].
    pub(crate) fn deadline(&self) -> Option<Instant> {
        self.quorum.deadline()
    }

    /// Handles expired timers.
    pub(crate) fn on_time(&mut self, now: Instant, outbox: &mut Outbox) {
        if self.quorum.deadline().is_some_and(|at| at <= now) {
            self.quorum.on_timeout(now);
            self.publish(outbox);
        }
    }

    /// Removes the votes of lost members immediately, not at the end of the state exchange: a
    /// verdict must not outlive the members that it is based on.
    pub(crate) fn on_departed(&mut self, now: Instant, departed: Departed, outbox: &mut Outbox) {
        self.on_lost(now, Lost { departed, ..Lost::default() }, outbox);
    }

    /// Expects the votes of lost nodes that the other side of a split may have counted. The verdict
    /// is published with the new ring.
    pub(crate) fn on_uncounted(&mut self, nodes: &NodeSet) {
        losses::on_uncounted(&mut self.quorum, nodes);
    }

    /// Removes the votes of lost members, and applies the votes of quorum devices. Publishes the
    /// outputs that were held back while waiting for the devices.
    pub(crate) fn on_lost(&mut self, now: Instant, lost: Lost, outbox: &mut Outbox) {
        self.has_shrunk |= lost.shrunk;
        if self.concerns(&lost) {
            self.quorum.on_departure(now, &lost.into());
            self.unmute(outbox);
        }
    }

    /// Nodes whose devices must vote before this node processes the loss of these members.
    pub(crate) fn required_devices(&self, now: Instant, lost: Lost) -> NodeSet {
        if self.concerns(&lost) {
            self.quorum.awaited_witnesses(now, &lost.into())
        } else {
            NodeSet::new()
        }
    }

    /// Whether the loss of these members ends the quorum, while the configured witness casts no
    /// vote.
    pub(crate) fn lacks_witness(&self, now: Instant, departed: Departed) -> bool {
        let is_silent = self.quorum.config().witness().is_some() && !self.quorum.has_witness();
        is_silent && self.quorum.verdict().quorate && {
            let mut trial = self.quorum.clone();
            trial.on_departure(now, &Lost { departed, ..Lost::default() }.into());
            !trial.verdict().quorate
        }
    }

    /// Whether members were lost, or the ring change invalidates the vote of a device.
    fn concerns(&self, lost: &Lost) -> bool {
        !lost.departed.gone.is_empty() || lost.shrunk && self.quorum.uses_witness()
    }

    /// Whether quorum may depend on devices that judge every new membership.
    pub(crate) fn depends_on_devices(&self) -> bool {
        self.quorum.verdict().quorate && self.quorum.has_witness()
    }

    /// Waits for the quorum device, and holds back all outputs until it has voted.
    pub(crate) fn await_device(&mut self) {
        self.quorum.await_witness();
        if self.device.is_none() {
            // No program is there to repeat a vote that has outlived its session.
            self.quorum.lose_device();
        }
        self.mute();
    }

    /// Whether the vote of the quorum device is still pending and its program is connected.
    pub(crate) fn is_device_awaited(&self) -> bool {
        self.quorum.is_witness_awaited()
    }

    /// Stops waiting for the quorum device. After a timeout (`late`), its earlier votes expire.
    pub(crate) fn give_up(&mut self, late: bool, outbox: &mut Outbox) {
        if late {
            self.quorum.expire_witness_votes();
        }
        self.unmute(outbox);
    }

    /// Session that controls the quorum device.
    pub(crate) const fn speaker(&self) -> Option<SessionId> {
        self.device
    }

    /// Counts the votes of the members, after all nodes have introduced themselves.
    pub(crate) fn on_synced(
        &mut self,
        now: Instant,
        members: &BTreeMap<NodeId, State>,
        outbox: &mut Outbox,
    ) {
        self.quorum.on_states(now, members);
        self.publish(outbox);
    }

    /// Adds the votes of nodes that join the members already counted, from the states they sent.
    pub(crate) fn on_admitted(
        &mut self,
        now: Instant,
        newcomers: &BTreeMap<NodeId, State>,
        outbox: &mut Outbox,
    ) {
        self.quorum.on_join(now, newcomers);
        self.publish(outbox);
    }

    /// Whether a message to the vote counter can change votes.
    pub(crate) fn may_change_votes(body: &[u8]) -> bool {
        handover::decode(body).is_none()
    }

    /// Handles a message from a member to the vote counter.
    pub(crate) fn on_message(
        &mut self,
        me: NodeId,
        from: NodeId,
        body: &[u8],
        outbox: &mut Outbox,
    ) -> Result<(), MessageError> {
        if let Some(node) = handover::decode(body) {
            quorum::handover::on_selection(&mut self.quorum, from, node);
            return Ok(());
        }
        let message = Message::decode(body)?;
        let judged = self.quorum.on_message(from, &message);
        match message {
            // States arrive with the hello, where the node table decides which of them count.
            Message::State(_) => {
                return Err(MessageError::BadField {
                    what: "vote message",
                    field: "kind outside a hello",
                    value: 1,
                });
            }
            Message::SetExpected(_)
            | Message::SetVotes { .. }
            | Message::SetDeviceVotes(_)
            | Message::ForcedExpected(_)
            | Message::ForcedVotes { .. } => {
                if judged.is_ok() {
                    outbox.report(Report::VotesSet { by: from, what: message.clone() });
                }
                if from == me {
                    let refused = |why| Reply::Refused(Refusal::Votes(why));
                    self.answer(&message, judged.map_or_else(refused, |()| Reply::Done), outbox);
                }
            }
            Message::LastManStanding(_)
            | Message::DeviceStatus(_)
            | Message::WitnessStatus { .. } => {}
        }
        self.publish(outbox);
        Ok(())
    }

    /// Refuses a request that this node sent while it was not a member, since all nodes ignore it.
    pub(crate) fn on_ignored(&mut self, body: &[u8], outbox: &mut Outbox) {
        if let Ok(message) = Message::decode(body) {
            let why = Refusal::Votes(quorum::Refused::NotMember);
            self.answer(&message, Reply::Refused(why), outbox);
        }
    }

    /// Refuses all pending requests after leaving the ring: their messages no longer come back.
    pub(crate) fn on_left(&mut self, outbox: &mut Outbox) {
        for request in self.pending.give_up() {
            outbox.reply(request, Reply::Refused(Refusal::Leaving));
        }
    }

    /// Answers the request that this message was sent for, if there is one.
    fn answer(&mut self, message: &Message, reply: Reply, outbox: &mut Outbox) {
        let Returned { request, lost } = self.pending.returned(message);
        for request in lost {
            outbox.reply(request, Reply::Refused(Refusal::TryAgain));
        }
        if let Some(request) = request {
            outbox.reply(request, reply);
        }
    }

    /// Handles a client request to the vote counter.
    pub(crate) fn command(
        &mut self,
        &VoteRequest { now, request, nodes }: &VoteRequest<'_>,
        command: VoteCommand,
        outbox: &mut Outbox,
    ) {
        let reply = match command {
            // CMAN allows these changes. Each side of a partition that disallows the other could
            // use them to give itself a majority.
            VoteCommand::Expected(_)
            | VoteCommand::Votes { .. }
            | VoteCommand::ForceExpected(_)
            | VoteCommand::ForceVotes { .. }
                if nodes.iter().any(is_disallowed) =>
            {
                Some(Reply::Refused(Refusal::Disallowed))
            }
            VoteCommand::Expected(votes) => {
                self.ask(request, Message::SetExpected(votes), |it| it.set_expected(votes))
            }
            VoteCommand::Votes { node, votes } => {
                let message = Message::SetVotes { node, votes };
                self.ask(request, message, |it| it.set_votes(node, votes))
            }
            VoteCommand::ForceExpected(votes) => {
                let message = Message::ForcedExpected(votes);
                self.ask(request, message, |it| it.force_expected(votes))
            }
            VoteCommand::ForceVotes { node, votes } => {
                let message = Message::ForcedVotes { node, votes };
                self.ask(request, message, |it| it.force_votes(node, votes))
            }
            VoteCommand::DeviceVotes(_) if self.quorum.device().is_none() => {
                Some(Reply::Refused(Refusal::Device(DeviceRefused::None)))
            }
            VoteCommand::DeviceVotes(votes) => {
                self.ask(request, Message::SetDeviceVotes(votes), |it| it.set_device_votes(votes))
            }
            VoteCommand::Device(command) => {
                let done = self.on_device(now, request.session, command, nodes);
                Some(done.map_or_else(|why| Reply::Refused(Refusal::Device(why)), |()| Reply::Done))
            }
            VoteCommand::ShowDevice => Some(Reply::Device(self.quorum.device().cloned())),
            VoteCommand::WhatIf(steps) => Some(match self.quorum.what_if(&steps) {
                Ok(verdicts) => Reply::WhatIf { outlook: self.quorum.fault_tolerance(), verdicts },
                Err((step, why)) => Reply::Refused(Refusal::Step { step, why }),
            }),
        };
        if let Some(reply) = reply {
            outbox.reply(request, reply);
        }
        self.publish(outbox);
    }

    /// Cancels `wait_for_all` at the request of an operator.
    pub(crate) fn cancel_waiting(&mut self, outbox: &mut Outbox) {
        self.quorum.cancel_wait_for_all();
        self.publish(outbox);
    }

    /// See [`Quorum::restore_expected`].
    pub(crate) fn restore_expected(&mut self, former: Votes, outbox: &mut Outbox) {
        self.quorum.restore_expected(former);
        self.publish(outbox);
    }

    /// Handles the disconnect of a client. A quorum device that it controlled no longer counts,
    /// unless its vote has an end time: `qdiskd` may restart until then.
    pub(crate) fn remove_session(&mut self, session: SessionId, outbox: &mut Outbox) {
        if self.device == Some(session) {
            self.device = None;
            if !self.is_leased || self.is_device_awaited() {
                self.quorum.lose_device();
            }
            self.publish(outbox);
        }
    }

    /// Sends a change to all members. The reply follows when the message comes back, unless the
    /// change is refused immediately.
    fn ask(
        &mut self,
        request: RequestId,
        message: Message,
        ask: impl FnOnce(&mut Quorum) -> Result<(), quorum::Refused>,
    ) -> Option<Reply> {
        if self.pending.is_full() {
            return Some(Reply::Refused(Refusal::TryAgain));
        }
        match ask(&mut self.quorum) {
            Ok(()) => {
                self.pending.add(message, request);
                None
            }
            Err(why) => Some(Reply::Refused(Refusal::Votes(why))),
        }
    }

    /// Completes every change of the vote counter, and passes its outputs on.
    fn publish(&mut self, outbox: &mut Outbox) {
        // A version of the old ring can still take effect, also among the lost nodes.
        if self.has_shrunk {
            losses::forbid_revert(&mut self.quorum);
        }
        self.store_record(outbox);
        if self.muted {
            return;
        }
        while let Some(output) = self.quorum.poll() {
            self.pass_on(output, outbox);
        }
        if let Some(confirmations) = &mut self.confirmations {
            confirmations.send(&self.quorum, outbox);
        }
    }

    fn pass_on(&mut self, output: Output, outbox: &mut Outbox) {
        match output {
            Output::Multicast(change) => {
                let body = change.encode();
                let mut message = ServiceId::Voting.message(body.len());
                message.extend(body);
                // Sent behind the synchronization barrier, so that a joining node does not miss it.
                outbox.multicast(Lane::Data, message);
            }
            Output::VerdictChanged(verdict) => {
                if verdict.quorate != self.quorate {
                    self.quorate = verdict.quorate;
                    outbox.report(Report::Quorum(verdict));
                }
                outbox.publish(&Notice::Quorum(verdict));
            }
            Output::ConfigDiffers { node, difference: what } => {
                outbox.report(Report::Differs { node, what });
            }
            Output::DeviceLost => outbox.report(Report::DeviceLost),
        }
    }
}

fn is_disallowed(node: &Node) -> bool {
    node.state == NodeState::Disallowed
}

#[cfg(test)]
mod tests;
