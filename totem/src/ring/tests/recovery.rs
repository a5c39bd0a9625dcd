//! The recovery phase: the exchange of old frames, and the installation of the new ring.

use super::script::{Script, answer, beacon, join};
use super::*;
use crate::wire::{Body, Frame, Join, KIND_COMMIT, KIND_FRAME};

fn recovering() -> Script {
    Script::recovering(Net::formed(&[1, 2, 3]))
}

fn one_frame_per_visit(tuning: &mut Tuning) {
    (tuning.per_turn, tuning.accelerated) = (1, 0);
}

/// Whether node 1 still retransmits its token after this confirmation.
fn retransmits_after(net: &mut Net, from: u32, ring: RingId, hop: u32) -> bool {
    net.inject(from, 1, &Packet::Signal(Signal::CommitReceived(ring, hop)));
    let before = net.ring(1).stats().token_retransmits;
    net.run(milliseconds(1_000));
    net.ring(1).stats().token_retransmits > before
}

#[test]
fn the_commit_token_is_retransmitted_until_the_successor_confirms_its_second_pass() {
    for (from, representative, hop, expected) in
        [(2, 1, 4, false), (3, 1, 4, true), (2, 2, 4, true), (2, 1, 1, true)]
    {
        let mut net = Net::with(&[1, 2, 3]);
        net.until(1, |ring| ring.status().phase == "recovery");
        net.kill_peers();
        let Some(Packet::Commit(token)) = net.last_sent(KIND_COMMIT) else { panic!("no token") };
        let ring = RingId { representative: node(representative), ..token.ring };
        assert_eq!(retransmits_after(&mut net, from, ring, hop), expected, "{from} {ring} {hop}");
    }
}

#[test]
fn a_commit_confirmation_does_not_apply_to_a_regular_token_with_the_same_hop() {
    let Script { mut net, token, .. } = recovering();
    assert!(retransmits_after(&mut net, 2, token.ring, 2));
}

#[test]
fn a_repeated_token_is_dropped_and_counted() {
    let Script { mut net, token, .. } = recovering();
    let (before, token) = (net.ring(1).stats(), Packet::Token(token));
    net.inject(3, 1, &token);
    net.inject(3, 1, &token);
    let after = net.ring(1).stats();
    assert_eq!(after.tokens, before.tokens + 1);
    assert_eq!(after.tokens_dropped, before.tokens_dropped + 1);
}

#[test]
fn only_a_join_from_after_the_commit_ends_the_recovery() {
    let mut script = recovering();
    for (highest, phase) in [(RingSeq::new(0), "recovery"), (script.token.ring.seq, "gather")] {
        script.net.inject_join(2, Join { highest, ..join(&[1, 2, 3], &[2]) });
        assert_eq!(script.phase(), phase);
    }
}

#[test]
fn the_recovery_lasts_until_all_old_frames_are_sent() {
    let mut net = Net::formed(&[1, 2]);
    net.unheard.insert((node(1), node(2)));
    net.multicast(1, Guarantee::Agreed, &[0; 5_000]);
    net.run(milliseconds(5));
    let lost = net.ring(1).stats().frames_sent;
    net.retune(1, one_frame_per_visit);
    net.unheard.clear();
    net.request(1, Ring::gather);
    net.until_one_ring(milliseconds(300));
    assert_eq!(net.delivered(2), ["1:5000B", "Transitional [1, 2]", "Regular [1, 2]"]);
    let stats = net.ring(1).stats();
    assert_eq!((stats.recovery_sent, stats.recoveries, stats.rings), (lost, 2, 2));
}

#[test]
fn the_token_timeout_of_silent_members_starts_with_the_last_token_of_a_recovery() {
    let mut script = recovering();
    script.token.owing = Some(node(2));
    assert_eq!(script.rotate_until(400), None);
    assert_eq!(script.phase(), "recovery", "node 2 still has old frames to send");
    script.net.run(milliseconds(1_900));
    assert_eq!(script.net.until(1, |ring| ring.in_use().is_some()), milliseconds(100));
}

#[test]
fn a_recovered_frame_must_belong_to_the_old_ring_and_one_of_its_members() {
    let without = ["Transitional [1, 2, 3]", "Regular [1, 2, 3]"];
    let with = ["2:old", "Transitional [1, 2, 3]", "Regular [1, 2, 3]"];
    for (representative, from, expected) in [(1, 2, &with[..]), (2, 2, &without), (1, 9, &without)]
    {
        let mut net = Net::formed(&[1, 2, 3]);
        net.multicast(1, Guarantee::Agreed, b"old");
        net.run(milliseconds(5));
        let Some(Packet::Frame(last)) = net.last_sent(KIND_FRAME) else { panic!("no frame") };
        let ring = RingId { representative: node(representative), ..last.ring };
        let old = Frame { ring, seq: last.seq.next(), from: node(from), ..last };
        let mut script = Script::recovering(net);
        script.inject_frame(2, Body::Recovered(old.encode()));
        script.token.seq = script.token.seq.next();
        assert_eq!(script.rotate_until(100), None);
        assert_eq!(script.net.delivered(1), expected, "{old:?}");
    }
}

#[test]
fn a_partly_sent_message_starts_again_on_the_new_ring() {
    let mut net = Net::formed(&[1, 2]);
    net.retune(1, one_frame_per_visit);
    net.multicast(1, Guarantee::Agreed, &[0; 5_000]);
    net.until(2, |ring| ring.stats().frames_received == 2);
    net.request(1, Ring::gather);
    net.run(milliseconds(300));
    assert_eq!(net.delivered(2), ["Transitional [1, 2]", "Regular [1, 2]", "1:5000B"]);
}

/// The last member sends a message that is lost, and leaves after a later message of `sender`.
fn leave_a_gap(ids: &[u32], sender: u32) -> Net {
    let (mut net, last) = (Net::formed(ids), ids[ids.len() - 1]);
    net.loses = Some(|packet| packet.ends_with(b"gap"));
    for (id, text) in [(last, "gap"), (sender, "later")] {
        net.multicast(id, Guarantee::Agreed, text.as_bytes());
        net.run(milliseconds(5));
    }
    net.request(last, Ring::leave);
    net
}

#[test]
fn a_node_that_remains_alone_delivers_its_own_messages_after_a_gap() {
    let mut net = leave_a_gap(&[1, 2], 1);
    net.until_one_ring(milliseconds(300));
    assert_eq!(net.delivered(1), ["Transitional [1]", "1:later", "Regular [1]"]);
}

/// Node 4 enters the obligation sets of nodes 1 and 2 with a token visit that node 3 misses.
#[test]
fn an_obligation_of_several_members_applies_to_the_others() {
    let mut net = leave_a_gap(&[1, 2, 3, 4, 5], 4);
    net.until(2, |ring| ring.status().phase == "recovery");
    let before = net.ring(2).stats().tokens;
    net.until(2, |ring| ring.stats().tokens == before + 2);
    net.network.cuts.insert((node(2), node(3)));
    net.request(4, Ring::leave);
    net.run(LATENCY);
    net.network.cuts.clear();
    net.until_one_ring(milliseconds(300));
    assert_eq!(net.delivered(3), ["Transitional [1, 2, 3]", "4:later", "Regular [1, 2, 3]"]);
}

/// Node 9 becomes reachable for these members, but never sends a join.
fn offer_merge(net: &mut Net, members: &[u32]) {
    for &id in members {
        for packet in [beacon(9), answer(), beacon(9)] {
            net.inject(9, id, &packet);
        }
    }
}

#[test]
fn a_node_that_fails_to_join_is_held_down_unless_the_ring_gained_votes() {
    for (members, held_down) in [(&[1][..], true), (&[1, 2], false)] {
        let mut net = Net::formed(&[1]);
        offer_merge(&mut net, &[1]);
        assert_eq!(net.ring(1).status().phase, "gather");
        for &id in &members[1..] {
            net.start(id, 1);
        }
        net.until_one_ring(milliseconds(500));
        let before = net.ring(1).stats().gathers;
        offer_merge(&mut net, members);
        net.run(milliseconds(300));
        assert_eq!(net.ring(1).stats().gathers == before, held_down, "{members:?}");
    }
}

#[test]
fn a_silent_member_gets_a_pause_query_on_its_return_unless_it_was_reported_off() {
    for reported_off in [false, true] {
        let mut net = Net::formed(&[1, 2]);
        net.kill(2);
        for _ in 0..2 {
            net.run(milliseconds(1_000));
            net.request(1, |ring, now| _ = ring.probe_for_silence(now));
        }
        if reported_off {
            net.request(1, |ring, now| {
                let since = ring.silent_members()[&node(2)];
                assert!(ring.report_off(now, node(2), since));
            });
        }
        net.run(milliseconds(9_000));
        assert_eq!(net.evidence, [(node(2), Evidence::Silent)].into());
        net.inject(2, 1, &beacon(2));
        let queried = net.sent_probes().any(|nonce| PauseReport::from_probe(nonce).is_some());
        assert_eq!(queried, !reported_off);
    }
}
