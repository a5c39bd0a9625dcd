//! Detects that a node has moved to another IP address.
//!
//! A packet from another address proves nothing, because it may be recorded and replayed. The new
//! address is used only if the node answers an unpredictable probe there, and no longer answers at
//! the old one.

use alloc::vec::Vec;
use core::net::IpAddr;

use bytes::Bytes;

use super::{Action, NONCE_MARK, NONCE_MASK, Paths};
use crate::ids::NodeId;
use crate::wire::{Packet, Signal};

/// Rounds until the same source address is tried again.
const BACKOFF_ROUNDS: u32 = 10;

/// A possible new address of a node.
#[derive(Debug)]
pub(super) struct AddressChange {
    to: IpAddr,
    new_probe: u64,
    old_probe: u64,
    /// Number of probes sent to both addresses.
    pub(super) probes: u32,
    answers_new: bool,
    answers_old: bool,
    /// Remaining rounds with the old address; zero while the decision is open.
    backoff: u32,
    /// The address comes from name resolution. No packet has arrived from it.
    guessed: bool,
}

impl AddressChange {
    pub(super) const fn new(to: IpAddr, new: u64, old: u64, guessed: bool) -> Self {
        Self {
            to,
            new_probe: new,
            old_probe: old,
            probes: 0,
            answers_new: false,
            answers_old: false,
            backoff: 0,
            guessed,
        }
    }

    /// Whether `at` should be tried instead. A resolved address never replaces the source address
    /// of a packet. It is tried again after each lookup, since the node may not have listened there
    /// yet. Lookups have their own backoff.
    pub(super) fn is_replaced_by(&self, at: IpAddr, guessed: bool) -> bool {
        if self.to == at { self.guessed && !self.is_undecided() } else { self.guessed || !guessed }
    }

    pub(super) const fn to(&self) -> IpAddr {
        self.to
    }

    pub(super) const fn new_nonce(&self) -> u64 {
        self.new_probe
    }

    pub(super) const fn old_nonce(&self) -> u64 {
        self.old_probe
    }

    /// Whether the node is still being probed.
    pub(super) const fn is_undecided(&self) -> bool {
        self.backoff == 0
    }

    pub(super) fn is_about(&self, address: IpAddr) -> bool {
        self.to == address
    }

    pub(super) fn answered(&mut self, nonce: u64, source: Option<IpAddr>) {
        self.answers_new |= nonce == self.new_probe && source == Some(self.to);
        self.answers_old |= nonce == self.old_probe;
    }

    /// Whether the next packet from the address starts a new attempt.
    pub(super) const fn is_over(&self) -> bool {
        self.backoff == 1
    }

    /// Ends a probe round. Returns the new address if the node has moved.
    pub(super) fn end_round(&mut self, tries: u32) -> Option<IpAddr> {
        match self.backoff {
            0 if self.probes < tries => {}
            0 if self.answers_new && !self.answers_old => return Some(self.to),
            0 => self.backoff = BACKOFF_ROUNDS,
            _ => self.backoff -= 1,
        }
        None
    }
}

impl Paths {
    /// Called when an authenticated packet arrives from an unexpected address. The ring ignores the
    /// node until probes show where it answers.
    pub fn note_source_address(&mut self, node: NodeId, at: IpAddr) {
        self.try_address(node, at, false);
    }

    /// Called when the name of a silent node resolves to another address.
    pub fn note_resolved_address(&mut self, node: NodeId, at: IpAddr) {
        self.try_address(node, at, true);
    }

    /// Called when this node has moved to another address. The possible addresses of other nodes
    /// are tried again, since this node could send no probes while it had no address.
    pub fn note_own_move(&mut self) {
        let trials = self.peers.iter_mut();
        let trials = trials.filter_map(|(&node, peer)| Some((node, peer.address_change.take()?)));
        for (node, trial) in trials.collect::<Vec<_>>() {
            self.try_address(node, trial.to, trial.guessed);
        }
    }

    fn try_address(&mut self, node: NodeId, at: IpAddr, guessed: bool) {
        let (new, old) = (self.nonce(), self.nonce());
        let Some(peer) = self.peers.get_mut(&node) else { return };
        if peer.address_change.as_ref().is_none_or(|change| change.is_replaced_by(at, guessed)) {
            peer.address_change = Some(AddressChange::new(at, new, old, guessed));
            self.probe_early = true;
        }
    }

    /// Whether the ring gets this packet. Packets from the new address are withheld until the
    /// decision. Packets from the old one are accepted, because the other address may be forged.
    pub(super) fn accepts_from(
        &mut self,
        from: NodeId,
        source: Option<IpAddr>,
        packet: &Bytes,
    ) -> bool {
        let change = self.peers.get(&from).and_then(|peer| peer.address_change.as_ref());
        let Some(change) = change else { return true };
        let passes = !change.is_undecided();
        let Some(source) = source else { return passes };
        if !change.is_about(source) {
            return true;
        }
        // If both nodes have moved, neither has the new address of the other. So the answer goes to
        // the source of the probe. This applies only to probes of this module, since those of the
        // ring may request more than an echo.
        if let Ok(Packet::Signal(Signal::Probe(nonce))) = Packet::decode(packet)
            && nonce & NONCE_MASK == NONCE_MARK
        {
            let answer = Packet::Signal(Signal::Answer(nonce)).encode();
            self.actions.push_back(Action::ProbeAt(from, source, answer));
        }
        passes
    }
}
