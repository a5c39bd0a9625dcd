//! One round, as every node of the ring computes it from the same messages (rule 2).

use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;

use super::choice::{Histories, Reports, begin_era};
use super::contest::Contest;
use super::list::Purpose;
use super::log::Log;
use super::message::{Body, Failure, Inputs, Outcome, Report};
use super::record::{Era, Fork, Record, Set};
use super::view::Why;
use super::{Copies, Nodes, derive};

/// A term has a counter above these bits. They hold a part of a copy id, so that two sides without
/// a common node never have the same term.
pub(super) const TERM_SHIFT: u32 = 32;

/// A request of a client.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(super) struct Requester {
    pub(super) node: u32,
    pub(super) id: u64,
}

pub(super) type Reply = (Requester, Outcome);

/// The nodes that take part in a round.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub(super) struct Side {
    pub(super) reports: Reports,
    /// Nodes of the ring that take no part because their record is damaged.
    pub(super) damaged: Nodes,
    pub(super) term: u64,
    pub(super) copies: Copies,
    /// The inputs of all nodes together.
    pub(super) policy: Inputs,
    pub(super) histories: Histories,
    /// The last write that each node has confirmed.
    pub(super) stored: BTreeMap<u32, u64>,
}

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) enum Stage {
    /// These nodes have not reported yet.
    Reporting(Nodes),
    /// Only a consent or another round helps.
    Blocked(Why),
    Contest(Contest),
    Writing(Log),
}

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct Round {
    pub(super) side: Side,
    pub(super) stage: Stage,
}

impl Side {
    /// The copies of the nodes that have a vote.
    pub(super) fn voters(&self) -> Copies {
        let mut voters = self.copies.clone();
        voters.retain(|node, _| self.policy.voting.contains(node));
        voters
    }

    pub(super) fn having_stored(&self, number: u64) -> Copies {
        let mut copies = self.copies.clone();
        copies.retain(|node, _| self.stored.get(node).is_some_and(|it| *it >= number));
        copies
    }

    pub(super) fn has_promised(&self) -> bool {
        self.stored.len() == self.copies.len()
    }

    pub(super) fn may_write(&self) -> bool {
        self.has_promised() && self.policy.is_quorate
    }

    /// The configured nodes that take no part.
    pub(super) fn absent(&self) -> Nodes {
        self.policy.configured.iter().copied().filter(|it| !self.copies.contains_key(it)).collect()
    }

    pub(super) fn kept_by(&self, node: u32) -> Option<&Arc<Record>> {
        self.histories.kept_by(node, &self.reports)
    }

    /// The meeting of the history that a consent on this node would keep with another one.
    pub(super) fn fork_of(&self, node: u32) -> Fork {
        let kept = self.kept_by(node);
        kept.map(|it| self.histories.fork(&it.era, &self.reports)).unwrap_or_default()
    }

    /// Names the loss that a consent on this node would accept.
    pub(super) fn seen_by(&self, node: u32) -> u64 {
        self.name_loss(node, self.copies.values().copied())
    }

    /// The same for a node with a damaged record. The name stays when that node joins the side.
    pub(super) fn seen_without(&self, node: u32) -> u64 {
        self.name_loss(node, self.copies.iter().filter(|it| *it.0 != node).map(|it| *it.1))
    }

    fn name_loss(&self, node: u32, copies: impl Iterator<Item = u64>) -> u64 {
        let records = self.kept_by(node).into_iter().chain(&self.histories.heads);
        derive(copies.chain(records.flat_map(|it| [it.era.id, it.term, it.number])))
    }

    /// Evaluates the reports.
    fn form(&mut self) -> Stage {
        let inputs = || self.reports.values().map(|it| &it.stance.inputs);
        let Some(first) = inputs().next() else { return Stage::Blocked(Why::NoQuorum) };
        let has_voter = self.reports.keys().any(|node| first.voting.contains(node));
        let is_quorate = has_voter && inputs().any(|it| it.is_quorate);
        let needs_most = inputs().all(|it| it.needs_most);
        self.policy = Inputs { is_quorate, needs_most, ..first.clone() };
        self.histories = Histories::of(&self.reports, &self.policy);
        let copy = |(node, report): (&u32, &Report)| {
            let records = self.reports.values().filter_map(|it| it.disk.record());
            let is_behind =
                |it: &Record| it.members.get(node).is_some_and(|it| report.disk.is_behind(it));
            let is_new = self.histories.strangers.contains(node)
                || { records }.any(is_behind)
                || self.histories.only().is_some_and(|it| report.disk.is_given_up(*node, it));
            (*node, if is_new { report.spare } else { report.disk.copy })
        };
        self.copies = self.reports.iter().map(copy).collect();
        let promises = self.reports.values().map(|it| it.disk.promised >> TERM_SHIFT);
        let highest = if bug!(TermsCanFall) { promises.min() } else { promises.max() };
        let mark = self.copies.values().next().map_or(0, |it| it & u64::from(u32::MAX));
        self.term = ((highest.unwrap_or(0) + 1) << TERM_SHIFT) | mark;
        let all_have_one = self.reports.values().all(|it| it.disk.record.is_some());
        let has_forked =
            |it: &Record| !self.histories.fork(&it.era, &self.reports).rivals.is_empty();
        match (self.histories.only(), self.histories.heads.len()) {
            (Some(record), _) if has_forked(record) => Stage::Blocked(Why::Diverged),
            (Some(record), _) => Stage::Contest(Contest::new(Arc::clone(record), self)),
            (None, 0) => self.found(),
            (None, 1) if all_have_one => Stage::Blocked(Why::Voters),
            _ => Stage::Blocked(Why::Diverged),
        }
    }

    /// Rule 9.
    fn found(&self) -> Stage {
        let wishes = self.reports.values().filter_map(|it| it.stance.founding);
        let wish = wishes.max_by_key(|it| it.has_consent);
        let has_consent = wish.is_some_and(|it| it.has_consent);
        let is_trace = |it: &Report| it.disk.has_trace || it.stance.has_trace && !has_consent;
        if !self.damaged.is_empty() || self.reports.values().any(is_trace) {
            return Stage::Blocked(Why::Lost);
        }
        let is_complete = self.absent().is_empty() || bug!(FoundingNeedsNotAll);
        let Some(wish) = wish.filter(|_| has_consent || is_complete) else {
            return Stage::Blocked(Why::Unfounded);
        };
        let mut record = self.begin_era(None, wish.at);
        (record.era.consented_at, record.era.emptied_at) = (None, None);
        record.era.is_assumed = !has_consent;
        let mut contest = Contest::new(Arc::new(record), self);
        if self.policy.has_witness && !has_consent {
            contest.claims.push((Purpose::Look, 0));
        }
        Stage::Contest(contest)
    }

    fn begin_era(&self, kept: Option<&Record>, at: i64) -> Record {
        let id = derive(self.reports.values().map(|it| it.spare).chain([self.term]));
        let founders = self.copies.clone();
        let (consented_at, emptied_at) = (Some(at), self.policy.names.is_empty().then_some(at));
        let era = Era { id, origin: id, consented_at, emptied_at, founders, ..Era::default() };
        begin_era(era, kept, Set { voters: self.voters(), list: None }, &self.reports)
    }
}

impl Round {
    pub(super) fn new(nodes: Nodes) -> Self {
        Self { side: Side::default(), stage: Stage::Reporting(nodes) }
    }

    pub(super) const fn log(&self) -> Option<&Log> {
        if let Stage::Writing(log) = &self.stage { Some(log) } else { None }
    }

    /// The contest, once the side may collect evidence for it.
    pub(super) fn contest(&self) -> Option<&Contest> {
        let Stage::Contest(contest) = &self.stage else { return None };
        (self.side.may_write() && !contest.is_lost).then_some(contest)
    }

    /// Handles a message of this round, and adds the replies that it causes.
    pub(super) fn on_message(&mut self, from: u32, body: Body, replies: &mut Vec<Reply>) {
        let Self { side, stage } = self;
        if let Stage::Reporting(awaited) = stage
            && matches!(body, Body::Report { .. } | Body::Absent { .. })
            && awaited.remove(&from)
        {
            if let Body::Report { report } = body {
                side.reports.insert(from, *report);
            } else if body == (Body::Absent { is_damaged: true }) {
                side.damaged.insert(from);
            }
            if awaited.is_empty() {
                *stage = side.form();
            }
        } else if side.copies.contains_key(&from) {
            replies.extend(self.on_member(from, body));
            self.advance(replies);
        } else {
            replies.extend(refusal(from, &body));
        }
    }

    fn on_member(&mut self, node: u32, body: Body) -> Option<Reply> {
        let Self { side, stage } = self;
        match (body, &mut *stage) {
            (Body::Stored { number }, _) => drop(side.stored.insert(node, number)),
            (Body::Proven { node }, Stage::Contest(it)) => drop(it.proofs.remove(&node)),
            (Body::Open, Stage::Contest(it)) => it.on_open(node),
            (Body::Verdict { purpose, list, answer }, Stage::Contest(it)) => {
                it.on_verdict(purpose, list, answer);
            }
            (Body::Verdict { purpose, list, answer }, Stage::Writing(log)) => {
                log.on_verdict(purpose, list, answer);
            }
            (Body::Swap { id, swap, at }, Stage::Writing(log)) => {
                let from = Requester { node, id };
                return log.swap(from, swap, at, side).err().map(|why| (from, Err(why)));
            }
            (Body::Consent { id, seen, at }, Stage::Blocked(_) | Stage::Contest(_))
                if side.may_write() && seen == side.seen_by(node) =>
            {
                let record = side.begin_era(side.kept_by(node).map(Arc::as_ref), at);
                let mut log = Log::new(&record, side);
                log.reply_after_commit(Requester { node, id }, Ok(log.newest.stamp()));
                *stage = Stage::Writing(log);
            }
            (body, _) => return refusal(node, &body),
        }
        None
    }

    fn advance(&mut self, replies: &mut Vec<Reply>) {
        if let Some(won) = self.contest().filter(|it| it.is_won()) {
            self.stage = Stage::Writing(Log::new(&won.record, &self.side));
        }
        if let Stage::Writing(log) = &mut self.stage {
            log.advance(&self.side, replies);
        }
    }
}

/// The reply to a request that has no effect.
pub(super) const fn refusal(node: u32, body: &Body) -> Option<Reply> {
    if let Body::Swap { id, .. } = *body {
        Some((Requester { node, id }, Err(Failure::Waiting)))
    } else if let Body::Consent { id, .. } = *body {
        Some((Requester { node, id }, Err(Failure::Changed)))
    } else {
        None
    }
}
