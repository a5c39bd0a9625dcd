//! Clients in three processes use a map and a lock, while processes are killed, stopped and lose
//! their directories. Each process prints its operations, and the parent checks the history.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::{Duration, Instant};

use clusterd::{Error, Map, Node, Safety};
use rustix::process::Signal;
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::Child;
use tokio::task::JoinSet;
use tokio::time::sleep;

use crate::history::{self, LOCK, Operation, Record};
use crate::load::Probe;
use crate::{IDS, scratch, signal, start_node};

const LEASE: Duration = Duration::from_secs(1);

/// A line of a node. It replaces the earlier one with the same id, and `None` withdraws it.
type Line = (u64, Option<Record>);

/// Nanoseconds on a clock that all processes share.
fn now() -> u64 {
    daemon::shell::clock::Clock::new().now().as_nanos()
}

fn report(id: u64, record: Option<Record>) {
    println!("{}", serde_json::to_string(&(id, record)).expect("numbers"));
}

async fn pause(max_millis: u64) {
    sleep(Duration::from_millis(fastrand::u64(..=max_millis))).await;
}

async fn client(map: Map<u32, u64>) {
    loop {
        pause(100).await;
        // The keys change every two seconds, which keeps each history short enough to check.
        let key = u32::try_from(now() / 2_000_000_000).expect("uptime") * 2 + fastrand::u32(..2);
        let record = |operation, call, reply| Some(Record { key, operation, call, reply });
        let call = now();
        let Ok(entry) = map.get(&key).await else { continue };
        let old = entry.as_ref().map_or(0, |entry| entry.value);
        report(fastrand::u64(..), record(Operation::Get(old), call, Some(now())));
        let (new, call, compares) = (fastrand::u64(1..), now(), fastrand::bool());
        let write = if compares { Operation::Swap(old, new) } else { Operation::Put(new) };
        report(new, record(write, call, None));
        let result = if compares {
            map.compare_and_set(key, entry.map(|entry| entry.revision), new).await
        } else {
            map.put(key, new).await
        };
        match result {
            Ok(_) => report(new, record(write, call, Some(now()))),
            Err(Error::Conflict) => {
                report(new, record(Operation::Conflict(old), call, Some(now())));
            }
            Err(Error::OutcomeUnknown) => {}
            Err(_) => report(new, None),
        }
    }
}

pub(crate) async fn serve(node: Node) {
    let map = node.map("faults").await.expect("the map opens");
    tokio::spawn(client(map.clone()));
    tokio::spawn(client(map));
    loop {
        let record =
            |operation, call| Some(Record { key: LOCK, operation, call, reply: Some(now()) });
        let call = now();
        let leader = node.lead("lock", Safety::Lease(LEASE)).await.expect("the node runs");
        report(fastrand::u64(..), record(Operation::Acquire(leader.token()), call));
        let id = fastrand::u64(..);
        for _ in 0..fastrand::u32(1..100) {
            let call = now();
            if leader.is_valid() {
                report(id, record(Operation::Act(leader.token()), call));
                pause(40).await;
            }
        }
        drop(leader);
        pause(200).await;
    }
}

fn start(id: u32, dir: &Path, readers: &mut JoinSet<Vec<Record>>) -> Child {
    let mut child = start_node("faults", id, dir);
    let mut lines = BufReader::new(child.stdout.take().expect("a pipe")).lines();
    readers.spawn(async move {
        let mut records = BTreeMap::new();
        while let Some(line) = lines.next_line().await.expect("a pipe") {
            let (id, record): Line = serde_json::from_str(&line).expect("a record");
            records.insert(id, record);
        }
        records.into_values().flatten().collect()
    });
    child
}

pub(crate) async fn run(time: Duration) {
    let (mut dir, mut readers, end) = (scratch(), JoinSet::new(), Instant::now() + time);
    println!("after a failure, the logs are in {}", dir.path().display());
    dir.disable_cleanup(true);
    let mut nodes = IDS.map(|id| start(id, dir.path(), &mut readers));
    let (probe, mut faults) = (Probe::start(dir.path()), 0);
    while Instant::now() < end {
        pause(4000).await;
        let (index, kind) = (fastrand::usize(..3), fastrand::u8(..6));
        faults += 1;
        if kind < 3 {
            signal(&nodes[index], Signal::STOP);
            pause(3000).await;
            signal(&nodes[index], Signal::CONT);
            continue;
        }
        let victims = if kind == 3 { 0..3 } else { index..index + 1 };
        for node in &mut nodes[victims.clone()] {
            assert!(node.try_wait().expect("it is ours").is_none(), "a node has ended by itself");
            node.kill().await.expect("it is ours");
        }
        // Only one node loses its disk, so that a majority always has the state.
        if kind == 4 && index == 2 && faults > 10 {
            let _ = std::fs::remove_dir_all(dir.path().join("3"));
        }
        pause(1000).await;
        victims.for_each(|index| nodes[index] = start(IDS[index], dir.path(), &mut readers));
    }
    println!("during the faults: {}", probe.report());
    let working_since = now();
    sleep(Duration::from_secs(10)).await;
    println!("afterwards: {}", probe.report());
    drop(nodes);
    let records = readers.join_all().await.concat();
    let count = |is: fn(&Record) -> bool| records.iter().filter(|record| is(record)).count();
    let terms = count(|record| matches!(record.operation, Operation::Acquire(_)));
    let unknown = count(|record| record.reply.is_none());
    println!("{faults} faults, {} operations, {unknown} unknown, {terms} terms", records.len());
    history::check(&records).unwrap_or_else(|why| panic!("{why}"));
    for is_lock in [false, true] {
        let is_late = |it: &Record| (it.key == LOCK) == is_lock && it.reply > Some(working_since);
        assert!(records.iter().any(is_late), "nothing has succeeded after the last fault");
    }
    dir.disable_cleanup(false);
}
