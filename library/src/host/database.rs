//! Stable storage of the replicas of a node: a redb file, and a write-ahead log in front of it.
//!
//! A write returns when its record is in the [`Journal`]. A checkpoint moves all records into redb,
//! in one transaction that also begins the next generation of the journal. It happens at the start,
//! for each snapshot, and when the journal is full. A transaction for each write would cost several
//! pages and their metadata. Large snapshots have their own files ([`snapshots`]).
//!
//! redb refuses all access after an I/O error. So a failed checkpoint closes the file and keeps its
//! records in memory, and the next one opens the file again.
//!
//! | table | key | value |
//! |---|---|---|
//! | `GROUP#log` | index | `Entry` |
//! | `GROUP#state` | 0 | `Meta` |
//! | `GROUP#state` | from 1 | the parts of the `Snapshot` |
//! | `obsolete` | `GROUP` | index of the snapshot, while the log still has entries up to it |
//! | `seals`, `lost` | `GROUP` | see [`salvage`] |
//! | `journal` | 0 | generation of the valid records |
//! | `owner` | `node`, `cluster` | the id and the name of the first user |
//!
//! redb has a checksum for each page, and the rows of a group have their own. Release 0.4 had
//! another type of key in `journal`, so it refuses these files and cannot overlook their records.

mod discarded;
mod freeing;
pub(super) mod offline;
mod recovery;
mod salvage;
pub(super) mod sharing;
mod snapshots;

use std::collections::BTreeMap;
use std::collections::btree_map::Entry::{Occupied, Vacant};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Mutex;

use bytes::Bytes;
use prost::Message;
use redb::{
    ReadTransaction, ReadableDatabase, ReadableTable, TableDefinition, TableError, TableHandle,
    WriteTransaction,
};

use self::recovery::Opened;
use self::salvage::{LOST, SEALS, seal};
use self::snapshots::Snapshots;
use super::files::{Directory, StateDir};
use super::journal::{CAPACITY, Journal, NO_GENERATION};
use super::opening::Unopened;
use super::random::random;
use crate::replication::Seeds;
use crate::replication::wire::{Entry, Meta, Snapshot};
use crate::replication::{Stored, Write};
use crate::{Error, checksum, lock};

const FILE: &str = "replicas.redb";
const JOURNAL_FILE: &str = "replicas.journal";
const LOCK_FILE: &str = "replicas.lock";

const GENERATION: TableDefinition<'_, u8, u64> = TableDefinition::new("journal");
const OWNER: TableDefinition<'_, &str, &str> = TableDefinition::new("owner");
const OBSOLETE: TableDefinition<'_, &str, u64> = TableDefinition::new("obsolete");

/// Size of a part of a snapshot, bytes. It leaves room for the header in a page of 1 MiB. A larger
/// snapshot is staged in a file.
const PART: usize = 1000 << 10;

/// Maximum size of the obsolete entries of a group that one checkpoint removes, bytes. The log of a
/// large state is as large, and all replicas of the node would wait for its removal.
const MAX_REMOVED: usize = 2 * CAPACITY;

/// Size of the page cache, bytes. The file is read only at the start.
const CACHE: usize = 16 << 20;

type Table<'a> = TableDefinition<'a, u64, &'static [u8]>;
type Failure = Box<dyn std::error::Error>;

/// The content of the database is not what was written.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
struct Damaged(String);

/// A [`Write`] without a snapshot, in the journal.
#[derive(Message)]
pub(super) struct JournalEntry {
    #[prost(string, tag = "1")]
    group: String,
    #[prost(message, required, tag = "2")]
    meta: Meta,
    #[prost(uint64, tag = "3")]
    from: u64,
    #[prost(message, repeated, tag = "4")]
    entries: Vec<Entry>,
}

impl JournalEntry {
    pub(super) fn new(group: &str, Write { meta, from, entries, .. }: Write) -> Self {
        Self { group: group.to_owned(), meta, from, entries }
    }
}

/// The files, and the changes since the last checkpoint.
#[derive(Debug)]
struct Recent {
    /// `None` after a failed checkpoint.
    file: Option<redb::Database>,
    journal: Journal,
    writes: Writes,
    /// The groups that the next checkpoint removes, with their records.
    discarded: Vec<String>,
    /// Whether the journal has a record that release 0.5 refuses.
    is_shared: bool,
}

/// One write for each group, with the effect of all its records.
#[derive(Debug, Default)]
struct Writes(BTreeMap<String, Write>);

impl Writes {
    fn add(&mut self, group: String, write: Write) {
        match self.0.entry(group) {
            Vacant(slot) => drop(slot.insert(write)),
            Occupied(slot) => merge(slot.into_mut(), write),
        }
    }

    fn add_record(&mut self, JournalEntry { group, meta, from, entries }: JournalEntry) {
        self.add(group, Write { meta, snapshot: None, from, entries });
    }
}

/// Adds the effect of a later write.
fn merge(write: &mut Write, later: Write) {
    let count = |from: u64, to: u64| usize::try_from(to.saturating_sub(from)).unwrap_or(usize::MAX);
    write.meta = later.meta;
    write.entries.truncate(count(write.from, later.from));
    write.from = write.from.min(later.from);
    if let Some(snapshot) = later.snapshot {
        let first = write.from.max(snapshot.position.index + 1);
        write.entries.drain(..count(write.from, first).min(write.entries.len()));
        (write.from, write.snapshot) = (first, Some(snapshot));
    }
    write.entries.extend(later.entries);
}

#[derive(Debug)]
pub(super) struct Database<D = StateDir> {
    dir: D,
    path: PathBuf,
    recent: Mutex<Recent>,
    snapshots: Snapshots,
    /// The device and the inode of the database and the journal, as this node has opened them.
    inodes: Option<[(u64, u64); 2]>,
    /// The lock of redb would not do: its file can be closed or replaced.
    _lock: Option<std::fs::File>,
}

impl Database {
    /// Opens or creates the files, and locks them. Blocks.
    pub(super) fn open(path: &Path) -> Result<Self, Unopened> {
        let open = || -> Result<_, Failure> {
            let dir = StateDir(path.to_owned());
            dir.prepare()?;
            let lock = dir.open_file(LOCK_FILE)?;
            lock.try_lock()?;
            let database = Self::open_in(dir, CAPACITY)?;
            let database = Self { _lock: Some(lock), inodes: inodes(path), ..database };
            database.dir.evict_from_cache(JOURNAL_FILE);
            Ok(database)
        };
        open().map_err(|why| {
            let is_used = why.is::<std::fs::TryLockError>()
                || matches!(why.downcast_ref(), Some(redb::DatabaseError::DatabaseAlreadyOpen));
            let error = |why: Failure| failed("open", &path.join(FILE), &why);
            let used = "another node uses this state_dir: give each one its own";
            if is_used { Unopened::InUse(error(used.into())) } else { Unopened::Failed(error(why)) }
        })
    }
}

impl<D: Directory> Database<D> {
    /// The journal has `capacity` bytes.
    fn open_in(dir: D, capacity: usize) -> Result<Self, Failure> {
        let Opened { file, journal, writes, snapshots, discarded } =
            recovery::open(&dir, capacity)?;
        let recent =
            Mutex::new(Recent { file: Some(file), journal, writes, discarded, is_shared: false });
        let path = dir.path().join(FILE);
        let database = Self { path, dir, recent, snapshots, inodes: None, _lock: None };
        database.checkpoint(&mut lock(&database.recent))?;
        Ok(database)
    }

    /// Records the `node` or the `cluster` that uses the files, and refuses another one. Blocks.
    pub(super) fn claim(&self, kind: &str, name: &str) -> Result<(), Error> {
        let claim = || -> Result<_, Failure> {
            let transaction = begin(self.file(&mut lock(&self.recent))?)?;
            let owner =
                transaction.open_table(OWNER)?.insert(kind, name)?.map(|it| it.value().into());
            if owner.is_none() {
                transaction.commit()?;
            }
            Ok(owner)
        };
        let owner: Option<String> = claim().map_err(|why| failed("write", &self.path, &why))?;
        owner.filter(|owner| owner != name).map_or(Ok(()), |owner| {
            let (path, owner) = (self.path.display(), text::printable(&owner));
            Err(Error::Invalid(format!(
                "{path} belongs to {kind} {owner}, not {name}: use another or an empty state_dir"
            )))
        })
    }

    pub(super) fn load(&self, group: &str) -> Result<Stored, Error> {
        let load = || -> Result<_, Failure> {
            let is_damaged = !self.dir.damaged()?.is_empty();
            Ok(Stored { is_damaged, ..self.try_load(group)? })
        };
        load().map_err(|why| failed("read", &self.path, &why))
    }

    /// The groups that had a snapshot or a log at the last checkpoint. Blocks.
    pub(super) fn stored_groups(&self) -> Result<Vec<String>, Error> {
        let list = || -> Result<_, Failure> {
            let mut recent = lock(&self.recent);
            let (transaction, mut stored) = (begin(self.file(&mut recent)?)?, Vec::new());
            for group in groups(&transaction)? {
                let open = |table| transaction.open_table(Table::new(&format!("{group}#{table}")));
                let has_state = open("state")?.get(1)?.is_some() || open("log")?.first()?.is_some();
                stored.extend(has_state.then_some(group));
            }
            Ok(stored)
        };
        list().map_err(|why| failed("read", &self.path, &why))
    }

    pub(super) fn write(&self, group: &str, write: Write) -> Result<(), Error> {
        self.confirm(self.try_write(group, write))
    }

    /// Stores several writes with one sync. Blocks.
    pub(super) fn write_all(&self, records: Vec<JournalEntry>) -> Result<(), Error> {
        self.confirm(self.append(records))
    }

    fn confirm(&self, result: Result<(), Failure>) -> Result<(), Error> {
        result.map_err(|why| failed("write", &self.path, &why))?;
        let gone = "it was removed or replaced, and lacks acknowledged writes. Restart this node";
        if self.has_files() { Ok(()) } else { Err(failed("write", &self.path, &gone.into())) }
    }

    /// A write to an open file succeeds also after that has lost its name. Blocks.
    pub(super) fn has_files(&self) -> bool {
        self.inodes.is_none() || self.inodes == inodes(self.dir.path())
    }

    /// Moves a large state into a file. Blocks, and delays no other call.
    pub(super) fn stage(&self, group: &str, snapshot: Snapshot) -> Result<Snapshot, Error> {
        if snapshot.state.len() <= PART {
            return Ok(snapshot);
        }
        let file = self.snapshots.write(&self.dir, group, &snapshot.state);
        let file = file.map_err(|why| failed("write a snapshot in", self.dir.path(), &why))?;
        Ok(Snapshot { state: Bytes::new(), file: Some(file), ..snapshot })
    }

    /// Stores all seeds or none, in a database without a state. Blocks.
    pub(super) fn restore(&self, seeds: Seeds) -> Result<(), Error> {
        self.check_is_empty()?;
        self.replace(seeds, false)
    }

    fn check_is_empty(&self) -> Result<(), Error> {
        if self.stored_groups()?.is_empty() {
            return Ok(());
        }
        Err(Error::Invalid(format!(
            "{} has a state already: use start, or restore into an empty state_dir",
            self.dir.path().display()
        )))
    }

    /// Replaces all groups in one transaction. Call it before the first write.
    fn replace(&self, mut seeds: Seeds, forgets_owner: bool) -> Result<(), Error> {
        for (group, write) in &mut seeds {
            write.snapshot = write.snapshot.take().map(|it| self.stage(group, it)).transpose()?;
        }
        let mut recent = lock(&self.recent);
        let mut replace = || -> Result<(), Failure> {
            let transaction = begin(self.file(&mut recent)?)?;
            groups(&transaction)?.iter().try_for_each(|group| discard(&transaction, group))?;
            seeds.iter().try_for_each(|(group, write)| store(&transaction, group, write))?;
            if forgets_owner {
                transaction.delete_table(OWNER)?;
            }
            Ok(transaction.commit()?)
        };
        let result = replace();
        result.inspect_err(|_| recent.file = None).map_err(|why| failed("write", &self.path, &why))
    }

    fn file<'a>(&self, recent: &'a mut Recent) -> Result<&'a redb::Database, Failure> {
        let file = match recent.file.take() {
            Some(file) => file,
            None => recovery::reopen(&self.dir, &mut recent.journal)?,
        };
        Ok(recent.file.insert(file))
    }

    /// Reads without the lock.
    fn try_load(&self, group: &str) -> Result<Stored, Failure> {
        let mut recent = lock(&self.recent);
        if recent.writes.0.contains_key(group) {
            self.checkpoint(&mut recent)?;
        }
        let transaction = self.file(&mut recent)?.begin_read()?;
        drop(recent);
        let mut stored = load_committed(&transaction, group)?;
        if let Some(snapshot) = &mut stored.snapshot
            && let Some(file) = snapshot.file.take()
        {
            let mut state = Vec::with_capacity(file.size.try_into()?);
            snapshots::read(&self.dir, file, |part| state.extend_from_slice(part))?;
            snapshot.state = state.into();
        }
        Ok(stored)
    }

    fn try_write(&self, group: &str, write: Write) -> Result<(), Failure> {
        if let Some(Snapshot { file, .. }) = write.snapshot {
            let mut recent = lock(&self.recent);
            recent.writes.add(group.to_owned(), write);
            self.checkpoint(&mut recent)?;
            drop(recent);
            self.snapshots.keep_only(&self.dir, group, file);
            return Ok(());
        }
        self.append(vec![JournalEntry::new(group, write)])
    }

    /// Lets an earlier release open the files of a node that has left. Blocks.
    pub(super) fn close(&self) {
        let mut recent = lock(&self.recent);
        if recent.is_shared {
            // After a failure, the journal still has the records.
            let _ = self.checkpoint(&mut recent);
        }
    }

    fn append(&self, records: Vec<JournalEntry>) -> Result<(), Failure> {
        let (payload, mut recent) = (sharing::encode(&records), lock(&self.recent));
        recent.is_shared |= records.len() > 1;
        records.into_iter().for_each(|record| recent.writes.add_record(record));
        if !recent.journal.has_room(payload.len()) {
            return self.checkpoint(&mut recent);
        }
        Ok(recent.journal.append(&payload).map_err(|why| format!("{JOURNAL_FILE}: {why}"))?)
    }

    fn checkpoint(&self, recent: &mut Recent) -> Result<(), Failure> {
        self.try_checkpoint(recent).inspect_err(|_| recent.file = None)
    }

    fn try_checkpoint(&self, recent: &mut Recent) -> Result<(), Failure> {
        let transaction = begin(self.file(recent)?)?;
        let generation = random()?.max(NO_GENERATION + 1);
        let in_journal = |why| format!("{JOURNAL_FILE}: {why}");
        recent.journal.announce(generation).map_err(in_journal)?;
        for (group, write) in &recent.writes.0 {
            store(&transaction, group, write)?;
        }
        for group in &recent.discarded {
            discard(&transaction, group)?;
        }
        transaction.open_table(GENERATION)?.insert(0, generation)?;
        transaction.commit()?;
        recent.writes.0.clear();
        recent.discarded.clear();
        recent.is_shared = false;
        Ok(recent.journal.restart(generation).map_err(in_journal)?)
    }
}

fn inodes(dir: &Path) -> Option<[(u64, u64); 2]> {
    let inode = |name| dir.join(name).metadata().ok().map(|it| (it.dev(), it.ino()));
    Some([inode(FILE)?, inode(JOURNAL_FILE)?])
}

/// With a commit in one phase, redb would take a damaged page for a torn write, and return to the
/// previous commit.
fn begin(file: &redb::Database) -> Result<WriteTransaction, Failure> {
    let mut transaction = file.begin_write()?;
    transaction.set_two_phase_commit(true);
    Ok(transaction)
}

fn groups(transaction: &WriteTransaction) -> Result<Vec<String>, Failure> {
    let tables = transaction.list_tables()?;
    Ok(tables.filter_map(|it| it.name().strip_suffix("#state").map(str::to_owned)).collect())
}

fn load(transaction: &WriteTransaction, group: &str) -> Result<Stored, Failure> {
    let open = |table| transaction.open_table(Table::new(&format!("{group}#{table}")));
    decode(&open("state")?, &open("log")?, group)
}

fn load_committed(transaction: &ReadTransaction, group: &str) -> Result<Stored, Failure> {
    let open = |table| transaction.open_table(Table::new(&format!("{group}#{table}")));
    match open("state") {
        Err(TableError::TableDoesNotExist(_)) => Ok(Stored::default()),
        state => decode(&state?, &open("log")?, group),
    }
}

fn decode<T>(state: &T, log: &T, group: &str) -> Result<Stored, Failure>
where
    T: ReadableTable<u64, &'static [u8]>,
{
    let damaged = |what: &str| Damaged(format!("{what} of {group} is invalid"));
    let mut stored = Stored::default();
    if let Some(row) = state.get(0)? {
        let meta = checksum::decode_stored(Bytes::copy_from_slice(row.value()));
        stored.meta = Some(meta.ok_or_else(|| damaged("the vote"))?);
    }
    let mut encoded = Vec::new();
    for part in state.range(1_u64..)? {
        encoded.extend_from_slice(part?.1.value());
    }
    if !encoded.is_empty() {
        let snapshot = checksum::decode_stored::<Snapshot>(encoded.into());
        stored.snapshot = Some(snapshot.ok_or_else(|| damaged("the snapshot"))?);
    }
    let first = stored.snapshot.as_ref().map_or(0, |snapshot| snapshot.position.index) + 1;
    for (row, expected) in log.range(first..)?.zip(first..) {
        let (index, entry) = row?;
        let entry = checksum::decode_stored(Bytes::copy_from_slice(entry.value()));
        let entry = entry.filter(|_| index.value() == expected);
        stored.entries.push(entry.ok_or_else(|| damaged(&format!("entry {expected}")))?);
    }
    Ok(stored)
}

fn store(transaction: &WriteTransaction, group: &str, write: &Write) -> Result<(), Failure> {
    let mut state = transaction.open_table(Table::new(&format!("{group}#state")))?;
    let mut log = transaction.open_table(Table::new(&format!("{group}#log")))?;
    let mut obsolete = transaction.open_table(OBSOLETE)?;
    state.insert(0, checksum::encode(&write.meta).as_slice())?;
    transaction.open_table(SEALS)?.insert(group, seal(write))?;
    if let Some(snapshot) = &write.snapshot {
        state.retain_in(1_u64.., |_, _| false)?;
        for (part, key) in checksum::encode(snapshot).chunks(PART).zip(1_u64..) {
            state.insert(key, part)?;
        }
        obsolete.insert(group, snapshot.position.index)?;
    }
    let covered = obsolete.get(group)?.map(|it| it.value());
    if let Some(covered) = covered
        && remove_oldest(&mut log, covered)?
    {
        obsolete.remove(group)?;
    }
    log.retain_in(write.from.., |_, _| false)?;
    for (entry, index) in write.entries.iter().zip(write.from..) {
        log.insert(index, checksum::encode(entry).as_slice())?;
    }
    Ok(())
}

fn discard(transaction: &WriteTransaction, group: &str) -> Result<(), Failure> {
    for table in ["state", "log"] {
        transaction.delete_table(Table::new(&format!("{group}#{table}")))?;
    }
    transaction.open_table(OBSOLETE)?.remove(group)?;
    transaction.open_table(SEALS)?.remove(group)?;
    transaction.open_table(LOST)?.remove(group)?;
    Ok(())
}

/// Removes some of the entries up to index `covered`. Returns whether those were all.
fn remove_oldest(
    log: &mut redb::Table<'_, u64, &'static [u8]>,
    covered: u64,
) -> Result<bool, Failure> {
    let (mut last, mut size) = (covered, 0);
    for row in log.range(..=covered)? {
        let (index, entry) = row?;
        size += entry.value().len();
        if size >= MAX_REMOVED {
            last = index.value();
            break;
        }
    }
    log.retain_in(..=last, |_, _| false)?;
    Ok(last == covered)
}

fn failed(action: &str, path: &Path, why: &Failure) -> Error {
    Error::Io(format!("cannot {action} {}: {why}", path.display()))
}

#[cfg(test)]
mod tests;
