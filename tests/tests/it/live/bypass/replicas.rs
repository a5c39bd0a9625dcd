//! Programs in one group that write all the time, and compare a hash of all that they receive.
//!
//! Two replicas must agree on all messages of a view before each regular message that both
//! deliver. If they also have the same next view, they must agree on the transitional ones.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use client::groups::{GroupMessage, View};
use client::{Connection, Error, GroupEvent, Guarantee};
use lab::TIMEOUT;
use sha2::{Digest, Sha256};

/// The last message of a writer, after its number.
const END: &[u8] = b"end";

/// How each program writes.
#[derive(Clone, Copy)]
pub(in crate::live) struct Pace {
    /// Time from the delivery of an own message to the next one.
    pub(in crate::live) interval: Duration,
    /// One in this many messages is a safe one; none for 0.
    pub(in crate::live) safe: u32,
}

#[derive(Default)]
struct Shared {
    stop: AtomicBool,
    /// The hash that the first replica had at each message and each change of the view.
    hashes: Mutex<BTreeMap<String, Vec<u8>>>,
    comparisons: AtomicUsize,
}

/// The deliveries to one program.
pub(in crate::live) struct Replica {
    /// Covers the current view and its messages.
    hash: Sha256,
    view: String,
    /// Nodes of the current view that have not sent their last message.
    writers: BTreeSet<u32>,
    /// Longest time from a write to its delivery.
    pub(in crate::live) stall: Duration,
    shared: Arc<Shared>,
}

impl Replica {
    pub(in crate::live) fn state(&self) -> Vec<u8> {
        self.hash.clone().finalize().to_vec()
    }

    fn compare(&self, place: &str) {
        let mut hashes = self.shared.hashes.lock().expect("no replica differs");
        if let Some(first) = hashes.insert(place.to_owned(), self.state()) {
            assert!(first == self.state(), "replicas differ at {place}, in {}", self.view);
            self.shared.comparisons.fetch_add(1, Ordering::Relaxed);
        }
    }

    fn on_view(&mut self, View { representative, generation, members, .. }: &View) {
        let view = format!("{representative}.{generation} {members:?}");
        if !self.view.is_empty() {
            self.compare(&format!("the change from {} to {view}", self.view));
        }
        self.writers = members.iter().map(|member| member.node).collect();
        (self.hash, self.view) = (Sha256::new_with_prefix(&view), view);
    }

    fn on_message(&mut self, GroupMessage { from, payload, transitional, .. }: &GroupMessage) {
        let (number, content) = payload.split_first_chunk().expect("it has a number");
        let place = format!("{}:{} {}", from.node, from.pid, u64::from_be_bytes(*number));
        self.hash.update(&place);
        self.hash.update(content);
        if !transitional {
            self.compare(&place);
        }
        if content == END {
            self.writers.remove(&from.node);
        }
    }

    /// Writes until it is stopped, and reads until all members have sent their last message.
    fn run(&mut self, connection: &mut Connection, pid: u32, pace: Pace) -> Result<(), Error> {
        let (mut rng, mut number) = (fastrand::Rng::with_seed(pid.into()), 0_u64);
        let (mut written, mut due) = (Instant::now(), Some(Instant::now()));
        while !self.writers.is_empty() {
            match connection.group_event(Some(due.unwrap_or(written + TIMEOUT)))? {
                None => {
                    assert!(due.take().is_some(), "a message of program {pid} is not delivered");
                    let mut content =
                        vec![0; if rng.u8(..8) == 0 { rng.usize(8..5_000) } else { 8 }];
                    rng.fill(&mut content);
                    let is_last = self.shared.stop.load(Ordering::Relaxed);
                    let payload = [&number.to_be_bytes()[..], if is_last { END } else { &content }];
                    let is_safe = pace.safe > 0 && rng.u32(..pace.safe) == 0;
                    let guarantee = if is_safe { Guarantee::Safe } else { Guarantee::Agreed };
                    (written, number) = (Instant::now(), number + 1);
                    connection.group_post(guarantee, &payload.concat())?;
                }
                Some(GroupEvent::Message(message)) => {
                    self.on_message(&message);
                    if message.from.pid == pid && message.payload[8..] != *END {
                        self.stall = self.stall.max(written.elapsed());
                        due = Some(Instant::now() + pace.interval);
                    }
                }
                Some(GroupEvent::View(view)) => self.on_view(&view),
                Some(GroupEvent::Ring(_)) => {}
            }
        }
        Ok(())
    }
}

/// A program returns its connection, so that no other one sees it leave.
type Program = JoinHandle<Result<(Replica, Connection), Error>>;

/// At most one program on each host.
pub(in crate::live) struct Replicas {
    pace: Pace,
    shared: Arc<Shared>,
    programs: BTreeMap<usize, Program>,
    last_pid: u32,
}

impl Replicas {
    pub(in crate::live) fn new(pace: Pace) -> Self {
        Self { pace, shared: Arc::default(), programs: BTreeMap::new(), last_pid: 0 }
    }

    /// Starts a program, and waits until it is a member.
    pub(in crate::live) fn add(&mut self, host: usize, connection: Result<Connection, Error>) {
        self.last_pid += 1;
        let (mut connection, pid) = (connection.expect("the daemon runs"), self.last_pid);
        connection.join_group(b"replicas", pid, false).expect("the daemon runs");
        let first = connection.group_event(Some(Instant::now() + TIMEOUT));
        let Ok(Some(GroupEvent::View(view))) = first else { panic!("{first:?}") };
        let mut replica = Replica {
            hash: Sha256::new(),
            view: String::new(),
            writers: BTreeSet::new(),
            stall: Duration::ZERO,
            shared: Arc::clone(&self.shared),
        };
        replica.on_view(&view);
        let pace = self.pace;
        let run = move || replica.run(&mut connection, pid, pace).map(|()| (replica, connection));
        self.programs.insert(host, thread::spawn(run));
    }

    /// Waits for the program of a host whose daemon has ended.
    pub(in crate::live) fn remove(&mut self, host: usize) {
        let ended = self.programs.remove(&host).expect("it was added").join();
        assert!(ended.expect("no replica differs").is_err());
    }

    /// Ends the programs, and returns their replicas in the order of the hosts.
    pub(in crate::live) fn finish(self) -> Vec<Replica> {
        self.shared.stop.store(true, Ordering::Relaxed);
        let end = |it: Program| it.join().expect("no replica differs").expect("the daemon runs");
        let ended: Vec<_> = self.programs.into_values().map(end).collect();
        let comparisons = self.shared.comparisons.load(Ordering::Relaxed);
        let stalls: Vec<_> = ended.iter().map(|(replica, _)| replica.stall).collect();
        println!("{comparisons} equal hashes; longest stalls {stalls:?}");
        assert!(comparisons > 0);
        ended.into_iter().map(|(replica, _)| replica).collect()
    }
}
