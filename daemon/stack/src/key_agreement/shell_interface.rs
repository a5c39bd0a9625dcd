//! The calls of the shell into the key agreement. They have no effect while it is not started.

use confdb::agreed_key::{Ids, KeyRecord, Secret};
use totem::seal::cipher::Cipher;
use totem::seal::{ClusterKey, Keyring, Seal};
use totem::{Instant, NodeId};

use super::keys::{Keys, mark, proof};
use super::message::Datagram;
use super::outsiders::{Arrival, Outsiders};
use super::{KeyDatagram, View};
use crate::Stack;
use crate::api::keys::{KeyJob, KeySetup, KeyStatus};
use crate::command::NodeEntry;
use crate::effect::Effect;

impl Stack {
    /// Starts the agreement, or ends it because the configuration has got a key.
    pub(crate) fn set_key_setup(&mut self, now: Instant, setup: Option<KeySetup>) {
        let (view, service) = (View::of(&self.members), &mut self.services.key);
        service.keys = setup.map(|setup| Keys::new(setup, view.me, &view.configured));
        service.outsiders = Outsiders::default();
        self.on_key_news(now);
    }

    /// Keeps the keys of the agreement and those of the packets the same.
    #[inline]
    pub(crate) fn follow_seal<C: Cipher>(&mut self, now: Instant, seal: &mut Seal<C>) {
        let Some(keys) = &mut self.services.key.keys else { return };
        if keys.is_behind(seal.keys()) {
            keys.commit(&mut self.outbox);
            self.on_key_news(now);
        }
        self.services.key.keys.iter_mut().for_each(|keys| keys.update_seal(seal));
    }

    /// Result of `KeyJob::Store`.
    pub fn key_stored(&mut self, now: Instant, record: KeyRecord) {
        self.change_keys(now, |keys| keys.on_stored(record));
    }

    /// Sets the `authkey` beside a `corosync.conf` that does not use it.
    pub fn set_authkey(&mut self, now: Instant, authkey: Option<Secret>) {
        self.change_keys(now, |keys| keys.authkey = authkey);
    }

    /// Sets the key that the configuration changes to. The agreed key does not change until then.
    pub fn set_configured_next_key(&mut self, now: Instant, next: Option<ClusterKey>) {
        self.change_keys(now, |keys| keys.configured_next = next);
    }

    /// Lets the new nodes of a configuration get the key before it is in use.
    pub fn expect_nodes(&mut self, now: Instant, nodes: &[NodeEntry]) {
        let service = &self.services.key;
        let is_new = |id: &NodeId| !service.names.contains_key(id) && !service.is_holder(*id);
        let new: Ids = nodes.iter().map(|node| node.id).filter(is_new).map(NodeId::get).collect();
        self.change_keys(now, |keys| keys.guests.extend(new));
    }

    /// The keys that the configuration names, while the packets have an agreed key in their place.
    #[must_use]
    pub fn configured_keys(&self) -> Option<Keyring> {
        self.services.key.keys.as_ref().map(Keys::configured)
    }

    /// Handles a packet with an unknown key that has come from the listed address of a node.
    pub fn on_unknown_key(&mut self, now: Instant, from: NodeId) {
        let service = &mut self.services.key;
        let has_key = service.keys.as_ref().is_some_and(|keys| keys.record.current.is_some());
        if !has_key || !service.outsiders.refuses(now, from) || !self.is_outsider(from) {
            return;
        }
        let service = &self.services.key;
        let is_invited = service.is_invited(from, &self.members);
        let refusal = service.keys.as_ref().map(|keys| {
            let proofs = keys.outdated().map(proof).collect();
            Datagram::Refusal { mark: mark(keys.secret()), is_invited, proofs }
        });
        self.reply_to_outsider(from, refusal);
    }

    /// Handles a datagram that has come from the listed address of its sender.
    pub fn on_key_datagram(&mut self, now: Instant, KeyDatagram { from, content }: KeyDatagram) {
        if !self.is_outsider(from) {
            return;
        }
        let service = &mut self.services.key;
        let arrival = Arrival { now, from, is_invited: service.is_invited(from, &self.members) };
        let Some(keys) = &mut service.keys else { return };
        let reply = service.outsiders.on_datagram(arrival, content, keys, &mut self.outbox);
        self.reply_to_outsider(from, reply);
        self.on_key_news(now);
    }

    /// `None` if the configuration has a key.
    #[must_use]
    pub fn key_status(&self, now: Instant) -> Option<KeyStatus> {
        let (view, service) = (View::of(&self.members), &self.services.key);
        let (keys, round) = (service.keys.as_ref()?, service.round.as_ref());
        let offers = round.into_iter().flat_map(|round| &round.offers);
        let in_memory = offers.filter(|(_, offer)| offer.is_in_memory).map(|(node, _)| *node);
        let mut status = KeyStatus {
            is_agreed: keys.stored.current.is_some(),
            in_memory: in_memory.chain(keys.is_in_memory.then_some(view.me)).collect(),
            refused: &service.outsiders.denied(now) - &service.outsiders.invited,
            refused_by: service.outsiders.refusal.filter(|it| !it.is_invited).map(|it| it.by),
            ..KeyStatus::default()
        };
        if let Some(key) = &keys.record.current {
            let entitled = round
                .map_or_else(|| &view.configured | &keys.guests, |it| it.entitled(keys, &view));
            let former = &key.holders - &entitled;
            if key.is_authkey {
                status.former = former;
            } else {
                let is_stored =
                    keys.stored.current.as_ref().is_none_or(|it| it.secret == key.secret);
                status.is_changing = key.is_exposed || !former.is_empty() || !is_stored;
            }
        }
        Some(status)
    }

    /// Whether a node is listed, and is not on the ring. Other hosts get no reply: they may be a
    /// running cluster that this node was dropped from.
    fn is_outsider(&self, node: NodeId) -> bool {
        let service = &self.services.key;
        let is_guest = service.keys.as_ref().is_some_and(|keys| keys.guests.contains(&node.get()));
        let is_other = node != self.members.nodes.me() && !service.is_on_ring(node);
        is_other && (is_guest || service.names.contains_key(&node))
    }

    fn reply_to_outsider(&mut self, to: NodeId, reply: Option<Datagram>) {
        if let Some(reply) = reply {
            let datagram = reply.encode(self.members.nodes.me());
            self.outbox.push(Effect::Key(KeyJob::Reply { to, datagram }));
        }
    }

    fn change_keys(&mut self, now: Instant, change: impl FnOnce(&mut Keys)) {
        if let Some(keys) = &mut self.services.key.keys {
            change(keys);
            self.on_key_news(now);
        }
    }

    fn on_key_news(&mut self, now: Instant) {
        self.services.key.has_news = true;
        if !self.members.has_left() {
            self.settle(now);
        }
    }
}
