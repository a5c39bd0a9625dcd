//! `last_man_standing`: quorate members lower the expected votes to their own, after a window
//! without a membership change.

use totem::Instant;

use super::{Lowering, Output, Quorum};
use crate::message::Message;
use crate::votes::Votes;

impl Quorum {
    /// Restarts the window after a loss of members.
    pub(super) fn start_last_man_window(&mut self, now: Instant) {
        let window = self.config.rules.last_man_standing.filter(|_| self.may_lower_expected());
        self.last_man_deadline = window.map(|window| now + window);
    }

    /// Restarts the window after an exchange of states. Corosync does so only with a tie-breaker,
    /// and only if no vote is to spare.
    pub(super) fn review_last_man_window(&mut self, now: Instant) {
        let is_narrow = self.config.rules.tie_breaker.is_some()
            && self.electorate.votes_present() <= self.floor;
        if !self.follows_corosync() || is_narrow {
            self.start_last_man_window(now);
        }
    }

    /// Requests the lower number when the window has ended.
    pub(super) fn end_last_man_window(&mut self, now: Instant) {
        if self.last_man_deadline.take_if(|at| *at <= now).is_none() {
            return;
        }
        // One member sends for all, unless members that joined later have no window.
        if self.electorate.members().first() == Some(&self.config.me) || self.follows_corosync() {
            let votes = self.electorate.votes_present();
            if votes > 0 {
                self.outputs.push_back(Output::Multicast(Message::LastManStanding(votes)));
            }
        }
    }

    /// Whether quorate members expect absent votes, and `last_man_standing` may lower that.
    fn may_lower_expected(&self) -> bool {
        let in_force = self.mode.same_rules && self.config.rules.last_man_standing.is_some();
        let missing = self.electorate.votes_present() < self.electorate.expected().to_u64();
        in_force && missing && self.verdict.quorate
    }

    pub(super) fn on_last_man_standing(&mut self, votes: u64) {
        if self.may_lower_expected() && self.electorate.votes_present() == votes {
            self.electorate.force_expected(Votes::saturated(votes));
            self.end_tie();
            self.recount(Lowering::Allowed);
        }
    }
}
