//! The file of the register. It has two slots, so that a write needs one sync, and no rename.
//!
//! A write goes to the first slot, and is confirmed after its sync. The second slot gets the same
//! content before the next write begins. So an intact first slot is the newest one, and otherwise
//! the second one has the last confirmed write. The file never exists without an intact slot.
//!
//! | bytes | content of a slot |
//! |---|---|
//! | 4 | [`FORMAT`] |
//! | 4 | length of the content |
//! | 16 | `uuid` of the cluster or, without one, the beginning of the SHA-256 of its name |
//! | 4 + 8 + 16 | node id, and inode and creation time of this file, which a restore changes |
//! | 8 | Unix time of this write, ms. A restore into the same file changes its inode much later |
//! | … | the content, see [`Disk::encode`] |
//! | 32 | SHA-256 of all bytes before |

use std::fs::{self, File, OpenOptions};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{FileExt, MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::time::{Duration, UNIX_EPOCH};

use confdb::cluster::identity::Uuid;
use os::file::{PRIVATE, replace, replace_with, with_suffix};
use quorum::register::{Disk, Loaded};
use ring::digest::{SHA256, digest};
use totem::NodeId;
use tracing::warn;

const FORMAT: [u8; 4] = *b"REG1";

/// Size of a slot, bytes. The file is sparse.
const SLOT: u32 = 512 << 10;

/// Length of the identity of a file, bytes.
const IDENTITY: usize = 28;

/// Longest time from the clock reading in a slot to the change of the inode by its write, ms.
const MAX_WRITE_DELAY: i64 = 2000;

#[derive(Debug)]
pub(super) struct RegisterFile {
    clock: fn() -> Duration,
    path: PathBuf,
    cluster: u128,
    me: NodeId,
    /// The identity of the file, if its slots are known to be intact.
    own: Option<Vec<u8>>,
    /// The content of the first slot, until the second one has it too.
    unmirrored: Option<(File, Disk)>,
    /// The content of both slots, and the change time of the inode after their last write.
    complete: Option<(Disk, i64)>,
    /// The request for the first record may still exist.
    may_have_consent: bool,
}

/// An intact slot.
struct Slot<'a> {
    cluster: u128,
    identity: &'a [u8],
    written_at: i64,
    disk: Disk,
}

impl RegisterFile {
    pub(super) fn new(dir: &Path, uuid: Option<Uuid>, name: &str, me: NodeId) -> Self {
        let hash = digest(&SHA256, name.as_bytes());
        let named = hash.as_ref().first_chunk().map_or(0, |it| u128::from_be_bytes(*it));
        let cluster = uuid.map_or(named, |it| it.0);
        let path = dir.join("register");
        let clock = crate::shell::clock::wall;
        Self {
            clock,
            path,
            cluster,
            me,
            own: None,
            unmirrored: None,
            complete: None,
            may_have_consent: true,
        }
    }

    pub(super) fn path(&self) -> PathBuf {
        self.path.clone()
    }

    /// Reads the file, and makes both slots durable and equal. A record of another cluster is set
    /// aside, and one of this cluster comes back from there.
    ///
    /// # Errors
    /// A write has failed. A file that cannot be read is damaged.
    pub(super) fn load(&mut self) -> io::Result<Loaded> {
        self.load_file(false)
    }

    /// `was_moved` says that this daemon has changed the inode.
    fn load_file(&mut self, was_moved: bool) -> io::Result<Loaded> {
        let path = self.path.display().to_string();
        let bytes = match self.read() {
            Ok(Some(bytes)) => bytes,
            Ok(None) => return Ok(Loaded::Blank),
            Err(why) => {
                warn!(target: "QUORUM", "cannot read {path}: {why}");
                return Ok(Loaded::Damaged);
            }
        };
        let (first, second) = bytes.split_at(bytes.len().min(size(SLOT)));
        let Some(slot) = Slot::parse(first).or_else(|| Slot::parse(second)) else {
            warn!(target: "QUORUM", "{path} is damaged: this node takes no part in the register");
            return Ok(Loaded::Damaged);
        };
        if slot.cluster != self.cluster {
            if slot.disk.record().is_some() {
                warn!(target: "QUORUM", "{path} is of another cluster");
                self.set_aside()?;
            } else if self.take_back()? {
                return self.load_file(true);
            }
            return Ok(Loaded::Blank);
        }
        let file = OpenOptions::new().write(true).open(&self.path)?;
        let written_at = Slot::parse(second).map_or(0, |it| it.written_at).max(slot.written_at);
        let is_overwritten =
            changed_at(&file)? > written_at.saturating_add(MAX_WRITE_DELAY) && !was_moved;
        if slot.identity != self.identity(&file)? || is_overwritten {
            warn!(target: "QUORUM", "{path} was restored, copied or touched, and may be outdated");
            return Ok(Loaded::Restored(slot.disk));
        }
        // The last daemon may have ended before its sync.
        file.sync_data()?;
        for (old, offset) in [(first, 0), (second, SLOT)] {
            let old = Slot::parse(old);
            if old.is_none() {
                warn!(target: "QUORUM", "repairing one slot of {path} from the other one");
            }
            if was_moved || old.is_none_or(|it| it.disk != slot.disk) {
                put(&file, &self.slot(&file, &slot.disk)?, offset)?;
            }
        }
        self.own = Some(slot.identity.to_vec());
        self.complete = Some((slot.disk.clone(), changed_at(&file)?));
        Ok(Loaded::Intact(slot.disk))
    }

    /// Restores the file that was set aside, if that is of this cluster: a wrong configuration was
    /// corrected. Returns whether it has. The present file must have no record, because a consent
    /// under that configuration has given up the earlier one.
    fn take_back(&self) -> io::Result<bool> {
        let aside = with_suffix(&self.path, ".aside");
        let bytes = text::read_file(&aside, 2 * size(SLOT)).unwrap_or_default();
        if !clusters(&bytes).any(|it| it == self.cluster) {
            return Ok(false);
        }
        warn!(target: "QUORUM", "taking back {}, which is of this cluster", aside.display());
        os::file::commit(&self.path, &aside)?;
        Ok(true)
    }

    fn read(&self) -> io::Result<Option<Vec<u8>>> {
        match text::read_file(&self.path, 2 * size(SLOT)) {
            Err(why) if matches!(why.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => {
                Ok(None)
            }
            read => read.map(Some),
        }
    }

    /// Returns when the content is durable. [`RegisterFile::mirror`] must follow.
    pub(super) fn write(&mut self, disk: &Disk) -> io::Result<()> {
        self.complete = None;
        let open = OpenOptions::new().write(true).open(&self.path).ok();
        // The file may have been deleted or replaced since the last write.
        let is_own = |file: &File| self.own.is_some() && self.identity(file).ok() == self.own;
        if let Some(file) = open.filter(is_own) {
            put(&file, &self.slot(&file, disk)?, 0)?;
            self.unmirrored = Some((file, disk.clone()));
        } else {
            self.create(disk)?;
        }
        if self.may_have_consent && disk.record().is_some() {
            let consent = with_suffix(&self.path, ".consent");
            if consent.exists() {
                fs::remove_file(&consent)?;
                os::file::sync_directory_of(&consent)?;
            }
            self.may_have_consent = false;
        }
        Ok(())
    }

    fn create(&mut self, disk: &Disk) -> io::Result<()> {
        self.path.parent().map_or(Ok(()), fs::create_dir_all)?;
        replace_with(&self.path, &with_suffix(&self.path, ".new"), |new| {
            let file = OpenOptions::new().write(true).create_new(true).mode(PRIVATE).open(new)?;
            let slot = self.slot(&file, disk)?;
            file.write_all_at(&slot, 0)?;
            put(&file, &slot, SLOT)
        })?;
        let file = File::open(&self.path)?;
        self.own = Some(self.identity(&file)?);
        self.complete = Some((disk.clone(), changed_at(&file)?));
        Ok(())
    }

    /// Copies the last write to the second slot.
    pub(super) fn mirror(&mut self) -> io::Result<()> {
        if let Some((file, disk)) = &self.unmirrored {
            put(file, &self.slot(file, disk)?, SLOT)?;
            self.complete = Some((disk.clone(), changed_at(file)?));
        }
        self.unmirrored = None;
        Ok(())
    }

    /// Whether the file has a record, which [`RegisterFile::touched`] should watch.
    pub(super) fn has_record(&self) -> bool {
        self.complete.as_ref().is_some_and(|(disk, _)| disk.record().is_some())
    }

    /// The content to write again, if another program has changed the inode, as `chmod` does. The
    /// next start would take that for a restore.
    pub(super) fn touched(&self) -> Option<Disk> {
        let ((disk, own_change), file) = (self.complete.as_ref()?, File::open(&self.path).ok()?);
        let is_own = self.identity(&file).ok() == self.own;
        (is_own && changed_at(&file).ok()? != *own_change).then(|| disk.clone())
    }

    /// Keeps the present content in another file, in place of an earlier one.
    pub(super) fn set_aside(&mut self) -> io::Result<()> {
        let aside = with_suffix(&self.path, ".aside");
        match self.read() {
            Ok(None) => return Ok(()),
            Ok(Some(bytes)) if clusters(&bytes).all(|it| it == self.cluster) => {
                replace(&aside, PRIVATE, &bytes)?;
            }
            // Nothing of this cluster depends on the file, or it cannot be copied.
            Ok(Some(_)) | Err(_) => os::file::commit(&aside, &self.path)?,
        }
        warn!(target: "QUORUM", "set the record of the register aside as {}", aside.display());
        Ok(())
    }

    pub(super) fn has_aside(&self) -> bool {
        with_suffix(&self.path, ".aside").exists()
    }

    /// Whether `cluster setup` has asked this node for the first record of this cluster.
    pub(super) fn has_consent(&self) -> bool {
        let bytes = text::read_file(&with_suffix(&self.path, ".consent"), 64).unwrap_or_default();
        let named = String::from_utf8_lossy(&bytes).trim().parse::<Uuid>().ok();
        named == Some(Uuid(self.cluster))
    }

    fn identity(&self, file: &File) -> io::Result<Vec<u8>> {
        let found = file.metadata()?;
        // Some file systems have no creation time.
        let created = found.created().ok().and_then(|it| it.duration_since(UNIX_EPOCH).ok());
        let created = created.unwrap_or_default().as_nanos().to_be_bytes();
        Ok([&self.me.get().to_be_bytes()[..], &found.ino().to_be_bytes(), &created].concat())
    }

    fn slot(&self, file: &File, disk: &Disk) -> io::Result<Vec<u8>> {
        let content = disk.encode();
        let length = u32::try_from(content.len()).map_err(io::Error::other)?.to_be_bytes();
        let (cluster, identity) = (self.cluster.to_be_bytes(), self.identity(file)?);
        let now = i64::try_from((self.clock)().as_millis()).unwrap_or(i64::MAX).to_be_bytes();
        let mut slot = [&FORMAT[..], &length, &cluster, &identity, &now, &content].concat();
        slot.extend(digest(&SHA256, &slot).as_ref());
        Ok(slot)
    }
}

impl<'a> Slot<'a> {
    fn parse(bytes: &'a [u8]) -> Option<Self> {
        let (length, rest) = bytes.strip_prefix(&FORMAT)?.split_first_chunk()?;
        let (cluster, rest) = rest.split_first_chunk()?;
        let (identity, rest) = rest.split_at_checked(IDENTITY)?;
        let (written_at, rest) = rest.split_first_chunk()?;
        let (content, rest) = rest.split_at_checked(size(u32::from_be_bytes(*length)))?;
        let summed = bytes.len() - rest.len();
        rest.starts_with(digest(&SHA256, &bytes[..summed]).as_ref()).then_some(())?;
        let (cluster, written_at) =
            (u128::from_be_bytes(*cluster), i64::from_be_bytes(*written_at));
        Some(Self { cluster, identity, written_at, disk: Disk::decode(content)? })
    }
}

/// The cluster of each intact slot of a file.
fn clusters(bytes: &[u8]) -> impl Iterator<Item = u128> {
    bytes.chunks(size(SLOT)).filter_map(Slot::parse).map(|it| it.cluster)
}

/// The change time of the inode, as Unix time in ms.
fn changed_at(file: &File) -> io::Result<i64> {
    let found = file.metadata()?;
    Ok(found.ctime().saturating_mul(1000) + found.ctime_nsec() / 1_000_000)
}

fn put(file: &File, slot: &[u8], offset: u32) -> io::Result<()> {
    file.write_all_at(slot, offset.into())?;
    file.sync_data()
}

fn size(number: u32) -> usize {
    usize::try_from(number).unwrap_or(usize::MAX)
}

#[cfg(test)]
mod tests;
