//! Detects a file system that was unmounted, replaced, or hidden by another one.
//!
//! Its files look removed or changed, but nobody has touched them. So if the file system of a path
//! is not the recorded one, the path is unknown, unless it has all agreed files unchanged.

use std::collections::BTreeMap;
use std::io;
use std::os::unix::ffi::OsStringExt;

use rustix::fs::{CWD, Mode, OFlags, fstatvfs, openat};

use crate::entry::as_path;
use crate::index::Identity;
use crate::place::{Stat, Tree, join, optional, parents, split};

/// Mount points and roots by local path.
pub(crate) type Mounts = BTreeMap<Vec<u8>, Identity>;

/// Identifies the file system that has a path, or its nearest existing directory. Numbers of
/// devices and mounts change with a reboot, and are not used. The root file system is always 0.
pub(crate) fn identity(tree: &Tree, path: &[u8]) -> io::Result<Identity> {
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
            let id = fstatvfs(openat(CWD, top.0, flags, Mode::empty())?)?.f_fsid;
            return Ok(id ^ top.1.inode.rotate_left(32));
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
