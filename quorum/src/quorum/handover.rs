//! Handover of the tie-breaker role, for rules that select its node among the quorate members.
//!
//! The members do not see a membership change at the same instant. If the network splits during a
//! change that moves the role, one half has the old node and the other half the new one. So a new
//! node decides no tie until every voting member has confirmed that it selects this node too.
//! Until then a member announces no last quorate membership.

use alloc::collections::BTreeMap;

use totem::{NodeId, NodeSet};

use super::Quorum;
use crate::message::State;
use crate::rule::DecidingRule;
use crate::rule::tie::{self, TieBreaker};

/// Confirmations of the tie-breaker node.
#[derive(Clone, Debug, Default)]
pub(super) struct Handover {
    /// All nodes of the ring send confirmations. Otherwise a new node decides at once.
    is_required: bool,
    /// The node that all voting members have selected.
    confirmed: Option<NodeId>,
    /// The selection of each member. `None` from a departure until the next exchange of states,
    /// because the remaining members cannot confirm for the departed ones.
    selections: Option<BTreeMap<NodeId, NodeId>>,
}

/// Prepares an exchange of states. All members must pass the same `is_required`. If it is true,
/// each of them must multicast every new result of [`selection`] until the membership ends.
pub fn begin(quorum: &mut Quorum, is_required: bool) {
    let confirmed = quorum.selected().filter(|_| quorum.is_handed_over());
    quorum.handover = Handover { is_required, confirmed, selections: Some(BTreeMap::new()) };
    quorum.mode.lacks_confirmations = !is_required;
}

/// The tie-breaker node that this member has to confirm.
#[must_use]
pub fn selection(quorum: &Quorum) -> Option<NodeId> {
    let Handover { is_required, selections, .. } = &quorum.handover;
    let is_due = *is_required && selections.is_some() && quorum.verdict.quorate;
    is_due.then(|| quorum.selected()).flatten()
}

/// Applies the [`selection`] of a member, in the order of the other messages.
pub fn on_selection(quorum: &mut Quorum, from: NodeId, node: NodeId) {
    let Some(selections) = &mut quorum.handover.selections else { return };
    selections.insert(from, node);
    if quorum.electorate.voting_members().iter().all(|it| selections.get(it) == Some(&node)) {
        quorum.handover.confirmed = Some(node);
    }
}

impl Quorum {
    /// The node that would decide the next tie, if it depends on the membership.
    fn selected(&self) -> Option<NodeId> {
        if self.follows_corosync() {
            let synced = self.synced_members();
            return tie::select(self.config.rules.tie_breaker.as_ref()?, synced, Some(synced));
        }
        let rules = &self.config.rules;
        let list = rules.tie_breaker.as_ref().filter(|it| matches!(it, TieBreaker::List(_)))?;
        tie::select(list, &NodeSet::new(), Some(&self.mode.last_quorate))
    }

    /// A copy that needs no confirmations, because no messages arrive between predicted steps.
    pub(super) fn for_prediction(&self) -> Self {
        Self { handover: Handover::default(), ..self.clone() }
    }

    /// Whether the selected node may decide a tie.
    pub(super) fn is_handed_over(&self) -> bool {
        let Handover { is_required, confirmed, .. } = self.handover;
        !is_required || self.selected().is_none_or(|node| confirmed == Some(node))
    }

    /// Ends the confirmations before members depart. Returns whether the node with the role is
    /// among those that `left` cleanly: no half can have it, so its successor decides at once.
    pub(super) fn interrupt_handover(&mut self, left: &NodeSet) -> bool {
        self.handover.selections = None;
        self.mode.last_quorate_shared &= self.is_handed_over();
        self.is_handed_over() && self.selected().is_some_and(|node| left.contains(&node))
    }

    /// Lets the selected node decide.
    pub(super) fn complete_handover(&mut self) {
        self.handover.confirmed = self.selected();
    }

    /// Discards the confirmation for a node that was not quorate, since the role may have moved in
    /// the meantime. If that node has won a tie, the role is still its own.
    pub(super) fn restart_handover(&mut self, why: DecidingRule) {
        if why != DecidingRule::TieBreaker {
            self.handover.confirmed = None;
        }
    }

    /// Takes over from the state of the selected node whether it has the role already. So a join
    /// of other nodes needs no confirmation.
    pub(super) fn review_handover(&mut self, states: &BTreeMap<NodeId, State>) {
        let selected = self.selected().filter(|_| self.verdict.quorate);
        match selected.and_then(|node| states.get(&node)) {
            Some(state) if state.quorate && state.last_quorate != 0 => self.complete_handover(),
            Some(_) => self.restart_handover(self.verdict.why),
            None => {}
        }
    }
}
