//! Warnings about a configuration that exposes the cluster: it has no key, or every user of this
//! host can read its passwords.

use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use confdb::cluster::ring::Key;
use confdb::{Handle, Problem, Severity, Tree};
use text::secrets::has_secret;

use super::{Defaults, LoadedConfig};

/// The warnings about a configuration, which was read from `file` unless that is `None`.
pub(crate) fn warnings(config: &LoadedConfig, file: Option<&Path>) -> Vec<Problem> {
    let has_no_key = config.cluster.as_ref().is_some_and(|it| matches!(it.ring.key, Key::Name(_)))
        && std::env::var_os("CMAN_KEYFILE").is_none_or(|path| path.is_empty())
        && Defaults::read().setting("--keyfile", &["CMAN_KEYFILE"]).is_none();
    let readable = file.filter(|file| has_readable_secrets(&config.tree, file)).map(|file| {
        format!("every user of this host can read its passwords. {}", restriction(file))
    });
    let warning = |what| Problem {
        severity: Severity::Warning,
        source: config.tree.source().to_owned(),
        line: None,
        column: None,
        path: String::new(),
        what,
        expected: None,
        misspelled: false,
        hazard: None,
    };
    has_no_key
        .then(health::access::no_key_warning)
        .into_iter()
        .chain(readable)
        .map(warning)
        .collect()
}

/// Whether a configuration has passwords, and every user may read its file.
pub(crate) fn has_readable_secrets(tree: &Tree, file: &Path) -> bool {
    let is_public =
        file.metadata().is_ok_and(|it| it.is_file() && it.permissions().mode() & 4 != 0);
    is_public && has_secrets(tree, Handle::ROOT)
}

/// The remedy for a readable file. Its earlier versions have the same mode.
pub(crate) fn restriction(file: &Path) -> String {
    format!(
        "Restrict it and its earlier versions: chmod o-r {}*",
        text::quote(&file.to_string_lossy())
    )
}

/// Recursive; the depth of a tree is limited.
fn has_secrets(tree: &Tree, object: Handle) -> bool {
    tree.keys(object).iter().any(|key| has_secret(&key.name, &key.value.to_string()))
        || tree.children(object).iter().any(|child| has_secrets(tree, *child))
}
