//! Entry point for the fuzz target of the server's requests.

use hyper::HeaderMap;

use super::requests::{condition, entry};

/// The cluster that a valid `PUT` request names.
#[must_use]
pub fn cluster_of_write(path: &str, headers: &HeaderMap) -> Option<String> {
    condition(headers).ok()?;
    Some(entry(path)?.name)
}
