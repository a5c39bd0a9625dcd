//! Guests with large states, late commands, wrong types, and voters that have an old list.

use std::panic::catch_unwind;

use tokio::time::{Instant, sleep, timeout};

use super::{GUEST, LEASE, SECOND, small_parts, start, start_at};
use crate::planted::{Bug, PLANTED};
use crate::testing::Simulation;
use crate::tests::{open, open_all, value};
use crate::{Error, Wait};

#[test]
fn voters_encode_for_their_guests_in_turn_and_the_others_keep_writing() {
    Simulation::new(3).run(async |cluster| {
        let [_a, _b, c] = open_all(cluster).await;
        let leader = cluster.node(1).lead("job", LEASE).await.unwrap();
        // This is longer than a guest waits for a silent voter.
        (1..=3).for_each(|id| cluster.set_snapshot_time(id, 6 * SECOND));
        let guests =
            async { tokio::join!(start_at(cluster, GUEST, 1), start_at(cluster, GUEST + 1, 2)) };
        let writes = async {
            loop {
                timeout(SECOND / 4, c.put(1, 10)).await.unwrap().unwrap();
                sleep(SECOND / 10).await;
            }
        };
        let begin = Instant::now();
        let ((_first, map), _second) = tokio::select! {
            biased;
            guests = timeout(20 * SECOND, guests) => guests.unwrap(),
            () = writes => unreachable!(),
        };
        assert!(begin.elapsed() >= 12 * SECOND, "both voters have paused at once");
        assert!(leader.is_valid());
        assert_eq!(value(&map, 1).await, Some(10));
    });
}

#[test]
#[ignore = "slow"]
fn a_guest_does_not_count_the_absent_voters_of_a_second_cluster() {
    crate::tests::among_daemons(5).run(async |cluster| {
        let old = cluster.start_guest(GUEST).await;
        old.ready().await.unwrap();
        cluster.node(3).ready().await.unwrap();
        sleep(SECOND).await;
        cluster.partition(&[1, 2, GUEST, GUEST + 1]);
        for id in [1, 2] {
            cluster.crash(id);
            cluster.set_voters(id, &[1, 2, 3]);
        }
        let rivals = [cluster.start(1).await, cluster.start(2).await];
        rivals[0].ready().await.unwrap();
        let _leader = cluster.node(3).lead("job", LEASE).await.unwrap();
        let new = cluster.start_guest(GUEST + 1).await;
        for is_removed in [false, true] {
            if is_removed {
                rivals[0].remove_voter(3).await.unwrap();
            }
            for guest in [&old, &new] {
                assert!(timeout(10 * SECOND, guest.lead("job", LEASE)).await.is_err());
                assert_eq!(guest.status().waiting, Some(Wait::OtherVoters));
            }
        }
    });
}

#[test]
fn a_command_of_a_guest_with_another_type_fails_alone() {
    Simulation::new(3).durable().run(async |cluster| {
        let [a, b, _c] = open_all(cluster).await;
        let map = cluster.start_guest(GUEST).await.map::<u32, String>("numbers").await.unwrap();
        for word in ["tea".to_owned(), "tea".repeat(100_000)] {
            let result = map.put(1, word).await;
            assert!(matches!(&result, Err(Error::Encoding(why)) if why.len() < 2000), "{result:?}");
        }
        assert_eq!(map.get(&1).await, Ok(None));
        assert_eq!((a.put(1, 10).await, value(&b, 1).await), (Ok(1), Some(10)));
    });
}

#[test]
fn a_voter_that_returns_does_not_apply_the_command_of_a_guest_that_has_left() {
    // The first voter has sent the command in the old epoch, and the second has only received it.
    for is_paused in [false, true] {
        Simulation::new(3).run(async |cluster| {
            let [a, _b, _c] = open_all(cluster).await;
            let (_guest, map) = start_at(cluster, GUEST, 1).await;
            cluster.set_ignores_partitions(GUEST, true);
            cluster.partition(&[1]);
            if is_paused {
                cluster.pause(1);
            }
            let cut = async {
                sleep(SECOND / 20).await;
                cluster.set_connection_cut(GUEST, 1, true);
            };
            assert_eq!(tokio::join!(map.put(1, 10), cut).0, Err(Error::OutcomeUnknown));
            assert_eq!((value(&map, 1).await, map.put(1, 11).await), (None, Ok(1)));
            cluster.heal();
            cluster.set_connection_cut(GUEST, 1, true);
            cluster.resume(1);
            sleep(6 * SECOND).await;
            assert_eq!(value(&a, 1).await, Some(11));
        });
    }
}

#[test]
fn a_command_with_an_unknown_outcome_does_not_follow_later_calls_of_its_guest() {
    for reopens in [false, true] {
        Simulation::new(3).run(async |cluster| {
            let [a, _b, _c] = open_all(cluster).await;
            let (_guest, mut map) = start_at(cluster, GUEST, 2).await;
            sleep(3 * SECOND).await;
            // The command waits on its way to the sequencer. So short a stall ends no epoch.
            cluster.set_connection_cut(1, 2, true);
            let mut put = Box::pin(map.put(1, 10));
            assert!(timeout(SECOND / 20, &mut put).await.is_err());
            cluster.set_connection_cut(GUEST, 2, true);
            if !reopens {
                assert_eq!(put.as_mut().await, Err(Error::OutcomeUnknown));
            }
            drop(put);
            if reopens {
                drop(map);
                map = open(cluster, GUEST).await;
            }
            assert_eq!((value(&map, 1).await, map.put(1, 11).await), (None, Ok(1)));
            cluster.set_connection_cut(1, 2, false);
            sleep(SECOND).await;
            assert_eq!((value(&a, 1).await, a.status().sequencer), (Some(11), Some(1)));
        });
    }
}

#[test]
fn a_guest_continues_on_the_ring_after_an_unknown_outcome() {
    Simulation::new(1).run(async |cluster| {
        let _own = open(cluster, 1).await;
        let (_guest, map) = start(cluster, GUEST).await;
        map.ready().await.unwrap();
        cluster.set_latency(GUEST, SECOND / 20);
        let reset = async {
            sleep(SECOND / 100).await;
            cluster.reset_connections(GUEST);
        };
        assert_eq!(tokio::join!(map.put(1, 10), reset).0, Err(Error::OutcomeUnknown));
        map.put(1, 11).await.unwrap();
    });
}

#[test]
fn a_guest_that_stays_with_its_voter_repeats_a_command_in_the_next_epoch() {
    Simulation::new(3).run(async |cluster| {
        let _maps = open_all(cluster).await;
        sleep(SECOND).await;
        let sequencer = cluster.node(1).status().replicas["map/numbers"].status.sequencer.unwrap();
        let (_guest, map) = start_at(cluster, GUEST, sequencer % 3 + 1).await;
        cluster.crash(sequencer);
        assert_eq!(map.put(1, 10).await, Ok(1));
    });
}

mod long {
    use super::*;

    #[test]
    #[ignore = "slow"]
    fn a_guest_that_decodes_for_long_needs_one_snapshot() {
        for loses_voter in [false, true] {
            small_parts(if loses_voter { 1 << 20 } else { 2000 }).run(async |cluster| {
                let [a, _b, _c] = open_all(cluster).await;
                a.put(1, 10).await.unwrap();
                // This is longer than a voter waits for a silent guest.
                cluster.set_snapshot_time(GUEST, 35 * SECOND);
                let (guest, map) = start(cluster, GUEST).await;
                sleep(SECOND).await;
                if loses_voter {
                    cluster.reset_connections(GUEST);
                }
                assert_eq!(map.get(&1).await, Err(Error::Unavailable(Wait::CatchUp)));
                let leader = guest.lead("job", LEASE).await.unwrap();
                for key in 2..200 {
                    a.put(key, 1).await.unwrap();
                }
                timeout(35 * SECOND, map.ready()).await.unwrap().unwrap();
                assert_eq!(map.entries().await, a.entries().await);
                assert!(leader.is_valid());
            });
        }
    }

    #[test]
    #[ignore = "slow"]
    fn planted_bugs_are_found() {
        let cases: [(Bug, fn()); _] = [
            (
                Bug::GuestSkipsTurn,
                voters_encode_for_their_guests_in_turn_and_the_others_keep_writing,
            ),
            (Bug::GuestOutlastsLog, a_guest_that_decodes_for_long_needs_one_snapshot),
            (
                Bug::GuestCountsEmptySeats,
                a_guest_does_not_count_the_absent_voters_of_a_second_cluster,
            ),
            (Bug::GuestSkipsCheck, a_command_of_a_guest_with_another_type_fails_alone),
            (
                Bug::GuestCommandOutlastsEpoch,
                a_voter_that_returns_does_not_apply_the_command_of_a_guest_that_has_left,
            ),
            (
                Bug::GuestKeepsEpoch,
                a_command_with_an_unknown_outcome_does_not_follow_later_calls_of_its_guest,
            ),
        ];
        for (bug, test) in cases {
            PLANTED.set(Some(bug));
            assert!(catch_unwind(test).is_err(), "{bug:?}");
        }
    }
}
