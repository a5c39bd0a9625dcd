//! Access to the files of a group through descriptors of their directories.
//!
//! Users may own directories of a group, and can replace them by symbolic links at any time. No
//! link at or below a root of the group is followed. Links above a root belong to the
//! administrator, such as `/var/run`, and are followed.

use std::fs::File;
use std::io::{self, ErrorKind};
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::ffi::OsStrExt;
use std::path::Path;
use std::sync::Arc;

use rustix::fs::{
    AtFlags, CWD, Dir, FileType, Mode, OFlags, ResolveFlags, StatxAttributes, StatxFlags,
    StatxTimestamp, openat, openat2, statx,
};
use rustix::io::Errno;

use crate::rules::{Rules, is_below};

pub(crate) const NANOSECONDS: i64 = 1_000_000_000;

const DIRECTORY: OFlags = OFlags::DIRECTORY.union(OFlags::CLOEXEC);

/// The result of statx(2). Times are Unix time in nanoseconds.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Stat {
    pub(crate) kind: FileType,
    /// Permissions, without the type.
    pub(crate) mode: u32,
    pub(crate) uid: u32,
    pub(crate) gid: u32,
    pub(crate) links: u32,
    pub(crate) size: u64,
    pub(crate) device: u64,
    pub(crate) inode: u64,
    /// Id of the mount; the device before Linux 5.8.
    pub(crate) mount: u64,
    pub(crate) modified: i64,
    pub(crate) changed: i64,
    /// Immutable or append-only, see chattr(1).
    pub(crate) is_locked: bool,
}

impl Stat {
    /// Does not follow a link. An empty name stands for `directory` itself.
    pub(crate) fn at(directory: impl AsFd, name: &[u8]) -> io::Result<Self> {
        let flags = AtFlags::SYMLINK_NOFOLLOW | AtFlags::NO_AUTOMOUNT | AtFlags::EMPTY_PATH;
        let stat = statx(directory, name, flags, StatxFlags::BASIC_STATS | StatxFlags::MNT_ID)?;
        let time = |time: StatxTimestamp| {
            time.tv_sec.saturating_mul(NANOSECONDS).saturating_add(time.tv_nsec.into())
        };
        let device = rustix::fs::makedev(stat.stx_dev_major, stat.stx_dev_minor);
        let has_mount = stat.stx_mask & StatxFlags::MNT_ID.bits() != 0;
        let locks = StatxAttributes::IMMUTABLE | StatxAttributes::APPEND;
        Ok(Self {
            kind: FileType::from_raw_mode(stat.stx_mode.into()),
            mode: u32::from(stat.stx_mode) & 0o7777,
            uid: stat.stx_uid,
            gid: stat.stx_gid,
            links: stat.stx_nlink,
            size: stat.stx_size,
            device,
            inode: stat.stx_ino,
            mount: if has_mount { stat.stx_mnt_id } else { device },
            modified: time(stat.stx_mtime),
            changed: time(stat.stx_ctime),
            is_locked: stat.stx_attributes.intersects(locks),
        })
    }

    pub(crate) fn of(file: impl AsFd) -> io::Result<Self> {
        Self::at(file, b"")
    }

    pub(crate) fn is_directory(&self) -> bool {
        self.kind == FileType::Directory
    }

    pub(crate) fn is_file(&self) -> bool {
        self.kind == FileType::RegularFile
    }

    /// Whether a regular file has further names.
    pub(crate) fn has_links(&self) -> bool {
        self.is_file() && self.links > 1
    }

    /// Whether both describe one unchanged file, which may have got another name.
    pub(crate) fn is_unchanged(&self, other: &Self) -> bool {
        let key = |it: &Self| (it.device, it.inode, it.size, it.modified, it.mode, it.uid, it.gid);
        key(self) == key(other)
    }
}

/// A name in an open directory.
#[derive(Clone, Debug)]
pub(crate) struct Place {
    pub(crate) directory: Arc<OwnedFd>,
    pub(crate) name: Vec<u8>,
}

impl Place {
    pub(crate) fn new(directory: &Arc<OwnedFd>, name: impl Into<Vec<u8>>) -> Self {
        Self { directory: Arc::clone(directory), name: name.into() }
    }

    /// The place of a path whose directories are trusted.
    pub(crate) fn of(path: &Path) -> io::Result<Self> {
        let (parent, name) = split(path.as_os_str().as_bytes());
        Ok(Self::new(&Arc::new(open_trusted(parent)?), name))
    }

    /// `None` if there is no such file.
    pub(crate) fn stat(&self) -> io::Result<Option<Stat>> {
        optional(Stat::at(&self.directory, &self.name))
    }

    /// Opens a regular file or a directory for reading.
    pub(crate) fn open(&self) -> io::Result<File> {
        // A pipe may have replaced the file.
        let flags = OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::NOCTTY | OFlags::CLOEXEC;
        Ok(openat(&self.directory, &self.name[..], flags, Mode::empty())?.into())
    }

    /// Creates a file that only its owner can read.
    pub(crate) fn create(&self) -> io::Result<File> {
        crate::interruption::step()?;
        let flags = OFlags::RDWR | OFlags::CREATE | OFlags::EXCL | OFlags::CLOEXEC;
        Ok(openat(&self.directory, &self.name[..], flags, Mode::RUSR | Mode::WUSR)?.into())
    }

    /// Creates a directory that only its owner can enter.
    pub(crate) fn create_directory(&self) -> io::Result<File> {
        crate::interruption::step()?;
        rustix::fs::mkdirat(&self.directory, &self.name[..], Mode::RWXU)?;
        self.open()
    }

    /// Removes a file or an empty directory. Succeeds if there is none.
    pub(crate) fn remove(&self) -> io::Result<()> {
        crate::interruption::step()?;
        let unlink = |flags| rustix::fs::unlinkat(&self.directory, &self.name[..], flags);
        match unlink(AtFlags::empty()) {
            Err(Errno::ISDIR) => Ok(unlink(AtFlags::REMOVEDIR)?),
            Err(Errno::NOENT) => Ok(()),
            result => Ok(result?),
        }
    }

    /// Gives this file a further name.
    pub(crate) fn link(&self, to: &Self) -> io::Result<()> {
        crate::interruption::step()?;
        let (from, name) = (&self.name[..], &to.name[..]);
        Ok(rustix::fs::linkat(&self.directory, from, &to.directory, name, AtFlags::empty())?)
    }

    pub(crate) fn rename(&self, to: &Self, flags: rustix::fs::RenameFlags) -> io::Result<()> {
        crate::interruption::step()?;
        let (from, name) = (&self.name[..], &to.name[..]);
        Ok(rustix::fs::renameat_with(&self.directory, from, &to.directory, name, flags)?)
    }
}

/// The roots of a group.
#[derive(Clone, Debug, Default)]
pub(crate) struct Tree {
    roots: Vec<Vec<u8>>,
}

impl Tree {
    pub(crate) fn new(rules: &Rules) -> Self {
        let all = rules.roots();
        let is_inner = |root: &Vec<u8>| all.iter().any(|it| it != root && is_below(root, it));
        Self { roots: all.iter().filter(|root| !is_inner(root)).cloned().collect() }
    }

    pub(crate) fn roots(&self) -> &[Vec<u8>] {
        &self.roots
    }

    /// The root that a local path is in.
    pub(crate) fn root_of(&self, path: &[u8]) -> Option<&[u8]> {
        self.roots.iter().map(|root| &root[..]).find(|root| is_below(path, root))
    }

    /// Opens the directory with this local path.
    pub(crate) fn directory(&self, path: &[u8]) -> io::Result<Arc<OwnedFd>> {
        let root = self.root_of(path).filter(|_| !runtime::planted!(FollowLink));
        let Some(root) = root else { return open_trusted(path).map(Arc::new) };
        // One system call is enough for a path without any link.
        match openat2(CWD, path, DIRECTORY, Mode::empty(), ResolveFlags::NO_SYMLINKS) {
            Err(Errno::LOOP | Errno::NOSYS | Errno::PERM) => {}
            opened => return Ok(Arc::new(opened?)),
        }
        let above = split(root).0;
        let mut directory = open_trusted(above)?;
        let names = path.get(above.len()..).unwrap_or_default().split(|byte| *byte == b'/');
        for name in names.filter(|name| !name.is_empty()) {
            directory = openat(&directory, name, DIRECTORY | OFlags::NOFOLLOW, Mode::empty())?;
        }
        Ok(Arc::new(directory))
    }

    pub(crate) fn place(&self, path: &[u8]) -> io::Result<Place> {
        let (parent, name) = split(path);
        Ok(Place::new(&self.directory(parent)?, name))
    }

    /// Opens the regular file with this local path.
    pub(crate) fn open_file(&self, path: &[u8]) -> io::Result<File> {
        let file = self.place(path)?.open()?;
        if Stat::of(&file)?.is_file() { Ok(file) } else { Err(io::Error::other("it is no file")) }
    }
}

fn open_trusted(path: &[u8]) -> io::Result<OwnedFd> {
    Ok(openat(CWD, path, DIRECTORY, Mode::empty())?)
}

/// The names in a directory.
pub(crate) fn names(directory: impl AsFd) -> io::Result<Vec<Vec<u8>>> {
    let mut names = Vec::new();
    for entry in Dir::read_from(directory)? {
        let name = entry?.file_name().to_bytes().to_vec();
        if name != b"." && name != b".." {
            names.push(name);
        }
    }
    Ok(names)
}

/// Converts the errors for a missing file or directory to `None`.
pub(crate) fn optional<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(why) if matches!(why.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => {
            Ok(None)
        }
        result => result.map(Some),
    }
}

/// Directory and name of an absolute path. `/` is `.` in itself.
pub(crate) fn split(path: &[u8]) -> (&[u8], &[u8]) {
    match path.iter().rposition(|byte| *byte == b'/') {
        _ if path == b"/" => (b"/", b"."),
        Some(slash) => (&path[..slash.max(1)], &path[slash + 1..]),
        None => (b".", path),
    }
}

/// The directories above an absolute path, the nearest first.
pub(crate) fn parents(path: &[u8]) -> impl Iterator<Item = &[u8]> {
    let next = |path: &&'_ [u8]| path.len() > 1 && path.contains(&b'/');
    std::iter::successors(Some(path), move |path| next(path).then(|| split(path).0)).skip(1)
}

pub(crate) fn join(directory: &[u8], name: &[u8]) -> Vec<u8> {
    [directory.strip_suffix(b"/").unwrap_or(directory), b"/", name].concat()
}

/// Whether a path from another node has no component that leaves its directory.
pub(crate) fn is_plain(path: &[u8]) -> bool {
    path.starts_with(b"/") && path.split(|byte| *byte == b'/').all(|name| name != b"..")
}
