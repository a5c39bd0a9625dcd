//! Access to a witness, for `cluster-witness` and the library. The rule is `quorum::witness`. Start
//! reading at [`session`].

#[cfg(feature = "stores")]
pub mod credentials;
pub mod register;
pub mod seal;
pub mod session;
#[cfg(feature = "stores")]
pub mod store;
pub mod watch;

pub use confdb::witness::{Address, AddressError, Kind};
pub use quorum::register as register_rule;
pub use quorum::witness as rule;
