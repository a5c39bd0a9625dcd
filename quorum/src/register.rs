//! A register with compare-and-swap that has one history: Paxos on durable copies, with a joint
//! change of voters. `docs/development/register.md` states the rules that the comments name.
//!
//! Each [`Node`] sends [`Message`]s to the nodes of its ring, which deliver them in one order. So
//! all of them compute the same round, without a leader:
//!
//! 1. Every node reports its record. The newest one names the sets of voters that the side must
//!    win (`choice`).
//! 2. Every node stores the term of the round, and so promises to ignore all lower ones.
//! 3. A side with exactly half of a set collects evidence (`contest`, `list`).
//! 4. The side writes the record again, changes the voters, and then serves swaps (`log`).
//!
//! Safety depends neither on votes nor on time. Clocks only decide whether to ask for a second
//! consent.

/// Whether the search has planted this bug. Always `false` outside of the tests.
macro_rules! bug {
    ($name:ident) => {{
        #[cfg(test)]
        let is_planted = $crate::register::tests::Bug::$name.is_planted();
        #[cfg(not(test))]
        let is_planted = false;
        is_planted
    }};
}

mod choice;
mod codec;
mod contest;
mod list;
mod log;
mod message;
mod node;
mod record;
mod round;
mod view;

pub use self::codec::MAX_ENCODED;
pub use self::list::{Answer, Claim, List, Purpose};
pub use self::message::{Failure, Inputs, Message, Outcome, Swap};
pub use self::node::{Evidence, Loaded, Node, Write};
pub use self::record::{Disk, Entry, Era, MAX_KEY, MAX_RECORD, MAX_VALUE, Record, Stamp};
pub use self::view::{View, Why};

/// The id of the copy on each node, by node id.
pub type Copies = alloc::collections::BTreeMap<u32, u64>;

/// A set of node ids.
pub type Nodes = alloc::collections::BTreeSet<u32>;

/// A digest of the name of each node, by node id.
pub type Names = alloc::collections::BTreeMap<u32, u64>;

/// The digest of a name, for [`Names`].
#[must_use]
pub fn name_digest(name: &str) -> u64 {
    derive(name.bytes().map(u64::from))
}

/// Derives an id from numbers of which at least one is random. Never 0.
fn derive(numbers: impl IntoIterator<Item = u64>) -> u64 {
    let mut digest = crate::digest::Digest::default();
    numbers.into_iter().for_each(|number| digest.add(number));
    digest.value()
}

#[cfg(test)]
mod tests;
