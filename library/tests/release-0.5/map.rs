//! A node with a map, which `tests/former` builds as an example of release 0.5.0:
//! `KEY=... STATE_DIR=... map ID HOST...`. It replies with one line to each line of its input, and
//! leaves the cluster at the end of the input.

use std::time::Duration;
use std::{env, io};

use clusterd::{Error, Map, Node};

async fn execute(map: &Map<String, String>, line: &str) -> Result<String, Error> {
    let words: Vec<&str> = line.split(' ').collect();
    Ok(match words[..] {
        ["ready"] => format!("{:?}", map.ready().await?),
        ["put", key, value] => map.put(key.to_owned(), value.to_owned()).await?.to_string(),
        ["remove", key] => map.remove(key.to_owned()).await?.to_string(),
        ["list"] => {
            let entries = map.entries().await?.into_iter();
            let rows: Vec<_> = entries.map(|(key, it)| (key, it.value, it.revision)).collect();
            format!("{rows:?}")
        }
        _ => panic!("unknown command: {line}"),
    })
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let id = env::args().nth(1).ok_or("usage: ID HOST...")?.parse()?;
    let builder = Node::builder("shop", env::var("KEY")?).voters((1..).zip(env::args().skip(2)));
    let builder = builder.state_dir(env::var("STATE_DIR")?);
    let node = builder.failure_timeout(Duration::from_secs(3)).start(id).await?;
    let map = node.map("words").await?;
    while let Some(line) = tokio::task::spawn_blocking(|| io::stdin().lines().next()).await? {
        println!("{}", execute(&map, &line?).await?);
    }
    drop(map);
    node.leave().await;
    Ok(())
}
