//! The keys of this node: their record, its copy on the disk, and the keys for the packets.

use bytes::Bytes;
use confdb::agreed_key::{AgreedKey, HostId, KeyRecord, MAX_EARLIER, Secret, Tenancy};
use totem::seal::cipher::Cipher;
use totem::seal::{ClusterKey, Keyring, Seal};

use super::message::{Rank, Signature};
use super::seating::Seating;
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

/// The first key of a host with this `authkey`. The others may have agreed on it.
fn first_key(authkey: Option<&Secret>) -> Option<AgreedKey> {
    authkey.cloned().map(|secret| AgreedKey { secret, is_authkey: true, generation: 1 })
}

/// Whether a record was copied from the disk of another configured node, as by cloning a virtual
/// machine. With the key pair of that node, this host would keep a seat after its own drop.
fn is_cloned(record: &KeyRecord, seating: &Seating, crypto: &dyn Crypto) -> bool {
    let public_key = record.identity.as_ref().and_then(|it| crypto.public_key(it));
    let held = public_key.map(|it| Tenancy::Held(HostId::of(&it)));
    record.own != seating.own
        && seating.lists(record.own)
        && held != Some(record.roster.tenancy(seating.own))
}

#[derive(Debug)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent")]
pub(super) struct Keys {
    pub(super) record: KeyRecord,
    /// The record as it was written last.
    pub(super) stored: KeyRecord,
    is_writing: bool,
    /// A node that has never needed its identity has no file.
    pub(super) has_file: bool,
    pub(super) needs_file: bool,
    /// The mark of the key in use.
    pub(super) mark: u64,
    pub(super) host: HostId,
    public_key: Bytes,
    pub(super) name_key: Secret,
    pub(super) authkey: Option<Secret>,
    pub(super) configured_next: Option<ClusterKey>,
    pub(super) is_in_memory: bool,
    /// The next key that the seal has got last.
    next_in_seal: Option<ClusterKey>,
    may_differ_from_seal: bool,
    pub(super) crypto: Box<dyn Crypto>,
}

impl Keys {
    /// `None` if the system has no random numbers for the first identity.
    pub(super) fn new(setup: KeySetup, seating: &Seating) -> Option<Self> {
        let KeySetup { mut record, name_key, authkey, configured_next, is_in_memory, mut crypto } =
            setup;
        let is_cloned = is_cloned(&record, seating, &*crypto);
        let has_new_name = record.identity.is_some() && record.own != seating.own;
        // A cluster of one, as after an installation, may have been the image of all hosts.
        if is_cloned || seating.count() > 1 && record.roster.seats().count() == 1 {
            record = KeyRecord::new(&record.cluster);
        }
        record.own = seating.own;
        if record.current.is_none() && record.next.is_none() {
            record.next = first_key(authkey.as_ref());
        }
        let has_file = record.identity.is_some() && !has_new_name;
        record.identity = record.identity.or_else(|| crypto.new_secret());
        let public_key = Bytes::from(crypto.public_key(record.identity.as_ref()?)?);
        Some(Self {
            mark: mark(record.current.as_ref().map_or(&name_key, |key| &key.secret)),
            stored: record.clone(),
            record,
            is_writing: false,
            has_file,
            needs_file: has_new_name,
            host: HostId::of(&public_key),
            public_key,
            name_key,
            authkey,
            configured_next,
            is_in_memory,
            next_in_seal: None,
            may_differ_from_seal: true,
            crypto,
        })
    }

    /// The secret in use.
    pub(super) fn secret(&self) -> &Secret {
        self.record.current.as_ref().map_or(&self.name_key, |key| &key.secret)
    }

    pub(super) fn rank(&self) -> Rank {
        let generation = self.record.current.as_ref().map_or(0, |key| key.generation);
        Rank { generation, mark: self.mark }
    }

    /// The secret with this mark, if the cluster does not use it any more.
    pub(super) fn outdated(&self, with_mark: u64) -> Option<&Secret> {
        let mut all = std::iter::once(&self.name_key).chain(&self.record.earlier);
        let found = all.find(|secret| mark(secret) == with_mark);
        // An administrator can return to an earlier `authkey`.
        found.filter(|it| *it != self.secret() && Some(*it) != self.stored_next())
    }

    /// Whether a host may have the random key in use, although its seat was revoked.
    pub(super) fn is_exposed(&self) -> bool {
        let KeyRecord { current, roster, .. } = &self.record;
        current.as_ref().is_some_and(|key| !key.is_authkey && key.generation < roster.generation())
    }

    pub(super) fn sign(&self, parts: &[&[u8]]) -> Option<Signature> {
        let bytes = self.crypto.sign(self.record.identity.as_ref()?, &parts.concat())?;
        Some(Signature { public_key: self.public_key.clone(), bytes: bytes.into() })
    }

    /// The host that has made a signature, if that is valid.
    pub(super) fn signer(&self, parts: &[&[u8]], signature: &Signature) -> Option<HostId> {
        let Signature { public_key, bytes } = signature;
        self.crypto.verify(public_key, &parts.concat(), bytes).then(|| HostId::of(public_key))
    }

    /// The next key, once it is on the disk.
    pub(super) fn stored_next(&self) -> Option<&Secret> {
        let [wanted, stored] = [&self.record, &self.stored].map(|it| it.next.as_ref());
        wanted.filter(|_| wanted == stored).map(|key| &key.secret)
    }

    /// The content of a grant. No node gets a key without the revocations that caused it.
    pub(super) fn for_other_node(&self, key: AgreedKey) -> Vec<u8> {
        let (earlier, roster) = (self.record.earlier.clone(), self.record.roster.clone());
        KeyRecord { current: Some(key), earlier, roster, ..KeyRecord::default() }.encode()
    }

    /// Makes the key of a grant the next one.
    pub(super) fn accept(&mut self, granted: KeyRecord) {
        let KeyRecord { current, next, earlier, roster, .. } = &mut self.record;
        match current {
            Some(_) => roster.merge(&granted.roster),
            // The seats of a first key that was never used are void.
            None => *roster = granted.roster,
        }
        let own = std::mem::replace(earlier, granted.earlier);
        let missing = Vec::from_iter(own.into_iter().filter(|it| !earlier.contains(it)));
        earlier.extend(missing);
        earlier.truncate(MAX_EARLIER);
        *next = granted.current;
    }

    /// Whether this node has a key, and has given it to no host that still has a seat.
    pub(super) fn is_unshared(&self) -> bool {
        let is_other = |it| matches!(it, Tenancy::Held(host) if host != self.host);
        let KeyRecord { current, roster, .. } = &self.record;
        current.is_some() && !roster.seats().any(|(.., tenancy)| is_other(tenancy))
    }

    /// Continues as a host that has never had a key.
    pub(super) fn give_up(&mut self, outbox: &mut Outbox) {
        outbox.report(Report::Key(KeyEvent::GaveUp));
        let KeyRecord { cluster, identity, own, .. } = std::mem::take(&mut self.record);
        let next = first_key(self.authkey.as_ref());
        self.record = KeyRecord { cluster, identity, own, next, ..KeyRecord::default() };
        self.mark = mark(&self.name_key);
    }

    /// Makes the next key the current one.
    pub(super) fn commit(&mut self, outbox: &mut Outbox) {
        let Some(next) = self.record.next.take() else { return };
        outbox.report(Report::Key(KeyEvent::Agreed { is_authkey: next.is_authkey }));
        self.mark = mark(&next.secret);
        let KeyRecord { current, earlier, .. } = &mut self.record;
        if let Some(old) = current.replace(next).filter(|old| !earlier.contains(&old.secret)) {
            earlier.insert(0, old.secret);
            earlier.truncate(MAX_EARLIER);
        }
    }

    /// Passes changes on to the disk and to the seal.
    pub(super) fn flush(&mut self, outbox: &mut Outbox) {
        self.may_differ_from_seal = true;
        if !self.is_writing && (self.record != self.stored || self.needs_file && !self.has_file) {
            self.is_writing = true;
            outbox.push(Effect::Key(KeyJob::Store(Box::new(self.record.clone()))));
        }
    }

    pub(super) fn on_stored(&mut self, record: KeyRecord) {
        (self.stored, self.is_writing, self.has_file) = (record, false, true);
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
