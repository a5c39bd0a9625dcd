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
fn find(model: &mut Model, members: usize) -> Result<Option<Unfinished>, Finding> {
    find_abandoned(model, &mut (0..members).map(name).collect(), &|node| node == name(0))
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
    for (start, fault) in
        starts.iter().flat_map(|it| [(it, Fault::Kill), (it, Fault::Disconnect(1))])
    {
        for (mut model, _) in interrupted(start, fault) {
            model.repair(false);
            // The lock of the run itself is no obstacle.
            model.locked.insert(0);
            if let Some(earlier) = find(&mut model, NODES).unwrap() {
                resume(&mut model, earlier).unwrap();
            }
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
            assert_eq!(why, "node2: another run has not finished its restart");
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
