//! Loads a configuration from `cluster.conf` or from LDAP entries into a tree.
//!
//! There is no I/O here: the caller passes the content of the files. Loading continues after most
//! errors, to report all of them at once.

pub mod corosync;
pub(crate) mod encoding;
mod entities;
pub mod ldap;
pub mod normalize;
pub mod text;
pub mod xml;

use std::collections::BTreeMap;

use crate::cluster::Cluster;
use crate::error::Problem;
use crate::hazard::Hazard;
use crate::tree::Tree;
pub use crate::validate::{configuration, with_overlay};

/// The result of parsing, which can be incomplete.
#[derive(Clone, Debug)]
pub struct Loaded {
    /// All objects that could be parsed.
    pub tree: Tree,
    /// Errors and warnings, in the order of the text.
    pub problems: Vec<Problem>,
    /// Whether the structure of the tree is reliable. If it is not, further checks would report
    /// misleading errors.
    pub well_formed: bool,
}

/// A valid configuration.
#[derive(Clone, Debug)]
pub struct Configuration {
    /// Objects and keys as they are written.
    pub tree: Tree,
    /// Typed values with defaults.
    pub cluster: Cluster,
    /// Unsafe settings, schema violations and warnings, in the order of the text.
    pub warnings: Vec<Problem>,
}

impl Configuration {
    /// The unsafe settings, in the order of the text.
    pub fn hazards(&self) -> impl Iterator<Item = &Problem> {
        self.warnings.iter().filter(|problem| problem.hazard.is_some())
    }

    /// The unsafe settings that `before` does not have, or has less often.
    #[must_use]
    pub fn hazards_since(&self, before: &Self) -> Vec<Problem> {
        let mut known: BTreeMap<Option<&Hazard>, usize> = BTreeMap::new();
        for problem in before.hazards() {
            *known.entry(problem.hazard.as_ref()).or_default() += 1;
        }
        let mut added = Vec::new();
        for problem in self.hazards() {
            match known.get_mut(&problem.hazard.as_ref()) {
                Some(count) if *count > 0 => *count -= 1,
                Some(_) | None => added.push(problem.clone()),
            }
        }
        added
    }
}

/// Parses a `cluster.conf` or a `corosync.conf`. `source` is the file name for error messages.
#[must_use]
pub fn parse(source: &str, text: &[u8]) -> Loaded {
    let is_corosync = corosync::is_corosync(source, text);
    if is_corosync { corosync::load(source, text) } else { xml::load(source, text) }
}

#[cfg(test)]
mod tests;
