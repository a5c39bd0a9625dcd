//! Which program an init script of the configuration means on this host.
//!
//! Debian has other names for some, and has made units of most.

use std::fs;
use std::path::{Path, PathBuf};

use agents::Outcome;
use confdb::resources::debian::{INIT_SCRIPTS, SERVERS};

use super::Host;

/// Variables that make an init script act itself. Debian's LSB functions hand every action to the
/// unit that systemd generates for the script, which stays "active (exited)" after its program has
/// died, and do nothing where that unit is masked. They take the unit's name from the last
/// variable.
pub(super) const DIRECT: [(&str, &str); 3] = [
    ("SYSTEMCTL_SKIP_REDIRECT", "1"),
    ("_SYSTEMCTL_SKIP_REDIRECT", "1"),
    ("__init_d_script_name", "rgmanager-runs-this-script"),
];

/// Implementation of a `script` resource on this host.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum Found {
    /// A program that takes `start`, `stop` and `status`.
    File(PathBuf),
    /// A unit of systemd, which would start the same.
    Unit(String),
}

/// Why a `script` resource has no implementation on this host.
#[derive(PartialEq, Eq, Debug, thiserror::Error)]
pub(super) enum NotFound {
    #[error("there is no {}", file.display())]
    File { file: PathBuf },
    #[error("there is no {}, nor a unit {name}.service", file.display())]
    InitScript { file: PathBuf, name: String },
}

pub(super) fn find(file: &Path, host: &Host) -> Result<Found, NotFound> {
    let missing = || NotFound::File { file: file.to_owned() };
    let folder = file.parent().unwrap_or(file);
    if !INIT_SCRIPTS.iter().any(|known| folder == Path::new(known)) {
        return if file.is_file() { Ok(Found::File(file.to_owned())) } else { Err(missing()) };
    }
    let name = file.file_name().unwrap_or_default().to_string_lossy().into_owned();
    let others = SERVERS.iter().find(|(known, _)| *known == name).map_or(&[][..], |names| names.1);
    for name in std::iter::once(name.as_str()).chain(others.iter().copied()) {
        let own = file.ends_with(name).then(|| file.to_owned());
        let here = Path::new(INIT_SCRIPTS[0]).join(name);
        let script = own.into_iter().chain([here]).find(|file| file.is_file());
        match (host.unit(name), script) {
            (Some(unit), Some(script)) if outlives_its_program(&unit) => {
                return Ok(Found::File(script));
            }
            (Some(_), _) => return Ok(Found::Unit(format!("{name}.service"))),
            (None, Some(script)) => return Ok(Found::File(script)),
            (None, None) => {}
        }
    }
    // The administrator of this host knows the server by its name on Debian.
    Err(match others.first() {
        Some(own) => NotFound::InitScript {
            file: Path::new(INIT_SCRIPTS[0]).join(own),
            name: (*own).to_owned(),
        },
        None => NotFound::InitScript { file: file.to_owned(), name },
    })
}

/// The init script of this unit, if systemd has generated the unit for it.
pub(super) fn behind(unit: &str, host: &Host) -> Option<PathBuf> {
    let name = unit.strip_suffix(".service")?;
    let script = Path::new(INIT_SCRIPTS[0]).join(name);
    let own = [&host.units, &host.systemd].map(|folder| folder.join(unit));
    let has_own = own.iter().any(|file| file.symlink_metadata().is_ok());
    (host.systemd.is_dir() && !has_own && host.unit(name).is_none() && script.is_file())
        .then_some(script)
}

/// Name of the unit that systemd generates for an init script.
pub(super) fn generated_unit(script: &Path) -> Option<String> {
    let name = script.file_name()?.to_string_lossy();
    (script.parent() == Some(Path::new(INIT_SCRIPTS[0]))).then(|| format!("{name}.service"))
}

/// Systemd takes the unit for active although nothing of it runs, as with Debian's `postgresql`.
fn outlives_its_program(unit: &Path) -> bool {
    let text = fs::read_to_string(unit).unwrap_or_default();
    let mut settings = text.lines().filter_map(|line| line.split_once('='));
    settings.any(|(name, value)| {
        name.trim() == "RemainAfterExit" && confdb::boolean::parse_bool(value) == Some(true)
    })
}

/// Whether a script may exit with 0 before it looks at its action. Debian keeps the init script of
/// a removed package, which then reports success for `start`, and for `status`.
pub(super) fn may_be_orphan(file: &Path) -> bool {
    let text = String::from_utf8_lossy(&fs::read(file).unwrap_or_default()).to_ascii_lowercase();
    text.contains("/lib/init/init-d-script")
        || text.contains("usage:") && text.lines().any(|line| line.trim().ends_with("|| exit 0"))
}

/// Whether a script printed its usage, because it does not support the action.
pub(super) fn knows_no_status(outcome: &Outcome) -> bool {
    let text = outcome.full_output().to_ascii_lowercase();
    text.lines().any(|line| line.trim_start().starts_with("usage:"))
}

/// The path for running a script. `init-d-script` sets the last variable of [`DIRECT`] itself,
/// from the path, so such a script gets another one.
pub(super) fn path(file: PathBuf, host: &Host) -> PathBuf {
    let text = fs::read(&file).unwrap_or_default();
    let first = text.split(|byte| *byte == b'\n').next().unwrap_or_default();
    let name = file.file_name().unwrap_or_default().to_string_lossy();
    if !first.ends_with(b"init-d-script") {
        return file;
    }
    let folder = host.work.with_file_name("scripts");
    let link = folder.join(format!("rgmanager-{name}"));
    // Without the link it works wherever the unit is not masked.
    let _ = fs::create_dir_all(folder);
    let _ = std::os::unix::fs::symlink(&file, &link);
    if fs::read_link(&link).is_ok_and(|to| to == file) { link } else { file }
}
