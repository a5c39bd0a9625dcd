use std::time::Duration;

use tokio::time::{Instant, sleep, timeout};

use crate::testing::{Cluster, Simulation};
use crate::{Error, Holder, Leader, Safety};

const LEASE: Duration = Duration::from_secs(2);

async fn lead(cluster: &Cluster, id: u32) -> Leader {
    cluster.node(id).lead("job", Safety::Lease(LEASE)).await.unwrap()
}

#[test]
fn a_leader_without_contact_ends_before_the_next_one_begins() {
    let faults: [fn(&Cluster); 3] = [|it| it.pause(1), |it| it.hang(1), |it| it.partition(&[1])];
    for fault in faults {
        Simulation::new(3).run(async |cluster| {
            cluster.set_clock_rate(1, 0.96);
            cluster.set_clock_rate(2, 1.04);
            let first = lead(cluster, 1).await;
            fault(cluster);
            let start = Instant::now();
            let second = lead(cluster, 2).await;
            assert!(!first.is_valid() && second.token() > first.token());
            assert!(start.elapsed() < LEASE + LEASE / 3, "{:?}", start.elapsed());
            assert_eq!(first.run(async {}).await, Err(Error::Lost));
        });
    }
}

#[test]
fn a_leader_stays_while_others_fail() {
    Simulation::new(3).run(async |cluster| {
        let leader = lead(cluster, 2).await;
        let faults = async {
            for id in [1, 3, 1] {
                cluster.crash(id);
                sleep(LEASE).await;
                cluster.start(id).await;
                assert!(timeout(2 * LEASE, lead(cluster, id)).await.is_err());
            }
        };
        assert_eq!(leader.run(faults).await, Ok(()));
        let holder = Holder { node: 2, token: leader.token() };
        assert_eq!(cluster.node(3).leader("job").await, Ok(Some(holder)));
    });
}

#[test]
fn a_released_lock_is_free_at_once() {
    Simulation::new(3).run(async |cluster| {
        let first = lead(cluster, 1).await;
        assert!(timeout(2 * LEASE, lead(cluster, 1)).await.is_err());
        drop(first);
        timeout(LEASE / 20, lead(cluster, 2)).await.unwrap().resign().await;
        assert_eq!(cluster.node(3).leader("job").await, Ok(None));
    });
}

#[test]
fn tokens_rise_after_all_nodes_have_restarted() {
    for simulation in [Simulation::new(3), Simulation::new(3).durable()] {
        simulation.run(async |cluster| {
            let mut last = 0;
            for id in [2, 3, 1] {
                let token = lead(cluster, id).await.token();
                assert!(token > last, "{token} after {last}");
                last = token;
                for id in 1..=3 {
                    cluster.start(id).await;
                }
            }
        });
    }
}

#[test]
fn a_majority_that_has_lost_its_state_waits_for_the_lease() {
    super::among_daemons(3).run(async |cluster| {
        let first = lead(cluster, 1).await;
        cluster.partition(&[1]);
        cluster.start(2).await;
        cluster.start(3).await;
        let second = lead(cluster, 2).await;
        assert!(!first.is_valid() && second.token() > first.token());
    });
}

#[test]
fn a_grant_that_arrives_late_is_not_used() {
    Simulation::new(3).durable().run(async |cluster| {
        lead(cluster, 1).await.resign().await;
        (1..=3).for_each(|id| cluster.set_disk_delay(id, Duration::from_millis(200)));
        let mut first = Box::pin(lead(cluster, 1));
        assert!(timeout(Duration::from_millis(50), &mut first).await.is_err());
        cluster.hang(1);
        sleep(Duration::from_secs(1)).await;
        assert_eq!(cluster.node(2).leader("job").await.unwrap().unwrap().node, 1);
        let second = lead(cluster, 2).await;
        cluster.resume(1);
        assert!(timeout(LEASE, first).await.is_err() && second.is_valid());
    });
}

#[test]
fn a_renewal_counts_from_its_request() {
    Simulation::new(3).durable().run(async |cluster| {
        // The ring delivers the reply to a program that hangs.
        cluster.set_firewall(true);
        let first = lead(cluster, 1).await;
        (1..=3).for_each(|id| cluster.set_disk_delay(id, Duration::from_millis(200)));
        sleep(LEASE / 5 + Duration::from_millis(100)).await;
        cluster.hang(1);
        sleep(LEASE / 2).await;
        // Node 1 reads the old reply from its queue, and can send nothing.
        cluster.partition(&[1]);
        cluster.resume(1);
        let _second = lead(cluster, 2).await;
        assert!(!first.is_valid());
    });
}
