//! The id of a cluster, and the rule by which embedded nodes refuse other ids. There is no I/O.
//!
//! Each first start and each recovery draws a random id, which the lease table keeps. A node claims
//! it on each new ring, and all nodes compute the same result from these claims:
//!
//! 1. Nodes with different ids ignore each other. An empty node joins the cluster that lists it.
//! 2. A cluster stops when it meets one that descends from it by recoveries, and
//!    [remembers that](crate::replacement).
//! 3. A cluster also stops beside one that works and has all its voters, as after the founder has
//!    lost its disk. One without a majority only learns the reason.
//! 4. Within a cluster, the highest version of the voters counts, because the log has committed it.
//!
//! No rule moves a state between clusters: a replica on a disk never follows another history.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use daemon::stack::{Arbiter, Candidate, Roles};
use prost::Message;
use tracing::warn;

use crate::replication::is_majority;
use crate::replication::wire::Claim;

/// The random id that a founding or a recovery gives a cluster. `Display` has 16 hex digits.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct ClusterId(pub(crate) u64);

impl fmt::Display for ClusterId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

impl Claim {
    pub(crate) fn arbiter(&self) -> Arbiter {
        Arbiter { claim: self.encode_to_vec().into(), judge }
    }

    /// The ids are random, so two clusters never share one.
    fn has_same_history(&self, other: &Self) -> bool {
        let shares_id = || self.ids.iter().any(|id| other.ids.contains(id));
        self.history == other.history && (self.history != 0 || shares_id())
    }
}

type Ring = BTreeMap<u32, Candidate>;

/// The present nodes of one cluster, with the claim and the list of the most recent one.
#[derive(PartialEq)]
struct Side<'a> {
    nodes: Vec<u32>,
    claim: Claim,
    voters: &'a [u32],
}

fn common(these: &[u32], those: &[u32]) -> usize {
    these.iter().filter(|node| those.contains(node)).count()
}

impl Side<'_> {
    /// The nodes with a seat, or those that a recovered cluster needs for its first start.
    fn seats(&self) -> &[u32] {
        if self.claim.seats.is_empty() { self.voters } else { &self.claim.seats }
    }

    fn works(&self) -> bool {
        let Claim { seats, has_witness, .. } = &self.claim;
        let is_present = |node: &u32| self.nodes.contains(node);
        is_majority(seats, is_present) || (*has_witness && seats.iter().any(is_present))
    }

    fn is_part_of(&self, other: &Self) -> bool {
        let (own, all) = (self.seats(), other.seats());
        common(own, all) == own.len() && own.len() < all.len()
    }

    fn succeeds(&self, other: &Self) -> bool {
        let Claim { seats, ancestors, .. } = &self.claim;
        !seats.is_empty() && ancestors.contains(&other.claim.history)
    }

    fn concerns(&self, other: &Self) -> bool {
        common(self.seats(), other.seats()) > 0 || self.succeeds(other) || other.succeeds(self)
    }
}

fn sides(ring: &Ring) -> Option<Vec<Side<'_>>> {
    let mut newest_first: Vec<_> = ring.iter().collect();
    newest_first.sort_by_key(|(_, it)| Reverse((it.state.edition.version, it.state.quorate)));
    let mut sides: Vec<Side<'_>> = Vec::new();
    for (&node, candidate) in newest_first {
        let (claim, voters) = (Claim::decode(&*candidate.claim).ok()?, &*candidate.configured);
        match sides.iter_mut().find(|side| side.claim.has_same_history(&claim)) {
            _ if claim.seats.is_empty() && claim.history == 0 => {}
            Some(side) => side.nodes.push(node),
            None => sides.push(Side { nodes: vec![node], claim, voters }),
        }
    }
    Some(sides)
}

/// The side of a node, or for an empty node the one that it wants to join.
fn home<'a>(sides: &'a [Side<'a>], node: u32, configured: &[u32]) -> Option<&'a Side<'a>> {
    sides.iter().max_by_key(|side| {
        let (seats, is_listed) = (side.seats(), side.voters.contains(&node));
        let is_same = side.voters == configured;
        (
            side.nodes.contains(&node),
            seats.contains(&node),
            is_same,
            common(configured, seats),
            is_listed,
        )
    })
}

/// The sides that common voters or a recovery connect with this one, in the order of `sides`.
fn related<'a>(sides: &'a [Side<'a>], first: &'a Side<'a>) -> Vec<&'a Side<'a>> {
    let mut all = vec![first];
    while let Some(next) =
        sides.iter().find(|side| !all.contains(side) && all.iter().any(|it| it.concerns(side)))
    {
        all.push(next);
    }
    sides.iter().filter(|side| all.contains(side)).collect()
}

/// The side for which all others stop, if there is one.
fn survivor<'a>(related: &[&'a Side<'a>]) -> Option<&'a Side<'a>> {
    let mut sides = related.to_vec();
    sides.retain(|side| related.iter().all(|it| !it.succeeds(side)));
    if sides.len() > 1 {
        sides.retain(|side| side.works());
        let working = sides.clone();
        sides.retain(|side| working.iter().all(|it| !side.is_part_of(it)));
    }
    sides.pop().filter(|_| sides.is_empty())
}

fn select(ring: &Ring, matches: impl Fn(u32, &Candidate) -> bool) -> BTreeSet<u32> {
    ring.iter().filter(|(node, it)| matches(**node, it)).map(|(node, _)| *node).collect()
}

/// The nodes with the highest version among those that count. `preferred` ones break a tie.
fn newest(ring: &Ring, counting: &BTreeSet<u32>, preferred: &[u32]) -> BTreeSet<u32> {
    let rank = |node: &u32| {
        let state = &ring[node].state;
        (state.edition.version, preferred.contains(node), state.quorate)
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
    let mut related = related(&sides, own);
    // Clusters with the same list have at most one majority, and their replicas report the reason.
    let same_list =
        related.first().copied().filter(|_| related.iter().all(|it| it.voters == own.voters));
    let main = survivor(&related).or(same_list).unwrap_or_else(|| {
        related = vec![own];
        own
    });
    let cluster = select(ring, |node, it| {
        home(&sides, node, &it.configured).is_some_and(|home| related.contains(&home))
    });
    // The replicas of a cluster that is replaced log that.
    for Side { nodes, claim, .. } in sides.iter().filter(|it| *it != own && !it.succeeds(own)) {
        warn!(
            "nodes {nodes:?} are refused, because they belong to cluster {} and this one is {}: \
             stop the unwanted nodes, and move their state_dir aside",
            ClusterId(claim.history),
            ClusterId(own.claim.history)
        );
    }
    let side_of = |node: u32| related.iter().find(|side| side.nodes.contains(&node));
    let eligible = select(ring, |node, it| match side_of(node) {
        Some(side) => *side == main || (it.configured == main.voters && !main.succeeds(side)),
        None => cluster.contains(&node),
    });
    // The version of an empty node counts only if its list shuts out no voter.
    let has_all = |it: &Candidate| common(main.seats(), &it.configured) == main.seats().len();
    let counts = |node, it: &Candidate| side_of(node).is_some() || has_all(it);
    let counting = select(ring, |node, it| eligible.contains(&node) && counts(node, it));
    Some(Roles { cluster, sources: newest(ring, &counting, &main.nodes), eligible })
}

#[cfg(test)]
mod tests;
