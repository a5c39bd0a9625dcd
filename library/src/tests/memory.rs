//! The program of the README has no `state_dir`. It is scaled, moved, and given another lease.

use std::time::Duration;

use tokio::time::{Instant, timeout};

use super::returns::{lead, try_lead};
use crate::testing::Simulation;
use crate::{Safety, Wait};

const SECOND: Duration = Duration::from_secs(1);

#[test]
fn further_nodes_with_a_longer_list_do_not_lead_beside_the_first() {
    Simulation::new(1).run(async |cluster| {
        let first = lead(cluster, 1).await;
        cluster.partition(&[1]);
        for id in [2, 3] {
            cluster.set_voters(id, &[1, 2, 3]);
            cluster.start(id).await;
        }
        assert!(try_lead(cluster, 2).await.is_none() && first.is_valid());
        assert_eq!(cluster.node(2).status().waiting, Some(Wait::FirstStart));
        // The new list reaches the first node, too.
        drop(first);
        cluster.heal();
        cluster.set_voters(1, &[1, 2, 3]);
        cluster.start(1).await;
        assert!(try_lead(cluster, 2).await.is_some());
    });
}

#[test]
#[ignore = "slow"]
fn a_moved_node_does_not_lead_beside_its_old_host() {
    const NEW_HOST: u32 = 11;
    for restarts_third in [true, false] {
        Simulation::new(3).run(async |cluster| {
            let first = lead(cluster, 2).await;
            cluster.partition(&[1, 2]);
            cluster.make_twin(NEW_HOST, 1);
            cluster.start(NEW_HOST).await;
            if restarts_third {
                cluster.start(3).await;
            }
            assert!(try_lead(cluster, 3).await.is_none() && first.is_valid());
        });
    }
}

#[test]
fn a_shorter_lease_does_not_overlap_a_longer_one() {
    Simulation::new(3).run(async |cluster| {
        let first = cluster.node(1).lead("job", Safety::Lease(30 * SECOND)).await.unwrap();
        cluster.partition(&[1]);
        for id in [2, 3] {
            cluster.start(id).await;
        }
        let mut second = std::pin::pin!(lead(cluster, 2));
        assert!(timeout(10 * SECOND, &mut second).await.is_err());
        cluster.heal();
        let second = second.await;
        assert!(!first.is_valid() && second.token() > first.token());
    });
}

#[test]
#[ignore = "slow"]
fn among_daemons_a_shorter_lease_does_not_overlap_that_of_an_absent_voter() {
    for heals_after in [2 * SECOND, 60 * SECOND] {
        super::among_daemons(3).run(async |cluster| {
            let start = Instant::now();
            cluster.node(2).lead("other", Safety::Lease(SECOND)).await.unwrap().resign().await;
            assert!(start.elapsed() < 5 * SECOND, "all voters are present");
            let first = cluster.node(1).lead("job", Safety::Lease(40 * SECOND)).await.unwrap();
            cluster.partition(&[1]);
            for id in [2, 3] {
                cluster.start(id).await;
            }
            let node = cluster.node(2);
            let mut second = std::pin::pin!(node.lead("job", Safety::Lease(2 * SECOND)));
            let second = if let Ok(second) = timeout(heals_after, &mut second).await {
                second
            } else {
                assert!(heals_after < 60 * SECOND, "a majority suffices");
                cluster.heal();
                second.await
            };
            assert!(!first.is_valid() && second.unwrap().is_valid());
        });
    }
}

#[test]
fn among_daemons_a_guest_waits_for_the_lease_of_an_absent_voter() {
    super::among_daemons(3).run(async |cluster| {
        let first = cluster.node(1).lead("job", Safety::Lease(15 * SECOND)).await.unwrap();
        cluster.partition(&[1]);
        for id in [2, 3] {
            cluster.start(id).await;
        }
        let guest = cluster.start_guest(100).await;
        let second = guest.lead("job", Safety::Lease(2 * SECOND)).await.unwrap();
        assert!(!first.is_valid() && second.is_valid());
    });
}
