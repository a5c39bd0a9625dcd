//! The writes of a side that has won: their commit, swaps, and the change of voters and of the tie
//! rule (rules 6 to 8).

use alloc::collections::VecDeque;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::cmp::Ordering;

use super::Copies;
use super::list::{Answer, Purpose};
use super::message::{Failure, Outcome, Swap};
use super::record::{Entry, MAX_KEY, MAX_VALUE, Member, Record, Set};
use super::round::{Reply, Requester, Side};

/// Maximum number of requests that wait for their commit.
const MAX_PENDING: usize = 256;

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct Log {
    pub(super) newest: Arc<Record>,
    pub(super) committed: Option<Arc<Record>>,
    /// The voters have been brought up to date, so swaps are served.
    pub(super) is_open: bool,
    /// The list that the tie rule should name.
    pub(super) list: Option<u64>,
    /// Number of lists that the witness has lost in this round.
    pub(super) lost_lists: u64,
    uncommitted: VecDeque<Arc<Record>>,
    /// Replies, each with the number of the write that must be committed first.
    pending: Vec<(u64, Reply)>,
}

impl Swap {
    pub(super) fn fits(&self) -> bool {
        self.key.len() <= MAX_KEY && self.value.as_ref().is_none_or(|it| it.len() <= MAX_VALUE)
    }
}

impl Log {
    /// Writes the record with the term of the side.
    pub(super) fn new(base: &Record, side: &Side) -> Self {
        let list = base.sets.last().and_then(|it| it.list).filter(|_| side.policy.has_witness);
        let names = side.policy.names.clone();
        let mut first = Record { term: side.term, number: 0, names, ..base.clone() };
        let voters = first.voters();
        first.members.retain(|node, _| voters.contains(node));
        let (newest, uncommitted, pending) = Default::default();
        let mut log = Self {
            newest,
            committed: None,
            is_open: false,
            list,
            lost_lists: 0,
            uncommitted,
            pending,
        };
        // A change that an earlier round has begun ends only after a commit in this one.
        if let [set] = first.sets.as_slice() {
            first.sets = log.sets_after(set, side);
        }
        log.append(first, side);
        log
    }

    fn append(&mut self, mut record: Record, side: &Side) {
        record.number += 1;
        for (&node, &copy) in &side.copies {
            let (watchdog, number) = (side.reports[&node].stance.watchdog, side.stored[&node]);
            record.members.insert(node, Member { copy, watchdog, term: side.term, number });
        }
        self.newest = Arc::new(record);
        self.uncommitted.push_back(Arc::clone(&self.newest));
    }

    /// Commits what enough nodes have stored, takes the next step of a change, and moves the
    /// replies that are due.
    pub(super) fn advance(&mut self, side: &Side, replies: &mut Vec<Reply>) {
        if let Some(last) = self.uncommitted.iter().rposition(|it| is_committed(it, side)) {
            self.committed = self.uncommitted.drain(..=last).next_back();
        }
        let Some(committed) = self.committed.clone() else { return };
        if committed.sets == self.newest.sets {
            let sets = match committed.sets.as_slice() {
                [set] => self.sets_after(set, side),
                sets => sets.last().cloned().into_iter().collect(),
            };
            if sets == committed.sets {
                self.is_open = true;
            } else {
                self.append(Record { sets, ..Record::clone(&self.newest) }, side);
            }
        }
        let due = self.pending.extract_if(.., |(number, _)| *number <= committed.number);
        replies.extend(due.map(|(_, reply)| reply));
    }

    /// The sets of the next write: this one, joined by its successor if it needs one.
    fn sets_after(&self, set: &Set, side: &Side) -> Vec<Set> {
        let next = Set { voters: next_voters(set, side), list: self.list };
        let skips_voters = bug!(VotersChangeInOneStep) && next.list == set.list;
        let skips_rule = bug!(TieRuleChangesInOneStep) && next.voters == set.voters;
        let is_one_step = next == *set || skips_voters || skips_rule;
        if is_one_step { [next].into() } else { [set.clone(), next].into() }
    }

    /// Applies a swap, whose reply follows after the commit, or refuses it at once.
    pub(super) fn swap(
        &mut self,
        from: Requester,
        swap: Swap,
        at: i64,
        side: &Side,
    ) -> Result<(), Failure> {
        if !self.is_open || self.pending.len() >= MAX_PENDING {
            return Err(Failure::Waiting);
        }
        let entry = self.newest.entries.get(&swap.key);
        if entry.map(|it| it.stamp) != swap.expected {
            self.reply_after_commit(from, Err(Failure::Conflict(entry.cloned())));
            return Ok(());
        }
        let mut record = Record::clone(&self.newest);
        let (mut stamp, fits) = (record.stamp(), swap.fits());
        stamp.number += 1;
        match swap.value {
            Some(value) => record.entries.insert(swap.key, Entry { stamp, value }),
            None => record.entries.remove(&swap.key),
        };
        if !fits || !record.fits() {
            return Err(Failure::TooLarge);
        }
        record.changed_at = record.changed_at.max(at);
        self.append(record, side);
        self.reply_after_commit(from, Ok(stamp));
        Ok(())
    }

    pub(super) fn reply_after_commit(&mut self, to: Requester, outcome: Outcome) {
        self.pending.push((self.newest.number, (to, outcome)));
    }

    /// The requests that have had no reply yet.
    pub(super) fn unanswered(&self) -> impl Iterator<Item = Requester> {
        self.pending.iter().map(|(_, (to, _))| *to)
    }

    pub(super) fn on_verdict(&mut self, purpose: Purpose, list: u64, answer: Answer) {
        if (purpose, answer) == (Purpose::Create, Answer::Granted) && self.is_open {
            self.list = self.list.or(Some(list));
        } else if (purpose, answer) == (Purpose::Keep, Answer::Missing) {
            self.lost_lists += u64::from(self.list.take_if(|it| *it == list).is_some());
        }
    }
}

/// Whether a majority of every set has synced the record, or all of a half that has won.
fn is_committed(record: &Record, side: &Side) -> bool {
    let stored = side.having_stored(record.number);
    record.sets.iter().all(|set| {
        let has_won_tie = set.share(&side.copies) != Ordering::Greater;
        set.share(&stored) == Ordering::Greater
            || has_won_tie && set.among(&side.copies).eq(set.among(&stored))
    })
}

/// The voters that follow those of `set`. The side always is a majority of them.
fn next_voters(set: &Set, side: &Side) -> Copies {
    let policy = &side.policy;
    let present = side.voters();
    let is_majority = |copies: &Copies, voters: &Copies| {
        Set { voters: voters.clone(), list: None }.share(copies) == Ordering::Greater
    };
    let mut all = set.voters.clone();
    all.retain(|node, _| policy.voting.contains(node) && !side.damaged.contains(node));
    all.extend(&present);
    // Fewer voters survive more failures, but a majority of the nodes may then be unable to start.
    let suffices = |copies: &Copies| {
        let can_keep = policy.has_witness || policy.needs_most;
        can_keep && is_majority(copies, &set.voters) && is_majority(copies, &all)
    };
    let mut staying = present.clone();
    staying.retain(|node, _| !side.reports[node].stance.inputs.is_leaving);
    let drops_leavers = !staying.is_empty() && staying != present && !policy.needs_most;
    let rest = if drops_leavers { staying } else { present };
    if suffices(&rest) { all } else { rest }
}
