//! New clusters from a backup.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::replicas::Sum;
use super::returns::lead;
use super::{Numbers, open, open_all, restart, value};
use crate::testing::{Cluster, Simulation};
use crate::{Batch, Error, Wait};

const SECOND: Duration = Duration::from_secs(1);
const DAY: Duration = Duration::from_secs(24 * 3600);

async fn backup(cluster: &Cluster, id: u32) -> Vec<u8> {
    let mut bytes = Vec::new();
    cluster.node(id).backup(&mut bytes).await.unwrap();
    bytes
}

/// Replaces the cluster by one that starts from the backup on node 2.
async fn restore(cluster: &Cluster, bytes: &[u8]) {
    (1..=3).for_each(|id| cluster.wipe(id));
    cluster.start(1).await;
    cluster.restore(2, bytes).await.unwrap();
    cluster.join(3).await;
}

#[test]
#[ignore = "slow"]
fn each_restored_cluster_has_the_state_and_higher_tokens_and_revisions() {
    for seed in 0..3 {
        Simulation::new(3).seed(seed).durable().run(async |cluster| {
            // The first tokens are far ahead of the clocks.
            let set_clocks = |time| (1..=3).for_each(|id| cluster.set_wall_clock(id, time));
            set_clocks(cluster.wall_clock(1) + DAY);
            let [a, _b, _c] = open_all(cluster).await;
            let held = lead(cluster, 1).await;
            set_clocks(cluster.wall_clock(1) - DAY);
            let first = a.put(1, 10).await.unwrap();
            let bytes = backup(cluster, 3).await;
            let mut revision = a.put(1, 11).await.unwrap();
            drop(held);
            let mut token = lead(cluster, 1).await.token();
            for _ in 0..2 {
                restore(cluster, &bytes).await;
                let [a, _b, c] = open_all(cluster).await;
                assert_eq!(cluster.node(1).leader("job").await, Ok(None));
                assert_eq!(value(&c, 1).await, Some(10));
                let new = a.compare_and_set(1, Some(first), 12).await.unwrap();
                let leader = lead(cluster, 3).await;
                assert!(new > revision && leader.token() > token);
                (revision, token) = (new, leader.token());
                cluster.wipe(2);
                assert_eq!(value(&c, 1).await, Some(12));
            }
        });
    }
}

#[test]
fn guards_and_announced_values_end_with_the_old_cluster() {
    Simulation::new(3).durable().force_snapshots().run(async |cluster| {
        let ([a, _b, _c], old) = (open_all(cluster).await, lead(cluster, 1).await);
        old.announce("here").await.unwrap();
        let guard = a.guard(&old).await.unwrap();
        let revision = a.write(Batch::new().if_leading(&guard).put(1, 10)).await.unwrap();
        restore(cluster, &backup(cluster, 2).await).await;
        let [a, _b, _c] = open_all(cluster).await;
        assert_eq!(value(&a, 1).await, Some(10));
        assert_eq!(cluster.node(1).leaders("job").next().await, Ok(None));
        let new = lead(cluster, 3).await;
        let batch = Batch::new().if_leading(&a.guard(&new).await.unwrap());
        let written = a.write(batch.if_revision(1, Some(revision)).put(1, 11)).await.unwrap();
        assert!(written > revision + 1 && new.token() > old.token());
    });
}

#[test]
fn a_machine_that_begins_during_a_backup_is_part_of_it() {
    Simulation::new(1).durable().run(async |cluster| {
        let (node, map) = (cluster.node(1), open(cluster, 1).await);
        map.put(1, 10).await.unwrap();
        cluster.set_snapshot_time(1, 3 * SECOND);
        let begin = async {
            sleep(SECOND).await;
            cluster.set_snapshot_time(1, Duration::ZERO);
            let sum = node.replicate::<Sum>("sum").await.unwrap();
            sum.submit(5).await.unwrap();
            sum
        };
        let (bytes, _sum) = tokio::join!(backup(cluster, 1), begin);
        let node = cluster.restore(1, &bytes).await.unwrap();
        assert_eq!(node.replicate::<Sum>("sum").await.unwrap().submit(1).await, Ok(6));
    });
}

#[test]
#[ignore = "slow"]
fn a_restored_cluster_needs_all_voters_and_survives_power_failures_at_its_start() {
    Simulation::new(3).durable().run(async |cluster| {
        let [a, _b, _c] = open_all(cluster).await;
        a.put(1, 10).await.unwrap();
        let bytes = backup(cluster, 1).await;
        for millis in [0, 4, 8, 12, 16, 24, 40] {
            restore(cluster, &bytes).await;
            let [a, _b] = [open(cluster, 1).await, open(cluster, 2).await];
            sleep(3 * SECOND).await;
            assert_eq!(a.status().waiting, Some(Wait::FirstStart));
            let _c = open(cluster, 3).await;
            sleep(Duration::from_millis(millis)).await;
            (1..=3).for_each(|id| cluster.crash(id));
            let _maps = [restart(cluster, 2).await, restart(cluster, 3).await];
            assert_eq!(value(&restart(cluster, 1).await, 1).await, Some(10), "{millis} ms");
        }
    });
}

#[test]
fn a_backup_replaces_no_running_cluster_and_no_other_restored_state() {
    Simulation::new(3).durable().run(async |cluster| {
        let [a, _b, _c] = open_all(cluster).await;
        a.put(1, 10).await.unwrap();
        let bytes = backup(cluster, 1).await;
        a.put(1, 11).await.unwrap();
        sleep(SECOND).await;
        for id in [3, 2] {
            cluster.restore(id, &bytes).await.unwrap();
            let map = open(cluster, id).await;
            assert_eq!(map.get(&1).await, Err(Error::Unavailable(Wait::OtherHistory)));
            assert_eq!(a.get_local(&1).unwrap().value, 11);
        }
        cluster.wipe(1);
        let maps = [restart(cluster, 1).await, open(cluster, 2).await, open(cluster, 3).await];
        assert_eq!(maps[1].get(&1).await, Err(Error::Unavailable(Wait::OtherHistory)));
    });
}

#[test]
fn a_closed_machine_fails_a_backup_unless_it_is_left_out_and_then_waits() {
    Simulation::new(1).durable().run(async |cluster| {
        let (node, _map) = (cluster.node(1), open(cluster, 1).await);
        let sum = async || cluster.node(1).replicate::<Sum>("sum").await.unwrap();
        sum().await.submit(5).await.unwrap();
        sleep(SECOND).await;
        let mut bytes = Vec::new();
        let why = node.backup(&mut bytes).await.unwrap_err().to_string();
        assert!(why.starts_with("the machine \"sum\" is not open") && bytes.is_empty(), "{why}");
        node.backup_without(&["sum"], &mut bytes).await.unwrap();
        let (_sum, mut complete) = (sum().await, Vec::new());
        node.backup(&mut complete).await.unwrap();
        cluster.restore(1, &bytes).await.unwrap();
        let omitted = sum().await;
        assert_eq!(omitted.submit(1).await, Err(Error::Unavailable(Wait::NoCluster)));
        cluster.node(1).forget("sum").await.unwrap();
        assert_eq!(omitted.submit(1).await, Ok(1));
        cluster.restore(1, &complete).await.unwrap();
        assert_eq!(sum().await.submit(1).await, Ok(6));
    });
}

#[test]
fn a_backup_needs_a_majority_and_tokens_rise_also_if_the_clock_is_behind_it() {
    Simulation::new(3).durable().run(async |cluster| {
        let _maps = open_all(cluster).await;
        let bytes = backup(cluster, 1).await;
        let token = lead(cluster, 1).await.token();
        cluster.partition(&[1]);
        let refused = cluster.node(1).backup(Vec::new()).await;
        assert_eq!(refused, Err(Error::Unavailable(Wait::Majority)));
        (1..=3).for_each(|id| cluster.set_wall_clock(id, cluster.wall_clock(id) - DAY));
        cluster.heal();
        restore(cluster, &bytes).await;
        assert!(lead(cluster, 1).await.token() > token);
    });
}

#[test]
fn other_nodes_write_while_a_backup_is_encoded() {
    Simulation::new(3).run(async |cluster| {
        let ([_a, b, _c], mut others) = (open_all(cluster).await, Vec::<Numbers>::new());
        for id in 1..=3 {
            others.push(cluster.node(id).map("other").await.unwrap());
        }
        let leader = lead(cluster, 1).await;
        cluster.set_snapshot_time(1, 5 * SECOND);
        let write = async {
            loop {
                let start = Instant::now();
                b.put(1, 10).await.unwrap();
                assert!(start.elapsed() < SECOND / 10, "{:?}", start.elapsed());
                sleep(SECOND / 25).await;
            }
        };
        tokio::select! { biased; _ = write => {}, _ = backup(cluster, 1) => {} }
        assert!(leader.is_valid());
    });
}

#[test]
#[ignore = "slow"]
fn tokens_and_revisions_rise_between_restores_of_different_backups() {
    Simulation::new(3).durable().run(async |cluster| {
        let _maps = open_all(cluster).await;
        let older = backup(cluster, 1).await;
        sleep(30 * SECOND).await;
        let (newer, mut last) = (backup(cluster, 1).await, [0, 0]);
        for bytes in [&older, &newer, &older] {
            restore(cluster, bytes).await;
            let [a, _b, _c] = open_all(cluster).await;
            let new = [a.put(1, 10).await.unwrap(), lead(cluster, 1).await.token()];
            assert!(new[0] > last[0] && new[1] > last[1], "{new:?} after {last:?}");
            last = new;
        }
    });
}

mod long {
    use super::*;

    /// Opens two maps on each node. With only one, a backup needs no pause.
    async fn open_two(cluster: &Cluster, nodes: u32) -> Vec<Numbers> {
        let mut maps = Vec::new();
        for id in 1..=nodes {
            maps.extend([open(cluster, id).await, cluster.node(id).map("other").await.unwrap()]);
        }
        for id in 1..=nodes {
            cluster.node(id).ready().await.unwrap();
        }
        maps
    }

    #[test]
    #[ignore = "slow"]
    fn a_rebuilt_replica_does_not_repeat_the_pauses_of_past_backups() {
        Simulation::new(3).durable().run(async |cluster| {
            let _maps = open_two(cluster, 3).await;
            for _ in 0..100 {
                backup(cluster, 1).await;
            }
            cluster.wipe(3);
            cluster.join(3).await.ready().await.unwrap();
            let start = Instant::now();
            open(cluster, 3).await.ready().await.unwrap();
            assert!(start.elapsed() < SECOND, "{:?}", start.elapsed());
        });
    }

    #[test]
    #[ignore = "slow"]
    fn backups_on_all_nodes_at_once_succeed_with_short_pauses() {
        for seed in 0..3 {
            Simulation::new(7).seed(seed).durable().run(async |cluster| {
                let maps = open_two(cluster, 7).await;
                let mut backups = Vec::new();
                for node in (1..=7).map(|id| cluster.node(id)) {
                    backups.push(tokio::spawn(async move { node.backup(Vec::new()).await }));
                }
                while !backups.iter().all(tokio::task::JoinHandle::is_finished) {
                    let start = Instant::now();
                    maps[0].put(1, 10).await.unwrap();
                    assert!(start.elapsed() < SECOND / 2, "{:?}", start.elapsed());
                    sleep(SECOND / 25).await;
                }
                for backup in backups {
                    backup.await.unwrap().unwrap();
                }
            });
        }
    }
}
