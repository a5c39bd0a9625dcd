//! Cluster keys, and their replacement at runtime.
//!
//! A key that can only be changed by stopping the cluster is never changed. Packets contain the
//! number of their key, so a forged packet costs one decryption attempt and not one per key. Two
//! keys with the same number are therefore rejected. Debug output never contains secrets.

use core::fmt;

use hkdf::Hkdf;
use sha2::Sha256;
use thiserror::Error;
use zeroize::{Zeroize, Zeroizing};

use super::cipher::Cipher;
use crate::ids::NodeId;

/// Secret that all nodes of the cluster share. Packet keys are derived from it.
#[derive(Clone)]
pub struct ClusterKey {
    secret: Zeroizing<[u8; 32]>,
    id: KeyId,
}

/// Identifies a key of a [`Keyring`].
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct KeyId {
    /// The number in packets. It is derived from the key, so two keys may have the same one.
    pub(super) number: u8,
    /// Distinguishes two such keys on this node.
    is_twin: bool,
}

impl KeyId {
    pub(super) const fn new(number: u8) -> Self {
        Self { number, is_twin: false }
    }
}

impl fmt::Display for KeyId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:02x}", self.number)
    }
}

impl ClusterKey {
    /// Derives a key from a secret of any length (HKDF extract, RFC 5869 §2.2); `None` if it is
    /// empty. The key is only as strong as the secret. The cluster name, which CMAN uses by
    /// default, is not secret.
    #[must_use]
    pub fn new(secret: &[u8]) -> Option<Self> {
        if secret.is_empty() {
            return None;
        }
        let (mut extracted, _) = Hkdf::<Sha256>::extract(Some(b"totem cluster key"), secret);
        let secret = Zeroizing::new(extracted.into());
        extracted.as_mut_slice().zeroize();
        let mut id = [0];
        expand(&secret, &[b"totem key id"], &mut id);
        Some(Self { secret, id: KeyId::new(id[0]) })
    }

    /// Number of the key in packets.
    #[must_use]
    pub const fn id(&self) -> KeyId {
        self.id
    }

    /// Fingerprint for comparing keys between nodes (HKDF expand). It reveals nothing about the
    /// key, and differs for each purpose `of`.
    #[must_use]
    pub fn mark(&self, cluster: u32, of: u64) -> u64 {
        let mut mark = [0; 8];
        let info: [&[u8]; 3] = [b"totem key mark", &cluster.to_be_bytes(), &of.to_be_bytes()];
        expand(&self.secret, &info, &mut mark);
        u64::from_be_bytes(mark)
    }

    /// Derives the packet cipher for one sender and epoch (HKDF expand, RFC 5869 §2.3). The cluster
    /// id is included, so that clusters with the same secret do not share nonces.
    pub(super) fn cipher<C: Cipher>(&self, cluster: u32, sender: NodeId, boot: u64) -> C {
        let info: [&[u8]; 4] = [
            b"totem packet key",
            &cluster.to_be_bytes(),
            &sender.get().to_be_bytes(),
            &boot.to_be_bytes(),
        ];
        let mut key = Zeroizing::new([0; 32]);
        expand(&self.secret, &info, &mut *key);
        C::new(&key)
    }
}

/// Compares the secrets.
impl PartialEq for ClusterKey {
    fn eq(&self, other: &Self) -> bool {
        *self.secret == *other.secret
    }
}

impl Eq for ClusterKey {}

impl fmt::Debug for ClusterKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ClusterKey(hidden)")
    }
}

/// HKDF expand (RFC 5869 §2.3), limited to the size of one hash.
fn expand(secret: &[u8; 32], info: &[&[u8]], out: &mut [u8]) {
    Hkdf::<Sha256>::from_prk(secret)
        .expect("the extracted key has the length of a hash")
        .expand_multi_info(info, out)
        .expect("the output is no longer than one hash");
}

/// The keys of a node: the current one, and at most one other. To change the key of a cluster,
/// every node first accepts the next key, then encrypts with it, and removes the old one when all
/// others have switched. So all nodes can decrypt each other's packets at any time.
#[derive(Clone, Debug)]
pub struct Keyring {
    current: ClusterKey,
    second: Option<(Role, ClusterKey)>,
}

/// Purpose of the second key.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Role {
    /// The next key of the cluster.
    Next,
    /// Other nodes may still use it.
    Old,
}

/// Reason why a key cannot be the next one.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Error)]
pub enum KeyError {
    /// The key is already in use.
    #[error("it is the key in use")]
    InUse,
    /// The previous change of the key is not complete.
    #[error("some nodes may still seal with the key before the one in use; try again in a moment")]
    Changing,
    /// A configuration names a current key that is not the next key of this node.
    #[error("it is neither the key in use nor the next one; name it as the next one first")]
    Unknown,
}

/// Step that applies the keys of a configuration.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum KeyChange {
    /// No change. This node may already have switched to the next key.
    Nothing,
    /// Accept the next key.
    Learn,
    /// Remove the next key.
    Unlearn,
    /// Encrypt with the next key.
    Activate,
}

impl Keyring {
    /// Starts with one key.
    #[must_use]
    pub const fn new(current: ClusterKey) -> Self {
        Self { current, second: None }
    }

    /// Starts with a key and the next one, if that is another key.
    #[must_use]
    pub fn with_next(current: ClusterKey, next: Option<ClusterKey>) -> Self {
        let mut keys = Self::new(current);
        // The only possible error is that the key is in use.
        let _ = next.map(|next| keys.learn(next));
        keys
    }

    /// The key for encryption.
    #[must_use]
    pub const fn current(&self) -> &ClusterKey {
        &self.current
    }

    /// The next key, if there is one.
    #[must_use]
    pub const fn next(&self) -> Option<&ClusterKey> {
        match &self.second {
            Some((Role::Next, key)) => Some(key),
            Some((Role::Old, _)) | None => None,
        }
    }

    /// The previous key, while other nodes may still use it.
    #[must_use]
    pub const fn old(&self) -> Option<&ClusterKey> {
        match &self.second {
            Some((Role::Old, key)) => Some(key),
            Some((Role::Next, _)) | None => None,
        }
    }

    /// Checks whether a key can be the next one.
    ///
    /// # Errors
    /// The reason why it cannot.
    pub fn accepts(&self, next: &ClusterKey) -> Result<(), KeyError> {
        if *next == self.current {
            return Err(KeyError::InUse);
        }
        if self.old().is_some_and(|old| old != next) { Err(KeyError::Changing) } else { Ok(()) }
    }

    /// Determines the step that applies the keys of a configuration.
    ///
    /// # Errors
    /// The change would disconnect this node or others.
    pub fn change(
        &self,
        current: &ClusterKey,
        next: Option<&ClusterKey>,
    ) -> Result<KeyChange, KeyError> {
        if *current == self.current {
            return match next {
                None if self.next().is_some() => Ok(KeyChange::Unlearn),
                None => Ok(KeyChange::Nothing),
                Some(next) if self.next() == Some(next) => Ok(KeyChange::Nothing),
                Some(next) => self.accepts(next).map(|()| KeyChange::Learn),
            };
        }
        if self.next() == Some(current) {
            return if next.is_some() { Err(KeyError::Changing) } else { Ok(KeyChange::Activate) };
        }
        // This node has already followed others to the next key.
        let ahead = self.old() == Some(current) && next == Some(&self.current);
        if ahead { Ok(KeyChange::Nothing) } else { Err(KeyError::Unknown) }
    }

    /// Accepts another key. It replaces a previous next key. The old key can become the next one
    /// again.
    ///
    /// # Errors
    /// As for [`Keyring::accepts`]. Nothing was changed.
    pub(super) fn learn(&mut self, mut next: ClusterKey) -> Result<(), KeyError> {
        self.accepts(&next)?;
        next.id.is_twin = next.id.number == self.current.id.number && !self.current.id.is_twin;
        self.second = Some((Role::Next, next));
        Ok(())
    }

    /// Makes the next key the current one. Returns `false` if there is none.
    pub(super) fn activate(&mut self) -> bool {
        match self.second.take() {
            Some((Role::Next, next)) => {
                let old = core::mem::replace(&mut self.current, next);
                self.second = Some((Role::Old, old));
                true
            }
            other => {
                self.second = other;
                false
            }
        }
    }

    /// Removes all keys except the current one.
    pub(super) fn forget(&mut self) {
        self.second = None;
    }

    /// Finds the key of a packet by its number. If both keys have that number, `decrypts` is asked
    /// about the second one.
    pub(super) fn find(
        &self,
        id: KeyId,
        decrypts: impl FnOnce(&ClusterKey) -> bool,
    ) -> Option<&ClusterKey> {
        let fits = |key: &&ClusterKey| key.id.number == id.number;
        let current = Some(&self.current).filter(fits);
        let second = self.second.as_ref().map(|(_, key)| key).filter(fits);
        second.filter(|key| current.is_none() || decrypts(key)).or(current)
    }
}
