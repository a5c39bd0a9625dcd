//! The file with the record of the last quorum.
//!
//! | bytes | content |
//! |---|---|
//! | 1 | the cluster is identified by: 1 its name, 2 its key |
//! | 32 | SHA-256 of the name, or of a fingerprint of the key |
//! | … | the record, see [`Stored::encode`] |
//! | 32 | SHA-256 of all bytes before |

use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use os::file::{PRIVATE, exchange};
use quorum::Stored;
use ring::digest::{SHA256, SHA256_OUTPUT_LEN, digest};
use thiserror::Error;
use totem::NodeId;
use totem::seal::ClusterKey;

use crate::shell::disk::overwrite;

/// Maximum length of the file in bytes, far above that of any record.
const MAX_LENGTH: usize = 1 << 20;

/// The name of the file, without the id of the node.
const PREFIX: &str = "last_quorum_";

const BY_NAME: u8 = 1;
const BY_KEY: u8 = 2;

type Hash = [u8; SHA256_OUTPUT_LEN];

/// The cluster that a record belongs to.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Owner {
    kind: u8,
    hash: Hash,
}

/// Why the record cannot be read or written.
#[derive(Debug, Error)]
pub(super) enum RecordError {
    #[error("{} is damaged", .0.display())]
    Damaged(PathBuf),
    #[error("cannot read {}: {}", .0.display(), .1)]
    Read(PathBuf, io::Error),
    #[error("cannot write {}: {}", .0.display(), .1)]
    Write(PathBuf, io::Error),
}

#[derive(Debug)]
pub(super) struct RecordFile {
    dir: PathBuf,
    path: PathBuf,
}

impl Owner {
    pub(super) fn named(name: &str) -> Self {
        Self { kind: BY_NAME, hash: hash(name.as_bytes()) }
    }

    pub(super) fn with_key(key: &ClusterKey) -> Self {
        Self { kind: BY_KEY, hash: hash(&key.mark(0, u64::MAX).to_be_bytes()) }
    }

    pub(super) const fn is_corosync(self) -> bool {
        self.kind == BY_KEY
    }

    /// The same cluster with another key.
    pub(super) fn after_change_to(self, key: &ClusterKey) -> Self {
        if self.is_corosync() { Self::with_key(key) } else { self }
    }
}

impl RecordFile {
    pub(super) fn new(dir: &Path, me: NodeId) -> Self {
        Self { dir: dir.to_owned(), path: dir.join(format!("{PREFIX}{me}")) }
    }

    /// Reads the record; `None` if there is no file.
    pub(super) fn read(&self) -> Result<Option<(Owner, Stored)>, RecordError> {
        match text::read_file(&self.path, MAX_LENGTH) {
            Ok(bytes) => {
                decode(&bytes).map(Some).ok_or_else(|| RecordError::Damaged(self.path.clone()))
            }
            Err(why) if matches!(why.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => {
                Ok(None)
            }
            Err(why) => Err(RecordError::Read(self.path.clone(), why)),
        }
    }

    /// Whether the directory has a record of a quorum, of any cluster and under any node id.
    pub(super) fn has_any(&self) -> bool {
        let entries = std::fs::read_dir(&self.dir).into_iter().flatten().flatten();
        let id = |name: &str| NodeId::new(name.strip_prefix(PREFIX)?.parse().ok()?);
        let mut ids = entries.filter_map(|entry| id(entry.file_name().to_str()?));
        ids.any(|id| !matches!(Self::new(&self.dir, id).read(), Ok(Some((_, Stored::Absent)))))
    }

    /// Replaces the record atomically. Returns after it has reached stable storage.
    pub(super) fn write(&self, owner: Owner, stored: &Stored) -> Result<(), RecordError> {
        let mut bytes = [&[owner.kind][..], &owner.hash, &stored.encode()].concat();
        bytes.extend(hash(&bytes));
        let write = |spare: &Path| overwrite(spare, &bytes, PRIVATE);
        std::fs::create_dir_all(&self.dir)
            .and_then(|()| exchange(&self.path, &self.path.with_extension("new"), write))
            .map_err(|why| RecordError::Write(self.path.clone(), why))
    }
}

fn decode(bytes: &[u8]) -> Option<(Owner, Stored)> {
    let (content, _) = bytes.split_last_chunk().filter(|(content, sum)| hash(content) == **sum)?;
    let (&kind, rest) = content.split_first()?;
    let (&hash, record) = rest.split_first_chunk()?;
    Some((Owner { kind, hash }, Stored::decode(record).ok()?))
}

fn hash(bytes: &[u8]) -> Hash {
    digest(&SHA256, bytes).as_ref().try_into().expect("SHA-256 has this length")
}

#[cfg(test)]
mod tests {
    use testbed::scratch::Scratch;

    use super::*;

    #[test]
    fn every_changed_or_missing_byte_is_damage() {
        let dir = Scratch::new("last-quorum").expect("the temporary directory is writable");
        let file = RecordFile::new(dir.path(), NodeId::new(7).expect("not zero"));
        assert!(matches!(file.read(), Ok(None)));
        let owner = Owner::named("some");
        file.write(owner, &Stored::Absent).expect("writable");
        assert_eq!(file.read().expect("intact"), Some((owner, Stored::Absent)));
        let bytes = std::fs::read(&file.path).expect("it exists");
        for at in 0..bytes.len() {
            let mut changed = bytes.clone();
            changed[at] ^= 1;
            for content in [&changed[..], &bytes[..at]] {
                std::fs::write(&file.path, content).expect("writable");
                assert!(matches!(file.read(), Err(RecordError::Damaged(_))), "byte {at}");
            }
        }
    }
}
