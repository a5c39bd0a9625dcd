//! The reachability matrix of the gather phase: the rate of joins, probes, and broken links.
//!
//! The join interval is 60 ms, and the settle time is 240 ms.

use super::script::{answer, beacon, join, nodes};
use super::*;
use crate::wire::{Join, KIND_JOIN};

const ALL: &[u32] = &[1, 2, 3];

/// Node 1 starts to gather `silence` milliseconds after its last token. Its peers are scripted.
fn gathering(ids: &[u32], silence: u64) -> Net {
    let mut net = Net::formed(ids);
    let before = net.ring(1).stats().tokens;
    net.until(1, |ring| ring.stats().tokens > before);
    net.kill_peers();
    net.run(milliseconds(silence));
    net.request(1, Ring::gather);
    net.sent.clear();
    net
}

/// All links work, but node 2 prevents an agreement.
fn fully_connected() -> Net {
    let mut net = gathering(ALL, 1);
    net.inject_join(2, Join { failed: nodes(&[3]), ..join(ALL, ALL) });
    net.inject_join(3, join(ALL, ALL));
    net
}

/// Nodes 2 and 3 report that they do not receive packets from each other.
fn report_broken_link(net: &mut Net) {
    for id in [2, 3] {
        net.inject_join(id, join(ALL, &[1, id]));
    }
}

fn last_join(net: &Net) -> Join {
    let Some(Packet::Join(join)) = net.last_sent(KIND_JOIN) else { panic!("no join") };
    join
}

/// Milliseconds between the next two joins of node 1, including the jitter.
fn join_interval(mut net: Net) -> u128 {
    let before = net.ring(1).stats().sent.joins;
    net.until(1, |ring| ring.stats().sent.joins == before + 1);
    net.until(1, |ring| ring.stats().sent.joins == before + 2).as_millis()
}

fn probes_within(net: &mut Net, span: u64) -> bool {
    let before = net.ring(1).stats().probes_sent;
    net.run(milliseconds(span));
    net.ring(1).stats().probes_sent > before
}

#[test]
fn joins_are_four_times_as_frequent_after_an_intact_ring_until_the_matrix_is_complete() {
    for (net, expected) in [
        (gathering(ALL, 4_999), 15..19),
        (gathering(ALL, 5_000), 60..75),
        (fully_connected(), 60..75),
    ] {
        let interval = join_interval(net);
        assert!(expected.contains(&interval), "{interval} is not in {expected:?}");
    }
}

#[test]
fn many_candidates_slow_down_the_frequent_joins() {
    let mut net = gathering(ALL, 1);
    net.inject_join(2, join(&(1..=64).collect::<Vec<_>>(), ALL));
    let interval = join_interval(net);
    assert!((24..29).contains(&interval), "{interval}");
}

#[test]
fn a_candidate_is_probed_one_settle_time_after_its_last_join() {
    let mut net = fully_connected();
    assert_eq!([239, 80].map(|span| probes_within(&mut net, span)), [false, true]);
}

#[test]
fn only_a_large_cluster_waits_one_join_interval_before_it_probes() {
    for (size, expected) in [(16, [true, true]), (17, [false, true])] {
        let mut net = gathering(ALL, 1);
        for id in 4..=size {
            net.inject(id, 1, &beacon(id));
        }
        assert_eq!([59, 30].map(|span| probes_within(&mut net, span)), expected, "{size} nodes");
    }
}

/// The fourth join of node 2 differs from its first three.
#[test]
fn the_row_of_a_peer_is_final_after_four_repeats_with_the_same_heard_set() {
    let other_proposal = Join { failed: nodes(&[3]), ..join(ALL, &[1, 2]) };
    for (first, expected) in [(other_proposal, 6), (join(ALL, &[2]), 8)] {
        let mut net = gathering(ALL, 1);
        let decided = (1..10).find(|&round| {
            net.inject_join(2, if round < 4 { first.clone() } else { join(ALL, &[1, 2]) });
            net.inject_join(3, join(ALL, &[1, 3]));
            net.run(milliseconds(25));
            last_join(&net).failed == nodes(&[3])
        });
        assert_eq!(decided, Some(expected), "{first:?}");
    }
}

#[test]
fn a_node_repeats_its_own_changed_row_before_it_decides() {
    let mut net = gathering(ALL, 1);
    net.run(milliseconds(100));
    for _ in 0..5 {
        report_broken_link(&mut net);
        net.run(milliseconds(5));
    }
    assert_eq!(last_join(&net).failed, nodes(&[]));
    net.run(milliseconds(60));
    assert_eq!(last_join(&net).failed, nodes(&[3]));
}

#[test]
fn a_broken_link_between_others_does_not_remove_a_silent_member() {
    let mut net = gathering(&[1, 2, 3, 4], 1);
    report_broken_link(&mut net);
    net.run(milliseconds(300));
    assert_eq!(last_join(&net).failed, nodes(&[3]));
}

/// Node 3 sends only beacons, and is given up after the token timeout.
#[test]
fn a_member_counts_as_heard_until_it_is_given_up_and_its_multicast_has_stopped() {
    for (timeout, beacons, failed, heard) in
        [(10_000, 1, &[][..], ALL), (500, 8, &[3], ALL), (500, 1, &[3], &[1, 2])]
    {
        let mut net = gathering(ALL, 1);
        net.retune(1, |tuning| tuning.timing.token = milliseconds(timeout));
        for round in 0..8 {
            net.inject_join(2, join(ALL, ALL));
            if round < beacons {
                net.inject(3, 1, &beacon(3));
            }
            net.run(milliseconds(100));
        }
        let sent = last_join(&net);
        assert_eq!((sent.failed, sent.heard), (nodes(failed), nodes(heard)), "{timeout} {beacons}");
    }
}

#[test]
fn a_member_that_answers_probes_is_removed_two_settle_times_after_its_last_multicast() {
    let mut net = gathering(&[1, 2], 1);
    net.inject(2, 1, &beacon(2));
    for _ in 0..8 {
        net.inject(2, 1, &answer());
        net.run(milliseconds(60));
    }
    assert_eq!(net.ring(1).status().phase, "gather");
    let before = net.ring(1).stats().sent.joins;
    net.until(1, |ring| ring.stats().sent.joins > before);
    assert_eq!(net.evidence, [(node(2), Evidence::Unreachable)].into());
}
