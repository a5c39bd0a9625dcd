//! Numbers of users and groups. The lists of the cluster can have other numbers than the installer
//! of a new machine has chosen, so the files of this machine need new owners.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, Metadata};
use std::io::{self, ErrorKind};
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use crate::accounts::parse_list as numbers;
use crate::metadata::change_owner;
use crate::place::Place;

/// File systems that a machine has for itself. Others may be shared, and have the right numbers.
const OWN: [&str; 9] =
    ["/", "/usr", "/var", "/var/lib", "/var/log", "/var/spool", "/var/tmp", "/opt", "/run"];

/// Numbers by name.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(super) struct Accounts {
    users: BTreeMap<String, u32>,
    groups: BTreeMap<String, u32>,
}

impl Accounts {
    pub(super) fn read() -> Self {
        let list = |path| numbers(&fs::read(path).unwrap_or_default());
        Self { users: list("/etc/passwd"), groups: list("/etc/group") }
    }

    /// Gives the files of this machine the new numbers of their owners. Returns how many changed.
    pub(super) fn renumber(&self, new: &Self) -> io::Result<usize> {
        let changes = Changes {
            users: changes(&self.users, &new.users),
            groups: changes(&self.groups, &new.groups),
        };
        if changes.users.is_empty() && changes.groups.is_empty() {
            return Ok(0);
        }
        let devices = OWN.iter().filter_map(|path| fs::metadata(path).ok());
        let devices: BTreeSet<u64> = devices.map(|it| it.dev()).collect();
        changes.apply(Path::new("/"), &devices)
    }
}

/// New numbers by their old ones.
fn changes(old: &BTreeMap<String, u32>, new: &BTreeMap<String, u32>) -> BTreeMap<u32, u32> {
    let pair = |(name, old): (&String, &u32)| Some((*old, *new.get(name)?));
    old.iter().filter_map(pair).filter(|(old, new)| old != new).collect()
}

struct Changes {
    users: BTreeMap<u32, u32>,
    groups: BTreeMap<u32, u32>,
}

impl Changes {
    fn apply(&self, root: &Path, devices: &BTreeSet<u64>) -> io::Result<usize> {
        let (mut pending, mut count) = (vec![root.to_owned()], 0);
        let mut links = BTreeSet::new();
        while let Some(path) = pending.pop() {
            let metadata = match fs::symlink_metadata(&path) {
                Ok(metadata) if devices.contains(&metadata.dev()) => metadata,
                // Another file system, or removed in the meantime.
                Ok(_) | Err(_) => continue,
            };
            // Another name of the same file has its new owner already.
            let is_first = metadata.nlink() < 2
                || metadata.is_dir()
                || links.insert((metadata.dev(), metadata.ino()));
            if is_first && self.concern(&metadata) {
                match self.change(&path, &metadata) {
                    Ok(()) => count += 1,
                    Err(why) if why.kind() == ErrorKind::NotFound => {}
                    Err(why) => {
                        let text = format!("{}: {why}", path.display());
                        return Err(io::Error::new(why.kind(), text));
                    }
                }
            }
            if metadata.is_dir() {
                let names = fs::read_dir(&path).into_iter().flatten().flatten();
                pending.extend(names.map(|name| name.path()));
            }
        }
        Ok(count)
    }

    fn concern(&self, metadata: &Metadata) -> bool {
        self.users.contains_key(&metadata.uid()) || self.groups.contains_key(&metadata.gid())
    }

    fn change(&self, path: &Path, metadata: &Metadata) -> io::Result<()> {
        let new = |changes: &BTreeMap<u32, u32>, old| changes.get(&old).copied().unwrap_or(old);
        let (uid, gid) = (new(&self.users, metadata.uid()), new(&self.groups, metadata.gid()));
        change_owner(&Place::of(path)?, uid, gid)
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::{PermissionsExt, chown};

    use super::*;

    #[test]
    fn only_changed_numbers_are_replaced() {
        let old = numbers(b"root:x:0:0:root:/root:/bin/sh\nweb:x:101:1::/:\nmail:x:102:1::/:\n");
        let new = numbers(b"root:x:0:0:root:/root:/bin/sh\nmail:x:101:1::/:\nweb:x:103:1::/:\n");
        assert_eq!(changes(&old, &new), BTreeMap::from([(101, 103), (102, 101)]));
    }

    #[test]
    fn files_get_their_new_owner_once_and_keep_their_permissions() {
        if !rustix::process::geteuid().is_root() {
            return;
        }
        let root = std::env::temp_dir().join(format!("accounts-{}", std::process::id()));
        fs::create_dir_all(root.join("dir")).unwrap();
        for (name, user) in [("dir/a", 101), ("b", 102), ("c", 0)] {
            fs::write(root.join(name), "").unwrap();
            chown(root.join(name), Some(user), Some(user)).unwrap();
            fs::set_permissions(root.join(name), PermissionsExt::from_mode(0o4755)).unwrap();
        }
        fs::hard_link(root.join("dir/a"), root.join("d")).unwrap();
        let users = BTreeMap::from([(101, 102), (102, 101)]);
        let changes = Changes { users, groups: BTreeMap::new() };
        let devices = BTreeSet::from([fs::metadata(&root).unwrap().dev()]);
        assert_eq!(changes.apply(&root, &devices).unwrap(), 2);
        let owner = |name| {
            let metadata = fs::metadata(root.join(name)).unwrap();
            (metadata.uid(), metadata.gid(), metadata.mode() & 0o7777)
        };
        let owners = ["dir/a", "b", "c", "d"].map(owner);
        fs::remove_dir_all(&root).unwrap();
        assert_eq!(
            owners,
            [(102, 101, 0o4755), (101, 102, 0o4755), (0, 0, 0o4755), (102, 101, 0o4755)]
        );
    }
}
