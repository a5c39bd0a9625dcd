//! Large snapshots, each in a file of its own. The database has only its name, size and checksum.
//!
//! Such a file is written, read and removed without the lock of the database, so it delays no other
//! replica of the node. It is synced before the database refers to it. A file without a reference
//! is removed after the next snapshot of its group, or at the next start.

use std::collections::BTreeMap;
use std::fs::File;
use std::sync::Mutex;

use redb::StorageBackend;
use tracing::warn;

use super::freeing::Freeing;
use super::{Damaged, Failure};
use crate::host::files::Directory;
use crate::host::random::random;
use crate::lock;
use crate::replication::wire::SnapshotFile;

const PREFIX: &str = "replicas.snapshot-";

/// Size of one access to a file, bytes. Each write is synced, so that the journal never waits for
/// the disk behind a whole snapshot.
const STEP: usize = 4 << 20;

pub(super) fn name(id: u64) -> String {
    format!("{PREFIX}{id:016x}")
}

/// The ids of all files in the directory, except those that were set aside.
fn ids(dir: &impl Directory) -> Result<Vec<u64>, Failure> {
    let id = |name: &String| u64::from_str_radix(name.strip_prefix(PREFIX)?, 16).ok();
    Ok(dir.names()?.iter().filter_map(id).collect())
}

/// The blocks are freed when the result is dropped.
fn remove(dir: &impl Directory, id: u64) -> Option<File> {
    let path = dir.path().join(name(id));
    dir.unlink(&name(id))
        .inspect_err(|why| warn!("cannot remove {}: {why}", path.display()))
        .ok()?
}

/// Keeps the files of the groups that a damaged database has lost.
pub(super) fn set_aside_unused(
    dir: &impl Directory,
    used: &BTreeMap<String, SnapshotFile>,
) -> Result<(), Failure> {
    let mut unused = ids(dir)?.into_iter().filter(|id| used.values().all(|file| file.id != *id));
    unused.try_for_each(|id| Ok(dir.set_aside(&name(id))?))
}

/// Passes the content of a file to `take` in parts, and verifies it.
pub(super) fn read(
    dir: &impl Directory,
    file: SnapshotFile,
    mut take: impl FnMut(&[u8]),
) -> Result<(), Failure> {
    let name = name(file.id);
    let damaged = |why: &str| Err(Damaged(format!("its snapshot {name} {why}")).into());
    if !dir.contains(&name)? {
        return damaged("is missing");
    }
    let backend = dir.open(&name)?;
    if backend.len()? != file.size {
        return damaged("has the wrong size");
    }
    let (mut hasher, mut buffer) = (crc32fast::Hasher::new(), vec![0; STEP]);
    for offset in (0..file.size).step_by(STEP) {
        let part = &mut buffer[..usize::try_from(file.size - offset)?.min(STEP)];
        backend.read(offset, part)?;
        hasher.update(part);
        take(part);
    }
    if hasher.finalize() == file.checksum { Ok(()) } else { damaged("has the wrong checksum") }
}

#[derive(Debug)]
pub(super) struct Snapshots {
    /// The ids of the files of each group.
    ids: Mutex<BTreeMap<String, Vec<u64>>>,
    freeing: Freeing,
}

impl Snapshots {
    /// Removes all files except those that are `used`.
    pub(super) fn new(
        dir: &impl Directory,
        used: BTreeMap<String, SnapshotFile>,
    ) -> Result<Self, Failure> {
        let is_unused = |id: &u64| used.values().all(|file| file.id != *id);
        ids(dir)?.into_iter().filter(is_unused).for_each(|id| drop(remove(dir, id)));
        let ids = used.into_iter().map(|(group, it)| (group, vec![it.id])).collect();
        Ok(Self { ids: Mutex::new(ids), freeing: Freeing::default() })
    }

    /// Returns when the new file would survive a power failure.
    pub(super) fn write(
        &self,
        dir: &impl Directory,
        group: &str,
        state: &[u8],
    ) -> Result<SnapshotFile, Failure> {
        let (id, size) = (random()?, state.len().try_into()?);
        let file = dir.open(&name(id))?;
        let write = || -> Result<(), Failure> {
            for (part, offset) in state.chunks(STEP).zip((0..).step_by(STEP)) {
                file.write(offset, part)?;
                file.sync_data()?;
            }
            Ok(dir.sync()?)
        };
        write().inspect_err(|_| drop(remove(dir, id)))?;
        lock(&self.ids).entry(group.to_owned()).or_default().push(id);
        Ok(SnapshotFile { id, size, checksum: crc32fast::hash(state) })
    }

    /// Removes the other files of a group, after the database has stored its snapshot.
    pub(super) fn keep_only(&self, dir: &impl Directory, group: &str, file: Option<SnapshotFile>) {
        let kept = file.map(|it| it.id);
        let all = lock(&self.ids).insert(group.to_owned(), kept.into_iter().collect());
        let obsolete = all.into_iter().flatten().filter(|id| Some(*id) != kept);
        obsolete.filter_map(|id| remove(dir, id)).for_each(|file| self.freeing.add(file));
    }
}
