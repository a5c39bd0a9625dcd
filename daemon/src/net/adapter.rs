//! [`Net`] as the network adapter of the stack. It adds addresses, admission, counters and logs to
//! the calls of the transport.

use std::time::Duration;

use totem::seal::{Opened, SealError};
use totem::transport::Origin;
use totem::{Attempt, Destination, Instant, NodeId, NodeSet};

use super::cipher::Quick;
use super::receive::Sealed;
use super::{Net, Row};
use crate::stack::effect::LinkReport;
use crate::stack::{Adapter, KeyDatagram, SealedPacket};

#[doc(hidden)]
impl Adapter for Net {
    type Cipher = Quick;

    #[inline]
    fn transport(&mut self) -> &mut totem::Transport<Quick> {
        &mut self.transport
    }

    #[inline]
    fn next_datagram(&mut self, now: Instant) -> Option<SealedPacket> {
        loop {
            let Sealed { source, bytes } = self.arrived.pop_front()?;
            let ((link, port), address) = (self.port, source.map(|source| source.ip()));
            if let Some(datagram) = KeyDatagram::decode(&bytes) {
                self.note_key_datagram(datagram, source);
            } else if self.admits(now, &bytes, address) {
                self.follow_cluster_id(&bytes, address);
                let origin = Origin::Direct { link, port, source: address };
                return Some(SealedPacket { origin, source, bytes });
            }
        }
    }

    #[inline]
    fn decrypt(&mut self, now: Instant, packet: SealedPacket) -> Result<Opened, SealError> {
        let SealedPacket { origin, source, bytes } = packet;
        let (size, key) = (bytes.len(), self.keys().current().id());
        let (transport, mut outgoing) = self.split();
        let opened = transport.open(now, origin, bytes, &mut outgoing);
        self.note_key(key);
        match &opened {
            Ok(opened) => {
                if let Origin::Direct { link, .. } = origin {
                    self.locate(link, opened.from, source);
                    self.admission.accept(now, opened.from, &opened.bytes);
                }
            }
            Err(error) => {
                self.note_unknown_key(*error, source);
                self.refuse(now, source, size, *error);
            }
        }
        opened
    }

    #[inline]
    fn send_packet(&mut self, to: Destination, packet: &[u8], attempt: Attempt) {
        self.send_marked(to, packet, attempt);
    }

    fn run_timers(&mut self, now: Instant) -> bool {
        self.update_paths(now);
        self.take_judged()
    }

    fn set_members(&mut self, members: &NodeSet) {
        Net::set_members(self, members);
    }

    fn retire_key(&mut self, members: &NodeSet) {
        Net::retire_key(self, members);
    }

    /// Has the numbers of the configured links, and the MTU of whole IP packets.
    fn link_reports(&mut self) -> Vec<LinkReport> {
        let report = |row: Row| LinkReport {
            link: u8::try_from(row.link).unwrap_or(u8::MAX),
            carries: row.carries,
            way: row.way,
            via: row.via,
            earlier: Duration::ZERO,
        };
        self.rows().map(report).collect()
    }

    #[inline]
    fn on_received(&mut self, link: usize, from: NodeId, packet: &[u8]) {
        self.count_received(link, from, packet);
    }
}
