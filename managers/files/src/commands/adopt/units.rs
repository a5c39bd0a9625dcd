//! Enables the units that the replaced host had enabled, and disables the others.

use std::collections::BTreeSet;
use std::io::{self, ErrorKind, Write};
use std::process::{Command, Stdio};

use super::missing;
use crate::unit_files::{self, LIST, NO_COLORS, template_of};

/// `systemctl` also changes the units that a unit names in `Also=`. Further rounds correct those.
const MAX_ROUNDS: usize = 3;

/// Enables the `wanted` units, and disables all others that are not `spared`. Returns whether this
/// state was reached, and otherwise prints the units that differ.
pub(super) fn set(
    wanted: &BTreeSet<String>,
    spared: &BTreeSet<String>,
    out: &mut dyn Write,
) -> io::Result<bool> {
    let allowed = wanted | spared;
    // Instances are never disabled: no list has the disabled ones, and a template can enable one.
    let unwanted = |now: &BTreeSet<String>| -> Vec<String> {
        missing(now, &allowed).into_iter().filter(|unit| template_of(unit).is_none()).collect()
    };
    let (mut now, mut failed) = (enabled()?, BTreeSet::new());
    for _ in 0..MAX_ROUNDS {
        if change("disable", unwanted(&now), &mut failed)? {
            now = enabled()?;
        }
        if change("enable", missing(wanted, &now), &mut failed)? {
            now = enabled()?;
        }
    }
    let wrong = [("enabled", missing(wanted, &now)), ("disabled", unwanted(&now))];
    for (state, units) in wrong.iter().filter(|(_, units)| !units.is_empty()) {
        writeln!(out, "Not {state}: {}", units.join(" "))?;
    }
    Ok(wrong.iter().all(|(_, units)| units.is_empty()))
}

/// Runs a command of `systemctl` for the units that have not `failed` before. Returns whether there
/// was such a unit.
fn change(command: &str, units: Vec<String>, failed: &mut BTreeSet<String>) -> io::Result<bool> {
    let mut has_run = false;
    for unit in units {
        if failed.contains(&unit) {
            continue;
        }
        has_run = true;
        let mut systemctl = Command::new("systemctl");
        if !systemctl
            .args(["--quiet", command, "--", &unit])
            .stdin(Stdio::null())
            .status()?
            .success()
        {
            failed.insert(unit);
        }
    }
    Ok(has_run)
}

/// Enabled units of this host. It has none without `systemctl`.
pub(super) fn enabled() -> io::Result<BTreeSet<String>> {
    let output = match Command::new("systemctl").args(LIST).envs([NO_COLORS]).output() {
        Err(why) if why.kind() == ErrorKind::NotFound => return Ok(BTreeSet::new()),
        output => output?,
    };
    if !output.status.success() {
        let why = String::from_utf8_lossy(&output.stderr);
        return Err(io::Error::other(format!("systemctl cannot list the units: {}", why.trim())));
    }
    Ok(unit_files::enabled(&String::from_utf8_lossy(&output.stdout)))
}

/// Stops a unit if the host has it.
pub(super) fn stop(unit: &str) {
    let mut systemctl = Command::new("systemctl");
    let _ =
        systemctl.args(["stop", "--", unit]).stdin(Stdio::null()).stderr(Stdio::null()).status();
}
