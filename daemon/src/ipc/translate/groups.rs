//! Converts requests and notices of process groups (CPG) between the client protocol and the stack.

use bytes::Bytes;
use client::proto::{self, GroupPart, Reason, notice, reply};
use totem::{Guarantee, RingId};

use super::{InvalidRequest, guarantee, ids, refused};
use crate::stack::command::{Command, GroupCommand, MAX_GROUP_NAME};
use crate::stack::effect::{Address, GroupList, GroupNotice, GroupReason, Part, RingView, View};

pub(super) fn join(join: proto::JoinGroup) -> Result<Command, InvalidRequest> {
    let proto::JoinGroup { group, pid, ring } = join;
    Ok(Command::Group(GroupCommand::Join { group: name(group)?, pid, ring }))
}

pub(super) fn multicast(multicast: proto::GroupMulticast) -> Result<Command, InvalidRequest> {
    let proto::GroupMulticast { guarantee, message } = multicast;
    let guarantee = super::wanted(guarantee)?;
    Ok(Command::Group(GroupCommand::Multicast { guarantee, message }))
}

pub(super) fn members_of(of: proto::GetGroupMembers) -> Command {
    let proto::GetGroupMembers { group } = of;
    Command::Group(GroupCommand::Members(group))
}

pub(super) fn all(get: proto::GetGroups) -> Command {
    let proto::GetGroups { after } = get;
    Command::Group(GroupCommand::List { after })
}

pub(super) const fn watch(watch: proto::WatchRing) -> Command {
    let proto::WatchRing { on } = watch;
    Command::Group(GroupCommand::WatchRing(on))
}

/// Checks the length of a group name.
fn name(name: Bytes) -> Result<Bytes, InvalidRequest> {
    match name.len() {
        1..=MAX_GROUP_NAME => Ok(name),
        size => Err(InvalidRequest(format!(
            "name of a group of {size} bytes, 1 to {MAX_GROUP_NAME} are possible"
        ))),
    }
}

pub(super) fn joined(prefix: &Bytes) -> reply::What {
    reply::What::JoinedGroup(proto::JoinedGroup { prefix: prefix.clone() })
}

pub(super) fn group_members(members: &[Address]) -> reply::What {
    reply::What::GroupMembers(proto::GroupMembers { members: addresses(members) })
}

pub(super) fn list(list: &GroupList) -> reply::What {
    let GroupList { groups, more } = list;
    let group = |(name, members): &(Bytes, Vec<Address>)| proto::Group {
        name: name.clone(),
        members: addresses(members),
    };
    reply::What::Groups(proto::Groups { groups: groups.iter().map(group).collect(), more: *more })
}

pub(super) fn notice(notice: &GroupNotice) -> notice::What {
    match notice {
        GroupNotice::View(View { group, members, joined, left, ring }) => {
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
pub(in super::super) fn group_message(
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

fn addresses(members: &[Address]) -> Vec<proto::GroupMember> {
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

pub(super) fn already_member() -> reply::What {
    let text =
        "this connection is in a group already, or another one of this process is in this group";
    refused(Reason::AlreadyMember, text.to_owned())
}

pub(super) fn not_in_group() -> reply::What {
    refused(Reason::NotInGroup, "this connection is in no group".to_owned())
}

pub(super) fn too_many(max: usize) -> reply::What {
    refused(Reason::TooManyMembers, format!("the group has the maximum of {max} members"))
}

pub(super) fn not_its_own() -> reply::What {
    let text = "the message does not begin with the prefix that the join returned";
    refused(Reason::Invalid, text.to_owned())
}

pub(super) fn interrupted() -> reply::What {
    let text = "a member joined while parts of the message were in transit: it is not delivered";
    refused(Reason::Interrupted, text.to_owned())
}
