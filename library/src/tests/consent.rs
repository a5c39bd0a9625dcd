//! The calls by which a program allows or forbids a new history, and the reasons that it sees.

use std::time::Duration;

use tokio::time::{sleep, timeout};

use super::returns::{grow, lead, try_lead};
use super::{Numbers, open, open_all, restart, value, when_shown};
use crate::testing::{Cluster, Simulation};
use crate::{Error, Wait};

const SECOND: Duration = Duration::from_secs(1);

#[test]
fn leases_on_disks_wait_for_consent_after_a_loss() {
    Simulation::new(3).durable().run(async |cluster| {
        let first = lead(cluster, 1).await;
        for id in [2, 3] {
            cluster.wipe(id);
            cluster.start(id).await;
        }
        assert!(try_lead(cluster, 2).await.is_none());
        assert_eq!(cluster.node(2).status().waiting, Some(Wait::StateLost));
        cluster.node(2).accept_loss().await.unwrap();
        assert!(lead(cluster, 2).await.token() > first.token());
    });
}

#[test]
fn the_first_lease_needs_all_voters_except_in_memory_among_daemons() {
    for (simulation, leads) in
        [(super::among_daemons(3), true), (Simulation::new(3), false), (among_daemons(), false)]
    {
        simulation.run(async |cluster| {
            cluster.crash(3);
            assert_eq!(try_lead(cluster, 1).await.is_some(), leads);
            assert_eq!(cluster.node(1).status().waiting, (!leads).then_some(Wait::FirstStart));
            // The remedy in the message.
            cluster.node(1).accept_loss().await.unwrap();
            lead(cluster, 2).await.resign().await;
        });
    }
}

#[test]
pub(super) fn a_node_that_only_joins_founds_nothing() {
    for simulation in [Simulation::new(1), Simulation::new(1).durable()] {
        simulation.run(async |cluster| {
            let _maps = grow(cluster).await;
            cluster.wipe(1);
            cluster.partition(&[1]);
            let node = cluster.join(1).await;
            let map = open(cluster, 1).await;
            assert_eq!(map.get(&1).await, Err(Error::Unavailable(Wait::NoCluster)));
            assert!(try_lead(cluster, 1).await.is_none());
            cluster.heal();
            node.ready().await.unwrap();
            assert_eq!(map.get_local(&1).unwrap().value, 10);
            let mut new: Vec<Numbers> = Vec::new();
            for id in 1..=3 {
                new.push(cluster.node(id).map("new").await.unwrap());
            }
            new[0].put(1, 1).await.unwrap();
        });
    }
}

#[test]
fn one_node_that_only_joins_prevents_a_first_start_until_consent() {
    Simulation::new(3).run(async |cluster| {
        cluster.join(3).await;
        let maps = [open(cluster, 1).await, open(cluster, 2).await, open(cluster, 3).await];
        assert_eq!(maps[0].get(&1).await, Err(Error::Unavailable(Wait::FirstStart)));
        maps[2].accept_loss().await.unwrap();
        assert_eq!(value(&maps[0], 1).await, None);
        assert!(cluster.node(3).status().waiting.is_some(), "the leases need their own consent");
        cluster.node(3).accept_loss().await.unwrap();
        cluster.node(3).ready().await.unwrap();
    });
}

#[test]
fn a_node_is_ready_when_all_its_replicas_are() {
    Simulation::new(3).run(async |cluster| {
        let [map, ..] = open_all(cluster).await;
        let node = cluster.node(1);
        sleep(SECOND).await;
        assert!(timeout(5 * SECOND, node.ready()).await.is_err());
        drop(map);
        node.ready().await.unwrap();
        cluster.node(1).leave().await;
        assert_eq!(node.ready().await, Err(Error::Stopped));
    });
}

#[test]
fn a_refused_node_says_so_and_joins_when_it_is_added() {
    Simulation::new(3).run(async |cluster| {
        let [a, _b, _c] = open_all(cluster).await;
        a.put(1, 10).await.unwrap();
        let map = restart(cluster, 4).await;
        assert_eq!(map.get(&1).await, Err(Error::Unavailable(Wait::Refused)));
        assert_eq!((map.get_local(&1), a.status().unresponsive), (None, Vec::new()));
        cluster.crash(4);
        sleep(SECOND).await;
        cluster.node(1).add_voter(4, "node4").await.unwrap();
        assert_eq!(value(&restart(cluster, 4).await, 1).await, Some(10));
    });
}

#[test]
fn a_voter_with_an_old_list_is_never_refused() {
    for simulation in [Simulation::new(4), Simulation::new(4).durable()] {
        simulation.run(async |cluster| {
            cluster.node(3).ready().await.unwrap();
            cluster.crash(3);
            sleep(SECOND).await;
            cluster.node(1).add_voter(5, "node5").await.unwrap();
            cluster.set_latency(3, Duration::from_millis(5));
            let node = cluster.start(3).await;
            for _ in 0..2000 {
                assert_ne!(node.status().waiting, Some(Wait::Refused));
                sleep(Duration::from_millis(1)).await;
            }
            assert_eq!(node.status().waiting, None);
        });
    }
}

fn among_daemons() -> Simulation {
    super::among_daemons(3).durable().time_limit(120 * SECOND)
}

/// Sets key 1 to 11, and wipes nodes 2 and 3. Returns the map of node 1.
async fn only_copy(cluster: &Cluster) -> Numbers {
    let [a, _b, _c] = open_all(cluster).await;
    a.put(1, 11).await.unwrap();
    sleep(SECOND).await;
    (2..=3).for_each(|id| cluster.wipe(id));
    a
}

async fn expect_refusal(map: &Numbers) {
    sleep(4 * SECOND).await;
    assert_eq!(map.accept_loss().await, Err(Error::Unavailable(Wait::Majority)));
}

#[test]
fn a_consent_to_a_loss_waits_for_a_daemon_whose_disk_fails() {
    for keeps_node in [true, false] {
        among_daemons().run(async |cluster| {
            let a = only_copy(cluster).await;
            cluster.set_disk_full(1, true);
            if !keeps_node {
                cluster.drop_node(1);
            }
            for id in 2..=3 {
                cluster.start(id).await;
            }
            let maps = [open(cluster, 2).await, open(cluster, 3).await];
            expect_refusal(&maps[0]).await;
            // Like a restart of its daemon.
            cluster.disconnect(1);
            sleep(4 * SECOND).await;
            assert_eq!(a.status().waiting, Some(Wait::Disk));
            cluster.set_disk_full(1, false);
            when_shown(async || a.accept_loss().await).await;
            assert_eq!(value(&maps[1], 1).await, Some(11));
        });
    }
}

#[test]
fn a_consent_to_a_loss_is_refused_while_an_embedded_voter_pauses() {
    Simulation::new(3).durable().run(async |cluster| {
        let a = only_copy(cluster).await;
        cluster.set_disk_full(1, true);
        for id in 2..=3 {
            cluster.join(id).await;
        }
        let maps = [open(cluster, 2).await, open(cluster, 3).await];
        expect_refusal(&maps[0]).await;
        cluster.pause(1);
        sleep(2 * SECOND).await;
        assert!(maps[0].accept_loss().await.is_err());
        cluster.resume(1);
        sleep(4 * SECOND).await;
        cluster.set_disk_full(1, false);
        when_shown(async || a.accept_loss().await).await;
        assert_eq!(value(&maps[1], 1).await, Some(11));
    });
}

#[test]
fn a_consent_to_a_loss_does_not_wait_for_a_daemon_without_the_program() {
    among_daemons().run(async |cluster| {
        // The protocol stack of node 3 keeps running.
        cluster.drop_node(3);
        let (node, a, _old) = (cluster.node(1), open(cluster, 1).await, open(cluster, 2).await);
        sleep(4 * SECOND).await;
        node.accept_loss().await.unwrap();
        a.put(1, 11).await.unwrap();
        cluster.node(2).ready().await.unwrap();
        sleep(SECOND).await;
        cluster.wipe(2);
        let b = restart(cluster, 2).await;
        sleep(4 * SECOND).await;
        assert_eq!(b.get(&1).await, Err(Error::Unavailable(Wait::StateLost)));
        tokio::try_join!(node.accept_loss(), a.accept_loss()).unwrap();
        assert_eq!(value(&b, 1).await, Some(11));
        cluster.node(2).ready().await.unwrap();
    });
}

#[test]
fn a_consent_without_a_loss_does_not_cover_a_later_one() {
    Simulation::new(3).durable().run(async |cluster| {
        let [a, _b, c] = open_all(cluster).await;
        cluster.partition(&[3]);
        a.put(1, 11).await.unwrap();
        cluster.crash(1);
        cluster.wipe(2);
        sleep(2 * SECOND).await;
        assert_eq!(c.accept_loss().await, Err(Error::Unavailable(Wait::Majority)));
        cluster.heal();
        let _b = restart(cluster, 2).await;
        sleep(5 * SECOND).await;
        assert_eq!(c.get(&1).await, Err(Error::Unavailable(Wait::StateLost)));
    });
}

#[test]
fn a_consent_ends_with_its_call() {
    Simulation::new(2).witness().run(async |cluster| {
        let [a, _b] = [open(cluster, 1).await, open(cluster, 2).await];
        sleep(5 * SECOND).await;
        cluster.crash(2);
        a.put(1, 11).await.unwrap();
        cluster.crash(1);
        let b = restart(cluster, 2).await;
        assert_eq!(b.get(&1).await, Err(Error::Unavailable(Wait::Outdated)));
        cluster.set_witness_cut(2, true);
        assert!(timeout(SECOND, b.accept_loss()).await.is_err());
        assert_eq!(b.accept_loss().await, Err(Error::OutcomeUnknown));
        cluster.set_witness_cut(2, false);
        sleep(70 * SECOND).await;
        assert_eq!(b.get(&1).await, Err(Error::Unavailable(Wait::Outdated)));
    });
}
