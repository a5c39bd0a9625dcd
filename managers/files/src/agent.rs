//! Decides what this node does next for a group, from the replicated state and from what is
//! installed and prepared here.
//!
//! A node never installs a lower version than its own. It reports the higher one as agreed, and the
//! other nodes catch up, each with a version that descends from the one that it has installed.

use std::collections::BTreeMap;

use runtime::planted;

use crate::table::{Change, Refusal, Replaces, Report, Table};
use crate::version::Version;

/// State of a group on this node.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct Local {
    pub(crate) installed: Version,
    /// The change that is prepared on disk.
    pub(crate) prepared: Option<Prepared>,
}

/// A change that is prepared on disk.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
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
    /// Get the agreed version from one of these nodes, and merge it if it has diverged. Edited
    /// files stay.
    Update {
        version: Version,
        sources: Vec<u32>,
    },
    /// No present node has the agreed version.
    WaitFor(Version),
}

/// Returns the next step of node `me` for a group. The state must be current: this node is in the
/// quorate partition.
#[must_use]
pub(crate) fn next(table: &Table, name: &str, me: u32, local: &Local) -> Next {
    let Some(group) = table.group(name) else { return Next::Nothing };
    let change = group.change.as_ref();
    if let Some(Prepared { id, version, has_begun }) = &local.prepared {
        let pending = change.filter(|change| change.id == *id);
        return if *has_begun {
            Next::Commit
        } else if version.has_same_files(&group.agreed) {
            if table.is_recorded(name) { Next::Commit } else { Next::Nothing }
        } else if let Some(change) = pending {
            if change.waiting.contains(&me) { Next::Confirm(id.clone()) } else { Next::Nothing }
        } else if table.silent().next().is_some() {
            // A node that has not reported yet may have seen that all nodes have prepared it.
            Next::Nothing
        } else if table.report(me).and_then(|it| it.agreed.get(name)) > Some(&group.agreed) {
            // The change of a joining node has lowered the agreed version until the next report.
            Next::Nothing
        } else {
            Next::Discard
        };
    }
    if is_ahead(&local.installed, &group.agreed) && !planted!(HighestWins) {
        return Next::Nothing;
    } else if !local.installed.has_same_files(&group.agreed) {
        let has_it = |node: &u32| {
            let installed = table.report(*node).and_then(|report| report.installed.get(name));
            *node != me && installed.is_some_and(|it| it.has_same_files(&group.agreed))
        };
        let sources: Vec<u32> = table.members(name).filter(has_it).collect();
        let version = group.agreed.clone();
        return if sources.is_empty() {
            Next::WaitFor(version)
        } else {
            Next::Update { version, sources }
        };
    }
    match change {
        Some(change) if change.waiting.contains(&me) => {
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

/// Like [`next`], but gives up a version that none of the configured `nodes` of the group has or
/// has prepared. Its nodes were wiped or restored, so waiting would block the group forever.
pub(crate) fn next_among(nodes: &[u32], table: &Table, name: &str, me: u32, local: &Local) -> Next {
    let next = next(table, name, me, local);
    let Next::WaitFor(version) = &next else { return next };
    let lacks_it = |node: &u32| {
        let awaited = table.note(*node, name).and_then(|it| it.awaited.as_ref());
        awaited.is_some_and(|it| it.has_same_files(version))
    };
    let installed = |node: &u32| Some((table.report(*node)?.installed.get(name)?.number, *node));
    if nodes.iter().all(lacks_it) && nodes.iter().max_by_key(|it| installed(it)) == Some(&me) {
        return Next::Update { version: version.clone(), sources: Vec::new() };
    }
    next
}

/// The agreed version if this node waits for it, for its note.
pub(crate) fn awaited(table: &Table, name: &str, me: u32, local: &Local) -> Option<Version> {
    if let Next::WaitFor(version) = next(table, name, me, local) { Some(version) } else { None }
}

/// The id of the change that this node has to refuse, and why.
///
/// The proposer had the agreed version. If no node has it now, a joining node has reported another
/// one. Nodes that wait for it never prepare the change, and nodes that have prepared the change
/// never give it up. So the proposer and all nodes that it waits for refuse it.
pub(crate) fn refusal(
    table: &Table,
    name: &str,
    me: u32,
    local: &Local,
) -> Option<(String, Refusal)> {
    let is_involved = |change: &&Change| change.proposer == me || change.waiting.contains(&me);
    let id = &table.group(name)?.change.as_ref().filter(is_involved)?.id;
    let prepared = local.prepared.clone().filter(|it| it.id != *id);
    let version = awaited(table, name, me, &Local { prepared, ..local.clone() })?;
    Some((id.clone(), Refusal { why: format!("it {}", lacks(&version)), ..Refusal::default() }))
}

/// Says that a node waits for a version.
pub(crate) fn lacks(version: &Version) -> String {
    format!("lacks version {}, which no present node offers: try again", version.number)
}

/// Orders versions without their terms. A successor is ahead of all its ancestors.
pub(crate) fn is_ahead(one: &Version, other: &Version) -> bool {
    (one.number, &one.digest) > (other.number, &other.digest)
}

/// The versions that a node has to store and then report as agreed. The agreed and the installed
/// version get the highest term, so that no term outranks a version that a node has installed.
pub(crate) fn to_record(table: &Table, own: &Report) -> BTreeMap<String, Version> {
    let mut all = own.agreed.clone();
    for (name, group) in table.groups() {
        let known = all.entry(name.to_owned()).or_default();
        *known = known.clone().max(group.agreed.clone());
        let candidates = own.installed.get(name).into_iter().chain([&group.agreed]);
        for version in candidates.filter(|_| !planted!(HighestWins)) {
            *known = known.clone().max(Version { term: known.term, ..version.clone() });
        }
    }
    all
}

/// Whether a node has to send its report. The end of a change can undo the effect of the last one.
pub(crate) fn must_report(table: &Table, me: u32, own: &Report) -> bool {
    let is_behind = |(name, version): (&String, &Version)| {
        table.group(name).is_some_and(|group| group.agreed < *version)
    };
    table.report(me) != Some(own) || own.agreed.iter().any(is_behind)
}

#[cfg(test)]
mod search;
#[cfg(test)]
mod tests;
