//! Names of keys, and the owner that follows from the prefix of a name. Keys owned by the
//! configuration or by the daemon are read-only for clients; the error message says where the value
//! can be changed instead. A few keys have side effects.

use confdb::Value;
use totem::NodeId;

use crate::api::map::{KeyRefused, MAX_NAME, MIN_NAME};

/// The only key of the configuration that clients may set: it turns debug logging on or off.
pub(crate) const DEBUG: &str = "logging.debug";

/// A client sets this key to 1 to end `wait_for_all`, whatever the configuration says.
const CANCEL_WAIT_FOR_ALL: &str = "quorum.cancel_wait_for_all";

/// Corosync's `qdevice_master_wins`: whether the partition that has the vote of the quorum device
/// is quorate regardless of its size. The program of the quorum device sets it.
pub(super) const DEVICE_WINS: &str = "runtime.votequorum.qdevice_master_wins";

/// `fenced` sets this prefix and an id to the ring sequence number with which it has lost that
/// node, once the node is proven to have stopped. The key is not stored.
const FENCED: &str = "runtime.fenced.";

/// Effect of a key on the vote counter.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum VoteEffect {
    /// Stop waiting for all nodes, if true.
    Unblock(bool),
    /// The new value of `DEVICE_WINS`.
    DeviceWins(bool),
    /// A key below `FENCED` was set.
    Fenced { node: NodeId, generation: u64 },
}

/// The effect of setting `key` to `value` on the vote counter, if it has one.
pub(crate) fn vote_effect(key: &str, value: &Value) -> Option<VoteEffect> {
    if let (Some(id), &Value::U64(generation)) = (key.strip_prefix(FENCED), value) {
        return Some(VoteEffect::Fenced { node: NodeId::new(id.parse().ok()?)?, generation });
    }
    let Value::U8(number) = *value else { return None };
    match key {
        CANCEL_WAIT_FOR_ALL => Some(VoteEffect::Unblock(number > 0)),
        DEVICE_WINS => Some(VoteEffect::DeviceWins(number > 0)),
        _ => None,
    }
}

/// Prefix of keys that give permission to a user id.
pub(super) const USERS: &str = "uidgid.uid.";
/// Prefix of keys that give permission to a group id.
pub(super) const GROUPS: &str = "uidgid.gid.";
/// The same for user ids from the configuration. Read-only for clients.
pub(super) const CONFIGURED_USERS: &str = "uidgid.config.uid.";
/// The same for group ids from the configuration. Read-only for clients.
pub(super) const CONFIGURED_GROUPS: &str = "uidgid.config.gid.";

/// Prefixes of keys that reflect the configuration.
const CONFIGURATION: [&str; 5] = ["logging.", "nodelist.", "quorum.", "totem.", "uidgid.config."];

/// Prefixes of keys that reflect the state of the daemon and of the cluster.
const RUNNING: [&str; 5] = ["config.", "internal_configuration.", "runtime.", "stats.", "system."];

/// Owner of a read-only key.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Owner {
    /// The key reflects the configuration.
    Configuration,
    /// The key reflects the state of the daemon or of the cluster.
    Running,
}

/// Whether this is a valid name for a key.
#[must_use]
pub fn is_name(name: &str) -> bool {
    let fits = |byte: u8| byte.is_ascii_alphanumeric() || b"._-/:".contains(&byte);
    (MIN_NAME..=MAX_NAME).contains(&name.len()) && name.bytes().all(fits)
}

/// Refuses an invalid name.
pub(super) fn check(name: &str) -> Result<(), KeyRefused> {
    if is_name(name) {
        return Ok(());
    }
    Err(KeyRefused::Name(name.chars().take(MAX_NAME).collect()))
}

/// Owner of a key; `None` if clients may set it.
pub(super) fn owner(name: &str) -> Option<Owner> {
    let of = |prefixes: &[&str]| prefixes.iter().any(|prefix| name.starts_with(prefix));
    if of(&CONFIGURATION) {
        Some(Owner::Configuration)
    } else if of(&RUNNING) {
        Some(Owner::Running)
    } else {
        None
    }
}
