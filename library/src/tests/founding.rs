//! A map that has had a state does not start empty again, and a consent covers only its own past.

use std::time::Duration;

use tokio::time::sleep;

use super::returns::grow;
use super::{Numbers, open, open_all, restart, value, when_shown};
use crate::testing::{Cluster, Simulation};
use crate::{Error, Wait};

const SECOND: Duration = Duration::from_secs(1);

async fn join(cluster: &Cluster, id: u32) -> Numbers {
    cluster.join(id).await;
    open(cluster, id).await
}

/// Requires that a map waits for its own consent, and then starts empty.
async fn expect_consent(map: &Numbers) {
    let waits = map.get(&1).await;
    assert!(
        matches!(waits, Err(Error::Unavailable(Wait::NoCluster | Wait::FirstStart))),
        "{waits:?}"
    );
    map.accept_loss().await.unwrap();
    assert_eq!(value(map, 1).await, None);
}

/// Founds a cluster of node 1, and lets it accept a loss.
async fn start_by_consent(cluster: &Cluster) -> Numbers {
    cluster.found(1);
    restart(cluster, 1).await.put(1, 0).await.unwrap();
    cluster.lose_votes(1);
    let map = restart(cluster, 1).await;
    sleep(SECOND).await;
    map.accept_loss().await.unwrap();
    cluster.node(1).accept_loss().await.unwrap();
    map
}

#[test]
fn empty_directories_found_no_cluster() {
    for voters in [1, 3] {
        Simulation::new(voters).durable().run(async |cluster| {
            cluster.node(1).ready().await.unwrap();
            sleep(SECOND).await;
            (1..=voters).for_each(|id| cluster.wipe(id));
            let mut maps = Vec::new();
            for id in 1..=voters {
                maps.push(restart(cluster, id).await);
            }
            assert_eq!(maps[0].put(1, 11).await, Err(Error::Unavailable(Wait::NoCluster)));
            assert_eq!(cluster.node(1).status().waiting, Some(Wait::NoCluster));
            let refusal = Err(Error::Unavailable(Wait::NoCluster));
            assert_eq!(cluster.node(1).accept_loss().await, refusal);
            assert_eq!(maps[0].accept_loss().await, refusal);
            assert_eq!(cluster.node(1).remove_voter(3).await, refusal);
            // The remedy in the message. The request is used only once.
            cluster.found(voters);
            assert_eq!(value(&maps[0], 1).await, None);
            (1..=voters).for_each(|id| cluster.lose_state(id));
            for id in 1..=voters {
                cluster.start(id).await;
            }
            assert_eq!(cluster.node(1).leader("job").await.map(drop), refusal);
        });
    }
}

#[test]
#[ignore = "slow"]
fn a_consent_does_not_cover_a_later_history() {
    for second_has_consent in [false, true] {
        Simulation::new(1).durable().run(async |cluster| {
            start_by_consent(cluster).await.put(1, 10).await.unwrap();
            let maps = grow(cluster).await;
            cluster.wipe(1);
            cluster.partition(&[1]);
            let founder = if second_has_consent {
                start_by_consent(cluster).await
            } else {
                cluster.found(1);
                restart(cluster, 1).await
            };
            founder.put(1, 11).await.unwrap();
            cluster.set_disk_delay(3, Duration::from_millis(150));
            cluster.heal();
            sleep(2 * SECOND).await;
            assert_eq!(value(&maps[1], 1).await, Some(10));
            assert_eq!(founder.get(&1).await, Err(Error::Unavailable(Wait::OtherHistory)));
            assert_eq!(founder.get_local(&1).unwrap().value, 11);
        });
    }
}

#[test]
fn the_first_write_of_another_history_is_kept_after_a_restart() {
    Simulation::new(1).durable().run(async |cluster| {
        let _maps = grow(cluster).await;
        cluster.wipe(1);
        cluster.found(1);
        cluster.partition(&[1]);
        restart(cluster, 1).await.put(1, 11).await.unwrap();
        cluster.crash(1);
        cluster.heal();
        sleep(SECOND).await;
        let founder = restart(cluster, 1).await;
        sleep(3 * SECOND).await;
        assert_eq!(founder.status().waiting, Some(Wait::OtherHistory));
    });
}

#[test]
fn a_consent_for_the_leases_does_not_cover_a_map() {
    Simulation::new(3).durable().run(async |cluster| {
        open_all(cluster).await[0].put(1, 10).await.unwrap();
        sleep(SECOND).await;
        (2..=3).for_each(|id| cluster.wipe(id));
        let [_a, b, _c] = [join(cluster, 1).await, join(cluster, 2).await, join(cluster, 3).await];
        when_shown(async || cluster.node(1).accept_loss().await).await;
        assert_eq!(b.get(&1).await, Err(Error::Unavailable(Wait::StateLost)));
        // A new name needs no consent.
        let mut new: Vec<Numbers> = Vec::new();
        for id in 1..=3 {
            new.push(cluster.node(id).map("new").await.unwrap());
        }
        new[0].put(1, 1).await.unwrap();
    });
}

#[test]
fn a_clock_that_was_once_ahead_does_not_extend_a_consent() {
    Simulation::new(1).durable().run(async |cluster| {
        let right = cluster.wall_clock(1);
        cluster.set_wall_clock(1, right + 1_000_000 * SECOND);
        let first = open(cluster, 1).await;
        first.put(1, 10).await.unwrap();
        cluster.set_wall_clock(1, right + 3 * SECOND);
        let add = async |by, new| {
            cluster.node(by).add_voter(new, &format!("node{new}")).await.unwrap();
            cluster.set_voters(new, &Vec::from_iter(1..=new));
            let map = join(cluster, new).await;
            cluster.node(new).ready().await.unwrap();
            map
        };
        let second = add(1, 2).await;
        cluster.wipe(1);
        cluster.set_voters(1, &[1, 2]);
        let _first = join(cluster, 1).await;
        sleep(4 * SECOND).await;
        second.accept_loss().await.unwrap();
        cluster.node(2).accept_loss().await.unwrap();
        cluster.node(1).ready().await.unwrap();
        let _third = add(1, 3).await;

        cluster.wipe(1);
        cluster.partition(&[1]);
        cluster.set_voters(1, &[1]);
        cluster.found(1);
        let founder = restart(cluster, 1).await;
        founder.put(1, 11).await.unwrap();
        cluster.heal();
        sleep(5 * SECOND).await;
        assert_eq!(value(&second, 1).await, Some(10));
        assert_eq!(founder.status().waiting, Some(Wait::OtherHistory));
    });
}

#[test]
fn a_node_is_not_ready_while_an_open_map_has_stopped() {
    Simulation::new(3).run(async |cluster| {
        let mut maps = Vec::new();
        for id in 1..=3 {
            maps.push(cluster.node(id).map::<u32, String>("texts").await.unwrap());
        }
        maps[0].put(1, "ten".to_owned()).await.unwrap();
        let node = cluster.join(3).await;
        let other_release: Numbers = node.map("texts").await.unwrap();
        assert!(matches!(node.ready().await, Err(Error::Encoding(_))));
        assert!(matches!(node.add_voter(4, "node4").await, Err(Error::Encoding(_))));
        drop(other_release);
        node.ready().await.unwrap();
    });
}

#[test]
fn a_damaged_node_does_not_trust_a_lease_table_after_a_loss() {
    Simulation::new(1).durable().run(async |cluster| {
        drop(start_by_consent(cluster).await);
        cluster.mark_as_damaged(1);
        let new = cluster.start(1).await.map("new").await.unwrap();
        expect_consent(&new).await;
    });
}

#[test]
fn a_map_in_memory_does_not_start_again_on_nodes_that_only_join() {
    Simulation::new(3).run(async |cluster| {
        let [a, _b, _c] = open_all(cluster).await;
        a.put(1, 10).await.unwrap();
        let _others = [join(cluster, 2).await, join(cluster, 3).await];
        sleep(3 * SECOND).await;
        expect_consent(&join(cluster, 1).await).await;
    });
}

#[test]
fn a_map_that_was_retired_while_the_voters_were_replaced_waits() {
    Simulation::new(3).durable().run(async |cluster| {
        open_all(cluster).await[0].put(1, 10).await.unwrap();
        sleep(SECOND).await;
        cluster.node(1).retire("numbers").await.unwrap();
        for (old, new) in [(1, 4), (2, 5), (3, 6)] {
            cluster.node(3).add_voter(new, &format!("node{new}")).await.unwrap();
            cluster.set_voters(new, &(old..=new).collect::<Vec<_>>());
            cluster.start(new).await.ready().await.unwrap();
            cluster.crash(old);
            sleep(SECOND).await;
            cluster.node(4).remove_voter(old).await.unwrap();
            sleep(SECOND).await;
        }
        let maps = [open(cluster, 4).await, open(cluster, 5).await, open(cluster, 6).await];
        expect_consent(&maps[0]).await;
    });
}

#[test]
fn an_outdated_list_does_not_confirm_a_change_of_the_voters() {
    Simulation::new(5).durable().run(async |cluster| {
        cluster.node(5).ready().await.unwrap();
        cluster.crash(5);
        sleep(SECOND).await;
        cluster.node(1).add_voter(6, "node6").await.unwrap();
        cluster.join(5).await.remove_voter(6).await.unwrap();
        sleep(SECOND).await;
        assert_eq!(cluster.node(1).views().next().await.unwrap().voters.len(), 5);
    });
}

#[test]
fn the_only_voter_can_repeat_an_addition() {
    Simulation::new(1).durable().run(async |cluster| {
        for _ in 0..2 {
            cluster.node(1).add_voter(2, "node2").await.unwrap();
        }
    });
}
