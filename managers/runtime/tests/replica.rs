//! The replica thread of the managers, behind the socket of a real node in this process.

use std::io::{self, BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::sync::mpsc::{SyncSender, sync_channel};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::{Duration, Instant};

use client::Connection;
use client::faults::{FaultKind, NodeFaults};
use client::strict::{Event, Strict};
use clusterd::Node;
use runtime::replica::{OldManager, ReplicaHandle, Shared, Standing, announce};
use serde::{Deserialize, Serialize, Serializer};
use tokio::task::spawn_blocking;
use tokio::time::timeout;

/// Only a test that has failed waits this long.
const TIMEOUT: Duration = Duration::from_secs(60);

/// Meets the replica thread each time that it sends a [`Command`].
static SENDING: OnceLock<SyncSender<()>> = OnceLock::new();

#[derive(Deserialize)]
struct Command;

impl Serialize for Command {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        // Fails after the test.
        let _ = SENDING.wait().send(());
        serializer.serialize_unit()
    }
}

/// A state with or without a flush timeout.
#[derive(Clone, Default, Serialize, Deserialize)]
struct Log<const EXCLUDES: bool> {
    pids: Vec<u32>,
    commands: u32,
}

impl<const EXCLUDES: bool> Shared for Log<EXCLUDES> {
    type Command = Command;
    const RULES: u32 = 1;
    const FLUSH_TIMEOUT: Option<Duration> =
        if EXCLUDES { Some(Duration::from_secs(1)) } else { None };

    fn on_view(&mut self, members: impl Iterator<Item = (u32, u32)>) {
        self.pids = members.map(|(_, pid)| announce(pid, 0)).collect();
    }

    fn on_command(&mut self, _: u32, _: Command) {
        self.commands += 1;
    }
}

/// Starts a cluster of one node, and returns its socket.
async fn start(test: u32, dir: &Path) -> (Node, PathBuf) {
    let pid = std::process::id();
    let host = format!("127.{}.{}.{test}", 1 + pid / 256 % 250, pid % 256);
    let builder = Node::builder("tests", "the key of these tests").failure_timeout(TIMEOUT);
    let node = builder.voters([(1, host)]).run_dir(dir).start(1).await.expect("the node starts");
    (node, dir.join("clusterd.sock"))
}

/// Joins the group as a manager, and waits for the first view.
async fn join<S: Shared>(socket: &Path) -> ReplicaHandle<S> {
    let socket = socket.to_owned();
    let replica = spawn_blocking(move || ReplicaHandle::join(&socket, b"group", "manager")).await;
    let mut replica = replica.expect("no panic").expect("the node runs");
    until(&mut replica, |_| true).await;
    replica
}

async fn until<S: Shared>(
    replica: &mut ReplicaHandle<S>,
    is_reached: impl Fn(&S) -> bool,
) -> Arc<S> {
    let wait = async {
        loop {
            let state = replica.next().await.expect("the node runs");
            if state.standing == Standing::Acting && is_reached(&state.shared) {
                return state.shared;
            }
        }
    };
    timeout(TIMEOUT, wait).await.expect("no such state in time")
}

/// Joins as another process, which hangs after it has received the state.
fn join_and_hang(socket: &Path, pid: u32) -> tokio::task::JoinHandle<Strict> {
    let socket = socket.to_owned();
    spawn_blocking(move || {
        let connection = Connection::open(&socket, "other").expect("the node runs");
        let mut strict =
            Strict::join(connection, b"group", announce(pid, 1)).expect("the node runs");
        let end = Some(Instant::now() + TIMEOUT);
        while !matches!(
            strict.event(end).expect("the node runs").expect("in time"),
            Event::State(_)
        ) {}
        strict
    })
}

#[tokio::test]
async fn commands_take_effect_although_the_queue_is_never_empty() {
    let dir = tempfile::tempdir().unwrap();
    let (_node, socket) = start(1, dir.path()).await;
    let mut replica = join::<Log<false>>(&socket).await;
    let (sender, mut sending) = sync_channel(0);
    SENDING.set(sender).unwrap();
    replica.send(Command);
    replica.send(Command);
    for _ in 0..5000 {
        replica.send(Command);
        sending = spawn_blocking(move || sending.recv().map(|()| sending)).await.unwrap().unwrap();
        let state = timeout(Duration::ZERO, replica.next()).await;
        if state.is_ok_and(|state| state.unwrap().shared.commands > 0) {
            return;
        }
    }
    panic!("the replica sends and never reads");
}

#[tokio::test]
#[ignore = "slow"]
async fn a_manager_that_hangs_is_named_and_stays_a_member() {
    let (output, input) = io::pipe().unwrap();
    let log = tracing_subscriber::fmt().with_max_level(tracing::Level::WARN);
    log.with_writer(Arc::new(input)).init();
    let (found, line) = tokio::sync::oneshot::channel();
    std::thread::spawn(move || {
        let is_named = |line: &String| line.contains("manager waits for process 7 on node 1");
        found.send(BufReader::new(output).lines().map(Result::unwrap).find(is_named))
    });
    let dir = tempfile::tempdir().unwrap();
    let (_node, socket) = start(2, dir.path()).await;
    let mut replica = join::<Log<false>>(&socket).await;
    let mut hung = join_and_hang(&socket, 7).await.unwrap();
    let third = join_and_hang(&socket, 8);
    assert!(timeout(TIMEOUT, line).await.unwrap().unwrap().is_some());
    let state = replica.next().await.unwrap();
    assert_eq!(state.standing, Standing::Outside, "the state misses the dropped commands");
    let resumed = spawn_blocking(move || {
        while !matches!(hung.event(None).unwrap(), Some(Event::Wanted)) {}
        hung.give(b"state").unwrap();
        hung
    });
    until(&mut replica, |log| log.pids.len() == 3).await;
    let _members = (resumed.await.unwrap(), third.await.unwrap());
}

#[tokio::test]
#[ignore = "slow"]
async fn a_flush_timeout_leaves_out_a_manager_that_hangs() {
    let dir = tempfile::tempdir().unwrap();
    let (_node, socket) = start(3, dir.path()).await;
    let mut replica = join::<Log<true>>(&socket).await;
    let _hung = join_and_hang(&socket, 17).await.unwrap();
    let _third = join_and_hang(&socket, 18).await.unwrap();
    assert!(!until(&mut replica, |log| log.pids.contains(&18)).await.pids.contains(&17));
}

/// More commands than the replica thread applies in one batch.
const BURST: u32 = 1500;

/// Stops [`Traced`] before its next command.
static GATE: Mutex<()> = Mutex::new(());

/// A state that records all of its snapshots, also those that the main loop skips.
#[derive(Clone, Default, Serialize, Deserialize)]
struct Traced {
    log: Log<false>,
    #[serde(skip)]
    snapshots: Arc<Mutex<Vec<Log<false>>>>,
}

impl Shared for Traced {
    type Command = Command;
    const RULES: u32 = 1;
    const FLUSH_TIMEOUT: Option<Duration> = None;

    fn on_view(&mut self, members: impl Iterator<Item = (u32, u32)>) {
        self.log.on_view(members);
    }

    fn on_command(&mut self, from: u32, command: Command) {
        drop(GATE.lock());
        self.log.on_command(from, command);
    }

    fn snapshot_interval(&self) -> Duration {
        self.snapshots.lock().expect("no panic").push(self.log.clone());
        Duration::ZERO
    }
}

/// Lets `sender` send a burst and leave, before the replica applies any of it. Returns the
/// snapshots that contain some of its commands.
async fn snapshots_of_burst(
    mut sender: Strict,
    mut replica: ReplicaHandle<Traced>,
) -> Vec<Log<false>> {
    let send = move || {
        let _closed = GATE.lock();
        (0..BURST).try_for_each(|_| sender.send(b"null"))
    };
    spawn_blocking(send).await.expect("no panic").expect("the node runs");
    let state = until(&mut replica, |it| it.log.commands == BURST).await;
    let snapshots = state.snapshots.lock().expect("no panic");
    snapshots.iter().filter(|it| it.commands > 0).cloned().collect()
}

#[tokio::test]
async fn a_backlog_of_commands_does_not_prevent_snapshots() {
    let dir = tempfile::tempdir().unwrap();
    let (_node, socket) = start(4, dir.path()).await;
    let replica = join(&socket).await;
    let sender = join_and_hang(&socket, 27).await.unwrap();
    assert!(snapshots_of_burst(sender, replica).await[0].commands < BURST);
}

#[tokio::test]
#[ignore = "slow"]
async fn no_snapshot_has_late_commands_without_their_view() {
    let dir = tempfile::tempdir().unwrap();
    let (_node, socket) = start(5, dir.path()).await;
    let mut replica = join(&socket).await;
    let sender = join_and_hang(&socket, 37).await.unwrap();
    let _third = join_and_hang(&socket, 38);
    while replica.next().await.unwrap().standing != Standing::Outside {}
    assert!(snapshots_of_burst(sender, replica).await.iter().all(|it| !it.pids.contains(&37)));
}

/// Joins as a process with rules that no [`Log`] supports. Returns when it is the only member of a
/// view, with whether it has received a state.
fn join_with_old_rules(socket: &Path) -> tokio::task::JoinHandle<(Strict, bool)> {
    let socket = socket.to_owned();
    spawn_blocking(move || {
        let connection = Connection::open(&socket, "old").expect("the node runs");
        let mut strict = Strict::join(connection, b"group", 47).expect("the node runs");
        let (end, mut has_state) = (Some(Instant::now() + TIMEOUT), false);
        loop {
            match strict.event(end).expect("the node runs").expect("in time") {
                Event::View(view) if view.members.len() == 1 => return (strict, has_state),
                Event::State(_) => has_state = true,
                Event::View(_) | Event::Message(..) | Event::Wanted | Event::Suspended => {}
            }
        }
    })
}

#[tokio::test]
async fn a_manager_stays_outside_and_without_a_state_while_a_member_has_old_rules() {
    let dir = tempfile::tempdir().unwrap();
    let (_node, socket) = start(6, dir.path()).await;
    let mut replica = join::<Log<false>>(&socket).await;
    let mut sender = join_and_hang(&socket, 46).await.unwrap();
    spawn_blocking(move || sender.send(b"null")).await.unwrap().unwrap();
    until(&mut replica, |log| log.commands == 1 && log.pids.len() == 1).await;

    let (old, has_state) = join_with_old_rules(&socket).await.unwrap();
    assert!(!has_state, "the old member must not continue a state that it cannot read");
    let refusing = Standing::Refusing(OldManager { node: 1 });
    let state = loop {
        let state = timeout(TIMEOUT, replica.next()).await.unwrap().unwrap();
        assert_ne!(state.standing, Standing::Lost, "services and locks must stay");
        if state.standing == refusing {
            break state;
        }
    };
    assert_eq!((state.shared.commands, state.shared.pids.len()), (0, 0));

    let reported = |expected: bool| {
        let socket = socket.clone();
        spawn_blocking(move || {
            let (mut daemon, start) =
                (Connection::open(&socket, "status").unwrap(), Instant::now());
            let is_old = |it: &NodeFaults| it.of_kind(FaultKind::OldManager).any(|it| it.node == 1);
            while daemon.faults().unwrap().iter().any(is_old) != expected {
                assert!(start.elapsed() < TIMEOUT, "reported: {}", !expected);
            }
        })
    };
    reported(true).await.unwrap();

    drop(old);
    reported(false).await.unwrap();
    let log = until(&mut replica, |_| true).await;
    assert_eq!((log.commands, &log.pids[..]), (0, &[std::process::id()][..]));
}
