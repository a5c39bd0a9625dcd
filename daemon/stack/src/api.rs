//! Requests, replies and notifications of the stack, grouped by subject. Each module also defines
//! which requests need permission.
//!
//! The types depend neither on the services that implement them nor on the wire format of the IPC
//! protocol. `ipc/translate.rs` converts between the two.

pub mod faults;
pub mod groups;
pub mod keys;
pub mod links;
pub mod managers;
pub mod map;
pub mod membership;
pub mod nodes;
pub mod objects;
pub mod ports;
pub mod register;
pub mod versions;
pub mod votes;
