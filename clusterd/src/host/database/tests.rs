use super::*;
use crate::host::journal::CAPACITY;
use crate::replication::wire::{Ballot, Position, Request};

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
        database.write("a", Write { meta, snapshot, from, entries }).unwrap();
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

/// The files as a power failure would leave them.
fn copy_of(dir: &Path) -> tempfile::TempDir {
    let copy = tempfile::tempdir().unwrap();
    for name in [FILE, JOURNAL_FILE] {
        std::fs::copy(dir.join(name), copy.path().join(name)).unwrap();
    }
    copy
}

/// The disk of the simulation is the model.
#[test]
fn random_writes_to_two_groups_survive_a_crash() {
    let (dir, mut random) = (tempfile::tempdir().unwrap(), fastrand::Rng::with_seed(1));
    let database = Database::open(dir.path()).unwrap();
    let mut models = [("a", Stored::default()), ("b", Stored::default())];
    for step in 1..=120 {
        let (group, model) = &mut models[random.usize(..2)];
        let covered = model.snapshot.as_ref().map_or(0, |it| it.position.index);
        let end = covered + 1 + u64::try_from(model.entries.len()).unwrap();
        let new = (step % 9 == 0).then(|| random.u64(covered..end + 2));
        let first = new.unwrap_or(covered) + 1;
        let from = first.max(end.saturating_sub(random.u64(..3)));
        let mut entries = entries(step, random.usize(..5));
        if step == 50 {
            let command = Some(vec![1; CAPACITY].into());
            let request = Some(Request { command, ..Request::default() });
            entries.push(Entry { request, ..Entry::default() });
        }
        let meta = Meta { id: step, ..Meta::default() };
        let write = Write { meta, snapshot: new.and_then(|it| snapshot(it, 3)), from, entries };
        model.apply(write.clone());
        database.write(group, write).unwrap();
        if step % 13 == 0 {
            let copy = copy_of(dir.path());
            let recovered = Database::open(copy.path()).unwrap();
            for (group, model) in &models {
                assert!(recovered.load(group).unwrap() == *model, "{group} after {step}");
            }
        }
    }
    assert!(models.iter().all(|(group, model)| database.load(group).unwrap() == *model));
}

#[test]
fn only_the_last_record_of_the_journal_may_be_damaged() {
    let dir = tempfile::tempdir().unwrap();
    let database = Database::open(dir.path()).unwrap();
    for from in 1..=3 {
        let write = Write { meta: Meta::default(), snapshot: None, from, entries: entries(1, 1) };
        database.write("a", write).unwrap();
    }
    let load_after = |damage: fn(&Path)| {
        let copy = copy_of(dir.path());
        damage(&copy.path().join(JOURNAL_FILE));
        let stored = Database::open(copy.path()).and_then(|it| it.load("a"));
        stored.map(|it| it.entries.len()).map_err(|why| why.to_string())
    };
    assert_eq!(load_after(|_| {}), Ok(3));
    assert_eq!(load_after(damage_record::<2>), Ok(2));
    assert!(load_after(damage_record::<1>).unwrap_err().ends_with("at byte 4096 is damaged"));
    let missing = load_after(|path| std::fs::remove_file(path).unwrap());
    assert!(missing.unwrap_err().contains(JOURNAL_FILE));
}

fn damage_record<const NUMBER: usize>(path: &Path) {
    let mut content = std::fs::read(path).unwrap();
    content[NUMBER * 4096 + 18] ^= 1;
    std::fs::write(path, content).unwrap();
}
