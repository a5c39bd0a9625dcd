//! The time between a new version of the configuration and its read by `rgmanager`.
//!
//! In worlds with that delay, a host also boots with the configuration that it had, and its manager
//! starts with that one.

use services::node_agent::Input;
use services::policy::ClusterPolicy;

use crate::world::World;

/// Duration of a read in the world with this seed, in milliseconds.
pub(crate) const fn delay(seed: u64) -> u64 {
    if seed % 17 == 12 && seed < crate::resources::FIRST_SEED { 1500 } else { 0 }
}

/// A read in progress.
pub(crate) struct Read {
    pub(crate) ends: u64,
    policies: ClusterPolicy,
}

impl World {
    /// Passes the first configuration to a manager that starts.
    pub(crate) fn read_at_start(&mut self, id: u32) {
        let host = self.hosts.get_mut(&id).expect("it exists");
        host.read = None;
        let old = host.file.take().filter(|_| self.read_delay > 0);
        self.configure(id, old.unwrap_or_else(|| self.policies.clone()));
    }

    /// Ends a read that is due, and begins one if there is a new version.
    pub(crate) fn follow_configuration(&mut self, id: u32) {
        let host = self.hosts.get_mut(&id).expect("it exists");
        let Some(node_agent) = &mut host.manager.node_agent else { return };
        if let Some(read) = host.read.take_if(|it| it.ends <= self.now) {
            node_agent.end_read();
            // The manager gets the notice of a later version before the result of this read.
            if read.policies.version != self.policies.version {
                node_agent.begin_read();
                host.read = Some(Read {
                    ends: self.now + self.read_delay,
                    policies: self.policies.clone(),
                });
            }
            self.configure(id, read.policies);
        } else if host.read.is_none() && host.version != self.policies.version {
            let policies = self.policies.clone();
            if self.read_delay == 0 {
                return self.configure(id, policies);
            }
            node_agent.begin_read();
            host.read = Some(Read { ends: self.now + self.read_delay, policies });
        }
    }

    fn configure(&mut self, id: u32, policies: ClusterPolicy) {
        let host = self.hosts.get_mut(&id).expect("it exists");
        host.version = policies.version;
        self.step_manager(id, Input::Configured(Box::new(policies)));
    }
}
