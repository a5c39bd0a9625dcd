//! A rolling restart with a file that adds a node. Corosync expects the new vote only when it is
//! present: `nodes_restart_one_by_one_with_a_file_that_adds_a_node` compares both engines.

use std::collections::BTreeSet;
use std::time::Instant;

use client::Change;
use lab::TIMEOUT;

use super::{Cluster, RELOAD, listing, three, with_nodes};

/// Restarts node 1 with one more node in its file, and stops node 2 at the switch. Returns each
/// number of votes that node 3 has expected until it has lost node 2.
fn restart_and_stop(cluster: &mut Cluster) -> BTreeSet<u32> {
    let mut observer = cluster.lab.connect(2).expect("the daemon runs");
    observer.watch(true).expect("every client may subscribe");
    cluster.stop(0);
    let ids: Vec<u32> = (0..=cluster.lab.len()).map(lab::id).collect();
    cluster.edit(0, &with_nodes(&cluster.text(0), &ids));
    cluster.lab.start(0, &[]);
    let (mut expected, deadline) = (BTreeSet::new(), Instant::now() + TIMEOUT);
    loop {
        match observer.change(Some(deadline)).expect("the daemon runs").expect("no timeout") {
            Change::Quorum(verdict) => drop(expected.insert(verdict.expected)),
            Change::ConfigUpdate(_) => cluster.stop(1),
            Change::Membership(it) if !it.members.contains(&2) => return expected,
            Change::Membership(_) | Change::State(_) | Change::TryShutdown(_) => {}
        }
    }
}

#[test]
#[ignore = "root"]
fn the_next_node_can_stop_at_once() {
    let mut cluster = three(0);
    cluster.start_all();
    assert_eq!(restart_and_stop(&mut cluster), [3].into());
    cluster.lab.shows(&[0, 2], "quorum", |it| it.quorum.quorate && it.quorum.present == 2);
}

#[test]
#[ignore = "root"]
fn the_votes_of_a_device_do_not_raise_the_number() {
    // The device does not vote, so fewer nodes would have no quorum during the restart.
    let mut cluster = listing(&[1, 2, 3, 4, 5], 5);
    let device = "quorum {\ndevice {\nvotes: 1\nmodel: net\nnet {\nhost: 192.168.10.13\n}\n}";
    (0..5).for_each(|host| cluster.edit(host, &cluster.text(host).replace("quorum {", device)));
    cluster.start_all();
    cluster.lab.shows(&[0, 1, 2], "the device", |it| it.quorum.expected == 6);
    assert_eq!(restart_and_stop(&mut cluster), [6].into());
}

#[test]
#[ignore = "root"]
fn a_later_reload_expects_all_votes() {
    let mut cluster = listing(&[1, 2, 3], 3);
    cluster.start_all();
    restart_and_stop(&mut cluster);
    cluster.lab.start(1, &[]);
    cluster.all_use(&cluster.text(0), 1000);
    cluster.edit(0, &with_nodes(&cluster.text(0), &[1, 2, 3, 4, 5]));
    cluster.output(0, RELOAD);
    cluster.lab.shows(&[0, 1, 2], "five votes", |it| it.quorum.expected == 5);
}

/// Node 1 restarts while node 2 is down. Node 1 has no vote, so the file has to wait for node 2.
#[test]
#[ignore = "root"]
fn a_file_that_has_waited_for_a_stopped_node_keeps_the_number() {
    let mut cluster = listing(&[1, 2, 3, 4], 4);
    let edit_all = |cluster: &Cluster, ids: &[u32]| {
        let text = with_nodes(&cluster.text(0), ids);
        let text = text.replace("nodeid: 1\n", "nodeid: 1\nquorum_votes: 0\n");
        (0..4).for_each(|host| cluster.edit(host, &text));
    };
    edit_all(&cluster, &[1, 2, 3, 4]);
    cluster.start_all();
    (0..2).for_each(|host| cluster.stop(host));
    edit_all(&cluster, &[1, 2, 3, 4, 5]);
    cluster.lab.start(0, &[]);
    cluster.lab.logged(0, "will be used when");
    cluster.lab.start(1, &[]);
    // Node 2 has the new file from its start, so the others come first.
    for host in [3, 2, 0, 1] {
        let has_node = || cluster.output(host, "corosync-cmapctl").contains("node5");
        cluster.lab.shows(&[host], "the new file", |it| it.quorum.present == 3 && has_node());
        cluster.lab.shows(&[host], "three votes", |it| it.quorum.expected == 3);
    }
}

/// With four expected votes, nodes 1 to 3 and nodes 4 to 7 could both be quorate.
#[test]
#[ignore = "root"]
fn a_file_that_has_waited_for_a_new_node_expects_all_votes() {
    let mut cluster = listing(&[1, 2, 3], 4);
    (0..3).for_each(|host| cluster.lab.start(host, &[]));
    cluster.lab.agree(&[0, 1, 2]);
    cluster.stop(0);
    let new = with_nodes(&cluster.text(0), &[1, 2, 3, 4, 5, 6, 7]);
    (0..4).for_each(|host| cluster.edit(host, &new));
    cluster.lab.start(0, &[]);
    cluster.lab.logged(0, "will be used when");
    cluster.lab.start(3, &[]);
    cluster.lab.shows(&[0, 1, 2, 3], "four of seven votes", |it| {
        (it.quorum.present, it.quorum.expected) == (4, 7)
    });
}
