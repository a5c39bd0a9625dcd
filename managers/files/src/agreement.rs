//! Decides which version a group gets in the register when no push makes it: the first one, and the
//! one that a consent keeps. The module does no I/O.
//!
//! A group without a key is new, or its nodes have state from before: of an earlier release, of a
//! lost register, of a downgrade, or from before its removal. It gets the version that descends
//! from all others.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use runtime::planted;

use crate::agent::Local;
use crate::lineage::Lineage;
use crate::table::Table;
use crate::version::Version;

/// Why a group needs an absent node, or a consent.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Wait {
    /// No present node has the agreed version with this number. These nodes are absent.
    Contents(u64, Vec<u32>),
    /// The group has no key, and these absent nodes may have versions of it.
    Reports(Vec<u32>),
    /// The group has no key. No version descends from all others, or half of the nodes have none.
    /// Or the newest one may have been given up, or the key cannot be read.
    Diverged,
}

/// One group, as the register and the replicated state show it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Agreement<'a> {
    pub(crate) table: &'a Table,
    pub(crate) group: &'a str,
    /// The configured nodes of the group.
    pub(crate) nodes: &'a [u32],
    /// `None` if the register lacks the group.
    pub(crate) agreed: Option<&'a Version>,
    /// The nodes that may still bring state of an earlier release, see [`crate::ownership`].
    pub(crate) founders: &'a BTreeSet<u32>,
}

impl<'a> Agreement<'a> {
    fn locals(&self) -> impl Iterator<Item = (u32, &'a Local)> + use<'a> {
        let Self { table, group, .. } = *self;
        table.reports().filter_map(move |(node, it)| Some((node, it.groups.get(group)?)))
    }

    fn absent(&self) -> Vec<u32> {
        let nodes = self.nodes.iter().copied();
        nodes.filter(|it| self.table.local(*it, self.group).is_none()).collect()
    }

    /// The present node with the highest version.
    fn newest(&self) -> Option<(u32, &'a Version)> {
        let versions = self.locals().map(|(node, it)| (node, &it.installed));
        versions.max_by_key(|(node, version)| (version.number, Reverse(*node)))
    }

    /// Whether the versions of all present nodes are known.
    pub(crate) fn is_known(&self) -> bool {
        self.table.silent().next().is_none()
            && self
                .table
                .reports()
                .all(|(_, it)| !it.starting.contains(self.group) && !it.removes_keys)
            && self.locals().all(|(_, it)| it.prepared.as_ref().is_none_or(|it| !it.has_begun))
    }

    /// Whether all present nodes have one version, so that choosing it changes no file.
    pub(crate) fn is_unanimous(&self) -> bool {
        let newest = self.newest().map(|(_, version)| version);
        self.locals().all(|(_, it)| Some(&it.installed) == newest)
    }

    /// A present node that has the contents of a version.
    pub(crate) fn holder(&self, version: &Version) -> Option<u32> {
        let has_it = |local: &Local| {
            local.installed == *version
                || local.prepared.as_ref().is_some_and(|it| it.version == *version)
        };
        self.locals().find(|(_, it)| has_it(it)).map(|(node, _)| node)
    }

    /// Why the group waits. One without a present node does not.
    pub(crate) fn wait(&self) -> Option<Wait> {
        let (_, newest) = self.newest().filter(|_| self.is_known())?;
        let mut absent = self.absent();
        if let Some(agreed) = self.agreed {
            let is_lost = agreed.number > 0 && self.holder(agreed).is_none();
            return is_lost.then_some(Wait::Contents(agreed.number, absent));
        }
        absent.retain(|it| newest.number > 0 || self.founders.contains(it));
        if !absent.is_empty() && !planted!(EarlyImport) {
            return Some(Wait::Reports(absent));
        }
        let has_diverged =
            |node| self.table.note(node, self.group).is_some_and(|it| it.has_diverged);
        self.locals().any(|(node, _)| has_diverged(node)).then_some(Wait::Diverged)
    }

    /// The version with which the node `me` creates the key, or [`Wait::Diverged`]. Only the node
    /// with the highest version decides that, by its `lineage`.
    pub(crate) fn import(&self, me: u32, lineage: &Lineage) -> Option<Result<&'a Version, Wait>> {
        let (_, newest) = self.newest().filter(|(node, _)| *node == me && self.is_known())?;
        if self.agreed.is_some() || matches!(self.wait(), Some(Wait::Reports(_))) {
            return None;
        }
        let with_state = self.locals().filter(|(_, it)| it.installed.number > 0).count();
        // A few hosts with a version may have brought it from another cluster.
        let is_usual = with_state == 0 || 2 * with_state > self.locals().count();
        let descends = self.locals().all(|(_, it)| lineage.has(it.head));
        Some(if is_usual && descends { Ok(newest) } else { Err(Wait::Diverged) })
    }

    /// The version that a consent on the node `me` keeps, with a node that has it.
    pub(crate) fn kept(&self, me: u32) -> Option<(u32, &'a Version)> {
        let own = || Some((me, self.table.installed(me, self.group)?));
        let agreed = || Some((self.holder(self.agreed?)?, self.agreed?));
        match self.wait() {
            Some(Wait::Diverged) => own().or_else(|| self.newest()),
            Some(Wait::Contents(..) | Wait::Reports(_)) => self.newest(),
            None => agreed().or_else(|| self.newest()),
        }
    }
}

#[cfg(test)]
mod tests;
