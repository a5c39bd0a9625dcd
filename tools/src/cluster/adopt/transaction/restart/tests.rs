//! Interrupts the restart of one node at every step, and starts a second run there.

use super::super::model::{Fault, Model, NODES, Stack, name};
use super::*;

/// The node that restarts.
const NODE: &str = "node2";

fn cluster(maintenance: Option<&'static str>) -> Model {
    Model::new(Stack::Pacemaker(maintenance), Engine::Clusterd)
}

/// The hosts and the result after a fault at each step of a restart.
fn interrupted(start: &Model, fault: Fault) -> Vec<(Model, Result<(), Failure>)> {
    let run = |steps| {
        let mut model = start.clone();
        model.fault = Some((steps, fault));
        let result = restart(&mut model, NODE);
        model.fault.is_none().then_some((model, result))
    };
    let all: Vec<_> = (0..).map_while(run).collect();
    assert!(all.len() > 30, "a restart has only {} steps", all.len());
    all
}

/// Begins a run on the first node, which sees this many members.
fn find(model: &mut Model, members: usize) -> Result<Abandoned, Finding> {
    find_abandoned(model, &mut (0..members).map(name).collect(), &|node| node == name(0))
}

/// Does what the next run does before its first upgrade.
fn finish(model: &mut Model) -> Result<(), Failure> {
    let Abandoned { unfinished, outdated } = find(model, NODES).unwrap();
    let hosts: &mut dyn Hosts = model;
    unfinished.map_or(Ok(()), |it| resume(hosts, it))?;
    hosts.on_each(&outdated, &|_| Some(Step::RemoveUpgradeJournal))
}

/// A cluster whose restart was killed while `NODE` was down.
fn stopped() -> Model {
    let mut models = interrupted(&cluster(None), Fault::Kill).into_iter().map(|(mut model, _)| {
        model.repair(false);
        model
    });
    models.find(|model| is_down(&mut model.clone())).unwrap()
}

/// Whether `NODE` is out of the cluster, as the first node sees it.
fn is_down(model: &mut Model) -> bool {
    model.inspect().0[0].1.members == 2
}

fn assert_settled(model: &Model) {
    let state = (model.settled_engine(), model.has_journal());
    assert_eq!(state, (Some(Engine::Clusterd), false), "{model:?}");
}

#[test]
fn the_next_run_finishes_an_interrupted_restart_and_undoes_the_start_state() {
    let starts = [
        cluster(Some("false")),
        cluster(Some("true")),
        cluster(None).with_start_state(None, "on"),
        cluster(None).with_start_state(Some("on"), "off"),
    ];
    let faults = [Fault::Kill, Fault::Disconnect(1), Fault::Disconnect(2), Fault::LostReply];
    for (start, fault) in starts.iter().flat_map(|it| faults.map(|fault| (it, fault))) {
        for (mut model, _) in interrupted(start, fault) {
            model.repair(false);
            // The lock of the run itself is no obstacle.
            model.locked.insert(0);
            finish(&mut model).unwrap();
            assert_settled(&model);
        }
    }
}

#[test]
fn a_second_run_is_refused_at_every_step_of_a_live_one() {
    let mut while_down = 0;
    for (mut model, _) in interrupted(&cluster(None), Fault::Kill) {
        model.repair(false);
        let members = NODES - usize::from(is_down(&mut model));
        while_down += NODES - members;
        // The live run is on another member, or on the node that it restarts.
        for host in [1, 2] {
            model.locked = [host].into();
            let refusal = find(&mut model, members).unwrap_err();
            assert!(refusal.nodes == [name(host)] && refusal.what.contains("still running"));
        }
    }
    assert!(while_down > 0);
}

#[test]
fn a_node_that_does_not_answer_may_have_a_live_run() {
    let mut model = cluster(None);
    model.fault = Some((0, Fault::Disconnect(1)));
    let refusal = find(&mut model, NODES).unwrap_err();
    assert!(refusal.what.ends_with("does not answer: node1: ssh failed"), "{refusal:?}");
}

#[test]
fn no_restart_begins_while_a_node_has_a_journal() {
    let mut refused = 0;
    for (mut model, _) in interrupted(&cluster(None), Fault::Kill) {
        model.repair(false);
        if model.has_journal() {
            let before = format!("{model:?}");
            let why = restart(&mut model, "node1").unwrap_err();
            assert!(why.ends_with(": another run has not finished its restart"), "{why}");
            assert_eq!(format!("{model:?}"), before);
            refused += 1;
        }
    }
    assert!(refused > 20, "{refused}");
}

#[test]
fn no_restart_begins_when_an_unknown_member_has_joined() {
    let mut model = cluster(None);
    model.known = NODES - 1;
    assert!(restart(&mut model, "node1").unwrap_err().contains("has joined during this run"));
    assert_settled(&model);
}

#[test]
fn a_failure_before_the_first_stop_ends_the_maintenance() {
    for maintenance in [None, Some("false"), Some("true")] {
        for step in [Step::SaveStandby, Step::SaveAttributes] {
            let mut model = cluster(maintenance);
            model.broken_step = Some(step);
            assert!(restart(&mut model, NODE).unwrap_err().contains("nothing was stopped"));
            assert_settled(&model);
        }
    }
}

#[test]
fn a_lost_connection_before_the_first_stop_ends_the_maintenance_through_another_node() {
    let mut cancelled = 0;
    for lost in 0..NODES {
        let all = interrupted(&cluster(None), Fault::Disconnect(lost));
        // The step that loses its connection may have stopped something.
        for (model, result) in all.iter().take_while(|(model, _)| model.runs_everything()) {
            assert_eq!(model.maintenance((lost + 1) % NODES), None, "{result:?}");
            cancelled += usize::from(result.as_ref().is_err_and(|it| it.contains("may still be")));
        }
    }
    assert!(cancelled > 20, "{cancelled}");
}

#[test]
fn a_maintenance_that_may_have_been_left_on_is_reported() {
    for fault in [Fault::Kill, Fault::Disconnect(0), Fault::Disconnect(2), Fault::LostReply] {
        for (model, result) in interrupted(&cluster(None), fault) {
            if (0..NODES).all(|it| model.maintenance(it).is_some()) {
                assert!(result.as_ref().is_err_and(|it| it.contains("may still be")), "{result:?}");
            }
        }
    }
}

#[test]
fn a_failed_stop_brings_the_node_back() {
    let mut model = cluster(None);
    model.broken_step = Some(Step::Stop(vec![COROSYNC.to_owned()]));
    assert!(restart(&mut model, NODE).unwrap_err().contains("its programs run again"));
    assert_settled(&model);
}

#[test]
fn a_maintenance_that_the_administrator_sets_at_any_step_stays_on() {
    for (mut model, _) in interrupted(&cluster(None), Fault::Kill) {
        model.repair(false);
        model.set_maintenance(Some("true"));
        finish(&mut model).unwrap();
        assert_settled(&model);
    }
}

#[test]
fn the_next_run_does_not_begin_a_maintenance_that_the_administrator_has_ended() {
    for (mut model, _) in interrupted(&cluster(Some("true")), Fault::Kill) {
        model.repair(false);
        model.set_maintenance(Some("false"));
        finish(&mut model).unwrap();
        assert_settled(&model);
    }
}

#[test]
fn one_readable_journal_is_enough() {
    let mut model = stopped();
    (0..NODES - 1).for_each(|it| *model.upgrade_journal(it) = Some("{".to_owned()));
    let mut damaged = model.clone();
    finish(&mut model).unwrap();
    assert_settled(&model);
    *damaged.upgrade_journal(NODES - 1) = Some("empty".to_owned());
    assert!(find(&mut damaged, NODES).unwrap_err().what.ends_with("is damaged"));
}

#[test]
fn no_restart_begins_when_a_member_has_left() {
    let mut model = cluster(None);
    model.stop_node(1);
    assert!(restart(&mut model, NODE).unwrap_err().contains("only 2 of 3 nodes"));
    // The model panics if the last node loses its quorum. The last of these steps is the stop.
    let killed = interrupted(&cluster(None), Fault::Kill);
    for steps in 0..killed.iter().take_while(|(model, _)| model.runs_everything()).count() - 1 {
        let mut model = cluster(None);
        model.fault = Some((steps, Fault::Power(0b010)));
        assert!(restart(&mut model, NODE).is_err());
        assert_eq!(model.maintenance(0), None);
    }
}

#[test]
fn no_restart_begins_that_pacemaker_would_not_survive() {
    type Change = fn(&mut Model);
    let cases: [(Change, &str); 5] = [
        (|it| it.listed = Some(vec![0, 2]), "node1: its Pacemaker is not online"),
        (|it| it.listed = Some(vec![0, 1, 2, 3]), "online on 4 nodes"),
        (|it| it.ignores_maintenance = true, "is not in force"),
        (|it| it.broken_step = Some(Step::Simulate(String::new())), "the step is broken"),
        (|it| it.configuration = r#"<nvpair name="enable-startup-probes" value="no"/>"#, NO_PROBES),
    ];
    for (change, reason) in cases {
        let mut model = cluster(None);
        change(&mut model);
        let why = restart(&mut model, NODE).unwrap_err();
        assert!(why.contains(reason), "{why}");
        assert_settled(&model);
    }
}

#[test]
fn another_node_does_not_count_for_the_one_that_has_restarted() {
    let mut model = stopped();
    model.listed = Some(vec![0, 1, 3]);
    assert!(finish(&mut model).unwrap_err().contains("node2: its Pacemaker is not online"));
    assert_eq!(model.maintenance(0), Some(OWN_MAINTENANCE));
}

#[test]
fn the_maintenance_ends_for_a_recovery_but_not_for_a_needless_stop() {
    let mut model = cluster(None);
    model.planned = Some("Recover web ( a )");
    assert!(restart(&mut model, NODE).unwrap_err().ends_with("recovers: Recover web ( a )"));
    assert_settled(&model);

    model = cluster(None);
    model.planned = Some("Move web ( a -> b )");
    assert!(restart(&mut model, NODE).unwrap_err().contains(END_MAINTENANCE));
    assert!(finish(&mut model).is_err() && model.maintenance(0) == Some(OWN_MAINTENANCE));
    model.set_maintenance(Some("false"));
    finish(&mut model).unwrap();
    assert_settled(&model);
}
