//! The lists by which exactly half of the voters of the cluster's register can win.
//!
//! The tie rule of the register names one list by a random id. Each [`Request`] is one atomic step
//! at the witness, and may arrive late. No earlier term replaces a later one. A list that is lost
//! stays lost, because a late request could otherwise list copies that have missed a write.

use alloc::collections::{BTreeMap, BTreeSet};

use super::Copies;

/// The round of the register: the sequence and the representative of its ring, and a counter.
pub type Term = [u64; 3];

/// The lists of a record, by id.
pub type Lists = BTreeMap<u64, List>;

/// Maximum number of lists in a record. Dropping a list can only make a side wait.
pub const MAX_LISTS: usize = 8;

/// The copies that have stored every committed write of the register.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub struct List {
    pub term: Term,
    pub copies: Copies,
}

/// The change that a request makes.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum Change {
    /// Keeps only the listed copies that the request names too. At least one must remain.
    Reduce,
    /// Lists these copies. Only a side that has committed a write in this term may request it, and
    /// only for copies that have stored that write.
    Replace,
    /// Like `Replace`, but also for a missing list. The id must be new, and nothing may name it
    /// before this request is granted. The lists in `keep` are still named, so they stay.
    Create { keep: BTreeSet<u64> },
}

/// A request to change one list.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct Request {
    pub list: u64,
    pub term: Term,
    pub copies: Copies,
    pub change: Change,
}

/// Why a request has changed nothing.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum Refusal {
    /// The witness has no list with this id.
    Lost,
    /// The list has a later term.
    Superseded,
    /// The list has only these other copies.
    Outdated(Copies),
}

impl Request {
    /// Applies the request. It is granted once the witness has stored the result.
    ///
    /// # Errors
    /// The request is refused, and `lists` is unchanged.
    pub fn apply(&self, lists: &mut Lists) -> Result<(), Refusal> {
        let copies = match (lists.get(&self.list), &self.change) {
            (None, Change::Reduce | Change::Replace) => return Err(Refusal::Lost),
            (Some(last), Change::Reduce) => {
                let mut copies = last.copies.clone();
                copies.retain(|node, id| self.copies.get(node) == Some(id));
                if copies.is_empty() {
                    return Err(Refusal::Outdated(last.copies.clone()));
                }
                copies
            }
            (_, Change::Replace | Change::Create { .. }) => self.copies.clone(),
        };
        if lists.get(&self.list).is_some_and(|last| last.term > self.term) {
            return Err(Refusal::Superseded);
        }
        lists.insert(self.list, List { term: self.term, copies });
        if let Change::Create { keep } = &self.change
            && lists.len() > MAX_LISTS
        {
            let unused = lists.iter().filter(|(id, _)| **id != self.list && !keep.contains(id));
            if let Some(oldest) = unused.min_by_key(|(_, it)| it.term).map(|(id, _)| *id) {
                lists.remove(&oldest);
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn request(list: u64, round: u64, nodes: &[u32], change: Change) -> Request {
        let copies = nodes.iter().map(|it| (*it, u64::from(*it) * 10)).collect();
        Request { list, term: [4, 1, round], copies, change }
    }

    fn create(list: u64, round: u64) -> Request {
        request(list, round, &[1, 2], Change::Create { keep: [0].into() })
    }

    #[test]
    fn of_two_halves_only_the_first_wins_until_a_current_side_lists_both() {
        let mut lists = Lists::new();
        create(7, 0).apply(&mut lists).unwrap();
        request(7, 1, &[1, 3], Change::Reduce).apply(&mut lists).unwrap();
        let outdated = Err(Refusal::Outdated([(1, 10)].into()));
        assert_eq!(request(7, 2, &[2, 3], Change::Reduce).apply(&mut lists), outdated);
        let wiped = Request { copies: [(1, 11)].into(), ..request(7, 2, &[], Change::Reduce) };
        assert_eq!(wiped.apply(&mut lists), outdated);
        for late in [request(7, 0, &[1, 2], Change::Replace), create(7, 0)] {
            assert_eq!(late.apply(&mut lists), Err(Refusal::Superseded));
        }
        request(7, 3, &[1, 2], Change::Replace).apply(&mut lists).unwrap();
        let late = request(7, 2, &[1], Change::Reduce);
        assert_eq!(late.apply(&mut lists), Err(Refusal::Superseded));
        assert_eq!(request(7, 4, &[2], Change::Reduce).apply(&mut lists), Ok(()));
    }

    #[test]
    fn a_lost_list_stays_lost_and_new_lists_displace_only_unused_ones() {
        let mut lists = Lists::new();
        for change in [Change::Reduce, Change::Replace] {
            assert_eq!(request(7, 1, &[1], change).apply(&mut lists), Err(Refusal::Lost));
        }
        (0..20).for_each(|list| create(list, list).apply(&mut lists).unwrap());
        assert!(lists.keys().copied().eq([0].into_iter().chain(13..20)));
    }
}
