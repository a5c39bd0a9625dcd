//! Wrote `state.tar.gz`, linked with the crate `clusterd` of release 0.4.0 (commit 6a633e7e): the
//! state directories of three nodes, as a crash leaves them. It is not built with the tests.

use std::time::Duration;

use clusterd::{Map, Node};

async fn start() -> Vec<(Node, Map<u32, String>)> {
    let mut all = Vec::new();
    for id in 1..=3 {
        let builder = Node::builder("tests", "the key of these tests");
        let builder = builder.voters((1..=3).map(|id| (id, format!("127.0.44.{id}"))));
        let builder = builder.failure_timeout(Duration::from_secs(5));
        let node = builder.state_dir(id.to_string()).start(id).await.unwrap();
        let map = node.map("words").await.unwrap();
        all.push((node, map));
    }
    for (_, map) in &all {
        map.ready().await.unwrap();
    }
    all
}

#[tokio::main(flavor = "current_thread")]
async fn main() {
    let all = start().await;
    all[0].1.put(1, "in a snapshot".into()).await.unwrap();
    // The snapshot is due after 4 MiB of commands, and then contains no large value.
    for size in [400_000; 10].into_iter().chain([1000; 200]) {
        all[0].1.put(0, "x".repeat(size)).await.unwrap();
    }
    all[0].1.put(2, "in the database".into()).await.unwrap();
    for (node, _) in all {
        node.leave().await;
    }
    let all = start().await;
    all[0].1.put(3, "in the journal".into()).await.unwrap();
    tokio::time::sleep(Duration::from_secs(2)).await;
    std::process::exit(0);
}
