//! Rings and vote counters: which nodes are in one ring, and which of them count the votes of the
//! disk, as in the crate `quorum`.
//!
//! A vote is void when a member of its ring is lost. Members count the last announcement of another
//! one until they notice that it is lost, even if it hangs.

use std::collections::BTreeSet;
use std::time::Duration;

/// Time without a token until the members notice a loss. Then they no longer deliver messages.
pub(super) const TOKEN: Duration = Duration::from_secs(10);

/// Longest time for the agreement on a new ring.
pub(super) const CONSENSUS: Duration = Duration::from_secs(2);

#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Ring {
    pub(super) generation: u64,
    pub(super) members: BTreeSet<usize>,
}

/// The cluster daemon of a node.
#[derive(Clone, Debug)]
pub(super) struct Daemon {
    pub(super) ring: Ring,
    /// End of the vote for the current ring.
    pub(super) vote: Option<Duration>,
    /// Members that announced votes of the disk.
    voters: BTreeSet<usize>,
    /// Time since which a member of the ring is missing.
    broken: Option<Duration>,
}

/// State of the hosts that matters for the network.
#[derive(Clone, Debug, Default)]
pub(super) struct Hosts {
    /// Hosts that are neither off nor paused.
    pub(super) running: BTreeSet<usize>,
    /// Hosts on the other side of the network.
    pub(super) apart: BTreeSet<usize>,
}

#[derive(Clone, Debug)]
pub(super) struct Cluster {
    pub(super) daemons: Vec<Daemon>,
    generation: u64,
    /// Per side: the members of the next ring, and the time when it will be complete.
    forming: [Option<(BTreeSet<usize>, Duration)>; 2],
}

impl Hosts {
    fn reach(&self, one: usize, other: usize) -> bool {
        let both = self.running.contains(&one) && self.running.contains(&other);
        both && self.apart.contains(&one) == self.apart.contains(&other)
    }
}

impl Daemon {
    fn new(ring: Ring) -> Self {
        Self { ring, vote: None, voters: BTreeSet::new(), broken: None }
    }
}

impl Cluster {
    pub(super) fn new(nodes: usize) -> Self {
        let mut new = Self { daemons: Vec::new(), generation: 0, forming: [None, None] };
        new.daemons = (0..nodes).map(|node| Daemon::new(new.ring_of_one(node))).collect();
        new
    }

    fn ring_of_one(&mut self, node: usize) -> Ring {
        self.generation += 1;
        Ring { generation: self.generation, members: BTreeSet::from([node]) }
    }

    /// A host was switched on again.
    pub(super) fn restart(&mut self, node: usize) {
        self.daemons[node] = Daemon::new(self.ring_of_one(node));
    }

    /// Whether the node counts the votes of the disk.
    pub(super) fn counts(&self, node: usize) -> bool {
        !self.daemons[node].voters.is_empty()
    }

    /// Two nodes that count the votes in different rings, and could act at the same time.
    ///
    /// A node may still be in a ring that a member has left for the other one. The old ring then
    /// delivers nothing, and none of its votes is valid in the new one.
    pub(super) fn conflict(&self, now: Duration, hosts: &Hosts) -> Option<(usize, usize)> {
        let acts = |node: &usize| {
            let has_ring = self.daemons[*node].broken.is_none_or(|since| now < since + TOKEN);
            self.counts(*node) && has_ring
        };
        let voters: Vec<usize> = hosts.running.iter().copied().filter(acts).collect();
        let ring = |node: usize| &self.daemons[node].ring;
        let is_behind = |one: usize, other: usize| {
            let has_moved = |member: &usize| ring(*member) == ring(other);
            ring(one).members.iter().any(has_moved) && self.daemons[one].broken.is_some()
        };
        let mut pairs = voters.iter().flat_map(|one| voters.iter().map(move |it| (*one, *it)));
        pairs.find(|&(one, other)| {
            ring(one) != ring(other) && !is_behind(one, other) && !is_behind(other, one)
        })
    }

    /// Ends expired votes, and lets the members exchange their announcements.
    pub(super) fn announce(&mut self, now: Duration, hosts: &Hosts) {
        for &node in &hosts.running {
            let daemon = &mut self.daemons[node];
            daemon.vote = daemon.vote.filter(|until| now < *until);
        }
        for &node in &hosts.running {
            let ring = self.daemons[node].ring.clone();
            let is_here = |it: &usize| hosts.reach(node, *it) && self.daemons[*it].ring == ring;
            let here: Vec<usize> = ring.members.iter().copied().filter(is_here).collect();
            for other in here {
                let votes = self.daemons[other].vote.is_some();
                let voters = &mut self.daemons[node].voters;
                let _ = if votes { voters.insert(other) } else { voters.remove(&other) };
            }
        }
        for node in 0..self.daemons.len() {
            let ring = &self.daemons[node].ring;
            let is_here = |it: &usize| hosts.reach(node, *it) && self.daemons[*it].ring == *ring;
            let is_whole = ring.members.iter().all(is_here);
            // A node that resumes notices at once that it has lost the others.
            let broken = &mut self.daemons[node].broken;
            *broken = if is_whole { None } else { broken.or(Some(now)) };
        }
    }

    /// Forms new rings where the current ones no longer fit. Returns the nodes with a new ring.
    /// `delay` is a random part of [`CONSENSUS`].
    pub(super) fn form(&mut self, now: Duration, hosts: &Hosts, delay: Duration) -> Vec<usize> {
        let mut changed = Vec::new();
        for side in [false, true] {
            let is_here = |node: &usize| hosts.apart.contains(node) == side;
            let nodes: BTreeSet<usize> = hosts.running.iter().copied().filter(is_here).collect();
            let mut rings = nodes.iter().map(|node| &self.daemons[*node].ring);
            let first = rings.next();
            if first.is_none_or(|it| it.members == nodes && rings.all(|ring| ring == it)) {
                self.forming[usize::from(side)] = None;
                continue;
            }
            let rings = nodes.iter().map(|node| &self.daemons[*node].ring);
            let has_loss = rings.clone().any(|ring| !ring.members.is_subset(&nodes));
            let due = now + delay + if has_loss { TOKEN } else { Duration::ZERO };
            let forming = &mut self.forming[usize::from(side)];
            match forming.take() {
                Some((members, at)) if members == nodes && now >= at => {
                    self.install(&nodes);
                    changed.extend(nodes);
                }
                Some((members, at)) if members == nodes => *forming = Some((members, at)),
                Some((_, at)) => *forming = Some((nodes, due.min(at.max(now + delay)))),
                None => *forming = Some((nodes, due)),
            }
        }
        changed
    }

    fn install(&mut self, members: &BTreeSet<usize>) {
        self.generation += 1;
        for node in members {
            let daemon = &mut self.daemons[*node];
            if !daemon.ring.members.is_subset(members) {
                (daemon.vote, daemon.voters) = (None, BTreeSet::new());
            }
            daemon.ring = Ring { generation: self.generation, members: members.clone() };
            daemon.broken = None;
        }
    }
}
