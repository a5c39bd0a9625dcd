//! Entry points for the fuzz targets of headers and forms.

use std::net::SocketAddr;

use hyper::{HeaderMap, Version};

use super::visit::Visit;
use crate::action::Action;

/// Whether a request from `source` to `at` may carry a password.
#[must_use]
pub fn is_private(source: SocketAddr, at: SocketAddr, headers: &HeaderMap) -> bool {
    Visit::new(source, at, Version::HTTP_11, headers).is_private
}

/// Decodes the form of an action, and encodes it again.
#[must_use]
pub fn form(bytes: &[u8]) -> Option<Vec<u8>> {
    let action = Action::from_fields(&form_urlencoded::parse(bytes).into_owned().collect())?;
    let mut form = form_urlencoded::Serializer::new(String::new());
    for (name, value) in action.fields() {
        form.append_pair(name, &value);
    }
    Some(form.finish().into_bytes())
}
