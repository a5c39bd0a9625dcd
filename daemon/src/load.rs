//! `clusterd load`: benchmark for throughput and latency of the ring. Sends messages through the
//! local daemon as fast as flow control permits, and prints the delivered messages and bytes per
//! second, similar to Corosync's `cpgbench`.
//!
//! The generator is an ordinary client of the daemon's socket, so it measures what applications
//! get. If it reads too slowly, the daemon disconnects it, and the benchmark ends with an error.

use std::io::{self, IoSlice};
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode, Stdio};
use std::time::{Duration, Instant};

use bytes::{Bytes, BytesMut};
use clap::Parser;
use client::{Connection, Delivery, Error, Guarantee};
use os::process::{Process, own_executable};

use self::delays::{Delays, now_nanos};
use crate::options::{Load, OUTSTANDING, Options, values, variables};

pub mod delays;

/// Subcommand of `clusterd` that runs the benchmark.
pub const SUBCOMMAND: &str = "load";

/// Number of messages that are sent before deliveries are read.
const BURST: u64 = 64;

/// Maximum number of deliveries that are read before sending again: the queue size of the client
/// library.
const MAX_DELIVERIES: u64 = 16 << 10;

/// Time to wait for a delivery if nothing can be sent.
const RETRY_DELAY: Duration = Duration::from_millis(1);

/// Time that the generator keeps reading after its total, so that the other nodes complete theirs.
const GRACE: Duration = Duration::from_secs(1);

/// Sampling interval: without a rate limit, the delay of one message in this many is measured.
const EVERY: u64 = 16;

/// Sends messages through the running daemon to measure the ring, as soon as all configured nodes
/// are members. Prints a JSON object per second and a total.
#[derive(Clone, PartialEq, Eq, Debug, Parser)]
#[command(name = "clusterd load", bin_name = "clusterd load")]
#[command(version, about, args_override_self = true)]
pub struct Plan {
    /// Size of the messages in bytes, and number of sending nodes (those with the lowest ids;
    /// default: all).
    #[arg(value_name = "SIZE[,SENDERS]", value_parser = values::load)]
    pub load: Load,
    /// Duration of the test.
    #[arg(long, value_name = "SECONDS", default_value = "10", value_parser = values::seconds)]
    pub seconds: Duration,
    /// Maximum number of own bytes in flight; 1 sends one message at a time.
    #[arg(long, value_name = "BYTES", default_value_t = OUTSTANDING)]
    pub window: usize,
    /// Messages per second of each sender; 0 for no rate limit.
    #[arg(long, value_name = "N", default_value_t = 0)]
    pub rate: u64,
    /// All nodes run on this machine and share its clock: also print the latency of messages from
    /// other nodes.
    #[arg(long)]
    pub one_clock: bool,
    /// Make this node leave the cluster at the end.
    #[arg(long)]
    pub leave: bool,
    /// Directory of the daemon's socket.
    #[arg(long, env = "CLUSTER_RUN_DIR", default_value = "/run/cluster")]
    pub run_dir: PathBuf,
}

/// Entry point of the subcommand.
#[must_use]
pub fn main() -> ExitCode {
    let plan: Plan = variables::parse(2);
    let socket = plan.run_dir.join("clusterd.sock");
    let leave = plan.leave;
    let measured = run(&socket, plan);
    let left = if leave { depart(&socket) } else { Ok(()) };
    match measured.and(left) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("clusterd load: {error}");
            ExitCode::FAILURE
        }
    }
}

/// Starts the benchmark as a child process if the daemon's command line requests it. The child ends
/// when the returned value is dropped.
pub(crate) fn beside(options: &Options) -> io::Result<Option<Process>> {
    let measure = &options.measure;
    let Some(Load { size, senders }) = measure.load else { return Ok(None) };
    let size = size.to_string();
    let child = Command::new(own_executable())
        .arg(SUBCOMMAND)
        .arg(senders.map_or(size.clone(), |senders| format!("{size},{senders}")))
        .args(["--seconds", &measure.load_seconds.as_secs().to_string()])
        .args(["--window", &measure.load_window.to_string()])
        .arg("--run-dir")
        .arg(&options.run_dir)
        .arg("--leave")
        .stdin(Stdio::null())
        .spawn()?;
    Process::new(child).map(Some)
}

/// Makes the node leave the cluster, without asking other clients for permission.
fn depart(socket: &Path) -> Result<(), Error> {
    match Connection::open(socket, SUBCOMMAND).and_then(|mut daemon| daemon.leave(false, true)) {
        // The daemon has stopped already.
        Err(Error::NotRunning(_) | Error::Lost) => Ok(()),
        left => left,
    }
}

/// Delivered messages.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
struct Count {
    messages: u64,
    bytes: u64,
}

struct LoadGenerator {
    daemon: Connection,
    /// Second connection for requests: a reply on the first one would be queued behind all
    /// deliveries.
    asked: Connection,
    me: u32,
    plan: Plan,
    members: Vec<u32>,
    payload: BytesMut,
    outstanding: usize,
    delivered: Count,
    /// Latency of own messages: since the last line of output, and since the start.
    recent: Delays,
    own: Delays,
    others: Delays,
    /// Time of the last sample, and the longest interval between two samples, in nanoseconds.
    last: u64,
    silence: u64,
}

/// Runs the benchmark on the daemon at `socket`.
fn run(socket: &Path, plan: Plan) -> Result<(), Error> {
    let (mut daemon, mut asked) =
        (Connection::open(socket, SUBCOMMAND)?, Connection::open(socket, SUBCOMMAND)?);
    let me = asked.status()?.me.id;
    let nodes = asked.nodes()?.len();
    daemon.attach()?;
    let mut generator = LoadGenerator {
        daemon,
        asked,
        me,
        members: Vec::new(),
        payload: BytesMut::zeroed(plan.load.size),
        plan,
        outstanding: 0,
        delivered: Count::default(),
        recent: Delays::default(),
        own: Delays::default(),
        others: Delays::default(),
        last: 0,
        silence: 0,
    };
    generator.take(Instant::now() + GRACE)?;
    if generator.members.len() < nodes {
        eprintln!("clusterd load: waiting until all {nodes} nodes are members");
    }
    while generator.members.len() < nodes {
        generator.take(Instant::now() + GRACE)?;
    }
    generator.delivered = Count::default();
    generator.measure()
}

impl LoadGenerator {
    fn measure(&mut self) -> Result<(), Error> {
        let began = Instant::now();
        let mut given = 0;
        let (mut before, mut last) = (self.delivered, began);
        while began.elapsed() < self.plan.seconds {
            let (mut sent, max) = (0, self.due(began, given));
            while sent < max && self.give()? {
                sent += 1;
            }
            given += sent;
            if self.take(Instant::now())? == 0 && sent == 0 {
                self.take(Instant::now() + RETRY_DELAY)?;
            }
            if last.elapsed() >= Duration::from_secs(1) {
                let mut recent = std::mem::take(&mut self.recent);
                println!("{}}}", self.line("second", before, last.elapsed(), &mut recent)?);
                (before, last) = (self.delivered, Instant::now());
            }
        }
        let took = began.elapsed();
        let mut own = std::mem::take(&mut self.own);
        let total = self.line("total", Count::default(), took, &mut own)?;
        let more = if self.plan.one_clock { self.percentiles(&mut own) } else { String::new() };
        println!("{total}{more}}}");
        let end = Instant::now() + GRACE;
        while Instant::now() < end {
            self.take(end)?;
        }
        Ok(())
    }

    /// Number of messages that may be sent now: a burst if there is no rate limit.
    fn due(&self, began: Instant, given: u64) -> u64 {
        let senders = self.plan.load.senders.unwrap_or(usize::MAX);
        if !self.members.iter().take(senders).any(|node| *node == self.me) {
            return 0;
        }
        if self.plan.rate == 0 {
            return BURST;
        }
        let micros = u64::try_from(began.elapsed().as_micros()).unwrap_or(u64::MAX);
        (micros.saturating_mul(self.plan.rate) / 1_000_000).saturating_sub(given)
    }

    /// Sends one message, unless the window is full or the daemon applies back-pressure.
    fn give(&mut self) -> Result<bool, Error> {
        let size = self.payload.len();
        if self.outstanding > 0 && self.outstanding + size > self.plan.window {
            return Ok(false);
        }
        let stamp = now_nanos().to_ne_bytes();
        if let Some(start) = self.payload.first_chunk_mut() {
            *start = stamp;
        }
        let now = Some(Instant::now());
        let parts = [IoSlice::new(&self.payload)];
        match self.daemon.post_multicast(Guarantee::Agreed, &parts, now) {
            Ok(()) => {
                self.outstanding += size;
                Ok(true)
            }
            Err(Error::TimedOut) => Ok(false),
            Err(error) => Err(error),
        }
    }

    /// Reads the available deliveries, and waits for the first one until `deadline`. Returns the
    /// number of messages.
    fn take(&mut self, deadline: Instant) -> Result<u64, Error> {
        let mut taken = 0;
        let mut until = deadline;
        while taken < MAX_DELIVERIES {
            match self.daemon.delivery(Some(until))? {
                None => break,
                Some(Delivery::Configuration(configuration)) => {
                    if !configuration.transitional {
                        self.members = configuration.members;
                    }
                }
                Some(Delivery::Message(message)) => {
                    taken += 1;
                    self.delivered.messages += 1;
                    self.delivered.bytes +=
                        u64::try_from(message.payload.len()).unwrap_or(u64::MAX);
                    self.sample_latency(message.from, &message.payload);
                    if message.from == self.me {
                        self.outstanding = self.outstanding.saturating_sub(message.payload.len());
                    }
                }
            }
            until = Instant::now();
        }
        Ok(taken)
    }

    /// Records the latency of a message. Without a rate limit, only some messages are sampled.
    fn sample_latency(&mut self, from: u32, payload: &Bytes) {
        if self.plan.rate == 0 && !self.delivered.messages.is_multiple_of(EVERY) {
            return;
        }
        let now = now_nanos();
        if self.last > 0 {
            self.silence = self.silence.max(now - self.last);
        }
        self.last = now;
        let sent = payload.first_chunk().copied().map_or(0, u64::from_ne_bytes);
        if sent == 0 || sent >= now {
            return;
        }
        if from == self.me {
            self.recent.keep(now - sent);
            self.own.keep(now - sent);
        } else {
            self.others.keep(now - sent);
        }
    }

    /// JSON object with the throughput and latency since `before`, without the closing brace.
    fn line(
        &mut self,
        span: &str,
        before: Count,
        took: Duration,
        delays: &mut Delays,
    ) -> Result<String, Error> {
        let counters = self.asked.status()?.counters;
        let rotation = counters.into_iter().find(|(name, _)| name == "rotation_nanos");
        let messages = self.delivered.messages - before.messages;
        let hundredths = per_second(self.delivered.bytes - before.bytes, took) / 10_000;
        Ok(format!(
            concat!(
                r#"{{"node":{},"span":"{}","members":{},"size":{},"messages":{},"#,
                r#""messages_per_second":{},"megabytes_per_second":{}.{:02},"#,
                r#""latency_us_p50":{},"latency_us_p99":{},"rotation_us":{}"#,
            ),
            self.me,
            span,
            self.members.len(),
            self.payload.len(),
            messages,
            per_second(messages, took),
            hundredths / 100,
            hundredths % 100,
            delays.part(500) / 1000,
            delays.part(990) / 1000,
            rotation.map_or(0, |(_, nanos)| nanos / 1000),
        ))
    }

    /// Latency percentiles in nanoseconds for own and other messages, and the longest time without
    /// a message, as more members of the JSON object.
    fn percentiles(&mut self, own: &mut Delays) -> String {
        let mut more = String::new();
        for (whose, delays) in [("own", own), ("peer", &mut self.others)] {
            for (name, part) in [("p50", 500), ("p99", 990), ("p999", 999)] {
                more += &format!(r#","{whose}_{name}":{}"#, delays.part(part));
            }
        }
        more + &format!(r#","silence":{}"#, self.silence)
    }
}

/// Rate per second.
fn per_second(count: u64, took: Duration) -> u64 {
    let amount = u128::from(count) * 1_000_000_000 / took.as_nanos().max(1);
    u64::try_from(amount).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests;
