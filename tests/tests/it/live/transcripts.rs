//! Compares the output of the command line tools with recorded sessions of CMAN, byte for byte,
//! because scripts parse it.

use lab::{Lab, Setup, transcript};

use super::{LISTING1, THREE};

pub(super) fn check(lab: &mut Lab, written: &str) {
    let (now, then) = transcript::replay(lab, written);
    if now == then {
        return;
    }
    let same = now.lines().zip(then.lines()).take_while(|(now, then)| now == then).count();
    let around = |text: &str| -> String {
        text.lines().skip(same.saturating_sub(8)).take(24).map(|line| format!("{line}\n")).collect()
    };
    let logs: String = (0..lab.len()).map(|host| lab.log(host)).collect();
    let line = same + 1;
    panic!("line {line} differs\n== expected\n{}== got\n{}\n{logs}", around(&then), around(&now));
}

#[test]
#[ignore = "root"]
fn output_of_two_nodes_matches_cman() {
    let mut lab = Lab::new(&Setup::new(LISTING1, 2));
    lab.start_all();
    check(&mut lab, include_str!("two-nodes.txt"));
}

#[test]
#[ignore = "root"]
fn output_of_leave_and_join_matches_cman() {
    let mut lab = Lab::new(&Setup::new(LISTING1, 2));
    lab.start_all();
    check(&mut lab, include_str!("leave-and-join.txt"));
}

#[test]
#[ignore = "root"]
fn output_of_kill_matches_cman() {
    let mut lab = Lab::new(&Setup::new(LISTING1, 2));
    lab.start_all();
    check(&mut lab, include_str!("kill.txt"));
}

#[test]
#[ignore = "root"]
fn join_options_match_cman() {
    let mut lab = Lab::new(&Setup::new(LISTING1, 2));
    check(&mut lab, include_str!("join-options.txt"));
}

#[test]
#[ignore = "root"]
fn output_after_one_of_two_nodes_failed_matches_cman() {
    let mut lab = Lab::new(&Setup::new(LISTING1, 2));
    lab.start_all();
    check(&mut lab, include_str!("failure-of-two.txt"));
}

#[test]
#[ignore = "root"]
fn output_of_three_nodes_matches_cman() {
    let mut lab = Lab::new(&Setup::new(THREE, 3));
    check(&mut lab, include_str!("three-nodes.txt"));
}

#[test]
#[ignore = "root"]
fn output_after_failures_of_three_nodes_matches_cman() {
    let mut lab = Lab::new(&Setup::new(THREE, 3));
    lab.start_all();
    check(&mut lab, include_str!("failure-of-three.txt"));
}

#[test]
#[ignore = "root"]
fn setting_votes_of_two_nodes_matches_cman() {
    let mut lab = Lab::new(&Setup::new(LISTING1, 2));
    lab.start_all();
    check(&mut lab, include_str!("votes-of-two.txt"));
}

#[test]
#[ignore = "root"]
fn setting_votes_of_three_nodes_matches_cman() {
    let mut lab = Lab::new(&Setup::new(THREE, 3));
    lab.start_all();
    check(&mut lab, include_str!("votes-of-three.txt"));
}

#[test]
#[ignore = "root"]
fn output_of_version_matches_cman_except_as_noted() {
    let mut lab = Lab::new(&Setup::new(LISTING1, 2));
    lab.start_all();
    check(&mut lab, include_str!("new-version.txt"));
}

#[test]
#[ignore = "root"]
fn what_if_prints_the_outcome_without_changing_votes() {
    let mut lab = Lab::new(&Setup::new(THREE, 3));
    lab.start_all();
    check(&mut lab, include_str!("what-if.txt"));
}

#[test]
#[ignore = "root"]
fn output_of_objctl_matches_corosync() {
    let mut lab = Lab::new(&Setup::new(LISTING1, 2));
    lab.start_all();
    check(&mut lab, include_str!("objctl.txt"));
}

#[test]
#[ignore = "root"]
fn every_cman_tool_command_prints_its_recorded_output() {
    let mut lab = Lab::new(&Setup::new(LISTING1, 2));
    check(&mut lab, include_str!("every-word.txt"));
}
