//! Copies of the files that belong to a single host, such as its network settings. The other nodes
//! keep them, so that a new machine can replace the host.
//!
//! For each host there is a group with all nodes. On the host its files are in their places, on the
//! others in the state directory. The host distributes its changes itself. It also lists its
//! packages and enabled units, in the inventory.

use std::path::Path;

use confdb::cluster::files::{Files, Group, Pattern, Prefix};

use crate::rules::Rules;

/// Prefix of the names of these groups.
const GROUP: &str = "host:";

/// Files of a host, if the configuration does not name any.
const DEFAULT: &str = "\
    /etc/hostname /etc/machine-id /etc/fstab /etc/crypttab /etc/network /etc/netplan \
    /etc/systemd/network /etc/NetworkManager/system-connections /etc/resolv.conf /etc/iscsi \
    /etc/lvm/lvm.conf /etc/multipath.conf /etc/mdadm/mdadm.conf /etc/drbd.d /etc/ssh/ssh_host_*";

/// File name of the inventory.
pub(crate) const INVENTORY: &str = "inventory";

/// The database of `dpkg`.
pub(crate) const DPKG_STATUS: &str = "/var/lib/dpkg/status";

/// File beside the inventory of this host that exists while it adopts the files of its predecessor.
pub(crate) const ADOPTION: &str = "adoption";

/// Directory of the inventory of this host, in the state directory.
pub(crate) const OWN: &str = "own";

/// Path of the inventory that all nodes have in common.
pub(crate) const INVENTORY_PATH: &[u8] = b"%state%/inventory";

/// Name of the group with the files of a host.
#[must_use]
pub(crate) fn group_of(host: &str) -> String {
    format!("{GROUP}{host}")
}

/// The host whose files are in a group. `None` for the groups of the configuration.
#[must_use]
pub(crate) fn host_of(group: &str) -> Option<&str> {
    group.strip_prefix(GROUP)
}

/// Whether `dpkg` manages the packages of this host. An RPM host may have it installed, but unused.
pub(crate) fn uses_dpkg() -> bool {
    Path::new(DPKG_STATUS).metadata().is_ok_and(|it| it.len() > 0)
}

/// The patterns for the files of `host` on the node `me`. `directory` is the state directory.
#[must_use]
pub(crate) fn rules(files: &Files, host: &str, me: &str, directory: &Path) -> Option<Rules> {
    let mut patterns = files.host.clone()?;
    if patterns.is_empty() {
        let paths = DEFAULT.split_whitespace();
        patterns = paths.map(|path| Pattern { path: path.to_owned(), include: true }).collect();
    }
    for pattern in patterns.iter_mut().filter(|pattern| pattern.path.starts_with('/')) {
        pattern.path = format!("%files%{}", pattern.path.replace("%host%", host));
    }
    let inventory = String::from_utf8_lossy(INVENTORY_PATH).into_owned();
    patterns.push(Pattern { path: inventory, include: true });
    let copies = directory.join("hosts").join(host);
    let (root, state) = if host == me {
        (Path::new("/").to_owned(), directory.join(OWN))
    } else {
        (copies.join("files"), copies.join("state"))
    };
    let prefixes = [("files", root), ("state", state)].map(|(name, path)| Prefix {
        name: name.to_owned(),
        host: "*".to_owned(),
        path: path.to_string_lossy().into_owned(),
    });
    let group = Group { name: group_of(host), patterns, ..Group::default() };
    Some(Rules::new(&group, &prefixes, me))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_files_of_a_host_are_elsewhere_on_other_nodes() {
        let files = Files {
            backup_directory: "/backups".to_owned(),
            backup_generations: 1,
            port: 1,
            monitor: false,
            prefixes: Vec::new(),
            groups: Vec::new(),
            host: Some(Vec::new()),
        };
        let directory = Path::new("/var/lib/cluster/files");
        let own = rules(&files, "one", "one", directory).unwrap();
        let copy = rules(&files, "one", "two", directory).unwrap();
        for (local, there) in [
            ("/etc/fstab", "/var/lib/cluster/files/hosts/one/files/etc/fstab"),
            (
                "/var/lib/cluster/files/own/inventory",
                "/var/lib/cluster/files/hosts/one/state/inventory",
            ),
        ] {
            let common = own.prefixes().to_common(local.as_bytes());
            assert_eq!(copy.prefixes().to_local(&common), there.as_bytes());
            assert!(own.includes(local.as_bytes()) && copy.includes(there.as_bytes()), "{local}");
        }
        assert!(!own.includes(b"/etc/hosts") && !copy.includes(b"/etc/fstab"));
        assert_eq!(host_of(&group_of("one")), Some("one"));
        assert!(rules(&Files { host: None, ..files }, "one", "two", directory).is_none());
    }
}
