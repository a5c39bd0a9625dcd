use std::collections::BTreeSet;
use std::path::Path;
use std::sync::atomic::{AtomicU32, Ordering};

use client::frame::Decoder;
use client::proto::{Reason, from_daemon, notice, reply, request};
use quorum::{DecidingRule, Tally, Votes};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::UnixStream;
use totem::NodeId;

use super::*;
use crate::stack::connections::Connection;
use crate::stack::effect::{Node, NodeState, Status};

/// Timeout that only a failing test reaches.
const TEST_TIMEOUT: Duration = Duration::from_secs(20);

/// Temporary directory that is removed at the end.
pub(crate) struct Dir(PathBuf);

impl Dir {
    pub(crate) fn new() -> Self {
        static NEXT: AtomicU32 = AtomicU32::new(0);
        let number = NEXT.fetch_add(1, Ordering::Relaxed);
        let name = format!("ipc-{}-{number}", std::process::id());
        let path = std::env::temp_dir().join(name);
        std::fs::create_dir_all(&path).unwrap();
        Self(path)
    }

    pub(crate) fn socket(&self) -> PathBuf {
        self.0.join("clusterd.sock")
    }
}

impl Drop for Dir {
    fn drop(&mut self) {
        std::fs::remove_dir_all(&self.0).unwrap();
    }
}

pub(crate) fn settings(dir: &Dir) -> Settings {
    Settings {
        socket: dir.socket(),
        policy: Policy::own(),
        limits: Limits::default(),
        context: ReplyContext {
            multicast: vec!["239.192.181.106".parse().unwrap()],
            shell: ShellStatus { at_origin: Duration::from_secs(1_000), ..ShellStatus::default() },
            ..ReplyContext::default()
        },
    }
}

/// Client that sends and receives raw frames.
pub(crate) struct Program {
    stream: UnixStream,
    decoder: Decoder,
}

impl Program {
    pub(super) async fn connect(socket: &Path) -> Self {
        let stream = UnixStream::connect(socket).await.unwrap();
        Self { stream, decoder: Decoder::new(frame::MAX_FRAME) }
    }

    /// Connects and sends `Hello`. The session task answers it, so the event loop does not have to
    /// run.
    pub(crate) async fn greet(socket: &Path) -> Self {
        Self::greet_for_key(socket).await.0
    }

    /// Like [`Program::greet`], and also returns the key of the session.
    pub(super) async fn greet_for_key(socket: &Path) -> (Self, Bytes) {
        let mut program = Self::connect(socket).await;
        let hello = proto::Hello { version: session::VERSION, name: "test".to_owned() };
        program.ask(0, request::What::Hello(hello)).await;
        let welcome = program.reply().await;
        let Some(reply::What::Welcome(welcome)) = welcome.what else { panic!("{welcome:?}") };
        (program, welcome.key)
    }

    pub(crate) async fn ask(&mut self, id: u64, what: request::What) {
        let request = proto::Request { id, what: Some(what) };
        let frame = frame::encode(&request, usize::MAX).unwrap();
        self.bytes(&frame).await;
    }

    pub(crate) async fn bytes(&mut self, bytes: &[u8]) {
        self.stream.write_all(bytes).await.unwrap();
    }

    /// Converts the connection, so that another thread can write to it.
    pub(crate) fn into_stream(self) -> std::os::unix::net::UnixStream {
        self.stream.into_std().unwrap()
    }

    /// Like [`Program::bytes`], but ignores errors of a closed connection.
    pub(super) async fn bytes_if_heard(&mut self, bytes: &[u8]) {
        let _ = self.stream.write_all(bytes).await;
    }

    /// Next message; `None` if the daemon has closed the connection.
    pub(super) async fn hear(&mut self) -> Option<from_daemon::What> {
        let mut chunk = [0; 4096];
        loop {
            if let Some(content) = self.decoder.take().unwrap() {
                let message: proto::FromDaemon = frame::decode(content).unwrap();
                return Some(message.what.unwrap());
            }
            let read = tokio::time::timeout(TEST_TIMEOUT, self.stream.read(&mut chunk)).await;
            match read.expect("the daemon answers before the timeout") {
                Ok(0) => return None,
                Ok(size) => self.decoder.push(chunk.get(..size).unwrap()),
                // If the daemon has not read everything, closing the socket causes a connection
                // reset.
                Err(why) if why.kind() == std::io::ErrorKind::ConnectionReset => return None,
                Err(why) => panic!("{why}"),
            }
        }
    }

    pub(super) async fn reply(&mut self) -> proto::Reply {
        match self.hear().await {
            Some(from_daemon::What::Reply(reply)) => reply,
            other => panic!("expected a reply, got {other:?}"),
        }
    }

    /// Expects an error reply with this reason and returns its text.
    pub(super) async fn refusal(&mut self, reason: Reason) -> String {
        match self.reply().await.what {
            Some(reply::What::Refused(refused)) if refused.reason() == reason => refused.text,
            other => panic!("expected {reason:?}, got {other:?}"),
        }
    }

    /// Expects that the daemon closes the connection, and ignores messages before that.
    pub(super) async fn ends(&mut self) {
        while self.hear().await.is_some() {}
    }
}

pub(super) async fn next(ipc: &mut Ipc) -> Incoming {
    tokio::time::timeout(TEST_TIMEOUT, ipc.next()).await.expect("an event before the timeout")
}

/// Next command and its request id.
pub(crate) async fn command(ipc: &mut Ipc) -> (RequestId, Command) {
    let incoming = next(ipc).await;
    let Incoming::Command { request, command } = incoming else { panic!("{incoming:?}") };
    (request, command)
}

pub(super) fn status() -> Status {
    let me = NodeId::new(1).unwrap();
    Status {
        cluster: "iscsicluster".to_owned(),
        cluster_id: 46516,
        config_version: 5,
        me: Node {
            id: me,
            name: "iscsi1".to_owned(),
            state: NodeState::Member,
            incarnation: 4,
            joined: Some(totem::Instant::from_nanos(2_500_000_000)),
            votes: 1,
            expected: 1,
            addresses: vec!["192.168.10.11".parse().unwrap()],
            departure: None,
        },
        generation: 8,
        ring_members: totem::NodeSet::from([me]),
        phase: "operational",
        synchronized: true,
        members: 1,
        verdict: verdict(),
        two_node: true,
        shutdown: false,
        disallowed: true,
        disallowed_nodes: vec!["iscsi3".to_owned()],
        has_state: true,
        ports: vec![11, 177],
        stats: totem::Stats { rings: 3, ..totem::Stats::default() },
        pace: pace(),
    }
}

const fn pace() -> totem::Gauges {
    totem::Gauges {
        rotation: Duration::from_micros(150),
        retransmit: Duration::from_millis(2),
        token: Duration::from_secs(10),
        consensus: Duration::from_secs(2),
        hold: Duration::from_millis(50),
        round: Duration::from_micros(100),
        outage: Duration::ZERO,
        window: 320,
        per_turn: 80,
        backlog: 0,
        max_backlog: 1 << 20,
    }
}

pub(super) fn verdict() -> Tally {
    let vote = Votes::new(1);
    let device = Votes::ZERO;
    let (present, needed, expected) = (vote, vote, vote);
    Tally { quorate: true, present, needed, expected, device, why: DecidingRule::TwoNode }
}

#[tokio::test]
async fn a_single_client_gets_the_status_and_counts_as_a_subsystem() {
    let dir = Dir::new();
    let mut ipc = Ipc::listen(settings(&dir)).unwrap();
    let mut program = Program::greet(&dir.socket()).await;
    program.ask(7, request::What::Status(proto::GetStatus {})).await;
    let (request, asked) = command(&mut ipc).await;
    assert_eq!(asked, Command::Status);
    ipc.reply(request, &Reply::Status(Box::new(status())));
    let reply = program.reply().await;
    assert_eq!(reply.id, 7);
    let Some(reply::What::Status(status)) = reply.what else { panic!("{reply:?}") };
    assert_eq!(status.subsystems, 1);
    assert_eq!(status.cluster, "iscsicluster");
    assert_eq!(status.multicast_addresses, ["239.192.181.106"]);
    assert_eq!(status.me.unwrap().joined, Some(1_002), "Unix time of the origin plus 2.5 s");
}

#[tokio::test]
async fn subsystems_are_counted_without_the_event_loop() {
    let dir = Dir::new();
    let mut ipc = Ipc::listen(settings(&dir)).unwrap();
    let mut first = Program::greet(&dir.socket()).await;
    let second = Program::greet(&dir.socket()).await;
    let asked = async {
        first.ask(1, request::What::Subsystems(proto::GetSubsystems {})).await;
        let two = first.reply().await;
        drop(second);
        two
    };
    let (two, gone) = tokio::join!(asked, next(&mut ipc));
    let count = |reply: proto::Reply| match reply.what {
        Some(reply::What::Subsystems(notices)) => notices.count,
        other => panic!("{other:?}"),
    };
    assert_eq!(count(two), 2);
    assert!(matches!(gone, Incoming::Gone(_)), "the second client disconnected: {gone:?}");
    assert_eq!(ipc.sessions(), 1);
}

#[tokio::test]
async fn traffic_of_a_connection_is_listed_until_it_closes() {
    let dir = Dir::new();
    let mut ipc = Ipc::listen(settings(&dir)).unwrap();
    let mut program = Program::greet(&dir.socket()).await;
    program.ask(7, request::What::Status(proto::GetStatus {})).await;
    let (request, _) = command(&mut ipc).await;
    ipc.reply(request, &Reply::Done);
    ipc.notify(request.session, &Notice::ConfigUpdate { version: 6 });
    program.reply().await;
    program.hear().await.unwrap();
    let seen = Connection {
        session: SessionId(1),
        name: "test".to_owned(),
        pid: std::process::id(),
        requests: 2,
        responses: 2,
        dispatched: 1,
        queued: 0,
        held: false,
        holds: 0,
    };
    assert_eq!(ipc.connections(), Connections { active: vec![seen], closed: 0 });
    drop(program);
    next(&mut ipc).await;
    assert_eq!(ipc.connections(), Connections { active: Vec::new(), closed: 1 });
}

#[tokio::test]
async fn the_end_of_a_session_is_reported_once() {
    let dir = Dir::new();
    let mut ipc = Ipc::listen(settings(&dir)).unwrap();
    drop(Program::greet(&dir.socket()).await);
    drop(Program::greet(&dir.socket()).await);
    let gone = [next(&mut ipc).await, next(&mut ipc).await];
    assert_eq!(gone, [Incoming::Gone(SessionId(1)), Incoming::Gone(SessionId(2))]);
    assert_eq!(ipc.sessions(), 0);
}

#[tokio::test]
async fn notices_are_delivered_in_order_and_before_a_later_reply() {
    let dir = Dir::new();
    let mut ipc = Ipc::listen(settings(&dir)).unwrap();
    let mut program = Program::greet(&dir.socket()).await;
    program.ask(3, request::What::Watch(proto::Watch { on: true, may_object: false })).await;
    let (request, asked) = command(&mut ipc).await;
    assert_eq!(asked, Command::Watch { on: true, objects: false });
    for from in [1, 2] {
        ipc.notify(request.session, &message(from, Bytes::from_static(b"hello")));
    }
    ipc.reply(request, &Reply::Done);
    for from in [1, 2] {
        let heard = program.hear().await;
        let Some(from_daemon::What::Notice(proto::Notice { what })) = heard else {
            panic!("{heard:?}");
        };
        let Some(notice::What::Message(message)) = what else { panic!("{what:?}") };
        assert_eq!((message.from, &message.payload[..]), (from, &b"hello"[..]));
    }
    assert_eq!(program.reply().await.what, Some(reply::What::Done(proto::Done {})));
}

fn message(from: u32, payload: Bytes) -> Notice {
    let from = NodeId::new(from).unwrap();
    Notice::Message { from, guarantee: totem::Guarantee::Agreed, payload }
}

#[tokio::test]
async fn a_client_that_does_not_read_is_disconnected_without_affecting_others() {
    let dir = Dir::new();
    let mut settings = settings(&dir);
    settings.limits.queued_bytes = 256 << 10;
    let mut ipc = Ipc::listen(settings).unwrap();
    let mut deaf = Program::greet(&dir.socket()).await;
    let mut other = Program::greet(&dir.socket()).await;
    deaf.ask(1, request::What::Attach(proto::Attach {})).await;
    let (request, _) = command(&mut ipc).await;
    ipc.reply(request, &Reply::Done);
    let payload = Bytes::from(vec![7; 16 << 10]);
    let mut notices = 0;
    while ipc.sessions() == 2 {
        ipc.notify(request.session, &message(1, payload.clone()));
        notices += 1;
        assert!(notices < 10_000, "the queue is bounded");
        tokio::task::yield_now().await;
    }
    assert_eq!(next(&mut ipc).await, Incoming::Gone(request.session));
    deaf.ends().await;
    other.ask(2, request::What::Ping(proto::Ping {})).await;
    assert_eq!(other.reply().await.what, Some(reply::What::Pong(proto::Pong {})));
}

mod behind;

#[tokio::test]
async fn the_last_reply_is_sent_before_the_daemon_exits() {
    let dir = Dir::new();
    let mut ipc = Ipc::listen(settings(&dir)).unwrap();
    let mut program = Program::greet(&dir.socket()).await;
    program.ask(9, request::What::Leave(proto::Leave { remove: true, force: false })).await;
    let (request, _) = command(&mut ipc).await;
    ipc.reply(request, &Reply::Done);
    ipc.close(TEST_TIMEOUT).await;
    assert_eq!(program.reply().await.what, Some(reply::What::Done(proto::Done {})));
    assert_eq!(program.hear().await, None);
    assert!(!dir.socket().exists(), "the daemon removes its socket");
}

#[tokio::test]
async fn shutdown_does_not_wait_for_a_client_that_does_not_read() {
    let dir = Dir::new();
    let mut ipc = Ipc::listen(settings(&dir)).unwrap();
    let mut deaf = Program::greet(&dir.socket()).await;
    deaf.ask(1, request::What::Attach(proto::Attach {})).await;
    let (request, _) = command(&mut ipc).await;
    for _ in 0..7 {
        ipc.notify(request.session, &message(1, Bytes::from(vec![7; 1 << 20])));
    }
    tokio::time::timeout(TEST_TIMEOUT, ipc.close(Duration::from_millis(20))).await.unwrap();
}

mod listening;

#[tokio::test]
async fn admitted_users_are_permitted_from_their_next_connection() {
    let dir = Dir::new();
    let mut ipc = Ipc::listen(Settings { policy: Policy::nobody(), ..settings(&dir) }).unwrap();
    let permitted = async || {
        let mut program = Program::connect(&dir.socket()).await;
        let hello = proto::Hello { version: session::VERSION, name: "test".to_owned() };
        program.ask(0, request::What::Hello(hello)).await;
        let reply = program.reply().await;
        let Some(reply::What::Welcome(welcome)) = reply.what else { panic!("{reply:?}") };
        welcome.permitted
    };
    assert!(!permitted().await);
    let groups = [nix::unistd::getegid().as_raw()].into();
    ipc.admit(&Admitted { users: BTreeSet::new(), groups });
    assert!(permitted().await);
    ipc.admit(&Admitted::default());
    assert!(!permitted().await);
}

#[tokio::test]
async fn a_reader_gets_no_command_line_from_the_map() {
    use proto::map_request::What;

    use crate::stack::map::{Found, KeyChange, Page};

    let dir = Dir::new();
    let mut ipc = Ipc::listen(Settings { policy: Policy::nobody(), ..settings(&dir) }).unwrap();
    let mut program = Program::greet(&dir.socket()).await;
    let key = "quorum.device.heuristics.exec_db".to_owned();
    let value = confdb::Value::from("redis-cli -a S3cret ping");
    let map = |what| request::What::Map(proto::MapRequest { what: Some(what) });
    program.ask(1, map(What::Get(proto::MapGet { map: 0, key: key.clone() }))).await;
    program.refusal(Reason::Permission).await;

    program.ask(2, map(What::List(proto::MapList::default()))).await;
    let (request, _) = command(&mut ipc).await;
    let change = KeyChange { track: 1, key: key.clone(), old: None, new: Some(value.clone()) };
    ipc.notify(request.session, &Notice::Key(change));
    let page = Page { entries: vec![(key, value)], more: false };
    ipc.reply(request, &Reply::Map(Ok(Found::Page(page))));
    let Some(reply::What::MapPage(page)) = program.reply().await.what else { panic!("no page") };
    let sent = frame::encode(&page, usize::MAX).unwrap();
    assert!(String::from_utf8_lossy(&sent).contains("(hidden)"), "{page:?}");
}
