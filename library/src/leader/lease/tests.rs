//! The task of a lease: when it renews, repeats a command, and gives up.

use tokio::time::{Instant, sleep};

use super::*;
use crate::Safety;
use crate::testing::{Cluster, Simulation};

const SECOND: Duration = Duration::from_secs(1);
const LEASE: Duration = Duration::from_secs(12);

async fn lead(cluster: &Cluster) -> Leader {
    cluster.node(1).lead("job", Safety::Lease(LEASE)).await.unwrap()
}

/// A task of node 1 that has not started, and the sender of its `is_leaving`.
fn task(cluster: &Cluster) -> (Task, watch::Sender<bool>) {
    let sender = watch::Sender::new(false);
    let is_leaving = sender.subscribe();
    let shared = Arc::clone(&cluster.node(1).leases().shared);
    (Task { shared, is_leaving, name: "job".to_owned(), duration: LEASE }, sender)
}

fn version(task: &Task) -> Version {
    task.shared.table.read_local(|table| table.observe("job", LEASE)).unwrap().0
}

/// Grants the lease with the claim 7, and returns the token. Nothing renews it.
async fn grant(task: &Task) -> u64 {
    task.shared.table.ready().await.unwrap();
    let (name, seen) = (task.name.clone(), version(task));
    let command = Command::Acquire { name, node: 1, duration: LEASE, seen, claim: 7 };
    task.shared.table.submit(command).await.unwrap().unwrap()
}

async fn seconds(work: impl Future<Output = ()>) -> u64 {
    let start = Instant::now();
    timeout(2 * LEASE, work).await.unwrap();
    start.elapsed().as_secs()
}

#[test]
fn a_release_is_repeated_until_it_succeeds_or_the_lease_or_the_node_ends() {
    Simulation::new(3).run(async |cluster| {
        let (task, is_leaving) = task(cluster);
        let token = grant(&task).await;
        assert_eq!(seconds(task.release(token, None)).await, 0);
        cluster.partition(&[1]);
        assert_eq!(seconds(task.release(token, None)).await, 15);
        is_leaving.send_replace(true);
        assert_eq!(seconds(task.release(token, None)).await, 5);
        is_leaving.send_replace(false);
        drop(is_leaving);
        assert_eq!(seconds(task.release(token, None)).await, 5);
    });
}

#[test]
fn the_search_for_a_grant_outlasts_a_partition_unless_the_node_leaves() {
    Simulation::new(3).run(async |cluster| {
        let (task, is_leaving) = task(cluster);
        let token = grant(&task).await;
        cluster.partition(&[1]);
        let mut search = std::pin::pin!(task.find_grant(7));
        assert!(timeout(REQUEST_TIMEOUT + SECOND, &mut search).await.is_err());
        cluster.heal();
        assert_eq!(search.await, Some(token));
        cluster.partition(&[1]);
        is_leaving.send_replace(true);
        assert_eq!(timeout(LEASE, task.find_grant(7)).await, Ok(None));
    });
}

#[test]
fn a_call_takes_over_only_an_abandoned_attempt_with_its_duration() {
    Simulation::new(1).run(async |cluster| {
        lead(cluster).await.resign().await;
        let node = cluster.node(1);
        let step = |duration| node.leases().next_step("job", duration).unwrap();
        let first = step(LEASE);
        assert!(matches!((&first, step(LEASE)), (Step::Receive(_), Step::Wait(None))));
        drop(first);
        assert!(matches!((step(SECOND), step(LEASE)), (Step::Wait(None), Step::Receive(_))));
    });
}

#[test]
fn a_lease_is_renewed_only_until_it_has_expired() {
    Simulation::new(1).run(async |cluster| {
        let (task, _is_leaving) = task(cluster);
        let (token, host) = (grant(&task).await, &task.shared.table.host);
        for (left, is_renewed) in [(SECOND, false), (3 * SECOND, true)] {
            let (seen, start) = (version(&task), host.now());
            let (leader, term) = Leader::new(Arc::clone(host), token, Some(start + left));
            let continues =
                timeout(4 * SECOND, task.renew(token, seen, start, &term)).await.is_err();
            assert_eq!([continues, leader.is_valid(), version(&task) != seen], [is_renewed; 3]);
        }
    });
}

#[test]
fn a_renewal_that_succeeds_after_a_loss_ends_the_lease() {
    Simulation::new(3).run(async |cluster| {
        let leader = lead(cluster).await;
        cluster.crash(2);
        cluster.crash(3);
        sleep(LEASE / RENEWALS + SECOND / 10).await;
        cluster.start(2).await;
        cluster.start(3).await;
        // The next renewal would notice the loss, too.
        timeout(LEASE / RENEWALS - SECOND / 5, leader.lost()).await.unwrap();
    });
}
