//! The network adapter of a simulated node: the transport of the daemon, with one link, on sockets
//! that address nodes by their ids.

use bytes::{Bytes, BytesMut};
use daemon::stack::{Adapter, Config, SealedPacket};
use totem::links::{LinkSet, Links};
use totem::paths::{Paths, Port};
use totem::seal::cipher::Portable;
use totem::seal::{ClusterKey, Opened, Seal, SealError, epoch};
use totem::transport::{Network, Origin, Target};
use totem::{Attempt, Destination, Instant, NodeId, NodeSet, Transport};

/// An encrypted packet.
#[derive(Clone)]
pub(super) struct Datagram {
    /// `None` for all other nodes.
    pub(super) to: Option<NodeId>,
    port: Port,
    pub(super) bytes: Bytes,
}

struct Sockets {
    outgoing: Vec<Datagram>,
    random: fastrand::Rng,
}

impl Network for Sockets {
    fn multicast(&mut self, _links: LinkSet, write: impl FnOnce(&mut BytesMut)) {
        let mut bytes = BytesMut::new();
        write(&mut bytes);
        self.outgoing.push(Datagram { to: None, port: Port::Data, bytes: bytes.freeze() });
    }

    fn unicast(&mut self, _link: usize, to: Target, datagram: &[u8]) {
        let (node, port) = match to {
            Target::Node(node, port) => (node, port),
            Target::Address(node, _) => (node, Port::Token),
        };
        let bytes = Bytes::copy_from_slice(datagram);
        self.outgoing.push(Datagram { to: Some(node), port, bytes });
    }

    fn random(&mut self, _now: Instant) -> [u8; epoch::RENEWAL] {
        std::array::from_fn(|_| self.random.u8(..))
    }
}

pub(super) struct SimulatedAdapter {
    pub(super) me: NodeId,
    /// The datagram that is read next.
    pub(super) arrived: Option<Datagram>,
    /// A node that has left the cluster probes no paths.
    pub(super) has_left: bool,
    transport: Transport,
    sockets: Sockets,
    /// The voters at the start, and all nodes that have sent a packet since then.
    peers: NodeSet,
}

impl SimulatedAdapter {
    pub(super) fn new(me: NodeId, config: &Config, boot: u64, seed: u64) -> Self {
        let mut random = fastrand::Rng::with_seed(seed);
        let peers: NodeSet = config.nodes.iter().map(|node| node.id).collect();
        let mut paths = Paths::new(me, random.u64(..), config.ring.limits().packet);
        paths.set_nodes(&peers);
        let key = ClusterKey::new(super::CLUSTER.as_bytes()).expect("the name is not empty");
        let seal = Seal::new(key, config.cluster_id.into(), me, boot);
        let transport = Transport::new(Links::new(paths), seal);
        let sockets = Sockets { outgoing: Vec::new(), random };
        Self { me, arrived: None, has_left: false, transport, sockets, peers }
    }

    /// Removes the datagrams that were sent.
    pub(super) fn take_outgoing(&mut self) -> Vec<Datagram> {
        std::mem::take(&mut self.sockets.outgoing)
    }

    /// The epoch for a restart that another node has requested.
    pub(super) fn epoch_above(&mut self, above: u64) -> u64 {
        epoch::next(above, self.sockets.random.u32(..)).expect("simulated epochs are small")
    }
}

impl Adapter for SimulatedAdapter {
    type Cipher = Portable;

    fn transport(&mut self) -> &mut Transport {
        &mut self.transport
    }

    fn next_datagram(&mut self, _now: Instant) -> Option<SealedPacket> {
        let Datagram { port, bytes, .. } = self.arrived.take()?;
        let origin = Origin::Direct { link: 0, port, source: None };
        Some(SealedPacket { origin, source: None, bytes: BytesMut::from(&bytes[..]) })
    }

    fn decrypt(&mut self, now: Instant, packet: SealedPacket) -> Result<Opened, SealError> {
        let opened = self.transport.open(now, packet.origin, packet.bytes, &mut self.sockets)?;
        // The daemon learns the address of an unknown sender, too.
        if self.peers.insert(opened.from) {
            self.transport.links.set_nodes(0, &self.peers);
        }
        Ok(opened)
    }

    fn send_packet(&mut self, to: Destination, packet: &[u8], attempt: Attempt) {
        self.transport.send(to, packet, attempt, &mut self.sockets);
    }

    fn run_timers(&mut self, now: Instant) -> bool {
        let has_changed = self.transport.links.tick(now);
        while self.transport.poll(&mut self.sockets).is_some() {}
        has_changed
    }

    fn has_paths(&self) -> bool {
        !self.has_left
    }
}
