//! Linearizable reads, which use no disk.

use std::time::Duration;

use tokio::time::{Instant, sleep, timeout};

use super::{open, open_all, value};
use crate::testing::Simulation;

const SECOND: Duration = Duration::from_secs(1);

#[test]
fn a_read_does_not_wait_for_a_disk() {
    Simulation::new(3).durable().run(async |cluster| {
        let maps = open_all(cluster).await;
        maps[0].put(1, 10).await.unwrap();
        sleep(SECOND).await;
        (1..=3).for_each(|id| cluster.set_disk_delay(id, 60 * SECOND));
        for map in &maps {
            assert_eq!(timeout(SECOND / 10, value(map, 1)).await, Ok(Some(10)));
        }
    });
}

#[test]
pub(super) fn a_read_needs_a_majority() {
    Simulation::new(3).run(async |cluster| {
        let [a, _b, _c] = open_all(cluster).await;
        sleep(SECOND).await;
        (2..=3).for_each(|id| cluster.hang(id));
        assert!(a.get(&1).await.is_err());
        cluster.resume(2);
        assert_eq!(value(&a, 1).await, None);
    });
}

#[test]
fn a_read_follows_the_commands_that_were_sent_before() {
    Simulation::new(3).durable().run(async |cluster| {
        let [a, _b, _c] = open_all(cluster).await;
        sleep(SECOND).await;
        (1..=3).for_each(|id| cluster.set_disk_delay(id, SECOND / 4));
        assert!(timeout(SECOND / 20, a.put(1, 10)).await.is_err());
        assert_eq!(value(&a, 1).await, Some(10));
    });
}

#[test]
fn a_read_makes_one_of_two_voters_continue_without_a_peer_that_hangs() {
    for (reader, peer) in [(1, 2), (2, 1)] {
        Simulation::new(2).witness().run(async |cluster| {
            let [map, _other] = [open(cluster, reader).await, open(cluster, peer).await];
            map.put(1, 10).await.unwrap();
            sleep(2 * SECOND).await;
            cluster.hang(peer);
            let start = Instant::now();
            assert_eq!(value(&map, 1).await, Some(10));
            assert!(start.elapsed() < 2 * SECOND, "{:?}", start.elapsed());
        });
    }
}
