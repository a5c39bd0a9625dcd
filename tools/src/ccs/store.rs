//! Reads `cluster.conf`, and replaces it atomically.
//!
//! A new text is written to a temporary file, synced and renamed. The previous file is kept with
//! the suffix `.old`. Mode and owner do not change, except that others cannot read secrets. A lock
//! file serializes concurrent edits, so that none is lost.
//! Only its owner can open it, so no other user can block an edit.

use std::fs::{self, File, OpenOptions, Permissions};
use std::io::{self, Write};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, PermissionsExt, fchown};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use confdb::edit::Document;
use confdb::edit::own_file::{self, Separated};
use confdb::secrets::is_confidential;
use os::file::{OTHERS, open_lock, protect_with_copies, replace_with, with_suffix};
use rustix::fs::{FlockOperation, flock};

use super::Failure;
use crate::loader::{file_error, problem_line, read_file};

/// Mode of a new file. It may contain passwords.
const MODE: u32 = 0o640;

/// The file to write, with the lock of its directory.
#[derive(Debug)]
pub(crate) struct Store {
    path: PathBuf,
    lock: Arc<DirectoryLock>,
}

/// A lock file that exists while it is held.
#[derive(Debug)]
struct DirectoryLock {
    path: PathBuf,
    _file: File,
}

impl DirectoryLock {
    fn wait(dir: &Path) -> io::Result<Self> {
        let path = dir.join(".edit.lock");
        loop {
            let file = open_lock(&path)?;
            flock(&file, FlockOperation::LockExclusive)?;
            // The previous holder has removed the file that this process waited for.
            if file.metadata()?.nlink() > 0 {
                return Ok(Self { path, _file: file });
            }
        }
    }
}

impl Drop for DirectoryLock {
    fn drop(&mut self) {
        let _ = fs::remove_file(&self.path);
    }
}

impl Store {
    /// Waits for the lock. A symbolic link is resolved, so that the file behind it is edited.
    pub(crate) fn lock(path: &Path) -> Result<Self, Failure> {
        let path = fs::canonicalize(path).unwrap_or_else(|_| path.to_owned());
        let dir = directory(&path);
        let fail = |why| Failure::line(format_args!("cannot write {}: {why}", path.display()));
        let lock = Arc::new(DirectoryLock::wait(&dir).map_err(fail)?);
        Ok(Self { path, lock })
    }

    /// Writes a new file. Fails if the path exists.
    pub(super) fn create(path: &Path, text: &str) -> Result<(), Failure> {
        // Unlike `exists`, this finds dangling symbolic links too.
        if path.symlink_metadata().is_ok() {
            return Err(Failure::line(format_args!("{} already exists", path.display())));
        }
        Self::lock(path)?.write(text)
    }

    /// Replaces the file with this text.
    pub(crate) fn write(&self, text: &str) -> Result<(), Failure> {
        let fail = |why| Failure::line(format_args!("cannot write {}: {why}", self.path.display()));
        self.replace(text).map_err(fail)
    }

    /// Replaces the file with a complete configuration. The element `files` is written to the file
    /// that it names, if any.
    pub(crate) fn write_complete(&self, text: &str) -> Result<(), Failure> {
        let Some(Separated { conf, name, part }) = own_file::separate(text.as_bytes()) else {
            return self.write(text);
        };
        let other = Self { path: self.path.with_file_name(&name), lock: Arc::clone(&self.lock) };
        other.write(&String::from_utf8_lossy(&part))?;
        self.write(&String::from_utf8_lossy(&conf))
    }

    fn replace(&self, text: &str) -> io::Result<()> {
        replace_with(&self.path, &with_suffix(&self.path, ".tmp"), |new| {
            self.prepare(new, text)?;
            if self.path.exists() { keep_backup(&self.path) } else { Ok(()) }
        })?;
        // The new text is in place. Only root can correct the copies that other users have made.
        let has_secret = |file: &Path| read_file(file).is_ok_and(|text| is_confidential(&text));
        let _ = protect_with_copies(&self.path, has_secret);
        Ok(())
    }

    fn prepare(&self, new: &Path, text: &str) -> io::Result<()> {
        let mut file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(new)?;
        file.write_all(text.as_bytes())?;
        match self.path.metadata() {
            Ok(before) => {
                let own = file.metadata()?;
                if (own.uid(), own.gid()) != (before.uid(), before.gid()) {
                    fchown(&file, Some(before.uid()), Some(before.gid()))?;
                }
                let denied = if is_confidential(text.as_bytes()) { OTHERS } else { 0 };
                file.set_permissions(Permissions::from_mode(before.mode() & 0o7777 & !denied))?;
            }
            Err(_) => file.set_permissions(Permissions::from_mode(MODE))?,
        }
        file.sync_all()
    }
}

/// Links or copies the file to its backup name. The backup is replaced atomically.
fn keep_backup(path: &Path) -> io::Result<()> {
    let old = with_suffix(path, ".old");
    replace_with(&old, &with_suffix(&old, ".tmp"), |new| {
        // The file system may not support hard links.
        fs::hard_link(path, new).or_else(|_| fs::copy(path, new).map(drop))
    })
}

fn directory(path: &Path) -> PathBuf {
    let parent = path.parent().filter(|parent| !parent.as_os_str().is_empty());
    parent.unwrap_or(Path::new(".")).to_owned()
}

/// Parses a file to print or edit it.
pub(super) fn read(path: &Path) -> Result<Document, Failure> {
    let text = read_file(path).map_err(|why| Failure::unparsable(&[file_error(path, &why)]))?;
    Document::parse(&path.display().to_string(), &text).map_err(|problems| {
        Failure::unparsable(&problems.iter().map(problem_line).collect::<Vec<_>>())
    })
}

#[cfg(test)]
mod tests;
