//! Founds a cluster as an operator does with `clusterd-admin found`.

use std::io::{BufRead, BufReader, Write};
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::time::Duration;

use clusterd::admin::{Address, Reply, Request};

/// Returns `None` while no node listens.
fn request(dir: &Path, code: Option<String>) -> Option<Reply> {
    let mut stream = UnixStream::connect(Address::of(dir).ok()?.path()).ok()?;
    writeln!(stream, "{}", serde_json::to_string(&Request::Found { code }).ok()?).ok()?;
    serde_json::from_str(&BufReader::new(stream).lines().next()?.ok()?).ok()
}

/// Starts a thread that waits for the node in this directory, and ends when that has a cluster.
#[expect(clippy::disallowed_methods, reason = "nothing announces the socket")]
pub(crate) fn found(state_dir: &Path) {
    std::fs::create_dir_all(state_dir).expect("the directory is writable");
    let dir = state_dir.to_owned();
    std::thread::spawn(move || {
        while dir.exists() {
            match request(&dir, None) {
                Some(Reply::Row(code)) => {
                    if let Some(Reply::Row(_)) = request(&dir, code.as_str().map(str::to_owned)) {
                        return;
                    }
                }
                Some(Reply::Failed(why)) if why.contains("belongs to cluster") => return,
                _ => std::thread::sleep(Duration::from_millis(20)),
            }
        }
    });
}
