//! One client for each machine, which inserts unique numbers and records the acknowledged ones.
//!
//! The clients speak the protocol of PostgreSQL themselves, so that no library hides an answer.

use std::collections::BTreeSet;
use std::io::{self, BufReader, Read, Write};
use std::net::{Ipv4Addr, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::mpsc::{self, Receiver, Sender};
use std::thread;
use std::time::{Duration, Instant};

use crate::NODES;

/// Time for a takeover or a recovery. Emulated processors are slow.
const TIMEOUT: Duration = Duration::from_secs(500);

/// These leave processor time to the cluster. A standby refuses every insert.
const PAUSE: Duration = Duration::from_millis(20);
const PAUSE_AFTER_FAILURE: Duration = Duration::from_secs(3);

static NEXT_NUMBER: AtomicU64 = AtomicU64::new(1);

/// The port that the emulator forwards to the server of a machine.
pub(super) fn port(node: &str) -> u16 {
    if node == NODES[0] { 7201 } else { 7202 }
}

pub(super) struct Writers {
    acknowledged: BTreeSet<u64>,
    answers: Receiver<u64>,
    has_ended: Arc<AtomicBool>,
}

impl Writers {
    pub(super) fn start() -> Self {
        let ((sender, answers), has_ended) = (mpsc::channel(), Arc::<AtomicBool>::default());
        for node in NODES {
            let (sender, has_ended) = (sender.clone(), Arc::clone(&has_ended));
            thread::spawn(move || {
                while !has_ended.load(Ordering::Relaxed) {
                    // After an error, the result of the last insert is unknown.
                    let _ = insert(port(node), &sender, &has_ended);
                    thread::park_timeout(PAUSE_AFTER_FAILURE);
                }
            });
        }
        Self { acknowledged: BTreeSet::new(), answers, has_ended }
    }

    /// Waits for this many further commits. Returns the longest wait for one.
    pub(super) fn commit(&mut self, count: usize) -> io::Result<Duration> {
        self.acknowledged.extend(self.answers.try_iter());
        let mut longest = Duration::ZERO;
        for _ in 0..count {
            let began = Instant::now();
            let answer = self.answers.recv_timeout(TIMEOUT);
            self.acknowledged.insert(answer.map_err(|_| io::Error::other("no commit returns"))?);
            longest = longest.max(began.elapsed());
        }
        Ok(longest)
    }

    /// Waits for the last answers, and returns all acknowledged numbers.
    pub(super) fn stop(mut self) -> BTreeSet<u64> {
        self.has_ended.store(true, Ordering::Relaxed);
        self.acknowledged.extend(self.answers.iter());
        std::mem::take(&mut self.acknowledged)
    }
}

impl Drop for Writers {
    fn drop(&mut self) {
        self.has_ended.store(true, Ordering::Relaxed);
    }
}

/// Inserts numbers until one is refused.
fn insert(port: u16, answers: &Sender<u64>, has_ended: &AtomicBool) -> io::Result<()> {
    let mut server = BufReader::new(TcpStream::connect((Ipv4Addr::LOCALHOST, port))?);
    server.get_ref().set_read_timeout(Some(TIMEOUT))?;
    send(&mut server, b"", b"\0\x03\0\0user\0app\0database\0postgres\0\0")?;
    let mut number = 0;
    loop {
        match receive(&mut server)? {
            // CommandComplete
            b'C' => answers.send(number).map_err(io::Error::other)?,
            // ErrorResponse
            b'E' => return Ok(()),
            // ReadyForQuery
            b'Z' if has_ended.load(Ordering::Relaxed) => return Ok(()),
            b'Z' => {
                thread::park_timeout(PAUSE);
                number = NEXT_NUMBER.fetch_add(1, Ordering::Relaxed);
                let query = format!("INSERT INTO numbers VALUES ({number})\0");
                send(&mut server, b"Q", query.as_bytes())?;
            }
            _ => {}
        }
    }
}

fn send(server: &mut BufReader<TcpStream>, kind: &[u8], body: &[u8]) -> io::Result<()> {
    let len = u32::try_from(body.len() + 4).map_err(io::Error::other)?;
    server.get_mut().write_all(&[kind, &len.to_be_bytes(), body].concat())
}

/// Reads a message, and returns its kind.
fn receive(server: &mut BufReader<TcpStream>) -> io::Result<u8> {
    let mut head = [0; 5];
    server.read_exact(&mut head)?;
    let [kind, len @ ..] = head;
    let len = u32::from_be_bytes(len).saturating_sub(4);
    io::copy(&mut server.take(len.into()), &mut io::sink())?;
    Ok(kind)
}
