//! Keeps the topic of a clone in the record of the [witness](runtime::witness): decides what a
//! manager claims, and when that is granted. The module does no I/O; [`super::link`] does it.
//!
//! The managers of a side share a replicated state, but each one has its own way to the witness, so
//! a claim can arrive late. Therefore a manager publishes a [`Ballot`] in that state first, and
//! sends its claim only when it has seen the ballot there. Each other set of copies gets a term
//! above all ballots, so the terms follow the order of the state, and a late claim is superseded.
//!
//! The same round trip makes a proof fresh: a topic is created or overridden only when the ballot
//! that reports the need is in the state, and the side has its proof in that state.

use std::collections::{BTreeMap, BTreeSet};

use runtime::witness::{Claim, Request, Standing, WitnessView};
use serde::{Deserialize, Serialize};

/// The part of one node in a topic. It has no maps, because untagged messages cannot parse numeric
/// keys.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Ballot {
    /// The identity of the local copy; `None` without `cluster-witness vote`.
    pub(crate) copy: Option<u64>,
    /// The data is about to change, so the record must lose the copies that would miss that.
    pub(crate) is_needed: bool,
    term: u64,
    copies: Vec<(u32, u64)>,
    result: Currency,
    is_missing: bool,
    /// The node overrides the record. It lists only itself, so a repeated write takes no grant
    /// back.
    takes_over: bool,
}

/// The reply of the witness to a side.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Currency {
    #[default]
    Pending,
    /// The record lists no copy outside of the side.
    Granted,
    /// The record lists these nodes, and not the local copy.
    Outdated(Vec<u32>),
    Missing,
}

/// The copies of a topic, as the replicated state shows them.
#[derive(Debug)]
pub(crate) struct Side<'a> {
    pub(crate) me: u32,
    pub(crate) ballots: BTreeMap<u32, &'a Ballot>,
    /// The nodes whose copies have all that this side has.
    pub(crate) holders: BTreeSet<u32>,
    /// The holders that send claims.
    pub(crate) writers: BTreeSet<u32>,
    /// The side has proved without the witness that no copy is newer, or an operator has accepted
    /// the loss. At most one node of a side may have this.
    pub(crate) has_proof: bool,
}

impl Side<'_> {
    /// The copies that the record should list.
    fn copies(&self) -> Vec<(u32, u64)> {
        let holders = || self.ballots.iter().filter(|(id, _)| self.holders.contains(id));
        let only = holders().find(|(_, it)| it.takes_over).map(|(id, _)| id);
        let listed = holders().filter(|(id, _)| only.is_none_or(|it| it == *id));
        listed.filter_map(|(id, it)| Some((*id, it.copy?))).collect()
    }

    /// The reply to the newest claim, if it lists the present holders.
    pub(crate) fn verdict(&self) -> Currency {
        let (copies, term) = (self.copies(), self.ballots.values().map(|it| it.term).max());
        let newest = || self.ballots.iter().filter(|(_, it)| Some(it.term) == term);
        if newest().any(|(_, it)| it.copies != copies) {
            Currency::Pending
        } else if newest().any(|(_, it)| it.result == Currency::Granted) {
            Currency::Granted
        } else {
            let own = newest().find(|(id, _)| **id == self.me);
            own.map(|(_, it)| it.result.clone()).unwrap_or_default()
        }
    }
}

impl Ballot {
    fn follow_newer_terms(&mut self, topic: &str, view: &WitnessView, side: &Side<'_>) {
        if let Some(held) = view.claims.get(topic).filter(|it| it.claim.term > self.term) {
            // An earlier manager has left this claim. Its grant may be out of date.
            (self.term, self.copies) = (held.claim.term, Vec::new());
        }
        if let Some(newest) = side.ballots.values().max_by_key(|it| it.term)
            && newest.term > self.term
        {
            // A grant of an earlier term is void, also after that node has left.
            (self.term, self.copies) = (newest.term, newest.copies.clone());
        }
    }

    /// Updates the ballot of this node, which the caller then publishes. Returns the request for
    /// `cluster-witness vote`, again and again until `view` shows its effect.
    pub(crate) fn step(
        &mut self,
        topic: &str,
        view: &WitnessView,
        side: &Side<'_>,
    ) -> Option<Request> {
        self.follow_newer_terms(topic, view, side);
        let copies = side.copies();
        let is_own = |(id, copy): &(u32, u64)| *id == side.me && Some(*copy) == self.copy;
        let is_writer = side.writers.contains(&side.me) && copies.iter().any(is_own);
        // A copy that is only away has missed nothing yet, and stays in the record.
        let is_due = side.ballots.values().any(|it| it.is_needed || it.takes_over)
            || side.has_proof && copies.len() == side.holders.len()
            || view.recorded.get(topic).is_some_and(|recorded| {
                recorded.copies.keys().all(|id| copies.iter().any(|it| it.0 == *id))
            });
        if is_writer && is_due {
            let recorded = view.recorded.get(topic);
            let recorded = recorded.map(|it| (it.term, Vec::from_iter(it.copies.clone())));
            let ballots = side.ballots.values().copied().chain([&*self]);
            let known = ballots.map(|it| (it.term, it.copies.clone())).chain(recorded);
            let next = |(term, listed): (u64, _)| term.saturating_add(u64::from(listed != copies));
            let term = known.map(next).max().unwrap_or_default();
            (self.term, self.copies) = (term, copies.clone());
        }
        let claim = Claim { term: self.term, copies: self.copies.iter().copied().collect() };
        let held = view.claims.get(topic).filter(|it| it.claim == claim);
        let standing = held.map(|it| &it.standing);
        self.is_missing = held.is_some_and(|it| it.is_missing);
        self.result = match standing {
            Some(Standing::Granted) => Currency::Granted,
            Some(Standing::Outdated(listed)) => {
                Currency::Outdated(listed.keys().copied().collect())
            }
            Some(Standing::Missing) => Currency::Missing,
            Some(Standing::Pending | Standing::Superseded) | None => Currency::Pending,
        };
        self.takes_over = is_writer
            && side.has_proof
            && match standing {
                // A writer that is current lists this copy soon.
                Some(Standing::Outdated(listed)) => !side.writers.iter().any(|id| {
                    let copy = side.ballots.get(id).and_then(|it| it.copy);
                    copy.is_some() && listed.get(id) == copy.as_ref()
                }),
                Some(Standing::Granted | Standing::Missing) => false,
                Some(Standing::Pending | Standing::Superseded) | None => self.takes_over,
            };
        let published = *side.ballots.get(&side.me)?;
        let is_published = (published.term, &published.copies) == (self.term, &self.copies);
        let topic = topic.to_owned();
        if !is_writer || !is_published || self.copies != copies {
            None
        } else if held.is_none() {
            Some(Request::Claim { topic, claim })
        } else if published != self || !side.has_proof {
            None
        } else if self.is_missing {
            Some(Request::Create { topic, claim })
        } else {
            self.takes_over.then_some(Request::AcceptLoss { topic })
        }
    }
}
