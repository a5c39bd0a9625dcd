//! The token during a bypass: its start, its stages, and its path around the absent member.
//!
//! P, X and S follow each other on the ring, and X is silent. P sends the token that it gave to X
//! to S, too. Two facts make that safe at any moment:
//!
//! - **The hop decides races.** A member accepts one token in each rotation. So one of two rival
//!   tokens ends within two hops, before anything is decided.
//! - **No sequence number is used twice.** P reserves all numbers that X may have assigned. A skip
//!   frame later passes over those that no other member has received.

use alloc::vec::Vec;

use bytes::Bytes;

use super::RingState;
use crate::flow::Contribution;
use crate::ids::NodeId;
use crate::instant::Instant;
use crate::local::Local;
use crate::output::{Attempt, Destination};
use crate::planted;
use crate::window::Stored;
use crate::wire::{Absence, Body, Bypass, DraftFrame, Frame, Guard, Packet, Stage, Token};

/// With fewer members, no second copy of a frame would be left.
const MIN_MEMBERS: usize = 3;

/// The tokens of a ring with a bypass may be this many spans ahead of a member. One that returns
/// can be a span and a half behind, and the others have added up to another span.
const MAX_SPANS_AHEAD: u32 = 3;

impl RingState {
    pub(crate) const fn has_members_for_bypass(&self) -> bool {
        self.members.len() >= MIN_MEMBERS
    }

    pub(super) fn max_assigned_for(&self, token: &Token) -> u32 {
        if token.bypass == Bypass::Off { self.max_assigned } else { MAX_SPANS_AHEAD * self.span }
    }

    /// Whether a correct member can send these fields to this one.
    pub(super) fn is_plausible(&self, bypass: Bypass) -> bool {
        let is_me = |node| self.next_after(node) == self.successor;
        let is_valid = |Absence { node, stage, .. }| {
            self.members.contains(&node) && !(stage == Stage::Collecting && is_me(node))
        };
        bypass == Bypass::Off
            || self.has_members_for_bypass() && bypass.absence().is_none_or(is_valid)
    }

    pub(super) fn next_after(&self, node: NodeId) -> NodeId {
        let next = self.members.iter().nth(self.members.rank(node) + 1).or(self.members.first());
        *next.expect("this node is a member")
    }

    /// Whether the members that the token visits seem to have all frames.
    pub(super) fn is_complete(&self, token: &Token) -> bool {
        match token.bypass.stage() {
            None => token.aru == token.seq,
            Some(Stage::Skipping) => self.window.aru() == token.seq,
            Some(Stage::Collecting | Stage::Back) => false,
        }
    }

    /// Whether the frames that are kept for an absent member leave no room for new ones.
    pub(crate) fn is_full_during_bypass(&self, token: &Token) -> bool {
        token.bypass.absent().is_some()
            && token.seq.distance_from(self.window.released()) >= self.span
    }

    // -- arrival ----------------------------------------------------------------------------

    /// Applies the bypass fields of a token that has just been accepted, and advances them.
    pub(crate) fn follow_bypass(&mut self, local: &mut Local, token: &mut Token) {
        let me = local.me();
        self.window.set_limit(None);
        self.room = u32::MAX;
        if token.bypass != Bypass::Off {
            self.room = local.config.limits.stay();
            self.max_assigned = self.max_assigned_for(token);
            self.window.widen(self.max_assigned + self.span);
        }
        if let Some(absence) = token.bypass.absence() {
            token.bypass = self.advance(local, absence);
        }
        self.window.confirm(token.seq);
        if !planted!(self.plant, BypassLateKept) {
            // Their sender will send them again under new numbers.
            self.window.take_late(|sender| sender != me);
        }
        self.bypass = token.bypass;
    }

    fn advance(&mut self, local: &mut Local, absence: Absence) -> Bypass {
        let is_absent = absence.node == local.me();
        let at = |stage| Bypass::Active(Absence { stage, ..absence });
        if absence.stage == Stage::Collecting {
            // The token has forgotten the load, because that of the absent member would stay on it.
            self.contribution = Contribution::default();
            if absence.node != self.successor {
                if !planted!(self.plant, BypassSendsInCollect) {
                    self.room = 0;
                }
                return Bypass::Active(self.freeze(absence));
            }
            let packet = self.store_skip(absence);
            local.send_bytes(Destination::Everyone, packet);
            self.last_assigned = Some(absence.skip);
            return at(Stage::Skipping);
        }
        if absence.skip.after(self.window.aru()) {
            self.store_skip(absence);
        }
        if !is_absent {
            return Bypass::Active(absence);
        }
        if absence.stage == Stage::Back {
            // All members have the skip frame, and have dropped the frames that it passes over.
            return Bypass::Ready;
        }
        // The predecessor may send this token past this member again, so it assigns nothing.
        if !planted!(self.plant, BypassSendsOnReturn) {
            self.room = 0;
        }
        // No member has accepted the last token of this one, so that pass makes no frame safe.
        if !planted!(self.plant, BypassLostPassCounts) {
            self.passed_aru = self.window.safe();
        }
        self.contribution = Contribution::default();
        at(Stage::Back)
    }

    /// Raises `keep` over the stored frames. Later ones wait until the next token has arrived.
    fn freeze(&mut self, absence: Absence) -> Absence {
        let mut keep = self.window.end_of_run(absence.keep, absence.skip.prev());
        if planted!(self.plant, BypassNoCollect) && absence.node != self.successor {
            keep = absence.keep;
        }
        if !planted!(self.plant, BypassNoFreeze) {
            self.window.set_limit(Some(keep));
        }
        Absence { keep, ..absence }
    }

    /// Stores the skip frame that the token describes, and returns its packet.
    fn store_skip(&mut self, Absence { node, keep, skip, .. }: Absence) -> Bytes {
        let (ring, from, body) = (self.ring, self.predecessor(node), Body::Skip(keep));
        let frame = Frame { ring, seq: skip, from, turn: 0, safe: false, guard: Guard::On, body };
        let packet = frame.encode();
        self.window.insert(Stored::new(frame, packet.clone()));
        packet
    }

    // -- visit ------------------------------------------------------------------------------

    /// Limits the frames that this member assigns before it passes the token on.
    pub(crate) fn limit_room(&mut self, frames: u32) {
        self.room = self.room.min(frames);
    }

    pub(super) fn requeue_late(&mut self, me: NodeId) {
        self.again.extend(self.window.take_late(|sender| sender == me));
    }

    /// Assigns new numbers to the own frames that were passed over. Flow control does not apply:
    /// they are those of one stay, and must precede all other frames of this member.
    pub(super) fn assign_late(&mut self, me: NodeId, token: &mut Token) -> Vec<Bytes> {
        let mut packets = Vec::new();
        if self.room == 0 || token.bypass == Bypass::Off {
            return packets;
        }
        self.requeue_late(me);
        for Frame { safe, guard, body, .. } in core::mem::take(&mut self.again) {
            let (Body::Data(payload), 1..) = (body, self.room) else { continue };
            let draft = DraftFrame { safe, guard, ..DraftFrame::with_payload(&payload) };
            packets.push(self.assign(me, token, draft));
        }
        packets
    }

    // -- departure --------------------------------------------------------------------------

    /// Sends the token to the member after the absent successor.
    pub(crate) fn forward_past_successor(
        &mut self,
        local: &mut Local,
        now: Instant,
        token: &Token,
    ) {
        let onward = self.pass(token);
        self.send_past_successor(local, now, onward.clone(), onward);
    }

    /// Sends the token that the successor got to the member after it, too. Returns `false` if the
    /// rules do not allow that.
    pub(crate) fn bypass_successor(&mut self, local: &mut Local, now: Instant) -> bool {
        let direct = self.forwarded.as_ref().filter(|forwarded| forwarded.to == self.successor);
        let Some(Ok(Packet::Token(sent))) = direct.map(|it| Packet::decode(&it.packet)) else {
            return false;
        };
        let is_offer = sent.bypass.absent() == Some(self.successor);
        let rival = if is_offer { Some(sent.clone()) } else { self.start_bypass(local, &sent) };
        let Some(rival) = rival else { return false };
        // An idle ring stays idle if the rival loses. This member must not expect the token sooner
        // than the others pass it on, or its retransmissions would suggest a broken path.
        self.bypass = rival.bypass;
        self.send_past_successor(local, now, sent, rival);
        true
    }

    /// The token of the collecting rotation.
    fn start_bypass(&mut self, local: &Local, sent: &Token) -> Option<Token> {
        let is_ready = match sent.bypass.stage() {
            None => sent.bypass == Bypass::Ready,
            Some(Stage::Collecting) => false,
            Some(Stage::Skipping) => planted!(self.plant, BypassTwoAbsent),
            Some(Stage::Back) => planted!(self.plant, BypassNextEarly),
        };
        let skip = sent.seq.add(local.config.limits.stay() + 1);
        let fits = skip.distance_from(self.window.released()) <= self.span;
        if !(is_ready && fits && local.may_bypass) {
            return None;
        }
        let (node, stage) = (self.successor, Stage::Collecting);
        let bypass = Bypass::Active(self.freeze(Absence { node, stage, keep: sent.seq, skip }));
        let mut token = Token { seq: skip, sent: 0, backlog: 0, bypass, ..sent.clone() };
        if !planted!(self.plant, BypassAruMoves) {
            // Only its setter raises the aru, so no further frame becomes safe or is released.
            (token.aru, token.aru_setter) = (self.window.safe(), Some(node));
        }
        self.passed_aru = token.aru;
        Some(token)
    }

    /// Both tokens have the hop of the successor.
    fn send_past_successor(
        &mut self,
        local: &mut Local,
        now: Instant,
        direct: Token,
        rival: Token,
    ) {
        let hop = rival.hop + 1;
        self.forward_packet(local, now, &Packet::Token(Token { hop, ..rival }), hop);
        if let Some(forwarded) = &mut self.forwarded {
            forwarded.for_absent = Some(Packet::Token(direct).encode());
        }
    }

    /// Sends the token to the absent successor, too, if the way past it seems to be broken.
    pub(crate) fn offer_stuck_token(&self, local: &mut Local) {
        let stuck = self.forwarded.as_ref().filter(|forwarded| forwarded.is_resent);
        if let Some(packet) = stuck.and_then(|forwarded| forwarded.for_absent.clone()) {
            local.send_to_both_ports(self.successor, packet, Attempt::after(1));
        }
    }
}
