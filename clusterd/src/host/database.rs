//! Stable storage of the replicas of a node: a redb file, and a write-ahead log in front of it.
//!
//! A write returns when its record is in the [`Journal`]. A checkpoint moves all records into redb,
//! in one transaction that also begins the next generation of the journal. It happens at the start,
//! for each snapshot, and when the journal is full. A transaction for each write would cost several
//! pages and their metadata.
//!
//! | table | key | value |
//! |---|---|---|
//! | `GROUP#log` | index | `Entry` |
//! | `GROUP#state` | 0 | `Meta` |
//! | `GROUP#state` | from 1 | the parts of the `Snapshot` |
//! | `journal` | none | generation of the valid records |
//! | `owner` | `node`, `cluster` | the id and the name of the first user |

use std::collections::BTreeMap;
use std::collections::btree_map::Entry::{Occupied, Vacant};
use std::path::{Path, PathBuf};
use std::sync::Mutex;

use prost::Message;
use redb::{ReadableTable, TableDefinition, WriteTransaction};

use super::journal::Journal;
use super::system::random;
use crate::replication::wire::{Entry, Meta, Snapshot};
use crate::replication::{Stored, Write};
use crate::{Error, lock};

const FILE: &str = "replicas.redb";
const JOURNAL_FILE: &str = "replicas.journal";

const GENERATION: TableDefinition<'_, (), u64> = TableDefinition::new("journal");
const OWNER: TableDefinition<'_, &str, &str> = TableDefinition::new("owner");

/// Size of a part of a snapshot, bytes. It leaves room for the header in a page of 1 MiB.
const PART: usize = 1000 << 10;

/// Size of the page cache, bytes. The file is read only at the start.
const CACHE: usize = 16 << 20;

type Table<'a> = TableDefinition<'a, u64, &'static [u8]>;
type Failure = Box<dyn std::error::Error>;

/// A [`Write`] without a snapshot, in the journal.
#[derive(Message)]
struct Record {
    #[prost(string, tag = "1")]
    group: String,
    #[prost(message, required, tag = "2")]
    meta: Meta,
    #[prost(uint64, tag = "3")]
    from: u64,
    #[prost(message, repeated, tag = "4")]
    entries: Vec<Entry>,
}

/// The changes since the last checkpoint.
#[derive(Debug)]
struct Recent {
    journal: Journal,
    /// One write for each group, with the effect of all its records.
    writes: BTreeMap<String, Write>,
}

impl Recent {
    fn add(&mut self, group: String, write: Write) {
        match self.writes.entry(group) {
            Vacant(slot) => drop(slot.insert(write)),
            Occupied(slot) => merge(slot.into_mut(), write),
        }
    }

    fn add_record(&mut self, Record { group, meta, from, entries }: Record) {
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
pub(super) struct Database {
    file: redb::Database,
    path: PathBuf,
    recent: Mutex<Recent>,
}

impl Database {
    /// Opens or creates the files, and locks them. Blocks.
    pub(super) fn open(dir: &Path) -> Result<Self, Error> {
        let path = dir.join(FILE);
        let open = || -> Result<_, Failure> {
            std::fs::create_dir_all(dir)?;
            // redb never opens a file whose creation was interrupted, so the file gets its name
            // afterwards. The lock keeps a second process from replacing it.
            let directory = std::fs::File::open(dir)?;
            directory.try_lock()?;
            let mut builder = redb::Database::builder();
            builder.set_cache_size(CACHE);
            let file = if path.try_exists()? {
                builder.create(&path)?
            } else {
                let new = path.with_extension("new");
                std::fs::File::create(&new)?;
                let file = builder.create(&new)?;
                std::fs::rename(&new, &path)?;
                file
            };
            let recent = Mutex::new(recover(&file, &dir.join(JOURNAL_FILE))?);
            // The new names must survive a power failure, too. A parent may be unreadable.
            directory.sync_all()?;
            directory.unlock()?;
            for parent in dir.canonicalize()?.ancestors().skip(1) {
                let _ = std::fs::File::open(parent).and_then(|parent| parent.sync_all());
            }
            let database = Self { file, path: path.clone(), recent };
            database.checkpoint(&mut lock(&database.recent))?;
            Ok(database)
        };
        open().map_err(|why| {
            let is_used = why.is::<std::fs::TryLockError>()
                || matches!(why.downcast_ref(), Some(redb::DatabaseError::DatabaseAlreadyOpen));
            let used = "another node uses this state_dir: give each one its own".into();
            failed("open", &path, if is_used { &used } else { &why })
        })
    }

    /// Records the `node` or the `cluster` that uses the files, and refuses another one. Blocks.
    pub(super) fn claim(&self, kind: &str, name: &str) -> Result<(), Error> {
        let claim = || -> Result<_, Failure> {
            let transaction = self.file.begin_write()?;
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
        self.try_load(group).map_err(|why| failed("read", &self.path, &why))
    }

    pub(super) fn write(&self, group: &str, write: Write) -> Result<(), Error> {
        self.try_write(group, write).map_err(|why| failed("write", &self.path, &why))
    }

    fn try_load(&self, group: &str) -> Result<Stored, Failure> {
        let mut recent = lock(&self.recent);
        if recent.writes.contains_key(group) {
            self.checkpoint(&mut recent)?;
        }
        // Only a write transaction opens tables that do not exist yet. It is not committed.
        let transaction = self.file.begin_write()?;
        let state = transaction.open_table(Table::new(&format!("{group}#state")))?;
        let meta = state.get(0)?.map(|meta| Meta::decode(meta.value())).transpose()?;
        let mut encoded = Vec::new();
        for part in state.range(1_u64..)? {
            encoded.extend_from_slice(part?.1.value());
        }
        let snapshot = (!encoded.is_empty()).then(|| Snapshot::decode(bytes::Bytes::from(encoded)));
        let mut stored = Stored { meta, snapshot: snapshot.transpose()?, entries: Vec::new() };
        let first = stored.snapshot.as_ref().map_or(0, |snapshot| snapshot.position.index) + 1;
        let log = transaction.open_table(Table::new(&format!("{group}#log")))?;
        for (row, expected) in log.iter()?.zip(first..) {
            let (index, entry) = row?;
            if index.value() != expected {
                return Err(format!("entry {expected} of {group} is missing").into());
            }
            stored.entries.push(Entry::decode(entry.value())?);
        }
        Ok(stored)
    }

    fn try_write(&self, group: &str, write: Write) -> Result<(), Failure> {
        let mut recent = lock(&self.recent);
        if write.snapshot.is_some() {
            recent.add(group.to_owned(), write);
            return self.checkpoint(&mut recent);
        }
        let Write { meta, from, entries, .. } = write;
        let record = Record { group: group.to_owned(), meta, from, entries };
        let payload = record.encode_to_vec();
        recent.add_record(record);
        if !recent.journal.has_room(payload.len()) {
            return self.checkpoint(&mut recent);
        }
        Ok(recent.journal.append(&payload).map_err(|why| format!("{JOURNAL_FILE}: {why}"))?)
    }

    fn checkpoint(&self, recent: &mut Recent) -> Result<(), Failure> {
        // After an error, either generation may be the stored one.
        recent.journal.close();
        let (transaction, generation) = (self.file.begin_write()?, random()?);
        for (group, write) in &recent.writes {
            store(&transaction, group, write)?;
        }
        transaction.open_table(GENERATION)?.insert((), generation)?;
        transaction.commit()?;
        recent.writes.clear();
        recent.journal.restart(generation);
        Ok(())
    }
}

/// Reads the records that the last checkpoint does not contain.
fn recover(file: &redb::Database, path: &Path) -> Result<Recent, Failure> {
    let generation = file.begin_write()?.open_table(GENERATION)?.get(())?.map(|it| it.value());
    let (journal, payloads) =
        Journal::open(path, generation).map_err(|why| format!("{JOURNAL_FILE}: {why}"))?;
    let mut recent = Recent { journal, writes: BTreeMap::new() };
    for payload in payloads {
        recent.add_record(Record::decode(payload)?);
    }
    Ok(recent)
}

fn store(transaction: &WriteTransaction, group: &str, write: &Write) -> Result<(), Failure> {
    let mut state = transaction.open_table(Table::new(&format!("{group}#state")))?;
    let mut log = transaction.open_table(Table::new(&format!("{group}#log")))?;
    state.insert(0, write.meta.encode_to_vec().as_slice())?;
    if let Some(snapshot) = &write.snapshot {
        state.retain_in(1_u64.., |_, _| false)?;
        for (part, key) in snapshot.encode_to_vec().chunks(PART).zip(1_u64..) {
            state.insert(key, part)?;
        }
        log.retain_in(..=snapshot.position.index, |_, _| false)?;
    }
    log.retain_in(write.from.., |_, _| false)?;
    for (entry, index) in write.entries.iter().zip(write.from..) {
        log.insert(index, entry.encode_to_vec().as_slice())?;
    }
    Ok(())
}

fn failed(action: &str, path: &Path, why: &Failure) -> Error {
    Error::Io(format!("cannot {action} {}: {why}", path.display()))
}

#[cfg(test)]
mod tests;
