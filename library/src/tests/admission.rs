//! Which nodes may begin a history or take part in one, and the reasons that the others see.

use std::time::Duration;

use tokio::time::{sleep, timeout};

use super::returns::{grow, try_lead};
use super::{Numbers, open, open_all, restart, value};
use crate::testing::Simulation;
use crate::{Error, Wait};

const SECOND: Duration = Duration::from_secs(1);

#[test]
fn the_first_lease_needs_all_voters_except_among_daemons() {
    // In memory, node 3 may have a lease of 20 s that the others do not know.
    for (simulation, leads, delay) in [
        (super::among_daemons(3), true, 22),
        (super::among_daemons(3).durable(), true, 0),
        (Simulation::new(3), false, 0),
        (Simulation::new(3).durable(), false, 0),
    ] {
        simulation.run(async |cluster| {
            cluster.crash(3);
            sleep(delay * SECOND).await;
            assert_eq!(try_lead(cluster, 1).await.is_some(), leads);
            assert_eq!(cluster.node(1).status().waiting, (!leads).then_some(Wait::FirstStart));
            // The remedy in the message.
            for id in (1..=2).filter(|_| !leads) {
                cluster.set_voters(id, &[1, 2]);
                cluster.start(id).await;
            }
            assert!(try_lead(cluster, 2).await.is_some());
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
fn one_node_that_only_joins_prevents_a_first_start_until_the_operator_asks() {
    Simulation::new(3).run(async |cluster| {
        cluster.join(3).await;
        let maps = [open(cluster, 1).await, open(cluster, 2).await, open(cluster, 3).await];
        assert_eq!(maps[0].get(&1).await, Err(Error::Unavailable(Wait::FirstStart)));
        cluster.node(3).found().await.unwrap();
        assert_eq!(value(&maps[0], 1).await, None);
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

#[test]
fn a_daemon_without_the_program_delays_no_first_start() {
    for simulation in [super::among_daemons(3), super::among_daemons(3).durable()] {
        simulation.run(async |cluster| {
            // The protocol stack of node 3 keeps running.
            cluster.drop_node(3);
            let [a, _b] = [open(cluster, 1).await, open(cluster, 2).await];
            cluster.node(1).ready().await.unwrap();
            a.put(1, 11).await.unwrap();
        });
    }
}
