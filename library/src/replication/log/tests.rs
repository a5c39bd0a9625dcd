//! The size of the log, and the part of it that must be written.

use super::super::tests::{entry, position};
use super::*;

#[test]
fn each_change_updates_the_size_and_the_first_index_to_write() {
    let mut log = Log::after(&Snapshot { position: position(1, 10), ..Snapshot::default() });
    assert!(log.has_changed());
    assert_eq!([log.take_changes(), log.take_changes()], [11, 11]);
    [1, 20, 300, 4000].into_iter().for_each(|size| log.push(entry(1, size)));
    assert_eq!((log.take_changes(), log.bytes()), (11, 4 * OVERHEAD + 4321));
    log.truncate(14);
    log.trim(11);
    assert_eq!((log.has_changed(), log.bytes()), (false, 3 * OVERHEAD + 4320));
    log.truncate(13);
    assert_eq!((log.take_changes(), log.bytes()), (14, 2 * OVERHEAD + 320));
    assert_eq!(log.last(), position(1, 13));
}

#[test]
fn the_voters_are_those_of_the_last_entry_that_has_some() {
    let mut log = Log::default();
    let push = |log: &mut Log, lineage| {
        let voters = (lineage > 0).then(|| Box::new(Voters { lineage, ..Voters::default() }));
        log.push(Entry { voters, ..entry(1, 0) });
    };
    let lineages = |log: &Log| [1, 2, 3, 4, 9].map(|index| log.voters_at(index).lineage);
    [0, 7, 0, 8].into_iter().for_each(|lineage| push(&mut log, lineage));
    assert_eq!(lineages(&log), [0, 7, 7, 8, 8]);
    log.truncate(3);
    push(&mut log, 0);
    assert_eq!(lineages(&log), [0, 7, 7, 7, 7]);
    log.trim(2);
    assert_eq!(lineages(&log), [7; 5]);
}
