//! Keeps room in a record for its anchor, whatever other topics there are or were.
//!
//! A topic that is taken out counts as missing, which makes no copy current.

use alloc::string::String;
use alloc::vec::Vec;

use super::{Arbiter, Claim, Record};

/// Maximum size of all topics except the anchor, in bytes. It is half of a record.
pub const MAX_TOPICS_SIZE: usize = 32 << 10;

/// An upper bound of the bytes that a topic takes in JSON.
fn size(topic: &str, claim: &Claim) -> usize {
    let escaped = |byte: u8| if byte < b' ' || b"\"\\".contains(&byte) { 6 } else { 1 };
    topic.bytes().map(escaped).sum::<usize>() + 48 + 34 * claim.copies.len()
}

impl Arbiter {
    /// Whether this claim fits into a record beside the other claims of this node.
    #[must_use]
    pub fn has_room(&self, topic: &str, claim: &Claim) -> bool {
        let others = self.claims().filter(|it| it.0 != topic && Some(it.0) != self.anchor);
        others.map(|it| size(it.0, it.1)).sum::<usize>() + size(topic, claim) <= MAX_TOPICS_SIZE
    }

    /// Ends the claim for a topic, and takes the topic out of the record.
    pub fn delete(&mut self, topic: &str) {
        self.release(topic);
        if self.topics.contains_key(topic) {
            self.must_read |= self.deleted.insert(topic.into());
        }
    }

    /// Takes out the deleted topics. If a record with an anchor is too full, the topics that this
    /// node does not claim follow, the lowest term first. Returns whether any was deleted.
    pub(super) fn make_room(&mut self, record: &mut Record) -> bool {
        self.deleted.retain(|it| record.topics.remove(it).is_some());
        if let Some(anchor) = self.anchor {
            let others = || record.topics.iter().filter(|(topic, _)| *topic != anchor);
            let mut used: usize = others().map(|(topic, it)| size(topic, it)).sum();
            let unclaimed = others().filter(|(topic, _)| !self.entries.contains_key(*topic));
            let mut unclaimed: Vec<(u64, String, usize)> =
                unclaimed.map(|(topic, it)| (it.term, topic.clone(), size(topic, it))).collect();
            unclaimed.sort();
            for (_, topic, size) in unclaimed {
                if used > MAX_TOPICS_SIZE {
                    record.topics.remove(&topic);
                    used -= size;
                }
            }
        }
        !self.deleted.is_empty()
    }
}
