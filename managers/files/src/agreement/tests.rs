use runtime::replica::Shared;

use super::*;
use crate::agent::Prepared;
use crate::lineage::{Fact, Stamp};
use crate::manifest::Manifest;
use crate::notes::Note;
use crate::table::tests::{GROUP, local, report, table, version};
use crate::table::{Command, Message, Report};

fn stamp(number: u64) -> Stamp {
    Stamp::of(number, &Manifest::default())
}

/// A group of the nodes 1 to 3.
fn agreement<'a>(
    table: &'a Table,
    agreed: Option<&'a Version>,
    founders: &'a BTreeSet<u32>,
) -> Agreement<'a> {
    Agreement { table, group: GROUP, nodes: &[1, 2, 3], agreed, founders }
}

#[test]
fn a_group_without_a_key_gets_the_version_that_descends_from_all_others() {
    // Version 2 is no ancestor of version 3.
    let mut lineage = Lineage::default();
    lineage.extend(&[1, 3].map(|it| Fact::version(stamp(it))));
    for (versions, founders, wait, import) in [
        (vec![3, 1, 0], vec![], None, Some(Ok(3))),
        (vec![1, 3, 1], vec![], None, None),
        (vec![3, 2, 1], vec![], None, Some(Err(Wait::Diverged))),
        (vec![3, 0, 0], vec![], None, Some(Err(Wait::Diverged))),
        (vec![3, 0, 1, 0], vec![], None, Some(Err(Wait::Diverged))),
        (vec![3, 3], vec![], Some(Wait::Reports(vec![3])), None),
        (vec![0], vec![1, 2], Some(Wait::Reports(vec![2])), None),
        (vec![0], vec![1], None, Some(Ok(0))),
    ] {
        let (mut table, founders) = (table(&versions), BTreeSet::from_iter(founders));
        for (node, number) in (1..).zip(&versions) {
            table.apply(node, report(Local { head: stamp(*number), ..local(*number) }));
        }
        let group = agreement(&table, None, &founders);
        let found = group.import(1, &lineage).map(|it| it.map(|version| version.number));
        assert_eq!((group.wait(), found), (wait, import), "{versions:?}");
    }
}

#[test]
fn a_consent_keeps_the_newest_present_version_only_if_the_agreed_one_is_absent() {
    let (mut table, agreed, none) = (table(&[1, 2]), version(3), BTreeSet::new());
    let judge = |table: &Table| {
        let group = agreement(table, Some(&agreed), &none);
        (group.wait(), group.kept(1).map(|(node, it)| (node, it.number)))
    };
    assert_eq!(judge(&table), (Some(Wait::Contents(3, vec![3])), Some((2, 2))));
    let starting = [GROUP.to_owned()].into();
    table.apply(2, Command::Report(Report { starting, ..Report::default() }));
    assert_eq!(judge(&table).0, None);
    let prepared = Some(Prepared { version: version(3), ..Prepared::default() });
    table.apply(2, report(Local { prepared, ..local(2) }));
    assert_eq!(judge(&table), (None, Some((2, 3))));
}

#[test]
fn among_diverged_versions_a_consent_keeps_that_of_its_node() {
    let (mut table, none) = (table(&[0, 0, 3]), BTreeSet::new());
    let note = Note { has_diverged: true, ..Note::default() };
    table.on_command(3, Message::Notes([(GROUP.to_owned(), note)].into()));
    let group = agreement(&table, None, &none);
    assert_eq!((group.wait(), group.kept(1)), (Some(Wait::Diverged), Some((1, &version(0)))));
}
