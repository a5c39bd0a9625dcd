//! Passes received packets through the transport of a node to its stack, and checks that only
//! genuine packets are accepted, each once.

use bytes::{Bytes, BytesMut};
use totem::seal::{Opened, SealError};
use totem::transport::Origin;
use totem::{Input, NodeId, paths, planted};

use super::World;
use super::apply::describe;
use crate::check::Breach;
use crate::encryption::Datagram;
use crate::network::{Port, Socket};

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
        let opened = self.open(to, origin, BytesMut::from(&parcel.bytes[..]), parcel);
        let Some(opened) = opened.filter(|it| self.survives(to, it.from, &it.bytes)) else {
            return;
        };
        let from = opened.from;
        let bytes = self.nodes[to].receive(self.now, origin, opened);
        self.read_relayed(to, parcel);
        match bytes {
            Some(bytes) => self.pass_to_stack(to, from, bytes),
            None => self.settle(to),
        }
    }

    /// Traces a plain packet. Returns `false` if it triggers a crash of its receiver.
    fn survives(&mut self, to: usize, from: NodeId, bytes: &Bytes) -> bool {
        self.trace.fine(self.now, Some(to), || describe("from", from, bytes));
        self.triggers.is_empty() || !self.fires_on_receipt(to, bytes)
    }

    fn pass_to_stack(&mut self, to: usize, from: NodeId, bytes: Bytes) {
        if let Some(bytes) = self.heard(to, from, bytes) {
            self.handle(to, Input::Packet { from, bytes });
        }
    }

    /// Processes the relayed packets that have arrived with this one.
    fn read_relayed(&mut self, to: usize, parcel: &Datagram) {
        while let Some(packet) = self.nodes[to].next_relayed() {
            let Some(mut opened) = self.open(to, Origin::Relayed, packet, parcel) else { continue };
            self.figures.count("relayed packet");
            planted!(self.plan.plant, RelayTakenForSender => {
                opened.from = self.nodes[parcel.from].id();
            });
            let from = opened.from;
            self.trace.fine(self.now, Some(to), || describe("relayed from", from, &opened.bytes));
            if let Some(bytes) = self.nodes[to].receive(self.now, Origin::Relayed, opened) {
                self.handle(to, Input::Packet { from, bytes });
            }
        }
    }

    /// Decrypts a packet that has arrived in `parcel`.
    fn open(
        &mut self,
        to: usize,
        origin: Origin,
        packet: BytesMut,
        parcel: &Datagram,
    ) -> Option<Opened> {
        let (opened, is_repeated) = self.nodes[to].open(self.now, origin, packet)?;
        // Release 0.1.0 does not reply to rejected packets.
        if self.plan.old_nodes.contains(&to) {
            self.nodes[to].sockets.outgoing.clear();
        }
        self.post(to);
        let violation = match opened {
            Ok(_) | Err(SealError::Challenge { .. } | SealError::RestartRequested { .. })
                if !parcel.genuine =>
            {
                "a forged packet was accepted"
            }
            Ok(_) if is_repeated => "a packet was accepted twice",
            Ok(opened) => return Some(opened),
            Err(SealError::RestartRequested { above, .. }) => {
                self.restart_above(to, above);
                return None;
            }
            Err(_) => return None,
        };
        let breach = Breach { nodes: vec![to, parcel.from], ..Breach::default() };
        self.fail("sealing", &breach, violation);
        None
    }
}
