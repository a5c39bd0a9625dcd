//! Path to a single peer, and its evaluation after each probe round.
//!
//! One round decides how packets are sent to the peer. Reports to the operator require further
//! rounds.

use super::address_change::AddressChange;
use super::diagnosis::{Faults, Findings};
use super::fallback::FallbackPort;
use super::fragments::Fragments;
use super::mtu::PathMtu;
use super::quality::Quality;
use super::{GOOD_ROUNDS, Port, SILENT_ROUNDS};
use crate::instant::Instant;

/// Unicast probes of a peer that count as much as a copied frame. A single one may only mean that
/// the answer to its multicast probe was late.
pub(super) const COPIES_PROVE_LOSS: u32 = 4;

#[derive(Debug)]
pub(super) struct Peer {
    /// Rounds until support for packets of kind 7 expires. The node may have restarted.
    pub(super) kind7_rounds: u32,
    /// Answers in this round to the multicast probe and the unicast probe.
    pub(super) got_multicast: bool,
    pub(super) got_unicast: bool,
    /// The first small unicast probe was answered.
    pub(super) first_try: bool,
    pub(super) answers: bool,
    pub(super) since: Instant,
    pub(super) outages: u32,
    pub(super) silent_rounds: u32,
    /// Rounds since the last packet from the peer.
    pub(super) quiet_rounds: u32,
    /// First packet after a silence.
    pub(super) resumed_at: Instant,
    pub(super) good_rounds: u32,
    pub(super) copies: bool,
    pub(super) faults: Faults,
    /// Packets that arrived by unicast because multicast was lost, counted up to
    /// [`COPIES_PROVE_LOSS`].
    pub(super) copied: u32,
    /// Multicast from the peer has arrived since the last round.
    pub(super) got_inbound_multicast: bool,
    pub(super) quality: Quality,
    pub(super) fallback: FallbackPort,
    pub(super) mtu: PathMtu,
    pub(super) fragments: Fragments,
    pub(super) address_change: Option<AddressChange>,
}

impl Peer {
    pub(super) const fn new(largest: usize, first: u32) -> Self {
        Self {
            kind7_rounds: 0,
            got_multicast: false,
            got_unicast: false,
            first_try: false,
            answers: false,
            since: Instant::ORIGIN,
            outages: 0,
            silent_rounds: 0,
            quiet_rounds: SILENT_ROUNDS,
            resumed_at: Instant::ORIGIN,
            good_rounds: 0,
            copies: false,
            faults: Faults::new(),
            copied: 0,
            got_inbound_multicast: false,
            quality: Quality::new(),
            fallback: FallbackPort::new(),
            mtu: PathMtu::new(largest),
            fragments: Fragments::new(first),
            address_change: None,
        }
    }

    /// Ends a round and decides how packets are sent to the peer. Returns the results, and whether
    /// the path MTU was measured.
    pub(super) fn end_round(&mut self, now: Instant) -> (Findings, bool) {
        self.quiet_rounds = self.quiet_rounds.saturating_add(1);
        let got_unicast = self.got_unicast || self.fallback.answered;
        let before = core::mem::replace(&mut self.answers, self.got_multicast || got_unicast);
        if self.answers != before {
            self.since = now;
            self.outages = self.outages.saturating_add(before.into());
        }
        self.silent_rounds = if self.answers { 0 } else { self.silent_rounds.saturating_add(1) };
        let reached = got_unicast || !self.fallback.is_probed();
        let changed = self.fallback.end_round(self.got_multicast, self.got_unicast);
        if self.got_multicast {
            self.good_rounds = self.good_rounds.saturating_add(1);
            self.copies &= self.good_rounds < GOOD_ROUNDS;
        } else if got_unicast {
            (self.good_rounds, self.copies) = (0, true);
        }
        let got_inbound_multicast = core::mem::take(&mut self.got_inbound_multicast);
        let copied = self.copied >= COPIES_PROVE_LOSS;
        if copied || got_inbound_multicast {
            self.copied = 0;
        }
        let measured = reached && self.answers && !changed;
        let found = Findings {
            multicast_lost: !self.got_multicast,
            inbound_multicast_lost: (copied != got_inbound_multicast).then_some(copied),
            token_port_closed: self.fallback.token_port_closed,
            unicast_lost: self.fallback.unicast_lost,
            mtu: if measured { self.mtu.end_round() } else { None },
            first_try: self.first_try,
        };
        (found, measured)
    }

    pub(super) const fn mtu(&self) -> usize {
        self.mtu.get()
    }

    /// Whether a plain packet of this size must be fragmented. A peer without support for fragments
    /// gets the whole packet and relies on IP fragmentation.
    pub(super) const fn needs_fragments(&self, size: usize, largest: usize) -> bool {
        let supported = self.kind7_rounds > 0 || self.mtu() < largest;
        supported && self.mtu() < size
    }

    pub(super) const fn port(&self) -> Port {
        if self.fallback.token_port_closed { Port::Data } else { Port::Token }
    }

    pub(super) fn is_answered(&self) -> bool {
        self.got_multicast
            && (self.got_unicast || !self.fallback.is_probed())
            && self.mtu.probes().is_empty()
            && !self.address_change.as_ref().is_some_and(AddressChange::is_undecided)
    }
}
