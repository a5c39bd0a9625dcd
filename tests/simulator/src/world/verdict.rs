//! Healing of a world, and the final checks: convergence within a time limit, then stability.
//!
//! The checks begin when the last packet from the time with faults has arrived. All nodes must form
//! one ring within `4 x (token + consensus) + 2 s`. In this time, a node may have to lose a token,
//! wait for consensus, find another ring by its beacon, and do the same again after a late packet.
//! The time for messages in the queues depends on the speed of the ring: its frames per rotation,
//! and the latency of its links.

use core::time::Duration;

use totem::{Features, Guarantee, Instant, Timing, Tuning};

use super::places::MAX_ADDRESS_DISCOVERY;
use super::{ScheduledEvent, World};
use crate::check::Breach;
use crate::check::liveness::{self, Missing};
use crate::disk::DiskState;
use crate::faults::Fault;
use crate::message::MessageId;
use crate::node::Node;
use crate::plan::Plan;

const CHECK_INTERVAL: Duration = Duration::from_millis(20);

/// Relaying must end within this time after the repair of all paths.
const MAX_RELAYING: Duration = Duration::from_secs(8);

/// Progress of a run.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Stage {
    /// Faults are injected.
    Rough,
    /// All faults are repaired, and the nodes must converge.
    Healing {
        /// Time of the repair.
        since: Instant,
        /// Arrival time of the last packet from before the repair.
        quiet: Instant,
        /// Time limit for the membership.
        until: Instant,
        /// Time limit for queued messages; `None` until the membership has converged.
        deadline: Option<Instant>,
    },
    /// The nodes have converged. The configuration must not change, and all new messages must be
    /// delivered.
    Stable {
        /// Number of delivered configurations at the beginning of this stage.
        configurations: u64,
        /// Number of messages that each client had sent by then.
        sent: Vec<usize>,
        /// Number of relayed packets by then, if no packet should be relayed any more.
        relayed: Option<u64>,
    },
    /// All checks have passed.
    Over,
}

/// Maximum time from healing to convergence, without queued messages.
#[must_use]
fn bound(timing: &Timing) -> Duration {
    // A node whose joins have failed again and again is held down for up to six token timeouts.
    (4 * timing.silence_timeout()).max(6 * timing.token)
        + 4 * timing.consensus
        + Duration::from_secs(2)
}

/// Combines the settings of two nodes to the longest timers and smallest limits.
fn slower(a: Tuning, b: Tuning) -> Tuning {
    Tuning {
        timing: Timing {
            token: a.timing.token.max(b.timing.token),
            grace: a.timing.grace.max(b.timing.grace),
            retransmit: a.timing.retransmit.max(b.timing.retransmit),
            hold: a.timing.hold.max(b.timing.hold),
            join: a.timing.join.max(b.timing.join),
            consensus: a.timing.consensus.max(b.timing.consensus),
            beacon: a.timing.beacon.max(b.timing.beacon),
            probe: a.timing.probe.max(b.timing.probe),
            bypass: a.timing.bypass.max(b.timing.bypass),
        },
        window: a.window.min(b.window),
        per_turn: a.per_turn.min(b.per_turn),
        accelerated: a.accelerated.min(b.accelerated),
        weight: a.weight,
    }
}

impl World {
    /// Whether all running daemons are synchronized on one ring.
    #[must_use]
    pub fn is_operational(&self) -> bool {
        let history = self.checks.history();
        let alive = history.alive();
        let mut rings = alive.iter().map(|node| {
            let view = history.processes[node].view?;
            let here = history.local_ring(node).is_some_and(|local| local.ring == view.ring);
            (here && view.members == alive).then_some(view.ring)
        });
        let first = rings.next().flatten();
        first.is_some() && rings.all(|ring| ring == first)
    }

    /// Whether faults are over.
    pub(super) fn is_healing(&self) -> bool {
        self.stage != Stage::Rough
    }

    pub(super) fn slowest(&self) -> Tuning {
        let tunings = self.nodes.iter().map(Node::tuning);
        tunings.reduce(slower).expect("a world has nodes")
    }

    pub(super) fn heal(&mut self) {
        self.trace.story(self.now, None, || "everything is repaired".into());
        self.check_routes();
        self.triggers.clear();
        self.network.join();
        self.network.set_all(self.plan.calm);
        self.heal_places();
        if let Some(meddler) = &mut self.meddler {
            meddler.forget();
        }
        let late = self.network.latest().since(self.now) + CHECK_INTERVAL;
        for node in 0..self.nodes.len() {
            if self.nodes[node].disk.health != DiskState::Good {
                self.set_disk(node, DiskState::Good);
            }
            if self.nodes[node].is_paused() {
                self.resume(node, self.nodes[node].boot());
            }
            let dead = self.plan.dead.contains(&node);
            if dead && self.nodes[node].is_up() {
                self.inject(&Fault::Crash { node, written: true });
            } else if !dead {
                self.inject(&Fault::Start { node });
            }
        }
        let until = self.now + late + self.discovery_time() + bound(&self.slowest().timing);
        let (since, quiet) = (self.now, self.now + late);
        self.stage = Stage::Healing { since, quiet, until, deadline: None };
        self.schedule(late, ScheduledEvent::Verifier);
    }

    /// Time after the repair in which a path may still fail, because a node has an old address.
    fn discovery_time(&self) -> Duration {
        if self.places.is_some() { MAX_ADDRESS_DISCOVERY } else { Duration::ZERO }
    }

    pub(super) fn judge(&mut self) {
        match self.stage.clone() {
            Stage::Rough | Stage::Over => {}
            Stage::Healing { .. } => self.healing(),
            Stage::Stable { configurations, sent, relayed } => {
                self.check_relaying_ended(relayed);
                self.stayed(configurations, &sent);
            }
        }
    }

    fn healing(&mut self) {
        // A late packet of a crashed node may cause others to wait for that node.
        let timing = self.slowest().timing;
        let Stage::Healing { since, quiet, until, ref mut deadline } = self.stage else { return };
        let waited_for = timing.silence_timeout() + timing.consensus;
        let forgotten = quiet + waited_for + 6 * timing.beacon + 16 * timing.join;
        match self.checks.missing() {
            None if self.now >= forgotten => return self.converged(since),
            None => {}
            Some(Missing::Membership { nodes, detail }) if self.now > until => {
                if self.follow_advice() {
                    return self.heal();
                }
                let breach = Breach { nodes, ..Breach::default() };
                self.fail(liveness::NAME, &breach, detail);
            }
            Some(Missing::Membership { .. }) => *deadline = None,
            Some(Missing::Messages(messages)) => {
                // The correct members may be on a ring that is about to end, because it formed with
                // a node that crashed just before the healing.
                let patience =
                    deadline.unwrap_or_else(|| until.max(self.now + self.delivery_time(&messages)));
                if self.now > patience {
                    let breach = Breach { messages, ..Breach::default() };
                    self.fail(liveness::NAME, &breach, "accepted, but not delivered by its sender");
                }
                self.stage = Stage::Healing { since, quiet, until, deadline: Some(patience) };
            }
        }
        self.schedule(CHECK_INTERVAL, ScheduledEvent::Verifier);
    }

    /// Maximum time that a ring needs to deliver these messages.
    fn delivery_time(&self, messages: &[MessageId]) -> Duration {
        let Plan { limits, machines, calm, lateness, .. } = &self.plan;
        let Tuning { timing, window, per_turn, .. } = self.slowest();
        let members = u32::try_from(machines.len()).expect("plans have few nodes");
        let hop = calm.latency.most + lateness.most + Duration::from_millis(1);
        let rotation = members * hop * 5 / 4;
        let frames = |id: &MessageId| {
            let sent = self.checks.history().message(*id);
            sent.map_or(0, |sent| sent.payload.len()).div_ceil(limits.packet / 2)
        };
        let frames = u32::try_from(messages.iter().map(frames).sum::<usize>()).unwrap_or(u32::MAX);
        let each = (window / members).clamp(1, per_turn);
        2 * rotation * (frames.div_ceil(each) + 20) + 2 * timing.token + Duration::from_millis(200)
    }

    fn converged(&mut self, since: Instant) {
        self.trace.story(self.now, None, || "converged".into());
        let took = self.now.since(since);
        self.figures.slowest = u64::try_from(took.as_nanos()).unwrap_or(u64::MAX);
        self.figures.slowest_seed = self.plan.seed;
        let before: Vec<usize> = self.nodes.iter().map(|node| node.sent).collect();
        let packet = self.plan.limits.packet;
        for node in 0..self.nodes.len() {
            self.multicast(node, Guarantee::Safe, 100);
            self.multicast(node, Guarantee::Agreed, 2 * packet);
            self.multicast(node, Guarantee::Agreed, 9);
        }
        let new = |(sender, sent): (usize, &usize)| {
            (*sent..self.nodes[sender].sent).map(move |number| MessageId { sender, number })
        };
        let new: Vec<MessageId> = before.iter().enumerate().flat_map(new).collect();
        self.schedule(self.delivery_time(&new), ScheduledEvent::Verifier);
        let relayed = (took >= self.discovery_time() + MAX_RELAYING).then(|| self.relayed());
        let configurations = self.figures.configurations;
        self.stage = Stage::Stable { configurations, sent: before, relayed };
    }

    /// Checks feature negotiation: every node must compute the features that all nodes support.
    fn check_features(&mut self) {
        let up = |node: &usize| self.nodes[*node].is_up();
        let right = Features::ALL;
        let wrong = (0..self.nodes.len()).filter(up).find_map(|node| {
            let found = self.nodes[node].common()?;
            (found != right).then_some((node, found))
        });
        if let Some((node, found)) = wrong {
            let detail = format!("negotiated {found:?}, all nodes support {right:?}");
            self.fail("feature negotiation", &Breach::of(node), detail);
        }
    }

    /// Stability (EVS 2.1) and quiescence (Totem S5): the configuration has not changed, so every
    /// message must have been delivered.
    fn stayed(&mut self, configurations: u64, sent: &[usize]) {
        if self.figures.configurations != configurations {
            let detail = "the configuration changed without a fault";
            self.fail("stability (EVS 2.1)", &Breach::default(), detail);
        } else if let Some((nodes, message)) = liveness::undelivered(self.checks.history(), sent) {
            let breach = Breach { nodes, messages: vec![message], ..Breach::default() };
            self.fail("quiescence (Totem S5)", &breach, "sent on a stable ring, but not delivered");
        }
        self.check_features();
        self.judge_groups();
        self.judge_places();
        self.stage = Stage::Over;
    }
}
