//! Fence devices whose power state is trusted (`trust_status`), although they lie, answer late, or
//! answer for an earlier boot. The properties of all worlds hold nevertheless, because a report
//! only ends the wait for a node.
//!
//! The cluster daemon refuses outdated reports. Here `fenced` gets them anyway.

use std::collections::BTreeSet;

use fence::node_agent::Input;

use crate::watchdogs;
use crate::world::World;

/// A report that a host is off, on its way to the `fenced` of another one.
pub(crate) struct OffReport {
    pub(crate) at: u64,
    by: u32,
    about: u32,
}

/// Whether the world of this seed trusts power states. That is not possible with watchdogs.
pub(crate) fn is_trusted(seed: u64) -> bool {
    matches!(seed % 29, 26..) && !watchdogs::are_used(seed)
}

impl World {
    /// Queries the devices of the members that one side has lost. Returns the time until its next
    /// ring forms, which is `timeout` unless all of them are reported as off before.
    pub(crate) fn query_power(&mut self, side: usize, alive: &BTreeSet<u32>, timeout: u64) -> u64 {
        let (Some(reports), Some(&by)) = (&mut self.reports, alive.first()) else { return timeout };
        let mut last = 0;
        for &about in self.rings[side].members.difference(alive) {
            let lies = !self.calm && self.rng.bool();
            // A late answer may arrive when the host has booted again.
            let delay = self.rng.choice([50..900, 50..900, 900..30_000]).expect("there are some");
            let delay = self.rng.u64(delay);
            if !self.hosts[&about].powered || lies {
                reports.push(OffReport { at: self.now + delay, by, about });
                last = last.max(delay);
            } else {
                last = timeout;
            }
        }
        last.min(timeout)
    }

    /// Passes the reports that are due to `fenced`.
    pub(crate) fn report_off(&mut self) {
        let (now, time) = (self.now, self.time().elapsed);
        let Some(reports) = &mut self.reports else { return };
        let due: Vec<OffReport> = reports.extract_if(.., |report| report.at <= now).collect();
        for OffReport { by, about, .. } in due {
            self.log(format_args!("the device of host {about} tells {by} that it is off"));
            let host = self.hosts.get_mut(&by).expect("it exists");
            if let Some(node_agent) = &mut host.fenced.node_agent {
                node_agent.reported_off(about, time);
                self.step_fenced(by, Input::Nothing);
            }
        }
    }
}
