//! Two hosts cannot reach each other, in one or both directions: a third one relays their
//! packets, nobody leaves, and messages are hardly delayed.

use std::time::Duration;

use lab::old_release::former;
use lab::{Lab, Setup};

use super::THREE;
use super::links::{done, drop_there, shows, under_load};

/// Drops the packets of a host at another one, or passes them again.
fn cut(lab: &Lab, [from, to]: [usize; 2], broken: bool) {
    if broken {
        drop_there(lab, to, &format!("ip saddr 192.168.10.{}", 11 + from));
    } else {
        done(lab, to, "nft delete table inet faults");
    }
}

#[test]
#[ignore = "root"]
fn two_hosts_that_cannot_reach_each_other_stay_and_talk_through_the_third() {
    let mut lab = Lab::new(&Setup::new(THREE, 3));
    lab.start_all();
    let lab = &lab;
    let both = |broken| [[1, 2], [2, 1]].into_iter().for_each(|ends| cut(lab, ends, broken));
    under_load(
        lab,
        3,
        &[
            ("two of three hosts do not reach each other", &both),
            ("one of three hosts does not reach another", &|broken| cut(lab, [0, 1], broken)),
        ],
    );
    both(true);
    shows(lab, 0, "iscsi2 - iscsi3  down, via iscsi1  ", 1);
    lab.logged(1, "packets to node 3 (iscsi3) do not arrive, node 1 (iscsi1) relays them");
    let history = lab.run(1, "cman_tool history").stdout;
    assert!(history.contains("no packets arrive at iscsi3, iscsi1 relays them"), "{history}");
    both(false);
    lab.logged(1, "packets to node 3 (iscsi3) arrive directly again");
    lab.agree(&[0, 1, 2]);
}

#[test]
#[ignore = "root"]
fn a_host_that_restarts_joins_through_another_one() {
    let mut lab = Lab::new(&Setup::new(THREE, 3));
    lab.start_all();
    [[0, 2], [2, 0]].into_iter().for_each(|ends| cut(&lab, ends, true));
    lab.terminate(2);
    assert!(lab.ended(2).success());
    lab.agree(&[0, 1]);
    lab.start(2, &[]);
    lab.agree(&[0, 1, 2]);
}

/// The host with the last release is first one end of the broken path, and then the relay.
#[test]
#[ignore = "root"]
fn nodes_of_two_releases_relay_for_each_other() {
    let mut lab = Lab::new(&Setup::new(THREE, 3));
    let former = former();
    lab.install(2, &former.programs);
    let both = |lab: &Lab, [a, b]: [usize; 2], broken| {
        [[a, b], [b, a]].into_iter().for_each(|ends| cut(lab, ends, broken));
    };
    both(&lab, [1, 2], true);
    lab.start_all();
    let mut watch = lab.watch(0);
    lab.logged(1, "packets to node 3 (iscsi3) do not arrive, node 1 (iscsi1) relays them");
    lab.logged(2, "packets to node 2 (iscsi2) do not arrive, node 1 (iscsi1) relays them");
    both(&lab, [1, 2], false);
    both(&lab, [0, 1], true);
    lab.logged(0, "packets to node 2 (iscsi2) do not arrive, node 3 (iscsi3) relays them");
    assert!(watch.is_quiet(Duration::ZERO), "{}", lab.log(0));
    lab.agree(&[0, 1, 2]);
}

#[test]
#[ignore = "root"]
fn neighbours_in_a_large_cluster_find_a_relay() {
    let hosts = 40;
    let node = |id| format!("<clusternode name=\"iscsi{id}\" nodeid=\"{id}\"/>");
    let nodes: String = (1..=hosts).map(node).collect();
    let nodes = format!("<clusternodes>{nodes}</clusternodes>");
    let text = format!("<cluster name=\"large\" config_version=\"1\">{nodes}</cluster>");
    let mut lab = Lab::new(&Setup::new(&text, hosts));
    lab.start_all();
    let both = |lab: &Lab, broken| {
        [[1, 2], [2, 1]].into_iter().for_each(|ends| cut(lab, ends, broken));
    };
    under_load(&lab, 3, &[("two neighbours do not reach each other", &|it| both(&lab, it))]);
    both(&lab, true);
    lab.logged(1, "packets to node 3 (iscsi3) do not arrive, node ");
    lab.terminate(2);
    assert!(lab.ended(2).success());
    lab.start(2, &[]);
    lab.agree(&(0..hosts).collect::<Vec<_>>());
}
