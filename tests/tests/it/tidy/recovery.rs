//! Each procedure of `docs/recovery.md` has a test.

use std::fs;

use super::{nothing, root, sources};

/// The sections of the page, and the tests that run their procedures.
const TESTS: &[(&str, &[&str])] = &[
    ("A node cannot be fenced", &["a_wrong_configuration_is_undone_and_a_lost_node_is_confirmed"]),
    (
        "A host is lost for good",
        &[
            "no_host_from_the_past_wins_in_the_named_lives",
            "a_replacement_is_refused_while_its_outlet_is_off",
            "one_command_turns_a_blank_machine_into_a_replacement",
        ],
    ),
    (
        "Accept a loss",
        &[
            "a_given_up_configuration_and_push_do_not_return",
            "a_consent_that_fails_names_its_parts_and_is_completed",
        ],
    ),
    (
        "The majority is lost",
        &["one_of_three_nodes_continues_with_one_consent", "a_lost_majority_is_removed_for_good"],
    ),
    ("The survivor is outdated", &["an_outdated_node_of_a_pair_continues_with_one_consent"]),
    (
        "The stored state is lost",
        &[
            "nodes_that_have_lost_all_state_continue_with_one_consent",
            "hosts_that_are_all_restored_continue_with_one_consent",
        ],
    ),
    ("A record is damaged", &["a_damaged_record_is_reported_and_set_aside"]),
    ("Two histories meet", &["one_of_two_histories_is_chosen_with_one_consent"]),
    (
        "The witness is lost",
        &[
            "only_both_hosts_create_a_lost_record",
            "a_lone_host_creates_a_lost_record_with_consent",
            "a_node_continues_with_one_consent_without_its_peer_and_its_witness",
        ],
    ),
    (
        "A wrong configuration",
        &[
            "a_wrong_configuration_is_undone_and_a_lost_node_is_confirmed",
            "a_revert_needs_force_if_other_nodes_could_be_quorate",
        ],
    ),
    (
        "A node has another configuration",
        &["different_files_with_the_same_version_keep_nodes_apart"],
    ),
    (
        "A service has failed",
        &[
            "disable_fails_until_a_copy_with_a_failed_stop_has_stopped",
            "the_removal_of_a_service_does_not_confirm_its_failed_stop",
        ],
    ),
    ("No instance is promoted", &["a_clone_without_a_known_copy_needs_a_choice"]),
    ("DRBD waits", &["override_the_handler"]),
    (
        "Files are lost",
        &[
            "a_consent_gives_up_the_version_of_absent_nodes_and_it_never_returns",
            "the_history_shows_compares_and_reverts_versions",
            "a_push_reaches_all_nodes_and_no_edit_is_lost",
            "the_old_files_of_a_refilled_disk_are_no_edits",
        ],
    ),
    ("Credentials are lost", &["revoke_locks_out_a_host_of_which_no_record_is_left"]),
    (
        "The library",
        &[
            "a_damaged_replica_has_no_vote_until_it_is_rebuilt",
            "voters_that_have_lost_their_disks_wait_for_a_recovery",
            "a_backup_is_verified_and_restored_and_a_failure_keeps_the_last_one",
            "the_node_that_has_stopped_keeps_its_writes_by_a_recovery",
            "a_corrected_program_continues_after_a_panic_in_apply",
        ],
    ),
];

#[test]
fn each_procedure_of_the_recovery_page_has_a_test() {
    let page = fs::read_to_string(root().join("docs/recovery.md")).expect("the page exists");
    let sections = Vec::from_iter(page.lines().filter_map(|line| line.strip_prefix("## ")));
    assert_eq!(sections, Vec::from_iter(TESTS.iter().map(|(section, _)| *section)));
    let code = String::from_iter(sources().into_iter().map(|source| source.text));
    let names = TESTS.iter().flat_map(|(_, names)| names.iter());
    let missing = names.filter(|name| !code.contains(&format!("fn {name}(")));
    nothing(&Vec::from_iter(missing.map(|it| (*it).to_owned())), "these tests do not exist");
}
