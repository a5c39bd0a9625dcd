//! Membership in one ring and the work of a token visit, for the recovery and operational phases.
//!
//! Requested frames are retransmitted before the token is sent: the token no longer requests them,
//! and the successor would otherwise request them again. New frames may follow the token, up to the
//! accelerated window (Babay and Amir, ICDCS 2016). Their sequence numbers are assigned before the
//! token is sent, so the successor can order its own frames while the earlier ones are still on the
//! wire.

mod bypass;

use alloc::vec::Vec;
use core::time::Duration;

use bytes::Bytes;

use crate::config::Timing;
use crate::flow::{Contribution, Demand, Load, allowance};
use crate::ids::{NodeId, RingId, Seq};
use crate::instant::Instant;
use crate::local::Local;
use crate::node_set::NodeSet;
use crate::output::{Attempt, Destination};
use crate::planted;
use crate::planted::Plant;
use crate::timers::Timer;
use crate::token_visit::{Aru, Repair, covered, merge_holes, repair};
use crate::window::{Insertion, Stored, Window};
use crate::wire::{Bypass, DraftFrame, Frame, Guard, MAX_HOLES, Packet, Stage, Token};

/// The ring is idle after this many visits without new or missing frames.
pub(crate) const IDLE_VISITS: u32 = 2;

/// The token is held longer after this many rotations without new or missing frames.
const LONG_IDLE_ROTATIONS: u32 = 20;

/// Number of tokens that are sent to both ports of the successor after a token was lost.
const REDUNDANT_TOKENS: u32 = 64;

/// Up to this many guarded frames are sent before the token. If their sender fails after it has
/// passed the token on and no other member has them, a bypass cannot hide the failure.
const MAX_FRAMES_AHEAD: usize = 8;

/// This node as a member of one ring.
#[derive(Debug)]
pub(crate) struct RingState {
    pub(crate) ring: RingId,
    pub(crate) members: NodeSet,
    pub(crate) window: Window,
    pub(crate) plant: Plant,
    successor: NodeId,
    /// Number of members and position of this one. A token with hop `h` is addressed to the member
    /// at position `h % round`. The representative has position 1.
    round: u64,
    my_place: u64,
    /// Maximum distance between the last released and the last assigned sequence number.
    max_assigned: u32,
    /// Hop of the last accepted token.
    hop: u64,
    /// Sequence number of the token at the previous visit. Only frames up to it can be missing.
    /// Later frames may still follow their token.
    requestable: Seq,
    /// The aru of the token when it left at the previous visit.
    passed_aru: Seq,
    contribution: Contribution,
    /// Last sequence number that this member assigned. On a new ring, the representative starts
    /// with the number before the first frame.
    last_assigned: Option<Seq>,
    forwarded: Option<Forwarded>,
    /// Retransmitted frames do not seem to arrive.
    pub(crate) repairs_fail: bool,
    /// Tokens that are still to be sent to both ports.
    redundant_tokens: u32,
    /// Last arrival of the token.
    arrived: Option<Instant>,
    /// Value of `Local::paused` at that time.
    pub(crate) paused: Duration,
    /// Start of the measured rotation: the last arrival, unless the ring was idle since.
    lap: Option<Instant>,
    /// Consecutive visits without new or missing frames.
    idle_visits: u32,
    /// The bypass according to the last token that this member has visited or sent.
    pub(crate) bypass: Bypass,
    /// Frames that this member may still assign before it passes the token on.
    room: u32,
    /// Own frames that were passed over, and are sent first in the next visit.
    again: Vec<Frame>,
    /// [`crate::Limits::span`].
    span: u32,
}

/// The token as sent to the successor, kept for retransmission.
#[derive(Debug)]
struct Forwarded {
    packet: Bytes,
    /// The successor, or the member after it during a bypass.
    to: NodeId,
    /// During a bypass, the token that the successor would have got.
    for_absent: Option<Bytes>,
    hop: u64,
    /// Number of copies that were sent, and whether some of them were retransmissions.
    copies: u32,
    is_resent: bool,
    interval: Duration,
    /// When the token was sent, until the successor shows that it has the token. `None` on an idle
    /// ring, where the successor may hold the token.
    unacked_since: Option<Instant>,
}

/// Frames to send after the token (accelerated ring).
pub(crate) type PostToken = Vec<Bytes>;

/// How long the token is held after this many idle rotations.
fn hold_after(rotations: u32, timing: &Timing) -> Duration {
    let max = if rotations < LONG_IDLE_ROTATIONS { timing.hold } else { 2 * timing.hold };
    max.min(timing.token / 16).max(timing.hold)
}

impl RingState {
    pub(crate) fn new(local: &Local, ring: RingId, members: NodeSet, first: Seq) -> Self {
        let me = local.me();
        let rank = members.rank(me);
        let after_me = members.iter().nth(rank + 1).or(members.first());
        let successor = *after_me.expect("this node is a member");
        let round = u64::try_from(members.len()).unwrap_or(u64::MAX);
        let before_me = u64::try_from(rank).unwrap_or(u64::MAX);
        let limits = &local.config.limits;
        Self {
            round,
            my_place: (before_me + 1) % round,
            ring,
            members,
            // Other members may use a larger window, and it can change at runtime. It is at most
            // half of `span`.
            window: Window::new(first, 2 * limits.span),
            plant: local.config.plant,
            successor,
            max_assigned: limits.span + limits.span / 2,
            hop: 0,
            requestable: first,
            passed_aru: first,
            contribution: Contribution::default(),
            last_assigned: (ring.representative == me).then_some(first),
            forwarded: None,
            repairs_fail: false,
            redundant_tokens: 0,
            arrived: None,
            paused: local.paused,
            lap: None,
            idle_visits: 0,
            bypass: Bypass::Off,
            room: u32::MAX,
            again: Vec::new(),
            span: limits.span,
        }
    }

    pub(crate) fn is_alone(&self) -> bool {
        self.members.len() == 1
    }

    pub(crate) fn is_idle(&self) -> bool {
        self.idle_visits >= IDLE_VISITS
    }

    /// Whether every member has noticed that the ring is idle, so that the token can be held.
    pub(crate) const fn may_hold(&self) -> bool {
        self.idle_visits > IDLE_VISITS
    }

    /// How long this member holds the token of an idle ring. Longer if the ring has been idle for a
    /// while. The holder visits the token twice per rotation. The others must have counted enough
    /// visits before, or they would retransmit the token while it is held.
    pub(crate) fn hold(&self, timing: &Timing) -> Duration {
        hold_after(self.idle_visits / 2, timing)
    }

    /// Whether this member assigned the last sequence number. It is likely to send next, so it
    /// holds the token of an idle ring.
    pub(crate) fn sent_last(&self, token: &Token) -> bool {
        self.last_assigned == Some(token.seq)
    }

    pub(crate) const fn successor(&self) -> NodeId {
        self.successor
    }

    pub(crate) fn predecessor(&self, me: NodeId) -> NodeId {
        let before_me =
            self.members.iter().take(self.members.rank(me)).next_back().or(self.members.last());
        *before_me.expect("this node is a member")
    }

    pub(crate) const fn hop(&self) -> u64 {
        self.hop
    }

    pub(crate) const fn arrived(&self) -> Option<Instant> {
        self.arrived
    }

    /// Whether the token is valid: it belongs to this ring, is newer than the last one, and is
    /// addressed to this member. Its sequence number must not be below the received frames, nor
    /// higher than members may assign, and its aru must be close enough for a comparison of serial
    /// numbers.
    pub(crate) fn accepts(&self, token: &Token) -> bool {
        let max_assigned = self.max_assigned_for(token);
        let is_ahead = token.seq.at_or_after(self.window.high())
            || planted!(self.plant, BypassTokenBelowWindow);
        token.ring == self.ring
            && token.hop > self.hop
            && token.hop % self.round == self.my_place
            && is_ahead
            && self.is_plausible(token.bypass)
            && token.seq.at_or_after(self.window.released())
            && token.seq.distance_from(self.window.released()) <= max_assigned
            && token.seq.at_or_after(token.aru)
            && token.seq.distance_from(token.aru) <= max_assigned
    }

    /// Records the arrival of the token, and measures the rotation time of a busy ring.
    pub(crate) fn arrive(&mut self, local: &mut Local, now: Instant, token: &Token) {
        if let Some(lap) = self.lap
            && !self.is_idle()
        {
            local.rotation.sample(now.since(lap));
        }
        self.lap = (!self.is_idle()).then_some(now);
        self.note_ack(local, now);
        self.hop = token.hop;
        let is_resent = self.forwarded.take().is_some_and(|forwarded| forwarded.is_resent);
        if is_resent && !self.is_idle() {
            self.redundant_tokens = REDUNDANT_TOKENS;
        }
        local.timers.disarm(Timer::TokenRetransmit);
        local.stats.tokens += 1;
        // A token that has not visited all members is no sign of life.
        if token.bypass.absent().is_none() {
            (self.arrived, self.paused) = (Some(now), local.paused);
            // All members are probed shortly before the token timeout.
            let probe_after = local.config.timing.token * 3 / 4;
            local.timers.arm(Timer::TokenLoss, now + probe_after);
        }
    }

    /// Visits the token (Totem §4.1): retransmits requested frames, sends new ones up to the flow
    /// control limit, and updates the token. `next` returns the next of `queued` waiting frames.
    /// Returns the frames to send after the token.
    pub(crate) fn visit(
        &mut self,
        local: &mut Local,
        token: &mut Token,
        queued: u32,
        mut next: impl FnMut(&mut Local) -> Option<DraftFrame>,
    ) -> PostToken {
        let limits = local.config.limits;
        // The numbers that a collecting token reserves are not assigned if a rival token wins.
        let collecting = token.bypass.absence().filter(|it| it.stage == Stage::Collecting);
        self.window.note_assigned(collecting.map_or(token.seq, |absence| absence.keep));
        let fill = self.resend_requested(local, token);
        let resent = u32::try_from(fill.resend.len()).unwrap_or(u32::MAX);
        local.stats.frames_resent += u64::from(resent);

        let mut packets = self.assign_late(local.me(), token);
        let load = Load { sent: token.sent, backlog: token.backlog };
        let used = token.seq.distance_from(self.window.released());
        let demand = Demand {
            queued,
            retransmitted: resent,
            span_left: limits.span.saturating_sub(used),
            load,
            before: self.contribution,
        };
        for _ in 0..allowance(&demand, &limits).min(self.room) {
            let Some(draft) = next(local) else { break };
            packets.push(self.assign(local.me(), token, draft));
        }
        let sent = u32::try_from(packets.len()).unwrap_or(u32::MAX);
        local.stats.frames_sent += u64::from(sent);

        let now = Contribution { sent: sent.saturating_add(resent), backlog: queued };
        let load = load.replacing(self.contribution, now);
        (token.sent, token.backlog, self.contribution) = (load.sent, load.backlog, now);
        self.update_marks(local, token, &fill.remaining);
        // Frames of other members count as well. On a busy ring a lost token has to be detected
        // quickly.
        let same = token.seq == self.requestable;
        let idle = same && self.is_complete(token) && token.holes.is_empty();
        self.idle_visits = if idle && resent == 0 { self.idle_visits.saturating_add(1) } else { 0 };

        let ahead = packets.len().saturating_sub(usize::try_from(limits.accelerated).unwrap_or(0));
        let is_few = token.bypass != Bypass::Off && packets.len() <= MAX_FRAMES_AHEAD;
        let post_token = packets.split_off(if is_few { packets.len() } else { ahead });
        for packet in packets {
            local.send_bytes(Destination::Everyone, packet);
        }
        post_token
    }

    /// Retransmits the requested frames that this member stores.
    fn resend_requested(&mut self, local: &mut Local, token: &Token) -> Repair {
        // If retransmissions fail, each member in turn leaves them to the others, because its own
        // packets may be the ones that are lost.
        // Positions are counted from 1, so the rotation number changes with the representative.
        let rotation = token.hop.saturating_sub(1) / self.round;
        let skips = self.repairs_fail && rotation % self.round == self.my_place;
        let max = if skips { 0 } else { local.config.limits.window };
        let fill = repair(&token.holes, &self.window, max);
        for &seq in &fill.resend {
            let (packet, lost) = self.window.resend(seq).expect("just found");
            local.send_marked(Destination::Everyone, packet, Attempt::after(lost));
        }
        fill
    }

    /// Assigns the next sequence number to a new frame and stores it.
    fn assign(&mut self, me: NodeId, token: &mut Token, mut draft: DraftFrame) -> Bytes {
        token.seq = token.seq.next();
        self.last_assigned = Some(token.seq);
        let seq = token.seq;
        if token.bypass == Bypass::Off || draft.recovered {
            draft.guard = Guard::Off;
        } else {
            self.room = self.room.saturating_sub(1);
            if !planted!(self.plant, BypassOwnAtOnce) {
                self.window.withhold_own(seq);
            }
        }
        let (frame, packet) = draft.place(self.ring, seq, me, token.hop);
        let insertion = self.window.insert(Stored::new(frame, packet.clone()));
        assert_eq!(insertion, Insertion::New, "the token assigned place {seq} twice");
        packet
    }

    fn update_marks(
        &mut self,
        local: &mut Local,
        token: &mut Token,
        remaining: &[crate::wire::Range],
    ) {
        let aru = Aru { value: token.aru, setter: token.aru_setter };
        let aru = aru.after_visit(local.me(), self.window.aru(), token.seq);
        (token.aru, token.aru_setter) = (aru.value, aru.setter);
        let mine = self.window.holes(self.requestable, MAX_HOLES);
        local.stats.holes_requested += covered(&mine);
        token.holes = merge_holes(remaining, &mine);
        planted!(self.plant, SafeAfterOneRotation => self.passed_aru = aru.value);
        self.window.note_safe(aru.value.min(self.passed_aru));
    }

    /// Creates the token for the successor. A rotation starts here and not with the visit, because
    /// a holder may visit a held token again, and its own visits do not show that other members
    /// have received anything.
    pub(crate) fn pass(&mut self, token: &Token) -> Token {
        self.requestable = token.seq;
        self.passed_aru = token.aru;
        Token { hop: token.hop + 1, ..token.clone() }
    }

    /// Sends the token to the successor and arms the retransmission timer.
    pub(crate) fn forward(&mut self, local: &mut Local, now: Instant, token: &Token) {
        let onward = self.pass(token);
        let hop = onward.hop;
        self.forward_packet(local, now, &Packet::Token(onward), hop);
    }

    /// Sends any packet that travels the ring, such as a commit token.
    pub(crate) fn forward_packet(
        &mut self,
        local: &mut Local,
        now: Instant,
        packet: &Packet,
        hop: u64,
    ) {
        let is_bypass = matches!(packet, Packet::Token(_)) && hop == self.hop + 2;
        let to = if is_bypass { self.next_after(self.successor) } else { self.successor };
        local.stats.sent.count(packet);
        let idle = self.is_idle();
        let unacked_since = (!idle && matches!(packet, Packet::Token(_))).then_some(now);
        let packet = packet.encode();
        let copies = if self.redundant_tokens > 0 {
            self.redundant_tokens -= 1;
            local.send_to_both_ports(to, packet.clone(), Attempt::FIRST);
            2
        } else {
            local.send_bytes(Destination::Node(to), packet.clone());
            1
        };
        let timing = &local.config.timing;
        // The successor may hold the token, and clocks are not exact.
        let rest = hold_after(self.idle_visits + IDLE_VISITS, timing) * 5 / 4;
        let interval =
            if idle { rest + local.token_overdue() } else { local.token_retransmit_timeout() };
        let interval = interval.min(timing.token / 8);
        local.timers.arm(Timer::TokenRetransmit, now + interval);
        self.forwarded = Some(Forwarded {
            packet,
            to,
            for_absent: None,
            hop,
            copies,
            is_resent: false,
            interval,
            unacked_since,
        });
    }

    /// Whether the packet with this hop is still waiting for an acknowledgement.
    pub(crate) fn has_forwarded(&self, hop: u64) -> bool {
        self.forwarded.as_ref().is_some_and(|forwarded| forwarded.hop == hop)
    }

    /// The successor has the token. Measures the delay.
    fn note_ack(&mut self, local: &mut Local, now: Instant) {
        if let Some(forwarded) =
            self.forwarded.as_mut().and_then(|forwarded| forwarded.unacked_since.take())
        {
            local.token_ack.sample(now.since(forwarded));
        }
    }

    /// Sends the token again, with exponential backoff. Retransmission continues until the token
    /// timeout, which also detects a dead successor. The token goes to both ports: a firewall may
    /// close one, and on a lossy path two packets have a better chance.
    pub(crate) fn retransmit(&mut self, local: &mut Local, now: Instant) {
        planted!(self.plant, NoTokenRetransmit => return);
        let Some(forwarded) = &mut self.forwarded else { return };
        local.stats.token_retransmits += 1;
        let attempt = Attempt::after(forwarded.copies);
        local.send_to_both_ports(forwarded.to, forwarded.packet.clone(), attempt);
        (forwarded.copies, forwarded.is_resent) = (forwarded.copies.saturating_add(2), true);
        forwarded.interval = (2 * forwarded.interval).min(local.config.timing.token / 8);
        local.timers.arm(Timer::TokenRetransmit, now + forwarded.interval);
    }

    /// Adapts the retransmission interval to a changed token timeout.
    pub(crate) fn retune(&mut self, local: &mut Local, now: Instant) {
        let max = local.config.timing.token / 8;
        if let Some(forwarded) = &mut self.forwarded {
            forwarded.interval = forwarded.interval.min(max);
        }
        if local.timers.is_armed(Timer::TokenRetransmit) {
            local.arm_sooner(Timer::TokenRetransmit, now + max);
        }
    }

    /// A frame of a later visit shows that the token was passed on.
    pub(crate) fn note_progress(&mut self, local: &mut Local, now: Instant, turn: u64) {
        if let Some(forwarded) = &self.forwarded
            && turn >= forwarded.hop
        {
            let interval = forwarded.interval.max(local.token_overdue());
            local.timers.arm(Timer::TokenRetransmit, now + 4 * interval);
            self.note_ack(local, now);
        }
    }

    /// Ends the idle state, so that a token lost in the meantime is detected quickly.
    pub(crate) fn wake(&mut self, local: &mut Local, now: Instant) {
        self.idle_visits = 0;
        self.lap = None;
        if let Some(forwarded) = &mut self.forwarded {
            forwarded.interval = local.token_overdue();
            forwarded.unacked_since = None;
            let at = now + forwarded.interval;
            local.arm_sooner(Timer::TokenRetransmit, at);
        }
    }

    /// Stores a frame of this ring. Frames that name a non-member as the sender are dropped, which
    /// bounds the memory per sender.
    pub(crate) fn receive(&mut self, local: &mut Local, stored: Stored) -> Insertion {
        if stored.frame.ring == self.ring && !self.members.contains(&stored.frame.from) {
            local.stats.frames_dropped += 1;
            return Insertion::Outside;
        }
        // Only a member that has accepted the token of this one can assign the very next number.
        let before = stored.frame.seq.prev();
        let confirms = self.window.last_unconfirmed() == Some(before);
        let insertion = self.window.insert(stored);
        if confirms && insertion == Insertion::New {
            self.window.confirm(before);
        }
        planted!(self.plant, BypassRequeueAtOnce => self.requeue_late(local.me()));
        match insertion {
            Insertion::New => local.stats.frames_received += 1,
            Insertion::Known | Insertion::Outside => local.stats.frames_dropped += 1,
        }
        insertion
    }
}
