//! Makes a valid configuration from a text: parses it, applies the `local.conf`, and checks the
//! result.

use crate::cluster::Cluster;
use crate::edit::own_file;
use crate::error::{Problem, Severity};
use crate::load::{Configuration, Loaded, parse};
use crate::overlay::Overlay;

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
