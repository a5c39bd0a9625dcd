//! `try_lead`, and the stream of leaders with their values.

use std::time::Duration;

use tokio::time::{Instant, sleep, timeout};

use crate::testing::{Cluster, Simulation};
use crate::{Error, Leader, Leaders, Safety, Wait};

const LEASE: Duration = Duration::from_secs(2);

async fn try_lead(cluster: &Cluster, id: u32) -> Result<Option<Leader>, Error> {
    cluster.node(id).try_lead("job", Safety::Lease(LEASE)).await
}

async fn next(leaders: &mut Leaders) -> Option<(u32, Option<String>)> {
    let leader = timeout(2 * LEASE, leaders.next()).await.unwrap().unwrap();
    leader.map(|it| (it.node, it.value))
}

#[test]
fn try_lead_takes_a_free_name_and_does_not_wait_for_a_holder() {
    Simulation::new(3).run(async |cluster| {
        let attempt = async |id| try_lead(cluster, id).await.unwrap();
        let all = tokio::join!(attempt(1), attempt(1), attempt(2), attempt(3));
        let mut leaders: Vec<_> = <[_; 4]>::from(all).into_iter().flatten().collect();
        assert_eq!(leaders.len(), 1, "a new cluster has exactly one winner");
        assert!(timeout(LEASE / 20, attempt(2)).await.unwrap().is_none());
        leaders.remove(0).resign().await;
        let old = timeout(LEASE / 20, attempt(3)).await.unwrap().unwrap();
        cluster.crash(3);
        assert!(attempt(1).await.is_none());
        sleep(LEASE + LEASE / 10).await;
        assert!(attempt(1).await.unwrap().token() > old.token() && !old.is_valid());
    });
}

#[test]
fn try_lead_fails_without_a_majority() {
    Simulation::new(3).run(async |cluster| {
        let _leader = try_lead(cluster, 1).await.unwrap().unwrap();
        assert!(try_lead(cluster, 2).await.unwrap().is_none());
        cluster.partition(&[2]);
        assert_eq!(try_lead(cluster, 2).await.err(), Some(Error::Unavailable(Wait::Majority)));
    });
}

#[test]
fn try_lead_names_a_long_wait_after_the_first_start() {
    Simulation::new(3).run(async |cluster| {
        let (node, lease) = (cluster.node(1), Duration::from_secs(12));
        let attempt = async || node.try_lead("job", Safety::Lease(lease)).await;
        assert_eq!(attempt().await.err(), Some(Error::Unavailable(Wait::Expiry)));
        sleep(lease + lease / 10).await;
        assert!(attempt().await.unwrap().is_some());
    });
}

#[test]
fn try_lead_on_a_new_guest_waits_for_a_renewal_or_the_expiry() {
    Simulation::new(3).run(async |cluster| {
        let old = cluster.start_guest(100).await.lead("job", Safety::Lease(LEASE)).await.unwrap();
        cluster.start_guest(101).await.ready().await.unwrap();
        assert!(timeout(LEASE / 4, try_lead(cluster, 101)).await.unwrap().unwrap().is_none());
        assert!(timeout(LEASE / 20, try_lead(cluster, 101)).await.unwrap().unwrap().is_none());
        cluster.crash(100);
        sleep(LEASE).await;
        cluster.start_guest(102).await;
        assert!(try_lead(cluster, 102).await.unwrap().unwrap().token() > old.token());
    });
}

#[test]
#[ignore = "slow"]
fn try_lead_takes_no_missed_renewal_for_a_live_holder() {
    for (id, pauses) in [(5, false), (5, true), (100, false), (100, true)] {
        Simulation::new(5).run(async |cluster| {
            let _old = cluster.node(1).lead("job", Safety::Lease(LEASE)).await.unwrap();
            cluster.start_guest(100).await.ready().await.unwrap();
            if pauses {
                cluster.pause(id);
            } else {
                cluster.partition(&[id]);
            }
            sleep(2 * LEASE).await;
            cluster.crash(1);
            sleep(2 * LEASE).await;
            cluster.heal();
            cluster.resume(id);
            cluster.node(id).ready().await.unwrap();
            assert!(try_lead(cluster, id).await.unwrap().is_some(), "node {id}");
        });
    }
}

#[test]
fn try_lead_names_a_long_wait_for_a_silent_holder() {
    Simulation::new(3).run(async |cluster| {
        let lease = Safety::Lease(Duration::from_secs(8));
        let _old = cluster.node(3).lead("job", lease).await.unwrap();
        cluster.crash(3);
        sleep(LEASE).await;
        let guest = cluster.start_guest(100).await;
        let first = guest.try_lead("job", lease).await;
        assert_eq!(first.err(), Some(Error::Unavailable(Wait::Expiry)));
        assert!(guest.try_lead("job", lease).await.unwrap().is_some());
    });
}

#[test]
fn the_stream_shows_each_leader_with_its_value() {
    Simulation::new(3).force_snapshots().run(async |cluster| {
        let mut leaders = cluster.node(3).leaders("job");
        assert_eq!(next(&mut leaders).await, None);
        let first = try_lead(cluster, 1).await.unwrap().unwrap();
        assert_eq!(next(&mut leaders).await, Some((1, None)));
        for value in ["one:80", "one:81"] {
            first.announce(value).await.unwrap();
            assert_eq!(next(&mut leaders).await, Some((1, Some(value.to_owned()))));
        }
        assert!(timeout(3 * LEASE, leaders.next()).await.is_err(), "renewals are no change");
        let mut restarted = cluster.start(2).await.leaders("job");
        assert_eq!(next(&mut restarted).await, Some((1, Some("one:81".to_owned()))));
        cluster.crash(1);
        assert_eq!(next(&mut leaders).await, None);
        assert_eq!(first.announce("late").await, Err(Error::Lost));
        let second = cluster.node(2).lead("job", Safety::Lease(LEASE)).await.unwrap();
        assert_eq!(next(&mut leaders).await, Some((2, None)));
        second.announce(&"x".repeat(1024)).await.unwrap();
        assert!(matches!(second.announce(&"x".repeat(1025)).await, Err(Error::Invalid(_))));
        let node = cluster.node(3);
        let count = async || node.leases().table().read(|it| it.count_values("job")).await;
        assert_eq!(count().await, Ok(1));
        second.resign().await;
        sleep(LEASE / 10).await;
        assert_eq!((next(&mut leaders).await, count().await), (None, Ok(0)));
        node.leave().await;
        assert_eq!(leaders.next().await, Err(Error::Stopped));
    });
}

#[test]
fn a_node_that_is_cut_off_shows_no_leader_until_it_is_back() {
    Simulation::new(3).run(async |cluster| {
        let _leader = try_lead(cluster, 1).await.unwrap().unwrap();
        let mut leaders = cluster.node(3).leaders("job");
        while next(&mut leaders).await.is_none() {}
        let start = Instant::now();
        cluster.partition(&[3]);
        assert_eq!(next(&mut leaders).await, None);
        assert!(start.elapsed() < LEASE + LEASE / 5);
        cluster.heal();
        assert_eq!(next(&mut leaders).await, Some((1, None)));
    });
}
