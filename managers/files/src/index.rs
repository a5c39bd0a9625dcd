//! Results of earlier scans: which files need not be read again, and which file systems they were
//! on.
//!
//! A fingerprint is a digest of the inode, size and times of a file together with its version. The
//! kernel updates times in steps, so a file that has changed shortly before a scan gets none.

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use std::path::Path;

use prost::Message;
use sha2::{Digest, Sha256};

use crate::accounts::Access;
use crate::disk;
use crate::entry::Entry;
use crate::place::{NANOSECONDS, Stat};

/// Changes within this time, in nanoseconds, may have the same time stamp.
pub(crate) const TIME_STEP: i64 = NANOSECONDS;

/// Tags of the records. The tags 1 and 2 belong to an earlier format.
const FINGERPRINTS: u32 = 3;
const MOUNT: u32 = 4;

/// Number of fingerprints in a record.
const BATCH: usize = 4096;

/// Identifies a file system and the directory of it that is mounted.
pub(crate) type Identity = u64;

/// Results of earlier scans.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Index {
    pub(crate) files: BTreeSet<u128>,
    /// The file system of each root and of each mount point below it, by local path.
    mounts: BTreeMap<Vec<u8>, Identity>,
    /// The file on disk has other fingerprints, or other mounts.
    has_new_files: bool,
    has_new_mounts: bool,
}

#[derive(Clone, PartialEq, Eq, Message)]
struct Mount {
    #[prost(bytes = "vec", tag = "1")]
    path: Vec<u8>,
    #[prost(uint64, tag = "2")]
    identity: Identity,
}

impl Index {
    /// Reads the index. Without a readable one, all files are read again.
    #[must_use]
    pub fn load(path: &Path) -> Self {
        let mut index = Self::default();
        // The records before a damaged one are usable.
        let _ = disk::read_records(path, |tag, field| {
            if tag == u64::from(FINGERPRINTS) {
                let bytes: Vec<u8> = field.decode()?;
                index.files.extend(bytes.as_chunks().0.iter().map(|it| u128::from_be_bytes(*it)));
            } else if tag == u64::from(MOUNT) {
                let Mount { path, identity } = field.decode()?;
                index.mounts.insert(path, identity);
            }
            Ok(())
        });
        index
    }

    /// Writes the index if it has changed.
    ///
    /// # Errors
    /// The file cannot be written.
    pub fn store_changes(&mut self, path: &Path) -> io::Result<()> {
        if !self.has_new_files && !self.has_new_mounts {
            return Ok(());
        }
        disk::replace_with(path, |file| {
            for (path, identity) in &self.mounts {
                disk::put(file, MOUNT, &Mount { path: path.clone(), identity: *identity })?;
            }
            let mut files = self.files.iter().peekable();
            while files.peek().is_some() {
                let batch = files.by_ref().take(BATCH).flat_map(|it| it.to_be_bytes());
                disk::put(file, FINGERPRINTS, &batch.collect::<Vec<u8>>())?;
            }
            Ok(())
        })?;
        (self.has_new_files, self.has_new_mounts) = (false, false);
        Ok(())
    }

    /// Writes the index if its mounts have changed.
    pub(crate) fn store_mounts(&mut self, path: &Path) -> io::Result<()> {
        if self.has_new_mounts { self.store_changes(path) } else { Ok(()) }
    }

    pub(crate) const fn mounts(&self) -> &BTreeMap<Vec<u8>, Identity> {
        &self.mounts
    }

    pub(crate) fn set_mounts(&mut self, mounts: BTreeMap<Vec<u8>, Identity>) {
        self.has_new_mounts |= mounts != self.mounts;
        self.mounts = mounts;
    }

    pub(crate) fn insert(&mut self, fingerprint: u128) {
        self.has_new_files |= self.files.insert(fingerprint);
    }

    /// Keeps only the fingerprints that a complete scan has used.
    pub(crate) fn retain(&mut self, mut used: Vec<u128>) {
        used.sort_unstable();
        let before = self.files.len();
        self.files.retain(|it| used.binary_search(it).is_ok());
        self.has_new_files |= before != self.files.len();
    }
}

/// The fingerprint of a file that has the version `entry` with the numbers of `access`.
pub(crate) fn fingerprint(stat: &Stat, entry: &Entry, access: &Access) -> u128 {
    let mut digest = Sha256::new();
    let times = [stat.modified, stat.changed].map(i64::cast_unsigned);
    let small = [entry.kind.cast_unsigned(), entry.mode, access.uid, access.gid].map(u64::from);
    for number in [stat.device, stat.inode, stat.size].iter().chain(&times).chain(&small) {
        digest.update(number.to_le_bytes());
    }
    digest.update(&entry.content);
    access.attributes.iter().for_each(|it| digest.update(it.encode_length_delimited_to_vec()));
    u128::from_be_bytes(digest.finalize().as_chunks().0[0])
}
