//! Changes of the voters that lack a majority, and the reasons that a program sees.

use std::time::Duration;

use tokio::time::{sleep, timeout};

use super::returns::{grow, lead};
use super::{open, recover, restart, value};
use crate::testing::{Cluster, Simulation};
use crate::voter_list::VoterList;
use crate::{Condition, Error, Wait};

const SECOND: Duration = Duration::from_secs(1);

#[test]
fn two_voters_become_one_by_a_recovery() {
    Simulation::new(2).durable().run(async |cluster| {
        let (node, [a, _b]) = (cluster.node(1), [open(cluster, 1).await, open(cluster, 2).await]);
        a.put(1, 10).await.unwrap();
        let token = lead(cluster, 2).await.token();
        cluster.crash(2);
        sleep(SECOND).await;
        assert_eq!(node.remove_voter(2).await, Err(Error::Unavailable(Wait::Majority)));
        assert_eq!(value(&recover(cluster, &[1]).await[0], 1).await, Some(10));
        assert!(lead(cluster, 1).await.token() > token);
    });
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
fn a_change_takes_effect_only_after_a_majority_has_written_to_its_disks() {
    Simulation::new(3).durable().run(async |cluster| {
        let node = cluster.node(1);
        sleep(3 * SECOND).await;
        cluster.crash(3);
        sleep(SECOND).await;
        cluster.set_disk_full(2, true);
        assert!(node.remove_voter(3).await.is_err());
        assert_eq!(voters(cluster, 1).await, [1, 2, 3]);
        cluster.set_disk_full(2, false);
        cluster.start(2).await.ready().await.unwrap();
        node.remove_voter(3).await.unwrap();
    });
}

#[test]
fn an_addition_that_a_node_refuses_is_withdrawn_also_after_its_caller_has_failed() {
    Simulation::new(3).durable().run(async |cluster| {
        let node = cluster.node(1);
        sleep(3 * SECOND).await;
        cluster.refuse_host(2, "typo");
        let result = node.add_voter(4, "typo").await;
        assert!(matches!(&result, Err(Error::Invalid(why)) if why.contains("typo is unusable")));
        sleep(3 * SECOND).await;
        assert_eq!((voters(cluster, 3).await, node.status().problems), (vec![1, 2, 3], vec![]));
        // A caller fails after its record.
        let table = node.leases().table();
        let mut list = table.read_local(VoterList::recorded).unwrap();
        list.version += 1;
        list.voters.insert(4, "typo".to_owned());
        table.submit(table.read_local(|it| it.add_record(&list.record(), 1))).await.unwrap();
        for seconds in [4, 1, 1, 1] {
            sleep(seconds * SECOND).await;
            for id in 1..=3 {
                let problems = cluster.node(id).status().problems;
                assert!(matches!(&problems[..], [it] if it.condition == Condition::RefusedVoters));
            }
        }
        // The remedy in the message.
        node.remove_voter(4).await.unwrap();
        sleep(3 * SECOND).await;
        assert_eq!(node.status().problems, []);
        node.add_voter(4, "node4").await.unwrap();
        assert_eq!(voters(cluster, 1).await, [1, 2, 3, 4]);
    });
}

async fn voters(cluster: &Cluster, id: u32) -> Vec<u32> {
    cluster.node(id).views().next().await.unwrap().voters.iter().map(|it| it.id).collect()
}

/// Cuts the power of nodes 1 to `last`, and starts some of them with working disks.
async fn power_cycle(cluster: &Cluster, last: u32, ids: &[u32]) {
    for id in 1..=last {
        cluster.crash(id);
        cluster.set_disk_delay(id, Duration::ZERO);
    }
    for id in ids {
        cluster.start(*id).await;
    }
    sleep(3 * SECOND).await;
}

#[test]
#[ignore = "slow"]
fn all_voters_get_one_list_after_a_power_failure_during_a_change() {
    for millis in [0, 3, 6, 10, 15, 25, 50] {
        Simulation::new(5).durable().run(async |cluster| {
            let node = cluster.node(1);
            sleep(3 * SECOND).await;
            cluster.crash(5);
            sleep(SECOND).await;
            let _ = timeout(Duration::from_millis(millis), node.remove_voter(5)).await;
            power_cycle(cluster, 5, &[2, 3, 4]).await;
            sleep(2 * SECOND).await;
            let list = voters(cluster, 2).await;
            // The caller may have had the only copy of the change.
            cluster.start(1).await.ready().await.unwrap();
            sleep(3 * SECOND).await;
            for id in 1..=4 {
                assert_eq!(voters(cluster, id).await, list, "{millis} ms");
            }
        });
    }
}

#[test]
fn a_node_starts_alone_with_the_list_in_its_log() {
    Simulation::new(1).durable().run(async |cluster| {
        drop(grow(cluster).await);
        power_cycle(cluster, 3, &[1]).await;
        assert_eq!(voters(cluster, 1).await, [1, 2, 3]);
    });
}

#[test]
fn the_voters_do_not_change_before_the_first_start() {
    Simulation::new(3).durable().run(async |cluster| {
        cluster.wipe(3);
        let (node, refusal) = (cluster.node(1), Err(Error::Unavailable(Wait::FirstStart)));
        assert_eq!(node.remove_voter(3).await, refusal);
        assert_eq!(node.add_voter(4, "node4").await, refusal);
        assert_eq!(voters(cluster, 1).await, [1, 2, 3]);
    });
}

#[test]
fn an_empty_founder_looks_for_its_cluster_before_it_confirms_a_removal() {
    Simulation::new(1).durable().run(async |cluster| {
        let _maps = grow(cluster).await;
        cluster.wipe(1);
        cluster.found(1);
        cluster.partition(&[1]);
        let node = cluster.start(1).await;
        sleep(SECOND / 2).await;
        assert_eq!(node.status().waiting, Some(Wait::FirstStart));
        cluster.heal();
        let result = node.remove_voter(3).await;
        assert!(result.is_err() && voters(cluster, 2).await == [1, 2, 3], "{result:?}");
    });
}

#[test]
fn a_voter_that_has_never_started_costs_no_majority() {
    for failed in [1, 3] {
        Simulation::new(3).durable().run(async |cluster| {
            let ([_a, b, _c], node) = (super::open_all(cluster).await, cluster.node(2));
            node.add_voter(4, "typo").await.unwrap();
            cluster.crash(failed);
            sleep(2 * SECOND).await;
            b.put(1, 10).await.unwrap();
            node.remove_voter(4).await.unwrap();
            node.remove_voter(failed).await.unwrap();
            assert_eq!((voters(cluster, 2).await.len(), value(&b, 1).await), (2, Some(10)));
        });
    }
}
