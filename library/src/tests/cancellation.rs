//! Calls that are dropped, replies that are lost, and the hand-over of a lease.

use std::time::Duration;

use tokio::time::{Instant, sleep, timeout};

use super::{open_all, value};
use crate::testing::{Cluster, Simulation};
use crate::{Error, Leader, Safety};

const SECOND: Duration = Duration::from_secs(1);
const MILLISECOND: Duration = Duration::from_millis(1);
const LEASE: Duration = Duration::from_secs(10);

async fn lead(cluster: &Cluster, id: u32) -> Leader {
    cluster.node(id).lead("job", Safety::Lease(LEASE)).await.unwrap()
}

async fn expect_free(cluster: &Cluster, id: u32) {
    timeout(SECOND, lead(cluster, id)).await.expect("the name is free").resign().await;
}

#[test]
fn a_call_that_is_cancelled_at_any_time_leaves_the_name_free() {
    Simulation::new(3).durable().run(async |cluster| {
        lead(cluster, 1).await.resign().await;
        for millis in 0..30 {
            drop(timeout(millis * MILLISECOND, lead(cluster, 1)).await);
            sleep(SECOND / 4).await;
            expect_free(cluster, 2).await;
        }
    });
}

#[test]
fn short_calls_get_the_lease_of_a_dead_holder_as_soon_as_a_long_one() {
    for patience in [SECOND, 2 * MILLISECOND] {
        Simulation::new(3).durable().run(async |cluster| {
            let first = lead(cluster, 1).await;
            cluster.crash(1);
            let start = Instant::now();
            while timeout(patience, lead(cluster, 2)).await.is_err() {
                assert!(start.elapsed() < LEASE + LEASE / 7);
            }
            assert!(!first.is_valid());
        });
    }
}

#[test]
fn a_lease_that_has_expired_before_the_call_is_free() {
    Simulation::new(3).run(async |cluster| {
        let _first = lead(cluster, 1).await;
        cluster.crash(1);
        sleep(LEASE + 2 * SECOND).await;
        expect_free(cluster, 2).await;
    });
}

#[test]
fn a_grant_whose_reply_is_lost_is_released() {
    Simulation::new(3).run(async |cluster| {
        lead(cluster, 1).await.resign().await;
        cluster.set_reply_loss(1, 1.0);
        assert!(timeout(SECOND, lead(cluster, 1)).await.is_err());
        expect_free(cluster, 2).await;
    });
}

#[test]
fn a_release_outlasts_a_partition() {
    Simulation::new(3).run(async |cluster| {
        let leader = lead(cluster, 1).await;
        cluster.partition(&[1]);
        leader.resign().await;
        cluster.heal();
        sleep(SECOND).await;
        expect_free(cluster, 2).await;
    });
}

#[test]
fn a_node_that_drops_its_leader_and_leaves_hands_over_at_once() {
    for patience in [LEASE, Duration::ZERO] {
        Simulation::new(3).durable().run(async |cluster| {
            drop(lead(cluster, 1).await);
            let mut views = cluster.node(1).views();
            let _ = timeout(patience, cluster.node(1).leave()).await;
            while views.next().await.is_some() {}
            // The program exits, so a release that is still in a queue is lost.
            cluster.crash(1);
            expect_free(cluster, 2).await;
        });
    }
}

#[test]
fn a_leader_that_is_held_does_not_delay_the_leave_and_stays_exclusive() {
    Simulation::new(3).run(async |cluster| {
        let first = lead(cluster, 1).await;
        timeout(SECOND, cluster.node(1).leave()).await.unwrap();
        let _second = lead(cluster, 2).await;
        assert!(!first.is_valid());
    });
}

#[test]
fn a_write_whose_caller_is_gone_is_not_sent_later() {
    Simulation::new(3).run(async |cluster| {
        let [a, b, _c] = open_all(cluster).await;
        cluster.partition(&[1]);
        sleep(SECOND).await;
        assert!(timeout(SECOND, a.put(1, 10)).await.is_err());
        b.put(1, 20).await.unwrap();
        cluster.heal();
        assert_eq!(value(&a, 1).await, Some(20));
    });
}

#[test]
fn lost_returns_soon_after_a_suspend() {
    Simulation::new(3).run(async |cluster| {
        let leader = lead(cluster, 1).await;
        let mut lost = std::pin::pin!(leader.lost());
        assert!(timeout(5 * MILLISECOND, &mut lost).await.is_err());
        // The clock of the node advances by a minute, and the timers of tokio do not.
        cluster.set_clock_rate(1, 60_000.0);
        sleep(MILLISECOND).await;
        cluster.set_clock_rate(1, 1.0);
        timeout(SECOND / 5, lost).await.unwrap();
    });
}

#[test]
fn a_lease_must_outlast_the_failure_timeout() {
    Simulation::new(3).failure_timeout(2 * SECOND).run(async |cluster| {
        let lead = async |lease| cluster.node(1).lead("job", Safety::Lease(lease)).await;
        assert!(matches!(lead(2 * SECOND).await, Err(Error::Invalid(_))));
        // Twice the timeout is enough, at whichever time between two renewals a node fails.
        let leader = lead(4 * SECOND).await.unwrap();
        for step in 0..4 {
            sleep(step * SECOND / 5).await;
            cluster.pause(3);
            assert_eq!(leader.run(sleep(5 * SECOND)).await, Ok(()));
            cluster.resume(3);
            sleep(5 * SECOND).await;
        }
    });
}
