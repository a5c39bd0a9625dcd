//! The inventory of this host: its packages and enabled units, for a replacement.

use std::fs::{self, DirEntry};
use std::io;
use std::path::Path;
use std::time::{Duration, SystemTime};

use agents::{Call, Ended};
use tokio::time::Instant;

use crate::disk;
use crate::hosts::{ADOPTION, INVENTORY};

/// Files that change with the packages.
const PACKAGES: [&str; 2] = ["/var/lib/dpkg/status", "/var/lib/apt/extended_states"];

/// Directory with the links of enabled units, one directory for each target.
const UNITS: &str = "/etc/systemd/system";

/// The inventory is made again after this time even if nothing seems to have changed.
const INTERVAL: Duration = Duration::from_secs(600);

/// State of the inventory.
#[derive(Debug, Default)]
pub(super) struct Inventory {
    /// Modification times when the inventory was made. `None` if it is outdated.
    times: Option<Vec<SystemTime>>,
    made: Option<Instant>,
}

impl Inventory {
    /// Lists packages and enabled units if they may have changed. Returns whether this is the first
    /// list of this daemon, or another one than before.
    pub(super) async fn update(&mut self, directory: &Path) -> io::Result<bool> {
        let times = Some(tokio::task::spawn_blocking(times).await.map_err(io::Error::other)?);
        if times == self.times && self.made.is_some_and(|made| made.elapsed() < INTERVAL) {
            return Ok(false);
        }
        let path = directory.join(INVENTORY);
        let is_first = self.made.is_none();
        // The state of a half-finished machine must not replace the inventory of its predecessor.
        let is_adopting = || directory.join(ADOPTION).exists() && path.exists();
        let text = if is_adopting() { None } else { Some(list().await?) };
        let Some(text) = text.filter(|_| !is_adopting()) else {
            (self.times, self.made) = (None, Some(Instant::now()));
            return Ok(is_first);
        };
        let is_new = !fs::read(&path).is_ok_and(|before| before == text.as_bytes());
        if is_new {
            fs::create_dir_all(directory)?;
            disk::replace(&path, text.as_bytes())?;
        }
        (self.times, self.made) = (times, Some(Instant::now()));
        Ok(is_first || is_new)
    }
}

/// Modification times of everything that determines the inventory.
fn times() -> Vec<SystemTime> {
    let units = fs::read_dir(UNITS).into_iter().flatten().flatten();
    let units = units.filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir()));
    let units = units.map(|entry: DirEntry| entry.path());
    let paths = PACKAGES.iter().chain([&UNITS]).map(Into::into).chain(units);
    paths.filter_map(|path| fs::metadata(path).ok()?.modified().ok()).collect()
}

/// Lists packages, and enabled and disabled units.
async fn list() -> io::Result<String> {
    let mut text = String::new();
    for (kind, program, arguments) in [
        ("package", "apt-mark", &["showmanual"][..]),
        ("automatic", "apt-mark", &["showauto"]),
        ("unit", "systemctl", &["--root=/", "list-unit-files", "--state=enabled", "--no-legend"]),
        ("off", "systemctl", &["--root=/", "list-unit-files", "--state=disabled", "--no-legend"]),
    ] {
        for name in names(program, arguments).await? {
            text.push_str(&format!("{kind} {name}\n"));
        }
    }
    Ok(text)
}

/// The first word of each line that a program prints. A host without the program has no such list,
/// and `systemctl` exits with 1 for an empty one. An interrupted program is an error, because an
/// incomplete inventory would replace the one on the other nodes.
async fn names(program: &str, arguments: &[&str]) -> io::Result<Vec<String>> {
    let arguments = arguments.iter().map(Into::into).collect();
    let outcome = agents::run(&Call { arguments, keep: 1 << 20, ..Call::new(program) }).await;
    match outcome.ended {
        Ended::Exited(0) => {
            let text = outcome.stdout.text();
            let names = text.lines().filter_map(|it| it.split_whitespace().next());
            Ok(names.map(str::to_owned).collect())
        }
        Ended::Exited(_) | Ended::Impossible(_) => Ok(Vec::new()),
        Ended::Killed(_) | Ended::Overdue => {
            Err(io::Error::other(format!("{program} was killed, or has timed out")))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_killed_program_is_no_proof_of_an_empty_list() {
        assert_eq!(names("sh", &["-c", "echo a.timer enabled"]).await.unwrap(), ["a.timer"]);
        assert!(names("/nonexistent", &[]).await.unwrap().is_empty());
        assert!(names("sh", &["-c", "echo a.timer; kill -9 $$"]).await.is_err());
    }

    #[tokio::test]
    async fn the_inventory_of_the_predecessor_stays_until_the_adoption_has_ended() {
        let directory = std::env::temp_dir().join(format!("inventory-{}", std::process::id()));
        fs::create_dir_all(&directory).unwrap();
        fs::write(directory.join(INVENTORY), "package old\n").unwrap();
        fs::write(directory.join(ADOPTION), "").unwrap();
        let is_old = || fs::read(directory.join(INVENTORY)).unwrap() == b"package old\n";
        let mut inventory = Inventory::default();
        assert!(inventory.update(&directory).await.unwrap() && is_old());
        assert!(!inventory.update(&directory).await.unwrap() && is_old());
        fs::remove_file(directory.join(ADOPTION)).unwrap();
        assert!(inventory.update(&directory).await.unwrap() && !is_old());
        fs::remove_dir_all(&directory).unwrap();
    }
}
