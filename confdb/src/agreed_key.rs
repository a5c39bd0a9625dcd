//! The key that the nodes agree on if the configuration names none, as each node stores it. The
//! daemon writes the file, and the witness signs its record with the keys in it.
//!
//! The file has one item in each line. Names, secrets and fingerprints are hexadecimal.
//!
//! ```text
//! cluster NAME
//! identity SECRET
//! own SEAT
//! current SECRET random|authkey GENERATION
//! next SECRET random|authkey GENERATION
//! earlier SECRET
//! version NUMBER
//! era NUMBER REVOCATIONS
//! seat SEAT NODE ERA EPOCH dropped MARK|vacant|held HOST
//! sha256 DIGEST
//! ```

mod roster;

use std::collections::BTreeSet;
use std::fmt;

use sha2::{Digest, Sha256};

pub use self::roster::{HostId, MAX_DROPPED, Roster, SeatId, Tenancy};

/// Name of the file in the state directory.
pub const FILE: &str = "agreed_key";

/// Maximum length of the file in bytes.
pub const MAX_LEN: usize = 64 << 10;

/// Maximum number of earlier keys that a node stores.
pub const MAX_EARLIER: usize = 32;

/// Maximum number of ids in a list: twice the size of a ring.
pub const MAX_IDS: usize = 256;

/// Maximum length of a secret in bytes, which is that of a key file.
const MAX_SECRET_LEN: usize = 128;

/// Ids of nodes.
pub type Ids = BTreeSet<u32>;

/// The bytes that a key is derived from. Debug output hides them.
#[derive(Clone, PartialEq, Eq)]
pub struct Secret(Vec<u8>);

impl Secret {
    /// `None` if there are no bytes, or more than a key file has.
    #[must_use]
    pub fn new(bytes: Vec<u8>) -> Option<Self> {
        (1..=MAX_SECRET_LEN).contains(&bytes.len()).then_some(Self(bytes))
    }

    #[must_use]
    pub fn bytes(&self) -> &[u8] {
        &self.0
    }

    fn encode(&self) -> String {
        const_hex::encode(&self.0)
    }

    fn decode(hex: &str) -> Option<Self> {
        Self::new(const_hex::decode(hex).ok()?)
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Secret(hidden)")
    }
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct AgreedKey {
    pub secret: Secret,
    /// The secret is that of Corosync's `authkey`, which only the administrator changes.
    pub is_authkey: bool,
    /// A later key has a higher one. For a random key, it is the [`Roster::generation`] at its
    /// creation.
    pub generation: u64,
}

impl AgreedKey {
    fn encode(&self) -> String {
        let origin = if self.is_authkey { "authkey" } else { "random" };
        format!("{} {origin} {}", self.secret.encode(), self.generation)
    }

    fn decode(text: &str) -> Option<Self> {
        let words: Vec<&str> = text.split(' ').collect();
        let [secret, origin @ ("random" | "authkey"), generation] = words[..] else { return None };
        let (secret, generation) = (Secret::decode(secret)?, generation.parse().ok()?);
        Some(Self { secret, is_authkey: origin == "authkey", generation })
    }
}

/// The keys of one node.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct KeyRecord {
    /// Name of the cluster.
    pub cluster: String,
    /// The private key of this host, which never leaves it.
    pub identity: Option<Secret>,
    /// The seat of the node that this host has started as.
    pub own: SeatId,
    /// `None` while the node uses the key that is derived from that name.
    pub current: Option<AgreedKey>,
    /// A key that other nodes may use already.
    pub next: Option<AgreedKey>,
    /// Keys that the cluster has replaced, newest first. With them, this node proves
    /// itself to a host that returns, and does not know it.
    pub earlier: Vec<Secret>,
    pub roster: Roster,
}

impl KeyRecord {
    /// The record of a node that has no key yet.
    #[must_use]
    pub fn new(cluster: &str) -> Self {
        Self { cluster: cluster.to_owned(), ..Self::default() }
    }

    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let mut lines = vec![format!("cluster {}\n", const_hex::encode(&self.cluster))];
        lines.extend(self.identity.iter().map(|it| format!("identity {}\n", it.encode())));
        lines.push(format!("own {:x}\n", self.own.0));
        lines.extend(self.current.iter().map(|key| format!("current {}\n", key.encode())));
        lines.extend(self.next.iter().map(|key| format!("next {}\n", key.encode())));
        lines.extend(self.earlier.iter().map(|it| format!("earlier {}\n", it.encode())));
        lines.extend(self.roster.encode());
        with_checksum(&lines.concat())
    }

    /// `None` if the content is damaged.
    #[must_use]
    pub fn decode(content: &[u8]) -> Option<Self> {
        let (items, _) = str::from_utf8(content).ok()?.rsplit_once("sha256 ")?;
        if content.len() > MAX_LEN || with_checksum(items) != content {
            return None;
        }
        let mut record = Self::default();
        for line in items.lines() {
            match line.split_once(' ')? {
                ("cluster", name) => {
                    record.cluster = String::from_utf8(const_hex::decode(name).ok()?).ok()?;
                }
                ("identity", secret) => record.identity = Some(Secret::decode(secret)?),
                ("own", seat) => record.own = SeatId(u64::from_str_radix(seat, 16).ok()?),
                ("era", era) => record.roster.decode_era(era)?,
                ("version", number) => record.roster.version = number.parse().ok()?,
                ("seat", seat) => record.roster.decode_seat(seat)?,
                ("current", key) => record.current = Some(AgreedKey::decode(key)?),
                ("next", key) => record.next = Some(AgreedKey::decode(key)?),
                ("earlier", secret) => record.earlier.push(Secret::decode(secret)?),
                (_, _) => return None,
            }
        }
        (record.earlier.len() <= MAX_EARLIER).then_some(record)
    }
}

/// The content of a file with these lines.
#[doc(hidden)]
#[must_use]
pub fn with_checksum(items: &str) -> Vec<u8> {
    format!("{items}sha256 {}\n", const_hex::encode(Sha256::digest(items))).into_bytes()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_record_is_read_back_unless_a_byte_is_changed_or_lost() {
        let secret = |byte| Secret::new(vec![byte; 32]).unwrap();
        let mut roster = Roster::default();
        roster.version = 9;
        roster.advance(SeatId(1), 1, Tenancy::Held(HostId(u128::MAX)));
        for name in (10..).take(MAX_DROPPED + 1) {
            roster.revoke(SeatId(name), 2, Tenancy::Dropped { mark: 1 });
        }
        roster.forget_dropped(2);
        roster.advance(SeatId(2), 2, Tenancy::Vacant);
        roster.revoke(SeatId(u64::MAX), u32::MAX, Tenancy::Dropped { mark: 3 });
        let record = KeyRecord {
            cluster: "a b\n".to_owned(),
            identity: Some(secret(5)),
            own: SeatId(0xab),
            current: Some(AgreedKey { secret: secret(1), is_authkey: false, generation: 1 }),
            next: Some(AgreedKey { secret: secret(2), is_authkey: true, generation: 2 }),
            earlier: vec![secret(3), secret(4)],
            roster,
        };
        let content = record.encode();
        assert_eq!(KeyRecord::decode(&content), Some(record));
        for at in 0..content.len() {
            let mut changed = content.clone();
            changed[at] ^= 1;
            assert_eq!([&changed, &content[..at]].map(KeyRecord::decode), [None, None]);
        }
    }
}
