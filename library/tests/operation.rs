//! The part "Operation" of the guide with real nodes: backups, a lost majority, a full disk, slow
//! snapshots, and a panic in `apply`.

#[path = "founding/operator.rs"]
mod founding;

use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, RwLock};
use std::time::Duration;

use self::founding::found;
use clusterd::{Builder, Error, Machine, Map, Node, Replica, Wait};
use serde::{Deserialize, Serialize, Serializer};
use tokio::fs::File;
use tokio::io::AsyncReadExt;
use tokio::process::Command;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

type Words = Map<u32, String>;

/// Only a test that has failed waits this long.
const TIMEOUT: Duration = Duration::from_secs(90);

fn host(test: u32, id: u32) -> String {
    let pid = std::process::id();
    format!("127.{}.{}.{}", 1 + pid / 256 % 250, pid % 256, 8 * test + id)
}

fn builder(test: u32, name: &str, voters: &[u32], dir: &Path) -> Builder {
    let builder = Node::builder(name, "the key of these tests").state_dir(dir);
    let builder = builder.failure_timeout(Duration::from_secs(3));
    builder.voters(voters.iter().map(|id| (*id, host(test, *id))))
}

async fn start(test: u32, voters: &[u32], dir: &Path, id: u32) -> Node {
    builder(test, "tests", voters, &dir.join(id.to_string())).start(id).await.expect("it starts")
}

async fn open(node: &Node) -> Words {
    node.map("words").await.expect("the map opens")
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

async fn put(map: &Words, key: u32, value: &str) -> u64 {
    until(async || map.put(key, value.to_owned()).await.ok()).await
}

async fn get(map: &Words, key: u32) -> Option<String> {
    until(async || map.get(&key).await.ok()).await.map(|entry| entry.value)
}

/// The modes of the snapshot files.
fn snapshots(dir: &Path) -> Vec<u32> {
    let files = dir.read_dir().expect("it exists").flatten();
    let files = files.filter(|it| it.file_name().to_string_lossy().contains("snapshot"));
    files.flat_map(|it| it.metadata()).map(|it| it.permissions().mode() & 0o777).collect()
}

#[tokio::test]
#[ignore = "slow"]
async fn a_backup_in_a_file_starts_a_cluster_with_another_name_and_other_voters() {
    let (dir, large) = (tempfile::tempdir().unwrap(), "x".repeat(400_000));
    found(&dir.path().join("1"));
    let old = start(0, &[1], dir.path(), 1).await;
    let (map, path) = (open(&old).await, dir.path().join("backup"));
    for key in 0..3 {
        put(&map, key, &large).await;
    }
    until(async || old.backup(File::create(&path).await.unwrap()).await.ok()).await;
    let revision = put(&map, 3, "after the backup").await;
    old.leave().await;
    let settings = |dir_name: &str| builder(0, "new", &[2, 3], &dir.path().join(dir_name));
    let bytes = std::fs::read(&path).unwrap();
    let truncated = settings("2").restore(2, &bytes[..bytes.len() - 1]).await.unwrap_err();
    assert_eq!(truncated, Error::Invalid("the backup is damaged: it is truncated".into()));
    assert!(!dir.path().join("2").exists());
    let in_memory = Node::builder("new", [0; 16]).voters([(4, host(0, 4))]);
    assert!(matches!(in_memory.restore(4, bytes.as_slice()).await, Err(Error::Invalid(_))));
    let first = settings("2").restore(2, File::open(&path).await.unwrap()).await.unwrap();
    let second = settings("3").start(3).await.unwrap();
    let [_a, b] = [open(&first).await, open(&second).await];
    assert!(get(&b, 2).await == Some(large) && get(&b, 3).await.is_none());
    assert!(put(&b, 3, "new").await > revision);
    assert_eq!(snapshots(&dir.path().join("3")), [0o600]);
    first.leave().await;
    let again = settings("2").restore(2, bytes.as_slice()).await.unwrap_err().to_string();
    assert!(again.contains("has a state already: use start"), "{again}");
    let first = settings("2").start(2).await.unwrap();
    assert_eq!(get(&open(&first).await, 3).await.as_deref(), Some("new"));
}

#[tokio::test]
#[ignore = "slow"]
async fn a_program_behind_a_daemon_is_restored_under_another_name() {
    let dir = tempfile::tempdir().unwrap();
    let daemon = builder(1, "tests", &[1], &dir.path().join("daemon")).run_dir(dir.path());
    let _daemon = daemon.start(1).await.unwrap();
    let connect = |name| Node::connect(name).run_dir(dir.path()).state_dir(dir.path().join(name));
    found(&dir.path().join("old"));
    let (old, mut bytes) = (connect("old").start().await.unwrap(), Vec::new());
    let map = open(&old).await;
    put(&map, 1, "tea").await;
    old.backup(&mut bytes).await.unwrap();
    let new = connect("new").restore(bytes.as_slice()).await.unwrap();
    assert_eq!(get(&open(&new).await, 1).await.as_deref(), Some("tea"));
}

/// Lets the encoding of a value wait on every thread except that of the test.
struct Gate {
    closed: RwLock<()>,
    arrived: AtomicUsize,
}

static GATES: [Gate; 2] =
    [const { Gate { closed: RwLock::new(()), arrived: AtomicUsize::new(0) } }; 2];

thread_local! {
    static IS_RUNTIME: std::cell::Cell<bool> = const { std::cell::Cell::new(false) };
}

#[derive(Clone, Default, Deserialize)]
struct Slow<const GATE: usize>;

impl<const GATE: usize> Serialize for Slow<GATE> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if !IS_RUNTIME.get() {
            GATES[GATE].arrived.fetch_add(1, Ordering::SeqCst);
            drop(GATES[GATE].closed.read());
        }
        serializer.serialize_unit()
    }
}

#[derive(Default, Serialize, Deserialize)]
struct Archive {
    texts: Vec<String>,
    slow: Slow<0>,
}

impl Machine for Archive {
    type Command = String;
    type Reply = ();

    fn apply(&mut self, text: String) {
        self.texts.push(text);
    }
}

#[tokio::test]
#[ignore = "slow"]
async fn local_reads_of_a_map_continue_while_it_is_encoded() {
    let (dir, gate) = (tempfile::tempdir().unwrap(), &GATES[1]);
    found(&dir.path().join("1"));
    IS_RUNTIME.set(true);
    let node = start(2, &[1], dir.path(), 1).await;
    let map: Map<u32, Slow<1>> = node.map("slow").await.unwrap();
    until(async || map.put(1, Slow).await.ok()).await;
    let closed = gate.closed.write();
    let backup = tokio::spawn(async move { node.backup(Vec::new()).await });
    until(async || (gate.arrived.load(Ordering::SeqCst) > 0).then_some(())).await;
    let read = tokio::task::spawn_blocking(move || (map.get_local(&1).is_some(), map));
    let read = timeout(TIMEOUT, read).await;
    drop(closed);
    assert!(read.as_ref().unwrap().as_ref().unwrap().0);
    backup.await.unwrap().unwrap();
}

#[derive(Default, Serialize, Deserialize)]
struct Quotient<const IS_CORRECTED: bool>(Vec<u32>);

impl<const IS_CORRECTED: bool> Machine for Quotient<IS_CORRECTED> {
    type Command = u32;
    type Reply = ();

    fn apply(&mut self, divisor: u32) {
        if divisor != 0 || !IS_CORRECTED {
            self.0.push(12 / divisor);
        }
    }
}

#[tokio::test]
#[ignore = "slow"]
async fn a_corrected_program_continues_after_a_panic_in_apply() {
    let (dir, log) = (tempfile::tempdir().unwrap(), tempfile::NamedTempFile::new().unwrap());
    found(&dir.path().join("1"));
    // With a single subscriber, `tracing` disables a line that another thread reaches first.
    let _second = tracing::Dispatch::new(tracing::subscriber::NoSubscriber::new());
    let subscriber = tracing_subscriber::fmt().with_writer(Arc::new(log.reopen().unwrap()));
    let _guard = tracing::subscriber::set_default(subscriber.finish());
    for is_restart in [false, true] {
        let node = start(3, &[1], dir.path(), 1).await;
        let broken = node.replicate::<Quotient<false>>("it").await.unwrap();
        if !is_restart {
            broken.ready().await.unwrap();
            broken.submit(4).await.unwrap();
            assert_eq!(broken.submit(0).await, Err(Error::OutcomeUnknown));
        }
        assert_eq!(until(async || broken.status().stopped).await, Error::Stopped);
        node.leave().await;
    }
    let logged = std::fs::read_to_string(log.path()).unwrap();
    assert!(logged.contains("a program that handles or ignores this command"), "{logged}");
    let node = start(3, &[1], dir.path(), 1).await;
    let corrected = node.replicate::<Quotient<true>>("it").await.unwrap();
    corrected.ready().await.unwrap();
    corrected.submit(6).await.unwrap();
    assert_eq!(corrected.read(|it| it.0.clone()).await, Ok(vec![3, 2]));
}

mod long {
    use super::*;

    #[tokio::test]
    #[ignore = "slow"]
    async fn a_survivor_continues_with_new_voters() {
        let dir = tempfile::tempdir().unwrap();
        found(&dir.path().join("1"));
        let first = start(4, &[1], dir.path(), 1).await;
        let map = open(&first).await;
        put(&map, 1, "tea").await;
        until(async || first.add_voter(2, &host(4, 2)).await.ok()).await;
        let lost = start(4, &[1, 2], dir.path(), 2).await;
        timeout(TIMEOUT, open(&lost).await.ready()).await.unwrap().unwrap();
        timeout(TIMEOUT, lost.ready()).await.unwrap().unwrap();
        tokio::join!(first.leave(), lost.leave());
        let own = dir.path().join("1");
        let before = clusterd::verify(&own).unwrap();
        assert!(before.cluster.is_some() && before.names.keys().eq(["map/words"]), "{before}");
        assert_eq!(clusterd::recover("tests", &own, &own).as_ref(), Ok(&before));
        assert_eq!(clusterd::verify(&own.join("set-aside-1")).as_ref(), Ok(&before));
        let mut nodes = Vec::new();
        for id in [1, 3, 4] {
            let builder = Node::builder("tests", "the new key of the cluster");
            let builder = builder.voters([1, 3, 4].map(|id| (id, host(4, id))));
            let builder = builder.failure_timeout(Duration::from_secs(3));
            let node = builder.state_dir(dir.path().join(id.to_string())).start(id).await.unwrap();
            nodes.push((open(&node).await, node));
        }
        for (map, node) in &nodes {
            timeout(TIMEOUT, node.ready()).await.unwrap().unwrap();
            assert_eq!(get(map, 1).await.as_deref(), Some("tea"));
            assert_ne!(node.cluster_id(), before.cluster);
        }
        assert!(matches!(clusterd::verify(&own), Err(Error::Io(_))), "its node runs");
    }

    #[tokio::test]
    #[ignore = "slow"]
    async fn a_snapshot_that_takes_any_time_stops_one_replica_and_no_lease_table() {
        let (dir, gate) = (tempfile::tempdir().unwrap(), &GATES[0]);
        found(&dir.path().join("1"));
        IS_RUNTIME.set(true);
        let (closed, mut nodes) = (gate.closed.write(), Vec::<(Replica<Archive>, Node)>::new());
        for id in 1..=3 {
            let node = start(5, &[1, 2, 3], dir.path(), id).await;
            nodes.push((node.replicate("archive").await.unwrap(), node));
        }
        timeout(TIMEOUT, nodes[0].1.ready()).await.unwrap().unwrap();
        // The last of these commands makes a snapshot due.
        for _ in 0..11 {
            nodes[0].0.submit("x".repeat(400_000)).await.unwrap();
        }
        until(async || (gate.arrived.load(Ordering::SeqCst) > 0).then_some(())).await;
        let mut reads = JoinSet::new();
        for (replica, node) in nodes.clone() {
            until(async || node.leader("any").await.ok()).await;
            reads.spawn(async move {
                replica.submit(String::new()).await?;
                replica.read(|it| it.texts.len()).await
            });
        }
        for _ in 0..2 {
            assert!(reads.join_next().await.unwrap().unwrap().unwrap() > 11);
        }
        assert_eq!(gate.arrived.load(Ordering::SeqCst), 1);
        drop(closed);
        for id in ["1", "2", "3"] {
            until(async || (snapshots(&dir.path().join(id)) == [0o600]).then_some(())).await;
        }
        nodes.pop().unwrap().1.leave().await;
        let again = start(5, &[1, 2, 3], dir.path(), 3).await.replicate::<Archive>("archive").await;
        assert!(again.unwrap().read_local(|it| it.texts.len()) >= 11);
    }

    /// Mounts 32 MiB of memory in a new namespace, and returns its process and the path from here.
    async fn small_disk(dir: &Path) -> Result<(tokio::process::Child, PathBuf), String> {
        let script = "mount -t tmpfs -o size=32m tmpfs \"$0\" && echo && exec cat";
        let mut command = Command::new("unshare");
        command.args(["--mount", "sh", "-c", script]).arg(dir).kill_on_drop(true);
        let failed = |why| format!("it needs root and unshare: {why}");
        let mut child =
            command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().map_err(failed)?;
        child.stdout.as_mut().expect("a pipe").read_u8().await.map_err(failed)?;
        let path = format!("/proc/{}/root{}", child.id().expect("it runs"), dir.display());
        Ok((child, path.into()))
    }

    #[tokio::test]
    #[ignore = "root"]
    async fn a_full_file_system_heals_without_a_restart() {
        let (dir, large) = (tempfile::tempdir().unwrap(), "x".repeat(400_000));
        found(&dir.path().join("1"));
        let (_mount, disk) = kit::need_ok(small_disk(dir.path()).await);
        found(&disk);
        let start = async || builder(6, "tests", &[1], &disk).start(1).await.unwrap();
        let node = start().await;
        let (map, mut key) = (open(&node).await, 0);
        // A small state fills the database, and a growing one needs a snapshot file.
        for name in ["other", "words"] {
            let other = if name == "words" { map.clone() } else { node.map(name).await.unwrap() };
            put(&other, 0, "tea").await;
            std::fs::write(disk.join("filler"), vec![0; 32 << 20]).unwrap_err();
            while other.status().waiting != Some(Wait::Disk) {
                key += u32::from(name == "words");
                let _ = other.put(key, large.clone()).await;
            }
            assert_eq!(other.get(&0).await, Err(Error::Unavailable(Wait::Disk)));
            std::fs::remove_file(disk.join("filler")).unwrap();
            timeout(TIMEOUT, node.ready()).await.unwrap().unwrap();
            put(&other, 0, "milk").await;
        }
        node.leave().await;
        let node = start().await;
        let map = open(&node).await;
        assert!(get(&map, 0).await.unwrap() == "milk" && get(&map, 10).await == Some(large));
    }
}
