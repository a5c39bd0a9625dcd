//! Checks that a node leaves a ring only for a reason of its own: its daemon ended or paused, or
//! packets could not get from every node to every other one.
//!
//! The check applies to worlds whose nodes relay packets.

use core::time::Duration;

use totem::{Instant, RingId};

use super::{Stage, World};
use crate::check::Breach;
use crate::check::group::NodeIndexSet;
use crate::faults::Fault;
use crate::node::Node;

/// Name of the property in reports.
const NAME: &str = "evicted nodes were dead or unreachable";

/// A pause is tolerated if it is shorter than the token timeout by this margin.
const MARGIN: Duration = Duration::from_millis(100);

/// Time after which all nodes should have the same routes.
const SETTLED: Duration = Duration::from_secs(1);

/// A token may be late without a loss. Both ends of a broken path then flood for 50 ms, each up to
/// 40 packets.
const MIN_FLOODED: u64 = 80;

/// Valid reasons to evict nodes.
#[derive(Debug)]
pub(super) struct Absences {
    /// When each node was last down or paused for too long.
    absent: Vec<Option<Instant>>,
    /// When packets could last not get from every node to every other one.
    disconnected: Option<Instant>,
    /// When a path, a daemon or a pause last changed.
    changed: Instant,
    /// When a path last failed.
    path_failed: Instant,
    /// Number of packets that took a known route long after a change, and of those that were
    /// flooded.
    relayed: [u64; 2],
    /// The ring of each node, and since when it is a member.
    rings: Vec<Option<(RingId, Instant)>>,
}

impl Absences {
    pub(super) fn new(nodes: usize) -> Self {
        Self {
            absent: vec![None; nodes],
            disconnected: None,
            changed: Instant::ORIGIN,
            path_failed: Instant::ORIGIN,
            relayed: [0; 2],
            rings: vec![None; nodes],
        }
    }
}

impl World {
    /// Records that a daemon ends or starts.
    pub(super) fn note_absence(&mut self, node: usize) {
        self.note_connectivity();
        self.absences.absent[node] = Some(self.now);
    }

    /// Records a pause that is longer than the ring waits.
    pub(super) fn note_pause(&mut self, fault: &Fault) {
        if let Fault::Pause { node, length } | Fault::Freeze { node, length } = *fault
            && length + MARGIN >= self.plan.timing.silence_timeout()
        {
            self.absences.absent[node] = Some(self.now + length);
        }
    }

    /// When a path last failed.
    pub(super) const fn path_failed(&self) -> Instant {
        self.absences.path_failed
    }

    pub(super) const fn note_path_failure(&mut self) {
        self.absences.path_failed = self.now;
    }

    /// Records whether the running nodes are connected. Called before and after each change.
    pub(super) fn note_connectivity(&mut self) {
        self.absences.changed = self.now;
        if self.plan.relays && !(self.is_connected_by_relays() && self.are_rings_connected()) {
            self.absences.disconnected = Some(self.now);
        }
    }

    /// Counts the packets that a node has relayed while nothing changed and no packet was lost.
    pub(super) fn note_relayed(&mut self, node: usize) {
        let relayed = core::mem::take(&mut self.nodes[node].sockets.relayed);
        if self.plan.relays
            && relayed != [0; 2]
            && self.now.since(self.absences.changed) >= SETTLED
            && self.plan.rough.loss == 0
            && self.plan.packet_cost.is_zero()
            && !self.nodes.iter().any(Node::is_paused)
            && self.is_operational()
        {
            let before = self.absences.relayed;
            self.absences.relayed = [0, 1].map(|kind| before[kind] + relayed[kind]);
        }
    }

    /// Checks that packets take the known routes, and are flooded only after losses.
    pub(super) fn check_routes(&mut self) {
        let [routed, flooded] = self.absences.relayed;
        if flooded > MIN_FLOODED.max(routed / 8) {
            let detail = format!("{flooded} packets were flooded, and {routed} took a known route");
            self.fail("relayed packets take known routes", &Breach::default(), detail);
        }
    }

    /// A node has installed a ring: checks the members of its previous ring that are missing.
    pub(super) fn check_evictions(&mut self, node: usize, ring: RingId, members: NodeIndexSet) {
        self.note_connectivity();
        let last = self.absences.rings[node].replace((ring, self.now));
        let Some((last, since)) = last.filter(|_| self.plan.relays && self.stage == Stage::Rough)
        else {
            return;
        };
        let before = self.checks.history().rings.get(&last).map(|ring| ring.members);
        let evicted = before.unwrap_or(NodeIndexSet::EMPTY).without(members);
        let was = |at: Option<Instant>| at.is_some_and(|at| at >= since);
        let Absences { absent, disconnected, .. } = &self.absences;
        let excused =
            |other: &usize| was(absent[*other]) || was(absent[node]) || was(*disconnected);
        if let Some(other) = evicted.iter().find(|other| !excused(other)) {
            let detail = format!("nothing since {since} explains why it is not in {ring}");
            self.fail(NAME, &Breach { nodes: vec![other, node], ..Breach::default() }, detail);
        }
    }
}
