//! Finds the configuration text for a start: the file, the LDAP directory, or this node's copy of
//! the directory's text.
//!
//! The version never goes back. If the copy is newer than the text of the directory, this node and
//! the others have already used it, and the directory is out of date. The use of a copy is always
//! reported.

use std::path::Path;

use confdb::Severity;
use confdb::replica::MAX_TEXT_LEN;

use super::{CONFIGURATION, StartError, files, unconfigured};
use crate::directory::child::FetchError;
use crate::options::{Loader, Options};
use crate::shell::directory::{self, SOURCE};
use crate::shell::reload::files::{ConfigFile, complete};

/// A configuration text and its source.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Found {
    /// Name of the source in error messages.
    pub(super) source: String,
    pub(super) text: Vec<u8>,
    /// Why the text is the copy, in one line; `None` if it is not.
    pub(super) copy: Option<String>,
    /// Whether the text is new from the directory, and has to be stored.
    pub(super) fresh: bool,
}

impl Found {
    /// Finds the text of the configuration, or a substitute for it.
    ///
    /// # Errors
    /// There is no text.
    pub(super) fn find(options: &Options) -> Result<Self, StartError> {
        let plain = |source, text| Self { source, text, copy: None, fresh: false };
        if options.no_config {
            let text = unconfigured::text(options)
                .map_err(|why| StartError::Unconfigured(why.to_string()))?;
            return Ok(plain(unconfigured::SOURCE.to_owned(), text.into_bytes()));
        }
        match options.loader() {
            Loader::File | Loader::Corosync => {
                let path = &options.config;
                let text = files::read(CONFIGURATION, path)?;
                // Without the files of cluster-files, a node can still start. A warning names them.
                let text = complete(path, text.clone()).unwrap_or(text);
                // Entities and other encodings may take more space in the normalized text.
                let size = confdb::load::normalize::normalize(&text).len();
                if size > MAX_TEXT_LEN {
                    let size = u64::try_from(size).unwrap_or(u64::MAX);
                    let why = text::too_large(size, MAX_TEXT_LEN);
                    return Err(StartError::read(CONFIGURATION, path)(why));
                }
                refuse_damaged(path, &text)?;
                Ok(plain(path.display().to_string(), text))
            }
            Loader::Directory => choose(directory::ask(options), &ConfigFile::of(options)),
        }
    }
}

/// Refuses an empty or truncated file if this node has kept an earlier version to start from.
fn refuse_damaged(path: &Path, text: &[u8]) -> Result<(), StartError> {
    let source = path.display().to_string();
    let loaded = confdb::load::parse(&source, text);
    let earlier = (!loaded.well_formed).then(|| ConfigFile::new(path).newest_kept()).flatten();
    let (Some(earlier), mut problems) = (earlier, loaded.problems) else { return Ok(()) };
    if let Some(last) = problems.iter_mut().rfind(|problem| problem.severity == Severity::Error) {
        last.what = format!(
            "{}. To start from the previous version, and get the current one from the members: \
             cp {} {}",
            last.what,
            text::quote(&earlier.to_string_lossy()),
            text::quote(&source),
        );
    }
    Err(StartError::Configuration(problems))
}

/// Chooses between the text of the directory and the copy of this node.
fn choose(answer: Result<Vec<u8>, FetchError>, file: &ConfigFile) -> Result<Found, StartError> {
    let path = file.path().display().to_string();
    // An unreadable copy counts as none.
    let copy = file.read().ok().and_then(|copy| Some((version(&copy)?, copy)));
    let from_copy = |copy: Vec<u8>, why: String| Found {
        source: path.clone(),
        text: copy,
        copy: Some(why),
        fresh: false,
    };
    match (answer, copy) {
        (Ok(text), Some((newer, copy))) if version(&text).is_some_and(|found| found < newer) => {
            let found = version(&text).unwrap_or_default();
            let why = format!("the directory has version {found} only, this node used {newer}");
            Ok(from_copy(copy, why))
        }
        (Ok(text), _) => Ok(Found { source: SOURCE.to_owned(), text, copy: None, fresh: true }),
        (Err(why), Some((_, copy))) => Ok(from_copy(copy, why.to_string().replace('\n', "; "))),
        (Err(FetchError::Unusable(why)), None) => Err(StartError::Directory(why)),
        (Err(FetchError::Wrong(why) | FetchError::No(why)), None) => {
            let none = format!("there is no copy to start from, {path}");
            Err(StartError::Directory(format!("{why}\n{none}")))
        }
    }
}

/// Version of a text; `None` if the text is not a configuration.
fn version(text: &[u8]) -> Option<u64> {
    let read = confdb::load::configuration(SOURCE, text).ok()?;
    Some(read.cluster.config_version.into())
}

#[cfg(test)]
mod tests;
