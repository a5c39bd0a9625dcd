use std::io::{Read, Write};
use std::os::unix::net::{UnixListener, UnixStream};
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread;
use std::time::Duration;

use bytes::Bytes;

use super::*;
use crate::connection::VERSION;
use crate::frame::{self, Decoder};
use crate::proto::{self, from_daemon, reply, request};

/// Answers the requests of one connection, as the daemon would.
fn answer(mut stream: UnixStream, mut reply: impl FnMut(request::What) -> reply::What) {
    let mut decoder = Decoder::new(frame::MAX_FRAME);
    let mut chunk = [0; 4096];
    loop {
        while let Some(content) = decoder.take().unwrap() {
            let asked: proto::Request = frame::decode(content).unwrap();
            let what = Some(reply(asked.what.unwrap()));
            let answer = from_daemon::What::Reply(proto::Reply { id: asked.id, what });
            send(&mut stream, answer);
        }
        match stream.read(&mut chunk).unwrap() {
            0 => return,
            size => decoder.push(&chunk[..size]),
        }
    }
}

fn send(stream: &mut UnixStream, what: from_daemon::What) {
    let message = proto::FromDaemon { what: Some(what) };
    stream.write_all(&frame::encode(&message, frame::MAX_FRAME).unwrap()).unwrap();
}

fn welcome() -> reply::What {
    reply::What::Welcome(proto::Welcome {
        version: VERSION,
        max_frame: 2000,
        max_reply: 2000,
        permitted: true,
        key: Bytes::from_static(b"key"),
        ..proto::Welcome::default()
    })
}

/// A daemon that replies to each request when the test allows it, and the stream for notices.
fn daemon() -> (PathBuf, Sender<()>, Receiver<UnixStream>) {
    static NEXT: AtomicU32 = AtomicU32::new(0);
    let number = NEXT.fetch_add(1, Ordering::Relaxed);
    let name = format!("tasks-{}-{number}.sock", std::process::id());
    let socket = std::env::temp_dir().join(name);
    let listener = UnixListener::bind(&socket).unwrap();
    let (go, wait) = channel();
    let (hears, results) = channel();
    thread::spawn(move || {
        let asks = listener.accept().unwrap().0;
        thread::spawn(move || {
            answer(asks, |what| {
                if matches!(what, request::What::Hello(_)) {
                    return welcome();
                }
                wait.recv().unwrap();
                reply::What::Done(proto::Done {})
            });
        });
        let stream = listener.accept().unwrap().0;
        let copy = stream.try_clone().unwrap();
        answer(stream, |what| {
            if matches!(what, request::What::Hello(_)) {
                return welcome();
            }
            hears.send(copy.try_clone().unwrap()).unwrap();
            reply::What::Done(proto::Done {})
        });
    });
    (socket, go, results)
}

fn quorum(present: u32) -> from_daemon::What {
    let quorum = proto::Quorum { present, ..proto::Quorum::default() };
    let what = Some(notice::What::Quorum(quorum));
    from_daemon::What::Notice(proto::Notice { what })
}

async fn open() -> (Daemon, Sender<()>, UnixStream) {
    let (socket, go, results) = daemon();
    let daemon = Daemon::open(&socket, "test").await.unwrap();
    std::fs::remove_file(socket).unwrap();
    (daemon, go, results.recv().unwrap())
}

fn present(change: Change) -> u32 {
    let Change::Quorum(verdict) = change else { panic!("{change:?}") };
    verdict.present
}

#[tokio::test]
async fn notices_arrive_while_a_request_is_pending() {
    let (daemon, go, mut daemon_side) = open().await;
    let asked = daemon.ask(|connection| connection.watch(true));
    tokio::pin!(asked);
    send(&mut daemon_side, quorum(1));
    send(&mut daemon_side, quorum(2));
    // The reply is still pending, and a single thread drives both futures.
    let first = tokio::select! {
        answer = &mut asked => panic!("{answer:?}"),
        change = daemon.change() => change.unwrap(),
    };
    assert_eq!(present(first), 1);
    go.send(()).unwrap();
    asked.await.unwrap();
    assert_eq!(present(daemon.change().await.unwrap()), 2);
}

#[tokio::test]
async fn cancelled_calls_lose_no_notice_and_keep_the_request_order() {
    let (daemon, go, mut daemon_side) = open().await;
    let soon = Duration::from_millis(20);
    assert!(tokio::time::timeout(soon, daemon.next()).await.is_err());
    send(&mut daemon_side, quorum(7));
    assert_eq!(present(daemon.change().await.unwrap()), 7);
    let given_up = daemon.ask(|connection| connection.watch(true));
    assert!(tokio::time::timeout(soon, given_up).await.is_err());
    let second = daemon.ask(|connection| connection.watch(false));
    go.send(()).unwrap();
    go.send(()).unwrap();
    second.await.unwrap();
}

#[tokio::test]
async fn a_lost_daemon_ends_pending_calls() {
    let (daemon, _, daemon_side) = open().await;
    daemon_side.shutdown(std::net::Shutdown::Both).unwrap();
    assert!(matches!(daemon.next().await, Err(Error::Lost)));
    let nobody = Daemon::open("/nonexistent/socket", "test").await;
    assert!(matches!(nobody, Err(Error::NotRunning(_))));
}

fn group_message(payload: Vec<u8>) -> from_daemon::What {
    let message = proto::GroupMessage { payload: payload.into(), ..proto::GroupMessage::default() };
    from_daemon::What::Notice(proto::Notice { what: Some(notice::What::GroupMessage(message)) })
}

#[tokio::test]
async fn tasks_that_wait_for_different_kinds_lose_nothing() {
    let (daemon, _, mut daemon_side) = open().await;
    let daemon = Arc::new(daemon);
    let shared = Arc::clone(&daemon);
    let changes = tokio::spawn(async move {
        for number in 0..200 {
            assert_eq!(present(shared.change().await.unwrap()), number);
        }
    });
    thread::spawn(move || {
        for number in 0..200 {
            send(&mut daemon_side, group_message(vec![number]));
            send(&mut daemon_side, quorum(number.into()));
        }
    });
    let messages = async {
        for number in 0..200 {
            let event = daemon.group_event().await.unwrap();
            assert!(matches!(&event, GroupEvent::Message(it) if it.payload[..] == [number]));
        }
        changes.await.unwrap();
    };
    tokio::time::timeout(REPLY_TIMEOUT, messages).await.expect("no task misses a wake-up");
}

#[tokio::test]
async fn notices_that_nobody_takes_are_limited_and_their_loss_is_reported() {
    let (daemon, _, mut daemon_side) = open().await;
    thread::spawn(move || {
        (0..20).for_each(|_| send(&mut daemon_side, group_message(vec![0; 1_000_000])));
        send(&mut daemon_side, quorum(3));
    });
    assert_eq!(present(daemon.change().await.unwrap()), 3);
    assert!(matches!(daemon.group_event().await, Err(Error::Overrun(20))));
}
