//! Failover: checks all links after a loss, and updates the links for new frames.
//!
//! A single loss does not prove that a link has failed, and waiting for a proof would delay
//! messages. So everything uses every link until the links have been probed.

use alloc::vec::Vec;

use super::cover::{Reach, choose};
use super::damping::Damping;
use super::{Action, CALM_FACTOR, Links, SETTLED};
use crate::ids::NodeId;
use crate::instant::Instant;
use crate::node_set::NodeSet;
use crate::paths::Paths;

impl Links {
    /// Starts a check of all links. Unless the loss is `certain`, the reason may be a slow
    /// receiver, and the loss is ignored for a while after a false alarm.
    pub(super) fn suspect_loss(&mut self, certain: bool) {
        if self.is_single() || !certain && self.now < self.calm_until {
            return;
        }
        self.suspected_since.get_or_insert(self.now);
        self.unprobed = self.all();
        for link in &mut self.links {
            link.paths.request_round();
        }
    }

    /// Counts a packet that used a single link, or the loss of one.
    pub(super) fn count_packet(&mut self, lost: bool) {
        let Some(only) = self.cover.only().filter(|_| self.suspected_since.is_none()) else {
            return;
        };
        let now = self.now;
        let Some(link) = self.links.get_mut(only) else { return };
        if link.loss.add(lost) {
            link.damping.values_mut().for_each(|damping| damping.penalize(now));
            self.update_cover();
        }
    }

    /// Called when a probe round has ended on a link.
    pub(super) fn on_round_end(&mut self, at: usize) {
        let now = self.now;
        let Some(link) = self.links.get_mut(at) else { return };
        link.last_round = now;
        for path in link.paths.status() {
            link.damping.entry(path.node).or_default().update(now, path.answers);
        }
        if !link.paths.is_probing() {
            self.unprobed.remove(at);
        }
        if let Some(since) = self.suspected_since.filter(|_| self.unprobed.is_empty()) {
            self.calm_until = now + CALM_FACTOR * now.since(since);
            self.suspected_since = None;
        }
        self.report_dead(at);
    }

    /// Reports links that fail to reach nodes which this link reaches, and links that work again.
    fn report_dead(&mut self, at: usize) {
        let Some(here) = self.links.get(at) else { return };
        let answers = |(&node, damping): (&NodeId, &Damping)| {
            (damping.answers == Some(true)).then_some((node, damping.since))
        };
        let there: Vec<(NodeId, Instant)> = here.damping.iter().filter_map(answers).collect();
        let now = self.now;
        for (at, link) in self.links.iter_mut().enumerate() {
            for &(node, here) in &there {
                let Some(damping) = link.damping.get_mut(&node) else { continue };
                // Probed at least `SETTLED` after the node came up on this link, and silent for
                // long enough.
                let silent = damping.answers == Some(false)
                    && link.last_round.since(here) >= SETTLED
                    && now.since(damping.since) >= damping.report_delay();
                if damping.reported_up == silent && (silent || damping.answers == Some(true)) {
                    damping.reported_up = !silent;
                    self.actions.push_back(Action::Report { link: at, node, up: !silent });
                }
            }
        }
    }

    /// Recomputes the links for new frames and their MTU.
    pub(super) fn update_cover(&mut self) {
        let nodes: NodeSet =
            self.links.iter().flat_map(|link| link.damping.keys().copied()).collect();
        let reach: Vec<Reach> = nodes.iter().map(|&node| self.reach(node)).collect();
        let all = self.all();
        self.cover = choose(all, self.priorities, &reach);
        let max_packet = |paths: &Paths| paths.max_packet();
        let max = all.iter().filter_map(|at| self.paths(at)).map(max_packet).min().unwrap_or(0);
        let mtu = |&node: &NodeId| {
            let by = self.cover.common(self.links_to(node));
            by.iter().filter_map(|at| self.paths(at)).map(|paths| paths.mtu_to(node)).max()
        };
        self.mtu = nodes.iter().filter_map(mtu).min().unwrap_or(max);
    }

    fn reach(&self, node: NodeId) -> Reach {
        let mut reach = Reach::default();
        for at in self.links_to(node).iter() {
            let Some(link) = self.links.get(at) else { continue };
            reach.answers.insert(at);
            if link.damping.get(&node).is_some_and(|damping| damping.is_stable(self.now)) {
                reach.stable.insert(at);
            }
            if link.paths.reaches_directly(node, 0) {
                reach.direct.insert(at);
            }
        }
        reach
    }
}
