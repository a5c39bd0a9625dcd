//! Runs the simulator with random worlds of each kind and a fixed set of seeds.
//!
//! `SEEDS` selects other seeds. The `campaign` program runs many more.

use simulator::campaign::{Campaign, Outcome, run, run_all};
use simulator::plan::Kind;
use simulator::trace::Detail;
use simulator::world::World;

/// Runs this many worlds of a kind, or those selected by the environment. None may violate a
/// property.
fn hold(kind: Kind, seeds: u64) -> Outcome {
    let seeds = kit::seeds(0..seeds);
    let (from, seeds) = (seeds.start, seeds.end - seeds.start);
    let outcome =
        run_all(Campaign { kind, from, seeds, threads: 2, most_violations: 3 }, |_, _| {});
    let texts: Vec<String> = outcome.violations.iter().map(ToString::to_string).collect();
    assert!(texts.is_empty(), "{}", texts.join("\n\n"));
    assert_eq!(outcome.figures.seeds, seeds);
    outcome
}

#[test]
#[ignore = "slow"]
fn random_worlds_break_no_property() {
    let outcome = hold(Kind::Usual, 150);
    println!("{}", outcome.figures.table());
    let figures = outcome.figures;
    assert!(figures.messages > 10 * figures.seeds, "too few messages were delivered");
}

#[test]
#[ignore = "slow"]
fn connected_nodes_form_a_ring_despite_one_way_faults() {
    let outcome = hold(Kind::Deaf, 60);
    let demanded = outcome.figures.faults["message demanded in time"];
    assert!(demanded > 50 * outcome.figures.seeds, "{demanded} messages were demanded");
}

/// One of two or three networks connects all nodes, or each pair has its own. `world/calm.rs` and
/// `world/progress.rs` in the simulator contain the checks.
#[test]
#[ignore = "slow"]
fn a_redundant_network_hides_the_failure_of_another() {
    let outcome = hold(Kind::Links, 20);
    let faults = outcome.figures.faults;
    assert!(faults["link cut"] > 10 * outcome.figures.seeds, "too few links were cut");
    let demanded = faults["message demanded in time"];
    assert!(demanded > 50 * outcome.figures.seeds, "{demanded} messages were demanded");
}

/// Packets can get from every node to every other one, but not directly. No ring may end, except
/// after a crash, and messages arrive within 100 ms.
#[test]
#[ignore = "slow"]
fn nobody_is_evicted_while_a_path_through_other_members_exists() {
    let outcome = hold(Kind::Relays, 20);
    let faults = outcome.figures.faults;
    assert!(faults["relayed packet"] > 1_000 * outcome.figures.seeds, "hardly any packet relayed");
    let demanded = faults["message demanded in time"];
    assert!(demanded > 50 * outcome.figures.seeds, "{demanded} messages were demanded");
}

/// Messages continue within 200 ms, although each packet costs processor time.
#[test]
#[ignore = "slow"]
fn busy_hosts_survive_the_failure_of_one_of_two_networks() {
    let outcome = hold(Kind::Switches, 10);
    let demanded = outcome.figures.faults["message demanded in time"];
    assert!(demanded > 50 * outcome.figures.seeds, "{demanded} messages were demanded");
}

/// A ring without a broken path sends no packet through relays.
#[test]
fn relaying_costs_a_healthy_ring_nothing() {
    for seed in 0..5 {
        let mut plan = Kind::Relays.draw(seed);
        plan.faults.clear();
        plan.rough = plan.calm;
        let mut world = World::with_faults(plan, Detail::Nothing);
        if let Err(violation) = world.run() {
            panic!("seed {seed}: {violation}");
        }
        assert_eq!(world.relayed(), 0, "seed {seed}");
    }
}

/// Some pauses are shorter than `pause_grace`, some are longer, and some nodes crash in the
/// meantime.
#[test]
#[ignore = "slow"]
fn paused_nodes_stay_members_and_dead_nodes_cause_no_delay() {
    let outcome = hold(Kind::Paused, 20);
    let faults = outcome.figures.faults;
    assert!(faults["host stands still"] > outcome.figures.seeds, "hardly any host was paused");
}

/// Every node with a working address becomes a member without a restart, and a wrong host name does
/// not exclude a member. `world/calm.rs` and `world/places.rs` in the simulator contain the checks.
#[test]
#[ignore = "slow"]
fn address_changes_exclude_no_member() {
    let outcome = hold(Kind::Moving, 20);
    let faults = outcome.figures.faults;
    assert!(
        faults["node followed its name"] > outcome.figures.seeds,
        "hardly any node changed its address"
    );
}

#[test]
#[ignore = "slow"]
fn second_failures_during_ring_formation_violate_no_property() {
    let outcome = hold(Kind::Torn, 60);
    let traps = outcome.figures.faults["trap"];
    assert!(traps > 2 * outcome.figures.seeds, "{traps} second failures were planned");
}

/// Nodes with working disks form a ring within the token timeout and half a second, whatever the
/// other disks do, and do not stop again.
#[test]
#[ignore = "slow"]
fn disk_faults_do_not_delay_other_nodes() {
    let outcome = hold(Kind::Disks, 50);
    println!("{}", outcome.figures.table());
}

/// Programs send from the callback for a new member, as file systems do when a node returns, while
/// other faults happen.
#[test]
#[ignore = "slow"]
fn messages_sent_from_callbacks_are_accepted_and_delivered() {
    let mut sent = 0;
    for seed in 0..30 {
        let mut plan = Kind::Usual.draw(seed);
        plan.callback = 60;
        let mut world = World::with_faults(plan, Detail::Nothing);
        if let Err(violation) = world.run() {
            panic!("seed {seed}: {violation}");
        }
        sent += world.figures.faults.get("sent from a callback").copied().unwrap_or(0);
    }
    assert!(sent > 5_000, "{sent} messages were sent from callbacks");
}

#[test]
#[ignore = "slow"]
fn a_seed_gives_the_same_run_every_time() {
    for seed in 0..10 {
        let (first, _) = run(Kind::Usual.draw(seed), Detail::Nothing, false);
        let mut world = World::with_faults(Kind::Usual.draw(seed), Detail::Everything);
        let again = world.run();
        assert_eq!(first, world.figures, "seed {seed}, {again:?}");
    }
}
