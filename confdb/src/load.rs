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

use crate::cluster::Cluster;
use crate::edit::own_file;
use crate::error::{Problem, Severity};
use crate::overlay::Overlay;
#[doc(hidden)]
pub use crate::renamed::load_plain as plain;
use crate::tree::Tree;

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
    /// Warnings and schema violations, in the order of the text.
    pub warnings: Vec<Problem>,
}

/// Parses a `cluster.conf` or a `corosync.conf`. `source` is the file name for error messages.
#[must_use]
pub fn parse(source: &str, text: &[u8]) -> Loaded {
    let is_corosync = corosync::is_corosync(source, text);
    if is_corosync { corosync::load(source, text) } else { xml::load(source, text) }
}

/// Parses and validates a `cluster.conf` or a `corosync.conf`. `source` is the file name for error
/// messages.
///
/// # Errors
/// All errors and warnings, in the order of the text.
pub fn configuration(source: &str, text: &[u8]) -> Result<Configuration, Vec<Problem>> {
    with_overlay(source, text, None)
}

/// Like [`configuration`], with an optional `local.conf` whose settings override those of the
/// cluster on this host.
///
/// # Errors
/// All errors and warnings of both files.
pub fn with_overlay(
    source: &str,
    text: &[u8],
    local: Option<(&str, &[u8])>,
) -> Result<Configuration, Vec<Problem>> {
    let Loaded { mut tree, mut problems, well_formed } = parse(source, text);
    match local.map(|(source, text)| Overlay::read(source, text)) {
        None => {}
        Some(Ok(overlay)) if well_formed => overlay.apply(&mut tree),
        Some(Ok(_)) => {}
        Some(Err(more)) => problems.extend(more),
    }
    // After an error in a corosync.conf, the tree is incomplete and would cause more errors.
    let is_incomplete = tree.original().is_some()
        && problems.iter().any(|problem| problem.severity == Severity::Error);
    if !well_formed || is_incomplete {
        return Err(problems);
    }
    match Cluster::read(&tree) {
        Ok(reading) => {
            problems.extend(reading.warnings);
            sort_by_position(source, &mut problems);
            own_file::locate(text, source, &mut problems);
            if problems.iter().any(|problem| problem.severity == Severity::Error) {
                return Err(problems);
            }
            Ok(Configuration { tree, cluster: reading.cluster, warnings: problems })
        }
        Err(more) => {
            problems.extend(more);
            sort_by_position(source, &mut problems);
            own_file::locate(text, source, &mut problems);
            Err(problems)
        }
    }
}

fn sort_by_position(own: &str, problems: &mut [Problem]) {
    problems.sort_by_key(|problem| {
        (problem.line.is_none(), problem.source != own, problem.line, problem.column)
    });
}

#[cfg(test)]
mod tests;
