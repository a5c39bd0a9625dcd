//! The protocol state machine: which phase handles which event, and how (Totem §4, figure 3).
//!
//! The `match` expressions have no wildcard arms, so the compiler finds every combination that is
//! not handled. Leaving a phase consumes its value, so no outdated state can remain.

mod bypass;
pub(crate) mod commit;
pub(crate) mod gather;
pub(crate) mod operational;
mod pause_grace;
mod ration;
pub(crate) mod recovery;
pub(crate) mod ring_state;
mod stall;

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use core::time::Duration;

use commit::Commit;
use gather::Gather;
use operational::Operational;
use recovery::Recovery;

use crate::configuration::{Cause, Evidence};
use crate::ids::{NodeId, RingId, RingSeq, Seq};
use crate::instant::Instant;
use crate::local::Local;
use crate::node_set::NodeSet;
use crate::timers::Timer;
use crate::window::{Stored, Window};
use crate::wire::{Beacon, CommitToken, Join, Token};

/// A decoded packet, a timeout, or another event for the current phase.
#[derive(Debug)]
pub(crate) enum PhaseEvent {
    Token(Token),
    Frame(Stored),
    Join(NodeId, Join),
    Commit(NodeId, CommitToken),
    CommitReceived(NodeId, RingId, u32),
    Beacon(NodeId, Beacon),
    HoldCancel(RingId),
    Receipt(NodeId, RingId, Seq),
    /// See [`crate::Input::FalseAlarm`].
    FalseAlarm,
    /// This node answered a unicast probe for the first time, or again after a token loss.
    Answered(NodeId),
    /// A suspected node is proven dead.
    Departed(NodeId, Evidence),
    /// The application queued a message or opened the data lane.
    Work,
    Stored(RingSeq),
    Timer(Timer),
}

/// The current phase. Boxed, because each step moves it.
#[derive(Debug)]
pub(crate) enum Phase {
    Gather(Box<Gather>),
    Commit(Box<Commit>),
    Recovery(Box<Recovery>),
    Operational(Box<Operational>),
    /// This node sent its goodbye, and will repeat it this many times.
    Left(u32),
}

/// The previous ring, while the next one is being formed.
#[derive(Debug)]
pub(crate) struct OldRing {
    /// `None` before the first ring.
    pub(crate) id: Option<RingId>,
    /// Members of the old ring.
    pub(crate) members: NodeSet,
    /// Frames of the old ring.
    pub(crate) window: Window,
    /// Members whose messages this node must deliver on any later ring, because other nodes may
    /// already rely on it (the obligation set of Moser et al., ICDCS 1994, step 5).
    pub(crate) obliged: NodeSet,
    /// When all members were last known to be alive.
    pub(crate) last_alive: Instant,
    /// Later answers of single members, if they were probed while the token was missing.
    pub(crate) heard: BTreeMap<NodeId, Instant>,
    /// Value of `Local::paused` when the token last arrived.
    pub(crate) paused: Duration,
    /// Members that did not answer the probes sent shortly before the token was declared lost.
    /// `None` if no probes were sent.
    pub(crate) unresponsive: Option<NodeSet>,
}

impl OldRing {
    /// State before the first ring.
    pub(crate) const fn none(now: Instant) -> Self {
        let window = Window::new(Seq::new(0), 0);
        Self {
            id: None,
            members: NodeSet::new(),
            window,
            obliged: NodeSet::new(),
            last_alive: now,
            heard: BTreeMap::new(),
            paused: Duration::ZERO,
            unresponsive: None,
        }
    }

    /// The obligation set as a bit mask for the commit token. The lowest bit is the member with the
    /// lowest id.
    pub(crate) fn obligations(&self) -> u128 {
        let bits = self.members.iter().enumerate();
        let bits = bits.filter(|(_, node)| self.obliged.contains(node));
        bits.fold(0, |mask, (index, _)| mask | 1 << index)
    }

    /// Converts a bit mask of a commit token to members.
    pub(crate) fn obliged_by(&self, obligations: u128) -> NodeSet {
        let bits = self.members.iter().enumerate();
        bits.filter(|(index, _)| obligations >> index & 1 == 1).map(|(_, &node)| node).collect()
    }
}

impl Phase {
    /// Name for status reports.
    pub(crate) const fn name(&self) -> &'static str {
        match self {
            Self::Gather(_) => "gather",
            Self::Commit(_) => "commit",
            Self::Recovery(_) => "recovery",
            Self::Operational(_) => "operational",
            Self::Left(_) => "left",
        }
    }

    /// Leaves the ring and forms one of this node alone.
    pub(crate) fn isolate(self, local: &mut Local, now: Instant) -> Self {
        let phase = match self {
            Self::Operational(phase) => phase.gather(local, now, Cause::Started),
            Self::Gather(phase) => phase.restart(local, now, Cause::Started),
            Self::Commit(phase) => phase.gather(local, now, Cause::Started),
            Self::Recovery(phase) => phase.gather(local, now, Cause::Started),
            Self::Left(repeats) => return Self::Left(repeats),
        };
        match phase {
            Self::Gather(phase) => phase.go_alone(local, now),
            // The ring had no other members.
            alone
            @ (Self::Commit(_) | Self::Recovery(_) | Self::Operational(_) | Self::Left(_)) => alone,
        }
    }

    /// Processes one event and returns the next phase.
    pub(crate) fn step(self, local: &mut Local, now: Instant, event: PhaseEvent) -> Self {
        match self {
            Self::Operational(phase) => phase.step(local, now, event),
            Self::Gather(phase) => phase.step(local, now, event),
            Self::Commit(phase) => phase.step(local, now, event),
            Self::Recovery(phase) => phase.step(local, now, event),
            Self::Left(repeats) => gather::step_left(repeats, local, now, &event),
        }
    }
}

impl Operational {
    fn step(mut self: Box<Self>, local: &mut Local, now: Instant, event: PhaseEvent) -> Phase {
        match event {
            PhaseEvent::Token(token) => return self.on_token(local, now, token),
            PhaseEvent::Frame(stored) => return self.on_frame(local, now, stored),
            PhaseEvent::Join(from, join) => return self.on_join(local, now, from, join),
            PhaseEvent::Beacon(from, beacon) => return self.on_beacon(local, now, from, &beacon),
            PhaseEvent::Departed(node, _) if self.is_member(node) => {
                return self.gather(local, now, Cause::Departed(node));
            }
            PhaseEvent::Timer(Timer::TokenLoss) => return self.on_token_loss(local, now),
            PhaseEvent::Answered(node) => self.on_answered(local, now, node),
            PhaseEvent::HoldCancel(ring) => self.on_hold_cancel(local, now, ring),
            PhaseEvent::Receipt(from, ring, seq) => self.on_receipt(local, from, ring, seq),
            PhaseEvent::FalseAlarm => self.bypass_successor(local, now),
            PhaseEvent::Timer(Timer::Bypass) => self.on_bypass_timer(local, now),
            PhaseEvent::Work => self.on_work(local, now),
            PhaseEvent::Timer(Timer::Hold) => self.on_hold(local, now),
            PhaseEvent::Timer(Timer::TokenRetransmit) => self.on_retransmit(local, now),
            PhaseEvent::Timer(Timer::Beacon) => self.on_beacon_timer(local, now),
            // Only gathering nodes accept a commit token. Departures of non-members do not matter,
            // and the other timers are not armed here.
            PhaseEvent::Commit(..)
            | PhaseEvent::CommitReceived(..)
            | PhaseEvent::Departed(..)
            | PhaseEvent::Stored(_)
            | PhaseEvent::Timer(
                Timer::Join | Timer::Consensus | Timer::Probe | Timer::Leave | Timer::Negotiate,
            ) => {}
        }
        Phase::Operational(self)
    }
}

impl Gather {
    fn step(mut self: Box<Self>, local: &mut Local, now: Instant, event: PhaseEvent) -> Phase {
        match event {
            PhaseEvent::Join(from, join) => {
                self.on_join(local, now, from, join);
                return self.conclude_soon(local, now);
            }
            PhaseEvent::Beacon(from, beacon) => {
                local.reserve_seq(now, beacon.ring.seq.next());
                local.peers.note_beacon(now, from, &beacon);
                return self.conclude_soon(local, now);
            }
            PhaseEvent::Answered(_) => return self.conclude_soon(local, now),
            PhaseEvent::Commit(from, token) => return self.on_commit(local, now, from, token),
            PhaseEvent::Frame(stored) => {
                self.on_frame(local, stored);
                return Phase::Gather(self);
            }
            PhaseEvent::Departed(node, evidence) => self.on_departed(local, node, evidence),
            PhaseEvent::Timer(Timer::Join) => self.on_join_timer(local, now),
            PhaseEvent::Timer(Timer::TokenLoss) => {
                return self.restart(local, now, Cause::CommitLost);
            }
            // Tokens belong to an old ring, or to one that this node has not joined yet. Messages
            // of the application wait in the backlog.
            PhaseEvent::Token(_)
            | PhaseEvent::CommitReceived(..)
            | PhaseEvent::HoldCancel(_)
            | PhaseEvent::Receipt(..)
            | PhaseEvent::FalseAlarm
            | PhaseEvent::Work
            | PhaseEvent::Stored(_)
            // A deadline has passed. The evaluation below takes it into account.
            | PhaseEvent::Timer(
                Timer::TokenRetransmit
                | Timer::Hold
                | Timer::Consensus
                | Timer::Beacon
                | Timer::Bypass
                | Timer::Probe
                | Timer::Leave
                | Timer::Negotiate,
            ) => {}
        }
        self.conclude(local, now)
    }
}

impl Commit {
    fn step(mut self, local: &mut Local, now: Instant, event: PhaseEvent) -> Phase {
        match event {
            PhaseEvent::Commit(from, token) => return self.on_commit(local, now, from, token),
            PhaseEvent::Join(from, join) => return self.on_join(local, now, from, join),
            PhaseEvent::Stored(seq) => return self.on_stored(local, now, seq),
            PhaseEvent::Departed(node, _) if self.is_member(node) => {
                return self.gather(local, now, Cause::Departed(node));
            }
            PhaseEvent::Timer(Timer::TokenLoss) => return self.on_lost(local, now),
            PhaseEvent::CommitReceived(from, ring, hop) => self.on_received(local, from, ring, hop),
            PhaseEvent::Beacon(from, beacon) => local.peers.note_beacon(now, from, &beacon),
            PhaseEvent::Timer(Timer::TokenRetransmit) => self.on_retransmit(local, now),
            PhaseEvent::Timer(Timer::Join) => self.on_join_timer(local, now),
            // The commit token already lists the frames of the old ring that this node has. More of
            // them follow in the recovery phase, and so do frames of the new ring that arrived too
            // early.
            PhaseEvent::Token(_)
            | PhaseEvent::Frame(_)
            | PhaseEvent::Answered(_)
            | PhaseEvent::Departed(..)
            | PhaseEvent::HoldCancel(_)
            | PhaseEvent::Receipt(..)
            | PhaseEvent::FalseAlarm
            | PhaseEvent::Work
            | PhaseEvent::Timer(
                Timer::Hold
                | Timer::Consensus
                | Timer::Beacon
                | Timer::Bypass
                | Timer::Probe
                | Timer::Leave
                | Timer::Negotiate,
            ) => {}
        }
        Phase::Commit(Box::new(self))
    }
}

impl Recovery {
    fn step(mut self, local: &mut Local, now: Instant, event: PhaseEvent) -> Phase {
        match event {
            PhaseEvent::Token(token) => return self.on_token(local, now, token),
            PhaseEvent::Commit(from, token) => return self.on_commit(local, now, from, &token),
            PhaseEvent::Join(from, join) => return self.on_join(local, now, from, join),
            PhaseEvent::Departed(node, _) if self.is_member(node) => {
                return self.gather(local, now, Cause::Departed(node));
            }
            PhaseEvent::Timer(Timer::TokenLoss) => {
                return self.gather(local, now, Cause::RecoveryLost);
            }
            PhaseEvent::Frame(stored) => self.on_frame(local, now, stored),
            PhaseEvent::CommitReceived(from, ring, hop) => self.on_received(local, from, ring, hop),
            PhaseEvent::Beacon(from, beacon) => local.peers.note_beacon(now, from, &beacon),
            PhaseEvent::Timer(Timer::TokenRetransmit) => self.on_retransmit(local, now),
            PhaseEvent::Answered(_)
            | PhaseEvent::Departed(..)
            | PhaseEvent::HoldCancel(_)
            | PhaseEvent::Receipt(..)
            | PhaseEvent::FalseAlarm
            | PhaseEvent::Work
            | PhaseEvent::Stored(_)
            | PhaseEvent::Timer(
                Timer::Hold
                | Timer::Join
                | Timer::Consensus
                | Timer::Beacon
                | Timer::Bypass
                | Timer::Probe
                | Timer::Leave
                | Timer::Negotiate,
            ) => {}
        }
        Phase::Recovery(Box::new(self))
    }
}
