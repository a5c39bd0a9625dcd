//! Prevents systemd from starting the unit of a service on a standby node.
//!
//! A service may run on one node only, but socket activation would start its unit on any node that
//! a client connects to, and an enabled unit starts when a node boots, as does a mount in
//! `/etc/fstab`. Each trigger therefore gets a drop-in with a condition: it starts only if a marker
//! file exists. So does the unit, even if nothing starts it yet, because it can be enabled at any
//! time. The marker exists while the unit may run on this node, and is lost at a reboot. The
//! drop-in remains until the unit no longer belongs to a service.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::{fs, io};

use agents::Ended;

use super::Host;
use super::reload::reload;
use super::unit::{DROP_IN, QUERY_TIMEOUT, systemctl};

/// Setting with the path of the marker file.
const CONDITION: &str = "ConditionPathExists=";

/// Name of the drop-in for the unit itself, which is not started or stopped with its triggers.
/// [`DROP_IN`] below `/etc` would replace the one below `/run`.
const OWN_DROP_IN: &str = "50-rgmanager-start.conf";

/// Why systemd may still start a unit on this node.
#[derive(Debug, thiserror::Error)]
pub(super) enum HoldError {
    #[error("unknown which units can start {unit}: {reason}")]
    Query { unit: String, reason: String },
    #[error("{} cannot be written: {source}", file.display())]
    DropIn { file: PathBuf, source: io::Error },
    #[error("{}, which can start {unit}, did not stop: {reason}", triggers.join(", "))]
    Stop { triggers: Vec<String>, unit: String, reason: String },
}

/// Stops all triggers of a unit, and prevents that they or a reboot start it. Returns an error if
/// one of them failed to stop.
pub(super) async fn hold(host: &Host, unit: &str) -> Result<(), HoldError> {
    // The marker does not exist if the unit has never run here.
    let _ = fs::remove_file(mark(host, unit));
    let triggers = guard_all(host, unit).await?;
    if triggers.is_empty() {
        return Ok(());
    }
    let stopped = systemctl(host, &command("stop", &triggers), QUERY_TIMEOUT).await;
    // A trigger that was removed in the meantime cannot be stopped, but is not running either.
    let idle = systemctl(host, &command("is-active", &triggers), QUERY_TIMEOUT).await;
    if stopped.is_success() || matches!(idle.ended, Ended::Exited(1..)) {
        return Ok(());
    }
    let triggers = triggers.into_iter().collect();
    Err(HoldError::Stop { triggers, unit: unit.to_owned(), reason: stopped.reason() })
}

/// Prevents that a unit which runs here starts after a reboot of this host, when the service may
/// run elsewhere.
pub(super) async fn hold_after_reboot(host: &Host, unit: &str) -> Result<(), HoldError> {
    allow(host, unit);
    guard_all(host, unit).await.map(drop)
}

/// Writes the drop-ins of a unit and of its triggers, and returns the triggers.
async fn guard_all(host: &Host, unit: &str) -> Result<BTreeSet<String>, HoldError> {
    let shown = systemctl(host, &["show", "-P", "TriggeredBy", "--", unit], QUERY_TIMEOUT).await;
    if !shown.is_success() {
        return Err(HoldError::Query { unit: unit.to_owned(), reason: shown.reason() });
    }
    let shown = shown.stdout.text();
    let (mut triggers, mut changed) = (held(host, unit), false);
    for trigger in shown.split_whitespace() {
        if triggers.contains(trigger) || !is_used(host, trigger).await {
            continue;
        }
        guard(host, &drop_in(host, trigger), unit)?;
        triggers.insert(trigger.to_owned());
        changed = true;
    }
    let checks = checks_of_disk(host, unit).await;
    for guarded in checks.iter().map(String::as_str).chain([unit]) {
        let file = own_drop_in(host, guarded);
        if !file.is_file() {
            guard(host, &file, unit)?;
            changed = true;
        }
    }
    if changed {
        // The triggers are stopped in any case. Their guards apply from the next reload.
        let _ = reload(host).await;
    }
    Ok(triggers)
}

/// Allows a unit to run here, and starts its triggers again.
pub(super) async fn release(host: &Host, unit: &str) {
    allow(host, unit);
    let triggers = held(host, unit);
    if !triggers.is_empty() {
        // A failure does not matter, because the unit itself starts anyway.
        systemctl(host, &command("start", &triggers), QUERY_TIMEOUT).await;
    }
}

/// Creates the marker of a unit.
fn allow(host: &Host, unit: &str) {
    // The unit may itself be the trigger of another unit of the same service.
    let own = condition(&drop_in(host, unit)).into_iter();
    for mark in own.chain([mark(host, unit)]) {
        let folder = mark.parent().map_or(Ok(()), fs::create_dir_all);
        // Without a marker the triggers do not start, which their status shows.
        let _ = folder.and_then(|()| fs::write(&mark, ""));
    }
}

/// Removes the conditions from all triggers, except those of `units`, which still belong to
/// services.
pub(super) async fn restore(host: &Host, units: &BTreeSet<String>) -> Vec<String> {
    let kept: BTreeSet<PathBuf> = units.iter().map(|unit| mark(host, unit)).collect();
    let mut restored = BTreeSet::new();
    let mut changed = false;
    for (trigger, file) in guards(host) {
        if condition(&file).is_some_and(|mark| !kept.contains(&mark)) {
            // A failed removal is repeated with the next configuration change.
            if fs::remove_file(&file).is_ok() {
                changed = true;
                // The unit itself starts with the next boot, as before.
                restored.extend((!file.ends_with(OWN_DROP_IN)).then_some(trigger));
            }
            // Fails if the directory contains other drop-ins.
            let _ = file.parent().map(fs::remove_dir);
        }
    }
    if changed {
        // Systemd reports the triggers that it cannot start without the reload.
        let _ = reload(host).await;
    }
    if !restored.is_empty() {
        systemctl(host, &command("start", &restored), QUERY_TIMEOUT).await;
    }
    restored.into_iter().collect()
}

/// Whether a trigger is active, or enabled and so would start at the next boot.
async fn is_used(host: &Host, trigger: &str) -> bool {
    let queries = ["is-active", "is-enabled"];
    for query in queries {
        if systemctl(host, &[query, "--quiet", "--", trigger], QUERY_TIMEOUT).await.is_success() {
            return true;
        }
    }
    false
}

fn command<'t>(word: &'t str, triggers: &'t BTreeSet<String>) -> Vec<&'t str> {
    [word, "--"].into_iter().chain(triggers.iter().map(String::as_str)).collect()
}

/// Units that check the disk of a mount unit before it is mounted. They would repair a disk that
/// another node uses.
async fn checks_of_disk(host: &Host, unit: &str) -> Vec<String> {
    if !unit.ends_with(".mount") {
        return Vec::new();
    }
    let shown = systemctl(host, &["show", "-P", "Requires", "--", unit], QUERY_TIMEOUT).await;
    let shown = shown.stdout.text();
    let checks = shown.split_whitespace().filter(|unit| unit.starts_with("systemd-fsck@"));
    checks.map(str::to_owned).collect()
}

/// Writes a drop-in with the condition for `unit`.
fn guard(host: &Host, file: &Path, unit: &str) -> Result<(), HoldError> {
    let mark = mark(host, unit);
    let text = format!(
        "# Written by rgmanager: the cluster decides where {unit} runs.\n# Removed when it is no \
         longer in cluster.conf.\n[Unit]\n{CONDITION}{}\n",
        mark.display()
    );
    let written = file.parent().map_or(Ok(()), fs::create_dir_all);
    let written = written.and_then(|()| fs::write(file, text));
    written.map_err(|source| HoldError::DropIn { file: file.to_owned(), source })
}

/// Triggers that are disabled because of a unit.
fn held(host: &Host, unit: &str) -> BTreeSet<String> {
    let mark = mark(host, unit);
    // Most directories belong to services, and a service is no trigger.
    let triggers = with_drop_ins(host).filter(|name| !name.ends_with(".service"));
    triggers.filter(|name| condition(&drop_in(host, name)).as_ref() == Some(&mark)).collect()
}

/// All units with a condition of this module, and the drop-in that contains it.
fn guards(host: &Host) -> Vec<(String, PathBuf)> {
    let files = |name: String| {
        [(name.clone(), drop_in(host, &name)), (name.clone(), own_drop_in(host, &name))]
    };
    with_drop_ins(host).flat_map(files).filter(|(_, file)| file.is_file()).collect()
}

/// Names of the units that have a directory for drop-ins.
fn with_drop_ins(host: &Host) -> impl Iterator<Item = String> {
    let entries = fs::read_dir(&host.units).into_iter().flatten().flatten();
    entries.filter_map(|entry| Some(entry.file_name().to_str()?.strip_suffix(".d")?.to_owned()))
}

fn condition(file: &Path) -> Option<PathBuf> {
    let text = fs::read_to_string(file).ok()?;
    text.lines().find_map(|line| line.strip_prefix(CONDITION)).map(PathBuf::from)
}

fn drop_in(host: &Host, trigger: &str) -> PathBuf {
    host.units.join(format!("{trigger}.d")).join(DROP_IN)
}

fn own_drop_in(host: &Host, unit: &str) -> PathBuf {
    drop_in(host, unit).with_file_name(OWN_DROP_IN)
}

/// Marker file that exists while the unit may run here.
fn mark(host: &Host, unit: &str) -> PathBuf {
    host.work.with_file_name("units").join(unit)
}
