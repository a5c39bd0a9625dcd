//! The transport and the cipher of the daemon, with one link, on queues instead of sockets.

use std::collections::VecDeque;

use bytes::BytesMut;
use daemon::net::cipher::Quick;
use daemon::stack::{Adapter, Config, SealedPacket};
use totem::links::{LinkSet, Links};
use totem::paths::{Paths, Port};
use totem::seal::{ClusterKey, Opened, Seal, SealError, epoch};
use totem::transport::{Network, Origin, Target};
use totem::{Attempt, Destination, Instant, NodeId, Transport};

/// An encrypted packet.
pub(super) struct Datagram {
    /// `None` for all other nodes.
    pub(super) to: Option<NodeId>,
    port: Port,
    bytes: BytesMut,
}

#[derive(Default)]
struct Outgoing(VecDeque<Datagram>);

impl Network for Outgoing {
    fn multicast(&mut self, _links: LinkSet, write: impl FnOnce(&mut BytesMut)) {
        let mut bytes = BytesMut::new();
        write(&mut bytes);
        self.0.push_back(Datagram { to: None, port: Port::Data, bytes });
    }

    fn unicast(&mut self, _link: usize, to: Target, datagram: &[u8]) {
        let (node, port) = match to {
            Target::Node(node, port) => (node, port),
            Target::Address(node, _) => (node, Port::Token),
        };
        self.0.push_back(Datagram { to: Some(node), port, bytes: datagram.into() });
    }

    fn random(&mut self, _now: Instant) -> [u8; epoch::RENEWAL] {
        [1; epoch::RENEWAL]
    }
}

pub(crate) struct MemoryAdapter {
    transport: Transport<Quick>,
    incoming: VecDeque<SealedPacket>,
    outgoing: Outgoing,
}

impl MemoryAdapter {
    pub(super) fn new(me: NodeId, config: &Config) -> Self {
        let mut paths = Paths::new(me, me.get().into(), config.ring.limits().packet);
        paths.set_nodes(&config.nodes.iter().map(|node| node.id).collect());
        let key = ClusterKey::new(b"bench").expect("not empty");
        let seal = Seal::with_cipher(key, config.cluster_id.into(), me, 1);
        let transport = Transport::new(Links::new(paths), seal);
        Self { transport, incoming: VecDeque::new(), outgoing: Outgoing::default() }
    }

    pub(super) fn next_outgoing(&mut self) -> Option<Datagram> {
        self.outgoing.0.pop_front()
    }

    /// Queues a copy of the datagram, as a socket does.
    pub(super) fn receive(&mut self, datagram: &Datagram) {
        let origin = Origin::Direct { link: 0, port: datagram.port, source: None };
        self.incoming.push_back(SealedPacket {
            origin,
            source: None,
            bytes: datagram.bytes.clone(),
        });
    }

    pub(super) fn has_incoming(&self) -> bool {
        !self.incoming.is_empty()
    }
}

impl Adapter for MemoryAdapter {
    type Cipher = Quick;

    fn transport(&mut self) -> &mut Transport<Quick> {
        &mut self.transport
    }

    fn next_datagram(&mut self, _now: Instant) -> Option<SealedPacket> {
        self.incoming.pop_front()
    }

    fn decrypt(&mut self, now: Instant, packet: SealedPacket) -> Result<Opened, SealError> {
        self.transport.open(now, packet.origin, packet.bytes, &mut self.outgoing)
    }

    fn send_packet(&mut self, to: Destination, packet: &[u8], attempt: Attempt) {
        self.transport.send(to, packet, attempt, &mut self.outgoing);
    }

    fn run_timers(&mut self, now: Instant) -> bool {
        let has_changed = self.transport.links.tick(now);
        while self.transport.poll(&mut self.outgoing).is_some() {}
        has_changed
    }
}
