//! Recovery phase: members from the same old ring exchange its missing messages, then install the
//! new ring.
//!
//! The order of installation is fixed by Extended Virtual Synchrony (Moser et al., ICDCS 1994): old
//! messages up to the first gap, the transitional configuration, the remaining old messages, the
//! regular configuration. All of them enter the output queue in one step, so nothing can come
//! between them.

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use core::time::Duration;

use bytes::Bytes;

use crate::configuration::{Cause, Change, Configuration, Evidence, Kind};
use crate::ids::{NodeId, RingId, Seq};
use crate::instant::Instant;
use crate::local::Local;
use crate::node_set::NodeSet;
use crate::output::{Destination, Event};
use crate::phase::commit::{confirm, ids, transitional, why_gather};
use crate::phase::gather::Gather;
use crate::phase::operational::Operational;
use crate::phase::ring_state::RingState;
use crate::phase::stall::Stall;
use crate::phase::{OldRing, Phase};
use crate::planted;
use crate::timers::Timer;
use crate::window::{Insertion, Stored, Window};
use crate::wire::{Body, Bypass, CommitToken, DraftFrame, Frame, Join, Origin, Token};

/// A member of a new ring that is not installed yet.
#[derive(Debug)]
pub(crate) struct Recovery {
    old: OldRing,
    pub(crate) state: RingState,
    /// Members of the new ring that come from the same old ring, including this node.
    transitional: NodeSet,
    /// Members whose messages another transitional member is already obliged to deliver. It may
    /// have delivered them in an earlier recovery that this node did not complete.
    promised: NodeSet,
    /// Highest sequence number that a transitional member has delivered in the old regular
    /// configuration.
    delivered: Seq,
    /// Old frames that this node still has to send, by sequence number.
    owed: BTreeMap<u32, Bytes>,
    /// Sequence number before the first frame of the new ring.
    first: Seq,
    /// Consecutive visits during which no member had old frames to send.
    idle_visits: u32,
    /// Sequence number that all members must have received before the ring is installed.
    install_seq: Option<Seq>,
    /// Set while retransmitted frames do not arrive.
    stall: Option<Stall>,
}

impl Recovery {
    /// The commit token has arrived for the second time, with the state of all members.
    pub(crate) fn enter(
        local: &mut Local,
        now: Instant,
        old: OldRing,
        state: RingState,
        token: &CommitToken,
    ) -> Phase {
        local.timers.disarm(Timer::Join);
        local.stats.recoveries += 1;
        if let Some(transition) = &mut local.transition {
            transition.committed = now;
        }
        let at = now + local.forming_timeout();
        local.timers.arm(Timer::TokenLoss, at);
        let mine = transitional(token, old.id);
        let mut owed = owed(local.me(), &old, &mine);
        if !planted!(local.config.plant, BypassLateNotOwed) {
            owed.extend(owed_after_bypass(&old.window));
        }
        let obligations = mine.iter().fold(0, |mask, (_, origin)| mask | origin.obliged);
        let shared = !planted!(local.config.plant, SecondHandIgnored);
        let promised = if shared { old.obliged_by(obligations) } else { NodeSet::new() };
        let delivered = mine.iter().map(|(_, origin)| origin.delivered);
        let delivered = delivered.reduce(Seq::max).unwrap_or_default();
        let transitional = ids(&mine);
        let (idle_visits, install_seq, stall) = (0, None, None);
        let phase = Self {
            old,
            state,
            transitional,
            promised,
            delivered,
            owed,
            first: token.first,
            idle_visits,
            install_seq,
            stall,
        };
        if phase.state.is_alone() {
            let token = phase.first_token(local);
            return phase.finish(local, now, Some(token));
        }
        Phase::Recovery(Box::new(phase))
    }

    /// Members of the old ring.
    pub(crate) const fn old_members(&self) -> &NodeSet {
        &self.old.members
    }

    const fn first_token(&self, local: &mut Local) -> Token {
        local.stats.tokens_made += 1;
        Token {
            ring: self.state.ring,
            hop: 1,
            seq: self.first,
            aru: self.first,
            aru_setter: None,
            sent: 0,
            backlog: 0,
            owing: None,
            holes: alloc::vec::Vec::new(),
            bypass: Bypass::Off,
        }
    }

    pub(crate) fn is_member(&self, node: NodeId) -> bool {
        self.state.members.contains(&node)
    }

    /// Confirms a repeated commit token. When the representative receives it for the third time, it
    /// becomes the first regular token.
    pub(crate) fn on_commit(
        self,
        local: &mut Local,
        now: Instant,
        from: NodeId,
        token: &CommitToken,
    ) -> Phase {
        if token.ring != self.state.ring {
            return Phase::Recovery(Box::new(self));
        }
        confirm(local, from, token);
        let rounds = u32::try_from(2 * token.entries.len()) == Ok(token.hop);
        let mine = token.ring.representative == local.me() && self.state.hop() == 0;
        if !(rounds && mine && token.is_complete()) {
            return Phase::Recovery(Box::new(self));
        }
        let first = self.first_token(local);
        self.on_token(local, now, first)
    }

    pub(crate) fn on_received(&mut self, local: &mut Local, from: NodeId, ring: RingId, hop: u32) {
        let last = ring == self.state.ring && self.state.has_forwarded(hop.into());
        if last && from == self.state.successor() && self.state.hop() == 0 {
            local.peers.note_reached(from);
            local.timers.disarm(Timer::TokenRetransmit);
        }
    }

    pub(crate) fn on_retransmit(&mut self, local: &mut Local, now: Instant) {
        self.state.retransmit(local, now);
    }

    // -- token visits -----------------------------------------------------------------------

    pub(crate) fn on_token(mut self, local: &mut Local, now: Instant, mut token: Token) -> Phase {
        // No bypass starts before all members have installed the ring.
        if !self.state.accepts(&token) || token.bypass.absence().is_some() {
            local.stats.tokens_dropped += 1;
            return Phase::Recovery(Box::new(self));
        }
        let stalled = self.is_stalled(local, now, &token);
        self.state.arrive(local, now, &token);
        let at = now + local.forming_timeout();
        local.timers.arm(Timer::TokenLoss, at);
        if token.seq.distance_from(self.state.window.released()) >= local.config.limits.span {
            // After a bypass, the members may owe more frames than the window can hold.
            self.state.window.release_recovered();
        }
        let queued = self.frames_to_send(local, &token);
        let Self { state, owed, .. } = &mut self;
        let post_token = state.visit(local, &mut token, queued, |local| {
            planted!(local.config.plant, ForgetRecoveryMessage => drop(owed.pop_first()));
            let (_, packet) = owed.pop_first()?;
            local.stats.recovery_sent += 1;
            Some(DraftFrame::recovered(&packet))
        });
        let done = self.update_progress(local.me(), &mut token);
        self.state.forward(local, now, &token);
        for packet in post_token {
            local.send_bytes(Destination::Everyone, packet);
        }
        if done {
            self.finish(local, now, None)
        } else if stalled {
            self.gather(local, now, Cause::Unheard)
        } else {
            Phase::Recovery(Box::new(self))
        }
    }

    /// Several members may owe a frame, and each sends it until it receives a copy. Release 0.5
    /// refuses a recovery of more than a span and a half. So in a large one, a member sends only
    /// after it has received all copies.
    fn frames_to_send(&self, local: &Local, token: &Token) -> u32 {
        let is_large = token.seq.distance_from(self.first) >= local.config.limits.span / 8;
        let lacks_copies = self.state.window.aru() != token.seq;
        if is_large && lacks_copies && !planted!(local.config.plant, BypassCopiesNotAwaited) {
            return 0;
        }
        u32::try_from(self.owed.len()).unwrap_or(u32::MAX)
    }

    /// Whether a member has requested the same frame for a token timeout. The packets of the node
    /// that has the frame are lost, and the recovery would never end.
    fn is_stalled(&mut self, local: &Local, now: Instant, token: &Token) -> bool {
        let timeout = local.config.timing.token;
        let away = self.state.arrived().map_or(Duration::ZERO, |before| now.since(before));
        if let Some(stall) = &mut self.stall {
            stall.discount(away, timeout);
        }
        self.stall = Stall::update(self.stall, now, token, timeout / 2);
        self.state.repairs_fail |= self.stall.as_ref().is_some_and(Stall::repairs_fail);
        self.stall.is_some_and(|stall| now.since(stall.since) >= timeout)
    }

    /// Decides when recovery is complete (Totem §4.4). Instead of `retrans_flg`, the token names a
    /// member that still has old frames to send, and only this member clears its name. After two
    /// visits without a name, the sequence number to wait for is fixed. The third one ends the
    /// phase if all members have received everything up to it.
    fn update_progress(&mut self, me: NodeId, token: &mut Token) -> bool {
        if token.owing.is_none_or(|debtor| debtor == me) {
            token.owing = (!self.owed.is_empty()).then_some(me);
        }
        if token.owing.is_some() {
            (self.idle_visits, self.install_seq) = (0, None);
            return false;
        }
        self.idle_visits += 1;
        if self.idle_visits < 2 {
            return false;
        }
        let install_seq = *self.install_seq.get_or_insert(token.seq);
        if self.state.window.aru().at_or_after(install_seq) {
            // From here on another member may install this ring and deliver these messages as safe.
            // So this node must deliver them on any later ring, too.
            self.old.obliged.extend(&self.transitional);
            self.old.obliged.extend(&self.promised);
        }
        self.idle_visits >= 3 && self.state.window.safe().at_or_after(install_seq)
    }

    pub(crate) fn on_frame(&mut self, local: &mut Local, now: Instant, stored: Stored) {
        if stored.frame.ring != self.state.ring {
            return;
        }
        self.state.note_progress(local, now, stored.frame.turn);
        let body = stored.frame.body.clone();
        if self.state.receive(local, stored) == Insertion::New
            && let Body::Recovered(packet) = body
        {
            self.recover(packet);
        }
    }

    /// Stores a recovered frame of the old ring. This node no longer has to send it.
    fn recover(&mut self, packet: Bytes) {
        let frame = match Frame::decode_recovered(&packet) {
            Ok(frame) => frame,
            Err(error) => {
                tracing::warn!(%error, "invalid recovered frame");
                return;
            }
        };
        let ours = Some(frame.ring) == self.old.id && self.old.members.contains(&frame.from);
        if ours {
            self.owed.remove(&frame.seq.get());
            self.old.window.recover(Stored::new(frame, packet));
        }
    }

    // -- end of the phase -------------------------------------------------------------------

    pub(crate) fn on_join(
        self,
        local: &mut Local,
        now: Instant,
        from: NodeId,
        join: Join,
    ) -> Phase {
        let repeated = join.highest < self.state.ring.seq;
        match why_gather(local, now, &self.state, from, &join) {
            Some(Cause::Gathering(_)) if repeated => Phase::Recovery(Box::new(self)),
            Some(cause) => self.gather(local, now, cause).after_join(local, now, from, join),
            None => Phase::Recovery(Box::new(self)),
        }
    }

    pub(crate) fn gather(mut self, local: &mut Local, now: Instant, cause: Cause) -> Phase {
        if let Some(arrived) = self.state.arrived().filter(|arrived| *arrived > self.old.last_alive)
        {
            (self.old.last_alive, self.old.paused) = (arrived, self.state.paused);
        }
        Gather::enter(local, now, self.old, cause, &self.state.members)
    }

    /// Installs the ring.
    fn finish(mut self, local: &mut Local, now: Instant, held: Option<Token>) -> Phase {
        let (ring, previous) = (self.state.ring, self.old.id);
        let members = self.state.members.clone();
        let change = self.change(local, now);
        if previous.is_some() {
            self.deliver_old(local);
            local.event(Event::Configuration(Box::new(Configuration {
                kind: Kind::Transitional,
                ring,
                previous,
                members: self.transitional.clone(),
                joined: NodeSet::new(),
                left: &self.old.members - &self.transitional,
                change: change.clone(),
            })));
            planted!(local.config.plant, SkipTransitional => drop(local.outbox.pop_back()));
            if !planted!(local.config.plant, RegularBeforeTail) {
                self.deliver_rest(local);
            }
        }
        local.assembly.clear();
        local.backlog.restart_partial();
        local.departures.clear();
        local.event(Event::Configuration(Box::new(Configuration {
            kind: Kind::Regular,
            ring,
            previous,
            joined: &members - &self.transitional,
            left: NodeSet::new(),
            members,
            change,
        })));
        planted!(local.config.plant, RegularBeforeTail => self.deliver_rest(local));
        planted!(local.config.plant, DataLaneOpenEarly => local.backlog.open_data());
        local.stats.rings += 1;
        let lost = !self.old.members.is_subset(&self.state.members);
        if lost {
            local.outage = now.since(self.old.last_alive);
        }
        local.extend_reserve(ring.seq, lost);
        let phase = Operational::enter(local, now, self.state, held);
        Phase::Operational(Box::new(phase))
    }

    /// Delivers in the old regular configuration: up to the first gap, or up to a safe or guarded
    /// frame that no member is known to have delivered.
    fn deliver_old(&mut self, local: &mut Local) {
        self.old.window.note_safe(self.delivered);
        self.old.window.end_at(self.delivered);
        planted!(local.config.plant, BypassRegularTail => self.old.window.set_limit(None));
        while let Some(frame) = self.old.window.next_deliverable() {
            local.deliver(frame);
        }
    }

    /// Delivers the remaining messages in the transitional configuration, and skips gaps. After a
    /// gap, only messages of transitional members are delivered. They cannot depend on the missing
    /// message, because their senders never had it either.
    ///
    /// Frames that a bypass has passed over come last, by the same rule. A member without the skip
    /// frame may have delivered those that follow no gap, in a recovery that only it completed.
    fn deliver_rest(&mut self, local: &mut Local) {
        planted!(local.config.plant, DropTail => return);
        let entitled = &(&self.transitional | &self.promised) | &self.old.obliged;
        let aru = self.old.window.aru();
        let late = self.old.window.late_with_gaps();
        for frame in self.old.window.take_rest() {
            if !frame.seq.after(aru) || entitled.contains(&frame.from) {
                local.deliver(frame);
            }
        }
        planted!(local.config.plant, BypassLateDropped => return);
        for (frame, is_gapless) in late {
            let is_gapless = is_gapless && !planted!(local.config.plant, BypassLateOfStrangers);
            if is_gapless || entitled.contains(&frame.from) {
                local.deliver(frame);
            }
        }
    }

    fn change(&self, local: &mut Local, now: Instant) -> Change {
        let transition = local.transition.take().expect("a membership change is in progress");
        let members = &self.state.members;
        let preference = |node| local.peers.preference(node, &transition.before);
        let gained = crate::clique::weight(members, preference)
            > crate::clique::weight(&transition.before, preference);
        local.peers.end_gathering();
        for &node in members {
            local.peers.reset_hold_down(node);
        }
        // Non-members that caused the change, and those that delayed the agreement. Every member
        // holds them down, not only the one that started to gather.
        let non_members = transition.invited.iter().chain(transition.evidence.keys());
        let non_members = non_members.filter(|node| !transition.before.contains(node));
        for &node in non_members.filter(|node| !members.contains(node)) {
            if !gained {
                local.peers.hold_down(now, node);
            }
        }
        // A silent node that joined in the end is no reason for the change.
        let mut evidence = transition.evidence;
        evidence.retain(|node, evidence| evidence.is_proof() || !members.contains(node));
        // A longer timeout would not have helped a node that was reported to be off.
        let timed_out = |node| !local.departures.contains_key(node);
        let silent =
            evidence.iter().filter(|(node, why)| **why == Evidence::Silent && timed_out(node));
        for (&node, _) in silent.filter(|(node, _)| transition.before.contains(node)) {
            let boot = local.peers.boot(node);
            local.pauses.exclude(now, node, boot, self.old.last_alive);
        }
        Change {
            cause: transition.cause,
            evidence,
            gather: transition.agreed.since(transition.began),
            commit: transition.committed.since(transition.agreed),
            recovery: now.since(transition.committed),
        }
    }
}

/// Old frames that are passed over, or may be. The commit token does not show whether a member has
/// such a frame or only the skip frame, so each member sends them until it receives a copy.
fn owed_after_bypass(window: &Window) -> impl Iterator<Item = (u32, Bytes)> {
    let frames = window.withheld().chain(window.late());
    frames.map(|stored| (stored.frame.seq.get(), stored.packet.clone()))
}

/// Old frames that this node has to send: those that another member may lack, if this node is the
/// first by id that certainly has them. If the commit token had no room to list a frame, each
/// member that has it sends it, until it receives a copy.
fn owed(me: NodeId, old: &OldRing, transitional: &[(NodeId, &Origin)]) -> BTreeMap<u32, Bytes> {
    let window = &old.window;
    let Some(low) = transitional.iter().map(|(_, origin)| origin.aru).reduce(Seq::min) else {
        return BTreeMap::new();
    };
    // All members have the released frames, even if a peer claims to lack them.
    let low = low.max(window.released());
    let mut owed = BTreeMap::new();
    for offset in 1..=window.high().distance_from(low) {
        let seq = low.add(offset);
        let Some(stored) = window.get(seq) else { continue };
        if transitional.iter().all(|(_, origin)| origin.has(seq)) {
            continue;
        }
        let first = transitional.iter().find(|(_, origin)| origin.has(seq)).map(|&(node, _)| node);
        if first.is_none_or(|node| node == me) {
            owed.insert(seq.get(), stored.packet.clone());
        }
    }
    owed
}
