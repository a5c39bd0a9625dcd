//! The agreement on one ring: offers, and a proposal in two phases.
//!
//! Every offer aborts the proposal before it, at the same position on all nodes. So a node that
//! cannot take part only has to send its state, and the leader starts again when it can.

use std::collections::BTreeMap;

use bytes::Bytes;
use confdb::agreed_key::{AgreedKey, Ids, KeyRecord, Secret};
use totem::{NodeId, RingId};

use super::View;
use super::keys::{Keys, mark};
use super::message::{Message, Offer};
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
    /// The key of this node's proposal, until that is delivered.
    draft: Option<AgreedKey>,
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
        let own = mark(keys.secret());
        let same = self.offers.iter().filter(|(_, offer)| offer.mark == own);
        same.map(|(node, offer)| (*node, offer)).collect()
    }

    /// The nodes that may have the key: the configured ones, and the guests of any node.
    pub(super) fn entitled(&self, keys: &Keys, view: &View) -> Ids {
        let guests = self.offers.values().flat_map(|offer| &offer.guests).chain(&keys.guests);
        view.configured.iter().chain(guests).copied().collect()
    }

    /// Sends the messages that are due.
    pub(super) fn advance(&mut self, keys: &mut Keys, view: &View, outbox: &mut Outbox) {
        let same = self.offers_with(keys);
        keys.merge(&same, &view.configured);
        let offer = keys.offer();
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
            self.propose(&offer, keys, view, outbox);
        }
    }

    /// Proposes a key, if one is needed and this is the member with the lowest id.
    fn propose(&mut self, own: &Offer, keys: &mut Keys, view: &View, outbox: &mut Outbox) {
        let entitled = self.entitled(keys, view);
        let nodes = &self.nodes & &entitled;
        let all = |test: &dyn Fn(&Offer) -> bool| {
            nodes.iter().all(|node| self.offers.get(node).is_some_and(test))
        };
        let is_ready = view.members.intersection(&view.configured).next() == Some(&view.me)
            && keys.required(&view.configured).is_subset(&view.members)
            && all(&|offer| offer.mark == own.mark && !offer.is_paused);
        if !is_ready {
            return;
        }
        let authkey = keys.authkey.clone().filter(|_| all(&|offer| offer.authkey == own.authkey));
        let authkey = authkey.map(|secret| AgreedKey::new(secret, true));
        let mut random = || keys.crypto.new_secret().map(|secret| AgreedKey::new(secret, false));
        self.draft = match &keys.record.current {
            None if all(&|offer| !offer.is_in_memory) => authkey.or_else(random),
            Some(key) if key.is_authkey => authkey.filter(|new| new.secret != key.secret),
            // Nodes that have started with an old file would lock the running cluster out.
            Some(_) if !view.is_quorate => None,
            Some(key) if key.is_exposed || !key.holders.is_subset(&entitled) => random(),
            None | Some(_) => None,
        };
        if self.draft.is_some() {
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
                                Some(key) => store(key, &new.nodes, keys),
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
    fn takes_part(&mut self, proposal: &Proposal, base: u64, keys: &Keys, view: &View) -> bool {
        if base != mark(keys.secret()) || keys.configured_next.is_some() {
            return false;
        }
        if !proposal.nodes.contains(&view.me) {
            self.dropped_by = Some(proposal.leader);
            return false;
        }
        // A node with another version of the configuration is a guest, and has no say.
        !view.members.contains(&view.me)
            || keys.required(&view.configured).is_subset(&proposal.nodes)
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
        let key = AgreedKey::new(secret.clone(), keys.record.next.as_ref()?.is_authkey);
        let content = KeyRecord { current: Some(key), ..KeyRecord::default() }.encode();
        let shared = keys.secret().clone();
        keys.crypto.seal(public_key, &shared, &content).map(Bytes::from)
    }

    fn on_grant(&mut self, from: NodeId, sealed: &[u8], keys: &mut Keys) {
        let Some(proposal) = self.proposal.as_mut().filter(|it| it.leader == from) else { return };
        proposal.step = match std::mem::replace(&mut proposal.step, Step::Observing) {
            Step::Requested(recipient) => {
                let content = recipient.open(keys.secret(), sealed);
                let key = content.and_then(|content| KeyRecord::decode(&content)?.current);
                key.map_or(Step::Observing, |key| store(key, &proposal.nodes, keys))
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

/// Makes a key for these nodes the next one.
fn store(key: AgreedKey, nodes: &Ids, keys: &mut Keys) -> Step {
    let secret = key.secret.clone();
    keys.record.next = Some(AgreedKey { holders: nodes.clone(), joined: nodes.clone(), ..key });
    Step::Storing(secret)
}
