//! Lock files, the atomic replacement of a file, and its protection from other users.

use std::fs::{self, File, Permissions};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};

use rustix::fs::{CWD, FlockOperation, RenameFlags, flock, renameat_with};

/// Mode of a file that only its owner can open.
pub const PRIVATE: u32 = 0o600;

/// Mode of a file that every user can read.
pub const PUBLIC: u32 = 0o644;

/// Mode of a file whose permissions only the umask limits.
pub const DEFAULT: u32 = 0o666;

/// Permissions of the users who neither own a file nor belong to its group.
pub const OTHERS: u32 = 0o007;

/// Removes all permissions of others from a file and its copies, if `is_confidential` says so of
/// their path. Copies are the files beside it whose names begin with its name.
///
/// # Errors
/// The first file that keeps its mode. All others have been corrected.
pub fn protect_with_copies(path: &Path, is_confidential: impl Fn(&Path) -> bool) -> io::Result<()> {
    let path = path.canonicalize().unwrap_or_else(|_| path.to_owned());
    let name = path.file_name().unwrap_or_default().as_encoded_bytes();
    let entries = path.parent().and_then(|it| it.read_dir().ok()).into_iter().flatten().flatten();
    let mut result = Ok(());
    for entry in entries.filter(|it| it.file_name().as_encoded_bytes().starts_with(name)) {
        // This follows no symbolic link.
        let Some(mode) = entry.metadata().ok().filter(|it| it.is_file()).map(|it| it.mode()) else {
            continue;
        };
        let file = entry.path();
        if mode & OTHERS != 0 && is_confidential(&file) {
            let named = |why: io::Error| io::Error::other(format!("{}: {why}", file.display()));
            let changed = fs::set_permissions(&file, Permissions::from_mode(mode & !OTHERS));
            result = result.and(changed.map_err(named));
        }
    }
    result
}

/// Opens or creates a file for `flock(2)`, and keeps its content. The file is private, because
/// every user who can open it can also lock it.
///
/// An unlocked file that others may read is replaced: another user may have it open.
///
/// # Errors
/// The file cannot be created, or belongs to another user.
pub fn open_lock(path: &Path) -> io::Result<File> {
    let open = || File::options().create(true).truncate(false).write(true).mode(PRIVATE).open(path);
    let file = open()?;
    if file.metadata()?.mode() & 0o777 & !PRIVATE == 0 {
        return Ok(file);
    }
    if flock(&file, FlockOperation::NonBlockingLockExclusive).is_err() {
        file.set_permissions(Permissions::from_mode(PRIVATE))?;
    } else if file.metadata()?.nlink() > 0 {
        fs::remove_file(path)?;
    }
    open()
}

/// The path of another file in the same directory.
#[must_use]
pub fn with_suffix(path: &Path, suffix: &str) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(suffix);
    name.into()
}

/// Replaces a file, or creates it. After a crash it has either the old or the new content.
///
/// # Errors
/// The directory is not writable, or the disk is full.
pub fn replace(path: &Path, mode: u32, content: &[u8]) -> io::Result<()> {
    replace_with(path, &with_suffix(path, ".new"), |new| write_new(new, mode, content))
}

/// Creates a file that does not exist yet, and syncs its content. The umask applies to `mode`.
///
/// # Errors
/// As for [`replace`], or the file exists.
pub fn write_new(path: &Path, mode: u32, content: &[u8]) -> io::Result<()> {
    let mut file = File::options().write(true).create_new(true).mode(mode).open(path)?;
    file.write_all(content)?;
    file.sync_all()
}

/// Like [`replace`], for a file or link that `create` makes and syncs at the path `temporary`.
///
/// # Errors
/// As for [`replace`], or `create` fails.
pub fn replace_with(
    path: &Path,
    temporary: &Path,
    create: impl FnOnce(&Path) -> io::Result<()>,
) -> io::Result<()> {
    create_temporary(temporary, |new| create(new).and_then(|()| fs::rename(new, path)))?;
    sync_directory_of(path)
}

/// The first half of [`replace_with`]. The file `staged` survives a crash, until [`commit`] renames
/// it or the caller removes it.
///
/// # Errors
/// As for [`replace_with`].
pub fn stage(staged: &Path, create: impl FnOnce(&Path) -> io::Result<()>) -> io::Result<()> {
    create_temporary(staged, create)?;
    sync_directory_of(staged)
}

/// Replaces `path` by a file in the same directory that [`stage`] has made.
///
/// # Errors
/// The staged file is missing, or the directory is not writable.
pub fn commit(path: &Path, staged: &Path) -> io::Result<()> {
    fs::rename(staged, path)?;
    sync_directory_of(path)
}

/// Like [`replace_with`], also on a full disk. The file `spare` gets the old content and stays, so
/// that the next call finds its blocks. `overwrite` writes in place, and syncs.
///
/// # Errors
/// The directory is not writable, or `overwrite` fails.
pub fn exchange(
    path: &Path,
    spare: &Path,
    overwrite: impl Fn(&Path) -> io::Result<()>,
) -> io::Result<()> {
    overwrite(spare)?;
    // Some file systems do not support the exchange, and the first write has no file to exchange.
    if renameat_with(CWD, spare, CWD, path, RenameFlags::EXCHANGE).is_err() {
        fs::rename(spare, path)?;
        // Without a spare file, the next write needs free space.
        let _ = overwrite(spare);
    }
    sync_directory_of(path)
}

/// Makes the names in the directory of a file durable.
///
/// # Errors
/// The directory cannot be read, or the disk fails.
pub fn sync_directory_of(path: &Path) -> io::Result<()> {
    let directory = path.parent().filter(|it| !it.as_os_str().is_empty());
    File::open(directory.unwrap_or(Path::new(".")))?.sync_all()
}

/// Calls `create` with a path that is free, and removes the file after an error.
fn create_temporary(path: &Path, create: impl FnOnce(&Path) -> io::Result<()>) -> io::Result<()> {
    // An interrupted replacement leaves the file behind.
    match fs::remove_file(path) {
        Err(why) if why.kind() != ErrorKind::NotFound => return Err(why),
        Ok(()) | Err(_) => {}
    }
    create(path).inspect_err(|_| drop(fs::remove_file(path)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_public_lock_file_is_replaced_unless_it_is_locked() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("lock");
        let lock = |file: &File| flock(file, FlockOperation::NonBlockingLockExclusive).is_ok();
        let public = || {
            let file = File::create(&path).unwrap();
            file.set_permissions(Permissions::from_mode(PUBLIC)).unwrap();
            file
        };
        let old_daemon = public();
        assert!(lock(&old_daemon));
        assert!(!lock(&open_lock(&path).unwrap()));
        flock(&old_daemon, FlockOperation::Unlock).unwrap();

        let other_user = public();
        let new = open_lock(&path).unwrap();
        assert!(lock(&other_user) && lock(&new));
        assert_eq!(path.metadata().unwrap().mode() & 0o777, PRIVATE);
    }

    #[test]
    fn a_failed_replacement_keeps_the_file_and_leaves_no_other() {
        let directory = tempfile::tempdir().unwrap();
        let [path, new] = ["file", "file.new"].map(|name| directory.path().join(name));
        fs::write(&new, "left over").unwrap();
        replace(&path, PRIVATE, b"old").unwrap();
        let fail = |new: &Path| fs::write(new, "half").and(Err(ErrorKind::StorageFull.into()));
        assert!(replace_with(&path, &new, fail).is_err());
        assert_eq!((fs::read(&path).unwrap(), new.exists()), (b"old".to_vec(), false));
    }

    #[test]
    fn a_staged_file_replaces_the_old_one_only_at_the_commit() {
        let directory = tempfile::tempdir().unwrap();
        let [path, staged] = ["file", "file.7"].map(|name| directory.path().join(name));
        fs::write(&path, "old").unwrap();
        for content in [b"one", b"two"] {
            stage(&staged, |new| write_new(new, PRIVATE, content)).unwrap();
        }
        assert_eq!(fs::read(&path).unwrap(), b"old");
        commit(&path, &staged).unwrap();
        assert_eq!((fs::read(&path).unwrap(), staged.exists()), (b"two".to_vec(), false));
    }
}
