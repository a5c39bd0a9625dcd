//! Each planted bug must make a scenario or a random history fail.

use std::panic::catch_unwind;

use super::{campaign, consent, direct, leaders, reads, replicas, returns};
use crate::host::database::tests as database;
use crate::planted::{Bug, PLANTED};

#[test]
fn planted_bugs_are_found() {
    let cases: [(Bug, fn()); _] = [
        (Bug::AcksBeforeWrite, replicas::acknowledged_writes_survive_a_power_failure),
        (Bug::EmptyReplicaVotes, replicas::empty_replicas_do_not_replace_the_only_copy),
        (Bug::JournalIsNotSynced, database::acknowledged_writes_are_synced),
        (Bug::KeepsConflictingEntries, replicas::uncommitted_entries_give_way_to_committed_ones),
        (Bug::LongestLogWins, replicas::uncommitted_entries_give_way_to_committed_ones),
        (Bug::OneAckCommits, replicas::a_command_that_was_sent_has_an_unknown_outcome),
        (Bug::ReadsBeforeApply, reads::a_read_follows_the_commands_that_were_sent_before),
        (Bug::ReadsLocally, campaign::expect_safety),
        (Bug::ReadsWithoutMajority, reads::a_read_needs_a_majority),
        (Bug::ResendsAfterSnapshot, replicas::a_command_in_a_snapshot_is_not_sent_again),
        (Bug::StartsWithoutConsent, replicas::empty_replicas_do_not_replace_the_only_copy),
        (Bug::TimeoutMeansRefused, replicas::a_command_that_was_sent_has_an_unknown_outcome),
        (Bug::TransferOnRing, replicas::only_the_joining_node_receives_the_state),
        (Bug::TransferRestarts, replicas::a_snapshot_arrives_over_a_slow_link),
        (Bug::TransitionalIsRegular, replicas::a_message_after_a_gap_gets_no_index),
        (Bug::LeaseIgnoresRenewal, leaders::a_leader_stays_while_others_fail),
        (Bug::LeaseStartsAtReply, leaders::a_grant_that_arrives_late_is_not_used),
        (Bug::NoWaitAfterLoss, leaders::a_majority_that_has_lost_its_state_waits_for_the_lease),
        (Bug::RenewalStartsAtReply, leaders::a_renewal_counts_from_its_request),
        (Bug::AlwaysFounds, consent::a_node_that_only_joins_founds_nothing),
        (Bug::InheritedReplyCounts, returns::a_request_from_before_a_loss_is_no_grant),
        (Bug::LeasesAlwaysConsent, returns::a_standby_with_its_own_disk_gives_no_second_leader),
        (Bug::LeasesAlwaysConsent, returns::two_processes_under_one_id_give_no_second_leader),
        (Bug::RefusedNodesTakePart, returns::a_node_that_was_never_added_takes_no_part),
        (Bug::TokensRestart, leaders::tokens_rise_after_all_nodes_have_restarted),
    ];
    expect_failures(&cases);
}

#[test]
fn planted_bugs_of_direct_ordering_are_found() {
    let cut = direct::one_cut_connection_deposes_nobody_and_then_keeps_all_on_the_ring;
    let resets = direct::no_write_is_lost_or_repeated_when_connections_are_reset;
    let distant = direct::a_distant_follower_delays_no_write_and_returns_without_the_ring;
    expect_failures(&[
        (Bug::BallotOutlastsConnection, resets),
        (Bug::CountsOwnWriteEarly, direct::a_follower_counts_its_own_write_when_it_is_stored),
        (Bug::JoinsOnTheRing, distant),
        (Bug::LeavesMembersOnTheRing, cut),
        (Bug::NoBackoff, direct::a_connection_that_breaks_again_and_again_causes_few_elections),
        (Bug::NoFallback, cut),
        (Bug::NoPreVote, cut),
    ]);
}

fn expect_failures(cases: &[(Bug, fn())]) {
    let is_missed = |(bug, test): (Bug, fn())| {
        PLANTED.set(Some(bug));
        catch_unwind(test).is_ok().then_some(bug)
    };
    assert_eq!(cases.iter().copied().filter_map(is_missed).collect::<Vec<_>>(), []);
}
