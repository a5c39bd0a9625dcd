//! Decryption state of one sender. Created only after one of its packets was authenticated.

use alloc::vec::Vec;
use core::time::Duration;

use bytes::Bytes;

use super::cipher::Cipher;
use super::epoch::{self, EpochSignal, OwnEpochs};
use super::header::{self, Header};
use super::id_owner::Arrival;
use super::recent::RecentEpochs;
use super::replay::Window;
use super::{KeyId, SealError, TAG, decrypt};
use crate::ids::NodeId;
use crate::instant::Instant;
use crate::wire::Signal;

/// Minimum interval between two challenges to a sender whose packets are rejected.
const CHALLENGE_INTERVAL: Duration = Duration::from_millis(500);

/// Newest epoch of a sender.
#[derive(Debug)]
pub(super) struct Sender<C> {
    pub(super) boot: u64,
    /// One cipher per key that the sender has used.
    pub(super) ciphers: Vec<(KeyId, C)>,
    pub(super) window: Window,
    pub(super) recent: RecentEpochs,
    /// Highest counter received, and the key of that packet.
    pub(super) newest: (u64, KeyId),
    /// Arrival of the last accepted packet.
    pub(super) last: Arrival,
    /// Number of the pending challenge. Cleared when a packet is accepted.
    challenge: Option<u64>,
    /// Earliest time of the next challenge.
    next_challenge: Instant,
}

impl<C: Cipher> Sender<C> {
    /// Starts with an authenticated packet.
    pub(super) fn new(cipher: C, header: &Header, last: Arrival) -> Self {
        Self {
            boot: header.boot,
            ciphers: [(header.key, cipher)].into(),
            window: Window::starting_at(header.counter),
            recent: RecentEpochs::default(),
            newest: (header.counter, header.key),
            last,
            challenge: None,
            next_challenge: Instant::ORIGIN,
        }
    }

    /// Continues with a later epoch of the same start.
    pub(super) fn renew(&mut self, later: Self) {
        let Self { boot, window, recent, .. } = core::mem::replace(self, later);
        self.recent = recent;
        self.recent.push(self.last.now, boot, window);
    }

    /// Whether a packet is new, and was only overtaken by one with a later epoch.
    pub(super) fn is_late(&self, header: &Header, now: Instant) -> bool {
        header.boot < self.boot && self.recent.is_fresh(now, header.boot, header.counter)
    }

    /// Decrypts a packet of this epoch and marks its counter as received. The cipher of a new key
    /// is stored only if the packet is authentic.
    pub(super) fn decrypt(
        &mut self,
        header: &Header,
        packet: &mut [u8],
        arrival: Arrival,
        derive: impl FnOnce() -> C,
    ) -> Result<(), SealError> {
        match self.ciphers.iter().find(|(key, _)| *key == header.key) {
            Some((_, cipher)) => decrypt(cipher, header, packet)?,
            None => {
                let cipher = derive();
                decrypt(&cipher, header, packet)?;
                self.ciphers.push((header.key, cipher));
            }
        }
        self.window.mark(header.counter);
        if header.counter >= self.newest.0 {
            self.newest = (header.counter, header.key);
        }
        // A relayed packet has no source address.
        let source = arrival.source.or(self.last.source);
        (self.last, self.challenge) = (Arrival { source, ..arrival }, None);
        Ok(())
    }

    /// Creates a challenge for a sender whose packets are rejected as outdated, with unpredictable
    /// bits. `None` if the last one is too recent.
    pub(super) fn challenge(&mut self, now: Instant, refused: u64, random: u64) -> Option<Signal> {
        if now < self.next_challenge {
            return None;
        }
        let number = epoch::challenge(refused, random);
        (self.challenge, self.next_challenge) = (Some(number), now + CHALLENGE_INTERVAL);
        Some(Signal::Probe(number))
    }

    /// Reads signals about epochs from a packet that is rejected as outdated. If it answers the
    /// pending challenge, its sender is alive and stale.
    pub(super) fn read_refused(
        &mut self,
        header: &Header,
        packet: &mut [u8],
        own: &OwnEpochs,
        derive: impl FnOnce() -> C,
    ) -> Option<SealError> {
        let end = header::LEN + epoch::SIGNAL;
        if packet.len() != end + TAG || decrypt(&derive(), header, packet).is_err() {
            return None;
        }
        let signal = epoch::signal(&Bytes::copy_from_slice(packet.get(header::LEN..end)?))?;
        let sender = NodeId::new(header.sender)?;
        if self.challenge.is_some_and(|number| signal == Signal::Answer(number)) {
            self.challenge = None;
            return Some(SealError::StaleSender { sender, boot: header.boot, newest: self.boot });
        }
        Some(match epoch::read(signal, own)? {
            EpochSignal::Challenge(number) => SealError::Challenge { sender, number },
            EpochSignal::Restart(above) => SealError::RestartRequested { sender, above },
        })
    }
}
