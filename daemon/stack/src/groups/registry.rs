//! Members of all process groups. The registry changes only with messages and configurations that
//! the ring delivers in total order, so all nodes have the same registry at the same position. The
//! combination of node and process id is unique within a group.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use totem::NodeId;

use super::super::api::groups::{Address, Part};
use super::super::command::SessionId;
use super::message::MemberEntry;

/// One group.
#[derive(Debug, Default)]
struct Group {
    /// Members by node and process id.
    members: BTreeMap<Address, Member>,
    /// Cache: the sessions of the last queried node, valid until the members change.
    here: Option<(NodeId, Arc<[SessionId]>)>,
}

/// Members of all groups, with an index by session.
#[derive(Debug, Default)]
pub(crate) struct Registry {
    groups: BTreeMap<Bytes, Group>,
    index: BTreeMap<(NodeId, SessionId), Membership>,
}

/// Group and process of a member.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Membership {
    pub(crate) group: Bytes,
    pub(crate) pid: u32,
}

/// Result of a received fragment for the local members of the group.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Delivery {
    /// Process id of the sender.
    pub(crate) pid: u32,
    /// All members of the group have received the previous fragments of the message.
    pub(crate) good: bool,
    /// The local sessions that receive it.
    pub(crate) to: Arc<[SessionId]>,
}

#[derive(Debug)]
struct Member {
    session: SessionId,
    parts: Parts,
}

/// State of a fragmented message.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Parts {
    /// No message is in progress, or a new member has missed its beginning.
    Void,
    /// All members have received all fragments so far.
    Good,
}

impl Registry {
    /// Adds a member to its group. Returns false if the session is already a member, or if the
    /// group has a member with the same node and process id.
    pub(crate) fn join(&mut self, node: NodeId, listed: MemberEntry) -> bool {
        let MemberEntry { session, pid, group } = listed;
        let address = Address { node, pid };
        let there = self.groups.get(&group);
        if self.index.contains_key(&(node, session))
            || there.is_some_and(|there| there.members.contains_key(&address))
        {
            return false;
        }
        let Group { members, here } = self.groups.entry(group.clone()).or_default();
        *here = None;
        members.insert(address, Member { session, parts: Parts::Void });
        // The new member has missed the beginning of messages in progress, so no member may receive
        // the rest.
        members.values_mut().for_each(|member| member.parts = Parts::Void);
        self.index.insert((node, session), Membership { group, pid });
        true
    }

    /// Removes a member and returns its group and process id.
    pub(crate) fn leave(&mut self, node: NodeId, session: SessionId) -> Option<Membership> {
        let membership = self.index.remove(&(node, session))?;
        if let Some(Group { members, here }) = self.groups.get_mut(&membership.group) {
            *here = None;
            members.remove(&Address { node, pid: membership.pid });
            if members.is_empty() {
                self.groups.remove(&membership.group);
            }
        }
        Some(membership)
    }

    /// Members of a node.
    pub(crate) fn members_of_node(
        &self,
        node: NodeId,
    ) -> impl Iterator<Item = (SessionId, &Membership)> {
        let range = (node, SessionId(0))..=(node, SessionId(u64::MAX));
        self.index.range(range).map(|(&(_, session), membership)| (session, membership))
    }

    /// All nodes that have members.
    pub(crate) fn nodes(&self) -> Vec<NodeId> {
        let mut nodes: Vec<NodeId> = self.index.keys().map(|&(node, _)| node).collect();
        nodes.dedup();
        nodes
    }

    /// Members of a group, ascending.
    pub(crate) fn members(&self, group: &[u8]) -> Vec<Address> {
        self.groups.get(group).map(Group::addresses).unwrap_or_default()
    }

    /// Number of members of a group.
    pub(crate) fn size(&self, group: &[u8]) -> usize {
        self.groups.get(group).map_or(0, |group| group.members.len())
    }

    /// Sessions of a node that are in a group.
    pub(crate) fn sessions(&mut self, group: &[u8], node: NodeId) -> Arc<[SessionId]> {
        self.groups.get_mut(group).map(|group| group.sessions(node)).unwrap_or_default()
    }

    /// Groups whose names come after this one, ascending.
    pub(crate) fn groups_after(
        &self,
        name: &Bytes,
    ) -> impl Iterator<Item = (&Bytes, Vec<Address>)> {
        let after = (std::ops::Bound::Excluded(name.clone()), std::ops::Bound::Unbounded);
        self.groups.range(after).map(|(name, group)| (name, group.addresses()))
    }

    /// Processes a fragment from a member. Returns the local receivers at node `me`, or `None` if
    /// the sender is not a member.
    pub(crate) fn on_fragment(
        &mut self,
        node: NodeId,
        session: SessionId,
        part: Part,
        me: NodeId,
    ) -> Option<Delivery> {
        let membership = self.index.get(&(node, session))?;
        let group = self.groups.get_mut(&membership.group)?;
        let member = group.members.get_mut(&Address { node, pid: membership.pid })?;
        let good = match part {
            Part::Whole => true,
            Part::First => {
                member.parts = Parts::Good;
                true
            }
            Part::Middle => member.parts == Parts::Good,
            Part::Last => std::mem::replace(&mut member.parts, Parts::Void) == Parts::Good,
        };
        Some(Delivery { pid: membership.pid, good, to: group.sessions(me) })
    }
}

impl Group {
    fn addresses(&self) -> Vec<Address> {
        self.members.keys().copied().collect()
    }

    fn sessions(&mut self, node: NodeId) -> Arc<[SessionId]> {
        if let Some((asked, here)) = &self.here
            && *asked == node
        {
            return Arc::clone(here);
        }
        let range = Address { node, pid: 0 }..=Address { node, pid: u32::MAX };
        let here: Arc<_> = self.members.range(range).map(|(_, member)| member.session).collect();
        self.here = Some((node, Arc::clone(&here)));
        here
    }
}
