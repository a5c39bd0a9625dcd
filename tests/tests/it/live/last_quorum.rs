//! Nodes that restart apart from the others obey the record of their last quorum.

use std::fmt::Write;
use std::fs;
use std::path::PathBuf;

use lab::{Lab, Setup};

fn start(nodes: usize) -> Lab {
    let mut text = "<cluster name=\"some\" config_version=\"1\"><totem token=\"1000\"/>".to_owned();
    if nodes == 2 {
        text += "<cman two_node=\"1\" expected_votes=\"1\"/>";
    }
    text += "<clusternodes>";
    for n in 1..=nodes {
        let _ = write!(text, "<clusternode name=\"iscsi{n}\" nodeid=\"{n}\"/>");
    }
    let mut lab = Lab::new(&Setup::new(&format!("{text}</clusternodes></cluster>"), nodes));
    lab.start_all();
    lab
}

fn record(lab: &Lab, host: usize) -> PathBuf {
    lab.home(host).dir().join(format!("lib/last_quorum_{}", host + 1))
}

fn ok(lab: &Lab, host: usize, line: &str) {
    let ran = lab.run(host, line);
    assert_eq!(ran.code, Some(0), "{line}: {ran:?}\n{}", lab.log(host));
}

fn stop(lab: &mut Lab, host: usize) {
    lab.terminate(host);
    lab.ended(host);
}

/// Starts these hosts, and returns whether they are quorate.
fn start_apart(lab: &mut Lab, hosts: &[usize]) -> bool {
    for &host in hosts {
        lab.start(host, &[]);
    }
    lab.agree(hosts);
    let mut daemon = lab.connect(hosts[0]).expect("it runs");
    daemon.status().expect("it answers").quorum.quorate
}

/// The command that the status recommends instead of a wait for node 1.
pub(super) fn remedy(lab: &Lab, host: usize) -> String {
    let waits = lab.connect(host).expect("it runs").status().expect("it answers").waits;
    let wait = waits.iter().find(|wait| wait.starts_with("node 1 ("));
    let command = wait.and_then(|wait| wait.rsplit(": ").next());
    command.unwrap_or_else(|| panic!("no wait for node 1: {waits:?}")).to_owned()
}

#[test]
#[ignore = "root"]
fn nodes_that_restart_apart_wait_for_one_that_is_quorate_alone() {
    for (change, leave) in
        [(":", "cman_tool -w leave remove"), ("cman_tool votes -v 3", "cman_tool -w leave")]
    {
        let mut lab = start(3);
        ok(&lab, 0, change);
        for (host, rest) in [(2, &[0, 1][..]), (1, &[0])] {
            ok(&lab, host, leave);
            lab.ended(host);
            lab.agree(rest);
        }
        ok(&lab, 0, "cman_tool wait -q -t 5");
        lab.cut(0);
        assert!(!start_apart(&mut lab, &[1, 2]), "{change}; {leave}");
        ok(&lab, 2, &format!("{} && cman_tool wait -q -t 5", remedy(&lab, 2)));
    }
}

#[test]
#[ignore = "root"]
fn a_node_that_cannot_store_its_record_leaves_only_without_remove() {
    let lab = start(3);
    let (lib, moved) = (lab.home(2).dir().join("lib"), lab.scratch().join("moved"));
    lab.await_key(&[0, 1, 2]);
    fs::rename(&lib, moved).expect("the directory is ours");
    // No file can be created in a link that leads nowhere.
    while std::os::unix::fs::symlink("nowhere/lib", &lib).is_err() {
        fs::remove_dir_all(&lib).expect("the daemon has created it again");
    }
    let ran = lab.run(2, "cman_tool -w leave remove");
    assert!(ran.code != Some(0) && ran.stderr.contains("leave without remove"), "{ran:?}");
    ok(&lab, 2, "cman_tool -w leave");
}

#[test]
#[ignore = "root"]
fn a_node_of_a_pair_starts_alone_only_after_a_clean_leave_of_the_other() {
    let mut lab = start(2);
    lab.cut(0);
    lab.agree(&[1]);
    lab.written(1, &record(&lab, 1), |_| record(&lab, 1).exists());
    lab.kill(1);
    assert!(!start_apart(&mut lab, &[1]));
    lab.heal(0);
    lab.agree(&[0, 1]);
    stop(&mut lab, 0);
    lab.agree(&[1]);
    stop(&mut lab, 1);
    assert!(start_apart(&mut lab, &[1]));
}

#[test]
#[ignore = "root"]
fn a_record_that_is_damaged_or_of_another_name_or_id_is_no_permission_in_a_pair() {
    let mut lab = start(2);
    stop(&mut lab, 0);
    lab.agree(&[1]);
    stop(&mut lab, 1);
    fs::write(record(&lab, 1), "").expect("the directory is ours");
    assert!(!start_apart(&mut lab, &[1]));
    lab.logged(1, "last_quorum_2 is damaged");
    ok(&lab, 1, &format!("{} && cman_tool wait -q -t 5", remedy(&lab, 1)));
    stop(&mut lab, 1);
    assert!(start_apart(&mut lab, &[1]));
    stop(&mut lab, 1);
    assert!(!start_apart(&mut lab, &[0]));
    stop(&mut lab, 0);
    let file = lab.home(0).config().to_owned();
    let text = fs::read_to_string(&file).expect("it exists");
    for (old, new) in [("\"some\"", "\"other\""), ("nodeid=\"1\"", "nodeid=\"7\"")] {
        fs::write(&file, text.replace(old, new)).expect("the directory is ours");
        lab.start(0, &[]);
        lab.shows(&[0], "the wait for its peer", |status| {
            !status.quorum.quorate && status.waits.iter().any(|it| it.contains("stayed quorate"))
        });
        stop(&mut lab, 0);
    }
}

#[test]
#[ignore = "root"]
fn a_node_of_a_pair_with_its_state_in_memory_is_named_and_waits_after_a_boot() {
    let mut lab = start(2);
    stop(&mut lab, 1);
    let (lib, memory) = (lab.home(1).dir().join("lib"), tempfile::tempdir_in("/dev/shm").unwrap());
    let key = confdb::agreed_key::FILE;
    // The node has no key yet if it was stopped early.
    let _ = fs::copy(lib.join(key), memory.path().join(key));
    fs::remove_dir_all(&lib).expect("the directory is ours");
    std::os::unix::fs::symlink(memory.path(), lib).expect("the directory is ours");
    lab.cut(0);
    assert!(!start_apart(&mut lab, &[1]));
    let command = remedy(&lab, 1);
    super::faults::until_shown(&lab, 1, "a missing node may have stayed quorate");
    ok(&lab, 1, &format!("{command} && cman_tool wait -q -t 5"));
    stop(&mut lab, 1);
    lab.heal(0);
    lab.start(1, &[]);
    lab.agree(&[0, 1]);
    super::faults::until_shown(&lab, 0, "state directory of node 2");
}
