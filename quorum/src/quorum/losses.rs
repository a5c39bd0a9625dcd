//! Expected votes after a loss, for the rules that let a minority of all nodes be quorate.
//!
//! The remaining members compare their votes with all that the other side of a split may count:
//!
//! - Members can expect different numbers after a merge. One of three that fell back to its own
//!   number, two, would take its vote for half. The floor is the same for two votes and for three.
//! - Nodes do not count a joining node at the same instant. If the network splits in between, the
//!   side that has counted it can have a majority of the higher number. Until the next exchange of
//!   states, all lost nodes may be on that side together. Joining nodes that remain do not help:
//!   the other side may not have counted them.

use totem::NodeSet;

use super::{Departure, Lowering, Quorum};
use crate::votes::Votes;

/// Expects the votes of nodes that were lost from the ring before this node has counted them. Call
/// it before [`Quorum::on_departure`] for the members that were lost with them.
pub fn on_uncounted(quorum: &mut Quorum, nodes: &NodeSet) {
    if !nodes.is_empty() && quorum.keeps_expected() && quorum.check_member().is_ok() {
        quorum.interrupt_handover(&NodeSet::new());
        quorum.lost.extend(nodes);
        let votes = Votes::sum(quorum.lost.iter().map(|&node| quorum.electorate.voter(node).votes));
        quorum.expect_beyond_present(votes);
        quorum.recount(Lowering::Forbidden);
    }
}

/// Ends [`Quorum::lost_by_reconfiguration`], because the ring has lost nodes. Even if they were not
/// members here, they may be quorate by the new configuration.
pub const fn forbid_revert(quorum: &mut Quorum) {
    quorum.lost_by_reconfiguration = false;
}

impl Quorum {
    /// Lets all members expect the highest number among them, and at least the votes present. Call
    /// it before these members depart.
    pub(super) fn keep_expected(&mut self, gone: &Departure) {
        if self.keeps_expected() {
            self.lost.extend(gone.all.difference(&gone.left));
            self.expect_beyond_present(0);
        }
    }

    fn keeps_expected(&self) -> bool {
        let rules = &self.config.rules;
        let allows_minority = rules.tie_breaker.is_some() || rules.lowers_expected();
        let is_shared = self.mode.same_rules && !self.mode.lacks_confirmations;
        allows_minority && is_shared && self.waits_for_nodes()
    }

    /// Raises the expected votes of all members to the votes present and these further ones.
    fn expect_beyond_present(&mut self, votes: u64) {
        let count = self.electorate.count();
        let expected = count.highest_expected.max(count.total.saturating_add(votes));
        self.electorate.force_expected(Votes::saturated(expected));
    }
}
