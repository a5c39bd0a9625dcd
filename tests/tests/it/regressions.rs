//! Regression tests with seeds that once failed in the simulator.
//!
//! A seed stands for the world that is currently drawn from it. Before a change of the drawing, an
//! important regression should become a scenario.

use simulator::campaign::run_seed;
use simulator::plan::Kind;

/// Kind of world, seed, and the bug that it revealed.
const SEEDS: &[(Kind, u64, &str)] = &[
    (
        Kind::Usual,
        39_290,
        "companions of a recovery that ended early kept their obligations to themselves",
    ),
    (Kind::Usual, 42_706, "the same"),
    (Kind::Usual, 49_562, "the same"),
    (
        Kind::Usual,
        53_794,
        "what was accepted and decided elsewhere was forgotten for what was accepted next",
    ),
    (
        Kind::Usual,
        89_034,
        "convergence was taken for granted while the last words of a dead node still arrived",
    ),
    (Kind::Usual, 612, "two nodes that both forgot how new they are refused each other for good"),
    (Kind::Usual, 1_685, "joins that came late were taken for a restart"),
    (
        Kind::Usual,
        8_446,
        "a node that was behind knew only the next key, and was asked with the old one",
    ),
    (
        Kind::Usual,
        15_350,
        "nodes whose ports a firewall had refused took each other for dead, and all stayed out",
    ),
    (Kind::Paused, 159, "a node that stood still took the others for deaf"),
    (
        Kind::Paused,
        1_036,
        "a node that had stood still waited for a dead one longer than the others",
    ),
    (Kind::Deaf, 16_302, "a mute member was found only when two of its messages had been missed"),
    (Kind::Deaf, 15_393, "a node went on saying that it hears one that it had given up"),
    (Kind::Deaf, 179, "a node without votes was left out though all could hear it"),
    (Kind::Deaf, 509, "a heavy node that nobody heard parted all others"),
    (Kind::Deaf, 3_267, "a node that heard a stranger's beacons took the others for its company"),
    (Kind::Deaf, 4_549, "a mute member knew first who is deaf, and took the token along"),
    (Kind::Deaf, 3_590, "a node that began anew was judged by what it had not had time to hear"),
    (
        Kind::Deaf,
        13_956,
        "a mute member was let in by a word to one, and held up recovery for ever",
    ),
    (
        Kind::Deaf,
        16_162,
        "a frame was sent again and again by the one node that who lacked it could not hear",
    ),
    (
        Kind::Beyond,
        5_557,
        "verdicts were compared before all members had delivered the end of a wait",
    ),
    (Kind::Operated, 58, "a node that caught up kept votes that a version had undone meanwhile"),
    (Kind::Links, 7_765, "pieces of packets from two starts of a node were made one packet"),
    (Kind::Links, 9_228, "one that died after it had agreed was waited for longer than a token"),
    (
        Kind::Links,
        12_490,
        "who only listened took a busy ring for an idle one, and sent tokens again late",
    ),
    (Kind::Relays, 682, "an idle ring did not retransmit the token that a broken path had lost"),
    (Kind::Relays, 836, "requests for the held token did not arrive"),
    (Kind::Relays, 852, "a token was lost on one new broken path after the other"),
    (Kind::Relays, 900, "the same"),
    (Kind::Relays, 373, "false alarms delayed the next path check"),
    (Kind::Relays, 464, "the same"),
    (Kind::Relays, 494, "the same"),
    (Kind::Relays, 559, "a restarted node joined late, because packets to it were not relayed"),
    (Kind::Relays, 3_030, "the same after a pause"),
    (Kind::Relays, 1_090, "probes that a broken path had lost were repeated too late"),
    (Kind::Relays, 2_603, "a path failed 31 ms before a deadline"),
    (Kind::Relays, 766, "rings were expected to merge without a path in both directions"),
    (Kind::Relays, 934, "the same"),
    (Kind::Relays, 767, "a node looked dead, because one of its packets in a path check was lost"),
    (Kind::Relays, 2_198, "false alarms after a restart delayed the next path check"),
    (Kind::Relays, 2_280, "a path that failed soon after a join was not relayed"),
    (Kind::Relays, 1_889, "a node outside of the ring was expected to relay for its members"),
    (Kind::Relays, 290, "tokens were flooded after a periodic check had found an old repair"),
    (Kind::Relays, 831, "a ring was formed while false alarms postponed the path check"),
    (Kind::Relays, 3_245, "a ring was formed during the backoff of the probes to a node"),
    (Kind::Relays, 4_939, "a flapping path worked during each check, which postponed the next one"),
    (Kind::Relays, 9_599, "each outdated route cost the token a retransmission timeout"),
    (Kind::Relays, 11_090, "a member was left out before relays had connected the joining nodes"),
    (Kind::Relays, 11_314, "the same"),
    (Kind::Relays, 14_827, "a ring that became idle lost its token on a new broken path"),
    (Kind::Relays, 16_403, "the same during a path check"),
    (Kind::Relays, 17_513, "the second copy of a token was not relayed after a loss"),
    (
        Kind::Large,
        9,
        "a repaired path looked broken when a relayed request overtook the direct one",
    ),
    (Kind::Switches, 21, "floods of lost frames overloaded busy hosts"),
    (Kind::Switches, 314, "the lists of one path check delayed the hellos of the next one"),
    (Kind::Switches, 325, "copies of frames for paths that worked overloaded their relay"),
    (Kind::Switches, 414, "a late list made busy hosts relay for seconds on paths that worked"),
    (Kind::Moving, 100_973, "two nodes that had both moved ignored lookups after a failed trial"),
    (Kind::Moving, 102_690, "a node without an address gave up the new address of another one"),
    (Kind::Moving, 103_099, "the same"),
];

#[test]
#[ignore = "slow"]
fn formerly_failing_seeds_pass() {
    for (kind, seed, story) in SEEDS {
        if let (_, Err(violation)) = run_seed(*kind, *seed) {
            panic!("{story}\n{violation}");
        }
    }
}

/// A node misses a configuration change while it is disconnected, and its operator sets expected
/// votes at some moment of the merge. Each request must receive its own reply.
#[test]
fn every_expected_votes_request_gets_its_own_reply() {
    for millis in (0..1200).step_by(50) {
        let text = format!(
            "nodes 1 2 3\nset operated\nset latency 20ms\nset disk 50ms\nrun until operational\n\
             split 1\nrun 5s\nreload 2\nrun 1s\njoin\nrun {millis}ms\nexpected 1 1\nrun 10s\n\
             expected 1 9\nrun 2s\nexpected 1 3\nrun 2s\n----\n"
        );
        let story = simulator::script::replay(&text).expect("a script that can be played");
        let of_votes = |line: &&str| line.contains("ms") && line.contains("expected 1 ");
        let (asked, answered): (Vec<&str>, Vec<&str>) =
            story.lines().filter(of_votes).partition(|line| line.contains("asks: "));
        assert_eq!((asked.len(), answered.len()), (3, 3), "{millis} ms: {story}");
    }
}
