//! Each planted bug must make a scenario fail.

use std::panic::catch_unwind;

use super::{admission, direct, erasure, reads, returns};
use crate::planted::{Bug, PLANTED};

#[test]
fn planted_bugs_are_found() {
    let cases: [(Bug, fn()); _] = [
        (Bug::ReadsWithoutMajority, reads::a_read_needs_a_majority),
        (
            Bug::BallotOutlastsConnection,
            direct::no_write_is_lost_or_repeated_when_connections_are_reset,
        ),
        (Bug::TrustsOldDisk, erasure::an_old_disk_loses_no_write_that_a_running_voter_has),
        (Bug::AlwaysFounds, admission::a_node_that_only_joins_founds_nothing),
        (Bug::InheritedReplyCounts, returns::a_request_from_before_a_loss_is_no_grant),
        (Bug::DisksTolerateLoss, returns::a_standby_with_its_own_disk_gives_no_second_leader),
        (Bug::DisksTolerateLoss, returns::two_processes_under_one_id_give_no_second_leader),
        (Bug::RefusedNodesTakePart, returns::a_node_that_was_never_added_takes_no_part),
    ];
    let is_missed = |(bug, test): (Bug, fn())| {
        PLANTED.set(Some(bug));
        catch_unwind(test).is_ok().then_some(bug)
    };
    assert_eq!(cases.into_iter().filter_map(is_missed).collect::<Vec<_>>(), []);
}
