//! The warning about a configuration that exposes the cluster, because it has no key.

use confdb::cluster::ring::Key;
use confdb::{Problem, Severity};

use super::{Defaults, LoadedConfig};

pub(crate) fn warnings(config: &LoadedConfig) -> Vec<Problem> {
    let has_no_key = config.cluster.as_ref().is_some_and(|it| matches!(it.ring.key, Key::Name(_)))
        && std::env::var_os("CMAN_KEYFILE").is_none_or(|path| path.is_empty())
        && Defaults::read().setting("--keyfile", &["CMAN_KEYFILE"]).is_none();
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
    has_no_key.then(health::access::no_key_warning).into_iter().map(warning).collect()
}
