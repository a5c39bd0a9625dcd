//! Files that name disks and network interfaces. Those of the replaced host would keep a machine
//! with other hardware from starting, so the machine keeps its own then.

use std::collections::BTreeMap;
use std::fs;
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use crate::backup::Backups;

/// Lists of disks, with the column of the disk.
const DISKS: [(&str, usize); 2] = [("/etc/fstab", 0), ("/etc/crypttab", 1)];

/// Files and directories with network settings.
const NETWORK: [&str; 5] = [
    "/etc/network/interfaces",
    "/etc/network/interfaces.d",
    "/etc/netplan",
    "/etc/systemd/network",
    "/etc/NetworkManager/system-connections",
];

/// Beginnings of the names that the kernel and udev give to network cards. A number follows.
const CARDS: [&str; 5] = ["eth", "eno", "ens", "enp", "wlp"];

/// Contents of these files before others replace them.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Hardware(BTreeMap<PathBuf, Vec<u8>>);

impl Hardware {
    pub(super) fn read() -> Self {
        let content = |path: PathBuf| Some((path.clone(), fs::read(path).ok()?));
        Self(paths().into_iter().filter_map(content).collect())
    }

    /// Brings back files whose replacement needs hardware that this machine does not have.
    /// Returns whether the machine has all hardware that its files name afterwards.
    pub(super) fn keep(&self, backups: &Backups, out: &mut dyn Write) -> io::Result<bool> {
        let mut has_all = true;
        for path in paths() {
            let Ok(new) = fs::read(&path) else { continue };
            let old = self.0.get(&path);
            let missing = missing(&path, &String::from_utf8_lossy(&new));
            let Some(first) = missing.first() else { continue };
            let name = path.display();
            // A file that the machine did not have arrives before the adoption, when it joins.
            let is_replaced = old.is_some_and(|old| *old != new);
            if is_replaced && backups.generations_of(&path).next().is_some() {
                backups.restore(&path, 1)?;
                writeln!(out, "{name}: kept that of this machine, which has no {first}")?;
            } else {
                has_all = false;
                writeln!(
                    out,
                    "WARNING {name}: this machine has no {first}. Correct it before the reboot"
                )?;
            }
        }
        Ok(has_all)
    }
}

fn paths() -> Vec<PathBuf> {
    let disks = DISKS.iter().map(|(path, _)| PathBuf::from(path));
    let network = NETWORK.iter().flat_map(|path| match fs::read_dir(path) {
        Ok(files) => files.flatten().map(|file| file.path()).collect(),
        Err(_) => vec![PathBuf::from(path)],
    });
    disks.chain(network).collect()
}

/// Disks or network cards in a file that this machine does not have.
fn missing(path: &Path, text: &str) -> Vec<String> {
    match DISKS.iter().find(|(disks, _)| Path::new(disks) == path) {
        Some((_, column)) => {
            let disks = disks(text, *column).into_iter();
            disks.filter(|(_, device)| !device.exists()).map(|(name, _)| name).collect()
        }
        None => {
            let exists = |card: &String| Path::new("/sys/class/net").join(card).exists();
            cards(text).into_iter().filter(|card| !exists(card)).collect()
        }
    }
}

/// Disks that the system needs to start, with their paths.
fn disks(text: &str, column: usize) -> Vec<(String, PathBuf)> {
    let lines = text.lines().map(|line| line.split_whitespace().collect::<Vec<_>>());
    let lines = lines.filter(|fields| fields.first().is_some_and(|first| !first.starts_with('#')));
    let is_optional = |fields: &Vec<&str>| {
        let options = fields.get(3).into_iter().flat_map(|options| options.split(','));
        options.into_iter().any(|option| ["noauto", "nofail", "_netdev"].contains(&option))
    };
    let needed = lines.filter(|fields| !is_optional(fields));
    let disk = |fields: Vec<&str>| {
        let name = *fields.get(column)?;
        let path = match name.split_once('=') {
            Some((kind @ ("UUID" | "LABEL" | "PARTUUID" | "PARTLABEL"), value)) => {
                let value = value.trim_matches('"');
                Path::new("/dev/disk").join(format!("by-{}", kind.to_lowercase())).join(value)
            }
            _ if name.starts_with("/dev/") => PathBuf::from(name),
            _ => return None,
        };
        Some((name.to_owned(), path))
    };
    needed.filter_map(disk).collect()
}

/// Names of network cards in a text.
fn cards(text: &str) -> Vec<String> {
    let lines = text.lines().filter(|line| !line.trim_start().starts_with('#'));
    let words = lines.flat_map(|line| line.split(|c: char| !c.is_ascii_alphanumeric()));
    let is_card = |word: &&str| {
        let rest = CARDS.iter().find_map(|begin| word.strip_prefix(begin));
        rest.is_some_and(|rest| rest.starts_with(|c: char| c.is_ascii_digit()))
    };
    words.filter(is_card).map(str::to_owned).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_disks_that_are_needed_at_the_start_count() {
        let fstab = "# /etc/fstab\nUUID=ab-12 / ext4 errors=remount-ro 0 1\n/dev/sdb1 /srv xfs nofail 0 2\n\
                     LABEL=\"swap\" none swap sw 0 0\ntmpfs /tmp tmpfs defaults 0 0\nnas:/x /x nfs _netdev 0 0\n";
        let found = disks(fstab, 0);
        let paths: Vec<_> = found.iter().map(|(_, path)| path.to_str().unwrap()).collect();
        assert_eq!(paths, ["/dev/disk/by-uuid/ab-12", "/dev/disk/by-label/swap"]);
        assert_eq!(disks("root /dev/sda2 none luks\n", 1)[0].0, "/dev/sda2");
    }

    #[test]
    fn names_of_network_cards_are_found_in_every_format() {
        let text =
            "# eth7\nauto lo eno1\niface eno1.5 inet dhcp\nethernets: {enp0s31f6: {dhcp4: true}}\n";
        assert_eq!(cards(text), ["eno1", "eno1", "enp0s31f6"]);
    }
}
