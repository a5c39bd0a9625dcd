//! Encryption of packets in worlds with an attacker who does not hold the cluster key.
//!
//! The attacker can replay, damage and truncate packets, and send packets with a foreign key. The
//! world records which packets are genuine, so it reports a violation when a forged packet is
//! accepted, and when a genuine one is accepted twice.

use std::collections::VecDeque;
use std::net::IpAddr;

use bytes::{Bytes, BytesMut};
use totem::NodeId;
use totem::seal::{ClusterKey, Seal, Sealer, epoch};

use crate::plan::AttackRates;
use crate::rng::Rng;
use crate::statistics::Statistics;

const CLUSTER: u32 = 0x0000_b5b4;
const REMEMBERED: usize = 64;

/// Numbers of the keys in a node's configuration.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Keys {
    pub current: u32,
    /// The key that follows, if the configuration has one.
    pub next: Option<u32>,
}

/// A step of a key rotation. A daemon removes the previous key by itself.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum KeyStep {
    /// Add the next key, whose number is one higher than that of the current key.
    Learn,
    /// Encrypt with the next key.
    Use,
}

impl KeyStep {
    /// All steps, with the names that scenarios use.
    pub const ALL: [(&'static str, Self); 2] = [("learn", Self::Learn), ("use", Self::Use)];
}

impl Keys {
    /// Updates the configured keys for this step.
    pub const fn step(&mut self, step: KeyStep) {
        match step {
            KeyStep::Learn => self.next = Some(self.current + 1),
            KeyStep::Use => {
                if let Some(next) = self.next.take() {
                    self.current = next;
                }
            }
        }
    }

    /// Creates the encryption of a daemon that starts with these keys.
    #[must_use]
    pub fn seal(self, me: NodeId, epoch: u64) -> Seal {
        let mut seal = Seal::new(key(self.current), CLUSTER, me, epoch);
        if let Some(next) = self.next {
            seal.learn(key(next)).expect("the keys have different numbers");
        }
        seal
    }

    /// Takes a step in a running daemon. Returns whether it had an effect.
    pub fn apply(self, step: KeyStep, seal: &mut Seal) -> bool {
        match step {
            KeyStep::Learn => self.next.is_some_and(|next| seal.learn(key(next)).is_ok()),
            KeyStep::Use => seal.activate(),
        }
    }
}

fn key(number: u32) -> ClusterKey {
    let mut secret = b"the cluster's own secret".to_vec();
    secret.extend(number.to_be_bytes());
    ClusterKey::new(&secret).expect("it is not empty")
}

/// Converts the number of a start to the epoch in its packets.
#[must_use]
pub const fn packet_epoch(start: u64) -> u64 {
    start << 32
}

/// Source of the bytes that renew the epoch of one daemon.
#[derive(Debug, Default)]
pub struct Epochs {
    renewals: u64,
    /// Number of rollbacks of the stored epoch of the node.
    forgot: u32,
}

impl Epochs {
    #[must_use]
    pub const fn new(forgot: u32) -> Self {
        Self { renewals: 0, forgot }
    }

    /// The results differ as much as random ones would. After a rollback they lead to epochs far
    /// below the earlier ones of the node.
    pub fn random(&mut self) -> [u8; epoch::RENEWAL] {
        self.renewals += 1;
        let [.., high, low] = (0x8000_u32 >> self.forgot.min(15)).to_be_bytes();
        let number = self.renewals << 8 | u64::from(self.forgot);
        let mut random = [0; epoch::RENEWAL];
        random[..2].copy_from_slice(&[high, low]);
        random[2..].copy_from_slice(&number.wrapping_mul(0x9e37_79b9_7f4a_7c15).to_be_bytes());
        random
    }
}

/// A packet in transit.
#[derive(Clone, Debug)]
pub struct Datagram {
    /// Index of the sender.
    pub from: usize,
    /// Content, encrypted in worlds with encryption.
    pub bytes: Bytes,
    /// Whether the content was not modified.
    pub genuine: bool,
    /// Source address, in worlds with addresses.
    pub source: Option<IpAddr>,
}

/// An attacker without the cluster key.
#[derive(Debug)]
pub struct Attacker {
    dials: AttackRates,
    foreigner: Sealer,
    stranger: Sealer,
    seen: VecDeque<Datagram>,
    rng: Rng,
}

impl Attacker {
    #[must_use]
    pub fn new(dials: AttackRates, rng: Rng) -> Self {
        let id = NodeId::new(1).expect("it is not zero");
        let other = ClusterKey::new(b"another secret").expect("it is not empty");
        Self {
            dials,
            foreigner: Sealer::new(&key(0), CLUSTER + 1, id, 1),
            stranger: Sealer::new(&other, CLUSTER, id, 1 << 40),
            seen: VecDeque::new(),
            rng,
        }
    }

    /// Deletes the recorded packets. After healing, a packet of a dead node could otherwise fool a
    /// restarted node that never received the original (`totem::seal` explains this case).
    pub fn forget(&mut self) {
        self.seen.clear();
    }

    /// Returns the packet, possibly damaged, and possibly an additional one. While the network is
    /// `healing`, no packet is damaged. Replayed and foreign packets still arrive.
    pub fn meddle(
        &mut self,
        parcel: Datagram,
        healing: bool,
        figures: &mut Statistics,
    ) -> (Datagram, Option<Datagram>) {
        if self.seen.len() == REMEMBERED {
            self.seen.pop_front();
        }
        self.seen.push_back(parcel.clone());
        let extra = self.extra(&parcel, figures);
        let flip = self.rng.chance(self.dials.flip);
        let truncate = self.rng.chance(self.dials.truncate);
        if healing || !flip && !truncate || parcel.bytes.is_empty() {
            return (parcel, extra);
        }
        let mut bytes = BytesMut::from(parcel.bytes.as_ref());
        if flip {
            figures.count("packet with a flipped bit");
            let at = self.rng.size(0, bytes.len() - 1);
            bytes[at] ^= 1 << self.rng.size(0, 7);
        }
        if truncate {
            figures.count("packet truncated");
            bytes.truncate(self.rng.size(0, bytes.len() - 1));
        }
        (Datagram { bytes: bytes.freeze(), genuine: false, ..parcel }, extra)
    }

    fn extra(&mut self, parcel: &Datagram, figures: &mut Statistics) -> Option<Datagram> {
        if self.rng.chance(self.dials.replay) {
            figures.count("packet replayed");
            let old = self.rng.size(0, self.seen.len() - 1);
            return self.seen.get(old).cloned();
        }
        if !self.rng.chance(self.dials.foreign) {
            return None;
        }
        figures.count("foreign packet");
        let mut bytes = BytesMut::new();
        let plain = vec![2; self.rng.size(0, 200)];
        match self.rng.size(0, 2) {
            0 => bytes.extend_from_slice(&plain),
            1 => self.foreigner.seal(&plain, &mut bytes).expect("it is small"),
            _ => {
                self.stranger.seal(&plain, &mut bytes).expect("it is small");
                // Claims to be encrypted with the current key.
                bytes[3] = parcel.bytes.get(3).copied().unwrap_or_default();
            }
        }
        Some(Datagram { bytes: bytes.freeze(), genuine: false, ..parcel.clone() })
    }
}
