use std::collections::{BTreeMap, BTreeSet};

use runtime::replica::Shared;

use super::*;
use crate::table::{Command, Report};

fn version(number: u64) -> Version {
    Version { number, digest: String::new(), term: 0 }
}

fn report(table: &mut Table, node: u32, installed: u64, agreed: u64) {
    let versions = |number| BTreeMap::from([("web".to_owned(), version(number))]);
    let report =
        Report { installed: versions(installed), agreed: versions(agreed), ..Report::default() };
    table.apply(node, Command::Report(report));
}

fn table() -> Table {
    let mut table = Table::default();
    Shared::on_view(&mut table, [(1, 1), (2, 1)].into_iter());
    table
}

#[test]
fn a_returning_node_gets_the_agreed_version() {
    let mut table = table();
    report(&mut table, 1, 3, 3);
    report(&mut table, 2, 1, 1);
    let local = Local { installed: version(1), prepared: None };
    let Next::Update { version: agreed, sources } = next(&table, "web", 2, &local) else {
        panic!("the node is not up to date");
    };
    assert_eq!((agreed.number, sources), (3, vec![1]));
    Shared::on_view(&mut table, [(2, 1), (3, 1)].into_iter());
    assert!(matches!(next(&table, "web", 2, &local), Next::WaitFor(agreed) if agreed.number == 3));
}

#[test]
fn a_prepared_change_waits_for_its_outcome() {
    let mut table = table();
    report(&mut table, 1, 1, 1);
    let prepared = Prepared { id: "a".to_owned(), version: version(2), has_begun: false };
    let local = Local { installed: version(1), prepared: Some(prepared.clone()) };
    // Node 2 may have seen that all have prepared it.
    assert_eq!(next(&table, "web", 1, &local), Next::Nothing);
    let mut informed = table.clone();
    report(&mut table, 2, 1, 1);
    assert_eq!(next(&table, "web", 1, &local), Next::Discard);
    // Half a version is never left behind.
    let begun = Local { prepared: Some(Prepared { has_begun: true, ..prepared }), ..local.clone() };
    assert_eq!(next(&table, "web", 1, &begun), Next::Commit);
    report(&mut informed, 2, 1, 2);
    // This node has not stored the number yet.
    assert_eq!(next(&informed, "web", 1, &local), Next::Nothing);
    planted::plant(Some("EarlyInstallation"));
    assert_eq!(next(&informed, "web", 1, &local), Next::Commit);
    planted::plant(None);
    let agreed = informed.group("web").map(|group| group.agreed.clone()).unwrap_or_default();
    for node in [1, 2] {
        let agreed = BTreeMap::from([("web".to_owned(), agreed.clone())]);
        let installed = BTreeMap::from([("web".to_owned(), version(1))]);
        let report = Report { installed, agreed, ..Report::default() };
        informed.apply(node, Command::Report(report));
    }
    assert_eq!(next(&informed, "web", 1, &local), Next::Commit);
}

#[test]
fn the_change_of_a_wiped_node_does_not_discard_an_agreed_version() {
    let mut table = Table::default();
    Shared::on_view(&mut table, [(2, 1)].into_iter());
    report(&mut table, 2, 0, 0);
    let (id, group, waiting) = ("b".to_owned(), "web".to_owned(), BTreeSet::new());
    let (result, replaces) = (version(1), Replaces::None);
    let change = Change { id: id.clone(), proposer: 2, source: 2, result, replaces, waiting };
    table.apply(2, Command::Propose { group: group.clone(), base: version(0), change });
    Shared::on_view(&mut table, [(1, 1), (2, 1)].into_iter());
    let agreed = BTreeMap::from([(group.clone(), Version { term: 1, ..version(2) })]);
    let installed = BTreeMap::from([(group.clone(), version(1))]);
    let own = Report { installed, agreed, ..Report::default() };
    table.apply(1, Command::Report(own.clone()));
    table.apply(2, Command::Prepared { group, id });
    let prepared = Prepared { id: "a".to_owned(), version: version(2), has_begun: false };
    let local = Local { installed: version(1), prepared: Some(prepared) };
    assert_eq!(next(&table, "web", 1, &local), Next::Nothing);
    assert!(must_report(&table, 1, &own));
    table.apply(1, Command::Report(own.clone()));
    table.apply(2, Command::Report(Report { agreed: own.agreed, ..Report::default() }));
    assert_eq!(next(&table, "web", 1, &local), Next::Commit);
}

#[test]
fn only_the_chosen_nodes_replace_edited_files() {
    for (replaces, expected) in [
        (Replaces::None, [false, false]),
        (Replaces::Proposer, [true, false]),
        (Replaces::All, [true, true]),
    ] {
        let mut table = table();
        (1..=2).for_each(|node| report(&mut table, node, 1, 1));
        let (id, result, waiting) = ("a".to_owned(), version(2), BTreeSet::new());
        let change = Change { id, proposer: 1, source: 2, result, replaces, waiting };
        let (group, base) = ("web".to_owned(), version(1));
        table.apply(1, Command::Propose { group, base, change });
        let local = Local { installed: version(1), prepared: None };
        let found = [1, 2].map(|node| {
            let next = next(&table, "web", node, &local);
            matches!(next, Next::Prepare { replace: true, .. })
        });
        assert_eq!(found, expected, "{replaces:?}");
    }
}
