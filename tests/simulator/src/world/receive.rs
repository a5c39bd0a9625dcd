//! Passes received packets through the transport of a node to its stack, and checks that only
//! genuine packets are accepted, each once.

use bytes::{Bytes, BytesMut};
use daemon::stack::{Inbound, SealedPacket};
use totem::seal::SealError;
use totem::transport::Origin;
use totem::{Input, NodeId, paths};

use super::World;
use super::apply::describe;
use crate::check::Breach;
use crate::encryption::Datagram;
use crate::network::{Port, Socket};
use crate::node::links::Decryption;
use crate::releases::as_unsupported;

impl World {
    /// A running daemon reads a packet.
    pub(super) fn receive(&mut self, to: usize, socket: Socket, parcel: &Datagram) {
        if !self.nodes[to].is_up() {
            return;
        }
        if !self.nodes[to].is_encrypted() {
            let from = self.nodes[parcel.from].id();
            if self.survives(to, from, &parcel.bytes) {
                self.pass_to_stack(to, from, parcel.bytes.clone());
            }
            return;
        }
        let port = if socket.port == Port::Data { paths::Port::Data } else { paths::Port::Token };
        let origin = Origin::Direct { link: socket.link, port, source: parcel.source };
        let bytes = BytesMut::from(&parcel.bytes[..]);
        self.nodes[to].sockets.arrived = Some(SealedPacket { origin, source: None, bytes });
        self.read_datagram(to, parcel);
    }

    /// Processes the datagram that has arrived, and the relayed packets in it.
    fn read_datagram(&mut self, to: usize, parcel: &Datagram) {
        let (mut accepted, mut passed) = (0_usize, 0_usize);
        loop {
            let inbound = self.nodes[to].next_packet(self.now);
            self.post(to);
            for decryption in core::mem::take(&mut self.nodes[to].sockets.decryptions) {
                if !self.check_decryption(to, parcel, &decryption) {
                    return;
                }
                accepted += usize::from(decryption.result.is_ok());
            }
            match inbound {
                Some(Inbound::Packet { from, bytes }) => {
                    passed += 1;
                    self.pass_to_stack(to, from, bytes);
                }
                Some(Inbound::Outdated(above)) => self.restart_above(to, above),
                None => break,
            }
        }
        // The transport may have to answer or forward the other packets.
        if accepted > passed {
            self.settle(to);
        }
    }

    /// Traces a plain packet. Returns `false` if it triggers a crash of its receiver.
    fn survives(&mut self, to: usize, from: NodeId, bytes: &Bytes) -> bool {
        self.trace.fine(self.now, Some(to), || describe("from", from, bytes));
        self.triggers.is_empty() || !self.fires_on_receipt(to, bytes)
    }

    fn pass_to_stack(&mut self, to: usize, from: NodeId, bytes: Bytes) {
        let releases = &self.plan.releases;
        let is_sender =
            |node: &usize| self.nodes[*node].id() == from && releases.refuses(to, *node);
        let is_refused = releases.unsupported.iter().any(is_sender);
        let bytes = if is_refused { as_unsupported(bytes) } else { bytes };
        self.handle(to, Input::Packet { from, bytes });
    }

    /// Checks and traces a packet that has arrived in `parcel`. Returns `false` after a violation,
    /// and if the packet triggers a crash of its receiver.
    fn check_decryption(&mut self, to: usize, parcel: &Datagram, decryption: &Decryption) -> bool {
        let violation = match &decryption.result {
            Ok(_) | Err(SealError::Challenge { .. } | SealError::RestartRequested { .. })
                if !parcel.genuine =>
            {
                "a forged packet was accepted"
            }
            Ok(_) if decryption.is_repeated => "a packet was accepted twice",
            Ok(opened) if decryption.origin == Origin::Relayed => {
                self.figures.count("relayed packet");
                let text = || describe("relayed from", opened.from, &opened.bytes);
                self.trace.fine(self.now, Some(to), text);
                return true;
            }
            Ok(opened) => return self.survives(to, opened.from, &opened.bytes),
            Err(_) => return true,
        };
        let breach = Breach { nodes: vec![to, parcel.from], ..Breach::default() };
        self.fail("sealing", &breach, violation);
        false
    }
}
