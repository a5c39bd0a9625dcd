//! Ends `wait_for_all` before all nodes are present.
//!
//! No message has only this purpose. The members receive their present number of expected votes, as
//! if an operator had set it.

use super::{Output, Quorum};
use crate::message::Message;

impl Quorum {
    /// Whether this node still waits for all nodes; `None` unless `wait_for_all` is configured.
    #[must_use]
    pub fn wait_for_all_status(&self) -> Option<bool> {
        self.config.rules.wait_for_all.then_some(self.mode.waiting)
    }

    /// Cancels `wait_for_all`, and the wait for the last quorum, on all members as soon as the
    /// votes present suffice.
    pub fn cancel_wait_for_all(&mut self) {
        self.cancels_wait = true;
        self.end_wait_for_all();
    }

    /// Ends `wait_for_all` if an operator cancelled it, or if this node has been quorate until the
    /// present membership. The votes present must suffice.
    pub(super) fn end_wait_for_all(&mut self) {
        let awaits_voters = self.awaits_recorded_voters();
        self.cancels_wait &= self.mode.waiting || awaits_voters;
        let resumes = self.take_recent_quorum() && self.mode.waiting && !awaits_voters;
        if (self.cancels_wait || resumes)
            && self.check_member().is_ok()
            && self.check_votes(&self.electorate).is_ok()
        {
            let expected = self.electorate.expected();
            // With Corosync's rules, a plain change of votes does not end the wait.
            self.outputs.push_back(Output::Multicast(if self.follows_corosync() {
                Message::ForcedExpected(expected)
            } else {
                Message::SetExpected(expected)
            }));
        }
    }
}
