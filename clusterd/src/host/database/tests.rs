use super::*;
use crate::replication::wire::{Ballot, Position};

fn entries(epoch: u64, count: usize) -> Vec<Entry> {
    vec![Entry { epoch: Ballot { number: epoch, nonce: 0 }, ..Entry::default() }; count]
}

fn snapshot(index: u64, size: usize) -> Option<Snapshot> {
    let position = Position { index, ..Position::default() };
    Some(Snapshot { position, state: vec![7; size].into(), ..Snapshot::default() })
}

#[test]
fn writes_replace_entries_and_snapshots_and_survive_a_restart() {
    let dir = tempfile::tempdir().unwrap();
    let meta = Meta { id: 5, ..Meta::default() };
    let write = |snapshot, from, entries| {
        let database = Database::open(dir.path()).unwrap();
        database.write("a", &Write { meta, snapshot, from, entries }).unwrap();
        drop(database);
        let stored = Database::open(dir.path()).unwrap().load("a").unwrap();
        assert_eq!(stored.meta, Some(meta));
        (stored.snapshot, stored.entries)
    };
    assert_eq!(write(None, 1, entries(1, 5)), (None, entries(1, 5)));
    assert_eq!(write(None, 3, entries(2, 1)).1, [entries(1, 2), entries(2, 1)].concat());
    assert!(write(snapshot(2, PART + 1), 4, vec![]) == (snapshot(2, PART + 1), entries(2, 1)));
    assert_eq!(write(snapshot(9, 3), 10, entries(3, 2)), (snapshot(9, 3), entries(3, 2)));
    let database = Database::open(dir.path()).unwrap();
    assert_eq!(database.load("b").unwrap().meta, None);
    assert!(matches!(Database::open(dir.path()), Err(Error::Io(_))), "the file is locked");
}

#[test]
fn a_damaged_file_is_an_error_and_stays() {
    let dir = tempfile::tempdir().unwrap();
    std::fs::write(dir.path().join(FILE), "not a database").unwrap();
    assert!(matches!(Database::open(dir.path()), Err(Error::Io(why)) if why.contains(FILE)));
    assert_eq!(std::fs::read(dir.path().join(FILE)).unwrap(), b"not a database");
}

#[test]
fn the_first_start_can_be_killed_at_any_time() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join(FILE);
    std::fs::write(path.with_extension("new"), "the rest of an earlier attempt").unwrap();
    std::thread::scope(|scope| {
        let start = scope.spawn(|| Database::open(dir.path()).unwrap());
        while !start.is_finished() && !path.metadata().is_ok_and(|file| file.len() > 0) {
            std::thread::yield_now();
        }
        // A kill at this moment leaves these bytes.
        assert!(std::fs::read(&path).unwrap().starts_with(b"redb"));
    });
}
