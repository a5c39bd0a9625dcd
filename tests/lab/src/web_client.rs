//! A web client that measures outages: it sends a request every 0.1 s, and finds the longest gap
//! between two answers.
//!
//! Each request has a thread and a connection of its own, so one that hangs delays no other. A
//! service without any outage has a gap of 0.1 s.

use std::fs::File;
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::os::fd::AsFd;
use std::path::Path;
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, Sender};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};

use crate::TIMEOUT;

const INTERVAL: Duration = Duration::from_millis(100);

/// Timeout for the connection, and for each read.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(1);

/// A response with status 200.
#[derive(Clone, Debug)]
struct Answer {
    requested: Instant,
    received: Instant,
    body: String,
}

/// Sends requests until it is dropped.
#[derive(Debug)]
pub struct WebClient {
    answers: Receiver<Answer>,
    /// Time of the last answer that was read from `answers`.
    last: Option<Instant>,
    longest_gap: Duration,
    /// The thread that sends the requests. It ends when its channel is closed.
    sender: Option<(Sender<()>, JoinHandle<()>)>,
}

impl WebClient {
    /// Starts to request `/` from `server`, in the network namespace with this path.
    ///
    /// # Panics
    /// If the namespace does not exist.
    #[must_use]
    pub fn start(namespace: &Path, server: SocketAddr) -> Self {
        let namespace = File::open(namespace).expect("the test has created the namespace");
        let ((answer, answers), (alive, ended)) = (mpsc::channel(), mpsc::channel());
        let thread = thread::spawn(move || {
            move_into_link_name_space(namespace.as_fd(), Some(LinkNameSpaceType::Network))
                .expect("root may enter it");
            // New threads inherit the namespace.
            while ended.recv_timeout(INTERVAL) == Err(RecvTimeoutError::Timeout) {
                let answer = answer.clone();
                thread::spawn(move || request(server).map(|it| answer.send(it)));
            }
        });
        Self { answers, last: None, longest_gap: Duration::ZERO, sender: Some((alive, thread)) }
    }

    /// Waits for the answer to a request that is sent after this call, and returns its body.
    ///
    /// # Panics
    /// After a timeout.
    pub fn next_answer(&mut self) -> String {
        let called = Instant::now();
        loop {
            let left = (called + TIMEOUT).saturating_duration_since(Instant::now());
            let answer = self.answers.recv_timeout(left).expect("the server answers again");
            let last = self.last.unwrap_or(answer.received);
            self.longest_gap = self.longest_gap.max(answer.received.duration_since(last));
            self.last = Some(last.max(answer.received));
            if answer.requested >= called {
                return answer.body;
            }
        }
    }

    /// Waits for the next answer, and returns the longest gap since the last call of this function.
    /// The time before the very first answer is no gap.
    ///
    /// # Panics
    /// After a timeout.
    pub fn longest_gap(&mut self) -> Duration {
        self.next_answer();
        std::mem::take(&mut self.longest_gap)
    }
}

impl Drop for WebClient {
    fn drop(&mut self) {
        if let Some((alive, thread)) = self.sender.take() {
            drop(alive);
            // A panic of the thread has failed the wait for an answer.
            let _ = thread.join();
        }
    }
}

fn request(server: SocketAddr) -> Option<Answer> {
    let requested = Instant::now();
    let mut stream = TcpStream::connect_timeout(&server, REQUEST_TIMEOUT).ok()?;
    stream.set_read_timeout(Some(REQUEST_TIMEOUT)).ok()?;
    stream.write_all(b"GET / HTTP/1.0\r\n\r\n").ok()?;
    let mut response = String::new();
    stream.read_to_string(&mut response).ok()?;
    let (head, body) = response.split_once("\r\n\r\n")?;
    let answer = Answer { requested, received: Instant::now(), body: body.to_owned() };
    (head.split(' ').nth(1) == Some("200")).then_some(answer)
}
