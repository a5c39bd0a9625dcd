//! Entry points for the fuzz targets in `tests/fuzz`. Any release may change them.

pub use crate::http_server::fuzz::{form, is_private};
