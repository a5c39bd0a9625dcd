//! The hosts that may get the agreed key: one *seat* for each node that the cluster has ever had.
//!
//! A seat only advances, from dropped to vacant to held. A revocation, which takes a seat from its
//! host, begins the next epoch of that seat. So rosters merge in any order (a CRDT), and no old
//! copy undoes a revocation.

use core::net::IpAddr;
use std::collections::BTreeMap;

use sha2::{Digest, Sha256};

/// Maximum number of seats. A further node gets none, and so no key.
pub const MAX_SEATS: usize = 512;

fn digest<const LEN: usize>(bytes: &[u8]) -> [u8; LEN] {
    let digest = Sha256::digest(bytes);
    std::array::from_fn(|at| digest.get(at).copied().unwrap_or_default())
}

/// Fingerprint of the public key of a host.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub struct HostId(pub u128);

impl HostId {
    #[must_use]
    pub fn of(public_key: &[u8]) -> Self {
        Self(u128::from_be_bytes(digest(public_key)))
    }
}

/// Fingerprint of the name of a node.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub struct SeatId(pub u64);

impl SeatId {
    /// A node keeps its seat with another id. If its name is an address, it keeps the seat with
    /// another address instead.
    #[must_use]
    pub fn of(id: u32, name: &str) -> Self {
        let name: &str = if name.parse::<IpAddr>().is_ok() { &format!("id {id}") } else { name };
        Self(u64::from_be_bytes(digest(name.as_bytes())))
    }
}

/// State of a seat, in the order within one epoch.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub enum Tenancy {
    /// The node was dropped while the key with this `mark` was in use.
    Dropped {
        mark: u64,
    },
    #[default]
    Vacant,
    Held(HostId),
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
struct Seat {
    /// Number of revocations.
    epoch: u32,
    tenancy: Tenancy,
    /// An id that the node has had, for messages.
    node: u32,
}

#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Roster {
    /// The latest configuration that the seats have followed. A later one has a higher number.
    pub version: u64,
    seats: BTreeMap<SeatId, Seat>,
}

impl Roster {
    #[must_use]
    pub fn tenancy(&self, seat: SeatId) -> Tenancy {
        self.seats.get(&seat).map(|it| it.tenancy).unwrap_or_default()
    }

    /// Each seat with the id of its node, and its state.
    pub fn seats(&self) -> impl Iterator<Item = (SeatId, u32, Tenancy)> {
        self.seats.iter().map(|(id, seat)| (*id, seat.node, seat.tenancy))
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.seats.is_empty()
    }

    #[must_use]
    pub fn has_host(&self, host: HostId) -> bool {
        self.seats.values().any(|seat| seat.tenancy == Tenancy::Held(host))
    }

    /// The generation of a key that no revoked host has. It grows with each revocation.
    #[must_use]
    pub fn generation(&self) -> u64 {
        1 + self.seats.values().map(|seat| u64::from(seat.epoch)).sum::<u64>()
    }

    /// Advances a seat to this state, unless it is there or beyond.
    pub fn advance(&mut self, seat: SeatId, node: u32, tenancy: Tenancy) {
        let known = self.seats.get(&seat);
        if known.is_none_or(|it| it.tenancy < tenancy && !matches!(it.tenancy, Tenancy::Held(_))) {
            self.merge_seat(seat, Seat { epoch: known.map_or(0, |it| it.epoch), tenancy, node });
        }
    }

    /// Takes a seat from any host that has it, also without the knowledge of this node.
    pub fn revoke(&mut self, seat: SeatId, node: u32, tenancy: Tenancy) {
        let epoch = self.seats.get(&seat).map_or(0, |it| it.epoch).saturating_add(1);
        self.merge_seat(seat, Seat { epoch, tenancy, node });
    }

    pub fn merge(&mut self, other: &Self) {
        self.version = self.version.max(other.version);
        for (id, seat) in &other.seats {
            self.merge_seat(*id, *seat);
        }
    }

    fn merge_seat(&mut self, id: SeatId, new: Seat) {
        if self.seats.len() >= MAX_SEATS && !self.seats.contains_key(&id) {
            return;
        }
        let seat = self.seats.entry(id).or_insert(new);
        let are_held = [seat.tenancy, new.tenancy].iter().all(|it| matches!(it, Tenancy::Held(_)));
        let is_contested = are_held && seat.epoch == new.epoch && seat.tenancy != new.tenancy;
        *seat = new.max(*seat);
        if is_contested {
            // Separated nodes have given the seat to two hosts.
            (seat.epoch, seat.tenancy) = (seat.epoch.saturating_add(1), Tenancy::Vacant);
        }
    }

    pub(super) fn encode(&self) -> impl Iterator<Item = String> {
        let seats = self.seats.iter().map(|(SeatId(id), Seat { epoch, tenancy, node })| {
            let state = match tenancy {
                Tenancy::Dropped { mark } => format!("dropped {mark:x}"),
                Tenancy::Vacant => "vacant".to_owned(),
                Tenancy::Held(HostId(host)) => format!("held {host:x}"),
            };
            format!("seat {id:x} {node} {epoch} {state}\n")
        });
        std::iter::once(format!("version {}\n", self.version)).chain(seats)
    }

    /// Adds the seat of a line.
    pub(super) fn decode_seat(&mut self, text: &str) -> Option<()> {
        let words: Vec<&str> = text.split(' ').collect();
        let ([id, node, epoch], state) = words.split_first_chunk::<3>()?;
        let tenancy = match state {
            ["dropped", mark] => Tenancy::Dropped { mark: u64::from_str_radix(mark, 16).ok()? },
            ["vacant"] => Tenancy::Vacant,
            ["held", host] => Tenancy::Held(HostId(u128::from_str_radix(host, 16).ok()?)),
            _ => return None,
        };
        let seat = Seat { epoch: epoch.parse().ok()?, tenancy, node: node.parse().ok()? };
        self.seats.insert(SeatId(u64::from_str_radix(id, 16).ok()?), seat);
        (self.seats.len() <= MAX_SEATS).then_some(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SEAT: SeatId = SeatId(7);

    fn held_by(host: u128) -> Roster {
        let mut roster = Roster::default();
        roster.advance(SEAT, 1, Tenancy::Held(HostId(host)));
        roster
    }

    #[test]
    fn an_old_copy_does_not_undo_a_revocation() {
        let (mut old, mut new) = (held_by(1), held_by(1));
        new.advance(SEAT, 1, Tenancy::Held(HostId(2)));
        assert_eq!(new, old);
        new.revoke(SEAT, 1, Tenancy::Dropped { mark: 0 });
        new.merge(&old);
        old.merge(&new);
        assert!(new == old && !new.has_host(HostId(1)) && new.generation() == 2);
    }

    #[test]
    fn a_seat_with_two_hosts_is_taken_from_both() {
        let mut roster = held_by(1);
        roster.merge(&held_by(2));
        assert_eq!((roster.tenancy(SEAT), roster.generation()), (Tenancy::Vacant, 2));
    }

    #[test]
    fn a_seat_follows_the_name_unless_that_is_an_address() {
        assert_eq!(SeatId::of(1, "a"), SeatId::of(2, "a"));
        assert_ne!(SeatId::of(1, "a"), SeatId::of(1, "b"));
        assert_eq!(SeatId::of(1, "10.0.0.1"), SeatId::of(1, "10.0.0.2"));
    }
}
