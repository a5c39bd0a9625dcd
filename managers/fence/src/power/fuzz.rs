//! Entry point for the fuzz target of Pacemaker's configuration.

/// Whether the fence devices can be read from a CIB.
#[must_use]
pub fn is_usable_cib(text: &[u8]) -> bool {
    super::cib::read(text).is_ok()
}
