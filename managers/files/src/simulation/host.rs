//! The disks of a simulated host, and what its users do to them.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File, Permissions};
use std::os::unix::fs::{MetadataExt, PermissionsExt, lchown, symlink};
use std::path::{Path, PathBuf};

use fastrand::Rng;
use nix::mount::{MntFlags, MsFlags, mount, umount2};
use rustix::fs::{IFlags, XattrFlags, ioctl_setflags, lgetxattr, lsetxattr};
use sha2::{Digest, Sha256};

/// Paths in the group. `m` is a mount point.
pub(super) const PATHS: [&str; 9] = ["a", "b", "c", "d", "d/a", "d/e", "d/e/a", "m/a", "m/b"];

/// The numbers of the users `web` and `other` on each host. The third one has no name for 2001.
pub(super) const USERS: [[u32; 2]; 3] = [[2001, 2002], [2002, 2001], [2001, 2002]];

const ACL: &str = "system.posix_acl_access";

/// SHA-256 of a content.
pub(super) type Content = Vec<u8>;

pub(super) struct Host {
    pub(super) id: usize,
    pub(super) root: PathBuf,
    locked: Vec<File>,
    bound: Vec<PathBuf>,
    pub(super) is_mounted: bool,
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
    pub(super) fn new(id: usize, root: PathBuf) -> Self {
        for disk in ["target", "state", "backups", "disk"] {
            tmpfs(&root.join(disk), "size=384k,mode=755");
        }
        // Shows the files that mounts hide.
        fs::create_dir(root.join("raw")).unwrap();
        assert!(bind(&root.join("target"), &root.join("raw")));
        fs::create_dir_all(root.join("target/out/e")).unwrap();
        fs::write(root.join("target/out/a"), "outside").unwrap();
        Self { id, root, locked: Vec::new(), bound: Vec::new(), is_mounted: false }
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
        let path = self.path(name);
        let found = path.symlink_metadata().ok().filter(|_| self.is_reachable(name));
        let Some(metadata) = found else { return Default::default() };
        let user = |number| USERS[self.id].iter().position(|it| *it == number);
        let mut acl = [0; 44];
        let has_acl = lgetxattr(&path, ACL, &mut acl[..]).is_ok();
        let granted = has_acl.then(|| user(u32::from_le_bytes(acl[16..20].try_into().unwrap())));
        let content = match (fs::read_link(&path), metadata.is_dir()) {
            (Ok(target), _) => format!("link {}", target.display()),
            (_, true) => "directory".to_owned(),
            (_, false) => crate::manifest::hex(&Sha256::digest(fs::read(&path).unwrap())),
        };
        [content, format!("{:o} {:?} {granted:?}", metadata.mode(), user(metadata.uid()))]
    }

    /// Everything that the cluster must not change.
    pub(super) fn outside(&self) -> Vec<String> {
        let mut found = Vec::new();
        walk(&self.root.join("target/out"), &mut |path, it| {
            found.push(format!("{path:?} {:o} {} {:?}", it.mode(), it.uid(), fs::read(path).ok()));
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

    /// Changes something that is no edit: mounts, locks and free space.
    pub(super) fn disturb(&mut self, random: &mut Rng) -> String {
        let name = PATHS[random.usize(..PATHS.len())];
        let (path, choice) = (self.path(name), random.u8(..10));
        let metadata = path.symlink_metadata().ok().filter(|_| self.is_reachable(name));
        match choice {
            0..3 if self.is_mounted => {
                self.unlock();
                unmount(&self.path("m"));
                self.is_mounted = false;
            }
            0..3 if self.is_reachable("m/a") => {
                self.unlock();
                self.is_mounted = bind(&self.root.join("disk"), &self.path("m"));
            }
            3 | 4 if metadata.as_ref().is_some_and(|it| !it.is_symlink()) => {
                let file = File::open(&path).unwrap();
                ioctl_setflags(&file, IFlags::IMMUTABLE).unwrap();
                self.locked.push(file);
            }
            5 if metadata.is_some_and(|it| it.is_file()) && !name.contains('/') => {
                self.bound.extend(bind(&path, &path).then_some(path));
            }
            6 => {
                let disk = self.root.join(["target", "state", "backups"][random.usize(..3)]);
                let _ = fs::write(disk.join("filler"), vec![1; 384 << 10]);
            }
            _ => {
                self.unlock();
                self.free_disks();
            }
        }
        format!("disturbance {choice} of {name}")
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

    /// Edits a file. The user has seen the contents that this adds to `seen`.
    pub(super) fn edit(&mut self, random: &mut Rng, seen: &mut BTreeSet<Content>) -> String {
        let [name, other] = [(); 2].map(|()| PATHS[random.usize(..PATHS.len())]);
        let (path, second, choice) = (self.path(name), self.path(other), random.u8(..24));
        self.create_parents(name);
        if !self.is_reachable(name)
            || (choice >= 20 && (!self.is_reachable(other) || name == other))
        {
            return "nothing".to_owned();
        }
        let is_link = path.is_symlink();
        // The third host has no user `web`.
        let user = USERS[self.id][if self.id == 2 { 1 } else { random.usize(..2) }];
        let content = format!("{:x}", random.u64(..));
        if !(12..17).contains(&choice) {
            seen.extend(contents(&path).into_values());
        }
        let remove = |path: &Path| fs::remove_file(path).or_else(|_| fs::remove_dir_all(path));
        // Locks, mounts and full disks let some of these fail.
        let _ = match choice {
            0..4 if !is_link => fs::write(&path, content),
            0..8 => remove(&path)
                .or(Ok(()))
                .and_then(|()| File::create_new(&path))
                .and_then(|_| fs::write(&path, content)),
            8..10 => remove(&path),
            10..12 => remove(&path).or(Ok(())).and_then(|()| fs::create_dir(&path)),
            12 | 13 if !is_link => fs::set_permissions(
                &path,
                Permissions::from_mode([0o700, 0o755, 0o640][random.usize(..3)]),
            ),
            14 | 15 => lchown(&path, Some(user), None),
            16 if !is_link => {
                let entry = |tag: u8, id: u32| [[tag, 0, 6, 0], id.to_le_bytes()].concat();
                let acl = [
                    vec![2, 0, 0, 0],
                    entry(1, !0),
                    entry(2, user),
                    entry(4, !0),
                    entry(16, !0),
                    entry(32, !0),
                ];
                lsetxattr(&path, ACL, &acl.concat(), XattrFlags::empty()).map_err(Into::into)
            }
            17 | 18 => remove(&path)
                .or(Ok(()))
                .and_then(|()| symlink(["../../out", "d"][random.usize(..2)], &path)),
            19 if random.u8(..3) == 0 => {
                seen.extend(contents(&self.path("")).into_values());
                ["a", "b", "c", "d", "m/a", "m/b"]
                    .iter()
                    .for_each(|it| drop(remove(&self.path(it))));
                Ok(())
            }
            19 => fs::write(self.path("own"), format!("host {}", self.id)),
            20 | 21 => fs::rename(&second, &path),
            22 | 23 if !second.is_symlink() => {
                remove(&path).or(Ok(())).and_then(|()| fs::hard_link(&second, &path))
            }
            _ => Ok(()),
        };
        format!("edit {choice} of {name} with {other}")
    }
}
