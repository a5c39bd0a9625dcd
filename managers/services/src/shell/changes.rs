//! Reports the running services whose resources this manager is changing, or has given up.

use runtime::now::Now;

use super::Manager;
use crate::machine::Services;
use crate::machine::promotion::Message;

impl Manager {
    /// Sends the report until the state has it. `state` is `None` while this node may not act.
    pub(super) fn report_changes(&mut self, now: Now, state: Option<&Services>) {
        let Some(state) = state else { return self.changes.clear() };
        let needed =
            state.due_changes(self.me, self.version, self.jobs.unchanged(), self.jobs.given_up());
        self.changes.on_view(state.present());
        for report in self.changes.due(now.elapsed, Vec::from_iter(needed), PartialEq::eq) {
            self.replica.send(Message::Changes(report, now.unix));
        }
    }
}
