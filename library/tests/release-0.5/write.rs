//! Wrote `state.tar.gz`, linked with the crate `clusterd` of release 0.5.0 (commit d5063f49): a
//! backup, and the state directories of three nodes as a crash leaves them. It is not built with
//! the tests.

use std::time::Duration;

use clusterd::{Batch, Machine, Map, Node, Replica, Safety};
use serde::{Deserialize, Serialize};

#[derive(Default, Serialize, Deserialize)]
struct Sum(u64);

impl Machine for Sum {
    type Command = u64;
    type Reply = ();

    fn apply(&mut self, number: u64) {
        self.0 += number;
    }
}

async fn start(id: u32, voters: u32) -> (Node, Map<u32, String>, Replica<Sum>) {
    let builder = Node::builder("tests", "the key of these tests");
    let builder = builder.voters((1..=voters).map(|id| (id, format!("127.0.45.{id}"))));
    let builder = builder.failure_timeout(Duration::from_secs(3));
    let node = builder.state_dir(id.to_string()).start(id).await.unwrap();
    let (map, sum) = (node.map("words").await.unwrap(), node.replicate("sum").await.unwrap());
    (node, map, sum)
}

#[tokio::main(flavor = "current_thread")]
async fn main() {
    // The third voter is added later, so that each directory has a `voters.json`.
    let ((node, map, sum), _second) = (start(1, 2).await, start(2, 2).await);
    node.ready().await.unwrap();
    node.add_voter(3, "127.0.45.3").await.unwrap();
    let third = start(3, 3).await;
    third.0.ready().await.unwrap();
    let leader = node.lead("job", Safety::Lease(Duration::from_secs(8))).await.unwrap();
    leader.announce("here").await.unwrap();
    let guard = map.guard(&leader).await.unwrap();
    map.write(Batch::new().if_leading(&guard).put(1, "in a batch".into())).await.unwrap();
    // The snapshot is due after 4 MiB of commands, and is large enough for a file of its own.
    for key in [10, 11, 12].repeat(4) {
        map.put(key, "x".repeat(400_000)).await.unwrap();
    }
    sum.submit(40).await.unwrap();
    tokio::time::sleep(Duration::from_secs(3)).await;
    map.put(2, "in the journal".into()).await.unwrap();
    sum.submit(2).await.unwrap();
    let mut backup = Vec::new();
    node.backup(&mut backup).await.unwrap();
    std::fs::write("backup", backup).unwrap();
    std::fs::write("token", leader.token().to_string()).unwrap();
    tokio::time::sleep(Duration::from_secs(2)).await;
    std::process::exit(0);
}
