//! Checks that a ring survives failures that it must tolerate: failed links while one network or
//! relays still connect all nodes, and pauses shorter than the pause grace.
//!
//! The check applies only if nothing else has happened for as long as the detection of a lost token
//! may take, and if no packets are lost at random.

use core::time::Duration;

use totem::Instant;

use super::{Stage, World};
use crate::check::Breach;
use crate::faults::Fault;
use crate::network::Cable;
use crate::node::Node;
use crate::node::links::OutgoingPacket;

/// Name of the property in reports.
pub(super) const NAME: &str = "no needless configuration change";

/// A tolerated pause is shorter than the pause grace by this margin, because other nodes may have
/// missed the paused one earlier.
const MARGIN: Duration = Duration::from_millis(100);

/// Earlier events may still end a ring for this long after the token timeout.
const RECOVERY_MARGIN: Duration = Duration::from_millis(500);

impl World {
    /// Sends the encrypted packets of a node.
    pub(super) fn post(&mut self, from: usize) {
        let letters = core::mem::take(&mut self.nodes[from].sockets.outgoing);
        if self.places.is_some() {
            return self.post_by_address(from, letters);
        }
        for OutgoingPacket { socket, to, bytes, .. } in letters {
            self.spend(from);
            match to {
                Some(to) => self.carry_one(from, to, socket, &bytes),
                None => {
                    for to in (0..self.nodes.len()).filter(|to| *to != from) {
                        self.carry(from, to, socket, &bytes);
                    }
                }
            }
        }
    }

    /// Changes some paths of a network. Nodes that remain connected must not notice it.
    pub(super) fn lay(&mut self, cable: Cable) {
        self.trace.story(self.now, None, || {
            let Cable { link, from, to, most, loss } = cable;
            format!("link {link} from {from:?} to {to:?}: up to {most} bytes, {loss} ppm lost")
        });
        if self.plan.relays && !self.is_operational() {
            // The nodes have not found out yet which paths are broken.
            self.disturb();
        }
        let apart = !self.has_network_per_pair();
        self.note_connectivity();
        self.network.lay(cable);
        if cable.most == 0 {
            self.note_path_failure();
        }
        self.note_connectivity();
        if self.has_common_network() {
            self.start_stability_check();
        } else {
            self.disturb();
            self.excuse();
        }
        if apart && self.has_network_per_pair() {
            self.disturb();
            self.repair();
        }
    }

    /// Whether packets pass between two nodes on this network in both directions.
    pub(super) fn joins(&self, link: usize, a: usize, b: usize) -> bool {
        self.network.joins(link, a, b)
    }

    fn pairs(&self) -> impl Iterator<Item = (usize, usize)> {
        let up = |node: &usize| self.nodes[*node].is_up();
        let running: Vec<usize> = (0..self.nodes.len()).filter(up).collect();
        let before = |&b: &usize| running.iter().copied().take_while(move |a| *a < b);
        let pairs: Vec<_> = running.iter().flat_map(|b| before(b).map(move |a| (a, *b))).collect();
        pairs.into_iter()
    }

    /// Whether every pair of running daemons has a network that connects it.
    fn has_network_per_pair(&self) -> bool {
        self.is_connected_by_relays()
            || self
                .pairs()
                .all(|(a, b)| (0..self.network.links()).any(|link| self.joins(link, a, b)))
    }

    /// Whether one network connects all running daemons.
    fn has_common_network(&self) -> bool {
        let joins = |link| self.pairs().all(|(a, b)| self.joins(link, a, b));
        self.is_connected_by_relays() || (0..self.network.links()).any(joins)
    }

    /// Suspends the check, because the ring may end now.
    pub(super) const fn excuse(&mut self) {
        self.calm = None;
    }

    /// Whether this fault may end a ring. Changes of networks are judged separately.
    pub(super) fn may_end_ring(&self, fault: &Fault) -> bool {
        if let Fault::Pause { length, .. } | Fault::Freeze { length, .. } = *fault {
            // Consecutive pauses may stop the token for longer than each of them is allowed to.
            let alone = self.now > self.disturbed + RECOVERY_MARGIN
                && !self.nodes.iter().any(Node::is_paused);
            return !(self.is_graceful() && alone) || length + MARGIN >= self.plan.timing.grace;
        }
        !matches!(
            fault,
            Fault::Cable(_) | Fault::Name { .. } | Fault::Visit { .. } | Fault::When(_)
        )
    }

    /// Whether all members wait for a silent one.
    fn is_graceful(&self) -> bool {
        self.plan.timing.grace > self.plan.timing.token
    }

    /// Starts the check, if all nodes are connected and synchronized.
    pub(super) fn start_stability_check(&mut self) {
        let promised = self.network.links() > 1
            || self.is_graceful()
            || self.places.is_some()
            || self.plan.relays;
        let judges = promised && self.stage == Stage::Rough;
        if judges && self.calm.is_none() && self.has_common_network() && self.is_operational() {
            let timing = self.slowest().timing;
            self.calm = Some(self.now + timing.silence_timeout() + RECOVERY_MARGIN);
        }
    }

    /// A node has received a configuration of another ring.
    pub(super) fn check_stability(&mut self, node: usize) {
        let calm: Option<Instant> = self.calm.take();
        if self.stage == Stage::Rough
            && let Some(since) = calm.filter(|since| *since <= self.now)
        {
            let detail = format!("nothing since {since} justifies a configuration change");
            self.fail(NAME, &Breach::of(node), detail);
        }
    }
}
