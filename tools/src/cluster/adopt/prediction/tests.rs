//! Predictions by the scheduler of this machine's Pacemaker.

use std::fs;
use std::path::Path;
use std::process::Command;

use super::*;
use crate::cluster::finding::Level;
use crate::scratch::Scratch;

/// Nodes `a` and `b` are online, and `c` was stopped cleanly. `web` runs on `a`, and prefers `b`.
const CIB: &str = include_str!("cib.xml");

const FAILED: &str = r#"name="fail-count-web#start_0" value="INFINITY""#;

/// The findings for a CIB and the node ids in `corosync.conf`.
fn findings(cib: &str, ids: &[&str]) -> Vec<Finding> {
    let is_installed = Path::new("/usr/sbin/crm_simulate").exists();
    kit::need(is_installed, "apt install pacemaker-cli-utils");
    let scratch = Scratch::new();
    let [file, stdin] = ["cib.xml", "stdin"].map(|name| scratch.path().join(name));
    fs::write(&file, cib).unwrap();
    let run = |line: &str, input: &str| {
        fs::write(&stdin, input).unwrap();
        let mut command = Command::new("sh");
        command.args(["-c", line]).env("PATH", "/usr/sbin:/usr/bin:/bin").env("CIB_file", &file);
        let output = command.stdin(fs::File::open(&stdin).unwrap()).output().unwrap();
        assert!(output.status.success(), "{line}: {output:?}");
        Ok(String::from_utf8(output.stdout).unwrap())
    };
    let ids: Vec<String> = ids.iter().map(|id| (*id).to_owned()).collect();
    predict(&run, &ids).unwrap()
}

#[test]
#[ignore = "package pacemaker-cli-utils"]
fn a_node_that_only_pacemaker_lists_would_be_fenced() {
    for mode in ["false", "true"] {
        let cib = CIB.replace(r#"mode" value="false""#, &format!(r#"mode" value="{mode}""#));
        let found = findings(&cib, &["1", "2"]);
        let [Finding { level: Level::Problem, what, remedy, .. }] = &found[..] else {
            panic!("{found:?}")
        };
        assert!(what.contains("Fence (reboot) c") && remedy.ends_with("-R c"), "{found:?}");
    }
}

#[test]
#[ignore = "package pacemaker-cli-utils"]
fn actions_that_the_switch_does_not_cause_are_not_reported() {
    let found = findings(CIB, &["1", "2", "3"]);
    assert_eq!(found, []);
}

#[test]
#[ignore = "package pacemaker-cli-utils"]
fn a_resource_would_move_to_a_node_that_loses_its_fail_count_or_standby() {
    for held_off in [FAILED, r#"name="standby" value="on""#] {
        let cib = CIB.replace(r#"name="site" value="x""#, held_off);
        let found = findings(&cib, &["1", "2", "3"]);
        let moves = |it: &Finding| it.what.ends_with("Move web ( a -> b )");
        assert!(found.iter().any(|it| moves(it) && it.level == Level::Problem), "{found:?}");
    }
}

#[test]
fn a_pacemaker_without_probes_refuses_the_switch() {
    let cib = r#"<nvpair id="p" name="enable-startup-probes" value="false"/>"#;
    let found = predict(&|_, _| Ok(cib.to_owned()), &[]).unwrap();
    assert_eq!(found, [Finding::new(NO_PROBES, ENABLE_PROBES)]);
}

#[test]
fn an_output_without_a_summary_is_no_prediction() {
    assert!(predict(&|_, _| Ok(String::new()), &[]).is_err());
}
