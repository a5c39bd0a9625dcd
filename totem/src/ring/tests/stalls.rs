//! Stalled delivery: the token rotates, but a member does not receive the frame that it requests.
//!
//! The token timeout is 2 s, and the join interval is 60 ms.

use super::script::{Script, beacon, nodes};
use super::*;
use crate::wire::{Body, Range};

/// The member `lacking` starts to request a frame. Node 1 has the frame if there is a `sender`.
fn stall(mut script: Script, lacking: u32, sender: Option<u32>) -> Script {
    if let Some(sender) = sender {
        script.inject_frame(sender, Body::Data(Bytes::new()));
    }
    let missing = script.token.aru.next();
    script.token.seq = missing.next();
    script.token.aru_setter = Some(node(lacking));
    script.token.holes.push(Range { first: missing, last: missing });
    script.visit();
    script
}

/// Node 3 lacks a frame of node 2.
fn deaf_member() -> Script {
    stall(Script::operational(), 3, Some(2))
}

fn stalled_recovery() -> Script {
    stall(Script::recovering(Net::formed(&[1, 2, 3])), 3, Some(2))
}

#[test]
fn a_member_that_can_name_the_cause_gathers_first_and_the_sender_last() {
    for (lacking, sender, end, cause) in [
        (3, Some(2), 2_000, Cause::Deaf(node(3))),
        (3, None, 2_060, Cause::Unheard),
        (3, Some(1), 2_180, Cause::Unheard),
    ] {
        let mut script = stall(Script::operational(), lacking, sender);
        assert_eq!(script.rotate_until(3_000), Some(end), "{lacking} lacks a frame of {sender:?}");
        assert_eq!(script.cause(), Some(cause));
    }
}

#[test]
fn one_repaired_frame_restarts_a_short_stall_and_gives_a_long_one_half_a_timeout() {
    for (repaired, end) in [(400, 2_400), (1_800, 2_800)] {
        for mut script in [deaf_member(), stalled_recovery()] {
            assert_eq!(script.rotate_until(repaired), None);
            script.token.aru = script.token.aru.next();
            script.inject_frame(2, Body::Data(Bytes::new()));
            script.visit();
            assert_eq!(script.rotate_until(4_000), Some(end));
        }
    }
}

#[test]
fn an_absence_of_the_token_counts_for_at_most_a_quarter_of_the_timeout() {
    for mut script in [deaf_member(), stalled_recovery()] {
        script.net.run(milliseconds(1_100));
        script.visit();
        assert_eq!(script.rotate_until(4_000), Some(1_100 + 1_500));
    }
}

#[test]
fn a_shorter_token_timeout_restarts_a_stall() {
    let mut script = deaf_member();
    assert_eq!(script.rotate_until(800), None);
    script.net.retune(1, impatient);
    assert_eq!(script.rotate_until(2_000), Some(800 + 500));
}

#[test]
fn a_token_loss_shortly_before_the_proof_delays_it_by_two_join_intervals() {
    let mut script = deaf_member();
    assert_eq!(script.rotate_until(1_900), None);
    assert_eq!(script.net.until(1, |ring| ring.in_use().is_none()), milliseconds(100 + 120));
    assert_eq!(script.cause(), Some(Cause::Deaf(node(3))));
}

#[test]
fn a_token_loss_long_before_the_proof_gets_the_usual_probes_and_timeout() {
    let mut script = deaf_member();
    assert_eq!(script.rotate_until(1_600), None);
    script.net.sent.clear();
    script.net.run(milliseconds(1_999));
    assert_eq!(script.cause(), None);
    assert_ne!(script.net.sent_probes().count(), 0);
    script.net.run(milliseconds(1));
    assert_eq!(script.cause(), Some(Cause::TokenLost));
}

#[test]
fn members_take_turns_to_skip_a_retransmission_after_four_have_failed() {
    for mut script in [deaf_member(), stalled_recovery()] {
        for (visits, resent) in [(4, 4), (7, 6), (10, 8)] {
            assert_eq!(script.rotate_until(20 * (visits - 1)), None);
            assert_eq!(script.net.ring(1).stats().frames_resent, resent, "{}", script.phase());
        }
    }
}

#[test]
fn a_member_that_receives_its_frame_just_in_time_does_not_declare_itself_deaf() {
    let mut script = stall(Script::operational(), 1, None);
    assert_eq!(script.rotate_until(1_980), None);
    script.inject_frame(2, Body::Data(Bytes::new()));
    assert_eq!(script.rotate_until(2_000), None);
}

#[test]
fn the_unicast_join_of_an_unheard_node_claims_to_receive_nobody() {
    let mut script = stalled_recovery();
    assert_eq!(script.rotate_until(1_980), None);
    script.net.run(milliseconds(20));
    script.net.sent.clear();
    script.net.inject(2, 1, &beacon(2));
    script.visit();
    let heard = script.net.sent.iter().filter_map(|bytes| {
        let Ok(Packet::Join(join)) = Packet::decode(bytes) else { return None };
        Some(join.heard)
    });
    // One join for each of the other members, and then the multicast.
    assert_eq!(heard.collect::<Vec<_>>(), [nodes(&[1]), nodes(&[1]), nodes(&[1, 2])]);
}
