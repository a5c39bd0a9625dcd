use std::io::Write;
use std::os::unix::net::UnixListener;
use std::path::PathBuf;
use std::sync::atomic::{AtomicU32, Ordering};
use std::thread::{self, JoinHandle};

use bytes::Bytes;

use super::*;
use crate::proto::{Reason, notice};
use crate::quorum::Change;

mod departing;
mod groups;
mod strict;

/// The daemon's end of the connection, scripted by a test.
struct Daemon {
    stream: UnixStream,
    decoder: Decoder,
}

impl Daemon {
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

    fn send(&mut self, what: from_daemon::What) {
        let message = proto::FromDaemon { what: Some(what) };
        let frame = frame::encode(&message, MAX_REPLY_FRAME).unwrap();
        self.stream.write_all(&frame).unwrap();
    }

    fn reply(&mut self, id: u64, what: reply::What) {
        self.send(from_daemon::What::Reply(proto::Reply { id, what: Some(what) }));
    }

    fn notice(&mut self, present: u32) {
        let quorum = proto::Quorum { present, ..proto::Quorum::default() };
        let what = Some(notice::What::Quorum(quorum));
        self.send(from_daemon::What::Notice(proto::Notice { what }));
    }

    fn welcome(&mut self) {
        self.welcome_with(2000);
    }

    /// Accepts the client, with this frame limit.
    fn welcome_with(&mut self, max_frame: u32) {
        let hello = self.receive();
        let limit = u32::try_from(frame::MAX_FRAME).unwrap();
        self.reply(
            hello.id,
            reply::What::Welcome(proto::Welcome {
                version: VERSION,
                daemon: "test".to_owned(),
                max_frame,
                max_reply: limit,
                permitted: true,
                key: Bytes::from_static(&[7; 16]),
            }),
        );
    }

    /// Waits until the client disconnects.
    fn wait_for_hangup(&mut self) {
        while !matches!(self.stream.read(&mut [0; 4096]), Ok(0) | Err(_)) {}
    }
}

struct Fixture {
    socket: PathBuf,
    daemon: JoinHandle<()>,
}

impl Fixture {
    fn new(script: impl FnOnce(&mut Daemon) + Send + 'static) -> Self {
        static NEXT: AtomicU32 = AtomicU32::new(0);
        let number = NEXT.fetch_add(1, Ordering::Relaxed);
        let name = format!("connection-{}-{number}.sock", std::process::id());
        let socket = std::env::temp_dir().join(name);
        let listener = UnixListener::bind(&socket).unwrap();
        let daemon = thread::spawn(move || {
            let (stream, _) = listener.accept().unwrap();
            script(&mut Daemon { stream, decoder: Decoder::new(MAX_REPLY_FRAME) });
        });
        Self { socket, daemon }
    }

    fn open(&self) -> Result<Connection, Error> {
        Connection::open(&self.socket, "test")
    }

    fn end(self) {
        self.daemon.join().unwrap();
        std::fs::remove_file(&self.socket).unwrap();
    }
}

#[test]
fn a_missing_daemon_has_its_own_error() {
    let error = Connection::open("/nonexistent/clusterd.sock".as_ref(), "test").unwrap_err();
    assert!(matches!(error, Error::NotRunning(_)), "{error}");
    assert_eq!(error.to_string(), "no daemon answers on /nonexistent/clusterd.sock");
    assert!(!error.is_harmless());
}

#[test]
fn a_refused_hello_is_a_protocol_mismatch_with_the_text_of_the_daemon() {
    let fixture = Fixture::new(|daemon| {
        let id = daemon.receive().id;
        let text = "program speaks version 1, daemon 2".to_owned();
        let reason = Reason::Protocol.into();
        daemon.reply(id, reply::What::Refused(proto::Refused { reason, text }));
    });
    let error = fixture.open().unwrap_err();
    assert_eq!(error.to_string(), "protocol mismatch: program speaks version 1, daemon 2");
    fixture.end();
}

#[test]
fn a_version_mismatch_names_both_versions() {
    for version in [0, VERSION + 1, u32::MAX] {
        let fixture = Fixture::new(move |daemon| {
            let id = daemon.receive().id;
            let welcome = proto::Welcome { version, ..proto::Welcome::default() };
            daemon.reply(id, reply::What::Welcome(welcome));
        });
        let error = fixture.open().unwrap_err();
        let text = format!("protocol mismatch: daemon speaks version {version}, program {VERSION}");
        assert_eq!(error.to_string(), text);
        fixture.end();
    }
}

#[test]
fn unknown_message_types_are_a_protocol_mismatch() {
    // A reply with an unknown result, and a message with unknown content.
    let kinds = [
        (
            "answer",
            proto::FromDaemon {
                what: Some(from_daemon::What::Reply(proto::Reply { id: 2, what: None })),
            },
        ),
        ("message", proto::FromDaemon { what: None }),
    ];
    for (kind, message) in kinds {
        let fixture = Fixture::new(move |daemon| {
            daemon.welcome();
            daemon.receive();
            let frame = frame::encode(&message, MAX_REPLY_FRAME).unwrap();
            daemon.stream.write_all(&frame).unwrap();
        });
        let error = fixture.open().unwrap().ping().unwrap_err();
        let text = format!("protocol mismatch: an unknown kind of {kind}");
        assert_eq!(error.to_string(), text);
        fixture.end();
    }
}

#[test]
fn notices_of_unknown_type_are_skipped() {
    let fixture = Fixture::new(|daemon| {
        daemon.welcome();
        let id = daemon.receive().id;
        // Field 9000 of a notice.
        let unknown = [0x12, 0x04, 0xc2, 0xb2, 0x04, 0x00];
        daemon.stream.write_all(&[&[0, 0, 0, 6], &unknown[..]].concat()).unwrap();
        daemon.reply(id, reply::What::Pong(proto::Pong {}));
        daemon.stream.write_all(&[&[0, 0, 0, 6], &unknown[..]].concat()).unwrap();
        daemon.notice(7);
    });
    let mut connection = fixture.open().unwrap();
    connection.ping().unwrap();
    let next = connection.notice(None).unwrap();
    assert!(matches!(next, Some(notice::What::Quorum(_))), "{next:?}");
    fixture.end();
}

#[test]
fn a_client_with_a_notice_backlog_is_asked_to_read_once() {
    const MANY: u32 = 8194;
    let fixture = Fixture::new(|daemon| {
        daemon.welcome();
        let id = daemon.receive().id;
        (0..MANY).for_each(|number| daemon.notice(number));
        daemon.reply(id, reply::What::Pong(proto::Pong {}));
        daemon.receive();
        daemon.receive();
        daemon.wait_for_hangup();
    });
    let mut connection = fixture.open().unwrap();
    connection.ping().unwrap();
    let post = |connection: &mut Connection| {
        connection.post_multicast(crate::Guarantee::Agreed, &[], None)
    };
    for left in [MANY, MANY - 1] {
        let refused = post(&mut connection);
        let Err(Error::Refused { reason: Reason::TryAgain, text }) = refused else { panic!() };
        assert_eq!(text, format!("{left} notices wait: they must be taken before more is sent"));
        // A retry without having read succeeds, because the client apparently cannot read now.
        post(&mut connection).unwrap();
        assert!(connection.dispatch().unwrap().is_some());
    }
    drop(connection);
    fixture.end();
}

#[test]
fn notices_before_a_reply_are_queued_in_order() {
    let fixture = Fixture::new(|daemon| {
        daemon.welcome();
        let asked = daemon.receive();
        let watch = proto::Watch { on: true, may_object: false };
        assert_eq!(asked.what, Some(request::What::Watch(watch)));
        daemon.notice(1);
        daemon.notice(2);
        daemon.reply(asked.id, reply::What::Done(proto::Done {}));
        daemon.notice(3);
        daemon.wait_for_hangup();
    });
    let mut connection = fixture.open().unwrap();
    connection.watch(true).unwrap();
    for votes in 1..=3 {
        match connection.change(None).unwrap() {
            Some(Change::Quorum(verdict)) => assert_eq!(verdict.present, votes),
            other => panic!("{other:?}"),
        }
    }
    assert_eq!(connection.dispatch().unwrap(), None, "no further notice, and no waiting");
    drop(connection);
    fixture.end();
}

#[test]
fn waiting_for_a_notice_respects_the_deadline() {
    let fixture = Fixture::new(|daemon| {
        daemon.welcome();
        daemon.wait_for_hangup();
    });
    let mut connection = fixture.open().unwrap();
    let begin = Instant::now();
    let deadline = begin + Duration::from_millis(50);
    assert_eq!(connection.notice(Some(deadline)).unwrap(), None);
    assert!(Instant::now() >= deadline);
    drop(connection);
    fixture.end();
}

#[test]
fn a_late_reply_is_dropped() {
    let fixture = Fixture::new(|daemon| {
        daemon.welcome();
        let late = daemon.receive();
        let next = daemon.receive();
        daemon.reply(late.id, reply::What::Done(proto::Done {}));
        daemon.reply(next.id, reply::What::Pong(proto::Pong {}));
        daemon.wait_for_hangup();
    });
    let mut connection = fixture.open().unwrap();
    connection.set_reply_timeout(Some(Duration::from_millis(20)));
    let error = connection.watch(true).unwrap_err();
    assert!(matches!(error, Error::TimedOut) && error.is_harmless(), "{error}");
    connection.set_reply_timeout(None);
    connection.ping().unwrap();
    drop(connection);
    fixture.end();
}

#[test]
fn a_closed_connection_is_reported_as_lost() {
    let fixture = Fixture::new(Daemon::welcome);
    let mut connection = fixture.open().unwrap();
    let error = connection.notice(None).unwrap_err();
    assert!(matches!(error, Error::Lost), "{error}");
    fixture.end();
}

#[test]
fn a_refusal_without_a_request_is_returned_as_an_error() {
    let fixture = Fixture::new(|daemon| {
        let text = "2 programs are connected, which is the maximum".to_owned();
        let reason = Reason::TooManySessions.into();
        daemon.reply(0, reply::What::Refused(proto::Refused { reason, text }));
    });
    let error = fixture.open().unwrap_err();
    assert_eq!(error.to_string(), "2 programs are connected, which is the maximum");
    fixture.end();
}

#[test]
fn a_message_above_the_frame_limit_of_the_daemon_is_refused_locally() {
    let fixture = Fixture::new(|daemon| {
        daemon.welcome();
        daemon.wait_for_hangup();
    });
    let mut connection = fixture.open().unwrap();
    let payload = Bytes::from(vec![0; 3000]);
    let error = connection.multicast(crate::Guarantee::Safe, payload).unwrap_err();
    assert!(matches!(error, Error::Refused { reason: Reason::TooLarge, .. }), "{error}");
    drop(connection);
    fixture.end();
}

#[test]
fn a_reply_of_the_wrong_type_is_a_protocol_mismatch() {
    let fixture = Fixture::new(|daemon| {
        daemon.welcome();
        let id = daemon.receive().id;
        daemon.reply(id, reply::What::Done(proto::Done {}));
    });
    let mut connection = fixture.open().unwrap();
    let error = connection.status().unwrap_err();
    assert_eq!(error.to_string(), "protocol mismatch: the answer to status is of another kind");
    fixture.end();
}

#[test]
fn a_reply_without_a_request_is_a_protocol_mismatch() {
    let fixture = Fixture::new(|daemon| {
        daemon.welcome();
        daemon.reply(99, reply::What::Pong(proto::Pong {}));
        daemon.wait_for_hangup();
    });
    let mut connection = fixture.open().unwrap();
    let error = connection.ping().unwrap_err();
    assert!(matches!(error, Error::Protocol(_)), "{error}");
    drop(connection);
    fixture.end();
}

#[test]
fn too_many_pending_notices_are_an_overrun() {
    let fixture = Fixture::new(|daemon| {
        daemon.welcome();
        daemon.receive();
        daemon.notice(1);
        daemon.notice(2);
        daemon.wait_for_hangup();
    });
    let mut connection = fixture.open().unwrap();
    connection.notice_bytes = MAX_HELD;
    let error = connection.watch(true).unwrap_err();
    assert!(matches!(error, Error::Overrun(1)), "{error}");
    drop(connection);
    fixture.end();
}

#[test]
fn garbage_is_an_error() {
    let fixture = Fixture::new(|daemon| {
        daemon.welcome();
        daemon.stream.write_all(&[0, 0, 0, 2, 0xff, 0xff]).unwrap();
    });
    let mut connection = fixture.open().unwrap();
    let error = connection.notice(None).unwrap_err();
    assert!(matches!(error, Error::Frame(_)), "{error}");
    fixture.end();
}

#[test]
fn post_multicast_does_not_wait_for_a_reply() {
    let fixture = Fixture::new(|daemon| {
        daemon.welcome();
        let sent = daemon.receive();
        let payload = Bytes::from_static(b"in two parts");
        let multicast = proto::Multicast { guarantee: 1, payload };
        assert_eq!((sent.id, sent.what), (0, Some(request::What::Multicast(multicast))));
        let asked = daemon.receive();
        daemon.reply(asked.id, reply::What::Pong(proto::Pong {}));
        daemon.receive();
        daemon.wait_for_hangup();
    });
    let mut connection = fixture.open().unwrap();
    let parts = [IoSlice::new(b"in two"), IoSlice::new(b" parts")];
    connection.post_multicast(crate::Guarantee::Safe, &parts, None).unwrap();
    connection.ping().unwrap();
    connection.post_multicast(crate::Guarantee::Agreed, &[], None).unwrap();
    drop(connection);
    fixture.end();
}

#[test]
fn a_full_socket_is_a_timeout() {
    let fixture = Fixture::new(|daemon| {
        daemon.welcome();
        // Stops reading until the client disconnects.
        let mut fds = [PollFd::new(&daemon.stream, PollFlags::RDHUP)];
        poll(&mut fds, None).unwrap();
    });
    let mut connection = fixture.open().unwrap();
    connection.set_reply_timeout(Some(Duration::from_millis(20)));
    let payload = [0; 1500];
    let parts = [IoSlice::new(&payload)];
    let error = loop {
        let deadline = Some(Instant::now() + Duration::from_millis(20));
        if let Err(error) = connection.post_multicast(crate::Guarantee::Agreed, &parts, deadline) {
            break error;
        }
    };
    // Whether the last frame was partly written depends on the buffer size of the socket.
    assert!(matches!(error, Error::TimedOut | Error::Lost), "{error}");
    drop(connection);
    fixture.end();
}

#[test]
fn port_events_are_decoded_and_checked() {
    let fixture = Fixture::new(|daemon| {
        daemon.welcome();
        let asked = daemon.receive();
        let open = proto::OpenPort { port: 177 };
        assert_eq!(asked.what, Some(request::What::OpenPort(open)));
        daemon.reply(asked.id, reply::What::Done(proto::Done {}));
        daemon.notice(1);
        for port in [11, 256] {
            let data = proto::Data { from: 2, port, payload: "hello".into() };
            let what = Some(notice::What::Data(data));
            daemon.send(from_daemon::What::Notice(proto::Notice { what }));
        }
        daemon.wait_for_hangup();
    });
    let mut connection = fixture.open().unwrap();
    connection.open_port(177).unwrap();
    let data = crate::Data { from: 2, port: 11, payload: "hello".into() };
    assert_eq!(connection.port_event(None).unwrap(), Some(crate::PortEvent::Data(data)));
    let error = connection.port_event(None).unwrap_err().to_string();
    assert_eq!(error, "protocol mismatch: no port has number 256");
    drop(connection);
    fixture.end();
}
