//! What identifies a cluster: its name, its random [`Uuid`], and the cluster id, multicast address
//! and default key that are derived from the name.
//!
//! All nodes must compute identical values: nodes with different multicast addresses never find
//! each other. The formulas are therefore exactly those of CMAN.

use core::fmt;
use core::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use core::str::FromStr;

use super::reader::Reader;
use crate::error::{Fault, quoted};
use crate::tree::Handle;

/// Maximum length of a cluster name in bytes. CMAN's packets have a field of 16 bytes with a
/// terminating zero.
pub const MAX_CLUSTER_NAME_LEN: usize = 15;

/// Maximum length of a cluster name in a `corosync.conf` in bytes.
const MAX_COROSYNC_NAME_LEN: usize = 255;

/// The attribute of `cluster` with its [`Uuid`].
pub const UUID: &str = "uuid";

/// The random id that `cluster setup` gives a cluster. Stored state names it, so that clusters with
/// the same name are distinguished. The text form is 32 hexadecimal digits, not all zero.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct Uuid(pub u128);

/// A text is not a [`Uuid`].
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error("32 hexadecimal digits, not all zero")]
pub struct UuidError;

impl fmt::Display for Uuid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:032x}", self.0)
    }
}

impl FromStr for Uuid {
    type Err = UuidError;

    fn from_str(text: &str) -> Result<Self, UuidError> {
        let is_hex = text.len() == 32 && text.bytes().all(|it| it.is_ascii_hexdigit());
        let number = u128::from_str_radix(text, 16).ok().filter(|it| is_hex && *it != 0);
        number.map(Self).ok_or(UuidError)
    }
}

/// CMAN's default hash: doubles the sum and adds each byte as a signed number. The result is the
/// low 16 bits, such as 46516 for `iscsicluster`.
#[must_use]
pub fn shift_hash(name: &str) -> u16 {
    let step = |sum: i32, byte: &u8| {
        sum.wrapping_shl(1).wrapping_add(i32::from(i8::from_ne_bytes([*byte])))
    };
    let sum = name.as_bytes().iter().fold(0_i32, step);
    low_half(u32::from_ne_bytes(sum.to_ne_bytes()))
}

/// FNV-1a with 32 bits, folded to 16 bits (`hash_cluster_id`).
#[must_use]
pub fn fnv_hash(name: &str) -> u16 {
    let step = |hash: u32, byte: &u8| (hash ^ u32::from(*byte)).wrapping_mul(0x0100_0193);
    let hash = name.as_bytes().iter().fold(0x811c_9dc5, step);
    low_half(hash >> 16) ^ low_half(hash)
}

/// The multicast address of a cluster, in the address family of `address`. As in CMAN, the last
/// byte of the IPv4 address is the id modulo 255, not its low byte.
#[must_use]
pub fn group(id: u16, address: IpAddr) -> IpAddr {
    match address {
        IpAddr::V4(_) => {
            let [high, _] = id.to_be_bytes();
            let [_, low] = (id % 255).to_be_bytes();
            Ipv4Addr::new(239, 192, high, low).into()
        }
        IpAddr::V6(_) => Ipv6Addr::new(0xff15, 0, 0, 0, 0, 0, 0, id).into(),
    }
}

/// The key of a cluster without a configured one: its name, padded with 1 to 4 zeros to a multiple
/// of four bytes. It separates clusters, but is not secret.
#[must_use]
pub fn name_key(name: &str) -> Vec<u8> {
    let mut key = name.as_bytes().to_vec();
    key.resize((key.len() + 4) & !3, 0);
    key
}

fn low_half(number: u32) -> u16 {
    let [_, _, high, low] = number.to_be_bytes();
    u16::from_be_bytes([high, low])
}

pub(super) fn name(reader: &mut Reader<'_>, cluster: Handle) -> String {
    let is_corosync = reader.tree().original().is_some();
    let max = if is_corosync { MAX_COROSYNC_NAME_LEN } else { MAX_CLUSTER_NAME_LEN };
    let expected = format!("1 to {max} bytes");
    let Some(name) = reader.text(Some(cluster), "name") else {
        let fault = Fault::new("Can't find cluster name in CCS: there is no name");
        reader.error(Some(cluster), Some("name"), fault.expected(expected));
        return String::new();
    };
    if is_corosync && name.len() > MAX_CLUSTER_NAME_LEN {
        if name.len() > max {
            let what = format!("the name has {} bytes", name.len());
            reader.error(Some(cluster), Some("name"), Fault::new(what).expected(expected));
        }
        return name;
    }
    if let Err(why) = check_cluster_name(&name) {
        reader.error(Some(cluster), Some("name"), Fault::new(why.to_string()).expected(expected));
    }
    name
}

/// Why a text is not a cluster name.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum ClusterNameError {
    /// The name has more than [`MAX_CLUSTER_NAME_LEN`] bytes.
    #[error(
        "Invalid cluster name. It must be 15 characters or fewer: {} has {} bytes",
        quoted(.0),
        String::len(.0)
    )]
    TooLong(String),
    /// The name is empty or contains a control character.
    #[error("Invalid cluster name: {}", quoted(.0))]
    Unprintable(String),
}

/// Checks the length and the characters of a cluster name.
///
/// # Errors
/// The reason why the name is invalid.
pub fn check_cluster_name(name: &str) -> Result<(), ClusterNameError> {
    if name.len() > MAX_CLUSTER_NAME_LEN {
        return Err(ClusterNameError::TooLong(name.to_owned()));
    }
    if name.is_empty() || name.contains(|c: char| c.is_control()) {
        return Err(ClusterNameError::Unprintable(name.to_owned()));
    }
    Ok(())
}

pub(super) fn id(reader: &mut Reader<'_>, cman: Option<Handle>, name: &str) -> u16 {
    let configured = reader.number(cman, "cluster_id", 0..=u32::from(u16::MAX));
    if let Some(id) = configured.and_then(|id| u16::try_from(id).ok()).filter(|id| *id != 0) {
        return id;
    }
    // During an upgrade, the nodes with the old release still use the default hash.
    let hash = starts_with_yes(reader, cman, "hash_cluster_id")
        && !starts_with_yes(reader, cman, "upgrading");
    if hash { fnv_hash(name) } else { shift_hash(name) }
}

/// The `cluster_uuid` of a `corosync.conf` is not read: `pcs` replaces it in a running cluster.
pub(super) fn uuid(reader: &mut Reader<'_>, cluster: Handle) -> Option<Uuid> {
    let text = reader.text(Some(cluster), UUID)?;
    let uuid = text.parse::<Uuid>();
    if let Err(why) = uuid {
        reader.error(Some(cluster), Some(UUID), Fault::value(&text, why.to_string()));
    }
    uuid.ok()
}

pub(super) fn config_version(reader: &mut Reader<'_>, cluster: Handle) -> u32 {
    let key = "config_version";
    if reader.text(Some(cluster), key).is_none() {
        let fault = Fault::new("there is no config_version").expected("a number from 1");
        reader.error(Some(cluster), Some(key), fault);
    }
    // CMAN reports the version as a signed number, and 0 if it is missing. Corosync needs no
    // version.
    let is_corosync = reader.tree().original().is_some();
    let range = if is_corosync { 0..=u32::MAX } else { 1..=i32::MAX.unsigned_abs() };
    reader.number(Some(cluster), key, range).unwrap_or_default()
}

/// Like CMAN, accepts every text that starts with "yes" or "on" in any case.
pub(super) fn starts_with_yes(reader: &Reader<'_>, section: Option<Handle>, key: &str) -> bool {
    let text = reader.text(section, key).unwrap_or_default().to_ascii_lowercase();
    text.starts_with("yes") || text.starts_with("on")
}

#[cfg(test)]
mod tests;
