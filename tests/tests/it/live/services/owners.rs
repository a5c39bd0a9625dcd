//! A resource has one owner across renames and moves, and the status shows what is wrong on a
//! standby.

use lab::Lab;
use testbed::scratch::Scratch;

use super::by_hand::{expect, with_part};
use super::start_managers;

/// Runs a test with the lab, the path of the part, the owner of the service and the other node.
fn with_cluster(test: impl FnOnce(&Lab, &str, &str, &str)) {
    let dir = Scratch::new("owners").expect("the temporary directory is writable");
    let (lab, part) = with_part(&dir);
    let (_rack, owner) = start_managers(&lab);
    expect(&lab, 0, "cluster wait --services", 0, "");
    test(&lab, &part, &owner, if owner == "iscsi1" { "iscsi2" } else { "iscsi1" });
}

/// The command that activates the configuration of the first host after an edit with `sed`.
fn activate(lab: &Lab, edit: &str) -> String {
    let config = lab.home(0).config().display().to_string();
    let raise = r#"s,config_version="1",config_version="2","#;
    format!("sed -i '{raise}; {edit}' {config}; cman_tool version -r")
}

fn until(command: &str, text: &str) -> String {
    format!("until {command} | grep '{text}'; do sleep 0.1; done")
}

#[test]
#[ignore = "root"]
fn a_renamed_service_starts_after_its_stop() {
    with_cluster(|lab, part, owner, other| {
        let run = |line: &str, text: &str| expect(lab, 0, line, 0, text);
        run(&format!("touch {part}.{owner}.hold-stop"), "");
        run(&activate(lab, r#"s,name="www",name="web","#), "");
        run(&until("cluster service show", "the action .stop. of script:part"), "time limit");
        run("cluster service show web", "service:www to release");
        run(&format!("test ! -e {part}.{other} && rm {part}.{owner}.hold-stop"), "");
        run(&until("cluster service show", "service:web: started"), "");
        run(&format!("ls {part}.iscsi? | wc -l"), "1");
    });
}

#[test]
#[ignore = "root"]
fn a_resource_passes_to_a_running_service_after_its_stop() {
    with_cluster(|lab, part, owner, other| {
        let run = |line: &str, text: &str| expect(lab, 0, line, 0, text);
        run(
            &format!(
                "cp {part} {part}2; cluster service add job --script {part}2 --prefer {other}"
            ),
            other,
        );
        run(&format!("touch {part}.{owner}.hold-stop"), "");
        run("cluster service freeze www && cluster service change www --without script:part", "");
        let add = format!("cluster service change job --also --script {part}");
        expect(lab, 0, &add, 1, "waits for service:www to release");
        run(
            "cluster status | grep 'service unfreeze'; cluster service unfreeze www -t 1; true",
            "service unfreeze service:www",
        );
        run(&format!("test ! -e {part}.{other} && rm {part}.{owner}.hold-stop"), "");
        run(
            &format!("cluster wait --services && test -e {part}.{other} -a ! -e {part}.{owner}"),
            "",
        );
    });
}

#[test]
#[ignore = "root"]
fn a_failed_start_on_the_standby_is_a_warning_until_it_is_repaired_or_cleared() {
    with_cluster(|lab, part, owner, other| {
        let run = |line: &str, code, text: &str| expect(lab, 0, line, code, text);
        run(
            &format!(
                "cp {part} {part}2; cluster service add job --script {part}2 --prefer {owner}"
            ),
            0,
            owner,
        );
        let (warning, to_other) = (
            format!("service:job did not start on {other}"),
            format!("cluster service move service:job {other}"),
        );
        for remedy in ["cluster service clear service:job", &to_other] {
            run(&format!("touch {part}2.{other}.no-start; {to_other}"), 1, "");
            run("cluster status", 1, &warning);
            run("cluster status", 1, remedy);
            run("cluster check --here; true", 0, &warning);
            run("cluster service show job", 0, &format!("failed on   {other}"));
            run(&format!("rm {part}2.{other}.no-start; {remedy}"), 0, "");
            run("cluster status | grep 'did not start'", 1, "");
        }
    });
}

mod long {
    use super::{Scratch, expect, start_managers, until, with_cluster, with_part};

    #[test]
    #[ignore = "root"]
    fn a_freeze_outlasts_a_power_failure() {
        let dir = Scratch::new("owners").expect("the temporary directory is writable");
        let (lab, _) = with_part(&dir);
        let (rack, _) = start_managers(&lab);
        let run = |line: &str| expect(&lab, 0, line, 0, "");
        run("cluster wait --services && clusvcadm -Z www");
        let _ = [0, 1].map(|it| rack.off(it));
        rack.on(&[0, 1]);
        run(&until("cluster status --full", "service unfreeze service:www"));
        // This fails until the manager of the peer has arrived.
        run("until clusvcadm -U www; do sleep 0.1; done");
        run(&until("cluster service show", "service:www: started"));
    }

    #[test]
    #[ignore = "root"]
    fn a_failed_start_outlasts_a_power_failure() {
        let dir = Scratch::new("owners").expect("the temporary directory is writable");
        let (lab, part) = with_part(&dir);
        let (rack, owner) = start_managers(&lab);
        let host = usize::from(owner == "iscsi1");
        let (other, file) = (["iscsi1", "iscsi2"][host], "lib/failed_starts.json");
        let stored = format!("cat {}", lab.home(host).dir().join(file).display());
        let run = |line: &str, code| expect(&lab, 0, line, code, "");
        run(&format!("cluster wait --services && cp {part} {part}2"), 0);
        run(&format!("cluster service add job --script {part}2 --prefer {owner}"), 0);
        run(&format!("touch {part}2.{other}.no-start; cluster service move job {other}"), 1);
        run(&format!("rm {part}2.{other}.no-start; {}", until(&stored, "service:job")), 0);
        let _ = [0, 1].map(|it| rack.off(it));
        rack.on(&[0, 1]);
        run(&until("cluster status --full", &format!("service:job did not start on {other}")), 0);
        run("cluster service clear job", 0);
        run(&format!("while {stored} | grep service:job; do sleep 0.1; done"), 0);
    }

    #[test]
    #[ignore = "root"]
    fn a_resource_that_is_started_by_hand_on_the_standby_is_a_problem() {
        with_cluster(|lab, part, _, other| {
            let run = |line: &str, text: &str| expect(lab, 0, line, 0, text);
            run(&format!("touch {part}.{other}"), "");
            run(&until("cluster status", "somebody has started script:part there"), "");
            run("cluster check --here; true", &format!("a part of service:www runs on {other}"));
            run(&format!("rm {part}.{other}"), "");
            run("while cluster status | grep 'somebody has started'; do sleep 0.5; done", "");
        });
    }

    #[test]
    #[ignore = "root"]
    fn a_check_that_fails_during_its_grace_time_is_a_problem() {
        with_cluster(|lab, part, _, _| {
            let run = |line: &str, text: &str| expect(lab, 0, line, 0, text);
            let check = format!("--check-command 'test ! -e {part}.down,grace=600'");
            run(&format!("cluster service change www {check} && touch {part}.down"), "");
            run(&until("cluster status", "a recovery waits for the grace time"), "");
            run("cluster status | head -n 1", "PROBLEM");
            run(&until("cluster service show www", "FAIL: check_command"), "");
            run(&format!("rm {part}.down; cluster wait --services"), "");
            expect(lab, 0, "cluster status | grep 'check fails'", 1, "");
        });
    }
}
