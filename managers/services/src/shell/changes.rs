//! Reports the resources that this manager is changing, has given up, waits for, or has found
//! running without their service.

use runtime::now::Now;

use super::Manager;
use crate::machine::Services;
use crate::machine::changes::ChangeReport;
use crate::machine::promotion::Message;

impl Manager {
    /// Sends the report until the state has it. `state` is `None` while this node may not act.
    pub(super) fn report_changes(&mut self, now: Now, state: Option<&Services>) {
        let is_idle = |name: &str| state.is_some_and(|it| it.expects_none(name, self.me));
        let idle = self.jobs.definitions().iter().filter(|(name, _)| is_idle(name));
        self.copies.watch(self.jobs.runner(), idle);
        let is_standby = |name: &str| state.is_some_and(|it| it.tests_readiness(name, self.me));
        self.copies.ready_tests.watch(self.jobs.runner(), self.jobs.definitions(), is_standby);
        let Some(state) = state else { return self.changes.clear() };
        if let Some(starts) = state.failed_starts_on(self.me) {
            self.failed_starts.set(starts);
        }
        let (slow_actions, deadlines) = self.jobs.slow_actions();
        let report = ChangeReport {
            version: self.version,
            services: self.jobs.unchanged().cloned().collect(),
            missing: self.jobs.given_up(),
            copies: self.copies.found(),
            obstacles: self.copies.obstacles(),
            ready: self.copies.ready_tests.results(),
            slow_actions,
            deadlines,
            failed_starts: Some(self.failed_starts.get().clone()),
        };
        let needed = state.due_changes(self.me, report);
        self.changes.on_view(state.present());
        for report in self.changes.due(now.elapsed, Vec::from_iter(needed), PartialEq::eq) {
            self.replica.send(Message::Changes(report, now.unix));
        }
    }
}
