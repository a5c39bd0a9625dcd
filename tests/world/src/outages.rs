//! Crashes of the cluster daemon on a running host. The resource manager waits for the restart, and
//! both managers join their groups again.

use std::ops::Range;

use fence::domain::CRASH_GRACE;
use services::node_agent::Input;

use crate::faults::Theme;
use crate::hosts::{Host, NEVER};
use crate::world::World;

/// [`CRASH_GRACE`] in milliseconds.
pub(crate) const GRACE: u64 = CRASH_GRACE.as_secs() * 1000;

/// Duration of a daemon restart that has no effect on services, in milliseconds.
const QUICK: Range<u64> = 200..8000;

impl World {
    /// Kills the cluster daemon of a random host. It restarts soon, late or never.
    pub(crate) fn crash_daemon(&mut self) {
        let all: Vec<u32> = self.hosts.keys().copied().collect();
        let id = *self.rng.choice(&all).expect("there are some");
        let quiet = self.theme == Theme::Quiet;
        let steady = all.iter().all(|id| self.is_steady(*id) && self.known(*id).is_some());
        let host = &self.hosts[&id];
        let works = host.runs(self.now) && host.waits.is_none() && !host.closing;
        if !works || host.stalled.is_some() || self.is_spared(id) || quiet && !steady {
            return;
        }
        let after = match self.rng.u32(0..4) {
            0 if !quiet => NEVER,
            1 if !quiet => self.rng.u64(QUICK.end..2 * GRACE),
            _ => self.rng.u64(QUICK),
        };
        self.crash(id, after);
    }

    /// Kills the cluster daemon of a host for good, when all faults are over. The others have to
    /// fence the host.
    pub(crate) fn crash_forever(&mut self) {
        if !self.crashes || self.theme == Theme::Quiet {
            return;
        }
        let works = |(id, host): (&u32, &Host)| {
            (host.runs(self.now) && host.waits.is_none() && !host.closing).then_some(*id)
        };
        if let Some(id) = self.hosts.iter().find_map(works) {
            self.crash(id, NEVER);
        }
    }

    fn crash(&mut self, id: u32, after: u64) {
        let (now, back) = (self.now, self.now.saturating_add(after));
        self.log(format_args!("the cluster daemon of host {id} crashes, back at {back}"));
        if self.hosts[&id].fenced.node_agent.is_some() {
            // After the grace, `fenced` has ended.
            let joins = if after < GRACE { back + self.rng.u64(50..1000) } else { NEVER };
            self.end_fenced(id, joins);
        }
        self.services.disconnect(id);
        let host = self.hosts.get_mut(&id).expect("it exists");
        (host.daemon, host.look, host.crashed) = (back, NEVER, true);
        host.waits = host.manager.node_agent.as_ref().map(|_| now + GRACE);
    }

    /// Replaces the resource managers whose cluster daemon has restarted. Those that have waited in
    /// vain stop their services, and end.
    pub(crate) fn end_outages(&mut self) {
        for id in self.hosts.keys().copied().collect::<Vec<_>>() {
            let host = &self.hosts[&id];
            let Some(until) = host.waits.filter(|_| host.powered && host.paused <= self.now) else {
                continue;
            };
            let quorate = host.runs(self.now) && self.is_member(id) && self.ring_of(id).acts;
            if self.now < until && quorate {
                let starts = self.now + self.rng.u64(20..500);
                self.end_manager(id, starts);
            } else if self.now >= until && !host.manager.leaving {
                self.log(format_args!("the manager of host {id} has waited in vain"));
                self.hosts.get_mut(&id).expect("it exists").manager.leaving = true;
                self.step_manager(id, Input::Nothing);
            }
        }
    }

    /// Starts the cluster daemon of a host that no other host is about to fence.
    pub(crate) fn start_cluster(&mut self, id: u32) {
        let is_victim = |other: &u32| {
            let node = self.domain(*other).and_then(|domain| domain.nodes().get(&id));
            node.is_some_and(|node| node.victim.is_some())
        };
        let host = &self.hosts[&id];
        if host.powered && host.daemon == NEVER && !self.hosts.keys().any(is_victim) {
            self.log(format_args!("an operator starts the cluster daemon of host {id}"));
            self.hosts.get_mut(&id).expect("it exists").daemon = self.now + 1000;
        }
    }
}
