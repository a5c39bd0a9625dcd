//! A simulated daemon for the tests of this crate. It accepts every request, and sends the notices
//! that a test requests.
//!
//! Only one test can use it at a time, so each test locks it.

use std::io::{Read, Write};
use std::os::unix::net::{UnixListener, UnixStream};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError};
use std::thread;

use bytes::Bytes;
use client::connection::VERSION;
use client::frame::{self, Decoder, MAX_FRAME};
use client::proto::{self, from_daemon, notice, reply, request};

/// The simulated daemon, locked for one test.
pub(crate) struct Daemon {
    pairs: MutexGuard<'static, Receiver<Pair>>,
}

/// The daemon's ends of the two connections of a handle.
pub(crate) struct Pair {
    requests: UnixStream,
    notices: UnixStream,
}

static PAIRS: OnceLock<Mutex<Receiver<Pair>>> = OnceLock::new();

impl Daemon {
    /// Waits until no other test uses the daemon.
    pub(crate) fn new() -> Self {
        let pairs = PAIRS.get_or_init(|| Mutex::new(start()));
        Self { pairs: pairs.lock().unwrap_or_else(PoisonError::into_inner) }
    }

    /// Returns the ends of the handle that was opened last.
    pub(crate) fn pair(&self) -> Pair {
        self.pairs.recv().unwrap()
    }
}

impl Pair {
    /// Sends a view of a ring.
    pub(crate) fn view(&mut self, generation: u64) {
        let view =
            proto::View { generation, representative: 1, members: vec![1], ..Default::default() };
        self.notify(notice::What::View(view));
    }

    /// Sends a notice.
    pub(crate) fn notify(&mut self, what: notice::What) {
        let notice = from_daemon::What::Notice(proto::Notice { what: Some(what) });
        send(&mut self.notices, notice);
    }

    /// Disconnects.
    pub(crate) fn die(self) {
        for stream in [self.requests, self.notices] {
            stream.shutdown(std::net::Shutdown::Both).unwrap();
        }
    }
}

fn start() -> Receiver<Pair> {
    let name = format!("capi-{}.sock", std::process::id());
    let path = std::env::temp_dir().join(name);
    // The socket outlives its process, so an earlier test with the same pid may have left one.
    let _ = std::fs::remove_file(&path);
    let listener = UnixListener::bind(&path).unwrap();
    // SAFETY: all tests that read the environment wait for this function.
    unsafe { std::env::set_var("CLUSTER_SOCKET", &path) };
    let (sender, pairs) = channel();
    let waiting = Mutex::new(Vec::new());
    thread::spawn(move || {
        thread::scope(|scope| {
            for (number, stream) in (1_u8..).cycle().zip(listener.incoming()) {
                let (waiting, sender) = (&waiting, sender.clone());
                scope.spawn(move || serve(stream.unwrap(), [number; 16], waiting, &sender));
            }
        });
    });
    pairs
}

/// Request connections and their keys.
type Waiting = Mutex<Vec<(Bytes, UnixStream)>>;

fn serve(mut stream: UnixStream, key: [u8; 16], waiting: &Waiting, pairs: &Sender<Pair>) {
    let mut decoder = Decoder::new(MAX_FRAME);
    let mut chunk = [0; 4096];
    loop {
        while let Some(content) = decoder.take().unwrap() {
            let request: proto::Request = frame::decode(content).unwrap();
            let key = Bytes::copy_from_slice(&key);
            let what = request.what.unwrap();
            let what = if matches!(what, request::What::Hello(_)) {
                waiting.lock().unwrap().push((key.clone(), stream.try_clone().unwrap()));
                welcome(key)
            } else if matches!(what, request::What::Status(_)) {
                status_of_member()
            } else {
                if let request::What::Listen(proto::Listen { key }) = what {
                    let requests = waiting.lock().unwrap();
                    let requests = requests.iter().rev().find(|(of, _)| *of == key);
                    let requests = requests.unwrap().1.try_clone().unwrap();
                    pairs.send(Pair { requests, notices: stream.try_clone().unwrap() }).unwrap();
                }
                reply::What::Done(proto::Done {})
            };
            let reply = proto::Reply { id: request.id, what: Some(what) };
            send(&mut stream, from_daemon::What::Reply(reply));
        }
        match stream.read(&mut chunk) {
            Ok(0) | Err(_) => {
                let _ = stream.shutdown(std::net::Shutdown::Both);
                return;
            }
            Ok(size) => decoder.push(&chunk[..size]),
        }
    }
}

fn welcome(key: Bytes) -> reply::What {
    reply::What::Welcome(proto::Welcome {
        version: VERSION,
        max_frame: 1 << 20,
        max_reply: 1 << 20,
        permitted: true,
        key,
        ..Default::default()
    })
}

fn status_of_member() -> reply::What {
    let state = proto::NodeState::Member.into();
    let me = Some(proto::Node { id: 1, state, incarnation: 4, ..Default::default() });
    let quorum = Some(proto::Quorum::default());
    reply::What::Status(Box::new(proto::Status { me, quorum, ..Default::default() }))
}

fn send(stream: &mut UnixStream, what: from_daemon::What) {
    let message = proto::FromDaemon { what: Some(what) };
    // The program may have disconnected.
    let _ = stream.write_all(&frame::encode(&message, MAX_FRAME).unwrap());
}
