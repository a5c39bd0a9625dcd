//! A register with compare-and-swap that has one history.

mod list;

pub use self::list::{Answer, Claim, List, Purpose};

/// The id of the copy on each node, by node id.
pub type Copies = alloc::collections::BTreeMap<u32, u64>;
