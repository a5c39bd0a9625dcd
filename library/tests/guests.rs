//! Guests of real nodes, on loopback addresses that no other test uses.

use std::time::Duration;

use clusterd::{Builder, Error, Map, Node, Safety, Wait};
use tokio::time::timeout;

const KEY: &str = "the key of these tests";
const LEASE: Safety = Safety::Lease(Duration::from_secs(4));

fn builder(key: &str, test: u32, voters: u32) -> Builder {
    let pid = std::process::id();
    let host = |id| format!("127.{}.{}.{}", 1 + pid / 256 % 250, pid % 256, 8 * test + id);
    let builder = Node::builder("guests", key).failure_timeout(Duration::from_secs(1));
    builder.voters((1..=voters).map(|id| (id, host(id))))
}

/// Only a test that has failed waits this long.
async fn limited<T>(work: impl Future<Output = T>) -> T {
    timeout(Duration::from_secs(60), work).await.expect("no result in time")
}

/// Repeats a call that a loaded machine has delayed, or that has lost its voter.
async fn repeated<T>(call: impl AsyncFn() -> Result<T, Error>) -> T {
    limited(async {
        loop {
            match call().await {
                Err(Error::Unavailable(_) | Error::OutcomeUnknown) => {}
                result => return result.expect("the replica runs"),
            }
        }
    })
    .await
}

async fn open(node: &Node) -> Map<u32, String> {
    node.map("words").await.expect("the map opens")
}

mod long {
    use super::*;

    #[tokio::test]
    #[ignore = "slow"]
    async fn a_guest_writes_and_leads_through_a_rolling_restart_of_the_voters() {
        let start = async |id| {
            let node = builder(KEY, 1, 3).admit_guests().start(id).await.unwrap();
            let map = open(&node).await;
            (node, map)
        };
        let mut voters = vec![start(1).await, start(2).await, start(3).await];
        let large = "tea".repeat(100_000);
        repeated(async || voters[0].1.put(0, large.clone()).await).await;
        let guest = builder(KEY, 1, 3).start_guest(100).await.unwrap();
        let map = open(&guest).await;
        assert_eq!(repeated(async || map.get(&0).await).await.unwrap().value, large);
        repeated(async || map.put(9, large.clone()).await).await;
        for id in 1..=3 {
            for (node, _) in &voters {
                limited(node.ready()).await.unwrap();
            }
            limited(voters.remove(0).0.leave()).await;
            repeated(async || map.put(id, "milk".to_owned()).await).await;
            assert!(repeated(async || voters[0].1.get(&id).await).await.is_some());
            voters.push(start(id).await);
        }
        let leader = limited(guest.lead("job", LEASE)).await.unwrap();
        let holder = repeated(async || voters[0].0.leader("job").await).await.unwrap();
        assert_eq!((holder.node, holder.token), (100, leader.token()));
        drop(leader);
        limited(guest.leave()).await;
        assert_eq!(map.get(&0).await, Err(Error::Stopped));
    }

    /// A voter without `admit_guests` has no port for them.
    #[tokio::test]
    #[ignore = "slow"]
    async fn a_guest_waits_with_another_key_and_for_a_voter_that_admits_none() {
        let admitting = builder(KEY, 2, 1).admit_guests().start(1).await.unwrap();
        let closed = builder(KEY, 3, 1).start(1).await.unwrap();
        let control = builder(KEY, 2, 1).start_guest(100).await.unwrap();
        for node in [&admitting, &closed, &control] {
            limited(node.ready()).await.unwrap();
        }
        let read = async |builder: Builder| builder.start_guest(100).await?.leader("job").await;
        let results = tokio::join!(
            read(builder("the key of another cluster", 2, 1)),
            read(builder(KEY, 3, 1))
        );
        let refused = Err(Error::Unavailable(Wait::NoVoter));
        assert_eq!(results, (refused.clone(), refused));
    }
}

#[tokio::test]
async fn invalid_settings_for_guests_are_refused() {
    for result in [
        builder(KEY, 4, 3).start_guest(0).await,
        builder(KEY, 4, 3).start_guest(3).await,
        builder(KEY, 4, 0).start_guest(100).await,
        builder("short", 4, 3).start_guest(100).await,
    ] {
        assert!(matches!(result, Err(Error::Invalid(_))), "{result:?}");
    }
}
