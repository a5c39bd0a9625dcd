//! Decides which states of the model are equivalent.
//!
//! Positions and tokens count only by their order, and random numbers and node ids only by their
//! equality. Of a log, only the end and the applied position count.

use std::collections::BTreeSet;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::mem::discriminant;
use std::rc::Rc;

use super::connections::pair;
use super::model::{Host, LEASE, Model, NAME, Replica};
use super::register::TOPIC;
use crate::replication::alone::copy;
use crate::replication::wire::{Position, Seats};

struct Digest {
    hasher: DefaultHasher,
    positions: BTreeSet<Position>,
    tokens: BTreeSet<u64>,
    /// Node ids in canonical order, and random numbers in the order of their appearance.
    nodes: Vec<u32>,
    numbers: Vec<u64>,
}

impl Digest {
    fn add(&mut self, value: impl Hash) {
        value.hash(&mut self.hasher);
    }

    fn add_number(&mut self, number: u64) {
        if !self.numbers.contains(&number) {
            self.numbers.push(number);
        }
        self.add(self.numbers.iter().position(|it| *it == number));
    }

    fn add_nodes(&mut self, nodes: &[u32]) {
        self.add(self.nodes.iter().map(|node| nodes.contains(node)).collect::<Vec<_>>());
    }

    fn add_seats(&mut self, seats: &Seats) {
        for node in self.nodes.clone() {
            self.add_number(seats.get(&node).copied().unwrap_or(1));
        }
    }

    fn add_replica(&mut self, replica: &Replica) {
        let core = &replica.core;
        let (last, voters) = (core.log.last(), core.log.voters_at(u64::MAX));
        self.add([last, core.applied].map(|it| self.positions.range(..it).count()));
        self.add((core.is_empty(), core.first_start.is_some(), replica.request.is_some()));
        self.add((self.tokens.range(..token(replica)).count(), replica.config.version));
        self.add_nodes(&replica.config.voters);
        for number in [core.meta.id, core.meta.lineage, voters.lineage, voters.origin] {
            self.add_number(number);
        }
        self.add_seats(&voters.current);
        self.add_seats(&voters.next);
    }

    /// A direct epoch outlasts a step, so its ballot and its connections count.
    fn add_path(&mut self, Replica { core, .. }: &Replica, model: &Model) {
        let is_lower = |host: &&Rc<Host>| host.running.core.meta.promised < core.meta.promised;
        self.add((model.hosts.iter().filter(is_lower).count(), discriminant(&core.role)));
        self.add_nodes(core.sequencer().as_slice());
        self.add_nodes(&core.members);
        for node in self.nodes.clone() {
            self.add((model.connections.get(&pair(node, core.node)), core.wants(node)));
        }
    }

    /// The first seat has its own role, so node ids count here.
    fn add_witness(&mut self, Replica { core, arbiter, .. }: &Replica, generation: u64) {
        let (voters, memory) = (core.log.voters_at(u64::MAX), arbiter.memory());
        self.add((core.node, voters.witness, memory.generation > generation));
        self.add_number(copy(core.meta.id, memory.id, voters.lineage));
        let own = arbiter.claims().find(|(topic, ..)| *topic == TOPIC);
        self.add(own.is_some());
        if let Some((_, claim, standing)) = own {
            let is_superseded = arbiter.topics().get(TOPIC).map(|it| it.term.cmp(&claim.term));
            self.add((discriminant(standing), is_superseded));
            self.add_seats(&claim.copies);
        }
    }
}

fn token(replica: &Replica) -> u64 {
    replica.core.state.0.holder(NAME).map_or(0, |holder| holder.token)
}

impl Model {
    pub(super) fn fingerprint(&self) -> u64 {
        let mut hosts: Vec<&Host> = self.hosts.iter().map(|host| &**host).collect();
        hosts.sort_by_key(|Host { running, spare, program }| {
            let (core, spare) = (&running.core, spare.as_ref().map(|it| it.core.log.last()));
            let config = (program.voters.len(), running.config.version);
            (config, core.log.last(), core.applied, running.request.is_some(), spare)
        });
        let replicas = || hosts.iter().flat_map(|host| host.spare.iter().chain([&host.running]));
        let mut digest = Digest {
            hasher: DefaultHasher::new(),
            positions: replicas().flat_map(|it| [it.core.log.last(), it.core.applied]).collect(),
            tokens: replicas().map(token).chain([self.last_token]).collect(),
            nodes: hosts.iter().map(|host| host.running.core.node).collect(),
            numbers: vec![0, 1],
        };
        digest.add((self.used, self.now < self.led_until));
        digest.add(digest.tokens.range(..self.last_token).count());
        digest.add_number(self.origin.unwrap_or(1));
        digest.add_nodes(&self.intact);
        digest.add_nodes(&self.latest.voters);
        if self.scope.witness.is_some() {
            digest.add_nodes(&self.current);
            for record in [&self.register.record, &self.register.late] {
                let copies =
                    record.as_ref().and_then(|it| Some(it.topics.get(TOPIC)?.copies.clone()));
                digest.add_seats(&copies.unwrap_or_default());
            }
            let generation = self.register.record.as_ref().map_or(0, |it| it.generation);
            replicas().for_each(|it| digest.add_witness(it, generation));
        }
        if self.scope.is_direct {
            hosts.iter().for_each(|host| digest.add_path(&host.running, self));
        }
        for host in hosts {
            let observed = host.running.core.state.0.observe(NAME, LEASE);
            digest.add((observed.map(|(_, free_at)| free_at <= self.now), host.spare.is_some()));
            digest.add_nodes(&host.program.voters);
            host.spare.iter().chain([&host.running]).for_each(|it| digest.add_replica(it));
        }
        digest.hasher.finish()
    }
}
