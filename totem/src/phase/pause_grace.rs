//! Pause grace (`<cman pause_grace>`): keeps silent members in the ring after the token timeout.
//!
//! The host of a silent member may only be paused, for example by a live migration. Until the
//! member responds, no node leaves the ring and no message is delivered. The wait ends when the
//! grace since the last sign of life has passed, when a member is proven gone, or when all members
//! respond and the token is still missing.
//!
//! The members need no agreement on this: the first member to time out starts gathering, and the
//! others follow. So does a member of a release without pause grace.

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use core::time::Duration;

use crate::configuration::Cause;
use crate::ids::NodeId;
use crate::instant::Instant;
use crate::local::Local;
use crate::node_set::NodeSet;
use crate::pause::PauseEvent;
use crate::phase::Phase;
use crate::phase::operational::Operational;
use crate::timers::Timer;

/// State while the ring waits for silent members.
#[derive(Debug)]
pub(crate) struct PauseGrace {
    /// When the token timeout expired.
    began: Instant,
    /// When all members were last known to be alive, without pauses of this node.
    alive: Instant,
    /// Last sign of life of each other member.
    heard: BTreeMap<NodeId, Instant>,
    /// All members answered the last probes, but the token did not arrive.
    all_answered: bool,
    /// Members that were reported to the operator as silent.
    reported: NodeSet,
}

impl PauseGrace {
    fn new(now: Instant, others: &NodeSet, alive: Instant) -> Self {
        let heard = others.iter().map(|&node| (node, alive)).collect();
        Self { began: now, alive, heard, all_answered: false, reported: NodeSet::new() }
    }

    /// Members that answered during the wait, and when. All members see nearly the same answers.
    pub(super) fn heard(mut self) -> BTreeMap<NodeId, Instant> {
        self.heard.retain(|_, heard| *heard > self.alive);
        self.heard
    }
}

impl Local {
    /// The pause grace, if it is configured.
    pub(crate) fn grace(&self) -> Option<Duration> {
        let timing = &self.config.timing;
        (timing.grace > timing.token).then_some(timing.grace)
    }
}

impl Operational {
    /// When the token timeout will expire. `None` after it has expired.
    fn lost_at(&self, local: &Local) -> Option<Instant> {
        let arrived = self.state.arrived().filter(|_| self.pause_grace.is_none())?;
        Some(arrived + local.config.timing.token)
    }

    /// Called while the token is missing: first shortly before the token timeout, then repeatedly.
    pub(crate) fn on_token_loss(mut self: Box<Self>, local: &mut Local, now: Instant) -> Phase {
        if let Some(cause) = self.stall_proven(local, now) {
            return self.abandon_ring(local, now, cause);
        }
        if let Some(lost) = self.lost_at(local).filter(|lost| now < *lost) {
            if !self.probed_all && lost.since(now) <= local.config.timing.token / 4 {
                // Members that do not answer before the timeout need no further wait.
                self.probed_all = true;
                local.reprobe_all(now);
            }
            local.timers.arm(Timer::TokenLoss, lost);
            return Phase::Operational(self);
        }
        let alive = self.state.arrived().unwrap_or(now);
        // The other members may have been active while this node was paused.
        let paused = local.paused.saturating_sub(self.state.paused);
        let grace = local.grace().filter(|grace| paused < *grace);
        let Some(grace) = grace else { return self.gather(local, now, Cause::TokenLost) };
        let mut others = self.state.members.clone();
        others.remove(&local.me());
        let (begins, absent) = (self.pause_grace.is_none(), self.state.bypass.absent());
        let pause_grace =
            self.pause_grace.get_or_insert_with(|| PauseGrace::new(now, &others, alive + paused));
        let silent: BTreeMap<NodeId, Instant> = pause_grace
            .heard
            .iter()
            .filter(|(node, _)| !local.peers.answers(**node))
            .map(|(&node, &heard)| (node, heard))
            .collect();
        let next = now + local.settle_time();
        let mut end = next;
        if begins || silent.is_empty() {
            if pause_grace.all_answered {
                return self.gather(local, now, Cause::TokenLost);
            }
            pause_grace.all_answered = !begins;
        } else {
            pause_grace.all_answered = false;
            end = silent.values().min().map_or(now, |&heard| heard + grace);
            if end <= now {
                return self.gather(local, now, Cause::TokenLost);
            }
            let nodes: NodeSet = silent.into_keys().collect();
            // Delivery continues during a bypass, which has its own report.
            let is_bypassed = nodes.iter().all(|&node| Some(node) == absent);
            if !is_bypassed && !nodes.is_subset(&pause_grace.reported) {
                pause_grace.reported.extend(&nodes);
                local.pauses.report(PauseEvent::Waiting { nodes, left: end.since(now) });
            }
        }
        // Other members may fall silent too. Their grace starts with their last answer.
        local.reprobe_all(now);
        local.timers.arm(Timer::TokenLoss, next.min(end));
        Phase::Operational(self)
    }

    /// A member answered a probe. If it is the successor, the token is sent again at once.
    pub(crate) fn on_answered(&mut self, local: &mut Local, now: Instant, node: NodeId) {
        let Some(pause_grace) = &mut self.pause_grace else { return };
        pause_grace.heard.insert(node, now);
        if node == self.state.successor() {
            self.state.wake(local, now);
        }
    }

    /// The token has returned, and the ring resumes.
    pub(crate) fn end_pause_grace(&mut self, local: &mut Local, now: Instant) {
        if let Some(PauseGrace { began, reported, .. }) = self.pause_grace.take()
            && !reported.is_empty()
        {
            let span = local.config.timing.token + now.since(began);
            local.pauses.report(PauseEvent::Resumed { nodes: reported, span });
        }
    }
}
