//! A node of the last release enters and leaves a ring whose other members use the bypass.

use std::fmt::Write;

use lab::old_release::former;
use lab::{Lab, Setup};

use super::super::bypass::replicas::Replicas;
use super::super::bypass::{MIXED, assert_equal, bypasses, last_for};

/// Five hosts, so that three are a majority without the old one and a silent one.
const ALL: [usize; 5] = [0, 1, 2, 3, 4];
const OLD: usize = 4;

#[test]
#[ignore = "root"]
fn the_bypass_is_off_exactly_while_a_node_of_the_last_release_is_a_member() {
    let nodes = (1..=5).fold(String::new(), |mut nodes, id| {
        write!(nodes, "<clusternode name=\"iscsi{id}\" nodeid=\"{id}\"/>").expect("it is text");
        nodes
    });
    let conf = format!(
        "<cluster name=\"mixed\" config_version=\"1\"><cman bypass=\"1\"/>\
         <clusternodes>{nodes}</clusternodes></cluster>"
    );
    let mut lab = Lab::new(&Setup::new(&conf, 5).token(3_000));
    lab.install(OLD, &former().programs);
    lab.start_all();
    let mut replicas = Replicas::new(MIXED);
    ALL.into_iter().for_each(|host| replicas.add(host, lab.connect(host)));
    for (silent, is_removed) in [(1, false), (3, true), (0, false)] {
        let (before, paused) = (bypasses(&lab, 2), lab.pause(silent));
        last_for(700);
        assert_eq!(bypasses(&lab, 2), before);
        drop(paused);
        lab.kill(OLD);
        replicas.remove(OLD);
        lab.agree(&ALL[..OLD]);
        last_for(500);

        // The old node starts during a bypass, and joins when it ends.
        let (mut watch, paused) = (lab.watch(2), lab.pause(silent));
        lab.logged(2, &format!("(iscsi{}): the token bypasses it", silent + 1));
        lab.start(OLD, &[]);
        if is_removed {
            watch.lost(silent);
        }
        drop(paused);
        lab.agree(&ALL);
        replicas.add(OLD, lab.connect(OLD));
    }
    assert_equal(&replicas.finish());
}
