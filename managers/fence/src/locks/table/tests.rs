use std::collections::BTreeMap;

use runtime::replica::Shared;

use super::{Command, Report, Request, Table};

fn report(boot: &str, instance: u64, held: Vec<(Request, u64)>) -> Command {
    Command::Report(Report { boot: boot.to_owned(), instance, number: 0, held })
}

fn request(id: &str, shared: bool) -> Request {
    Request { id: id.to_owned(), lock: "a".to_owned(), shared, ..Request::default() }
}

fn names(nodes: u32) -> BTreeMap<u32, String> {
    (1..=nodes).map(|id| (id, format!("node{id}"))).collect()
}

/// A table of this many nodes, which have reported.
fn table(nodes: u32) -> Table {
    let mut table = Table::default();
    table.on_view((1..=nodes).map(|id| (id, 1)));
    table.on_command(1, Command::Nodes(names(nodes)));
    (1..=nodes).for_each(|id| table.on_command(id, report("first", 1, Vec::new())));
    table
}

fn lock(table: &mut Table, node: u32, id: &str, shared: bool) -> u64 {
    table.on_command(node, Command::Request(request(id, shared)));
    number(table, node, id)
}

fn number(table: &Table, node: u32, id: &str) -> u64 {
    table.entry(node, id).expect("it was requested").number
}

#[test]
fn an_exclusive_request_waits_for_all_holders_and_is_not_overtaken() {
    let mut table = table(2);
    assert_eq!([lock(&mut table, 1, "s1", true), lock(&mut table, 2, "s2", true)], [1, 2]);
    assert_eq!([lock(&mut table, 2, "x", false), lock(&mut table, 1, "s3", true)], [0, 0]);
    table.on_command(1, Command::Release { id: "s1".to_owned() });
    assert_eq!(number(&table, 2, "x"), 0);
    table.on_command(2, Command::Release { id: "s2".to_owned() });
    assert_eq!([number(&table, 2, "x"), number(&table, 1, "s3")], [3, 0]);
}

#[test]
fn the_lock_of_a_lost_node_is_released_by_a_proof_for_its_boot() {
    let mut table = table(3);
    assert_eq!([lock(&mut table, 3, "x", false), lock(&mut table, 1, "y", false)], [1, 0]);
    table.on_view([(1, 1), (2, 1)].into_iter());
    let stopped = |boot: &str| Command::Stopped { node: 3, boot: boot.to_owned() };
    for boot in ["", "zeroth"] {
        table.on_command(1, stopped(boot));
        assert_eq!(number(&table, 1, "y"), 0, "{boot:?}");
    }
    table.on_command(1, stopped("first"));
    assert_eq!(number(&table, 1, "y"), 2);
}

#[test]
fn a_new_table_waits_for_the_report_of_every_configured_node() {
    let mut table = Table::default();
    table.on_view([(1, 1), (2, 1)].into_iter());
    table.on_command(1, report("first", 1, Vec::new()));
    assert_eq!(lock(&mut table, 1, "y", false), 0, "the configured nodes are unknown");
    table.on_command(1, Command::Nodes(names(3)));
    table.on_command(2, report("first", 1, vec![(request("x", false), 41)]));
    assert_eq!(number(&table, 1, "y"), 0);
    assert_eq!(table.unproven().map(|(id, _)| id).collect::<Vec<_>>(), [3]);
    table.on_command(2, Command::Stopped { node: 3, boot: String::new() });
    assert_eq!(number(&table, 1, "y"), 0, "node 2 still holds it");
    table.on_command(2, Command::Release { id: "x".to_owned() });
    assert_eq!(number(&table, 1, "y"), 42);
}

#[test]
fn a_repeated_report_changes_nothing() {
    let mut table = table(1);
    assert_eq!(lock(&mut table, 1, "x", false), 1);
    table.on_command(1, report("first", 1, Vec::new()));
    assert_eq!(number(&table, 1, "x"), 1);
    table.on_command(1, report("first", 2, Vec::new()));
    assert!(table.entry(1, "x").is_none(), "the next daemon found no command");
}

#[test]
fn numbers_follow_the_clock() {
    let mut table = table(1);
    let later = Request { at: 5000, ..request("x", true) };
    table.on_command(1, Command::Request(later));
    assert_eq!([number(&table, 1, "x"), lock(&mut table, 1, "y", true)], [5000, 5001]);
}

#[test]
fn a_repeated_report_raises_the_number() {
    let mut table = table(1);
    let again = Report { instance: 1, number: 9000, ..Report::default() };
    table.on_command(1, Command::Report(again));
    assert_eq!(lock(&mut table, 1, "x", false), 9001);
}

#[test]
fn numbers_continue_after_the_one_that_a_node_has_stored() {
    let mut table = table(1);
    let restarted = Report { instance: 2, number: 9000, ..Report::default() };
    table.on_command(1, Command::Report(restarted));
    assert_eq!(lock(&mut table, 1, "x", false), 9001);
}

#[test]
fn no_lock_is_granted_until_a_restarted_daemon_has_reported() {
    let mut table = table(2);
    table.on_view([(1, 1), (2, 2)].into_iter());
    assert_eq!(lock(&mut table, 1, "x", false), 0);
    table.on_command(2, report("first", 2, Vec::new()));
    assert_eq!(number(&table, 1, "x"), 1);
}

#[test]
fn a_restarted_daemon_keeps_only_the_locks_that_it_reports() {
    let mut table = table(1);
    assert_eq!([lock(&mut table, 1, "running", true), lock(&mut table, 1, "ended", true)], [1, 2]);
    table.on_command(1, report("first", 2, vec![(request("running", true), 1)]));
    assert_eq!((number(&table, 1, "running"), table.entries().len()), (1, 1));
}

#[test]
fn a_node_that_was_wrongly_confirmed_as_off_regains_only_locks_without_a_conflict() {
    let regains = |shared, successor| {
        let mut table = table(2);
        let held = vec![(request("x", shared), lock(&mut table, 2, "x", shared))];
        table.on_view([(1, 1)].into_iter());
        table.on_command(1, Command::Stopped { node: 2, boot: "first".to_owned() });
        table.on_command(1, Command::Request(successor));
        table.on_view([(1, 1), (2, 1)].into_iter());
        table.on_command(2, report("first", 1, held));
        assert_eq!(number(&table, 1, "y"), 2, "the successor keeps its lock");
        table.entry(2, "x").is_some()
    };
    assert!(!regains(false, request("y", false)));
    assert!(!regains(false, request("y", true)));
    assert!(!regains(true, request("y", false)));
    assert!(regains(true, request("y", true)));
    assert!(regains(false, Request { lock: "b".to_owned(), ..request("y", false) }));
}

#[test]
fn a_node_that_is_added_to_the_configuration_has_to_be_listed() {
    let mut table = table(2);
    assert!(table.lists(&names(2)) && !table.lists(&names(3)));
    table.on_command(1, Command::Nodes(names(3)));
    assert!(table.lists(&names(3)));
}

#[test]
fn a_removed_node_is_dropped_unless_it_participates_or_holds_a_lock() {
    let mut table = table(4);
    assert_eq!(lock(&mut table, 3, "x", false), 1);
    table.on_view([(1, 1), (2, 1)].into_iter());
    assert!(!table.lists(&names(1)), "node 4 has to be dropped");
    table.on_command(1, Command::Nodes(names(1)));
    assert_eq!(table.nodes().keys().copied().collect::<Vec<_>>(), [1, 2, 3]);
    assert!(table.lists(&names(1)), "repeating the command would change nothing");
}
