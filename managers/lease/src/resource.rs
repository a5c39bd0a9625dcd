//! A leased resource, and its file in the run directory.
//!
//! `rgmanager` writes `NAME.wanted`, without which no guard starts. `fenced` renames it to
//! `NAME.held` before it passes on a lease. The file is removed when nothing of the resource runs.
//! So a new `fenced` finds every resource that this host may have, also if its guard hangs.

use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::{fs, io};

use crate::address::{self, Placement};
use crate::cgroup;

/// Leaves room for the name of the guard in the 255 bytes of a unit's name.
const MAX_NAME_LEN: usize = 220;

/// Prefix of the name of a [`Resource::Primary`].
pub const PRIMARY: &str = "primary:";

const WANTED: &str = ".wanted";
const HELD: &str = ".held";

/// An address, or a unit of the type service.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Resource {
    Address(IpAddr),
    /// The name without `.service`.
    Unit(String),
    /// A unit while it is the primary of a database. It writes only to a disk of its own host, so a
    /// killed process that still waits for that disk harms no other owner.
    Primary(String),
}

impl Resource {
    /// Reads a [`Resource::name`]. `None` if it is neither an address nor the name of a unit.
    #[must_use]
    pub fn parse(name: &str) -> Option<Self> {
        let is_plain = |it: char| it.is_ascii_alphanumeric() || ":-_.\\@".contains(it);
        let is_unit = (1..=MAX_NAME_LEN).contains(&name.len()) && name.chars().all(is_plain);
        let unit = || match name.strip_prefix(PRIMARY) {
            Some(unit) => Self::Primary(unit.to_owned()),
            None => Self::Unit(name.to_owned()),
        };
        name.parse().map(Self::Address).ok().or(is_unit.then(unit))
    }

    /// The name of its lease on all hosts.
    #[must_use]
    pub fn name(&self) -> String {
        match self {
            Self::Address(address) => address.to_string(),
            Self::Unit(name) => name.clone(),
            Self::Primary(name) => format!("{PRIMARY}{name}"),
        }
    }

    /// The systemd unit of its guard.
    #[must_use]
    pub fn guard_unit(&self) -> String {
        format!("cluster-lease@{}.service", self.name())
    }

    /// Deletes the address, or kills all processes of the unit. It needs no other program.
    pub(crate) fn remove(&self) -> io::Result<()> {
        match self {
            Self::Address(ip) => address::delete(*ip),
            Self::Unit(name) | Self::Primary(name) => cgroup::kill(&format!("{name}.service")),
        }
    }

    /// Waits a while until nothing of a removed resource runs.
    pub(crate) fn await_end(&self) -> io::Result<()> {
        match self {
            Self::Address(_) | Self::Primary(_) => Ok(()),
            Self::Unit(name) => cgroup::await_empty(&format!("{name}.service")),
        }
    }
}

/// The files of all resources of this host.
#[derive(Clone, Debug)]
pub struct Files(PathBuf);

impl Files {
    #[must_use]
    pub fn new(run_dir: &Path) -> Self {
        Self(run_dir.join("leases"))
    }

    fn path(&self, name: &str, state: &str) -> PathBuf {
        self.0.join(format!("{name}{state}"))
    }

    /// Allows a guard to start. An address needs its `placement`.
    ///
    /// # Errors
    /// The file cannot be written.
    pub fn want(&self, resource: &Resource, placement: Option<&Placement>) -> io::Result<()> {
        fs::create_dir_all(&self.0)?;
        fs::write(self.path(&resource.name(), WANTED), serde_json::to_vec(&placement)?)
    }

    /// The placement of a wanted resource.
    pub(crate) fn wanted(&self, name: &str) -> io::Result<Option<Placement>> {
        Ok(serde_json::from_slice(&fs::read(self.path(name, WANTED))?)?)
    }

    /// Records that a resource gets its lease. Fails if it was given up in the meantime.
    pub(crate) fn hold(&self, name: &str) -> io::Result<()> {
        fs::rename(self.path(name, WANTED), self.path(name, HELD))
    }

    pub(crate) fn is_wanted(&self, name: &str) -> bool {
        self.path(name, WANTED).exists()
    }

    /// Whether the resource may have a guard, which perhaps still waits for its lease.
    #[must_use]
    pub fn exists(&self, name: &str) -> bool {
        self.is_wanted(name) || self.is_held(name)
    }

    /// Whether this host may have the resource. An error counts as yes.
    #[must_use]
    pub fn is_held(&self, name: &str) -> bool {
        self.path(name, HELD).try_exists().unwrap_or(true)
    }

    /// All resources that this host may have.
    pub(crate) fn held(&self) -> io::Result<Vec<String>> {
        let entries = match fs::read_dir(&self.0) {
            Err(why) if why.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
            entries => entries?.collect::<io::Result<Vec<_>>>()?,
        };
        let name = |it: fs::DirEntry| Some(it.file_name().to_str()?.strip_suffix(HELD)?.to_owned());
        Ok(entries.into_iter().filter_map(name).collect())
    }

    /// Records that nothing of a resource runs. With this order, a concurrent [`Files::hold`]
    /// leaves no file behind.
    pub(crate) fn release(&self, name: &str) -> io::Result<()> {
        [WANTED, HELD].into_iter().try_for_each(|it| match fs::remove_file(self.path(name, it)) {
            Err(why) if why.kind() == io::ErrorKind::NotFound => Ok(()),
            removed => removed,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::{Files, Resource};

    #[test]
    fn a_name_is_the_same_in_every_spelling_and_stays_in_its_directory() {
        assert_eq!(Resource::parse("FD00:0::1").unwrap().name(), "fd00::1");
        let unit = Resource::parse("postgresql@15-main").unwrap();
        assert_eq!(unit.guard_unit(), "cluster-lease@postgresql@15-main.service");
        for name in ["", "../x", "a b", "a\n", &"a".repeat(221)] {
            assert_eq!(Resource::parse(name), None, "{name}");
        }
    }

    #[test]
    fn a_resource_that_was_given_up_gets_no_lease() {
        let dir = tempfile::tempdir().unwrap();
        let (files, nginx) = (Files::new(dir.path()), Resource::parse("nginx").unwrap());
        files.want(&nginx, None).unwrap();
        assert_eq!(files.held().unwrap(), [""; 0]);
        files.hold("nginx").unwrap();
        assert_eq!(files.held().unwrap(), ["nginx"]);
        files.release("nginx").unwrap();
        assert!(files.hold("nginx").is_err() && !files.is_held("nginx"));
    }
}
