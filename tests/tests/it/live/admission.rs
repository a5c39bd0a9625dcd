//! Until a cluster has a key, it admits nodes only from known addresses, and its status warns.

use std::fs;

use lab::{Lab, Setup};

use super::cman::{output, succeed};

const DANGER: &str = "any host on the network can become root";

const ON_TERMINAL: &str = "script -qec 'cman_tool status' /dev/null";

/// A configuration with these hosts and node ids. `cman` has the attributes of that element.
pub(super) fn conf(version: u32, cman: &str, nodes: &[(u32, u32)]) -> String {
    let node = |(host, id): &_| format!(r#"<clusternode name="iscsi{host}" nodeid="{id}"/>"#);
    let nodes: String = nodes.iter().map(node).collect();
    format!(
        r#"<cluster name="open" config_version="{version}"><cman {cman}/>
        <clusternodes>{nodes}</clusternodes></cluster>"#
    )
}

fn write(lab: &Lab, host: usize, text: &str) {
    fs::write(lab.home(host).config(), text).expect("the test owns it");
}

/// Waits until the status of a node has this text. No event reports a new condition.
pub(super) fn waits_for(lab: &Lab, host: usize, text: &str) {
    succeed(lab, host, &format!("until cman_tool status | grep -q '{text}'; do sleep 0.2; done"));
}

const THREE: [(u32, u32); 3] = [(1, 1), (2, 2), (3, 3)];

#[test]
#[ignore = "root"]
fn hosts_at_unknown_addresses_stay_outside() {
    let mut lab = Lab::new(&Setup::new(&conf(5, "", &THREE), 5));
    (0..2).for_each(|host| lab.start(host, &[]));
    lab.agree(&[0, 1]);
    for command in
        ["cluster status", ON_TERMINAL, "cman_tool status --json", "cman_tool top --json"]
    {
        let shown = output(&lab, 0, command);
        assert!(shown.contains(DANGER), "{shown}");
    }
    // One host takes the id of the absent node, and the other one an id of its own.
    for (host, node) in [(3, (4, 3)), (4, (5, 9))] {
        write(&lab, host, &conf(1, "", &[(1, 1), (2, 2), node]));
        lab.start(host, &[]);
    }
    lab.logged(0, "refusing a host: 192.168.10.1");
    for host in [0, 1] {
        waits_for(&lab, host, "192.168.10.14 claims to be node 3,");
        waits_for(&lab, host, "192.168.10.15 claims to be node 9,");
        assert_eq!(lab.connect(host).unwrap().status().unwrap().ring_members, [1, 2]);
    }
    for host in [3, 4] {
        assert_eq!(lab.connect(host).unwrap().status().unwrap().config_version, 1);
    }
    lab.start(2, &[]);
    lab.agree(&[0, 1, 2]);
}

#[test]
#[ignore = "root"]
fn new_nodes_are_admitted_before_the_change_and_by_a_node_that_missed_it() {
    let mut lab = Lab::new(&Setup::new(&conf(5, "", &THREE), 4));
    (0..2).for_each(|host| lab.start(host, &[]));
    lab.agree(&[0, 1]);
    let four = conf(6, "", &[(1, 1), (2, 2), (3, 3), (4, 4)]);
    [0, 3].into_iter().for_each(|host| write(&lab, host, &four));
    let refused = lab.run(0, "cman_tool version -r");
    assert!(refused.stderr.contains("without quorum"), "{refused:?}");
    lab.start(3, &[]);
    lab.shows(&[0, 1], "the new node in the ring", |status| status.ring_members == [1, 2, 4]);
    succeed(&lab, 0, "until cman_tool version -r 2>/dev/null; do :; done");
    lab.agree(&[0, 1, 3]);
    // The third node has only the old version.
    lab.start(2, &[]);
    lab.agree(&[0, 1, 2, 3]);
}

#[test]
#[ignore = "root"]
fn a_non_member_with_the_key_is_shown() {
    let mut lab = Lab::new(&Setup::new("", 3));
    let key = lab.scratch().join("key");
    fs::write(&key, [7; 128]).expect("the test owns it");
    let cman = format!("keyfile={key:?}");
    (0..2).for_each(|host| write(&lab, host, &conf(5, &cman, &THREE[..2])));
    write(&lab, 2, &conf(1, &cman, &[(1, 1), (2, 2), (3, 9)]));
    (0..2).for_each(|host| lab.start(host, &[]));
    lab.agree(&[0, 1]);
    assert!(!output(&lab, 0, &format!("cluster status; {ON_TERMINAL}")).contains(DANGER));
    lab.start(2, &[]);
    lab.shows(&[0], "the non-member", |it| it.ring_members == [1, 2, 9] && it.synchronized);
    let shown = lab.run(0, "cluster status");
    let line = "node 9 at 192.168.10.13 is in the ring without being a member";
    assert!(shown.stdout.contains(line) && shown.code != Some(0), "{shown:?}");
}
