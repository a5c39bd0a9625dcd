use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep, timeout};

use super::{open, open_all, restart, value};
use crate::testing::Simulation;
use crate::{Change, Error, Machine, Map, Wait};

#[test]
fn compare_and_set_needs_the_revision() {
    Simulation::new(3).run(async |cluster| {
        let [a, b, c] = open_all(cluster).await;
        let first = a.compare_and_set(1, None, 10).await.unwrap();
        assert_eq!(b.compare_and_set(1, None, 11).await, Err(Error::Conflict));
        let second = b.compare_and_set(1, Some(first), 12).await.unwrap();
        assert_eq!(c.compare_and_remove(1, first).await, Err(Error::Conflict));
        assert_eq!(value(&c, 1).await, Some(12));
        assert_eq!(c.compare_and_remove(1, second).await, Ok(()));
        assert_eq!((a.remove(1).await, a.entries().await), (Ok(false), Ok(BTreeMap::new())));
    });
}

#[test]
fn a_watch_gets_every_change_and_starts_again_after_a_snapshot() {
    let mut simulation = Simulation::new(3);
    simulation.limits.log = 1000;
    simulation.run(async |cluster| {
        let [a, _b, c] = open_all(cluster).await;
        let mut watch = c.watch();
        assert_eq!(watch.next().await, Ok(Change::Reset { entries: BTreeMap::new(), revision: 0 }));
        a.put(1, 10).await.unwrap();
        a.remove(1).await.unwrap();
        assert_eq!(watch.next().await, Ok(Change::Put { key: 1, value: 10, revision: 1 }));
        assert_eq!(watch.next().await, Ok(Change::Removed { key: 1, revision: 2 }));
        cluster.partition(&[3]);
        // The writes do not wait until the ring has removed node 3.
        sleep(Duration::from_secs(1)).await;
        for key in 0..50 {
            a.put(key, 7).await.unwrap();
        }
        cluster.heal();
        assert_eq!(
            watch.next().await,
            Ok(Change::Reset { entries: a.entries().await.unwrap(), revision: 52 })
        );
        cluster.node(3).leave().await;
        assert_eq!(watch.next().await, Err(Error::Stopped));
    });
}

#[test]
fn empty_replicas_do_not_replace_the_only_copy() {
    Simulation::new(3).run(async |cluster| {
        let [a, _b, c] = open_all(cluster).await;
        a.put(1, 10).await.unwrap();
        assert_eq!(value(&c, 1).await, Some(10));
        cluster.partition(&[3]);
        let [a, b] = [restart(cluster, 1).await, restart(cluster, 2).await];
        assert_eq!(a.put(1, 11).await, Err(Error::Unavailable(Wait::FirstStart)));
        cluster.heal();
        assert_eq!(a.put(1, 12).await, Err(Error::Unavailable(Wait::StateLost)));
        assert_eq!(c.get_local(&1).unwrap().value, 10);
        assert_eq!(b.get_local(&1), None);
    });
}

#[test]
fn a_removed_voter_keeps_its_state_when_the_others_start_empty() {
    Simulation::new(3).durable().run(async |cluster| {
        let [a, _b, c] = open_all(cluster).await;
        a.put(1, 10).await.unwrap();
        c.put(2, 20).await.unwrap();
        c.put(3, 30).await.unwrap();
        // A write returns before the third disk has it.
        sleep(Duration::from_secs(1)).await;
        (1..=3).for_each(|id| if id == 3 { cluster.crash(id) } else { cluster.wipe(id) });
        cluster.found(1);
        (1..=2).for_each(|id| cluster.set_voters(id, &[1, 2]));
        let [a, _b] = [restart(cluster, 1).await, restart(cluster, 2).await];
        assert_eq!(value(&a, 1).await, None);
        cluster.node(1).add_voter(3, "node3").await.unwrap();
        let c = restart(cluster, 3).await;
        assert_eq!(c.get(&1).await, Err(Error::Unavailable(Wait::OtherHistory)));
        assert_eq!(c.get_local(&1).unwrap().value, 10);
    });
}

#[test]
#[ignore = "slow"]
fn a_replica_that_hangs_is_named_and_delays_nobody() {
    for hung in 1..=3 {
        Simulation::new(3).durable().run(async |cluster| {
            let maps = open_all(cluster).await;
            // A replica is ready before its disk has the first entry, and would restart empty.
            sleep(Duration::from_secs(1)).await;
            let (writer, restarted) = (hung % 3 + 1, (hung + 1) % 3 + 1);
            let map = |id| &maps[usize::try_from(id).unwrap() - 1];
            cluster.hang(hung);
            let _restarted = restart(cluster, restarted).await;
            let start = Instant::now();
            map(writer).put(1, 10).await.unwrap();
            assert!(start.elapsed() < Duration::from_secs(1), "{:?}", start.elapsed());
            sleep(Duration::from_millis(4200)).await;
            assert_eq!(map(writer).status().unresponsive, [hung]);
            cluster.resume(hung);
            assert_eq!(value(map(hung), 1).await, Some(10));
            sleep(Duration::from_millis(4200)).await;
            assert_eq!(map(writer).status().unresponsive, [0; 0]);
        });
    }
}

#[test]
fn writes_resume_within_600_ms_after_any_crash() {
    for (seed, crashed) in (0..9).zip([1, 2, 3].into_iter().cycle()) {
        Simulation::new(3).seed(seed).run(async |cluster| {
            let [a, b, _c] = open_all(cluster).await;
            cluster.crash(crashed);
            let start = Instant::now();
            if crashed == 1 { b } else { a }.put(1, 10).await.unwrap();
            assert!(start.elapsed() < Duration::from_millis(600), "{:?}", start.elapsed());
        });
    }
}

#[test]
#[ignore = "slow"]
fn a_large_state_reaches_an_empty_replica_during_writes() {
    Simulation::new(3).run(async |cluster| {
        let open = async |id| -> Map<u32, String> { cluster.node(id).map("large").await.unwrap() };
        let [a, b, _c] = [open(1).await, open(2).await, open(3).await];
        for key in 0..30 {
            a.put(key, "x".repeat(300_000)).await.unwrap();
        }
        assert!(matches!(a.put(0, "x".repeat(600_000)).await, Err(Error::Invalid(_))));
        cluster.start(3).await;
        let c = open(3).await;
        let mut writes = 0;
        while c.status().waiting.is_some() {
            writes += u32::from(c.status().waiting == Some(Wait::CatchUp));
            b.put(100, writes.to_string()).await.unwrap();
        }
        assert!(writes > 20, "{writes} writes during the transfer");
        assert!(c.entries().await.unwrap() == a.entries().await.unwrap());
    });
}

/// Restarts node 3 without its state of 1 MB. Returns the bytes that nodes 1 and 2 have received
/// from the ring and the sequencer until it is ready.
fn ring_traffic_of_a_transfer(log_limit: usize, has_firewall: bool) -> usize {
    let mut simulation = Simulation::new(3);
    simulation.limits.log = log_limit;
    simulation.run(async |cluster| {
        let open = async |id| -> Map<u32, String> { cluster.node(id).map("large").await.unwrap() };
        let [a, _b, _c] = [open(1).await, open(2).await, open(3).await];
        for key in 0..10 {
            a.put(key, "x".repeat(100_000)).await.unwrap();
        }
        sleep(Duration::from_millis(100)).await;
        cluster.set_firewall(has_firewall);
        let before = cluster.received(1) + cluster.received(2);
        cluster.start(3).await;
        assert!(open(3).await.entries().await.unwrap() == a.entries().await.unwrap());
        cluster.received(1) + cluster.received(2) - before
    })
}

#[test]
fn only_the_joining_node_receives_the_state() {
    // The donor sends a snapshot, or its whole log.
    for log_limit in [1000, usize::MAX] {
        let bytes = ring_traffic_of_a_transfer(log_limit, false);
        assert!(bytes < 100_000, "{bytes} bytes");
    }
}

#[test]
fn the_state_travels_on_the_ring_if_a_firewall_closes_the_port() {
    assert!(ring_traffic_of_a_transfer(1000, true) > 1_000_000);
}

#[test]
fn nodes_with_disks_restart_with_the_voters_that_were_added() {
    Simulation::new(3).durable().run(async |cluster| {
        let [a, _b, _c] = open_all(cluster).await;
        cluster.node(1).add_voter(4, "node4").await.unwrap();
        a.put(1, 10).await.unwrap();
        (1..=3).for_each(|id| cluster.crash(id));
        let node = cluster.start(2).await;
        sleep(Duration::from_secs(1)).await;
        assert_eq!(node.views().next().await.unwrap().voters.len(), 4);
    });
}

#[test]
#[ignore = "slow"]
fn voters_are_replaced_one_by_one() {
    Simulation::new(3).run(async |cluster| {
        let [a, _b, c] = open_all(cluster).await;
        a.put(1, 10).await.unwrap();
        let mut added = Vec::new();
        for (old, new) in [(1, 4), (2, 5)] {
            cluster.node(3).add_voter(new, &format!("node{new}")).await.unwrap();
            let map = restart(cluster, new).await;
            map.ready().await.unwrap();
            added.push(map);
            cluster.crash(old);
            c.put(new, 1).await.unwrap();
            cluster.node(3).remove_voter(old).await.unwrap();
            sleep(Duration::from_secs(1)).await;
        }
        let view = cluster.node(5).views().next().await.unwrap();
        assert_eq!(view.voters.iter().map(|voter| voter.id).collect::<Vec<_>>(), [3, 4, 5]);
        cluster.crash(3);
        assert_eq!(value(&added[1], 1).await, Some(10));
    });
}

#[test]
fn every_subscriber_gets_the_current_view_and_each_change() {
    Simulation::new(3).run(async |cluster| {
        let _maps = open_all(cluster).await;
        let subscribers = [cluster.node(1).views(), cluster.node(1).views()];
        for id in [3, 2] {
            cluster.crash(id);
            sleep(Duration::from_secs(2)).await;
        }
        cluster.node(1).leave().await;
        for mut views in subscribers {
            let mut seen = Vec::new();
            while let Some(view) = views.next().await {
                seen.push((view.members.len(), view.voters.len(), view.quorate));
            }
            assert_eq!(seen, [(3, 3, true), (2, 3, true), (1, 3, false), (0, 3, false)]);
        }
    });
}

#[derive(Default, Serialize, Deserialize)]
pub(super) struct Sum(u64);

impl Machine for Sum {
    type Command = u64;
    type Reply = u64;

    fn apply(&mut self, amount: u64) -> u64 {
        self.0 += amount;
        self.0
    }
}

#[test]
fn a_command_is_applied_once_although_nodes_fail() {
    Simulation::new(3).durable().run(async |cluster| {
        let open = async |id| cluster.node(id).replicate::<Sum>("sum").await.unwrap();
        let (sum, mut others) = (open(1).await, vec![open(2).await, open(3).await]);
        let faults = async {
            for id in [2, 3, 2, 3] {
                sleep(Duration::from_millis(700)).await;
                cluster.start(id).await;
                others.push(open(id).await);
            }
        };
        let commands = async {
            for expected in 1..=400 {
                assert_eq!(sum.submit(1).await, Ok(expected));
            }
        };
        tokio::join!(faults, commands);
    });
}

#[test]
fn a_replica_with_other_types_stops_alone() {
    Simulation::new(3).run(async |cluster| {
        let [a, _b] = [open(cluster, 1).await, open(cluster, 2).await];
        let other: Map<u32, String> = cluster.node(3).map("numbers").await.unwrap();
        a.put(1, 10).await.unwrap();
        assert!(matches!(other.get(&1).await, Err(Error::Encoding(_))));
        a.put(1, 11).await.unwrap();
        let twice = cluster.node(1).map::<u32, u64>("numbers").await;
        assert!(matches!(twice, Err(Error::Invalid(_))));
    });
}

#[test]
fn acknowledged_writes_survive_a_power_failure() {
    Simulation::new(3).durable().run(async |cluster| {
        let [a, _b, _c] = open_all(cluster).await;
        sleep(Duration::from_secs(1)).await;
        (1..=3).for_each(|id| cluster.set_disk_delay(id, Duration::from_millis(200)));
        a.put(1, 10).await.unwrap();
        (1..=3).for_each(|id| cluster.crash(id));
        let [_b, c] = [restart(cluster, 2).await, restart(cluster, 3).await];
        assert_eq!(value(&c, 1).await, Some(10));
    });
}

#[test]
fn a_command_that_was_sent_has_an_unknown_outcome() {
    Simulation::new(3).run(async |cluster| {
        let [a, _b, _c] = open_all(cluster).await;
        (2..=3).for_each(|id| cluster.hang(id));
        assert_eq!(a.put(1, 10).await, Err(Error::OutcomeUnknown));
        assert_eq!((a.get_local(&1), a.status().unresponsive), (None, vec![2, 3]));
        cluster.resume(2);
        assert_eq!(value(&a, 1).await, Some(10));
    });
}

#[test]
fn uncommitted_entries_give_way_to_committed_ones() {
    Simulation::new(3).durable().run(async |cluster| {
        let [a, _b, _c] = open_all(cluster).await;
        (2..=3).for_each(|id| cluster.hang(id));
        for key in 0..10 {
            assert!(timeout(Duration::from_millis(50), a.put(key, 1)).await.is_err());
        }
        sleep(Duration::from_millis(200)).await;
        (1..=3).for_each(|id| cluster.crash(id));
        let [b, _c] = [restart(cluster, 2).await, restart(cluster, 3).await];
        b.put(1, 10).await.unwrap();
        cluster.crash(3);
        let a = restart(cluster, 1).await;
        assert_eq!([value(&a, 1).await, value(&a, 2).await], [Some(10), None]);
    });
}

#[test]
#[ignore = "slow"]
fn a_snapshot_arrives_over_a_slow_link() {
    let mut simulation = Simulation::new(3);
    simulation.limits.log = 1000;
    simulation.run(async |cluster| {
        let open = async |id| -> Map<u32, String> { cluster.node(id).map("large").await.unwrap() };
        let [a, _b, _c] = [open(1).await, open(2).await, open(3).await];
        for key in 0..4 {
            a.put(key, "x".repeat(100_000)).await.unwrap();
        }
        // Each copy of the state takes 3.2 s, and the ring changes more often.
        cluster.set_link_speed(1_000_000);
        cluster.start(3).await;
        let c = open(3).await;
        for _ in 0..12 {
            sleep(Duration::from_secs(2)).await;
            cluster.partition(&[3]);
            sleep(Duration::from_millis(700)).await;
            cluster.heal();
        }
        assert!(c.get_local(&0).is_some(), "{:?}", c.status());
    });
}

#[test]
fn a_command_in_a_snapshot_is_not_sent_again() {
    Simulation::new(3).durable().force_snapshots().run(async |cluster| {
        let open = async |id| cluster.node(id).replicate::<Sum>("sum").await.unwrap();
        let [a, _b, c] = [open(1).await, open(2).await, open(3).await];
        c.ready().await.unwrap();
        // Node 3 is cut off after its command is ordered, and before it is committed.
        (1..=3).for_each(|id| cluster.set_disk_delay(id, Duration::from_millis(200)));
        let others = async {
            sleep(Duration::from_millis(100)).await;
            cluster.partition(&[3]);
            (1..=3).for_each(|id| cluster.set_disk_delay(id, Duration::ZERO));
            // The writes do not wait until the ring has removed node 3.
            sleep(Duration::from_secs(1)).await;
            for expected in 101..=105 {
                assert_eq!(a.submit(1).await, Ok(expected));
            }
            cluster.heal();
        };
        assert_eq!(tokio::join!(c.submit(100), others).0, Err(Error::OutcomeUnknown));
        assert_eq!(c.read(|sum| sum.0).await, Ok(105));
    });
}

/// Nodes 1 and 2 never get the large write of node 3. They deliver the next write after a gap, so
/// its index in that epoch would differ from the one on node 3.
#[test]
fn a_message_after_a_gap_gets_no_index() {
    Simulation::new(3).run(async |cluster| {
        // Only the ring has transitional configurations.
        cluster.set_firewall(true);
        let open = async |id| -> Map<u32, String> { cluster.node(id).map("text").await.unwrap() };
        let [a, _b, c] = [open(1).await, open(2).await, open(3).await];
        a.put(0, String::new()).await.unwrap();
        sleep(Duration::from_secs(1)).await;
        cluster.set_max_packet(3, Some(600));
        let after = async |millis| sleep(Duration::from_millis(millis)).await;
        let small = async {
            after(50).await;
            a.put(1, "small".to_owned()).await.unwrap();
            cluster.heal();
        };
        let cut = async {
            after(100).await;
            cluster.partition(&[3]);
            cluster.set_max_packet(3, None);
        };
        tokio::join!(c.put(3, "x".repeat(800)), small, cut).0.unwrap();
        assert_eq!(c.entries().await.unwrap(), a.entries().await.unwrap());
    });
}
