//! Cluster membership: the ring of each network partition, and whether it is quorate.

use std::collections::BTreeSet;

use crate::hosts::Host;
use crate::outages::GRACE;
use crate::world::World;

/// The ring of one network partition.
#[derive(Default)]
pub(crate) struct Ring {
    pub(crate) members: BTreeSet<u32>,
    pub(crate) generation: u64,
    /// All members are reachable, so safe messages can be delivered.
    pub(crate) whole: bool,
    pub(crate) acts: bool,
    next: Option<(u64, BTreeSet<u32>)>,
}

impl Ring {
    pub(crate) fn next_at(&self) -> Option<u64> {
        self.next.as_ref().map(|(at, _)| *at)
    }
}

impl World {
    /// Returns the ring of a host, as its cluster daemon sees it.
    pub(crate) fn ring_of(&self, id: u32) -> &Ring {
        &self.rings[self.hosts[&id].side]
    }

    pub(crate) fn is_member(&self, id: u32) -> bool {
        self.ring_of(id).members.contains(&id)
    }

    /// Forms a new ring after a delay when hosts are lost or join.
    pub(crate) fn form(&mut self) {
        let now = self.now;
        for side in 0..self.rings.len() {
            let is_up = |host: &Host| host.side == side && host.daemon <= now && host.paused <= now;
            let alive: BTreeSet<u32> =
                self.hosts.iter().filter(|(_, host)| is_up(host)).map(|(id, _)| *id).collect();
            let silent = |id: &u32| {
                let host = &self.hosts[id];
                !alive.contains(id) && !host.left && !host.crashed
            };
            let lost = self.rings[side].members.iter().any(silent);
            let after = if lost { self.rng.u64(1000..2500) } else { self.rng.u64(10..200) };
            let is_new = self.rings[side].next.as_ref().is_none_or(|(_, next)| *next != alive);
            let after = if lost && is_new { self.query_power(side, &alive, after) } else { after };
            let ring = &mut self.rings[side];
            ring.whole = ring.members == alive;
            if ring.whole {
                ring.next = None;
                for id in &alive {
                    self.hosts.get_mut(id).expect("it exists").crashed = false;
                }
                continue;
            }
            if is_new {
                ring.next = Some((now + after, alive));
            }
            if let Some((_, members)) = ring.next.take_if(|(at, _)| *at <= now) {
                self.ring_forms(side, members);
            }
        }
    }

    fn ring_forms(&mut self, side: usize, members: BTreeSet<u32>) {
        self.generation += 1;
        self.ledger.regroup(self.now);
        self.log(format_args!("ring {}: {members:?}", self.generation));
        let acts =
            members.len() * 2 > self.hosts.len() || self.policies.contest && !members.is_empty();
        let now = self.now;
        for id in &members {
            let look = now + self.rng.u64(1..50);
            let host = self.hosts.get_mut(id).expect("it exists");
            (host.look, host.changed, host.left) = (look, now, false);
        }
        for id in self.rings[side].members.difference(&members) {
            let host = self.hosts.get_mut(id).expect("it exists");
            if host.crashed {
                host.refused = host.refused.or(Some(now + GRACE));
            } else {
                host.suspect |= host.powered;
            }
        }
        let ring = &mut self.rings[side];
        (ring.members, ring.acts, ring.whole) = (members, acts, true);
        ring.generation = self.generation;
    }

    /// Partitions the network at random.
    pub(crate) fn split(&mut self) {
        let there: BTreeSet<u32> = self.hosts.keys().copied().filter(|_| self.rng.bool()).collect();
        self.log(format_args!("{there:?} do not hear the others"));
        self.ledger.repartition();
        // The result of a fencing may stay on one side.
        for id in self.hosts.keys().copied().collect::<Vec<_>>() {
            self.forget_work(id);
        }
        self.divide(&there);
    }

    /// Moves these hosts to the second partition, and all others to the first. Each new partition
    /// keeps an old ring until it detects the change.
    fn divide(&mut self, there: &BTreeSet<u32>) {
        let now = self.now;
        let old = std::mem::take(&mut self.rings);
        for (side, ring) in self.rings.iter_mut().enumerate() {
            let here = |id: &u32| usize::from(there.contains(id)) == side;
            let up = self.hosts.iter().filter(|(id, host)| here(id) && host.daemon <= now);
            let up: Vec<(u32, usize, bool)> =
                up.map(|(id, host)| (*id, host.side, host.paused <= now)).collect();
            let Some(first) = up.iter().map(|(_, before, _)| *before).min() else { continue };
            let Ring { members, acts, generation, .. } = &old[first];
            (ring.members, ring.acts, ring.generation) = (members.clone(), *acts, *generation);
            // These hosts lose members of their old rings, and may have them fenced.
            let is_up = |id: &u32| up.iter().any(|(other, _, runs)| other == id && *runs);
            for (_, before, _) in &up {
                for id in old[*before].members.iter().filter(|id| !is_up(id)) {
                    let host = self.hosts.get_mut(id).expect("it exists");
                    host.suspect |= host.powered;
                }
            }
        }
        for (id, host) in &mut self.hosts {
            host.side = usize::from(there.contains(id));
        }
    }

    pub(crate) fn heal(&mut self) {
        if self.hosts.values().any(|host| host.side == 1) {
            self.log(format_args!("all hear each other"));
            // If both partitions were active, the state of only one of them is kept.
            self.ledger.repartition();
            self.divide(&BTreeSet::new());
        }
    }
}
