//! Converts requests and replies of process groups (CPG) between the client protocol and the stack.

use bytes::Bytes;
use client::proto::{self, Reason, reply};

use super::{InvalidRequest, refused};
use crate::group_notices::addresses;
use crate::stack::command::{Command, GroupCommand, MAX_GROUP_NAME};
use crate::stack::effect::{Address, GroupList};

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
