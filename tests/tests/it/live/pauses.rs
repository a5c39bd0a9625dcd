//! Paused hosts, for example during the migration of a virtual machine: with `pause_grace` the
//! members wait for the node, and without it they exclude it.

use std::fs;
use std::time::Duration;

use lab::{Lab, Setup};

use super::THREE;

const ALL: [usize; 3] = [0, 1, 2];

/// Longer than the token timeout, which is one second here.
const PAUSE: Duration = Duration::from_secs(2);

#[test]
#[ignore = "root"]
fn pause_grace_keeps_a_bypassed_node_in_the_ring() {
    pause_twice("", "the token bypasses it", "is back after a bypass of ");
}

#[test]
#[ignore = "root"]
fn pause_grace_keeps_a_paused_node_in_the_ring() {
    pause_twice(" bypass=\"0\"", "waiting up to ", "responded in time");
}

/// Pauses a host with a grace and without one. `waiting` and `resumed` are parts of the log lines.
fn pause_twice(attribute: &str, waiting: &str, resumed: &str) {
    let patient = THREE.replace("<cman/>", &format!("<cman{attribute} pause_grace=\"10\"/>"));
    let setup = Setup::new(&patient, 3).token(1000);
    let mut lab = Lab::new(&setup);
    lab.start_all();
    lab.shows(&ALL, "that all have said their release", |status| status.releases.len() == 3);
    let mut watches = ALL.map(|host| lab.watch(host));
    let paused = lab.pause(2);
    assert!(watches[0].is_quiet(PAUSE), "{}", lab.log(0));
    // A slow member logs this only if the node is still paused.
    for host in [0, 1] {
        lab.logged(host, &format!("no response from node 3 (iscsi3): {waiting}"));
    }
    drop(paused);
    for host in [0, 1] {
        lab.logged(host, &format!("node 3 (iscsi3) {resumed}"));
    }
    for (host, watch) in watches.iter_mut().enumerate() {
        assert!(watch.is_quiet(Duration::from_millis(100)), "{}", lab.log(host));
    }

    let hasty = setup.conf.replace(" pause_grace=\"10\"", "").replace("\"5\"", "\"6\"");
    fs::write(lab.home(0).config(), hasty).expect("the directory is writable");
    let taken = lab.run(0, "cman_tool version -r");
    assert_eq!(taken.code, Some(0), "{taken:?}");
    lab.wait_for_version(&ALL, 6);
    let paused = lab.pause(2);
    let [watch, ..] = &mut watches;
    watch.lost(2);
    drop(paused);
    watch.members(&ALL);
    for host in [0, 1] {
        lab.logged(host, "node 3 (iscsi3) was paused for ");
        lab.logged(host, "/> would have kept its place");
    }
}
