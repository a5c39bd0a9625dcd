//! `corosync-objctl` changes the running configuration under the same rules as a new version of the
//! file: no change costs the remaining nodes their quorum.

use lab::{Lab, Setup};

use super::LISTING1;

#[test]
#[ignore = "root"]
fn objctl_refuses_a_change_that_would_cost_quorum() {
    let mut lab = Lab::new(&Setup::new(LISTING1, 2).token(1000));
    lab.start_all();
    let mut watch = lab.watch(0);
    lab.kill(1);
    watch.lost(1);
    lab.agree(&[0]);
    let quorum = || lab.run(0, "cman_tool status | grep ^Quorum:").stdout;
    assert_eq!(quorum(), "Quorum: 1  \n");
    // Without two-node mode, one of three votes is not a majority.
    let line = "corosync-objctl -w cluster.cman.two_node=0 cluster.cman.expected_votes=3";
    let ran = lab.run(0, line);
    assert_eq!(ran.code, Some(1), "{ran:?}");
    assert!(ran.stderr.contains("2 of 3 votes needed, 1 present"), "{ran:?}");
    assert_eq!(quorum(), "Quorum: 1  \n");
}
