//! The disks of a simulated host, and what its users do to them.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File, Permissions};
use std::io;
use std::os::unix::fs::{MetadataExt, PermissionsExt, lchown, symlink};
use std::path::{Path, PathBuf};

use fastrand::Rng;
use nix::mount::{MntFlags, MsFlags, mount, umount2};
use rustix::fs::{IFlags, XattrFlags, ioctl_setflags, lgetxattr, lsetxattr};
use sha2::{Digest, Sha256};

use super::variants::Xfs;

/// Paths in the group. `m` is a mount point.
pub(super) const PATHS: [&str; 9] = ["a", "b", "c", "d", "d/a", "d/e", "d/e/a", "m/a", "m/b"];

/// The numbers of the users and groups `web` and `other` on each host.
/// The third one has no name for 2001.
pub(super) const USERS: [[u32; 2]; 3] = [[2001, 2002], [2002, 2001], [2001, 2002]];

const ACLS: [&str; 2] = ["system.posix_acl_access", "system.posix_acl_default"];

/// Something that a user does to a path.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Edit {
    /// Keeps the inode.
    Write,
    Replace,
    Remove,
    Directory,
    Chmod,
    Chown,
    Chgrp,
    Acl,
    Symlink,
    /// Moves it out of the group, and leaves a symbolic link to it.
    MoveOut,
    Rename,
    Link,
    RemoveAll,
    /// Writes the file that stands for the state of the cluster.
    State,
}

/// A change that is no edit.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Disturbance {
    /// Mounts or unmounts the disk.
    Mount,
    Lock,
    Bind,
    Fill,
    Repair,
}

/// The paths and steps of one seed. With few of them, rare sequences become likely (swarm testing).
#[derive(Clone, Debug, Default)]
pub(super) struct Mix {
    pub(super) paths: Vec<&'static str>,
    pub(super) edits: Vec<Edit>,
    pub(super) disturbances: Vec<Disturbance>,
}

impl Mix {
    pub(super) fn new(random: &mut Rng) -> Self {
        fn subset<T: Copy>(all: &[T], random: &mut Rng) -> Vec<T> {
            let count = if random.u8(..4) == 0 { 4 * all.len() } else { random.usize(2..5) };
            (0..count).map(|_| all[random.usize(..all.len())]).collect()
        }
        use Disturbance::{Bind, Fill, Lock, Mount, Repair};
        use Edit::{
            Acl, Chgrp, Chmod, Chown, Directory, Link, MoveOut, Remove, RemoveAll, Rename, Replace,
            State, Symlink, Write,
        };
        let edits = [
            Replace, Replace, Remove, Directory, Chmod, Chown, Chown, Chgrp, Acl, Symlink, MoveOut,
            Rename, Link, Link, RemoveAll, State,
        ];
        let mut mix = Self {
            paths: subset(&PATHS, random),
            edits: subset(&edits, random),
            disturbances: subset(&[Mount, Mount, Lock, Lock, Bind, Fill], random),
        };
        mix.edits.extend(vec![Write; mix.edits.len().div_ceil(3)]);
        mix.disturbances.extend(vec![Repair; mix.disturbances.len() / 2]);
        mix
    }

    /// Half of the edits are on the disk that can be formatted.
    pub(super) fn with_mount(self) -> Self {
        let paths = self.paths.iter().zip(["m/a", "m/b"].iter().cycle());
        Self { paths: paths.flat_map(|(one, other)| [*one, *other]).collect(), ..self }
    }

    /// A hard link has to be pushed and then written to, which other mixes rarely achieve.
    pub(super) fn with_links(self) -> Self {
        let edits = [vec![Edit::Link], vec![Edit::Write; 4]].concat();
        Self { paths: vec!["a", "b"], edits, ..self }
    }
}

/// SHA-256 of a content.
pub(super) type Content = Vec<u8>;

pub(super) type Snapshot = BTreeMap<&'static str, ([String; 2], Option<[u64; 2]>)>;

pub(super) struct Host {
    pub(super) id: usize,
    pub(super) root: PathBuf,
    locked: Vec<File>,
    bound: Vec<PathBuf>,
    pub(super) is_mounted: bool,
    /// The device of the disk, and the contents that a new file system on it has erased.
    xfs: Option<Xfs>,
    pub(super) erased: BTreeSet<Content>,
}

pub(super) fn tmpfs(path: &Path, options: &str) {
    fs::create_dir_all(path).unwrap();
    mount(Some("model"), path, Some("tmpfs"), MsFlags::empty(), Some(options)).unwrap();
}

fn bind(from: &Path, to: &Path) -> bool {
    mount(Some(from), to, None::<&str>, MsFlags::MS_BIND, None::<&str>).is_ok()
}

pub(super) fn unmount(path: &Path) {
    umount2(path, MntFlags::MNT_DETACH).unwrap();
}

/// Calls `visit` for everything below a directory. Links are not followed.
pub(super) fn walk(directory: &Path, visit: &mut dyn FnMut(&Path, &fs::Metadata)) {
    for file in fs::read_dir(directory).into_iter().flatten().flatten() {
        let (path, metadata) = (file.path(), file.metadata().unwrap());
        visit(&path, &metadata);
        if metadata.is_dir() {
            walk(&path, visit);
        }
    }
}

pub(super) fn is_temporary(path: &Path) -> bool {
    path.to_str().unwrap().contains(crate::rules::TEMPORARY)
}

/// The contents of the regular files at and below a path.
pub(super) fn contents(path: &Path) -> BTreeMap<PathBuf, Content> {
    let mut found = BTreeMap::new();
    let mut add = |path: &Path, metadata: &fs::Metadata| {
        if metadata.is_file() && !is_temporary(path) {
            found.insert(path.to_owned(), Sha256::digest(fs::read(path).unwrap()).to_vec());
        }
    };
    match path.symlink_metadata() {
        Ok(metadata) if metadata.is_dir() => walk(path, &mut add),
        Ok(metadata) => add(path, &metadata),
        Err(_) => {}
    }
    found
}

impl Host {
    pub(super) fn new(id: usize, root: PathBuf, has_xfs: bool) -> Self {
        for disk in ["target", "state", "backups", "disk"] {
            tmpfs(&root.join(disk), "size=384k,mode=755");
        }
        let [_, xfs] = ["target", "disk"].map(|it| has_xfs.then(|| Xfs::new(&root.join(it))));
        // Shows the files that mounts hide.
        fs::create_dir(root.join("raw")).unwrap();
        assert!(bind(&root.join("target"), &root.join("raw")));
        fs::create_dir_all(root.join("target/out/e")).unwrap();
        fs::write(root.join("target/out/a"), "outside").unwrap();
        let (locked, bound, erased) = Default::default();
        Self { id, root, locked, bound, is_mounted: false, xfs, erased }
    }

    /// Makes a new file system on the device of the mounted disk.
    pub(super) fn format(&mut self) {
        self.unlock();
        let (Some(xfs), disk) = (&self.xfs, self.root.join("disk")) else { return };
        self.erased.extend(contents(&disk).into_values());
        [&self.path("m"), &disk].into_iter().for_each(|it| unmount(it));
        xfs.format(&disk);
        assert!(bind(&disk, &self.path("m")));
    }

    pub(super) fn path(&self, name: &str) -> PathBuf {
        self.root.join("target/private/etc").join(name).components().collect()
    }

    /// The first host keeps its backups on the file system of its files.
    pub(super) fn backups(&self) -> PathBuf {
        self.root.join(if self.id == 0 { "target/backups" } else { "backups" })
    }

    /// All contents of the group, mounted or not.
    pub(super) fn contents(&self) -> BTreeMap<PathBuf, Content> {
        let mut all = contents(&self.root.join("raw/private"));
        all.append(&mut contents(&self.root.join("disk")));
        all
    }

    /// Whether only directories lead to a path of the group.
    fn is_reachable(&self, name: &str) -> bool {
        let parents = Path::new(name).ancestors().skip(1).map(|it| self.path(it.to_str().unwrap()));
        parents.map(|it| it.symlink_metadata()).all(|it| it.is_ok_and(|it| it.is_dir()))
    }

    /// Type and content of a path, and its rights with names instead of numbers.
    pub(super) fn describe(&self, name: &str) -> [String; 2] {
        if self.is_reachable(name) {
            self.describe_path(&self.path(name))
        } else {
            Default::default()
        }
    }

    /// The same for a file on the disk, also while that is not mounted.
    pub(super) fn describe_on_disk(&self, name: &str) -> Option<[String; 2]> {
        Some(self.describe_path(&self.root.join("disk").join(name.strip_prefix("m/")?)))
    }

    fn describe_path(&self, path: &Path) -> [String; 2] {
        let Ok(metadata) = path.symlink_metadata() else { return Default::default() };
        let user = |number| USERS[self.id].iter().position(|it| *it == number);
        let granted = ACLS.map(|name| {
            let mut acl = [0; 44];
            let has_acl = lgetxattr(path, name, &mut acl[..]).is_ok();
            has_acl.then(|| user(u32::from_le_bytes(acl[16..20].try_into().unwrap())))
        });
        let owner = [metadata.uid(), metadata.gid()].map(user);
        let content = match (fs::read_link(path), metadata.is_dir()) {
            (Ok(target), _) => format!("link {}", target.display()),
            (_, true) => "directory".to_owned(),
            (_, false) => const_hex::encode(Sha256::digest(fs::read(path).unwrap())),
        };
        [content, format!("{:o} {owner:?} {granted:?}", metadata.mode())]
    }

    /// Inode and number of names of a regular file.
    pub(super) fn inode(&self, name: &str) -> Option<[u64; 2]> {
        let found = self.path(name).symlink_metadata().ok().filter(|it| it.is_file());
        found.map(|it| [it.ino(), it.nlink()])
    }

    /// Descriptions of all paths, with their inodes.
    pub(super) fn snapshot(&self) -> Snapshot {
        let names = PATHS.into_iter().chain([""]);
        names.map(|name| (name, (self.describe(name), self.inode(name)))).collect()
    }

    /// Everything that the cluster must not change.
    pub(super) fn outside(&self) -> Vec<String> {
        let mut found = Vec::new();
        walk(&self.root.join("target/out"), &mut |path, it| {
            let content = it.is_file().then(|| fs::read(path).unwrap());
            let text = format!("{path:?} {:o} {} {content:?}", it.mode(), it.uid());
            found.extend((!is_temporary(path)).then_some(text));
        });
        found.sort();
        found
    }

    pub(super) fn free_disks(&self) {
        for disk in ["target", "state", "backups"] {
            let _ = fs::remove_file(self.root.join(disk).join("filler"));
        }
    }

    pub(super) fn unlock(&mut self) {
        self.locked.drain(..).for_each(|file| ioctl_setflags(file, IFlags::empty()).unwrap());
        self.bound.drain(..).for_each(|path| unmount(&path));
    }

    pub(super) fn disturb(&mut self, choice: Disturbance, name: &str, random: &mut Rng) {
        let path = self.path(name);
        let metadata = path.symlink_metadata().ok().filter(|_| self.is_reachable(name));
        match choice {
            Disturbance::Mount if self.is_mounted => {
                self.unlock();
                unmount(&self.path("m"));
                self.is_mounted = false;
            }
            Disturbance::Mount if self.is_reachable("m/a") => {
                self.unlock();
                self.is_mounted = bind(&self.root.join("disk"), &self.path("m"));
            }
            Disturbance::Lock if metadata.as_ref().is_some_and(|it| !it.is_symlink()) => {
                let file = File::open(&path).unwrap();
                ioctl_setflags(&file, IFlags::IMMUTABLE).unwrap();
                self.locked.push(file);
            }
            Disturbance::Bind if metadata.is_some_and(|it| it.is_file()) && !name.contains('/') => {
                self.bound.extend(bind(&path, &path).then_some(path));
            }
            Disturbance::Fill => {
                let disk = self.root.join(["target", "state", "backups"][random.usize(..3)]);
                let _ = fs::write(disk.join("filler"), vec![1; 384 << 10]);
            }
            Disturbance::Repair => {
                self.unlock();
                self.free_disks();
            }
            Disturbance::Mount | Disturbance::Lock | Disturbance::Bind => {}
        }
    }

    /// Mounts the disk before the group has any file.
    pub(super) fn mount_early(&mut self) {
        self.create_parents("m/a");
        self.is_mounted = bind(&self.root.join("disk"), &self.path("m"));
    }

    fn create_parents(&self, name: &str) {
        if fs::create_dir(self.root.join("target/private")).is_ok() {
            fs::set_permissions(self.root.join("target/private"), Permissions::from_mode(0o750))
                .unwrap();
        }
        let parents: Vec<&Path> = Path::new(name).ancestors().skip(1).collect();
        for parent in parents.into_iter().rev().map(|it| it.to_str().unwrap()) {
            if self.is_reachable(parent) {
                let _ = fs::create_dir(self.path(parent));
            }
        }
    }

    /// Removes all files, and the directories above them if they are empty then.
    fn remove_all(&self, seen: &mut BTreeSet<Content>) -> io::Result<()> {
        seen.extend(contents(&self.path("")).into_values());
        ["a", "b", "c", "d", "m/a", "m/b"].iter().for_each(|it| remove(&self.path(it)));
        ["m", ""].iter().for_each(|it| drop(fs::remove_dir(self.path(it))));
        fs::remove_dir(self.root.join("target/private"))
    }

    /// Edits the file `name`. The user has seen the contents that this adds to `seen`.
    pub(super) fn edit(
        &self,
        choice: Edit,
        [name, other]: [&str; 2],
        random: &mut Rng,
        seen: &mut BTreeSet<Content>,
    ) -> io::Result<()> {
        let (path, second) = (self.path(name), self.path(other));
        self.create_parents(name);
        let has_other = self.is_reachable(other) && name != other && !second.is_symlink();
        if !self.is_reachable(name) || (matches!(choice, Edit::Rename | Edit::Link) && !has_other) {
            return Ok(());
        }
        // The third host has no user `web`.
        let user = USERS[self.id][if self.id == 2 { 1 } else { random.usize(..2) }];
        let (content, is_link) = (format!("{:x}", random.u64(..)), path.is_symlink());
        if !matches!(choice, Edit::Chmod | Edit::Chown | Edit::Chgrp | Edit::Acl | Edit::State) {
            seen.extend(contents(&path).into_values());
        }
        if matches!(
            choice,
            Edit::Replace | Edit::Remove | Edit::Directory | Edit::Symlink | Edit::Link
        ) || (choice == Edit::Write && is_link)
        {
            remove(&path);
        }
        let out = format!("{}out", "../".repeat(2 + name.matches('/').count()));
        match choice {
            Edit::Write | Edit::Replace if !path.is_symlink() => fs::write(&path, content),
            Edit::Directory => fs::create_dir(&path),
            Edit::Chmod if !is_link => {
                let mode = [0o700, 0o755, 0o640][random.usize(..3)];
                fs::set_permissions(&path, Permissions::from_mode(mode))
            }
            Edit::Chown => lchown(&path, Some(user), None),
            Edit::Chgrp => lchown(&path, None, Some(user)),
            Edit::Acl if !is_link => {
                let name = ACLS[usize::from(path.is_dir() && random.bool())];
                Ok(lsetxattr(&path, name, &acl(user), XattrFlags::empty())?)
            }
            Edit::Symlink => symlink([&out[..], "d"][random.usize(..2)], &path),
            Edit::MoveOut if !is_link => {
                fs::rename(&path, self.root.join("target/out").join(&content))?;
                symlink(format!("{out}/{content}"), &path)
            }
            Edit::Rename => fs::rename(&second, &path),
            Edit::Link if self.is_reachable(other) => fs::hard_link(&second, &path),
            Edit::RemoveAll => self.remove_all(seen),
            Edit::State => fs::write(self.path("own"), format!("host {}", self.id)),
            Edit::Write
            | Edit::Replace
            | Edit::Remove
            | Edit::Chmod
            | Edit::Acl
            | Edit::MoveOut
            | Edit::Link => Ok(()),
        }
    }
}

fn remove(path: &Path) {
    // It may be missing, locked or a mount point.
    let _ = fs::remove_file(path).or_else(|_| fs::remove_dir_all(path));
}

/// An ACL that lets a user write, in the format of the kernel.
fn acl(user: u32) -> Vec<u8> {
    let entries = [(1, !0), (2, user), (4, !0), (16, !0), (32, !0)];
    let entries = entries.into_iter().flat_map(|(tag, id)| [[tag, 0, 6, 0], id.to_le_bytes()]);
    [[2, 0, 0, 0]].into_iter().chain(entries).flatten().collect()
}
