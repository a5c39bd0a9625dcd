//! Process groups (CPG): clients join a group by name, multicast messages to its members in total
//! order, and receive a notification for each change of its membership.
//!
//! Joins and leaves are ordered messages like any other. All members therefore see the same
//! membership at the same position in the message stream, and a client can send immediately after
//! its request to join. Messages of processes that are not members at that position are discarded.
//! Each membership that a client receives contains the client itself, except the last one after it
//! has left.
//!
//! After a ring change all nodes exchange the lists of their members (`sync.rs`) before the service
//! delivers other messages. The members of lost nodes are removed at that point. A node that is
//! lost before the exchange is complete does not add any members. Nodes that continue together from
//! the same ring already agree on their members.
//!
//! The groups span the nodes of this cluster on the current ring, whether it is quorate or not.
//! Payloads are forwarded, never stored.

pub(crate) mod message;
mod registry;
mod requests;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use totem::{Configuration, Guarantee, Kind, NodeId, NodeSet, Plant, RingId, Topic, planted};

use self::message::{MemberEntry, Message, decode_list, encode_list};
use self::registry::{Delivery, Membership, Registry};
use super::api::groups::{Address, GroupNotice, GroupReason, GroupView, Part, RingView};
use super::command::{RequestId, SessionId};
use super::effect::{Effect, Notice, Refusal, Reply, Report};
use super::outbox::Outbox;
use super::service::{Context, Service, ServiceMessage};
use super::sync::States;
use super::wire::{MessageError, ServiceId};

/// Maximum number of local members. Their list must fit the limits of the state exchange.
const MAX_LOCAL_MEMBERS: usize = 7000;

/// Maximum number of members that a group may have when another one joins.
const MAX_GROUP_MEMBERS: usize = 1024;

/// A part of a message to a group.
struct Fragment {
    guarantee: Guarantee,
    part: Part,
    payload: Bytes,
}

/// A local client that is joining, is a member, or is leaving.
#[derive(Debug)]
struct Local {
    group: Bytes,
    pid: u32,
    standing: JoinState,
    /// The local members of a group share one topic, so that a bypass keeps their order. A join
    /// would otherwise overtake the leave of a dead process whose safe message is deferred.
    topic: Topic,
    /// Send the ring membership after the first group membership.
    wants_ring: bool,
    /// Requests with the last fragment of a message, in sending order. The reply follows the
    /// delivery.
    sent: Vec<RequestId>,
}

impl Local {
    const fn joining(session: SessionId, group: Bytes, pid: u32, wants_ring: bool) -> Self {
        let topic = Topic::Group(session.0);
        Self { group, pid, standing: JoinState::Joining, topic, wants_ring, sent: Vec::new() }
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum JoinState {
    /// The join is sent and not yet delivered.
    Joining,
    Joined,
    /// The leave is sent and not yet delivered.
    Leaving,
}

/// State of the process group service on this node.
#[derive(Debug)]
pub(crate) struct Groups {
    me: NodeId,
    registry: Registry,
    local: BTreeMap<SessionId, Local>,
    /// The current ring.
    ring: Option<RingId>,
    /// Nodes of this cluster on the last ring that completed the exchange of members.
    peers: NodeSet,
    /// Nodes that continue to the next ring. Not empty between a transitional and the next regular
    /// configuration.
    survivors: NodeSet,
    /// Nodes that took part in every ring change since the last completed exchange of members.
    along: Option<NodeSet>,
    /// The last announced ring membership.
    announced: Option<RingView>,
    watchers: BTreeSet<SessionId>,
    plant: Plant,
}

impl Service for Groups {
    fn id(&self) -> Option<ServiceId> {
        Some(ServiceId::Groups)
    }

    fn on_ring(&mut self, new: &Configuration, _lost: &NodeSet, _context: &mut Context<'_>) {
        self.on_configuration(new);
    }

    fn state(&mut self) -> Vec<Vec<u8>> {
        self.list()
    }

    fn on_synced(&mut self, states: &States, context: &mut Context<'_>) {
        self.on_lists(context.members.ours(), states, context.outbox);
    }

    fn on_message(
        &mut self,
        message: ServiceMessage,
        context: &mut Context<'_>,
    ) -> Result<(), MessageError> {
        self.handle_message(message, context.outbox)
    }

    fn on_disconnected(&mut self, session: SessionId, context: &mut Context<'_>) {
        self.remove_session(session, context.outbox);
    }

    fn on_left(&mut self, context: &mut Context<'_>) {
        for request in self.local.values_mut().flat_map(|local| std::mem::take(&mut local.sent)) {
            context.outbox.reply(request, Reply::Refused(Refusal::Leaving));
        }
    }
}

impl Groups {
    pub(crate) fn new(me: NodeId, plant: Plant) -> Self {
        Self {
            me,
            registry: Registry::default(),
            local: BTreeMap::new(),
            ring: None,
            peers: NodeSet::new(),
            survivors: NodeSet::new(),
            along: None,
            announced: None,
            watchers: BTreeSet::new(),
            plant,
        }
    }

    /// Whether a client of this node is a member of a group.
    pub(crate) fn has_local_members(&self) -> bool {
        self.registry.members_of_node(self.me).next().is_some()
    }

    // -- the ring -------------------------------------------------------------------------------

    /// Records a ring configuration. Lost nodes are announced after the exchange of members, when
    /// all nodes are informed of the same rings.
    fn on_configuration(&mut self, configuration: &Configuration) {
        if configuration.kind == Kind::Transitional {
            self.survivors.clone_from(&configuration.members);
            let along = self.along.get_or_insert_with(|| configuration.members.clone());
            along.retain(|node| configuration.members.contains(node));
            return;
        }
        self.ring = Some(configuration.ring);
        self.survivors.clear();
    }

    /// The members of this node, for the state exchange.
    fn list(&self) -> Vec<Vec<u8>> {
        encode_list(self.registry.members_of_node(self.me).map(|(session, membership)| {
            MemberEntry { session, pid: membership.pid, group: membership.group.clone() }
        }))
    }

    /// Applies the members of all nodes after a state exchange. `peers` are the nodes of this
    /// cluster.
    fn on_lists(&mut self, peers: NodeSet, states: &States, outbox: &mut Outbox) {
        self.peers = peers;
        let along = self.along.take().unwrap_or_default();
        let kept = planted!(self.plant, GroupsKeepTheDead);
        self.remove_members(|node| kept || along.contains(&node), outbox);
        let lists = self.lists(states, outbox);
        let peers = self.peers.clone();
        self.remove_members(|node| peers.contains(&node), outbox);
        self.remove_unlisted(&lists, outbox);
        let mut joined: BTreeMap<Bytes, Vec<(Address, GroupReason)>> = BTreeMap::new();
        for (node, list) in lists {
            for listed in list {
                let (group, address) = (listed.group.clone(), Address { node, pid: listed.pid });
                if self.registry.join(node, listed) {
                    joined.entry(group).or_default().push((address, GroupReason::NodeUp));
                }
            }
        }
        for (group, mut joined) in joined {
            joined.sort_unstable();
            self.notify_view(group, joined, Vec::new(), outbox);
        }
        if let Some(ring) = self.ring {
            let members = self.peers.clone();
            let announced = RingView { ring, members };
            self.announced = Some(announced.clone());
            let to: Arc<[SessionId]> = self.watchers.iter().copied().collect();
            notify(to, GroupNotice::Ring(announced), outbox);
        }
    }

    /// Decodes the lists of the other nodes. That of this node comes from the registry.
    fn lists(&self, states: &States, outbox: &mut Outbox) -> BTreeMap<NodeId, Vec<MemberEntry>> {
        let mut lists = BTreeMap::new();
        for &node in self.peers.iter().filter(|&&node| node != self.me) {
            let pieces = states.pieces(ServiceId::Groups, node).iter();
            let list: Result<Vec<_>, _> = pieces.map(|piece| decode_list(piece.clone())).collect();
            match list {
                Ok(list) => drop(lists.insert(node, list.into_iter().flatten().collect())),
                Err(error) => outbox.report(Report::Malformed { node, error }),
            }
        }
        lists
    }

    /// Removes the members of all nodes that do not satisfy `stays`.
    fn remove_members(&mut self, stays: impl Fn(NodeId) -> bool, outbox: &mut Outbox) {
        let gone =
            self.registry.nodes().into_iter().filter(|&node| node != self.me && !stays(node));
        let gone: Vec<(NodeId, SessionId)> = gone
            .flat_map(|node| {
                self.registry.members_of_node(node).map(move |(session, _)| (node, session))
            })
            .collect();
        self.remove(gone, GroupReason::NodeDown, outbox);
    }

    /// Removes members that are missing in the list of their own node. Their leave was sent on a
    /// ring whose messages did not all reach this node.
    fn remove_unlisted(&mut self, lists: &BTreeMap<NodeId, Vec<MemberEntry>>, outbox: &mut Outbox) {
        let mut gone = Vec::new();
        for (&node, list) in lists {
            let named: BTreeSet<SessionId> = list.iter().map(|listed| listed.session).collect();
            let unnamed = self.registry.members_of_node(node).filter(|(it, _)| !named.contains(it));
            gone.extend(unnamed.map(|(session, _)| (node, session)));
        }
        self.remove(gone, GroupReason::ProcessDown, outbox);
    }

    fn remove(&mut self, gone: Vec<(NodeId, SessionId)>, why: GroupReason, outbox: &mut Outbox) {
        let mut left: BTreeMap<Bytes, Vec<(Address, GroupReason)>> = BTreeMap::new();
        for (node, session) in gone {
            if let Some(Membership { group, pid }) = self.registry.leave(node, session) {
                left.entry(group).or_default().push((Address { node, pid }, why));
            }
        }
        for (group, mut left) in left {
            left.sort_unstable();
            self.notify_view(group, Vec::new(), left, outbox);
        }
    }

    /// Handles a message of a node about groups.
    fn handle_message(
        &mut self,
        message: ServiceMessage,
        outbox: &mut Outbox,
    ) -> Result<(), MessageError> {
        let ServiceMessage { from, guarantee, body } = message;
        let message = Message::decode(body)?;
        if !self.peers.contains(&from) {
            return Ok(());
        }
        match message {
            Message::Join(listed) => self.on_join(from, listed, outbox),
            Message::Leave { session, why } => self.on_leave(from, session, why, outbox),
            Message::Multicast { session, part, payload } => {
                let fragment = Fragment { guarantee, part, payload };
                self.on_multicast(from, session, fragment, outbox);
            }
        }
        Ok(())
    }

    fn on_join(&mut self, node: NodeId, listed: MemberEntry, outbox: &mut Outbox) {
        let (session, pid, group) = (listed.session, listed.pid, listed.group.clone());
        if !self.registry.join(node, listed) {
            return;
        }
        self.notify_view(
            group,
            vec![(Address { node, pid }, GroupReason::Join)],
            Vec::new(),
            outbox,
        );
        let Some(local) = self.local.get_mut(&session).filter(|_| node == self.me) else { return };
        if local.standing == JoinState::Joining {
            local.standing = JoinState::Joined;
        }
        if local.wants_ring
            && let Some(announced) = self.announced.clone()
        {
            notify([session].into(), GroupNotice::Ring(announced), outbox);
        }
    }

    fn on_leave(
        &mut self,
        node: NodeId,
        session: SessionId,
        why: GroupReason,
        outbox: &mut Outbox,
    ) {
        let Some(Membership { group, pid }) = self.registry.leave(node, session) else { return };
        let left = vec![(Address { node, pid }, why)];
        if node == self.me && self.local.remove(&session).is_some() {
            let view = self.view(group.clone(), Vec::new(), left.clone());
            notify([session].into(), GroupNotice::View(view), outbox);
        }
        self.notify_view(group, Vec::new(), left, outbox);
    }

    fn on_multicast(
        &mut self,
        node: NodeId,
        session: SessionId,
        fragment: Fragment,
        outbox: &mut Outbox,
    ) {
        let Fragment { guarantee, part, payload } = fragment;
        let delivery = self.registry.on_fragment(node, session, part, self.me);
        let Some(Delivery { pid, good, to }) = delivery else { return };
        if good {
            let from = Address { node, pid };
            let transitional = !self.survivors.is_empty();
            let message = GroupNotice::Message { from, guarantee, part, payload, transitional };
            notify(to, message, outbox);
        }
        let local = self.local.get_mut(&session).filter(|_| node == self.me);
        if part == Part::Last
            && let Some(local) = local.filter(|local| !local.sent.is_empty())
        {
            let reply = if good { Reply::Done } else { Reply::Refused(Refusal::Interrupted) };
            outbox.reply(local.sent.remove(0), reply);
        }
    }

    // -- clients --------------------------------------------------------------------------------

    /// Handles a request to join a group.
    fn join(&mut self, session: SessionId, new: Local, outbox: &mut Outbox) -> Reply {
        let (group, pid) = (&new.group, new.pid);
        let same = self.local.values().find(|local| local.group == *group && local.pid == pid);
        let refusal = match self.local.get(&session).or(same).map(|local| local.standing) {
            Some(JoinState::Joining | JoinState::Joined) => Some(Refusal::AlreadyMember),
            Some(JoinState::Leaving) => Some(Refusal::TryAgain),
            None if self.local.len() >= MAX_LOCAL_MEMBERS => {
                Some(Refusal::TooManyMembers(MAX_LOCAL_MEMBERS))
            }
            None if self.registry.size(group) >= MAX_GROUP_MEMBERS => {
                Some(Refusal::TooManyMembers(MAX_GROUP_MEMBERS))
            }
            None if outbox.is_full() => Some(Refusal::TryAgain),
            None => None,
        };
        if let Some(refusal) = refusal {
            return Reply::Refused(refusal);
        }
        let listed = MemberEntry { session, pid, group: group.clone() };
        let topic = self.local.values().find(|it| it.group == *group).unwrap_or(&new).topic;
        outbox.multicast_on(topic, Message::Join(listed).encode());
        self.local.insert(session, Local { topic, ..new });
        Reply::JoinedGroup(message::prefix(session).into())
    }

    /// Handles a request to leave the group.
    fn leave(&mut self, session: SessionId, outbox: &mut Outbox) -> Reply {
        if self.end(session, GroupReason::Leave, outbox) {
            Reply::Done
        } else {
            Reply::Refused(Refusal::NotInGroup)
        }
    }

    /// Handles the end of a client.
    fn remove_session(&mut self, session: SessionId, outbox: &mut Outbox) {
        self.watchers.remove(&session);
        self.end(session, GroupReason::ProcessDown, outbox);
    }

    /// Sends the leave of a member to all nodes. Returns false if the session is not a member, or
    /// if it is already leaving.
    fn end(&mut self, session: SessionId, why: GroupReason, outbox: &mut Outbox) -> bool {
        let local = self.local.get_mut(&session);
        let Some(local) = local.filter(|local| local.standing != JoinState::Leaving) else {
            return false;
        };
        local.standing = JoinState::Leaving;
        outbox.multicast_on(local.topic, Message::Leave { session, why }.encode());
        true
    }

    fn watch(&mut self, session: SessionId, on: bool) {
        if on {
            self.watchers.insert(session);
        } else {
            self.watchers.remove(&session);
        }
    }

    // -- notifications --------------------------------------------------------------------------

    fn view(
        &self,
        group: Bytes,
        joined: Vec<(Address, GroupReason)>,
        left: Vec<(Address, GroupReason)>,
    ) -> GroupView {
        let members = self.registry.members(&group);
        GroupView { group, members, joined, left, ring: self.ring }
    }

    /// Notifies the local members of a group about its membership.
    fn notify_view(
        &mut self,
        group: Bytes,
        joined: Vec<(Address, GroupReason)>,
        left: Vec<(Address, GroupReason)>,
        outbox: &mut Outbox,
    ) {
        let to = self.registry.sessions(&group, self.me);
        if !to.is_empty() {
            notify(to, GroupNotice::View(self.view(group, joined, left)), outbox);
        }
    }
}

fn notify(to: Arc<[SessionId]>, notice: GroupNotice, outbox: &mut Outbox) {
    if !to.is_empty() {
        outbox.push(Effect::NotifyAll { to, notice: Notice::Group(notice) });
    }
}

#[cfg(test)]
mod tests;
