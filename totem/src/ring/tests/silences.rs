//! The longest silences that the members measure.

use super::*;

/// Four members with a token timeout of 4 s.
fn four() -> Net {
    let mut net = Net::formed(&[1, 2, 3, 4]);
    (1..=4).for_each(|id| net.retune(id, |tuning| tuning.timing.token = milliseconds(4_000)));
    net.run(milliseconds(3_000));
    net
}

/// Node 3 handles no packet and no timer for this time.
fn pause(net: &mut Net, millis: u64) {
    net.left.insert(node(3));
    net.run(milliseconds(millis));
    net.left.remove(&node(3));
    net.input(node(3), Input::Timeout);
    net.run(milliseconds(2_000));
}

/// The longest silence of a node in milliseconds, as any other has measured it.
fn longest(net: &Net, id: u32) -> u128 {
    let all = net.rings.values().filter_map(|ring| ring.longest_silences().remove(&node(id)));
    all.max().expect("each member has a successor").as_millis()
}

#[test]
fn only_the_paused_member_has_a_long_silence() {
    for is_busy in [false, true] {
        let mut net = four();
        if is_busy {
            (1..=4).for_each(|id| net.multicast(id, Guarantee::Agreed, b"work"));
        }
        pause(&mut net, 2_500);
        assert!((2_500..3_200).contains(&longest(&net, 3)), "{}", longest(&net, 3));
        for id in [1, 2, 4] {
            assert!(longest(&net, id) < 1_000, "{id}: {}", longest(&net, id));
        }
    }
}

#[test]
fn a_silence_that_ends_the_ring_does_not_count() {
    let mut net = four();
    pause(&mut net, 9_000);
    net.until_one_ring(milliseconds(5_000));
    net.run(milliseconds(1_000));
    for id in 1..=4 {
        assert!(longest(&net, id) < 1_000, "{id}: {}", longest(&net, id));
    }
}
