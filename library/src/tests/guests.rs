//! Guests: members without a vote.

mod faults;

use std::time::Duration;

use tokio::time::{Instant, sleep, timeout};

use super::{Numbers, open, open_all, restart, value};
use crate::leader::table::Table;
use crate::replication::Limits;
use crate::testing::{Cluster, Simulation};
use crate::{Batch, Change, Condition, Error, Node, Risk, Safety, Wait};

const SECOND: Duration = Duration::from_secs(1);
const LEASE: Safety = Safety::Lease(Duration::from_secs(2));
const GUEST: u32 = 100;

async fn start(cluster: &Cluster, id: u32) -> (Node, Numbers) {
    (cluster.start_guest(id).await, open(cluster, id).await)
}

/// Starts a guest that is ready, and follows this one of three voters with all its replicas.
async fn start_at(cluster: &Cluster, id: u32, voter: u32) -> (Node, Numbers) {
    let others = || (1..=3).filter(|it| *it != voter);
    others().for_each(|other| cluster.set_connection_cut(id, other, true));
    let (node, map) = start(cluster, id).await;
    node.ready().await.unwrap();
    others().for_each(|other| cluster.set_connection_cut(id, other, false));
    (node, map)
}

#[test]
fn a_guest_reads_writes_watches_and_leads() {
    Simulation::new(3).durable().run(async |cluster| {
        let [a, _b, _c] = open_all(cluster).await;
        a.put(1, 10).await.unwrap();
        let (guest, map) = start(cluster, GUEST).await;
        let mut watch = map.watch();
        assert_eq!(value(&map, 1).await, Some(10));
        assert!(
            matches!(watch.next().await, Ok(Change::Reset { entries, .. }) if entries.len() == 1)
        );
        assert_eq!(map.compare_and_set(1, None, 11).await, Err(Error::Conflict));
        assert_eq!((map.put(2, 20).await, value(&a, 2).await), (Ok(2), Some(20)));
        a.put(3, 30).await.unwrap();
        for (key, value, revision) in [(2, 20, 2), (3, 30, 3)] {
            assert_eq!(watch.next().await, Ok(Change::Put { key, value, revision }));
        }
        let leader = guest.lead("job", LEASE).await.unwrap();
        leader.announce("here").await.unwrap();
        let guard = map.guard(&leader).await.unwrap();
        assert_eq!(map.write(Batch::new().if_leading(&guard).put(4, 40)).await, Ok(4));
        assert!(cluster.node(1).try_lead("job", LEASE).await.unwrap().is_none());
        for node in [cluster.node(1), guest.clone()] {
            let shown = node.leaders("job").next().await.unwrap().unwrap();
            assert_eq!((shown.node, shown.value.as_deref()), (GUEST, Some("here")));
        }
        assert!(matches!(guest.add_voter(4, "node4").await, Err(Error::Invalid(_))));
        assert!(matches!(guest.backup(Vec::new()).await, Err(Error::Invalid(_))));
        drop(leader);
        guest.leave().await;
        assert_eq!(map.get(&1).await, Err(Error::Stopped));
        assert!(cluster.node(1).try_lead("job", LEASE).await.unwrap().is_some());
    });
}

#[test]
fn a_guest_shows_the_view_and_the_problems_of_the_voters() {
    Simulation::new(3).run(async |cluster| {
        let _maps = open_all(cluster).await;
        let (guest, _map) = start_at(cluster, GUEST, 1).await;
        sleep(SECOND).await;
        assert_eq!((guest.status().is_ready, guest.status().problems), (true, vec![]));
        cluster.crash(3);
        sleep(2 * SECOND).await;
        assert_eq!(guest.views().next().await, cluster.node(1).views().next().await);
        assert_eq!(guest.status().problems, cluster.node(1).status().problems);
        assert_eq!(guest.status().problems[0].condition, Condition::Unreachable);
        cluster.crash(2);
        sleep(3 * SECOND).await;
        let result = guest.try_lead("job", LEASE).await;
        assert_eq!(result.err(), Some(Error::Unavailable(Wait::Majority)));
        cluster.crash(1);
        sleep(20 * SECOND).await;
        assert_eq!(guest.status().waiting, Some(Wait::NoVoter));
        assert_eq!(guest.views().next().await.unwrap().members, []);
    });
}

#[test]
#[ignore = "slow"]
fn guests_that_come_and_go_delay_no_write_and_leave_nothing() {
    Simulation::new(3).run(async |cluster| {
        let [a, _b, _c] = open_all(cluster).await;
        sleep(SECOND).await;
        let mut views = cluster.node(1).views();
        views.next().await;
        let tasks = || tokio::runtime::Handle::current().metrics().num_alive_tasks();
        let leases = || cluster.node(1).leases().table().read_local(Table::records);
        let before = (tasks(), leases());
        for id in GUEST..GUEST + 30 {
            let (guest, _map) = start(cluster, id).await;
            guest.ready().await.unwrap();
            match id % 3 {
                0 => cluster.crash(id),
                1 => cluster.pause(id),
                _ => guest.leave().await,
            }
            for _ in 0..4 {
                let start = Instant::now();
                a.put(1, id.into()).await.unwrap();
                assert!(start.elapsed() < SECOND / 50, "{:?}", start.elapsed());
            }
        }
        (GUEST..GUEST + 30).for_each(|id| cluster.crash(id));
        sleep(31 * SECOND).await;
        assert_eq!((tasks(), leases()), before);
        assert!(timeout(Duration::ZERO, views.next()).await.is_err(), "the view has changed");
    });
}

#[test]
fn a_guest_keeps_its_lease_and_its_watch_when_its_voter_is_lost() {
    let faults: [fn(&Cluster, u32); 3] = [Cluster::crash, Cluster::hang, |cluster, id| {
        cluster.set_ignores_partitions(GUEST, true);
        cluster.partition(&[id]);
    }];
    for (voter, fault) in (1..=3).zip(faults) {
        Simulation::new(3).run(async |cluster| {
            let _maps = open_all(cluster).await;
            let (guest, map) = start_at(cluster, GUEST, voter).await;
            let (leader, mut watch) = (guest.lead("job", LEASE).await.unwrap(), map.watch());
            watch.next().await.unwrap();
            fault(cluster, voter);
            assert_eq!(value(&map, 1).await, None);
            map.put(1, 10).await.unwrap();
            assert_eq!(watch.next().await, Ok(Change::Put { key: 1, value: 10, revision: 1 }));
            sleep(5 * SECOND).await;
            assert!(leader.is_valid(), "voter {voter}");
        });
    }
}

#[test]
fn a_command_on_a_lost_connection_is_not_sent_again() {
    Simulation::new(3).run(async |cluster| {
        let [a, _b, _c] = open_all(cluster).await;
        let (_guest, map) = start_at(cluster, GUEST, 1).await;
        cluster.set_latency(GUEST, SECOND / 20);
        let mut watch = a.watch();
        watch.next().await.unwrap();
        let cut = async {
            watch.next().await.unwrap();
            cluster.set_connection_cut(GUEST, 1, true);
        };
        assert_eq!(tokio::join!(map.put(1, 10), cut).0, Err(Error::OutcomeUnknown));
        assert_eq!(map.get(&1).await.unwrap().map(|it| it.revision), Some(1));
    });
}

#[test]
fn two_guests_with_one_id_are_not_two_leaders() {
    Simulation::new(3).run(async |cluster| {
        let first = cluster.start_guest(GUEST).await;
        cluster.make_twin(GUEST + 1, GUEST);
        let second = cluster.start_guest(GUEST + 1).await;
        assert_eq!(first.id(), second.id());
        let old = first.lead("job", LEASE).await.unwrap();
        assert!(timeout(5 * SECOND, second.lead("job", LEASE)).await.is_err());
        cluster.partition(&[GUEST]);
        let new = second.lead("job", LEASE).await.unwrap();
        assert!(!old.is_valid() && new.token() > old.token());
    });
}

fn small_parts(log: usize) -> Simulation {
    let mut simulation = Simulation::new(3);
    simulation.limits = Limits { log, chunk: 200 };
    simulation
}

#[test]
fn a_read_of_a_guest_that_is_behind_waits_for_the_entries() {
    small_parts(1 << 20).run(async |cluster| {
        let [a, _b, _c] = open_all(cluster).await;
        let (_guest, map) = start_at(cluster, GUEST, 1).await;
        cluster.set_latency(GUEST, SECOND / 5);
        // These entries need several windows.
        for key in 1..=250 {
            let map = a.clone();
            cluster.spawn(1, async move { drop(map.put(key, 1).await) });
        }
        while value(&a, 250).await.is_none() {}
        assert_eq!(value(&map, 250).await, Some(1));
    });
}

#[test]
fn a_guest_that_hangs_continues_with_a_snapshot() {
    small_parts(20_000).run(async |cluster| {
        let [a, _b, _c] = open_all(cluster).await;
        let (_guest, map) = start(cluster, GUEST).await;
        let mut watch = map.watch();
        watch.next().await.unwrap();
        cluster.pause(GUEST);
        for key in 0..600 {
            a.put(key, 1).await.unwrap();
        }
        sleep(SECOND / 2).await;
        assert!(cluster.node(1).status().replicas["map/numbers"].log_bytes < 50_000);
        cluster.resume(GUEST);
        while !matches!(watch.next().await.unwrap(), Change::Reset { .. }) {}
        assert_eq!(map.entries().await, a.entries().await);
    });
}

#[test]
fn a_guest_writes_a_large_value_over_a_slow_link() {
    Simulation::new(1).run(async |cluster| {
        let _map = cluster.node(1).map::<u32, String>("words").await.unwrap();
        let map = cluster.start_guest(GUEST).await.map::<u32, String>("words").await.unwrap();
        map.ready().await.unwrap();
        // The value needs one second in each direction.
        cluster.set_link_speed(4_000_000);
        assert_eq!(map.put(1, "a".repeat(500_000)).await, Ok(1));
    });
}

#[test]
#[ignore = "slow"]
fn a_removed_voter_and_a_stranger_serve_no_guest() {
    Simulation::new(4).durable().run(async |cluster| {
        let fourth = open(cluster, 4).await;
        let [a, _b, _c] = open_all(cluster).await;
        fourth.put(1, 10).await.unwrap();
        cluster.crash(4);
        sleep(SECOND).await;
        cluster.node(1).remove_voter(4).await.unwrap();
        let _outside = [restart(cluster, 4).await, restart(cluster, 5).await];
        for outside in [4, 5] {
            cluster.set_voters(GUEST, &[outside, GUEST]);
            let (guest, map) = start(cluster, GUEST).await;
            assert!(matches!(map.put(1, 11).await, Err(Error::Unavailable(_))));
            assert!(guest.try_lead("job", LEASE).await.is_err() && map.get_local(&1).is_none());
        }
        cluster.set_voters(GUEST, &[1, 2, 3, 4, GUEST]);
        let (_guest, map) = start(cluster, GUEST).await;
        assert_eq!((value(&map, 1).await, value(&a, 1).await), (Some(10), Some(10)));
    });
}

#[test]
#[ignore = "slow"]
fn a_guest_does_not_use_a_second_cluster() {
    Simulation::new(3).durable().run(async |cluster| {
        let [a, _b, _c] = open_all(cluster).await;
        a.put(1, 10).await.unwrap();
        let (old, old_map) = start_at(cluster, GUEST, 1).await;
        cluster.partition(&[1, GUEST, GUEST + 1]);
        cluster.wipe(1);
        cluster.found(1);
        cluster.set_voters(1, &[1]);
        let rival = restart(cluster, 1).await;
        assert_eq!(value(&rival, 1).await, None);
        let (new, new_map) = start(cluster, GUEST + 1).await;
        sleep(10 * SECOND).await;
        for (guest, map) in [(old, &old_map), (new, &new_map)] {
            assert_eq!(map.get(&1).await, Err(Error::Unavailable(Wait::OtherVoters)));
            assert!(guest.try_lead("job", LEASE).await.is_err());
        }
        cluster.crash(1);
        cluster.heal();
        old_map.ready().await.unwrap();
        assert_eq!(value(&old_map, 1).await, Some(10));
    });
}

#[test]
fn a_guest_refuses_a_new_cluster_with_the_same_voters() {
    Simulation::new(3).durable().run(async |cluster| {
        let _old = open_all(cluster).await;
        let (_guest, map) = start(cluster, GUEST).await;
        let revision = map.put(1, 10).await.unwrap();
        (1..=3).for_each(|id| cluster.wipe(id));
        cluster.found(1);
        let new = [restart(cluster, 1).await, restart(cluster, 2).await, restart(cluster, 3).await];
        assert_eq!(new[0].put(1, 11).await, Ok(revision));
        let refusal = Err(Error::Unavailable(Wait::OtherVoters));
        assert_eq!(map.compare_and_set(1, Some(revision), 12).await, refusal);
        // The remedy in the message.
        assert_eq!(value(&start(cluster, GUEST).await.1, 1).await, Some(11));
    });
}

#[test]
fn a_guest_follows_voters_in_memory_that_have_all_restarted() {
    Simulation::new(3).run(async |cluster| {
        let _old = open_all(cluster).await;
        let (guest, map) = start(cluster, GUEST).await;
        map.put(1, 10).await.unwrap();
        let old = guest.lead("job", LEASE).await.unwrap();
        (1..=3).for_each(|id| cluster.crash(id));
        for id in 1..=3 {
            cluster.start(id).await;
        }
        let _new = open_all(cluster).await;
        let new = cluster.node(1).lead("job", LEASE).await.unwrap();
        assert!(!old.is_valid() && new.token() > old.token());
        assert_eq!(value(&map, 1).await, None);
    });
}

#[test]
#[ignore = "slow"]
fn a_guest_learns_the_voters_that_replace_its_list() {
    Simulation::new(3).durable().run(async |cluster| {
        let mut maps = Vec::from(open_all(cluster).await);
        let (guest, map) = start(cluster, GUEST).await;
        map.put(1, 10).await.unwrap();
        for old in 1..=3 {
            let new = old + 3;
            cluster.node(old).add_voter(new, &format!("node{new}")).await.unwrap();
            cluster.set_voters(new, &(old..=new).collect::<Vec<_>>());
            let node = cluster.join(new).await;
            maps.push(open(cluster, new).await);
            node.ready().await.unwrap();
            if old == 3 {
                // Only one voter of the program is left.
                assert_eq!(value(&start(cluster, GUEST + 1).await.1, 1).await, Some(10));
            }
            cluster.crash(old);
            sleep(SECOND).await;
            node.remove_voter(old).await.unwrap();
        }
        assert_eq!(value(&map, 1).await, Some(10));
        drop(guest.lead("job", LEASE).await.unwrap());
    });
}

#[test]
fn a_guest_continues_with_the_voter_that_has_the_witness() {
    for lost in 1..=2 {
        Simulation::new(2).witness().run(async |cluster| {
            let _maps = [open(cluster, 1).await, open(cluster, 2).await];
            let (guest, map) = start(cluster, GUEST).await;
            map.put(1, 10).await.unwrap();
            sleep(2 * SECOND).await;
            assert_eq!(guest.status().risk, None);
            cluster.set_ignores_partitions(GUEST, true);
            cluster.set_witness_cut(lost, true);
            cluster.partition(&[lost]);
            sleep(4 * SECOND).await;
            assert_eq!(
                (map.put(1, 11).await, guest.status().risk),
                (Ok(2), Some(Risk::Unconfirmed))
            );
        });
    }
}

#[test]
fn connections_of_guests_above_the_limit_wait_for_a_free_place() {
    Simulation::new(1).run(async |cluster| {
        cluster.node(1).ready().await.unwrap();
        let mut guests = Vec::new();
        for id in GUEST..GUEST + 512 {
            guests.push(cluster.start_guest(id).await);
        }
        for guest in &guests {
            guest.ready().await.unwrap();
        }
        let last = cluster.start_guest(GUEST + 512).await;
        assert!(timeout(SECOND / 2, last.ready()).await.is_err());
        guests.remove(0).leave().await;
        last.ready().await.unwrap();
    });
}
