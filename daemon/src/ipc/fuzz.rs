//! Entry point for the fuzz target of the client protocol.

use client::proto::request::What;

/// Whether a request can be converted to the types of the stack.
#[must_use]
pub fn is_valid_request(request: What) -> bool {
    super::translate::request(request).is_ok()
}
