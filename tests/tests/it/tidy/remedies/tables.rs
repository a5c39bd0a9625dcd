//! Texts with commands that no case in `live/remedies` quotes in full.

/// The end of the path of a source file, and a part of a text in it.
type Row = (&'static str, &'static str);

/// Live tests, with the remedies whose commands they run.
pub(super) const TESTED: &[(&str, &[Row])] = &[
    (
        "a_new_cluster_gets_watchdogs_and_fails_over_in_the_printed_time",
        &[("fence/watchdog.rs", "cluster fence add {DEVICE}")],
    ),
    (
        "the_tools_report_votes_that_were_set_at_run_time",
        &[("health/src/unused.rs", "with corosync-quorumtool -v and -e")],
    ),
    (
        "nodes_that_restart_apart_wait_for_one_that_is_quorate_alone",
        &[("shell/last_quorum.rs", "cman_tool expected -e")],
    ),
    (
        "added_votes_give_no_quorum_to_a_node_that_is_cut_off",
        &[
            ("shell/last_quorum.rs", "corosync-quorumtool -e"),
            ("adopt/differences.rs", "corosync-quorumtool -e"),
        ],
    ),
    (
        "the_key_is_created_and_changed_whatever_step_is_interrupted",
        &[("cluster/key.rs", "cluster key rotate"), ("cluster/key.rs", "cman_keygen -f {}")],
    ),
    (
        "a_state_directory_in_memory_is_named_and_a_key_file_helps",
        &[
            ("health/src/access.rs", "cluster key rotate"),
            ("diagnosis/files.rs", "create one: cluster key rotate"),
        ],
    ),
    (
        "a_reinstalled_node_of_listing_1_has_no_quorum_and_names_the_remedy",
        &[("health/src/access.rs", "cluster key admit"), ("report/keys.rs", "cluster key admit")],
    ),
    (
        "a_pair_with_unrelated_keys_has_one_quorum_at_most_and_names_the_remedy",
        &[
            ("health/src/access.rs", "cluster replace"),
            ("report/keys.rs", "cluster replace"),
            ("access/lock_out.rs", "cluster accept-loss"),
            ("health/src/access.rs", "cluster accept-loss"),
        ],
    ),
    (
        "the_id_of_a_lost_node_passes_to_another_host_only_after_a_proof",
        &[
            ("shell/unproven.rs", "cluster fence confirm"),
            ("ipc/translate.rs", "cluster fence confirm"),
        ],
    ),
    (
        "another_machine_with_the_key_joins_only_after_a_proof",
        &[("shell/report.rs", "cluster fence confirm"), ("health/src/faults.rs", "cluster fence")],
    ),
    (
        "a_version_that_is_taken_back_leaves_its_new_node_without_the_key",
        &[("health/src/faults.rs", "cluster config restore")],
    ),
    (
        "a_key_file_that_was_replaced_on_all_nodes_applies_with_the_next_version",
        &[("health/src/faults.rs", "if all members have a new key there")],
    ),
    (
        "no_host_is_admitted_without_evidence_about_the_old_one",
        &[("ipc/translate.rs", "cluster accept-loss")],
    ),
    (
        "another_machine_replaces_a_lost_node_only_after_a_proof",
        &[("access/lock_out.rs", "cluster fence confirm")],
    ),
    (
        "a_version_in_the_directory_that_is_not_in_use_is_a_warning",
        &[("health/src/faults.rs", "with rhcsConfig-version above")],
    ),
    (
        "cluster_replaces_and_removes_nodes_without_a_key_file",
        &[("key/agreed.rs", "cluster key admit")],
    ),
    (
        "a_key_file_is_reported_after_a_drop_and_changed_if_cluster_manages_it",
        &[("health/src/access.rs", "cluster key revoke"), ("cluster/key.rs", "cluster key revoke")],
    ),
    (
        "a_corosync_conf_without_encryption_uses_and_follows_the_authkey_of_all_nodes",
        &[("health/src/access.rs", "corosync-cfgtool -R")],
    ),
    (
        "a_node_that_was_off_locks_the_removed_host_out_by_itself",
        &[("cluster/remote.rs", "cluster replace {}")],
    ),
    (
        "a_manager_that_hangs_is_reported_and_replaced_by_the_remedy",
        &[("health/src/lib.rs", "systemctl kill")],
    ),
    ("a_removed_node_is_erased_or_locked_out", &[("cluster/key.rs", "cluster replace {}")]),
    (
        "the_removal_of_a_service_does_not_confirm_its_failed_stop",
        &[("gate/failed_stops.rs", "cluster service disable")],
    ),
    (
        "an_incomplete_lock_out_is_reported_and_completed",
        &[
            ("access/check.rs", "cluster key revoke"),
            ("access/witness.rs", "cluster key revoke"),
            ("cluster/nodes.rs", "cluster key revoke"),
        ],
    ),
    (
        "a_witness_with_a_url_is_tested_added_and_removed",
        &[("witness/store.rs", "cluster witness add {}")],
    ),
    (
        "an_outdated_node_continues_only_with_consent",
        &[("cluster/loss.rs", "cluster accept-loss --force"), ("cluster/loss.rs", "cluster check")],
    ),
    (
        "one_of_three_nodes_continues_with_one_consent",
        &[("health/src/nodes.rs", "cluster accept-loss")],
    ),
    (
        "a_consent_that_fails_names_its_parts_and_is_completed",
        &[("loss/progress.rs", "cluster accept-loss")],
    ),
    (
        "the_primary_of_a_history_stops_before_that_is_given_up",
        &[("loss/rival.rs", "cluster service")],
    ),
    ("a_lost_majority_is_removed_for_good", &[("plan/change.rs", "or: cluster remove")]),
    (
        "a_clone_without_a_known_copy_needs_a_choice",
        &[("cluster/loss.rs", "cluster service promote")],
    ),
    (
        "nodes_that_have_lost_all_state_continue_with_one_consent",
        &[("health/src/register.rs", "cluster accept-loss")],
    ),
    (
        "the_nodes_need_consent_if_the_record_lists_none_of_them",
        &[
            ("witness/record.rs", "cluster accept-loss"),
            ("witness/problems.rs", "{hosts} is lost for good"),
        ],
    ),
    (
        "a_lone_host_creates_a_lost_record_with_consent",
        &[("witness/problems.rs", "nodes are off for good")],
    ),
    (
        "a_host_that_reaches_a_copy_of_the_store_withdraws_its_vote",
        &[("witness/problems.rs", "{peer} is off for good")],
    ),
    (
        "no_edit_drops_the_witness_and_a_stolen_node_loses_its_shell",
        &[("gate/config.rs", "cluster witness remove")],
    ),
    (
        "remove_locks_out_the_second_host_of_a_name_and_warns_if_it_finds_none",
        &[("cluster/nodes.rs", "if another tool has dropped it")],
    ),
    (
        "a_host_without_a_known_key_counts_as_the_old_one_with_a_warning",
        &[("access/lock_out.rs", "lock the old one out")],
    ),
    (
        "a_new_cluster_on_fewer_hosts_warns_of_the_one_that_keeps_the_key",
        &[("access/lock_out.rs", "on a node of the new one")],
    ),
    (
        "a_lock_out_without_a_key_warns_and_a_revocation_creates_one",
        &[("access/lock_out.rs", "cluster key revoke")],
    ),
    ("lines_of_release_0_4_are_revoked_and_replaced", &[("access/check.rs", "cluster key ssh")]),
    (
        "a_node_that_is_deleted_with_its_access_entry_is_reported_and_locked_out",
        &[("gate/config.rs", "cluster remove")],
    ),
    (
        "every_recommended_command_resolves_its_problem",
        &[
            ("diagnosis/files.rs", "chmod 400 {}"),
            ("diagnosis/files.rs", "correct the file, and check it with ccs_config_validate"),
            ("diagnosis/files.rs", "run cman_tool version -r there"),
            ("diagnosis/files.rs", "cluster replace {}"),
            ("diagnosis/files.rs", "; then run cman_tool leave on all nodes"),
            ("diagnosis/files.rs", "cman_tool -w leave; cman_tool join"),
            ("diagnosis.rs", "free some space; df -h {first}"),
            ("diagnosis.rs", "mount -o remount,rw $(findmnt"),
            ("diagnosis/members.rs", "cman_tool join"),
            ("diagnosis/members.rs", "cman_tool what-if shows how many nodes"),
            ("diagnosis/members.rs", "tail /var/log/cluster/clusterd.log"),
            ("diagnosis/network.rs", "see ss -ulpn"),
            ("nodes.rs", "find the cause with: cluster check"),
            ("report/versions.rs", "Raise config_version above {held} on a member"),
        ],
    ),
    (
        "recommended_commands_of_the_managers_work",
        &[
            ("fencing.rs", ": systemctl restart fenced"),
            ("health/src/remedy.rs", "cluster maintenance off"),
            ("health/src/remedy.rs", "systemctl start rgmanager"),
            ("fencing.rs", "then test it with: cluster fence check"),
            ("diagnosis/safety.rs", "repeat cluster fence check on it"),
            ("diagnosis/safety.rs", "systemctl start {name}"),
            ("managers/health/src/lib.rs", "cluster start, or find the cause"),
            ("nodes.rs", "to bring it back: cluster start {}"),
            ("managers/health/src/modes.rs", "cluster maintenance off"),
            ("managers/health/src/modes.rs", "cluster unstandby {}"),
            ("diagnosis.rs", "restart it: systemctl restart clusterd"),
            ("diagnosis.rs", "timedatectl set-ntp true"),
            ("diagnosis/members.rs", "systemctl start cman.target"),
        ],
    ),
    (
        "all_tools_show_the_same_state_of_a_service_on_a_lost_node",
        &[("fencing.rs", "fence_tool confirm"), ("health/src/remedy.rs", "confirm {}")],
    ),
    (
        "a_file_system_in_use_fails_its_service_if_self_fence_is_off",
        &[("health/src/remedy.rs", "cluster service disable")],
    ),
    (
        "the_cluster_command_sets_up_extends_repairs_and_checks_a_cluster",
        &[("diagnosis/network.rs", "open its firewall: nft insert rule")],
    ),
    (
        "a_lapse_releases_only_what_has_run_with_a_lease",
        &[("health/src/fencing.rs", "--takeover lease")],
    ),
    (
        "services_and_fence_devices_are_managed_by_command",
        &[
            ("fencing.rs", "cluster fence add NAME"),
            ("service/plan.rs", "remove that first: cluster service change"),
            ("cluster/config.rs", "correct it, then: cluster config restore"),
            ("health/src/remedy.rs", "clusvcadm -"),
        ],
    ),
    (
        "a_cluster_conf_that_is_not_in_use_is_a_warning_until_it_is_restored_or_activated",
        &[("health/src/faults.rs", "cluster config restore {version}")],
    ),
    (
        "passwords_in_a_read_only_file_are_in_the_status_until_it_is_private",
        &[("health/src/faults.rs", "chmod o= {}")],
    ),
    (
        "packages_are_installed_upgraded_and_removed",
        &[
            ("programs.rs", "apt install ./fenced_*.deb fence-agents;"),
            ("programs.rs", "./rgmanager_*.deb resource-agents;"),
            ("collect.rs", "apt install ./clusterd_*.deb ./libcluster1_*.deb"),
        ],
    ),
    (
        "recommended_commands_work_on_hosts_with_systemd",
        &[
            ("diagnosis/members.rs", "journalctl -t clusterd -p warning"),
            ("report/versions.rs", "Raise config_version above {held} here"),
        ],
    ),
    (
        "a_lost_node_is_fenced_while_the_disk_hangs",
        &[
            ("memroot/src/report.rs", "to turn it on: systemctl enable"),
            ("prepare.rs", "set CLUSTER_MEMORY_ROOT_SIZE="),
        ],
    ),
    (
        "eight_hosts_survive_a_network_failure_and_show_all_links",
        &[("nodes.rs", "all paths: cman_tool links")],
    ),
    (
        "links_can_be_added_moved_and_removed_at_runtime",
        &[("shell/versions.rs", "To accept the separation")],
    ),
    (
        "links_in_the_same_subnet_use_separate_interfaces",
        &[("binding.rs", "run on all nodes: sysctl -w")],
    ),
    (
        "a_node_named_by_its_address_follows_its_interface",
        &[("lookup/hosts.rs", "correct the address on a member")],
    ),
    (
        "different_files_with_the_same_version_keep_nodes_apart",
        &[("report/versions.rs", "has another config version {held} than")],
    ),
    (
        "adding_a_node_that_would_cost_quorum_needs_force",
        &[
            ("quorum_check.rs", "and force it: cman_tool version -r -f"),
            ("picture/condition.rs", "cman_tool expected -e"),
        ],
    ),
    (
        "runtime_votes_persist_until_a_version_changes_votes",
        &[("translate.rs", "cman_tool sets them anyway with -f")],
    ),
    (
        "a_node_started_from_its_copy_polls_until_the_directory_responds",
        &[("follower.rs", "activate it with cman_tool version -r")],
    ),
    (
        "cman_tool_version_activates_the_version_in_the_directory",
        &[
            ("api/objects.rs", "comes from a directory"),
            ("cluster/source.rs", "change it there and raise rhcsConfig-version"),
            ("cluster/modes.rs", "of the directory, raise rhcsConfig-version"),
            ("invite/plan.rs", "add an rhcsClusternode there"),
        ],
    ),
    (
        "one_command_replaces_corosync_and_another_brings_it_back",
        &[("engine/error.rs", "to use cluster.conf instead: cluster engine clusterd")],
    ),
    (
        "a_cluster_moves_to_clusterd_and_back_while_its_service_keeps_running",
        &[("engine.rs", "cluster adopt")],
    ),
    (
        "an_interrupted_switch_of_a_cluster_with_sbd_is_finished_by_the_next_run",
        &[
            ("adopt.rs", "finish it: cluster adopt"),
            ("adopt/transaction.rs", "systemctl start {units}"),
            ("users.rs", "systemctl enable sbd"),
        ],
    ),
    (
        "an_upgrade_with_sbd_stops_no_resource_although_it_is_interrupted",
        &[
            ("adopt.rs", "finish it: cluster upgrade"),
            ("upgrade.rs", "start it with systemctl start corosync"),
        ],
    ),
    (
        "a_cluster_with_sbd_and_a_witness_keeps_its_quorum_from_adoption_to_the_way_back",
        &[("diagnosis/engines.rs", "systemctl start pacemaker")],
    ),
    ("a_blank_host_selects_clusterd_and_pcs_kills_it", &[("users.rs", "systemctl disable sbd")]),
    ("one_command_sends_the_events_of_all_nodes", &[("alert.rs", "scp -p {0}")]),
    (
        "an_invited_host_joins_a_cluster_with_a_witness",
        &[
            ("invite.rs", "cluster join {address} {token}"),
            ("invite/join.rs", "copy the command that cluster invite has printed"),
        ],
    ),
    (
        "invitations_expire_and_half_finished_joins_are_completed_or_undone",
        &[("invite.rs", "To complete the join"), ("invite/join.rs", "nft insert rule")],
    ),
    (
        "one_command_turns_a_blank_machine_into_a_replacement",
        &[
            ("cluster/replace.rs", "cluster replace {}"),
            ("replace/adoption.rs", "cluster replace {}"),
            ("replace/adoption.rs", "cluster unstandby {}"),
            ("replace/packages.rs", "cluster replace {} --adopt ./*.deb"),
        ],
    ),
    (
        "remedies_for_changes_of_the_nodes_work",
        &[
            ("invite/join.rs", "on the member, run cluster invite again"),
            ("invite/join.rs", "wait until it has joined, then run cluster invite"),
            ("invite/join.rs", "if cman_tool nodes on a member lists"),
        ],
    ),
    (
        "remedies_for_quorum_devices_the_root_in_memory_and_log_lines_work",
        &[("options/source.rs", "Set up a cluster first")],
    ),
    (
        "remedies_for_clusters_with_a_corosync_conf_work",
        &[
            ("api/objects.rs", "comes from corosync.conf"),
            ("invite/plan.rs", "pcs cluster node add"),
        ],
    ),
];

/// Remedies whose commands no live test runs in that state, by reason.
pub(super) const NOT_TESTED: &[(&str, &[Row])] = &[
    (
        "only programs that use the Rust library receive this text",
        &[("api/map.rs", "is part of the configuration")],
    ),
    (
        "Corosync uses any edited file, so the differential histories do not reach these states",
        &[("shell/corosync.rs", "correct it, and run")],
    ),
    (
        "live tests run these commands in other states",
        &[
            ("health/src/remedy.rs", "cluster fence node"),
            ("health/src/services.rs", "cluster service show {}"),
            ("access/check.rs", "cluster replace {}"),
            ("plan/setup.rs", "cluster replace NODE --overwrite"),
            ("plan/setup.rs", "cluster key revoke"),
            ("cluster/apply.rs", "cluster witness add"),
            ("cluster/apply.rs", "cluster remove {}"),
        ],
    ),
];

pub(super) const NO_REMEDIES: &[Row] = &[
    // The salt of a fingerprint, and an option that is passed on.
    ("cluster/host_report.rs", "cluster key"),
    ("reload/revoked.rs", "cluster key"),
    ("access/lock_out.rs", " --ssh {}"),
    // Sentences that only name a program.
    ("shell/report.rs", "cman_tool or"),
    ("invite/join.rs", "copy the address as cluster invite has"),
    ("invite/join.rs", "another release of cluster invite"),
    // Steps that the program runs itself.
    ("access/exchange.rs", "ssh {options}"),
    ("access/lock_out.rs", "cluster key rotate --force"),
    ("cluster/key.rs", "$(cman_tool version"),
    ("adopt/step.rs", "cluster engine {}"),
    ("adopt/step.rs", "systemctl "),
    ("alert.rs", "[ ! -d /run/systemd/system ]"),
    ("drain.rs", "systemctl stop"),
    ("drain.rs", "systemctl is-active"),
    ("health/src/corosync.rs", "corosync-quorumtool"),
    ("engine/host.rs", "systemctl stop {}"),
    ("engine/host.rs", "corosync-quorumtool -s ||"),
    ("execute.rs", "journalctl -q"),
    ("execute.rs", "umask 077"),
    ("plan/change.rs", "cman_tool -t 60"),
    ("plan/join.rs", "cman_tool -t 60"),
    ("plan/join.rs", "systemctl restart"),
    ("plan/join.rs", "systemctl start"),
    ("plan/setup.rs", "cman_keygen"),
    ("plan/witness.rs", "systemctl"),
    ("cluster/nodes.rs", "cluster witness remove"),
    ("witness/corosync.rs", "cman_tool version -r"),
    ("witness/vote.rs", "systemctl"),
    ("replace/adoption.rs", "systemctl "),
    ("service/reload.rs", "systemctl reload"),
    ("steps.rs", "--no-block reboot"),
    ("stop.rs", "if systemctl -q"),
    ("stop.rs", "clusvcadm -"),
    ("stop.rs", "cman_tool -t 60"),
    ("stop.rs", "cman.target"),
    ("upgrade.rs", "systemctl --quiet is-active"),
    ("upgrade.rs", "systemctl show"),
    ("upgrade.rs", "systemctl start {units}"),
];
