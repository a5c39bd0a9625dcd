//! Entry points for the fuzz targets in `tests/fuzz`.

use std::path::Path;

use prost::Message;

use crate::history::History;
pub use crate::store::fuzz::{installed_entries, prepared_entries, write_version};
use crate::transfer::{Reply, Request};

/// Decodes a request of another node, and encodes it again.
#[must_use]
pub fn request(bytes: &[u8]) -> Option<Vec<u8>> {
    Some(Request::decode(bytes).ok()?.encode_to_vec())
}

/// Decodes a reply of another node, and encodes it again.
#[must_use]
pub fn reply(bytes: &[u8]) -> Option<Vec<u8>> {
    Some(Reply::decode(bytes).ok()?.encode_to_vec())
}

/// Decompresses a part of a file in a reply.
#[must_use]
pub fn part(bytes: &[u8]) -> Option<Vec<u8>> {
    crate::transfer::client::decompress(bytes).ok()
}

/// Whether a history has the log of version 1, or the content whose digest is all zeros.
#[must_use]
pub fn has_history(directory: &Path) -> bool {
    let history = History::open(directory.to_owned(), u64::MAX);
    history.log(1).is_some() || history.content(&[0; 32], |_| Ok(())).is_ok()
}

/// Number of accounts in a text like `/etc/passwd`.
#[must_use]
pub fn accounts(text: &[u8]) -> usize {
    crate::accounts::parse_list(text).len()
}
