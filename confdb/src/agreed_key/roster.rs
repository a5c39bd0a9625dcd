//! The hosts that may get the agreed key: one *seat* for each present or dropped node.
//!
//! A seat only advances, from dropped to vacant to held. A revocation, which takes a seat from its
//! host, begins the next epoch of that seat. So rosters merge in any order (a CRDT), and no old
//! copy undoes a revocation.
//!
//! The seats of dropped nodes are tombstones. Their garbage collection begins the next *era* of the
//! roster. A seat from an earlier era counts as dropped unless the later roster still has it.

use core::net::IpAddr;
use std::collections::BTreeMap;

use sha2::{Digest, Sha256};

/// Maximum number of seats. It has room for the nodes of three configurations beside the dropped.
const MAX_SEATS: usize = 512;

/// Number of dropped seats above which they are forgotten.
pub const MAX_DROPPED: usize = 128;

/// Number of dropped seats with the key in use that are kept then, for the status.
const KEPT_DROPPED: usize = 32;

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
    /// The era of the roster that created the seat.
    era: u32,
    /// Number of revocations.
    epoch: u32,
    tenancy: Tenancy,
    /// An id that the node has had, for messages.
    node: u32,
}

impl Seat {
    const fn is_held(&self) -> bool {
        matches!(self.tenancy, Tenancy::Held(_))
    }
}

#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Roster {
    /// The latest configuration that the seats have followed. A later one has a higher number.
    pub version: u64,
    era: u32,
    /// The revocations of the forgotten seats.
    forgotten: u64,
    seats: BTreeMap<SeatId, Seat>,
}

impl Roster {
    #[must_use]
    pub fn tenancy(&self, seat: SeatId) -> Tenancy {
        let unknown = if self.era == 0 { Tenancy::Vacant } else { Tenancy::Dropped { mark: 0 } };
        self.seats.get(&seat).map_or(unknown, |it| it.tenancy)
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
        let epochs: u64 = self.seats.values().map(|seat| u64::from(seat.epoch)).sum();
        self.forgotten.saturating_add(epochs + 1)
    }

    /// Advances a seat to this state, unless it is there or beyond.
    pub fn advance(&mut self, seat: SeatId, node: u32, tenancy: Tenancy) {
        let known = self.seats.get(&seat);
        if known.is_none_or(|it| it.tenancy < tenancy && !it.is_held()) {
            self.merge_seat(seat, Seat { tenancy, node, ..self.seat_or_new(seat) });
        }
    }

    fn seat_or_new(&self, id: SeatId) -> Seat {
        self.seats.get(&id).copied().unwrap_or_else(|| Seat { era: self.era, ..Seat::default() })
    }

    /// Takes a seat from any host that has it, also without the knowledge of this node.
    pub fn revoke(&mut self, seat: SeatId, node: u32, tenancy: Tenancy) {
        let Seat { era, epoch, .. } = self.seat_or_new(seat);
        self.merge_seat(seat, Seat { era, epoch: epoch.saturating_add(1), tenancy, node });
    }

    /// Forgets the dropped seats if there are too many, except some with the key that has this
    /// `mark`. A merge revokes each seat that this roster lacks, so only a quorum may call it.
    pub fn forget_dropped(&mut self, mark: u64) {
        let is_dropped = |seat: &Seat| matches!(seat.tenancy, Tenancy::Dropped { .. });
        if self.seats.values().filter(|seat| is_dropped(seat)).count() <= MAX_DROPPED {
            return;
        }
        let (generation, mut kept) = (self.generation(), 0..KEPT_DROPPED);
        self.seats.retain(|_, seat| {
            !is_dropped(seat) || seat.tenancy == Tenancy::Dropped { mark } && kept.next().is_some()
        });
        self.era = self.era.saturating_add(1);
        self.raise_generation(generation);
    }

    fn raise_generation(&mut self, generation: u64) {
        self.forgotten += generation.saturating_sub(self.generation());
    }

    /// This roster without the seats that a `later` one has forgotten, and the generation that
    /// their loss requires.
    fn seen_from(&self, later: &Self) -> (BTreeMap<SeatId, Seat>, u64) {
        let is_kept = |(id, seat): &(SeatId, Seat)| later.seat_or_new(*id).era <= seat.era;
        let seats = self.seats.iter().map(|(id, seat)| (*id, *seat));
        let (kept, lost): (BTreeMap<_, _>, BTreeMap<_, _>) = seats.partition(is_kept);
        (kept, self.generation().saturating_add(lost.values().any(Seat::is_held).into()))
    }

    pub fn merge(&mut self, other: &Self) {
        let ((own, own_generation), (new, new_generation)) =
            (self.seen_from(other), other.seen_from(self));
        self.version = self.version.max(other.version);
        self.era = self.era.max(other.era);
        self.forgotten = self.forgotten.max(other.forgotten);
        self.seats = own;
        for (id, seat) in new {
            self.merge_seat(id, seat);
        }
        self.raise_generation(own_generation.max(new_generation));
    }

    fn merge_seat(&mut self, id: SeatId, new: Seat) {
        if self.seats.len() >= MAX_SEATS && !self.seats.contains_key(&id) {
            return;
        }
        let seat = self.seats.entry(id).or_insert(new);
        let are_held = seat.is_held() && new.is_held();
        let is_contested = are_held && seat.epoch == new.epoch && seat.tenancy != new.tenancy;
        *seat = new.max(*seat);
        if is_contested {
            // Separated nodes have given the seat to two hosts.
            (seat.epoch, seat.tenancy) = (seat.epoch.saturating_add(1), Tenancy::Vacant);
        }
    }

    pub(super) fn encode(&self) -> impl Iterator<Item = String> {
        let seats = self.seats.iter().map(|(SeatId(id), Seat { era, epoch, tenancy, node })| {
            let state = match tenancy {
                Tenancy::Dropped { mark } => format!("dropped {mark:x}"),
                Tenancy::Vacant => "vacant".to_owned(),
                Tenancy::Held(HostId(host)) => format!("held {host:x}"),
            };
            format!("seat {id:x} {node} {era} {epoch} {state}\n")
        });
        let Self { version, era, forgotten, .. } = self;
        [format!("version {version}\n"), format!("era {era} {forgotten}\n")]
            .into_iter()
            .chain(seats)
    }

    pub(super) fn decode_era(&mut self, text: &str) -> Option<()> {
        let (era, forgotten) = text.split_once(' ')?;
        (self.era, self.forgotten) = (era.parse().ok()?, forgotten.parse().ok()?);
        Some(())
    }

    /// Adds the seat of a line.
    pub(super) fn decode_seat(&mut self, text: &str) -> Option<()> {
        let words: Vec<&str> = text.split(' ').collect();
        let ([id, node, era, epoch], state) = words.split_first_chunk::<4>()?;
        let tenancy = match state {
            ["dropped", mark] => Tenancy::Dropped { mark: u64::from_str_radix(mark, 16).ok()? },
            ["vacant"] => Tenancy::Vacant,
            ["held", host] => Tenancy::Held(HostId(u128::from_str_radix(host, 16).ok()?)),
            _ => return None,
        };
        let (era, epoch, node) = (era.parse().ok()?, epoch.parse().ok()?, node.parse().ok()?);
        let seat = Seat { era, epoch, tenancy, node };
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

    /// Gives this many further names a host and drops them, each with another key in use.
    fn churn(roster: &mut Roster, names: std::ops::Range<u64>) {
        for name in names {
            let (generation, host) = (roster.generation(), HostId(name.into()));
            roster.advance(SeatId(name), 2, Tenancy::Held(host));
            assert!(roster.has_host(host), "name {name} gets no seat");
            roster.revoke(SeatId(name), 2, Tenancy::Dropped { mark: name });
            roster.forget_dropped(name);
            assert_eq!(roster.generation(), generation + 1);
        }
    }

    fn merged(first: &Roster, second: &Roster) -> Roster {
        let (mut one, mut other) = (first.clone(), second.clone());
        one.merge(second);
        other.merge(first);
        assert_eq!(one, other);
        one
    }

    #[test]
    fn any_number_of_names_get_a_seat_and_no_old_copy_brings_a_forgotten_one_back() {
        let (mut old, former) = (held_by(1), SeatId(8));
        old.advance(former, 3, Tenancy::Held(HostId(2)));
        let mut new = old.clone();
        new.revoke(former, 3, Tenancy::Dropped { mark: 0 });
        churn(&mut new, 100..2000);
        assert!(new.seats().all(|(seat, ..)| seat != former));
        assert_eq!(merged(&old, &new), new);
        assert!(new.has_host(HostId(1)) && matches!(new.tenancy(former), Tenancy::Dropped { .. }));

        new.advance(former, 3, Tenancy::Held(HostId(3)));
        assert_eq!(merged(&old, &new), new);
        assert!(new.has_host(HostId(3)) && !new.has_host(HostId(2)));
    }

    #[test]
    fn a_merge_of_two_eras_keeps_the_revocations_of_both() {
        let (mut old, mut new) = (held_by(1), held_by(1));
        churn(&mut new, 100..300);
        old.revoke(SEAT, 1, Tenancy::Vacant);
        let both = merged(&old, &new);
        assert!(!both.has_host(HostId(1)) && both.generation() > new.generation());

        // The host of a seat that the merge revokes may have the key of the old era.
        (0..500).for_each(|_| old.revoke(SeatId(100), 2, Tenancy::Held(HostId(100))));
        let both = merged(&old, &new);
        assert!(!both.has_host(HostId(100)) && both.generation() > old.generation());
    }

    #[test]
    fn a_dropped_node_with_the_key_in_use_stays_known() {
        let mut roster = held_by(1);
        for name in 100..1000 {
            roster.revoke(SeatId(name), 2, Tenancy::Dropped { mark: 5 });
            roster.forget_dropped(5);
            assert!(roster.seats().any(|(.., it)| it == Tenancy::Dropped { mark: 5 }));
        }
        assert_eq!(roster.generation(), 901);
    }

    #[test]
    fn a_seat_follows_the_name_unless_that_is_an_address() {
        assert_eq!(SeatId::of(1, "a"), SeatId::of(2, "a"));
        assert_ne!(SeatId::of(1, "a"), SeatId::of(1, "b"));
        assert_eq!(SeatId::of(1, "10.0.0.1"), SeatId::of(1, "10.0.0.2"));
    }
}
