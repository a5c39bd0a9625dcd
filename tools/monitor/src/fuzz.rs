//! Entry points for the fuzz targets in `tests/fuzz`.

pub use crate::http_server::fuzz::{form, is_private};
