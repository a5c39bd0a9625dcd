//! The name of a PostgreSQL server on Debian, and the units and paths that follow from it.

use std::fmt;
use std::path::{Path, PathBuf};
use std::str::FromStr;

/// The limit of PostgreSQL for `cluster_name`, less the version.
const MAX_NAME_LEN: usize = 56;

/// A major version and a name, such as `15/main`. Debian calls this a cluster.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Instance {
    pub version: u8,
    name: String,
}

#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error("{0:?} is not a version and a name of letters, digits, _ and dots, such as 15/main")]
pub struct InvalidInstance(String);

impl FromStr for Instance {
    type Err = InvalidInstance;

    /// A name with a hyphen is invalid, because Debian's unit cannot start such a server.
    fn from_str(text: &str) -> Result<Self, InvalidInstance> {
        let is_plain = |it: char| it.is_ascii_alphanumeric() || "_.".contains(it);
        let parse = |(version, name): (&str, &str)| {
            let is_valid = (1..=MAX_NAME_LEN).contains(&name.len())
                && name.chars().all(is_plain)
                && !name.starts_with('.');
            Some(Self { version: version.parse().ok()?, name: is_valid.then(|| name.to_owned())? })
        };
        let found = text.split_once('/').and_then(parse).filter(|it| it.to_string() == text);
        found.ok_or_else(|| InvalidInstance(text.to_owned()))
    }
}

impl fmt::Display for Instance {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.version, self.name)
    }
}

impl Instance {
    #[must_use]
    pub fn name(&self) -> &str {
        &self.name
    }

    /// The form for the names of files and units: `15-main`.
    #[must_use]
    pub fn stem(&self) -> String {
        format!("{}-{}", self.version, self.name)
    }

    /// Debian's unit of the server.
    #[must_use]
    pub fn server_unit(&self) -> String {
        format!("postgresql@{}.service", self.stem())
    }

    #[must_use]
    pub fn keeper_unit(&self) -> String {
        format!("cluster-postgresql@{}.service", self.stem())
    }

    /// Its key in the register.
    #[must_use]
    pub fn key(&self) -> String {
        format!("{}{self}", crate::key::PREFIX)
    }

    /// The directory with the socket of its keeper, below the run directory of the cluster.
    #[must_use]
    pub fn directory(&self, run_dir: &Path) -> PathBuf {
        run_dir.join("postgresql").join(self.stem())
    }

    /// A file that exists from the request for a start until the primary has stopped.
    #[must_use]
    pub fn duty_file(&self, run_dir: &Path) -> PathBuf {
        self.directory(run_dir).join("duty")
    }
}

#[cfg(test)]
mod tests {
    use super::Instance;

    #[test]
    fn each_server_has_one_spelling_that_is_safe_in_paths() {
        assert_eq!("15/main".parse::<Instance>().unwrap().stem(), "15-main");
        for text in ["", "15", "main", "15/", "015/main", "+15/main", "15/..", "15/a/b", "15/a-b"] {
            assert!(text.parse::<Instance>().is_err(), "{text}");
        }
    }
}
