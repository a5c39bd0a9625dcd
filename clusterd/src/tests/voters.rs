//! Changes of the voters that lack a majority, and the reasons that a program sees.

use std::time::Duration;

use tokio::time::sleep;

use super::returns::lead;
use super::{open, restart, value};
use crate::testing::Simulation;
use crate::{Error, Wait};

const SECOND: Duration = Duration::from_secs(1);

#[test]
fn two_voters_become_one_with_consent() {
    for simulation in [Simulation::new(2), Simulation::new(2).durable()] {
        simulation.run(async |cluster| {
            let (node, [a, _b]) =
                (cluster.node(1), [open(cluster, 1).await, open(cluster, 2).await]);
            a.put(1, 10).await.unwrap();
            let token = lead(cluster, 2).await.token();
            cluster.crash(2);
            sleep(SECOND).await;
            assert_eq!(node.remove_voter(2).await, Err(Error::Unavailable(Wait::Majority)));
            node.accept_loss().await;
            node.remove_voter(2).await.unwrap();
            assert!(lead(cluster, 1).await.token() > token);
            assert_eq!(a.get(&1).await, Err(Error::Unavailable(Wait::StateLost)));
            a.accept_loss().await;
            assert_eq!(value(&a, 1).await, Some(10));
        });
    }
}

#[test]
fn the_only_voter_undoes_an_addition_after_a_restart() {
    Simulation::new(1).durable().run(async |cluster| {
        open(cluster, 1).await.put(1, 10).await.unwrap();
        cluster.node(1).add_voter(2, "typo").await.unwrap();
        let map = restart(cluster, 1).await;
        sleep(SECOND).await;
        cluster.node(1).remove_voter(2).await.unwrap();
        assert_eq!(value(&map, 1).await, Some(10));
    });
}

#[test]
fn one_of_two_voters_confirms_no_change_by_itself() {
    Simulation::new(2).durable().run(async |cluster| {
        let unavailable = Err(Error::Unavailable(Wait::Majority));
        cluster.node(1).ready().await.unwrap();
        cluster.crash(2);
        sleep(SECOND).await;
        assert_eq!(cluster.node(1).remove_voter(3).await, unavailable);
        cluster.wipe(1);
        assert_eq!(cluster.start(1).await.remove_voter(2).await, unavailable);
    });
}

#[test]
fn a_refused_change_names_its_remedy() {
    for voters in [2, 3] {
        Simulation::new(voters).run(async |cluster| {
            let node = cluster.node(1);
            node.ready().await.unwrap();
            let running = "node 2 is running: stop it before you remove it".to_owned();
            assert_eq!(node.remove_voter(2).await, Err(Error::Invalid(running)));
            if voters == 3 {
                cluster.crash(3);
                sleep(SECOND).await;
                let why = node.add_voter(4, "node4").await.unwrap_err().to_string();
                assert!(why.starts_with("only 2 of the 4 voters would be running"), "{why}");
            }
        });
    }
}

#[test]
fn a_change_succeeds_only_after_a_majority_has_written_to_its_disks() {
    Simulation::new(3).durable().run(async |cluster| {
        let node = cluster.node(1);
        node.ready().await.unwrap();
        cluster.crash(3);
        sleep(SECOND).await;
        cluster.set_disk_full(2, true);
        assert_eq!(node.remove_voter(3).await, Err(Error::OutcomeUnknown));
        assert_eq!(node.remove_voter(3).await, Err(Error::Unavailable(Wait::Majority)));
        cluster.set_disk_full(2, false);
        cluster.crash(2);
        cluster.start(2).await.ready().await.unwrap();
        node.remove_voter(3).await.unwrap();
    });
}

#[test]
fn a_change_warns_of_a_map_that_is_closed() {
    for is_closed in [false, true] {
        let log = crate::captured::warnings(|| {
            Simulation::new(1).run(async |cluster| {
                let mut map = Some(open(cluster, 1).await);
                map.as_ref().unwrap().ready().await.unwrap();
                map.take_if(|_| is_closed);
                sleep(SECOND).await;
                cluster.node(1).add_voter(2, "node2").await.unwrap();
            });
        });
        let is_warning = |it: &str| it.contains("not open here") && it.contains("map/numbers");
        assert_eq!(log.lines().any(is_warning), is_closed, "{log}");
    }
}
