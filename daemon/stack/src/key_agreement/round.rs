//! The agreement on one ring: offers, and a proposal in two phases.
//!
//! Every offer aborts the proposal before it, at the same position on all nodes. So a node that
//! cannot take part only has to send its state, and the leader starts again when it can.

use std::collections::BTreeMap;

use bytes::Bytes;
use confdb::agreed_key::{AgreedKey, Ids, KeyRecord, Roster, SeatId, Secret, Tenancy};
use totem::{NodeId, RingId};

use super::View;
use super::keys::{Keys, mark};
use super::message::{Message, Offer};
use super::seating::Seating;
use crate::api::keys::Recipient;
use crate::outbox::Outbox;

#[derive(Debug)]
pub(super) struct Round {
    pub(super) ring: RingId,
    pub(super) nodes: Ids,
    /// The latest offer of each node.
    pub(super) offers: BTreeMap<u32, Offer>,
    /// The offer that this node has sent last.
    pub(super) sent: Option<Offer>,
    /// The key of this node's proposal with its roster, until that is delivered.
    draft: Option<KeyRecord>,
    /// Number of proposals so far.
    count: u64,
    proposal: Option<Proposal>,
    /// The leader of a proposal that leaves this node out.
    pub(super) dropped_by: Option<NodeId>,
}

#[derive(Debug)]
struct Proposal {
    leader: NodeId,
    nodes: Ids,
    /// Nodes that have requested the key. The leader replies only once to each.
    served: Ids,
    stored: Ids,
    step: Step,
}

/// The part of this node in a proposal.
#[derive(Debug)]
enum Step {
    Observing,
    Requested(Box<dyn Recipient>),
    Storing(Secret),
    Stored(Secret),
}

impl Round {
    pub(super) const fn new(ring: RingId, nodes: Ids) -> Self {
        let offers = BTreeMap::new();
        Self {
            ring,
            nodes,
            offers,
            sent: None,
            draft: None,
            count: 0,
            proposal: None,
            dropped_by: None,
        }
    }

    fn send(&self, message: &Message, outbox: &mut Outbox) {
        outbox.send_on_ring(self.ring, message.encode(self.ring));
    }

    /// The offers of the nodes that use the key of this node.
    pub(super) fn offers_with(&self, keys: &Keys) -> Vec<(u32, &Offer)> {
        let same = self.offers.iter().filter(|(_, offer)| offer.rank.mark == keys.mark);
        same.map(|(node, offer)| (*node, offer)).collect()
    }

    /// Merges the rosters of the nodes that use the key of this node.
    pub(super) fn merge_offers(&self, keys: &mut Keys) {
        let offers = self.offers_with(keys);
        let KeyRecord { current: Some(key), roster, .. } = &mut keys.record else { return };
        for (_, offer) in offers {
            roster.merge(&offer.roster);
            // A host that began with the `authkey` does not know its generation.
            key.generation = key.generation.max(offer.rank.generation);
        }
    }

    /// Sends the messages that are due.
    pub(super) fn advance(
        &mut self,
        seating: &Seating,
        keys: &mut Keys,
        view: &View,
        outbox: &mut Outbox,
    ) {
        let offer = seating.offer(keys);
        if self.sent.as_ref() != Some(&offer) {
            self.send(&Message::Offer(offer.clone()), outbox);
            self.sent = Some(offer);
        } else if let Some(proposal) = &mut self.proposal {
            if let Step::Storing(secret) = &proposal.step
                && keys.stored_next() == Some(secret)
            {
                proposal.step = Step::Stored(secret.clone());
                self.send(&Message::Stored { proposal: self.count }, outbox);
            }
        } else if self.draft.is_none() && self.offers.get(&view.me) == Some(&offer) {
            self.propose(seating, keys, view, outbox);
        }
    }

    /// Proposes a key, if one is needed and this is the member with the lowest id that has a seat.
    fn propose(&mut self, seating: &Seating, keys: &mut Keys, view: &View, outbox: &mut Outbox) {
        let (is_first, own) = (keys.record.current.is_none(), keys.rank());
        let voters = &view.members & &view.configured;
        let may_decide = if is_first { voters == view.configured } else { view.is_quorate };
        if !may_decide || !voters.iter().all(|node| self.offers.contains_key(node)) {
            return;
        }
        let mut roster = if is_first { Roster::default() } else { keys.record.roster.clone() };
        if is_first {
            roster.version = view.version;
            let is_guest = |node: &u32, seat: SeatId| {
                !view.configured.contains(node) && seating.is_wanted(seat, Some(&*self))
            };
            for (node, Offer { seat, host, .. }) in &self.offers {
                if voters.contains(node) || is_guest(node, *seat) {
                    roster.advance(*seat, *node, Tenancy::Held(*host));
                }
            }
        }
        let seated = Vec::from_iter(self.offers.iter().filter(|(_, it)| roster.has_host(it.host)));
        let all = |test: &dyn Fn(&Offer) -> bool| seated.iter().all(|(_, offer)| test(offer));
        let nodes: Ids = seated.iter().map(|(node, _)| **node).collect();
        if nodes.intersection(&voters).next() != Some(&view.me)
            || !all(&|offer| offer.rank.mark == own.mark && !offer.is_paused)
        {
            return;
        }
        let authkey = keys.authkey.clone().filter(|it| all(&|offer| offer.authkey == mark(it)));
        let generation = roster.generation().max(own.generation.saturating_add(1));
        let authkey = authkey.map(|secret| AgreedKey { secret, is_authkey: true, generation });
        let is_exposed = keys.is_exposed();
        let mut random = || {
            let secret = keys.crypto.new_secret()?;
            Some(AgreedKey { secret, is_authkey: false, generation })
        };
        let current = match &keys.record.current {
            None if all(&|offer| !offer.is_in_memory) => authkey.or_else(random),
            Some(key) if key.is_authkey => authkey.filter(|new| new.secret != key.secret),
            Some(_) if is_exposed => random(),
            None | Some(_) => None,
        };
        if current.is_some() {
            self.draft = Some(KeyRecord { current, roster, ..KeyRecord::default() });
            self.send(&Message::Proposal { base: own.mark, nodes }, outbox);
        }
    }

    /// Handles a message. A node without `keys` follows the offers, because it may get some later.
    pub(super) fn on_message(
        &mut self,
        from: NodeId,
        message: Message,
        local: Option<(&mut Keys, &View)>,
        outbox: &mut Outbox,
    ) {
        match (message, local) {
            (Message::Offer(offer), _) => {
                self.offers.insert(from.get(), offer);
                self.proposal = None;
            }
            (Message::Proposal { base, nodes }, local) => {
                self.count += 1;
                let (served, stored) = (Ids::new(), Ids::new());
                let mut new =
                    Proposal { leader: from, nodes, served, stored, step: Step::Observing };
                match local {
                    Some((keys, view)) => {
                        let draft = self.draft.take_if(|_| from.get() == view.me);
                        if self.takes_part(&new, base, keys, view) {
                            new.step = match draft {
                                Some(draft) => store(draft, keys),
                                None => self.request(keys, outbox),
                            };
                        }
                    }
                    None => self.draft = None,
                }
                self.proposal = Some(new);
            }
            (Message::Request { proposal, public_key }, Some((keys, view)))
                if proposal == self.count =>
            {
                if let Some(sealed) = self.seal_for(from.get(), &public_key, keys, view) {
                    self.send(&Message::Grant { proposal, to: from.get(), sealed }, outbox);
                }
            }
            (Message::Grant { proposal, to, sealed }, Some((keys, view)))
                if proposal == self.count && to == view.me =>
            {
                self.on_grant(from, &sealed, keys);
            }
            (Message::Stored { proposal }, Some((keys, _))) if proposal == self.count => {
                self.on_stored(from, keys, outbox);
            }
            (Message::Request { .. } | Message::Grant { .. } | Message::Stored { .. }, _) => {}
        }
    }

    /// Whether this node takes part in a proposal that replaces the key with the mark `base`.
    fn takes_part(&mut self, proposal: &Proposal, base: u64, keys: &mut Keys, view: &View) -> bool {
        if base != keys.mark || keys.configured_next.is_some() {
            return false;
        }
        if proposal.nodes.contains(&view.me) {
            return true;
        }
        // A node that has a seat, or may take one, asks for the key afterwards.
        self.merge_offers(keys);
        let KeyRecord { current, roster, .. } = &keys.record;
        let is_vacant = |seat: SeatId| roster.tenancy(seat) == Tenancy::Vacant;
        let may_ask = roster.has_host(keys.host) || is_vacant(view.seat);
        if current.is_none() && self.offers.contains_key(&view.me) || !may_ask {
            self.dropped_by = Some(proposal.leader);
        }
        false
    }

    /// Asks the leader for the proposed key.
    fn request(&self, keys: &mut Keys, outbox: &mut Outbox) -> Step {
        keys.crypto.new_recipient().map_or(Step::Observing, |recipient| {
            let public_key = Bytes::copy_from_slice(recipient.public_key());
            self.send(&Message::Request { proposal: self.count, public_key }, outbox);
            Step::Requested(recipient)
        })
    }

    /// The proposed key for a node, if this one is the leader.
    fn seal_for(
        &mut self,
        node: u32,
        public_key: &[u8],
        keys: &mut Keys,
        view: &View,
    ) -> Option<Bytes> {
        let proposal = self.proposal.as_mut().filter(|it| it.leader.get() == view.me)?;
        let (Step::Storing(secret) | Step::Stored(secret)) = &proposal.step else { return None };
        if !proposal.nodes.contains(&node) || !proposal.served.insert(node) {
            return None;
        }
        let key = keys.record.next.clone().filter(|key| key.secret == *secret)?;
        let content = keys.for_other_node(key);
        let shared = keys.secret().clone();
        keys.crypto.seal(public_key, &shared, &content).map(Bytes::from)
    }

    fn on_grant(&mut self, from: NodeId, sealed: &[u8], keys: &mut Keys) {
        let Some(proposal) = self.proposal.as_mut().filter(|it| it.leader == from) else { return };
        proposal.step = match std::mem::replace(&mut proposal.step, Step::Observing) {
            Step::Requested(recipient) => {
                let content = recipient.open(keys.secret(), sealed);
                let granted = content.and_then(|content| KeyRecord::decode(&content));
                granted.map_or(Step::Observing, |granted| store(granted, keys))
            }
            step @ (Step::Observing | Step::Storing(_) | Step::Stored(_)) => step,
        };
    }

    fn on_stored(&mut self, from: NodeId, keys: &mut Keys, outbox: &mut Outbox) {
        let Some(proposal) = &mut self.proposal else { return };
        proposal.stored.insert(from.get());
        // A packet with the new key may have overtaken this message.
        if let Step::Stored(secret) = &proposal.step
            && proposal.nodes.is_subset(&proposal.stored)
            && keys.stored_next() == Some(secret)
        {
            keys.commit(outbox);
        }
    }
}

/// Makes a proposed key the next one.
fn store(granted: KeyRecord, keys: &mut Keys) -> Step {
    let Some(key) = &granted.current else { return Step::Observing };
    let step = Step::Storing(key.secret.clone());
    keys.accept(granted);
    step
}
