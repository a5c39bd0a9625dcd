//! Decides with the witness whether a group may change while nodes are absent. The module does no
//! I/O.
//!
//! Each group is a topic of [`runtime::copies`], and its holders are the nodes that have
//! installed the agreed version. A push needs all nodes of the group, or a record that lists only
//! holders. It checks that before it begins, and again before it reports success. So every copy in
//! the record has all acknowledged versions, and may continue alone.

use std::collections::BTreeSet;

use runtime::copies::{Ballot, Currency, Side};
use runtime::planted;
use runtime::witness::{Request, WitnessView};

use crate::table::Table;

/// A push of this node that waits for the witness.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Need {
    Grant,
    /// The user accepts the loss of versions that only absent nodes have.
    Override,
}

/// How the command of a user concerns a group.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Selection {
    /// The command names only files of other groups.
    Other,
    /// The command names no group and no file, and the group has nothing to push.
    Implied,
    /// The command names the group or one of its files, or the group has something to push.
    Named,
}

impl Need {
    /// The need of a command for a group. `is_confirmed` is whether the group gets no new version,
    /// and the present one was confirmed. An absent node then keeps its place in the record.
    pub(crate) const fn of(selection: Selection, force: bool, is_confirmed: bool) -> Option<Self> {
        match selection {
            Selection::Other => None,
            Selection::Named if force => Some(Self::Override),
            Selection::Named | Selection::Implied if is_confirmed => None,
            Selection::Named | Selection::Implied => Some(Self::Grant),
        }
    }
}

/// One group, as the replicated state shows it to the node `me`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Topic<'a> {
    pub(crate) table: &'a Table,
    pub(crate) group: &'a str,
    /// The configured nodes of the group.
    pub(crate) nodes: &'a [u32],
    pub(crate) me: u32,
}

impl<'a> Topic<'a> {
    /// The nodes of the group that are not present.
    pub(crate) fn absent(&self) -> Vec<u32> {
        let is_absent = |id: &u32| !self.table.members(self.group).any(|it| it == *id);
        self.nodes.iter().copied().filter(is_absent).collect()
    }

    fn side(&self) -> Side<'a> {
        let Self { table, group, me, .. } = *self;
        let has_it = |id: &u32| {
            let installed = table.report(*id).and_then(|it| it.installed.get(group));
            installed
                .zip(table.group(group))
                .is_some_and(|(own, it)| own.has_same_files(&it.agreed))
        };
        let holders: BTreeSet<u32> = table.members(group).filter(has_it).collect();
        let ballot = |id| Some((id, table.note(id, group)?.ballot.as_ref()?));
        let ballots = table.members(group).filter_map(ballot).collect();
        Side { me, ballots, writers: holders.clone(), holders, has_proof: false }
    }

    /// Whether this node awaits the agreed version, and no present node has it.
    pub(crate) fn lacks_version(&self) -> bool {
        let awaits = self.table.note(self.me, self.group).is_some_and(|it| it.awaited.is_some());
        awaits && self.table.silent().next().is_none() && self.side().holders.is_empty()
    }

    fn is_complete(&self, side: &Side<'_>) -> bool {
        self.nodes.iter().all(|id| side.holders.contains(id))
    }

    /// Updates the ballot of this node. `data` identifies its state of the group.
    pub(crate) fn step(
        &self,
        ballot: &mut Ballot,
        view: &WitnessView,
        data: Option<u64>,
        need: Option<Need>,
    ) -> Option<Request> {
        ballot.copy = view.identities.get(&self.me).zip(data).map(|(node, data)| node ^ data);
        ballot.is_needed = need.is_some();
        let (mut side, topic) = (self.side(), format!("files/{}", self.group));
        // A node that has not sent its ballot yet would lose its place in the record.
        let has_all_ballots =
            self.table.members(self.group).all(|it| side.ballots.contains_key(&it));
        if !has_all_ballots {
            side.writers.clear();
        }
        side.has_proof = if self.is_complete(&side) {
            let first = side.ballots.iter().find(|(_, it)| it.copy.is_some());
            // Only one node overrides. Each one creates: it alone may find the record too old.
            first.is_some_and(|(id, _)| *id == self.me) || !view.recorded.contains_key(&topic)
        } else {
            need == Some(Need::Override)
        };
        ballot.step(&topic, view, &side)
    }

    /// Whether a push may report success.
    pub(crate) fn verdict(&self) -> Currency {
        let side = self.side();
        if self.is_complete(&side) || planted!(WitnessIgnored) {
            Currency::Granted
        } else if self.table.silent().next().is_some() {
            Currency::Pending
        } else if self.lacks_version() {
            Currency::Outdated(self.absent())
        } else {
            side.verdict()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{Need, Selection};

    #[test]
    fn only_named_groups_are_overridden_and_confirmed_versions_need_no_witness() {
        let (grant, overrides) = (Some(Need::Grant), Some(Need::Override));
        for (selection, force, needs) in [
            (Selection::Other, false, [None, None]),
            (Selection::Other, true, [None, None]),
            (Selection::Implied, false, [grant, None]),
            (Selection::Implied, true, [grant, None]),
            (Selection::Named, false, [grant, None]),
            (Selection::Named, true, [overrides, overrides]),
        ] {
            let found = [false, true].map(|is_confirmed| Need::of(selection, force, is_confirmed));
            assert_eq!(found, needs, "{selection:?}, force {force}");
        }
    }
}
