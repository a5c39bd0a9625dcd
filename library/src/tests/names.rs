//! The life of a map: a new release of the program adds one, and another release closes it.

use std::time::Duration;

use tokio::time::{sleep, timeout};

use super::{Numbers, open, open_all, restart, value};
use crate::testing::{Cluster, Simulation};
use crate::{Batch, Change, Condition, Error, Wait};

const SECOND: Duration = Duration::from_secs(1);

/// Requires an empty map in which the revision `old` of key 1 matches nothing.
async fn expect_new_life(map: &Numbers, old: u64) {
    timeout(20 * SECOND, map.ready()).await.unwrap().unwrap();
    assert_eq!(map.entries().await, Ok([].into()));
    assert!(map.put(1, 11).await.unwrap() > old);
    assert_eq!(map.compare_and_set(1, Some(old), 12).await, Err(Error::Conflict));
    assert!(matches!(map.watch().after(old).next().await, Ok(Change::Reset { .. })));
}

/// Replaces the disks of these voters one by one, as the status allows.
async fn replace_disks(cluster: &Cluster, ids: &[u32]) {
    for &id in ids {
        sleep(SECOND).await;
        assert_eq!(cluster.node(id).status().problems, []);
        cluster.wipe(id);
        cluster.start(id).await.ready().await.unwrap();
    }
    sleep(SECOND).await;
}

#[test]
fn a_rolling_update_adds_a_map() {
    for simulation in [Simulation::new(3), Simulation::new(3).durable()] {
        simulation.run(async |cluster| {
            let (mut maps, mut added) = (Vec::from(open_all(cluster).await), Vec::<Numbers>::new());
            for id in [3, 2, 1] {
                let node = cluster.start(id).await;
                maps.push(open(cluster, id).await);
                added.push(node.map("added").await.unwrap());
                timeout(10 * SECOND, node.ready()).await.unwrap().unwrap();
                assert!(node.status().is_ready);
                if id == 3 {
                    assert_eq!(added[0].status().waiting, Some(Wait::NewName));
                    assert_eq!(node.status().problems, []);
                    node.backup(Vec::new()).await.unwrap();
                } else if id == 2 {
                    added[0].put(1, 10).await.unwrap();
                }
            }
            assert_eq!(value(&added[2], 1).await, Some(10));
        });
    }
}

#[test]
fn a_closed_map_is_a_problem_on_all_nodes_while_a_voter_lacks_it() {
    Simulation::new(3).durable().run(async |cluster| {
        open_all(cluster).await[0].put(1, 10).await.unwrap();
        sleep(SECOND).await;
        let problems = || [1, 2, 3].map(|id| cluster.node(id).status().problems.len());
        assert_eq!(problems(), [0; 3]);
        cluster.wipe(1);
        cluster.start(1).await.ready().await.unwrap();
        sleep(SECOND).await;
        assert_eq!(problems(), [1; 3]);
        // The remedy in the message.
        drop(open_all(cluster).await);
        sleep(SECOND).await;
        assert_eq!(problems(), [0; 3]);
    });
}

#[test]
fn a_voter_is_not_removed_while_its_successor_lacks_a_closed_map() {
    Simulation::new(3).durable().run(async |cluster| {
        open_all(cluster).await[0].put(1, 10).await.unwrap();
        let node = cluster.node(3);
        node.add_voter(4, "node4").await.unwrap();
        cluster.start(4).await.ready().await.unwrap();
        cluster.crash(1);
        sleep(SECOND).await;
        let why = node.remove_voter(1).await.unwrap_err().to_string();
        assert!(why.starts_with("map/numbers on node 4: it is closed"), "{why}");
        let maps = [open(cluster, 2).await, open(cluster, 3).await, open(cluster, 4).await];
        maps[2].ready().await.unwrap();
        node.remove_voter(1).await.unwrap();
        assert_eq!(value(&maps[2], 1).await, Some(10));
    });
}

#[test]
fn a_retired_name_is_no_problem_until_it_is_opened_again() {
    Simulation::new(3).durable().run(async |cluster| {
        let (maps, node) = (open_all(cluster).await, cluster.node(2));
        for name in ["numbers", "unknown"] {
            assert!(matches!(node.retire(name).await, Err(Error::Invalid(_))));
        }
        drop(maps);
        cluster.wipe(1);
        cluster.start(1).await.ready().await.unwrap();
        node.retire("numbers").await.unwrap();
        sleep(SECOND).await;
        assert_eq!(cluster.node(3).status().problems, []);
        cluster.node(3).backup(Vec::new()).await.unwrap();
        let maps = [open(cluster, 2).await, open(cluster, 3).await];
        maps[0].ready().await.unwrap();
        sleep(SECOND).await;
        assert_eq!(cluster.node(1).status().problems.len(), 1);
    });
}

#[test]
#[ignore = "slow"]
fn a_map_that_a_majority_has_begun_does_not_begin_again_after_the_loss_of_a_disk() {
    for seed in 0..4 {
        Simulation::new(3).seed(seed).durable().run(async |cluster| {
            cluster.node(3).ready().await.unwrap();
            sleep(SECOND).await;
            cluster.partition(&[3]);
            let [a, _b] = [open(cluster, 1).await, open(cluster, 2).await];
            a.put(1, 10).await.unwrap();
            drop(a);
            cluster.wipe(2);
            cluster.heal();
            let [b, _c] = [restart(cluster, 2).await, open(cluster, 3).await];
            for _ in 0..2 {
                assert!(matches!(b.put(1, 11).await, Err(Error::Unavailable(_))));
            }
        });
    }
}

#[test]
fn a_deleted_map_leaves_the_list_and_the_disks_until_its_next_write() {
    Simulation::new(3).durable().run(async |cluster| {
        let ([a, b, c], node) = (open_all(cluster).await, cluster.node(2));
        let batch = (0..2000).fold(Batch::new(), |all, key| all.put(key, 10));
        let mut watch = b.watch().after(a.write(batch).await.unwrap());
        assert_eq!(node.names().await, Ok(["map/numbers".to_owned()].into()));
        cluster.crash(3);
        drop(c);
        a.delete().await.unwrap();
        assert_eq!(watch.next().await, Ok(Change::Reset { entries: [].into(), revision: 2 }));
        let c = restart(cluster, 3).await;
        sleep(3 * SECOND).await;
        assert_eq!((node.names().await, value(&c, 1).await), (Ok([].into()), None));
        for id in 1..=3 {
            let size = cluster.node(id).status().replicas["map/numbers"].snapshot_bytes;
            assert!((1..100).contains(&size), "{size} bytes on node {id}");
        }
        assert_eq!(c.put(1, 11).await, Ok(3));
        assert_eq!(node.names().await.unwrap().len(), 1);
        c.delete().await.unwrap();
        drop((a, b, c, watch));
        cluster.wipe(1);
        cluster.start(1).await.ready().await.unwrap();
        sleep(SECOND).await;
        assert_eq!((node.names().await, node.status().problems), (Ok([].into()), vec![]));
    });
}

#[test]
fn only_a_map_without_a_copy_is_forgotten_and_then_begins_empty() {
    Simulation::new(3).durable().run(async |cluster| {
        open_all(cluster).await[0].put(1, 10).await.unwrap();
        for id in 1..=3 {
            sleep(SECOND).await;
            for name in ["numbers", "unknown"] {
                assert!(matches!(cluster.node(1).forget(name).await, Err(Error::Invalid(_))));
            }
            cluster.wipe(id);
            cluster.start(id).await.ready().await.unwrap();
        }
        let maps = [open(cluster, 1).await, open(cluster, 2).await, open(cluster, 3).await];
        assert!(matches!(maps[0].get(&1).await, Err(Error::Unavailable(_))));
        cluster.node(1).forget("numbers").await.unwrap();
        expect_new_life(&maps[1], 1).await;
    });
}

#[test]
fn a_recovery_keeps_the_write_that_has_just_revived_a_deleted_map() {
    Simulation::new(3).durable().run(async |cluster| {
        let [a, _b, _c] = open_all(cluster).await;
        a.delete().await.unwrap();
        assert!(timeout(SECOND / 25, a.put(1, 10)).await.is_err(), "the name is still retired");
        assert!(a.get_local(&1).is_some());
        (1..=3).for_each(|id| cluster.crash(id));
        let maps = super::recover(cluster, &[1, 2, 3]).await;
        maps[0].ready().await.unwrap();
        assert_eq!(value(&maps[0], 1).await, Some(10));
    });
}

#[test]
fn a_rolling_update_brings_back_a_deleted_map() {
    Simulation::new(3).durable().run(async |cluster| {
        open_all(cluster).await[0].delete().await.unwrap();
        sleep(SECOND).await;
        let mut maps = Vec::new();
        for id in [3, 2, 1] {
            maps.push(restart(cluster, id).await);
            timeout(10 * SECOND, cluster.node(id).ready()).await.unwrap().unwrap();
        }
        assert_eq!(maps[0].put(1, 10).await, Ok(2));
    });
}

#[test]
fn a_rolling_update_brings_back_a_deleted_map_that_has_lost_its_copies() {
    for wiped in [&[1, 2][..], &[1, 2, 3]] {
        Simulation::new(3).durable().run(async |cluster| {
            let maps = open_all(cluster).await;
            let old = maps[0].put(1, 10).await.unwrap();
            maps[0].delete().await.unwrap();
            sleep(SECOND).await;
            drop(maps);
            replace_disks(cluster, wiped).await;
            let mut maps = Vec::new();
            for id in [3, 2, 1] {
                maps.push(restart(cluster, id).await);
                timeout(10 * SECOND, cluster.node(id).ready()).await.unwrap().unwrap();
            }
            expect_new_life(&maps[0], old).await;
            assert_eq!(cluster.node(3).names().await.unwrap().len(), 1);
        });
    }
}

#[test]
fn the_last_copy_of_a_retired_map_is_kept_until_it_is_forgotten() {
    Simulation::new(3).durable().run(async |cluster| {
        let maps = open_all(cluster).await;
        let old = maps[0].put(1, 10).await.unwrap();
        sleep(SECOND).await;
        drop(maps);
        cluster.node(3).retire("numbers").await.unwrap();
        assert!(matches!(cluster.node(3).forget("numbers").await, Err(Error::Invalid(_))));
        replace_disks(cluster, &[1, 2]).await;
        let maps = [open(cluster, 1).await, open(cluster, 2).await, open(cluster, 3).await];
        sleep(6 * SECOND).await;
        assert_eq!(maps[0].get(&1).await, Err(Error::Unavailable(Wait::StateLost)));
        assert_eq!(maps[2].get_local(&1).unwrap().value, 10);
        // The remedy in the message.
        cluster.node(1).forget("numbers").await.unwrap();
        expect_new_life(&maps[2], old).await;
        assert_eq!(value(&restart(cluster, 3).await, 1).await, Some(11));
    });
}

#[test]
fn a_map_that_a_backup_does_not_know_has_higher_revisions_after_each_restore() {
    Simulation::new(1).durable().run(async |cluster| {
        let mut backup = Vec::new();
        cluster.node(1).backup(&mut backup).await.unwrap();
        let mut old = open(cluster, 1).await.put(1, 10).await.unwrap();
        for _ in 0..2 {
            cluster.restore(1, &backup).await.unwrap();
            let map = open(cluster, 1).await;
            expect_new_life(&map, old).await;
            old = map.put(1, 13).await.unwrap();
        }
        // The first command is part of the log that a recovery replays.
        let map = &super::recover(cluster, &[1]).await[0];
        assert_eq!(map.get(&1).await.unwrap().unwrap().revision, old);
    });
}

#[test]
fn a_map_that_is_lost_from_memory_is_a_problem_until_it_is_forgotten() {
    Simulation::new(3).run(async |cluster| {
        let conditions = |id| {
            cluster
                .node(id)
                .status()
                .problems
                .into_iter()
                .map(|it| it.condition)
                .collect::<Vec<_>>()
        };
        let maps = open_all(cluster).await;
        let old = maps[0].put(1, 10).await.unwrap();
        sleep(SECOND).await;
        assert_eq!(conditions(1), []);
        let [b, _c] = [restart(cluster, 2).await, restart(cluster, 3).await];
        sleep(3 * SECOND).await;
        let _a = restart(cluster, 1).await;
        expect_new_life(&b, old).await;
        sleep(3 * SECOND).await;
        assert!((1..=3).all(|id| conditions(id) == [Condition::Lost]), "{:?}", conditions(1));
        // The remedy in the message.
        cluster.node(2).forget("numbers").await.unwrap();
        sleep(SECOND).await;
        assert_eq!((conditions(1), value(&b, 1).await), (vec![], Some(11)));
    });
}

#[test]
fn rolling_updates_drop_a_map_and_open_it_again() {
    Simulation::new(3).durable().run(async |cluster| {
        let mut maps = Vec::from(open_all(cluster).await);
        maps[0].put(1, 10).await.unwrap();
        sleep(SECOND).await;
        for is_opened in [false, true] {
            for id in [3, 2, 1] {
                let health = cluster.node(id).health();
                assert!(health.is_ready && health.problems.is_empty(), "{is_opened} {health:?}");
                cluster.start(id).await;
                if is_opened {
                    maps.push(open(cluster, id).await);
                }
                sleep(5 * SECOND).await;
                if (id, is_opened) == (3, false) {
                    assert_eq!(cluster.node(2).health().problems.len(), 1, "it may still open it");
                }
                sleep(10 * SECOND).await;
                assert!(cluster.node(id).status().is_ready, "{is_opened} {id}");
            }
        }
        assert_eq!(value(&maps[5], 1).await, Some(10));
    });
}

#[test]
fn a_deleted_map_is_no_problem_on_a_voter_that_has_closed_it() {
    Simulation::new(3).run(async |cluster| {
        let [a, _b, c] = open_all(cluster).await;
        a.delete().await.unwrap();
        drop(c);
        sleep(SECOND).await;
        assert_eq!(cluster.node(1).status().problems, []);
    });
}

#[test]
fn a_deleted_map_begins_again_after_most_voters_were_replaced() {
    Simulation::new(3).durable().run(async |cluster| {
        open_all(cluster).await[0].delete().await.unwrap();
        for (old, new) in [(1, 4), (2, 5)] {
            sleep(SECOND).await;
            cluster.node(3).add_voter(new, &format!("node{new}")).await.unwrap();
            cluster.set_voters(new, &(old..=new).collect::<Vec<_>>());
            cluster.start(new).await.ready().await.unwrap();
            cluster.crash(old);
            sleep(SECOND).await;
            cluster.node(3).remove_voter(old).await.unwrap();
        }
        let maps = [open(cluster, 3).await, open(cluster, 4).await, open(cluster, 5).await];
        expect_new_life(&maps[1], 1).await;
    });
}

#[test]
fn a_voter_is_not_removed_while_a_closed_map_would_keep_its_seat() {
    Simulation::new(3).durable().run(async |cluster| {
        open_all(cluster).await[0].put(1, 10).await.unwrap();
        sleep(SECOND).await;
        cluster.crash(3);
        sleep(SECOND).await;
        let why = cluster.node(1).remove_voter(3).await.unwrap_err().to_string();
        assert!(why.starts_with("map/numbers is closed"), "{why}");
        let maps = [open(cluster, 1).await, open(cluster, 2).await];
        maps[0].ready().await.unwrap();
        cluster.node(1).remove_voter(3).await.unwrap();
    });
}

#[test]
fn a_recovery_from_a_voter_that_has_missed_a_deletion_does_not_undo_it() {
    Simulation::new(3).durable().run(async |cluster| {
        let [a, b, _c] = open_all(cluster).await;
        b.put(1, 10).await.unwrap();
        sleep(SECOND).await;
        cluster.crash(1);
        b.delete().await.unwrap();
        drop((a, b));
        cluster.start(1).await.ready().await.unwrap();
        sleep(SECOND).await;
        (2..=3).for_each(|id| cluster.wipe(id));
        expect_new_life(&super::recover(cluster, &[1]).await[0], 2).await;
    });
}

#[test]
fn a_deleted_map_begins_again_if_its_last_copy_has_missed_the_deletion() {
    Simulation::new(3).durable().run(async |cluster| {
        let maps = open_all(cluster).await;
        maps[0].put(1, 10).await.unwrap();
        sleep(SECOND).await;
        cluster.crash(3);
        maps[0].delete().await.unwrap();
        drop(maps);
        cluster.start(3).await.ready().await.unwrap();
        replace_disks(cluster, &[1, 2]).await;
        let maps = [open(cluster, 1).await, open(cluster, 2).await, open(cluster, 3).await];
        expect_new_life(&maps[2], 2).await;
    });
}

#[test]
#[ignore = "slow"]
fn five_voters_may_stop_while_an_update_adds_a_map_and_is_rolled_back() {
    Simulation::new(5).durable().run(async |cluster| {
        let (mut maps, problems) = (Vec::new(), |id| cluster.node(id).health().problems);
        for id in [5, 4, 3] {
            maps.push(open(cluster, id).await);
        }
        maps[0].put(1, 10).await.unwrap();
        sleep(12 * SECOND).await;
        assert!((1..=5).all(|id| problems(id).is_empty()), "{:?}", [problems(2), problems(5)]);
        // A holder may restart, or no update could open the map again. Its disk must stay.
        drop(maps);
        sleep(12 * SECOND).await;
        assert_eq!([problems(2).len(), problems(5).len()], [0, 0]);
        let unopened = cluster.node(5).health().unopened.into_iter().map(|(node, _)| node);
        assert_eq!(Vec::from_iter(unopened), [1, 2, 5]);
    });
}
