//! Maximum multicast throughput of the test network, as a reference for all other results. The only
//! protocol is a window.
//!
//! The receivers acknowledge packets, and the sender keeps a fixed window ahead of the slowest one,
//! because lost packets do not count as throughput.

use std::io::{self, IoSlice};
use std::net::{Ipv4Addr, SocketAddr, SocketAddrV4, UdpSocket};
use std::os::fd::AsRawFd;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use nix::sys::socket::sockopt::UdpGroSegment;
use nix::sys::socket::{ControlMessage, MsgFlags, SockaddrStorage, sendmsg, setsockopt};

use super::Plan;
use crate::gather::{Generator, gather};
use lab::record::{Journal, Measurement, per_second};
use lab::site::{TestHosts, sender};

/// Multicast address of the data.
const GROUP: Ipv4Addr = Ipv4Addr::new(239, 192, 10, 1);
const PORT: u16 = 5500;

/// Port for acknowledgments.
const ACK_PORT: u16 = 5501;

/// Maximum number of unacknowledged packets.
const WINDOW: u64 = 320;

/// Packets per call with segmentation offload.
const SEGMENTS: u64 = 40;

/// Number of packets per acknowledgment.
const ACK_EVERY: u64 = 64;

/// After this time without an acknowledgment, the missing packets count as lost.
const LOSS_TIMEOUT: Duration = Duration::from_millis(2);

/// Parameters of the sender or a receiver.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Flood {
    /// Datagram size in bytes.
    pub size: usize,
    pub length: Duration,
    /// Number of receivers; zero for a receiver itself.
    pub receivers: usize,
    /// Use segmentation and receive offload of the kernel (GSO and GRO).
    pub segmented: bool,
}

/// Measures packets per second at the slowest receiver, with and without offload.
///
/// # Errors
/// The hosts cannot be created, or the results file cannot be written.
pub fn limits(plan: &Plan, journal: &mut Journal) -> Result<(), String> {
    let size = usize::try_from(plan.mtu).unwrap_or(1500) - 28;
    for &nodes in &plan.nodes {
        let site = TestHosts::new(nodes, plan.mtu)?;
        for _ in 0..plan.rounds {
            for segmented in [false, true] {
                let mut flood = Flood { size, length: plan.length, receivers: 0, segmented };
                let mut generators = Vec::new();
                for host in (0..nodes).rev() {
                    flood.receivers = if host == 0 { nodes - 1 } else { 0 };
                    let process = site.spawn(host, &mut command(&flood)?)?;
                    let pids = vec![process.pid()];
                    generators.push(Generator { process, pids });
                }
                let outcome = gather(&mut generators, plan.length, |_| {});
                let mut record = Measurement::new("limit");
                record.count("nodes", nodes).count("mtu", plan.mtu).count("size", size);
                record.text("path", if segmented { "segmented" } else { "plain" });
                match outcome {
                    Ok(outcome) => outcome.describe(&mut record),
                    Err(why) => journal.failures.push(format!("limit, {nodes} nodes: {why}")),
                }
                journal.note(&record)?;
            }
        }
    }
    Ok(())
}

fn command(flood: &Flood) -> Result<Command, String> {
    let own = std::env::current_exe().map_err(|error| error.to_string())?;
    let mut command = sender(&own);
    let words = [
        flood.size.to_string(),
        flood.length.as_secs().to_string(),
        flood.receivers.to_string(),
        u8::from(flood.segmented).to_string(),
    ];
    command.arg("flood").args(words).stdin(Stdio::null()).stdout(Stdio::piped());
    Ok(command)
}

/// State of a receiver.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
struct ReceiverState {
    at: Option<Ipv4Addr>,
    /// Number of received packets.
    taken: u64,
    /// Number of lost packets.
    lost: u64,
}

impl ReceiverState {
    const fn done(&self) -> u64 {
        self.taken.saturating_add(self.lost)
    }
}

impl Flood {
    /// Runs the sender or a receiver, and prints results like a load generator.
    ///
    /// # Errors
    /// The kernel refuses.
    pub fn run(&self) -> io::Result<()> {
        if self.receivers > 0 { self.send() } else { self.receive() }
    }

    fn send(&self) -> io::Result<()> {
        let socket = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, ACK_PORT))?;
        socket.set_read_timeout(Some(LOSS_TIMEOUT))?;
        let to = SockaddrStorage::from(SocketAddr::V4(SocketAddrV4::new(GROUP, PORT)));
        let count = if self.segmented { SEGMENTS.min(60_000 / number(self.size)) } else { 1 };
        let bytes = vec![0; self.size * usize::try_from(count).unwrap_or(1)];
        let segment = u16::try_from(self.size).unwrap_or(u16::MAX);
        let control = [ControlMessage::UdpGsoSegments(&segment)];
        let control = if count > 1 { control.as_slice() } else { &[] };
        let (mut sent, mut known) = (0_u64, vec![ReceiverState::default(); self.receivers]);
        let began = Instant::now();
        while began.elapsed() < self.length + Duration::from_secs(1) {
            let slowest = known.iter().map(ReceiverState::done).min().unwrap_or(0);
            if sent.saturating_sub(slowest) + count <= WINDOW {
                let slices = [IoSlice::new(&bytes)];
                sendmsg(socket.as_raw_fd(), &slices, control, MsgFlags::empty(), Some(&to))?;
                sent += count;
                continue;
            }
            let mut ack = [0; 8];
            match socket.recv_from(&mut ack) {
                Ok((8, SocketAddr::V4(from))) => {
                    let taken = u64::from_be_bytes(ack);
                    let its = |one: &&mut ReceiverState| one.at.is_none_or(|at| at == *from.ip());
                    if let Some(one) = known.iter_mut().find(its) {
                        *one = ReceiverState { at: Some(*from.ip()), taken, ..*one };
                    }
                }
                Ok(_) => {}
                // After a loss, the difference between sent and received packets counts as lost.
                Err(_) => {
                    for one in &mut known {
                        one.lost = sent.saturating_sub(one.taken);
                    }
                }
            }
        }
        self.print("total", sent, began.elapsed());
        Ok(())
    }

    fn receive(&self) -> io::Result<()> {
        let socket = UdpSocket::bind((GROUP, PORT))?;
        socket.join_multicast_v4(&GROUP, &Ipv4Addr::UNSPECIFIED)?;
        socket.set_read_timeout(Some(Duration::from_secs(1)))?;
        if self.segmented {
            setsockopt(&socket, UdpGroSegment, &true).map_err(io::Error::from)?;
        }
        let (mut taken, mut acknowledged, mut began) = (0_u64, 0_u64, None);
        let mut buffer = vec![0; 65_536];
        let deadline = Instant::now() + self.length + Duration::from_secs(20);
        loop {
            let since = *began.get_or_insert_with(Instant::now);
            if taken > 0 && since.elapsed() >= self.length || Instant::now() > deadline {
                self.print("total", taken, since.elapsed());
                return Ok(());
            }
            let Ok((size, from)) = socket.recv_from(&mut buffer) else { continue };
            if taken == 0 {
                began = Some(Instant::now());
            }
            taken += number(size.div_ceil(self.size));
            if taken - acknowledged >= ACK_EVERY {
                acknowledged = taken;
                socket.send_to(&taken.to_be_bytes(), (from.ip(), ACK_PORT))?;
            }
        }
    }

    fn print(&self, span: &str, packets: u64, took: Duration) {
        let nanos = took.as_nanos();
        let bytes = packets * number(self.size);
        let hundredths = per_second(bytes, nanos) / 10_000;
        println!(
            concat!(
                r#"{{"node":0,"span":"{}","members":0,"size":{},"messages":{},"#,
                r#""messages_per_second":{},"megabytes_per_second":{}.{:02}}}"#,
            ),
            span,
            self.size,
            packets,
            per_second(packets, nanos),
            hundredths / 100,
            hundredths % 100,
        );
    }
}

fn number(count: usize) -> u64 {
    u64::try_from(count).unwrap_or(u64::MAX)
}
