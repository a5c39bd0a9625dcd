//! A node returns that is empty, outdated, removed or unknown.

use std::time::Duration;

use tokio::time::{Instant, sleep, timeout};

use super::{Numbers, open_all, restart, value};
use crate::testing::{Cluster, Simulation};
use crate::{Error, Leader, Safety, Wait};

const SECOND: Duration = Duration::from_secs(1);
const LEASE: Duration = Duration::from_secs(4);

pub(super) async fn lead(cluster: &Cluster, id: u32) -> Leader {
    cluster.node(id).lead("job", Safety::Lease(LEASE)).await.unwrap()
}

pub(super) async fn try_lead(cluster: &Cluster, id: u32) -> Option<Leader> {
    timeout(4 * LEASE, lead(cluster, id)).await.ok()
}

fn expect_order(first: &Leader, second: &Leader) {
    assert!(!first.is_valid() && second.token() > first.token(), "{first:?} and {second:?}");
}

/// Grows a cluster from one voter to three. Key 1 has the value 10.
pub(super) async fn grow(cluster: &Cluster) -> Vec<Numbers> {
    let mut maps = vec![restart(cluster, 1).await];
    maps[0].put(1, 10).await.unwrap();
    for id in [2, 3] {
        cluster.node(1).add_voter(id, &format!("node{id}")).await.unwrap();
        maps.push(restart(cluster, id).await);
        maps.last().unwrap().ready().await.unwrap();
        sleep(SECOND).await;
    }
    maps
}

#[test]
pub(super) fn a_request_from_before_a_loss_is_no_grant() {
    for seed in 0..3 {
        super::among_daemons(3).seed(seed).run(async |cluster| {
            cluster.set_firewall(true);
            // Node 2 sends the last message, so the token of the idle ring rests there.
            lead(cluster, 1).await.resign().await;
            cluster.hang(2);
            cluster.node(1).leader("job").await.unwrap();
            sleep(Duration::from_millis(20)).await;
            cluster.resume(2);
            sleep(Duration::from_millis(100 + 7 * seed)).await;
            cluster.partition(&[2]);
            let mut waiting = Box::pin(lead(cluster, 2));
            assert!(timeout(Duration::from_millis(10), &mut waiting).await.is_err());
            let first = lead(cluster, 1).await;
            cluster.heal();
            cluster.partition(&[1]);
            cluster.start(3).await;
            expect_order(&first, &waiting.await);
        });
    }
}

#[test]
fn a_loss_in_memory_ends_the_leases_from_before() {
    Simulation::new(3).run(async |cluster| {
        let leader = lead(cluster, 1).await;
        cluster.start(2).await;
        cluster.start(3).await;
        timeout(LEASE, leader.lost()).await.unwrap();
        expect_order(&leader, &lead(cluster, 1).await);
    });
}

#[test]
#[ignore = "slow"]
fn an_empty_founder_finds_its_cluster_before_it_founds_one() {
    for (failure_timeout, pause, cut) in [(300, 0, 0), (300, 3000, 200), (3000, 0, 0)] {
        let simulation = Simulation::new(1).failure_timeout(Duration::from_millis(failure_timeout));
        simulation.durable().run(async |cluster| {
            let _maps = grow(cluster).await;
            cluster.wipe(1);
            cluster.found(1);
            sleep(Duration::from_millis(pause)).await;
            // During the cut, the founder forms a ring of its own.
            cluster.partition(&[1]);
            let founder = restart(cluster, 1).await;
            let heal = async {
                sleep(Duration::from_millis(cut)).await;
                cluster.heal();
            };
            assert_eq!(tokio::join!(value(&founder, 1), heal).0, Some(10));
        });
    }
}

#[test]
#[ignore = "slow"]
fn a_second_history_does_not_exclude_the_majority() {
    for seed in 0..3 {
        Simulation::new(1).seed(seed).durable().run(async |cluster| {
            let maps = grow(cluster).await;
            cluster.wipe(1);
            cluster.found(1);
            cluster.partition(&[1]);
            let founder = restart(cluster, 1).await;
            founder.put(1, 11).await.unwrap();
            cluster.set_disk_delay(3, Duration::from_millis(150));
            cluster.heal();
            sleep(2 * SECOND).await;
            assert_eq!(value(&maps[1], 1).await, Some(10));
            assert_eq!(founder.get(&1).await, Err(Error::Unavailable(Wait::OtherHistory)));
            assert!(try_lead(cluster, 1).await.is_none() && try_lead(cluster, 2).await.is_some());
            // The remedy in the message.
            cluster.wipe(1);
            assert_eq!(value(&restart(cluster, 1).await, 1).await, Some(10));
        });
    }
}

#[test]
#[ignore = "slow"]
fn an_empty_founder_that_starts_first_does_not_exclude_the_others() {
    for founders in [1, 3] {
        Simulation::new(founders).durable().run(async |cluster| {
            let (voters, mut maps) = (founders + 2, Vec::new());
            for id in 1..=voters {
                if id > founders {
                    cluster.node(1).add_voter(id, &format!("node{id}")).await.unwrap();
                    cluster.set_voters(id, &(1..=id).collect::<Vec<_>>());
                }
                maps.push(restart(cluster, id).await);
                sleep(2 * SECOND).await;
            }
            maps[0].put(1, 10).await.unwrap();
            (1..=voters).for_each(|id| cluster.crash(id));
            (1..=voters / 2).for_each(|id| cluster.wipe(id));
            cluster.found(1);
            for id in 1..=voters {
                maps.push(restart(cluster, id).await);
                sleep(2 * SECOND).await;
            }
            assert_eq!(value(maps.last().unwrap(), 1).await, Some(10));
        });
    }
}

#[test]
fn a_minority_beside_another_cluster_waits_and_keeps_its_state() {
    Simulation::new(1).durable().run(async |cluster| {
        let maps = grow(cluster).await;
        cluster.crash(3);
        cluster.wipe(1);
        cluster.found(1);
        cluster.partition(&[1]);
        let founder = restart(cluster, 1).await;
        founder.put(1, 11).await.unwrap();
        cluster.heal();
        sleep(2 * SECOND).await;
        assert_eq!(maps[1].get(&1).await, Err(Error::Unavailable(Wait::OtherHistory)));
        // The remedy in the message.
        cluster.wipe(1);
        let [founder, _third] = [restart(cluster, 1).await, restart(cluster, 3).await];
        assert_eq!(value(&founder, 1).await, Some(10));
    });
}

#[test]
pub(super) fn a_standby_with_its_own_disk_gives_no_second_leader() {
    super::among_daemons(3).durable().run(async |cluster| {
        lead(cluster, 1).await.resign().await;
        sleep(SECOND).await;
        cluster.partition(&[2]);
        let disk = cluster.copy_disk(1);
        cluster.wipe(1);
        cluster.start(1).await;
        let first = try_lead(cluster, 3).await;
        cluster.restore_disk(1, &disk);
        cluster.heal();
        cluster.partition(&[3]);
        cluster.start(1).await;
        let second = lead(cluster, 2).await;
        first.inspect(|first| expect_order(first, &second));
    });
}

/// A pod is replaced while the old one is cut off, but runs.
#[test]
pub(super) fn two_processes_under_one_id_give_no_second_leader() {
    const TWIN: u32 = 11;
    super::among_daemons(3).durable().run(async |cluster| {
        let [_a, b, c] = open_all(cluster).await;
        let first = lead(cluster, 2).await;
        cluster.partition(&[1, 2]);
        cluster.make_twin(TWIN, 1);
        let twin = restart(cluster, TWIN).await;
        let (on_twin, on_third) = tokio::join!(try_lead(cluster, TWIN), try_lead(cluster, 3));
        assert!(first.is_valid() && on_twin.is_none() && on_third.is_none());
        assert_eq!(c.put(1, 11).await, Err(Error::Unavailable(Wait::StateLost)));
        b.put(1, 10).await.unwrap();
        cluster.crash(1);
        cluster.heal();
        assert_eq!(value(&twin, 1).await, Some(10));
        let token = first.token();
        first.resign().await;
        assert!(lead(cluster, TWIN).await.token() > token);
    });
}

#[test]
fn tokens_rise_while_a_majority_keeps_its_disks_whatever_the_clocks_say() {
    Simulation::new(3).durable().run(async |cluster| {
        let right = cluster.wall_clock(1);
        (1..=3).for_each(|id| cluster.set_wall_clock(id, right + 3600 * SECOND));
        lead(cluster, 1).await.resign().await;
        (1..=3).for_each(|id| cluster.set_wall_clock(id, right));
        cluster.partition(&[2]);
        let mut last = 0;
        for _ in 0..20 {
            last = lead(cluster, 1).await.token();
        }
        cluster.wipe(3);
        cluster.heal();
        cluster.partition(&[1]);
        cluster.start(3).await;
        assert!(try_lead(cluster, 2).await.is_none());
        cluster.heal();
        assert!(lead(cluster, 2).await.token() > last);
    });
}

#[test]
fn a_second_change_of_the_voters_waits_for_the_first() {
    Simulation::new(3).durable().run(async |cluster| {
        let _maps = open_all(cluster).await;
        let (first, second) = (cluster.node(1), cluster.node(2));
        first.add_voter(4, "node4").await.unwrap();
        assert_eq!(second.add_voter(5, "node5").await, Err(Error::Unavailable(Wait::Change)));
        // The new node must open the map, too.
        cluster.start(4).await;
        assert_eq!(first.add_voter(5, "node5").await, Err(Error::Unavailable(Wait::Change)));
        let (added, _map) = tokio::join!(first.add_voter(5, "node5"), restart(cluster, 4));
        assert_eq!((added, second.remove_voter(5).await), (Ok(()), Ok(())));
    });
}

/// Requires that a node can do nothing, and that two of the voters 1 to 3 continue without it.
async fn expect_outsider(cluster: &Cluster, voter: &Numbers, id: u32) {
    let map = restart(cluster, id).await;
    assert!(map.get(&1).await.is_err() && map.put(1, 11).await.is_err());
    assert_eq!(map.status().waiting, Some(Wait::Refused));
    assert!(try_lead(cluster, id).await.is_none());
    cluster.crash(id);
    cluster.crash(3);
    assert_eq!(value(voter, 1).await, Some(10));
}

#[test]
pub(super) fn a_node_that_was_never_added_takes_no_part() {
    Simulation::new(3).durable().run(async |cluster| {
        let [a, _b, _c] = open_all(cluster).await;
        a.put(1, 10).await.unwrap();
        expect_outsider(cluster, &a, 4).await;
    });
}

#[test]
#[ignore = "slow"]
fn a_removed_voter_takes_no_part() {
    let log = crate::captured::warnings(|| {
        Simulation::new(4).durable().run(async |cluster| {
            let fourth = restart(cluster, 4).await;
            let [a, _b, _c] = open_all(cluster).await;
            fourth.put(1, 10).await.unwrap();
            cluster.crash(4);
            sleep(SECOND).await;
            cluster.node(1).remove_voter(4).await.unwrap();
            expect_outsider(cluster, &a, 4).await;
        });
    });
    let is_named = |id: u32| log.contains(&format!("node {id} is running, but was removed"));
    assert_eq!([1, 2, 3, 4].map(is_named), [false, false, false, true], "{log}");
}

#[test]
#[ignore = "slow"]
fn a_restart_of_a_daemon_delays_no_lock() {
    for simulation in [Simulation::new(3), Simulation::new(3).durable()] {
        simulation.run(async |cluster| {
            lead(cluster, 3).await.resign().await;
            for id in [1, 2, 1, 3] {
                cluster.disconnect(id);
                sleep(SECOND).await;
                let start = Instant::now();
                lead(cluster, 3).await.resign().await;
                assert!(start.elapsed() < SECOND, "{:?}", start.elapsed());
            }
        });
    }
}
