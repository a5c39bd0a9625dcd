//! Atomic writes of several keys, and their conditions.

use std::time::Duration;

use tokio::time::{sleep, timeout};

use super::{open_all, restart, value};
use crate::testing::{Cluster, Simulation};
use crate::{Batch, Error, Leader, Safety, Wait};

const LEASE: Duration = Duration::from_secs(1);

async fn lead(cluster: &Cluster, id: u32) -> Leader {
    cluster.node(id).lead("job", Safety::Lease(LEASE)).await.unwrap()
}

#[test]
fn a_batch_is_applied_completely_or_not_at_all() {
    Simulation::new(3).run(async |cluster| {
        let [a, b, c] = open_all(cluster).await;
        let first = a.write(Batch::new().put(1, 10).put(2, 20)).await.unwrap();
        let moves = Batch::new().if_revision(1, Some(first)).remove(1).put(3, 10);
        for (key, wrong) in [(2, None), (2, Some(first + 1)), (3, Some(first))] {
            assert_eq!(b.write(moves.clone().if_revision(key, wrong)).await, Err(Error::Conflict));
        }
        assert_eq!(b.write(moves.if_revision(3, None)).await, Ok(first + 1));
        let entries = c.entries().await.unwrap();
        let rows: Vec<_> = entries.iter().map(|(key, it)| (*key, it.value, it.revision)).collect();
        assert_eq!(rows, [(2, 20, first), (3, 10, first + 1)]);
        assert_eq!(c.write(Batch::new().put(9, 1).remove(9)).await, Ok(first + 1), "no change");
        let large = (0..60_000).fold(Batch::new(), |batch, key| batch.put(key, u64::MAX));
        assert!(matches!(c.write(large).await, Err(Error::Invalid(_))));
    });
}

/// The old leader is cut off with a write, which it sends after the new leader has read the key.
#[test]
pub(super) fn a_write_in_transit_is_refused_after_the_guard_of_the_next_leader() {
    for simulation in [Simulation::new(3), Simulation::new(3).durable().force_snapshots()] {
        simulation.run(async |cluster| {
            let [a, b, _c] = open_all(cluster).await;
            let old = lead(cluster, 1).await;
            let guard = a.guard(&old).await.unwrap();
            a.write(Batch::new().if_leading(&guard).put(1, 10)).await.unwrap();
            cluster.partition(&[1]);
            sleep(LEASE / 2).await;
            assert!(old.is_valid());
            let takeover = async {
                let new = lead(cluster, 2).await;
                let guard = b.guard(&new).await.unwrap();
                assert_eq!(value(&b, 1).await, Some(10));
                cluster.heal();
                (new, guard)
            };
            let late = a.write(Batch::new().if_leading(&guard).put(1, 11));
            let (late, (_new, guard)) = tokio::join!(late, takeover);
            assert_eq!((late, value(&b, 1).await), (Err(Error::Lost), Some(10)));
            b.write(Batch::new().if_leading(&guard).put(1, 12)).await.unwrap();
        });
    }
}

#[test]
fn the_tokens_of_a_map_survive_snapshots_on_the_disk_and_in_a_transfer() {
    Simulation::new(3).durable().force_snapshots().run(async |cluster| {
        let [a, _b, _c] = open_all(cluster).await;
        let leader = lead(cluster, 1).await;
        a.guard(&leader).await.unwrap();
        for key in 0..5 {
            a.put(key, 1).await.unwrap();
        }
        cluster.wipe(3);
        let maps = [restart(cluster, 2).await, restart(cluster, 3).await];
        for map in &maps {
            map.ready().await.unwrap();
        }
        a.put(0, 2).await.unwrap();
        // The hash of a map contains its tokens.
        sleep(Duration::from_secs(6)).await;
        assert_eq!(cluster.node(1).status().problems, []);
    });
}

#[test]
fn a_guard_ends_with_its_leader_and_concerns_only_its_name() {
    Simulation::new(3).run(async |cluster| {
        let [a, _b, _c] = open_all(cluster).await;
        let first = lead(cluster, 1).await;
        let other = cluster.node(1).lead("other", Safety::Lease(LEASE)).await.unwrap();
        let guards = [a.guard(&first).await.unwrap(), a.guard(&other).await.unwrap()];
        let write = async |at: usize| a.write(Batch::new().if_leading(&guards[at]).put(1, 1)).await;
        assert_eq!(write(0).await, Ok(1));
        drop(first);
        assert_eq!((write(0).await, write(1).await), (Err(Error::Lost), Ok(2)));
        cluster.partition(&[1]);
        other.lost().await;
        assert_eq!(write(1).await, Err(Error::Lost));
        assert_eq!(a.guard(&other).await.err(), Some(Error::Lost));
    });
}

#[test]
fn batches_continue_while_a_replica_hangs_or_is_away() {
    let faults: [fn(&Cluster); 2] = [|it| it.hang(3), |it| it.crash(3)];
    for fault in faults {
        Simulation::new(3).durable().run(async |cluster| {
            let [a, _b, _c] = open_all(cluster).await;
            sleep(LEASE).await;
            fault(cluster);
            let b = restart(cluster, 2).await;
            a.put(1, 0).await.unwrap();
            timeout(LEASE / 2, a.write(Batch::new().put(1, 1))).await.unwrap().unwrap();
            b.write(Batch::new().put(1, 2)).await.unwrap();
        });
    }
}

#[test]
fn a_guard_of_another_map_is_refused() {
    Simulation::new(1).run(async |cluster| {
        let open = async |name| cluster.node(1).map::<u32, u64>(name).await.unwrap();
        let (first, second, leader) = (open("a").await, open("b").await, lead(cluster, 1).await);
        let batch = Batch::new().if_leading(&first.guard(&leader).await.unwrap()).put(1, 1);
        assert!(matches!(second.write(batch.clone()).await, Err(Error::Invalid(_))));
        assert_eq!(first.write(batch).await, Ok(1));
    });
}

/// One turn of the token takes 0.6 s on this link. The default timeout would break the ring.
#[test]
#[ignore = "slow"]
fn an_overloaded_link_is_not_taken_for_a_missing_majority() {
    Simulation::new(3).failure_timeout(Duration::from_secs(2)).run(async |cluster| {
        let open = async |id| cluster.node(id).map::<u32, String>("large").await.unwrap();
        let maps = [open(1).await, open(2).await, open(3).await];
        maps[0].put(0, String::new()).await.unwrap();
        cluster.set_link_speed(10_000_000);
        let mut writes = tokio::task::JoinSet::new();
        for map in std::iter::repeat_n(maps[0].clone(), 260) {
            writes.spawn(async move { map.put(0, "x".repeat(50_000)).await });
        }
        let mut errors: Vec<_> =
            writes.join_all().await.into_iter().filter_map(Result::err).collect();
        errors.retain(|it| *it != Error::OutcomeUnknown);
        errors.dedup();
        assert_eq!(errors, [Error::Unavailable(Wait::Overloaded)]);
        assert!(cluster.node(1).status().is_ready);
        sleep(Duration::from_secs(10)).await;
        maps[0].put(0, String::new()).await.unwrap();
        (2..=3).for_each(|id| cluster.hang(id));
        assert_eq!(maps[0].get(&0).await, Err(Error::Unavailable(Wait::Majority)));
    });
}
