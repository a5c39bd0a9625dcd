//! A node is dropped while another member is off.

use super::Site;

/// Runs a command on `node1` that drops `node4`, while that one and `node3` are off. The fifth host
/// is a spare one.
fn locks_out_later(line: &str) {
    let _alone = lab::alone();
    let mut site = Site::new(5);
    site.authorize(1, &[2, 3, 4, 5, 6]);
    site.ok(1, "cluster setup web node1 node2 node3 node4 --witness witness");
    site.unauthorize(&[2, 3, 4, 6]);
    site.switch_off(3);
    site.switch_off(4);
    site.await_members(1, 2);
    site.until(1, "cluster wait -t 1 --witness node1");
    site.shows(1, &format!("cp /etc/cluster/key /run; {line}"), "node3");
    site.ok(1, "! cmp /run/key /etc/cluster/key");

    site.switch_on(4);
    site.switch_on(3);
    site.until(3, "! grep clusterd:node4 ~/.ssh/authorized_keys");
    assert_eq!([1, 2, 3, 6].map(|host| site.has_shell(4, host)), [false; 4]);
    site.await_refusal();
}

#[test]
#[ignore = "root"]
fn apply_locks_a_host_out_of_a_member_that_was_off() {
    // Half of the nodes are lost without a proof, so the register waits.
    let text = "cluster config show | grep -v 'clusternode name=.node4' >/run/three";
    locks_out_later(&format!("{text} && cluster apply --force /run/three"));
}

#[test]
#[ignore = "root"]
fn replace_locks_a_host_out_of_a_member_that_was_off() {
    locks_out_later("cluster replace node4 node5");
}
