//! The network adapter of a shell: its transport and its sockets, real or simulated.

use core::net::SocketAddr;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use totem::links::MAX_LINKS;
use totem::seal::cipher::Cipher;
use totem::seal::{Opened, SealError};
use totem::transport::Origin;
use totem::{Attempt, Destination, Instant, NodeId, NodeSet, Transport};

use crate::effect::LinkReport;

/// An encrypted packet that has arrived.
#[derive(Debug)]
pub struct SealedPacket {
    pub origin: Origin,
    /// Source address and port of a datagram, if the shell has them.
    pub source: Option<SocketAddr>,
    pub bytes: BytesMut,
}

/// Result of [`Adapter::next_packet`].
#[derive(Debug)]
pub enum Inbound {
    /// A plain packet for the stack.
    Packet { from: NodeId, bytes: Bytes },
    /// Another node rejects the packets of this one, which must restart with an epoch above this.
    Outdated(u64),
}

/// A transport and its sockets. An implementation adds only what its shell alone has, such as
/// addresses, counters, logs or checks.
pub trait Adapter {
    type Cipher: Cipher;

    fn transport(&mut self) -> &mut Transport<Self::Cipher>;

    /// Removes the next datagram that the sockets have received.
    fn next_datagram(&mut self, now: Instant) -> Option<SealedPacket>;

    /// Calls [`Transport::open`] with the sockets.
    ///
    /// # Errors
    /// Those of that call.
    fn decrypt(&mut self, now: Instant, packet: SealedPacket) -> Result<Opened, SealError>;

    /// Calls [`Transport::send`] with the sockets. Frames may be collected until
    /// [`Adapter::run_timers`].
    fn send_packet(&mut self, to: Destination, packet: &[u8], attempt: Attempt);

    /// Calls [`totem::links::Links::tick`], and [`Transport::poll`] with the sockets until it is
    /// done. Returns whether the status of a link may have changed.
    fn run_timers(&mut self, now: Instant) -> bool;

    /// Whether paths are probed and packets relayed. Otherwise the transport only encrypts.
    fn has_paths(&self) -> bool {
        true
    }

    /// Sets the members of the current ring.
    fn set_members(&mut self, members: &NodeSet) {
        self.transport().seal.set_members(members);
    }

    /// Deletes the previous key if all `members` encrypt with the new one.
    fn retire_key(&mut self, members: &NodeSet) {
        self.transport().seal.retire(members);
    }

    /// Status of the paths on all links.
    fn link_reports(&mut self) -> Vec<LinkReport> {
        let (links, mut reports) = (&self.transport().links, Vec::new());
        for (link, at) in (0_u8..).zip(0..MAX_LINKS) {
            reports.extend(links.status(at).map(|way| LinkReport {
                link,
                carries: links.carries(at),
                way,
                via: links.via(way.node),
                earlier: Duration::ZERO,
            }));
        }
        reports
    }

    /// Called for each packet for the stack that has arrived directly over a link.
    fn on_received(&mut self, _link: usize, _from: NodeId, _packet: &[u8]) {}

    /// Passes received datagrams through the transport until one has a result for the stack.
    /// Rejected packets are dropped. Implementations keep this method as it is.
    #[inline]
    fn next_packet(&mut self, now: Instant) -> Option<Inbound> {
        loop {
            let packet = match self.transport().next_relayed() {
                Some(bytes) => SealedPacket { origin: Origin::Relayed, source: None, bytes },
                None => self.next_datagram(now)?,
            };
            let origin = packet.origin;
            match self.decrypt(now, packet) {
                Ok(Opened { from, bytes, .. }) if !self.has_paths() => {
                    return Some(Inbound::Packet { from, bytes });
                }
                Ok(opened) => {
                    let from = opened.from;
                    if let Some(bytes) = self.transport().receive(now, origin, opened) {
                        if let Origin::Direct { link, .. } = origin {
                            self.on_received(link, from, &bytes);
                        }
                        return Some(Inbound::Packet { from, bytes });
                    }
                }
                Err(SealError::RestartRequested { above, .. }) => {
                    return Some(Inbound::Outdated(above));
                }
                Err(_) => {}
            }
        }
    }
}
