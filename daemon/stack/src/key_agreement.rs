//! Agreement on a secret key, for a cluster whose configuration names none.
//!
//! The key that is derived from the cluster's name only lets the nodes meet. When all configured
//! nodes are members, the lowest one proposes a random key, or the `authkey` that all hosts have.
//! With the same steps, a quorate cluster replaces a random key after a node was dropped:
//!
//! 1. Each node sends an ephemeral public key, and the leader replies with the new key, sealed to
//!    it. So a host that can read the ring does not learn the key.
//! 2. Each node syncs the key to its disk as the next one, accepts packets with it, and confirms.
//! 3. After the last confirmation, the nodes encrypt with it. A node that has missed this switches
//!    with the first such packet, also after a power loss.
//!
//! A node that has never joined with the key gets it on request (`outsiders.rs`). The first meeting
//! and these requests trust the address of a node.

mod keys;
mod message;
mod outsiders;
mod round;
mod shell_interface;

use std::collections::BTreeMap;

use confdb::agreed_key::Ids;
use confdb::diff::changes_address;
use totem::{Configuration, Features, Kind, NodeId, NodeSet, Ring};

use self::keys::Keys;
pub use self::message::KeyDatagram;
use self::message::Message;
use self::outsiders::Outsiders;
use self::round::Round;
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
    /// Names of the configured nodes.
    names: BTreeMap<NodeId, String>,
    /// Whether anything has happened since the last [`KeyAgreement::advance`].
    has_news: bool,
    /// Whether that call could not send on the ring.
    is_blocked: bool,
    /// Whether the vote counter denies this node a quorum.
    is_excluded: bool,
}

/// The nodes of the cluster, as this one sees them.
struct View {
    me: u32,
    configured: Ids,
    members: Ids,
    is_quorate: bool,
}

impl View {
    fn of(members: &Members) -> Self {
        let nodes = &members.nodes;
        let configured = nodes.configured().map(NodeId::get).collect();
        let is_quorate = members.is_quorate();
        Self { me: nodes.me().get(), configured, members: ids(&nodes.admitted()), is_quorate }
    }
}

fn ids(nodes: &NodeSet) -> Ids {
    nodes.iter().map(|node| node.get()).collect()
}

fn names(nodes: &[NodeEntry]) -> BTreeMap<NodeId, String> {
    nodes.iter().map(|node| (node.id, node.name.clone())).collect()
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

    fn on_message(
        &mut self,
        message: ServiceMessage,
        context: &mut Context<'_>,
    ) -> Result<(), MessageError> {
        let (ring, content) = Message::decode(message.body)?;
        if let Some(round) = self.round.as_mut().filter(|round| round.ring.seq.get() == ring) {
            let view = View::of(context.members);
            let local = self.keys.as_mut().map(|keys| (keys, &view));
            round.on_message(message.from, content, local, context.outbox);
            self.has_news = true;
        }
        Ok(())
    }

    /// Invites the host of a node that this version adds or renames. A node that catches up does
    /// not, because that host may have joined in the meantime.
    fn on_reconfigured(&mut self, new: &Reconfiguration, context: &mut Context<'_>) {
        let before = std::mem::replace(&mut self.names, names(&new.nodes));
        let nodes = &context.members.nodes;
        for NodeEntry { id, name, .. } in &new.nodes {
            let is_same =
                before.get(id).is_some_and(|old| old == name || changes_address(old, name));
            let has_new_id = !is_same && before.values().any(|old| old == name);
            if let Some(keys) = self.keys.as_mut().filter(|_| has_new_id) {
                // The host may be off, and return with its old id. So a new key waits for it.
                keys.add_holder(id.get());
            }
            if !is_same && nodes.is_admitted(nodes.me()) {
                self.invite(*id);
            }
        }
        self.outsiders.invited.retain(|id| new.nodes.iter().any(|node| node.id.get() == *id));
        self.keys.iter_mut().for_each(|keys| keys.guests.clear());
        // The next offer aborts a proposal that was made for other nodes.
        self.round.iter_mut().for_each(|round| round.sent = None);
        self.has_news = true;
    }
}

impl KeyAgreement {
    pub(super) fn new(nodes: &[NodeEntry]) -> Self {
        Self {
            keys: None,
            round: None,
            outsiders: Outsiders::default(),
            names: names(nodes),
            has_news: false,
            is_blocked: false,
            is_excluded: false,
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
                round.advance(keys, &View::of(members), outbox);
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
        true
    }

    /// Handles the request to let a reinstalled node get the key.
    pub(super) fn admit(&mut self, node: NodeId) -> Reply {
        if !self.names.contains_key(&node) {
            return Reply::Refused(Refusal::UnknownNode(node));
        }
        if self.keys.as_ref().is_none_or(|keys| keys.record.current.is_none()) {
            return Reply::Refused(Refusal::NoAgreedKey);
        }
        self.invite(node);
        Reply::Done
    }

    fn is_holder(&self, node: NodeId) -> bool {
        let key = self.keys.as_ref().and_then(|keys| keys.record.current.as_ref());
        key.is_some_and(|key| key.holders.contains(&node.get()))
    }

    fn is_on_ring(&self, node: NodeId) -> bool {
        self.round.as_ref().is_some_and(|round| round.nodes.contains(&node.get()))
    }

    /// Lets another host take the place of an absent node. A random key changes after it has
    /// joined.
    fn invite(&mut self, node: NodeId) {
        if self.is_on_ring(node) {
            return;
        }
        let is_holder = self.is_holder(node);
        if let Some(key) = self.keys.as_mut().and_then(|keys| keys.record.current.as_mut()) {
            key.is_exposed |= is_holder && !key.is_authkey;
            self.outsiders.invited.insert(node.get());
            self.has_news = true;
        }
    }

    /// Whether a node may get the key. Only a quorum, or all holders together, can tell that it has
    /// never joined.
    fn is_invited(&self, node: NodeId, members: &Members) -> bool {
        let (view, node) = (View::of(members), node.get());
        let is_new = || {
            let (keys, round) = (self.keys.as_ref()?, self.round.as_ref()?);
            let joined = &keys.record.current.as_ref()?.joined;
            let is_informed = !joined.is_empty()
                && view.members.iter().all(|member| round.offers.contains_key(member))
                && (view.is_quorate || (joined & &view.configured).is_subset(&view.members));
            Some(!joined.contains(&node) && (is_informed || keys.guests.contains(&node)))
        };
        self.outsiders.invited.contains(&node) || is_new() == Some(true)
    }
}

#[cfg(test)]
mod tests;
