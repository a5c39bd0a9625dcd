//! A new cluster from the directory of a survivor, and the return of the old voters.

use std::time::Duration;

use tokio::time::sleep;

use super::replicas::Sum;
use super::returns::{grow, lead, try_lead};
use super::{Numbers, open, open_all, recover, restart, value};
use crate::testing::Simulation;
use crate::{Batch, Change, Error, Wait};

const SECOND: Duration = Duration::from_secs(1);

#[test]
#[ignore = "slow"]
fn a_survivor_continues_with_any_list_and_higher_tokens_and_revisions() {
    let lists = [(&[1][..], false), (&[1, 2, 3], true), (&[1, 4, 5], false)];
    for (voters, has_snapshots) in lists {
        let simulation = Simulation::new(1).durable();
        (if has_snapshots { simulation.force_snapshots() } else { simulation }).run(
            async |cluster| {
                let old = grow(cluster).await;
                let (id, first) =
                    (cluster.node(1).cluster_id(), old[0].get(&1).await.unwrap().unwrap());
                cluster.partition(&[1]);
                let (token, lost) =
                    (lead(cluster, 2).await.token(), old[1].put(1, 11).await.unwrap());
                (2..=3).for_each(|id| cluster.wipe(id));
                cluster.heal();
                let maps = recover(cluster, voters).await;
                for (&node, map) in voters.iter().zip(&maps) {
                    cluster.node(node).ready().await.unwrap();
                    assert_eq!(map.get(&1).await.unwrap().as_ref(), Some(&first));
                    assert_eq!(cluster.node(node).cluster_id(), cluster.node(1).cluster_id());
                }
                assert_ne!(cluster.node(1).cluster_id(), id);
                assert!(maps[0].compare_and_set(1, Some(first.revision), 12).await.unwrap() > lost);
                assert!(lead(cluster, voters[voters.len() - 1]).await.token() > token);
            },
        );
    }
}

#[test]
fn voters_that_have_lost_their_disks_wait_for_a_recovery() {
    Simulation::new(3).durable().run(async |cluster| {
        let ([a, _b, _c], old) = (open_all(cluster).await, lead(cluster, 1).await);
        let guard = a.guard(&old).await.unwrap();
        a.write(Batch::new().if_leading(&guard).put(1, 10)).await.unwrap();
        for id in [2, 3] {
            cluster.wipe(id);
        }
        let [b, _c] = [restart(cluster, 2).await, restart(cluster, 3).await];
        assert!(try_lead(cluster, 2).await.is_none());
        assert_eq!(
            [cluster.node(2).status().waiting, b.status().waiting],
            [Some(Wait::StateLost); 2]
        );
        // The remedy in the message.
        let maps = recover(cluster, &[1, 2, 3]).await;
        assert_eq!(value(&maps[2], 1).await, Some(10));
        maps[1].guard(&lead(cluster, 2).await).await.unwrap();
        assert!(matches!(maps[1].watch().next().await, Ok(Change::Reset { .. })));
    });
}

#[test]
fn a_recovery_keeps_a_closed_machine_and_can_be_repeated() {
    Simulation::new(1).durable().run(async |cluster| {
        let sum = async || cluster.node(1).replicate::<Sum>("sum").await.unwrap();
        sum().await.submit(5).await.unwrap();
        for _ in 0..3 {
            cluster.recover(1).await.unwrap();
        }
        cluster.node(1).ready().await.unwrap();
        cluster.recover(1).await.unwrap();
        assert_eq!(sum().await.submit(1).await, Ok(6));
        cluster.wipe(1);
        assert!(matches!(cluster.recover(1).await, Err(Error::Invalid(_))));
    });
}

#[test]
#[ignore = "slow"]
fn an_old_majority_that_returns_stops_and_keeps_its_state() {
    for voters in [&[1][..], &[1, 4, 5]] {
        Simulation::new(3).durable().run(async |cluster| {
            let [a, b, _c] = open_all(cluster).await;
            a.put(1, 10).await.unwrap();
            cluster.crash(1);
            b.put(1, 11).await.unwrap();
            sleep(SECOND).await;
            (2..=3).for_each(|id| cluster.crash(id));
            let maps = recover(cluster, voters).await;
            let leader = lead(cluster, 1).await;
            let old = [restart(cluster, 2).await, restart(cluster, 3).await];
            sleep(2 * SECOND).await;
            assert_eq!(old[0].put(1, 12).await, Err(Error::Unavailable(Wait::OtherHistory)));
            assert!(try_lead(cluster, 2).await.is_none() && leader.is_valid());
            assert_eq!(
                (old[0].get_local(&1).unwrap().value, value(&maps[0], 1).await),
                (11, Some(10))
            );
        });
    }
}

#[test]
fn a_recovery_does_not_start_beside_the_old_majority() {
    for voters in [&[1][..], &[1, 2, 3]] {
        Simulation::new(3).durable().run(async |cluster| {
            let [a, b, _c] = open_all(cluster).await;
            a.put(1, 10).await.unwrap();
            cluster.set_voters(1, voters);
            cluster.recover(1).await.unwrap();
            let new = open(cluster, 1).await;
            sleep(3 * SECOND).await;
            assert_eq!(new.put(1, 11).await, Err(Error::Unavailable(Wait::OtherHistory)));
            assert_eq!(value(&b, 1).await, Some(10));
        });
    }
}

#[test]
fn a_guest_refuses_the_recovered_cluster_also_for_a_map_that_it_opens_later() {
    Simulation::new(1).durable().run(async |cluster| {
        open(cluster, 1).await.put(1, 10).await.unwrap();
        let guest = cluster.start_guest(100).await;
        guest.ready().await.unwrap();
        assert_eq!(guest.cluster_id(), cluster.node(1).cluster_id());
        let _maps = recover(cluster, &[1]).await;
        cluster.node(1).ready().await.unwrap();
        let map: Numbers = guest.map("numbers").await.unwrap();
        assert_eq!(map.get(&1).await, Err(Error::Unavailable(Wait::OtherVoters)));
        // The remedy in the message.
        cluster.start_guest(100).await;
        assert_eq!(value(&open(cluster, 100).await, 1).await, Some(10));
    });
}

#[test]
fn an_old_cluster_that_has_met_any_successor_stays_stopped_without_it() {
    Simulation::new(3).durable().run(async |cluster| {
        open_all(cluster).await[0].put(1, 10).await.unwrap();
        sleep(SECOND).await;
        (2..=3).for_each(|id| cluster.crash(id));
        let mut backup = Vec::new();
        for _ in 0..2 {
            let maps = recover(cluster, &[1]).await;
            maps[0].ready().await.unwrap();
            backup.clear();
            cluster.node(1).backup(&mut backup).await.unwrap();
        }
        cluster.restore(1, &backup).await.unwrap().ready().await.unwrap();
        for _ in 0..2 {
            let old = [restart(cluster, 2).await, restart(cluster, 3).await];
            sleep(3 * SECOND).await;
            cluster.crash(1);
            sleep(3 * SECOND).await;
            assert_eq!(old[0].put(1, 12).await, Err(Error::Unavailable(Wait::OtherHistory)));
            assert!(try_lead(cluster, 2).await.is_none());
        }
        // Its state can still be recovered.
        cluster.crash(3);
        cluster.set_voters(2, &[2]);
        cluster.recover(2).await.unwrap();
        assert_eq!(value(&open(cluster, 2).await, 1).await, Some(10));
    });
}
