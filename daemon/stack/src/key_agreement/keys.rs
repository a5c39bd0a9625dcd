//! The keys of this node: their record, its copy on the disk, and the keys for the packets.

use confdb::agreed_key::{AgreedKey, Ids, KeyRecord, MAX_EARLIER, MAX_IDS, Secret};
use totem::seal::cipher::Cipher;
use totem::seal::{ClusterKey, Keyring, Seal};

use super::message::Offer;
use crate::api::keys::{Crypto, KeyEvent, KeyJob, KeySetup};
use crate::effect::{Effect, Report};
use crate::outbox::Outbox;

fn packet_key(secret: &Secret) -> ClusterKey {
    ClusterKey::new(secret.bytes()).expect("a secret is not empty")
}

/// Identifies a key in messages. The cluster ids of configurations have only 16 bits, so their
/// fingerprints differ from this one.
pub(super) fn mark(secret: &Secret) -> u64 {
    packet_key(secret).mark(u32::MAX, 0)
}

/// Shows that a key is outdated. Only its holders can compute this, and none sends it earlier.
pub(super) fn proof(secret: &Secret) -> u64 {
    packet_key(secret).mark(u32::MAX, 1)
}

fn add(ids: &mut Ids, others: &Ids) {
    let room = MAX_IDS.saturating_sub(ids.len());
    let new: Vec<u32> = others.difference(ids).take(room).copied().collect();
    ids.extend(new);
}

#[derive(Debug)]
pub(super) struct Keys {
    pub(super) record: KeyRecord,
    /// The record as it was written last.
    pub(super) stored: KeyRecord,
    is_writing: bool,
    name_key: Secret,
    pub(super) authkey: Option<Secret>,
    pub(super) configured_next: Option<ClusterKey>,
    pub(super) is_in_memory: bool,
    /// Nodes of a configuration that an operator has tried, and that may have to join first.
    pub(super) guests: Ids,
    /// The next key that the seal has got last.
    next_in_seal: Option<ClusterKey>,
    may_differ_from_seal: bool,
    pub(super) crypto: Box<dyn Crypto>,
}

impl Keys {
    /// The keys of node `me`, whose configuration has these nodes.
    pub(super) fn new(setup: KeySetup, me: u32, configured: &Ids) -> Self {
        let KeySetup { mut record, name_key, authkey, configured_next, is_in_memory, crypto } =
            setup;
        // Hosts that have each run as a cluster of one, as after an installation, must still meet.
        let is_only_here =
            |key: &AgreedKey| key.holders.iter().eq([&me]) && key.joined == key.holders;
        if configured.len() > 1 && record.current.as_ref().is_some_and(is_only_here) {
            record = KeyRecord::new(&record.cluster);
        }
        if record.current.is_none() && record.next.is_none() {
            // The others may have agreed on it.
            record.next = authkey.clone().map(|secret| AgreedKey::new(secret, true));
        }
        Self {
            stored: record.clone(),
            record,
            is_writing: false,
            name_key,
            authkey,
            configured_next,
            is_in_memory,
            guests: Ids::new(),
            next_in_seal: None,
            may_differ_from_seal: true,
            crypto,
        }
    }

    /// The secret in use.
    pub(super) fn secret(&self) -> &Secret {
        self.record.current.as_ref().map_or(&self.name_key, |key| &key.secret)
    }

    /// The secrets that the cluster does not use any more.
    pub(super) fn outdated(&self) -> impl Iterator<Item = &Secret> {
        let all = std::iter::once(&self.name_key).chain(&self.record.earlier);
        // An administrator can return to an earlier `authkey`.
        all.filter(|it| *it != self.secret() && Some(*it) != self.stored_next())
    }

    /// The next key, once it is on the disk.
    pub(super) fn stored_next(&self) -> Option<&Secret> {
        let [wanted, stored] = [&self.record, &self.stored].map(|it| it.next.as_ref());
        wanted.filter(|_| wanted == stored).map(|key| &key.secret)
    }

    pub(super) fn offer(&self) -> Offer {
        let current = self.record.current.as_ref();
        Offer {
            mark: mark(self.secret()),
            authkey: self.authkey.as_ref().map_or(0, mark),
            is_in_memory: self.is_in_memory,
            is_paused: self.configured_next.is_some(),
            is_exposed: current.is_some_and(|key| key.is_exposed),
            holders: current.map(|key| key.holders.clone()).unwrap_or_default(),
            joined: current.map(|key| key.joined.clone()).unwrap_or_default(),
            guests: self.guests.clone(),
        }
    }

    /// Merges the offers of the nodes that use the same key.
    pub(super) fn merge(&mut self, offers: &[(u32, &Offer)], configured: &Ids) {
        let Some(key) = &mut self.record.current else { return };
        for (_, offer) in offers {
            key.is_exposed |= offer.is_exposed;
            add(&mut key.holders, &offer.holders);
            add(&mut key.joined, &offer.joined);
        }
        let present: Ids = offers.iter().map(|(node, _)| *node).collect();
        // An incomplete list would pass absent nodes off as new ones.
        if !key.joined.is_empty() || configured.is_subset(&present) {
            add(&mut key.holders, &present);
            add(&mut key.joined, &present);
        }
    }

    /// Adds a node that will get the key. Returns whether that is on the disk.
    pub(super) fn add_holder(&mut self, node: u32) -> bool {
        if let Some(key) = &mut self.record.current {
            add(&mut key.holders, &[node].into());
        }
        let stored = self.stored.current.as_ref();
        stored.is_some_and(|key| key.secret == *self.secret() && key.holders.contains(&node))
    }

    /// The nodes that a new key must not lock out.
    pub(super) fn required(&self, configured: &Ids) -> Ids {
        match self.record.current.as_ref().filter(|key| !key.joined.is_empty()) {
            Some(key) => configured & &key.holders,
            None => configured.clone(),
        }
    }

    /// Makes the next key the current one.
    pub(super) fn commit(&mut self, outbox: &mut Outbox) {
        let Some(next) = self.record.next.take() else { return };
        outbox.report(Report::Key(KeyEvent::Agreed { is_authkey: next.is_authkey }));
        let KeyRecord { current, earlier, .. } = &mut self.record;
        if let Some(old) = current.replace(next).filter(|old| !earlier.contains(&old.secret)) {
            earlier.insert(0, old.secret);
            earlier.truncate(MAX_EARLIER);
        }
    }

    /// Passes changes on to the disk and to the seal.
    pub(super) fn flush(&mut self, outbox: &mut Outbox) {
        self.may_differ_from_seal = true;
        if !self.is_writing && self.record != self.stored {
            self.is_writing = true;
            outbox.push(Effect::Key(KeyJob::Store(Box::new(self.record.clone()))));
        }
    }

    pub(super) fn on_stored(&mut self, record: KeyRecord) {
        (self.stored, self.is_writing) = (record, false);
    }

    /// The keys as the configuration names them.
    pub(super) fn configured(&self) -> Keyring {
        Keyring::with_next(packet_key(&self.name_key), self.configured_next.clone())
    }

    /// Whether a packet of another node has made the seal switch to the next key of the record.
    pub(super) fn is_behind(&self, seal: &Keyring) -> bool {
        let next = self.next_in_seal.as_ref();
        next == Some(seal.current()) && self.stored_next().map(packet_key).as_ref() == next
    }

    pub(super) fn update_seal<C: Cipher>(&mut self, seal: &mut Seal<C>) {
        let has_configured_key = self.configured_next.as_ref() == Some(seal.keys().current());
        if !std::mem::take(&mut self.may_differ_from_seal) || has_configured_key {
            return;
        }
        let next = self.configured_next.clone().or_else(|| self.stored_next().map(packet_key));
        seal.set_keys(&packet_key(self.secret()), next.as_ref());
        self.next_in_seal = next;
    }
}
