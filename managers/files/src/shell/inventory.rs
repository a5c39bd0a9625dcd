//! The inventory of this host: its packages and enabled units, for a replacement.

use std::fmt::Display;
use std::fs::{self, DirEntry};
use std::path::Path;
use std::time::{Duration, SystemTime};
use std::{env, io};

use agents::Call;
use tokio::time::Instant;
use tracing::warn;

use crate::disk;
use crate::hosts::{ADOPTION, DPKG_STATUS, INVENTORY, uses_dpkg};
use crate::unit_files::{self, LINKS, LIST, NO_COLORS};

/// Files that change with the packages.
const PACKAGES: [&str; 2] = [DPKG_STATUS, "/var/lib/apt/extended_states"];

/// The inventory is made again after this time even if nothing seems to have changed.
const INTERVAL: Duration = Duration::from_secs(600);

/// Longest list that a program may print, bytes.
const MAX_OUTPUT: usize = 1 << 20;

/// State of the inventory.
#[derive(Debug, Default)]
pub(super) struct Inventory {
    /// Modification times when the inventory was made. `None` if it is outdated.
    times: Option<Vec<SystemTime>>,
    made: Option<Instant>,
    /// Programs that have failed in the last attempt. A failure is logged once.
    failed: Vec<&'static str>,
}

/// The part of the inventory that one program lists.
struct Part {
    program: &'static str,
    /// First words of its lines.
    kinds: [&'static str; 2],
    /// Whether this host has anything to list.
    is_expected: fn() -> bool,
}

const APT: Part =
    Part { program: "apt-mark", kinds: ["package", "automatic"], is_expected: uses_dpkg };
const SYSTEMD: Part =
    Part { program: "systemctl", kinds: ["unit", "off"], is_expected: has_systemctl };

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
        let text = if is_adopting() { None } else { Some(self.list(&previous).await) };
        let Some(text) = text.filter(|_| !is_adopting()) else {
            (self.times, self.made) = (None, Some(Instant::now()));
            return Ok(is_first);
        };
        let is_new = !fs::read(&path).is_ok_and(|before| before == text.as_bytes());
        if is_new {
            fs::create_dir_all(directory)?;
            disk::replace(&path, text.as_bytes())?;
        }
        (self.times, self.made) = (times.filter(|_| self.failed.is_empty()), Some(Instant::now()));
        Ok(is_first || is_new)
    }

    /// Lists packages, and enabled and disabled units. If a program fails, its lines in `previous`
    /// stay, because the inventory replaces the copies on the other nodes.
    async fn list(&mut self, previous: &str) -> String {
        let (mut text, mut failed) = (String::new(), Vec::new());
        for (part, listed) in [(APT, packages().await), (SYSTEMD, units().await)] {
            let (program, kept) = (part.program, part.kept(previous));
            match listed {
                Ok(lines) => text += &lines,
                Err(_) if kept.is_empty() && !(part.is_expected)() => {}
                Err(why) => {
                    if !self.failed.contains(&program) {
                        let text = "has failed, so the inventory of this host is not up to date";
                        warn!(program, error = why, "{program} {text}: {why}");
                    }
                    failed.push(program);
                    text += &kept;
                }
            }
        }
        self.failed = failed;
        text
    }
}

impl Part {
    /// Its lines in an inventory.
    fn kept(&self, inventory: &str) -> String {
        let is_own = |line: &&str| self.kinds.contains(&line.split(' ').next().unwrap_or_default());
        inventory.split_inclusive('\n').filter(is_own).collect()
    }
}

/// Modification times of everything that determines the inventory.
fn times() -> Vec<SystemTime> {
    let units = fs::read_dir(LINKS).into_iter().flatten().flatten();
    let units = units.filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir()));
    let units = units.map(|entry: DirEntry| entry.path());
    let paths = PACKAGES.iter().chain([&LINKS]).map(Into::into).chain(units);
    paths.filter_map(|path| fs::metadata(path).ok()?.modified().ok()).collect()
}

async fn packages() -> Result<String, String> {
    let manual = listing(APT.program, &["showmanual"]).await?;
    let automatic = output(APT.program, &["showauto"]).await?;
    Ok(lines("package", manual.lines()) + &lines("automatic", automatic.lines()))
}

async fn units() -> Result<String, String> {
    let all = listing(SYSTEMD.program, &LIST).await?;
    Ok(lines("unit", unit_files::enabled(&all)) + &lines("off", unit_files::disabled(&all)))
}

fn lines(kind: &str, names: impl IntoIterator<Item: Display>) -> String {
    names.into_iter().map(|name| format!("{kind} {name}\n")).collect()
}

/// A list that no working host has empty. `apt-mark` succeeds also without the database of `dpkg`.
async fn listing(program: &str, arguments: &[&str]) -> Result<String, String> {
    let text = output(program, arguments).await?;
    if text.is_empty() { Err("it lists nothing".to_owned()) } else { Ok(text) }
}

/// The complete output of a program, or the cause of its failure.
async fn output(program: &str, arguments: &[&str]) -> Result<String, String> {
    let arguments = arguments.iter().map(Into::into).collect();
    let variables = [(NO_COLORS.0.into(), NO_COLORS.1.into())].into();
    let call = Call { arguments, variables, keep: MAX_OUTPUT, ..Call::new(program) };
    let outcome = agents::run(&call).await;
    if !outcome.is_success() {
        let stderr = outcome.stderr.text();
        return Err(stderr.lines().next().unwrap_or("no error text").to_owned());
    } else if outcome.stdout.dropped() > 0 {
        return Err(format!("it prints more than {MAX_OUTPUT} bytes"));
    }
    Ok(outcome.stdout.text())
}

fn has_systemctl() -> bool {
    let path = env::var_os("PATH").unwrap_or_default();
    env::split_paths(&path).any(|directory| directory.join(SYSTEMD.program).exists())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_failed_program_is_no_proof_of_an_empty_list() {
        assert_eq!(listing("sh", &["-c", "echo new"]).await.unwrap().trim(), "new");
        for script in ["true", "exit 1", "echo new; kill -9 $$", "yes | head -c 2000000"] {
            assert!(listing("sh", &["-c", script]).await.is_err(), "{script}");
        }
    }

    #[test]
    fn a_failure_keeps_only_the_lines_of_its_program() {
        let previous = "package a\nautomatic b\nunit c\n";
        assert_eq!(APT.kept(previous), "package a\nautomatic b\n");
        assert_eq!(SYSTEMD.kept(previous), "unit c\n");
    }

    #[tokio::test]
    #[ignore = "slow"]
    async fn the_inventory_of_the_predecessor_stays_until_the_adoption_has_ended() {
        let directory = env::temp_dir().join(format!("inventory-{}", std::process::id()));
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
