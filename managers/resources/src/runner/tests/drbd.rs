//! Tests the DRBD agent of this project with a fake `drbdsetup` and `drbdadm`. `tests/drivers drbd`
//! runs it on the module of Linux.

use std::process::Command;

use confdb::Tree;

use super::Lab;
use crate::types::Types;

/// Both programs. Files in the directory are the state: `primary`, `open`, `cut`, `fencing`, `typo`
/// (in the configuration), further `settings`, and `broken` (no reply of the kernel).
const DRBD: &str = r#"#!/bin/sh
cd DIR
case ${0##*/} in
drbdadm) test ! -e typo || { echo "drbd.d/r1.res:3: Parse error" >&2; exit 10; } ;;
drbdsetup) test ! -e broken || { echo "Could not connect to netlink" >&2; exit 20; } ;;
esac
role=Secondary connection=Connected
test ! -e primary || role=Primary
test ! -e cut || connection=Connecting
case $1 in
events2) echo "exists resource name:r00 role:Primary suspended:no
exists resource name:r0 role:$role suspended:no
exists connection name:r0 conn-name:peer connection:$connection role:Unknown
exists device name:r0 volume:0 minor:0 disk:UpToDate
exists -" ;;
role) echo "$role/Secondary" ;;
show | dump) cat settings 2>/dev/null; test ! -e fencing || printf '\tfencing         \tresource-and-stonith;\n' ;;
primary) : >primary ;;
secondary) test ! -e open || { echo "Device is held open by someone" >&2; exit 11; }
           rm primary ;;
esac
"#;

fn lab(name: &str) -> Lab {
    let lab = Lab::new(name);
    for program in ["drbdadm", "drbdsetup"] {
        lab.program(program, &DRBD.replace("DIR", &lab.dir.display().to_string()));
    }
    lab
}

/// Exit status and error output of an action.
fn act(lab: &Lab, action: &str) -> (Option<i32>, String) {
    let path = format!("{}:/usr/bin:/bin", lab.dir.display());
    let mut agent = Command::new(concat!(env!("CARGO_MANIFEST_DIR"), "/dist/drbd"));
    let agent = agent.arg(action).env("PATH", &path).env("OCF_RESKEY_resource", "r0");
    let ended = agent.output().expect("the agent runs");
    (ended.status.code(), String::from_utf8_lossy(&ended.stderr).trim().to_owned())
}

#[test]
fn a_node_is_primary_while_the_resource_runs_there() {
    let lab = lab("drbd");
    lab.mark("fencing");
    let done = (Some(0), String::new());
    assert_eq!(act(&lab, "monitor").0, Some(7));
    for action in ["validate-all", "start", "start", "monitor"] {
        assert_eq!(act(&lab, action), done, "{action}");
    }
    let open = lab.mark("open");
    let (status, why) = act(&lab, "stop");
    assert!(status == Some(1) && why.ends_with("Device is held open by someone"), "{why}");
    std::fs::remove_file(open).unwrap();
    assert_eq!((act(&lab, "stop"), act(&lab, "stop")), (done.clone(), done));
    assert_eq!(act(&lab, "monitor").0, Some(7));
}

#[test]
fn an_unknown_role_is_never_secondary() {
    let lab = lab("drbd-unknown");
    let primary = lab.mark("primary");
    lab.mark("typo");
    assert_eq!(act(&lab, "monitor").0, Some(0));
    let broken = lab.mark("broken");
    assert_eq!(["monitor", "stop", "start"].map(|it| act(&lab, it).0), [6, 1, 1].map(Some));
    std::fs::remove_file(broken).unwrap();
    assert!(act(&lab, "stop").0 == Some(0) && !primary.exists());
}

#[test]
fn a_resource_without_fencing_is_promoted_only_beside_its_peer() {
    let lab = lab("drbd-unprotected");
    assert_eq!(act(&lab, "validate-all").0, Some(6));
    assert_eq!(["start", "stop"].map(|it| act(&lab, it).0), [Some(0); 2]);
    lab.mark("cut");
    let (status, why) = act(&lab, "start");
    assert!(status == Some(1) && why.contains("its data may be old"), "{why}");
    lab.mark("fencing");
    assert_eq!(act(&lab, "start").0, Some(0));
}

#[test]
fn only_a_quorum_that_is_a_majority_protects() {
    let lab = lab("drbd-quorum");
    for (quorum, nodes, status) in
        [("1", 3, 6), ("2", 3, 0), ("2", 4, 6), ("majority", 4, 0), ("off", 3, 6)]
    {
        for peers in ["on a {\n}\n".repeat(nodes), "connection {\n}\n".repeat(nodes - 1)] {
            let settings = format!("options {{\n\tquorum\t{quorum};\n}}\n{peers}");
            std::fs::write(lab.dir.join("settings"), &settings).unwrap();
            assert_eq!(act(&lab, "validate-all").0, Some(status), "{settings}");
        }
    }
}

#[tokio::test]
async fn the_agent_that_drbd_utils_installs_is_ignored() {
    for (author, is_used) in [("LINBIT", false), ("an operator", true)] {
        let lab = Lab::new("drbd-utils");
        let asked = lab.dir.join("asked");
        let agent = format!("#!/bin/sh\n# Copyright {author}\n: meta-data >{}\n", asked.display());
        lab.program("own/drbd.sh", &agent);
        Types::new().learn(&Tree::new("none"), &lab.host.folders).await;
        assert_eq!(asked.exists(), is_used);
    }
}
