//! Items for other crates of this project. They may change with every release.

pub mod configuration;
#[cfg(target_os = "linux")]
pub mod embedded;

pub use crate::group_notices::notice as group_notice;
#[cfg(target_os = "linux")]
pub use crate::ipc::fuzz::is_valid_request;
pub use crate::refusals::refusal_for_program;
pub use crate::settings::addresses::split_port;
