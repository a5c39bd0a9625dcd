//! The packages and units that an adoption installs and enables.
//!
//! The plan stays on disk until the adoption has ended, because new packages enable units, and a
//! second run could not tell these from the units of the machine. While the file exists, the other
//! nodes keep the inventory of the predecessor.

use std::collections::BTreeSet;
use std::fs;
use std::io::{self, ErrorKind};
use std::path::Path;

use crate::disk;

#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(super) struct Plan {
    /// Packages that an administrator has installed on the replaced host.
    pub(super) packages: BTreeSet<String>,
    /// Its dependencies and recommended packages. Inventories of older releases do not have them.
    pub(super) automatic: BTreeSet<String>,
    /// Enabled units of the replaced host.
    pub(super) units: BTreeSet<String>,
    /// Its disabled units. Inventories of older releases do not have them.
    pub(super) disabled: BTreeSet<String>,
    /// Units that were enabled on this machine before the adoption.
    pub(super) enabled_before: BTreeSet<String>,
}

impl Plan {
    /// Reads an inventory or a stored plan. Each line has a kind and a name.
    pub(super) fn parse(text: &str) -> Self {
        let list = |kind| {
            let names = text.lines().filter_map(move |it| it.strip_prefix(kind)?.strip_prefix(' '));
            names.map(str::to_owned).collect()
        };
        Self {
            packages: list("package"),
            automatic: list("automatic"),
            units: list("unit"),
            disabled: list("off"),
            enabled_before: list("before"),
        }
    }

    /// Reads the plan of an unfinished adoption, if there is one.
    pub(super) fn read(path: &Path) -> io::Result<Option<Self>> {
        match fs::read_to_string(path) {
            Ok(text) => Ok(Some(Self::parse(&text))),
            Err(why) if why.kind() == ErrorKind::NotFound => Ok(None),
            Err(why) => Err(why),
        }
    }

    pub(super) fn write(&self, path: &Path) -> io::Result<()> {
        let mut text = String::new();
        for (kind, names) in [
            ("package", &self.packages),
            ("automatic", &self.automatic),
            ("unit", &self.units),
            ("off", &self.disabled),
            ("before", &self.enabled_before),
        ] {
            text.extend(names.iter().map(|name| format!("{kind} {name}\n")));
        }
        path.parent().map_or(Ok(()), fs::create_dir_all)?;
        disk::replace(path, text.as_bytes())
    }
}
