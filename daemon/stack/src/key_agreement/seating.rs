//! Keeps the roster in step with the configuration, and decides which seats are open to a host
//! that has only an address to show.
//!
//! A configuration changes the roster when a member activates it, or when a quorum uses it. A file
//! that is older than the roster drops nobody, and brings nobody back.

use std::collections::{BTreeMap, BTreeSet};

use confdb::agreed_key::{Roster, SeatId, Tenancy};
use totem::{Instant, NodeId};

use super::View;
use super::keys::{Keys, mark};
use super::message::Offer;
use super::round::Round;
use crate::command::NodeEntry;

type Seats = BTreeMap<u32, SeatId>;

fn seats(nodes: &[NodeEntry]) -> Seats {
    nodes.iter().map(|node| (node.id.get(), SeatId::of(node.id.get(), &node.name))).collect()
}

fn has(seats: &Seats, seat: SeatId) -> bool {
    seats.values().any(|it| *it == seat)
}

#[derive(Debug)]
pub(super) struct Seating {
    /// The seat of this node.
    pub(super) own: SeatId,
    /// The nodes of the configuration in use.
    listed: Seats,
    /// New nodes of a version that an operator has tried to activate. They may have to join first.
    guests: Seats,
    /// The time at which the guests lose that status, and any seat that they have taken.
    pub(super) guests_end: Option<Instant>,
    /// Seats that this daemon has seen become vacant, and that no host has taken since.
    invited: BTreeSet<SeatId>,
}

impl Seating {
    pub(super) fn new(me: NodeId, nodes: &[NodeEntry]) -> Self {
        let listed = seats(nodes);
        let own = listed.get(&me.get()).copied().unwrap_or_default();
        let (guests, invited) = (Seats::new(), BTreeSet::new());
        Self { own, listed, guests, guests_end: None, invited }
    }

    pub(super) fn seat(&self, node: NodeId) -> Option<SeatId> {
        self.listed.get(&node.get()).copied()
    }

    pub(super) fn lists(&self, seat: SeatId) -> bool {
        has(&self.listed, seat)
    }

    /// Number of configured nodes.
    pub(super) fn count(&self) -> usize {
        self.listed.len()
    }

    pub(super) fn expect(&mut self, nodes: &[NodeEntry], end: Instant) {
        (self.guests, self.guests_end) = (seats(nodes), Some(end));
        self.guests.retain(|id, seat| !self.listed.contains_key(id) && !has(&self.listed, *seat));
    }

    pub(super) fn guests(&self) -> impl Iterator<Item = u32> {
        self.guests.keys().copied()
    }

    pub(super) fn forget_guests(&mut self) {
        (self.guests, self.guests_end) = (Seats::new(), None);
    }

    /// Changes to another configuration. `keys` are those of a member that activates it. A node
    /// that catches up invites nobody, because the new hosts may have joined in the meantime.
    pub(super) fn reconfigure(
        &mut self,
        nodes: &[NodeEntry],
        view: &View,
        keys: Option<&mut Keys>,
    ) {
        let before = std::mem::replace(&mut self.listed, seats(nodes));
        self.own = self.listed.get(&view.me).copied().unwrap_or(self.own);
        self.forget_guests();
        self.invited.retain(|seat| has(&self.listed, *seat));
        let Some(keys) = keys.filter(|it| is_seated(it)) else { return };
        let (mark, roster) = (keys.mark, &mut keys.record.roster);
        roster.version = roster.version.max(view.version);
        for (node, seat) in before.iter().filter(|(_, seat)| !has(&self.listed, **seat)) {
            drop_seat(roster, *seat, *node, mark);
        }
        for (node, seat) in self.listed.iter().filter(|(_, seat)| !has(&before, **seat)) {
            roster.advance(*seat, *node, Tenancy::Vacant);
            self.invited.insert(*seat);
        }
    }

    /// Takes a seat from its host, and lets the one at the address of the node have it.
    pub(super) fn admit(&mut self, node: NodeId, roster: &mut Roster) {
        if let Some(seat) = self.seat(node) {
            roster.revoke(seat, node.get(), Tenancy::Vacant);
            self.invited.insert(seat);
        }
    }

    pub(super) fn offer(&self, keys: &Keys) -> Offer {
        let roster = keys.record.current.as_ref().map(|_| keys.record.roster.clone());
        Offer {
            rank: keys.rank(),
            authkey: keys.authkey.as_ref().map_or(0, mark),
            is_in_memory: keys.is_in_memory,
            is_paused: keys.configured_next.is_some(),
            host: keys.host,
            seat: self.own,
            listed: self.fingerprint(),
            guests: self.guests.values().copied().collect(),
            roster: roster.unwrap_or_default(),
        }
    }

    fn fingerprint(&self) -> u64 {
        self.listed.values().fold(0, |sum, seat| sum.wrapping_add(seat.0))
    }

    /// Whether the configuration lists a seat, or any node of the ring has it as a guest.
    pub(super) fn is_wanted(&self, seat: SeatId, round: Option<&Round>) -> bool {
        has(&self.listed, seat)
            || has(&self.guests, seat)
            || round.is_some_and(|it| it.offers.values().any(|it| it.guests.contains(&seat)))
    }

    /// Gives vacant seats to the members and guests that use the key of this node.
    fn seat_present(&self, round: &Round, view: &View, keys: &mut Keys) {
        let is_authkey = keys.record.current.as_ref().is_some_and(|key| key.is_authkey);
        for (node, Offer { seat, host, .. }) in round.offers_with(keys) {
            let is_rightful = if has(&self.listed, *seat) {
                view.members.contains(&node)
            } else {
                self.is_wanted(*seat, Some(round))
            };
            let roster = &mut keys.record.roster;
            match roster.tenancy(*seat) {
                Tenancy::Vacant if is_rightful => roster.advance(*seat, node, Tenancy::Held(*host)),
                // The administrator has given the key to a reinstalled host.
                Tenancy::Held(other) if is_rightful && is_authkey && other != *host => {
                    roster.revoke(*seat, node, Tenancy::Held(*host));
                }
                Tenancy::Dropped { .. } | Tenancy::Vacant | Tenancy::Held(_) => {}
            }
        }
    }

    /// Whether all configured members have sent their rosters, with the key and the nodes of this
    /// one.
    fn has_all_offers(&self, round: &Round, view: &View, keys: &Keys) -> bool {
        let own = (keys.mark, self.fingerprint());
        let agrees =
            |node| round.offers.get(node).is_some_and(|it| (it.rank.mark, it.listed) == own);
        view.members.contains(&view.me) && view.members.intersection(&view.configured).all(agrees)
    }

    /// Draws the consequences of the offers on a ring.
    pub(super) fn update(&mut self, round: &Round, view: &View, keys: &mut Keys) {
        round.merge_offers(keys);
        let has_all = self.has_all_offers(round, view, keys);
        let is_founding = has_all && view.configured.is_subset(&view.members);
        if keys.record.current.is_none() || !is_seated(keys) && !is_founding {
            return;
        }
        let (mark, roster) = (keys.mark, &mut keys.record.roster);
        if has_all && view.is_quorate && view.version >= roster.version {
            roster.version = view.version;
            for (seat, node, _) in Vec::from_iter(roster.seats()) {
                if !self.is_wanted(seat, Some(round)) {
                    drop_seat(roster, seat, node, mark);
                }
            }
            for (node, seat) in &self.listed {
                roster.advance(*seat, *node, Tenancy::Vacant);
            }
            roster.forget_dropped(mark);
        }
        self.seat_present(round, view, keys);
        self.invited.retain(|seat| keys.record.roster.tenancy(*seat) == Tenancy::Vacant);
    }

    /// The seat that any host at the address of a node may take. Without an invitation, only a
    /// quorum, or all hosts together, can tell that it is still vacant.
    pub(super) fn vacancy(
        &self,
        node: NodeId,
        round: Option<&Round>,
        view: &View,
        keys: &Keys,
    ) -> Option<SeatId> {
        let (guest, roster) = (self.guests.get(&node.get()).copied(), &keys.record.roster);
        let seat = self.seat(node).or(guest).filter(|_| is_seated(keys))?;
        let is_informed = round.is_some_and(|round| {
            let is_present = |seat: &SeatId| match roster.tenancy(*seat) {
                Tenancy::Held(host) => round.offers.values().any(|it| it.host == host),
                Tenancy::Dropped { .. } | Tenancy::Vacant => true,
            };
            self.has_all_offers(round, view, keys)
                && (view.is_quorate || self.listed.values().all(is_present))
        });
        let is_open = match roster.tenancy(seat) {
            Tenancy::Held(_) => false,
            Tenancy::Vacant => guest.is_some() || is_informed || self.invited.contains(&seat),
            // The version of a guest follows the one that a member uses.
            Tenancy::Dropped { .. } if guest.is_some() => {
                view.members.contains(&view.me) && view.version >= roster.version
            }
            Tenancy::Dropped { .. } => is_informed && view.version > roster.version,
        };
        is_open.then_some(seat)
    }
}

/// Whether this node has a key and its roster. A reinstalled host may have only the `authkey`.
fn is_seated(keys: &Keys) -> bool {
    keys.record.current.is_some() && !keys.record.roster.is_empty()
}

/// Drops a node while the key with this `mark` is in use.
fn drop_seat(roster: &mut Roster, seat: SeatId, node: u32, mark: u64) {
    if !matches!(roster.tenancy(seat), Tenancy::Dropped { .. }) {
        roster.revoke(seat, node, Tenancy::Dropped { mark });
    }
}
