//! Agreement on a secret key, for a cluster whose configuration names none.
//!
//! **Invariant: a host gets the current key if and only if it holds a seat.** Each host has a key
//! pair of its own, and the roster binds it to the name of its node (`confdb::agreed_key`). Only a
//! drop of that name or `cluster key admit` revokes a seat, and each revocation changes the key.
//! So it does not matter which key a host has, how long it was away, or what its id is. A change
//! of the key waits for no absent node, and cannot lock one out.
//!
//! The key that is derived from the cluster's name only lets the nodes meet. When all configured
//! nodes are members, the lowest one proposes a random key, or the `authkey` that all hosts have.
//! A quorate ring changes its key with the same steps, without an interruption (`round.rs`):
//!
//! 1. Each node sends an ephemeral public key, and the leader replies with the new key, sealed to
//!    it. So a host that can read the ring does not learn the key.
//! 2. Each node syncs the key to its disk as the next one, accepts packets with it, and confirms.
//! 3. After the last confirmation, the nodes encrypt with it.
//!
//! Every other host asks for the key (`outsiders.rs`). Keys are ordered, so nodes that have made
//! different ones end with the same. Only the first meeting and a vacant seat trust the address of
//! a node (`seating.rs`). Hosts with the keys of two clusters stay apart (`unrelated.rs`).

mod keys;
mod message;
mod outsiders;
mod round;
mod seating;
mod shell_interface;
mod unrelated;

use confdb::agreed_key::{Ids, SeatId};
use confdb::replica::version;
use totem::{Configuration, Features, Instant, Kind, NodeId, NodeSet, Ring};

use self::keys::Keys;
pub use self::message::KeyDatagram;
use self::message::Message;
use self::outsiders::Outsiders;
use self::round::Round;
use self::seating::Seating;
use super::api::keys::KeyEvent;
use super::api::membership::MembershipEvent;
use super::command::NodeEntry;
use super::effect::{Exit, KillReason, Refusal, Reply, Report};
use super::members::Members;
use super::outbox::Outbox;
use super::reconfigure::Reconfiguration;
use super::service::{Context, Service, ServiceMessage};
use super::sync::States;
use super::wire::{MessageError, ServiceId};

#[derive(Debug)]
pub(super) struct KeyAgreement {
    /// `None` if the configuration has a key.
    keys: Option<Keys>,
    /// `None` between two rings.
    round: Option<Round>,
    outsiders: Outsiders,
    seating: Seating,
    /// Whether anything has happened since the last [`KeyAgreement::advance`].
    has_news: bool,
    /// Whether that call could not send on the ring.
    is_blocked: bool,
    /// Whether the vote counter denies this node a quorum.
    is_excluded: bool,
    /// The nodes with an unrelated key to which the vote counter leaves the quorum.
    rivals: NodeSet,
}

/// The nodes of the cluster, as this one sees them.
struct View {
    me: u32,
    seat: SeatId,
    /// The [`ordinal`] of the configuration.
    version: u64,
    configured: Ids,
    members: Ids,
    is_quorate: bool,
}

impl View {
    fn of(members: &Members, seating: &Seating) -> Self {
        let nodes = &members.nodes;
        let configured = nodes.configured().map(NodeId::get).collect();
        // This node may have the text of the cluster with a later revision.
        let own = members.database.edition();
        let edition = members.database.target().filter(|it| it.digest == own.digest).unwrap_or(own);
        Self {
            me: nodes.me().get(),
            seat: seating.own,
            version: ordinal(edition.version),
            configured,
            members: ids(&nodes.admitted()),
            is_quorate: members.is_quorate(),
        }
    }
}

/// A number that is higher for a later version, also if that has a revision.
const fn ordinal(version: u64) -> u64 {
    let (number, revision) = version::rank(version);
    (number << 32) | revision
}

/// The `config_version` in an [`ordinal`].
const fn number(ordinal: u64) -> u64 {
    ordinal >> 32
}

fn ids(nodes: &NodeSet) -> Ids {
    nodes.iter().map(|node| node.get()).collect()
}

impl Service for KeyAgreement {
    fn id(&self) -> Option<ServiceId> {
        Some(ServiceId::Key)
    }

    fn on_ring(&mut self, new: &Configuration, _lost: &NodeSet, _context: &mut Context<'_>) {
        self.round = (new.kind == Kind::Regular).then(|| Round::new(new.ring, ids(&new.members)));
        self.has_news = true;
    }

    fn on_members(&mut self, _states: Option<&States>, _context: &mut Context<'_>) {
        self.has_news = true;
    }

    /// A change of the key may have waited for the quorum.
    fn on_membership(&mut self, _event: &MembershipEvent, _context: &mut Context<'_>) {
        self.has_news = true;
    }

    fn deadline(&self) -> Option<Instant> {
        self.seating.guests_end.into_iter().chain(self.outsiders.unrelated.deadline()).min()
    }

    fn on_time(&mut self, context: &mut Context<'_>) {
        if self.seating.guests_end.is_some_and(|end| end <= context.now) {
            self.seating.forget_guests();
        }
        self.outsiders.unrelated.on_time(context.now);
        self.has_news = true;
    }

    fn on_message(
        &mut self,
        message: ServiceMessage,
        context: &mut Context<'_>,
    ) -> Result<(), MessageError> {
        let (ring, content) = Message::decode(message.body)?;
        if let Some(round) = self.round.as_mut().filter(|round| round.ring.seq.get() == ring) {
            let view = View::of(context.members, &self.seating);
            let local = self.keys.as_mut().map(|keys| (keys, &view));
            round.on_message(message.from, content, local, context.outbox);
            self.has_news = true;
        }
        Ok(())
    }

    fn on_reconfigured(&mut self, new: &Reconfiguration, context: &mut Context<'_>) {
        let view = View::of(context.members, &self.seating);
        let keys = self.keys.as_mut().filter(|_| view.members.contains(&view.me));
        self.seating.reconfigure(&new.nodes, &view, keys);
        // The next offer aborts a proposal that was made for other nodes.
        self.round.iter_mut().for_each(|round| round.sent = None);
        self.has_news = true;
    }
}

impl KeyAgreement {
    pub(super) fn new(me: NodeId, nodes: &[NodeEntry]) -> Self {
        Self {
            keys: None,
            round: None,
            outsiders: Outsiders::default(),
            seating: Seating::new(me, nodes),
            has_news: false,
            is_blocked: false,
            is_excluded: false,
            rivals: NodeSet::new(),
        }
    }

    /// Draws the consequences of the events since the last call. Returns whether there were any.
    #[inline]
    pub(super) fn advance(
        &mut self,
        ring: &Ring,
        members: &mut Members,
        outbox: &mut Outbox,
    ) -> bool {
        if !self.has_news && !self.is_blocked {
            return false;
        }
        let may_send = members.sync.is_done()
            && !members.is_ending()
            && ring.common_features().contains(Features::AGREED_KEY);
        if !std::mem::take(&mut self.has_news) && !may_send {
            return false;
        }
        self.is_blocked = !may_send && self.keys.is_some();
        if let Some(keys) = &mut self.keys {
            let mut present = Ids::new();
            if let Some(round) = self.round.as_mut().filter(|_| may_send) {
                let view = View::of(members, &self.seating);
                self.seating.update(round, &view, keys);
                round.advance(&self.seating, keys, &view, outbox);
                present.extend(round.offers_with(keys).iter().map(|(node, _)| *node));
                if let Some(by) = round.dropped_by.take() {
                    outbox.report(Report::Key(KeyEvent::Dropped));
                    members.end(Exit::Killed { by, reason: KillReason::Rejected });
                }
            }
            self.outsiders.on_present(&present, keys);
            keys.flush(outbox);
        }
        let is_excluded = self.outsiders.refusal.is_some();
        if std::mem::replace(&mut self.is_excluded, is_excluded) != is_excluded {
            members.voting.set_excluded(is_excluded, outbox);
            members.note_quorum();
        }
        let rivals = self.outsiders.unrelated.with_priority();
        if rivals != self.rivals {
            self.rivals.clone_from(&rivals);
            members.voting.set_rivals(rivals, outbox);
            members.note_quorum();
        }
        true
    }

    /// Handles the request to let another host take the place of an absent node.
    pub(super) fn admit(&mut self, node: NodeId) -> Reply {
        if self.seating.seat(node).is_none() {
            return Reply::Refused(Refusal::UnknownNode(node));
        }
        let Some(keys) = self.keys.as_mut().filter(|keys| keys.record.current.is_some()) else {
            return Reply::Refused(Refusal::NoAgreedKey);
        };
        if !self.round.as_ref().is_some_and(|round| round.nodes.contains(&node.get())) {
            self.seating.admit(node, &mut keys.record.roster);
            self.has_news = true;
        }
        Reply::Done
    }
}

#[cfg(test)]
mod tests;
