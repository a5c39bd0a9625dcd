//! Settings that allow two quorate partitions in CMAN or Corosync: a file that has one gets a safe
//! meaning, and a version that adds one is refused.

use std::fs;

use lab::{Lab, Setup};

use super::faults::until_shown;

/// A `cluster.conf` for three nodes, with these attributes of `cman`.
pub(super) fn cluster_conf(version: u32, cman: &str) -> String {
    let node = |n: usize| format!("<clusternode name=\"iscsi{n}\" nodeid=\"{n}\"/>");
    let nodes: String = (1..=3).map(node).collect();
    format!(
        "<cluster name=\"some\" config_version=\"{version}\"><cman {cman}/><totem token=\"1000\"/>\
         <clusternodes>{nodes}</clusternodes></cluster>"
    )
}

/// A `corosync.conf` for three nodes, with this line in `quorum`.
pub(super) fn corosync_conf(quorum: &str) -> String {
    let node =
        |n| format!("node {{\nname: iscsi{n}\nnodeid: {n}\nring0_addr: 192.168.10.1{n}\n}}\n");
    let nodes: String = (1..=3).map(node).collect();
    format!(
        "totem {{\nversion: 2\ncluster_name: some\ntoken: 500\n}}\n\
         quorum {{\nprovider: corosync_votequorum\n{quorum}\n}}\nnodelist {{\n{nodes}}}\n"
    )
}

fn started(text: &str) -> Lab {
    let mut lab = Lab::new(&Setup::new(text, 3));
    lab.start_all();
    lab
}

/// Waits until the third node is alone, and checks that only the others are quorate.
pub(super) fn assert_only_the_majority_is_quorate(lab: &Lab) {
    lab.shows(&[0, 1], "a quorum of two", |it| it.ring_members == [1, 2] && it.quorum.quorate);
    lab.shows(&[2], "one member", |it| it.synchronized && it.ring_members == [3]);
    let alone = lab.connect(2).and_then(|mut it| it.status()).expect("the daemon runs").quorum;
    assert_eq!((alone.quorate, alone.needed, alone.expected), (false, 2, 3));
}

fn reload(lab: &Lab, text: &str) -> lab::Ran {
    fs::write(lab.home(0).config(), text).expect("the directory is ours");
    lab.run(0, "cman_tool version -r")
}

#[test]
#[ignore = "root"]
fn two_node_does_not_make_one_of_three_nodes_quorate() {
    let lab = started(&corosync_conf("two_node: 1"));
    lab.cut(2);
    assert_only_the_majority_is_quorate(&lab);
}

#[test]
#[ignore = "root"]
fn low_expected_votes_do_not_make_a_node_quorate_that_restarts_alone() {
    let mut lab = started(&cluster_conf(1, "expected_votes=\"1\""));
    lab.terminate(2);
    assert!(lab.ended(2).success(), "{}", lab.log(2));
    lab.cut(2);
    lab.start(2, &[]);
    assert_only_the_majority_is_quorate(&lab);
}

#[test]
#[ignore = "root"]
fn cman_tool_and_objctl_cannot_add_an_unsafe_setting() {
    let lab = started(&cluster_conf(1, "expected_votes=\"3\""));
    let written = lab.run(0, "corosync-objctl -w cluster.cman.expected_votes=1");
    for ran in [written, reload(&lab, &cluster_conf(2, "expected_votes=\"1\""))] {
        assert!(ran.code == Some(1) && ran.stderr.contains("adds unsafe settings"), "{ran:?}");
    }
    lab.wait_for_version(&[0, 1, 2], 1);
}

#[test]
#[ignore = "root"]
fn the_status_shows_an_unsafe_setting_until_it_is_corrected() {
    let lab = started(&cluster_conf(1, "expected_votes=\"1\""));
    let shown = until_shown(&lab, 1, "has an unsafe setting");
    assert!(shown.contains("expected: 3, or no expected_votes"), "{shown}");
    assert_eq!(reload(&lab, &cluster_conf(2, "expected_votes=\"1\"")).code, Some(0));
    assert_eq!(reload(&lab, &cluster_conf(3, "")).code, Some(0));
    let ran = lab.run(1, "while cluster status --full | grep -q unsafe; do sleep .1; done");
    assert_eq!(ran.code, Some(0), "{ran:?}");
}
