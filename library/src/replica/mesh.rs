//! The direct connections of one replica: a task for each peer, which connects again with a
//! backoff. The protocol decides which peers there are.

use std::collections::BTreeMap;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, Sleep, sleep, sleep_until};
use tracing::{debug, info, warn};

use super::Place;
use crate::group::{LEASES, short_name};
use crate::host::Host;
use crate::host::pipe::{Ends, Incoming, Outbox, Signal, queue};
use crate::overview::Overview;
use crate::replication::wire::Ticket;
use crate::replication::{Action, Core, Input, State, announcement};

/// Number of frames that wait for the replica. Further ones wait in the sockets.
const QUEUE: usize = 256;

/// The time between two attempts to connect doubles from the first value to the second. That is
/// shorter than the time after which a follower without a sequencer returns all to the ring.
const MIN_DELAY: Duration = Duration::from_millis(10);
const MAX_DELAY: Duration = Duration::from_millis(500);

/// A connection that cannot be opened is logged after this time.
const LOG_DELAY: Duration = Duration::from_secs(4);

/// Time that a deferred frame waits for the next one. Watches on idle nodes are this much later.
/// With 2 ms, the syncs of the third node made a write 5 % slower on a shared disk.
const DEFER_DELAY: Duration = Duration::from_millis(5);

/// On a node with more replicas, the maps and machines share one TCP connection to each peer. Up to
/// here that would save little, and a lost packet delays only one of them.
const MAX_SEPARATE: usize = 8;

struct Peer {
    /// Identifies the signals of the task.
    number: u64,
    /// `None` without an open connection.
    outbox: Option<Outbox>,
    deferred: Vec<Bytes>,
    /// The task ends when this is dropped.
    _task: oneshot::Sender<()>,
}

pub(super) struct Mesh {
    host: Arc<dyn Host>,
    overview: Arc<Overview>,
    node: u32,
    group: String,
    /// The last announcement, and whether the last attempt to open the port has failed.
    ticket: Option<Ticket>,
    is_port_closed: bool,
    peers: BTreeMap<u32, Peer>,
    /// The number of the last task, and a sender for the next one.
    incoming: Incoming,
    signals: mpsc::Receiver<(u64, Signal)>,
    /// A signal that [`Mesh::ready`] has taken from the queue.
    first: Option<(u64, Signal)>,
    /// Expires when the deferred frames are due.
    timer: Option<Pin<Box<Sleep>>>,
}

impl Mesh {
    pub(super) fn new(place: &Place) -> Self {
        let (sender, signals) = mpsc::channel(QUEUE);
        Self {
            host: Arc::clone(&place.host),
            overview: Arc::clone(&place.overview),
            node: place.node,
            group: place.group.clone(),
            ticket: None,
            is_port_closed: false,
            peers: BTreeMap::new(),
            incoming: Incoming { number: 0, signals: sender },
            signals,
            first: None,
            timer: None,
        }
    }

    /// Waits until [`Mesh::receive`] has work. Cancel safe.
    pub(super) async fn ready(&mut self) {
        if self.first.is_some() {
            return;
        }
        let is_deferring = self.timer.is_some();
        tokio::select! {
            biased;
            signal = self.signals.recv() => self.first = signal,
            () = async { if let Some(timer) = &mut self.timer { timer.await } },
                if is_deferring => {}
        }
    }

    /// Passes the signals that have arrived to the replica, and sends the frames that are due.
    pub(super) fn receive<S: State>(&mut self, core: &mut Core<S>) {
        for _ in 0..=QUEUE {
            let next = self.first.take().or_else(|| self.signals.try_recv().ok());
            let Some((number, signal)) = next else { break };
            let Some((&node, peer)) = self.peers.iter_mut().find(|(_, it)| it.number == number)
            else {
                continue;
            };
            match signal {
                Signal::Opened(outbox) => {
                    (peer.outbox, peer.deferred) = (Some(outbox), Vec::new());
                    core.handle(Input::Connected(node));
                }
                Signal::Frame(frame) => core.handle(Input::Frame(node, frame)),
                Signal::Progress => core.handle(Input::Progress(node)),
                Signal::Closed => {
                    peer.outbox = None;
                    core.handle(Input::Disconnected(node));
                }
            }
        }
        if self.timer.take_if(|timer| timer.deadline() <= Instant::now()).is_some() {
            for node in self.peers.keys().copied().collect::<Vec<_>>() {
                self.send(node, None, core);
            }
        }
    }

    /// Executes a request of the replica. Returns a message for the ring.
    pub(super) fn execute<S: State>(
        &mut self,
        action: Action,
        core: &mut Core<S>,
    ) -> Option<Bytes> {
        match action {
            Action::Announce => return self.ticket().map(announcement),
            Action::Connect(node, tickets) => self.connect(node, *tickets),
            Action::Disconnect(node) => drop(self.peers.remove(&node)),
            Action::Send(node, frame) => self.send(node, Some(frame), core),
            Action::Defer(node, frame) => {
                self.peers.get_mut(&node)?.deferred.push(frame);
                self.timer.get_or_insert_with(|| Box::pin(sleep(DEFER_DELAY)));
            }
        }
        None
    }

    /// Sends the deferred frames for a node, and then this one.
    fn send<S: State>(&mut self, node: u32, frame: Option<Bytes>, core: &mut Core<S>) {
        let Some(Peer { outbox, deferred, .. }) = self.peers.get_mut(&node) else { return };
        let mut frames = deferred.drain(..).chain(frame);
        if outbox.take_if(|outbox| !frames.all(|frame| outbox.push(frame))).is_some() {
            warn!(
                group = self.group,
                node, "node {node} reads too slowly: it will have to catch up"
            );
            core.handle(Input::Overflow(node));
        }
    }

    /// Closes all connections.
    pub(super) fn close(&mut self) {
        self.peers.clear();
    }

    /// Makes the next announcement have a new key. Returns whether there was an announcement.
    pub(super) fn forget_ticket(&mut self) -> bool {
        self.ticket.take().is_some()
    }

    /// The ticket stays while the address does, so that the connections stay, too.
    fn ticket(&mut self) -> Option<Ticket> {
        let new = self.host.ticket();
        if !std::mem::replace(&mut self.is_port_closed, new.is_err())
            && let Err(why) = &new
        {
            warn!(group = self.group, "cannot open the transfer port, using the ring: {why}");
        }
        let new = new.ok()?;
        self.ticket.take_if(|old| old.address != new.address);
        Some(self.ticket.get_or_insert(new).clone())
    }

    fn connect(&mut self, node: u32, tickets: [Ticket; 2]) {
        let ([own, peer], (task, ended)) = (tickets, oneshot::channel());
        self.incoming.number += 1;
        let (number, deferred) = (self.incoming.number, Vec::new());
        self.peers.insert(node, Peer { number, outbox: None, deferred, _task: task });
        // The renewal of a lease must not wait behind the writes of maps.
        let may_share =
            self.overview.count() > MAX_SEPARATE && !short_name(&self.group).starts_with(LEASES);
        let connector = Connector {
            host: Arc::clone(&self.host),
            group: self.group.clone(),
            node,
            ends: Ends { own, peer, dials: self.node < node, may_share },
            incoming: self.incoming.clone(),
        };
        self.host.spawn(Box::pin(async move {
            tokio::select! {
                biased;
                _ = ended => {}
                () = connector.run() => {}
            }
        }));
    }
}

/// The task for one peer.
struct Connector {
    host: Arc<dyn Host>,
    group: String,
    node: u32,
    ends: Ends,
    incoming: Incoming,
}

impl Connector {
    async fn run(self) {
        let Self { host, group, node, ends, incoming } = self;
        let (mut delay, mut since, mut has_warned) = (MIN_DELAY, host.now(), false);
        loop {
            let start = host.now();
            match host.open_pipe(&ends).await {
                Ok(pipe) => {
                    if std::mem::take(&mut has_warned) {
                        info!(group, node, "connected with node {node} over TCP");
                    }
                    let (outbox, outgoing) = queue();
                    incoming.pass(Signal::Opened(outbox)).await;
                    let why = pipe(outgoing, incoming.clone()).await;
                    debug!(group, node, "the TCP connection with node {node} has ended: {why}");
                    incoming.pass(Signal::Closed).await;
                    (delay, since) = (MIN_DELAY, host.now());
                }
                Err(why) if !has_warned && host.now() >= since + LOG_DELAY => {
                    has_warned = true;
                    let address = if ends.dials { &ends.peer.address } else { &ends.own.address };
                    warn!(
                        group,
                        node,
                        "no TCP connection with node {node} on {address}: {why}. If that node is \
                         running, writes use the ring, which is slower: open the transfer_port"
                    );
                }
                Err(_) => {}
            }
            sleep_until(host.instant(start + delay)).await;
            delay = MAX_DELAY.min(2 * delay);
        }
    }
}
