//! The state directory as the storage uses it. Tests replace it by one that loses everything that
//! was not synced.

pub(super) mod overlay;
pub(super) mod uncached;
#[cfg(test)]
pub(super) mod volatile;

use std::fs::{DirBuilder, File, OpenOptions, Permissions};
use std::io;
use std::os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};

use redb::StorageBackend;
use redb::backends::FileBackend;
use rustix::fs::{Advice, Mode, OFlags, fadvise};
use tracing::warn;

use self::uncached::Uncached;

/// Mode of all state files.
pub(super) const PRIVATE: u32 = 0o600;

/// The files of a node have names that begin like this.
const PREFIXES: [&str; 4] = ["replicas.", "voters.", "ringid_", "boot"];

/// A damaged file gets this suffix and a number.
const DAMAGED: &str = ".damaged-";

/// A new name survives a power failure only after [`Directory::sync`].
pub(super) trait Directory {
    type File: StorageBackend;

    fn path(&self) -> &Path;
    fn names(&self) -> io::Result<Vec<String>>;
    /// Opens a file for reading and writing, and creates it if it is missing.
    fn open(&self, name: &str) -> io::Result<Self::File>;
    fn rename(&self, from: &str, to: &str) -> io::Result<()>;
    fn remove(&self, name: &str) -> io::Result<()>;
    fn sync(&self) -> io::Result<()>;

    /// Like [`Directory::open`], for a file that is synced after each write.
    fn open_uncached(&self, name: &str) -> io::Result<Box<dyn StorageBackend>> {
        Ok(Box::new(self.open(name)?))
    }

    /// Removes a name. Returns the open file unless it has another name, as after `cp -l`.
    fn unlink(&self, name: &str) -> io::Result<Option<File>> {
        self.remove(name).map(|()| None)
    }

    fn contains(&self, name: &str) -> io::Result<bool> {
        Ok(self.names()?.iter().any(|it| it == name))
    }

    /// Keeps a damaged file under another name. An empty file stands for a missing one.
    fn set_aside(&self, name: &str) -> io::Result<()> {
        self.rename_damaged(name).map(drop)
    }

    /// Like [`Directory::set_aside`], and returns the new name.
    fn rename_damaged(&self, name: &str) -> io::Result<String> {
        let names = self.names()?;
        let mut candidates = (1..).map(|number: u64| format!("{name}{DAMAGED}{number}"));
        let free = candidates.find(|it| !names.contains(it)).unwrap_or_default();
        if self.contains(name)? { self.rename(name, &free) } else { self.open(&free).map(drop) }?;
        self.sync().map(|()| free)
    }

    /// The files that were set aside, until the operator removes them.
    fn damaged(&self) -> io::Result<Vec<String>> {
        Ok(self.names()?.into_iter().filter(|it| is_own(it) && it.contains(DAMAGED)).collect())
    }
}

fn is_own(name: &str) -> bool {
    PREFIXES.iter().any(|prefix| name.starts_with(prefix))
}

/// A directory of the file system.
#[derive(Debug)]
pub(super) struct StateDir(pub(super) PathBuf);

impl StateDir {
    /// Creates the directory if it is missing, and makes the files of earlier releases private.
    /// An existing directory keeps its mode, because it may have other users.
    pub(super) fn prepare(&self) -> io::Result<()> {
        self.0.parent().map_or(Ok(()), std::fs::create_dir_all)?;
        DirBuilder::new().recursive(true).mode(0o700).create(&self.0)?;
        let paths = self.names()?.into_iter().filter(|it| is_own(it)).map(|it| self.0.join(it));
        for path in paths.filter(|path| path.is_file()) {
            if let Err(why) = std::fs::set_permissions(&path, Permissions::from_mode(PRIVATE)) {
                warn!("cannot make {} private: {why}", path.display());
            }
        }
        // The new directories must survive a power failure, too. A parent may be unreadable.
        for parent in self.0.canonicalize()?.ancestors().skip(1) {
            let _ = File::open(parent).and_then(|parent| parent.sync_all());
        }
        Ok(())
    }

    pub(super) fn open_file(&self, name: &str) -> io::Result<File> {
        let mut options = OpenOptions::new();
        options.read(true).write(true).create(true).truncate(false).mode(PRIVATE);
        options.open(self.0.join(name))
    }

    /// Removes a file from the page cache. After an access to a whole file, Linux caches it in
    /// folios of up to 2 MiB, and each write or sync of one block walks all blocks of its folio.
    pub(super) fn evict_from_cache(&self, name: &str) {
        // A failure only costs time.
        let _ = self.open_file(name).map(|file| fadvise(file, 0, None, Advice::DontNeed));
    }
}

impl Directory for StateDir {
    type File = FileBackend;

    fn path(&self) -> &Path {
        &self.0
    }

    fn names(&self) -> io::Result<Vec<String>> {
        self.0.read_dir()?.map(|it| Ok(it?.file_name().to_string_lossy().into_owned())).collect()
    }

    fn open(&self, name: &str) -> io::Result<FileBackend> {
        self.open_file(name).map(FileBackend::new)
    }

    fn open_uncached(&self, name: &str) -> io::Result<Box<dyn StorageBackend>> {
        Ok(Box::new(Uncached::new(self.open_file(name)?, &self.0.join(name))))
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        std::fs::rename(self.0.join(from), self.0.join(to))
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        std::fs::remove_file(self.0.join(name))
    }

    fn unlink(&self, name: &str) -> io::Result<Option<File>> {
        let flags = OFlags::WRONLY | OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::CLOEXEC;
        let file = rustix::fs::open(self.0.join(name), flags, Mode::empty()).ok().map(File::from);
        self.remove(name)?;
        Ok(file.filter(|it| it.metadata().is_ok_and(|it| it.nlink() == 0)))
    }

    fn sync(&self) -> io::Result<()> {
        File::open(&self.0)?.sync_all()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_file_without_another_name_is_returned() {
        let temporary = tempfile::tempdir().unwrap();
        let dir = StateDir(temporary.path().to_owned());
        dir.open_file("own").unwrap();
        std::fs::hard_link(dir.0.join("own"), dir.0.join("copy")).unwrap();
        std::os::unix::fs::symlink("own", dir.0.join("link")).unwrap();
        let are_returned = ["link", "own", "copy"].map(|it| dir.unlink(it).unwrap().is_some());
        assert_eq!((are_returned, dir.names().unwrap().len()), ([false, false, true], 0));
    }
}
