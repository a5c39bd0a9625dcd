//! `cluster drill`, with nodes that are broken or absent.

use std::sync::atomic::{AtomicBool, Ordering};

use super::*;
use crate::cluster::drill::Drill;

/// Receives the progress. With `interrupt`, the first line is answered with Ctrl-C.
struct Output<'a> {
    text: Vec<u8>,
    interrupt: Option<&'a AtomicBool>,
}

impl std::io::Write for Output<'_> {
    fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
        self.interrupt.inspect(|it| it.store(true, Ordering::Relaxed));
        self.text.write(bytes)
    }

    fn flush(&mut self) -> std::io::Result<()> {
        Ok(())
    }
}

#[derive(Clone, Copy, PartialEq)]
enum Run {
    Whole,
    Dry,
    Interrupted,
}

/// Returns the outcome, and the moves that have worked as `service node`.
fn drill(model: &Model, only: Option<&str>, run: Run) -> (Outcome, Vec<String>) {
    let drill = match Drill::plan(model, &model.facts().unwrap(), only, false) {
        Ok(drill) => drill,
        Err(problems) => return (Outcome::refused(problems), Vec::new()),
    };
    let (remote, flag) = (Remote::new("false", false, []), AtomicBool::new(false));
    let mut out =
        Output { text: Vec::new(), interrupt: (run == Run::Interrupted).then_some(&flag) };
    let options = StepOptions { dry_run: run == Run::Dry, seconds: 15 };
    let outcome = drill.run(Steps::new(model, &remote, options, &mut out), &flag);
    let moved =
        |it: &serde_json::Value| Some(format!("{} {}", it["moved"].as_str()?, it["to"].as_str()?));
    let moves = outcome.steps.iter().filter_map(moved).collect();
    (outcome, moves)
}

/// A cluster in which `service:db` runs on the first node.
fn with_db_on_first() -> Model {
    let model = cluster();
    model.command(Typed::Service("service:db", Verb::Move(Some("n1"))), u32::MAX);
    model.0.borrow_mut().stopped.clear();
    model
}

#[test]
fn each_service_visits_each_of_its_nodes_and_returns() {
    let model = with_db_on_first();
    let before = model.world().running;
    let (outcome, moves) = drill(&model, None, Run::Dry);
    assert!(outcome.effects.contains(&"service:app moves from n1 to n3".to_owned()), "{outcome:?}");
    assert!(outcome.status == 0 && moves.is_empty() && model.world().stopped.is_empty());
    let (outcome, moves) = drill(&model, None, Run::Whole);
    assert_eq!((outcome.status, moves.len()), (0, 6), "{outcome:?}");
    assert_eq!(moves[..3], ["service:db n2", "service:db n3", "service:db n1"]);
    assert_eq!(model.world().running, before);
    let stopped = Vec::from_iter(model.world().stopped);
    assert_eq!(stopped, ["service:app", "service:db", HOSTILE]);
}

#[test]
fn a_broken_node_fails_the_drill_and_the_services_return() {
    for broken in ["service:db", "service:app"] {
        let model = with_db_on_first();
        let before = model.world().running;
        model.0.borrow_mut().broken = Some((broken.to_owned(), 3));
        let (outcome, _) = drill(&model, Some("db"), Run::Whole);
        assert_eq!(outcome.status, 1, "{outcome:?}");
        assert!(outcome.failed[0].why.contains("service:db to n3 has failed"), "{outcome:?}");
        assert_eq!(model.world().running, before, "{outcome:?}");
    }
    // The node is known to be broken now, so the service is not interrupted for it again.
    let model = with_db_on_first();
    model.0.borrow_mut().broken = Some(("service:db".to_owned(), 3));
    drill(&model, Some("db"), Run::Whole);
    let (outcome, moves) = drill(&model, Some("db"), Run::Whole);
    assert!(outcome.failed[0].why.contains("not tested on n3: it is not ready"), "{outcome:?}");
    assert_eq!((outcome.status, moves.len()), (1, 2));
}

#[test]
fn a_service_that_cannot_return_ends_the_drill() {
    let model = with_db_on_first();
    model.0.borrow_mut().broken = Some(("service:db".to_owned(), 1));
    let (outcome, _) = drill(&model, None, Run::Whole);
    assert!(outcome.status == 1 && outcome.result.contains("service:db on n1"), "{outcome:?}");
    assert!(!model.world().stopped.contains(HOSTILE));
}

#[test]
fn an_interrupt_puts_the_services_back() {
    let model = with_db_on_first();
    let before = model.world().running;
    let (outcome, moves) = drill(&model, None, Run::Interrupted);
    assert_eq!((outcome.status, moves), (1, vec!["service:db n2".into(), "service:db n1".into()]));
    assert_eq!(model.world().running, before);
}

#[test]
fn a_move_that_is_impossible_is_never_a_success() {
    let model = with_db_on_first();
    for name in ["only3", "app", "cache", "none"] {
        assert_eq!(drill(&model, Some(name), Run::Whole).0.status, EXIT_REFUSED, "{name}");
    }
    assert!(model.world().stopped.is_empty());
    model.0.borrow_mut().crash(2);
    model.0.borrow_mut().settle();
    let (outcome, moves) = drill(&model, Some("db"), Run::Whole);
    assert!(outcome.failed[0].why.contains("is not tested on n2"), "{outcome:?}");
    assert_eq!((outcome.status, moves.len()), (1, 2));
    model.command(Typed::Maintenance(true), u32::MAX);
    assert_eq!(drill(&model, None, Run::Whole).0.status, EXIT_REFUSED);
}
