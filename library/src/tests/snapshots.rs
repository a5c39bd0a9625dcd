//! States whose snapshots take seconds, and disks that are full for a while.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::returns::lead;
use super::{Numbers, open_all, restart, value};
use crate::testing::{Cluster, Simulation};
use crate::{Error, Wait, lock};

const SECOND: Duration = Duration::from_secs(1);

/// Longer than the lease of these tests allows between two renewals.
const SNAPSHOT_TIME: Duration = Duration::from_secs(4);

/// A simulated disk sometimes needs 100 ms, and so may the write before.
const SLOW_WRITE: Duration = Duration::from_millis(250);

/// The node, the start and the end of each slow write.
type Pauses = Arc<Mutex<Vec<(u32, Instant, Instant)>>>;

fn keep_writing(cluster: &Cluster, maps: &[Numbers]) -> Pauses {
    let all = Pauses::default();
    for (map, id) in maps.iter().cloned().zip(1..) {
        let pauses = Arc::clone(&all);
        cluster.spawn(id, async move {
            loop {
                let start = Instant::now();
                map.put(id, 0).await.unwrap();
                lock(&pauses)
                    .extend((start.elapsed() > SLOW_WRITE).then(|| (id, start, Instant::now())));
                sleep(SECOND / 10).await;
            }
        });
    }
    all
}

#[test]
#[ignore = "slow"]
fn one_node_at_a_time_pauses_for_a_snapshot_and_no_lease_ends() {
    // With two nodes, each write needs the acknowledgement of the one that pauses.
    for running in [3, 2] {
        let mut simulation = Simulation::new(3).durable();
        simulation.limits.log = 20_000;
        simulation.run(async |cluster| {
            let maps = open_all(cluster).await;
            (running + 1..=3).for_each(|id| cluster.crash(id));
            let leader = lead(cluster, 1).await;
            (1..=3).for_each(|id| cluster.set_snapshot_time(id, SNAPSHOT_TIME));
            let pauses = keep_writing(cluster, &maps[..running.try_into().unwrap()]);
            while (1..=running).any(|id| lock(&pauses).iter().all(|(node, ..)| *node != id)) {
                sleep(SECOND).await;
            }
            let pauses = lock(&pauses).clone();
            for ((_, start, end), (_, next, _)) in pauses.iter().zip(&pauses[1..]) {
                assert!(*end - *start > SNAPSHOT_TIME - SLOW_WRITE, "{pauses:?}");
                assert!(*end < *next + SLOW_WRITE, "{pauses:?}");
            }
            assert!(leader.is_valid());
        });
    }
}

#[test]
fn a_read_of_an_idle_map_times_out_during_a_long_backup() {
    Simulation::new(3).durable().run(async |cluster| {
        let [a, _b, _c] = open_all(cluster).await;
        a.put(1, 10).await.unwrap();
        cluster.set_snapshot_time(1, 20 * SECOND);
        let read = async {
            sleep(2 * SECOND).await;
            let start = Instant::now();
            assert_eq!(a.get(&1).await, Err(Error::Unavailable(Wait::CatchUp)));
            assert!(start.elapsed() < 6 * SECOND);
        };
        let (node, mut bytes) = (cluster.node(1), Vec::new());
        tokio::join!(node.backup(&mut bytes), read).0.unwrap();
        assert_eq!(value(&a, 1).await, Some(10));
    });
}

#[test]
fn only_one_donor_pauses_for_an_empty_replica() {
    let mut simulation = Simulation::new(3);
    simulation.limits.log = 500;
    simulation.run(async |cluster| {
        let maps = open_all(cluster).await;
        for key in 10..30 {
            maps[0].put(key, 7).await.unwrap();
        }
        cluster.start(3).await.ready().await.unwrap();
        (1..=3).for_each(|id| cluster.set_snapshot_time(id, SNAPSHOT_TIME));
        let pauses = keep_writing(cluster, &maps[..2]);
        let map = super::open(cluster, 3).await;
        map.ready().await.unwrap();
        assert_eq!(map.get_local(&10).unwrap().value, 7);
        assert_eq!(lock(&pauses).len(), 1, "{pauses:?}");
    });
}

#[test]
fn a_replica_that_hangs_in_its_turn_does_not_keep_the_others_from_theirs() {
    let mut simulation = Simulation::new(2).witness();
    simulation.limits.log = 2000;
    simulation.run(async |cluster| {
        let [a, _b] = [super::open(cluster, 1).await, super::open(cluster, 2).await];
        cluster.set_snapshot_time(2, 3600 * SECOND);
        for key in 0..200 {
            a.put(key, 7).await.unwrap();
        }
        assert!(cluster.stored_entries(1, "clusterd/1/simulation/map/numbers") < 100);
    });
}

#[test]
fn all_nodes_continue_after_their_disks_were_full() {
    Simulation::new(3).durable().run(async |cluster| {
        let [a, b, _c] = open_all(cluster).await;
        a.put(1, 10).await.unwrap();
        (1..=3).for_each(|id| cluster.set_disk_full(id, true));
        assert_eq!(a.put(2, 20).await, Err(Error::OutcomeUnknown));
        assert_eq!(a.put(1, 11).await, Err(Error::Unavailable(Wait::Disk)));
        (1..=3).for_each(|id| cluster.set_disk_full(id, false));
        b.ready().await.unwrap();
        assert_eq!(value(&b, 1).await, Some(10));
        drop(lead(cluster, 3).await);
    });
}

#[test]
fn a_replica_with_a_full_disk_can_be_closed_and_its_node_can_leave() {
    Simulation::new(3).durable().run(async |cluster| {
        let [a, _b, c] = open_all(cluster).await;
        cluster.set_disk_full(3, true);
        a.put(1, 10).await.unwrap();
        sleep(20 * SECOND).await;
        drop(c);
        let (start, _c) = (Instant::now(), super::open(cluster, 3).await);
        cluster.node(3).leave().await;
        assert!(start.elapsed() < SECOND);
        cluster.set_disk_full(3, false);
        assert_eq!(value(&restart(cluster, 3).await, 1).await, Some(10));
    });
}

#[test]
fn a_sequencer_keeps_ordering_while_it_encodes_its_state() {
    let mut simulation = Simulation::new(3).durable();
    simulation.limits.log = 5000;
    simulation.run(async |cluster| {
        let maps = open_all(cluster).await;
        cluster.set_snapshot_time(1, SNAPSHOT_TIME);
        let pauses = keep_writing(cluster, &maps);
        while lock(&pauses).is_empty() {
            assert!(maps.iter().all(|map| map.status().sequencer == Some(1)));
            sleep(SECOND / 100).await;
        }
        assert!(lock(&pauses).iter().all(|(node, ..)| *node == 1), "{pauses:?}");
    });
}

#[test]
fn a_replica_with_a_full_disk_leaves_the_direct_epoch() {
    for id in [1, 3] {
        Simulation::new(3).durable().run(async |cluster| {
            let [a, b, c] = open_all(cluster).await;
            let full = if id == 1 { a } else { c };
            cluster.set_disk_full(id, true);
            b.put(1, 10).await.unwrap();
            sleep(SECOND).await;
            let log_bytes = || cluster.node(id).status().replicas["map/numbers"].log_bytes;
            let before = log_bytes();
            for key in 0..20 {
                b.put(key, 7).await.unwrap();
            }
            sleep(SECOND).await;
            assert_eq!((full.status().sequencer, log_bytes()), (None, before));
            assert!(b.status().sequencer.is_some_and(|node| node != id));
            cluster.set_disk_full(id, false);
            full.ready().await.unwrap();
            assert_eq!(value(&full, 19).await, Some(7));
        });
    }
}
