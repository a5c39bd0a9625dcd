//! The votes of the other members of the master's ring: rules 4 and 6 of the election.

use std::time::Duration;

use super::{Access, Election, Role};
use crate::format::{NodeMask, State};

impl Election {
    /// Votes like another node that is the master, if it votes for the ring of this node. If it
    /// votes for others, withdraws the vote.
    ///
    /// Blocks are read one after the other. So a new master must be the only one in two accesses.
    /// `written` is the ring that this access has written.
    pub(super) fn follow(&mut self, now: Duration, access: &Access, written: NodeMask) {
        let claims = |node: &u32| self.peer(*node).claims(access.read_started);
        let claimants: Vec<u32> = (1..=16).filter(claims).collect();
        let before = self.leader.filter(|(node, _)| claimants.contains(node));
        // It still had votes at the end of this access, so no other node is the master.
        let same = before.filter(|(_, until)| access.read_finished < *until);
        let only = claimants.first().filter(|_| claimants.len() == 1).copied();
        let leader = same.map(|(node, _)| node).or(only);
        self.leader = leader.map(|node| (node, Duration::ZERO));
        self.note_master(leader);
        let Some(node) = leader.filter(|_| matches!(self.role, Role::Running(_))) else { return };
        let (Some(claim), Some(status)) = (self.peer(node).claim, self.peer(node).status) else {
            return;
        };
        if status.members != self.mask() || !status.members.contains(node) {
            if self.has_voted && !status.members.contains(self.settings.me) {
                self.withdraw();
            }
            return;
        }
        // Other nodes have read the claim later than that, and wait longer.
        let until = claim.after + self.timeout();
        let is_vacant = self.ring.as_ref().is_some_and(|ring| self.is_vacant(now, ring));
        let is_announced = before.is_some() && written == status.members;
        // The damaged block of a member also counts as a claim.
        let is_master = status.state == State::Master && !claim.after.is_zero();
        if is_master && is_announced && is_vacant && now < until {
            self.leader = Some((node, until));
            self.followed_until = self.followed_until.max(until);
            self.followed = written;
            self.send_vote(now, until);
        }
    }

    /// The ring in which this node may get a vote with another master by its next access, or else
    /// the one in which it has cast a vote. Empty without either.
    pub(super) fn ring_of_vote(&self, now: Duration) -> NodeMask {
        let shares_ring = self.leader.is_some_and(|(node, _)| self.mask().contains(node));
        if shares_ring && matches!(self.role, Role::Running(_)) {
            self.mask()
        } else if now < self.followed_until {
            self.followed
        } else {
            NodeMask::default()
        }
    }
}

#[cfg(test)]
mod tests;
