//! Converts the notices of process groups (CPG) to the client protocol. The test kit of the library
//! uses this module, too, so it must compile on every system.

use bytes::Bytes;
use client::proto::{self, GroupPart, notice};
use totem::{Guarantee, NodeId, NodeSet, RingId};

use crate::stack::effect::{Address, GroupNotice, GroupReason, GroupView, Part, RingView};

/// A notice of a group as a client receives it.
#[must_use]
pub fn notice(notice: &GroupNotice) -> notice::What {
    match notice {
        GroupNotice::View(GroupView { group, members, joined, left, ring }) => {
            let (generation, representative) = ring.map_or((0, 0), identity);
            notice::What::GroupView(proto::GroupView {
                group: group.clone(),
                members: addresses(members),
                joined: changes(joined),
                left: changes(left),
                generation,
                representative,
            })
        }
        GroupNotice::Message { from, guarantee, part, payload, transitional } => {
            let message = group_message(*from, *guarantee, *part, *transitional);
            notice::What::GroupMessage(proto::GroupMessage { payload: payload.clone(), ..message })
        }
        GroupNotice::Ring(RingView { ring, members }) => {
            let (generation, representative) = identity(*ring);
            let members = ids(members);
            notice::What::GroupRing(proto::GroupRing { generation, representative, members })
        }
    }
}

/// A group message without its payload.
pub(crate) fn group_message(
    from: Address,
    promised: Guarantee,
    part: Part,
    transitional: bool,
) -> proto::GroupMessage {
    proto::GroupMessage {
        node: from.node.get(),
        pid: from.pid,
        guarantee: guarantee(promised).into(),
        part: self::part(part).into(),
        payload: Bytes::new(),
        transitional,
    }
}

const fn identity(ring: RingId) -> (u64, u32) {
    (ring.seq.get(), ring.representative.get())
}

pub(crate) fn addresses(members: &[Address]) -> Vec<proto::GroupMember> {
    let reason = proto::GroupReason::Unspecified.into();
    members.iter().map(|&Address { node, pid }| member(node.get(), pid, reason)).collect()
}

fn changes(changes: &[(Address, GroupReason)]) -> Vec<proto::GroupMember> {
    changes.iter().map(|&(member, reason)| change(member, reason)).collect()
}

fn change(Address { node, pid }: Address, reason: GroupReason) -> proto::GroupMember {
    let reason = match reason {
        GroupReason::Join => proto::GroupReason::Join,
        GroupReason::Leave => proto::GroupReason::Leave,
        GroupReason::NodeDown => proto::GroupReason::NodeDown,
        GroupReason::NodeUp => proto::GroupReason::NodeUp,
        GroupReason::ProcessDown => proto::GroupReason::ProcessDown,
    };
    member(node.get(), pid, reason.into())
}

const fn member(node: u32, pid: u32, reason: i32) -> proto::GroupMember {
    proto::GroupMember { node, pid, reason }
}

const fn part(part: Part) -> GroupPart {
    match part {
        Part::Whole => GroupPart::Whole,
        Part::First => GroupPart::First,
        Part::Middle => GroupPart::Middle,
        Part::Last => GroupPart::Last,
    }
}

pub(crate) fn guarantee(guarantee: Guarantee) -> proto::Guarantee {
    match guarantee {
        Guarantee::Agreed => proto::Guarantee::Agreed,
        Guarantee::Safe => proto::Guarantee::Safe,
    }
}

pub(crate) fn ids(nodes: &NodeSet) -> Vec<u32> {
    nodes.iter().copied().map(NodeId::get).collect()
}
