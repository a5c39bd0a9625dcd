//! Which nodes take part, and how the seats follow the configuration.
//!
//! Only seats count for a majority. The configuration says which nodes should have one. Each node
//! has its own copy of it, which is outdated on a node that was removed or never added. So a
//! replica takes part only while the cluster admits its node, and only if a replica with a seat
//! lists it. The second condition holds even before the node has learned of its refusal.

use std::collections::BTreeSet;

use super::super::epoch::{Epoch, is_majority};
use super::super::group::Roster;
use super::super::wire::{Ballot, Claim, Report, Seat, Seats, Voters};
use super::{Consensus, Role};
use crate::Wait;
use crate::planted::{Bug, planted};

/// The cluster of a lease table.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Identity {
    pub(crate) id: u64,
    /// The cluster from which this one was recovered, or 0.
    pub(crate) predecessor: u64,
}

impl Identity {
    /// Takes the voters of a lease table.
    pub(crate) const fn of(voters: &Voters) -> Self {
        Self { id: voters.first_epoch().nonce, predecessor: voters.predecessor }
    }
}

/// The seats of a replica, for the decision whether the voters may change.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) enum Seating {
    /// The replica has had no first start, or is that of a guest.
    #[default]
    Empty,
    Changing,
    /// The nodes with a seat, ascending.
    Stable(Vec<u32>),
}

impl Consensus {
    /// Whether a roster admits or refuses this node. The caller must then leave the epoch before it
    /// passes the roster.
    pub(in crate::replication) fn changes_admission(&self, roster: &Roster) -> bool {
        is_admitted(roster) != self.group.roster.is_admitted
    }

    pub(in crate::replication) fn set_roster(&mut self, roster: Roster) {
        let roster = Roster { is_admitted: is_admitted(&roster), ..roster };
        self.ballots.must_report |= roster != self.group.roster;
        self.group.roster = roster;
    }

    pub(crate) fn seating(&self) -> Seating {
        let stable = |voters: &Voters| Seating::Stable(voters.current.keys().copied().collect());
        match &self.epoch {
            Some(epoch) if epoch.has_stable_voters() => stable(&epoch.voters),
            None if self.is_empty() || self.latest_voters().is_restored() => Seating::Empty,
            Some(_) | None => Seating::Changing,
        }
    }

    pub(super) fn counts_as_majority(&self, counts: impl Fn(&u32) -> bool) -> bool {
        self.group.is_majority(|| self.latest_voters(), counts)
    }

    /// The replica id of each node with a seat.
    pub(crate) fn seats(&self) -> &Seats {
        &self.latest_voters().current
    }

    pub(super) fn is_listed_in(&self, epoch: &Epoch) -> bool {
        self.ballots.reports.admits(self.node(), &epoch.voters.current)
            || planted(Bug::RefusedNodesTakePart)
    }

    /// Why this node is outside, if the reports of the others prove a reason. A view without this
    /// node proves nothing: views arrive apart from the events of the group, and a node with an old
    /// configuration is outside until it has received the current one.
    pub(super) fn exclusion(&self) -> Option<Wait> {
        if self.group.roster.is_admitted && !matches!(self.role, Role::Unlisted) {
            return None;
        }
        let own = self.latest_voters();
        let is_rival = |report: &Report| {
            let others = &report.log.voters;
            report.has_state() && !others.has_same_history(own)
        };
        let mut reports =
            self.group.members.iter().filter_map(|node| self.ballots.reports.get(*node));
        if !self.is_empty() && reports.any(is_rival) {
            Some(Wait::OtherHistory)
        } else {
            self.ballots.reports.refuse(self.node(), &self.group.members).then_some(Wait::Refused)
        }
    }

    /// Whether this node has the reason for its refusal, and no other replica lists it.
    pub(in crate::replication) fn is_shut_out(&self) -> bool {
        !self.group.roster.is_admitted
            && self.ballots.reports.about(self.node()).next().is_none()
            && self.exclusion().is_some()
    }

    /// The last voters in the log, committed or not.
    pub(in crate::replication) fn latest_voters(&self) -> &Voters {
        self.followed()
            .map_or_else(|| self.log().voters_at(self.log().last().index), |it| &it.voters)
    }

    /// The nodes that have lost their seat in this history.
    pub(crate) fn unseated(&self) -> &[u32] {
        &self.latest_voters().unseated
    }

    pub(crate) fn claim(&self) -> Claim {
        let voters = self.latest_voters();
        let seats: BTreeSet<_> = voters.current.keys().chain(voters.next.keys()).copied().collect();
        let Ballot { number, nonce } = voters.first_epoch();
        // The lease tables of one cluster of release 0.4 can differ in the nonce.
        let history = if voters.origin == 0 && number == 0 { 0 } else { nonce };
        let (seats, has_witness) = (seats.into_iter().collect(), voters.witness != 0);
        let ids = voters.current.values().chain(voters.next.values()).chain([&voters.lineage]);
        let ids = ids.copied().filter(|id| history == 0 && *id != 0).collect();
        Claim { history, seats, ids, ancestors: voters.ancestors.clone(), has_witness }
    }

    /// The cluster, if this is a lease table that has had its first start.
    pub(crate) fn identity(&self) -> Option<Identity> {
        Some(self.latest_voters()).filter(|it| !it.current.is_empty()).map(Identity::of)
    }

    /// Whether this replica has the only seat. After damage it has another id, and may have
    /// forgotten a second seat.
    pub(crate) fn is_only_voter(&self) -> bool {
        let Voters { current, next, .. } = self.latest_voters();
        next.is_empty() && current.iter().eq([(&self.node(), &self.id())])
    }

    /// The change that makes the vote of this replica agree with the configuration of its node.
    pub(super) fn own_seat(&self, epoch: &Epoch) -> Option<Seat> {
        let wanted = self.group.roster.voters.contains(&self.node()).then_some(self.id());
        let differs = epoch.voters.current.get(&self.node()).copied() != wanted;
        differs.then_some(Seat { node: self.node(), id: wanted.unwrap_or(0) })
    }

    /// The change that takes the seat from a node that is no longer a voter. A node that reports as
    /// a member keeps it: it may have the later configuration, and would request the seat again.
    pub(super) fn obsolete_seat(&self, epoch: &Epoch) -> Option<Seat> {
        let is_obsolete = |node: &&u32| {
            !self.group.roster.voters.contains(node) && self.ballots.reports.get(**node).is_none()
        };
        let node = epoch.voters.current.keys().find(is_obsolete);
        node.map(|&node| Seat { node, id: 0 })
    }

    /// The other one of two seats.
    pub(crate) fn peer(&self) -> Option<u32> {
        self.latest_voters().current.keys().copied().find(|node| *node != self.node())
    }

    /// Whether a grant would let this replica continue alone.
    pub(in crate::replication) fn may_claim(&self) -> bool {
        let voters = self.latest_voters();
        self.witness() != 0
            && voters.witness == self.witness()
            && voters.depends_on(self.node(), self.id())
            && self.group.roster.is_admitted
            && !self.group.was_disconnected
    }

    /// Whether this replica commits without its peer.
    pub(crate) fn is_alone(&self) -> bool {
        self.followed().is_some_and(|epoch| epoch.alone == Some(self.node()))
    }

    /// Whether this is the cluster of a guest that has followed `history`, and expects `voters`.
    ///
    /// A guest never leaves a history on disks. Voters in memory begin a new one at
    /// each full restart, and a new guest has none. Most of the expected voters must then have or
    /// have had a seat, so that they are missing in any other cluster.
    pub(crate) fn is_cluster_of(&self, history: Option<&Voters>, voters: &[u32]) -> bool {
        let own = self.latest_voters();
        let continues = |it: &Voters| own.has_same_history(it);
        if let Some(history) = history.filter(|_| self.store.is_durable()) {
            return continues(history);
        }
        // A forced epoch gives each absent node an empty seat, which proves nothing about it.
        let is_taken = |id: &u64| *id != 0 || planted(Bug::GuestCountsEmptySeats);
        let has_seat = |node: &u32| own.current.get(node).is_some_and(is_taken);
        history.is_some_and(continues)
            || is_majority(voters, |it| has_seat(it) || own.unseated.contains(it))
    }
}

fn is_admitted(roster: &Roster) -> bool {
    roster.is_admitted || (planted(Bug::RefusedNodesTakePart) && !roster.voters.is_empty())
}

#[cfg(test)]
mod tests;
