//! Entry points for the fuzz targets in `tests/fuzz`.

pub use crate::cluster::fuzz::{has_ssh_keys, invitation_message, is_probe};
use crate::loader::defaults::Defaults;

/// The value of a variable in a text like `/etc/default/cman`.
#[must_use]
pub fn variable(text: &str, name: &str) -> Option<String> {
    Defaults::parse(text).get(name)
}

/// The paths and values in a file for `corosync-objctl -p`.
#[must_use]
pub fn objctl_file(text: &str) -> Option<Vec<(String, String)>> {
    crate::objctl::file::parse(text).ok()
}
