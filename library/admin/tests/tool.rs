//! The tool beside real nodes in this process, on loopback addresses.
#![cfg(test)]

use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use clusterd::{Builder, Map, Node};
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::Command;
use tokio::time::{sleep, timeout};

const TOOL: &str = env!("CARGO_BIN_EXE_clusterd-admin");
const TEA: &str = "{\"key\":\"tea\",\"value\":5,\"revision\":";

fn host(test: u32, id: u32) -> String {
    let pid = std::process::id();
    format!("127.{}.{}.{}", 1 + pid / 256 % 250, pid % 256, 8 * test + id)
}

fn builder(test: u32) -> Builder {
    let builder = Node::builder("shop", "the key of these tests").voters([(1, host(test, 1))]);
    builder.failure_timeout(Duration::from_secs(1)).admit_guests()
}

/// Only a test that has failed waits this long.
async fn limited<T>(work: impl Future<Output = T>) -> T {
    timeout(Duration::from_secs(60), work).await.expect("no result in time")
}

fn command(dir: &Path, words: &str) -> Command {
    let mut command = Command::new(TOOL);
    command.args(words.split(' ')).current_dir(dir).kill_on_drop(true);
    command
}

/// The output after exit status 0, or the message after exit status 1.
async fn run(dir: &Path, words: &str) -> Result<String, String> {
    let output = limited(command(dir, words).output()).await.unwrap();
    let [out, err] = [output.stdout, output.stderr].map(|it| String::from_utf8(it).unwrap());
    match output.status.code() {
        Some(0) => Ok(out),
        Some(1) => Err(out + &err),
        other => panic!("{words}: {other:?} {err}"),
    }
}

async fn until(dir: &Path, words: &str, text: &str) {
    limited(async {
        while !run(dir, words).await.is_ok_and(|it| it.contains(text)) {
            sleep(Duration::from_millis(50)).await;
        }
    })
    .await;
}

async fn refuses(dir: &Path, words: &str, text: &str) {
    let why = run(dir, words).await.unwrap_err();
    assert!(why.contains(text), "{words}: {why}");
}

/// The words that found a cluster in `dir/one`.
async fn founding_command(dir: &Path) -> String {
    let message = run(dir, "found one").await.unwrap_err();
    message.lines().last().unwrap().strip_prefix("clusterd-admin ").unwrap().to_owned()
}

/// Founds a cluster of one voter in `dir/one`, with two keys.
async fn found(dir: &Path, test: u32) -> (Node, Map<String, u32>) {
    let node = builder(test).state_dir(dir.join("one")).start(1).await.unwrap();
    let stock: Map<String, u32> = node.map("stock").await.unwrap();
    refuses(dir, "status one", "not ready").await;
    assert!(run(dir, &founding_command(dir).await).await.unwrap().starts_with("founded the "));
    limited(stock.ready()).await.unwrap();
    stock.put("tea".into(), 5).await.unwrap();
    stock.put("milk\u{9b}".into(), 2).await.unwrap();
    (node, stock)
}

#[tokio::test]
#[ignore = "slow"]
async fn nothing_that_has_founded_a_cluster_founds_another_one_after_the_loss_of_the_disk() {
    let dir = tempfile::tempdir().unwrap();
    let (dir, state) = (dir.path(), dir.path().join("one"));
    let start = async || builder(4).state_dir(&state).start(1).await.unwrap();
    let node = start().await;
    let words = founding_command(dir).await;
    run(dir, &words).await.unwrap();
    refuses(dir, &words, "belongs to cluster").await;
    node.leave().await;
    std::fs::remove_dir_all(&state).unwrap();
    let node = start().await;
    refuses(dir, &words, "not that of this process").await;
    // The remedy in the message.
    let words = founding_command(dir).await;
    assert_eq!(node.cluster_id(), None);
    run(dir, &words).await.unwrap();
}

#[tokio::test]
#[ignore = "slow"]
async fn an_operator_founds_inspects_and_watches_a_cluster() {
    // The path is too long for the address of a socket.
    let dir = tempfile::Builder::new().prefix(&"x".repeat(120)).tempdir().unwrap();
    let (dir, (node, stock)) = (dir.path(), found(dir.path(), 1).await);
    until(dir, "status one", "map/stock: ready").await;
    until(dir, "status one --json", "\"keys\":2").await;
    run(dir, "found one").await.unwrap_err();
    let _guest = builder(1).start_guest(100).await.unwrap();
    until(dir, "members one", &format!("node 1 at {}: member, guests 100\n", host(1, 1))).await;
    assert_eq!(run(dir, "list one").await.unwrap(), "map/stock\n");
    for words in ["get one stock tea", "get one stock --prefix t"] {
        assert_eq!(run(dir, words).await.unwrap(), format!("{TEA}1}}\n"));
    }
    assert!(run(dir, "get one stock").await.unwrap().starts_with(r#"{"key":"milk\u009b""#));
    refuses(dir, "get one stock coffee", "has no key").await;
    refuses(dir, "get one other", "is open here").await;
    refuses(dir, "forget one stock", "has a copy").await;

    let mut watch = command(dir, "watch one stock --prefix t --after 0");
    let mut watch = watch.stdout(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap();
    let mut lines = BufReader::new(watch.stdout.take().unwrap()).lines();
    let mut next = async || limited(lines.next_line()).await.unwrap().unwrap();
    assert_eq!([next().await, next().await], [r#"{"after":0}"#.to_owned(), format!("{TEA}1}}")]);
    stock.remove("tea".into()).await.unwrap();
    assert_eq!(next().await, r#"{"key":"tea","removed":true,"revision":3}"#);
    // A watch does not keep the map open.
    drop(stock);
    assert_eq!(limited(watch.wait()).await.unwrap().code(), Some(1));
    until(dir, "status one --before-stop", "ready").await;
    limited(async { while run(dir, "status one").await.is_ok() {} }).await;
    refuses(dir, "status one", "map/stock is not open").await;
    run(dir, "retire one stock").await.unwrap();
    until(dir, "status one", "ready").await;
    let _stock = node.map::<String, u32>("stock").await.unwrap();
    until(dir, "status one", "map/stock: ready").await;
    node.leave().await;
    refuses(dir, "status one", "a running node").await;
}

#[tokio::test]
#[ignore = "slow"]
async fn a_backup_is_verified_and_restored_and_a_failure_keeps_the_last_one() {
    let dir = tempfile::tempdir().unwrap();
    let (dir, (node, stock)) = (dir.path(), found(dir.path(), 2).await);
    assert!(run(dir, "backup one saved").await.unwrap().contains("map/stock"));
    for name in ["saved", "one/admin.sock"] {
        assert_eq!(dir.join(name).metadata().unwrap().permissions().mode() & 0o777, 0o600);
    }
    refuses(dir, "backup one one/replicas.redb", "is no backup").await;
    drop(stock);
    refuses(dir, "backup one saved", "is not open").await;
    refuses(dir, "backup one one --without stock", "no regular file").await;
    assert!(run(dir, "verify saved").await.unwrap().contains("map/stock"));
    let bytes = std::fs::read(dir.join("saved")).unwrap();
    std::fs::write(dir.join("cut"), &bytes[..bytes.len() - 1]).unwrap();
    for words in ["verify cut", "restore shop cut two"] {
        refuses(dir, words, "truncated").await;
    }
    node.leave().await;
    assert!(run(dir, "verify one").await.unwrap().contains("map/stock"));
    // A start moves the state from the journal into the database.
    builder(2).state_dir(dir.join("one")).start(1).await.unwrap().leave().await;
    std::fs::write(dir.join("one/replicas.journal"), "damaged").unwrap();
    refuses(dir, "restore shop one one", "--accept-damage").await;
    run(dir, "restore shop one one --accept-damage").await.unwrap();
    run(dir, "restore shop saved two").await.unwrap();
    let node = builder(2).state_dir(dir.join("two")).start(1).await.unwrap();
    let _stock = node.map::<String, u32>("stock").await.unwrap();
    until(dir, "get two stock tea", TEA).await;
    run(dir, &format!("add-voter two 2 {}", host(2, 2))).await.unwrap();
    until(dir, "members two", ": absent").await;
    run(dir, "remove-voter two 2").await.unwrap();
    until(dir, "status two", "ready").await;
}

#[tokio::test]
#[ignore = "root"]
async fn another_user_is_refused_even_if_the_files_are_public() {
    let dir = tempfile::tempdir().unwrap();
    let (dir, _running) = (dir.path(), found(dir.path(), 3).await);
    let open = |name| std::fs::set_permissions(dir.join(name), PermissionsExt::from_mode(0o777));
    let copied = Command::new("cp").arg(TOOL).arg(dir.join("tool")).status();
    assert!(copied.await.unwrap().success());
    for (name, text) in [
        (".", "as the user of the program"),
        ("one", "as the user of the program"),
        ("one/admin.sock", "admits only"),
    ] {
        open(name).unwrap();
        let mut command = Command::new(dir.join("tool"));
        command.args(["get", "one", "stock"]).current_dir(dir).uid(65534);
        let output = limited(command.output()).await.unwrap();
        assert!(output.stdout.is_empty(), "{output:?}");
        assert!(String::from_utf8_lossy(&output.stderr).contains(text), "{output:?}");
    }
}

#[tokio::test]
#[ignore = "root"]
async fn root_creates_no_file_in_the_directory_of_another_user() {
    let dir = tempfile::tempdir().unwrap();
    let (dir, theirs) = (dir.path(), dir.path().join("theirs"));
    std::fs::create_dir(&theirs).unwrap();
    std::os::unix::fs::chown(&theirs, Some(65534), None).unwrap();
    for words in ["restore shop saved theirs", "restore shop theirs theirs"] {
        refuses(dir, words, "belongs to user 65534").await;
    }
    refuses(dir, "verify theirs", "is no state_dir").await;
    assert_eq!(theirs.read_dir().unwrap().count(), 0);
}
