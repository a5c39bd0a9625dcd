//! Simulated TCP for the direct connections: frames arrive in order, late after a lost packet, and
//! not at all while the path is cut. A host without power sends no reset until it runs again.

pub(in crate::testing) mod guests;

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::io;
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::{Notify, mpsc, oneshot};
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::{Shared, World};
use crate::host::pipe::{Ends, Incoming, Outgoing, Pipe, Signal};

/// Time until an attempt to connect fails, and until the wait for one does.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
const ACCEPT_TIMEOUT: Duration = Duration::from_secs(5);

/// Delay of a frame for each loss of its packet.
const RETRANSMIT_DELAY: Duration = Duration::from_millis(25);

/// Number of frames in transit, in place of the buffers of both sockets.
const WINDOW: usize = 256;

/// A connection sends this many bytes before other packets of its host get their turn.
const SEGMENT: usize = 4 << 10;

#[derive(Default)]
pub(in crate::testing) struct Connections {
    /// The pairs of hosts between which TCP does not pass, with the lower id first.
    cuts: BTreeSet<(u32, u32)>,
    waiters: BTreeMap<Vec<u8>, oneshot::Sender<Socket>>,
    /// The voters that accept guests.
    gates: BTreeMap<u32, mpsc::Sender<Pipe>>,
    /// The host of each socket, and the signal that resets it.
    resets: Vec<(u32, Weak<Notify>)>,
    /// The id of each ticket that has opened a connection.
    pub(in crate::testing) tickets: BTreeSet<Vec<u8>>,
}

impl Connections {
    pub(in crate::testing) fn set_cut(&mut self, a: u32, b: u32, is_cut: bool) {
        if is_cut {
            self.cuts.insert((a.min(b), a.max(b)));
        } else {
            self.cuts.remove(&(a.min(b), a.max(b)));
        }
    }

    pub(in crate::testing) fn heal(&mut self) {
        self.cuts.clear();
    }

    pub(in crate::testing) fn reset(&self, id: u32) {
        let own = self.resets.iter().filter(|(host, _)| *host == id);
        own.filter_map(|(_, reset)| reset.upgrade()).for_each(|reset| reset.notify_one());
    }

    fn sockets(&mut self, a: u32, b: u32) -> [Socket; 2] {
        self.resets.retain(|(_, reset)| reset.strong_count() > 0);
        let ((to_a, at_a), (to_b, at_b)) = (mpsc::channel(WINDOW), mpsc::channel(WINDOW));
        [(a, to_b, at_a), (b, to_a, at_b)].map(|(host, sender, receiver)| {
            let reset = Arc::<Notify>::default();
            self.resets.push((host, Arc::downgrade(&reset)));
            Socket { sender, receiver, reset }
        })
    }
}

/// A time of arrival, and the frame if it is complete by then.
type Part = (Instant, Option<Bytes>);

/// One end of a connection.
struct Socket {
    sender: mpsc::Sender<Part>,
    receiver: mpsc::Receiver<Part>,
    reset: Arc<Notify>,
}

impl World {
    fn passes(&mut self, from: u32, to: u32, size: usize) -> bool {
        let is_bridge = self.faults(from).ignores_partitions || self.faults(to).ignores_partitions;
        !self.has_firewall
            && !self.connections.cuts.contains(&(from.min(to), from.max(to)))
            && (is_bridge || self.machine(from).partition == self.machine(to).partition)
            && (self.machine(from).running.is_some() || self.machine(from).guest.is_some())
            && self.faults(from).max_packet.is_none_or(|max| size <= max)
    }

    /// The time from the end of a transmission to its arrival.
    fn delay(&mut self, from: u32, to: u32) -> Duration {
        let mut delay = Duration::from_millis(if self.random.u8(..16) == 0 { 2 } else { 1 });
        while self.random.f64() < self.packet_loss && delay < ACCEPT_TIMEOUT {
            delay += RETRANSMIT_DELAY;
        }
        delay + self.faults(from).latency + self.faults(to).latency
    }

    /// Occupies the link of a host, and returns the end of the transmission.
    fn transmit(&mut self, host: u32, size: usize) -> Instant {
        let time = self.byte_time * u32::try_from(size).unwrap_or(u32::MAX);
        let (start, elapsed) = (self.start, self.elapsed());
        let until = &mut self.machine(host).sending_until;
        *until = elapsed.max(*until) + time;
        start + *until
    }
}

/// Opens a connection of a host. The address in a ticket is the id of a host.
pub(in crate::testing) async fn open(
    shared: Arc<Shared>,
    host: u32,
    ends: &Ends,
) -> io::Result<Pipe> {
    let peer = ends.peer.address.parse().map_err(io::Error::other)?;
    let path = Path { shared, host, peer };
    let socket = if ends.dials { path.dial(ends).await? } else { path.accept(ends).await? };
    Ok(path.pipe(socket))
}

struct Path {
    shared: Arc<Shared>,
    host: u32,
    peer: u32,
}

impl Path {
    fn pipe(self, socket: Socket) -> Pipe {
        Box::new(move |outgoing, incoming| {
            Box::pin(async move {
                let Socket { sender, receiver, reset } = socket;
                let Err(why) = tokio::select! {
                    biased;
                    () = reset.notified() => Err(io::ErrorKind::ConnectionReset.into()),
                    result = self.send(sender, outgoing) => result,
                    result = self.receive(receiver, incoming) => result,
                };
                why
            })
        })
    }

    async fn shake_hands(&self) -> io::Result<()> {
        // The handshakes of TCP and of the encryption take two round trips.
        let delay = self.shared.peek().delay(self.host, self.peer);
        sleep(4 * delay).await;
        let responds = {
            let mut world = self.shared.peek();
            world.passes(self.peer, self.host, 0) && !world.process(self.peer).is_paused()
        };
        if !responds {
            sleep(CONNECT_TIMEOUT).await;
            return Err(io::ErrorKind::TimedOut.into());
        }
        Ok(())
    }

    async fn dial(&self, ends: &Ends) -> io::Result<Socket> {
        self.shake_hands().await?;
        let connections = &mut self.shared.peek().connections;
        connections.tickets.extend([ends.own.id.clone(), ends.peer.id.clone()]);
        let [own, other] = connections.sockets(self.host, self.peer);
        let accepted = connections.waiters.remove(&ends.id()).and_then(|it| it.send(other).ok());
        accepted.map(|()| own).ok_or_else(|| io::ErrorKind::ConnectionRefused.into())
    }

    async fn accept(&self, ends: &Ends) -> io::Result<Socket> {
        let (waiter, socket) = oneshot::channel();
        self.shared.peek().connections.waiters.retain(|_, it| !it.is_closed());
        self.shared.peek().connections.waiters.insert(ends.id(), waiter);
        timeout(ACCEPT_TIMEOUT, socket).await?.map_err(io::Error::other)
    }

    async fn send(
        &self,
        sender: mpsc::Sender<Part>,
        mut outgoing: Outgoing,
    ) -> io::Result<Infallible> {
        loop {
            let (frame, mut sent_at) = (outgoing.next().await?, Instant::now());
            for size in frame.chunks(SEGMENT).map(<[u8]>::len).collect::<Vec<_>>() {
                sent_at = self.shared.peek().transmit(self.host, size);
                // The timers of tokio have a resolution of one millisecond.
                if sent_at > Instant::now() + Duration::from_millis(2) {
                    sleep_until(sent_at - Duration::from_millis(1)).await;
                    let arrival = sent_at + self.shared.peek().delay(self.host, self.peer);
                    let _ = sender.send((arrival, None)).await;
                }
            }
            let arrival = sent_at + self.shared.peek().delay(self.host, self.peer);
            // Fails if the other end is closed, which the other direction reports.
            let _ = sender.send((arrival, Some(frame))).await;
        }
    }

    async fn receive(
        &self,
        mut receiver: mpsc::Receiver<Part>,
        incoming: Incoming,
    ) -> io::Result<Infallible> {
        loop {
            let next = receiver.recv().await;
            if let Some((arrival, _)) = next.as_ref().filter(|(at, _)| *at > Instant::now()) {
                sleep_until(*arrival).await;
            }
            let size = next.as_ref().and_then(|(_, frame)| frame.as_ref()).map_or(0, Bytes::len);
            while !self.shared.peek().passes(self.peer, self.host, size) {
                sleep(2 * RETRANSMIT_DELAY).await;
            }
            let (_, Some(mut frame)) = next.ok_or(io::ErrorKind::ConnectionReset)? else {
                incoming.pass(Signal::Progress).await;
                continue;
            };
            let read_time = self.shared.peek().faults(self.host).read_time;
            if !read_time.is_zero() {
                sleep(read_time * u32::try_from(size).unwrap_or(u32::MAX)).await;
            }
            self.shared.peek().machine(self.host).received += size;
            if let Some(running) = &mut self.shared.peek().machine(self.host).running {
                running.garble(&mut frame);
            }
            incoming.pass(Signal::Frame(frame)).await;
        }
    }
}
