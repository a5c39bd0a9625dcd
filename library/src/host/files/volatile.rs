//! A directory in memory with the guarantees of POSIX and no others: a power failure loses any of
//! the sectors, sizes and names that were not synced.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use std::sync::{Arc, Mutex};

use fastrand::Rng;
use redb::{BackendError, StorageBackend};

use super::Directory;
use crate::lock;

const SECTOR: usize = 512;

pub(in crate::host) type Files = BTreeMap<String, Vec<u8>>;

#[derive(Debug, Default)]
struct Inode {
    cached: Vec<u8>,
    stored: Vec<u8>,
}

#[derive(Debug, Default)]
struct Disk {
    inodes: Vec<Inode>,
    cached_names: BTreeMap<String, usize>,
    stored_names: BTreeMap<String, usize>,
    /// Number of syncs that succeed before the power fails.
    syncs_left: Option<usize>,
    has_failed: bool,
    /// Number of writes and syncs of files that succeed before the disk is full.
    changes_left: Option<usize>,
}

impl Disk {
    fn check(&self) -> io::Result<()> {
        if self.has_failed { Err(io::Error::other("the power has failed")) } else { Ok(()) }
    }

    fn begin_change(&mut self) -> io::Result<()> {
        let Some(left) = &mut self.changes_left else { return Ok(()) };
        *left = left.checked_sub(1).ok_or(io::ErrorKind::StorageFull)?;
        Ok(())
    }

    fn begin_sync(&mut self) -> io::Result<()> {
        self.has_failed |= self.syncs_left == Some(0);
        self.syncs_left = self.syncs_left.map(|left| left.saturating_sub(1));
        self.check()
    }
}

#[derive(Clone, Debug, Default)]
pub(in crate::host) struct Volatile(Arc<Mutex<Disk>>);

impl Volatile {
    pub(in crate::host) fn with(files: Files) -> Self {
        let mut disk = Disk::default();
        for (name, content) in files {
            disk.cached_names.insert(name, disk.inodes.len());
            disk.inodes.push(Inode { cached: content.clone(), stored: content });
        }
        disk.stored_names = disk.cached_names.clone();
        Self(Arc::new(Mutex::new(disk)))
    }

    /// Lets the power fail during the sync after this many.
    pub(in crate::host) fn fail_after(&self, syncs: usize) {
        lock(&self.0).syncs_left = Some(syncs);
    }

    /// Lets all writes and syncs of files fail after this many, or none.
    pub(in crate::host) fn set_room(&self, changes: Option<usize>) {
        lock(&self.0).changes_left = changes;
    }

    /// The files after a power failure. Each unsynced change survives with this probability.
    pub(in crate::host) fn after_power_failure(&self, share: f64, random: &mut Rng) -> Files {
        let disk = lock(&self.0);
        let mut survives = || random.f64() < share;
        let names = if survives() { &disk.cached_names } else { &disk.stored_names };
        let file = |(name, inode): (&String, &usize)| {
            let Inode { cached, stored } = &disk.inodes[*inode];
            let mut content = stored.clone();
            if survives() {
                resize(&mut content, cached.len());
            }
            for (old, new) in content.chunks_mut(SECTOR).zip(cached.chunks(SECTOR)) {
                if old.len() == new.len() && old != new && survives() {
                    old.copy_from_slice(new);
                }
            }
            (name.clone(), content)
        };
        names.iter().map(file).collect()
    }
}

/// Much faster than `Vec::resize` in a build without optimization.
fn resize(content: &mut Vec<u8>, size: usize) {
    content.extend_from_slice(&vec![0; size.saturating_sub(content.len())]);
    content.truncate(size);
}

impl Directory for Volatile {
    type File = File;

    fn path(&self) -> &Path {
        Path::new("volatile")
    }

    fn names(&self) -> io::Result<Vec<String>> {
        Ok(lock(&self.0).cached_names.keys().cloned().collect())
    }

    fn open(&self, name: &str) -> io::Result<File> {
        let mut disk = lock(&self.0);
        disk.check()?;
        let new = disk.inodes.len();
        disk.inodes.push(Inode::default());
        let inode = *disk.cached_names.entry(name.to_owned()).or_insert(new);
        Ok(File { disk: Arc::clone(&self.0), inode })
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        let mut disk = lock(&self.0);
        disk.check()?;
        let inode = disk.cached_names.remove(from).ok_or(io::ErrorKind::NotFound)?;
        disk.cached_names.insert(to.to_owned(), inode);
        Ok(())
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        let mut disk = lock(&self.0);
        disk.check()?;
        Ok(disk.cached_names.remove(name).map(drop).ok_or(io::ErrorKind::NotFound)?)
    }

    fn sync(&self) -> io::Result<()> {
        let mut disk = lock(&self.0);
        disk.begin_sync()?;
        disk.stored_names = disk.cached_names.clone();
        Ok(())
    }
}

#[derive(Debug)]
pub(in crate::host) struct File {
    disk: Arc<Mutex<Disk>>,
    inode: usize,
}

impl File {
    fn with<T>(&self, action: impl FnOnce(&mut Inode) -> T) -> Result<T, BackendError> {
        let mut disk = lock(&self.disk);
        disk.check()?;
        Ok(action(&mut disk.inodes[self.inode]))
    }
}

impl StorageBackend for File {
    fn len(&self) -> Result<u64, BackendError> {
        self.with(|inode| inode.cached.len().try_into().unwrap())
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        let start = usize::try_from(offset).unwrap();
        let range = start..start + out.len();
        let found = self.with(|it| it.cached.get(range).map(|bytes| out.copy_from_slice(bytes)))?;
        Ok(found.ok_or(io::Error::from(io::ErrorKind::UnexpectedEof))?)
    }

    fn set_len(&self, size: u64) -> Result<(), BackendError> {
        self.with(|inode| resize(&mut inode.cached, size.try_into().unwrap()))
    }

    fn sync_data(&self) -> Result<(), BackendError> {
        lock(&self.disk).begin_change()?;
        lock(&self.disk).begin_sync()?;
        self.with(|inode| inode.stored.clone_from(&inode.cached))
    }

    fn write(&self, offset: u64, data: &[u8]) -> Result<(), BackendError> {
        lock(&self.disk).begin_change()?;
        let start = usize::try_from(offset).unwrap();
        self.with(|inode| {
            let size = inode.cached.len().max(start + data.len());
            resize(&mut inode.cached, size);
            inode.cached[start..start + data.len()].copy_from_slice(data);
        })
    }
}
