//! Tests the network between hosts without a running cluster: both UDP ports, multicast, and
//! packets of full size.
//!
//! Every host opens its sockets before the first packet is sent. Packets go only to hosts without a
//! running daemon, and carry the token of this test, so that other traffic is ignored.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, BufRead, ErrorKind, Write};
use std::net::{IpAddr, SocketAddr, UdpSocket};
use std::time::{Duration, Instant};

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::net::sockopt;
use serde::{Deserialize, Serialize};

/// Number of rounds. Each sends every kind of packet to every host.
const ROUNDS: u32 = 3;
const ROUND_INTERVAL: Duration = Duration::from_millis(100);

/// Time to wait for packets of slow hosts after the last round.
const GRACE_TIME: Duration = Duration::from_millis(700);

/// Bytes of IP and UDP headers, for IPv4 and IPv6.
const HEADERS: [usize; 2] = [28, 48];

/// Instructions for one host. Field names in JSON are part of the protocol between releases.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(super) struct ProbePlan {
    /// Name of this host.
    pub(super) me: String,
    /// Identifies the packets of this test.
    #[serde(rename = "word")]
    pub(super) token: String,
    /// Port for messages to all nodes. The port below is for messages to one node.
    pub(super) port: u16,
    /// Multicast group of the cluster; `None` leaves out the multicast test.
    pub(super) group: Option<IpAddr>,
    /// Size of the largest packets of the cluster, bytes.
    pub(super) size: usize,
    pub(super) hosts: BTreeMap<String, IpAddr>,
    /// Hosts that receive. On the others, a daemon uses the ports.
    pub(super) listeners: BTreeSet<String>,
}

/// Kinds of test packets. Their names are part of the packets.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Kind {
    /// To the port for messages to one node.
    Alone,
    /// To the port for messages to all nodes.
    Data,
    /// Like `Data`, with the full packet size.
    Full,
    /// To the multicast group.
    Everyone,
}

/// Result on one host.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Received {
    /// Why the sockets could not be opened.
    #[serde(rename = "deaf")]
    pub(super) error: Option<String>,
    /// Received kinds of packets by sender.
    #[serde(rename = "of")]
    pub(super) packets: BTreeMap<String, BTreeSet<Kind>>,
}

/// Sent by the host when its sockets are open, and to the host when all are.
pub(super) const READY: &str = "ready";

/// Runs the test on this host. Reads a [`ProbePlan`], and prints [`Received`].
pub(super) fn run(input: &mut dyn BufRead, out: &mut dyn Write) -> io::Result<()> {
    let mut line = String::new();
    input.read_line(&mut line)?;
    let plan: ProbePlan = serde_json::from_str(&line)?;
    let (receivers, error) = match open_receivers(&plan) {
        Ok(receivers) => (receivers, None),
        Err(why) => (Vec::new(), Some(why)),
    };
    writeln!(out, "{READY}")?;
    out.flush()?;
    line.clear();
    if input.read_line(&mut line)? == 0 {
        // The caller has closed the connection.
        return Ok(());
    }
    let packets = exchange(&plan, &receivers)?;
    writeln!(out, "{}", serde_json::to_string(&Received { error, packets })?)?;
    out.flush()
}

/// Opens one socket for each port, and one for the multicast group.
fn open_receivers(plan: &ProbePlan) -> Result<Vec<UdpSocket>, String> {
    let Some(own) = plan.hosts.get(&plan.me).filter(|_| plan.listeners.contains(&plan.me)) else {
        return Ok(Vec::new());
    };
    let open = |at: SocketAddr| {
        let socket = UdpSocket::bind(at).and_then(|it| it.set_nonblocking(true).map(|()| it));
        socket.map_err(|why| {
            if why.kind() == ErrorKind::AddrInUse {
                format!("another program uses UDP port {}", at.port())
            } else {
                format!("{at}: {why}")
            }
        })
    };
    let mut receivers =
        vec![open(SocketAddr::new(*own, plan.port - 1))?, open(SocketAddr::new(*own, plan.port))?];
    if let Some(group) = plan.group {
        let receiver = open(SocketAddr::new(group, plan.port))?;
        let joined = match (group, own) {
            (IpAddr::V4(group), IpAddr::V4(own)) => receiver.join_multicast_v4(&group, own),
            (IpAddr::V6(group), IpAddr::V6(_)) => receiver.join_multicast_v6(&group, 0),
            (_, _) => Err(io::Error::other("the host has an address of another family")),
        };
        joined.map_err(|why| format!("cannot join {group}: {why}"))?;
        receivers.push(receiver);
    }
    Ok(receivers)
}

/// Sends the packets of all rounds and collects those of the others.
fn exchange(
    plan: &ProbePlan,
    receivers: &[UdpSocket],
) -> io::Result<BTreeMap<String, BTreeSet<Kind>>> {
    let mut received = BTreeMap::new();
    let Some(own) = plan.hosts.get(&plan.me) else { return Ok(received) };
    let sender = UdpSocket::bind(SocketAddr::new(*own, 0))?;
    configure_sender(&sender, own)?;
    for _ in 0..ROUNDS {
        send_all(plan, &sender);
        receive(plan, receivers, Instant::now() + ROUND_INTERVAL, &mut received, false)?;
    }
    receive(plan, receivers, Instant::now() + GRACE_TIME, &mut received, true)?;
    Ok(received)
}

/// Disables IP fragmentation, and selects the interface for multicast.
fn configure_sender(sender: &UdpSocket, own: &IpAddr) -> io::Result<()> {
    match own {
        IpAddr::V4(own) => {
            sockopt::set_ip_mtu_discover(sender, sockopt::Ipv4PathMtuDiscovery::PROBE)?;
            sockopt::set_ip_multicast_if(sender, own)?;
        }
        IpAddr::V6(_) => {
            sockopt::set_ipv6_mtu_discover(sender, sockopt::Ipv6PathMtuDiscovery::PROBE)?;
        }
    }
    Ok(())
}

fn send_all(plan: &ProbePlan, sender: &UdpSocket) {
    let to = |address: IpAddr, kind: Kind| {
        let port = if kind == Kind::Alone { plan.port - 1 } else { plan.port };
        let mut text = format!("{} {kind:?} {}\n", plan.token, plan.me).into_bytes();
        if kind == Kind::Full {
            let [four, six] = HEADERS;
            let headers = if address.is_ipv4() { four } else { six };
            text.resize(text.len().max(plan.size.saturating_sub(headers)), 0);
        }
        // A failed send shows up as a missing packet.
        let _ = sender.send_to(&text, SocketAddr::new(address, port));
    };
    for (_, address) in plan.hosts.iter().filter(|(name, _)| others(plan, name)) {
        [Kind::Alone, Kind::Data, Kind::Full].into_iter().for_each(|kind| to(*address, kind));
    }
    if let Some(group) = plan.group {
        to(group, Kind::Everyone);
    }
}

fn others(plan: &ProbePlan, name: &str) -> bool {
    name != plan.me && plan.listeners.contains(name)
}

/// Collects packets until `end`. With `enough`, returns as soon as every packet has arrived.
fn receive(
    plan: &ProbePlan,
    receivers: &[UdpSocket],
    end: Instant,
    received: &mut BTreeMap<String, BTreeSet<Kind>>,
    enough: bool,
) -> io::Result<()> {
    let kinds = if plan.group.is_some() { 4 } else { 3 };
    let mut buffer = vec![0; 1 << 16];
    loop {
        for receiver in receivers {
            while let Ok((size, _)) = receiver.recv_from(&mut buffer) {
                let packet = buffer.get(..size).unwrap_or_default();
                if let Some((kind, name)) = parse_packet(plan, packet) {
                    received.entry(name).or_default().insert(kind);
                }
            }
        }
        let missed = plan.hosts.keys().filter(|name| **name != plan.me);
        let missed = missed.filter(|name| received.get(*name).is_none_or(|it| it.len() < kinds));
        let left = end.saturating_duration_since(Instant::now());
        if left.is_zero() || (enough && (receivers.is_empty() || missed.count() == 0)) {
            return Ok(());
        }
        let mut wanted: Vec<PollFd<'_>> =
            receivers.iter().map(|receiver| PollFd::new(receiver, PollFlags::IN)).collect();
        match poll(&mut wanted, Timespec::try_from(left).ok().as_ref()) {
            Ok(_) | Err(rustix::io::Errno::INTR) => {}
            Err(why) => return Err(why.into()),
        }
    }
}

/// Kind and sender of a packet of this test; `None` for other traffic.
pub(super) fn parse_packet(plan: &ProbePlan, packet: &[u8]) -> Option<(Kind, String)> {
    let line = packet.split(|byte| *byte == b'\n').next()?;
    let line = std::str::from_utf8(line).ok()?.strip_prefix(plan.token.as_str())?.trim_start();
    let (kind, name) = line.split_once(' ')?;
    let kinds = [Kind::Alone, Kind::Data, Kind::Full, Kind::Everyone];
    let kind = kinds.into_iter().find(|it| format!("{it:?}") == kind)?;
    plan.hosts.contains_key(name).then(|| (kind, name.to_owned()))
}
