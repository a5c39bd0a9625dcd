//! Failover of PostgreSQL without the loss of a commit.
//!
//! A key of the register names the primary, and at most one partner. The primary waits for exactly
//! that standby, and only a named copy can become the next primary. No clock, lease or fencing is
//! part of that argument.
//!
//! | module | purpose |
//! |---|---|
//! | [`key`] | the names in the register, and `synchronous_standby_names` |
//! | [`rule`] | the order of swaps, promotions and settings |
//! | [`timeline`] | whether a standby can follow a primary |
//! | [`view`], [`control`] | the socket of `cluster-postgresql`, the keeper of one copy |

pub mod control;
mod instance;
pub mod key;
pub mod rule;
pub mod timeline;
pub mod view;

pub use self::instance::{Instance, InvalidInstance};
