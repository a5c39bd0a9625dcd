//! A removed voter that starts out of contact gets nothing from the witness.

use tokio::time::{sleep, timeout};

use super::{LEASE, SECOND, alone, durable, each_order, lead, pair, until, until_safe};
use crate::testing::{Cluster, Simulation};
use crate::tests::{Numbers, open, restart, value, when_shown};
use crate::{Error, Risk, Wait};

async fn expect_that_it_waits(cluster: &Cluster, removed: u32) {
    cluster.partition(&[removed]);
    let map = restart(cluster, removed).await;
    assert_eq!(map.put(1, 99).await, Err(Error::Unavailable(Wait::Outdated)));
    assert!(timeout(3 * LEASE, lead(cluster, removed)).await.is_err());
}

/// Node `b` crashes, and node `a` removes it without the witness.
async fn remove_with_consent(cluster: &Cluster, a: u32, b: u32, map: &Numbers) {
    cluster.crash(b);
    sleep(SECOND).await;
    cluster.node(a).force_remove_voter(b).await.unwrap();
    when_shown(async || map.accept_loss().await).await;
    map.put(1, 11).await.unwrap();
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
        let [map, _] = pair(cluster, a, b).await;
        cluster.set_witness_cut(a, true);
        remove_with_consent(cluster, a, b, &map).await;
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
fn a_late_write_does_not_list_a_removed_voter_again() {
    for restarts in [false, true] {
        each_order(&durable(), async |cluster, a, b| {
            let mut map = alone(cluster, a, b).await;
            drop(lead(cluster, a).await);
            cluster.set_witness_write_delay(Some(30 * SECOND));
            let _other = restart(cluster, b).await;
            sleep(2 * SECOND).await;
            remove_with_consent(cluster, a, b, &map).await;
            if restarts {
                map = restart(cluster, a).await;
            }
            assert!(timeout(6 * SECOND, until_cleared(cluster, a, &map)).await.is_err());
            cluster.set_witness_write_delay(None);
            until_cleared(cluster, a, &map).await;
            cluster.crash(a);
            sleep(30 * SECOND).await;
            expect_that_it_waits(cluster, b).await;
        });
    }
}

#[test]
#[ignore = "slow"]
fn a_removal_reaches_a_witness_that_returns_later() {
    for restarts in [false, true] {
        each_order(&durable(), async |cluster, a, b| {
            let [mut map, _] = pair(cluster, a, b).await;
            cluster.set_witness_cut(a, true);
            remove_with_consent(cluster, a, b, &map).await;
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
            cluster.node(a).force_remove_voter(b).await.unwrap();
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
        assert_eq!(cluster.node(1).status().risk, Some(Risk::Removed(2)));
        assert_eq!(value(&restart(cluster, 2).await, 1).await, Some(11));
        drop(lead(cluster, 2).await);
    });
}

#[test]
fn a_forced_removal_needs_a_state_and_no_vote() {
    each_order(&durable(), async |cluster, a, b| {
        pair(cluster, a, b).await;
        cluster.crash(b);
        let copy = cluster.copy_disk(a);
        cluster.wipe(a);
        let node = cluster.start(a).await;
        sleep(3 * SECOND).await;
        assert!(matches!(node.force_remove_voter(b).await, Err(Error::Unavailable(_))));
        cluster.restore_disk(a, &copy);
        cluster.lose_votes(a);
        let node = cluster.start(a).await;
        sleep(3 * SECOND).await;
        node.force_remove_voter(b).await.unwrap();
        cluster.crash(a);
        expect_that_it_waits(cluster, b).await;
    });
}

#[test]
fn an_eviction_does_not_replace_the_consent_to_the_next_removal() {
    durable().run(async |cluster| {
        let (node, [first, second]) = (cluster.node(1), pair(cluster, 1, 2).await);
        node.add_voter(3, "node3").await.unwrap();
        cluster.set_voters(3, &[1, 2, 3]);
        cluster.join(3).await;
        let _third = open(cluster, 3).await;
        cluster.node(3).ready().await.unwrap();
        sleep(SECOND).await;
        drop(first);
        sleep(SECOND).await;
        second.put(1, 11).await.unwrap();
        cluster.crash(2);
        sleep(SECOND).await;
        node.remove_voter(2).await.unwrap();
        sleep(3 * SECOND).await;
        cluster.crash(3);
        drop(lead(cluster, 1).await);
        let refusal = Err(Error::Unavailable(Wait::Majority));
        assert_eq!(node.remove_voter(3).await, refusal);
        let map = open(cluster, 1).await;
        assert_eq!(node.remove_voter(3).await, refusal);
        let _third = restart(cluster, 3).await;
        assert_eq!(value(&map, 1).await, Some(11));
    });
}

/// Lets the only voter continue after a loss of its vote.
async fn accept_a_loss(cluster: &Cluster) {
    cluster.start(1).await.ready().await.unwrap();
    cluster.lose_votes(1);
    let node = cluster.start(1).await;
    when_shown(async || node.accept_loss().await).await;
}

/// Node 1, whose program lists only itself, adds node 2. Key 1 has the value 10.
async fn grow(cluster: &Cluster) -> [Numbers; 2] {
    open(cluster, 1).await.put(1, 10).await.unwrap();
    cluster.node(1).add_voter(2, "node2").await.unwrap();
    cluster.join(2).await.ready().await.unwrap();
    pair(cluster, 1, 2).await
}

#[test]
fn a_node_that_has_lost_its_list_evicts_no_voter() {
    for has_consented in [false, true] {
        Simulation::new(1).witness().run(async |cluster| {
            if has_consented {
                accept_a_loss(cluster).await;
            }
            let [first, second] = grow(cluster).await;
            drop(first);
            second.put(1, 11).await.unwrap();
            cluster.crash(2);
            cluster.delete_voters(1);
            cluster.start(1).await.ready().await.unwrap();
            sleep(3 * SECOND).await;
            assert_eq!(cluster.node(1).status().risk, Some(Risk::Alone));
            let map = restart(cluster, 2).await;
            cluster.node(2).ready().await.unwrap();
            assert_eq!(value(&map, 1).await, Some(11));
        });
    }
}

#[test]
fn a_node_that_has_lost_its_list_removes_a_voter_after_adding_it() {
    Simulation::new(1).witness().run(async |cluster| {
        grow(cluster).await;
        cluster.crash(2);
        cluster.delete_voters(1);
        let (map, node) = (restart(cluster, 1).await, cluster.node(1));
        until(cluster, 1, &map, |it| it.risk == Some(Risk::Alone)).await;
        assert!(matches!(node.remove_voter(2).await, Err(Error::Invalid(_))));
        node.add_voter(2, "node2").await.unwrap();
        node.remove_voter(2).await.unwrap();
        until(cluster, 1, &map, |it| it.risk == Some(Risk::Unused)).await;
        expect_that_it_waits(cluster, 2).await;
    });
}

#[test]
fn a_node_with_the_list_of_its_program_confirms_no_removal_before_its_seats_are_stable() {
    Simulation::new(1).witness().run(async |cluster| {
        cluster.node(1).ready().await.unwrap();
        cluster.set_disk_delay(1, SECOND);
        let node = cluster.start(1).await;
        assert_eq!(node.remove_voter(2).await, Err(Error::Unavailable(Wait::Change)));
        node.ready().await.unwrap();
        assert_eq!(node.remove_voter(2).await, Ok(()));
    });
}

#[test]
fn an_outdated_node_that_has_lost_its_list_names_the_other_voter() {
    Simulation::new(1).witness().run(async |cluster| {
        let [_first, second] = grow(cluster).await;
        cluster.delete_voters(1);
        second.put(1, 11).await.unwrap();
        cluster.crash(2);
        let map = restart(cluster, 1).await;
        sleep(4 * SECOND).await;
        assert_eq!((map.status().waiting, map.status().ahead), (Some(Wait::Outdated), Some(2)));
    });
}

#[test]
fn ready_waits_for_the_witness_although_it_lists_a_stranger() {
    durable().run(async |cluster| {
        pair(cluster, 1, 2).await;
        (1..=2).for_each(|id| cluster.wipe(id));
        cluster.found(1);
        for id in [1, 3] {
            cluster.set_voters(id, &[1, 3]);
            cluster.start(id).await;
        }
        sleep(5 * SECOND).await;
        cluster.crash(3);
        drop(lead(cluster, 1).await);
        cluster.set_witness_round_trip(SECOND * 4 / 10);
        // Node 3 reads the record before it meets node 1.
        cluster.partition(&[3]);
        let node = cluster.start(3).await;
        sleep(2 * SECOND).await;
        cluster.heal();
        node.ready().await.unwrap();
        assert_eq!(node.status().risk, Some(Risk::Removed(2)));
        cluster.crash(1);
        assert!(timeout(10 * LEASE, lead(cluster, 3)).await.is_ok());
    });
}

#[test]
fn a_loss_that_release_0_4_has_accepted_evicts_no_stranger() {
    Simulation::new(1).witness().run(async |cluster| {
        let [_, map] = grow(cluster).await;
        cluster.wipe(1);
        cluster.partition(&[1]);
        map.put(1, 11).await.unwrap();
        cluster.set_witness_cut(1, true);
        cluster.found(1);
        accept_a_loss(cluster).await;
        cluster.forget_consents(1);
        cluster.set_witness_cut(1, false);
        cluster.start(1).await.ready().await.unwrap();
        sleep(2 * SECOND).await;
        assert_eq!(cluster.node(1).status().risk, Some(Risk::Removed(2)));
        assert_eq!(value(&restart(cluster, 2).await, 1).await, Some(11));
    });
}
