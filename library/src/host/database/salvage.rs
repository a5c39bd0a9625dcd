//! Copies the intact groups out of a damaged database, so that damage costs only the copies that it
//! has hit.
//!
//! redb verifies a file only as a whole, so this reads it without that check. Each row has its own
//! checksum, and a [`seal`] in another table proves that no row of a group is missing. The journal
//! proves that the commit is the latest one. So such a group keeps its vote.
//!
//! Damage to the header, to the list of the tables or to the seals loses all groups. redb can also
//! panic on a damaged page. The file is set aside before, so even a program with `panic = "abort"`
//! starts at its next attempt.

use std::collections::BTreeSet;
use std::ops::Bound;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicBool, Ordering};

use redb::{
    BackendError, ConcurrencyMode, ReadTransaction, ReadableDatabase, ReadableTable,
    StorageBackend, TableDefinition, TableHandle, WriteTransaction,
};

use super::{CACHE, Failure, GENERATION, begin, load_committed, store};
use crate::checksum;
use crate::replication::{Stored, Write};

/// The [`seal`] of each group.
pub(super) const SEALS: TableDefinition<'_, &str, u32> = TableDefinition::new("seals");

/// The groups that were not salvaged, until a checkpoint has dropped their records in the journal.
pub(super) const LOST: TableDefinition<'_, &str, ()> = TableDefinition::new("lost");

/// A checksum of the vote of a group and of the end of its log, after this write.
pub(super) fn seal(write: &Write) -> u32 {
    let end = write.from + u64::try_from(write.entries.len()).unwrap_or(0);
    let end = end.max(write.snapshot.as_ref().map_or(0, |it| it.position.index) + 1);
    crc32fast::hash(&[&checksum::encode(&write.meta)[..], &end.to_le_bytes()].concat())
}

/// The write that stores all of a group.
pub(super) fn whole(Stored { meta, snapshot, entries, .. }: Stored) -> Write {
    let from = snapshot.as_ref().map_or(0, |it| it.position.index) + 1;
    Write { meta: meta.unwrap_or_default(), snapshot, from, entries }
}

/// Stores the intact groups of `damaged` in an empty database.
pub(super) fn copy(damaged: impl StorageBackend, new: &redb::Database) -> Result<(), Failure> {
    let mut builder = redb::Database::builder();
    builder.set_cache_size(CACHE).set_concurrency_mode(ConcurrencyMode::SingleWriter);
    let backend = Unverified { file: damaged, has_header: AtomicBool::new(false) };
    let target = begin(new)?;
    without_panic(|| {
        let source = builder.open_read_only_with_backend(backend)?;
        copy_groups(&source.begin_read()?, &target)
    })?;
    Ok(target.commit()?)
}

fn without_panic<T>(read: impl FnOnce() -> Result<T, Failure>) -> Result<T, Failure> {
    catch_unwind(AssertUnwindSafe(read)).unwrap_or_else(|_| Err("a page is invalid".into()))
}

fn copy_groups(source: &ReadTransaction, target: &WriteTransaction) -> Result<(), Failure> {
    let generation = source.open_table(GENERATION)?.get(0)?.map(|it| it.value());
    target.open_table(GENERATION)?.insert(0, generation.ok_or("it has no generation")?)?;
    // The owner is left out, because it has no checksum. This start stores it again.
    let (seals, mut groups) = (source.open_table(SEALS)?, BTreeSet::new());
    // Either list can have a damaged name. The records of that group must not count as a new one.
    for row in seals.iter()? {
        groups.insert(row?.0.value().to_owned());
    }
    let tables = source.list_tables()?;
    groups.extend(tables.filter_map(|it| it.name().strip_suffix("#state").map(str::to_owned)));
    for group in &groups {
        let expected = seals.get(group.as_str())?.map(|it| it.value());
        match without_panic(|| load_committed(source, group)).map(whole) {
            Ok(write) if Some(seal(&write)) == expected => store(target, group, &write)?,
            _ => drop(target.open_table(LOST)?.insert(group.as_str(), ())?),
        }
    }
    Ok(())
}

/// Presents a file as if another process were writing it. A reader then takes its last commit as it
/// is. Otherwise redb would verify all pages of a file that was not closed.
#[derive(Debug)]
struct Unverified<F> {
    file: F,
    /// Whether redb has begun to read the header. Before that, it looks for incompatible processes.
    has_header: AtomicBool,
}

impl<F: StorageBackend> StorageBackend for Unverified<F> {
    fn len(&self) -> Result<u64, BackendError> {
        self.file.len()
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        self.file.read(offset, out)
    }

    fn set_len(&self, _: u64) -> Result<(), BackendError> {
        Err(BackendError::Unsupported)
    }

    fn sync_data(&self) -> Result<(), BackendError> {
        Ok(())
    }

    fn write(&self, _: u64, _: &[u8]) -> Result<(), BackendError> {
        Err(BackendError::Unsupported)
    }

    fn try_lock_shared_range(&self, _: Bound<u64>, _: Bound<u64>) -> Result<bool, BackendError> {
        Ok(true)
    }

    fn lock_shared_range(&self, _: Bound<u64>, _: Bound<u64>) -> Result<(), BackendError> {
        self.has_header.store(true, Ordering::Relaxed);
        Ok(())
    }

    fn unlock_range(&self, _: Bound<u64>, _: Bound<u64>) -> Result<(), BackendError> {
        Ok(())
    }

    fn query_lock_range(&self, _: Bound<u64>, _: Bound<u64>) -> Result<bool, BackendError> {
        Ok(self.has_header.load(Ordering::Relaxed))
    }
}
