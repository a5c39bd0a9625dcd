//! Decides what this node does next for a group, from the agreed version in the register, from the
//! replicated state, and from what is installed and prepared here.
//!
//! A node installs only versions that the register has.

use runtime::planted;
use serde::{Deserialize, Serialize};

use crate::lineage::Stamp;
use crate::table::{Change, Replaces, Table};
use crate::version::Version;

/// State of a group on a node.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Local {
    pub(crate) installed: Version,
    /// The installed version, as lineages list it.
    pub(crate) head: Stamp,
    /// The change that is prepared on disk.
    pub(crate) prepared: Option<Prepared>,
}

/// A change that is prepared on disk.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Prepared {
    pub(crate) id: String,
    /// The version that the change produces.
    pub(crate) version: Version,
    /// The installation has begun and must be completed, whatever the cluster has decided since.
    pub(crate) has_begun: bool,
}

/// The next step for a group.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Next {
    Nothing,
    /// Prepare a change. Edited files are replaced if `replace` is set, and conflicts otherwise.
    Prepare {
        change: Change,
        replace: bool,
    },
    /// Tell the other nodes that this change is prepared.
    Confirm(String),
    /// Install the prepared change.
    Commit,
    /// Remove the prepared change.
    Discard,
    /// Write the agreed version to the register again, and then discard this change. Its proposer
    /// may still be committing it, and the new stamp makes that fail. So the register never gets a
    /// version that the present nodes have discarded.
    Revoke(String),
    /// Get the agreed version from one of these nodes. Edited files stay.
    Update {
        version: Version,
        sources: Vec<u32>,
    },
    /// Set the installed version aside, because the group has none.
    SetAside,
    /// No present node has installed the agreed version.
    Wait,
}

/// Returns the next step of node `me` for a group. This node must be in the quorate partition.
/// `agreed` is `None` while the register waits, or lacks the group.
#[must_use]
pub(crate) fn next(
    table: &Table,
    name: &str,
    me: u32,
    local: &Local,
    agreed: Option<&Version>,
) -> Next {
    let change = table.change(name);
    if let Some(Prepared { id, version, has_begun }) = &local.prepared {
        return match (change.filter(|change| change.id == *id), agreed) {
            _ if *has_begun || agreed == Some(version) => Next::Commit,
            (_, Some(agreed)) if agreed.number >= version.number => Next::Discard,
            (Some(change), _) if change.waiting.contains(&me) => Next::Confirm(id.clone()),
            (Some(change), _) if change.waiting.is_empty() && planted!(EarlyInstallation) => {
                Next::Commit
            }
            (None, _) if table.refused(name, id).is_some() => Next::Discard,
            (Some(_), _) | (None, None) => Next::Nothing,
            (None, Some(_)) if planted!(NoRevocation) => Next::Discard,
            (None, Some(_)) => Next::Revoke(id.clone()),
        };
    }
    if let Some(version) = agreed.filter(|it| **it != local.installed) {
        let has_it = |node: &u32| *node != me && table.installed(*node, name) == Some(version);
        let sources: Vec<u32> = table.members(name).filter(has_it).collect();
        return if version.number == 0 {
            Next::SetAside
        } else if sources.is_empty() {
            Next::Wait
        } else {
            Next::Update { version: version.clone(), sources }
        };
    }
    match change {
        Some(change) if change.waiting.contains(&me) && change.base == local.installed => {
            let replace = match change.replaces {
                Replaces::None => false,
                Replaces::Proposer => change.proposer == me,
                Replaces::All => true,
            };
            Next::Prepare { change: change.clone(), replace }
        }
        Some(_) | None => Next::Nothing,
    }
}

#[cfg(test)]
mod search;
#[cfg(test)]
mod tests;
