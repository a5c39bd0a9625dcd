//! Faults between the agreement on a ring and its installation: the commit and recovery phases.

use super::*;
use crate::wire::{FRAME_HEADER, KIND_COMMIT, KIND_JOIN};

/// Runs until node 1 sends a commit token, and returns it. The network loses all commit tokens.
fn intercept_commit(net: &mut Net) -> CommitToken {
    net.loses = Some(|packet| packet[0] == KIND_COMMIT);
    net.request(1, Ring::gather);
    net.until(1, |ring| ring.status().phase == "commit");
    let Some(Packet::Commit(token)) = net.last_sent(KIND_COMMIT) else { panic!("no token") };
    token
}

/// Node 1 stays in the commit phase.
fn committing() -> Net {
    let mut net = Net::formed(&[1, 2, 3]);
    intercept_commit(&mut net);
    net
}

/// All nodes stay in the recovery phase, because the network loses the first token.
fn recovering() -> Net {
    let mut net = Net::with(&[1, 2, 3]);
    net.loses = Some(|packet| packet[0] == KIND_TOKEN);
    net.until(1, |ring| ring.stats().tokens_made == 1);
    net
}

#[test]
fn only_the_death_of_a_member_ends_a_phase() {
    let operational = Net::formed(&[1, 2, 3]);
    for (mut net, phase) in
        [(committing(), "commit"), (recovering(), "recovery"), (operational, "operational")]
    {
        for (dead, expected) in [(9, phase), (3, "gather")] {
            net.kill(dead);
            net.input(node(1), Input::Unreachable(node(dead)));
            net.until(1, |ring| ring.local.is_departed(node(dead)));
            assert_eq!(net.ring(1).status().phase, expected, "{dead} died in {phase}");
        }
    }
}

#[test]
fn a_commit_token_must_be_new_and_match_the_agreement() {
    let mut net = Net::formed(&[1, 2, 3]);
    let old = net.ring(2).in_use().expect("formed");
    let token = intercept_commit(&mut net);
    for wrong in [
        CommitToken { ring: old, ..token.clone() },
        CommitToken { entries: token.entries[..2].to_vec(), ..token.clone() },
        CommitToken { hop: 2, ..token.clone() },
    ] {
        net.inject(1, 2, &Packet::Commit(wrong.clone()));
        assert_eq!(net.ring(2).status().phase, "gather", "{wrong:?}");
    }
    net.inject(1, 2, &Packet::Commit(token));
    assert_eq!(net.ring(2).status().phase, "commit");
    assert_eq!(net.ring(2).stats().commits, 2, "one for each ring");
}

#[test]
fn a_member_gathers_again_if_the_commit_token_does_not_arrive() {
    let mut net = Net::formed(&[1, 2, 3]);
    net.retune(2, impatient);
    intercept_commit(&mut net);
    let took = net.until(2, |ring| ring.stats().commits_lost == 1);
    assert!(took > milliseconds(490) && took < milliseconds(510), "{took:?}");
}

#[test]
fn the_agreed_join_is_repeated_after_the_join_interval() {
    let mut net = committing();
    net.sent.clear();
    net.run(milliseconds(59));
    assert_eq!(net.last_sent(KIND_JOIN), None);
    net.run(milliseconds(20));
    assert!(net.last_sent(KIND_JOIN).is_some());
}

/// Passes node 2 a commit token with a ring sequence that it has not stored.
fn commit_beyond_the_reserve(net: &mut Net) {
    let mut token = intercept_commit(net);
    token.ring.seq = net.ring(2).status().highest.next();
    net.inject(1, 2, &Packet::Commit(token));
}

#[test]
fn a_hung_disk_holds_the_commit_token_for_one_token_timeout() {
    let mut net = Net::formed(&[1, 2]);
    net.retune(2, |tuning| tuning.timing.token = milliseconds(200));
    net.hung_disks.insert(node(2));
    commit_beyond_the_reserve(&mut net);
    assert_eq!(net.until(2, |ring| ring.status().phase == "gather"), milliseconds(200));
}

#[test]
fn a_starting_node_forwards_the_commit_token_after_its_disk_write() {
    let mut net = Net::with(&[1, 2]);
    commit_beyond_the_reserve(&mut net);
    assert_eq!(net.until(2, |ring| ring.stats().sent.commits == 1), 10 * LATENCY);
}

#[test]
fn a_repeated_commit_token_creates_no_second_token() {
    let mut net = recovering();
    let Some(Packet::Commit(token)) = net.last_sent(KIND_COMMIT) else { panic!("no token") };
    net.inject(3, 1, &Packet::Commit(CommitToken { hop: 6, ..token }));
    assert_eq!(net.ring(1).stats().tokens_made, 1);
}

#[test]
fn a_recovered_frame_fills_the_packet_limit_exactly() {
    let mut net = Net::formed(&[1, 2]);
    let largest = |net: &Net| net.sent.iter().map(Bytes::len).max();
    net.unheard.insert((node(1), node(2)));
    net.multicast(1, Guarantee::Agreed, &[0; 2_000]);
    net.run(milliseconds(5));
    assert_eq!(largest(&net), Some(600 - FRAME_HEADER));
    net.unheard.clear();
    net.request(1, Ring::gather);
    net.until_one_ring(milliseconds(300));
    assert_eq!(largest(&net), Some(600));
    assert_eq!(net.delivered(2)[0], "1:2000B");
}

/// Messages after a gap are delivered only if their sender is in the obligation set. Node 3 enters
/// the set of node 1 with the second token visit of a recovery. Node 2 misses that visit.
#[test]
fn members_share_the_obligations_of_an_interrupted_recovery() {
    let without = ["Transitional [1, 2]", "Regular [1, 2]"];
    let with = ["Transitional [1, 2]", "3:later", "Regular [1, 2]"];
    for (visits, expected) in [(1, &without[..]), (2, &with)] {
        let mut net = Net::formed(&[1, 2, 3, 4]);
        net.loses = Some(|packet| packet.ends_with(b"gap"));
        for (id, text) in [(4, "gap"), (4, "later"), (3, "later")] {
            net.multicast(id, Guarantee::Agreed, text.as_bytes());
            net.run(milliseconds(5));
        }
        net.request(4, Ring::leave);
        net.until(1, |ring| ring.status().phase == "recovery");
        let before = net.ring(1).stats().tokens;
        net.until(1, |ring| ring.stats().tokens == before + visits);
        net.network.cuts.insert((node(1), node(2)));
        net.request(3, Ring::leave);
        net.run(LATENCY);
        net.network.cuts.clear();
        net.until_one_ring(milliseconds(300));
        for id in [1, 2] {
            assert_eq!(net.delivered(id), expected, "at {id} after {visits} visits");
        }
    }
}
