//! The wait of safe messages: a bypass must not make it longer than a lease or a watchdog allows,
//! and a member that returns in time must keep its place.

use core::time::Duration;
use std::collections::VecDeque;

use simulator::faults::Fault;
use simulator::message::MessageId;
use simulator::plan::{DurationRange, Quality};
use simulator::rng::Rng;
use totem::{Guarantee, Instant, Limits, Plant, Timing};

use super::{Cluster, ms};

const TOKEN: Duration = ms(4_000);

/// A safe message may wait this much longer than a silent member stays in the ring.
const MARGIN: Duration = ms(1_100);

const RENEWAL_INTERVAL: Duration = ms(250);

/// A ring on a slow network, with a writer that exceeds the rate limit and a client that renews a
/// lease with safe messages.
struct Load {
    cluster: Cluster,
    writer: usize,
    renewer: usize,
    limit: Duration,
    renewals: VecDeque<(Instant, MessageId)>,
    next_write: Instant,
    next_renewal: Instant,
}

impl Load {
    fn new(nodes: usize, grace: Duration, writer: usize, renewer: usize, plant: Plant) -> Self {
        let cluster = Cluster::new(nodes, |plan| {
            plan.timing = Timing { token: TOKEN, grace, ..plan.timing };
            let (span, window, per_turn, accelerated) = (1_024, 16, 16, 8);
            plan.limits = Limits { span, window, per_turn, accelerated, ..plan.limits };
            plan.calm = Quality::calm(DurationRange::micros(1_000, 1_000));
            (plan.rough, plan.plant) = (plan.calm, plant);
        });
        let (now, limit) = (cluster.world.now(), TOKEN.max(grace) + MARGIN);
        let renewals = VecDeque::new();
        Self { cluster, writer, renewer, limit, renewals, next_write: now, next_renewal: now }
    }

    /// Runs for this time, and checks the wait of each renewal. Returns `false` once the ring ends.
    fn run(&mut self, span: Duration) -> bool {
        let cluster = &mut self.cluster;
        let end = cluster.world.now() + span;
        loop {
            let now = cluster.world.now();
            if cluster.world.is_between_rings(self.renewer) {
                return false;
            }
            self.renewals.retain(|&(_, message)| !cluster.has_delivered(self.renewer, message));
            if let Some(&(sent, message)) = self.renewals.front() {
                assert!(now.since(sent) <= self.limit, "{message} waits since {sent}");
            }
            if now >= end {
                return true;
            }
            if now >= self.next_write {
                cluster.send_bytes(self.writer, Guarantee::Agreed, 8 * 1_300);
                self.next_write = now + ms(30);
            }
            if now >= self.next_renewal {
                let message = cluster.send(self.renewer, Guarantee::Safe);
                if !cluster.world.checks().history().was_refused(message) {
                    self.renewals.push_back((now, message));
                }
                self.next_renewal = now + RENEWAL_INTERVAL;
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

/// One member pauses, runs in bursts, and returns briefly. Without a pause grace, a second one may
/// take turns with it. A grace starts again for each member, with the bypass or without.
pub(super) fn play(seed: u64, plant: Plant) {
    let mut rng = Rng::new(seed);
    let (nodes, grace) = (rng.size(3, 5), rng.pick(&[ms(0), ms(0), ms(6_000)]));
    let renewer = rng.size(0, nodes - 1);
    let mut other = || (renewer + rng.size(1, nodes - 1)) % nodes;
    let (first, second, third) = (other(), other(), other());
    let silent = if grace.is_zero() { [first, second] } else { [first; 2] };
    let load = &mut Load::new(nodes, grace, rng.pick(&[renewer, third]), renewer, plant);
    let longest = TOKEN.max(grace) * 19 / 20;
    for _ in 0..5 {
        let absence = rng.pick(&[ms(300), longest, longest]);
        let presence = rng.pick(&[ms(0), ms(20), ms(100), ms(400)]);
        if !(load.pause(rng.pick(&silent), rng.duration(absence / 2, absence), rng.once_in(2))
            && load.run(rng.duration(ms(0), presence)))
        {
            return;
        }
    }
    if load.run(ms(3_000)) {
        let oldest = load.renewals.front().map(|(sent, _)| load.cluster.world.now().since(*sent));
        assert!(oldest.is_none_or(|wait| wait < RENEWAL_INTERVAL), "{oldest:?}");
    }
}

#[test]
fn no_safe_message_waits_on_one_ring_for_much_longer_than_the_timeout() {
    kit::check_seeds(kit::seeds(0..8), |seed| play(seed, Plant::default()));
}

#[test]
fn a_pause_that_ends_just_before_the_timeout_ends_no_busy_ring() {
    for (grace, writer, is_frozen) in [(ms(0), 0, true), (ms(0), 1, false), (ms(6_000), 1, true)] {
        let load = &mut Load::new(3, grace, writer, 0, Plant::default());
        let length = TOKEN.max(grace) - ms(200);
        assert!(load.run(ms(100)) && load.pause(2, length, is_frozen) && load.run(ms(1_500)));
        assert!(load.renewals.len() <= 1, "{:?}", load.renewals);
    }
}

#[test]
fn a_member_that_is_too_slow_to_catch_up_is_removed_alone() {
    let load = &mut Load::new(3, ms(0), 1, 0, Plant::default());
    assert!(load.run(ms(100)) && load.pause(2, TOKEN - ms(500), true));
    assert!(!(0..20).all(|_| load.run(ms(3)) && load.pause(2, ms(150), false)));
    let cluster = &mut load.cluster;
    while cluster.world.is_between_rings(0) {
        cluster.advance(ms(1));
    }
    let history = cluster.world.checks().history();
    let members = history.local_ring(0).map(|local| history.rings[&local.ring].members);
    assert_eq!(members, Some([0, 1].into_iter().collect()));
}
