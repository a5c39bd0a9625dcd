//! Real nodes whose state directories are damaged, or were written by an earlier release.

use std::collections::BTreeMap;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use clusterd::{Batch, Builder, Error, Machine, Map, Node, Safety, Wait};
use serde::{Deserialize, Serialize};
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

/// The files that `release-RELEASE/write.rs` has left.
fn written_by(release: &str) -> tempfile::TempDir {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let archive = format!("{}/tests/release-{release}/state.tar.gz", env!("CARGO_MANIFEST_DIR"));
    let status =
        std::process::Command::new("tar").args(["-xzf", &archive]).current_dir(&dir).status();
    assert!(status.expect("tar runs").success());
    dir
}

#[tokio::test]
async fn directories_of_release_0_4_open_with_their_votes_and_become_private() {
    let dir = written_by("0.4");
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
    let (dir, mut nodes) = (written_by("0.4"), Vec::new());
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

/// As in `release-0.5/write.rs`.
#[derive(Default, Serialize, Deserialize)]
struct Sum(u64);

impl Machine for Sum {
    type Command = u64;
    type Reply = ();

    fn apply(&mut self, number: u64) {
        self.0 += number;
    }
}

fn builder(dir: &Path, voters: impl IntoIterator<Item = (u32, String)>) -> Builder {
    let builder = Node::builder("tests", "the key of these tests").voters(voters);
    builder.failure_timeout(Duration::from_secs(3)).state_dir(dir)
}

/// Requires all that `release-0.5/write.rs` has written, and that the cluster continues from it.
async fn expect_state_of_release_0_5(nodes: &[Node], dir: &Path) {
    let mut open = Vec::new();
    for node in nodes {
        let map: Words = node.map("words").await.expect("the map opens");
        open.push((map, node.replicate::<Sum>("sum").await.expect("the machine opens")));
    }
    let large = "x".repeat(400_000);
    let expected = [
        (1, 1, "in a batch"),
        (2, 14, "in the journal"),
        (10, 11, &large),
        (11, 12, &large),
        (12, 13, &large),
    ];
    for (map, sum) in &open {
        let entries = until(async || map.entries().await.ok()).await;
        assert!(entries.iter().map(|(key, it)| (*key, it.revision, &*it.value)).eq(expected));
        assert_eq!(until(async || sum.read(|sum| sum.0).await.ok()).await, 42);
    }
    let token = std::fs::read_to_string(dir.join("token")).expect("the archive has it");
    let leader = nodes[0].lead("next", Safety::Lease(Duration::from_secs(4))).await;
    let (leader, map) = (leader.expect("it leads"), &open[0].0);
    assert!(leader.token() > token.parse().expect("it is a number"));
    let guard = map.guard(&leader).await.expect("the token is stored");
    let revision = map.write(Batch::new().if_leading(&guard).remove(1)).await;
    assert!(revision.expect("the write succeeds") > 14);
}

#[tokio::test]
async fn directories_of_release_0_5_open_whole() {
    let (dir, mut nodes) = (written_by("0.5"), Vec::new());
    for id in [2, 3] {
        // The addresses of the voters are in the directories.
        let builder = builder(&dir.path().join(id.to_string()), [(id, "unused".to_owned())]);
        nodes.push(builder.start(id).await.unwrap());
    }
    expect_state_of_release_0_5(&nodes, dir.path()).await;
    let leader = nodes[0].leader("job").await.unwrap();
    assert_eq!(leader.map(|it| it.node), Some(1));
}

#[tokio::test]
#[ignore = "slow"]
async fn a_backup_of_release_0_5_is_restored_whole() {
    let dir = written_by("0.5");
    let backup = std::fs::read(dir.path().join("backup")).unwrap();
    let builder = builder(&dir.path().join("new"), [(1, host(5, 1))]);
    let node = builder.restore(1, &backup[..]).await.unwrap();
    expect_state_of_release_0_5(&[node], dir.path()).await;
}

#[tokio::test]
#[ignore = "slow"]
async fn a_directory_and_a_backup_of_release_0_5_are_recovered_whole() {
    for source in ["1", "backup"] {
        let dir = written_by("0.5");
        let (source, new) = (dir.path().join(source), dir.path().join("new"));
        let builder = builder(&new, [(1, host(6, 1))]);
        let contents = clusterd::recover("tests", &source, &new).unwrap();
        assert!(contents.missing.is_empty() && !contents.names.is_empty(), "{contents}");
        let node = builder.start(1).await.unwrap();
        expect_state_of_release_0_5(std::slice::from_ref(&node), dir.path()).await;
        node.leave().await;
    }
}

/// The names, modes, times and contents of all files.
fn listing(dir: &Path) -> BTreeMap<PathBuf, (u32, SystemTime, Vec<u8>)> {
    let describe = |path: PathBuf| {
        let (facts, content) = (path.metadata().ok()?, std::fs::read(&path).ok()?);
        Some((path, (facts.permissions().mode(), facts.modified().ok()?, content)))
    };
    let files = dir.read_dir().expect("the directory exists").flatten();
    files.map(|it| describe(it.path()).expect("the file is readable")).collect()
}

#[test]
fn verify_and_recover_do_not_change_their_source() {
    for (release, is_damaged) in [("0.4", false), ("0.5", false), ("0.5", true)] {
        let dir = written_by(release);
        let source = dir.path().join("1");
        if is_damaged {
            std::fs::write(source.join("replicas.journal"), "damaged").unwrap();
        }
        let before = listing(&source);
        assert_eq!(clusterd::verify(&source).is_err(), is_damaged, "{release}");
        let contents = clusterd::recover("tests", &source, &dir.path().join("new")).unwrap();
        assert!(contents.names.contains_key("map/words"), "{contents}");
        assert!(listing(&source) == before, "{release}");
    }
}

#[tokio::test]
async fn a_state_that_was_restored_under_another_name_is_refused() {
    let dir = written_by("0.5");
    let own = dir.path().join("1");
    let start = async || builder(&own, [(1, host(3, 4))]).start(1).await;
    clusterd::recover("mistyped", &own, &own).unwrap();
    assert!(start().await.unwrap_err().to_string().contains("belongs to mistyped"));
    // The remedy in the message. The node releases its files in the background.
    until(async || clusterd::recover("tests", &own, &own).ok()).await;
    let node = start().await.unwrap();
    assert_eq!(get(&node.map("words").await.unwrap(), 1).await.as_deref(), Some("in a batch"));
}

/// Only nodes 1 and 2 have a write, and then node 2 loses it.
async fn lose_a_write(test: u32, name: &str, damage: fn(&mut Vec<u8>)) {
    let dir = written_by("0.4");
    let [(one, a), (two, _b)] =
        [start(test, dir.path(), 1).await, start(test, dir.path(), 2).await];
    until(async || a.put(3, "the new value".into()).await.ok()).await;
    let paths = ["replicas.redb", "replicas.journal"].map(|it| dir.path().join("2").join(it));
    let before = paths.map(|path| (std::fs::read(&path).expect("the file exists"), path));
    tokio::join!(one.leave(), two.leave());
    // A node that leaves may empty its journal into the database. One that crashes does not.
    for (content, path) in before.iter().filter(|_| name == "replicas.journal") {
        std::fs::write(path, content).expect("the file is writable");
    }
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
#[ignore = "slow"]
async fn an_empty_journal_loses_no_write() {
    lose_a_write(1, "replicas.journal", Vec::clear).await;
}

#[tokio::test]
#[ignore = "slow"]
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
