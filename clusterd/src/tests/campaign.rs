//! Random histories: clients on all nodes use a map and a lock, while faults happen.
//!
//! `SEEDS=FIRST..END` selects the seeds. A seed also selects the number of nodes, memory or
//! disks, and whether a majority may lose its state.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use fastrand::Rng;
use tokio::time::{sleep, timeout};

use super::history::{self, LOCK, Operation, Record};
use super::{Numbers, open};
use crate::replication::Limits;
use crate::testing::{Cluster, Simulation};
use crate::{Change, Error, Node, Safety, lock};

const KEYS: u32 = 4;
const FAULTS: usize = 14;
const LEASE: Duration = Duration::from_millis(600);

/// Time in which a repaired cluster must work again.
const RECOVERY: Duration = Duration::from_secs(20);

#[derive(Default)]
struct Observations {
    clock: u64,
    records: Vec<Option<Record>>,
    /// The write with each revision, as replies and the watches of all nodes show it.
    revisions: BTreeSet<(u64, u64)>,
    refused: BTreeSet<u64>,
    /// Nodes whose replica is empty, or has not been ready since it was.
    empty: BTreeSet<u32>,
}

type Shared = Arc<Mutex<Observations>>;

impl Observations {
    fn tick(&mut self) -> u64 {
        self.clock += 1;
        self.clock
    }

    fn begin(&mut self, key: u32, operation: Operation) -> usize {
        let call = self.tick();
        self.records.push(Some(Record { key, operation, call, reply: None }));
        self.records.len() - 1
    }

    fn end(&mut self, index: usize, operation: Operation) {
        let reply = Some(self.tick());
        self.records[index] = self.records[index].map(|it| Record { operation, reply, ..it });
    }

    fn completed(&mut self, key: u32, call: u64, operation: Operation) {
        let reply = Some(self.tick());
        self.records.push(Some(Record { key, operation, call, reply }));
    }

    fn check(&self) -> Result<(), String> {
        let (mut by_revision, mut by_value) = (BTreeMap::new(), BTreeMap::new());
        for &(revision, value) in &self.revisions {
            if by_revision.insert(revision, value).is_some() {
                return Err(format!("two writes have revision {revision}"));
            }
            if by_value.insert(value, revision).is_some() {
                return Err(format!("the write of {value} was applied twice"));
            }
            if self.refused.contains(&value) {
                return Err(format!("the write of {value} was refused and applied"));
            }
        }
        history::check(&self.records.iter().flatten().copied().collect::<Vec<_>>())
    }
}

async fn pause(random: &mut Rng, max_millis: u64) {
    sleep(Duration::from_millis(random.u64(..=max_millis))).await;
}

async fn client(map: Numbers, seen: Shared, mut random: Rng) {
    let mut last_read = BTreeMap::new();
    loop {
        pause(&mut random, 200).await;
        let (key, now) = (random.u32(..KEYS), lock(&seen).tick());
        if random.u8(..3) == 0 {
            if let Ok(entry) = map.get(&key).await {
                let value = entry.as_ref().map_or(0, |entry| entry.value);
                lock(&seen).completed(key, now, Operation::Get(value));
                last_read.insert(key, (value, entry.map(|entry| entry.revision)));
            }
            continue;
        }
        let expected = last_read.remove(&key);
        let operation = expected.map_or(Operation::Put(now), |(old, _)| Operation::Swap(old, now));
        let index = lock(&seen).begin(key, operation);
        let result = match expected {
            Some((_, revision)) => map.compare_and_set(key, revision, now).await,
            None => map.put(key, now).await,
        };
        let mut seen = lock(&seen);
        match (result, expected) {
            (Ok(revision), _) => {
                seen.revisions.insert((revision, now));
                seen.end(index, operation);
            }
            (Err(Error::Conflict), Some((old, _))) => seen.end(index, Operation::Conflict(old)),
            (Err(Error::OutcomeUnknown), _) => {}
            (Err(_), _) => {
                seen.refused.insert(now);
                seen.records[index] = None;
            }
        }
    }
}

async fn watcher(id: u32, map: Numbers, seen: Shared) {
    let mut watch = map.watch();
    while let Ok(change) = watch.next().await {
        let mut seen = lock(&seen);
        seen.empty.remove(&id);
        match change {
            Change::Reset { entries } => {
                seen.revisions.extend(entries.values().map(|it| (it.revision, it.value)));
            }
            Change::Put { value, revision, .. } => drop(seen.revisions.insert((revision, value))),
            Change::Removed { .. } => unreachable!("no client removes a key"),
        }
    }
}

/// Leads for a while, again and again. Only the last action of each term is recorded.
async fn candidate(node: Node, seen: Shared, mut random: Rng) {
    loop {
        let call = lock(&seen).tick();
        let Ok(leader) = node.lead("lock", Safety::Lease(LEASE)).await else { return };
        let act = Operation::Act(leader.token());
        lock(&seen).completed(LOCK, call, Operation::Acquire(leader.token()));
        let steps = if random.u8(..4) == 0 { random.u32(..100) } else { 1 };
        let work = async {
            let mut previous = None;
            for _ in 0..steps {
                {
                    let mut seen = lock(&seen);
                    let index = seen.begin(LOCK, act);
                    seen.end(index, act);
                    previous.replace(index).into_iter().for_each(|old| seen.records[old] = None);
                }
                sleep(Duration::from_millis(20)).await;
            }
        };
        let _ = leader.run(work).await;
        drop(leader);
        pause(&mut random, 400).await;
    }
}

struct Run<'a> {
    cluster: &'a Cluster,
    random: Rng,
    seen: Shared,
    maps: BTreeMap<u32, Numbers>,
    voters: u32,
    is_durable: bool,
    /// A majority may lose its state. The map then waits for a consent that never comes.
    is_reckless: bool,
}

impl Run<'_> {
    async fn launch(&mut self, id: u32) {
        let (cluster, seen) = (self.cluster, &self.seen);
        let map = open(cluster, id).await;
        cluster.spawn(id, watcher(id, map.clone(), seen.clone()));
        cluster.spawn(id, client(map.clone(), seen.clone(), self.random.fork()));
        cluster.spawn(id, client(map.clone(), seen.clone(), self.random.fork()));
        cluster.spawn(id, candidate(cluster.node(id), seen.clone(), self.random.fork()));
        self.maps.insert(id, map);
    }

    fn crash(&mut self, id: u32, wipes: bool) {
        if wipes || !self.is_durable {
            let mut seen = lock(&self.seen);
            // A cluster in which all nodes are empty starts again by itself.
            let has_room = if self.is_reckless { id != 1 } else { seen.empty.is_empty() };
            if !has_room {
                return;
            }
            seen.empty.insert(id);
            self.cluster.wipe(id);
        }
        self.cluster.crash(id);
        self.maps.remove(&id);
    }

    async fn repair(&mut self, id: u32) {
        if self.maps.contains_key(&id) {
            self.cluster.resume(id);
        } else {
            self.cluster.start(id).await;
            self.launch(id).await;
        }
    }

    async fn fault(&mut self) {
        let (cluster, id) = (self.cluster, self.random.u32(1..=self.voters));
        let (other, is_running) = (self.random.u32(1..=self.voters), self.maps.contains_key(&id));
        match self.random.u8(..20) {
            0 | 1 => cluster.partition(&[id]),
            2 => cluster.partition(&[id, other]),
            3 if is_running => cluster.pause(id),
            4 | 5 if is_running => cluster.hang(id),
            6 => self.crash(id, false),
            7 | 8 => {
                let wipes = self.random.bool();
                for id in [id, other] {
                    self.crash(id, wipes);
                    self.repair(id).await;
                }
            }
            9 | 10 => {
                (1..=self.voters).for_each(|id| self.crash(id, false));
                for id in (1..=self.voters).filter(|it| *it != id) {
                    self.repair(id).await;
                }
            }
            11 => cluster.set_packet_loss(self.random.f64() * 0.1),
            12 => cluster.set_clock_rate(id, 0.96 + self.random.f64() * 0.08),
            13 | 14 => {
                cluster.heal();
                cluster.partition(&[id]);
            }
            15 | 16 => self.diverge(id).await,
            _ => self.repair_all().await,
        }
    }

    /// One node appends entries that the others never see. Then the others continue without it.
    async fn diverge(&mut self, id: u32) {
        let others: Vec<u32> = self.maps.keys().copied().filter(|other| *other != id).collect();
        others.iter().for_each(|other| self.cluster.hang(*other));
        pause(&mut self.random, 400).await;
        self.cluster.partition(&[id]);
        for other in others {
            self.crash(other, false);
            self.repair(other).await;
        }
    }

    async fn repair_all(&mut self) {
        self.cluster.heal();
        self.cluster.set_packet_loss(0.0);
        for id in 1..=self.voters {
            self.repair(id).await;
        }
    }

    async fn run(&mut self) -> Result<(), String> {
        self.cluster.set_firewall(self.random.u8(..8) == 0);
        for id in 1..=self.voters {
            self.launch(id).await;
        }
        self.settle().await?;
        for _ in 0..FAULTS {
            let max_millis = *self.random.choice(&[20, 400, 1500, 1500]).unwrap();
            pause(&mut self.random, max_millis).await;
            self.fault().await;
        }
        if self.random.u8(..4) == 0 {
            // Requests time out.
            sleep(Duration::from_secs(5)).await;
        }
        self.repair_all().await;
        let node = self.cluster.node(1);
        let leader = timeout(RECOVERY, node.lead("last", Safety::Lease(LEASE))).await;
        drop(leader.map_err(|_| "stalled: no leader after the repair")?);
        if self.is_reckless {
            return Ok(());
        }
        self.settle().await?;
        for (key, map) in (0..KEYS).zip(self.maps.values().cycle()) {
            let call = lock(&self.seen).tick();
            let entry = map.get(&key).await.map_err(|why| format!("stalled: {why}"))?;
            lock(&self.seen).completed(key, call, Operation::Get(entry.map_or(0, |it| it.value)));
        }
        Ok(())
    }

    async fn settle(&self) -> Result<(), String> {
        for (id, map) in &self.maps {
            let ready = timeout(RECOVERY, map.ready()).await;
            ready.map_err(|_| format!("stalled: node {id} has {:?}", map.status()))?.unwrap();
        }
        Ok(())
    }
}

/// Runs one history, and returns its records. A violation of safety is reported before a stall.
fn run(seed: u64) -> Result<Vec<Record>, String> {
    let (mut random, seen) = (Rng::with_seed(!seed), Shared::default());
    let (voters, is_durable) = (if seed % 5 == 4 { 5 } else { 3 }, seed.is_multiple_of(2));
    let mut simulation = Simulation::new(voters).seed(seed);
    if is_durable {
        simulation = simulation.durable();
    }
    if random.bool() {
        simulation.limits = Limits { log: 1500, chunk: 200 };
    }
    let progress = simulation.run(async |cluster| {
        let (seen, maps, is_reckless) = (seen.clone(), BTreeMap::new(), seed.is_multiple_of(3));
        Run { cluster, random, seen, maps, voters, is_durable, is_reckless }.run().await
    });
    let seen = lock(&seen);
    seen.check().and(progress)?;
    Ok(seen.records.iter().flatten().copied().collect())
}

#[test]
fn histories_are_linearizable() {
    let (seeds, mut operations) = (kit::seeds(0..6), 0);
    for seed in seeds.clone() {
        operations += run(seed).unwrap_or_else(|why| panic!("seed {seed}: {why}")).len();
    }
    println!("seeds {seeds:?}: {operations} operations");
    assert!(operations > 50 * seeds.count(), "only {operations} operations");
}

#[test]
fn a_seed_repeats_its_history() {
    assert_eq!(format!("{:?}", run(2)), format!("{:?}", run(2)));
}

/// Panics if one of the first histories violates safety. A stall does not count.
pub(super) fn expect_safety() {
    for why in (0..20).filter_map(|seed| run(seed).err()) {
        assert!(why.starts_with("stalled"), "{why}");
    }
}
