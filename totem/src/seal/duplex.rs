//! Encryption and decryption with common keys, and the change of the cluster key.
//!
//! All nodes must accept the next key before the first one uses it. So a packet encrypted with the
//! next key shows that the change has been decided, and the receiver switches as well. This also
//! helps a node that was down during the decision.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::net::IpAddr;

use bytes::{Bytes, BytesMut};

use super::cipher::{Cipher, Portable};
use super::epoch::{self, EpochSignal};
use super::header::Header;
use super::{
    Arrival, ClusterKey, KeyChange, KeyError, Keyring, Opened, Opener, Refusals, SealError, Sealer,
    Unsealable,
};
use crate::ids::NodeId;
use crate::instant::Instant;
use crate::node_set::NodeSet;
use crate::planted::Plant;
use crate::wire::{Packet, Signal};

/// Encrypts packets of this node and decrypts those of others.
#[derive(Debug)]
pub struct Seal<C = Portable> {
    sealer: Sealer<C>,
    opener: Opener<C>,
}

impl Seal {
    /// Starts with the epoch `boot` of node `me`, which must never have been used before.
    #[must_use]
    pub fn new(key: ClusterKey, cluster: u32, me: NodeId, boot: u64) -> Self {
        Self::with_cipher(key, cluster, me, boot)
    }
}

impl<C: Cipher> Seal<C> {
    /// The same with another implementation of the cipher.
    #[must_use]
    pub fn with_cipher(key: ClusterKey, cluster: u32, me: NodeId, boot: u64) -> Self {
        let sealer = Sealer::with_cipher(&key, cluster, me, boot);
        Self { sealer, opener: Opener::with_cipher(key, cluster, me, boot) }
    }

    /// The same with a planted bug; see [`Opener::with_planted`].
    #[must_use]
    pub fn with_planted(self, plant: Plant) -> Self {
        Self { opener: self.opener.with_planted(plant), ..self }
    }

    /// Encrypts a packet, see [`Sealer::seal`].
    ///
    /// # Errors
    /// As for [`Sealer::seal`].
    pub fn seal(&mut self, plain: &[u8], out: &mut BytesMut) -> Result<(), Unsealable> {
        self.sealer.seal(plain, out)
    }

    /// Decrypts a packet, see [`Opener::open`]. Switches to the next key if the sender has done so.
    ///
    /// # Errors
    /// As for [`Opener::open`].
    pub fn open(&mut self, packet: BytesMut) -> Result<Opened, SealError> {
        self.open_at(packet, Arrival::default())
    }

    /// The same with the time and source of the packet, see [`Opener::open_at`].
    ///
    /// # Errors
    /// As for [`Opener::open_at`]. Also returns [`SealError::RestartRequested`] for packets that
    /// are otherwise valid.
    pub fn open_at(&mut self, packet: BytesMut, arrival: Arrival) -> Result<Opened, SealError> {
        let opened = self.opener.open_at(packet, arrival);
        if core::mem::take(&mut self.opener.next_key_seen) {
            // The sender may have only the next key, and could not decrypt a challenge with the old
            // one.
            self.activate();
        }
        let opened = opened?;
        if self.opener.keys().next().is_some_and(|next| next.id() == opened.key) {
            self.activate();
        }
        let signal = epoch::signal(&opened.bytes);
        match signal.and_then(|signal| epoch::read(signal, &self.opener.own)) {
            Some(EpochSignal::Restart(above)) => {
                Err(SealError::RestartRequested { sender: opened.from, above })
            }
            // The ring answers it like any other probe.
            Some(EpochSignal::Challenge(_)) | None => Ok(opened),
        }
    }

    /// Creates the reply to a rejected packet, if one is needed. A sender that may be stale first
    /// gets a challenge with `random` bits, and after its answer a restart request. A challenge of
    /// another node is answered.
    pub fn reply(&mut self, now: Instant, refused: &SealError, random: u64) -> Option<Bytes> {
        let mut challenge = |sender, boot: Option<u64>| {
            let known = self.opener.senders.get_mut(&sender)?;
            let challenge = known.challenge(now, boot.unwrap_or(known.boot), random)?;
            Some(Packet::Signal(challenge).encode())
        };
        match *refused {
            SealError::Replayed { sender, .. } => challenge(sender, None),
            SealError::OldBoot { sender, boot, .. } => challenge(sender, Some(boot)),
            SealError::StaleSender { boot, newest, .. } => {
                Some(epoch::restart_request(boot, newest))
            }
            SealError::Challenge { number, .. } => {
                Some(Packet::Signal(Signal::Answer(number)).encode())
            }
            SealError::Truncated { .. }
            | SealError::NotOurs { .. }
            | SealError::ForeignCluster(_)
            | SealError::UnknownKey { .. }
            | SealError::Forged { .. }
            | SealError::RestartRequested { .. }
            | SealError::IdTaken { .. }
            | SealError::UnexpectedAddress { .. }
            | SealError::RedundantCopy { .. }
            | SealError::Loopback
            | SealError::DuplicateId { .. }
            | SealError::TooManySenders { .. } => None,
        }
    }

    /// Adopts the cluster id of a packet, if the packet is authentic under the current key and
    /// comes from an expected address of its sender. Returns the new id. This lets a node join a
    /// cluster that was renamed while it ran.
    pub fn follow_cluster_id(&mut self, packet: &[u8], source: IpAddr) -> Option<u32> {
        let opener = &mut self.opener;
        let header = Header::decode(packet).ok().filter(|it| it.cluster != opener.cluster)?;
        let from = NodeId::new(header.sender).filter(|from| *from != opener.me)?;
        let key = opener.keys.current();
        if key.id().number != header.key.number
            || !opener.id_owners.is_expected_address(from, source)
        {
            return None;
        }
        let cipher: C = key.cipher(header.cluster, from, header.boot);
        super::decrypt(&cipher, &header, &mut packet.to_vec()).ok()?;
        (opener.cluster, self.sealer.next.cluster) = (header.cluster, header.cluster);
        // The replay windows stay. The counter continues, so no nonce repeats.
        opener.senders.values_mut().for_each(|sender| sender.ciphers.clear());
        self.sealer.rekey(key);
        Some(header.cluster)
    }

    /// Continues with another epoch, which must never have been used before.
    pub fn restart(&mut self, boot: u64) {
        self.sealer.restart(self.opener.keys.current(), boot);
        self.opener.own.restart(boot);
    }

    /// Renews the epoch, and thus key and nonces. Must be called with random bytes after each pause
    /// of the process. The reason is explained in [`epoch`].
    pub fn renew(&mut self, random: [u8; epoch::RENEWAL]) {
        let epoch = self.sealer.renew(self.opener.keys.current(), random);
        self.opener.own.renew(epoch);
    }

    /// See [`Opener::set_members`].
    pub fn set_members(&mut self, members: &NodeSet) {
        self.opener.set_members(members);
    }

    /// See [`Opener::set_addresses`].
    pub fn set_addresses(&mut self, addresses: BTreeMap<NodeId, Vec<IpAddr>>) {
        self.opener.set_addresses(addresses);
    }

    /// See [`Opener::expect_redundant`].
    pub const fn expect_redundant(&mut self, redundant: bool) {
        self.opener.expect_redundant(redundant);
    }

    /// The cluster keys of this node.
    #[must_use]
    pub const fn keys(&self) -> &Keyring {
        self.opener.keys()
    }

    /// Number of rejected packets by reason.
    #[must_use]
    pub const fn refused(&self) -> &Refusals {
        self.opener.refused()
    }

    /// Accepts packets with this key in addition to the current one.
    ///
    /// # Errors
    /// The key cannot be the next one. Nothing was changed.
    pub fn learn(&mut self, next: ClusterKey) -> Result<(), KeyError> {
        self.opener.learn(next)
    }

    /// Encrypts with the next key from now on. Returns `false` if there is none.
    pub fn activate(&mut self) -> bool {
        let Some(key) = self.opener.activate() else { return false };
        self.sealer.rekey(key);
        true
    }

    /// Applies the keys of a configuration: the current one and the next one.
    ///
    /// # Errors
    /// The change would disconnect this node or others. Nothing was changed.
    pub fn apply_keys(
        &mut self,
        current: &ClusterKey,
        next: Option<ClusterKey>,
    ) -> Result<(), KeyError> {
        match (self.keys().change(current, next.as_ref())?, next) {
            (KeyChange::Learn, Some(next)) => self.learn(next)?,
            (KeyChange::Unlearn, _) => self.unlearn(),
            (KeyChange::Activate, _) => drop(self.activate()),
            (KeyChange::Learn | KeyChange::Nothing, _) => {}
        }
        Ok(())
    }

    /// Uses these keys, whichever the node has had. After a switch to the next key, the old one
    /// stays until [`Seal::retire`] removes it, or until a further key needs its place.
    pub fn set_keys(&mut self, current: &ClusterKey, next: Option<&ClusterKey>) {
        if self.keys().next() == Some(current) {
            self.activate();
        } else if self.keys().current() != current {
            self.replace_second_key(current);
            self.activate();
            self.opener.forget();
        }
        match next.filter(|next| *next != current) {
            Some(next) if self.keys().next() == Some(next) => {}
            Some(next) => self.replace_second_key(next),
            None => self.unlearn(),
        }
    }

    fn replace_second_key(&mut self, next: &ClusterKey) {
        self.opener.forget();
        self.learn(next.clone()).expect("the keyring has only another key");
    }

    /// Removes the next key. An old key stays until [`Seal::retire`] removes it.
    pub fn unlearn(&mut self) {
        if self.keys().next().is_some() {
            self.opener.forget();
        }
    }

    /// Removes the old key if all `members` use the current one. Returns whether it did.
    pub fn retire(&mut self, members: &NodeSet) -> bool {
        self.opener.retire(members)
    }
}

#[cfg(test)]
mod tests;
