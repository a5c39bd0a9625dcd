//! Every member keeps its whole timeout during a bypass and its catch-up, and the safe messages
//! that have waited are delivered after it.

use core::time::Duration;
use std::collections::VecDeque;

use simulator::check::group::NodeIndexSet;
use simulator::faults::Fault;
use simulator::message::MessageId;
use simulator::plan::{DurationRange, Quality};
use simulator::rng::Rng;
use totem::{Guarantee, Instant, Limits, Timing};

use super::{Cluster, ms};

const TOKEN: Duration = ms(4_000);

const SAFE_INTERVAL: Duration = ms(250);

/// A ring on a slow network, with a writer that exceeds the rate limit and a client that sends safe
/// messages.
struct Load {
    cluster: Cluster,
    writer: usize,
    safe_sender: usize,
    waiting: VecDeque<MessageId>,
    next_write: Instant,
    next_safe: Instant,
}

impl Load {
    fn new(nodes: usize, grace: Duration, writer: usize, safe_sender: usize) -> Self {
        let cluster = Cluster::new(nodes, |plan| {
            plan.timing = Timing { token: TOKEN, grace, ..plan.timing };
            let (span, window, per_turn, accelerated) = (1_024, 16, 16, 8);
            plan.limits = Limits { span, window, per_turn, accelerated, ..plan.limits };
            plan.calm = Quality::calm(DurationRange::micros(1_000, 1_000));
            plan.rough = plan.calm;
        });
        let (now, waiting) = (cluster.world.now(), VecDeque::new());
        Self { cluster, writer, safe_sender, waiting, next_write: now, next_safe: now }
    }

    /// Runs for this time. Returns `false` once the ring ends.
    fn run(&mut self, span: Duration) -> bool {
        let cluster = &mut self.cluster;
        let end = cluster.world.now() + span;
        loop {
            let now = cluster.world.now();
            if cluster.world.is_between_rings(self.safe_sender) {
                return false;
            }
            self.waiting.retain(|&message| !cluster.has_delivered(self.safe_sender, message));
            if now >= end {
                return true;
            }
            if now >= self.next_write {
                cluster.send_bytes(self.writer, Guarantee::Agreed, 8 * 1_300);
                self.next_write = now + ms(30);
            }
            if now >= self.next_safe {
                let message = cluster.send(self.safe_sender, Guarantee::Safe);
                if !cluster.world.checks().history().was_refused(message) {
                    self.waiting.push_back(message);
                }
                self.next_safe = now + SAFE_INTERVAL;
            }
            cluster.advance(ms(2).min(end.since(now)));
        }
    }

    /// Stops a node, with its clock or without. Returns `false` if the ring ends in that time.
    fn pause(&mut self, node: usize, length: Duration, is_frozen: bool) -> bool {
        let (pause, freeze) = (Fault::Pause { node, length }, Fault::Freeze { node, length });
        self.cluster.world.inject(if is_frozen { &freeze } else { &pause });
        self.run(length)
    }
}

/// Two members pause in turn, also during the catch-up of the previous pause.
#[test]
fn pauses_below_the_timeout_end_no_ring_and_starve_no_safe_message() {
    kit::check_seeds(kit::seeds(0..8), |seed| {
        let mut rng = Rng::new(seed);
        let (nodes, grace) = (rng.size(3, 5), rng.pick(&[ms(0), ms(0), ms(6_000)]));
        let sender = rng.size(0, nodes - 1);
        let mut other = || (sender + rng.size(1, nodes - 1)) % nodes;
        let (first, second, third) = (other(), other(), other());
        let load = &mut Load::new(nodes, grace, rng.pick(&[sender, third]), sender);
        let longest = TOKEN.max(grace) * 19 / 20;
        for _ in 0..5 {
            let (node, absence) =
                (rng.pick(&[first, second]), rng.pick(&[ms(300), longest, longest]));
            assert!(load.pause(node, rng.duration(absence / 2, absence), rng.once_in(2)));
            assert!(load.run(rng.duration(ms(100), ms(400))));
        }
        assert!(load.run(ms(3_000)) && load.waiting.len() <= 1, "{:?}", load.waiting);
    });
}

#[test]
fn a_second_member_keeps_its_timeout_during_a_late_catch_up() {
    for (grace, writer, is_frozen) in [(ms(0), 0, true), (ms(0), 1, false), (ms(6_000), 1, true)] {
        let load = &mut Load::new(4, grace, writer, 0);
        let length = TOKEN.max(grace) - ms(200);
        assert!(load.run(ms(100)) && load.pause(2, length, is_frozen) && load.run(ms(40)));
        assert!(load.waiting.len() > 1, "the ring has caught up");
        assert!(load.pause(3, length, is_frozen) && load.run(ms(1_500)));
        assert!(load.waiting.len() <= 1, "{:?}", load.waiting);
    }
}

/// A member that resumes finds an old token, so its own deadline for the crashed one is later than
/// that of the others. They must neither split nor wait for it.
#[test]
fn a_crash_during_a_silence_leaves_one_ring_of_the_others() {
    for case in 0..24 {
        let (crashed, has_bypass, has_grace) = ([1, 3][case % 2], case & 2 > 0, case & 4 > 0);
        let grace = if has_grace { ms(6_000) } else { ms(0) };
        let cluster = &mut Cluster::new(4, |plan| {
            let (bypass, consensus) =
                (plan.timing.bypass.filter(|_| has_bypass), TOKEN + ms(2_000));
            plan.timing = Timing { token: TOKEN, grace, consensus, bypass, ..plan.timing };
        });
        let (node, length) = (2, TOKEN.max(grace) - ms(400));
        let (pause, freeze) = (Fault::Pause { node, length }, Fault::Freeze { node, length });
        cluster.world.inject(&[pause, freeze, Fault::Split(NodeIndexSet::of(node))][case / 8]);
        cluster.advance(ms(1_000));
        let before = cluster.world.figures.configurations;
        cluster.world.inject(&Fault::Crash { node: crashed, written: true });
        cluster.advance(length.saturating_sub(ms(1_000)));
        cluster.world.inject(&Fault::Join);
        // If the old token visits all others, the crashed node gets a second timeout.
        let first = if crashed == 1 && !has_bypass { length + ms(1_400) } else { ms(1_400) };
        // Each of the three nodes has one transitional and one regular configuration.
        for span in [first, 3 * TOKEN] {
            cluster.advance(span);
            assert_eq!(cluster.world.figures.configurations - before, 6, "case {case}");
        }
    }
}

#[test]
fn a_node_that_leaves_during_a_bypass_first_sends_its_waiting_messages() {
    let load = &mut Load::new(4, ms(0), 1, 0);
    assert!(load.run(ms(100)));
    load.cluster.world.inject(&Fault::Pause { node: 2, length: ms(2_000) });
    assert!(load.run(ms(1_000)) && load.waiting.len() > 1);
    load.cluster.world.inject(&Fault::Leave { node: 0 });
    load.cluster.advance(ms(3_000));
    assert!(load.waiting.iter().all(|it| load.cluster.has_delivered(1, *it)));
}
