//! The real journal and database, with power failures and damaged files.

mod large;

use std::os::unix::fs::PermissionsExt;

use fastrand::Rng;

use super::*;
use crate::captured::warnings;
use crate::host::files::volatile::{Files, Volatile};
use crate::replication::wire::{Ballot, Position, Request};

/// Size of the journal in most tests: seven small records.
const SMALL: usize = 32 << 10;

const GROUPS: [&str; 2] = ["a", "b"];

/// The content of both groups. The disk of the simulation is the model.
type Model = [Stored; 2];

fn entries(epoch: u64, count: usize, size: usize) -> Vec<Entry> {
    let request = Some(Request { command: Some(vec![1; size].into()), ..Request::default() });
    vec![Entry { epoch: Ballot { number: epoch, nonce: 0 }, request, ..Entry::default() }; count]
}

fn snapshot(index: u64, size: usize) -> Option<Snapshot> {
    let position = Position { index, ..Position::default() };
    Some(Snapshot { position, state: vec![7; size].into(), ..Snapshot::default() })
}

fn content(database: &Database<Volatile>) -> Model {
    GROUPS.map(|group| database.load(group).unwrap())
}

fn recover(files: Files) -> Model {
    content(&Database::open_in(Volatile::with(files), SMALL).unwrap())
}

/// Returns a group and its next write. Some have a snapshot, or are too large for the journal.
fn random_write(model: &Model, step: u64, random: &mut Rng) -> (usize, Write) {
    let group = random.usize(..2);
    let covered = model[group].snapshot.as_ref().map_or(0, |it| it.position.index);
    let end = covered + 1 + u64::try_from(model[group].entries.len()).unwrap();
    let new = (step % 12 == 4).then(|| random.u64(covered..end + 2));
    let from = (new.unwrap_or(covered) + 1).max(end.saturating_sub(random.u64(..3)));
    let entries = match step {
        2 => entries(step, 1, SMALL),
        _ => entries(step, random.usize(1..4), random.usize(..900)),
    };
    let meta = Meta { id: 5, committed: step, ..Meta::default() };
    (group, Write { meta, snapshot: new.and_then(|it| snapshot(it, 600)), from, entries })
}

/// Writes until the power fails. Returns the acknowledged content, and that with the last write.
fn write_until_failure(dir: &Volatile, steps: u64) -> [Model; 2] {
    let (mut model, mut random) = (Model::default(), Rng::with_seed(1));
    let Ok(database) = Database::open_in(dir.clone(), SMALL) else { return [model.clone(), model] };
    for step in 1..=steps {
        let (before, (group, write)) = (model.clone(), random_write(&model, step, &mut random));
        model[group].apply(write.clone());
        if database.write(GROUPS[group], write).is_err() {
            return [before, model];
        }
    }
    // The power fails before the files are closed.
    dir.fail_after(0);
    [model.clone(), model]
}

/// The files after a power failure, and their content.
fn files_after(steps: u64) -> (Files, Model) {
    let dir = Volatile::default();
    let [model, _] = write_until_failure(&dir, steps);
    (dir.after_power_failure(0.0, &mut Rng::with_seed(0)), model)
}

#[test]
fn a_shared_record_survives_a_power_failure_and_ends_with_the_node() {
    let dir = Volatile::default();
    let database = Database::open_in(dir.clone(), SMALL).unwrap();
    let (meta, entries) = (Meta { id: 5, ..Meta::default() }, entries(1, 2, 700));
    let record =
        |it: &str| JournalEntry { group: it.into(), meta, from: 1, entries: entries.clone() };
    database.append(GROUPS.map(record).into()).unwrap();
    let found = recover(dir.after_power_failure(0.0, &mut Rng::with_seed(0)));
    assert!(found.iter().all(|it| it.meta == Some(meta) && it.entries == entries));
    database.close();
    assert!(lock(&database.recent).writes.0.is_empty());
}

#[test]
fn acknowledged_writes_are_synced() {
    for steps in [1, 7] {
        let (files, model) = files_after(steps);
        assert!(recover(files) == model, "after {steps} writes");
    }
}

#[test]
#[ignore = "slow"]
fn a_power_failure_at_any_time_loses_no_write_and_no_vote() {
    const STEPS: u64 = 15;
    for syncs in 0.. {
        let (dir, mut random) = (Volatile::default(), Rng::with_seed(0));
        dir.fail_after(syncs);
        let possible = write_until_failure(&dir, STEPS);
        random.seed(syncs.try_into().unwrap());
        for share in [0.0, 0.7, 1.0] {
            let found = recover(dir.after_power_failure(share, &mut random));
            assert!(possible.contains(&found), "sync {syncs}, with {share} of the changes");
        }
        if possible[0].iter().flat_map(|it| it.meta).any(|meta| meta.committed == STEPS) {
            break;
        }
    }
}

/// Whether a group has all that it has acknowledged, on a node that has found damage.
fn is_whole(found: &Stored, model: &Stored) -> bool {
    *found == Stored { is_damaged: true, ..model.clone() }
}

fn is_whole_or_without_vote(found: &Stored, model: &Stored) -> bool {
    is_whole(found, model) || (found.is_damaged && found.meta.is_none_or(|meta| meta.id != 5))
}

/// Returns whether the damage was detected. Otherwise it must be harmless.
fn check_damage(what: &str, files: &Files, name: &str, model: &Model) -> bool {
    let dir = Volatile::with(files.clone());
    let database = Database::open_in(dir.clone(), SMALL);
    let found = content(&database.unwrap_or_else(|why| panic!("{name}, {what}: {why}")));
    if found == *model {
        return false;
    }
    for (stored, model) in found.iter().zip(model) {
        assert!(is_whole_or_without_vote(stored, model), "{name}, {what}: not detected");
    }
    let after = dir.after_power_failure(0.0, &mut Rng::with_seed(0));
    // A database that is valid but has the wrong age stays in use.
    let kept = after.get(&format!("{name}.damaged-1")).or(files.get(name));
    let expected = files.get(name).map_or(&[][..], Vec::as_slice);
    // redb may update its header before it finds the damage.
    let header = if name == FILE { 64 } else { 0 };
    let is_kept = kept.is_some_and(|kept| kept.get(header..) == expected.get(header..));
    assert!(is_kept, "{name}, {what}: the file has changed");
    true
}

/// Changes a bit at each offset, and returns the offsets at which that was detected.
fn change_bits(files: &Files, name: &str, model: &Model, offsets: &[usize]) -> Vec<usize> {
    let is_detected = |offset: &usize| {
        let mut files = files.clone();
        files.get_mut(name).unwrap()[*offset] ^= 1 << (offset % 7);
        check_damage(&format!("byte {offset}"), &files, name, model)
    };
    offsets.iter().copied().filter(is_detected).collect()
}

#[test]
fn a_change_in_any_sector_of_the_journal_is_detected_or_harmless() {
    let (files, model) = files_after(7);
    let last = files[JOURNAL_FILE].chunks(4096).rposition(|it| it[4..12] != [0; 8]).unwrap() * 4096;
    let sectors = (0..SMALL).step_by(512).map(|start| start + start / 512 % 28);
    let offsets: Vec<_> = sectors.chain((last..last + 24).step_by(2)).collect();
    let detected = change_bits(&files, JOURNAL_FILE, &model, &offsets);
    assert!(detected.contains(&0) && detected.contains(&(last + 22)), "{detected:?}");
    assert!(detected.iter().all(|offset| *offset < last + 8192), "{detected:?}");
}

#[test]
fn a_change_in_any_page_of_the_database_is_detected_or_harmless() {
    let (files, model) = files_after(7);
    let is_used = |start: &usize| files[FILE][*start..][..4096] != [0; 4096];
    let pages = (4096..files[FILE].len()).step_by(4096).filter(is_used);
    let header = (0..32).chain((32..320).step_by(12));
    let offsets: Vec<_> = header.chain(pages.flat_map(|start| [start + 2, start + 50])).collect();
    assert!(change_bits(&files, FILE, &model, &offsets).len() > 20);
}

#[test]
fn a_missing_short_blank_or_old_file_is_damage() {
    let (dir, mut random) = (Volatile::with(files_after(7).0), Rng::with_seed(0));
    let (old, (_, mut model)) = (dir.after_power_failure(0.0, &mut random), files_after(7));
    let database = Database::open_in(dir.clone(), SMALL).unwrap();
    let (group, write) = random_write(&model, 8, &mut random);
    model[group].apply(write.clone());
    database.write(GROUPS[group], write).unwrap();
    drop(database);
    let files = dir.after_power_failure(0.0, &mut random);
    for name in [FILE, JOURNAL_FILE] {
        let whole = &files[name];
        let cuts = [0, 100, 4096, 8192, whole.len() / 2, whole.len() - 1];
        let short = cuts.map(|size| Some(whole[..size].to_vec()));
        let others = [None, Some(vec![0; whole.len()]), Some(old[name].clone())];
        for (case, content) in short.into_iter().chain(others).enumerate() {
            let mut files = files.clone();
            files.remove(name);
            files.extend(content.map(|content| (name.to_owned(), content)));
            assert!(check_damage(&format!("case {case}"), &files, name, &model), "{name} {case}");
        }
    }
}

#[test]
fn a_record_that_the_disk_has_dropped_is_damage() {
    let (mut files, model) = files_after(7);
    let unused = files_after(0).0[JOURNAL_FILE][4096..8192].to_vec();
    files.get_mut(JOURNAL_FILE).unwrap()[4096..8192].copy_from_slice(&unused);
    assert!(check_damage("an old block", &files, JOURNAL_FILE, &model));
}

#[test]
fn a_damaged_row_in_a_valid_page_is_detected() {
    let (files, model) = files_after(7);
    let dir = Volatile::with(files);
    let database = Database::open_in(dir.clone(), SMALL).unwrap();
    let transaction = begin(lock(&database.recent).file.as_ref().unwrap()).unwrap();
    let mut row = checksum::encode(&model[0].meta.unwrap());
    *row.last_mut().unwrap() ^= 1;
    transaction.open_table(Table::new("a#state")).unwrap().insert(0, row.as_slice()).unwrap();
    transaction.commit().unwrap();
    assert!(matches!(database.load("a"), Err(Error::Io(_))));
    let found = recover(dir.after_power_failure(0.0, &mut Rng::with_seed(0)));
    assert!(found[0].is_damaged && found[0].meta.is_none() && is_whole(&found[1], &model[1]));
}

/// Files in which both groups have rows and records, and a value of the first one has changed.
fn files_with_a_changed_value(is_closed: bool) -> (Files, Model) {
    let (dir, mut model) = (Volatile::default(), Model::default());
    let database = Database::open_in(dir.clone(), SMALL).unwrap();
    for (from, size) in [(3, 600), (5, 0)] {
        for (group, name) in GROUPS.into_iter().enumerate() {
            let snapshot = snapshot(2, size * (2 - group)).filter(|_| size > 0);
            let meta = Meta { id: 5, committed: from, ..Meta::default() };
            let write = Write { meta, snapshot, from, entries: entries(1, 2, 9) };
            model[group].apply(write.clone());
            database.write(name, write).unwrap();
        }
    }
    let _open = (!is_closed).then_some(database);
    let mut files = dir.after_power_failure(0.0, &mut Rng::with_seed(0));
    let content = files.get_mut(FILE).unwrap();
    let at = content.windows(1200).position(|it| it == [7; 1200]).unwrap();
    content[at + 600] ^= 1;
    (files, model)
}

#[test]
fn a_changed_value_in_the_database_costs_only_its_group() {
    for is_closed in [false, true] {
        let (files, model) = files_with_a_changed_value(is_closed);
        let dir = Volatile::with(files);
        for _ in 0..2 {
            let [a, b] = content(&Database::open_in(dir.clone(), SMALL).unwrap());
            assert!(is_whole(&a, &Stored::default()) && is_whole(&b, &model[1]), "{a:?} {b:?}");
        }
    }
}

#[test]
fn a_salvage_returns_no_vote_after_a_power_failure_or_with_a_damaged_journal() {
    let (mut files, model) = files_with_a_changed_value(false);
    interrupt_each_start(&files, |database| {
        let [a, b] = content(&database);
        assert!(a.meta.is_none() && is_whole_or_without_vote(&b, &model[1]));
    });
    files.get_mut(JOURNAL_FILE).unwrap()[2 * 4096 + 22] ^= 1;
    let [a, b] = recover(files);
    assert!(a.meta.is_none() && b.meta.unwrap().id != 5 && b.snapshot == model[1].snapshot);
}

#[test]
fn a_group_that_lacks_its_last_row_is_not_salvaged() {
    let (files, model) = files_after(7);
    let dir = Volatile::with(files);
    let database = Database::open_in(dir.clone(), SMALL).unwrap();
    let transaction = begin(lock(&database.recent).file.as_ref().unwrap()).unwrap();
    transaction.open_table(Table::new("a#state")).unwrap().insert(0, &[0xfd][..]).unwrap();
    transaction.open_table(Table::new("b#log")).unwrap().pop_last().unwrap().unwrap();
    transaction.commit().unwrap();
    let found = recover(dir.after_power_failure(0.0, &mut Rng::with_seed(0)));
    assert!(model[1].meta.is_some() && found.iter().all(|stored| stored.meta.is_none()));
}

/// Lets the power fail at each step of a start, and passes the result of the next one to `check`.
fn interrupt_each_start(files: &Files, check: impl Fn(Database<Volatile>)) {
    for syncs in 0.. {
        let dir = Volatile::with(files.clone());
        dir.fail_after(syncs);
        let has_started = Database::open_in(dir.clone(), SMALL).is_ok();
        let after = dir.after_power_failure(0.5, &mut Rng::with_seed(syncs.try_into().unwrap()));
        check(Database::open_in(Volatile::with(after), SMALL).unwrap());
        if has_started {
            break;
        }
    }
}

#[test]
fn a_power_failure_during_the_recovery_does_not_return_the_vote() {
    let (whole, _) = files_after(7);
    let (_, before) = files_after(4);
    for (name, offset) in [(JOURNAL_FILE, 4096 + 22), (FILE, 0)] {
        let mut files = whole.clone();
        files.get_mut(name).unwrap()[offset] ^= 1;
        interrupt_each_start(&files, |database| {
            for (found, before) in content(&database).into_iter().zip(&before) {
                assert!(found.is_damaged && found.meta.is_none_or(|meta| meta.id != 5));
                assert!(name == FILE || found.entries == before.entries, "the checkpoint is kept");
            }
        });
    }
}

/// The files of node 1 in `tests/release-0.4`.
fn files_of_release_0_4() -> Files {
    let dir = tempfile::tempdir().unwrap();
    let archive = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/release-0.4/state.tar.gz");
    let mut tar = std::process::Command::new("tar");
    assert!(tar.args(["-xzf", archive]).current_dir(&dir).status().unwrap().success());
    let read = |name: &str| std::fs::read(dir.path().join("1").join(name)).unwrap();
    [FILE, JOURNAL_FILE].map(|name| (name.to_owned(), read(name))).into()
}

const WORDS: &str = "clusterd/1/tests/map/words";

#[test]
fn the_migration_from_release_0_4_survives_power_failures_and_detects_damage() {
    let files = files_of_release_0_4();
    let open =
        |files| Database::open_in(Volatile::with(files), SMALL).unwrap().load(WORDS).unwrap();
    let expected = open(files.clone());
    assert!(!expected.is_damaged && expected.snapshot.is_some() && !expected.entries.is_empty());
    interrupt_each_start(&files, |database| assert!(database.load(WORDS).unwrap() == expected));
    let journal = &files[JOURNAL_FILE];
    let last = journal.chunks(4096).rposition(|it| it[..8] == journal[..8]).unwrap() * 4096;
    let flipped = |offset: usize| {
        let mut journal = journal.clone();
        journal[offset] ^= 1;
        journal
    };
    for damaged in [Vec::new(), journal[..last].to_vec(), flipped(20), flipped(last + 20)] {
        let mut files = files.clone();
        files.insert(JOURNAL_FILE.to_owned(), damaged);
        let found = open(files);
        assert!(found.is_damaged && found.meta.unwrap().id != expected.meta.unwrap().id);
    }
}

#[test]
fn real_files_are_private_and_locked_and_survive_a_restart() {
    let parent = tempfile::tempdir().unwrap();
    let (dir, meta) = (parent.path().join("new/state"), Meta { id: 5, ..Meta::default() });
    let write = Write { meta, snapshot: snapshot(2, PART + 1), from: 3, entries: entries(1, 2, 9) };
    let mut model = Stored::default();
    model.apply(write.clone());
    Database::open(&dir).unwrap().write("a", write).unwrap();
    let mode = |name| dir.join(name).metadata().unwrap().permissions().mode() & 0o777;
    assert_eq!([mode(""), mode(FILE), mode(JOURNAL_FILE)], [0o700, 0o600, 0o600]);
    let database = Database::open(&dir).unwrap();
    assert!(database.load("a").unwrap() == model);
    assert!(matches!(Database::open(&dir), Err(Unopened::InUse(_))));
    assert!(offline::read_state_dir(&dir).unwrap_err().to_string().contains("stop it first"));
}

#[test]
fn files_belong_to_their_first_user() {
    let database = Database::open_in(Volatile::default(), SMALL).unwrap();
    let claims = [("node", "1"), ("cluster", "2"), ("node", "2"), ("node", "1")];
    assert_eq!(
        claims.map(|(kind, name)| database.claim(kind, name).is_ok()),
        [true, true, false, true]
    );
}

#[test]
fn a_snapshot_replaces_the_entries_of_the_journal_that_it_covers() {
    let (database, meta) =
        (Database::open_in(Volatile::default(), SMALL).unwrap(), Meta::default());
    database
        .write("a", Write { meta, snapshot: None, from: 1, entries: entries(1, 3, 9) })
        .unwrap();
    database
        .write("a", Write { meta, snapshot: snapshot(2, 9), from: 4, entries: vec![] })
        .unwrap();
    assert_eq!(database.load("a").unwrap().entries, entries(1, 1, 9));
}

#[test]
fn a_start_logs_the_damage_and_the_files_that_are_kept() {
    let (mut files, _) = files_after(1);
    files.insert("notes.damaged-1".to_owned(), Vec::new());
    assert_eq!(warnings(|| drop(recover(files.clone()))), "");
    files.remove(JOURNAL_FILE);
    let log = warnings(|| drop(recover(files)));
    assert!(log.contains("replicas.journal is damaged: it is missing"), "{log}");
    assert!(log.contains("keeps damaged files: replicas.journal.damaged-1. "), "{log}");
}

#[test]
fn a_failed_sync_of_the_directory_is_an_error() {
    let parent = tempfile::tempdir().unwrap();
    assert!(StateDir(parent.path().join("removed")).sync().is_err());
}

#[test]
fn each_state_that_a_recovery_replaces_stays_readable() {
    use super::offline::{read_state_dir, write_state_dir};
    let (dir, meta) = (tempfile::tempdir().unwrap(), Meta { id: 5, ..Meta::default() });
    let seeds = |group: &str, index| {
        let snapshot = snapshot(index, PART + 1);
        vec![(
            group.to_owned(),
            Write { meta, snapshot, from: index + 1, entries: entries(1, 2, 9) },
        )]
    };
    write_state_dir(dir.path(), seeds("a", 2), false).unwrap();
    assert!(matches!(write_state_dir(dir.path(), seeds("b", 2), false), Err(Error::Invalid(_))));
    for (number, group) in [(1, "a"), (2, "b")] {
        let before = read_state_dir(dir.path()).unwrap();
        write_state_dir(dir.path(), seeds(group, 7), true).unwrap();
        assert!(read_state_dir(&dir.path().join(format!("set-aside-{number}"))).unwrap() == before);
        assert!(read_state_dir(dir.path()).unwrap().keys().eq([group]));
    }
}

#[test]
fn a_write_fails_after_a_file_has_lost_its_name() {
    for name in [FILE, JOURNAL_FILE] {
        let dir = tempfile::tempdir().unwrap();
        let database = Database::open(dir.path()).unwrap();
        let (meta, entries) = (Meta::default(), entries(1, 2, 9));
        let write = Write { meta, snapshot: None, from: 1, entries };
        database.write("a", write.clone()).unwrap();
        std::fs::copy(dir.path().join(name), dir.path().join("copy")).unwrap();
        std::fs::rename(dir.path().join("copy"), dir.path().join(name)).unwrap();
        let why = database.write("a", write).unwrap_err().to_string();
        assert!(why.contains("removed or replaced") && !database.has_files(), "{why}");
    }
}
