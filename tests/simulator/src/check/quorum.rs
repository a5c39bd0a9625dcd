//! Checks quorum safety: two partitions that do not know of each other are never both quorate, and
//! a joining node never costs quorate members their quorum.
//!
//! Two-node mode is exempt from the first property, because each half is quorate alone there and
//! fencing decides. The checker counts the votes itself and does not rely on the vote counter.
//!
//! The properties depend on how votes are counted in a run, see [`Counting`]. A verdict is judged
//! when the node has finished all work of that instant, because membership and verdict are
//! announced one after the other.

mod chain;
mod first_quorum;
mod vote_counts;

use std::collections::BTreeSet;

use self::chain::QuorateHistory;
use self::first_quorum::FirstQuorum;
use self::vote_counts::Alike;
pub use self::vote_counts::{Count, CountEvent};
use super::group::NodeIndexSet;
use super::history::{History, Process, Seen, What};
use super::{Breach, CheckResult};

/// Name of the quorum property in reports.
pub const NAME: &str = "quorum (Q1, primary component)";

/// Name of the property that neither a joining node nor a new configuration costs members their
/// quorum.
pub const JOIN: &str = "a join or a new version never takes quorum away";

/// How votes are counted in a run.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Counting {
    /// All nodes have the same configuration, and no votes change. Any two memberships that were
    /// ever quorate share a node, whether at the same time or hours apart. A membership is quorate
    /// exactly when the nodes that have synchronized, and have not left since, hold more than half
    /// of all votes.
    #[default]
    Fixed,
    /// The nodes have different expected votes, which do not change. Members of one ring must agree
    /// on the verdict, and a membership that becomes quorate has more than half of the expected
    /// votes of each member.
    Mismatched,
    /// Operators change votes during the run. Members of one ring must still have the same count.
    Alike,
    /// Expected votes follow the membership, or ties are broken. Of two quorate memberships without
    /// a common node, one must be a successor of the other. A loss of joining nodes can cost the
    /// quorum.
    Dynamic,
    /// Operators and quorum devices change votes. Nothing is required.
    Operated,
}

/// The votes of a run, and the memberships that were quorate.
#[derive(Clone, Debug)]
pub struct Quorum {
    votes: Vec<u32>,
    two_node: bool,
    counting: Counting,
    acted: BTreeSet<NodeIndexSet>,
    chain: QuorateHistory,
    founding: FirstQuorum,
    alike: Alike,
    judged: Vec<Option<Judged>>,
    /// Nodes of its ring that each node has lost since its last exchange, counted or not.
    lost: Vec<NodeIndexSet>,
    /// Configuration version of each node at its last verdict.
    versions: Vec<Option<u64>>,
    /// Number of changes of votes that each node has delivered on its ring. One that ends
    /// `wait_for_all` changes the verdict, and the members deliver it at different instants.
    vote_changes: Vec<u32>,
}

/// Last verdict of a node.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
struct Judged {
    boot: u32,
    voters: NodeIndexSet,
    quorate: bool,
}

impl Quorum {
    /// Creates the checker for nodes with these votes.
    #[must_use]
    pub fn new(votes: Vec<u32>, two_node: bool) -> Self {
        let (judged, versions) = (vec![None; votes.len()], vec![None; votes.len()]);
        let (chain, alike) = (QuorateHistory::new(votes.len()), Alike::new(votes.len()));
        Self {
            vote_changes: vec![0; votes.len()],
            lost: vec![NodeIndexSet::EMPTY; votes.len()],
            votes,
            two_node,
            counting: Counting::default(),
            acted: BTreeSet::new(),
            chain,
            founding: FirstQuorum::default(),
            alike,
            judged,
            versions,
        }
    }

    /// Sets the expected votes in the configuration of each node.
    #[must_use]
    pub fn expecting(mut self, expected: Vec<u64>) -> Self {
        self.founding = FirstQuorum::new(expected);
        self
    }

    /// Sets how votes are counted.
    #[must_use]
    pub const fn counting(mut self, counting: Counting) -> Self {
        self.counting = counting;
        self
    }

    /// Whether these members hold more than half of all votes. In two-node mode, any vote is
    /// enough.
    #[must_use]
    pub fn suffices(&self, members: NodeIndexSet) -> bool {
        let all = self.count((0..self.votes.len()).collect());
        if self.two_node { self.count(members) > 0 } else { 2 * self.count(members) > all }
    }

    /// Whether this is one node in two-node mode, which may wait for its peer after a restart.
    fn is_half_of_pair(&self, members: NodeIndexSet) -> bool {
        self.two_node && members.iter().count() == 1
    }

    fn count(&self, group: NodeIndexSet) -> u64 {
        group.iter().map(|node| u64::from(self.votes[node])).sum()
    }

    /// Checks the vote count that a node announces.
    ///
    /// # Errors
    /// The violation.
    pub fn judge_count(&mut self, node: usize, counted: CountEvent) -> CheckResult {
        self.vote_changes[node] += u32::from(counted == CountEvent::Otherwise);
        if self.counting != Counting::Alike {
            return Ok(());
        }
        match counted {
            CountEvent::Announced(count) => self.alike.announces(node, count),
            CountEvent::Otherwise => self.alike.on_requested_change(node),
        }
    }

    /// Expected verdict for these members after all faults have ended; `None` if it is uncertain.
    #[must_use]
    pub fn due(&self, members: NodeIndexSet) -> Option<bool> {
        match self.counting {
            Counting::Fixed if self.is_half_of_pair(members) => None,
            Counting::Fixed => Some(self.suffices(members)),
            Counting::Dynamic => (members.iter().count() == self.votes.len()).then_some(true),
            Counting::Mismatched | Counting::Alike | Counting::Operated => None,
        }
    }

    /// Whether nodes outside of `voters` are quorate as well, because operators have set votes on
    /// both sides of a partition. When the two sides merge, one of them loses its quorum.
    fn meets_another_quorum(&self, voters: NodeIndexSet) -> bool {
        let judged = self.judged.iter().flatten();
        judged.filter(|it| it.quorate).any(|it| !it.voters.within(voters))
    }

    /// Whether this node has lost so many nodes that they may be quorate elsewhere.
    fn is_outvoted(&self, node: usize, voters: NodeIndexSet) -> bool {
        self.counting == Counting::Dynamic && self.count(self.lost[node]) >= self.count(voters)
    }

    fn note_membership(&mut self, history: &History, seen: &Seen<'_>) {
        if let What::Synced(view) = &seen.what {
            self.founding.meet(history, view);
        }
        if matches!(seen.what, What::Started | What::Transitional(_)) {
            self.vote_changes[seen.node] = 0;
        }
        if let What::Transitional(change) = &seen.what {
            change.left.iter().for_each(|node| self.lost[seen.node].insert(node));
        }
    }

    /// Checks one event at a node that uses this configuration version.
    ///
    /// # Errors
    /// The name of the property, and the violation.
    pub fn judge(
        &mut self,
        history: &History,
        version: Option<u64>,
        seen: &Seen<'_>,
    ) -> Result<(), (&'static str, Breach)> {
        self.note_membership(history, seen);
        if self.counting == Counting::Alike {
            self.alike.judge(history, seen).map_err(|breach| (NAME, breach))?;
        }
        let What::Settled = &seen.what else { return Ok(()) };
        let node = seen.node;
        let process = &history.processes[node];
        if !process.alive || process.view.is_none() {
            return Ok(());
        }
        let Process { boot, voters, quorate, .. } = *process;
        let now = Judged { boot, voters, quorate };
        let before = self.judged[node].replace(now);
        self.versions[node] = version;
        let is_outvoted = self.is_outvoted(node, voters);
        // A single node completes its exchange at the instant of the loss, so this comes later.
        if process.view.map(|it| it.ring) == history.local_ring(node).map(|it| it.ring) {
            self.lost[node] = NodeIndexSet::EMPTY;
        }
        // The same members may stay quorate on a new ring, beside others that have become so.
        if self.counting == Counting::Dynamic {
            self.followed(history, node, now).map_err(|breach| (NAME, breach))?;
        }
        if before == Some(now) {
            return Ok(());
        }
        let loses = before.is_some_and(|it| it.loses_by_join(now)) && !is_outvoted;
        if self.counting != Counting::Operated && loses {
            let detail = format!("{voters:?} lost the quorum, nobody of them went");
            return Err((JOIN, Breach::about([node], detail)));
        }
        let ring = history.local_ring(node).and_then(|local| history.rings.get(&local.ring));
        let together = |voters: NodeIndexSet| ring.is_some_and(|ring| voters.within(ring.members));
        let remove_members = before.filter(|it| it.boot == boot && it.quorate && voters.is_empty());
        if let Some(before) = remove_members.filter(|it| !quorate && together(it.voters))
            && !self.two_node
            && self.counting != Counting::Operated
            && !self.meets_another_quorum(before.voters)
        {
            let detail = format!("{:?} were quorate and are not members any more", before.voters);
            return Err((JOIN, Breach::about([node], detail)));
        }
        let finding = match self.counting {
            Counting::Fixed => self.fixed(node, before, now),
            Counting::Mismatched => {
                let votes = self.count(voters);
                let begins = self.founding.judge(history, node, quorate, votes);
                begins.and_then(|()| self.agreed(history, node))
            }
            Counting::Dynamic => self.agreed(history, node),
            Counting::Alike | Counting::Operated => Ok(()),
        };
        finding.map_err(|breach| (NAME, breach))
    }

    fn fixed(&mut self, node: usize, before: Option<Judged>, now: Judged) -> CheckResult {
        let Judged { boot, voters, quorate } = now;
        let was_quorate = before.is_some_and(|it| it.boot == boot && it.quorate);
        let may_wait = self.is_half_of_pair(voters) && boot > 1 && !was_quorate;
        if quorate != self.suffices(voters) && !may_wait {
            let detail = format!("{voters:?} announced as quorate: {quorate}");
            return Err(Breach::about([node], detail));
        }
        if !quorate || !self.acted.insert(voters) || self.two_node {
            return Ok(());
        }
        let apart = self.acted.iter().find(|other| other.and(voters).is_empty());
        let Some(other) = apart else { return Ok(()) };
        let detail = format!("both {other:?} and {voters:?} were quorate");
        Err(Breach::about([node], detail))
    }

    /// Checks that nodes agree on the verdict if they have synchronized on the same ring, have
    /// lost the same nodes, and have the same configuration version and changes of votes.
    fn agreed(&self, history: &History, node: usize) -> CheckResult {
        let here = &history.processes[node];
        let ring = |process: &Process| process.view.map(|view| view.ring);
        let with = history.alive().iter().find(|&other| {
            let there = &history.processes[other];
            let settled = Judged::of(there).is_some_and(|now| self.judged[other] == Some(now));
            let alike = self.versions[other] == self.versions[node]
                && self.lost[other] == self.lost[node]
                && self.vote_changes[other] == self.vote_changes[node];
            let same = alike && ring(here) == ring(there) && here.voters == there.voters;
            settled && same && here.quorate != there.quorate
        });
        let Some(other) = with else { return Ok(()) };
        let detail = format!("{:?} do not agree whether they are quorate", here.voters);
        Err(Breach::about([node, other], detail))
    }

    fn followed(&mut self, history: &History, node: usize, now: Judged) -> CheckResult {
        let view = history.processes[node].view.filter(|_| now.quorate && !self.two_node);
        let Some(view) = view else { return Ok(()) };
        let apart = self.chain.enter(view.ring, now.voters);
        let Some(other) = apart else { return Ok(()) };
        let detail = format!("both {other:?} and {:?} were quorate, neither after", now.voters);
        Err(Breach::about([node], detail))
    }
}

impl Judged {
    fn of(process: &Process) -> Option<Self> {
        let Process { boot, voters, quorate, view, .. } = *process;
        view.map(|_| Self { boot, voters, quorate })
    }

    /// Whether quorum was lost although all previous voters are still present.
    fn loses_by_join(self, now: Self) -> bool {
        let all_stayed = self.voters.without(now.voters).is_empty();
        self.boot == now.boot && self.quorate && !now.quorate && all_stayed
    }
}
