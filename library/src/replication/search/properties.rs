//! The checks of the leases, of progress and of the witness. The head of the model lists them.

use std::time::Duration;

use super::model::{Config, LEASE, Model};
use super::register::Service;
use crate::planted::{Bug, PLANTED};
use crate::replication::epoch::is_majority;

impl Model {
    pub(super) fn check_witness(&mut self, ring: &[u32], config: &Config) -> Result<(), String> {
        // These planted bugs must be found by the loss that they cause.
        let may_lose = PLANTED.get().is_some_and(|bug| bug != Bug::GrantOutlastsReturn);
        if self.scope.witness.is_none() || self.latest.voters.len() != 2 || may_lose {
            return Ok(());
        }
        let core = |node: &u32| &self.host(*node).running.core;
        let present: Vec<u32> =
            self.current.iter().copied().filter(|it| ring.contains(it)).collect();
        let is_served = self.service == Service::Working;
        if is_served && present.iter().any(|node| core(node).wait().is_some()) {
            return Err(format!("{present:?} is current, and does not work"));
        }
        let works = |node: &u32| ring.contains(node) && core(node).wait().is_none();
        if is_served && *config == self.latest && config.voters.iter().all(works) {
            if config.voters.iter().any(|node| core(node).risk().is_some()) {
                return Err("both voters work, and are at risk".into());
            }
            self.current.clone_from(&config.voters);
        } else if !is_served {
            self.current.clear();
        } else if let Some(node) = ring.iter().find(|node| core(node).consensus.is_alone()) {
            self.current = vec![*node];
        } else if !present.is_empty() {
            self.current = present;
        }
        Ok(())
    }

    pub(super) fn check_grant(
        &mut self,
        node: u32,
        origin: u64,
        token: u64,
        start: Duration,
    ) -> Result<(), String> {
        let is_second = *self.origin.get_or_insert(origin) != origin && origin != 0;
        if is_second && self.scope.is_durable {
            // Nodes that may found a cluster cannot know of one that they do not reach.
            let is_allowed = !self.scope.is_join_only;
            return if is_allowed { Ok(()) } else { Err("a second cluster has begun".into()) };
        }
        if node > self.added {
            return Err(format!("node {node} leads, and is not a voter"));
        }
        if token <= self.last_token || self.now < self.led_until {
            let what = if self.now < self.led_until { "two leaders" } else { "one leader" };
            return Err(format!("{what}, with token {token} after {}", self.last_token));
        }
        (self.last_token, self.led_until) = (token, start + LEASE);
        Ok(())
    }

    pub(super) fn check_progress(&mut self, ring: &[u32], config: &Config) -> Result<(), String> {
        let works = |node: &u32| {
            let core = &self.host(*node).running.core;
            let origin = core.consensus.log().voters_at(u64::MAX).origin;
            let is_first = !self.scope.is_durable || origin == 0 || self.origin == Some(origin);
            ring.contains(node) && core.wait().is_none() && is_first
        };
        let present: Vec<u32> =
            self.intact.iter().copied().filter(|it| ring.contains(it)).collect();
        if is_majority(&self.latest.voters, |it| present.contains(it)) && !present.iter().all(works)
        {
            return Err(format!("the majority {present:?} has its state, and does not work"));
        }
        if *config == self.latest && config.voters.iter().all(works) {
            self.intact.clone_from(&config.voters);
        }
        Ok(())
    }
}
