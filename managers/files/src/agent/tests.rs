use runtime::replica::Shared;

use super::*;
use crate::table::tests::{GROUP, local, propose, refuse, table, version};

#[test]
fn a_node_gets_the_agreed_version_whichever_it_has() {
    let mut table = table(&[3, 1]);
    for own in [1, 4] {
        let found = next(&table, GROUP, 2, &local(own), Some(&version(3)));
        assert_eq!(found, Next::Update { version: version(3), sources: vec![1] });
    }
    assert_eq!(next(&table, GROUP, 2, &local(1), None), Next::Nothing);
    assert_eq!(next(&table, GROUP, 2, &local(1), Some(&version(0))), Next::SetAside);
    table.on_view([(2, 1), (3, 1)].into_iter());
    assert_eq!(next(&table, GROUP, 2, &local(1), Some(&version(3))), Next::Wait);
}

#[test]
fn a_prepared_change_stays_until_its_commit_has_succeeded_or_is_impossible() {
    let mut table = table(&[1, 1]);
    let step = |table: &Table, has_begun, agreed: Option<u64>| {
        let prepared = Some(Prepared { id: "a".to_owned(), version: version(2), has_begun });
        next(table, GROUP, 2, &Local { prepared, ..local(1) }, agreed.map(version).as_ref())
    };
    let found = [None, Some(1), Some(2), Some(3)].map(|agreed| step(&table, false, agreed));
    assert_eq!(found, [Next::Nothing, Next::Revoke("a".to_owned()), Next::Commit, Next::Discard]);
    // Half a version is never left behind.
    assert_eq!(step(&table, true, None), Next::Commit);
    table.apply(1, propose(1, "a", Replaces::None));
    assert_eq!(step(&table, false, Some(1)), Next::Confirm("a".to_owned()));
    // A proposer whose swap has had no reply must catch up to learn its result.
    assert_eq!(step(&table, false, Some(3)), Next::Discard);
    table.apply(1, refuse("a"));
    assert_eq!(step(&table, false, Some(1)), Next::Discard);
}

#[test]
fn only_the_chosen_nodes_replace_edited_files() {
    for (replaces, expected) in [
        (Replaces::None, [false, false]),
        (Replaces::Proposer, [true, false]),
        (Replaces::All, [true, true]),
    ] {
        let mut table = table(&[1, 1]);
        table.apply(1, propose(2, "a", replaces));
        let found = [1, 2].map(|node| {
            let next = next(&table, GROUP, node, &local(1), Some(&version(1)));
            matches!(next, Next::Prepare { replace: true, .. })
        });
        assert_eq!(found, expected, "{replaces:?}");
    }
}
