//! A consent to a loss on an outdated voter, and the return of the other one.

use tokio::time::sleep;

use super::super::{Numbers, open, restart, value};
use super::{SECOND, alone, durable, each_order, lead, until, until_safe};
use crate::testing::Cluster;
use crate::{Error, Wait};

/// Stops `a` after its write alone, and returns the map of `b`.
async fn outdated(cluster: &Cluster, a: u32, b: u32) -> Numbers {
    alone(cluster, a, b).await;
    cluster.crash(a);
    let map = restart(cluster, b).await;
    until(cluster, b, &map, |it| it.ahead == Some(a)).await;
    map
}

#[test]
#[ignore = "slow"]
fn a_consent_waits_for_a_running_voter_whose_disk_fails() {
    each_order(&durable(), async |cluster, a, b| {
        let map = alone(cluster, a, b).await;
        lead(cluster, a).await.resign().await;
        cluster.set_disk_full(a, true);
        let other = restart(cluster, b).await;
        until(cluster, a, &map, |it| it.waiting == Some(Wait::Disk)).await;
        sleep(3 * SECOND).await;
        assert_eq!(other.accept_loss().await, Err(Error::OutcomeUnknown));
        assert_eq!(other.get(&1).await, Err(Error::Unavailable(Wait::Outdated)));
        cluster.set_disk_full(a, false);
        until_safe(cluster, b, &other).await;
        assert_eq!([value(&map, 1).await, value(&other, 1).await], [Some(11); 2]);
    });
}

#[test]
#[ignore = "slow"]
fn a_consent_that_waits_for_the_witness_spares_a_voter_that_has_returned() {
    for is_disk_full in [false, true] {
        each_order(&durable(), async |cluster, a, b| {
            let map = outdated(cluster, a, b).await;
            cluster.set_witness_cut(b, true);
            let call = map.clone();
            cluster.spawn(b, async move { drop(call.accept_loss().await) });
            sleep(SECOND).await;
            cluster.set_disk_full(b, is_disk_full);
            sleep(10 * SECOND).await;
            // The node runs, and has not opened the map.
            cluster.start(a).await;
            sleep(3 * SECOND).await;
            cluster.set_witness_cut(b, false);
            sleep(20 * SECOND).await;
            cluster.set_disk_full(b, false);
            sleep(20 * SECOND).await;
            let other = open(cluster, a).await;
            assert_eq!([value(&other, 1).await, value(&map, 1).await], [Some(11); 2]);
        });
    }
}

#[test]
fn a_consent_outlasts_the_ballots_while_the_witness_is_slow() {
    each_order(&durable(), async |cluster, a, b| {
        let map = outdated(cluster, a, b).await;
        cluster.set_witness_round_trip(3 * SECOND);
        map.accept_loss().await.unwrap();
        assert_eq!(value(&map, 1).await, Some(10));
    });
}
