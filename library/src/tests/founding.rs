//! A cluster is founded once, and a map that has had a state does not start empty again.

use std::time::Duration;

use tokio::time::sleep;

use super::returns::grow;
use super::{Numbers, open, open_all, restart, value};
use crate::testing::{Cluster, Simulation};
use crate::{Error, Wait};

const SECOND: Duration = Duration::from_secs(1);

async fn join(cluster: &Cluster, id: u32) -> Numbers {
    cluster.join(id).await;
    open(cluster, id).await
}

/// Requires that a map waits, and starts empty after the remedy in the message.
async fn expect_wait(cluster: &Cluster, id: u32, map: &Numbers) {
    assert_eq!(map.get(&1).await, Err(Error::Unavailable(Wait::NoCluster)));
    cluster.node(id).forget("numbers").await.unwrap();
    assert_eq!(value(map, 1).await, None);
}

#[test]
fn an_empty_voter_beside_a_survivor_offers_no_code() {
    Simulation::new(2).durable().run(async |cluster| {
        cluster.node(1).ready().await.unwrap();
        cluster.wipe(2);
        let node = cluster.start(2).await;
        sleep(3 * SECOND).await;
        assert_eq!(node.founding_code(), Err(Error::Unavailable(Wait::StateLost)));
    });
}

#[test]
fn a_code_is_used_up_by_a_call_that_fails() {
    Simulation::new(2).durable().run(async |cluster| {
        (1..=2).for_each(|id| cluster.wipe(id));
        let node = cluster.start(1).await;
        let code = node.founding_code().unwrap();
        assert_eq!(node.found_with(&code).await, Err(Error::Unavailable(Wait::Majority)));
        cluster.start(2).await;
        assert!(matches!(node.found_with(&code).await, Err(Error::Invalid(_))));
        node.found_with(&node.founding_code().unwrap()).await.unwrap();
    });
}

#[test]
fn the_tool_founds_one_cluster_and_leaves_no_permission() {
    Simulation::new(2).durable().run(async |cluster| {
        (1..=2).for_each(|id| cluster.wipe(id));
        let node = cluster.start(1).await;
        assert_eq!(node.found().await, Err(Error::Unavailable(Wait::Majority)));
        let second = cluster.start(2).await;
        sleep(5 * SECOND).await;
        assert_eq!((node.cluster_id(), node.status().waiting), (None, Some(Wait::NoCluster)));
        let id = second.found().await.unwrap();
        node.ready().await.unwrap();
        assert_eq!(node.cluster_id(), Some(id));
        assert!(matches!(node.found().await, Err(Error::Invalid(_))));
    });
}

#[test]
fn the_tool_reports_no_founding_if_the_node_joins_a_cluster() {
    Simulation::new(3).durable().run(async |cluster| {
        sleep(3 * SECOND).await;
        cluster.wipe(1);
        cluster.partition(&[1]);
        let node = cluster.start(1).await;
        let heal = async {
            sleep(3 * SECOND).await;
            cluster.heal();
        };
        let (result, ()) = tokio::join!(node.found(), heal);
        assert!(matches!(result, Err(Error::Invalid(_))), "{result:?}");
    });
}

#[test]
fn a_map_in_memory_that_begins_again_beside_its_record_is_logged() {
    let log = crate::captured::warnings(|| {
        Simulation::new(3).run(async |cluster| {
            let [a, _b, _c] = open_all(cluster).await;
            a.put(1, 10).await.unwrap();
            let _others = [restart(cluster, 2).await, restart(cluster, 3).await];
            assert_eq!(a.get(&1).await, Err(Error::Unavailable(Wait::StateLost)));
            // The remedy in the message.
            assert_eq!(value(&restart(cluster, 1).await, 1).await, None);
        });
    });
    assert!(log.contains("no voter has kept this state in its memory"), "{log}");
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
fn a_map_in_memory_does_not_start_again_on_nodes_that_only_join() {
    Simulation::new(3).run(async |cluster| {
        let [a, _b, _c] = open_all(cluster).await;
        a.put(1, 10).await.unwrap();
        let _others = [join(cluster, 2).await, join(cluster, 3).await];
        sleep(3 * SECOND).await;
        expect_wait(cluster, 2, &join(cluster, 1).await).await;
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
        expect_wait(cluster, 4, &maps[0]).await;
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
