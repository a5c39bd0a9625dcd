//! The random faults of one history, and the repair after which the cluster must work again.

use std::collections::BTreeMap;
use std::time::Duration;

use fastrand::Rng;
use tokio::time::{sleep, timeout};

use super::{KEYS, Rare, Shared, batches, candidate, client, impatient, pause, watcher};
use crate::testing::Cluster;
use crate::tests::history::{LOCK, Operation};
use crate::tests::{Numbers, open, recover};
use crate::{Condition, Error, Node, Safety, lock};

const FAULTS: usize = 16;

/// Time in which a repaired cluster must work again.
pub(super) const RECOVERY: Duration = Duration::from_secs(30);

/// A change of the voters that has begun, and may have taken effect.
#[derive(Clone, Copy, Debug)]
pub(super) enum Change {
    Add(u32),
    Remove(u32),
}

impl Change {
    async fn request(self, node: Node) -> Result<(), Error> {
        match self {
            Self::Add(id) => node.add_voter(id, &format!("node{id}")).await,
            Self::Remove(id) => node.remove_voter(id).await,
        }
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Disk {
    Intact,
    Wiped,
    Damaged,
}

pub(super) struct Run<'a> {
    pub(super) cluster: &'a Cluster,
    pub(super) random: Rng,
    pub(super) seen: Shared,
    /// The running nodes.
    pub(super) maps: BTreeMap<u32, Numbers>,
    /// Node 1 is never removed, so that all old settings lead to the cluster.
    pub(super) voters: Vec<u32>,
    pub(super) removed: Vec<u32>,
    pub(super) change: Option<Change>,
    pub(super) lease: Safety,
    pub(super) is_durable: bool,
    pub(super) has_witness: bool,
    /// A majority may lose its state. With disks, the history then ends with a recovery.
    pub(super) is_reckless: bool,
}

impl Run<'_> {
    async fn launch(&mut self, id: u32) {
        let (cluster, seen, node) = (self.cluster, &self.seen, self.cluster.node(id));
        let map = open(cluster, id).await;
        let (random, keeps_leases) = (self.random.fork(), self.is_durable && !self.is_reckless);
        let writer = batches::Client::open(node.clone(), seen.clone(), random).await;
        writer.launch(cluster, self.lease, keeps_leases);
        cluster.spawn(id, watcher(node.clone(), map.clone(), seen.clone()));
        cluster.spawn(id, client(map.clone(), seen.clone(), self.random.fork()));
        cluster.spawn(id, client(map.clone(), seen.clone(), self.random.fork()));
        cluster.spawn(id, candidate(node, self.lease, seen.clone(), self.random.fork()));
        self.maps.insert(id, map);
    }

    fn note(&self, event: Rare) {
        lock(&self.seen).rare.push(event);
    }

    pub(super) fn crash(&mut self, id: u32, disk: Disk) {
        if disk != Disk::Intact || !self.is_durable {
            let mut seen = lock(&self.seen);
            let is_alone = seen.empty.is_empty() && self.change.is_none();
            // A cluster in which all nodes are empty starts again by itself.
            if !(if self.is_reckless { id != 1 } else { is_alone }) {
                return;
            }
            seen.empty.insert(id);
        }
        match disk {
            Disk::Intact => self.cluster.crash(id),
            Disk::Wiped => {
                self.cluster.wipe(id);
                self.note(Rare::WipedDisk);
                // An operator repeats the first step of the guide.
                if self.is_durable && self.random.bool() {
                    self.cluster.found(id);
                    self.note(Rare::SecondFounding);
                }
            }
            Disk::Damaged => {
                self.cluster.damage_disk(id);
                self.note(Rare::DamagedDisk);
            }
        }
        self.maps.remove(&id);
    }

    pub(super) async fn repair(&mut self, id: u32) {
        self.cluster.set_disk_full(id, false);
        if self.maps.contains_key(&id) {
            return self.cluster.resume(id);
        }
        // The list of a program with a disk stays as it was, so it must not found a cluster.
        if self.removed.contains(&id) || (self.is_durable && self.random.bool()) {
            self.cluster.join(id).await;
        } else {
            self.cluster.set_voters(id, &self.voters);
            self.cluster.start(id).await;
        }
        self.launch(id).await;
    }

    fn any_voter(&mut self) -> u32 {
        *self.random.choice(&self.voters).unwrap()
    }

    async fn fault(&mut self) -> Result<(), String> {
        let (cluster, id, other) = (self.cluster, self.any_voter(), self.any_voter());
        let is_running = self.maps.contains_key(&id);
        match self.random.u8(..35) {
            0 | 1 => cluster.partition(&[id]),
            2 => cluster.partition(&[id, other]),
            3 if is_running => cluster.pause(id),
            4 | 5 if is_running => cluster.hang(id),
            6 => self.crash(id, Disk::Intact),
            7..=9 => {
                let disk =
                    *self.random.choice(&[Disk::Intact, Disk::Wiped, Disk::Damaged]).unwrap();
                for id in [id, other] {
                    self.crash(id, disk);
                    self.repair(id).await;
                }
            }
            10 | 11 => {
                self.voters.clone().into_iter().for_each(|id| self.crash(id, Disk::Intact));
                for id in self.voters.clone().into_iter().filter(|it| *it != id) {
                    self.repair(id).await;
                }
            }
            12 => cluster.set_packet_loss(self.random.f64() * 0.1),
            13 => cluster.set_clock_rate(id, 0.96 + self.random.f64() * 0.08),
            14 | 15 => {
                cluster.heal();
                cluster.partition(&[&[id], &self.removed[..]].concat());
            }
            16 | 17 => self.diverge(id).await,
            18 => cluster.set_reply_loss(id, self.random.f64() * 0.3),
            // After a loss, the tokens depend on the wall clocks.
            19 if self.is_durable && !self.is_reckless => {
                let (now, step) = (cluster.wall_clock(id), Duration::from_secs(3600));
                cluster
                    .set_wall_clock(id, if self.random.bool() { now + step } else { now - step });
            }
            20 if self.is_durable => {
                cluster.set_disk_full(id, true);
                pause(&mut self.random, 400).await;
                // The other nodes continue without a restart.
                if id.is_multiple_of(2) {
                    self.crash(id, Disk::Intact);
                }
            }
            21..=23 if !self.is_reckless && self.change.is_none() => self.begin_change(id).await,
            24 if !self.removed.is_empty() => {
                let id = *self.random.choice(&self.removed).unwrap();
                self.repair(id).await;
            }
            25..=29 => self.connection_fault(id, other),
            30 if self.is_durable && !self.is_reckless => self.roll_back(id).await?,
            _ => self.repair_all().await?,
        }
        Ok(())
    }

    /// A node returns with an old copy of its disk: at once, or after the others have continued.
    async fn roll_back(&mut self, id: u32) -> Result<(), String> {
        self.repair_all().await?;
        self.settle().await?;
        let copy = self.cluster.copy_disk(id);
        pause(&mut self.random, 1500).await;
        self.crash(id, Disk::Intact);
        if id.is_multiple_of(2) {
            sleep(Duration::from_secs(3)).await;
        }
        self.cluster.restore_disk(id, &copy);
        self.note(Rare::OldCopy);
        self.repair(id).await;
        self.settle().await
    }

    /// Makes a new cluster from node 1, which has kept its disk.
    async fn recover(&self) -> Result<(), String> {
        self.note(Rare::Recovery);
        let maps = recover(self.cluster, &self.voters).await;
        let stalled = |_| format!("stalled: {:?}", self.cluster.node(1).status());
        timeout(RECOVERY, maps[0].ready()).await.map_err(stalled)?.map_err(|it| it.to_string())?;
        let revision = maps[0].put(KEYS, 0).await.map_err(|why| format!("stalled: {why}"))?;
        let last = lock(&self.seen).revisions.last().map_or(0, |(revision, _)| *revision);
        if revision > last { Ok(()) } else { Err(format!("revision {revision} follows {last}")) }
    }

    /// A fault that moves the order to another node, or between the connections and the ring.
    pub(super) fn connection_fault(&mut self, id: u32, other: u32) {
        match self.random.u8(..6) {
            0 | 1 => self.cluster.reset_connections(id),
            2 | 3 => self.cluster.set_connection_cut(id, other, true),
            4 => self.cluster.set_firewall(self.random.bool()),
            _ => self.cluster.set_latency(id, Duration::from_millis(self.random.u64(..20))),
        }
    }

    /// One node appends entries that the others never see. Then the others continue without it.
    async fn diverge(&mut self, id: u32) {
        let is_other = |other: &u32| *other != id && self.maps.contains_key(other);
        let others: Vec<u32> = self.voters.iter().copied().filter(is_other).collect();
        others.iter().for_each(|other| self.cluster.hang(*other));
        pause(&mut self.random, 400).await;
        self.cluster.partition(&[id]);
        for other in others {
            self.crash(other, Disk::Intact);
            self.repair(other).await;
        }
    }

    /// Tries once to add a voter or to remove `id`, whatever faults there are.
    async fn begin_change(&mut self, id: u32) {
        if !lock(&self.seen).empty.is_empty() {
            return;
        }
        let change = if self.voters.len() == 3 || id == 1 {
            Change::Add(self.voters.iter().chain(&self.removed).max().unwrap() + 1)
        } else {
            self.cluster.crash(id);
            self.maps.remove(&id);
            self.voters.retain(|it| *it != id);
            Change::Remove(id)
        };
        self.change = Some(change);
        let caller = self.any_voter();
        if self.maps.contains_key(&caller) {
            let (node, mut random) = (self.cluster.node(caller), self.random.fork());
            let (sender, ended) = tokio::sync::oneshot::channel();
            self.cluster.spawn(caller, async move {
                drop(sender.send(impatient(&mut random, change.request(node)).await));
            });
            // A request that is still waiting could undo a later change.
            if timeout(Duration::from_secs(1), ended).await.is_err() && self.is_durable {
                self.crash(caller, Disk::Intact);
            }
        }
    }

    /// Repeats the change until it has taken effect.
    async fn complete_change(&mut self) -> Result<(), String> {
        let Some(change) = self.change.take() else { return Ok(()) };
        let mut last = Ok(());
        let repeat = async {
            loop {
                last = change.request(self.cluster.node(1)).await;
                if last.is_ok() {
                    break;
                }
                sleep(Duration::from_millis(200)).await;
            }
        };
        let result = timeout(RECOVERY, repeat).await;
        result.map_err(|_| format!("stalled: {change:?} ends with {last:?}"))?;
        match change {
            Change::Add(id) => {
                self.voters.push(id);
                self.note(Rare::AddedVoter);
                lock(&self.seen).empty.insert(id);
                self.cluster.set_voters(id, &self.voters);
                self.repair(id).await;
            }
            Change::Remove(id) => {
                self.removed.push(id);
                self.note(Rare::RemovedVoter);
                // Until its seat is gone, a loss elsewhere could leave no majority.
                sleep(Duration::from_secs(1)).await;
            }
        }
        Ok(())
    }

    pub(super) async fn repair_all(&mut self) -> Result<(), String> {
        if self.has_witness {
            self.repair_witness();
        }
        self.cluster.heal();
        self.cluster.set_packet_loss(0.0);
        for id in self.voters.clone() {
            self.cluster.set_reply_loss(id, 0.0);
            self.cluster.set_latency(id, Duration::ZERO);
            self.repair(id).await;
        }
        self.complete_change().await
    }

    pub(super) async fn run(&mut self) -> Result<(), String> {
        self.cluster.set_firewall(self.random.u8(..8) == 0);
        for id in self.voters.clone() {
            self.launch(id).await;
        }
        self.settle().await?;
        for _ in 0..FAULTS {
            let max_millis = *self.random.choice(&[20, 400, 1500, 1500]).unwrap();
            pause(&mut self.random, max_millis).await;
            if self.has_witness { self.pair_fault().await? } else { self.fault().await? }
        }
        if self.random.u8(..4) == 0 {
            // Requests time out.
            sleep(Duration::from_secs(5)).await;
        }
        self.repair_all().await?;
        let may_have_lost = self.is_reckless && !self.has_witness;
        if may_have_lost && self.is_durable {
            self.recover().await?;
        }
        let (node, call) = (self.cluster.node(1), lock(&self.seen).tick());
        let leader = timeout(RECOVERY, node.lead("last", self.lease)).await;
        let leader = leader.map_err(|_| format!("stalled: no leader with {:?}", node.status()))?;
        if let Some(leader) = leader.ok().filter(|_| may_have_lost && self.is_durable) {
            // All earlier leaders have ended, so the lock of the clients can check this token.
            lock(&self.seen).completed(LOCK, call, Operation::Acquire(leader.token()));
        }
        if may_have_lost {
            return Ok(());
        } else if self.has_witness {
            self.settle_pair().await?;
        }
        self.settle().await?;
        for (key, id) in (0..KEYS).zip(self.voters.iter().cycle()) {
            let call = lock(&self.seen).tick();
            let entry = self.maps[id].get(&key).await.map_err(|why| format!("stalled: {why}"))?;
            lock(&self.seen).completed(key, call, Operation::Get(entry.map_or(0, |it| it.value)));
        }
        Ok(())
    }

    async fn settle(&self) -> Result<(), String> {
        for id in &self.voters {
            let mut statuses = self.cluster.node(*id).statuses();
            let healthy = async {
                while let Some(status) = statuses.next().await {
                    if status.problems.iter().any(|it| it.condition == Condition::Differs) {
                        return Err(format!("the states differ: node {id} has {status:?}"));
                    } else if status.is_ready && status.problems.is_empty() {
                        return Ok(());
                    }
                }
                Err(format!("node {id} has left"))
            };
            let stalled =
                |_| format!("stalled: node {id} has {:?}", self.cluster.node(*id).status());
            timeout(RECOVERY, healthy).await.map_err(stalled)??;
        }
        Ok(())
    }
}
