//! A removed voter that starts out of contact gets nothing from the witness.

use tokio::time::{sleep, timeout};

use super::{LEASE, SECOND, alone, durable, each_order, lead, pair, until_safe};
use crate::testing::{Cluster, Simulation};
use crate::tests::{Numbers, open, recover, restart, value};
use crate::{Error, Risk, Wait};

async fn expect_that_it_waits(cluster: &Cluster, removed: u32) {
    cluster.partition(&[removed]);
    let map = restart(cluster, removed).await;
    assert_eq!(map.put(1, 99).await, Err(Error::Unavailable(Wait::Outdated)));
    assert!(timeout(3 * LEASE, lead(cluster, removed)).await.is_err());
}

/// Node `a` continues alone, and then loses the witness.
async fn alone_without_witness(cluster: &Cluster, a: u32, b: u32) -> Numbers {
    let map = alone(cluster, a, b).await;
    drop(lead(cluster, a).await);
    cluster.set_witness_cut(a, true);
    map
}

/// Waits for a status that allows the start of a removed voter.
async fn until_cleared(cluster: &Cluster, id: u32, map: &Numbers) {
    let risks = || [cluster.node(id).leases().table().status().risk, map.status().risk];
    while !risks().iter().any(|it| matches!(it, None | Some(Risk::Unused))) {
        sleep(SECOND / 100).await;
    }
}

#[test]
fn the_risk_of_a_removal_outlasts_a_restart() {
    each_order(&durable(), async |cluster, a, b| {
        let _map = alone_without_witness(cluster, a, b).await;
        cluster.node(a).remove_voter(b).await.unwrap();
        sleep(SECOND).await;
        let map = restart(cluster, a).await;
        cluster.node(a).ready().await.unwrap();
        assert!(matches!(cluster.node(a).status().risk, Some(Risk::Witness(_))));
        assert!(timeout(7 * SECOND, until_cleared(cluster, a, &map)).await.is_err());
        // This delays the read of the lease table that precedes the eviction.
        cluster.set_disk_delay(a, SECOND);
        cluster.set_witness_cut(a, false);
        until_cleared(cluster, a, &map).await;
        cluster.crash(a);
        expect_that_it_waits(cluster, b).await;
    });
}

#[test]
#[ignore = "slow"]
fn a_late_write_does_not_list_a_voter_of_the_old_cluster_again() {
    each_order(&durable(), async |cluster, a, b| {
        let _map = alone(cluster, a, b).await;
        drop(lead(cluster, a).await);
        cluster.set_witness_write_delay(Some(30 * SECOND));
        let _other = restart(cluster, b).await;
        sleep(2 * SECOND).await;
        cluster.crash(b);
        let map = recover(cluster, &[a]).await.remove(0);
        assert!(timeout(6 * SECOND, until_cleared(cluster, a, &map)).await.is_err());
        cluster.set_witness_write_delay(None);
        until_cleared(cluster, a, &map).await;
        cluster.crash(a);
        sleep(30 * SECOND).await;
        cluster.partition(&[b]);
        assert!(restart(cluster, b).await.put(1, 99).await.is_err());
        assert!(timeout(3 * LEASE, lead(cluster, b)).await.is_err());
    });
}

#[test]
fn a_removal_from_three_voters_covers_a_closed_map() {
    durable().run(async |cluster| {
        drop(pair(cluster, 1, 2).await);
        cluster.node(1).add_voter(3, "node3").await.unwrap();
        cluster.set_voters(3, &[1, 2, 3]);
        cluster.join(3).await.ready().await.unwrap();
        cluster.node(1).retire("numbers").await.unwrap();
        cluster.crash(2);
        sleep(SECOND).await;
        cluster.node(1).remove_voter(2).await.unwrap();
        cluster.partition(&[2]);
        assert!(restart(cluster, 2).await.put(1, 99).await.is_err());
        assert_eq!(value(&open(cluster, 1).await, 1).await, Some(10));
    });
}

#[test]
#[ignore = "slow"]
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

#[test]
fn a_second_cluster_evicts_no_voter_of_the_first() {
    Simulation::new(1).witness().run(async |cluster| {
        let first = open(cluster, 1).await;
        first.put(1, 10).await.unwrap();
        cluster.node(1).add_voter(2, "node2").await.unwrap();
        cluster.join(2).await;
        let map = open(cluster, 2).await;
        until_safe(cluster, 2, &map).await;
        cluster.wipe(1);
        cluster.found(1);
        cluster.partition(&[1]);
        map.put(1, 11).await.unwrap();
        cluster.start(1).await.ready().await.unwrap();
        sleep(2 * SECOND).await;
        assert!(matches!(cluster.node(1).status().risk, Some(Risk::OtherCluster(_))));
        assert_eq!(value(&restart(cluster, 2).await, 1).await, Some(11));
        drop(lead(cluster, 2).await);
    });
}

#[test]
fn an_eviction_does_not_allow_the_next_removal() {
    durable().run(async |cluster| {
        let (node, [first, second]) = (cluster.node(1), pair(cluster, 1, 2).await);
        node.add_voter(3, "node3").await.unwrap();
        cluster.set_voters(3, &[1, 2, 3]);
        cluster.join(3).await;
        let third = open(cluster, 3).await;
        cluster.node(3).ready().await.unwrap();
        sleep(SECOND).await;
        drop(first);
        sleep(SECOND).await;
        second.put(1, 11).await.unwrap();
        cluster.crash(2);
        sleep(SECOND).await;
        // The eviction would leave the outdated copy of node 1 as the only one in the record.
        assert!(matches!(node.remove_voter(2).await, Err(Error::Invalid(_))));
        let first = open(cluster, 1).await;
        first.ready().await.unwrap();
        node.remove_voter(2).await.unwrap();
        sleep(3 * SECOND).await;
        drop(first);
        sleep(3 * SECOND).await;
        third.put(1, 12).await.unwrap();
        cluster.crash(3);
        drop(lead(cluster, 1).await);
        let refusal = Err(Error::Unavailable(Wait::Majority));
        assert_eq!(node.remove_voter(3).await, refusal);
        let map = open(cluster, 1).await;
        assert_eq!(node.remove_voter(3).await, refusal);
        let _third = restart(cluster, 3).await;
        assert_eq!(value(&map, 1).await, Some(12));
    });
}
