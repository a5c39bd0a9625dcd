//! Compatibility with the programs of Red Hat Cluster Suite 3, such as `fenced`, `qdiskd` and
//! `rgmanager`: a C program makes the same calls to `libcman` and `libccs` in the same order, with
//! the original structures.

use lab::{Lab, Setup};

use super::cman::{begin, compiled, output, succeed, until};
use super::{LISTING1, THREE};

/// Expected output of the programs that end by themselves.
const QDISKD: &str = "\
qdiskd on iscsi1, token -, interval 1
device /dev/loop0 state 2 votes 1
cycle quorate 1: /dev/loop0 iscsi1 iscsi2 iscsi3
";
const RGMANAGER: &str = "\
rm has failoverdomains= -
rm has service= www
hello from 1:177
update quorate 1: iscsi1 iscsi2 iscsi3
listening 1
";
const CLUSTAT: &str = "\
Cluster Status for iscsicluster 46516
clustat quorate 1: iscsi1 iscsi2 iscsi3
";

/// The configuration of three hosts, with settings for each program.
fn conf() -> String {
    let rm = "<fence_daemon post_join_delay=\"3\"/><quorumd interval=\"1\" label=\"x\"/>\
              <rm><failoverdomains/><service name=\"www\"/></rm>";
    THREE.replace("<rm/>", rm)
}

#[test]
#[ignore = "root"]
fn call_sequences_of_the_original_programs_work() {
    let mut lab = Lab::new(&Setup::new(&conf(), 3));
    let originals = compiled(&lab, "originals");
    lab.start_all();
    for (program, prints) in [
        ("qdiskd", QDISKD),
        ("rgmanager", RGMANAGER),
        ("clustat", CLUSTAT),
        ("clusvcadm iscsi2", "iscsi1 asks for iscsi2: 2 of 3\n"),
        ("signalled", "signalled\n"),
    ] {
        assert_eq!(output(&lab, 0, &format!("{originals} {program}")), prints);
    }
    let file = lab.scratch().join("fenced");
    begin(&lab, 0, &format!("{originals} fenced"), &file);
    let started = "\
fenced on 1 iscsi1, post_join_delay 3, clean_start -
configured 1
configured 2
configured 3
start quorate 1: iscsi1 iscsi2 iscsi3
";
    assert_eq!(until(&lab, &file, "^start"), started);
    let status = output(&lab, 0, "cman_tool status | grep -E '^(Active|Flags)'");
    assert_eq!(status, "Active subsystems: 3\nFlags: HaveState \n");
    let notifies = lab.scratch().join("cmannotifyd");
    begin(&lab, 0, &format!("{originals} cmannotifyd"), &notifies);
    until(&lab, &notifies, "^listening");
    let busy = "cman_tool: Error leaving cluster: Device or resource busy\n";
    assert_eq!(lab.run(0, "cman_tool leave").stderr, busy);
    assert_eq!(output(&lab, 0, "cman_tool leave force"), "");
    let printed = until(&lab, &file, "^lost");
    assert!(printed.contains("\nreason 3 0\nreason 3 1\n"), "{printed}");
    assert!(printed.ends_with("lost: Host is down\n"), "{printed}");
    let printed = until(&lab, &notifies, "^reason 3 1");
    assert!(printed.contains("reason 3 0\n"), "{printed}");
}

#[test]
#[ignore = "root"]
fn a_missed_failure_is_still_reported_after_the_node_rejoins() {
    let mut lab = Lab::new(&Setup::new(THREE, 3).token(1000));
    let originals = compiled(&lab, "originals");
    lab.start_all();
    let [file, pid] = ["fenced", "pid"].map(|name| lab.scratch().join(name));
    let keeps = format!("sh -c 'echo $$ > {}; exec env {originals} fenced'", pid.display());
    begin(&lab, 0, &keeps, &file);
    until(&lab, &file, "^start");
    // The stopped program receives no notice before everything is over.
    succeed(&lab, 0, &format!("kill -STOP $(cat {})", pid.display()));
    lab.kill(2);
    lab.start(2, &[]);
    lab.agree(&[0, 1, 2]);
    succeed(&lab, 0, &format!("kill -CONT $(cat {})", pid.display()));
    let printed = until(&lab, &file, "gone");
    assert!(printed.contains("event quorate 1: iscsi1 iscsi2 iscsi3(gone)\n"), "{printed}");
    // Afterwards it is notified that the node is back.
    let last = format!("tail -n 1 {} | grep -q 'iscsi3$'", file.display());
    succeed(&lab, 0, &format!("until {last}; do read x < /dev/null; done"));
}

/// Cancelling a thread unwinds its stack. This needs a library built with `panic = "unwind"`, as in
/// the profiles `abi` (for releases) and `dev`, but not in `release`.
fn take_the_unwinding_library(lab: &Lab) {
    let own = std::env::current_exe().expect("a running program has a file");
    let built = own.with_file_name("libcluster_abi.so");
    if built.is_file() {
        let installed = lab.scratch().join("libraries/libcluster_abi.so.1");
        std::fs::copy(built, installed).expect("the directory is writable");
    }
}

#[test]
#[ignore = "root"]
fn threads_can_be_cancelled_in_every_blocking_call() {
    let mut lab = Lab::new(&Setup::new(LISTING1, 1));
    let originals = compiled(&lab, "originals");
    take_the_unwinding_library(&lab);
    lab.start_all();
    let all = "dispatch cancelled\nbarrier cancelled\nquestion cancelled\n";
    assert_eq!(output(&lab, 0, &format!("{originals} cancelled")), all);
    let status = output(&lab, 0, "cman_tool status | grep ^Active");
    assert_eq!(status, "Active subsystems: 1\n", "only the tool itself");
}
