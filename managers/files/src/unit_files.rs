//! Which units of systemd are enabled on this host, for its inventory and for an adoption.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

/// Directory with the links of enabled units, one directory for each target.
pub(crate) const LINKS: &str = "/etc/systemd/system";

/// Arguments with which `systemctl` prints the name and the state of each unit. With `--state`, an
/// empty list would have the exit status of a failure.
pub(crate) const LIST: [&str; 3] = ["--root=/", "list-unit-files", "--no-legend"];

/// Variable and value that keep escape codes out of that list.
pub(crate) const NO_COLORS: (&str, &str) = ("SYSTEMD_COLORS", "0");

/// The enabled units, from the output of [`LIST`]. That has only templates such as `wg@.service`,
/// so their instances come from [`LINKS`].
pub(crate) fn enabled(listing: &str) -> BTreeSet<String> {
    enabled_in(Path::new(LINKS), listing)
}

fn enabled_in(directory: &Path, listing: &str) -> BTreeSet<String> {
    let templates = with_state(listing, ["enabled", "indirect"]);
    let targets = fs::read_dir(directory).into_iter().flatten().flatten();
    let links = targets.flat_map(|it| fs::read_dir(it.path()).into_iter().flatten().flatten());
    let names = links.filter_map(|link| link.file_name().into_string().ok());
    let instances =
        names.filter(|name| template_of(name).is_some_and(|it| templates.contains(&it)));
    // A masked instance keeps its link.
    let masked = disabled(listing);
    instances.filter(|it| !masked.contains(it)).chain(with_state(listing, ["enabled"])).collect()
}

/// The units that must not start, from the output of [`LIST`].
pub(crate) fn disabled(listing: &str) -> BTreeSet<String> {
    with_state(listing, ["disabled", "masked"])
}

/// The template of an instance. `None` for other units.
pub(crate) fn template_of(unit: &str) -> Option<String> {
    let (name, rest) = unit.split_once('@')?;
    let (instance, kind) = rest.rsplit_once('.')?;
    (!instance.is_empty()).then(|| format!("{name}@.{kind}"))
}

fn with_state<const N: usize>(listing: &str, states: [&str; N]) -> BTreeSet<String> {
    let unit = |line: &str| {
        let mut words = line.split_whitespace();
        let (name, state) = (words.next()?, words.next()?);
        states.contains(&state).then(|| name.to_owned())
    };
    listing.lines().filter_map(unit).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The listing is that of systemd 252 after `enable wg@0 wg@1` and `mask wg@1`.
    #[test]
    fn an_instance_is_enabled_unless_it_is_masked() {
        let directory = std::env::temp_dir().join(format!("unit-files-{}", std::process::id()));
        let wants = directory.join("multi-user.target.wants");
        fs::create_dir_all(&wants).unwrap();
        for link in ["wg@0.service", "wg@1.service", "removed@0.service"] {
            fs::write(wants.join(link), "").unwrap();
        }
        let listing = "wg@.service  indirect enabled\nwg@1.service masked   enabled\n";
        assert_eq!(enabled_in(&directory, listing), ["wg@0.service".to_owned()].into());
        assert_eq!(disabled(listing), ["wg@1.service".to_owned()].into());
        fs::remove_dir_all(&directory).unwrap();
    }
}
