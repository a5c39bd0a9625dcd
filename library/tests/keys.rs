//! A change of the key of real nodes and their guest, on loopback addresses.
#![cfg(test)]

#[path = "founding/operator.rs"]
mod founding;

use std::time::Duration;

use clusterd::{Builder, Error, Map, Node, Wait};
use tokio::time::timeout;

const OLD: &str = "the old key of this test";
const NEW: &str = "the new key of this test";
const GUEST: u32 = 4;

fn builder(key: &str, next: Option<&str>) -> Builder {
    let pid = std::process::id();
    let host = |id| format!("127.{}.{}.{id}", 1 + pid / 256 % 250, pid % 256);
    let builder = Node::builder("keys", key).failure_timeout(Duration::from_secs(1));
    next.into_iter().fold(builder, Builder::next_key).voters((1..=3).map(|id| (id, host(id))))
}

/// Only a test that has failed waits this long.
async fn limited<T>(work: impl Future<Output = T>) -> T {
    timeout(Duration::from_secs(60), work).await.expect("no result in time")
}

#[tokio::test]
async fn a_next_key_is_checked_like_the_key() {
    for next in ["short", OLD] {
        assert!(matches!(builder(OLD, Some(next)).start(1).await, Err(Error::Invalid(_))));
    }
}

mod long {
    use super::*;

    #[tokio::test]
    #[ignore = "slow"]
    async fn two_rolling_restarts_change_the_key_and_lock_out_the_old_one() {
        let dir = tempfile::tempdir().unwrap();
        let start = async |id: u32, key, next| {
            let builder =
                builder(key, next).admit_guests().state_dir(dir.path().join(id.to_string()));
            let node =
                if id == GUEST { builder.start_guest(id).await } else { builder.start(id).await };
            let node = node.unwrap();
            let map: Map<u32, u32> = node.map("numbers").await.unwrap();
            (node, map)
        };
        founding::found(&dir.path().join("1"));
        let (mut all, mut count) = (Vec::new(), 0);
        for id in 1..=GUEST {
            all.push(start(id, OLD, None).await);
        }
        // In the second round, one node restarts with its earlier settings, as after a crash.
        let first = [1, 2, 3, GUEST].map(|id| (id, OLD, Some(NEW)));
        let second = [(1, NEW, None), (2, OLD, Some(NEW)), (2, NEW, None), (3, NEW, None)];
        for (id, key, next) in first.into_iter().chain(second).chain([(GUEST, NEW, None)]) {
            for (_, map) in &all {
                limited(map.ready()).await.unwrap();
            }
            let at = all.iter().position(|(node, _)| node.id() == id).unwrap();
            limited(all.remove(at).0.leave()).await;
            all.push(start(id, key, next).await);
            for (_, map) in &all {
                count += 1;
                limited(async { while map.put(count, 0).await.is_err() {} }).await;
            }
        }
        assert_eq!(all[3].1.entries().await.unwrap().len(), 36);
        let stranger = builder(OLD, None).start_guest(5).await.unwrap();
        assert_eq!(stranger.leader("job").await, Err(Error::Unavailable(Wait::NoVoter)));
    }
}
