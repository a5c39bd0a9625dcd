//! The random faults of two voters and their witness.

use std::time::Duration;

use tokio::time::{sleep, timeout};

use super::faults::{Disk, RECOVERY, Run};
use super::pause;

impl Run<'_> {
    /// A history either loses states or, if it is reckless, the record. Both together are a loss.
    pub(super) async fn pair_fault(&mut self) -> Result<(), String> {
        let (cluster, id) = (self.cluster, self.random.u32(1..=2));
        let is_running = self.maps.contains_key(&id);
        match self.random.u8(..28) {
            0..=2 => cluster.partition(&[id]),
            3 if is_running => cluster.pause(id),
            4 | 5 if is_running => cluster.hang(id),
            6 | 7 => self.crash(id, Disk::Intact),
            8 | 9 => {
                (1..=2).for_each(|id| self.crash(id, Disk::Intact));
                self.repair(id).await;
            }
            10 | 11 if !self.is_reckless => {
                self.repair_all().await?;
                self.settle_pair().await?;
                let disk = *self.random.choice(&[Disk::Wiped, Disk::Damaged]).unwrap();
                self.crash(id, disk);
                pause(&mut self.random, 1000).await;
                self.repair(id).await;
            }
            10 | 11 => cluster.empty_witness(),
            12 => cluster.set_witness_cut(id, true),
            13 | 14 => cluster.set_witness_loss(self.random.f64() * 0.6),
            15 => cluster.set_witness_round_trip(Duration::from_millis(self.random.u64(..700))),
            16 => cluster.set_packet_loss(self.random.f64() * 0.1),
            17 => cluster.set_disk_delay(id, Duration::from_millis(self.random.u64(..700))),
            18..=20 => {
                // The next failure comes while the other voter returns.
                self.repair_all().await?;
                pause(&mut self.random, 600).await;
                cluster.partition(&[id]);
            }
            21..=24 => self.connection_fault(id, 3 - id),
            _ => self.repair_all().await?,
        }
        Ok(())
    }

    pub(super) fn repair_witness(&self) {
        self.cluster.set_witness_loss(0.0);
        self.cluster.set_witness_round_trip(Duration::from_millis(50));
        for id in 1..=2 {
            self.cluster.set_witness_cut(id, false);
            self.cluster.set_disk_delay(id, Duration::ZERO);
        }
    }

    /// Waits until either voter may fail.
    pub(super) async fn settle_pair(&self) -> Result<(), String> {
        let status = || [1, 2].map(|id| self.cluster.node(id).status());
        let protected = async {
            loop {
                // A node that has just resumed still shows its old status.
                sleep(Duration::from_millis(700)).await;
                if status().iter().all(|it| it.risk.is_none() && it.is_ready) {
                    break;
                }
            }
        };
        timeout(RECOVERY, protected).await.map_err(|_| format!("stalled: {:?}", status()))
    }
}
