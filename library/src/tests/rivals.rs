//! Two clusters with the same name and key meet, and each has its own versions of the voters.

use std::time::Duration;

use tokio::time::sleep;

use super::returns::{grow, lead};
use super::{Numbers, open_all, restart, value};
use crate::testing::{Cluster, Simulation};
use crate::{Error, Wait};

const SECOND: Duration = Duration::from_secs(1);

/// Founds a cluster of the first `founders` of `ids`, and adds the others. Key 1 has the value 11.
async fn found(cluster: &Cluster, ids: &[u32], founders: usize) -> Vec<Numbers> {
    let mut maps = Vec::new();
    cluster.found(ids[0]);
    for (count, &id) in (1..).zip(ids) {
        if count > founders {
            maps.last().map(Numbers::ready).unwrap().await.unwrap();
            cluster.node(ids[0]).add_voter(id, &format!("node{id}")).await.unwrap();
        }
        cluster.set_voters(id, &ids[..founders.max(count)]);
        maps.push(restart(cluster, id).await);
    }
    maps[0].put(1, 11).await.unwrap();
    sleep(SECOND).await;
    maps
}

/// Node 1 loses its disk, and founds a second cluster out of reach of the first.
async fn secede(cluster: &Cluster, ids: &[u32]) -> Vec<Numbers> {
    cluster.wipe(1);
    cluster.partition(ids);
    found(cluster, ids, 1).await
}

async fn voters(cluster: &Cluster, id: u32) -> Vec<u32> {
    cluster.node(id).views().next().await.unwrap().voters.iter().map(|it| it.id).collect()
}

#[test]
#[ignore = "slow"]
fn a_second_cluster_with_more_changes_does_not_shut_out_the_majority() {
    for (founders, second) in [(3, &[1, 4][..]), (1, &[1, 4, 5, 6])] {
        Simulation::new(founders).durable().run(async |cluster| {
            let real =
                if founders == 1 { grow(cluster).await } else { open_all(cluster).await.into() };
            real[1].put(1, 10).await.unwrap();
            let others = secede(cluster, second).await;
            let leader = lead(cluster, 2).await;
            cluster.heal();
            sleep(5 * SECOND).await;
            assert!(leader.is_valid());
            assert_eq!(value(&real[2], 1).await, Some(10));
            for (id, map) in second.iter().zip(&others) {
                assert_ne!(cluster.node(*id).cluster_id(), cluster.node(2).cluster_id());
                assert_eq!(value(map, 1).await, Some(11));
            }
            // The remedy in the message.
            second.iter().for_each(|id| cluster.wipe(*id));
            cluster.set_voters(1, &[1, 2, 3]);
            assert_eq!(value(&restart(cluster, 1).await, 1).await, Some(10));
        });
    }
}

#[test]
#[ignore = "slow"]
fn the_rest_of_a_second_cluster_does_not_win_after_its_founder_has_returned() {
    for second in [&[1, 4][..], &[1, 4, 5]] {
        Simulation::new(3).durable().run(async |cluster| {
            let [_a, _b, c] = open_all(cluster).await;
            c.put(1, 10).await.unwrap();
            let _others = secede(cluster, second).await;
            cluster.heal();
            sleep(2 * SECOND).await;
            cluster.wipe(1);
            cluster.set_voters(1, &[1, 2, 3]);
            let a = restart(cluster, 1).await;
            assert_eq!(value(&a, 1).await, Some(10));
            sleep(SECOND).await;
            cluster.crash(2);
            sleep(2 * SECOND).await;
            assert_eq!([value(&a, 1).await, value(&c, 1).await], [Some(10); 2]);
            let _b = restart(cluster, 2).await;
            sleep(2 * SECOND).await;
            assert_eq!([value(&a, 1).await, value(&c, 1).await], [Some(10); 2]);
        });
    }
}

#[test]
fn the_clock_of_a_second_founder_decides_nothing() {
    for is_behind in [false, true] {
        Simulation::new(3).durable().run(async |cluster| {
            let real = open_all(cluster).await;
            real[1].put(1, 10).await.unwrap();
            let (now, hour) = (cluster.wall_clock(1), 3600 * SECOND);
            cluster.set_wall_clock(1, if is_behind { now - hour } else { now + hour });
            let others = secede(cluster, &[1]).await;
            cluster.heal();
            sleep(3 * SECOND).await;
            assert!(others[0].put(1, 12).await.is_err());
            assert_eq!(value(&real[1], 1).await, Some(10));
        });
    }
}

#[test]
#[ignore = "slow"]
fn the_majority_that_starts_after_a_second_cluster_continues() {
    for second in [&[1, 4][..], &[1, 4, 5]] {
        Simulation::new(3).durable().run(async |cluster| {
            open_all(cluster).await[1].put(1, 10).await.unwrap();
            (2..=3).for_each(|id| cluster.crash(id));
            let others = secede(cluster, second).await;
            cluster.heal();
            let two = restart(cluster, 2).await;
            sleep(2 * SECOND).await;
            let _three = restart(cluster, 3).await;
            assert_eq!(value(&two, 1).await, Some(10));
            assert_eq!(value(&others[1], 1).await, Some(11));
            assert_eq!(voters(cluster, 2).await, [1, 2, 3]);
        });
    }
}

#[test]
#[ignore = "slow"]
fn a_foreign_cluster_takes_no_voter() {
    let cases = [(Simulation::new(3).durable(), &[4, 5][..]), (Simulation::new(3), &[4, 5, 6, 7])];
    for (simulation, ids) in cases {
        simulation.run(async |cluster| {
            let [a, _b, _c] = open_all(cluster).await;
            a.put(1, 10).await.unwrap();
            cluster.partition(ids);
            let foreign = found(cluster, ids, ids.len()).await;
            let leader = lead(cluster, 2).await;
            cluster.node(4).add_voter(1, "node1").await.unwrap();
            cluster.heal();
            sleep(3 * SECOND).await;
            assert!(leader.is_valid());
            assert_eq!([value(&a, 1).await, value(&foreign[0], 1).await], [Some(10), Some(11)]);
            // Node 1 alone does not join them either, and they can undo their mistake.
            cluster.partition(&[2, 3]);
            sleep(2 * SECOND).await;
            assert_eq!(voters(cluster, 1).await, [1, 2, 3]);
            cluster.node(4).remove_voter(1).await.unwrap();
            // An empty node joins the cluster that has its seat.
            cluster.heal();
            cluster.wipe(3);
            assert_eq!(value(&restart(cluster, 3).await, 1).await, Some(10));
        });
    }
}

#[test]
fn an_old_host_does_not_stop_a_cluster_that_was_founded_again() {
    Simulation::new(1).durable().run(async |cluster| {
        drop(grow(cluster).await);
        cluster.crash(3);
        (1..=2).for_each(|id| cluster.wipe(id));
        let new = found(cluster, &[1, 2], 2).await;
        let old = restart(cluster, 3).await;
        assert_eq!(old.get(&1).await, Err(Error::Unavailable(Wait::OtherHistory)));
        assert_eq!((value(&new[0], 1).await, voters(cluster, 1).await), (Some(11), vec![1, 2]));
    });
}
