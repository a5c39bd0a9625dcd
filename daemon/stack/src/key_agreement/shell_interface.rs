//! The calls of the shell into the key agreement. They have no effect while it is not started.

use confdb::agreed_key::{KeyRecord, Secret, Tenancy};
use totem::Instant;
use totem::seal::cipher::Cipher;
use totem::seal::{ClusterKey, Keyring, Seal};

use super::keys::Keys;
use super::message::Datagram;
use super::outsiders::{Arrival, Outsiders};
use super::{KeyDatagram, View, number};
use crate::Stack;
use crate::api::keys::{KeyJob, KeyPeer, KeySetup, KeyStatus};
use crate::effect::Effect;
use crate::reconfigure::Reconfiguration;

impl Stack {
    /// Starts the agreement, or ends it because the configuration has got a key.
    pub(crate) fn set_key_setup(&mut self, now: Instant, setup: Option<KeySetup>) {
        let service = &mut self.services.key;
        service.keys = setup.and_then(|setup| Keys::new(setup, &service.seating));
        service.outsiders = Outsiders::new(now);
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

    /// Lets the new nodes of a version that is being activated get the key before it is in use.
    /// Unless it is in use by the `end`, they count as dropped.
    pub fn expect_nodes(&mut self, now: Instant, new: &Reconfiguration, end: Instant) {
        self.services.key.seating.expect(&new.nodes, end);
        self.change_keys(now, |_| {});
    }

    /// The ids of the nodes of [`Self::expect_nodes`], if they can get an agreed key.
    #[must_use]
    pub fn guests(&self) -> Vec<u32> {
        let service = &self.services.key;
        let has_key = service.keys.as_ref().is_some_and(|it| it.record.current.is_some());
        service.seating.guests().filter(|_| has_key).collect()
    }

    /// Ends the time of the nodes of [`Self::expect_nodes`] now.
    pub fn dismiss_guests(&mut self, now: Instant) {
        if let Some(end) = &mut self.services.key.seating.guests_end {
            *end = now;
        }
    }

    /// The keys that the configuration names, while the packets have an agreed key in their place.
    #[must_use]
    pub fn configured_keys(&self) -> Option<Keyring> {
        self.services.key.keys.as_ref().map(Keys::configured)
    }

    /// Handles a packet with an unknown key.
    pub fn on_unknown_key(&mut self, now: Instant, from: KeyPeer) {
        let service = &mut self.services.key;
        let hello = service.keys.as_ref().and_then(|it| service.outsiders.hello(now, from, it));
        self.reply_to_outsider(from, hello);
    }

    pub fn on_key_datagram(&mut self, now: Instant, from: KeyPeer, datagram: KeyDatagram) {
        let service = &mut self.services.key;
        let Some(keys) = &mut service.keys else { return };
        let (view, round) = (View::of(&self.members, &service.seating), service.round.as_ref());
        let vacancy = from.listed.and_then(|it| service.seating.vacancy(it, round, &view, keys));
        // Without the sender in its configuration, this node would only make another key.
        let gives_way = vacancy.is_some_and(|it| service.seating.lists(it)) && keys.is_unshared();
        let (arrival, outbox) = (Arrival { now, from, vacancy, gives_way }, &mut self.outbox);
        let replies = service.outsiders.on_datagram(arrival, datagram.content, keys, outbox);
        self.reply_to_outsider(from, replies);
        self.on_key_news(now);
    }

    /// `None` if the configuration has a key.
    #[must_use]
    pub fn key_status(&self, now: Instant) -> Option<KeyStatus> {
        let (me, service) = (self.members.nodes.me().get(), &self.services.key);
        let (keys, round) = (service.keys.as_ref()?, service.round.as_ref());
        let offers = round.into_iter().flat_map(|round| &round.offers);
        let in_memory = offers.filter(|(_, offer)| offer.is_in_memory).map(|(node, _)| *node);
        let mut status = KeyStatus {
            is_agreed: keys.stored.current.is_some(),
            in_memory: in_memory.chain(keys.is_in_memory.then_some(me)).collect(),
            refused: service.outsiders.denied(now),
            refused_by: service.outsiders.refusal.filter(|it| !it.is_invited).map(|it| it.by),
            unrelated: service.outsiders.unrelated.nodes(),
            ..KeyStatus::default()
        };
        if let Some(key) = &keys.record.current {
            let dropped = Tenancy::Dropped { mark: keys.mark };
            let is_stored = keys.stored.current.as_ref().is_none_or(|it| it.secret == key.secret);
            status.is_changing = keys.is_exposed() || !is_stored;
            for (seat, node, tenancy) in keys.record.roster.seats() {
                status.former.extend((key.is_authkey && tenancy == dropped).then_some(node));
                status.is_changing |=
                    matches!(tenancy, Tenancy::Held(_)) && !service.seating.is_wanted(seat, round);
            }
            let latest = keys.record.roster.version;
            let is_set_back = View::of(&self.members, &service.seating).version < latest;
            status.later_version = is_set_back.then(|| number(latest));
        }
        Some(status)
    }

    fn reply_to_outsider(&mut self, to: KeyPeer, replies: impl IntoIterator<Item = Datagram>) {
        for reply in replies {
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
