//! Loss of the cluster daemon. After a crash, services keep running while it restarts. After any
//! other end, no service may run here.

use fence::domain::CRASH_GRACE;
use runtime::outage;

use super::{Chore, Manager};
use crate::node_agent::Input;

impl Manager {
    /// Handles the loss of the cluster daemon.
    pub(super) fn lost(&mut self, why: &str) {
        if self.down.is_none() {
            self.down = Some(why.to_owned());
            if !self.leaving && outage::is_crash(&self.paths.socket) {
                self.await_restart(why);
            } else {
                self.journal.log(&format!("the cluster is down, services stop here: {why}"));
            }
        }
        self.step(Input::Nothing);
        self.answer();
    }

    /// Waits for the restart of the daemon, and until this node is quorate again: a new manager
    /// without quorum would stop the services.
    fn await_restart(&mut self, why: &str) {
        self.awaits_restart = true;
        self.journal.log(&format!(
            "the cluster daemon is gone, services keep running if it returns within {} s: {why}",
            CRASH_GRACE.as_secs()
        ));
        let socket = self.paths.socket.clone();
        self.chores.spawn(async move {
            let is_quorate = |status: &client::Status| status.quorum.quorate;
            Chore::Returned(outage::has_returned(&socket, CRASH_GRACE, is_quorate).await)
        });
    }

    /// Stops the services, because the daemon has not restarted in time.
    pub(super) fn give_up_waiting(&mut self) {
        if std::mem::take(&mut self.awaits_restart) {
            self.journal.log("the cluster daemon has not returned, services stop here");
            self.step(Input::Nothing);
            self.answer();
        }
    }
}
