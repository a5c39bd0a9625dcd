//! Interrupts a membership change at every third event, and checks that no process group keeps a
//! member that is gone or loses one that exists.
//!
//! A node or program is killed after an event between the first join packet and the end of the
//! synchronization. `simulator::check::groups` checks the notices to the programs.

use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};

use core::time::Duration;

use simulator::faults::Fault;
use simulator::programs::Act;
use simulator::script::{plain, play};
use simulator::world::World;
use totem::Plant;

/// Scenarios up to the first join packet of the joining node.
const CHANGES: [(&str, &str); 3] = [
    (
        "a node comes back with a member",
        r#"nodes 1 2 3
           split 3
           run 2s
           program 1 joins "cib"
           program 2 joins "cib"
           program 3 joins "cib"
           run 50ms
           program 1 says
           program 3 says when 3 gathering
           join
           run until sprung"#,
    ),
    (
        "a node starts, and its program joins at once",
        r#"nodes 1 2 3
           down 3
           run until operational
           program 1 joins "cib"
           program 2 joins "cib"
           run 50ms
           program 2 says first
           program 3 joins "cib" when 3 gathering
           start 3
           run until sprung"#,
    ),
    (
        "two and two meet",
        r#"nodes 1 2 3 4
           split 1 2
           run 2s
           program 1 joins "cib"
           program 2 joins "locks"
           program 3 joins "cib"
           program 4 joins "cib"
           run 50ms
           program 3 says when 3 gathering
           join
           run until sprung"#,
    ),
];

/// A sequence of faults, with the number of events before each.
type Cut = Vec<(usize, Fault)>;

/// Number of events from one injected fault to the next.
const STRIDE: usize = 3;

/// Index of node 3, the joining node.
const JOINING_NODE: usize = 2;

fn cuts() -> Vec<(&'static str, Cut)> {
    let crash = |node| Fault::Crash { node, written: true };
    let program = |node, act| Fault::Program { node, act };
    let deaf = Fault::Cut { from: JOINING_NODE, to: 0 };
    let mut cuts = vec![
        ("its node crashes", vec![(0, crash(JOINING_NODE))]),
        (
            "so, without its disk's last write",
            vec![(0, Fault::Crash { node: JOINING_NODE, written: false })],
        ),
        ("a node that was there crashes", vec![(0, crash(0))]),
        ("it dies", vec![(0, program(JOINING_NODE, Act::Kill))]),
        ("it leaves", vec![(0, program(JOINING_NODE, Act::Leave))]),
        ("one who was there dies", vec![(0, program(0, Act::Kill))]),
        ("its node is cut off", vec![(0, Fault::Split([JOINING_NODE].into_iter().collect()))]),
        (
            "its node crashes and is started",
            vec![
                (0, crash(JOINING_NODE)),
                (0, Fault::Start { node: JOINING_NODE }),
                (1, program(JOINING_NODE, Act::Join("cib".into()))),
            ],
        ),
    ];
    for after in [2, 7, 19] {
        cuts.push((
            "one does not hear the end",
            vec![(0, deaf.clone()), (after, crash(JOINING_NODE))],
        ));
    }
    cuts
}

/// Runs a scenario, injects the faults after this many events, and repairs everything. Returns
/// whether the change was already complete.
fn run(change: &str, cut: &Cut, steps: usize, plant: Plant) -> Result<bool, String> {
    let mut world = play(change, simulator::plan::Plan { plant, ..plain() })?;
    let explain = |world: &World, what: &dyn ToString| {
        format!("{}\n{}", what.to_string(), world.trace.tail(30).join("\n"))
    };
    let step =
        |world: &mut World| world.step().map(drop).map_err(|violation| explain(world, &violation));
    (0..steps).try_for_each(|_| step(&mut world))?;
    let over = world.is_operational();
    for (after, fault) in cut {
        (0..*after).try_for_each(|_| step(&mut world))?;
        world.inject(fault);
    }
    let advance = |world: &mut World, millis| {
        let done = world.advance(Duration::from_millis(millis));
        done.map_err(|violation| explain(world, &violation))
    };
    advance(&mut world, 3_500)?;
    world.inject(&Fault::Join);
    for node in 0..2 {
        let act = Act::Say(daemon::stack::effect::Part::Whole, totem::Guarantee::Agreed);
        world.inject(&Fault::Program { node, act });
    }
    for _ in 0..100 {
        advance(&mut world, 100)?;
        if world.is_operational() {
            advance(&mut world, 300)?;
        }
        if world.is_operational() {
            return world.groups_agree().map(|()| over).map_err(|it| explain(&world, &it));
        }
    }
    Err(explain(&world, &"not one ring again"))
}

/// Interrupts all scenarios in all ways. Returns the number of runs and the first
/// failure.
fn interrupt_everywhere(plant: Plant) -> (usize, Option<String>) {
    let cuts = cuts();
    let all = CHANGES.iter().flat_map(|change| cuts.iter().map(move |cut| (change, cut)));
    let (runs, wrong) = (AtomicUsize::new(0), Mutex::new(None));
    kit::for_each_in_parallel(all.enumerate(), 2, |(number, ((change, text), (what, cut)))| {
        // Each fault has other events, so that together they cover all.
        for steps in (number % STRIDE..).step_by(STRIDE) {
            if wrong.lock().expect("no thread panicked").is_some() {
                return;
            }
            runs.fetch_add(1, Ordering::Relaxed);
            match run(text, cut, steps, plant) {
                Ok(true) => break,
                Ok(false) => {}
                Err(why) => {
                    let why = format!("{change}, step {steps}, {what}: {why}");
                    wrong.lock().expect("no thread panicked").get_or_insert(why);
                }
            }
        }
    });
    (runs.into_inner(), wrong.into_inner().expect("no thread panicked"))
}

#[test]
#[ignore = "slow"]
fn interrupted_membership_changes_leave_no_dead_group_members() {
    let (runs, wrong) = interrupt_everywhere(Plant::default());
    println!("{runs} runs");
    assert_eq!(wrong, None);
    assert!(runs > 1_000, "changes are over after a few steps: {runs} runs");
}

#[cfg(feature = "planted")]
#[test]
#[ignore = "slow"]
fn a_deliberate_group_membership_bug_is_found() {
    use totem::Planted;
    let bug = Planted::GroupsKeepTheDead;
    let (runs, wrong) = interrupt_everywhere(Plant::new(Some(bug)));
    let wrong = wrong.unwrap_or_else(|| panic!("{bug:?} survives {runs} runs"));
    println!("{bug:?} {}", wrong.lines().take(1).collect::<String>());
}
