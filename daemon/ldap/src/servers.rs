//! Queries several LDAP servers in turn, each by a child process of its own.
//!
//! A server that hangs or crashes the child therefore cannot prevent a query of the next one. Each
//! server gets an equal share of the remaining time. An invalid configuration ends the search,
//! because the other servers should have the same content.

use std::path::Path;
use std::time::Instant;

use daemon::directory::child::{Child, FetchError};

use super::DirectoryError;
use super::source::{DirectoryOptions, Source};

/// Timeout for one server, as a multiple of the timeout of a single step.
const MAX_STEPS_PER_SERVER: u32 = 12;

/// Configuration of the first server that answers. `program` is called to query one server. It gets
/// the other options as environment variables.
pub(super) fn ask(
    program: &Path,
    options: &DirectoryOptions,
    source: &Source,
) -> Result<String, DirectoryError> {
    let longest = source.patience * MAX_STEPS_PER_SERVER;
    let end = source.within.map(|within| Instant::now() + within);
    let mut failures = Vec::new();
    for (place, url) in source.urls.iter().enumerate() {
        let servers = u32::try_from(source.urls.len() - place).unwrap_or(u32::MAX);
        let share = end.map(|end| end.saturating_duration_since(Instant::now()) / servers);
        let timeout = share.map_or(longest, |share| share.min(longest));
        let child = Child::new(program.to_owned(), timeout).with_variables(options.variables());
        match child.for_server(url).run() {
            Ok(text) => {
                let broken = |_| DirectoryError::Content(vec![format!("{url}: no text")]);
                return String::from_utf8(text).map_err(broken);
            }
            Err(FetchError::Unusable(why)) => return Err(DirectoryError::Certificates(why)),
            Err(FetchError::Wrong(why)) => {
                let lines = why.lines().map(str::to_owned).collect();
                return Err(DirectoryError::Content(lines));
            }
            Err(FetchError::No(why)) if why.starts_with(url) => failures.push(why),
            Err(FetchError::No(why)) => failures.push(format!("{url}: {why}")),
        }
    }
    Err(DirectoryError::Servers(failures))
}

#[cfg(test)]
mod tests;
