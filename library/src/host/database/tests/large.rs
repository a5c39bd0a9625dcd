//! Snapshots in their own files, the removal of a long log, and a disk that is full for a while.

use super::*;

const META: Meta =
    Meta { id: 5, promised: Ballot { number: 0, nonce: 0 }, lineage: 0, committed: 0 };

fn large(index: u64) -> Write {
    Write { meta: META, snapshot: snapshot(index, PART + 1), from: index + 1, entries: vec![] }
}

fn stage_and_write(database: &Database<Volatile>, mut write: Write) -> Result<(), Error> {
    write.snapshot = write.snapshot.map(|it| database.stage("a", it)).transpose()?;
    database.write("a", write)
}

fn snapshot_files(dir: &Volatile) -> Vec<String> {
    dir.names().unwrap().into_iter().filter(|it| it.starts_with("replicas.snapshot-")).collect()
}

fn stored(dir: &Volatile) -> Files {
    dir.after_power_failure(0.0, &mut Rng::with_seed(0))
}

#[test]
fn only_the_file_of_the_last_snapshot_stays() {
    let dir = Volatile::default();
    let database = Database::open_in(dir.clone(), SMALL).unwrap();
    database.stage("a", large(1).snapshot.unwrap()).unwrap();
    for index in [2, 3] {
        stage_and_write(&database, large(index)).unwrap();
        assert!(database.load("a").unwrap().snapshot == large(index).snapshot);
        assert_eq!(snapshot_files(&dir).len(), 1);
    }
    stage_and_write(&database, Write { snapshot: snapshot(4, 9), ..large(4) }).unwrap();
    assert_eq!(snapshot_files(&dir), [""; 0]);
}

#[test]
fn a_snapshot_is_staged_without_the_lock_of_the_other_replicas() {
    let database = Database::open_in(Volatile::default(), SMALL).unwrap();
    let (sender, staged) = std::sync::mpsc::channel();
    std::thread::scope(|scope| {
        let _other_write = lock(&database.recent);
        scope.spawn(|| sender.send(database.stage("a", large(1).snapshot.unwrap())).is_ok());
        let staged = staged.recv_timeout(std::time::Duration::from_secs(60));
        assert!(staged.unwrap().unwrap().state.is_empty());
    });
}

#[test]
fn a_power_failure_leaves_the_old_or_the_new_snapshot_and_one_file() {
    for syncs in 0.. {
        let dir = Volatile::default();
        let database = Database::open_in(dir.clone(), SMALL).unwrap();
        stage_and_write(&database, large(1)).unwrap();
        dir.fail_after(syncs);
        let is_stored = stage_and_write(&database, large(2)).is_ok();
        for share in [0.0, 1.0] {
            let after = Volatile::with(dir.after_power_failure(share, &mut Rng::with_seed(0)));
            let found = Database::open_in(after.clone(), SMALL).unwrap().load("a").unwrap();
            let is_old = !is_stored && found.snapshot == large(1).snapshot;
            assert!(is_old || found.snapshot == large(2).snapshot, "sync {syncs}");
            assert_eq!((found.meta, snapshot_files(&after).len()), (Some(META), 1));
        }
        if is_stored {
            break;
        }
    }
}

#[test]
fn a_missing_short_or_changed_snapshot_costs_only_its_replica() {
    let dir = Volatile::default();
    let database = Database::open_in(dir.clone(), SMALL).unwrap();
    stage_and_write(&database, large(1)).unwrap();
    for (group, from) in [("a", 2), ("b", 1)] {
        let write = Write { meta: META, snapshot: None, from, entries: entries(1, 2, 9) };
        database.write(group, write).unwrap();
    }
    let (files, [_, other], name) = (stored(&dir), content(&database), &snapshot_files(&dir)[0]);
    let whole = &files[name];
    let expected = [Stored::default(), other].map(|it| Stored { is_damaged: true, ..it });
    for damaged in [None, Some(whole[1..].to_vec()), Some([&whole[1..], &[0]].concat())] {
        let mut files = files.clone();
        files.remove(name);
        files.extend(damaged.clone().map(|it| (name.clone(), it)));
        interrupt_each_start(&files, |database| {
            assert!(content(&database) == expected);
            let kept = stored(&database.dir).remove(&format!("{name}.damaged-1"));
            assert!(kept == Some(damaged.clone().unwrap_or_default()));
        });
    }
}

#[test]
#[ignore = "slow"]
fn a_long_log_is_removed_by_several_checkpoints() {
    let database = Database::open_in(Volatile::default(), SMALL).unwrap();
    let rows = || {
        let transaction = begin(lock(&database.recent).file.as_ref().unwrap()).unwrap();
        transaction.open_table(Table::new("a#log")).unwrap().iter().unwrap().count()
    };
    let entries = [entries(1, 1, MAX_REMOVED), entries(1, 3, 9)].concat();
    database.write("a", Write { meta: META, snapshot: None, from: 1, entries }).unwrap();
    let next = Write { meta: META, snapshot: None, from: 5, entries: vec![] };
    for (snapshot, left) in [(snapshot(3, 9), 3), (None, 1)] {
        database.write("a", Write { snapshot, ..next.clone() }).unwrap();
        assert_eq!((database.load("a").unwrap().entries.len(), rows()), (1, left));
    }
}

#[test]
fn a_write_that_fails_at_any_step_succeeds_when_the_disk_has_room_again() {
    let small = Write { meta: META, snapshot: None, from: 1, entries: entries(1, 2, 9) };
    let next = Write { from: 3, ..small.clone() };
    for write in [next.clone(), Write { snapshot: large(1).snapshot, ..next }] {
        let mut model = Model::default();
        [&small, &write].into_iter().for_each(|it| model[0].apply(it.clone()));
        for changes in 0.. {
            let dir = Volatile::default();
            let database = Database::open_in(dir.clone(), SMALL).unwrap();
            database.write("a", small.clone()).unwrap();
            dir.set_room(Some(changes));
            if stage_and_write(&database, write.clone()).is_ok() {
                assert!(changes > 0);
                break;
            }
            assert!(matches!(stage_and_write(&database, write.clone()), Err(Error::Io(_))));
            dir.set_room(None);
            stage_and_write(&database, write.clone()).unwrap();
            assert!(recover(stored(&dir)) == model, "after {changes} changes");
            assert_eq!(snapshot_files(&dir).len(), write.snapshot.iter().len());
        }
    }
}

#[test]
fn a_database_that_is_lost_during_a_failure_is_not_created_again() {
    let dir = Volatile::default();
    let database = Database::open_in(dir.clone(), SMALL).unwrap();
    let write = || database.write("a", Write { snapshot: snapshot(1, 9), ..large(1) });
    dir.set_room(Some(0));
    write().unwrap_err();
    dir.set_room(None);
    dir.remove(FILE).unwrap();
    assert!(write().unwrap_err().to_string().ends_with("it is missing. Restart this node"));
    let other = stored(&{
        let other = Volatile::default();
        Database::open_in(other.clone(), SMALL).unwrap();
        other
    });
    redb::StorageBackend::write(&dir.open(FILE).unwrap(), 0, &other[FILE]).unwrap();
    assert!(write().unwrap_err().to_string().ends_with("it was replaced. Restart this node"));
}

#[test]
fn a_restore_stores_all_groups_or_none_and_replaces_no_state() {
    let seeds = || GROUPS.map(|group| (group.to_owned(), large(1))).to_vec();
    for syncs in 0.. {
        let dir = Volatile::default();
        let database = Database::open_in(dir.clone(), SMALL).unwrap();
        dir.fail_after(syncs);
        let is_stored = database.restore(seeds()).is_ok();
        let database = Database::open_in(Volatile::with(stored(&dir)), SMALL).unwrap();
        let [a, b] = content(&database);
        assert!(a == b && !a.is_damaged && (a.snapshot.is_some() || !is_stored), "sync {syncs}");
        assert_eq!(database.restore(seeds()).is_ok(), a.snapshot.is_none());
        if is_stored {
            break;
        }
    }
}
