//! Rolling updates that add, drop and reopen a map. The operator follows the manual: waits for
//! `status --before-stop`, restarts the voter, and waits until it is ready.
//!
//! Each step must become possible, and no acknowledged write may be lost unless it was given up.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::time::{sleep, timeout};

use super::{Numbers, open};
use crate::testing::{Cluster, Simulation};
use crate::{Error, Machine, Wait};

const SECOND: Duration = Duration::from_secs(1);

/// Time that the operator waits for each step, seconds.
const STEP_TIMEOUT: u32 = 30;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Setup {
    /// Two voters. A witness needs `state_dir`.
    Witness,
    Durable(u32),
    Memory(u32),
}

/// Each plan ends with an update that opens the map on all voters.
#[derive(Clone, Copy, Debug)]
enum Plan {
    Add,
    /// Rolls back after this many voters.
    UndoAdd(usize),
    Drop,
    DeleteAndDrop,
    UndoDrop(usize),
    DropAndReplaceDisk,
}

struct Operator<'a> {
    cluster: &'a Cluster,
    voters: Vec<u32>,
    is_durable: bool,
    maps: BTreeMap<u32, Numbers>,
    /// The keys of the acknowledged writes that were not given up.
    keys: Vec<u32>,
    last_key: u32,
    /// Whether the clients have stopped, because the map is given up.
    is_given_up: bool,
}

impl Operator<'_> {
    async fn update(&mut self, ids: &[u32], opens: bool) -> Result<(), String> {
        for &id in ids {
            self.before_stop(id).await?;
            self.maps.remove(&id);
            let node = self.cluster.start(id).await;
            if opens {
                self.maps.insert(id, open(self.cluster, id).await);
            }
            if timeout(STEP_TIMEOUT * SECOND, node.ready()).await != Ok(Ok(())) {
                return Err(format!("node {id} is not ready: {:?}", node.health().problems));
            }
            if !self.is_durable {
                self.verify().await?;
            }
            self.write().await;
        }
        Ok(())
    }

    async fn before_stop(&mut self, id: u32) -> Result<(), String> {
        let node = self.cluster.node(id);
        for _ in 0..STEP_TIMEOUT {
            sleep(SECOND).await;
            let health = node.health();
            if health.is_ready && health.problems.is_empty() && !health.is_indispensable {
                return Ok(());
            }
            if health.problems.iter().any(|it| it.contains("would lose")) {
                let is_last_majority = self.maps.len() == self.voters.len() / 2 + 1;
                assert!(!self.is_durable && is_last_majority && self.maps.contains_key(&id));
                assert!(!self.is_given_up, "{health:?}");
                // The remedy in the message.
                let closed = self.voters.iter().find(|it| !self.maps.contains_key(it)).unwrap();
                self.cluster.node(*closed).retire("numbers").await.unwrap();
                self.give_up();
            }
        }
        Err(format!("node {id} must not stop: {:?}", node.health().problems))
    }

    fn give_up(&mut self) {
        self.keys.clear();
        self.is_given_up = true;
    }

    async fn write(&mut self) {
        let mut ready = self.maps.values().filter(|it| it.status().waiting.is_none());
        if let Some(map) = ready.next().filter(|_| !self.is_given_up) {
            self.last_key += 1;
            self.keys.extend(map.put(self.last_key, 0).await.ok().map(|_| self.last_key));
        }
    }

    async fn verify(&self) -> Result<(), String> {
        if self.keys.is_empty() {
            return Ok(());
        }
        let map = self.maps.values().next().ok_or("no voter has the map")?;
        let entries = map.entries().await.map_err(|why| format!("cannot read: {why}"))?;
        let lost = self.keys.iter().find(|key| !entries.contains_key(key));
        lost.map_or(Ok(()), |key| Err(format!("write {key} is lost")))
    }

    async fn follow(&mut self, plan: Plan, order: &[u32]) -> Result<(), String> {
        if !matches!(plan, Plan::Add | Plan::UndoAdd(_)) {
            for &id in order {
                self.maps.insert(id, open(self.cluster, id).await);
            }
            self.maps[&1].ready().await.unwrap();
            self.write().await;
        }
        let mut rest = order;
        match plan {
            Plan::Add => {}
            Plan::UndoAdd(count) => {
                self.update(&order[..count], true).await?;
                self.update(&order[..count], false).await?;
            }
            Plan::Drop => self.update(order, false).await?,
            Plan::DeleteAndDrop => {
                self.maps[&1].delete().await.unwrap();
                self.give_up();
                self.update(order, false).await?;
            }
            Plan::UndoDrop(count) => {
                rest = &order[..count];
                self.update(rest, false).await?;
            }
            Plan::DropAndReplaceDisk => {
                // With a witness, only the last voter of this update has all writes.
                self.update(&self.voters.clone(), false).await?;
                self.before_stop(1).await?;
                self.cluster.wipe(1);
                self.cluster.start(1).await.ready().await.unwrap();
            }
        }
        self.update(rest, true).await?;
        self.before_stop(order[0]).await?;
        self.maps[&1].put(0, 0).await.map_err(|why| format!("cannot write: {why}"))?;
        self.verify().await?;
        // The map is in use again, so the consent to its loss has ended.
        sleep(SECOND).await;
        let node = self.cluster.node(1);
        let (names, health) = (node.names().await.unwrap(), node.health());
        let is_healthy = names.len() == 1 && health.problems.len() + health.unopened.len() == 0;
        is_healthy.then_some(()).ok_or_else(|| format!("at the end: {names:?}, {health:?}"))
    }
}

/// Runs all plans.
fn check(setup: Setup, is_descending: bool) {
    let (simulation, count) = match setup {
        Setup::Witness => (Simulation::new(2).witness(), 2),
        Setup::Durable(count) => (Simulation::new(count).durable(), count),
        Setup::Memory(count) => (Simulation::new(count), count),
    };
    let (voters, is_durable) = (Vec::from_iter(1..=count), setup != Setup::Memory(count));
    let mut order = voters.clone();
    if is_descending {
        order.reverse();
    }
    let mut plans = vec![Plan::Add, Plan::Drop, Plan::DeleteAndDrop];
    plans.extend(is_durable.then_some(Plan::DropAndReplaceDisk));
    plans.extend((1..order.len()).flat_map(|it| [Plan::UndoAdd(it), Plan::UndoDrop(it)]));
    let failures = plans.into_iter().filter_map(|plan| {
        let result = simulation.clone().run(async |cluster| {
            let (maps, keys, last_key, is_given_up) = Default::default();
            let voters = voters.clone();
            let mut operator =
                Operator { cluster, voters, is_durable, maps, keys, last_key, is_given_up };
            operator.follow(plan, &order).await
        });
        result.err().map(|why| format!("{setup:?} {order:?} {plan:?}: {why}"))
    });
    let failures = Vec::from_iter(failures);
    assert!(failures.is_empty(), "\n{}", failures.join("\n"));
}

#[test]
fn a_pair_with_a_witness_completes_each_update() {
    check(Setup::Witness, true);
}

#[test]
fn three_voters_with_disks_complete_each_update() {
    check(Setup::Durable(3), true);
}

#[test]
fn three_voters_in_memory_complete_each_update() {
    check(Setup::Memory(3), true);
}

#[derive(Default, Serialize, Deserialize)]
struct Counter(u32);

impl Machine for Counter {
    type Command = ();
    type Reply = u32;

    fn apply(&mut self, (): ()) -> u32 {
        self.0 += 1;
        self.0
    }
}

#[test]
fn a_machine_in_memory_is_dropped_only_while_it_is_retired() {
    Simulation::new(3).run(async |cluster| {
        let open = async |id| cluster.node(id).replicate::<Counter>("it").await.unwrap();
        let may_stop = async |id, after: u32| {
            sleep(after * SECOND).await;
            let health = cluster.node(id).health();
            health.is_ready && health.problems.is_empty()
        };
        let mut replicas = vec![open(1).await, open(2).await, open(3).await];
        assert_eq!(replicas[0].submit(()).await, Ok(1));
        for is_rolled_back in [true, false] {
            cluster.start(3).await;
            assert!(!may_stop(2, 13).await);
            // The remedy in the message.
            cluster.node(3).retire("it").await.unwrap();
            assert!(may_stop(2, 1).await);
            if is_rolled_back {
                replicas.push(open(3).await);
                assert!(may_stop(3, 1).await);
                assert_eq!(replicas[3].submit(()).await, Ok(2));
            }
        }
        cluster.start(2).await;
        assert!(may_stop(1, 4).await);
        // After a late rollback, the machine begins empty, also on the voter that still has it.
        replicas.extend([open(2).await, open(3).await]);
        assert_eq!(replicas[0].submit(()).await, Ok(1));
        assert!(may_stop(1, 4).await);
        assert_eq!(replicas[5].read(|it| it.0).await, Ok(1));
        let guest = cluster.start_guest(100).await.replicate::<Counter>("it").await.unwrap();
        assert_eq!(guest.submit(()).await, Ok(2));
        // The consent has ended with that.
        cluster.start(3).await;
        assert!(!may_stop(2, 13).await);
    });
}

#[test]
fn the_last_disk_of_a_retired_machine_is_emptied_only_by_forget() {
    Simulation::new(3).durable().run(async |cluster| {
        let open = async |id| cluster.node(id).replicate::<Counter>("it").await.unwrap();
        let replicas = [open(1).await, open(2).await, open(3).await];
        assert_eq!(replicas[0].submit(()).await, Ok(1));
        sleep(SECOND).await;
        drop(replicas);
        sleep(SECOND).await;
        cluster.node(1).retire("it").await.unwrap();
        assert!(matches!(cluster.node(1).forget("it").await, Err(Error::Invalid(_))));
        for id in [2, 3] {
            cluster.wipe(id);
            cluster.start(id).await.ready().await.unwrap();
        }
        let replicas = [open(1).await, open(2).await, open(3).await];
        assert_eq!(replicas[0].submit(()).await, Err(Error::Unavailable(Wait::StateLost)));
        cluster.node(1).forget("it").await.unwrap();
        replicas[0].ready().await.unwrap();
        assert_eq!(replicas[0].submit(()).await, Ok(1));
        sleep(SECOND).await;
        // A restart applies the log again.
        cluster.start(1).await;
        assert_eq!(open(1).await.submit(()).await, Ok(2));
    });
}

mod long {
    use super::{Setup, check};

    #[test]
    #[ignore = "slow"]
    fn each_update_completes_in_ascending_order() {
        for setup in [Setup::Witness, Setup::Durable(3), Setup::Memory(3)] {
            check(setup, false);
        }
    }

    #[test]
    #[ignore = "slow"]
    fn five_voters_with_disks_complete_each_update() {
        for is_descending in [true, false] {
            check(Setup::Durable(5), is_descending);
        }
    }

    #[test]
    #[ignore = "slow"]
    fn five_voters_in_memory_complete_each_update() {
        for is_descending in [true, false] {
            check(Setup::Memory(5), is_descending);
        }
    }
}
