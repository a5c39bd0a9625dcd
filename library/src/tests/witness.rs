//! Two voters and a witness: each loss, and each order of return.

mod removal;

use std::time::Duration;

use tokio::time::{Instant, sleep, timeout};
use witness::rule::{Claim, Record};
use witness::seal::{Key, seal};

use super::{Numbers, open, recover, restart, value};
use crate::testing::{Cluster, Simulation};
use crate::witness::MAX_TOPICS;
use crate::{Error, Leader, Risk, Safety, Status, Wait};

const SECOND: Duration = Duration::from_secs(1);
const LEASE: Duration = Duration::from_secs(2);

fn durable() -> Simulation {
    Simulation::new(2).witness().time_limit(600 * SECOND)
}

/// Runs a test with each node as the first argument, and the other one as the second.
fn each_order(simulation: &Simulation, test: impl AsyncFn(&Cluster, u32, u32) + Copy) {
    for (a, b) in [(1, 2), (2, 1)] {
        simulation.clone().seed(a.into()).run(async |cluster| test(cluster, a, b).await);
    }
}

async fn lead(cluster: &Cluster, id: u32) -> Leader {
    cluster.node(id).lead("job", Safety::Lease(LEASE)).await.unwrap()
}

async fn until(cluster: &Cluster, id: u32, map: &Numbers, holds: impl Fn(&Status) -> bool) {
    let status = || [cluster.node(id).leases().table().status(), map.status()];
    let wait = async {
        while !status().iter().all(&holds) {
            sleep(SECOND / 100).await;
        }
    };
    assert!(timeout(90 * SECOND, wait).await.is_ok(), "node {id}: {:?}", status());
}

async fn until_safe(cluster: &Cluster, id: u32, map: &Numbers) {
    until(cluster, id, map, |it| it.waiting.is_none() && it.risk.is_none()).await;
}

/// Opens the map on both nodes. Key 1 has the value 10.
async fn pair(cluster: &Cluster, a: u32, b: u32) -> [Numbers; 2] {
    let maps = [open(cluster, a).await, open(cluster, b).await];
    maps[0].put(1, 10).await.unwrap();
    until_safe(cluster, a, &maps[0]).await;
    until_safe(cluster, b, &maps[1]).await;
    maps
}

/// Node `b` crashes, and node `a` then sets key 1 to 11.
async fn alone(cluster: &Cluster, a: u32, b: u32) -> Numbers {
    let [map, _] = pair(cluster, a, b).await;
    cluster.crash(b);
    map.put(1, 11).await.unwrap();
    map
}

#[test]
#[ignore = "slow"]
fn writes_resume_within_a_second_and_the_leader_stays() {
    let mut longest = Duration::ZERO;
    for seed in 0..6_u32 {
        let (a, b) = (1 + seed % 2, 2 - seed % 2);
        longest = longest.max(durable().seed(seed.into()).run(async |cluster| {
            let [map, _other] = pair(cluster, a, b).await;
            let leader = lead(cluster, a).await;
            cluster.crash(b);
            let start = Instant::now();
            map.put(2, 20).await.unwrap();
            let pause = start.elapsed();
            sleep(3 * LEASE).await;
            assert!(leader.is_valid());
            assert_eq!((value(&map, 1).await, map.status().risk), (Some(10), Some(Risk::Alone)));
            pause
        }));
    }
    println!("longest pause: {longest:?}");
    assert!(longest < SECOND, "{longest:?}");
}

#[test]
fn the_voters_fail_in_turn_as_soon_as_the_other_one_is_ready() {
    durable().run(async |cluster| {
        let mut maps = pair(cluster, 1, 2).await;
        for (round, (a, b)) in (0..6).zip([(0, 1), (1, 0)].into_iter().cycle()) {
            let [survivor, failed] = [a, b].map(|it: usize| u32::try_from(it).unwrap() + 1);
            let old = lead(cluster, failed).await;
            maps[b].put(2, round).await.unwrap();
            if round < 3 {
                cluster.crash(failed);
            } else {
                cluster.wipe(failed);
            }
            assert_eq!(value(&maps[a], 2).await, Some(round));
            let new = lead(cluster, survivor).await;
            assert!(!old.is_valid() && new.token() > old.token());
            maps[b] = restart(cluster, failed).await;
            cluster.node(failed).ready().await.unwrap();
            assert!(new.is_valid());
            assert_eq!(maps[b].status().risk, None);
        }
    });
}

#[test]
fn a_voter_that_returns_empty_at_once_ends_no_lease() {
    each_order(&durable(), async |cluster, a, b| {
        let _maps = pair(cluster, a, b).await;
        let leader = lead(cluster, a).await;
        cluster.wipe(b);
        let map = restart(cluster, b).await;
        until_safe(cluster, b, &map).await;
        sleep(2 * LEASE).await;
        assert!(leader.is_valid());
        cluster.crash(a);
        assert_eq!(value(&map, 1).await, Some(10));
    });
}

#[test]
#[ignore = "slow"]
fn one_side_of_a_partition_gets_the_leases_and_the_map() {
    for seed in 0..8 {
        durable().seed(seed).run(async |cluster| {
            let maps = pair(cluster, 1, 2).await;
            cluster.partition(&[1]);
            let (first, second) = tokio::join!(maps[0].put(1, 1), maps[1].put(1, 2));
            assert_ne!(first.is_ok(), second.is_ok());
            let (voter, loser, map) =
                if first.is_ok() { (1, 2, &maps[1]) } else { (2, 1, &maps[0]) };
            until(cluster, loser, map, |it| it.ahead == Some(voter)).await;
            cluster.heal();
            until_safe(cluster, loser, map).await;
            assert_eq!(value(map, 1).await, Some(voter.into()));
        });
    }
}

#[test]
fn a_program_that_hangs_is_left_behind_and_returns() {
    each_order(&durable(), async |cluster, a, b| {
        let [map, other] = pair(cluster, a, b).await;
        cluster.hang(b);
        map.put(1, 11).await.unwrap();
        cluster.resume(b);
        assert_eq!(value(&other, 1).await, Some(11));
        sleep(SECOND).await;
        until_safe(cluster, b, &other).await;
        cluster.crash(a);
        assert_eq!(value(&other, 1).await, Some(11));
    });
}

#[test]
fn a_witness_that_is_gone_does_not_prolong_a_short_hang() {
    each_order(&durable(), async |cluster, a, b| {
        let [map, _other] = pair(cluster, a, b).await;
        let leader = cluster.node(a).lead("job", Safety::Lease(SECOND)).await.unwrap();
        (1..=2).for_each(|id| cluster.set_witness_cut(id, true));
        cluster.hang(b);
        let start = Instant::now();
        let resume = async {
            sleep(SECOND * 6 / 10).await;
            cluster.resume(b);
        };
        let node = cluster.node(a);
        let (write, read, ()) = tokio::join!(map.put(1, 11), node.leader("job"), resume);
        assert!(write.is_ok() && read.is_ok());
        // A wait for the grant would end after 1.5 s. A simulated sync can take 0.1 s.
        assert!(start.elapsed() < SECOND, "{:?}", start.elapsed());
        sleep(SECOND).await;
        assert!(leader.is_valid());
    });
}

#[test]
#[ignore = "slow"]
fn a_slow_disk_does_not_keep_the_other_voter_from_leading() {
    each_order(&durable(), async |cluster, a, b| {
        let _maps = pair(cluster, a, b).await;
        cluster.set_disk_delay(b, SECOND * 12 / 10);
        let leader = timeout(5 * LEASE, lead(cluster, a)).await.unwrap();
        sleep(10 * LEASE).await;
        assert!(leader.is_valid());
    });
}

#[test]
fn a_map_has_the_witness_after_its_node_is_dropped() {
    each_order(&durable(), async |cluster, a, b| {
        let maps = [open(cluster, a).await, open(cluster, b).await];
        (1..=2).for_each(|id| cluster.drop_node(id));
        for map in &maps {
            map.ready().await.unwrap();
            assert_eq!(map.status().risk, None);
        }
        cluster.crash(b);
        maps[0].put(1, 11).await.unwrap();
    });
}

#[test]
fn after_a_power_failure_the_first_current_voter_starts_alone() {
    each_order(&durable(), async |cluster, a, b| {
        pair(cluster, a, b).await;
        (1..=2).for_each(|id| cluster.crash(id));
        for expected in [10, 11] {
            cluster.join(a).await;
            let map = open(cluster, a).await;
            assert_eq!(value(&map, 1).await, Some(expected));
            map.put(1, 11).await.unwrap();
            drop(lead(cluster, a).await);
        }
        let _map = open(cluster, a).await;
        assert_eq!(value(&restart(cluster, b).await, 1).await, Some(11));
    });
}

#[test]
fn an_outdated_voter_waits_for_the_other_one() {
    each_order(&durable(), async |cluster, a, b| {
        alone(cluster, a, b).await;
        cluster.crash(a);
        let (map, reason) = (restart(cluster, b).await, Wait::Outdated);
        assert_eq!(map.get(&1).await, Err(Error::Unavailable(reason)));
        assert_eq!(cluster.node(b).status().waiting, Some(reason));
        assert_eq!(map.status().ahead, Some(a));
        let _other = restart(cluster, a).await;
        assert_eq!(value(&map, 1).await, Some(11));
    });
}

#[test]
fn a_recovered_cluster_takes_over_the_witness_and_shuts_out_the_old_voter() {
    for has_successor in [false, true] {
        each_order(&durable(), async |cluster, a, b| {
            alone(cluster, a, b).await;
            let token = lead(cluster, a).await.token();
            cluster.crash(a);
            let map = restart(cluster, b).await;
            until(cluster, b, &map, |it| it.ahead == Some(a)).await;
            // The remedy in the message.
            let maps = recover(cluster, &[b, 3][..=usize::from(has_successor)]).await;
            assert_eq!(value(&maps[0], 1).await, Some(10));
            assert!(lead(cluster, b).await.token() > token);
            let risk = (!has_successor).then_some(Risk::Unused);
            until(cluster, b, &maps[0], |it| it.risk == risk).await;
            cluster.partition(&[a]);
            assert!(restart(cluster, a).await.put(1, 99).await.is_err());
            assert!(timeout(3 * LEASE, lead(cluster, a)).await.is_err());
        });
    }
}

#[test]
fn a_restored_disk_does_not_continue_alone() {
    durable().run(async |cluster| {
        let map = alone(cluster, 1, 2).await;
        let backup = cluster.copy_disk(1);
        map.put(1, 12).await.unwrap();
        sleep(130 * SECOND).await;
        cluster.restore_disk(1, &backup);
        assert!(restart(cluster, 1).await.get(&1).await.is_err());
    });
}

#[test]
#[ignore = "slow"]
fn a_witness_that_is_gone_stops_nothing_and_is_reported() {
    each_order(&durable(), async |cluster, a, b| {
        let [map, other] = pair(cluster, a, b).await;
        let leader = lead(cluster, a).await;
        cluster.set_witness_cut(a, true);
        until(cluster, a, &map, |it| matches!(it.risk, Some(Risk::Witness(_)))).await;
        until(cluster, b, &other, |it| it.risk == Some(Risk::Unconfirmed)).await;
        assert!(leader.is_valid() && other.status().waiting.is_none());
        cluster.set_witness_cut(b, true);
        let other = restart(cluster, b).await;
        cluster.node(b).ready().await.unwrap();
        other.put(1, 11).await.unwrap();
        cluster.crash(b);
        until(cluster, a, &map, |it| it.waiting.is_some()).await;
        assert!(map.get(&1).await.is_err());
        assert_eq!(cluster.node(a).status().waiting, Some(Wait::Witness));
        cluster.set_witness_cut(a, false);
        until(cluster, a, &map, |it| it.risk == Some(Risk::Alone)).await;
        assert_eq!(value(&map, 1).await, Some(11));
    });
}

#[test]
fn a_voter_that_is_alone_needs_the_witness_no_more() {
    durable().run(async |cluster| {
        let map = alone(cluster, 1, 2).await;
        cluster.set_witness_cut(1, true);
        sleep(100 * SECOND).await;
        // The ring changes twice, and the map is not opened there.
        cluster.start(2).await;
        sleep(2 * SECOND).await;
        cluster.crash(2);
        map.put(1, 12).await.unwrap();
    });
}

#[test]
#[ignore = "slow"]
fn an_emptied_witness_is_written_again_only_by_both_or_after_a_recovery() {
    each_order(&durable(), async |cluster, a, b| {
        let [map, _other] = pair(cluster, a, b).await;
        cluster.empty_witness();
        sleep(65 * SECOND).await;
        cluster.crash(b);
        map.put(1, 11).await.unwrap();
        cluster.empty_witness();
        sleep(65 * SECOND).await;
        map.put(1, 12).await.unwrap();
        cluster.crash(a);
        for id in [b, a] {
            let map = restart(cluster, id).await;
            assert_eq!(map.get(&1).await, Err(Error::Unavailable(Wait::Witness)));
            if id == a {
                assert_eq!(value(&recover(cluster, &[a]).await[0], 1).await, Some(12));
            }
            cluster.crash(id);
        }
    });
}

#[test]
#[ignore = "slow"]
fn an_emptied_witness_is_written_again_after_a_long_absence() {
    each_order(&durable(), async |cluster, a, b| {
        let _map = alone(cluster, a, b).await;
        sleep(200 * SECOND).await;
        cluster.empty_witness();
        let (other, start) = (restart(cluster, b).await, Instant::now());
        until_safe(cluster, b, &other).await;
        assert!(start.elapsed() < 5 * SECOND, "{:?}", start.elapsed());
    });
}

#[test]
fn a_witness_is_used_only_while_both_have_its_address() {
    durable().run(async |cluster| {
        let [mut map, mut _other] = pair(cluster, 1, 2).await;
        for address in [None, Some(2)] {
            cluster.set_witness_address(2, address);
            _other = restart(cluster, 2).await;
            until(cluster, 1, &map, |it| it.risk == Some(Risk::Unused)).await;
            cluster.partition(&[1]);
            assert!(map.get(&1).await.is_err() && _other.get(&1).await.is_err());
            cluster.heal();
        }
        cluster.set_witness_address(1, Some(2));
        map = restart(cluster, 1).await;
        until_safe(cluster, 1, &map).await;
        cluster.crash(2);
        assert_eq!(value(&map, 1).await, Some(10));
    });
}

#[test]
fn a_second_cluster_does_not_use_the_record_of_the_first() {
    durable().run(async |cluster| {
        pair(cluster, 1, 2).await;
        let (first, disk) = (cluster.node(1).cluster_id().unwrap(), cluster.copy_disk(1));
        (1..=2).for_each(|id| cluster.wipe(id));
        cluster.found(1);
        let [map, _other] = [restart(cluster, 1).await, restart(cluster, 2).await];
        until(cluster, 1, &map, |it| it.risk == Some(Risk::OtherCluster(first))).await;
        map.put(1, 11).await.unwrap();
        cluster.crash(2);
        assert!(map.get(&1).await.is_err());
        let second = cluster.copy_disk(1);
        cluster.restore_disk(1, &disk);
        assert_eq!(value(&restart(cluster, 1).await, 1).await, Some(10));
        // The remedy in the message.
        cluster.restore_disk(1, &second);
        cluster.empty_witness();
        (1..=2).for_each(|id| cluster.set_witness_address(id, Some(2)));
        let [map, _other] = [restart(cluster, 1).await, restart(cluster, 2).await];
        until_safe(cluster, 1, &map).await;
    });
}

#[test]
fn the_voters_change_from_two_and_to_two_while_the_witness_is_gone() {
    durable().run(async |cluster| {
        let [_first, second] = pair(cluster, 1, 2).await;
        (1..=4).for_each(|id| cluster.set_witness_cut(id, true));
        let mut maps = vec![second];
        for (added, removed) in [(3, 1), (4, 2)] {
            let node = cluster.node(added - 1);
            node.add_voter(added, &format!("node{added}")).await.unwrap();
            cluster.set_voters(added, &[added - 2, added - 1, added]);
            cluster.join(added).await;
            maps.push(open(cluster, added).await);
            cluster.node(added).ready().await.unwrap();
            cluster.crash(removed);
            sleep(SECOND).await;
            node.remove_voter(removed).await.unwrap();
            sleep(SECOND).await;
        }
        maps[2].put(1, 11).await.unwrap();
        (1..=4).for_each(|id| cluster.set_witness_cut(id, false));
        until_safe(cluster, 4, &maps[2]).await;
        cluster.crash(3);
        assert_eq!(value(&maps[2], 1).await, Some(11));
        cluster.partition(&[1]);
        assert!(restart(cluster, 1).await.get(&1).await.is_err());
    });
}

#[test]
fn a_new_map_waits_until_the_absent_voter_is_removed() {
    each_order(&durable(), async |cluster, a, b| {
        let map = alone(cluster, a, b).await;
        let new: Numbers = cluster.node(a).map("new").await.unwrap();
        assert_eq!(new.put(1, 1).await, Err(Error::Unavailable(Wait::Majority)));
        cluster.node(a).remove_voter(b).await.unwrap();
        new.put(1, 1).await.unwrap();
        // The seats of the other map change in the background.
        sleep(SECOND).await;
        cluster.set_witness_cut(a, true);
        drop(map);
        assert_eq!(value(&restart(cluster, a).await, 1).await, Some(11));
    });
}

#[test]
fn an_added_voter_and_an_empty_one_give_no_second_leader() {
    Simulation::new(2).witness().run(async |cluster| {
        let _maps = pair(cluster, 1, 2).await;
        let leader = lead(cluster, 1).await;
        cluster.node(1).add_voter(3, "node3").await.unwrap();
        cluster.wipe(2);
        cluster.partition(&[1]);
        for id in [2, 3] {
            cluster.set_voters(id, &[1, 2, 3]);
            cluster.start(id).await;
        }
        assert!(timeout(5 * LEASE, lead(cluster, 2)).await.is_err());
        assert!(leader.is_valid());
    });
}

#[test]
fn a_removal_fails_while_a_map_lists_the_other_voter() {
    for is_outdated in [false, true] {
        durable().run(async |cluster| {
            let [map, other] = pair(cluster, 1, 2).await;
            drop(map);
            if is_outdated {
                other.put(1, 11).await.unwrap();
            }
            cluster.crash(2);
            drop(lead(cluster, 1).await);
            let (node, refusal) = (cluster.node(1), Err(Error::Unavailable(Wait::Majority)));
            assert_eq!(node.remove_voter(2).await, refusal);
            let _map = open(cluster, 1).await;
            assert_eq!(node.remove_voter(2).await, if is_outdated { refusal } else { Ok(()) });
        });
    }
}

#[test]
#[ignore = "slow"]
fn a_map_beyond_the_limit_needs_both_voters_and_stops_no_other() {
    durable().run(async |cluster| {
        let [first, _other] = pair(cluster, 1, 2).await;
        let mut maps: Vec<Numbers> = Vec::new();
        for name in 0..MAX_TOPICS {
            for id in 1..=2 {
                maps.push(cluster.node(id).map(&name.to_string()).await.unwrap());
            }
        }
        for id in 1..=2 {
            cluster.node(id).ready().await.unwrap();
        }
        maps.retain(|map| map.status().risk.is_some());
        let risks: Vec<_> = maps.iter().map(|map| map.status().risk).collect();
        assert_eq!(risks, [Some(Risk::Full), Some(Risk::Full)]);
        maps[0].put(1, 1).await.unwrap();
        cluster.crash(2);
        first.put(1, 11).await.unwrap();
        drop(lead(cluster, 1).await);
        assert!(maps[0].get(&1).await.is_err());
    });
}

#[test]
fn the_record_has_room_for_twice_the_limit() {
    let copies = [(u32::MAX - 1, u64::MAX), (u32::MAX, u64::MAX)].into();
    let claim = Claim { term: u64::MAX, copies };
    // JSON needs six bytes for each byte of these names.
    let name = |number| format!("clusterd/1/{0:\u{1}<15}/machine/{number:\u{1}<48}", "");
    let topics = (0..2 * MAX_TOPICS + 2).map(|number| (name(number), claim.clone())).collect();
    seal(Record { topics, ..Record::default() }, None, &Key::derive("", &[]), None).unwrap();
}

mod long {
    use super::{SECOND, durable, pair, sleep};

    #[test]
    #[ignore = "slow"]
    fn a_healthy_node_sends_two_requests_per_minute() {
        durable().run(async |cluster| {
            let _maps = pair(cluster, 1, 2).await;
            sleep(30 * SECOND).await;
            let before = cluster.witness_requests();
            sleep(300 * SECOND).await;
            let requests = cluster.witness_requests() - before;
            assert!((16..=22).contains(&requests), "{requests} requests in 5 minutes");
        });
    }
}
