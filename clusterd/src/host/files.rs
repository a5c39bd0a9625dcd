//! The state directory as the storage uses it. Tests replace it by one that loses everything that
//! was not synced.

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

/// Mode of all state files.
pub(super) const PRIVATE: u32 = 0o600;

/// The files of a node have names that begin like this.
const PREFIXES: [&str; 4] = ["replicas.", "voters.", "ringid_", "boot"];

/// A damaged file gets this suffix and a number.
const DAMAGED: &str = ".damaged-";

/// A removed file is freed in parts of this size, bytes. With 1 GB at once, the journal would wait
/// for the disk for 0.2 to 0.4 s.
const FREE_STEP: u64 = 4 << 20;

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

    fn contains(&self, name: &str) -> io::Result<bool> {
        Ok(self.names()?.iter().any(|it| it == name))
    }

    /// Keeps a damaged file under another name. An empty file stands for a missing one.
    fn set_aside(&self, name: &str) -> io::Result<()> {
        let names = self.names()?;
        let mut candidates = (1..).map(|number: u64| format!("{name}{DAMAGED}{number}"));
        let free = candidates.find(|it| !names.contains(it)).unwrap_or_default();
        if self.contains(name)? { self.rename(name, &free) } else { self.open(&free).map(drop) }?;
        self.sync()
    }

    /// The files that were set aside, until the operator removes them.
    fn damaged(&self) -> io::Result<Vec<String>> {
        Ok(self.names()?.into_iter().filter(|it| is_own(it) && it.contains(DAMAGED)).collect())
    }
}

fn is_own(name: &str) -> bool {
    PREFIXES.iter().any(|prefix| name.starts_with(prefix))
}

fn free_in_steps(file: &File) -> io::Result<()> {
    let mut size = file.metadata()?.len();
    while size > 0 {
        size = size.saturating_sub(FREE_STEP);
        file.set_len(size)?;
        file.sync_data()?;
    }
    Ok(())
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

    /// Removes a name. Returns the file if it is large and has no other name, as after `cp -l`.
    fn unlink(&self, name: &str) -> io::Result<Option<File>> {
        let path = self.0.join(name);
        let flags = OFlags::WRONLY | OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::CLOEXEC;
        let file = rustix::fs::open(&path, flags, Mode::empty()).ok().map(File::from);
        std::fs::remove_file(path)?;
        Ok(file.filter(|it| it.metadata().is_ok_and(|it| it.nlink() == 0 && it.len() > FREE_STEP)))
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

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        std::fs::rename(self.0.join(from), self.0.join(to))
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        if let Some(file) = self.unlink(name)? {
            // After a failure, the rest is freed at once.
            let _ = std::thread::Builder::new().spawn(move || free_in_steps(&file));
        }
        Ok(())
    }

    fn sync(&self) -> io::Result<()> {
        File::open(&self.0)?.sync_all()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_removal_of_a_large_file_spares_its_other_names() {
        let temporary = tempfile::tempdir().unwrap();
        let (dir, size) = (StateDir(temporary.path().to_owned()), 2 * FREE_STEP + 1);
        let file = dir.open_file("own").unwrap();
        file.set_len(size).unwrap();
        std::fs::hard_link(dir.0.join("own"), dir.0.join("copy")).unwrap();
        assert!(dir.unlink("own").unwrap().is_none());
        let last = dir.unlink("copy").unwrap().unwrap();
        assert_eq!((dir.names().unwrap().len(), file.metadata().unwrap().len()), (0, size));
        free_in_steps(&last).unwrap();
        assert_eq!(file.metadata().unwrap().len(), 0);
    }
}
