//! Nodes of several releases, as during an upgrade that skips one.
//!
//! All nodes run the present code, but older ones keep no record of their last quorum. An
//! unsupported node also announces its release. A node of the last release admits it, so it gets
//! the announcement unchanged.

use bytes::Bytes;
use totem::wire::{Packet, Signal};
use totem::{Release, Software};

/// The release that unsupported nodes announce.
pub const UNSUPPORTED: Release = Release { major: 0, minor: 4, patch: 0 };

/// The nodes that do not run the present release.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Releases {
    /// Nodes with the release [`UNSUPPORTED`].
    pub unsupported: Vec<usize>,
    /// Nodes with the last release, which share a ring with nodes of any release.
    pub last: Vec<usize>,
}

impl Releases {
    /// Whether node `receiver` must refuse node `sender`.
    #[must_use]
    pub fn refuses(&self, receiver: usize, sender: usize) -> bool {
        self.unsupported.contains(&sender)
            && !self.unsupported.contains(&receiver)
            && !self.last.contains(&receiver)
    }
}

/// A packet as an unsupported node sends it.
#[must_use]
pub fn as_unsupported(packet: Bytes) -> Bytes {
    let old = Software { release: UNSUPPORTED, ..Software::OWN };
    let signal = match Packet::decode(&packet) {
        Ok(Packet::Signal(Signal::Probe(nonce))) if Software::from_probe(nonce).is_some() => {
            Signal::Probe(old.probe_nonce())
        }
        Ok(Packet::Signal(Signal::Answer(nonce))) if Software::from_answer(nonce).is_some() => {
            Signal::Answer(old.answer_nonce())
        }
        _ => return packet,
    };
    Packet::Signal(signal).encode()
}
