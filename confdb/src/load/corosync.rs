//! Converts a `corosync.conf` to the tree of a `cluster.conf`.
//!
//! `lines` parses sections and keys. The other modules convert one section each, with Corosync's
//! defaults (corosync.conf(5), votequorum(5)), so that a cluster keeps its votes, timeouts and key.
//! The original sections are available as [`Tree::original`].
//!
//! Unknown keys cause a warning. Settings that a cluster may rely on and that `clusterd` does not
//! support are errors, so that a node cannot start without them.

mod details;
pub mod differences;
mod keys;
mod lines;
mod logging;
mod nodes;
mod quorum;
mod ring;
mod text;
mod translation;

use std::borrow::Cow;

use sha2::{Digest as _, Sha256};

pub use self::details::{Details, IpVersion};
pub use self::ring::token_for_pause;
use self::text::decode;
use self::translation::Translation;
use super::Loaded;
use crate::digest::Digest;
use crate::error::{Location, Problem, Problems, Severity};
use crate::tree::{Handle, Tree};

/// Default of `cluster_name`.
const NAMELESS: &str = "corosync";

/// Parses a `corosync.conf`. `source` is the file name for error messages.
#[must_use]
pub fn load(source: &str, bytes: &[u8]) -> Loaded {
    let mut problems = Problems::new(source);
    let text = match decode(bytes) {
        Ok(text) => text,
        Err((position, fault)) => {
            problems.add(Severity::Error, Location::at(position), fault);
            return Loaded {
                tree: Tree::new(source),
                problems: problems.finish(),
                well_formed: false,
            };
        }
    };
    let (written, well_formed) = lines::read(source, &text, &mut problems);
    if !well_formed {
        return Loaded { tree: Tree::new(source), problems: problems.finish(), well_formed };
    }
    let mut translation = Translation::new(&written, problems);
    translation.root();
    ring::translate(&mut translation);
    quorum::translate(&mut translation);
    nodes::translate(&mut translation);
    logging::translate(&mut translation);
    let (mut tree, problems) = translation.finish();
    tree.set_original(written);
    Loaded { tree, problems: problems.finish(), well_formed }
}

/// Whether a text is a `corosync.conf`. A `cluster.conf` begins with `<`. The name of the `source`
/// decides if the text looks like neither.
#[must_use]
pub fn is_corosync(source: &str, bytes: &[u8]) -> bool {
    let Ok(text) = decode(bytes) else { return source.ends_with("corosync.conf") };
    let start = text.trim_start();
    let has_section = || lines::significant(start).any(|line| line.ends_with('{'));
    !start.starts_with('<') && (source.ends_with("corosync.conf") || has_section())
}

/// Returns the text of a `corosync.conf` in UTF-8; `None` for other files.
#[must_use]
pub fn decoded(bytes: &[u8]) -> Option<String> {
    let text = decode(bytes).ok().filter(|_| is_corosync("", bytes));
    text.map(Cow::into_owned)
}

/// Adds the users and groups that may connect according to a file in `uidgid.d`.
///
/// Returns the problems in that file. They do not prevent a start, since only these users are
/// affected.
pub fn add_users(tree: &mut Tree, source: &str, bytes: &[u8]) -> Vec<Problem> {
    let mut problems = Problems::new(source);
    let written = match decode(bytes) {
        Ok(text) => lines::read(source, &text, &mut problems).0,
        Err((position, fault)) => {
            problems.add(Severity::Warning, Location::at(position), fault);
            return problems.finish();
        }
    };
    let Some(cluster) = tree.children_named(Handle::ROOT, "cluster").next() else {
        return problems.finish();
    };
    for &section in written.children(Handle::ROOT) {
        if written.name(section) != "uidgid" {
            continue;
        }
        let position = written.position(section);
        let Some(user) = tree.overlay_object(cluster, "uidgid", position, source) else { break };
        written.keys(section).iter().for_each(|key| tree.overlay_key(user, key.clone(), source));
    }
    problems.finish()
}

/// SHA-256 of the sections and keys in their order, without comments, blank lines and indentation.
/// All releases must compute the same digest, so it does not depend on the conversion.
pub(crate) fn digest(bytes: &[u8]) -> [u8; 32] {
    let mut hash = Sha256::new();
    match decode(bytes) {
        Ok(text) => {
            hash.update(b"corosync:");
            for line in lines::significant(&text) {
                let end = line.find([':', '{']).unwrap_or(line.len());
                let (name, rest) = line.split_at(end);
                let mark = rest.chars().next().map_or(0, char::len_utf8);
                let (mark, value) = rest.split_at(mark);
                for part in [name.trim(), mark, value.trim(), "\n"] {
                    hash.update(part);
                }
            }
        }
        Err(_) => {
            hash.update(b"text:");
            hash.update(bytes);
        }
    }
    hash.finalize().into()
}

/// Digest of the part of a file that all hosts share. It leaves out `bindnetaddr`, which some tools
/// write per host and which has no effect.
#[must_use]
pub fn common_digest(bytes: &[u8]) -> Digest {
    let text = decode(bytes).unwrap_or_default();
    let is_common = |line: &&str| line.split(':').next().map(str::trim) != Some("bindnetaddr");
    let lines: Vec<&str> = lines::significant(&text).filter(is_common).collect();
    Digest::from_bytes(digest(lines.join("\n").as_bytes()))
}

#[cfg(test)]
mod tests;
