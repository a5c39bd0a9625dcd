//! Founds a cluster as an operator does with `clusterd-admin found`.

use std::path::Path;
use std::time::Duration;

use clusterd::admin::{Address, Reply, Request};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::UnixStream;

/// Returns `None` while no node listens.
async fn request(dir: &Path, code: Option<String>) -> Option<Reply> {
    let address = Address::of(dir).ok()?;
    let mut stream = BufReader::new(UnixStream::connect(address.path()).await.ok()?);
    let line = serde_json::to_string(&Request::Found { code }).ok()? + "\n";
    stream.write_all(line.as_bytes()).await.ok()?;
    serde_json::from_str(&stream.lines().next_line().await.ok()??).ok()
}

/// Starts a task that waits for the node in this directory, and ends when that has a cluster.
pub(crate) fn found(state_dir: &Path) {
    std::fs::create_dir_all(state_dir).expect("the directory is writable");
    let dir = state_dir.to_owned();
    tokio::spawn(async move {
        loop {
            match request(&dir, None).await {
                Some(Reply::Row(code)) => {
                    let code = code.as_str().map(str::to_owned);
                    if let Some(Reply::Row(_)) = request(&dir, code).await {
                        return;
                    }
                }
                Some(Reply::Failed(why)) if why.contains("belongs to cluster") => return,
                _ => tokio::time::sleep(Duration::from_millis(20)).await,
            }
        }
    });
}
