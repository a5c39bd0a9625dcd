//! Generates the membership events: the ring, the members, the nodes that joined and left with the
//! reasons, and the quorum state.
//!
//! Watching clients receive an event each time members are admitted. Services receive one event for
//! all changes that result from the same cause. Until the members have synchronized, the only event
//! for services is the loss of quorum.

use std::collections::BTreeMap;

use totem::{Instant, NodeId, NodeSet};

use super::super::api::membership::MembershipEvent;
use super::super::effect::Notice;
use super::super::outbox::Outbox;
use super::Members;

/// Events that were announced or are pending.
#[derive(Debug, Default)]
pub(super) struct Announced {
    /// Members in the last event for clients, with their incarnations.
    members: BTreeMap<NodeId, u64>,
    /// Event that the services have not received yet.
    pending: Option<MembershipEvent>,
    /// The last event that the services received.
    last: Option<MembershipEvent>,
}

impl Members {
    /// Announces the admitted members to watching clients.
    pub(super) fn announce(&mut self, now: Instant, outbox: &mut Outbox) {
        let Some(ring) = self.installed else { return };
        let members = self.nodes.incarnations();
        let before = std::mem::replace(&mut self.announced.members, members);
        let members = &self.announced.members;
        let left = missing_in(members, &before);
        let event = MembershipEvent {
            at: now,
            ring,
            members: members.keys().copied().collect(),
            joined: missing_in(&before, members),
            left: left.into_iter().map(|id| (id, self.nodes.departure(id))).collect(),
            verdict: *self.voting.quorum().verdict(),
        };
        outbox.publish(&Notice::Membership(event.clone()));
        let pending = self.announced.pending.take();
        self.announced.pending = Some(match pending {
            Some(first) => join(&first, event),
            None => event,
        });
    }

    /// The changes since the last event for the services, if an event is due.
    pub(in super::super) fn event(
        &mut self,
        now: Instant,
        outbox: &mut Outbox,
    ) -> Option<MembershipEvent> {
        let verdict = *self.voting.quorum().verdict();
        let Announced { pending, last, .. } = &mut self.announced;
        let done = self.sync.is_done();
        let loses = last.as_ref().is_some_and(|last| last.verdict.quorate && !verdict.quorate);
        if !(done || loses) || !outbox.take_change() {
            return None;
        }
        let news = if done { pending.take() } else { None };
        let unchanged = || {
            let (joined, left) = (NodeSet::new(), BTreeMap::new());
            last.clone().map(|last| MembershipEvent { joined, left, ..last })
        };
        let event = MembershipEvent { at: now, verdict, ..news.or_else(unchanged)? };
        *last = Some(event.clone());
        Some(event)
    }
}

/// Merges two consecutive events. A node that joined in the first and left in the second is
/// omitted.
fn join(first: &MembershipEvent, second: MembershipEvent) -> MembershipEvent {
    let was_there = |id: &NodeId| !first.joined.contains(id) || first.left.contains_key(id);
    let gone = second.left.into_iter().filter(|(id, _)| was_there(id));
    let left = first.left.clone().into_iter().chain(gone).collect();
    let mut joined = second.joined;
    joined.extend(first.joined.intersection(&second.members));
    MembershipEvent { joined, left, ..second }
}

/// Nodes that are in `these` with another incarnation than in `those`, or are not in `those` at
/// all.
fn missing_in(those: &BTreeMap<NodeId, u64>, these: &BTreeMap<NodeId, u64>) -> NodeSet {
    these.iter().filter(|&(id, inc)| those.get(id) != Some(inc)).map(|(&id, _)| id).collect()
}

#[cfg(test)]
mod tests;
