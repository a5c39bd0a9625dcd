//! Real nodes whose state directories are damaged, or were written by release 0.4.

use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::time::Duration;

use clusterd::{Error, Map, Node, Wait};
use tokio::time::{sleep, timeout};

type Words = Map<u32, String>;

/// Only a test that has failed waits this long.
const TIMEOUT: Duration = Duration::from_secs(90);

fn host(test: u32, id: u32) -> String {
    let pid = std::process::id();
    format!("127.{}.{}.{}", 1 + pid / 256 % 250, pid % 256, 200 + 8 * test + id)
}

async fn start_node(test: u32, dir: &Path, id: u32) -> Node {
    let builder = Node::builder("tests", "the key of these tests");
    let builder = builder.failure_timeout(Duration::from_secs(3));
    let builder = builder.voters((1..=3).map(|id| (id, host(test, id))));
    builder.state_dir(dir.join(id.to_string())).start(id).await.expect("it starts")
}

async fn start(test: u32, dir: &Path, id: u32) -> (Node, Words) {
    let node = start_node(test, dir, id).await;
    let map = node.map("words").await.expect("the map opens");
    (node, map)
}

/// Repeats a call that a loaded machine has delayed.
async fn until<T>(mut call: impl AsyncFnMut() -> Option<T>) -> T {
    let repeat = async {
        loop {
            match call().await {
                Some(result) => return result,
                None => sleep(Duration::from_millis(20)).await,
            }
        }
    };
    timeout(TIMEOUT, repeat).await.expect("no result in time")
}

async fn get(map: &Words, key: u32) -> Option<String> {
    until(async || map.get(&key).await.ok()).await.map(|entry| entry.value)
}

/// The directories that `release-0.4/write.rs` has left.
fn release_0_4() -> tempfile::TempDir {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let archive = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/release-0.4/state.tar.gz");
    let status =
        std::process::Command::new("tar").args(["-xzf", archive]).current_dir(&dir).status();
    assert!(status.expect("tar runs").success());
    dir
}

#[tokio::test]
async fn directories_of_release_0_4_open_with_their_votes_and_become_private() {
    let dir = release_0_4();
    let [(_one, a), (_two, _b)] = [start(0, dir.path(), 1).await, start(0, dir.path(), 2).await];
    for (key, value) in [(1, "in a snapshot"), (2, "in the database"), (3, "in the journal")] {
        assert_eq!(get(&a, key).await.as_deref(), Some(value));
    }
    for file in dir.path().join("1").read_dir().unwrap().map(Result::unwrap) {
        assert_eq!(file.metadata().unwrap().permissions().mode() & 0o777, 0o600, "{file:?}");
    }
}

#[tokio::test]
async fn a_backup_does_not_omit_a_closed_map_of_release_0_4() {
    let (dir, mut nodes) = (release_0_4(), Vec::new());
    std::fs::remove_dir_all(dir.path().join("3")).unwrap();
    for id in 1..=3 {
        nodes.push(start_node(4, dir.path(), id).await);
    }
    let backup = async |node: &Node| match node.backup(Vec::new()).await {
        Err(Error::Unavailable(_)) => None,
        result => Some(result),
    };
    let why = until(async || backup(&nodes[0]).await).await.unwrap_err();
    assert!(why.to_string().starts_with("the map \"words\" is not open"), "{why}");
    // The rebuilt node learns the name from the record that the others write.
    assert_eq!(until(async || backup(&nodes[2]).await?.err()).await, why);
    until(async || nodes[2].backup_without(&["words"], Vec::new()).await.ok()).await;
}

/// Only nodes 1 and 2 have a write, and then node 2 loses it.
async fn lose_a_write(test: u32, name: &str, damage: fn(&mut Vec<u8>)) {
    let dir = release_0_4();
    let [(one, a), (two, _b)] =
        [start(test, dir.path(), 1).await, start(test, dir.path(), 2).await];
    until(async || a.put(3, "the new value".into()).await.ok()).await;
    tokio::join!(one.leave(), two.leave());
    let path = dir.path().join("2").join(name);
    let mut content = std::fs::read(&path).expect("the file exists");
    damage(&mut content);
    std::fs::write(&path, &content).expect("the file is writable");
    let [(_two, b), (_three, c)] =
        [start(test, dir.path(), 2).await, start(test, dir.path(), 3).await];
    let waiting = async || Some(c.status().waiting).filter(|it| *it != Some(Wait::Majority));
    assert_eq!(until(waiting).await, Some(Wait::StateLost));
    let (one, _a) = start(test, dir.path(), 1).await;
    timeout(TIMEOUT, b.ready()).await.expect("it is rebuilt").expect("it runs");
    one.leave().await;
    assert_eq!(get(&c, 3).await.as_deref(), Some("the new value"));
    let kept = std::fs::read(path.with_file_name(format!("{name}.damaged-1")));
    assert!(kept.expect("the file is kept") == content);
}

#[tokio::test]
async fn an_empty_journal_loses_no_write() {
    lose_a_write(1, "replicas.journal", Vec::clear).await;
}

#[tokio::test]
async fn a_changed_bit_in_the_last_record_loses_no_write() {
    lose_a_write(2, "replicas.journal", |content| {
        let at = content[..1 << 18].windows(9).rposition(|it| it == b"new value").unwrap();
        content[at] ^= 1;
    })
    .await;
}

#[tokio::test]
async fn a_changed_value_in_the_database_is_not_served() {
    lose_a_write(3, "replicas.redb", |content| {
        let is_value =
            |at: &usize| content[*at] == b'i' && content[*at..].starts_with(b"in a snap");
        let found: Vec<_> = (0..content.len()).filter(is_value).collect();
        found.into_iter().for_each(|at| content[at] ^= 1);
    })
    .await;
}
