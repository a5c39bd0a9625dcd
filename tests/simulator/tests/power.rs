//! Silent members that a fence device reports as off: truly, wrongly, late, or for an earlier boot.
//!
//! `SEEDS` selects the random worlds.

use core::time::Duration;

use confdb::Value;
use simulator::check::group::NodeIndexSet;
use simulator::faults::Fault;
use simulator::plan::draw::large::healthy;
use simulator::plan::{Kind, Plan};
use simulator::rng::Rng;
use simulator::trace::Detail;
use simulator::world::World;

const STEP: Duration = Duration::from_millis(10);

const fn seconds(count: u64) -> Duration {
    Duration::from_secs(count)
}

/// A cluster with a token timeout of 30 s, whose first node watches for silence.
struct Cluster(World);

impl Cluster {
    fn new(nodes: usize, change: impl FnOnce(&mut Plan)) -> Self {
        let mut plan = Plan { hints_per_million: 0, ..healthy(1, nodes) };
        plan.timing.token = seconds(30);
        change(&mut plan);
        let mut cluster = Self(World::new(plan, Detail::Story));
        cluster.advance(seconds(5));
        assert!(cluster.0.is_operational());
        cluster.0.track_silence(0);
        cluster.advance(seconds(2));
        cluster
    }

    fn advance(&mut self, span: Duration) {
        self.0.advance(span).unwrap_or_else(|violation| panic!("{violation}"));
    }

    /// Waits for up to `limit` until the first node shows this one as silent.
    fn silence(&mut self, node: usize, limit: Duration) -> Option<Value> {
        let end = self.0.now() + limit;
        while self.0.now() < end && self.0.silence(0, node).is_none() {
            self.advance(STEP);
        }
        self.0.silence(0, node)
    }

    fn members(&self, node: usize) -> usize {
        let history = self.0.checks().history();
        history.local_ring(node).map_or(0, |local| history.rings[&local.ring].members.len())
    }

    /// Reports a node as off, and requires that the ring stays as it is.
    fn expect_no_effect(&mut self, node: usize, silence: Value) {
        let before = self.0.figures.configurations;
        self.0.report_off(0, node, silence);
        self.advance(seconds(1));
        assert_eq!(self.0.figures.configurations, before);
    }
}

#[test]
fn a_host_that_is_off_leaves_after_a_second() {
    for (nodes, grace) in [(2, 0), (3, 0), (5, 60), (20, 0)] {
        let mut cluster = Cluster::new(nodes, |plan| plan.timing.grace = seconds(grace));
        let (lost, began) = (nodes - 1, cluster.0.now());
        cluster.0.inject(&Fault::Crash { node: lost, written: true });
        let silence = cluster.silence(lost, seconds(2)).expect("it is silent");
        cluster.0.report_off(0, lost, silence);
        while (0..lost).any(|node| cluster.members(node) != lost) {
            assert!(cluster.0.now().since(began) < seconds(3) / 2, "{nodes} nodes");
            cluster.advance(STEP);
        }
    }
}

#[test]
fn a_paused_host_stays_and_a_late_report_is_ignored() {
    let mut cluster = Cluster::new(3, |_| {});
    let before = cluster.0.figures.configurations;
    cluster.0.inject(&Fault::Freeze { node: 2, length: seconds(20) });
    let first = cluster.silence(2, seconds(2)).expect("it is silent");
    assert_eq!(cluster.0.silence(0, 1), None, "this one answers");
    cluster.advance(seconds(25));
    assert_eq!((cluster.0.figures.configurations, cluster.0.silence(0, 2)), (before, None));
    cluster.expect_no_effect(2, first.clone());
    cluster.0.inject(&Fault::Freeze { node: 2, length: seconds(20) });
    assert_ne!(cluster.silence(2, seconds(2)).expect("it is silent again"), first);
    cluster.expect_no_effect(2, first);
}

#[test]
fn a_report_does_not_apply_to_the_next_boot() {
    let mut cluster = Cluster::new(3, |_| {});
    cluster.0.inject(&Fault::Crash { node: 2, written: true });
    let silence = cluster.silence(2, seconds(2)).expect("it is silent");
    cluster.0.inject(&Fault::Start { node: 2 });
    cluster.advance(seconds(3));
    assert!(cluster.0.is_operational());
    cluster.0.inject(&Fault::Freeze { node: 2, length: seconds(20) });
    cluster.silence(2, seconds(2)).expect("it is silent again");
    cluster.expect_no_effect(2, silence);
}

#[test]
fn short_pauses_and_minorities_cause_no_query() {
    let mut cluster = Cluster::new(3, |_| {});
    cluster.0.inject(&Fault::Freeze { node: 2, length: Duration::from_millis(500) });
    assert_eq!(cluster.silence(2, seconds(5)), None);
    cluster.0.inject(&Fault::Split(NodeIndexSet::of(0)));
    assert_eq!(cluster.silence(2, seconds(5)), None);
}

/// Every silent node is reported as off, after a random delay. Returns the number of reports.
fn play_with_lying_devices(seed: u64) -> usize {
    let mut rng = Rng::new(seed);
    let mut plan = rng.pick(&[Kind::Usual, Kind::Paused, Kind::Torn]).draw(seed);
    // Slow motion: the faults last long enough for a query, and messages have no deadline.
    plan.timing.token = plan.timing.token.max(seconds(3));
    plan.faults.iter_mut().for_each(|(at, _)| *at *= 3);
    (plan.heal, plan.demand) = (plan.heal * 3, None);
    let (nodes, heal) = (plan.machines.len(), plan.heal);
    let mut world = World::with_faults(plan, Detail::Nothing);
    let (mut pending, mut reports) = (Vec::new(), 0);
    while world.now().since(totem::Instant::ORIGIN) + 10 * STEP < heal {
        for node in 0..nodes.min(2) {
            world.track_silence(node);
            for about in 0..nodes {
                let at = world.now() + rng.duration(Duration::ZERO, seconds(2));
                pending.extend(world.silence(node, about).map(|it| (at, node, about, it)));
            }
        }
        let now = world.now();
        for (_, node, about, silence) in pending.extract_if(.., |(at, ..)| *at <= now) {
            world.report_off(node, about, silence);
            reports += 1;
        }
        world.advance(10 * STEP).unwrap_or_else(|violation| panic!("seed {seed}: {violation}"));
    }
    world.run().unwrap_or_else(|violation| panic!("seed {seed}: {violation}"));
    reports
}

#[test]
fn devices_that_lie_or_answer_late_violate_no_property() {
    let seeds = kit::seeds(0..12);
    let mut reports = 0;
    kit::check_seeds(seeds.clone(), |seed| reports += play_with_lying_devices(seed));
    println!("{reports} reports in the worlds {seeds:?}");
    // A run with fewer seeds than the default may have no silent node.
    assert!(reports > 0 || seeds.count() < 12);
}

/// In this world, faults interrupt every join of a node until just before the healing.
#[test]
fn rings_merge_after_the_longest_hold_down() {
    play_with_lying_devices(989);
}
