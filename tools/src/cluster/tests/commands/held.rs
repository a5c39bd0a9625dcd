//! Commands for services that are frozen, or in maintenance mode.

use super::*;

/// Sets the result of the health check of a service on the third node.
fn report_check(model: &Model, name: &str, verdict: &serde_json::Value) {
    let state = model.world().state;
    let server = json!([state.services()[name].generation, verdict]);
    let status = json!({ "version": u32::MAX, "gateway": "passes", "server": server });
    let mut state = json!(state);
    // The only recovery was tried already.
    state["health"][name] = json!({ "checks": { "3": status }, "tried": [3] });
    model.0.borrow_mut().state = serde_json::from_value(state).unwrap();
}

#[test]
fn a_frozen_service_does_not_run_after_its_node_has_crashed() {
    let model = cluster();
    model.command(Typed::Service("service:only3", Verb::Freeze), 9);
    assert!(model.is_ok());
    model.0.borrow_mut().crash(3);
    model.command(Typed::StartAll, u32::MAX);
    assert!(!model.is_ok());
    for verb in [Verb::Enable, Verb::Move(Some("n3"))] {
        let (outcome, _) = model.command(Typed::Service("service:only3", verb), 9);
        assert!(outcome.status == 3 && outcome.findings[0].what.contains("frozen"), "{outcome:?}");
    }
}

#[test]
fn enable_accepts_a_held_service_only_while_its_manager_confirms_it() {
    for hold in [Typed::Maintenance(true), Typed::Service("service:only3", Verb::Freeze)] {
        let model = cluster();
        let enable = || {
            let copy = Model(RefCell::new(model.world()));
            copy.command(Typed::Service("service:only3", Verb::Enable), 9).0.status
        };
        model.command(hold, 9);
        assert_eq!(enable(), 0, "{hold:?}");
        model.0.borrow_mut().managers.remove(&3);
        model.0.borrow_mut().change_view();
        assert_eq!(enable(), 3, "{hold:?}: without its manager");
        model.0.borrow_mut().crash(3);
        assert_eq!(enable(), 3, "{hold:?}: after a crash");
        model.0.borrow_mut().daemons.insert(3);
        model.0.borrow_mut().start_manager(3);
        assert_eq!(enable(), 3, "{hold:?}: during the probe");
        model.0.borrow_mut().settle();
        assert_eq!(enable(), 3, "{hold:?}: after the probe");
    }
}

#[test]
fn enable_waits_for_a_service_that_has_stopped_in_maintenance_mode() {
    let (model, name) = (cluster(), "service:only3");
    model.command(Typed::Maintenance(true), 9);
    model.0.borrow_mut().running.remove(name);
    // An agent that hangs or fails does not tell whether the service has stopped.
    for stopped in [true, false] {
        let mut world = model.world();
        let generation = world.state.services()[name].generation;
        let (service, words) = (name.to_owned(), "its check has failed".to_owned());
        let report = Command::Unanswered { service, generation, words, stopped, at: 0 };
        world.state.on_command(3, report);
        let model = Model(RefCell::new(world));
        let enable = || model.command(Typed::Service(name, Verb::Enable), 9).0.status;
        let during = enable();
        model.command_within(Typed::Maintenance(false), 1, 0);
        let after = enable();
        let runs = model.world().running.contains_key(name);
        assert_eq!((during, after, runs), (EXIT_REFUSED, 0, true), "stopped: {stopped}");
    }
}

#[test]
fn enable_and_move_warn_that_a_frozen_service_is_not_checked() {
    let (model, name) = (cluster(), "service:only3");
    model.command(Typed::Service(name, Verb::Freeze), 9);
    for verb in [Verb::Enable, Verb::Move(Some("n3"))] {
        let (outcome, _) = model.command(Typed::Service(name, verb), 9);
        let remedies = Vec::from_iter(outcome.findings.iter().map(|it| &*it.remedy));
        assert_eq!(remedies, ["cluster service unfreeze service:only3"]);
    }
    assert_eq!(model.command(Typed::Service(name, Verb::Unfreeze), 9).0.status, 0);
    assert!(model.command(Typed::Service(name, Verb::Enable), 9).0.findings.is_empty());
}

#[test]
fn no_command_confirms_a_service_whose_manager_has_ended_in_maintenance_mode() {
    let (model, name) = (cluster(), "service:only3");
    model.command(Typed::Maintenance(true), 9);
    model.0.borrow_mut().managers.remove(&3);
    model.0.borrow_mut().running.remove(name);
    model.0.borrow_mut().change_view();
    let [enable, stay] = [Verb::Enable, Verb::Move(Some("n3"))].map(|it| Typed::Service(name, it));
    for typed in [Typed::Maintenance(false), enable, stay] {
        assert_ne!(model.command(typed, 9).0.status, 0, "{typed:?}");
    }
    model.0.borrow_mut().start_manager(3);
    assert_eq!(model.command(stay, 9).0.status, 0);
    assert!(model.world().running.contains_key(name));
}

#[test]
fn commands_warn_of_a_service_that_they_cannot_wait_for() {
    let warns = |model: &Model, typed, name: &str| {
        let (outcome, _) = model.command(typed, 9);
        let what = format!("{name} may have stopped");
        assert!(outcome.findings.iter().any(|it| it.what.contains(&what)), "{outcome:?}");
    };
    let model = cluster();
    model.0.borrow_mut().managers.remove(&3);
    model.0.borrow_mut().change_view();
    warns(&model, Typed::Service("clone:cache", Verb::Enable), "clone:cache@n3");
    model.command(Typed::Maintenance(true), 9);
    // The node is lost, and nothing fences it.
    model.0.borrow_mut().daemons.remove(&3);
    warns(&model, Typed::Maintenance(false), "service:only3");
}

#[test]
fn the_end_of_a_maintenance_waits_for_a_start_that_follows_an_open_probe() {
    let model = cluster();
    model.0.borrow_mut().crash(3);
    model.0.borrow_mut().settle();
    model.command(Typed::Maintenance(true), 9);
    model.0.borrow_mut().daemons.insert(3);
    model.0.borrow_mut().start_manager(3);
    let broken = Model(RefCell::new(model.world()));
    broken.0.borrow_mut().broken = Some(("service:only3".to_owned(), 3));
    assert_eq!(broken.command(Typed::Maintenance(false), 9).0.status, 1);
    let (outcome, _) = model.command(Typed::Maintenance(false), 9);
    let runs = model.world().running.contains_key("service:only3");
    assert!(outcome.status == 0 && runs, "{outcome:?}");
}

#[test]
fn enable_warns_of_a_check_without_an_answer() {
    let (model, name) = (cluster(), "service:only3");
    let generation = model.world().state.services()[name].generation;
    let (service, words) = (name.to_owned(), "its agent hangs".to_owned());
    let report = Command::Unanswered { service, generation, words, stopped: false, at: 0 };
    model.0.borrow_mut().state.on_command(3, report);
    let (outcome, _) = model.command(Typed::Service(name, Verb::Enable), 9);
    assert!(outcome.findings.iter().any(|it| it.what.contains("may have stopped")), "{outcome:?}");
}

#[test]
fn the_end_of_a_maintenance_warns_if_it_cannot_wait_for_the_services() {
    for remaining in [vec![2, 3], vec![]] {
        let model = cluster();
        model.command(Typed::Maintenance(true), 9);
        model.0.borrow_mut().managers.retain(|node| remaining.contains(node));
        model.0.borrow_mut().change_view();
        let (outcome, _) = model.command(Typed::Maintenance(false), 9);
        assert!(!policy(&model.world().parsed()).maintenance);
        assert!(outcome.findings.iter().any(|it| it.what.contains("is unknown")), "{outcome:?}");
        (1..=3).for_each(|node| model.0.borrow_mut().start_manager(node));
        let (outcome, _) = model.command(Typed::Maintenance(false), 9);
        assert!(outcome.status == 0 && outcome.findings.is_empty(), "{outcome:?}");
    }
}

#[test]
fn a_resumed_service_must_pass_its_checks_unless_they_failed_before_a_maintenance_ended() {
    let (model, name) = (cluster(), "service:only3");
    let report = |verdict: &serde_json::Value| report_check(&model, name, verdict);
    let waits = |plan: &Plan| {
        plan.steps.iter().try_for_each(|step| {
            if let Step::Wait(it) = step { it.check(&model.facts().unwrap()) } else { Ok(()) }
        })
    };
    let commands = [Typed::Service(name, Verb::Unfreeze), Typed::Maintenance(false)];
    report(&json!("pending"));
    // Both find their change already made, as after an interrupt.
    let early = commands.map(|it| model.plan(it).unwrap());
    assert!(early.iter().all(|it| matches!(waits(it), Err(Unmet::Pending(_)))));
    for verdict in [json!({ "fails": "no answer" }), json!({ "unknown": "no program" })] {
        report(&verdict);
        assert!(early.iter().all(|it| matches!(waits(it), Err(Unmet::Failed(_)))), "{verdict}");
        let [unfreeze, end] = commands.map(|it| model.plan(it).unwrap());
        assert!(matches!(waits(&unfreeze), Err(Unmet::Failed(_))), "{verdict}");
        assert_eq!(waits(&end), Ok(()), "{verdict}");
        assert!(end.findings[0].what.contains("does not pass no "), "{verdict}");
    }
}

#[test]
fn enable_refuses_a_service_whose_check_fails_in_maintenance_mode() {
    for (verdict, expected) in [(json!("passes"), 0), (json!({ "fails": "no answer" }), 3)] {
        let (model, name) = (cluster(), "service:only3");
        model.command(Typed::Maintenance(true), 9);
        report_check(&model, name, &verdict);
        let (outcome, _) = model.command(Typed::Service(name, Verb::Enable), 9);
        assert_eq!(outcome.status, expected, "{outcome:?}");
    }
}
