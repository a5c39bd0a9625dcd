//! A network split while members leave with `remove`.
//!
//! The other side may have received their announcements, and then no longer expects their votes.
//! So these votes must not be what keeps this side quorate. Of five nodes, two that leave would
//! otherwise make a third one a majority, while the last two are a majority of three.
//!
//! The record of a leaving node is final with its announcement. So the expected votes must not fall
//! below the recorded ones: nodes that depart between the announcement and the leave stay expected.

use totem::NodeSet;

use super::{Departure, Quorum};
use crate::votes::Votes;

impl Quorum {
    /// Gives up the quorum if the lost nodes outvote the members that stay. Call it after they have
    /// departed. If all of them have left cleanly, there is no other side.
    pub(super) fn yield_to_lost(&mut self, gone: &Departure) {
        let votes =
            |nodes: &NodeSet| Votes::sum(nodes.iter().map(|&id| self.electorate.voter(id).votes));
        let removing = self.memory.removing(self.config.me);
        let (leaving, lost) = (votes(&(&removing & &self.electorate.members())), votes(&gone.all));
        let total = self.electorate.count().total;
        let is_outvoted = leaving > 0 && lost > total.saturating_sub(leaving);
        if self.verdict.quorate && is_outvoted && !gone.all.is_subset(&gone.left) {
            self.floor = self.floor.max(total + 1);
        }
        if leaving == 0 {
            self.lost_during_removal.clear();
        } else {
            self.lost_during_removal.extend(gone.all.difference(&gone.removed));
        }
    }

    /// The votes that a removal leaves expected. Call it after the removed nodes have departed.
    pub(super) fn votes_after_removal(&self) -> u64 {
        let absent = &self.lost_during_removal - &self.electorate.members();
        let votes = Votes::sum(absent.iter().map(|&id| self.electorate.voter(id).votes));
        self.electorate.count().total + votes
    }
}
