//! Invariants of the vote counter, checked after every change.
//!
//! A violation panics. The daemon ends, and the other nodes fence this one: no quorum is better
//! than a wrong one.

use crate::quorum::Tally;
use crate::rule::{Count, DecidingRule};
use crate::votes::Votes;

/// Checks that the verdict follows from the votes, and that two partitions cannot both reach the
/// quorum.
pub(crate) fn check(count: &Count, needed: u64, verdict: &Tally) {
    assert!(needed > 0, "zero votes are never a quorum");
    let may = count.total >= needed && !verdict.why.is_waiting();
    assert!(verdict.quorate == may, "verdict {verdict} from {count:?}");
    assert!(verdict.present == Votes::saturated(count.total), "verdict {verdict} from {count:?}");
    assert!(verdict.needed == Votes::saturated(needed), "verdict {verdict}, {needed} needed");
    match verdict.why {
        // At most one of two disjoint sets of voters can have this many votes.
        DecidingRule::Majority | DecidingRule::EarlierMajority => assert!(
            needed > count.total / 2 && needed > count.highest_expected / 2,
            "{needed} votes are not more than half of {count:?}"
        ),
        DecidingRule::TieBreaker => assert!(
            needed == count.total && count.highest_expected / 2 == needed,
            "{needed} votes are not half of {count:?}"
        ),
        DecidingRule::TwoNode => assert!(
            count.members <= 2 && needed == 1,
            "two-node mode asks for {needed} votes of {count:?}"
        ),
        DecidingRule::WaitingForAll | DecidingRule::WaitingForLastQuorum => {}
    }
}
