//! The tmpfs of the root, and the copies of the host's files in it.
//!
//! Running programs use the files, so each one is replaced by a rename, and only if it has changed.

use std::collections::BTreeSet;
use std::fs::{self, DirBuilder, File, FileTimes, Metadata, Permissions};
use std::io::{self, ErrorKind};
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::os::unix::fs::{
    DirBuilderExt, MetadataExt, OpenOptionsExt, PermissionsExt, chown, symlink,
};
use std::path::{Path, PathBuf};

use nix::mount::{MntFlags, MsFlags, mount, umount2};

use crate::contents::Contents;

/// Name of the tmpfs in the list of mounts.
const SOURCE: &str = "cluster-memory-root";

/// Paths of all files and links in the root, each with a zero byte at its end.
const LIST: &str = ".contents";

/// Script that starts a program in the root from an open shell. It needs no file of the disk.
const WITH: &str = "with";

/// Script for the end of a shutdown with a shared root file system.
const SHUTDOWN: (&str, &str) = ("shutdown", include_str!("../dist/shutdown"));

/// Name of a copy until it is complete.
const PART: &str = ".cluster-memory-root.part";

/// Directories that programs and mounts need, with their permissions.
const DIRECTORIES: [(&str, u32); 11] = [
    ("dev", 0o755),
    ("etc", 0o755),
    ("proc", 0o555),
    ("root", 0o700),
    ("run", 0o755),
    ("sys", 0o555),
    ("tmp", 0o1777),
    ("var/lib/cluster", 0o755),
    ("var/log/cluster", 0o755),
    ("var/log/dlm_controld", 0o755),
    ("var/tmp", 0o1777),
];

/// Whether the tmpfs is mounted at `root`.
#[must_use]
pub(crate) fn is_mounted(root: &Path) -> bool {
    let mounts = runtime::mounts::mounts().unwrap_or_default();
    let visible = mounts.iter().rfind(|mount| mount.mount_point == root);
    visible.is_some_and(|it| it.fs_type == "tmpfs" && it.mount_source.as_deref() == Some(SOURCE))
}

/// Mounts the tmpfs, or sets the limit of the existing one.
///
/// # Errors
/// The kernel refuses.
pub(crate) fn mount_at(root: &Path, limit: u64) -> io::Result<()> {
    let size = format!("size={limit},mode=0755");
    if is_mounted(root) {
        let flags = MsFlags::MS_REMOUNT | MsFlags::MS_NOSUID;
        return Ok(mount(None::<&str>, root, None::<&str>, flags, Some(&*size))?);
    }
    fs::create_dir_all(root)?;
    // Where the last preparation failed, the root of the host is mounted. Fails if nothing is.
    let _ = umount2(root, MntFlags::MNT_DETACH);
    let new =
        |options: &str| mount(Some(SOURCE), root, Some("tmpfs"), MsFlags::MS_NOSUID, Some(options));
    // A swap partition may be on the disk that hangs. Linux before 6.4 lacks the option.
    new(&format!("{size},noswap")).or_else(|_| new(&size))?;
    Ok(mount(None::<&str>, root, None::<&str>, MsFlags::MS_PRIVATE, None::<&str>)?)
}

/// Copies files and links into the root, and removes those that are no longer needed.
///
/// # Errors
/// The memory or the limit is exhausted, or a file cannot be read. The root still has a complete
/// copy of each file: the new or the old one.
pub(crate) fn install(root: &Path, contents: &Contents) -> io::Result<()> {
    for (path, mode) in DIRECTORIES {
        let path = root.join(path);
        DirBuilder::new().recursive(true).mode(0o755).create(&path)?;
        fs::set_permissions(&path, Permissions::from_mode(mode))?;
    }
    let mut kept = BTreeSet::new();
    for path in &contents.files {
        match copy(path, root) {
            Ok(()) => kept.insert(path.as_path()),
            // It was removed in the meantime.
            Err(why) if why.kind() == ErrorKind::NotFound => continue,
            Err(why) => {
                return Err(io::Error::new(why.kind(), format!("{}: {why}", path.display())));
            }
        };
    }
    for (path, target) in &contents.links {
        let link = inside(root, path);
        directories(path, root)?;
        if fs::read_link(&link).ok().as_ref() != Some(target) {
            replace(&link, |part| symlink(target, part))?;
        }
        kept.insert(path);
    }
    replace(&root.join(WITH), |part| fs::write(part, with(root, contents)))?;
    let (name, script) = SHUTDOWN;
    replace(&root.join(name), |part| {
        fs::write(part, script)?;
        fs::set_permissions(part, Permissions::from_mode(0o755))
    })?;
    for old in list(root).iter().filter(|path| !kept.contains(path.as_path())) {
        // Fails if a directory has taken its place.
        let _ = fs::remove_file(inside(root, old));
    }
    let names = kept.iter().flat_map(|path| [path.as_os_str().as_bytes(), b"\0"]);
    let names: Vec<u8> = names.flatten().copied().collect();
    replace(&root.join(LIST), |part| fs::write(part, &names))
}

/// Files of the root that the host still has.
#[must_use]
pub(crate) fn files(root: &Path) -> BTreeSet<PathBuf> {
    let is_file = |path: &PathBuf| fs::symlink_metadata(path).is_ok_and(|it| it.is_file());
    list(root).into_iter().filter(is_file).collect()
}

/// Whether all copies in the root equal the files and links of the host.
#[must_use]
pub(crate) fn is_current(root: &Path) -> bool {
    let same = |path: &PathBuf| {
        let copied = inside(root, path);
        match fs::read_link(&copied) {
            Ok(target) => fs::read_link(path).is_ok_and(|it| it == target),
            Err(_) => fs::metadata(path).is_ok_and(|original| is_copy(&copied, &original)),
        }
    };
    let list = list(root);
    !list.is_empty() && list.iter().all(same)
}

/// Paths of the files and links that were copied before.
fn list(root: &Path) -> BTreeSet<PathBuf> {
    let names = fs::read(root.join(LIST)).unwrap_or_default();
    let names = names.split(|byte| *byte == 0).filter(|name| !name.is_empty());
    names.map(|name| PathBuf::from(std::ffi::OsString::from_vec(name.to_vec()))).collect()
}

/// Text of [`WITH`]. It names the dynamic linker, because the kernel would search it on the disk.
fn with(root: &Path, contents: &Contents) -> String {
    let named = |name: &str| {
        let starts = |path: &&PathBuf| {
            path.file_name().is_some_and(|it| it.as_bytes().starts_with(name.as_bytes()))
        };
        contents.files.iter().find(starts).map(|path| inside(root, path)).unwrap_or_default()
    };
    let [linker, libc, program] = ["ld-linux", "libc.so", "cluster-memory-root"].map(named);
    let libraries = libc.parent().unwrap_or(root).display();
    let (linker, program) = (linker.display(), program.display());
    format!("{linker} --library-path {libraries} {program} enter \"$@\"\n")
}

fn inside(root: &Path, path: &Path) -> PathBuf {
    root.join(path.strip_prefix("/").unwrap_or(path))
}

/// Creates the directories above a file, with the permissions and owners of the host's.
fn directories(path: &Path, root: &Path) -> io::Result<()> {
    let Some(directory) = path.parent() else { return Ok(()) };
    let copy = inside(root, directory);
    if copy.is_dir() {
        return Ok(());
    }
    directories(directory, root)?;
    let original = fs::metadata(directory)?;
    fs::create_dir(&copy)?;
    adopt(&copy, &original)
}

fn adopt(copy: &Path, original: &Metadata) -> io::Result<()> {
    chown(copy, Some(original.uid()), Some(original.gid()))?;
    fs::set_permissions(copy, original.permissions())
}

/// Whether a file of the root is a copy of this one.
fn is_copy(copied: &Path, original: &Metadata) -> bool {
    let state =
        |it: &Metadata| (it.len(), it.mtime(), it.mtime_nsec(), it.mode(), it.uid(), it.gid());
    fs::symlink_metadata(copied).is_ok_and(|copied| state(&copied) == state(original))
}

/// Copies a file unless the root has it already.
fn copy(path: &Path, root: &Path) -> io::Result<()> {
    let original = fs::metadata(path)?;
    let copied = inside(root, path);
    if is_copy(&copied, &original) {
        return Ok(());
    }
    directories(path, root)?;
    replace(&copied, |part| {
        let mut from = File::open(path)?;
        // The file may have a key or a password.
        let mut to = File::options().write(true).create_new(true).mode(0o600).open(part)?;
        io::copy(&mut from, &mut to)?;
        adopt(part, &original)?;
        to.set_times(FileTimes::new().set_modified(original.modified()?))
    })
}

/// Creates a file under a temporary name, and renames it.
fn replace(path: &Path, create: impl FnOnce(&Path) -> io::Result<()>) -> io::Result<()> {
    os::file::replace_with(path, &path.with_file_name(PART), create)
}

#[cfg(test)]
mod tests;
