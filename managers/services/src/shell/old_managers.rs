//! Warnings about settings that have no effect during a rolling upgrade.

use super::Manager;

impl Manager {
    /// Warns once about settings that have no effect, because a node runs an old manager.
    pub(super) fn warn_of_old_managers(&mut self) {
        let is_member = self.state.shared.present().any(|node| node == self.me);
        let (policies, services) = (self.node_agent.policies(), &self.state.shared);
        let colocation = (policies.has_colocation() && !services.supports_colocation()).then_some(
            "\"with\" and \"apart_from\" have no effect until all nodes run release 0.3 or later",
        );
        let clones = (!policies.clones.is_empty() && !services.supports_clones())
            .then_some("clones do not run until rgmanager is upgraded on all nodes");
        let checks = (!self.checks.is_empty() && !services.supports_checks())
            .then_some("health checks do not run until rgmanager is upgraded on all nodes");
        let all = [colocation, clones, checks].into_iter().flatten();
        let ignored: Vec<&str> = all.filter(|_| is_member).collect();
        let new = ignored.iter().filter(|warning| !self.ignored.contains(warning));
        new.for_each(|warning| self.journal.log(warning));
        self.ignored = ignored;
    }
}
