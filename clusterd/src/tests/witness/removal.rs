//! A removed voter that starts out of contact gets nothing from the witness.

use tokio::time::{sleep, timeout};

use super::{LEASE, SECOND, durable, each_order, lead, pair};
use crate::testing::Cluster;
use crate::tests::{open, restart, value};
use crate::{Error, Risk, Wait};

async fn expect_that_it_waits(cluster: &Cluster, removed: u32) {
    cluster.partition(&[removed]);
    let map = restart(cluster, removed).await;
    assert_eq!(map.put(1, 99).await, Err(Error::Unavailable(Wait::Outdated)));
    assert!(timeout(3 * LEASE, lead(cluster, removed)).await.is_err());
}

#[test]
fn a_removal_reaches_a_witness_that_returns_later() {
    for restarts in [false, true] {
        each_order(&durable(), async |cluster, a, b| {
            let [mut map, _] = pair(cluster, a, b).await;
            cluster.set_witness_cut(a, true);
            cluster.crash(b);
            sleep(SECOND).await;
            cluster.node(a).accept_loss().await;
            cluster.node(a).remove_voter(b).await.unwrap();
            map.accept_loss().await;
            map.put(1, 11).await.unwrap();
            assert_eq!(cluster.node(a).status().risk, Some(Risk::Removed(b)));
            if restarts {
                map = restart(cluster, a).await;
            }
            cluster.set_witness_cut(a, false);
            sleep(11 * SECOND).await;
            assert_eq!(cluster.node(a).status().risk, Some(Risk::Unused));
            expect_that_it_waits(cluster, b).await;
            assert_eq!(value(&map, 1).await, Some(11));
        });
    }
}

#[test]
fn a_removal_covers_a_map_that_is_closed_or_outdated() {
    for is_outdated in [false, true] {
        each_order(&durable(), async |cluster, a, b| {
            let [map, other] = pair(cluster, a, b).await;
            drop(map);
            if is_outdated {
                other.put(1, 11).await.unwrap();
            }
            cluster.crash(b);
            let _map = if is_outdated { Some(open(cluster, a).await) } else { None };
            drop(lead(cluster, a).await);
            cluster.node(a).accept_loss().await;
            cluster.node(a).remove_voter(b).await.unwrap();
            cluster.crash(a);
            expect_that_it_waits(cluster, b).await;
        });
    }
}

#[test]
fn a_removal_from_three_voters_covers_a_closed_map() {
    durable().run(async |cluster| {
        drop(pair(cluster, 1, 2).await);
        cluster.node(1).add_voter(3, "node3").await.unwrap();
        cluster.set_voters(3, &[1, 2, 3]);
        cluster.join(3).await.ready().await.unwrap();
        cluster.crash(2);
        sleep(SECOND).await;
        cluster.node(1).remove_voter(2).await.unwrap();
        cluster.partition(&[2]);
        assert!(restart(cluster, 2).await.put(1, 99).await.is_err());
        assert_eq!(value(&open(cluster, 1).await, 1).await, Some(10));
    });
}

#[test]
fn a_removed_voter_does_not_evict_its_successor() {
    durable().run(async |cluster| {
        let [map, _] = pair(cluster, 1, 2).await;
        cluster.pause(2);
        cluster.partition(&[2]);
        map.put(1, 11).await.unwrap();
        cluster.node(1).remove_voter(2).await.unwrap();
        cluster.node(1).add_voter(3, "node3").await.unwrap();
        cluster.set_voters(3, &[1, 3]);
        cluster.join(3).await;
        let successor = open(cluster, 3).await;
        cluster.node(3).ready().await.unwrap();
        cluster.crash(1);
        successor.put(1, 12).await.unwrap();
        cluster.resume(2);
        sleep(130 * SECOND).await;
        assert_eq!(value(&successor, 1).await, Some(12));
    });
}
