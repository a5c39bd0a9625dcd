//! The register as one node shows it to its clients.

use alloc::collections::BTreeMap;
use alloc::sync::Arc;

use super::choice::holders;
use super::contest::Contest;
use super::list::{Claim, Purpose};
use super::log::Log;
use super::node::{Node, REPAIR, Storage};
use super::record::Record;
use super::round::{Round, Side, Stage};
use super::{Copies, Nodes, derive};

/// Why the register waits.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Why {
    /// A round is in progress.
    Forming,
    /// No node has begun a round.
    Unused,
    /// Some nodes cannot receive the messages. Only the caller of a [`Node`] can know that.
    OldRelease,
    /// The node has no quorum.
    NoQuorum,
    /// There is no record yet, and no trace of one.
    Unfounded,
    /// No node has a record, but there has been one.
    Lost,
    /// Too few voters are present.
    Voters,
    /// Half of the voters wait for the fencing of the others.
    Proof,
    /// Half of the voters wait for the witness.
    Witness,
    /// Some nodes have another history.
    Diverged,
    /// The record of this node is damaged. If nodes are needed, the other ones wait too.
    Damaged,
    /// The disk of this node is silent.
    Disk,
}

/// The state of the register. It may be old, so only a swap permits an action.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct View {
    /// `None` if the node is current.
    pub waiting: Option<Why>,
    /// The nodes that the reason is about.
    pub needs: Nodes,
    /// The committed record or, while waiting, the one that a consent on this node would keep.
    pub record: Option<Arc<Record>>,
    /// The nodes that take part in the round.
    pub side: Copies,
    /// Names the loss for [`Node::accept_loss`]; 0 if no consent is possible.
    pub seen: u64,
    /// Absent nodes whose stop would let the side continue, with their watchdogs.
    pub proofs: BTreeMap<u32, Option<u64>>,
    /// The present request of this node to the witness.
    pub claim: Option<Claim>,
    /// Whether `needs` have another history. A missing quorum hides that in `waiting`.
    pub has_diverged: bool,
    /// The last version of the configuration of this history, if another one has replaced it.
    pub replaced_version: Option<u64>,
}

impl Node {
    /// The state of the register.
    #[must_use]
    pub fn view(&self) -> View {
        let record = self.committed.clone().or_else(|| self.disk()?.record.clone());
        let mut view = View { waiting: Some(Why::Forming), record, ..View::default() };
        let inputs = &self.stance.inputs;
        let is_forming = self.needs_round() || self.ring.nodes.is_empty();
        match (&self.storage, &self.ring.round) {
            (Storage::Off, _) => view.waiting = Some(Why::Unused),
            (Storage::Damaged, round) => {
                (view.waiting, view.seen) = (Some(Why::Damaged), REPAIR);
                if let Some(round) = round.as_ref().filter(|_| !is_forming) {
                    self.show_beside_damage(round, &mut view);
                }
            }
            _ if self.is_silent => view.waiting = Some(Why::Disk),
            (Storage::Loading, _) => {}
            _ if is_forming => {}
            (_, None) => view.waiting = Some(Why::Unused),
            _ if !inputs.is_member => view.waiting = Some(Why::NoQuorum),
            (_, Some(round)) if round.side.copies.contains_key(&self.me) => {
                self.show(round, &mut view);
            }
            (_, Some(_)) => {}
        }
        view
    }

    /// Whether this node need not delay its stop any longer (rule 8).
    #[must_use]
    pub fn may_leave(&self) -> bool {
        self.ring.nodes.len() < 2 || self.view().waiting != Some(Why::Forming)
    }

    fn show(&self, round: &Round, view: &mut View) {
        let side = &round.side;
        if !side.has_promised() {
            return;
        }
        view.side.clone_from(&side.copies);
        let is_quorate = side.policy.is_quorate && self.stance.inputs.is_quorate;
        let (why, needs) = match &round.stage {
            Stage::Reporting(_) => return,
            Stage::Writing(log) if !log.is_open && !bug!(ListedBeforeStored) => return,
            Stage::Writing(log) => {
                view.waiting = (!is_quorate).then_some(Why::NoQuorum);
                view.claim = self.upkeep(log, side);
                return;
            }
            Stage::Blocked(Why::Diverged) => {
                let kept = side.kept_by(self.me).map(|it| it.era.id);
                let is_other = |id| side.histories.heads.iter().any(|it| it.era.id == id);
                let mut others =
                    holders(&side.reports, |it| Some(it.id) != kept && is_other(it.id));
                let fork = side.fork_of(self.me);
                (view.has_diverged, view.replaced_version) = (true, fork.replaced_version);
                others.extend(fork.rivals);
                if others.is_empty() {
                    others = side.copies.keys().copied().collect();
                    others = &others - &holders(&side.reports, |_| true);
                }
                (Why::Diverged, others)
            }
            Stage::Blocked(why) => (*why, side.absent()),
            Stage::Contest(contest) => (reason(contest, side), contest.missing(&side.copies)),
        };
        view.waiting = Some(if is_quorate { why } else { Why::NoQuorum });
        (view.needs, view.seen) = (needs, side.seen_by(self.me));
        view.record = side.kept_by(self.me).cloned();
        if let Some(contest) = round.contest() {
            let absent = contest.proofs.difference(&self.ring.nodes);
            view.proofs = absent.map(|node| (*node, contest.watchdog(*node))).collect();
            view.claim = contest.claims.first().map(|&(purpose, list)| {
                let (era, copies) = (contest.record.era.id, side.copies.clone());
                Claim { purpose, era, list, term: side.term, copies }
            });
        }
    }

    /// Adds the loss of a side that would still wait after the repair of this node.
    fn show_beside_damage(&self, round: &Round, view: &mut View) {
        let side = &round.side;
        let waits = match &round.stage {
            Stage::Reporting(_) | Stage::Writing(_) => false,
            // The choice between two histories needs a consent that has shown them.
            Stage::Blocked(why) => *why != Why::Diverged,
            Stage::Contest(contest) => reason(contest, side) != Why::Forming,
        };
        if waits && side.has_promised() && !bug!(ConsentOnlyRepairs) {
            view.needs = side.absent().into_iter().chain([self.me]).collect();
            (view.seen, view.side) = (side.seen_without(self.me), side.copies.clone());
            view.record = side.kept_by(self.me).cloned();
        }
    }

    /// The claim by which a current side keeps its list, or makes one.
    fn upkeep(&self, log: &Log, side: &Side) -> Option<Claim> {
        let mut copies = side.having_stored((!bug!(ListedBeforeStored)).into());
        copies.retain(|node, _| side.policy.voting.contains(node));
        let (purpose, list) = match log.list {
            Some(list) => (Purpose::Keep, list),
            // The number makes the id differ from that of a list that this round has lost.
            None => (Purpose::Create, derive([side.term, side.copies[&self.me], log.lost_lists])),
        };
        let claim = Claim { purpose, era: log.newest.era.id, list, term: side.term, copies };
        side.policy.has_witness.then_some(claim)
    }
}

fn reason(contest: &Contest, side: &Side) -> Why {
    let is_founding = side.histories.heads.is_empty();
    match (is_founding, contest.is_lost) {
        (true, true) => Why::Lost,
        (true, false) => Why::Unfounded,
        (false, true) => Why::Voters,
        (false, false) if !contest.claims.is_empty() => Why::Witness,
        (false, false) if !contest.proofs.is_empty() => Why::Proof,
        (false, false) => Why::Forming,
    }
}
