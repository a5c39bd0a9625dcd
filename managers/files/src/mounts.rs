//! Detects a file system that was unmounted, replaced, or hidden by another one.
//!
//! Its files look removed or changed, but nobody has touched them. So if the file system of a path
//! is not the recorded one, the path is unknown, unless it has all agreed files unchanged.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::os::unix::ffi::OsStringExt;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::Path;
use std::time::UNIX_EPOCH;

use runtime::planted;
use rustix::fs::{CWD, Mode, OFlags, fstatvfs, major, minor, openat};

use crate::entry::as_path;
use crate::index::Identity;
use crate::place::{Stat, Tree, join, optional, parents, split};

/// Mount points and roots by local path.
pub(crate) type Mounts = BTreeMap<Vec<u8>, Identity>;

/// Identifies the file system that has a path, or its nearest existing directory, by its UUID.
/// Numbers of devices and mounts change with a reboot. The root file system is always 0.
pub(crate) fn identity(tree: &Tree, path: &[u8]) -> io::Result<Identity> {
    identify(tree, path, |id, top, stat| {
        // ext4, Btrfs and most others derive `f_fsid` from their UUID. XFS gives its device number.
        if id != stat.device || planted!(DeviceIsIdentity) {
            return id;
        }
        xfs_uuid(stat.device).or_else(|| birth(top)).unwrap_or(id)
    })
}

/// The identity that release 0.4 has recorded. A new XFS on the same device has it too.
pub(crate) fn former_identity(tree: &Tree, path: &[u8]) -> io::Result<Identity> {
    identify(tree, path, |id, _, _| id)
}

/// The UUID in the superblock of an XFS, folded to 64 bits. `FS_IOC_GETFSUUID` needs Linux 6.9.
fn xfs_uuid(device: u64) -> Option<u64> {
    let link = fs::read_link(format!("/sys/dev/block/{}:{}", major(device), minor(device))).ok()?;
    let file = File::open(Path::new("/dev").join(link.file_name()?)).ok()?;
    let mut superblock = [0; 48];
    file.read_exact_at(&mut superblock, 0).ok()?;
    let halves = superblock[32..].as_chunks().0.iter().map(|it| u64::from_be_bytes(*it));
    let is_xfs = superblock.starts_with(b"XFSB") && file.metadata().ok()?.rdev() == device;
    is_xfs.then(|| halves.fold(0, |all, half| all ^ half))
}

/// The creation time of the mounted directory, in place of a UUID that cannot be read.
fn birth(top: &[u8]) -> Option<u64> {
    let time = fs::symlink_metadata(as_path(top)).ok()?.created().ok()?;
    u64::try_from(time.duration_since(UNIX_EPOCH).ok()?.as_nanos()).ok()
}

/// `id` gets `f_fsid`, and the path and the state of the mount point.
fn identify(tree: &Tree, path: &[u8], id: fn(u64, &[u8], &Stat) -> u64) -> io::Result<Identity> {
    let mut existing = b"/".to_vec();
    for path in std::iter::once(path).chain(parents(path)) {
        let is_inside = tree.root_of(path).is_some();
        let (resolved, name) = if is_inside { split(path) } else { (path, &b""[..]) };
        let exists = optional(tree.directory(resolved).and_then(|it| Stat::at(&it, name)))?;
        if exists.is_some() {
            let resolved = as_path(resolved).canonicalize()?.into_os_string().into_vec();
            existing = if name.is_empty() { resolved } else { join(&resolved, name) };
            break;
        }
    }
    let mut top = (&existing[..], Stat::at(CWD, &existing)?);
    for parent in parents(&existing) {
        let stat = Stat::at(CWD, parent)?;
        if stat.mount != top.1.mount {
            let flags = OFlags::PATH | OFlags::NOFOLLOW | OFlags::CLOEXEC;
            let fsid = fstatvfs(openat(CWD, top.0, flags, Mode::empty())?)?.f_fsid;
            return Ok(id(fsid, top.0, &top.1) ^ top.1.inode.rotate_left(32));
        }
        top = (parent, stat);
    }
    Ok(0)
}

/// The reason for an unknown path, with the remedy.
pub(crate) fn reason(path: &[u8]) -> String {
    format!(
        "its file system is not mounted, or is another one. Mount the right one, or fill this one \
         from the other nodes: cluster files refill {}",
        crate::entry::argument(path)
    )
}
