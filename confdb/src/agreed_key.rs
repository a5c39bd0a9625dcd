//! The key that the nodes agree on if the configuration names none, as each node stores it. The
//! daemon writes the file, and the witness signs its record with the keys in it.
//!
//! The file has one item in each line. Names and secrets are hexadecimal, and `-` is an empty list.
//!
//! ```text
//! cluster NAME
//! current SECRET random|authkey secret|exposed HOLDERS JOINED
//! next SECRET random|authkey secret|exposed HOLDERS JOINED
//! earlier SECRET
//! sha256 DIGEST
//! ```

use std::collections::BTreeSet;
use std::fmt;

use sha2::{Digest, Sha256};

/// Name of the file in the state directory.
pub const FILE: &str = "agreed_key";

/// Maximum length of the file in bytes.
pub const MAX_LEN: usize = 64 << 10;

/// Maximum number of earlier keys that a node stores.
pub const MAX_EARLIER: usize = 8;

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

    fn decode(hex: &str) -> Option<Self> {
        Self::new(const_hex::decode(hex).ok()?)
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Secret(hidden)")
    }
}

/// A key, and the nodes that have it. The lists only grow, so nodes merge them by their union.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct AgreedKey {
    pub secret: Secret,
    /// The secret is that of Corosync's `authkey`, which only the administrator changes.
    pub is_authkey: bool,
    /// The host of a node that is still configured was replaced, and may have the key.
    pub is_exposed: bool,
    /// Nodes that may have the key.
    pub holders: Ids,
    /// Nodes that have used it in a ring. Empty if this node has not met the others yet.
    pub joined: Ids,
}

impl AgreedKey {
    /// A key whose holders are not known yet.
    #[must_use]
    pub const fn new(secret: Secret, is_authkey: bool) -> Self {
        Self { secret, is_authkey, is_exposed: false, holders: Ids::new(), joined: Ids::new() }
    }

    fn encode(&self) -> String {
        let secret = const_hex::encode(self.secret.bytes());
        let origin = if self.is_authkey { "authkey" } else { "random" };
        let state = if self.is_exposed { "exposed" } else { "secret" };
        let [holders, joined] = [&self.holders, &self.joined].map(encode_ids);
        format!("{secret} {origin} {state} {holders} {joined}")
    }

    fn decode(text: &str) -> Option<Self> {
        let words: Vec<&str> = text.split(' ').collect();
        let [
            secret,
            origin @ ("random" | "authkey"),
            state @ ("secret" | "exposed"),
            holders,
            joined,
        ] = words[..]
        else {
            return None;
        };
        Some(Self {
            secret: Secret::decode(secret)?,
            is_authkey: origin == "authkey",
            is_exposed: state == "exposed",
            holders: decode_ids(holders)?,
            joined: decode_ids(joined)?,
        })
    }
}

fn encode_ids(ids: &Ids) -> String {
    if ids.is_empty() {
        "-".to_owned()
    } else {
        Vec::from_iter(ids.iter().map(u32::to_string)).join(",")
    }
}

fn decode_ids(text: &str) -> Option<Ids> {
    if text == "-" {
        return Some(Ids::new());
    }
    let ids: Ids = text.split(',').map(|id| id.parse().ok()).collect::<Option<_>>()?;
    (ids.len() <= MAX_IDS).then_some(ids)
}

/// The keys of one node.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct KeyRecord {
    /// Name of the cluster.
    pub cluster: String,
    /// `None` while the node uses the key that is derived from that name.
    pub current: Option<AgreedKey>,
    /// A key that other nodes may use already.
    pub next: Option<AgreedKey>,
    /// Keys that the cluster has replaced, newest first. They identify a host that returns.
    pub earlier: Vec<Secret>,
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
        lines.extend(self.current.iter().map(|key| format!("current {}\n", key.encode())));
        lines.extend(self.next.iter().map(|key| format!("next {}\n", key.encode())));
        let earlier = self.earlier.iter().map(|secret| const_hex::encode(secret.bytes()));
        lines.extend(earlier.map(|secret| format!("earlier {secret}\n")));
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
        let (holders, joined) = ([1, 2, u32::MAX].into(), [2].into());
        let current =
            AgreedKey { holders, joined, is_exposed: true, ..AgreedKey::new(secret(1), false) };
        let record = KeyRecord {
            cluster: "a b\n".to_owned(),
            current: Some(current),
            next: Some(AgreedKey::new(secret(2), true)),
            earlier: vec![secret(3), secret(4)],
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
