//! Decides which states of the model are equivalent.
//!
//! Positions, ballots and tokens count only by their order, and random numbers and node ids only by
//! their equality. Of a log, the end and the applied position count, and which of these positions
//! of the other logs it contains. A timer counts at most by whether it has expired.
//!
//! A part of the state counts only while a later step can depend on it:
//!
//! | part | counts |
//! |---|---|
//! | the ballot and the epoch | with reads or direct connections. Otherwise each step begins new ones |
//! | the disks | until the last disk fault |
//!
//! The patterns of structs here and in the other modules `fingerprint` have no `..`. So a new field
//! does not compile until it is compared, or left out with a reason. The log, the lease table, the
//! reports and the arbiter count by the results of their methods.

use std::collections::BTreeSet;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::mem::discriminant;
use std::time::Duration;

use witness::rule::{Arbiter, Claim, Memory, Record};

use super::connections::pair;
use super::model::{Config, Host, LEASE, Leases, Model, NAME, Replica};
use super::register::{Register, TOPIC};
use super::{Scope, THREE};
use crate::replication::alone::copy;
use crate::replication::wire::{Ballot, Position, Seats, Voters};
use crate::replication::{Core, Stored};

pub(in crate::replication) struct Digest {
    pub(in crate::replication) now: Duration,
    scope: Scope,
    hasher: DefaultHasher,
    positions: BTreeSet<Position>,
    ballots: BTreeSet<Ballot>,
    tokens: BTreeSet<u64>,
    /// Node ids in canonical order, and random numbers in the order of their appearance.
    nodes: Vec<u32>,
    numbers: Vec<u64>,
}

impl Digest {
    fn new(model: &Model, hosts: &[&Host], replicas: &[&Replica]) -> Self {
        let cores = || replicas.iter().map(|it| &it.core);
        Self {
            now: model.now,
            scope: model.scope,
            hasher: DefaultHasher::new(),
            positions: cores().flat_map(|it| [it.consensus.log().last(), it.applied()]).collect(),
            ballots: hosts.iter().map(|host| host.running.core.consensus.promised()).collect(),
            tokens: cores().map(|it| token(it.applier.state())).chain([model.last_token]).collect(),
            nodes: hosts.iter().map(|host| host.running.core.consensus.node()).collect(),
            numbers: vec![0, 1],
        }
    }

    pub(in crate::replication) fn add(&mut self, value: impl Hash) {
        value.hash(&mut self.hasher);
    }

    pub(in crate::replication) fn add_number(&mut self, number: u64) {
        if !self.numbers.contains(&number) {
            self.numbers.push(number);
        }
        self.add(self.numbers.iter().position(|it| *it == number));
    }

    /// Adds a value for each node.
    pub(in crate::replication) fn add_each<T: Hash>(&mut self, value: impl Fn(u32) -> T) {
        for node in &self.nodes {
            value(*node).hash(&mut self.hasher);
        }
    }

    pub(in crate::replication) fn add_nodes(&mut self, nodes: &[u32]) {
        self.add_each(|node| nodes.contains(&node));
    }

    pub(in crate::replication) fn add_position(&mut self, position: Position) {
        self.add((self.positions.range(..position).count(), self.positions.contains(&position)));
    }

    fn add_seats(&mut self, seats: &Seats) {
        for node in self.nodes.clone() {
            self.add_number(seats.get(&node).copied().unwrap_or(1));
        }
    }

    pub(in crate::replication) fn add_voters(&mut self, voters: &Voters) {
        let Voters {
            current,
            next,
            lineage,
            origin,
            founded,
            witness,
            unseated,
            predecessor,
            ancestors: _,
        } = voters;
        self.add_seats(current);
        self.add_seats(next);
        for number in [*lineage, *origin, founded.nonce, *predecessor] {
            self.add_number(number);
        }
        self.add(witness);
        self.add_nodes(unseated);
    }

    fn add_config(&mut self, Config { version, voters }: &Config) {
        self.add(version);
        self.add_nodes(voters);
    }

    fn add_replica(&mut self, replica: &Replica, register: &Register, has_restarts: bool) {
        let Replica { core, config, disk, arbiter, request } = replica;
        self.add(request.is_some());
        self.add_config(config);
        self.add_core(core);
        if has_restarts && self.scope.is_durable {
            self.add_disk(disk, core);
        }
        if self.scope.witness.is_some() {
            self.add_arbiter(arbiter, core, register);
        }
    }

    fn add_core(&mut self, core: &Core<Leases>) {
        #[rustfmt::skip]
        let Core {
            consensus, applier, calls, outputs, witness,
            // See `add_ballot`.
            direct: _,
            // Constant in a search, or only checked.
            limits: _, failure: _, checked: _, watchdog: _,
            // A search has no snapshots and no hashes of the state.
            download: _, donor: _, share: _, turns: _, comparison: _,
        } = core;
        let (log, state, applied) = (consensus.log(), applier.state(), &applier.applied());
        consensus.add_to(self);
        self.add_position(log.last());
        self.add_position(*applied);
        self.add(self.positions.iter().map(|it| log.contains(*it)).collect::<Vec<_>>());
        let voters = log.voters_at(u64::MAX);
        self.add_voters(voters);
        self.add((log.voters_at(applied.index) == voters, core.consensus.is_empty()));
        self.add(outputs.is_empty());
        let is_free = state.0.observe(NAME, LEASE).map(|(_, free_at)| free_at <= self.now);
        self.add((self.tokens.range(..token(state)).count(), is_free));
        calls.add_to(self);
        if self.scope.witness.is_some() {
            let lasting = self.scope.is_direct.then_some(consensus.promised());
            witness.add_to(self, lasting);
        }
    }

    /// A node that is not in the ring of a step reads in its last epoch, and a direct epoch
    /// continues in the next step.
    fn add_ballot(&mut self, core: &Core<Leases>) {
        self.add(self.ballots.range(..core.consensus.promised()).count());
        self.add(core.wait().as_ref().map(discriminant));
        core.consensus.add_ballot_to(self, self.scope.is_direct);
        if self.scope.is_direct {
            core.direct.add_to(self);
        }
    }

    /// Adds the differences between a replica and its state after a restart.
    fn add_disk(&mut self, disk: &Stored, core: &Core<Leases>) {
        // The only snapshot is that of a recovery, which the log shows. No file is damaged.
        let Stored { meta, snapshot: _, entries, is_damaged: _ } = disk;
        let (last, epoch) = (core.consensus.log().last(), entries.last().map(|it| it.epoch));
        self.add(u64::try_from(entries.len()) == Ok(last.index));
        self.add((epoch.unwrap_or_default() == last.epoch, applies_again(disk, core)));
        self.add(meta.map(|it| it.lineage == core.consensus.store().lineage()));
    }

    /// The first seat has its own role, so node ids count here.
    fn add_arbiter(&mut self, arbiter: &Arbiter, core: &Core<Leases>, register: &Register) {
        let Memory { id, generation } = arbiter.memory();
        self.add((
            core.consensus.node(),
            arbiter.clone().poll().is_some(),
            arbiter.is_missing(TOPIC),
        ));
        self.add_number(copy(
            core.consensus.id(),
            id,
            core.consensus.log().voters_at(u64::MAX).lineage,
        ));
        let own = arbiter.claims().find(|(topic, ..)| *topic == TOPIC);
        let order = |last: Option<&Claim>| Some(last?.term.cmp(&own?.1.term));
        self.add(own.map(|(.., standing)| discriminant(standing)));
        self.add(order(arbiter.topics().get(TOPIC)));
        if let Some((_, Claim { term: _, copies }, _)) = own {
            self.add_seats(copies);
        }
        let Register { record, late } = register;
        self.add((record.is_some(), late.is_some(), generation > 0));
        // The model compares no content, so the nonce has no effect. Neither have the fields that
        // only the daemon uses.
        for Record { generation: written, topics, stored, .. } in record.iter().chain(late) {
            let is_newer = |it: &Memory| it.id == id && it.generation > generation;
            let is_rolled_back = stored.get(&core.consensus.node()).is_some_and(is_newer);
            self.add((generation > *written, is_rolled_back, order(topics.get(TOPIC))));
            self.add_seats(&topics.get(TOPIC).map(|it| it.copies.clone()).unwrap_or_default());
        }
    }
}

fn token(state: &Leases) -> u64 {
    state.0.holder(NAME).map_or(0, |holder| holder.token)
}

/// Whether a restart would forget that the last applied entries are committed.
fn applies_again(disk: &Stored, core: &Core<Leases>) -> bool {
    disk.meta.is_some_and(|it| it.committed < core.applied().index)
}

/// The replicas of a host that can still run.
fn replicas(host: &Host, has_restarts: bool) -> impl Iterator<Item = &Replica> {
    host.spare.iter().filter(move |_| has_restarts).chain([&host.running])
}

impl Model {
    pub(super) fn fingerprint(&self) -> u64 {
        #[rustfmt::skip]
        let Self {
            scope, hosts, now, used, register, connections, current, latest, added, intact, origin,
            last_token, led_until, is_recovered, rolled_back,
            // Constant.
            copies: _,
            // The source of random numbers, and the fault of the step that has ended.
            boots: _, service: _,
        } = self;
        let (has_restarts, has_epochs) = (used[1] < scope.disks, scope.reads || scope.is_direct);
        let mut hosts: Vec<&Host> = hosts.iter().map(|host| &**host).collect();
        hosts.sort_by_key(|Host { running, spare, program }| {
            let (core, config) = (&running.core, (program.voters.len(), running.config.version));
            let spare = spare.as_ref().map(|it| it.core.consensus.log().last());
            let disks = has_restarts.then_some((spare, applies_again(&running.disk, core)));
            let ballot = has_epochs
                .then_some((core.consensus.promised(), core.consensus.followed().is_some()));
            (
                config,
                core.consensus.log().last(),
                core.applied(),
                running.request.is_some(),
                disks,
                ballot,
            )
        });
        let all: Vec<_> = hosts.iter().flat_map(|host| replicas(host, has_restarts)).collect();
        let mut digest = Digest::new(self, &hosts, &all);
        digest.add((used, now < led_until, digest.tokens.range(..*last_token).count()));
        digest.add_number(origin.unwrap_or(1));
        digest.add(is_recovered);
        digest.add_nodes(rolled_back.as_slice());
        digest.add_each(|node| (node <= *added, intact.contains(&node), current.contains(&node)));
        digest.add_config(latest);
        for host in hosts {
            let core = &host.running.core;
            digest.add_config(&host.program);
            digest.add(replicas(host, has_restarts).count());
            for replica in replicas(host, has_restarts) {
                digest.add_replica(replica, register, has_restarts);
            }
            if has_epochs {
                digest.add_ballot(core);
                digest.add_each(|node| connections.get(&pair(node, core.consensus.node())));
            }
        }
        digest.hasher.finish()
    }
}

#[test]
fn states_with_different_futures_are_distinguished() {
    let changes: [fn(&mut Model); 5] = [
        |model| {
            model.host_mut(1).running.core.consensus.store_mut().meta_mut().promised.number += 1;
        },
        |model| model.host_mut(1).running.core.consensus.exclude(),
        |model| model.host_mut(1).running.core.consensus.epoch_mut().head += 1,
        |model| model.host_mut(1).running.disk.entries.clear(),
        |model| model.added -= 1,
    ];
    let first = Model::new(Scope { reads: true, disks: 1, ..THREE }).unwrap();
    for (index, change) in changes.into_iter().enumerate() {
        let mut other = first.clone();
        change(&mut other);
        assert_ne!(other.fingerprint(), first.fingerprint(), "change {index}");
    }
}
