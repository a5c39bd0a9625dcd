//! Runs external agents: fence agents, which power off nodes or cut them off from storage, and
//! resource agents, which start, stop and monitor services.
//!
//! Every call has a timeout and bounded output. Child processes are killed with the agent unless
//! the caller keeps them as a service ([`Children::Stay`]). The output of a failed agent is passed
//! on, because an operator often has no other information. Only secrets and control characters are
//! replaced.

mod call;
mod capture;
#[doc(hidden)]
pub mod fuzz;
mod leftovers;
pub mod metadata;
mod output;
mod secrets;

pub use call::{Call, Children, Ended, Outcome, User, run};
pub use capture::tidy_outputs;
pub use leftovers::end_leftovers;
pub use metadata::Metadata;
pub use output::{Output, reason};
pub use secrets::is_secret;
