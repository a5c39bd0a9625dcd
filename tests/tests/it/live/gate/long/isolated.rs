//! Faults of release 0.4, each on hosts of its own, so that one failure hides no other. The cases
//! are in `gate/isolated.sh`.

use lab::Lab;
use lab::power::need;

use super::super::{hosts, start};
use crate::live::script;

/// The service may start on the second node, and then returns to the first one.
const SETTLE: &str = "until clustat | grep -q 'www  *iscsi1  *started'; do sleep 0.1; done";

fn run(title: &str, needs_cluster: bool) {
    let lab = hosts(None);
    let _rack = needs_cluster.then(|| start(&lab));
    run_case(&lab, title, if needs_cluster { SETTLE } else { "" });
}

/// Runs the case whose comment begins with `title` on the first host, after the line `settle`.
fn run_case(lab: &Lab, title: &str, settle: &str) {
    let source = concat!(env!("CARGO_MANIFEST_DIR"), "/..");
    let variables = format!("cd '{}'; SOURCE='{source}'", lab.scratch().display());
    let (common, _) = script("gate/cases.sh").split_once("\n\n").expect("it has parts");
    let (functions, cases) = script("gate/isolated.sh").split_once("\n\n").expect("it has parts");
    let comment = format!("# {title}");
    let case = cases.split("\n\n").find(|it| it.starts_with(&comment)).expect("the case exists");
    let ran = lab.run(0, &[variables.as_str(), common, functions, settle, case].join("\n"));
    assert_eq!(ran.code, Some(0), "{title}\n{}{}", ran.stdout, ran.stderr);
}

fn on_cluster(title: &str) {
    run(title, true);
}

fn without_daemons(title: &str) {
    run(title, false);
}

#[test]
#[ignore = "root"]
fn a_name_with_a_blank_at_its_end_is_refused() {
    on_cluster("A name ends with a blank");
}

#[test]
#[ignore = "root"]
fn an_address_passes_between_running_services() {
    on_cluster("An address passes");
}

#[test]
#[ignore = "root"]
fn the_removal_of_a_service_does_not_confirm_its_failed_stop() {
    on_cluster("A removal fails to stop");
}

#[test]
#[ignore = "root"]
fn the_button_stop_does_not_confirm_a_failed_stop() {
    on_cluster("A service fails between the question");
}

#[test]
#[ignore = "root"]
fn the_button_move_does_not_undo_another_move() {
    on_cluster("Somebody else moves a service");
}

#[test]
#[ignore = "root"]
fn the_page_marks_a_silent_node_and_runs_no_action() {
    let lab = hosts(None);
    let rack = start(&lab);
    run_case(&lab, "A question is open", SETTLE);
    let _ = rack.off(1);
    run_case(&lab, "The second node has just lost its power", "");
}

#[test]
#[ignore = "root"]
fn a_freeze_waits_for_a_change() {
    on_cluster("A freeze follows");
}

#[test]
#[ignore = "root"]
fn no_name_reverses_a_line_of_the_status() {
    on_cluster("A name reverses");
}

#[test]
#[ignore = "root"]
fn a_clone_that_serves_is_not_stopped() {
    on_cluster("A clone that serves");
}

#[test]
#[ignore = "root"]
fn a_crash_loop_is_not_ok() {
    on_cluster("A crash loop");
}

#[test]
#[ignore = "root"]
fn a_progress_line_names_the_job_once() {
    on_cluster("A progress line");
}

#[test]
#[ignore = "root"]
fn the_output_of_a_fence_agent_does_not_end_the_fencing() {
    on_cluster("A fence agent fails");
}

#[test]
#[ignore = "root"]
fn a_card_has_the_address() {
    on_cluster("A card has the address");
}

#[test]
#[ignore = "root"]
fn a_card_counts_the_restarts() {
    on_cluster("A card counts");
}

#[test]
#[ignore = "root"]
fn no_event_explains_a_stop_with_the_reason_of_a_start() {
    on_cluster("An event does not explain");
}

#[test]
#[ignore = "root"]
fn older_events_are_folded() {
    on_cluster("Older events");
}

#[test]
#[ignore = "root"]
fn the_details_of_a_clone_have_buttons_for_all_instances() {
    on_cluster("The details of a clone");
}

#[test]
#[ignore = "root"]
fn the_stop_button_works_for_a_name_with_a_line_break() {
    on_cluster("The button Stop");
}

#[test]
#[ignore = "root"]
fn the_check_mode_of_ansible_shows_the_difference() {
    need(&["ansible-playbook"]);
    on_cluster("The check mode of Ansible");
}

#[test]
#[ignore = "root"]
fn a_drbd_quorum_of_one_is_no_protection() {
    without_daemons("One vote of three");
}

#[test]
#[ignore = "root"]
fn a_unit_does_not_start_after_a_failed_daemon_reload() {
    without_daemons("A unit does not start");
}

#[test]
#[ignore = "root"]
fn the_ldap_schema_holds_a_witness_and_arguments_of_agents() {
    need(&["slapadd"]);
    without_daemons("The LDAP schema");
}

#[test]
#[ignore = "root"]
fn the_tools_ignore_the_example_file_on_an_ldap_node() {
    without_daemons("The defaults select LDAP");
}
