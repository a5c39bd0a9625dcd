//! Direct ordering: lost and distant nodes, and the changes between the connections and the ring.

use std::time::Duration;

use tokio::time::{Instant, sleep, timeout};

use super::{Numbers, open, open_all, restart, value};
use crate::testing::{Cluster, Simulation};
use crate::{Safety, Wait};

const SECOND: Duration = Duration::from_secs(1);
const MILLISECOND: Duration = Duration::from_millis(1);

/// The token timeout of a daemon.
const DAEMON_TIMEOUT: Duration = Duration::from_secs(8);

type Fault = fn(&Cluster, u32);

const LOSSES: [Fault; 5] =
    [Cluster::crash, Cluster::pause, Cluster::hang, Cluster::disconnect, |cluster, id| {
        cluster.partition(&[id]);
    }];

fn sequencers(maps: &[Numbers; 3]) -> [Option<u32>; 3] {
    maps.each_ref().map(|map| map.status().sequencer)
}

/// Opens the map. Node 1 orders it as soon as it is ready.
async fn open_direct(cluster: &Cluster) -> [Numbers; 3] {
    let maps = open_all(cluster).await;
    assert_eq!(sequencers(&maps), [Some(1); 3]);
    maps
}

/// Writes again and again for this time, and returns the duration of the longest write.
async fn longest_write(map: &Numbers, time: Duration) -> Duration {
    let (end, mut longest) = (Instant::now() + time, Duration::ZERO);
    while Instant::now() < end {
        let start = Instant::now();
        map.put(1, 10).await.unwrap();
        longest = longest.max(start.elapsed());
        sleep(10 * MILLISECOND).await;
    }
    longest
}

#[test]
#[ignore = "slow"]
fn a_lost_follower_delays_no_write() {
    for (case, fault) in LOSSES.into_iter().enumerate() {
        Simulation::new(3).run(async |cluster| {
            let maps = open_direct(cluster).await;
            fault(cluster, 3);
            // The restart of a daemon is a loss and a return, which costs an election.
            let limit = if case == 3 { 40 } else { 20 } * MILLISECOND;
            let longest = longest_write(&maps[case % 2], SECOND).await;
            assert!(longest < limit, "case {case}: {longest:?}");
        });
    }
}

#[test]
#[ignore = "slow"]
fn a_lost_sequencer_costs_200_ms_whatever_the_token_timeout() {
    for (case, fault) in LOSSES.into_iter().enumerate() {
        for simulation in [Simulation::new(3), Simulation::new(3).failure_timeout(DAEMON_TIMEOUT)] {
            simulation.run(async |cluster| {
                let maps = open_direct(cluster).await;
                let map = &maps[1 + case % 2];
                map.put(2, 20).await.unwrap();
                fault(cluster, 1);
                let longest = longest_write(map, SECOND).await;
                assert!(longest < 200 * MILLISECOND, "case {case}: {longest:?}");
                assert_eq!(value(map, 2).await, Some(20));
            });
        }
    }
}

#[test]
#[ignore = "slow"]
fn a_removed_voter_that_runs_does_not_bring_the_pause_of_the_ring_back() {
    for lost in [4, 3, 1] {
        Simulation::new(4).durable().failure_timeout(2 * SECOND).run(async |cluster| {
            let _fourth = open(cluster, 4).await;
            let maps = open_all(cluster).await;
            cluster.crash(4);
            sleep(5 * SECOND).await;
            cluster.node(1).remove_voter(4).await.unwrap();
            sleep(SECOND).await;
            let removed = restart(cluster, 4).await;
            sleep(10 * SECOND).await;
            assert_eq!(sequencers(&maps), [Some(1); 3]);
            assert_eq!(removed.status().waiting, Some(Wait::Refused));
            cluster.crash(lost);
            let longest = longest_write(&maps[1], 5 * SECOND).await;
            assert!(longest < SECOND, "node {lost}: {longest:?}");
            assert!(maps[1].status().sequencer.is_some());
            assert!(lost == 4 || removed.status().waiting == Some(Wait::Refused));
        });
    }
}

#[test]
fn a_single_voter_pauses_when_a_refused_node_fails() {
    Simulation::new(1).failure_timeout(2 * SECOND).run(async |cluster| {
        let map = open(cluster, 1).await;
        map.ready().await.unwrap();
        let refused = restart(cluster, 2).await;
        sleep(10 * SECOND).await;
        assert_eq!((refused.status().waiting, map.status().sequencer), (Some(Wait::Refused), None));
        cluster.crash(2);
        let longest = longest_write(&map, 5 * SECOND).await;
        assert!((SECOND..4 * SECOND).contains(&longest), "{longest:?}");
    });
}

#[test]
fn a_lease_outlasts_the_loss_of_the_sequencer_behind_a_daemon() {
    Simulation::new(3).durable().failure_timeout(DAEMON_TIMEOUT).run(async |cluster| {
        let node = cluster.node(2);
        let leader = node.lead("job", Safety::Lease(DAEMON_TIMEOUT + MILLISECOND)).await.unwrap();
        assert_eq!(node.status().replicas["leases"].status.sequencer, Some(1));
        cluster.crash(1);
        assert_eq!(leader.run(sleep(2 * DAEMON_TIMEOUT)).await, Ok(()));
    });
}

#[test]
#[ignore = "slow"]
fn a_distant_follower_delays_no_write_and_returns_without_the_ring() {
    Simulation::new(3).failure_timeout(2 * SECOND).run(async |cluster| {
        let [_a, b, c] = open_direct(cluster).await;
        cluster.set_latency(3, 50 * MILLISECOND);
        let longest = tokio::join!(longest_write(&b, SECOND), c.put(3, 30)).0;
        assert!(longest < 20 * MILLISECOND, "{longest:?}");
        cluster.disconnect(3);
        let longest = longest_write(&b, 3 * SECOND).await;
        assert!(longest < 40 * MILLISECOND, "{longest:?}");
        assert_eq!((c.status().sequencer, value(&c, 3).await), (Some(1), Some(30)));
    });
}

#[test]
#[ignore = "slow"]
fn a_distant_sequencer_hands_over_and_distant_voters_keep_theirs() {
    for distant in [&[1][..], &[1, 2, 3]] {
        Simulation::new(3).durable().failure_timeout(2 * SECOND).run(async |cluster| {
            distant.iter().for_each(|id| cluster.set_latency(*id, 50 * MILLISECOND));
            let maps = open_all(cluster).await;
            sleep(5 * SECOND).await;
            let (sequencer, epochs) = (maps[1].status().sequencer.unwrap(), cluster.epochs(2));
            assert_eq!(sequencer == 1, distant.len() == 3);
            longest_write(&maps[1], 3 * SECOND).await;
            assert_eq!(cluster.epochs(2), epochs);
        });
    }
}

#[test]
fn writes_move_to_the_ring_behind_a_firewall_and_back() {
    Simulation::new(3).durable().run(async |cluster| {
        let maps = open_direct(cluster).await;
        let paths = async |is_closed, expected: u64| {
            cluster.set_firewall(is_closed);
            assert_eq!(maps[1].put(1, expected).await, Ok(expected));
            sleep(3 * SECOND).await;
            assert_eq!(value(&maps[2], 1).await, Some(expected));
            sequencers(&maps)
        };
        assert_eq!(paths(true, 1).await, [None; 3]);
        assert_eq!(paths(false, 2).await, [Some(1); 3]);
    });
}

#[test]
fn a_short_lease_outlasts_the_move_to_the_ring() {
    let firewall: Fault = |cluster, _| cluster.set_firewall(true);
    let cut: Fault = |cluster, id| cluster.set_connection_cut(1, id, true);
    for (id, fault) in [(1, firewall), (2, firewall), (3, cut)] {
        Simulation::new(3).durable().run(async |cluster| {
            let (maps, node) = (open_direct(cluster).await, cluster.node(id));
            let leader = node.lead("job", Safety::Lease(2 * SECOND)).await.unwrap();
            sleep(SECOND).await;
            fault(cluster, id);
            let map = &maps[usize::try_from(id).unwrap() - 1];
            let longest = leader.run(longest_write(map, 4 * SECOND)).await.unwrap();
            assert!(longest < 750 * MILLISECOND, "node {id}: {longest:?}");
            assert_eq!(sequencers(&maps), [None; 3]);
        });
    }
}

#[test]
fn the_log_names_a_connection_that_cannot_be_opened() {
    let log = crate::captured::warnings(|| {
        Simulation::new(3).run(async |cluster| {
            cluster.set_connection_cut(1, 3, true);
            sleep(7 * SECOND).await;
        });
    });
    let count = |node| log.matches(&format!("no TCP connection with node {node}")).count();
    assert_eq!([1, 2, 3].map(count), [1, 0, 1], "{log}");
}

#[test]
fn one_cut_connection_deposes_nobody_and_then_keeps_all_on_the_ring() {
    Simulation::new(3).durable().run(async |cluster| {
        let maps = open_direct(cluster).await;
        sleep(SECOND / 4).await;
        cluster.set_connection_cut(1, 3, true);
        let before = cluster.epochs(2);
        let others = async {
            // A lost sequencer would have been replaced by now.
            sleep(SECOND / 3).await;
            assert_eq!((sequencers(&maps), cluster.epochs(2)), ([Some(1); 3], before));
        };
        tokio::join!(maps[2].put(1, 10), others).0.unwrap();
        sleep(4 * SECOND).await;
        assert_eq!((sequencers(&maps), cluster.epochs(2)), ([None; 3], before + 1));
    });
}

#[test]
fn the_watch_of_an_idle_follower_that_is_cut_off_continues_on_the_ring() {
    Simulation::new(3).run(async |cluster| {
        let [a, _b, c] = open_direct(cluster).await;
        let mut watch = c.watch();
        watch.next().await.unwrap();
        cluster.set_connection_cut(1, 3, true);
        a.put(1, 10).await.unwrap();
        timeout(5 * SECOND, watch.next()).await.unwrap().unwrap();
    });
}

#[test]
fn a_connection_that_breaks_again_and_again_causes_few_elections() {
    Simulation::new(3).durable().run(async |cluster| {
        let maps = open_direct(cluster).await;
        for _ in 0..50 {
            cluster.reset_connections(3);
            sleep(SECOND / 10).await;
        }
        assert!(cluster.epochs(1) < 20, "{} epochs", cluster.epochs(1));
        maps[2].put(1, 10).await.unwrap();
    });
}

#[test]
pub(super) fn no_write_is_lost_or_repeated_when_connections_are_reset() {
    for id in 1..=3 {
        Simulation::new(3).run(async |cluster| {
            let maps = open_direct(cluster).await;
            let writes = async {
                for expected in 1..=40 {
                    assert_eq!(maps[1].put(expected, 1).await, Ok(expected.into()));
                }
            };
            let resets = async {
                for _ in 0..3 {
                    sleep(37 * MILLISECOND).await;
                    cluster.reset_connections(id);
                }
            };
            tokio::join!(writes, resets);
            for map in &maps {
                assert_eq!(map.entries().await.unwrap().len(), 40);
            }
        });
    }
}

#[test]
fn a_follower_counts_its_own_write_when_it_is_stored() {
    Simulation::new(3).durable().run(async |cluster| {
        let [_a, b, _c] = open_direct(cluster).await;
        sleep(SECOND).await;
        (2..=3).for_each(|id| cluster.set_disk_delay(id, 300 * MILLISECOND));
        b.put(1, 10).await.unwrap();
        (1..=3).for_each(|id| cluster.crash(id));
        let [_b, c] = [restart(cluster, 2).await, restart(cluster, 3).await];
        assert_eq!(value(&c, 1).await, Some(10));
    });
}

#[test]
fn a_write_takes_two_hops_on_each_of_three_nodes() {
    Simulation::new(3).failure_timeout(2 * SECOND).run(async |cluster| {
        (1..=3).for_each(|id| cluster.set_latency(id, 10 * MILLISECOND));
        for map in &open_direct(cluster).await {
            let longest = longest_write(map, SECOND / 4).await;
            assert!(longest < 60 * MILLISECOND, "{longest:?}");
        }
    });
}

#[test]
fn a_frame_that_takes_longer_than_the_timeout_deposes_nobody() {
    Simulation::new(3).durable().failure_timeout(2 * SECOND).run(async |cluster| {
        let open = async |id| cluster.node(id).map::<u32, String>("large").await.unwrap();
        let maps = [open(1).await, open(2).await, open(3).await];
        maps[1].put(0, String::new()).await.unwrap();
        sleep(SECOND).await;
        cluster.set_link_speed(10_000_000);
        let before = cluster.epochs(2);
        maps[1].put(1, "x".repeat(400_000)).await.unwrap();
        assert_eq!((maps[1].status().sequencer, cluster.epochs(2)), (Some(1), before));
    });
}

#[test]
fn a_follower_names_a_majority_that_hangs_together_with_the_sequencer() {
    Simulation::new(3).run(async |cluster| {
        let [_a, _b, c] = open_direct(cluster).await;
        (1..=2).for_each(|id| cluster.hang(id));
        c.put(1, 10).await.unwrap_err();
        assert_eq!(c.status().unresponsive, [1, 2]);
    });
}

#[test]
fn each_configuration_and_each_return_to_the_group_changes_the_keys() {
    Simulation::new(4).durable().time_limit(30 * SECOND).run(async |cluster| {
        let _fourth = open(cluster, 4).await;
        let maps = open_all(cluster).await;
        let tickets_in_use = async || {
            sleep(2 * SECOND).await;
            cluster.take_tickets();
            (1..=3).for_each(|id| cluster.reset_connections(id));
            sleep(2 * SECOND).await;
            assert!(maps[1].status().sequencer.is_some());
            cluster.take_tickets()
        };
        cluster.crash(4);
        let first = tickets_in_use().await;
        cluster.node(1).remove_voter(4).await.unwrap();
        let second = tickets_in_use().await;
        // Each node has a map and a lease table.
        assert_eq!((second.len(), second.intersection(&first).count()), (6, 0));
        // A replica outside of its group would miss a new configuration.
        cluster.disconnect(3);
        assert_eq!(tickets_in_use().await.intersection(&second).count(), 4);
    });
}

#[test]
#[ignore = "slow"]
fn a_majority_of_slow_disks_finishes_one_election() {
    for delay in [1200 * MILLISECOND, 2 * SECOND] {
        Simulation::new(3).durable().run(async |cluster| {
            let maps = open_direct(cluster).await;
            // A connection that breaks at the end of the admission would return all to the ring.
            sleep(2 * SECOND).await;
            let before = cluster.epochs(1);
            (2..=3).for_each(|id| cluster.set_disk_delay(id, delay));
            cluster.reset_connections(3);
            sleep(12 * SECOND).await;
            assert_eq!((sequencers(&maps), cluster.epochs(1)), ([Some(1); 3], before + 1));
            maps[0].put(1, 10).await.unwrap();
        });
    }
}

#[test]
#[ignore = "slow"]
fn the_return_of_a_slow_voter_with_a_witness_stalls_a_write_for_one_timeout() {
    for (slow, fast) in [(1, 2), (2, 1)] {
        Simulation::new(2).witness().run(async |cluster| {
            let [map, _other] = [open(cluster, fast).await, open(cluster, slow).await];
            map.put(1, 10).await.unwrap();
            sleep(2 * SECOND).await;
            cluster.set_disk_delay(slow, 1200 * MILLISECOND);
            // The first time, the map also waits for the idle lease table.
            let first = longest_write(&map, SECOND).await;
            assert!(first < 1300 * MILLISECOND, "node {slow}: {first:?}");
            let longest = longest_write(&map, 6 * SECOND).await;
            assert!(longest < 750 * MILLISECOND, "node {slow}: {longest:?}");
        });
    }
}

#[test]
#[ignore = "slow"]
fn a_slow_reader_that_catches_up_leaves_the_others_on_their_connections() {
    Simulation::new(3).run(async |cluster| {
        let open = async |id| cluster.node(id).map::<u32, String>("large").await.unwrap();
        let maps = [open(1).await, open(2).await, open(3).await];
        maps[1].put(0, String::new()).await.unwrap();
        sleep(SECOND).await;
        cluster.set_read_speed(3, 100_000);
        for count in 0..300 {
            if count == 100 {
                cluster.reset_connections(3);
            }
            maps[1].put(1, "x".repeat(10_000)).await.unwrap();
            assert_eq!(maps[1].status().sequencer, Some(1), "write {count}");
            sleep(30 * MILLISECOND).await;
        }
    });
}
