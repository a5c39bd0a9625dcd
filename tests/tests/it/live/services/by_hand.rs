//! The tools report a service that lacks a part, or that runs where somebody has started it.

use std::fs;
use std::os::unix::fs::PermissionsExt;

use lab::{Lab, Setup};
use testbed::scratch::Scratch;

use super::{conf, httpd, start_managers};

/// It runs while a file exists. Other files make an action fail or wait.
const PART: &str = r#"#!/bin/sh
file=$0.$(hostname)
while test -e "$file.hold-$1"; do sleep 0.1; done
test ! -e "$file.no-$1" || exit 1
case $1 in start) touch "$file" ;; stop) rm -f "$file" ;; status) test -e "$file" || exit 3 ;; esac
"#;

/// A cluster whose service has a non-critical part, and the path of its script.
pub(super) fn with_part(dir: &Scratch) -> (Lab, String) {
    let path = dir.path().join("part").display().to_string();
    fs::write(&path, PART).expect("the directory is writable");
    fs::set_permissions(&path, fs::Permissions::from_mode(0o755)).expect("the file is ours");
    let part = format!(
        "<script name=\"part\" file=\"{path}\" __independent_subtree=\"2\">\
         <action name=\"status\" depth=\"*\" interval=\"1\"/></script></service>"
    );
    (Lab::new(&Setup::new(&conf(&httpd(dir)).replace("</service>", &part), 3)), path)
}

#[track_caller]
pub(super) fn expect(lab: &Lab, host: usize, line: &str, code: i32, text: &str) {
    let ran = lab.run(host, &format!("({line}) 2>&1"));
    assert!(ran.code == Some(code) && ran.stdout.contains(text), "{line}: {ran:?}");
}

#[test]
#[ignore = "root"]
fn a_missing_part_is_shown_until_it_is_repaired() {
    let dir = Scratch::new("missing-part").expect("the temporary directory is writable");
    let (lab, part) = with_part(&dir);
    let (_rack, owner) = start_managers(&lab);
    let other = usize::from(owner == "iscsi1");
    let run = |line: &str, code, text| expect(&lab, other, line, code, text);
    run("cluster wait --services", 0, "");
    run(&format!("touch {part}.{owner}.no-start; rm {part}.{owner}"), 0, "");
    run("until cluster status | grep 'runs without script:part'; do sleep 0.1; done", 0, "WARNING");
    run("cluster status", 1, "clusvcadm -c service:www");
    run("clusvcadm -c service:www", 255, "runs without script:part");
    run("cluster service restart www", 0, "runs without script:part");
    run(&format!("rm {part}.{owner}.no-start; clusvcadm -c service:www"), 0, "Success");
    run(&format!("test -e {part}.{owner} && ! cluster status | grep 'runs without'"), 0, "");
}

#[test]
#[ignore = "root"]
fn a_change_warns_if_a_new_child_stops_its_non_critical_parent() {
    let dir = Scratch::new("new-child").expect("the temporary directory is writable");
    let (lab, part) = with_part(&dir);
    let (_rack, owner) = start_managers(&lab);
    // On the owner, the command would probe the web server from outside its namespace of processes.
    let host = usize::from(owner == "iscsi1");
    let run = |line: &str, text| expect(&lab, host, line, 0, text);
    let child = format!("<script name=\"child\" file=\"{part}2\"/></script></service>");
    let text = fs::read_to_string(lab.home(host).config()).expect("the host has it");
    fs::write(format!("{part}.conf"), text.replace("</script></service>", &child))
        .expect("the directory is writable");
    run(
        &format!("cluster wait --services && cp {part} {part}2 && touch {part}2.{owner}.no-start"),
        "",
    );
    run(&format!("cluster apply --force {part}.conf"), "clusvcadm -c service:www");
    run(&format!("test ! -e {part}.{owner} && rm {part}2.{owner}.no-start"), "");
    run(&format!("clusvcadm -c service:www && test -e {part}.{owner} -a -e {part}2.{owner}"), "");
}

#[test]
#[ignore = "root"]
fn a_second_copy_that_does_not_stop_is_a_problem() {
    let dir = Scratch::new("second-copy").expect("the temporary directory is writable");
    let (lab, part) = with_part(&dir);
    let (_rack, owner) = start_managers(&lab);
    let host = usize::from(owner == "iscsi2");
    let other = ["iscsi2", "iscsi1"][host];
    let run = |line: &str, code, text: &str| expect(&lab, host, line, code, text);
    let problem = format!("service:www may also run on {other}");
    let remedy = format!("cluster fence node {other}");
    run("cluster wait --services && cluster maintenance on", 0, "");
    run(&format!("touch {part}.{other} {part}.{other}.no-stop"), 0, "");
    run("cluster maintenance off", 1, &problem);
    run("cluster wait --services", 1, &problem);
    run("cluster service restart www", 3, &problem);
    run(&format!("cluster service move www {other}"), 3, &problem);
    run("cluster service remove www", 3, &problem);
    run("cluster status", 1, &remedy);
    // These files would survive the fencing.
    run(&format!("rm {part}.{other}*"), 0, "");
    let environment = lab.home(host).dir().join("environment").display().to_string();
    run(&format!(". {environment} && {remedy} && cluster wait --services"), 0, "");
    run("cluster status | grep 'may also run'", 1, "");
}

#[test]
#[ignore = "root"]
fn a_disabled_service_that_was_started_by_hand_is_shown_and_left_alone() {
    let dir = Scratch::new("disabled-copy").expect("the temporary directory is writable");
    let (lab, part) = with_part(&dir);
    let _rack = start_managers(&lab);
    let run = |line: &str, text| expect(&lab, 0, line, 0, text);
    run("cluster wait --services && cluster service disable www && cluster maintenance on", "");
    run(&format!("touch {part}.iscsi1; cluster maintenance off"), "");
    run("until cluster status | grep 'may run on iscsi1'; do sleep 0.1; done", "NOTE");
    run(&format!("cluster service disable www && test -e {part}.iscsi1"), "may run on iscsi1");
    run("cluster service enable www && cluster service disable www", "");
    run(&format!("test ! -e {part}.iscsi1 && ! cluster status | grep 'may run on'"), "");
}

#[test]
#[ignore = "root"]
fn the_removal_of_a_disabled_service_fails_if_its_copy_does_not_stop() {
    let dir = Scratch::new("removed-copy").expect("the temporary directory is writable");
    let (lab, part) = with_part(&dir);
    let _rack = start_managers(&lab);
    let run = |line: &str, code, text| expect(&lab, 0, line, code, text);
    run("cluster wait --services && cluster service disable www && cluster maintenance on", 0, "");
    run(&format!("touch {part}.iscsi1 {part}.iscsi1.no-stop; cluster maintenance off"), 0, "");
    run("until cluster status | grep 'may run on iscsi1'; do sleep 0.1; done", 0, "NOTE");
    run("cluster service remove www", 1, "service:www is removed, but may still run");
    run("cluster service show service:www", 0, "failed");
    run(&format!("rm {part}.iscsi1*; cluster service disable service:www"), 0, "is disabled");
    run("while cluster status | grep service:www; do sleep 0.1; done", 0, "");
}

#[test]
#[ignore = "root"]
fn a_removal_waits_for_the_probes_and_stops_what_they_find() {
    let dir = Scratch::new("probed-copy").expect("the temporary directory is writable");
    let (lab, part) = with_part(&dir);
    let _rack = start_managers(&lab);
    let run = |line: &str, code, text| expect(&lab, 0, line, code, text);
    run("cluster wait --services && cluster service disable www && cluster maintenance on", 0, "");
    run(&format!("touch {part}.iscsi1 {part}.iscsi1.hold-status"), 0, "");
    run("cluster maintenance off -t 2; cluster service remove www -t 2", 1, "probes service:www");
    run(&format!("rm {part}.iscsi1.hold-status; cluster service remove www"), 0, "and removed");
    run(&format!("test ! -e {part}.iscsi1"), 0, "");
}

mod long {
    use super::{Scratch, expect, start_managers, with_part};

    #[test]
    #[ignore = "root"]
    fn disable_fails_while_a_whole_copy_runs() {
        let dir = Scratch::new("whole-copy").expect("the temporary directory is writable");
        let (lab, part) = with_part(&dir);
        let _rack = start_managers(&lab);
        let run = |line: &str, code, text| expect(&lab, 0, line, code, text);
        run("cluster wait --services && cluster service disable www", 0, "");
        // The web server becomes a second part, because a file is easy to start by hand.
        let web = dir.path().join("httpd").display().to_string();
        run(&format!("cluster maintenance on && cp {part} {web}"), 0, "");
        run(&format!("touch {part}.iscsi2 {web}.iscsi2; cluster maintenance off"), 0, "");
        run("cluster service disable www", 3, "enable the service and disable it again");
        run("clusvcadm -d www", 255, "has found the service running on iscsi2");
        run("cluster service enable www && cluster service disable www && clusvcadm -d www", 0, "");
        run(&format!("test ! -e {part}.iscsi2 -a ! -e {web}.iscsi2"), 0, "");
    }

    #[test]
    #[ignore = "root"]
    fn disable_fails_until_a_copy_with_a_failed_stop_has_stopped() {
        let dir = Scratch::new("unstopped-copy").expect("the temporary directory is writable");
        let (lab, part) = with_part(&dir);
        let (_rack, owner) = start_managers(&lab);
        let other = if owner == "iscsi1" { "iscsi2" } else { "iscsi1" };
        let run = |line: &str, code, text| expect(&lab, 0, line, code, text);
        let disable_beside_copy = || {
            run("cluster wait --services && cluster maintenance on", 0, "");
            run(&format!("touch {part}.{other} {part}.{other}.no-stop"), 0, "");
            run("cluster maintenance off", 1, "may also run");
            run("cluster service disable www", 1, "stop it by hand, wait a minute");
            run("clusvcadm -d www", 255, "or repair its stop");
        };
        disable_beside_copy();
        run(&format!("rm {part}.{other}.no-stop && cluster service enable www"), 0, "");
        run(&format!("cluster service disable www && test ! -e {part}.{other}"), 0, "");

        run(&format!("cluster service enable www && cluster service move www {owner}"), 0, "");
        disable_beside_copy();
        let config = lab.home(0).config().display().to_string();
        let apply = |edit| format!("sed '{edit}' {config} >{part}.conf; cluster apply {part}.conf");
        run(&apply(r#"s,</service>,<ip address="192.168.10.101/24"/>&,"#), 0, "");
        run("cluster service remove www", 3, "could not be stopped on");
        run(&format!("test ! -e {part}.{owner} && rm {part}.{other}"), 0, "");
        // The lab ends each command after a minute.
        let wait = "until cluster service disable www; do sleep 1; done";
        assert!((0..2).any(|_| lab.run(0, wait).code == Some(0)), "the failure stays");
        run("clusvcadm -d www && ! cluster status | grep 'may run on'", 0, "");
    }

    #[test]
    #[ignore = "root"]
    fn disable_waits_for_the_probes_and_warns_of_a_copy() {
        let dir = Scratch::new("probed-stop").expect("the temporary directory is writable");
        let (lab, part) = with_part(&dir);
        let _rack = start_managers(&lab);
        let run = |line: &str, code, text| expect(&lab, 0, line, code, text);
        run("cluster wait --services && cluster service disable www", 0, "");
        let (copy, hold) = (format!("{part}.iscsi2"), format!("{part}.iscsi2.hold-status"));
        run(&format!("cluster maintenance on && touch {copy} {hold}"), 0, "");
        run("cluster maintenance off -t 2; cluster service disable www -t 2", 1, "iscsi2 probes");
        let release =
            format!("while read -r it; do case $it in *'iscsi2 probes'*) rm {hold};; esac");
        let line = format!("(clusvcadm -d www 2>&1; echo $?) | {release}; echo $it; done");
        run(&line, 0, "a copy of service:www may run on iscsi2\nSuccess\n0");
        run("cluster service disable www", 0, "may run on iscsi2");
    }

    #[test]
    #[ignore = "root"]
    fn a_second_copy_that_is_stopped_by_hand_is_no_longer_a_problem() {
        let dir = Scratch::new("stopped-copy").expect("the temporary directory is writable");
        let (lab, part) = with_part(&dir);
        let (_rack, owner) = start_managers(&lab);
        let other = if owner == "iscsi1" { "iscsi2" } else { "iscsi1" };
        let run = |line: &str, code, text| expect(&lab, 0, line, code, text);
        run("cluster wait --services && cluster maintenance on", 0, "");
        run(&format!("touch {part}.{other} {part}.{other}.no-stop"), 0, "");
        run("cluster maintenance off", 1, "may also run");
        run("cluster status", 1, "stop it there by hand and wait a minute");
        run(&format!("rm {part}.{other}*"), 0, "");
        // The lab ends each command after a minute.
        let wait = "while cluster status | grep -q 'may also run'; do sleep 0.5; done";
        assert!((0..2).any(|_| lab.run(0, wait).code == Some(0)), "the problem stays");
        run(&format!("cluster wait --services && test -e {part}.{owner}"), 0, "");
        run(&format!("cluster service move www {other} && test -e {part}.{other}"), 0, "");
    }
}
