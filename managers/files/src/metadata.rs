//! Content, owner, permissions, extended attributes and time of a file: read into an [`Entry`], and
//! restored from it.

use std::fs::File;
use std::io::{self, ErrorKind};
use std::os::fd::AsRawFd;
use std::os::unix::fs::FileExt;

use rustix::fs::{
    AtFlags, FileType, Gid, Mode, Timespec, Timestamps, Uid, XattrFlags, chownat, fchmod, fchown,
    fgetxattr, flistxattr, fremovexattr, fsetxattr, futimens, lgetxattr, lsetxattr, readlinkat,
    symlinkat, utimensat,
};
use rustix::io::Errno;
use sha2::{Digest, Sha256};

use crate::accounts::{ACL_NAMES, ACLS, Access};
use crate::disk;
use crate::entry::{Attribute, Entry, Kind};
use crate::place::{NANOSECONDS, Place, Stat, join, optional};

/// Size of a read request in bytes.
pub(crate) const BUFFER: usize = 64 << 10;

/// Attempts to read a file that is being written.
const MAX_ATTEMPTS: u32 = 3;

const CAPABILITIES: &[u8] = b"security.capability";

/// Labels belong to the policy of each host. They are not distributed.
const LABELS: [&str; 2] = ["security.selinux", "security.SMACK64"];

/// Reads a consistent version of a file, without its path and the names of its owners. Returns
/// `None` for sockets, pipes and devices, which belong to the host.
pub(crate) fn read(place: &Place, mut stat: Stat) -> io::Result<Option<(Entry, Stat)>> {
    if stat.kind == FileType::Symlink {
        let content = readlinkat(&place.directory, &place.name[..], Vec::new())?;
        let content = content.as_bytes().to_vec();
        return Ok(Some((Entry { content, ..describe(Kind::Symlink, &stat) }, stat)));
    } else if !stat.is_file() && !stat.is_directory() {
        return Ok(None);
    }
    for _ in 0..MAX_ATTEMPTS {
        let file = place.open()?;
        let attributes = attributes(&file)?;
        let content = if stat.is_file() { digest(&file, stat.size)? } else { Vec::new() };
        let after = Stat::of(&file)?;
        if stat.is_directory() && after.is_directory() {
            return Ok(Some((Entry { attributes, ..describe(Kind::Directory, &stat) }, stat)));
        } else if after == stat {
            let entry = describe(Kind::File, &stat);
            return Ok(Some((Entry { attributes, content, size: stat.size, ..entry }, stat)));
        } else if after.kind != stat.kind {
            break;
        }
        stat = after;
    }
    Err(io::Error::other("it changes while it is being read"))
}

fn describe(kind: Kind, stat: &Stat) -> Entry {
    let Stat { mode, uid, gid, modified, .. } = *stat;
    let since = stat.changed.div_euclid(NANOSECONDS);
    Entry { kind: kind.into(), mode, uid, gid, modified, since, ..Entry::default() }
}

/// Passes the content of a file to `take` in parts. `size` is the expected size: at most one part
/// more is read.
pub(crate) fn read_parts(
    file: &File,
    size: u64,
    mut take: impl FnMut(&[u8]) -> io::Result<()>,
) -> io::Result<()> {
    let capacity = usize::try_from(size).map_or(BUFFER, |size| size.saturating_add(1).min(BUFFER));
    let (mut buffer, mut offset) = (vec![0; capacity], 0);
    while offset <= size {
        let len = match file.read_at(&mut buffer, offset) {
            Err(why) if why.kind() == ErrorKind::Interrupted => continue,
            read => read?,
        };
        if len > 0 {
            take(&buffer[..len])?;
        }
        offset += u64::try_from(len).map_err(io::Error::other)?;
        if len == 0 || (offset == size && len < capacity) {
            break;
        }
    }
    Ok(())
}

/// SHA-256 of a file with this size.
pub(crate) fn digest(file: &File, size: u64) -> io::Result<Vec<u8>> {
    let mut digest = Sha256::new();
    read_parts(file, size, |part| {
        digest.update(part);
        Ok(())
    })?;
    Ok(digest.finalize().to_vec())
}

/// Calls a function of xattr(7), and again if its result needs the largest size of Linux.
fn sized(call: impl Fn(&mut [u8]) -> Result<usize, Errno>) -> io::Result<Option<Vec<u8>>> {
    let with = |buffer: &mut [u8]| call(buffer).map(|len| buffer[..len].to_vec());
    let read = match with(&mut [0; 256]) {
        Err(Errno::RANGE) => with(&mut vec![0; 64 << 10]),
        read => read,
    };
    match read {
        Err(Errno::NOTSUP | Errno::NODATA) => Ok(None),
        read => Ok(Some(read?)),
    }
}

/// The attributes that are distributed, sorted by name.
fn attributes(file: &File) -> io::Result<Vec<Attribute>> {
    let names = sized(|buffer| flistxattr(file, buffer))?.unwrap_or_default();
    let is_kept = |name: &&[u8]| {
        (name.starts_with(b"user.") && *name != ACL_NAMES)
            || ACLS.contains(name)
            || *name == CAPABILITIES
    };
    let mut attributes = Vec::new();
    for name in names.split(|byte| *byte == 0).filter(is_kept) {
        let value = sized(|buffer| fgetxattr(file, name, buffer))?;
        attributes.extend(value.map(|value| Attribute { name: name.to_vec(), value }));
    }
    attributes.sort_by(|one, other| one.name.cmp(&other.name));
    Ok(attributes)
}

/// Sets owner, extended attributes, permissions and time of a file or a directory.
pub(crate) fn restore(file: &File, entry: &Entry, access: &Access) -> io::Result<()> {
    // First, because a change of the owner clears capabilities and the set-user-id bit.
    fchown(file, Some(Uid::from_raw(access.uid)), Some(Gid::from_raw(access.gid)))?;
    // Before the permissions, which would activate an inherited ACL.
    let present = attributes(file)?;
    for Attribute { name, .. } in &present {
        if access.attributes.iter().all(|it| it.name != *name) {
            fremovexattr(file, &name[..])?;
        }
    }
    for attribute in access.attributes.iter().filter(|it| !present.contains(it)) {
        fsetxattr(file, &attribute.name[..], &attribute.value, XattrFlags::empty())?;
    }
    fchmod(file, Mode::from_raw_mode(entry.mode))?;
    restore_time(file, entry)
}

pub(crate) fn restore_time(file: &File, entry: &Entry) -> io::Result<()> {
    Ok(futimens(file, &times(entry))?)
}

/// Creates a symbolic link with its owner and time.
pub(crate) fn create_link(place: &Place, entry: &Entry, access: &Access) -> io::Result<()> {
    crate::interruption::step()?;
    let (directory, name, flags) = (&place.directory, &place.name[..], AtFlags::SYMLINK_NOFOLLOW);
    symlinkat(&entry.content[..], directory, name)?;
    let (user, group) = (Uid::from_raw(access.uid), Gid::from_raw(access.gid));
    chownat(directory, name, Some(user), Some(group), flags)?;
    Ok(utimensat(directory, name, &times(entry), flags)?)
}

/// Gives a new file the security labels of the file that it replaces, if that has the same type.
pub(crate) fn copy_labels(from: &Place, to: &Place) -> io::Result<()> {
    if from.stat()?.map(|it| it.kind) != to.stat()?.map(|it| it.kind) {
        return Ok(());
    }
    // A symbolic link cannot be opened for these calls.
    let [from, to] = [from, to]
        .map(|it| join(format!("/proc/self/fd/{}", it.directory.as_raw_fd()).as_bytes(), &it.name));
    for name in LABELS {
        let read = |path: &[u8]| optional(sized(|buffer| lgetxattr(path, name, buffer)));
        if let Some(label) = read(&from)?.flatten()
            && read(&to)?.flatten().as_ref() != Some(&label)
        {
            lsetxattr(&to[..], name, &label, XattrFlags::empty())?;
        }
    }
    Ok(())
}

fn times(entry: &Entry) -> Timestamps {
    let modified = Timespec {
        tv_sec: entry.modified.div_euclid(NANOSECONDS),
        tv_nsec: entry.modified.rem_euclid(NANOSECONDS),
    };
    Timestamps { last_access: modified, last_modification: modified }
}

/// Copies the content of a file with this size, and leaves holes where it is empty.
pub(crate) fn copy_content(from: &File, size: u64, to: &mut File) -> io::Result<()> {
    let mut target = disk::Sparse::new(to);
    read_parts(from, size, |part| target.write_all(part))?;
    target.finish()
}

/// Copies a file, a symbolic link or a directory without its files, with all metadata.
pub(crate) fn copy(from: &Place, to: &Place) -> io::Result<()> {
    let stat = from.stat()?.ok_or(ErrorKind::NotFound)?;
    if stat.kind == FileType::Symlink {
        let (entry, _) = read(from, stat)?.ok_or(ErrorKind::NotFound)?;
        return create_link(to, &entry, &Access::numeric(&entry));
    }
    let source = from.open()?;
    let stat = Stat::of(&source)?;
    let mut target = if stat.is_directory() { to.create_directory()? } else { to.create()? };
    if !stat.is_directory() {
        copy_content(&source, stat.size, &mut target)?;
    }
    let entry = Entry { attributes: attributes(&source)?, ..describe(Kind::File, &stat) };
    restore(&target, &entry, &Access::numeric(&entry))
}

/// Changes the owner of a file, and preserves everything that the kernel resets with it.
pub(crate) fn change_owner(place: &Place, uid: u32, gid: u32) -> io::Result<()> {
    let stat = place.stat()?.ok_or(ErrorKind::NotFound)?;
    if !stat.is_file() && !stat.is_directory() {
        let (user, group) = (Some(Uid::from_raw(uid)), Some(Gid::from_raw(gid)));
        let flags = AtFlags::SYMLINK_NOFOLLOW;
        return Ok(chownat(&place.directory, &place.name[..], user, group, flags)?);
    }
    let file = place.open()?;
    let access = Access { uid, gid, attributes: attributes(&file)? };
    restore(&file, &describe(Kind::File, &Stat::of(&file)?), &access)
}
