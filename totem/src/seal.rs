//! Packet encryption, authentication and replay protection.
//!
//! The ring receives only packets that a holder of the cluster key has sent, unchanged and once.
//! Only authenticated packets can create state, so a host without the key cannot use up memory.
//!
//! Every packet is encrypted with AES-256-GCM. The packet key is derived from the cluster key for
//! one sender and one epoch. Each start and each pause of a node begins a new epoch with random
//! bits ([`epoch`]), so a plain counter is a nonce that does not repeat. The clear header is
//! authenticated as well:
//!
//! | offset | bytes | field                                                  |
//! |-------:|------:|--------------------------------------------------------|
//! |      0 |     2 | magic, `0x546d`                                        |
//! |      2 |     1 | version of this layout, 1                              |
//! |      3 |     1 | key number, derived from the cluster key               |
//! |      4 |     4 | cluster id, to drop packets of other clusters early    |
//! |      8 |     4 | node id of the sender                                  |
//! |     12 |     8 | epoch of the sender                                    |
//! |     20 |     8 | counter, incremented with every packet of the epoch    |
//! |     28 |     … | encrypted packet                                       |
//! |    end |    16 | authentication tag                                     |
//!
//! The cluster key can be changed at runtime ([`Keyring`]). The counter continues across such a
//! change, so one replay window per sender is enough, and returning to an old key repeats no nonce.
//!
//! Packets of an epoch that the sender has just left are accepted for another second, each once.
//!
//! The replay window has one limit: a node that has just started has no stored counters, and
//! accepts recorded packets until the next packet of their sender. These are genuine packets of an
//! old ring, which the protocol drops by their ring id and sequence number.

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::net::IpAddr;
use core::time::Duration;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use thiserror::Error;

use crate::ids::NodeId;
use crate::node_set::NodeSet;
use crate::planted::Plant;
use crate::{planted, wire};
use cipher::{Cipher, Portable, TAG};
use epoch::OwnEpochs;
use header::Header;
use id_owner::IdOwners;
use sender::Sender;

pub use duplex::Seal;
pub use error::{Refusals, SealError};
pub use header::Claim;
pub(crate) use header::packet_id;
pub use id_owner::Arrival;
pub use keys::{ClusterKey, KeyChange, KeyError, KeyId, Keyring};

pub mod cipher;
mod duplex;
pub mod epoch;
mod error;
mod header;
mod id_owner;
mod keys;
mod recent;
mod replay;
mod sender;

/// Size that encryption adds to a packet, in bytes: header and tag.
pub const OVERHEAD: usize = header::LEN + TAG;

/// Maximum number of senders that an [`Opener`] stores. Twice the size of a ring, so that nodes
/// replaced under new ids do not exclude others.
pub const MAX_SENDERS: usize = 256;

/// Maximum delay between the copies of a packet on two links, counted from the last packet of the
/// sender.
const MAX_LINK_SKEW: Duration = Duration::from_secs(1);

/// Encrypts packets of this node.
#[derive(Debug)]
pub struct Sealer<C = Portable> {
    cipher: C,
    next: Header,
    me: NodeId,
}

impl Sealer {
    /// Creates a sealer for one start of the node `me`. The epoch `boot` must never have been used
    /// before, because nonces would repeat.
    #[must_use]
    pub fn new(key: &ClusterKey, cluster: u32, me: NodeId, boot: u64) -> Self {
        Self::with_cipher(key, cluster, me, boot)
    }
}

impl<C: Cipher> Sealer<C> {
    /// The same with another implementation of the cipher.
    #[must_use]
    pub fn with_cipher(key: &ClusterKey, cluster: u32, me: NodeId, boot: u64) -> Self {
        let next = Header { key: key.id(), cluster, sender: me.get(), boot, counter: 0 };
        Self { cipher: key.cipher(cluster, me, boot), next, me }
    }

    /// Changes the key. The counter continues.
    pub fn rekey(&mut self, key: &ClusterKey) {
        self.cipher = key.cipher(self.next.cluster, self.me, self.next.boot);
        self.next.key = key.id();
    }

    /// Continues with another epoch, which must never have been used before.
    fn restart(&mut self, key: &ClusterKey, boot: u64) {
        *self = Self::with_cipher(key, self.next.cluster, self.me, boot);
    }

    /// Renews the epoch as described in [`epoch`], and returns it.
    fn renew(&mut self, key: &ClusterKey, random: [u8; epoch::RENEWAL]) -> u64 {
        (self.next.boot, self.next.counter) = epoch::renew(self.next.boot, random);
        self.cipher = key.cipher(self.next.cluster, self.me, self.next.boot);
        self.next.boot
    }

    /// Encrypts `plain` and appends the result to `out`, [`OVERHEAD`] bytes longer than `plain`.
    ///
    /// # Errors
    /// The packet cannot be encrypted. `out` is unchanged then.
    pub fn seal(&mut self, plain: &[u8], out: &mut BytesMut) -> Result<(), Unsealable> {
        if plain.len() > wire::MAX_PACKET {
            return Err(Unsealable::TooLarge(plain.len()));
        }
        let after = self.next.counter.checked_add(1).ok_or(Unsealable::Exhausted)?;
        let header = self.next.encode();
        let nonce = self.next.nonce();
        let start = out.len() + header.len();
        out.reserve(OVERHEAD + plain.len());
        out.put_slice(&header);
        out.put_slice(plain);
        let body = out.get_mut(start..).expect("the header ends there");
        let tag = self.cipher.encrypt(nonce, &header, body);
        out.put_slice(&tag);
        self.next.counter = after;
        Ok(())
    }
}

/// Reason why a packet could not be encrypted.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Error)]
pub enum Unsealable {
    /// The counter of this epoch is exhausted. Only a restart helps.
    #[error("the packet counter of this epoch is exhausted")]
    Exhausted,
    /// The packet is larger than [`wire::MAX_PACKET`]. Contains its length in bytes.
    #[error("packet of {0} bytes is too large")]
    TooLarge(usize),
}

/// A decrypted packet.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Opened {
    /// The authenticated sender.
    pub from: NodeId,
    /// Epoch of the sender.
    pub boot: u64,
    /// Key that the sender used.
    pub key: KeyId,
    /// The plain packet, in the memory of the encrypted one.
    pub bytes: Bytes,
}

/// Decrypts and authenticates packets of other nodes.
#[derive(Debug)]
pub struct Opener<C = Portable> {
    keys: Keyring,
    cluster: u32,
    me: NodeId,
    own: OwnEpochs,
    senders: BTreeMap<NodeId, Box<Sender<C>>>,
    id_owners: IdOwners,
    redundant: bool,
    /// A packet that was rejected as too old was encrypted with the next key.
    next_key_seen: bool,
    refused: Refusals,
    plant: Plant,
}

impl Opener {
    /// Creates an opener for node `me` in the epoch `boot`.
    #[must_use]
    pub fn new(key: ClusterKey, cluster: u32, me: NodeId, boot: u64) -> Self {
        Self::with_cipher(key, cluster, me, boot)
    }
}

impl<C: Cipher> Opener<C> {
    /// The same with another implementation of the cipher.
    #[must_use]
    pub fn with_cipher(key: ClusterKey, cluster: u32, me: NodeId, boot: u64) -> Self {
        let (senders, refused) = (BTreeMap::new(), Refusals::default());
        let (keys, id_owners, plant) = (Keyring::new(key), IdOwners::default(), Plant::default());
        Self {
            keys,
            cluster,
            me,
            own: OwnEpochs::new(boot),
            senders,
            id_owners,
            redundant: false,
            next_key_seen: false,
            refused,
            plant,
        }
    }

    /// The same opener with a planted bug, for tests of the simulator. Release builds have no bugs
    /// to plant.
    #[must_use]
    pub fn with_planted(self, plant: Plant) -> Self {
        Self { plant, ..self }
    }

    /// Decrypts and authenticates a packet in place.
    ///
    /// # Errors
    /// The reason for the rejection, which is also counted. Nothing else is stored about the
    /// packet.
    pub fn open(&mut self, packet: BytesMut) -> Result<Opened, SealError> {
        self.open_at(packet, Arrival::default())
    }

    /// The same with the time and source of the packet. If several hosts use the same node id, only
    /// packets of one of them are accepted.
    ///
    /// # Errors
    /// As for [`Opener::open`].
    pub fn open_at(&mut self, packet: BytesMut, arrival: Arrival) -> Result<Opened, SealError> {
        let opened = self.try_open(packet, arrival);
        match &opened {
            // A packet of a member may still be on its way when the old key is deleted.
            Err(SealError::UnknownKey { sender, .. })
                if NodeId::new(*sender).is_some_and(|it| self.id_owners.members.contains(&it)) =>
            {
                self.refused.stale = self.refused.stale.saturating_add(1);
            }
            Err(error) => self.refused.count(error),
            Ok(_) => {}
        }
        opened
    }

    /// Sets the members of the installed ring. Other hosts cannot take over their ids.
    pub fn set_members(&mut self, members: &NodeSet) {
        self.id_owners.members.clone_from(members);
    }

    /// Sets the expected addresses of each node in all networks.
    pub fn set_addresses(&mut self, addresses: BTreeMap<NodeId, Vec<IpAddr>>) {
        self.id_owners.addresses = addresses;
    }

    /// Sets whether packets may arrive over several links. Recent duplicates are then normal, and
    /// not reported as replayed.
    pub const fn expect_redundant(&mut self, redundant: bool) {
        self.redundant = redundant;
    }

    /// The cluster keys of this node.
    #[must_use]
    pub const fn keys(&self) -> &Keyring {
        &self.keys
    }

    /// Accepts packets with this key in addition to the current one.
    ///
    /// # Errors
    /// The key cannot be the next one. Nothing was changed.
    pub fn learn(&mut self, next: ClusterKey) -> Result<(), KeyError> {
        self.keys.learn(next)?;
        self.drop_ciphers();
        Ok(())
    }

    /// Makes the next key the current one and returns it for encryption; `None` if there is no next
    /// key. Packets with the old key are accepted until [`Opener::forget`] is called.
    pub fn activate(&mut self) -> Option<&ClusterKey> {
        self.keys.activate().then(|| self.keys.current())
    }

    /// Removes the next or the old key.
    pub fn forget(&mut self) {
        self.keys.forget();
        self.drop_ciphers();
    }

    /// Removes the old key if all `members` use the current one. Returns whether it did.
    pub fn retire(&mut self, members: &NodeSet) -> bool {
        let switched = |node: &NodeId| {
            let newest = self.senders.get(node).map(|sender| sender.newest.1);
            *node == self.me || newest == Some(self.keys.current().id())
        };
        let over = self.keys.old().is_some() && members.iter().all(switched);
        if over {
            self.forget();
        }
        over
    }

    /// Removes the ciphers of keys that were removed or replaced.
    fn drop_ciphers(&mut self) {
        let current = self.keys.current().id();
        for sender in self.senders.values_mut() {
            sender.ciphers.retain(|(key, _)| *key == current);
        }
    }

    /// Number of rejected packets by reason.
    #[must_use]
    pub const fn refused(&self) -> &Refusals {
        &self.refused
    }

    /// Starts with the cheap checks. A packet from a host without the key costs at most one key
    /// derivation and one authentication for each key, and creates no state.
    fn try_open(&mut self, mut packet: BytesMut, arrival: Arrival) -> Result<Opened, SealError> {
        let mut header = Header::decode(&packet)?;
        if header.cluster != self.cluster {
            return Err(SealError::ForeignCluster(header.cluster));
        }
        let Some(from) = NodeId::new(header.sender) else {
            return Err(SealError::Forged { sender: header.sender });
        };
        if from == self.me {
            return Err(self.open_own_id(&header, &mut packet, &arrival));
        }
        let unknown = SealError::UnknownKey { sender: header.sender, key: header.key };
        let key = find_key::<C>(&self.keys, &header, from, &packet).ok_or(unknown)?;
        header.key = key.id();
        let derive = || key.cipher(self.cluster, from, header.boot);
        let mut known = self.senders.get_mut(&from);
        if let Some(known) = known.as_mut().filter(|known| known.boot == header.boot) {
            let fresh = known.window.is_fresh(header.counter);
            if !fresh && self.redundant && arrival.now.since(known.last.now) < MAX_LINK_SKEW {
                return Err(SealError::RedundantCopy { sender: from });
            }
            if !(fresh || planted!(self.plant, ReplayWindowOff)) {
                let replayed = SealError::Replayed { sender: from, counter: header.counter };
                let answer = known.read_refused(&header, &mut packet, &self.own, derive);
                self.next_key_seen |=
                    answer.is_none() && sealed_with_next_key(&self.keys, &header, packet, derive);
                return Err(answer.unwrap_or(replayed));
            }
            known.decrypt(&header, &mut packet, arrival, derive)?;
        } else if let Some(known) = known.as_mut().filter(|it| it.is_late(&header, arrival.now)) {
            decrypt(&derive(), &header, &mut packet)?;
            known.recent.mark(arrival.now, header.boot, header.counter);
        } else {
            let renewed = known.as_ref().is_some_and(|it| epoch::is_renewal(it.boot, header.boot));
            let holds = |known: &Sender<C>| self.id_owners.holds(from, &known.last, &arrival);
            let taken = !renewed && known.as_ref().is_some_and(|known| holds(known));
            if let Some(known) = known.as_mut().filter(|known| header.boot < known.boot && !taken) {
                if renewed && self.redundant && arrival.now.since(known.last.now) < MAX_LINK_SKEW {
                    return Err(SealError::RedundantCopy { sender: from });
                }
                let old =
                    SealError::OldBoot { sender: from, boot: header.boot, newest: known.boot };
                let answer = known.read_refused(&header, &mut packet, &self.own, derive);
                self.next_key_seen |=
                    answer.is_none() && sealed_with_next_key(&self.keys, &header, packet, derive);
                return Err(answer.unwrap_or(old));
            }
            let cipher = derive();
            decrypt(&cipher, &header, &mut packet)?;
            let sender = Sender::new(cipher, &header, arrival);
            match known {
                _ if taken => return Err(SealError::IdTaken { sender: from }),
                Some(known) if renewed => known.renew(sender),
                Some(_) | None => self.remember(from, sender)?,
            }
        }
        packet.truncate(packet.len() - TAG);
        packet.advance(header::LEN);
        Ok(Opened { from, boot: header.boot, key: header.key, bytes: packet.freeze() })
    }

    /// Handles packets with the id of this node. Multicast loops back, and packets sent before a
    /// restart may arrive late. The same id from another address is reported, but only if the
    /// packet is authentic.
    fn open_own_id(&self, header: &Header, packet: &mut BytesMut, arrival: &Arrival) -> SealError {
        let here = arrival
            .source
            .is_some_and(|source| self.id_owners.is_expected_address(self.me, source));
        if self.own.has(header.boot) || here {
            return SealError::Loopback;
        }
        let Some(key) = find_key::<C>(&self.keys, header, self.me, packet) else {
            return SealError::UnknownKey { sender: header.sender, key: header.key };
        };
        let cipher: C = key.cipher(self.cluster, self.me, header.boot);
        match decrypt(&cipher, header, packet) {
            Ok(()) => SealError::DuplicateId { boot: header.boot },
            Err(forged) => forged,
        }
    }

    /// Stores a new sender, or a later start of a stored one.
    fn remember(&mut self, from: NodeId, sender: Sender<C>) -> Result<(), SealError> {
        if !self.senders.contains_key(&from) {
            if self.senders.len() >= MAX_SENDERS {
                return Err(SealError::TooManySenders { sender: from });
            }
            if self.id_owners.must_wait(from, &sender.last) {
                return Err(SealError::UnexpectedAddress { sender: from });
            }
        }
        self.senders.insert(from, Box::new(sender));
        Ok(())
    }
}

/// The key that a packet was encrypted with, if it is authentic.
fn find_key<'k, C: Cipher>(
    keys: &'k Keyring,
    header: &Header,
    from: NodeId,
    packet: &[u8],
) -> Option<&'k ClusterKey> {
    keys.find(header.key, |key| {
        let cipher: C = key.cipher(header.cluster, from, header.boot);
        decrypt(&cipher, header, &mut packet.to_vec()).is_ok()
    })
}

/// Whether a packet is authentic and was encrypted with the next key, regardless of its age.
fn sealed_with_next_key<C: Cipher>(
    keys: &Keyring,
    header: &Header,
    mut packet: BytesMut,
    derive: impl FnOnce() -> C,
) -> bool {
    let names_next = keys.next().is_some_and(|next| next.id() == header.key);
    names_next && decrypt(&derive(), header, &mut packet).is_ok()
}

/// Decrypts the content of a packet in place. The content is undefined if the packet is forged.
fn decrypt(cipher: &impl Cipher, header: &Header, packet: &mut [u8]) -> Result<(), SealError> {
    let forged = SealError::Forged { sender: header.sender };
    let (clear, sealed) = packet.split_at_mut_checked(header::LEN).ok_or(forged)?;
    cipher.decrypt(header.nonce(), clear, sealed).then_some(()).ok_or(forged)
}

#[cfg(test)]
mod tests;
