//! Decodes a `corosync.conf`: as UTF-8, unless it has a byte order mark.
//!
//! Corosync reads bytes, so a comment may have any encoding. Invalid bytes become U+FFFD here, and
//! the parser refuses them outside of comment lines.

use std::borrow::Cow;

use encoding_rs::UTF_8;

use crate::error::Fault;
use crate::load::text::MAX_TEXT_LEN;
use crate::tree::Position;

/// Decodes a text and removes its byte order mark.
pub(super) fn decode(bytes: &[u8]) -> Result<Cow<'_, str>, (Position, Fault)> {
    if bytes.len() > MAX_TEXT_LEN {
        let size = bytes.len();
        let what = format!("{size} bytes are too many: at most {MAX_TEXT_LEN} are read");
        return Err((Position { line: 1, column: 1 }, Fault::new(what)));
    }
    Ok(UTF_8.decode(bytes).0)
}
