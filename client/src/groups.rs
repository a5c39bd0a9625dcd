//! Process groups (Corosync's CPG): clients join by name, and all members receive the same messages
//! and membership changes in the same order.
//!
//! A connection can be in one group at a time. Its first event is the [`View`] that lists it as
//! joined, and its last event the one that lists it as left. Messages may be sent as soon as
//! [`Connection::join_group`] has returned. Messages that were sent in parts are dropped if their
//! sender leaves, or if a member joins that has missed the first part.
//!
//! Groups also work on nodes without quorum. A client that must not act there checks the verdict
//! (see [`crate::quorum`]) or uses [`crate::strict`] mode.
//!
//! ```no_run
//! # fn main() -> Result<(), client::Error> {
//! use client::{Connection, GroupEvent, Guarantee};
//!
//! let mut daemon = Connection::open("/run/cluster/clusterd.sock".as_ref(), "example")?;
//! daemon.join_group(b"lamps", std::process::id(), false)?;
//! daemon.group_send(Guarantee::Agreed, b"on")?;
//! while let Some(event) = daemon.group_event(None)? {
//!     match event {
//!         GroupEvent::View(view) => println!("members are {:?}", view.members),
//!         GroupEvent::Message(message) => println!("{:?}: {:?}", message.from, message.payload),
//!         GroupEvent::Ring(ring) => println!("nodes are {:?}", ring.members),
//!     }
//! }
//! # Ok(())
//! # }
//! ```

mod message;

use std::collections::BTreeMap;
use std::io::IoSlice;
use std::time::Instant;

use bytes::{Bytes, BytesMut};

pub use self::message::{MAX_MESSAGE_SIZE, MAX_PART_SIZE, Outgoing};
use crate::connection::{Connection, wrong_reply};
use crate::error::Error;
use crate::evs::Guarantee;
#[cfg(doc)]
use crate::proto::Reason;
use crate::proto::{self, GroupPart, notice, reply, request};

/// A member of a group.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct Member {
    /// Id of the member's node.
    pub node: u32,
    /// Process id that the member passed when it joined.
    pub pid: u32,
}

/// Why a member joined or left.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Why {
    /// The member joined the group.
    Join,
    /// The member left the group.
    Leave,
    /// The node of the member failed or left.
    NodeDown,
    /// The node joined, together with the member.
    NodeUp,
    /// The process ended without leaving the group.
    ProcessDown,
}

/// An event for a member of a group.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum GroupEvent {
    /// The members of the group changed.
    View(View),
    /// A message of the group.
    Message(GroupMessage),
    /// The ring that carries the groups changed.
    Ring(Ring),
}

/// The members of a group, valid for all following messages.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct View {
    /// Name of the group.
    pub group: Bytes,
    /// The members, ascending.
    pub members: Vec<Member>,
    /// Members that joined, ascending, with the reason.
    pub joined: Vec<(Member, Why)>,
    /// Members that left, ascending, with the reason.
    pub left: Vec<(Member, Why)>,
    /// Sequence number of the current ring.
    pub generation: u64,
    /// Member of that ring with the lowest id. Together with `generation` it identifies the ring.
    pub representative: u32,
}

/// A message of a group.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct GroupMessage {
    /// Sender of the message.
    pub from: Member,
    /// Delivery guarantee of the message.
    pub guarantee: Guarantee,
    /// Content of the message.
    pub payload: Bytes,
    /// The message was delivered after the end of its ring, and is guaranteed to reach only members
    /// that move to the next ring together. A safe message without this flag has reached every
    /// member.
    pub transitional: bool,
}

/// The ring that carries the groups; the same one as in [`crate::Membership`].
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Ring {
    /// Sequence number of the ring.
    pub generation: u64,
    /// Member of the ring with the lowest id. Together with `generation` it identifies the ring.
    pub representative: u32,
    /// Ids of the ring members that belong to this cluster, ascending.
    pub members: Vec<u32>,
}

/// Joining and listing groups.
impl Connection {
    /// Joins a group as process `pid` of this node. With `ring`, the first view is followed by the
    /// current ring.
    ///
    /// # Errors
    /// As [`Connection::request`]; refused with [`Reason::AlreadyMember`] while this connection is
    /// in a group or the group has a member with the same `pid` on this node, with
    /// [`Reason::TryAgain`] while either of them is leaving, and with [`Reason::TooManyMembers`].
    pub fn join_group(&mut self, group: &[u8], pid: u32, ring: bool) -> Result<(), Error> {
        let group = Bytes::copy_from_slice(group);
        let join = proto::JoinGroup { group, pid, ring };
        let answer = self.request(request::What::JoinGroup(join))?;
        let reply::What::JoinedGroup(proto::JoinedGroup { prefix }) = answer else {
            return Err(wrong_reply("join group"));
        };
        self.group_session().prefix = prefix;
        Ok(())
    }

    /// Leaves the group. The last event is the view that lists this member as left.
    ///
    /// # Errors
    /// As [`Connection::request`]; refused with [`Reason::NotInGroup`].
    pub fn leave_group(&mut self) -> Result<(), Error> {
        self.request_done("leave group", request::What::LeaveGroup(proto::LeaveGroup {}))
    }

    /// Returns the members of a group, ascending. Needs no permission.
    ///
    /// # Errors
    /// As [`Connection::request`].
    pub fn group_members(&mut self, group: &[u8]) -> Result<Vec<Member>, Error> {
        let group = Bytes::copy_from_slice(group);
        let what = request::What::GroupMembers(proto::GetGroupMembers { group });
        let reply::What::GroupMembers(answer) = self.request(what)? else {
            return Err(wrong_reply("group members"));
        };
        Ok(members(&answer.members))
    }

    /// Returns all groups by name, with their members. Needs no permission. Concurrent changes may
    /// be missing.
    ///
    /// # Errors
    /// As [`Connection::request`].
    pub fn group_list(&mut self) -> Result<Vec<(Bytes, Vec<Member>)>, Error> {
        let mut groups: Vec<(Bytes, Vec<Member>)> = Vec::new();
        loop {
            let after = groups.last().map(|(name, _)| name.clone()).unwrap_or_default();
            let what = request::What::Groups(proto::GetGroups { after });
            let reply::What::Groups(answer) = self.request(what)? else {
                return Err(wrong_reply("groups"));
            };
            let none = answer.groups.is_empty();
            groups.extend(answer.groups.into_iter().map(|it| (it.name, members(&it.members))));
            if none || !answer.more {
                return Ok(groups);
            }
        }
    }

    /// Subscribes to changes of the ring that carries the groups, or unsubscribes.
    ///
    /// # Errors
    /// As [`Connection::request`].
    pub fn watch_ring(&mut self, on: bool) -> Result<(), Error> {
        self.request_done("watch ring", request::What::WatchRing(proto::WatchRing { on }))
    }
}

/// Sending and receiving messages.
impl Connection {
    /// Sends a message to all members of the group, including this one. Returns when the daemon has
    /// accepted it; for a fragmented message, when its position in the total order is fixed.
    ///
    /// # Errors
    /// As [`Connection::request`]; refused with [`Reason::NotInGroup`], with [`Reason::TryAgain`]
    /// while there is no room or this client must first read its events, and with
    /// [`Reason::Interrupted`] when a member joined while the parts were sent, so that nobody
    /// receives the message. It may be sent again in the last two cases.
    pub fn group_send(&mut self, guarantee: Guarantee, payload: &[u8]) -> Result<(), Error> {
        self.check_notice_backlog()?;
        let prefix = self.group_session().prefix.clone();
        let timeout = self.reply_timeout();
        let deadline = || timeout.map(|timeout| Instant::now() + timeout);
        Outgoing::new(&prefix, guarantee, &[IoSlice::new(payload)])?.send(self, deadline)
    }

    /// Sends a message of at most [`MAX_PART_SIZE`] bytes without waiting for a reply. If the ring
    /// has no room, the message waits in the daemon, and later calls block. A message that can
    /// never be sent ends the connection.
    ///
    /// # Errors
    /// As [`Connection::post`]: [`Reason::TryAgain`] until this client has read its events.
    pub fn group_post(&mut self, guarantee: Guarantee, payload: &[u8]) -> Result<(), Error> {
        let prefix = self.group_session().prefix.clone();
        let timeout = self.reply_timeout();
        let deadline = || timeout.map(|timeout| Instant::now() + timeout);
        Outgoing::new(&prefix, guarantee, &[IoSlice::new(payload)])?.post(self, deadline)
    }

    /// Waits for the next event of the group, until `deadline` (`None`: forever); `Ok(None)` after
    /// the deadline. Other notices are skipped. To receive both, use [`Connection::notice`] and an
    /// [`Assembly`].
    ///
    /// # Errors
    /// The connection ended.
    pub fn group_event(&mut self, deadline: Option<Instant>) -> Result<Option<GroupEvent>, Error> {
        loop {
            let Some(notice) = self.notice(deadline)? else { return Ok(None) };
            if let Some(event) = self.group_session().assembly.take(notice)? {
                return Ok(Some(event));
            }
        }
    }
}

/// State of the process group that a connection has joined.
#[derive(Debug, Default)]
pub(crate) struct GroupSession {
    /// Prefix of all its messages, assigned by the daemon.
    prefix: Bytes,
    assembly: Assembly,
}

/// Fragments a message into parts of at most [`MAX_PART_SIZE`] bytes. `prefix` is
/// [`proto::JoinedGroup::prefix`]. Only the last part needs a reply.
///
/// # Errors
/// [`Error::Refused`] for more than [`MAX_MESSAGE_SIZE`] bytes.
pub fn parts(
    prefix: &[u8],
    guarantee: Guarantee,
    payload: &[u8],
) -> Result<Vec<proto::GroupMulticast>, Error> {
    Ok(Outgoing::new(prefix, guarantee, &[IoSlice::new(payload)])?.parts().collect())
}

/// Reassembles fragmented messages.
#[derive(Debug, Default)]
pub struct Assembly {
    /// Parts received so far, by sender.
    partial: BTreeMap<Member, BytesMut>,
}

impl Assembly {
    /// Converts a notice into an event. Returns `None` if the notice is not about a group, or is a
    /// part of a message but not the last one.
    ///
    /// # Errors
    /// The notice is invalid, or a message exceeds [`MAX_MESSAGE_SIZE`].
    pub fn take(&mut self, notice: notice::What) -> Result<Option<GroupEvent>, Error> {
        match notice {
            notice::What::GroupView(view) => {
                let view = View::try_from(view)?;
                self.on_view(&view);
                Ok(Some(GroupEvent::View(view)))
            }
            notice::What::GroupMessage(message) => {
                Ok(self.on_message(message)?.map(GroupEvent::Message))
            }
            notice::What::GroupRing(ring) => {
                let proto::GroupRing { generation, representative, members } = ring;
                Ok(Some(GroupEvent::Ring(Ring { generation, representative, members })))
            }
            notice::What::Membership(_)
            | notice::What::Quorum(_)
            | notice::What::Configuration(_)
            | notice::What::Message(_)
            | notice::What::StateChange(_)
            | notice::What::Data(_)
            | notice::What::PortChange(_)
            | notice::What::TryShutdown(_)
            | notice::What::ConfigUpdate(_)
            | notice::What::MapChange(_)
            | notice::What::View(_)
            | notice::What::TreeChange(_) => Ok(None),
        }
    }

    /// Whether no incomplete message is buffered.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.partial.is_empty()
    }

    fn on_view(&mut self, view: &View) {
        if view.joined.is_empty() {
            self.partial.retain(|member, _| view.members.contains(member));
        } else {
            self.partial.clear();
        }
    }

    fn on_message(&mut self, received: proto::GroupMessage) -> Result<Option<GroupMessage>, Error> {
        let proto::GroupMessage { node, pid, guarantee, part, payload, transitional } = received;
        let from = Member { node, pid };
        let number = |what: &str, number: i32| {
            Error::Protocol(format!("no {what} of a message has number {number}"))
        };
        let guarantee = match proto::Guarantee::try_from(guarantee) {
            Ok(proto::Guarantee::Agreed) => Guarantee::Agreed,
            Ok(proto::Guarantee::Safe) => Guarantee::Safe,
            Err(_) => return Err(number("guarantee", guarantee)),
        };
        let payload = match GroupPart::try_from(part).map_err(|_| number("part", part))? {
            GroupPart::Whole => payload,
            GroupPart::First => {
                self.partial.insert(from, BytesMut::from(payload));
                return Ok(None);
            }
            GroupPart::Middle => {
                self.append(from, &payload)?;
                return Ok(None);
            }
            GroupPart::Last => {
                self.append(from, &payload)?;
                let Some(whole) = self.partial.remove(&from) else { return Ok(None) };
                whole.freeze()
            }
        };
        Ok(Some(GroupMessage { from, guarantee, payload, transitional }))
    }

    fn append(&mut self, from: Member, part: &[u8]) -> Result<(), Error> {
        let Some(partial) = self.partial.get_mut(&from) else { return Ok(()) };
        let size = partial.len() + part.len();
        if size > MAX_MESSAGE_SIZE {
            return Err(Error::Protocol(format!(
                "message of {size} bytes, at most {MAX_MESSAGE_SIZE}"
            )));
        }
        partial.extend_from_slice(part);
        Ok(())
    }
}

fn members(received: &[proto::GroupMember]) -> Vec<Member> {
    received
        .iter()
        .map(|&proto::GroupMember { node, pid, reason: _ }| Member { node, pid })
        .collect()
}

fn changes(received: &[proto::GroupMember]) -> Result<Vec<(Member, Why)>, Error> {
    let change = |&proto::GroupMember { node, pid, reason }: &proto::GroupMember| {
        let why = match proto::GroupReason::try_from(reason) {
            Ok(proto::GroupReason::Join) => Why::Join,
            Ok(proto::GroupReason::Leave) => Why::Leave,
            Ok(proto::GroupReason::NodeDown) => Why::NodeDown,
            Ok(proto::GroupReason::NodeUp) => Why::NodeUp,
            Ok(proto::GroupReason::ProcessDown) => Why::ProcessDown,
            Ok(proto::GroupReason::Unspecified) | Err(_) => {
                let text = format!("no reason of a member has number {reason}");
                return Err(Error::Protocol(text));
            }
        };
        Ok((Member { node, pid }, why))
    };
    received.iter().map(change).collect()
}

impl TryFrom<proto::GroupView> for View {
    type Error = Error;

    fn try_from(received: proto::GroupView) -> Result<Self, Error> {
        let proto::GroupView { group, members, joined, left, generation, representative } =
            received;
        let (joined, left) = (changes(&joined)?, changes(&left)?);
        let members = self::members(&members);
        Ok(Self { group, members, joined, left, generation, representative })
    }
}

#[cfg(test)]
mod tests;
