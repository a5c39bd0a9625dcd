//! Histories with guests, which have the same clients as the voters. They come, go and fail on a
//! schedule of their own, beside the faults of the voters.

use std::collections::BTreeSet;
use std::convert::Infallible;

use fastrand::Rng;
use tokio::time::timeout;

use super::faults::{RECOVERY, Run};
use super::{Shared, batches, candidate, client, pause, run_with, watcher};
use crate::Safety;
use crate::testing::Cluster;
use crate::tests::open;

const GUESTS: [u32; 2] = [101, 102];

struct Guests<'a> {
    cluster: &'a Cluster,
    random: Rng,
    seen: Shared,
    lease: Safety,
    keeps_leases: bool,
    running: BTreeSet<u32>,
}

impl Guests<'_> {
    async fn repair(&mut self, id: u32) {
        let (cluster, seen) = (self.cluster, &self.seen);
        if !self.running.insert(id) {
            return cluster.resume(id);
        }
        let node = cluster.start_guest(id).await;
        let map = open(cluster, id).await;
        let writer = batches::Client::open(node.clone(), seen.clone(), self.random.fork()).await;
        writer.launch(cluster, self.lease, self.keeps_leases);
        cluster.spawn(id, watcher(node.clone(), map.clone(), seen.clone()));
        cluster.spawn(id, client(map, seen.clone(), self.random.fork()));
        cluster.spawn(id, candidate(node, self.lease, seen.clone(), self.random.fork()));
    }

    /// The repairs of the voters end the cuts of the guests, too.
    async fn churn(&mut self) -> Infallible {
        loop {
            pause(&mut self.random, 800).await;
            let (cluster, id) = (self.cluster, *self.random.choice(&GUESTS).unwrap());
            match self.random.u8(..16) {
                0 | 1 => {
                    cluster.crash(id);
                    self.running.remove(&id);
                }
                2 if self.running.contains(&id) => cluster.pause(id),
                3 | 4 => cluster.reset_connections(id),
                5 => cluster.set_connection_cut(id, self.random.u32(1..=3), true),
                6 => cluster.set_ignores_partitions(id, self.random.bool()),
                7 => cluster.set_clock_rate(id, 0.96 + self.random.f64() * 0.08),
                _ => self.repair(id).await,
            }
        }
    }

    /// Each guest must lead again, and be ready unless the maps have had a loss.
    async fn settle(&mut self, has_maps: bool) -> Result<(), String> {
        self.cluster.heal();
        self.cluster.set_firewall(false);
        for id in GUESTS {
            self.repair(id).await;
            let node = self.cluster.node(id);
            let works = async {
                drop(node.lead("guest", self.lease).await?);
                if has_maps { node.ready().await } else { Ok(()) }
            };
            if timeout(RECOVERY, works).await != Ok(Ok(())) {
                return Err(format!("stalled: guest {id} has {:?}", node.status()));
            }
        }
        Ok(())
    }
}

async fn with_guests(run: &mut Run<'_>) -> Result<(), String> {
    let mut guests = Guests {
        cluster: run.cluster,
        random: run.random.fork(),
        seen: run.seen.clone(),
        lease: run.lease,
        keeps_leases: run.is_durable && !run.is_reckless,
        running: BTreeSet::new(),
    };
    run.cluster.set_ignores_partitions(GUESTS[0], true);
    tokio::select! {
        biased;
        result = run.run() => result?,
        never = guests.churn() => match never {},
    }
    guests.settle(!run.is_reckless || run.has_witness).await
}

mod long {
    use super::{run_with, with_guests};

    #[test]
    #[ignore = "slow"]
    fn histories_are_linearizable_with_guests() {
        kit::check_seeds(kit::seeds(0..4), |seed| {
            run_with(seed, seed % 4 == 3, with_guests).map(drop)
        });
    }
}
