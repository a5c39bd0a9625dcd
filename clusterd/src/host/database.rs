//! Stable storage of the replicas of a node: one redb file, with two tables for each replica.
//!
//! | table | key | value |
//! |---|---|---|
//! | `GROUP#log` | index | `Entry` |
//! | `GROUP#state` | 0 | `Meta` |
//! | `GROUP#state` | from 1 | the parts of the `Snapshot` |
//!
//! Each write is one transaction, which returns after `fsync`.

use std::path::{Path, PathBuf};

use prost::Message;
use redb::{ReadableTable, TableDefinition};

use crate::Error;
use crate::replication::wire::{Entry, Meta, Snapshot};
use crate::replication::{Stored, Write};

const FILE: &str = "replicas.redb";

/// Size of a part of a snapshot, bytes. It leaves room for the header in a page of 1 MiB.
const PART: usize = 1000 << 10;

/// Size of the page cache, bytes. The file is read only at the start.
const CACHE: usize = 16 << 20;

type Table<'a> = TableDefinition<'a, u64, &'static [u8]>;
type Failure = Box<dyn std::error::Error>;

#[derive(Debug)]
pub(super) struct Database {
    file: redb::Database,
    path: PathBuf,
}

impl Database {
    /// Opens or creates the file, and locks it. Blocks.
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
            // The new names must survive a power failure, too. A parent may be unreadable.
            directory.sync_all()?;
            directory.unlock()?;
            for parent in dir.canonicalize()?.ancestors().skip(1) {
                let _ = std::fs::File::open(parent).and_then(|parent| parent.sync_all());
            }
            Ok(file)
        };
        let file = open().map_err(|why| failed("open", &path, &why))?;
        Ok(Self { file, path })
    }

    pub(super) fn load(&self, group: &str) -> Result<Stored, Error> {
        self.try_load(group).map_err(|why| failed("read", &self.path, &why))
    }

    pub(super) fn write(&self, group: &str, write: &Write) -> Result<(), Error> {
        self.try_write(group, write).map_err(|why| failed("write", &self.path, &why))
    }

    fn try_load(&self, group: &str) -> Result<Stored, Failure> {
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

    fn try_write(&self, group: &str, write: &Write) -> Result<(), Failure> {
        let transaction = self.file.begin_write()?;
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
        drop((state, log));
        Ok(transaction.commit()?)
    }
}

fn failed(action: &str, path: &Path, why: &Failure) -> Error {
    Error::Io(format!("cannot {action} {}: {why}", path.display()))
}

#[cfg(test)]
mod tests;
