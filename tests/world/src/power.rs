//! Fence devices with `trust_status`. Honest ones answer late, or for an earlier boot. Those of
//! hypervisors call a guest off while it migrates, and then their fencing succeeds without an
//! effect, as that of the real agents does. `fenced` must not ask them.
//!
//! The cluster daemon refuses outdated reports. Here `fenced` gets them anyway.

use std::collections::{BTreeMap, BTreeSet};

use fence::Trust;
use fence::node_agent::Input;
use fence::plan::{Agents, Device, Method, NodePlan};

use crate::watchdogs;
use crate::world::World;

/// Duration of a wrong "off", in milliseconds. It is below every token timeout: a longer one breaks
/// the fencing with or without `trust_status`.
const MIGRATION: u64 = 900;

/// The power states of a world with `trust_status`.
pub(crate) struct PowerStates {
    /// Whether the devices call a silent host off although it runs.
    lies: bool,
    /// Whether `fenced` asks them.
    is_asked: bool,
    pub(crate) reports: Vec<OffReport>,
    /// End of the wrong "off" of each host.
    migrations: BTreeMap<u32, u64>,
}

/// A report that a host is off, on its way to the `fenced` of another one.
pub(crate) struct OffReport {
    pub(crate) at: u64,
    by: u32,
    about: u32,
}

impl PowerStates {
    /// `None` if the world of this seed has no `trust_status`.
    pub(crate) fn new(seed: u64) -> Option<Self> {
        let (agent, lies) = match seed % 29 {
            _ if watchdogs::are_used(seed) => return None,
            26 | 27 => ("fence_apc", false),
            28 => ("fence_virsh", true),
            _ => return None,
        };
        let arguments = vec![("trust_status".to_owned(), "1".to_owned())];
        let device = Device { name: String::new(), agent: agent.into(), arguments, action: None };
        let methods = vec![Method { name: String::new(), devices: vec![device] }];
        let node = NodePlan { id: 1, name: String::new(), methods, unfence: Vec::new() };
        let is_asked = !Trust::of(&node, &Agents::default(), false).methods.is_empty();
        Some(Self { lies, is_asked, reports: Vec::new(), migrations: BTreeMap::new() })
    }
}

impl World {
    /// Queries the devices of the members that one side has lost. Returns the time until its next
    /// ring forms, which is `timeout` unless all of them are reported as off before.
    pub(crate) fn query_power(&mut self, side: usize, alive: &BTreeSet<u32>, timeout: u64) -> u64 {
        let (Some(power), Some(&by)) = (&mut self.power, alive.first()) else { return timeout };
        let mut last = 0;
        for &about in self.rings[side].members.difference(alive) {
            let host = &self.hosts[&about];
            // The fencing of a host that was lost before may begin at any time.
            let is_new = !host.suspect && !host.crashed && host.refused.is_none();
            let migrates = power.lies && is_new && !self.calm && self.rng.bool();
            if migrates {
                power.migrations.entry(about).or_insert(self.now + MIGRATION);
            }
            // A late answer may arrive when the host has booted again.
            let delay = self.rng.choice([50..900, 50..900, 900..30_000]).expect("there are some");
            let delay = self.rng.u64(delay);
            if power.is_asked && (!host.powered || migrates) {
                power.reports.push(OffReport { at: self.now + delay, by, about });
                last = last.max(delay);
            } else {
                last = timeout;
            }
        }
        last.min(timeout)
    }

    /// Whether the devices of a host report it as off although it may run.
    pub(crate) fn is_migrating(&self, host: u32) -> bool {
        self.power.as_ref().is_some_and(|power| power.migrations.contains_key(&host))
    }

    /// Passes the reports that are due to `fenced`.
    pub(crate) fn report_off(&mut self) {
        let (now, time) = (self.now, self.time().elapsed);
        let Some(PowerStates { reports, migrations, .. }) = &mut self.power else { return };
        migrations.retain(|_, end| now < *end);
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
