//! Changes of the voters that lack a majority, and the reasons that a program sees.

use std::time::Duration;

use tokio::time::{sleep, timeout};

use super::returns::{grow, lead, try_lead};
use super::{Numbers, open, restart, value};
use crate::testing::{Cluster, Simulation};
use crate::{Error, Wait};

const SECOND: Duration = Duration::from_secs(1);

#[test]
fn two_voters_become_one_with_consent() {
    for simulation in [Simulation::new(2), Simulation::new(2).durable()] {
        simulation.run(async |cluster| {
            let (node, [a, _b]) =
                (cluster.node(1), [open(cluster, 1).await, open(cluster, 2).await]);
            a.put(1, 10).await.unwrap();
            let token = lead(cluster, 2).await.token();
            cluster.crash(2);
            sleep(SECOND).await;
            assert_eq!(node.remove_voter(2).await, Err(Error::Unavailable(Wait::Majority)));
            assert!(matches!(node.force_remove_voter(3).await, Err(Error::Invalid(_))));
            for _ in 0..2 {
                node.force_remove_voter(2).await.unwrap();
            }
            assert!(lead(cluster, 1).await.token() > token);
            assert_eq!(a.get(&1).await, Err(Error::Unavailable(Wait::StateLost)));
            a.accept_loss().await.unwrap();
            assert_eq!(value(&a, 1).await, Some(10));
        });
    }
}

#[test]
fn the_only_voter_undoes_an_addition_after_a_restart() {
    Simulation::new(1).durable().run(async |cluster| {
        open(cluster, 1).await.put(1, 10).await.unwrap();
        cluster.node(1).add_voter(2, "typo").await.unwrap();
        let map = restart(cluster, 1).await;
        sleep(SECOND).await;
        cluster.node(1).remove_voter(2).await.unwrap();
        assert_eq!(value(&map, 1).await, Some(10));
    });
}

#[test]
fn one_of_two_voters_confirms_no_change_by_itself() {
    Simulation::new(2).durable().run(async |cluster| {
        let unavailable = Err(Error::Unavailable(Wait::Majority));
        cluster.node(1).ready().await.unwrap();
        cluster.crash(2);
        sleep(SECOND).await;
        assert_eq!(cluster.node(1).remove_voter(3).await, unavailable);
        cluster.wipe(1);
        assert_eq!(cluster.start(1).await.remove_voter(2).await, unavailable);
    });
}

#[test]
fn a_refused_change_names_its_remedy() {
    for voters in [2, 3] {
        Simulation::new(voters).run(async |cluster| {
            let node = cluster.node(1);
            node.ready().await.unwrap();
            let running = "node 2 is running: stop it before you remove it".to_owned();
            assert_eq!(node.remove_voter(2).await, Err(Error::Invalid(running)));
            if voters == 3 {
                cluster.crash(3);
                sleep(SECOND).await;
                let why = node.add_voter(4, "node4").await.unwrap_err().to_string();
                assert!(why.starts_with("only 2 of the 4 voters would be running"), "{why}");
            }
        });
    }
}

#[test]
fn a_change_succeeds_only_after_a_majority_has_written_to_its_disks() {
    Simulation::new(3).durable().run(async |cluster| {
        let node = cluster.node(1);
        node.ready().await.unwrap();
        cluster.crash(3);
        sleep(SECOND).await;
        let fill = async {
            until_voters(cluster, 2).await;
            cluster.set_disk_full(2, true);
        };
        let ((), result) = tokio::join!(fill, node.remove_voter(3));
        assert_eq!(result, Err(Error::OutcomeUnknown));
        assert_eq!(node.remove_voter(3).await, Err(Error::Unavailable(Wait::Majority)));
        cluster.set_disk_full(2, false);
        cluster.crash(2);
        cluster.start(2).await.ready().await.unwrap();
        node.remove_voter(3).await.unwrap();
    });
}

#[test]
fn a_change_on_a_full_disk_reports_that_it_is_in_force() {
    Simulation::new(1).durable().run(async |cluster| {
        let node = cluster.node(1);
        node.ready().await.unwrap();
        sleep(SECOND).await;
        // The disk fills up between the change and the end of the next write.
        cluster.set_disk_delay(1, SECOND / 4);
        let fill = async {
            until_voters(cluster, 2).await;
            cluster.set_disk_full(1, true);
        };
        let ((), result) = tokio::join!(fill, node.add_voter(2, "node2"));
        let Err(Error::Io(why)) = result else { panic!("{result:?}") };
        assert!(why.contains("is in force") && why.contains("no space left"), "{why}");
        assert_eq!(voters(cluster, 1).await, [1, 2]);
    });
}

async fn voters(cluster: &Cluster, id: u32) -> Vec<u32> {
    cluster.node(id).views().next().await.unwrap().voters.iter().map(|it| it.id).collect()
}

async fn until_voters(cluster: &Cluster, count: usize) {
    let mut views = cluster.node(1).views();
    while views.next().await.unwrap().voters.len() != count {}
}

/// Stalls the disks of these nodes when the first of them, or node 1, has `count` voters.
async fn stall_at(cluster: &Cluster, count: usize, ids: &[u32]) {
    // A majority then needs all of these nodes, so the change finds none of them in a write.
    cluster.set_disk_delay(1, SECOND / 4);
    let mut changes = tokio::task::JoinSet::new();
    for mut views in ids.iter().chain(&[1]).map(|id| cluster.node(*id).views()) {
        changes.spawn(async move { while views.next().await.unwrap().voters.len() != count {} });
    }
    changes.join_next().await;
    ids.iter().for_each(|id| cluster.set_disk_delay(*id, 60 * SECOND));
}

/// Cuts the power of nodes 1 to `last`, and starts some of them with working disks.
async fn power_cycle(cluster: &Cluster, last: u32, ids: &[u32]) {
    for id in 1..=last {
        cluster.crash(id);
        cluster.set_disk_delay(id, Duration::ZERO);
    }
    for id in ids {
        cluster.start(*id).await;
    }
    sleep(3 * SECOND).await;
}

#[test]
#[ignore = "slow"]
fn an_unconfirmed_addition_and_its_undo_do_not_revert_a_later_removal() {
    for seed in 0..3 {
        Simulation::new(3).seed(seed).durable().run(async |cluster| {
            let node = cluster.node(1);
            sleep(3 * SECOND).await;
            tokio::select! {
                biased;
                () = stall_at(cluster, 4, &[2, 3]) => {}
                result = node.add_voter(4, "node4") => panic!("{result:?}"),
            }
            node.remove_voter(4).await.unwrap_err();
            power_cycle(cluster, 3, &[2, 3]).await;
            cluster.node(2).remove_voter(1).await.unwrap();
            cluster.start(1).await;
            assert!(try_lead(cluster, 1).await.is_none());
            assert_eq!(voters(cluster, 2).await, [2, 3]);
            lead(cluster, 2).await.resign().await;
        });
    }
}

#[test]
#[ignore = "slow"]
fn a_voter_with_an_unconfirmed_list_returns_after_that_is_deleted() {
    Simulation::new(5).durable().run(async |cluster| {
        let node = cluster.node(1);
        node.ready().await.unwrap();
        cluster.crash(5);
        sleep(SECOND).await;
        let ((), result) = tokio::join!(stall_at(cluster, 4, &[2, 3, 4]), node.remove_voter(5));
        assert_eq!(result, Err(Error::OutcomeUnknown));
        power_cycle(cluster, 5, &[2, 3, 5]).await;
        assert_eq!(voters(cluster, 2).await, [1, 2, 3, 4, 5], "a stalled disk loses the list");
        cluster.node(2).remove_voter(4).await.unwrap();
        let node = cluster.start(1).await;
        assert!(timeout(10 * SECOND, node.ready()).await.is_err());
        assert_eq!(node.status().waiting, Some(Wait::Majority));
        cluster.delete_voters(1);
        cluster.start(1).await.ready().await.unwrap();
        assert_eq!(voters(cluster, 1).await, [1, 2, 3, 5]);
    });
}

#[test]
fn absent_voters_are_removed_before_the_first_start() {
    Simulation::new(5).durable().run(async |cluster| {
        [4, 5].into_iter().for_each(|id| cluster.wipe(id));
        for _ in 0..2 {
            timeout(3 * SECOND, cluster.node(1).remove_voter(5)).await.unwrap().unwrap();
        }
        power_cycle(cluster, 3, &[1, 2, 3]).await;
        let node = cluster.node(1);
        assert_eq!(node.add_voter(6, "node6").await, Err(Error::Unavailable(Wait::FirstStart)));
        node.remove_voter(4).await.unwrap();
        node.ready().await.unwrap();
        power_cycle(cluster, 3, &[2, 3]).await;
        assert_eq!(voters(cluster, 2).await, [1, 2, 3]);
        lead(cluster, 2).await.resign().await;
    });
}

/// Stores the value 10 on all voters and stops them. Then a majority starts with empty disks, and
/// removes the last voter.
async fn remove_the_last_copy(cluster: &Cluster, count: u32) -> Vec<Numbers> {
    let mut maps = Vec::new();
    for id in 1..=count {
        maps.push(open(cluster, id).await);
    }
    maps[0].put(1, 10).await.unwrap();
    // The next write records that the first one is committed.
    maps[0].put(2, 20).await.unwrap();
    sleep(SECOND).await;
    (1..=count).for_each(|id| cluster.crash(id));
    maps.clear();
    for id in 1..=count / 2 + 1 {
        cluster.wipe(id);
        maps.push(restart(cluster, id).await);
    }
    cluster.found(1);
    sleep(3 * SECOND).await;
    assert_eq!(cluster.node(1).status().waiting, Some(Wait::FirstStart));
    cluster.node(1).remove_voter(count).await.unwrap();
    maps
}

#[test]
#[ignore = "slow"]
fn a_voter_with_a_state_that_returns_before_the_first_start_voids_a_removal() {
    Simulation::new(5).durable().run(async |cluster| {
        let mut maps = remove_the_last_copy(cluster, 5).await;
        maps.extend([restart(cluster, 5).await, restart(cluster, 4).await]);
        sleep(3 * SECOND).await;
        for map in &maps {
            assert!(matches!(map.put(1, 11).await, Err(Error::Unavailable(_))));
        }
        assert_eq!(voters(cluster, 5).await, [1, 2, 3, 4, 5]);
        // The remedy of the guide.
        (1..=3).for_each(|id| cluster.delete_voters(id));
        for id in 1..=3 {
            maps.push(restart(cluster, id).await);
        }
        let map = maps.last().unwrap();
        assert_eq!(map.get(&1).await, Err(Error::Unavailable(Wait::StateLost)));
        map.accept_loss().await.unwrap();
        assert_eq!(value(map, 1).await, Some(10));
        assert_eq!(voters(cluster, 1).await, [1, 2, 3, 4, 5]);
    });
}

#[test]
fn a_removed_voter_that_returns_after_the_first_start_keeps_its_state_and_does_not_lead() {
    Simulation::new(3).durable().run(async |cluster| {
        let maps = remove_the_last_copy(cluster, 3).await;
        maps[0].put(1, 11).await.unwrap();
        let leader = lead(cluster, 1).await;
        let old = restart(cluster, 3).await;
        assert!(try_lead(cluster, 3).await.is_none() && leader.is_valid());
        assert!(matches!(old.put(1, 12).await, Err(Error::Unavailable(_))));
        assert_eq!(old.get_local(&1).map(|it| it.value), Some(10));
        assert_eq!(value(&maps[1], 1).await, Some(11));
    });
}

#[test]
fn an_empty_founder_looks_for_its_cluster_before_it_confirms_a_removal() {
    Simulation::new(1).durable().run(async |cluster| {
        let _maps = grow(cluster).await;
        cluster.wipe(1);
        cluster.found(1);
        cluster.partition(&[1]);
        let node = cluster.start(1).await;
        sleep(SECOND / 2).await;
        assert_eq!(node.status().waiting, Some(Wait::FirstStart));
        cluster.heal();
        let result = node.remove_voter(3).await;
        assert!(result.is_err() && voters(cluster, 2).await == [1, 2, 3], "{result:?}");
    });
}

#[test]
fn a_voter_that_has_never_started_costs_no_majority() {
    for failed in [1, 3] {
        Simulation::new(3).durable().run(async |cluster| {
            let ([_a, b, _c], node) = (super::open_all(cluster).await, cluster.node(2));
            node.add_voter(4, "typo").await.unwrap();
            cluster.crash(failed);
            sleep(2 * SECOND).await;
            b.put(1, 10).await.unwrap();
            node.remove_voter(4).await.unwrap();
            node.remove_voter(failed).await.unwrap();
            assert_eq!((voters(cluster, 2).await.len(), value(&b, 1).await), (2, Some(10)));
        });
    }
}
