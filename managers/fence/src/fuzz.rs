//! Entry points for the fuzz targets in `tests/fuzz`.

pub use crate::power::fuzz::is_usable_cib;

/// The process group in the record of a lock.
#[must_use]
pub fn recorded_group(record: &str) -> Option<i32> {
    Some(crate::locks::record::parse_scope(record).group?.as_raw_nonzero().get())
}
