//! Recovery of stale nodes, whose epoch or counter is behind the values stored by their peers.

use std::collections::BTreeSet;
use std::vec::Vec;

use super::*;

fn node(id: u32) -> NodeId {
    NodeId::new(id).expect("not zero")
}

fn start(id: u32, boot: u64) -> Seal {
    Seal::new(ClusterKey::new(b"secret").expect("not empty"), 7, node(id), boot)
}

fn sealed(from: &mut Seal, plain: &[u8]) -> BytesMut {
    let mut packet = BytesMut::new();
    from.seal(plain, &mut packet).expect("it is small");
    packet
}

/// Answers a probe as a ring does.
fn answer(question: &Bytes) -> Bytes {
    let Ok(Packet::Signal(Signal::Probe(nonce))) = Packet::decode(question) else { panic!() };
    Packet::Signal(Signal::Answer(nonce)).encode()
}

const BOOT: u64 = 0x18_0000_0005;

/// The packets of a stale node are rejected. It is challenged, restarts, and is accepted again.
fn recovers(listener: &mut Seal, stale: &mut Seal) {
    let now = Instant::ORIGIN;
    let refused = listener.open(sealed(stale, b"x")).expect_err("it is old");
    let question = listener.reply(now, &refused, 0x1234_5678).expect("a challenge");
    assert_eq!(listener.reply(now, &refused, 9), None, "challenges have a minimum interval");
    let heard = sealed(listener, &question);
    let answer = match stale.open(heard.clone()) {
        Ok(heard) => answer(&heard.bytes),
        Err(asked) => stale.reply(now, &asked, 0).expect("an answer despite the rejection"),
    };
    let refused = listener.open(sealed(stale, &answer)).expect_err("it is old");
    assert!(matches!(refused, SealError::StaleSender { .. }), "{refused}");
    let word = listener.reply(now, &refused, 10).expect("a restart request");
    let word = sealed(listener, &word);
    let told = stale.open(word.clone());
    let Err(SealError::RestartRequested { above, .. }) = told else { panic!("{told:?}") };
    stale.restart(epoch::next(above, 77).expect("there is one"));
    for recorded in [heard, word] {
        let again = stale.open(recorded).expect_err("it is recorded");
        assert!(
            matches!(again, SealError::Replayed { .. } | SealError::OldBoot { .. }),
            "one restart is enough: {again}"
        );
    }
    listener.open(sealed(stale, b"x")).expect("it is new");
}

#[test]
fn a_node_restored_from_a_snapshot_restarts() {
    let (mut listener, mut before) = (start(1, BOOT), start(2, BOOT));
    for _ in 0..100 {
        listener.open(sealed(&mut before, b"x")).expect("the first time");
    }
    recovers(&mut listener, &mut start(2, BOOT));
}

#[test]
fn a_node_whose_clock_was_ahead_restarts() {
    let mut listener = start(1, BOOT);
    listener.open(sealed(&mut start(2, BOOT + (900 << 32)), b"x")).expect("the first time");
    recovers(&mut listener, &mut start(2, BOOT));
}

/// The listener has received a packet with a later epoch of the node. The configuration of the node
/// already names the next key as the current one.
#[test]
fn a_stale_node_with_only_the_next_key_is_challenged_with_it() {
    let next = || ClusterKey::new(b"next").expect("not empty");
    let (mut listener, mut ahead) = (start(1, BOOT), start(2, BOOT + (7 << 32)));
    listener.open(sealed(&mut ahead, b"x")).expect("it is new");
    listener.learn(next()).expect("another one");
    let mut stale = Seal::new(next(), 7, node(2), BOOT);
    recovers(&mut listener, &mut stale);
}

#[test]
fn two_stale_nodes_recover_together() {
    let (mut first, mut second) = (start(1, BOOT), start(2, BOOT));
    let recorded = [1, 2].map(|id| sealed(&mut start(id, BOOT + (900 << 32)), b"x"));
    let [of_first, of_second] = recorded;
    first.open(of_second).expect("it is authentic, and the first");
    second.open(of_first).expect("it is authentic, and the first");
    second.open(sealed(&mut first, b"x")).expect_err("it is old");
    recovers(&mut first, &mut second);
    recovers(&mut second, &mut first);
    first.open(sealed(&mut second, b"x")).expect("it is new");
}

#[test]
fn replayed_packets_cause_no_restart() {
    let (mut listener, mut healthy) = (start(1, BOOT), start(2, BOOT));
    let recorded = sealed(&mut healthy, b"x");
    listener.open(recorded.clone()).expect("the first time");
    let refused = listener.open(recorded).expect_err("the second time");
    let question = listener.reply(Instant::ORIGIN, &refused, 5).expect("a challenge");
    // The answer arrives twice, as on a redundant link.
    let answer = sealed(&mut healthy, &answer(&question));
    listener.open(answer.clone()).expect("the node is not stale");
    let refused = listener.open(answer).expect_err("the second time");
    assert!(matches!(refused, SealError::Replayed { .. }), "{refused}");
}

/// Epochs and counters that a host uses between its pauses, starting from the same snapshot in each
/// run.
fn nonces(seed: u64, pauses: u64) -> BTreeSet<Vec<u8>> {
    let mut node = start(2, BOOT);
    let run = (1..=pauses).flat_map(|pause| {
        // SplitMix64, as in `paths`.
        let mixed = |at: u64| {
            let mixed = (seed << 32 | pause << 1 | at).wrapping_mul(0x9e37_79b9_7f4a_7c15);
            (mixed ^ mixed >> 31).wrapping_mul(0xbf58_476d_1ce4_e5b9)
        };
        let mut random = [0; epoch::RENEWAL];
        random[..8].copy_from_slice(&mixed(0).to_le_bytes());
        random[2..].copy_from_slice(&mixed(1).to_be_bytes());
        node.renew(random);
        (0..20).map(|_| sealed(&mut node, b"x")[12..28].to_vec()).collect::<Vec<_>>()
    });
    run.collect()
}

#[test]
fn a_host_restored_from_a_snapshot_repeats_no_nonce() {
    let runs = [1, 2, 3].map(|seed| nonces(seed, 2000));
    assert!(runs.iter().all(|run| run.len() == 40_000));
    for (one, other) in [(0, 1), (0, 2), (1, 2)] {
        assert!(runs[one].is_disjoint(&runs[other]));
    }
}

#[test]
fn receivers_accept_epoch_renewals() {
    let (mut listener, mut node) = (start(1, BOOT), start(2, BOOT));
    for round in 0..50_u8 {
        node.renew([round; epoch::RENEWAL]);
        let old = sealed(&mut node, b"old");
        listener.open(old.clone()).expect("the epoch is higher");
        listener.open(sealed(&mut node, b"x")).expect("the next counter");
        let again = listener.open(old).expect_err("it is recorded");
        assert!(matches!(again, SealError::Replayed { .. }), "{again}");
    }
}

/// Packets of `epochs` renewals, two of each, in the order in which they were sent.
fn renewed_packets(epochs: u8) -> Vec<BytesMut> {
    let mut node = start(2, BOOT);
    let two = |round| {
        node.renew([round; epoch::RENEWAL]);
        [sealed(&mut node, b"x"), sealed(&mut node, b"y")]
    };
    (0..epochs).flat_map(two).collect()
}

#[test]
fn packets_that_a_later_epoch_has_overtaken_are_accepted_once() {
    let (mut listener, packets) = (start(1, BOOT), renewed_packets(4));
    for at in [0, 7, 4, 1, 3, 2, 6, 5] {
        listener.open(packets[at].clone()).expect("it is new");
    }
    assert!(packets.into_iter().all(|packet| listener.open(packet).is_err()));
}

#[test]
fn earlier_epochs_expire_after_a_second() {
    let (mut listener, packets) = (start(1, BOOT), renewed_packets(3));
    let mut open = |at: usize, millis| {
        let now = Instant::ORIGIN + core::time::Duration::from_millis(millis);
        listener.open_at(packets[at].clone(), Arrival { now, source: None })
    };
    for (at, millis) in [(0, 0), (4, 5000), (2, 5999)] {
        open(at, millis).expect("it is new and recent");
    }
    for at in [1, 3] {
        assert!(matches!(open(at, 6000), Err(SealError::OldBoot { .. })));
    }
}

proptest::proptest! {
    /// There are more epochs than a receiver stores.
    #[test]
    fn no_order_of_epochs_lets_a_packet_pass_twice(
        order in proptest::collection::vec((0..60_usize, 0..40_u64), 0..200),
    ) {
        let (mut listener, packets) = (start(1, BOOT), renewed_packets(30));
        let (mut now, mut passed) = (Instant::ORIGIN, [false; 60]);
        for (at, millis) in order {
            now = now + core::time::Duration::from_millis(millis);
            if listener.open_at(packets[at].clone(), Arrival { now, source: None }).is_ok() {
                proptest::prop_assert!(!core::mem::replace(&mut passed[at], true), "packet {at}");
            }
        }
    }
}

/// The delay of a redundant link can exceed the pause.
#[test]
fn a_late_copy_with_the_previous_epoch_is_redundant() {
    let (mut listener, mut node) = (start(1, BOOT), start(2, BOOT));
    listener.expect_redundant(true);
    let packet = sealed(&mut node, b"x");
    listener.open(packet.clone()).expect("the first time");
    node.renew([7; epoch::RENEWAL]);
    listener.open(sealed(&mut node, b"x")).expect("the epoch is higher");
    let again = listener.open(packet).expect_err("a copy from the other link");
    assert!(matches!(again, SealError::RedundantCopy { .. }), "{again}");
}

/// Both nodes renew their epochs between challenge and restart request.
#[test]
fn epoch_renewals_do_not_prevent_a_restart() {
    let (mut listener, mut ahead) = (start(1, BOOT), start(2, BOOT + (7 << 32)));
    listener.open(sealed(&mut ahead, b"x")).expect("it is new");
    let mut stale = start(2, BOOT);
    let now = Instant::ORIGIN;
    let refused = listener.open(sealed(&mut stale, b"x")).expect_err("it is old");
    let question = listener.reply(now, &refused, 5).expect("a challenge");
    stale.renew([1; epoch::RENEWAL]);
    let heard = stale.open(sealed(&mut listener, &question)).expect("it is new");
    let refused = listener.open(sealed(&mut stale, &answer(&heard.bytes))).expect_err("it is old");
    let word = listener.reply(now, &refused, 6).expect("a restart request");
    stale.renew([2; epoch::RENEWAL]);
    let told = stale.open(sealed(&mut listener, &word));
    assert!(matches!(told, Err(SealError::RestartRequested { .. })), "{told:?}");
}
