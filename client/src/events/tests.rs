use std::io::{Read, Write};
use std::os::unix::net::UnixListener;
use std::path::PathBuf;
use std::sync::atomic::{AtomicU32, Ordering};
use std::thread::{self, JoinHandle};

use bytes::Bytes;
use rustix::event::{PollFd, Timespec, poll};

use super::*;
use crate::connection::REPLY_TIMEOUT;
use crate::frame::{Decoder, FrameError};

const KEY: &[u8] = &[9; 16];

/// The daemon's end of one connection.
struct ServerEnd {
    stream: UnixStream,
    decoder: Decoder,
}

impl ServerEnd {
    fn receive(&mut self) -> proto::Request {
        let mut chunk = [0; 4096];
        loop {
            if let Some(content) = self.decoder.take().unwrap() {
                return frame::decode(content).unwrap();
            }
            let size = self.stream.read(&mut chunk).unwrap();
            assert!(size > 0, "the client disconnected");
            self.decoder.push(&chunk[..size]);
        }
    }

    fn reply(&mut self, what: reply::What) {
        let id = self.receive().id;
        let reply = proto::Reply { id, what: Some(what) };
        self.send(from_daemon::What::Reply(reply));
    }

    fn welcome(&mut self) {
        self.reply(reply::What::Welcome(proto::Welcome {
            version: VERSION,
            max_frame: 2000,
            max_reply: 2000,
            permitted: true,
            key: Bytes::from_static(KEY),
            ..proto::Welcome::default()
        }));
    }

    fn send(&mut self, what: from_daemon::What) {
        let message = proto::FromDaemon { what: Some(what) };
        self.stream.write_all(&frame::encode(&message, MAX_REPLY_FRAME).unwrap()).unwrap();
    }
}

fn quorum(present: u32) -> notice::What {
    notice::What::Quorum(proto::Quorum { present, ..proto::Quorum::default() })
}

fn notice(present: u32) -> from_daemon::What {
    from_daemon::What::Notice(proto::Notice { what: Some(quorum(present)) })
}

/// A client's two connections and the daemon's ends of them.
fn pair() -> (Connection, Events, ServerEnd, ServerEnd) {
    static NEXT: AtomicU32 = AtomicU32::new(0);
    let number = NEXT.fetch_add(1, Ordering::Relaxed);
    let name = format!("events-{}-{number}.sock", std::process::id());
    let socket: PathBuf = std::env::temp_dir().join(name);
    let listener = UnixListener::bind(&socket).unwrap();
    let daemon: JoinHandle<(ServerEnd, ServerEnd)> = thread::spawn(move || {
        let accept = || {
            let stream = listener.accept().unwrap().0;
            stream.set_read_timeout(Some(REPLY_TIMEOUT)).unwrap();
            stream.set_write_timeout(Some(REPLY_TIMEOUT)).unwrap();
            ServerEnd { stream, decoder: Decoder::new(MAX_REPLY_FRAME) }
        };
        let mut requests = accept();
        requests.welcome();
        let mut notices = accept();
        notices.welcome();
        let listen = notices.receive();
        let key = Bytes::from_static(KEY);
        assert_eq!(listen.what, Some(request::What::Listen(proto::Listen { key })));
        let what = Some(reply::What::Done(proto::Done {}));
        notices.send(from_daemon::What::Reply(proto::Reply { id: listen.id, what }));
        (requests, notices)
    });
    let connection = Connection::open(&socket, "test").unwrap();
    let events = Events::of(&connection, &socket, "test", None).unwrap();
    let (requests, notices) = daemon.join().unwrap();
    std::fs::remove_file(&socket).unwrap();
    (connection, events, requests, notices)
}

/// Whether `poll` reports the socket as readable. A write to a Unix socket has arrived when it
/// returns, so this needs no wait.
fn readable(events: &Events) -> bool {
    poll(&mut [PollFd::new(events, PollFlags::IN)], Some(&Timespec::default())).unwrap() == 1
}

#[test]
fn the_socket_is_readable_exactly_while_a_notice_is_pending() {
    let (_connection, events, _requests, mut notices) = pair();
    assert!(!readable(&events));
    let now = Some(Instant::now());
    assert_eq!(events.take(now).unwrap(), None);
    (1..=100).for_each(|present| notices.send(notice(present)));
    for present in 1..=100 {
        assert!(readable(&events));
        assert_eq!(events.take(None).unwrap(), Some(quorum(present)));
    }
    assert!(!readable(&events));
}

#[test]
fn a_notice_of_an_unknown_kind_is_skipped() {
    let (_connection, events, _requests, mut notices) = pair();
    let unknown = || from_daemon::What::Notice(proto::Notice { what: None });
    notices.send(unknown());
    assert_eq!(events.take(Some(Instant::now())).unwrap(), None);
    notices.send(unknown());
    notices.send(notice(3));
    assert_eq!(events.take(None).unwrap(), Some(quorum(3)));
}

#[test]
fn a_frame_that_arrives_byte_by_byte_is_reassembled() {
    let (_connection, events, _requests, mut notices) = pair();
    let message = proto::FromDaemon { what: Some(notice(7)) };
    let frame = frame::encode(&message, MAX_REPLY_FRAME).unwrap();
    let taken = thread::spawn(move || events.take(None).unwrap());
    for byte in frame {
        notices.stream.write_all(&[byte]).unwrap();
        thread::yield_now();
    }
    assert_eq!(taken.join().unwrap(), Some(quorum(7)));
}

#[test]
fn one_thread_waits_for_notices_while_another_sends_requests() {
    let (mut connection, events, mut requests, mut notices) = pair();
    let waiting = thread::spawn(move || events.take(None).unwrap());
    let daemon = thread::spawn(move || {
        requests.reply(reply::What::Pong(proto::Pong {}));
        requests
    });
    connection.ping().unwrap();
    notices.send(notice(5));
    assert_eq!(waiting.join().unwrap(), Some(quorum(5)));
    daemon.join().unwrap();
}

#[test]
fn a_closed_connection_makes_the_socket_readable() {
    let (_connection, events, requests, notices) = pair();
    drop((requests, notices));
    assert!(readable(&events));
    let error = events.take(None).unwrap_err();
    assert!(matches!(error, Error::Lost), "{error}");
}

#[test]
fn anything_but_a_notice_is_an_error() {
    let (_connection, events, _requests, mut notices) = pair();
    notices.stream.write_all(&u32::MAX.to_be_bytes()).unwrap();
    let error = events.take(None).unwrap_err();
    assert!(matches!(error, Error::Frame(FrameError::TooLong { .. })), "{error}");
    let (_connection, events, _requests, mut notices) = pair();
    let what = Some(reply::What::Done(proto::Done {}));
    notices.send(from_daemon::What::Reply(proto::Reply { id: 0, what }));
    let error = events.take(None).unwrap_err();
    assert!(matches!(error, Error::Protocol(_)), "{error}");
}

#[test]
fn notices_are_buffered_while_waiting_for_a_reply() {
    const MANY: u32 = 20_000;
    let (mut connection, events, mut requests, mut notices) = pair();
    // More than the socket buffer holds, so the daemon replies only after the client has read.
    let daemon = thread::spawn(move || {
        (0..MANY).for_each(|present| notices.send(notice(present)));
        requests.reply(reply::What::Pong(proto::Pong {}));
        (requests, notices)
    });
    connection.ping().unwrap();
    let (_requests, mut notices) = daemon.join().unwrap();
    // The last notices before the reply may have filled the socket, and no other thread reads it.
    assert!(events.take_in().unwrap(), "there is room");
    notices.send(notice(MANY));
    for present in 0..=MANY {
        assert!(readable(&events), "notice {present} is left");
        assert_eq!(events.here().unwrap(), Some(quorum(present)));
    }
    assert!(!readable(&events));
    assert_eq!(events.here().unwrap(), None);
}

#[test]
fn a_client_is_asked_to_read_once_per_notice_taken() {
    let (_connection, events, _requests, mut notices) = pair();
    notices.send(notice(1));
    assert!(events.may_ask_to_read());
    assert!(!events.may_ask_to_read());
    assert!(events.take_in().unwrap(), "there is room");
    assert!(readable(&events));
    assert!(!events.may_ask_to_read());
    assert_eq!(events.take(None).unwrap(), Some(quorum(1)));
    assert!(events.may_ask_to_read());
}
