//! The switch from the literal to the safe meaning of an unsafe file, during a rolling upgrade.
//!
//! The last release takes `expected_votes`, `two_node` and `wait_for_all` literally, and members
//! must agree on their verdict. So all count literally while the ring has such a node. After that,
//! quorate members keep their expected votes and two-node mode until they are quorate without them.
//! A node that starts, or has no quorum, has nothing to lose, and announces the safe number.

use super::{Output, Quorum};
use crate::message::{Message, State};
use crate::rule::majority;
use crate::votes::Votes;

/// Prepares an exchange of states. All nodes of the ring must pass the same `is_supported`.
pub fn begin(quorum: &mut Quorum, is_supported: bool) {
    let before = quorum.config.expected;
    quorum.config = quorum.config.taken(!is_supported);
    quorum.lags_behind = is_supported && (quorum.lags_behind || before < quorum.config.expected);
}

impl Quorum {
    /// The expected votes that this node announces, given those that it counts with.
    pub(super) fn announced_expected(&self, counted: Votes) -> Votes {
        let is_due = self.lags_behind && !self.verdict.quorate;
        if is_due { counted.max(self.config.expected) } else { counted }
    }

    /// Asks the members to expect the safe number, if they stay quorate by it.
    pub(super) fn request_safe_count(&mut self) {
        let votes = self.config.expected;
        self.lags_behind &= self.verdict.expected < votes;
        if self.lags_behind && self.verdict.quorate && self.check_expected(votes).is_ok() {
            self.outputs.push_back(Output::Multicast(Message::SetExpected(votes)));
        }
    }

    /// Whether the members of this leader are quorate only by a `two_node` that is now ignored.
    pub(super) fn depends_on_two_node(&self, leader: &State) -> bool {
        let count = self.electorate.count();
        let expected = count.highest_expected.max(self.config.expected.to_u64());
        let is_minority = count.members <= 2 && count.total < majority(expected, count.total);
        leader.two_node && self.config.literal().two_node && is_minority
    }

    /// Whether `wait_for_all` waits for the configured nodes, and not for the expected votes. Once
    /// a rule has lowered these, they no longer show that no other partition is quorate.
    pub(super) const fn waits_for_nodes(&self) -> bool {
        !self.follows_corosync() || self.config.rules.lowers_expected() && !self.config.is_literal
    }
}
