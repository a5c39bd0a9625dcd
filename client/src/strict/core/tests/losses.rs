//! Partitions with different states merge, and lose nodes before they install a view.

use super::*;

/// Replicas 1 and 2 without quorum. Only 2 holds the message "x", and its loss was the later one.
fn with_different_messages() -> Cluster {
    let mut cluster = three();
    cluster.send(3, b"x");
    cluster.deliver(&[2], true);
    cluster.ring(&[1], &[], &[2, 3], false);
    cluster.ring(&[2], &[], &[1, 3], false);
    cluster
}

/// Node 3 joins the others and is lost, this many times. Only the last flushes stay in flight.
fn lose_third(cluster: &mut Cluster, times: usize) {
    for _ in 0..times {
        cluster.ring(&[1, 2, 3], &[3], &[], false);
        cluster.in_flight.clear();
        cluster.ring(&[1, 2], &[], &[3], true);
    }
}

fn settled_logs(mut cluster: Cluster) -> [String; 2] {
    cluster.settle(&[1, 2]);
    assert_eq!(cluster.open(), [1, 2]);
    [1, 2].map(|node| String::from_utf8(cluster.logs[&node].clone()).unwrap())
}

/// Drops the announcements of the losses of a node.
fn drop_losses(cluster: &mut Cluster, node: u32) {
    cluster.in_flight.retain(|(from, bytes)| {
        let message = Message::decode(bytes.clone().into()).unwrap();
        *from != node
            || !matches!(message, Message::Extension { extension: Extension::Losses(_), .. })
    });
}

#[test]
fn a_common_loss_does_not_change_which_state_continues() {
    for times in 1..MAX_LOSSES {
        let mut cluster = with_different_messages();
        lose_third(&mut cluster, times);
        assert_eq!(settled_logs(cluster), ["1x", "1x"], "{times} losses");
    }
}

#[test]
fn the_replicas_agree_after_more_losses_than_they_store() {
    let mut cluster = with_different_messages();
    lose_third(&mut cluster, 10 * MAX_LOSSES);
    assert!(cluster.in_flight.iter().all(|(_, bytes)| bytes.len() < 400));
    let [first, second] = settled_logs(cluster);
    assert_eq!(first, second);
}

#[test]
fn quorate_partitions_with_equal_ring_numbers_agree_after_a_loss() {
    let mut cluster = three();
    let before = cluster.generation;
    for (alone, lost, content) in [(1, 2, b"a"), (2, 1, b"b")] {
        cluster.generation = before;
        cluster.ring(&[alone], &[], &[lost, 3], true);
        cluster.settle(&[alone]);
        cluster.send(alone, content);
        cluster.settle(&[alone]);
    }
    lose_third(&mut cluster, 1);
    assert_eq!(settled_logs(cluster), ["1b", "1b"]);
}

#[test]
fn replicas_that_stay_together_need_no_snapshot_also_without_announced_losses() {
    for silent in [None, Some(1), Some(2)] {
        let mut cluster = three();
        lose_third(&mut cluster, 2);
        silent.into_iter().for_each(|node| drop_losses(&mut cluster, node));
        // The losses are not part of the id.
        assert_eq!(cluster.cores[&2].state.unwrap().partition, (cluster.generation, 1, 1, 1));
        // A snapshot would make the logs equal.
        cluster.log(2).push(b'!');
        assert_eq!(settled_logs(cluster), ["1", "1!"], "silent: {silent:?}");
    }
}

/// A process joins and leaves between the two messages of replica 1.
#[test]
fn the_losses_belong_to_their_flush_if_the_id_of_the_view_recurs() {
    let mut cluster = with_different_messages();
    lose_third(&mut cluster, 1);
    cluster.in_flight.retain(|(from, _)| *from == 1);
    while cluster.in_flight.len() > 1 {
        cluster.deliver(&[1, 2], false);
    }
    let flush = cluster.in_flight.pop_front().unwrap();
    cluster.generation -= 4;
    cluster.ring(&[1, 2], &[], &[], true);
    cluster.in_flight.make_contiguous().sort_by_key(|(from, _)| *from == 1);
    cluster.in_flight.push_front(flush);
    assert_eq!(settled_logs(cluster), ["1x", "1x"]);
}
