//! Gather phase: nodes exchange joins until they agree on the members of the next ring.
//!
//! Each node recomputes its fail set from current information: the packets that it receives, the
//! reachability reported by other nodes, and proofs of departure. Nodes with the same information
//! get the same set, even if they started to gather at different times. In the paper the fail set
//! only grows, and nodes that gather out of step fail each other forever. Only proofs and the last
//! resort are final here, which bounds the duration of the phase.

mod agreement;
mod reachability;
mod relays;

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use core::time::Duration;

use crate::clique::nameable;
use crate::configuration::{Cause, Evidence};
use crate::ids::{NodeId, RingSeq};
use crate::instant::Instant;
use crate::local::{JoinSets, Local, Transition};
use crate::node_set::NodeSet;
use crate::output::Event;
use crate::pause::ClockReading;
use crate::phase::commit::{Commit, confirm};
use crate::phase::{OldRing, Phase, PhaseEvent};
use crate::planted;
use crate::timers::Timer;
use crate::window::Stored;
use crate::wire::{CommitToken, Departure, Join};

/// Number of repetitions of a goodbye.
const GOODBYES: u32 = 2;

/// Additional delay of evaluations and joins for each candidate above a small cluster. All nodes
/// have news at the same time, and each must process the joins of all others.
const PER_CANDIDATE: Duration = Duration::from_micros(50);

/// A node that is looking for the members of the next ring.
#[derive(Debug)]
pub(crate) struct Gather {
    old: OldRing,
    candidates: NodeSet,
    /// Candidates that are currently left out.
    failed: NodeSet,
    /// The last resort was reached: this node forms a ring by itself and merges with others later.
    alone: bool,
    /// This node left its ring because its disk would have kept the others from forming a new one.
    disk_blocked: bool,
    /// Pause grace for silent members of the old ring.
    grace: Option<Duration>,
    /// Latest join of each candidate.
    joins: BTreeMap<NodeId, LastJoin>,
    entered: Instant,
    /// When the last candidate was added.
    last_addition: Instant,
    /// When the reachability of all candidates was final, if that was before the settle time.
    settled_early: Option<Instant>,
    /// It is certain which remaining members are alive and which are unresponsive, so the
    /// reachability can be determined quickly.
    prompt: bool,
    /// Members that did not answer probes before the token timeout.
    unresponsive: NodeSet,
    /// When a candidate or this node last sent a join with new content.
    last_change: Instant,
    /// When this node last waited for a silent candidate that may only be slow.
    last_wait: Instant,
    /// Last join of this node, and the number of its repetitions.
    sent: JoinSets,
    repeated: u32,
    /// Packets have arrived since the last evaluation.
    stale: bool,
}

/// Latest join of a candidate.
#[derive(Debug)]
struct LastJoin {
    /// Time of arrival.
    at: Instant,
    join: Join,
    /// Members that the sender proposes.
    proposed: NodeSet,
    /// Number of further joins with the same reachability.
    repeated: u32,
}

impl LastJoin {
    fn new(at: Instant, join: Join) -> Self {
        Self { at, proposed: join.proposed(), join, repeated: 0 }
    }

    /// Whether `join` repeats the same sets.
    fn is(&self, join: &Join) -> bool {
        let before = &self.join;
        (&before.candidates, &before.failed, &before.heard)
            == (&join.candidates, &join.failed, &join.heard)
    }
}

impl Gather {
    /// Starts to gather with the members of the old ring and the `invited` nodes.
    pub(crate) fn enter(
        local: &mut Local,
        now: Instant,
        mut old: OldRing,
        cause: Cause,
        invited: &NodeSet,
    ) -> Phase {
        local.timers.enter_phase();
        local.backlog.shut_data();
        local.stats.gathers += 1;
        local.stats.note(cause);
        local.begin_transition(now, &old.members, cause, invited);
        if old.id.is_some() {
            let last_alive = ClockReading { at: old.last_alive, paused: old.paused };
            local.pauses.ring_ended(&old.members, last_alive);
        }
        let grace = local.grace();
        let mut candidates = &old.members | invited;
        candidates.insert(local.me());
        let asked = old.unresponsive.take();
        let in_doubt =
            asked.is_none() && now.since(old.last_alive) >= local.config.timing.token / 2;
        let unresponsive = asked.unwrap_or_default();
        let prompt = old.id.is_some()
            && (!unresponsive.is_empty() || Self::is_prompt(local, now.since(old.last_alive)));
        let mut phase = Self {
            old,
            candidates,
            failed: NodeSet::new(),
            alone: false,
            disk_blocked: cause == Cause::Disk,
            grace,
            joins: BTreeMap::new(),
            entered: now,
            last_addition: now,
            settled_early: None,
            prompt,
            unresponsive,
            last_change: now,
            last_wait: now,
            sent: JoinSets::default(),
            repeated: 0,
            stale: false,
        };
        if in_doubt {
            local.reprobe_all(now);
        }
        phase.evaluate(local, now);
        if cause == Cause::Unheard {
            // The multicasts of this node may be lost, and the others would wait for a token that
            // does not return. So the join is also sent by unicast. Unicast proves nothing about
            // multicast, so this join claims that the node receives nobody.
            let heard = NodeSet::from([local.me()]);
            let sets = JoinSets { heard, ..phase.sets(local, now) };
            local.send_join_to(&phase.old.members, sets);
        }
        phase.announce(local, now);
        Box::new(phase).conclude(local, now)
    }

    /// Gathers again after an agreement that did not lead to a ring.
    pub(crate) fn restart(self, local: &mut Local, now: Instant, cause: Cause) -> Phase {
        let proposed = self.proposed();
        Self::enter(local, now, self.old, cause, &proposed)
    }

    /// Members of the old ring.
    pub(crate) const fn old_members(&self) -> &NodeSet {
        &self.old.members
    }

    /// When all of them were last known to be alive.
    pub(crate) const fn last_alive(&self) -> Instant {
        self.old.last_alive
    }

    fn proposed(&self) -> NodeSet {
        &self.candidates - &self.failed
    }

    // -- sending joins ----------------------------------------------------------------------

    fn sets(&self, local: &Local, now: Instant) -> JoinSets {
        let alone = NodeSet::from([local.me()]);
        let heard = || nameable(local.peers.reachable_since(now, self.entered), &self.candidates);
        let blocked = self.is_disk_blocked(local, now);
        let mut sets = JoinSets {
            leaving: false,
            highest: local.highest,
            candidates: self.candidates.clone(),
            failed: self.failed.clone(),
            heard: if blocked { alone.clone() } else { heard() },
        };
        if blocked && self.old.id.is_none() {
            // No other node expects this one yet, and none should wait for it.
            (sets.candidates, sets.failed) = (alone, NodeSet::new());
        }
        sets
    }

    fn announce(&mut self, local: &mut Local, now: Instant) {
        let sets = self.sets(local, now);
        if sets != self.sent {
            self.last_change = now;
        }
        self.count_repeat(&sets);
        self.sent = sets;
        local.send_join(self.sent.clone());
        let at = self.next_join_at(local, now);
        local.timers.arm(Timer::Join, at);
    }

    /// Sends the next join soon if its content has changed.
    fn announce_changes(&mut self, local: &mut Local, now: Instant) {
        if self.sent != self.sets(local, now) {
            let at = now + local.short_delay() + self.crowd_delay();
            local.arm_sooner(Timer::Join, at);
        }
    }

    pub(crate) fn on_join_timer(&mut self, local: &mut Local, now: Instant) {
        self.announce(local, now);
        self.probe_silent(local, now);
    }

    // -- receiving joins --------------------------------------------------------------------

    pub(crate) fn on_join(&mut self, local: &mut Local, now: Instant, from: NodeId, join: Join) {
        // Reserve the ring sequence now, so that the disks of all nodes write in parallel and not
        // one after the other when the commit token arrives.
        local.reserve_seq(now, join.highest.next());
        let known_boot = local.peers.boot(from);
        if !local.peers.note_join(now, from, &join) {
            return;
        }
        if join.leaving {
            let departure = Departure { boot: join.boot, evidence: Evidence::Left };
            local.note_departure(from, departure);
            self.joins.remove(&from);
            return;
        }
        if join.boot > known_boot && self.old.members.contains(&from) && known_boot != 0 {
            let departure = Departure { boot: known_boot, evidence: Evidence::Restarted };
            local.departures.entry(from).or_insert(departure);
            local.note_evidence(from, Evidence::Restarted);
        }
        local.refute_departure(from);
        self.apply_join(local, now, from, join);
        self.ignore_disk_blocked(local, now);
    }

    /// Processes a join: proofs of departure, new candidates, and the reachability and proposal of
    /// its sender.
    fn apply_join(&mut self, local: &mut Local, now: Instant, from: NodeId, join: Join) {
        let me = local.me();
        for (&node, &departure) in &join.departures {
            if node != me && self.candidates.contains(&node) {
                local.note_reported_departure(node, departure);
            }
        }
        planted!(local.config.plant, DeadKeptByOthers => {
            self.old.heard.extend(join.candidates.iter().map(|&node| (node, now)));
        });
        let mutual = join.heard.contains(&me) || join.candidates.contains(&me);
        if !self.candidates.contains(&from) && !mutual {
            return;
        }
        if let Some(last) = self.joins.get_mut(&from)
            && last.is(&join)
        {
            last.repeat(now, join);
            return;
        }
        let before = self.candidates.len();
        let room = local.config.limits.members;
        for node in core::iter::once(from).chain(&join.candidates - &self.candidates) {
            if self.candidates.len() < room {
                self.candidates.insert(node);
            }
        }
        if self.candidates.len() > before {
            (self.last_addition, self.settled_early) = (now, None);
            // The others have yet to receive the new candidates.
            self.joins.values_mut().for_each(|last| last.repeated = 0);
        } else if self.starts_gathering(from, &join) && now >= self.settled_at(local) {
            // The sender and the other nodes need time to receive each other's joins.
            (self.last_addition, self.settled_early) = (now, None);
        }
        if self.candidates.contains(&from) {
            self.last_change = now;
            let mut last = LastJoin::new(now, join);
            if let Some(before) = self.joins.get(&from) {
                last.inherit(before);
            }
            self.joins.insert(from, last);
        }
    }

    /// Whether the sender has just started to gather: this is its first join, or it was on another
    /// ring since its last one.
    fn starts_gathering(&self, from: NodeId, join: &Join) -> bool {
        self.joins.get(&from).is_none_or(|last| last.join.highest < join.highest)
    }

    pub(crate) fn on_departed(&mut self, local: &mut Local, node: NodeId, evidence: Evidence) {
        local.note_evidence(node, evidence);
        self.joins.remove(&node);
    }

    /// Delivers a late frame of the old ring, whose configuration is still in force.
    pub(crate) fn on_frame(&mut self, local: &mut Local, stored: Stored) {
        let (ring, from) = (stored.frame.ring, stored.frame.from);
        if Some(ring) != self.old.id || !self.old.members.contains(&from) {
            return;
        }
        self.old.window.insert(stored);
        planted!(local.config.plant, BypassThawInGather => self.old.window.set_limit(None));
        while let Some(frame) = self.old.window.next_deliverable() {
            local.deliver(frame);
        }
    }

    // -- agreement --------------------------------------------------------------------------

    /// Additional delay for a large number of candidates.
    fn crowd_delay(&self) -> Duration {
        PER_CANDIDATE.saturating_mul(crate::cluster_size::excess(self.candidates.len()))
    }

    /// Schedules an evaluation. Joins that arrive together are evaluated once, because that costs
    /// more than reading them.
    pub(crate) fn conclude_soon(mut self: Box<Self>, local: &mut Local, now: Instant) -> Phase {
        self.stale = true;
        let at = now + self.crowd_delay();
        local.arm_sooner(Timer::Consensus, at);
        Phase::Gather(self)
    }

    /// Evaluates all candidates. On agreement, the representative starts the commit phase, and the
    /// other nodes wait for its commit token.
    pub(crate) fn conclude(mut self: Box<Self>, local: &mut Local, now: Instant) -> Phase {
        self.stale = false;
        self.evaluate(local, now);
        if now >= self.last_resort_at(local) && !self.agrees(local, now, &self.proposed()) {
            local.stats.disagreements += u64::from(!self.alone);
            self.alone = true;
            self.evaluate(local, now);
        }
        self.announce_changes(local, now);
        let proposed = self.proposed();
        if !self.agrees(local, now, &proposed) {
            local.timers.disarm(Timer::TokenLoss);
            let deadline = self.deadline(local, now);
            local.timers.arm(Timer::Consensus, deadline.max(now));
            return Phase::Gather(self);
        }
        let last = planted!(local.config.plant, WrongRepresentative);
        let leader = if last { proposed.last() } else { proposed.first() };
        let earliest_commit = self.earliest_commit(local, &proposed);
        if now < earliest_commit {
            local.timers.arm(Timer::Consensus, earliest_commit);
        } else if leader == Some(&local.me()) {
            if self.is_disk_blocked(local, now) {
                // Tell the others that this node leaves, so that they do not wait for it.
                self.announce(local, now);
            }
            let (sets, next) = (self.sets(local, now), self.next_ring(local));
            return Commit::lead(local, now, self.old, sets, next);
        } else if !local.timers.is_armed(Timer::TokenLoss) {
            // The representative has to send the commit token. If it does not arrive, gather again.
            let at = now + local.forming_timeout();
            local.timers.arm(Timer::TokenLoss, at);
        }
        Phase::Gather(self)
    }

    /// Sequence of the next ring (Totem §4.3).
    fn next_ring(&self, local: &Local) -> RingSeq {
        let proposed = self.joins.iter().filter(|(node, _)| !self.failed.contains(node));
        let highest = proposed.map(|(_, last)| last.join.highest).max();
        highest.unwrap_or_default().max(local.highest).max(local.min_seq).next()
    }

    /// Forms a ring of this node alone, without waiting. It merges with others later.
    pub(crate) fn go_alone(mut self: Box<Self>, local: &mut Local, now: Instant) -> Phase {
        self.alone = true;
        self.evaluate(local, now);
        self.announce(local, now);
        self.conclude(local, now)
    }

    /// If the disk is late, nodes at a higher ring sequence than the stored one count as not
    /// received. Either they or this node will be left out, whichever gives the better ring.
    fn ignore_disk_blocked(&self, local: &mut Local, now: Instant) {
        if self.old.id.is_none() || !local.disk_is_late(now) {
            return;
        }
        let durable = local.reserve.durable();
        for (&node, _) in self.joins.iter().filter(|(_, last)| last.join.highest.next() > durable) {
            local.peers.note_gone(node);
        }
    }

    /// Whether the disk keeps this node from joining others. It then claims to receive nobody.
    fn is_disk_blocked(&self, local: &Local, now: Instant) -> bool {
        self.disk_blocked || (self.old.id.is_none() && local.disk_is_late(now))
    }

    // -- commit token -----------------------------------------------------------------------

    /// The commit token has arrived for the first time, so the representative has agreed as well.
    pub(crate) fn on_commit(
        mut self: Box<Self>,
        local: &mut Local,
        now: Instant,
        from: NodeId,
        token: CommitToken,
    ) -> Phase {
        if self.stale {
            self.evaluate(local, now);
        }
        let proposed = self.proposed();
        let expected = token.ring.seq > local.highest && token.members() == proposed;
        if !expected || !Commit::is_first_visit(local.me(), &token) {
            return Phase::Gather(self);
        }
        let sets = self.sets(local, now);
        confirm(local, from, &token);
        Commit::enter(local, now, self.old, sets, token)
    }
}

impl Phase {
    /// Passes a join to the gather phase that it triggered.
    pub(crate) fn replay_join(
        self,
        local: &mut Local,
        now: Instant,
        from: NodeId,
        join: Join,
    ) -> Self {
        match self {
            Self::Gather(mut gather) => {
                gather.apply_join(local, now, from, join);
                gather.conclude(local, now)
            }
            other
            @ (Self::Commit(_) | Self::Recovery(_) | Self::Operational(_) | Self::Left(_)) => other,
        }
    }
}

impl Local {
    /// Records the reason of a membership change. Further attempts belong to the same change.
    fn begin_transition(
        &mut self,
        now: Instant,
        before: &NodeSet,
        cause: Cause,
        invited: &NodeSet,
    ) {
        let transition = self.transition.get_or_insert_with(|| Transition {
            cause,
            evidence: BTreeMap::new(),
            before: before.clone(),
            invited: NodeSet::new(),
            began: now,
            agreed: now,
            committed: now,
        });
        if matches!(cause, Cause::Joining(_)) {
            transition.invited = invited - before;
        }
    }

    fn note_evidence(&mut self, node: NodeId, evidence: Evidence) {
        if let Some(transition) = &mut self.transition {
            transition.evidence.entry(node).or_insert(evidence);
        }
    }

    /// Multicasts a goodbye and schedules its repetitions, since packets may be lost.
    pub(crate) fn send_goodbye(&mut self, now: Instant) -> Phase {
        self.timers.enter_phase();
        self.timers.disarm(Timer::Probe);
        self.backlog.shut_data();
        self.send_join(JoinSets { leaving: true, highest: self.highest, ..JoinSets::default() });
        self.timers.arm(Timer::Leave, now + self.config.timing.join / 12);
        Phase::Left(GOODBYES)
    }
}

/// Handles timers after the goodbye: repeats it, then reports the end.
pub(crate) fn step_left(
    repeats: u32,
    local: &mut Local,
    now: Instant,
    event: &PhaseEvent,
) -> Phase {
    if !matches!(event, PhaseEvent::Timer(Timer::Leave)) {
        return Phase::Left(repeats);
    }
    if repeats == 0 {
        local.event(Event::Left);
        return Phase::Left(0);
    }
    local.send_goodbye(now);
    Phase::Left(repeats - 1)
}
