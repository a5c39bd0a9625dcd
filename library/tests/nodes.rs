//! Real nodes on sockets and disks: embedded in this process, behind a daemon's socket, and as
//! unprivileged processes. Each test has loopback addresses of its own.

#[path = "founding/operator.rs"]
mod founding;

use std::net::Ipv4Addr;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Stdio;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use self::founding::found;
use clusterd::{Builder, Error, Map, Node, Views, Wait};
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::{Child, Command};
use tokio::sync::mpsc;
use tokio::time::timeout;

const KEY: &str = "the key of these tests";

/// Only a test that has failed waits this long.
const TIMEOUT: Duration = Duration::from_secs(60);

fn host(test: u32, id: u32) -> String {
    let pid = std::process::id();
    format!("127.{}.{}.{}", 1 + pid / 256 % 250, pid % 256, 8 * test + id)
}

fn builder(test: u32, voters: u32) -> Builder {
    let builder = Node::builder("tests", KEY).failure_timeout(Duration::from_secs(3));
    builder.voters((1..=voters).map(|id| (id, host(test, id))))
}

async fn limited<T>(work: impl Future<Output = T>) -> T {
    timeout(TIMEOUT, work).await.expect("no result in time")
}

async fn open(node: &Node) -> Map<u32, String> {
    node.map("words").await.expect("the map opens")
}

/// Repeats a write that a loaded machine has delayed.
async fn put(map: &Map<u32, String>, key: u32, value: &str) {
    limited(async { while map.put(key, value.to_owned()).await.is_err() {} }).await;
}

async fn get(map: &Map<u32, String>, key: u32) -> Option<String> {
    limited(async {
        loop {
            if let Ok(entry) = map.get(&key).await {
                return entry.map(|entry| entry.value);
            }
        }
    })
    .await
}

async fn until_members(views: &mut Views, count: usize) {
    limited(async { while views.next().await.expect("it runs").members.len() != count {} }).await;
}

#[tokio::test]
#[ignore = "slow"]
async fn three_nodes_in_one_process_keep_their_state_across_a_restart() {
    let dir = tempfile::tempdir().unwrap();
    found(&dir.path().join("1"));
    for is_restart in [false, true] {
        let (mut nodes, mut maps) = (Vec::new(), Vec::new());
        for id in 1..=3 {
            let builder = builder(1, 3).state_dir(dir.path().join(id.to_string()));
            nodes.push(builder.start(id).await.unwrap());
            maps.push(open(nodes.last().unwrap()).await);
        }
        if !is_restart {
            put(&maps[0], 1, "tea").await;
        }
        assert_eq!(get(&maps[1], 1).await.as_deref(), Some("tea"));
        for node in nodes {
            limited(node.leave()).await;
        }
        assert_eq!(maps[0].get(&0).await, Err(Error::Stopped));
    }
}

#[tokio::test]
#[ignore = "slow"]
async fn a_voter_is_added_and_removed_at_run_time() {
    let first = builder(2, 1).start(1).await.unwrap();
    let (map, mut views) = (open(&first).await, first.views());
    put(&map, 1, "tea").await;
    limited(async { while !views.next().await.unwrap().quorate {} }).await;
    for unusable in ["[::1]:5405", "0.0.0.0"] {
        let result = first.add_voter(2, unusable).await;
        assert!(matches!(result, Err(Error::Invalid(_))), "{unusable}: {result:?}");
    }
    first.add_voter(2, &host(2, 2)).await.unwrap();
    let second = builder(2, 2).start(2).await.unwrap();
    let copy = open(&second).await;
    assert_eq!(get(&copy, 1).await.as_deref(), Some("tea"));
    until_members(&mut views, 2).await;
    assert!(matches!(first.add_voter(2, &host(2, 3)).await, Err(Error::Invalid(_))));
    first.add_voter(3, &host(2, 3)).await.unwrap();
    limited(async { while views.next().await.unwrap().voters.len() != 3 {} }).await;
    first.remove_voter(3).await.unwrap();
    limited(async { while views.next().await.unwrap().voters.len() != 2 {} }).await;
    assert_eq!(first.views().next().await.unwrap().voters[1].name, host(2, 2));
    put(&copy, 2, "milk").await;
}

#[tokio::test]
#[ignore = "slow"]
async fn all_nodes_store_a_change_of_the_voters() {
    let dir = tempfile::tempdir().unwrap();
    found(&dir.path().join("1"));
    let state = |id: u32| dir.path().join(id.to_string());
    let start = async |id| builder(6, 2).state_dir(state(id)).start(id).await;
    for is_restart in [false, true] {
        let (first, second) = (start(1).await.unwrap(), start(2).await.unwrap());
        let expected = if is_restart { 3 } else { 2 };
        for node in [&first, &second] {
            let mut views = node.views();
            limited(async { while views.next().await.unwrap().voters.len() != expected {} }).await;
        }
        limited(async { while first.add_voter(3, &host(6, 3)).await.is_err() {} }).await;
        limited(first.leave()).await;
        limited(second.leave()).await;
        let alone = start(1).await.unwrap();
        until_members(&mut alone.views(), 1).await;
        assert_eq!(alone.views().next().await.unwrap().voters.len(), 3);
        limited(alone.leave()).await;
    }
}

#[tokio::test]
#[ignore = "slow"]
async fn an_idle_node_whose_files_are_removed_says_so_and_acknowledges_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let state = dir.path().join("1");
    found(&state);
    let node = builder(13, 1).state_dir(&state).start(1).await.unwrap();
    let (map, mut statuses) = (open(&node).await, node.statuses());
    put(&map, 1, "tea").await;
    std::fs::rename(&state, dir.path().join("moved")).unwrap();
    limited(async { while statuses.next().await.unwrap().waiting != Some(Wait::Disk) {} }).await;
    assert!(map.put(2, "milk".to_owned()).await.is_err());
}

/// Bytes of all messages that the ring has delivered to the node with this run directory.
async fn delivered(run_dir: &Path) -> u64 {
    let socket = run_dir.join("clusterd.sock");
    let value = tokio::task::spawn_blocking(move || {
        let mut node = client::Connection::open(&socket, "test")?;
        node.map_get(client::map::Map::Statistics, "stats.clusterd.bytes_delivered")
    });
    let Ok(Ok(client::map::Value::U64(bytes))) = value.await else { panic!("no counter") };
    bytes
}

#[tokio::test]
#[ignore = "slow"]
async fn the_state_bypasses_the_ring_unless_the_transfer_port_is_taken() {
    const SIZE: usize = 400_000;
    let dir = tempfile::tempdir().unwrap();
    let port = std::net::TcpListener::bind((host(7, 1), 0)).unwrap();
    let first = builder(7, 1).transfer_port(port.local_addr().unwrap().port());
    let first = first.run_dir(dir.path()).start(1).await.unwrap();
    let (value, mut views) = ("x".repeat(SIZE), first.views());
    let maps = [first.map("a").await.unwrap(), first.map("b").await.unwrap()];
    for map in &maps {
        put(map, 1, &value).await;
    }
    limited(async { while !views.next().await.unwrap().quorate {} }).await;
    first.add_voter(2, &host(7, 2)).await.unwrap();
    let second = builder(7, 2).start(2).await.unwrap();
    let (mut port, mut copies) = (Some(port), Vec::new());
    for name in ["a", "b"] {
        let before = delivered(dir.path()).await;
        copies.push(second.map(name).await.unwrap());
        assert!(get(copies.last().unwrap(), 1).await.as_ref() == Some(&value));
        let bytes = usize::try_from(delivered(dir.path()).await - before).unwrap();
        assert_eq!(bytes >= SIZE, port.take().is_some(), "{bytes} bytes");
    }
}

#[tokio::test]
#[ignore = "slow"]
async fn a_program_connects_again_after_a_restart_of_the_daemon() {
    let dir = tempfile::tempdir().unwrap();
    let connect = || Node::connect("shop").run_dir(dir.path()).start();
    assert!(matches!(connect().await, Err(Error::Io(_))));
    let daemon = builder(3, 1).run_dir(dir.path()).start(1).await.unwrap();
    let node = connect().await.unwrap();
    let (map, mut views) = (open(&node).await, node.views());
    put(&map, 1, "tea").await;
    until_members(&mut views, 1).await;
    limited(daemon.leave()).await;
    until_members(&mut views, 0).await;
    let _daemon = builder(3, 1).run_dir(dir.path()).start(1).await.unwrap();
    until_members(&mut views, 1).await;
    assert_eq!(get(&map, 1).await.as_deref(), Some("tea"));
    let second = open(&connect().await.unwrap()).await;
    assert_eq!(second.get(&1).await, Err(Error::Unavailable(Wait::InUse)));
}

#[tokio::test]
#[ignore = "slow"]
async fn wrong_settings_are_errors() {
    let invalid = async |builder: Builder, id, part: &str| {
        let result = builder.start(id).await;
        assert!(matches!(&result, Err(Error::Invalid(why)) if why.contains(part)), "{result:?}");
    };
    invalid(Node::builder("tests", "short").voters([(1, host(4, 1))]), 1, "5 bytes").await;
    invalid(builder(4, 1), 2, "no voter has the id 2").await;
    invalid(builder(4, 1).voters([(1, host(4, 2))]), 1, "two voters").await;
    invalid(builder(4, 1).voters([(0, host(4, 2))]), 1, "the id 0").await;
    invalid(builder(4, 1).failure_timeout(Duration::ZERO), 1, "failure_timeout").await;
    let _first = builder(4, 1).start(1).await.unwrap();
    assert!(matches!(builder(4, 1).start(1).await, Err(Error::Io(_))));
}

/// Starts the example as `nobody` if this test is root, and forwards its reports of leadership.
fn candidate(program: &Path, id: u32, leaders: &mpsc::UnboundedSender<(u32, u64)>) -> Child {
    let mut command = Command::new(program);
    command.arg(id.to_string()).args((1..=3).map(|id| host(5, id))).env_clear().env("KEY", KEY);
    if rustix::process::geteuid().is_root() {
        command.uid(65534).gid(65534);
    }
    let child = command.current_dir("/").stdout(Stdio::piped()).kill_on_drop(true).spawn();
    let mut child = child.expect("the example starts");
    let mut lines = BufReader::new(child.stdout.take().expect("a pipe")).lines();
    let leaders = leaders.clone();
    tokio::spawn(async move {
        while let Ok(Some(line)) = lines.next_line().await {
            let token = line.rsplit(' ').next().and_then(|token| token.parse().ok());
            let _ = leaders.send((id, token.expect("the line ends with a token")));
        }
    });
    child
}

#[tokio::test]
#[ignore = "slow"]
async fn three_unprivileged_processes_replace_a_killed_leader() {
    let dir = tempfile::tempdir().unwrap();
    std::fs::set_permissions(dir.path(), std::fs::Permissions::from_mode(0o755)).unwrap();
    let built = std::env::current_exe().unwrap().with_file_name("../examples/leader");
    let program = dir.path().join("leader");
    // A copy by another process leaves no descriptor open here, which would make the file busy.
    let copied = Command::new("install").args([&built, &program]).status().await.unwrap();
    assert!(copied.success(), "build the example first: cargo test -p clusterd");
    let (sender, mut leaders) = mpsc::unbounded_channel();
    let mut processes: Vec<_> = (1..=3).map(|id| (id, candidate(&program, id, &sender))).collect();
    let (mut leader, mut token) = limited(leaders.recv()).await.unwrap();
    // The second failure comes before the first process has its vote again, so it needs all three.
    for is_restarted_at_once in [false, true] {
        let (killed, process) = processes.iter_mut().find(|(id, _)| *id == leader).unwrap();
        process.kill().await.unwrap();
        if is_restarted_at_once {
            *process = candidate(&program, *killed, &sender);
        }
        loop {
            let (id, next) = limited(leaders.recv()).await.unwrap();
            assert!(next > token, "token {next} after {token}");
            (leader, token) = (id, next);
            if is_restarted_at_once || leader != *killed {
                break;
            }
        }
        if !is_restarted_at_once {
            *process = candidate(&program, *killed, &sender);
        }
    }
}

#[test]
fn the_readme_shows_the_example() {
    let (_, example) = include_str!("../examples/leader.rs").split_once("\n\n").unwrap();
    assert!(include_str!("../../README.md").contains(example));
}

#[tokio::test]
async fn a_start_succeeds_after_a_cancelled_one_and_after_a_dropped_node() {
    let dir = tempfile::tempdir().unwrap();
    let start = || builder(11, 1).state_dir(dir.path()).run_dir(dir.path()).start(1);
    // Each round is cancelled one step later, and the last one drops a node that has started.
    for steps in 1.. {
        let (mut cancelled, mut left) = (Box::pin(start()), steps);
        let has_started = std::future::poll_fn(|context| {
            left -= 1;
            match cancelled.as_mut().poll(context) {
                Poll::Pending if left > 0 => Poll::Pending,
                Poll::Pending => Poll::Ready(false),
                Poll::Ready(node) => Poll::Ready(node.map(|_| true).unwrap()),
            }
        });
        let has_started = has_started.await;
        drop(cancelled);
        limited(start()).await.unwrap().leave().await;
        if has_started {
            break;
        }
    }
}

#[tokio::test]
#[ignore = "slow"]
async fn a_voter_that_restarts_with_another_failure_timeout_is_refused_and_logs_why() {
    let (dir, log) = (tempfile::tempdir().unwrap(), tempfile::NamedTempFile::new().unwrap());
    // With a single subscriber, `tracing` disables a line that another thread reaches first.
    let _second = tracing::Dispatch::new(tracing::subscriber::NoSubscriber::new());
    let subscriber = tracing_subscriber::fmt().with_writer(Arc::new(log.reopen().unwrap()));
    let _guard = tracing::subscriber::set_default(subscriber.finish());
    let logged = || std::fs::read_to_string(log.path()).unwrap();
    found(&dir.path().join("1"));
    let settings = |id: u32| builder(15, 3).state_dir(dir.path().join(id.to_string()));
    let (mut nodes, mut maps) = (Vec::new(), Vec::new());
    for id in 1..=3 {
        nodes.push(settings(id).start(id).await.unwrap());
        maps.push(open(nodes.last().unwrap()).await);
    }
    put(&maps[0], 1, "tea").await;
    limited(nodes.pop().unwrap().leave()).await;
    let other = settings(3).failure_timeout(Duration::from_secs(4)).start(3).await.unwrap();
    let map = open(&other).await;
    let begin = std::time::Instant::now();
    while !logged().contains("node 3 has other voters or another failure_timeout") {
        assert!(map.get(&1).await.is_err(), "{}", logged());
        assert!(begin.elapsed() < TIMEOUT, "{}", logged());
    }
    assert!(matches!(map.put(1, "milk".into()).await, Err(Error::Unavailable(_))));
    assert_eq!(get(&maps[0], 1).await.as_deref(), Some("tea"));
    assert!(!logged().contains("cman_tool"), "{}", logged());
    // The remedy in the log.
    limited(other.leave()).await;
    let third = settings(3).start(3).await.unwrap();
    assert_eq!(get(&open(&third).await, 1).await.as_deref(), Some("tea"));
}

#[tokio::test]
#[ignore = "slow"]
async fn mistakes_in_the_settings_are_named() {
    let dir = tempfile::tempdir().unwrap();
    let error = async |builder: Builder, id| {
        limited(builder.state_dir(dir.path()).start(id)).await.unwrap_err().to_string()
    };
    let with = |host: &str| builder(10, 1).voters([(2, host)]);
    assert!(error(with("127.0.0.1:http"), 2).await.contains("give HOST, HOST:PORT"));
    assert!(error(with(&host(10, 1)), 1).await.starts_with("voters 1 and 2 are both"));
    assert!(error(builder(10, 2), 4).await.ends_with("the ids are [1, 2]"));
    let node = builder(10, 2).state_dir(dir.path()).start(1).await.unwrap();
    let (shared, taken) = tokio::join!(error(builder(10, 2), 2), builder(10, 2).start(1));
    assert!(shared.contains("another node uses this state_dir"));
    let taken = taken.unwrap_err().to_string();
    assert!(taken.contains("Builder::port"), "{taken}");
    assert!(matches!(node.add_voter(3, &host(10, 3)).await, Err(Error::Unavailable(_))));
    node.leave().await;
    assert!(error(builder(10, 2), 2).await.contains("belongs to node 1, not 2"));
    let other = Node::builder("other", KEY).voters([(1, host(10, 1))]);
    assert!(error(other, 1).await.contains("belongs to cluster tests, not other"));
}

#[tokio::test]
#[ignore = "slow"]
async fn commands_bypass_the_ring_and_another_node_orders_them_after_the_first_has_left() {
    const SIZE: usize = 400_000;
    let (dir, mut nodes, mut maps) = (tempfile::tempdir().unwrap(), Vec::new(), Vec::new());
    for id in 1..=3 {
        let run_dir = dir.path().join(id.to_string());
        std::fs::create_dir(&run_dir).unwrap();
        nodes.push(builder(20, 3).run_dir(run_dir).start(id).await.unwrap());
        maps.push(open(nodes.last().unwrap()).await);
    }
    for (key, value) in [(1, "x".repeat(SIZE)), (2, "y".repeat(SIZE))] {
        let is_direct = |map: &Map<u32, String>| map.status().sequencer.is_some_and(|it| it >= key);
        limited(async {
            while !is_direct(&maps[2]) {
                put(&maps[2], 0, "").await;
            }
        })
        .await;
        let before = delivered(&dir.path().join("2")).await;
        put(&maps[2], key, &value).await;
        assert!(get(&maps[1], key).await == Some(value));
        let bytes = usize::try_from(delivered(&dir.path().join("2")).await - before).unwrap();
        assert!(bytes < SIZE, "{bytes} bytes");
        limited(nodes.remove(0).leave()).await;
    }
}

/// Number of established TCP connections that this host has accepted or opened.
fn connections(host: &str) -> usize {
    let address = u32::from_ne_bytes(host.parse::<Ipv4Addr>().expect("IPv4").octets());
    let is_own = |line: &&str| {
        let fields = Vec::from_iter(line.split_whitespace());
        fields[1].starts_with(&format!("{address:08X}:")) && fields[3] == "01"
    };
    std::fs::read_to_string("/proc/net/tcp").expect("Linux").lines().filter(is_own).count()
}

#[tokio::test]
#[ignore = "slow"]
async fn many_maps_share_their_connections_also_with_a_restarted_node() {
    const MAPS: usize = 10;
    let start = async |id| {
        let (node, mut maps) = (builder(21, 3).start(id).await.unwrap(), Vec::new());
        for name in 0..MAPS {
            maps.push(node.map::<u32, String>(&name.to_string()).await.unwrap());
        }
        (node, maps)
    };
    let mut nodes = vec![start(1).await, start(2).await, start(3).await];
    for value in ["x".repeat(100_000), "y".to_owned()] {
        for (writer, reader) in nodes[0].1.iter().zip(&nodes[2].1) {
            limited(async {
                while [writer, reader].iter().any(|it| it.status().sequencer.is_none()) {
                    put(writer, 0, "").await;
                }
            })
            .await;
            put(writer, 1, &value).await;
            assert!(get(reader, 1).await.as_ref() == Some(&value));
        }
        let count = connections(&host(21, 1));
        assert!((1..MAPS).contains(&count), "{count} connections");
        limited(nodes.pop().unwrap().0.leave()).await;
        nodes.push(start(3).await);
    }
}
