//! Operational phase: token visits, holding the token of an idle ring, and merging with other
//! nodes.
//!
//! The token is the heartbeat of the ring: it circulates even if nothing is sent. If it does not
//! return within the token timeout, the phase ends, and the nodes gather to form a new ring.
//!
//! The ring is left for a node outside of it only if a better ring can be formed. A node with a
//! broken or flapping network must not disturb the members.

use alloc::boxed::Box;
use core::time::Duration;

use crate::clique::{nameable, weight};
use crate::cluster_size::excess;
use crate::configuration::{Cause, Evidence};
use crate::ids::{NodeId, RingId, RingSeq};
use crate::instant::Instant;
use crate::local::Local;
use crate::node_set::NodeSet;
use crate::output::{Attempt, Destination};
use crate::pacing::Pacing;
use crate::packing;
use crate::phase::bypass::Watch;
use crate::phase::gather::Gather;
use crate::phase::pause_grace::PauseGrace;
use crate::phase::ring_state::RingState;
use crate::phase::stall::Stall;
use crate::phase::{OldRing, Phase};
use crate::planted;
use crate::timers::Timer;
use crate::window::Stored;
use crate::wire::{
    Beacon, Body, Bypass, Departure, FRAME_HEADER, Guard, Join, MIN_PACKET_LIMIT, Packet, Signal,
    Token,
};

/// Joining nodes are admitted only after this time for each member above a small cluster. If many
/// nodes start, they thus join together and not one by one.
const ADMISSION_DELAY_PER_MEMBER: Duration = Duration::from_millis(25);

/// The search for a better ring compares all pairs of nodes. After each search, a large cluster
/// waits for this time per excess node, and does not search again for every join.
const SEARCH_DELAY_PER_NODE: Duration = Duration::from_millis(1);

/// Every member answers a new node with a beacon, which every node has to process. The answer is
/// delayed by this time for each member above a small cluster, so that it serves several nodes.
const BEACON_DELAY_PER_MEMBER: Duration = Duration::from_millis(2);

/// An installed ring.
#[derive(Debug)]
pub(crate) struct Operational {
    pub(crate) state: RingState,
    /// Joining nodes are admitted from this instant on.
    admits_from: Instant,
    held: Option<HeldToken>,
    pub(crate) pacing: Pacing,
    /// This node has requested the token of an idle ring.
    hold_cancel_sent: bool,
    /// Set while message delivery is stalled.
    pub(super) stall: Option<Stall>,
    /// All members were probed because the token timeout is about to expire.
    pub(super) probed_all: bool,
    /// Set while the ring waits for members that may be paused.
    pub(super) pause_grace: Option<PauseGrace>,
    /// The successor may send its next token behind data that is still unread: read the token
    /// socket first.
    pub(crate) token_first: bool,
    pub(super) watch: Watch,
}

/// The token while this node holds it.
#[derive(Debug)]
enum HeldToken {
    /// Token of an idle ring. The last sender holds it until there is work. A node alone always
    /// holds it.
    Idle(Token),
    /// Token of a busy ring. The representative holds it until the minimum rotation time has
    /// passed.
    Resting(Token),
    /// Token of an idle ring after its holder has sent a message. The message is delivered without
    /// it. The rotations that confirm the message would take the processor from the receivers, and
    /// add to its latency. Further work releases the token at once.
    Lingering(Token),
}

/// Whether a member may keep the token after its visit.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Keep {
    Never,
    /// Until there is work, if the ring is idle.
    IfIdle,
    /// For a moment, if all waiting messages were sent and none of them needs safe delivery.
    Briefly,
}

impl HeldToken {
    const fn token(&self) -> &Token {
        let (Self::Idle(token) | Self::Resting(token) | Self::Lingering(token)) = self;
        token
    }
}

impl Operational {
    /// Installs the ring. `held` is the token, if this node has it.
    pub(crate) fn enter(
        local: &mut Local,
        now: Instant,
        state: RingState,
        held: Option<Token>,
    ) -> Self {
        if state.is_alone() {
            local.timers.disarm(Timer::TokenLoss);
        } else {
            local.timers.arm(Timer::TokenLoss, now + local.config.timing.token);
        }
        if local.disk_deadline().is_some() {
            // Non-members cannot be admitted before the disk responds, although their packets
            // arrived while the ring was formed.
            local.peers.forget_others(&state.members);
        }
        let at = now + local.short_delay();
        local.timers.arm(Timer::Beacon, at);
        let admits_from = now + ADMISSION_DELAY_PER_MEMBER * excess(state.members.len());
        let mut phase = Self {
            state,
            admits_from,
            held: held.map(HeldToken::Idle),
            pacing: Pacing::new(local.config.timing.retransmit),
            hold_cancel_sent: false,
            stall: None,
            probed_all: false,
            pause_grace: None,
            token_first: true,
            watch: Watch::default(),
        };
        phase.deliver(local);
        phase
    }

    pub(crate) fn is_member(&self, node: NodeId) -> bool {
        self.state.members.contains(&node)
    }

    pub(crate) const fn ring(&self) -> RingId {
        self.state.ring
    }

    /// Whether the token is in rotation and not available for messages of this node.
    pub(crate) fn awaits_token(&self) -> bool {
        !self.state.is_alone()
            && !self.state.is_idle()
            && !matches!(self.held, Some(HeldToken::Idle(_)))
    }

    pub(super) fn is_representative(&self, local: &Local) -> bool {
        self.state.ring.representative == local.me()
    }

    // -- token visits -----------------------------------------------------------------------

    pub(crate) fn on_token(
        mut self: Box<Self>,
        local: &mut Local,
        now: Instant,
        mut token: Token,
    ) -> Phase {
        if !self.state.accepts(&token) {
            local.stats.tokens_dropped += 1;
            return Phase::Operational(self);
        }
        if token.bypass.absent().is_none() {
            self.end_pause_grace(local, now);
            self.discount_absence(local, now);
            self.probed_all = false;
        }
        self.state.arrive(local, now, &token);
        // A held token has been replaced. Two tokens would assign the same sequence numbers.
        self.held = None;
        local.timers.disarm(Timer::Hold);
        (self.hold_cancel_sent, self.token_first) = (false, false);
        let stalled = self.check_stall(local, now, &token);
        self.follow_bypass(local, now, &mut token);
        if let Some(cause) = stalled {
            // The other members may not receive joins of this node. With the token they detect the
            // stall themselves.
            self.take_turn(local, now, token, Keep::Never);
            return self.abandon_ring(local, now, cause);
        }
        match self.rest_until(local, now, &token).max(self.rest_during_bypass(local, now, &token)) {
            Some(at) => {
                local.timers.arm(Timer::Hold, at);
                self.held = Some(HeldToken::Resting(token));
            }
            None => self.take_turn(local, now, token, Keep::IfIdle),
        }
        Phase::Operational(self)
    }

    /// When the representative of a busy ring may start its visit. It does not delay the token
    /// while frames wait that did not fit into the last rotation.
    fn rest_until(&mut self, local: &Local, now: Instant, token: &Token) -> Option<Instant> {
        if !self.is_representative(local) {
            return None;
        }
        let at = self.pacing.rest_until(now, token.seq, local.stats.bytes_delivered);
        at.filter(|_| token.backlog <= token.sent)
    }

    /// Visits the token, then passes it on. Keeps it if `keep` allows that.
    fn take_turn(&mut self, local: &mut Local, now: Instant, mut token: Token, keep: Keep) {
        let room = payload_room(local);
        let queued = packing::frames_pending(&local.backlog, room);
        let mut has_safe = false;
        let post_token = self.state.visit(local, &mut token, queued, |local| {
            let mut draft = packing::fill(&mut local.backlog, &mut local.frame_buffer, room)?;
            draft.safe &= !planted!(local.config.plant, SafeAsAgreed);
            has_safe |= draft.safe;
            // While more messages wait, the next token confirms the frames soon enough.
            draft.guard =
                if local.backlog.is_empty_now() { Guard::WantsReceipt } else { Guard::On };
            Some(draft)
        });
        let may_hold =
            keep == Keep::IfIdle && self.state.sent_last(&token) && self.state.may_hold();
        if self.state.is_alone() {
            self.pass_to_self(local, now, &token);
        } else if may_hold
            && (local.backlog.is_empty_now() || self.state.is_full_during_bypass(&token))
        {
            local.timers.arm(Timer::Hold, now + self.state.hold(&local.config.timing));
            self.held = Some(HeldToken::Idle(token));
        } else if keep == Keep::Briefly && !has_safe && local.backlog.is_empty_now() {
            local.timers.arm(Timer::Hold, now + local.config.timing.retransmit / 2);
            self.held = Some(HeldToken::Lingering(token));
        } else {
            self.pacing.pass(now);
            self.forward(local, now, token);
        }
        for packet in post_token {
            local.send_bytes(Destination::Everyone, packet);
        }
        self.deliver(local);
    }

    /// A node alone passes the token to itself, immediately if there is work left.
    fn pass_to_self(&mut self, local: &mut Local, now: Instant, token: &Token) {
        local.timers.disarm(Timer::TokenLoss);
        let done = local.backlog.is_empty_now() && self.state.window.released() == token.seq;
        if !done {
            local.timers.arm(Timer::Hold, now);
        }
        self.held = Some(HeldToken::Idle(self.state.pass(token)));
    }

    pub(super) fn deliver(&mut self, local: &mut Local) {
        while let Some(frame) = self.state.window.next_deliverable() {
            local.deliver(frame);
        }
        self.state.window.release();
    }

    pub(crate) fn on_frame(
        mut self: Box<Self>,
        local: &mut Local,
        now: Instant,
        stored: Stored,
    ) -> Phase {
        let frame = &stored.frame;
        if frame.ring != self.state.ring && !planted!(local.config.plant, ForeignFrameAccepted) {
            // A member that uses a later ring has left this one (a foreign message in Totem).
            let newer = frame.ring.seq > self.state.ring.seq;
            return if newer && self.is_member(frame.from) {
                let cause = Cause::Gathering(frame.from);
                self.gather(local, now, cause)
            } else {
                Phase::Operational(self)
            };
        }
        // While this node holds the token, no other member can have assigned a later sequence
        // number, unless this node was bypassed. The skip frame then ends the held token.
        let held = self.held.as_ref().filter(|_| frame.ring == self.state.ring);
        if let Some(token) = held.map(HeldToken::token).filter(|it| frame.seq.after(it.seq)) {
            if token.bypass == Bypass::Off || !matches!(frame.body, Body::Skip(_)) {
                local.stats.frames_dropped += 1;
                return Phase::Operational(self);
            }
            self.held = None;
            local.timers.disarm(Timer::Hold);
        }
        self.state.note_progress(local, now, frame.turn);
        // First priority rule of the accelerated ring: once the predecessor sends frames of its
        // next visit, its token will arrive soon.
        if frame.turn > self.state.hop() && frame.from == self.state.predecessor(local.me()) {
            self.token_first = true;
        }
        let (from, seq, guard) = (frame.from, frame.seq, frame.guard);
        self.state.receive(local, stored);
        if guard == Guard::WantsReceipt {
            self.send_receipt(local, from, seq);
        }
        self.deliver(local);
        Phase::Operational(self)
    }

    pub(crate) fn on_work(&mut self, local: &mut Local, now: Instant) {
        if local.backlog.is_empty_now() {
            return;
        }
        match self.held {
            Some(HeldToken::Idle(_)) if self.state.is_idle() => {
                self.visit_held(local, now, Keep::Briefly);
            }
            Some(HeldToken::Idle(_) | HeldToken::Lingering(_)) => self.on_hold(local, now),
            Some(HeldToken::Resting(_)) => {}
            None => self.fetch_token(local, now),
        }
    }

    /// Sets the token of an idle ring in motion.
    pub(super) fn fetch_token(&mut self, local: &mut Local, now: Instant) {
        if self.held.is_some() {
            self.on_hold(local, now);
        } else if self.state.is_idle() && !self.hold_cancel_sent {
            self.hold_cancel_sent = true;
            let cancel = Signal::HoldCancel(self.state.ring);
            local.send(Destination::Everyone, &Packet::Signal(cancel));
            self.state.wake(local, now);
        }
    }

    /// Releases a held token, because its time is over or there is work.
    pub(crate) fn on_hold(&mut self, local: &mut Local, now: Instant) {
        self.visit_held(local, now, Keep::Never);
    }

    fn visit_held(&mut self, local: &mut Local, now: Instant, keep: Keep) {
        local.timers.disarm(Timer::Hold);
        if let Some(held) = self.held.take() {
            let (HeldToken::Idle(token) | HeldToken::Resting(token) | HeldToken::Lingering(token)) =
                held;
            self.take_turn(local, now, token, keep);
        }
    }

    pub(crate) fn on_hold_cancel(&mut self, local: &mut Local, now: Instant, ring: RingId) {
        if ring != self.state.ring {
            return;
        }
        self.state.wake(local, now);
        self.on_hold(local, now);
    }

    pub(crate) fn on_retransmit(&mut self, local: &mut Local, now: Instant) {
        self.state.retransmit(local, now);
        self.suspect_successor(local, now);
        if self.hold_cancel_sent {
            let cancel = Packet::Signal(Signal::HoldCancel(self.state.ring));
            local.stats.sent.count(&cancel);
            local.send_marked(Destination::Everyone, cancel.encode(), Attempt::after(1));
        }
    }

    // -- nodes outside of the ring ----------------------------------------------------------

    pub(crate) fn on_join(
        self: Box<Self>,
        local: &mut Local,
        now: Instant,
        from: NodeId,
        join: Join,
    ) -> Phase {
        if !join.leaving && !self.can_follow(local, now, from, join.highest) {
            return self.wait_for_disk(local, now, from);
        }
        let known_boot = local.peers.boot(from);
        if !local.peers.note_join(now, from, &join) {
            return Phase::Operational(self);
        }
        if !self.is_member(from) {
            return if join.leaving {
                Phase::Operational(self)
            } else {
                self.consider_merge(local, now, from, &join.heard)
            };
        }
        if join.leaving {
            let departure = Departure { boot: join.boot, evidence: Evidence::Left };
            local.note_departure(from, departure);
            return self.gather(local, now, Cause::Departed(from));
        }
        if join.boot > known_boot && known_boot != 0 {
            let departure = Departure { boot: known_boot, evidence: Evidence::Restarted };
            local.departures.insert(from, departure);
        } else if join.highest < self.state.ring.seq
            && !planted!(local.config.plant, LateJoinsHeeded)
        {
            // The join was sent before this ring was formed, and arrived late. Corosync filters
            // such joins as well.
            return Phase::Operational(self);
        }
        let phase = self.gather(local, now, Cause::Gathering(from));
        phase.replay_join(local, now, from, join)
    }

    pub(crate) fn on_beacon(
        self: Box<Self>,
        local: &mut Local,
        now: Instant,
        from: NodeId,
        beacon: &Beacon,
    ) -> Phase {
        if !self.can_follow(local, now, from, beacon.ring.seq) {
            return self.wait_for_disk(local, now, from);
        }
        let restarted = beacon.boot > local.peers.boot(from) && local.peers.boot(from) != 0;
        let moved_on = restarted || beacon.ring.seq > self.state.ring.seq;
        local.peers.note_beacon(now, from, beacon);
        if self.is_member(from) && beacon.ring != self.state.ring && moved_on {
            return self.gather(local, now, Cause::Gathering(from));
        }
        self.consider_merge(local, now, from, &beacon.heard)
    }

    /// Whether the stored ring sequence permits a ring with this node, which is at ring sequence
    /// `seq`. Always true for members.
    fn can_follow(&self, local: &mut Local, now: Instant, from: NodeId, seq: RingSeq) -> bool {
        let next = seq.max(self.state.ring.seq).next();
        let disk_late = self.state.is_alone() && local.disk_is_late(now);
        self.is_member(from) || (local.reserve_seq(now, next) && !disk_late)
    }

    /// Called if the disk has not stored the sequence for a ring with a joining node. If the disk
    /// is late, and the other members can form an equally good ring with the joining node, this
    /// node leaves the ring. So one hanging disk does not keep a node out. If many disks hang, the
    /// ring stays as it is.
    fn wait_for_disk(self: Box<Self>, local: &mut Local, now: Instant, from: NodeId) -> Phase {
        let members = &self.state.members;
        let able = members.iter().copied().filter(|&node| local.peers.hears(node, from));
        let others: NodeSet = able.chain([from]).collect();
        let preference = |node| local.peers.preference(node, members);
        let value = |nodes: &NodeSet| (weight(nodes, preference), nodes.len());
        if !local.disk_is_late(now) || others.len() < 2 || value(&others) < value(members) {
            return Phase::Operational(self);
        }
        let old = self.leave_ring(local, now, Cause::Disk);
        Gather::enter(local, now, old, Cause::Disk, &NodeSet::from([from]))
    }

    /// Handles news from or about a non-member. Leaves this ring if a better one can be formed.
    /// Otherwise sends a beacon, so that both sides learn the reachability.
    fn consider_merge(
        mut self: Box<Self>,
        local: &mut Local,
        now: Instant,
        from: NodeId,
        heard: &NodeSet,
    ) -> Phase {
        planted!(local.config.plant, StrangersIgnored => return Phase::Operational(self));
        // A new ring would wait for the absent member, and stop the others until then.
        let better = if now < self.admits_from || self.state.bypass.absent().is_some() {
            None
        } else {
            self.admits_from = now + SEARCH_DELAY_PER_NODE * local.negotiation.excess_nodes();
            local.peers.better_ring(now, &self.state.members)
        };
        if let Some(better) = better {
            let joining = better.difference(&self.state.members).next().copied().unwrap_or(from);
            let old = self.leave_ring(local, now, Cause::Joining(joining));
            return Gather::enter(local, now, old, Cause::Joining(joining), &better);
        }
        if !self.is_member(from) && !heard.contains(&local.me()) {
            let crowd = BEACON_DELAY_PER_MEMBER * excess(self.state.members.len());
            let at = now + local.short_delay() + crowd.min(local.config.timing.beacon);
            local.arm_sooner(Timer::Beacon, at);
        } else if local.peers.has_non_members(now, &self.state.members) {
            let at = now + local.config.timing.beacon;
            local.arm_sooner(Timer::Beacon, at);
        }
        Phase::Operational(self)
    }

    fn reachable(&self, local: &Local, now: Instant) -> NodeSet {
        if self.state.is_alone() && local.disk_is_late(now) {
            return self.state.members.clone();
        }
        nameable(local.peers.reachable(now), &self.state.members)
    }

    pub(crate) fn on_beacon_timer(&mut self, local: &mut Local, now: Instant) {
        if !self.is_representative(local) && !local.peers.has_non_members(now, &self.state.members)
        {
            return;
        }
        let beacon = Beacon {
            boot: local.config.identity.boot,
            weight: local.config.identity.weight,
            ring: self.state.ring,
            members: self.state.members.clone(),
            heard: self.reachable(local, now),
        };
        local.send(Destination::Everyone, &Packet::Beacon(beacon));
        let at = now + local.jittered(local.config.timing.beacon);
        local.timers.arm(Timer::Beacon, at);
    }

    // -- end of the ring --------------------------------------------------------------------

    fn leave_ring(self: Box<Self>, local: &Local, now: Instant, cause: Cause) -> OldRing {
        tracing::debug!(ring = %self.state.ring, %cause, "ring ends");
        // On a stalled ring a member may be able to send only tokens, so they are no sign of life.
        let moved = self.stall.map_or(now, |stall| stall.since);
        let last_alive = self.state.arrived().unwrap_or(now).min(moved);
        let others = self.state.members.iter().filter(|&&node| node != local.me());
        let unresponsive = others.copied().filter(|&node| !local.peers.answers(node));
        OldRing {
            unresponsive: self.probed_all.then(|| unresponsive.collect()),
            id: Some(self.state.ring),
            members: self.state.members,
            window: self.state.window,
            obliged: NodeSet::new(),
            last_alive,
            heard: self.pause_grace.map(PauseGrace::heard).unwrap_or_default(),
            paused: self.state.paused,
        }
    }

    pub(crate) fn gather(self: Box<Self>, local: &mut Local, now: Instant, cause: Cause) -> Phase {
        let old = self.leave_ring(local, now, cause);
        Gather::enter(local, now, old, cause, &NodeSet::new())
    }
}

/// Payload size of new frames in bytes. If a frame has to be recovered, it must fit into a frame of
/// the next ring.
fn payload_room(local: &Local) -> usize {
    let packet = local.mtu.clamp(MIN_PACKET_LIMIT, local.config.limits.packet);
    packet - 2 * FRAME_HEADER
}
