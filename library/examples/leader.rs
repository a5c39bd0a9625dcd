//! Elects a leader. Start it once for each host: `KEY=... leader ID HOST1 HOST2 HOST3`.

use clusterd::{Node, Safety};
use std::{env, error::Error, time::Duration};

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    let id = env::args().nth(1).ok_or("usage: ID HOST...")?.parse()?;
    let voters = (1..).zip(env::args().skip(2));
    let node = Node::builder("shop", env::var("KEY")?).voters(voters).start(id).await?;
    loop {
        let leader = node.lead("billing", Safety::Lease(Duration::from_secs(2))).await?;
        println!("node {id} leads with token {}", leader.token());
        leader.lost().await; // or leader.run(work).await
    }
}
