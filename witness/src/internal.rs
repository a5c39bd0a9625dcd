//! Items for the other crates of this project. Start reading at [`session`].

#[cfg(feature = "stores")]
pub mod credentials;
pub mod register;
pub mod seal;
pub mod session;
#[cfg(feature = "stores")]
pub mod store;
pub mod watch;

pub use confdb::internal::witness::{Address, AddressError, Kind};
pub use quorum::internal::witness as rule;
