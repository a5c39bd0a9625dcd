//! The inventory of this host: its packages and enabled units, for a replacement.

use std::fs::{self, DirEntry};
use std::io;
use std::path::Path;
use std::time::{Duration, SystemTime};

use agents::{Call, Ended};
use tokio::time::Instant;
use tracing::warn;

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
        let previous = fs::read_to_string(&path).unwrap_or_default();
        let text = if is_adopting() { None } else { Some(list(&previous).await) };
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

/// Lists packages, and enabled and disabled units. `previous` is the last inventory.
async fn list(previous: &str) -> String {
    let mut text = String::new();
    for (kind, program, arguments) in [
        ("package", "apt-mark", &["showmanual"][..]),
        ("automatic", "apt-mark", &["showauto"]),
        ("unit", "systemctl", &["--root=/", "list-unit-files", "--state=enabled", "--no-legend"]),
        ("off", "systemctl", &["--root=/", "list-unit-files", "--state=disabled", "--no-legend"]),
    ] {
        text += &lines(kind, program, arguments, previous).await;
    }
    text
}

/// The lines of one kind, with the first word of each line that a program prints. If the program
/// fails, the previous lines stay, because the inventory replaces the copies on the other nodes.
async fn lines(kind: &str, program: &str, arguments: &[&str], previous: &str) -> String {
    let arguments = arguments.iter().map(Into::into).collect();
    let outcome = agents::run(&Call { arguments, keep: 1 << 20, ..Call::new(program) }).await;
    let (stdout, stderr) = (outcome.stdout.text(), outcome.stderr.text());
    // This is how `systemctl` reports an empty list.
    let is_empty = outcome.ended == Ended::Exited(1) && stdout.is_empty() && stderr.is_empty();
    if outcome.is_success() || is_empty {
        let names = stdout.lines().filter_map(|it| it.split_whitespace().next());
        return names.map(|name| format!("{kind} {name}\n")).collect();
    }
    let has_kind = |line: &&str| line.split_whitespace().next() == Some(kind);
    let kept: String = previous.split_inclusive('\n').filter(has_kind).collect();
    if !kept.is_empty() {
        warn!(program, "{program} has failed, so the inventory of this host keeps an older list");
    }
    kept
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_failed_program_is_no_proof_of_an_empty_list() {
        for (script, expected) in [
            ("echo new enabled", "unit new\n"),
            ("exit 1", ""),
            ("echo broken >&2; exit 1", "unit old\n"),
            ("exit 100", "unit old\n"),
            ("echo new; kill -9 $$", "unit old\n"),
        ] {
            let found = lines("unit", "sh", &["-c", script], "package a\nunit old\n").await;
            assert_eq!(found, expected, "{script}");
        }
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
