//! Model of a node with release 0.1.0, for simulations of rolling upgrades.
//!
//! Such a node supports only the first packet formats and echoes every probe. The match in
//! `understands` names every field, so a new packet kind or field does not compile until its effect
//! on this release is defined. Only packets that the release really understood may return `true`.

use bytes::Bytes;
use totem::wire::{Beacon, Body, CommitToken, Entry, Frame, Join, Origin, Packet, Signal, Token};
use totem::{Evidence, Software};

/// How a node of release 0.1.0 handles a packet.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Heard {
    /// Passes it to the ring.
    Packet,
    /// Sends this answer, whatever the probe contains.
    Probe(Bytes),
    /// An answer to a probe, which only counts as a sign of life.
    Answer(Bytes),
    /// Rejects the packet and logs a line.
    Refused,
}

/// Classifies a packet.
#[must_use]
pub fn hear(bytes: &Bytes) -> Heard {
    match Packet::decode(bytes) {
        Ok(Packet::Signal(Signal::Probe(nonce))) => {
            Heard::Probe(Packet::Signal(Signal::Answer(nonce)).encode())
        }
        Ok(Packet::Signal(Signal::Answer(_))) => {
            Heard::Answer(Packet::Signal(Signal::Answer(0)).encode())
        }
        Ok(packet) if understands(&packet) => Heard::Packet,
        Ok(_) | Err(_) => Heard::Refused,
    }
}

/// An answer without features. A node of release 0.1.0 needs none, but the current ring that stands
/// in for it does.
#[must_use]
pub fn presumption() -> Bytes {
    Packet::Signal(Signal::Answer(Software::FIRST.probe_nonce())).encode()
}

/// Whether this packet is a probe that release 0.1.0 never sends.
#[must_use]
pub fn is_feature_probe(bytes: &Bytes) -> bool {
    let packet = Packet::decode(bytes);
    let Ok(Packet::Signal(Signal::Probe(nonce))) = packet else { return false };
    Software::from_probe(nonce).is_some()
}

/// Names every field, so that a new one does not compile until it is classified.
fn understands(packet: &Packet) -> bool {
    match packet {
        Packet::Token(Token {
            ring: _,
            hop: _,
            seq: _,
            aru: _,
            aru_setter: _,
            sent: _,
            backlog: _,
            owing: _,
            holes: _,
        })
        | Packet::Frame(Frame {
            ring: _,
            seq: _,
            from: _,
            turn: _,
            safe: _,
            body: Body::Data(_) | Body::Recovered(_),
        })
        | Packet::Beacon(Beacon { boot: _, weight: _, ring: _, members: _, heard: _ })
        | Packet::Signal(
            Signal::HoldCancel(_)
            | Signal::Probe(_)
            | Signal::Answer(_)
            | Signal::CommitReceived(..),
        ) => true,
        Packet::Join(Join {
            boot: _,
            serial: _,
            highest: _,
            weight: _,
            leaving: _,
            candidates: _,
            failed: _,
            heard: _,
            departures,
        }) => departures.values().all(|departure| departure.evidence != Evidence::Silent),
        Packet::Commit(CommitToken { ring: _, hop: _, first: _, entries }) => {
            entries.iter().all(|Entry { node: _, origin }| match origin {
                None
                | Some(Origin {
                    boot: _,
                    old: _,
                    aru: _,
                    high: _,
                    delivered: _,
                    have: _,
                    obliged: _,
                }) => true,
            })
        }
    }
}
