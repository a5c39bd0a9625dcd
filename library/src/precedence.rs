//! Decides whose list of voters counts when embedded nodes meet, without I/O.
//!
//! Each change of the voters raises the version of the configuration. Versions of two histories
//! (two first starts) are not comparable, so each node claims the history of its lease table, and
//! all nodes of a new ring compute the same result from these claims:
//!
//! 1. Histories without a common seat are separate clusters. They ignore each other.
//! 2. Of the histories with common seats, one continues: see [`winner`].
//! 3. Its highest version counts, also against a quorum under an older one. Unlike the file of a
//!    daemon, it can only be the result of a change that the voters have accepted.
//! 4. A node of another history takes over that version only if all its seats are seats of the
//!    winner. Otherwise its own history could win later, and would spread the foreign list.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use daemon::stack::{Arbiter, Candidate, Roles};
use prost::Message;
use tracing::warn;

use crate::replication::is_majority;
use crate::replication::wire::Claim;

impl Claim {
    pub(crate) fn arbiter(&self) -> Arbiter {
        Arbiter { claim: self.encode_to_vec().into(), judge }
    }

    /// The ids are random, so two histories never share one.
    fn has_same_history(&self, other: &Self) -> bool {
        let shares_id = || self.ids.iter().any(|id| other.ids.contains(id));
        self.history == other.history && (self.history != 0 || shares_id())
    }
}

type Ring = BTreeMap<u32, Candidate>;

/// The present nodes of one history, with the claim and the list of the most recent one.
struct Side<'a> {
    nodes: Vec<u32>,
    claim: Claim,
    voters: &'a [u32],
}

fn common(these: &[u32], those: &[u32]) -> usize {
    these.iter().filter(|node| those.contains(node)).count()
}

fn includes(all: &[u32], part: &[u32]) -> bool {
    common(part, all) == part.len()
}

impl Side<'_> {
    fn has_majority(&self) -> bool {
        is_majority(&self.claim.seats, |it| self.nodes.contains(it))
    }

    /// A node is taken if another history has its seat: it has probably lost its disk, and founded
    /// this one. That does not hold if this side has replaced a majority of those seats.
    fn has_taken(&self, node: u32, family: &[&Self]) -> bool {
        let is_replaced = |seats| is_majority(seats, |it| self.nodes.contains(it));
        let rivals = family.iter().filter(|it| it.claim != self.claim);
        let mut seats = rivals.filter(|it| !self.has_given_up(it)).map(|it| &it.claim.seats);
        seats.any(|seats| seats.contains(&node) && !is_replaced(seats))
    }

    /// Whether a consent covers the other history. It never covers one whose majority is present:
    /// somebody may have consented on a node that was cut off.
    fn has_given_up(&self, other: &Self) -> bool {
        let at = self.claim.consented_at;
        at != 0 && other.claim.founded_at <= at && !other.has_majority()
    }

    /// Prefers a majority, then a seat that is not taken, then the earlier first start.
    ///
    /// A taken node may also have returned from the second cluster to the first. So it counts for
    /// the majority of the earliest history, if most seats of that one are not taken. That
    /// condition keeps a founder whose clock is behind from winning.
    fn rank(&self, family: &[&Self]) -> impl Ord + use<> {
        let Claim { history, founded_at, ref seats, .. } = self.claim;
        let is_present = |node: &u32| self.nodes.contains(node);
        let is_free = |node: &u32| !self.has_taken(*node, family);
        let is_earliest = family.iter().all(|it| founded_at <= it.claim.founded_at);
        let has_majority = if is_earliest && is_majority(seats, is_free) {
            self.has_majority()
        } else {
            is_majority(seats, |it| is_present(it) && is_free(it))
        };
        // Only the histories of release 0.4 have equal times.
        let tie = (self.has_majority(), Reverse(seats.clone()), history, self.nodes[0]);
        (has_majority, seats.iter().any(is_free), Reverse(founded_at), tie)
    }
}

fn sides(ring: &Ring) -> Option<Vec<Side<'_>>> {
    let mut newest_first: Vec<_> = ring.iter().collect();
    newest_first.sort_by_key(|(_, it)| Reverse((it.state.edition.version, it.state.quorate)));
    let mut sides: Vec<Side<'_>> = Vec::new();
    for (&node, candidate) in newest_first {
        let (claim, voters) = (Claim::decode(&*candidate.claim).ok()?, &*candidate.configured);
        match sides.iter_mut().find(|side| side.claim.has_same_history(&claim)) {
            _ if claim.seats.is_empty() => {}
            Some(side) => side.nodes.push(node),
            None => sides.push(Side { nodes: vec![node], claim, voters }),
        }
    }
    Some(sides)
}

/// The side of a node, or for an empty node the one that it wants to join.
fn home<'a>(sides: &'a [Side<'a>], node: u32, configured: &[u32]) -> Option<&'a Side<'a>> {
    sides.iter().max_by_key(|Side { nodes, claim, voters }| {
        let is_seated = claim.seats.contains(&node);
        (nodes.contains(&node), is_seated, common(configured, &claim.seats), voters.contains(&node))
    })
}

/// The sides that common seats connect with this one.
fn family<'a>(sides: &'a [Side<'a>], first: &'a Side<'a>) -> Vec<&'a Side<'a>> {
    let mut family = vec![first];
    while let Some(next) = sides.iter().find(|side| {
        family.iter().all(|it| it.claim != side.claim)
            && family.iter().any(|it| common(&it.claim.seats, &side.claim.seats) > 0)
    }) {
        family.push(next);
    }
    family
}

/// The side with the highest [`Side::rank`].
///
/// Two sides of release 0.4 may be one history: a removed voter has no id in common with the others
/// after their disks were replaced. So beside one with a majority, the others take no seats. A
/// single seat does not suffice: that is probably a founder that has lost its disk.
fn winner<'a>(family: &[&'a Side<'a>]) -> Option<&'a Side<'a>> {
    let is_upgraded = |side: &Side<'_>| side.claim.history == 0;
    let mut ranked = family.to_vec();
    let prevails = |side: &Side<'_>| side.has_majority() && side.claim.seats.len() > 1;
    if family.iter().any(|side| is_upgraded(side) && prevails(side)) {
        ranked.retain(|side| !is_upgraded(side) || side.has_majority());
    }
    ranked.iter().copied().max_by_key(|side| side.rank(&ranked))
}

fn select(ring: &Ring, matches: impl Fn(u32, &Candidate) -> bool) -> BTreeSet<u32> {
    ring.iter().filter(|(node, it)| matches(**node, it)).map(|(node, _)| *node).collect()
}

/// The nodes with the highest version among those that count. Nodes of the `winner` break a tie.
fn newest(ring: &Ring, counting: &BTreeSet<u32>, winner: &[u32]) -> BTreeSet<u32> {
    let rank = |node: &u32| {
        let state = &ring[node].state;
        (state.edition.version, winner.contains(node), state.quorate)
    };
    let highest = counting.iter().map(rank).max();
    counting.iter().copied().filter(|node| Some(rank(node)) == highest).collect()
}

fn judge(me: u32, ring: &Ring) -> Option<Roles> {
    let (sides, all) = (sides(ring)?, select(ring, |_, _| true));
    let Some(own) = home(&sides, me, &ring.get(&me)?.configured) else {
        let sources = newest(ring, &all, &[]);
        return Some(Roles { cluster: all.clone(), eligible: all, sources });
    };
    let family = family(&sides, own);
    let winner = winner(&family)?;
    let cluster = select(ring, |node, it| {
        let home = home(&sides, node, &it.configured);
        family.iter().any(|side| home.is_some_and(|home| home.claim == side.claim))
    });
    if cluster != all {
        let nodes: Vec<_> = all.difference(&cluster).collect();
        warn!(
            "nodes {nodes:?} are another cluster with the same name and key, and are ignored. A \
             new voter must start with a new state_dir"
        );
    }
    let side_of = |node: u32| family.iter().find(|side| side.nodes.contains(&node));
    // The version of any other node counts, too, if its list shuts out no voter of the winner.
    let counting = select(ring, |node, it| match side_of(node) {
        Some(_) => winner.nodes.contains(&node) || it.configured == winner.voters,
        None => cluster.contains(&node) && includes(&it.configured, &winner.claim.seats),
    });
    let eligible = select(ring, |node, _| {
        let fits = |side: &&Side<'_>| {
            includes(&winner.claim.seats, &side.claim.seats) || winner.has_given_up(side)
        };
        counting.contains(&node) || (cluster.contains(&node) && side_of(node).is_none_or(fits))
    });
    Some(Roles { cluster, eligible, sources: newest(ring, &counting, &winner.nodes) })
}

#[cfg(test)]
mod tests;
