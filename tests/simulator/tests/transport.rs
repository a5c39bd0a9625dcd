//! Rings over networks that lose multicast, large packets, one port, one link or one path. No ring
//! may end, and the workarounds must be cheap.
//!
//! `SEEDS` selects other seeds. `TRANSPORT_NODES` sets the size of the largest
//! cluster.

use core::time::Duration;

use simulator::campaign::run;
use simulator::check::group::NodeIndexSet;
use simulator::faults::Fault;
use simulator::network::{ALL, Cable, Port};
use simulator::plan::draw::large::{healthy, with_nodes};
use simulator::plan::{DurationRange, Plan};
use simulator::rng::Rng;
use simulator::trace::Detail;
use simulator::world::World;
use totem::{Guarantee, Plant, Planted};

const PACKET: usize = 1_400;

const fn ms(millis: u64) -> Duration {
    Duration::from_millis(millis)
}

fn setting<T: core::str::FromStr>(name: &str, default: T) -> T {
    let parse = |text: String| text.parse().unwrap_or_else(|_| panic!("{name} is not a number"));
    std::env::var(name).map_or(default, parse)
}

fn pairs(nodes: usize) -> impl Iterator<Item = (usize, usize)> {
    (0..nodes).flat_map(move |a| (0..nodes).map(move |b| (a, b))).filter(|(a, b)| a != b)
}

fn cut(link: usize, from: usize, to: usize) -> Fault {
    let (from, to) = (NodeIndexSet::of(from), NodeIndexSet::of(to));
    Fault::Cable(Cable { link, from, to, most: 0, loss: 0 })
}

/// A world with one ring of all nodes.
struct Cluster {
    world: World,
    nodes: usize,
    seed: u64,
    configurations: u64,
}

impl Cluster {
    /// Forms the ring while these faults are in force.
    fn form(plan: Plan, faults: &[Fault]) -> Self {
        let (nodes, seed) = (plan.machines.len(), plan.seed);
        let world = World::new(plan, Detail::Nothing);
        let mut cluster = Self { world, nodes, seed, configurations: 0 };
        cluster.inject(faults);
        cluster.advance(ms(100));
        while !cluster.world.is_operational() {
            assert!(cluster.world.now().as_nanos() < 15_000_000_000, "seed {seed}: no ring");
            cluster.advance(ms(100));
        }
        cluster.advance(ms(2_000));
        cluster.configurations = cluster.world.figures.configurations;
        cluster
    }

    fn inject(&mut self, faults: &[Fault]) {
        faults.iter().for_each(|fault| self.world.inject(fault));
    }

    fn advance(&mut self, span: Duration) {
        self.world.advance(span).unwrap_or_else(|violation| panic!("{violation}"));
    }

    /// Sends one message from each of these nodes. Returns the time until all nodes have all.
    fn deliver(&mut self, senders: &[usize], size: usize) -> Duration {
        let (seed, began) = (self.seed, self.world.now());
        let count = u64::try_from(senders.len() * self.nodes).expect("there are few");
        let expected = self.world.figures.messages + count;
        senders.iter().for_each(|&node| self.world.multicast(node, Guarantee::Safe, size));
        while self.world.figures.messages < expected {
            assert!(self.world.now().since(began) < ms(8_000), "seed {seed}: messages are missing");
            self.advance(Duration::from_micros(100));
        }
        let configurations = self.world.figures.configurations;
        assert_eq!(configurations, self.configurations, "seed {seed}: the ring has ended");
        self.world.now().since(began)
    }
}

/// Lets all nodes send large messages. The faults begin before the start or after it. Returns the
/// longest delivery time.
fn survive(plan: Plan, faults: &[Fault], rng: &mut Rng) -> Duration {
    let (early, late) = faults.split_at(rng.pick(&[0, faults.len()]));
    let mut cluster = Cluster::form(plan, early);
    cluster.inject(late);
    let all: Vec<usize> = (0..cluster.nodes).collect();
    let round = |_| {
        cluster.advance(ms(500));
        cluster.deliver(&all, rng.size(20, 60 * PACKET / all.len()))
    };
    (0..5).map(round).max().expect("there are rounds")
}

#[test]
fn small_unicast_packets_are_enough_for_a_stable_ring() {
    kit::check_seeds(kit::seeds(0..12), |seed| {
        let mut rng = Rng::new(seed);
        let mut plan = healthy(seed, rng.size(2, 5));
        plan.timing.token = ms(1_000);
        let mut faults = Vec::new();
        for (from, to) in pairs(plan.machines.len()) {
            let most = if rng.once_in(4) { rng.size(550, PACKET) } else { ALL };
            faults.push(Fault::Filter { from, to, port: Port::Token, most });
            let most = if rng.once_in(3) { 0 } else { most };
            faults.push(Fault::Filter { from, to, port: Port::Data, most });
        }
        survive(plan, &faults, &mut rng);
    });
}

/// These clusters postpone their probe rounds, and send fewer probes and answers.
#[test]
#[ignore = "slow"]
fn large_clusters_survive_the_same_faults_and_closed_token_ports() {
    kit::check_seeds(kit::seeds(0..3), |seed| {
        let mut rng = Rng::new(seed);
        let (nodes, mtu) = (rng.size(17, 20), rng.size(550, PACKET));
        let limits = match seed % 3 {
            0 => [(Port::Token, ALL), (Port::Data, 0)],
            1 => [(Port::Token, 0), (Port::Data, ALL)],
            _ => [(Port::Token, mtu), (Port::Data, mtu)],
        };
        let (first, hosts) = (rng.size(0, nodes - 1), rng.pick(&[1, 3, nodes]));
        let paths = pairs(nodes).filter(|(_, to)| (to + first) % nodes < hosts);
        let filter = |(from, to)| limits.map(|(port, most)| Fault::Filter { from, to, port, most });
        survive(healthy(seed, nodes), &paths.flat_map(filter).collect::<Vec<_>>(), &mut rng);
    });
}

#[test]
fn a_ring_forms_if_each_pair_has_a_working_link() {
    kit::check_seeds(kit::seeds(0..6), |seed| {
        let mut rng = Rng::new(seed);
        let plan = Plan { links: rng.size(2, 3), ..healthy(seed, rng.size(3, 5)) };
        let mut faults = Vec::new();
        for (a, b) in pairs(plan.machines.len()).filter(|(a, b)| a < b) {
            let works = rng.size(0, plan.links - 1);
            let broken = (0..plan.links).filter(|link| *link != works);
            faults.extend(broken.flat_map(|link| [cut(link, a, b), cut(link, b, a)]));
        }
        let longest = survive(plan, &faults, &mut rng);
        assert!(longest < ms(100), "seed {seed}: a message took {longest:?}");
    });
}

#[test]
fn two_links_send_few_extra_packets_and_a_lossy_one_is_avoided() {
    let measure = |links, percent: u32| {
        let mut cluster = Cluster::form(Plan { links, ..healthy(1, 3) }, &[]);
        let (all, loss) = ((0..3).collect(), percent * 10_000);
        cluster.inject(&[Fault::Cable(Cable { link: 0, from: all, to: all, most: ALL, loss })]);
        let before = cluster.world.figures.packets;
        let batch = |_| {
            cluster.advance(ms(30));
            cluster.deliver(&[0, 1, 2], 15 * PACKET)
        };
        let time: Duration = (0..120).map(batch).sum();
        (time, cluster.world.figures.packets - before)
    };
    let [one, two, lossy_one, lossy_two] =
        [(1, 0), (2, 0), (1, 5), (2, 5)].map(|(links, loss)| measure(links, loss));
    println!("one link {one:?}, two {two:?}; with loss {lossy_one:?}, {lossy_two:?}");
    assert!(two.1 < one.1 * 13 / 10);
    assert!(lossy_two.0 < lossy_one.0 && lossy_two.1 < one.1 * 16 / 10);
}

/// Each daemon handles 3,300 packets a second, and packets take longer than a path check.
#[test]
#[ignore = "slow"]
fn daemons_that_lack_processor_time_form_a_ring() {
    for seed in 0..3 {
        let packet_cost = Duration::from_micros(300);
        let mut plan = Plan { links: 2, packet_cost, ..healthy(seed, 5) };
        plan.calm.latency = DurationRange::micros(50_000, 100_000);
        plan.rough = plan.calm;
        let mut world = World::new(plan, Detail::Nothing);
        world.advance(ms(8_000)).unwrap_or_else(|violation| panic!("{violation}"));
        assert!(world.is_operational(), "seed {seed}: no ring");
    }
}

/// The daemons together handle 28,000 packets a second, and their timers fire late.
#[test]
#[ignore = "slow"]
fn daemons_that_share_two_processors_form_a_ring_only_if_they_slow_down() {
    let failure = |seed, bug| {
        let (packet_cost, plant) = (Duration::from_micros(70), Plant::new(bug));
        let plan = Plan { packet_cost, shared_processors: Some(2), plant, ..healthy(seed, 32) };
        let mut world = World::new(plan, Detail::Nothing);
        let violation = world.advance(ms(4_000)).err().map(|violation| violation.to_string());
        violation.or_else(|| (!world.is_operational()).then(|| "no ring".into()))
    };
    kit::check_seeds(kit::seeds(0..4), |seed| assert_eq!(failure(seed, None), None));
    assert_eq!(kit::find_bug(Planted::LatenessIgnored, 0..4, failure), Ok(()));
}

/// Sends 20 messages in two seconds. Returns the longest delivery time and the number of packets.
fn measure_fault(nodes: usize, faults: &[Fault]) -> (Duration, u64) {
    let mut cluster = Cluster::form(healthy(1, nodes), &[]);
    cluster.inject(faults);
    let (began, before) = (cluster.world.now(), cluster.world.figures.packets);
    let message = |number: u64| {
        cluster.advance((began + ms(100 * number)).since(cluster.world.now()));
        cluster.deliver(&[3 + usize::from(number.is_multiple_of(2))], 100)
    };
    let longest = (0..20).map(message).max().expect("there are messages");
    (longest, cluster.world.figures.packets - before)
}

#[test]
#[ignore = "slow"]
fn a_broken_path_costs_a_large_cluster_little_time_and_linear_work() {
    let cost_per_node = |nodes: usize| {
        let (_, usual) = measure_fault(nodes, &[]);
        let (pause, packets) = measure_fault(nodes, &[cut(0, 3, 4), cut(0, 4, 3)]);
        println!("{nodes} nodes: {pause:?}, {packets} packets instead of {usual}");
        assert!(pause < ms(500), "{nodes} nodes: {pause:?}");
        packets.saturating_sub(usual) / u64::try_from(nodes).expect("there are few")
    };
    let [small, large] = [20, setting("TRANSPORT_NODES", 40)].map(cost_per_node);
    assert!(large <= small * 3 / 2, "{large} packets per node, and {small} with 20 nodes");
}

#[test]
#[ignore = "slow"]
fn nobody_is_evicted_from_a_large_cluster() {
    kit::check_seeds(kit::seeds(0..2), |seed| {
        let plan = with_nodes(seed, setting("TRANSPORT_NODES", 17));
        run(plan, Detail::Nothing, false).1.unwrap_or_else(|violation| panic!("{violation}"));
    });
}

#[test]
#[ignore = "slow"]
fn bugs_in_the_pair_check_are_found() {
    // With the seed where the search begins.
    let bugs = [
        (Planted::LossesNotChecked, 0),
        (Planted::TokensNotRelayed, 1),
        (Planted::BrokenPathsNotChecked, 1),
        (Planted::RepairsIgnored, 1),
    ];
    kit::check_bugs(bugs, |(bug, first)| {
        kit::find_bug(bug, first..first + 40, |seed, bug| {
            let plan = Plan { plant: Plant::new(bug), ..with_nodes(seed, 17) };
            run(plan, Detail::Nothing, false).1.err()
        })
    });
}
