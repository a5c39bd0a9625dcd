//! Transfer of the version in use to nodes with an older one.

use std::sync::Arc;

use super::proposal::{Announcement, Incoming};
use super::{
    Edition, Event, Message, Output, Rejection, Replica, ReplicaState, Ticket, VersionStatus,
    text_len,
};

/// A version that this node fetches.
#[derive(Clone, Debug)]
pub(super) struct Transfer {
    pub(super) by: u32,
    pub(super) number: u32,
    pub(super) incoming: Incoming,
    pub(super) ticket: Option<Ticket>,
    /// Why this node could not use the text so far.
    failure: Option<Rejection>,
}

impl Replica {
    /// Sends the current version to nodes with an older one. Only the first node that has it does
    /// so.
    pub(super) fn offer(&mut self) {
        let Some(edition) = self.target else { return };
        let holder = self.ring.iter().find(|(_, state)| state.edition == edition);
        if holder.map(|(node, _)| *node) != Some(self.me) || self.state.edition != edition {
            return;
        }
        let behind = self.behind(&edition);
        if behind.iter().all(|node| self.offered.get(node) == Some(&edition)) {
            return;
        }
        self.offered.extend(behind.into_iter().map(|node| (node, edition)));
        let text = Arc::clone(&self.text);
        let Some(size) = text_len(&text) else { return };
        let number = self.next_number();
        self.send(Message::Offer { number, edition, size }, false);
        self.send_parts(number, &text);
    }

    /// Nodes with an older version.
    fn behind(&self, edition: &Edition) -> Vec<u32> {
        let is_behind = |state: &ReplicaState| {
            VersionStatus::of(&state.edition, edition) == VersionStatus::Behind
        };
        let behind = self.ring.iter().filter(|(_, state)| is_behind(state));
        behind.map(|(node, _)| *node).collect()
    }

    pub(super) fn on_offer(&mut self, by: u32, sent: Announcement) {
        if self.target != Some(sent.edition) {
            return;
        }
        // If this node has to send versions later, these nodes do not need this one again.
        let behind = self.behind(&sent.edition);
        self.offered.extend(behind.into_iter().map(|node| (node, sent.edition)));
        // Compare with the local version, since the last state message may not have been delivered
        // yet.
        let wanted = VersionStatus::of(&self.state.edition, &sent.edition) == VersionStatus::Behind;
        let same = |transfer: &Transfer| transfer.incoming.edition == sent.edition;
        if !wanted || self.transfer.as_ref().is_some_and(same) {
            return;
        }
        let incoming = Incoming::new(sent.edition, sent.size);
        self.end_transfer();
        self.transfer =
            Some(Transfer { by, number: sent.number, incoming, ticket: None, failure: None });
    }

    /// Drops the text that this node is fetching, so that a late check cannot activate it.
    pub(super) fn end_transfer(&mut self) {
        let ticket = self.transfer.take().and_then(|transfer| transfer.ticket);
        self.outputs.extend(ticket.map(Output::Discard));
    }

    /// Uses a version of the cluster if this node can. Otherwise the next check may succeed.
    pub(super) fn finish_transfer(
        &mut self,
        ticket: Ticket,
        transfer: Transfer,
        result: Result<u64, Rejection>,
    ) {
        match result {
            Ok(key_fingerprint) => {
                self.adopt(ticket, &transfer.incoming, key_fingerprint, transfer.by);
                self.outputs.push_back(Output::Announce);
            }
            Err(reason) => {
                let version = transfer.incoming.edition.version;
                if transfer.failure.as_ref() != Some(&reason) {
                    self.report(Event::CatchUpFailed { version, reason: reason.clone() });
                }
                self.transfer = Some(Transfer { failure: Some(reason), ..transfer });
            }
        }
    }
}
