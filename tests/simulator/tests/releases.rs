//! Clusters with nodes of three releases: those of the last one admit the unsupported ones, and the
//! present ones do not.
//!
//! `SEEDS` selects the random worlds.

use core::time::Duration;

use simulator::check::group::NodeIndexSet;
use simulator::faults::Fault;
use simulator::plan::draw::large::healthy;
use simulator::releases::Releases;
use simulator::rng::Rng;
use simulator::trace::Detail;
use simulator::world::World;

const fn seconds(count: u64) -> Duration {
    Duration::from_secs(count)
}

/// At least one node is unsupported, and at least one has the present release.
fn draw_releases(rng: &mut Rng, nodes: usize) -> Releases {
    let (mut releases, first) = (Releases::default(), rng.size(0, nodes - 1));
    for index in 0..nodes - 1 {
        let node = (first + index) % nodes;
        match if index == 0 { 0 } else { rng.size(0, 3) } {
            0 => releases.unsupported.push(node),
            1 | 2 => releases.last.push(node),
            _ => {}
        }
    }
    releases
}

fn draw_fault(rng: &mut Rng, nodes: usize) -> Fault {
    let node = rng.size(0, nodes - 1);
    match rng.size(0, 5) {
        0 => Fault::Crash { node, written: true },
        1 => Fault::Start { node },
        2 => Fault::Freeze { node, length: rng.duration(Duration::ZERO, seconds(3)) },
        3 => Fault::Split(NodeIndexSet::of(node)),
        4 => Fault::Cut { from: node, to: (node + rng.size(1, nodes - 1)) % nodes },
        _ => Fault::Join,
    }
}

/// The checkers of the world fail if two partitions are quorate.
fn play(seed: u64) {
    let mut rng = Rng::new(seed);
    let nodes = rng.size(3, 7);
    let mut plan = healthy(seed, nodes);
    // A failed join is held down for up to six token timeouts, which the waits below must exceed.
    plan.timing.token = seconds(1);
    let releases = draw_releases(&mut rng, nodes);
    (plan.releases, plan.relays) = (releases.clone(), !rng.once_in(4));
    let ids: Vec<_> = plan.machines.iter().map(|machine| machine.id).collect();
    let mut world = World::new(plan, Detail::Nothing);
    let advance = |world: &mut World, span| {
        world.advance(span).unwrap_or_else(|violation| panic!("{releases:?}: {violation}"));
    };
    for _ in 0..8 {
        advance(&mut world, rng.duration(Duration::from_millis(60), seconds(2)));
        world.inject(&draw_fault(&mut rng, nodes));
    }
    advance(&mut world, seconds(3));
    world.inject(&Fault::Join);
    (0..nodes).for_each(|node| world.inject(&Fault::Start { node }));
    advance(&mut world, seconds(15));
    let configurations = world.figures.configurations;
    advance(&mut world, seconds(20));
    assert_eq!(world.figures.configurations, configurations, "{releases:?}: the rings change");

    let history = world.checks().history();
    for ring in history.rings.values() {
        let refuses = |node| ring.members.iter().any(|other| releases.refuses(node, other));
        assert!(!ring.members.iter().any(refuses), "{releases:?}: {:?}", ring.members);
    }
    for node in 0..nodes {
        let refused = (0..nodes).filter(|other| releases.refuses(node, *other));
        let refused: Vec<_> = refused.map(|other| ids[other]).collect();
        assert_eq!(world.old_nodes(node), refused, "{releases:?}: node {node}");
    }
    // The nodes of the last release join the larger side.
    let old = releases.unsupported.len();
    let largest = (old + releases.last.len()).max(nodes - old);
    let quorate = history.processes.iter().filter(|process| process.quorate).count();
    assert_eq!(quorate, if 2 * largest > nodes { largest } else { 0 }, "{releases:?} of {nodes}");
}

#[test]
#[ignore = "slow"]
fn three_releases_settle_with_one_quorum_at_most() {
    kit::check_seeds(kit::seeds(0..12), play);
}
