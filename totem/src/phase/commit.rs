//! Commit phase: the commit token passes all members twice. The first pass collects the state of
//! each member's old ring, the second one distributes it.
//!
//! A node uses a ring sequence only after it has been written to stable storage. Otherwise it could
//! form another ring with the same id after a restart (Totem §7, where the write follows later).

use alloc::boxed::Box;
use alloc::vec::Vec;

use crate::configuration::{Cause, Evidence};
use crate::ids::{NodeId, RingId, RingSeq, Seq};
use crate::instant::Instant;
use crate::local::{JoinSets, Local};
use crate::node_set::NodeSet;
use crate::phase::gather::Gather;
use crate::phase::recovery::Recovery;
use crate::phase::ring_state::RingState;
use crate::phase::{OldRing, Phase};
use crate::planted;
use crate::timers::Timer;
use crate::wire::{CommitToken, Departure, Entry, Join, MAX_RANGES, Origin, Packet, Signal};

/// A node that has agreed on the members of the next ring.
#[derive(Debug)]
pub(crate) struct Commit {
    old: OldRing,
    pub(crate) state: RingState,
    /// The join that led to the agreement, repeated for nodes that missed it.
    sets: JoinSets,
    token: CommitToken,
    stage: Stage,
}

/// State of the first pass.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Stage {
    /// Holds the token until the ring sequence is stored.
    Storing,
    /// Waits for the token to return. `received`: the successor has confirmed it.
    Forwarded { received: bool },
}

impl Commit {
    /// The representative creates the commit token.
    pub(crate) fn lead(
        local: &mut Local,
        now: Instant,
        old: OldRing,
        sets: JoinSets,
        seq: RingSeq,
    ) -> Phase {
        let members = &sets.candidates - &sets.failed;
        let ring = RingId { seq, representative: local.me() };
        let entries = members.into_iter().map(|node| Entry { node, origin: None }).collect();
        let first = local.config.limits.first;
        let token = CommitToken { ring, hop: 0, first, entries };
        Self::enter(local, now, old, sets, token)
    }

    /// Adds the state of this node to the commit token, and stores the sequence number of the ring.
    pub(crate) fn enter(
        local: &mut Local,
        now: Instant,
        old: OldRing,
        sets: JoinSets,
        mut token: CommitToken,
    ) -> Phase {
        local.timers.enter_phase();
        local.stats.commits += 1;
        if let Some(transition) = &mut local.transition {
            transition.agreed = now;
        }
        let (me, boot) = (local.me(), local.config.identity.boot);
        for entry in &mut token.entries {
            if entry.node == me {
                entry.origin = Some(origin(&old, boot));
            }
        }
        local.reserve_seq(now, token.ring.seq);
        let disk = local.disk_deadline().filter(|&at| at > now);
        let at = now + local.forming_timeout();
        local.timers.arm(Timer::TokenLoss, disk.map_or(at, |disk| disk.min(at)));
        let at = now + local.next_join_interval();
        local.timers.arm(Timer::Join, at);
        let state = RingState::new(local, token.ring, token.members(), token.first);
        let phase = Self { old, state, sets, token, stage: Stage::Storing };
        planted!(local.config.plant, StoreAfterSpeaking => {
            let seq = phase.token.ring.seq;
            return phase.on_stored(local, now, seq);
        });
        let durable = local.reserve.durable();
        phase.on_stored(local, now, durable)
    }

    /// Whether the token is on its first pass, with entries from all members before `me` and none
    /// after.
    pub(crate) fn is_first_visit(me: NodeId, token: &CommitToken) -> bool {
        let index = token.entries.iter().position(|entry| entry.node == me);
        index.is_some_and(|index| {
            index > 0
                && u32::try_from(index) == Ok(token.hop)
                && token.entries.iter().enumerate().all(|(i, e)| e.origin.is_some() == (i < index))
        })
    }

    /// Whether the token is on its second pass, with entries from all members.
    fn is_second_visit(&self, me: NodeId, token: &CommitToken) -> bool {
        let index = token.entries.iter().position(|entry| entry.node == me);
        let expected = index.map(|index| index + token.entries.len());
        token.ring == self.token.ring
            && token.is_complete()
            && token.members() == self.state.members
            && expected.is_some_and(|hop| u32::try_from(hop) == Ok(token.hop))
    }

    /// Members of the old ring.
    pub(crate) const fn old_members(&self) -> &NodeSet {
        &self.old.members
    }

    pub(crate) fn is_member(&self, node: NodeId) -> bool {
        self.state.members.contains(&node)
    }

    pub(crate) fn on_stored(mut self, local: &mut Local, now: Instant, seq: RingSeq) -> Phase {
        if self.stage != Stage::Storing || seq < self.token.ring.seq {
            return Phase::Commit(Box::new(self));
        }
        local.highest = local.highest.max(self.token.ring.seq);
        if self.state.is_alone() {
            return Recovery::enter(local, now, self.old, self.state, &self.token);
        }
        self.token.hop += 1;
        let hop = u64::from(self.token.hop);
        let packet = Packet::Commit(self.token.clone());
        self.state.forward_packet(local, now, &packet, hop);
        self.stage = Stage::Forwarded { received: false };
        Phase::Commit(Box::new(self))
    }

    pub(crate) fn on_commit(
        mut self,
        local: &mut Local,
        now: Instant,
        from: NodeId,
        mut token: CommitToken,
    ) -> Phase {
        if token.ring != self.token.ring {
            return Phase::Commit(Box::new(self));
        }
        confirm(local, from, &token);
        if !self.is_second_visit(local.me(), &token) || self.stage == Stage::Storing {
            return Phase::Commit(Box::new(self));
        }
        token.hop += 1;
        let hop = u64::from(token.hop);
        self.state.forward_packet(local, now, &Packet::Commit(token.clone()), hop);
        Recovery::enter(local, now, self.old, self.state, &token)
    }

    pub(crate) fn on_received(&mut self, local: &mut Local, from: NodeId, ring: RingId, hop: u32) {
        if ring == self.token.ring && hop == self.token.hop && from == self.state.successor() {
            self.stage = Stage::Forwarded { received: true };
            local.peers.note_reached(from);
            local.timers.disarm(Timer::TokenRetransmit);
        }
    }

    pub(crate) fn on_retransmit(&mut self, local: &mut Local, now: Instant) {
        self.state.retransmit(local, now);
    }

    pub(crate) fn on_join_timer(&mut self, local: &mut Local, now: Instant) {
        local.send_join(self.sets.clone());
        let at = now + local.next_join_interval();
        local.timers.arm(Timer::Join, at);
    }

    /// A member that gathers again ends the commit phase for all. A join with the agreed members is
    /// only a repetition.
    pub(crate) fn on_join(
        self,
        local: &mut Local,
        now: Instant,
        from: NodeId,
        join: Join,
    ) -> Phase {
        let repeated = join.proposed() == self.state.members && join.highest < self.token.ring.seq;
        match why_gather(local, now, &self.state, from, &join) {
            Some(Cause::Gathering(_)) if repeated => Phase::Commit(Box::new(self)),
            Some(cause) => self.gather(local, now, cause).after_join(local, now, from, join),
            None => Phase::Commit(Box::new(self)),
        }
    }

    /// The commit token did not return. If the successor never confirmed it, unicast to this node
    /// does not work, although multicast does. The node is held down until that changes.
    pub(crate) fn on_lost(self, local: &mut Local, now: Instant) -> Phase {
        if self.stage == (Stage::Forwarded { received: false }) {
            local.peers.note_unreachable(now, self.state.successor());
        }
        self.gather(local, now, Cause::CommitLost)
    }

    pub(crate) fn gather(self, local: &mut Local, now: Instant, cause: Cause) -> Phase {
        Gather::enter(local, now, self.old, cause, &self.state.members)
    }
}

impl Phase {
    /// Passes on the join of a restarted node. A goodbye has already been processed.
    pub(crate) fn after_join(
        self,
        local: &mut Local,
        now: Instant,
        from: NodeId,
        join: Join,
    ) -> Self {
        if join.leaving { self } else { self.replay_join(local, now, from, join) }
    }
}

/// Whether a join ends the formation of a ring, because a member left, restarted, or gathers again.
/// The caller ignores [`Cause::Gathering`] if the join was sent before the agreement.
pub(crate) fn why_gather(
    local: &mut Local,
    now: Instant,
    state: &RingState,
    from: NodeId,
    join: &Join,
) -> Option<Cause> {
    let known_boot = local.peers.boot(from);
    if !local.peers.note_join(now, from, join) || !state.members.contains(&from) {
        return None;
    }
    let departure = if join.leaving {
        Departure { boot: join.boot, evidence: Evidence::Left }
    } else if join.boot > known_boot && known_boot != 0 {
        Departure { boot: known_boot, evidence: Evidence::Restarted }
    } else {
        return Some(Cause::Gathering(from));
    };
    local.departures.insert(from, departure);
    Some(Cause::Departed(from))
}

/// Confirms the commit token to its sender.
pub(crate) fn confirm(local: &mut Local, from: NodeId, token: &CommitToken) {
    local.send_signal(from, Signal::CommitReceived(token.ring, token.hop));
}

/// State of this node's old ring, for the commit token.
fn origin(old: &OldRing, boot: u64) -> Origin {
    let none = (Seq::default(), Seq::default(), Seq::default(), Vec::new());
    let obliged = old.obligations();
    let window = &old.window;
    let (aru, high, delivered, have) = if old.id.is_some() {
        (window.aru(), window.high(), window.delivered(), window.beyond_aru(MAX_RANGES))
    } else {
        none
    };
    Origin { boot, old: old.id, aru, high, delivered, have, obliged }
}

/// Members of the new ring that come from the same old ring `old`: those of the transitional
/// configuration.
pub(crate) fn transitional(token: &CommitToken, old: Option<RingId>) -> Vec<(NodeId, &Origin)> {
    let origin = token.entries.iter().filter_map(|e| Some((e.node, e.origin.as_ref()?)));
    origin.filter(|(_, origin)| old.is_some() && origin.old == old).collect()
}

pub(crate) fn ids(transitional: &[(NodeId, &Origin)]) -> NodeSet {
    transitional.iter().map(|&(node, _)| node).collect()
}
