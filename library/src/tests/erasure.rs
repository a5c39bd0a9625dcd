//! A node returns with acknowledged writes that the cluster lacks.

use std::time::Duration;

use bytes::Bytes;
use tokio::time::sleep;

use super::{open_all, recover, restart, value};
use crate::Error;
use crate::testing::{Cluster, Simulation};

const SECOND: Duration = Duration::from_secs(1);

/// Only nodes 1 and 2 store the value 11. Node 2 then gets its earlier disk back, and all are off.
async fn roll_back(cluster: &Cluster) {
    let [a, _b, _c] = open_all(cluster).await;
    a.put(1, 10).await.unwrap();
    sleep(SECOND).await;
    let copy = cluster.copy_disk(2);
    cluster.crash(3);
    a.put(1, 11).await.unwrap();
    sleep(SECOND).await;
    cluster.crash(1);
    cluster.restore_disk(2, &copy);
}

#[test]
#[ignore = "slow"]
fn a_node_stops_if_an_old_disk_has_made_the_cluster_forget_its_writes() {
    for (has_snapshots, writes) in [(false, 0), (false, 9), (true, 0), (true, 9)] {
        let simulation = Simulation::new(3).durable();
        (if has_snapshots { simulation.force_snapshots() } else { simulation }).run(
            async |cluster| {
                roll_back(cluster).await;
                let [b, _c] = [restart(cluster, 2).await, restart(cluster, 3).await];
                assert_eq!(value(&b, 1).await, Some(10));
                for _ in 0..writes {
                    b.put(3, 30).await.unwrap();
                }
                for _ in 0..2 {
                    let a = restart(cluster, 1).await;
                    assert_eq!(a.ready().await, Err(Error::RolledBack));
                    assert_eq!(a.get_local(&1).unwrap().value, 11);
                }
                // The remedy in the message.
                cluster.wipe(1);
                assert_eq!(value(&restart(cluster, 1).await, 1).await, Some(10));
            },
        );
    }
}

#[test]
pub(super) fn an_old_disk_loses_no_write_that_a_running_voter_has() {
    Simulation::new(3).durable().run(async |cluster| {
        roll_back(cluster).await;
        for id in 1..=3 {
            cluster.start(id).await;
        }
        sleep(3 * SECOND).await;
        // Node 1 has forgotten the acknowledgement of node 2, and would be the last to promise.
        cluster.set_disk_delay(1, SECOND / 3);
        let [_a, b, _c] = open_all(cluster).await;
        assert_eq!(value(&b, 1).await, Some(11));
    });
}

#[test]
fn a_node_stops_if_its_peer_has_continued_alone_from_an_old_disk() {
    Simulation::new(2).witness().run(async |cluster| {
        let [a, _b] = [restart(cluster, 1).await, restart(cluster, 2).await];
        a.put(1, 10).await.unwrap();
        sleep(3 * SECOND).await;
        let copy = cluster.copy_disk(1);
        for key in [1, 2] {
            a.put(key, 11).await.unwrap();
            sleep(SECOND).await;
        }
        cluster.crash(2);
        cluster.restore_disk(1, &copy);
        let a = restart(cluster, 1).await;
        assert_eq!(value(&a, 1).await, Some(10));
        assert_eq!(restart(cluster, 2).await.ready().await, Err(Error::RolledBack));
    });
}

#[test]
fn the_node_that_has_stopped_keeps_its_writes_by_a_recovery() {
    Simulation::new(3).durable().run(async |cluster| {
        roll_back(cluster).await;
        let [b, _c] = [restart(cluster, 2).await, restart(cluster, 3).await];
        b.put(1, 12).await.unwrap();
        assert_eq!(restart(cluster, 1).await.ready().await, Err(Error::RolledBack));
        assert_eq!(value(&recover(cluster, &[1, 2, 3]).await[2], 1).await, Some(11));
    });
}

#[test]
fn only_a_node_with_an_old_copy_logs_that_it_lacks_acknowledged_writes() {
    for is_old in [false, true] {
        let log = crate::captured::warnings(|| {
            Simulation::new(3).durable().run(async |cluster| {
                let [a, _b, _c] = open_all(cluster).await;
                let copy = cluster.copy_disk(3);
                for number in 1..=5 {
                    a.put(1, number).await.unwrap();
                }
                sleep(SECOND).await;
                cluster.restore_disk(3, &if is_old { copy } else { cluster.copy_disk(3) });
                assert_eq!(value(&restart(cluster, 3).await, 1).await, Some(5));
            });
        });
        assert_eq!(log.contains("lacks writes that this node has acknowledged"), is_old, "{log}");
    }
}

#[test]
fn a_node_sets_aside_a_write_whose_commit_it_has_not_stored() {
    let log = crate::captured::warnings(|| {
        Simulation::new(2).witness().run(async |cluster| {
            let [a, _b] = [restart(cluster, 1).await, restart(cluster, 2).await];
            a.put(1, 10).await.unwrap();
            sleep(3 * SECOND).await;
            let copy = cluster.copy_disk(1);
            a.put(1, 11).await.unwrap();
            cluster.crash(2);
            cluster.restore_disk(1, &copy);
            let a = restart(cluster, 1).await;
            assert_eq!(value(&a, 1).await, Some(10));
            assert_eq!(value(&restart(cluster, 2).await, 1).await, Some(10));
            sleep(SECOND).await;
            let disk = cluster.copy_disk(2);
            let shown = |it: &Bytes| rmpv::decode::read_value(&mut &it[..]).unwrap().to_string();
            let kept = Vec::from_iter(disk.discarded().iter().map(shown));
            assert!(kept.iter().any(|it| it.contains("[1, 11")), "{kept:?}");
        });
    });
    assert!(log.contains("moving them to replicas.discarded"), "{log}");
}

#[test]
fn a_node_that_leaves_stores_the_commit_of_its_last_write() {
    Simulation::new(3).durable().run(async |cluster| {
        let [a, _b, _c] = open_all(cluster).await;
        for number in [10, 11] {
            a.put(1, number).await.unwrap();
        }
        cluster.node(1).leave().await;
        (1..=3).for_each(|id| cluster.crash(id));
        let alone = restart(cluster, 1).await;
        sleep(SECOND).await;
        assert_eq!(alone.get_local(&1).unwrap().value, 11);
    });
}
