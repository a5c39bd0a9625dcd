//! Eight clients that insert unique numbers, and record the answer to each.
//!
//! They speak the protocol of PostgreSQL themselves, so that no library hides an answer. A success
//! with a warning counts as acknowledged, as it does for most programs.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, BufReader, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::os::fd::AsFd;
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Condvar, Mutex};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};

const CLIENTS: usize = 8;
const CONNECT_TIMEOUT: Duration = Duration::from_millis(200);
const ANSWER_TIMEOUT: Duration = Duration::from_secs(1);
const PAUSE: Duration = Duration::from_millis(50);

/// A standby refuses every insert, and logs that.
const PAUSE_AFTER_REFUSAL: Duration = Duration::from_millis(250);

static NEXT_NUMBER: AtomicU64 = AtomicU64::new(1);

#[derive(Default)]
pub(super) struct History {
    acknowledged: Vec<(u64, Instant)>,
    refused: Vec<u64>,
}

#[derive(PartialEq, Eq, Debug)]
pub(super) enum Wrong {
    Lost(u64),
    RefusedButStored(u64),
}

impl History {
    pub(super) fn errors(&self, stored: &BTreeSet<u64>) -> Vec<Wrong> {
        let lost = self.acknowledged.iter().map(|it| it.0).filter(|it| !stored.contains(it));
        let refused = self.refused.iter().copied().filter(|it| stored.contains(it));
        lost.map(Wrong::Lost).chain(refused.map(Wrong::RefusedButStored)).collect()
    }

    pub(super) const fn acknowledged(&self) -> usize {
        self.acknowledged.len()
    }
}

#[derive(Default)]
struct Shared {
    history: Mutex<History>,
    changed: Condvar,
    has_ended: AtomicBool,
}

pub(super) struct Clients {
    shared: Arc<Shared>,
    threads: Vec<JoinHandle<()>>,
}

impl Clients {
    /// The clients take these addresses in turn.
    pub(super) fn start(network: &Path, addresses: &[String], port: u16) -> Self {
        let shared = Arc::<Shared>::default();
        let client = |address: &String| {
            let address = SocketAddr::new(address.parse().expect("it is an address"), port);
            let (shared, network) = (Arc::clone(&shared), File::open(network).expect("it exists"));
            thread::spawn(move || {
                move_into_link_name_space(network.as_fd(), Some(LinkNameSpaceType::Network))
                    .expect("root may enter it");
                while !shared.has_ended.load(Ordering::Relaxed) {
                    // After an error, the result of the last insert is unknown.
                    let _ = insert(address, &shared);
                    thread::park_timeout(PAUSE_AFTER_REFUSAL);
                }
            })
        };
        let threads = addresses.iter().cycle().take(CLIENTS).map(client).collect();
        Self { shared, threads }
    }

    /// Waits for this many further commits. Returns `false` after a timeout.
    #[must_use]
    pub(super) fn commit(&self, count: usize) -> bool {
        let history = self.shared.history.lock().expect("no client panics");
        let goal = history.acknowledged() + count;
        let waited = self
            .shared
            .changed
            .wait_timeout_while(history, 2 * lab::TIMEOUT, |it| it.acknowledged() < goal);
        !waited.expect("no client panics").1.timed_out()
    }

    /// The longest time without a commit that has ended after `since`.
    pub(super) fn longest_gap(&self, since: Instant) -> Duration {
        let history = self.shared.history.lock().expect("no client panics");
        let pairs = history.acknowledged.windows(2).filter(|it| it[1].1 > since);
        pairs.map(|it| it[1].1 - it[0].1).max().unwrap_or_default()
    }

    pub(super) fn stop(mut self) -> History {
        self.shared.has_ended.store(true, Ordering::Relaxed);
        self.threads.drain(..).for_each(|it| it.join().expect("no client panics"));
        std::mem::take(&mut self.shared.history.lock().expect("no client panics"))
    }
}

impl Drop for Clients {
    fn drop(&mut self) {
        self.shared.has_ended.store(true, Ordering::Relaxed);
    }
}

/// Inserts numbers until one is refused.
fn insert(address: SocketAddr, shared: &Shared) -> io::Result<()> {
    let mut server = BufReader::new(TcpStream::connect_timeout(&address, CONNECT_TIMEOUT)?);
    server.get_ref().set_read_timeout(Some(ANSWER_TIMEOUT))?;
    exchange(&mut server, b"", b"\0\x03\0\0user\0app\0database\0postgres\0\0", |_| {})?;
    while !shared.has_ended.load(Ordering::Relaxed) {
        let (number, mut is_stored) = (NEXT_NUMBER.fetch_add(1, Ordering::Relaxed), false);
        let history = || shared.history.lock().expect("no client panics");
        let query = format!("INSERT INTO numbers VALUES ({number})\0");
        exchange(&mut server, b"Q", query.as_bytes(), |kind| {
            if kind == b'C' {
                is_stored = true;
                history().acknowledged.push((number, Instant::now()));
                shared.changed.notify_all();
            }
        })?;
        if !is_stored {
            history().refused.push(number);
            break;
        }
        thread::park_timeout(PAUSE);
    }
    Ok(())
}

/// Sends a message, and passes on the kind of each answer until the server is ready again.
fn exchange(
    server: &mut BufReader<TcpStream>,
    kind: &[u8],
    body: &[u8],
    mut on_answer: impl FnMut(u8),
) -> io::Result<()> {
    let len = u32::try_from(body.len() + 4).map_err(io::Error::other)?;
    server.get_mut().write_all(&[kind, &len.to_be_bytes(), body].concat())?;
    loop {
        let mut head = [0; 5];
        server.read_exact(&mut head)?;
        let [kind, len @ ..] = head;
        let len = u32::from_be_bytes(len).saturating_sub(4);
        io::copy(&mut server.take(len.into()), &mut io::sink())?;
        if kind == b'Z' {
            return Ok(());
        }
        on_answer(kind);
    }
}
