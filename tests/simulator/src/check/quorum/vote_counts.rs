//! Consistent vote counts: nodes with the same membership announce the same count, and the needed
//! votes of a quorate partition do not fall when nodes join.
//!
//! Operators may change votes at any time. Only the first count that a node announces for a
//! membership is compared, because later ones may include a request that others have not processed
//! yet.

use std::collections::BTreeMap;

use totem::RingId;

use crate::check::group::NodeIndexSet;
use crate::check::history::{History, Seen, What};
use crate::check::{Breach, CheckResult};

/// A node's announcement about its vote count.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum CountEvent {
    Announced(Count),
    /// The node changes its count because of an operator's request.
    Otherwise,
}

/// Vote count of a node.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Count {
    pub quorate: bool,
    pub present: u32,
    pub needed: u32,
}

/// The ring of the last announced membership, the members that remain, and whether some were lost
/// since. If none were lost, members may have joined.
type Membership = (RingId, NodeIndexSet, bool);

/// A membership without a final vote count from the node.
#[derive(Clone, Copy, Debug)]
struct Fresh {
    membership: Membership,
    /// The node was no member before. It announces a count only after it has caught up.
    newcomer: bool,
    announced: bool,
    /// Needed votes before, if all earlier members remain.
    before: u32,
}

/// Checker for consistent vote counts.
#[derive(Clone, Debug)]
pub(super) struct Alike {
    counts: Vec<Count>,
    fresh: Vec<Option<Fresh>>,
    /// The first node that announced a count for a membership, and the count.
    first: BTreeMap<Membership, (usize, Count)>,
}

impl Alike {
    pub(super) fn new(nodes: usize) -> Self {
        let (counts, fresh) = (vec![Count::default(); nodes], vec![None; nodes]);
        Self { counts, fresh, first: BTreeMap::new() }
    }

    pub(super) fn judge(&mut self, history: &History, seen: &Seen<'_>) -> CheckResult {
        let (node, process) = (seen.node, &history.processes[seen.node]);
        let membership = match &seen.what {
            What::Synced(view) => (view.ring, view.members, false),
            What::Transitional(change) => {
                let voters = process.voters.and(change.members);
                let Some(view) = process.view.filter(|_| voters != process.voters) else {
                    return Ok(());
                };
                (view.ring, voters, true)
            }
            What::Started => {
                (self.fresh[node], self.counts[node]) = (None, Count::default());
                return Ok(());
            }
            What::Settled => return self.close(node),
            What::Failed
            | What::Submitted { .. }
            | What::Answered { .. }
            | What::Regular(_)
            | What::Delivered { .. }
            | What::Verdict { .. } => return Ok(()),
        };
        let judged = self.close(node);
        let newcomer = process.voters.is_empty();
        let (_, voters, lost) = membership;
        let grows = !lost && !newcomer && process.quorate && process.voters.within(voters);
        let before = if grows { self.counts[node].needed } else { 0 };
        self.fresh[node] = Some(Fresh { membership, newcomer, announced: false, before });
        judged
    }

    pub(super) fn announces(&mut self, node: usize, count: Count) -> CheckResult {
        let again = self.fresh[node].is_some_and(|fresh| fresh.announced);
        let judged = if again { self.close(node) } else { Ok(()) };
        self.counts[node] = count;
        if let Some(fresh) = &mut self.fresh[node] {
            fresh.announced = true;
        }
        judged
    }

    /// Later announcements no longer depend on the membership alone.
    pub(super) fn on_requested_change(&mut self, node: usize) -> CheckResult {
        let catches_up = |fresh: Fresh| fresh.newcomer && !fresh.announced;
        if self.fresh[node].is_some_and(catches_up) { Ok(()) } else { self.close(node) }
    }

    fn close(&mut self, node: usize) -> CheckResult {
        let Some(fresh) = self.fresh[node].take() else { return Ok(()) };
        let Fresh { membership, newcomer, announced, before } = fresh;
        if newcomer && !announced {
            return Ok(());
        }
        let count = self.counts[node];
        if count.needed < before {
            let detail = format!("{before} votes were needed, {} after nodes joined", count.needed);
            return Err(Breach::about([node], detail));
        }
        // Without any vote, a node is no member or may not have announced a count yet.
        let count = if count.present == 0 { Count { needed: 0, ..count } } else { count };
        let (first, theirs) = *self.first.entry(membership).or_insert((node, count));
        if theirs == count {
            return Ok(());
        }
        let detail =
            format!("{:?} have different vote counts: {theirs:?}, {count:?}", membership.1);
        Err(Breach::about([first, node], detail))
    }
}
