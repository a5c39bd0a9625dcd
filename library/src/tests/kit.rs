//! The faults that the test kit offers to applications.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep};

use super::{open_all, restart, value};
use crate::configuration::DEFAULT_FAILURE_TIMEOUT;
use crate::testing::{Simulation, spawn};
use crate::{Error, Machine, Safety, Wait};

const SECOND: Duration = Duration::from_secs(1);

#[test]
fn a_lost_reply_hides_an_applied_write() {
    Simulation::new(3).run(async |cluster| {
        let [a, b, _c] = open_all(cluster).await;
        cluster.set_reply_loss(1, 1.0);
        assert_eq!(a.put(1, 10).await, Err(Error::OutcomeUnknown));
        assert_eq!((b.put(2, 20).await, value(&a, 1).await), (Ok(2), Some(10)));
    });
}

#[test]
fn the_first_token_follows_the_wall_clock() {
    let token = |ahead: Duration| {
        Simulation::new(1).run(async |cluster| {
            cluster.set_wall_clock(1, cluster.wall_clock(1) + ahead);
            let node = cluster.start(1).await;
            node.lead("job", Safety::Lease(2 * SECOND)).await.unwrap().token()
        })
    };
    assert_eq!(token(3600 * SECOND) - token(Duration::ZERO), 3_600_000_000);
}

#[test]
fn a_distant_node_delays_a_write_on_the_ring() {
    Simulation::new(3).failure_timeout(2 * SECOND).run(async |cluster| {
        cluster.set_firewall(true);
        let [a, _b, _c] = open_all(cluster).await;
        cluster.set_latency(3, SECOND / 4);
        let start = Instant::now();
        a.put(1, 10).await.unwrap();
        assert!(start.elapsed() > SECOND / 2, "{:?}", start.elapsed());
        assert_eq!(cluster.node(1).views().next().await.unwrap().members.len(), 3);
    });
}

#[test]
fn the_transport_finds_a_reduced_path_mtu() {
    Simulation::new(3).run(async |cluster| {
        cluster.set_firewall(true);
        cluster.set_max_packet(3, Some(1000));
        sleep(20 * SECOND).await;
        let open = async |id| cluster.node(id).map::<u32, String>("large").await.unwrap();
        let maps = [open(1).await, open(2).await, open(3).await];
        maps[2].put(1, "x".repeat(5000)).await.unwrap();
        assert_eq!(maps[0].get(&1).await.unwrap().unwrap().value.len(), 5000);
    });
}

#[test]
fn a_failure_timeout_that_equals_the_default_counts_as_set() {
    let refuses_short_lease = |simulation: Simulation| {
        simulation.run(async |cluster| {
            let result = cluster.node(1).lead("job", Safety::Lease(DEFAULT_FAILURE_TIMEOUT)).await;
            matches!(result, Err(Error::Invalid(_)))
        })
    };
    assert!(!refuses_short_lease(Simulation::new(1)));
    assert!(refuses_short_lease(Simulation::new(1).failure_timeout(DEFAULT_FAILURE_TIMEOUT)));
}

#[test]
fn a_full_disk_stops_its_replica_alone_until_it_has_room() {
    Simulation::new(3).durable().run(async |cluster| {
        let [a, _b, c] = open_all(cluster).await;
        cluster.set_disk_full(3, true);
        a.put(1, 10).await.unwrap();
        sleep(SECOND).await;
        assert_eq!(c.status().waiting, Some(Wait::Disk));
        cluster.set_disk_full(3, false);
        c.ready().await.unwrap();
        cluster.crash(1);
        assert_eq!(value(&c, 1).await, Some(10));
    });
}

#[test]
fn a_node_starts_with_an_old_disk_or_other_settings() {
    Simulation::new(3).durable().run(async |cluster| {
        let [a, _b, _c] = open_all(cluster).await;
        for number in [10, 11] {
            a.put(1, number).await.unwrap();
            sleep(SECOND).await;
        }
        let copy = cluster.copy_disk(3);
        for number in [12, 13, 14] {
            a.put(1, number).await.unwrap();
        }
        cluster.restore_disk(3, &copy);
        assert_eq!(restart(cluster, 3).await.get_local(&1).unwrap().value, 11);
        cluster.partition(&[3]);
        cluster.wipe(3);
        cluster.set_voters(3, &[3, 4]);
        let node = cluster.start(3).await;
        sleep(SECOND).await;
        let view = node.views().next().await.unwrap();
        assert_eq!(view.voters.iter().map(|voter| voter.id).collect::<Vec<_>>(), [3, 4]);
    });
}

#[derive(Default, Serialize, Deserialize)]
struct Forgetful {
    #[serde(skip)]
    count: u32,
}

impl Machine for Forgetful {
    type Command = ();
    type Reply = u32;

    fn apply(&mut self, (): ()) -> u32 {
        self.count += 1;
        self.count
    }
}

#[test]
fn forced_snapshots_reveal_a_field_that_is_not_stored() {
    let count_after_restart = |simulation: Simulation| {
        simulation.durable().run(async |cluster| {
            let mut count = 0;
            for _ in 0..2 {
                let replica = cluster.start(1).await.replicate::<Forgetful>("it").await.unwrap();
                count = replica.submit(()).await.unwrap();
                sleep(SECOND).await;
            }
            count
        })
    };
    assert_eq!(count_after_restart(Simulation::new(1)), 2);
    assert_eq!(count_after_restart(Simulation::new(1).force_snapshots()), 1);
}

#[test]
fn the_tasks_of_a_task_pause_and_end_with_the_node() {
    Simulation::new(1).run(async |cluster| {
        let steps = Arc::new(AtomicU32::new(0));
        let counter = Arc::clone(&steps);
        let count = async move {
            loop {
                sleep(SECOND / 10).await;
                counter.fetch_add(1, Ordering::Relaxed);
            }
        };
        cluster.spawn(1, async { drop(spawn(count)) });
        let runs = async || {
            steps.store(0, Ordering::Relaxed);
            sleep(SECOND).await;
            steps.load(Ordering::Relaxed) > 0
        };
        assert!(runs().await);
        cluster.pause(1);
        assert!(!runs().await);
        cluster.resume(1);
        assert!(runs().await);
        cluster.crash(1);
        assert!(!runs().await);
    });
}
