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
