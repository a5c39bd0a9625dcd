//! Selects the `corosync.conf` that a reload applies.
//!
//! 1. If all members have the same file, it applies, whatever its `config_version`.
//! 2. Otherwise the changed file with the highest number applies. Without a higher number than the
//!    one in use, that must be the file of the node that has received the request.
//! 3. The reload fails if it would ignore another changed file with that number, or one with a
//!    lower number than the text in use. It also fails if the requesting node has an older file.
//! 4. An unusable file fails the reload, whatever the numbers are.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use confdb::replica::Digest;
use totem::NodeId;

/// The file of a member. The default stands for an unknown one.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(super) struct Summary {
    /// Its `config_version`.
    pub(super) number: u32,
    /// `None` if the member has answered without it, before it knew the features of all others.
    pub(super) digest: Option<Digest>,
    /// Whether it is neither the text in use nor an unedited predecessor of that.
    pub(super) is_changed: bool,
    /// Whether the key that it names differs from the key in use.
    pub(super) has_new_key: bool,
}

impl Summary {
    /// Stands for an unreadable or invalid file. No valid text is empty.
    pub(super) fn unusable() -> Self {
        Self { digest: Some(Digest::of(&[])), is_changed: true, ..Self::default() }
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Objection {
    /// The changes in the file of this node would be ignored.
    Conflict(NodeId),
    Older,
}

/// The node whose file applies. `files` includes that of `me`, which may be the text in use.
pub(super) fn select(
    me: NodeId,
    files: &BTreeMap<NodeId, Summary>,
    used: &Summary,
) -> Result<NodeId, Objection> {
    let own = files.get(&me).copied().unwrap_or_default();
    if files.values().all(|file| file.digest == own.digest) {
        return Ok(me);
    }
    let changed = || files.iter().filter(|(_, it)| it.is_changed);
    let best = changed()
        .filter(|(_, file)| file.number >= used.number)
        .filter(|(node, file)| **node == me || file.number > used.number)
        .max_by_key(|(node, file)| (file.number, **node == me, Reverse(**node)));
    let (node, best) = match best {
        Some((node, file)) => (*node, file),
        None if own.digest == used.digest => (me, used),
        None => return Err(Objection::Older),
    };
    let differs = |file: &Summary| file.digest.zip(best.digest).is_some_and(|(a, b)| a != b);
    let is_superseded = |file: &Summary| {
        (used.number..best.number).contains(&file.number) && *file != Summary::unusable()
    };
    let ignored = changed().find(|(_, file)| !is_superseded(file) && differs(file));
    ignored.map_or(Ok(node), |(node, _)| Err(Objection::Conflict(*node)))
}
