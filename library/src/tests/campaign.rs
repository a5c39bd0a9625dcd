//! Random histories: clients on all nodes use maps and locks, while faults happen.
//!
//! `SEEDS=FIRST..END` selects the seeds. A seed also selects the number of nodes, memory or
//! disks, the lease, and whether a majority may lose its state. If it may not, the voters change,
//! and removed nodes return with their old settings.

mod batches;
mod faults;
mod guests;
mod pair;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use fastrand::Rng;
use tokio::time::{sleep, timeout};

use self::faults::Run;
use super::Numbers;
use super::history::{self, LOCK, Operation, Record};
use crate::replication::Limits;
use crate::testing::Simulation;
use crate::{Change, Error, Node, Safety, lock};

const KEYS: u32 = 4;
const LEASE_MILLIS: [u64; 4] = [600, 600, 2000, 4000];

/// The rare events, each of which a long campaign must contain.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
enum Rare {
    WipedDisk,
    DamagedDisk,
    SecondFounding,
    OldCopy,
    Recovery,
    AddedVoter,
    RemovedVoter,
}

#[derive(Debug, Default)]
struct Observations {
    rare: Vec<Rare>,
    clock: u64,
    records: Vec<Option<Record>>,
    /// The write with each revision, as replies and the watches of all nodes show it.
    revisions: BTreeSet<(u64, u64)>,
    refused: BTreeSet<u64>,
    /// Nodes whose replica is empty, or has not been ready since it was.
    empty: BTreeSet<u32>,
    batches: batches::Log,
    /// The sequencers of two successive writes of a client that have succeeded.
    paths: BTreeSet<[Option<u32>; 2]>,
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
        self.batches.check()?;
        history::check(&self.records.iter().flatten().copied().collect::<Vec<_>>())
    }
}

async fn pause(random: &mut Rng, max_millis: u64) {
    sleep(Duration::from_millis(random.u64(..=max_millis))).await;
}

/// Mostly waits for the result, and sometimes cancels the call.
async fn impatient<T>(random: &mut Rng, call: impl Future<Output = T>) -> Option<T> {
    let millis = *random.choice(&[10, 300]).unwrap();
    let limit = Duration::from_millis(random.u64(..millis));
    if random.u8(..8) == 0 { timeout(limit, call).await.ok() } else { Some(call.await) }
}

/// A deletion writes 0 to each key.
async fn delete(map: &Numbers, seen: &Shared) {
    let indexes = Vec::from_iter((0..KEYS).map(|key| lock(seen).begin(key, Operation::Put(0))));
    let result = map.delete().await;
    let mut seen = lock(seen);
    for index in indexes {
        match result {
            Ok(()) => seen.end(index, Operation::Put(0)),
            Err(Error::OutcomeUnknown) => {}
            Err(_) => seen.records[index] = None,
        }
    }
}

async fn client(map: Numbers, seen: Shared, mut random: Rng) {
    let (mut last_read, mut last_path) = (BTreeMap::new(), None);
    loop {
        pause(&mut random, 200).await;
        let (key, now) = (random.u32(..KEYS), lock(&seen).tick());
        if now.is_multiple_of(101) {
            delete(&map, &seen).await;
            continue;
        } else if random.u8(..3) == 0 {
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
        let write = async {
            match expected {
                Some((_, revision)) => map.compare_and_set(key, revision, now).await,
                None => map.put(key, now).await,
            }
        };
        let result = impatient(&mut random, write).await.unwrap_or(Err(Error::OutcomeUnknown));
        let mut seen = lock(&seen);
        match (result, expected) {
            (Ok(revision), _) => {
                seen.revisions.insert((revision, now));
                seen.end(index, operation);
                let path = map.status().sequencer;
                seen.paths.extend(last_path.replace(path).map(|last| [last, path]));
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

async fn watcher(node: Node, map: Numbers, seen: Shared) {
    if node.ready().await.is_ok() {
        lock(&seen).empty.remove(&node.id());
    }
    let mut watch = map.watch();
    while let Ok(change) = watch.next().await {
        let mut seen = lock(&seen);
        match change {
            Change::Reset { entries, .. } => {
                seen.revisions.extend(entries.values().map(|it| (it.revision, it.value)));
            }
            Change::Put { value, revision, .. } => drop(seen.revisions.insert((revision, value))),
            Change::Removed { .. } => unreachable!("no client removes a key"),
        }
    }
}

/// Leads for a while, again and again. Only the last action of each term is recorded.
async fn candidate(node: Node, lease: Safety, seen: Shared, mut random: Rng) {
    loop {
        let call = lock(&seen).tick();
        let Some(result) = impatient(&mut random, node.lead("lock", lease)).await else { continue };
        let Ok(leader) = result else { return };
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

fn snapshot_time(seed: u64) -> Duration {
    Duration::from_millis(seed / 2 % 4 * 50)
}

/// Runs one history. A violation of safety is reported before a stall.
fn run(seed: u64, has_witness: bool) -> Result<Observations, String> {
    run_with(seed, has_witness, async |run| run.run().await)
}

fn run_with(
    seed: u64,
    has_witness: bool,
    script: impl AsyncFnOnce(&mut Run<'_>) -> Result<(), String>,
) -> Result<Observations, String> {
    let (mut random, seen) = (Rng::with_seed(!seed), Shared::default());
    let (voters, is_durable) = (if seed % 5 == 4 { 5 } else { 3 }, seed.is_multiple_of(2));
    let (voters, is_durable) = if has_witness { (2, true) } else { (voters, is_durable) };
    let mut simulation = Simulation::new(voters).seed(seed);
    if has_witness {
        simulation = simulation.witness();
    }
    if is_durable {
        simulation = simulation.durable();
    }
    if random.bool() {
        simulation.limits = Limits { log: 1500, chunk: 200 };
    }
    let lease = Safety::Lease(Duration::from_millis(*random.choice(&LEASE_MILLIS).unwrap()));
    let progress = simulation.run(async |cluster| {
        (1..=voters).for_each(|id| cluster.set_snapshot_time(id, snapshot_time(seed)));
        let mut run = Run {
            cluster,
            random,
            seen: seen.clone(),
            maps: BTreeMap::new(),
            voters: (1..=voters).collect(),
            removed: Vec::new(),
            change: None,
            lease,
            is_durable,
            has_witness,
            is_reckless: seed.is_multiple_of(3),
        };
        script(&mut run).await
    });
    let seen = std::mem::take(&mut *lock(&seen));
    seen.check().and(progress).map(|()| seen)
}

#[test]
#[ignore = "slow"]
fn histories_are_linearizable() {
    check_histories(false);
}

fn check_histories(has_witness: bool) {
    let (seeds, mut operations, mut paths) = (kit::seeds(0..6), 0, BTreeSet::new());
    let mut rare = BTreeMap::<Rare, usize>::new();
    kit::check_seeds(seeds.clone(), |seed| -> Result<(), String> {
        let seen = run(seed, has_witness)?;
        seen.rare.iter().for_each(|it| *rare.entry(*it).or_default() += 1);
        operations += seen.records.iter().flatten().count();
        paths.extend(seen.paths.iter().filter(|[a, b]| a != b).map(|it| it.map(|it| it.is_some())));
        Ok(())
    });
    println!("seeds {seeds:?}: {operations} operations, {rare:?}");
    let is_long = seeds.clone().count() >= 100 && !has_witness;
    assert!(rare.len() == 7 || !is_long, "an event has not happened: {rare:?}");
    // A single seed need not move to the ring, and back.
    let has_both = paths.contains(&[true, false]) && paths.contains(&[false, true]);
    assert!(has_both || seeds.clone().count() < 6, "the path has not changed: {paths:?}");
    assert!(operations > 50 * seeds.count(), "only {operations} operations");
}

#[test]
#[ignore = "slow"]
fn a_seed_repeats_its_history() {
    assert_eq!(format!("{:?}", run(2, false)), format!("{:?}", run(2, false)));
}

mod long {
    use super::{check_histories, run};

    #[test]
    #[ignore = "slow"]
    fn histories_are_linearizable_with_a_witness() {
        check_histories(true);
    }

    #[test]
    #[ignore = "slow"]
    fn a_seed_repeats_its_history_with_a_witness() {
        assert_eq!(format!("{:?}", run(2, true)), format!("{:?}", run(2, true)));
    }
}
