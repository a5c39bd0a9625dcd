//! How long a ring waits for silent, paused and partly connected nodes.

use super::*;
use crate::wire::KIND_SIGNAL;

/// Rings with a pause grace of 3 s.
fn graceful(ids: &[u32]) -> Net {
    let mut net = Net::with(ids);
    net.until_one_ring(milliseconds(300));
    for &id in ids {
        net.retune(id, |tuning| {
            impatient(tuning);
            tuning.timing.grace = milliseconds(3_000);
        });
    }
    net.run(milliseconds(100));
    ids.iter().for_each(|&id| drop(net.delivered(id)));
    net
}

#[test]
fn a_requested_gather_forms_a_new_ring_with_the_same_members() {
    let mut net = graceful(&[1, 2, 3]);
    let (before, now) = (net.rings[&node(1)].in_use(), net.now);
    net.rings.get_mut(&node(2)).expect("known").gather(now);
    net.drain(node(2));
    net.until_one_ring(milliseconds(300));
    assert_ne!(net.rings[&node(1)].in_use(), before);
}

#[test]
fn a_silent_member_stays_for_the_pause_grace() {
    let mut net = graceful(&[1, 2, 3]);
    for _ in 0..3 {
        net.isolate(3);
        net.run(milliseconds(2_500));
        net.network.cuts.clear();
        net.multicast(1, Guarantee::Safe, b"here");
        net.run(milliseconds(400));
        for id in 1..=3 {
            assert_eq!(net.delivered(id), ["1:here"], "at {id}");
        }
    }
    net.isolate(3);
    let silent = net.now;
    net.left.insert(node(3));
    net.until_one_ring(milliseconds(3_600));
    assert!(net.now.since(silent) >= milliseconds(2_900), "{:?}", net.now.since(silent));
}

#[test]
fn a_silent_member_keeps_its_grace_if_another_one_dies() {
    let mut net = graceful(&[1, 2, 3, 4]);
    net.refusals = true;
    net.isolate(3);
    net.run(milliseconds(200));
    net.kill(4);
    net.run(milliseconds(2_000));
    net.network.cuts.clear();
    net.until_one_ring(milliseconds(2_000));
    for id in 1..=3 {
        assert_eq!(net.delivered(id), ["Transitional [1, 2, 3]", "Regular [1, 2, 3]"], "at {id}");
    }
}

#[test]
fn pause_grace_does_not_delay_the_removal_of_a_dead_daemon() {
    let mut net = graceful(&[1, 2, 3]);
    net.refusals = true;
    net.kill(2);
    assert!(net.until_one_ring(milliseconds(500)) < milliseconds(400));
}

#[test]
fn the_outage_counts_from_the_last_token() {
    let mut net = graceful(&[1, 2, 3]);
    assert_eq!(net.rings[&node(1)].gauges().outage, milliseconds(0));
    net.isolate(3);
    net.left.insert(node(3));
    net.until_one_ring(milliseconds(3_600));
    let outage = net.rings[&node(1)].gauges().outage;
    assert!((milliseconds(2_900)..milliseconds(3_800)).contains(&outage), "{outage:?}");
}

#[test]
fn a_silent_member_keeps_its_token_timeout_if_another_one_dies() {
    let mut net = Net::with(&[1, 2, 3, 4]);
    net.refusals = true;
    net.until_one_ring(milliseconds(300));
    for id in 1..=4 {
        net.retune(id, |tuning| tuning.timing.consensus = milliseconds(12_000));
        net.delivered(id);
    }
    net.isolate(4);
    net.kill(2);
    net.run(milliseconds(8_000));
    net.network.cuts.clear();
    net.until_one_ring(milliseconds(1_000));
    for id in [1, 3, 4] {
        assert_eq!(net.delivered(id), ["Transitional [1, 3, 4]", "Regular [1, 3, 4]"], "at {id}");
    }
    // If a node stays silent, all members give up on it at the same time, and none forms a ring
    // alone.
    net.start(2, 2);
    net.until_one_ring(milliseconds(1_000));
    net.isolate(4);
    net.left.insert(node(4));
    net.kill(2);
    net.delivered.clear();
    let took = net.until_one_ring(milliseconds(11_000));
    assert!(took > milliseconds(9_900) && took < milliseconds(10_500), "{took:?}");
    for id in [1, 3] {
        assert_eq!(net.delivered(id), ["Transitional [1, 3]", "Regular [1, 3]"], "at {id}");
    }
}

#[test]
fn a_pause_counts_once_despite_queued_packets() {
    let mut net = Net::with(&[1, 2]);
    net.until_one_ring(milliseconds(300));
    let before = net.rings[&node(1)].local.paused;
    net.now = net.now + milliseconds(2_000);
    for nonce in 0..10 {
        let bytes = Packet::Signal(Signal::Probe(nonce)).encode();
        net.input(node(1), Input::Packet { from: node(2), bytes });
    }
    net.input(node(1), Input::Timeout);
    let slept = net.rings[&node(1)].local.paused - before;
    assert!(slept > milliseconds(1_800) && slept <= milliseconds(2_000), "{slept:?}");
}

/// While all running members answer probes, a node with one-way faults is detected quickly.
#[test]
fn a_killed_daemon_is_removed_quickly_despite_a_partly_connected_member() {
    let (part, none) = (milliseconds(300), milliseconds(500));
    for (lost, bound) in [
        (&[(1, 4)][..], part),
        (&[(4, 1)], part),
        (&[(1, 4), (3, 4)], none),
        (&[(4, 1), (4, 3)], none),
    ] {
        let mut net = Net::with(&[1, 2, 3, 4]);
        net.refusals = true;
        net.until_one_ring(milliseconds(300));
        net.run(milliseconds(1_000));
        net.unheard = lost.iter().map(|&(from, to)| (node(from), node(to))).collect();
        net.kill(2);
        let (killed, others) = (net.now, [1, 3].map(node).into());
        while [1, 3].iter().any(|&id| net.rings[&node(id)].status().members != others) {
            net.run(milliseconds(1));
            assert!(net.now.since(killed) < bound, "lost {lost:?}");
        }
    }
}

#[test]
fn all_members_exclude_a_node_that_becomes_mute_during_gathering() {
    let mut net = Net::with(&[1, 2, 3, 4]);
    net.until_one_ring(milliseconds(300));
    (1..=4).for_each(|id| net.retune(id, impatient));
    net.isolate(4);
    while (1..=3).any(|id| net.rings[&node(id)].status().phase != "gather") {
        net.run(milliseconds(1));
    }
    net.run(milliseconds(10));
    net.unheard.insert((node(2), node(1)));
    (1..=3).for_each(|id| drop(net.delivered(id)));
    net.run(milliseconds(5_000));
    for id in [1, 3] {
        assert_eq!(net.delivered(id), ["Transitional [1, 3]", "Regular [1, 3]"], "at {id}");
    }
}

#[test]
fn a_node_that_dies_after_the_agreement_delays_it_by_one_token_timeout() {
    let mut net = Net::with(&[1, 2]);
    (1..=2).for_each(|id| net.retune(id, impatient));
    net.run(milliseconds(100));
    net.kill(2);
    let took = net.until_one_ring(milliseconds(1_000));
    assert!(took > milliseconds(500), "{took:?}: they had not agreed");
}

/// A pause grace has no effect unless it is longer than the token timeout.
#[test]
fn an_unresponsive_member_is_removed_one_join_interval_after_the_token_timeout() {
    for grace in [0, 500] {
        let mut net = graceful(&[1, 2, 3]);
        (1..=3).for_each(|id| net.retune(id, |tuning| tuning.timing.grace = milliseconds(grace)));
        net.multicast(1, Guarantee::Safe, b"last");
        net.run(milliseconds(1));
        net.kill(3);
        let took = net.until_one_ring(milliseconds(1_000));
        assert!(took > milliseconds(550) && took < milliseconds(600), "{took:?}, grace {grace}");
    }
}

#[test]
fn members_are_probed_only_in_the_last_quarter_of_the_token_timeout() {
    let mut net = graceful(&[1, 2]);
    net.kill(2);
    net.sent.clear();
    // Stalled delivery can make this timer expire early.
    let now = net.now;
    net.ring(1).local.timers.arm(Timer::TokenLoss, now);
    net.run(milliseconds(300));
    assert_eq!(net.last_sent(KIND_SIGNAL), None);
}

#[test]
fn the_grace_of_a_second_silent_member_starts_with_its_last_answer() {
    let mut net = graceful(&[1, 2, 3]);
    net.kill(3);
    net.run(milliseconds(2_000));
    net.isolate(2);
    net.run(milliseconds(2_000));
    net.network.cuts.clear();
    net.until_one_ring(milliseconds(1_000));
    for id in [1, 2] {
        assert_eq!(net.delivered(id), ["Transitional [1, 2]", "Regular [1, 2]"], "at {id}");
    }
}

/// All gathering members must give up on a silent one at the same time.
#[test]
fn a_gathering_node_does_not_add_its_own_pause_to_the_grace() {
    let mut net = graceful(&[1, 2]);
    net.kill(2);
    net.now = net.now + milliseconds(1_000);
    net.run(milliseconds(1_500));
    net.request(1, Ring::gather);
    assert!(net.until_one_ring(milliseconds(550)) > milliseconds(400));
}
