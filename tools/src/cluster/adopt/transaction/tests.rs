//! Interrupts the transaction at every step, on a model of the hosts. `live::adopt` does it at some
//! steps on real ones.

use super::model::{Fault, Model, NODES, Stack};
use super::*;
use crate::cluster::adopt::differences::differences;
use crate::cluster::finding::Finding;
use crate::cluster::host_report::{Host, HostReport};

const STACKS: [Stack; 5] = [
    Stack::Pacemaker(None),
    Stack::Pacemaker(Some("false")),
    Stack::Pacemaker(Some("true")),
    Stack::Proxmox(Disarm::ByCommand),
    Stack::Proxmox(Disarm::ByStop),
];

const FAULTS: [Fault; 6] = [
    Fault::Kill,
    Fault::Disconnect(1),
    Fault::Disconnect(2),
    Fault::Power(0b001),
    Fault::Power(0b100),
    Fault::Power(0b111),
];

const ENGINES: [Engine; 2] = [Engine::Clusterd, Engine::Corosync];

fn obstacles(model: &mut Model, to: Engine) -> Vec<Finding> {
    let (reports, lost) = model.inspect();
    assert!(lost.is_empty(), "ssh does not reach {lost:?}");
    let host = |(name, engine): &(String, EngineReport)| Host {
        name: name.clone(),
        report: HostReport { engine: Some(engine.clone()), ..HostReport::default() },
        ..Host::default()
    };
    differences(&reports.iter().map(host).collect::<Vec<_>>(), NODES, to)
}

/// Runs the command, with its checks and with a fault after this many steps.
fn run(model: &mut Model, to: Engine, fault: Option<(usize, Fault)>) -> Outcome {
    assert_eq!(obstacles(model, to), []);
    let (reports, _) = model.inspect();
    model.fault = fault;
    adopt(model, &reports, to)
}

/// The repaired hosts after a run with this fault at each of its steps.
fn interrupted(start: &Model, to: Engine, fault: Fault) -> Vec<Model> {
    let mut models = Vec::new();
    for steps in 0.. {
        let mut model = start.clone();
        let outcome = run(&mut model, to, Some((steps, fault)));
        if model.fault.is_some() {
            break;
        }
        for is_enabled in [false, true] {
            let mut model = model.clone();
            model.repair(is_enabled);
            let context = || format!("{fault:?} at step {steps}: {outcome:?}\n{model:?}");
            assert!(model.has_journal() || model.settled_engine().is_some(), "{}", context());
            assert!(outcome != Outcome::Done || !model.has_journal(), "{}", context());
            models.push(model);
        }
    }
    models
}

fn assert_finishes(model: &Model) {
    for to in ENGINES {
        let mut after = model.clone();
        let outcome = run(&mut after, to, None);
        assert!(matches!(outcome, Outcome::Done | Outcome::AlreadyDone), "{outcome:?}\n{model:?}");
        assert_eq!((after.settled_engine(), after.has_journal()), (Some(to), false), "{model:?}");
    }
}

#[test]
#[ignore = "slow"]
fn after_a_fault_at_any_step_another_run_finishes_in_either_direction() {
    for (stack, to) in STACKS.into_iter().flat_map(|it| ENGINES.map(|to| (it, to))) {
        for fault in FAULTS {
            let models = interrupted(&Model::new(stack, to.other()), to, fault);
            assert!(models.len() > 40, "{stack:?} has only {} steps", models.len() / 2);
            models.iter().for_each(assert_finishes);
        }
    }
}

#[test]
#[ignore = "slow"]
fn the_run_that_finishes_can_be_interrupted_too() {
    let mut rng = fastrand::Rng::with_seed(1);
    for _ in 0..1000 {
        let mut model = Model::new(rng.choice(STACKS).unwrap(), rng.choice(ENGINES).unwrap());
        for _ in 0..3 {
            let fault = (rng.usize(..45), rng.choice(FAULTS).unwrap());
            run(&mut model, rng.choice(ENGINES).unwrap(), Some(fault));
            model.repair(rng.bool());
        }
        assert_finishes(&model);
    }
}

#[test]
fn a_node_that_does_not_start_or_a_silent_witness_returns_all_to_corosync() {
    for (has_broken_node, reason) in [(true, "does not start"), (false, "witness does not vote")] {
        let mut model = Model::new(Stack::Pacemaker(None), Engine::Corosync);
        (model.has_broken_node, model.has_broken_witness) = (has_broken_node, !has_broken_node);
        let start = model.clone();
        let outcome = run(&mut model, Engine::Clusterd, None);
        assert!(
            matches!(&outcome, Outcome::RolledBack(why) if why.contains(reason)),
            "{outcome:?}"
        );
        assert_eq!((model.settled_engine(), model.has_journal()), (Some(Engine::Corosync), false));
        // The way back can be interrupted as well.
        for mut model in interrupted(&start, Engine::Clusterd, Fault::Kill) {
            run(&mut model, Engine::Corosync, None);
            assert_eq!(model.settled_engine(), Some(Engine::Corosync));
        }
    }
}

#[test]
fn the_state_of_an_earlier_adoption_does_not_prevent_the_next_one() {
    let mut model = Model::new(Stack::Pacemaker(None), Engine::Corosync);
    model.outdated.extend(0..NODES);
    assert_eq!(run(&mut model, Engine::Clusterd, None), Outcome::Done);
}

#[test]
fn a_damaged_journal_is_not_taken_for_a_missing_one() {
    let mut model = Model::new(Stack::Pacemaker(None), Engine::Clusterd);
    let (mut reports, _) = model.inspect();
    reports[1].1.journal = Some("{".to_owned());
    let outcome = adopt(&mut model, &reports, Engine::Clusterd);
    assert!(matches!(&outcome, Outcome::Unchanged(why) if why.contains("damaged")), "{outcome:?}");
}

#[test]
fn the_mode_that_the_administrator_sets_after_an_interruption_stays() {
    for (before, after) in [(None, Some("true")), (Some("true"), None)] {
        let start = Model::new(Stack::Pacemaker(before), Engine::Corosync);
        for mut model in interrupted(&start, Engine::Clusterd, Fault::Kill) {
            if model.settled_engine().is_some() {
                model.set_maintenance(after);
                assert_finishes(&model);
            }
        }
    }
}

#[test]
fn a_journal_that_one_of_its_nodes_lacks_skips_no_check() {
    let start = Model::new(Stack::Pacemaker(None), Engine::Corosync);
    let mut outdated = 0;
    for mut model in interrupted(&start, Engine::Clusterd, Fault::Kill) {
        if model.has_journal() && model.inspect().0.iter().any(|it| it.1.journal.is_none()) {
            model.stop_node(1);
            assert_ne!(obstacles(&mut model, Engine::Corosync), []);
            outdated += 1;
        }
    }
    assert_eq!(outdated, 4 * (NODES - 1));
}

#[test]
fn a_switch_whose_journal_one_node_has_lost_does_not_count_as_done() {
    for stack in STACKS {
        for mut model in
            interrupted(&Model::new(stack, Engine::Corosync), Engine::Clusterd, Fault::Kill)
        {
            let (mut reports, _) = model.inspect();
            reports[1].1.journal = None;
            if reports.iter().all(|it| runs(&it.1, Engine::Clusterd))
                && adopt(&mut model, &reports, Engine::Clusterd) == Outcome::AlreadyDone
            {
                assert_eq!(model.settled_engine(), Some(Engine::Clusterd), "{model:?}");
            }
        }
    }
}

#[test]
fn the_start_state_of_pacemaker_moves_no_service() {
    let start = Model::new(Stack::Pacemaker(None), Engine::Corosync).with_start_state(None, "on");
    for mut model in interrupted(&start, Engine::Clusterd, Fault::Kill) {
        run(&mut model, Engine::Clusterd, None);
        assert_eq!(model.settled_engine(), Some(Engine::Clusterd));
    }
}
