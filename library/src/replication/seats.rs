//! Which nodes take part, and how the seats follow the configuration.
//!
//! Only seats count for a majority. The configuration says which nodes should have one. Each node
//! has its own copy of it, which is outdated on a node that was removed or never added. So a
//! replica takes part only while the cluster admits its node, and only if a replica with a seat
//! lists it. The second condition holds even before the node has learned of its refusal.

use std::collections::BTreeSet;

use super::epoch::Epoch;
use super::wire::{Ballot, Claim, Report, Seat, Seats, Voters};
use super::{Core, Role, Roster, State};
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

impl<S: State> Core<S> {
    pub(super) fn set_roster(&mut self, mut roster: Roster) {
        roster.is_admitted |= planted(Bug::RefusedNodesTakePart) && !roster.voters.is_empty();
        if roster.is_admitted != self.group.roster.is_admitted {
            self.interrupt();
        }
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
        self.ballots.reports.admits(self.node, &epoch.voters.current)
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
            self.ballots.reports.refuse(self.node, &self.group.members).then_some(Wait::Refused)
        }
    }

    /// Whether this node has the reason for its refusal, and no other replica lists it.
    pub(super) fn is_shut_out(&self) -> bool {
        !self.group.roster.is_admitted
            && self.ballots.reports.about(self.node).next().is_none()
            && self.exclusion().is_some()
    }

    /// The last voters in the log, committed or not.
    pub(super) fn latest_voters(&self) -> &Voters {
        self.followed().map_or_else(|| self.log.voters_at(self.log.last().index), |it| &it.voters)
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
        next.is_empty() && current.iter().eq([(&self.node, &self.meta.id)])
    }

    /// The change that makes the vote of this replica agree with the configuration of its node.
    pub(super) fn own_seat(&self, epoch: &Epoch) -> Option<Seat> {
        let wanted = self.group.roster.voters.contains(&self.node).then_some(self.meta.id);
        let differs = epoch.voters.current.get(&self.node).copied() != wanted;
        differs.then_some(Seat { node: self.node, id: wanted.unwrap_or(0) })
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
}

#[cfg(test)]
mod tests {
    use super::super::tests::{self as peers, Replica, Text, history};
    use super::super::wire::{Entry, Meta, Position, Promise};
    use super::super::{Limits, Stored};
    use super::*;

    fn report(voters: &[u32], seats: &[u32]) -> Report {
        let current = seats.iter().map(|node| (*node, 1)).collect();
        let last = Position { index: 1, ..Position::default() };
        let log =
            Promise { last, voters: Voters { current, ..Voters::default() }, ..Promise::default() };
        Report { log, voters: voters.to_vec(), ..Report::default() }
    }

    #[test]
    fn a_damaged_replica_does_not_trust_that_it_is_the_only_voter() {
        for (id, is_only) in [(1, true), (2, false)] {
            let voters = Some(Box::new(report(&[1], &[1]).log.voters));
            let entries = vec![Entry { voters, ..Entry::default() }];
            let meta = Some(Meta { id, ..Meta::default() });
            let mut core = Replica::new(1, Text::default(), 0, Limits::default());
            core.load(Stored { meta, entries, ..Stored::default() }).unwrap();
            assert_eq!((core.claim().seats, core.is_only_voter()), (vec![1], is_only));
        }
    }

    #[test]
    fn a_node_without_a_view_is_refused_only_by_the_reports_of_a_majority() {
        let mut core = Replica::new(3, Text::default(), 0, Limits::default());
        core.set_members(vec![1, 2, 3]);
        assert_eq!(core.wait(), Some(Wait::Majority));
        core.on_report(1, report(&[1], &[1]));
        assert_eq!(core.wait(), Some(Wait::Majority), "node 2 may list it");
        for (second, wait) in [
            (report(&[1, 2, 3], &[1, 2]), Wait::Majority),
            (report(&[1, 2], &[1, 2, 3]), Wait::Majority),
            (report(&[1, 2], &[1, 2]), Wait::Refused),
        ] {
            core.on_report(1, report(&[1, 2], &[1, 2]));
            core.on_report(2, second);
            assert_eq!(core.wait(), Some(wait));
        }
        core.set_members(vec![1, 3]);
        assert_eq!(core.wait(), Some(Wait::Majority));
    }

    #[test]
    fn another_roster_is_reported_and_only_a_refusal_ends_the_epoch() {
        let mut replica = Replica::ready(1);
        replica.sent();
        for (is_admitted, sent) in [(true, "Report"), (true, ""), (false, "Report")] {
            replica.set_roster(Roster { voters: vec![1, 2, 3], observers: vec![4], is_admitted });
            assert_eq!(
                (replica.sent_kinds().as_str(), replica.wait().is_none()),
                (sent, is_admitted)
            );
        }
        assert_eq!(replica.seating(), Seating::Changing);
        assert_eq!(Replica::with_log(0, history(7)).seating(), Seating::Empty);
    }

    #[test]
    fn a_node_outside_reports_another_history_only_if_that_would_replace_its_state() {
        for (own, count, voters, is_rival) in [
            (1, 1, history(8), true),
            (0, 1, history(8), false),
            (1, 0, history(8), false),
            (1, 1, history(7), false),
        ] {
            let mut replica = Replica::with_log(own, history(7));
            replica.group.roster.is_admitted = false;
            replica.on_report(1, peers::report(1, count, voters));
            assert_eq!(replica.exclusion(), is_rival.then_some(Wait::OtherHistory));
        }
    }

    #[test]
    fn only_a_history_of_release_0_4_after_a_loss_is_claimed_by_its_ids() {
        let seats = || [(1, 11), (2, 12), (3, 0)].into();
        for (origin, founded, expected) in [
            (0, Ballot::default(), (0, vec![11, 12, 7])),
            (7, Ballot::default(), (7, vec![])),
            (0, peers::ballot(7), (7, vec![])),
        ] {
            let voters = Voters { current: seats(), origin, founded, ..history(7) };
            let claim = Replica::with_log(1, voters).claim();
            assert_eq!((claim.history, claim.ids), expected);
        }
    }

    #[test]
    fn a_node_that_is_no_voter_loses_its_seat_unless_it_reports_as_a_member() {
        let mut replica = Replica::ready(1);
        let obsolete = |replica: &Replica| replica.obsolete_seat(replica.followed().unwrap());
        assert_eq!(obsolete(&replica), None);
        replica.group.roster.voters = vec![2];
        assert_eq!(obsolete(&replica), Some(Seat { node: 3, id: 0 }));
    }
}
