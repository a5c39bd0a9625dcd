//! Client requests about process groups.
//!
//! A message must begin with the prefix that the client received when it joined, so a client cannot
//! impersonate another member. Joins and messages leave through the same queue, so a message cannot
//! overtake the join of its sender.

use bytes::Bytes;
use totem::{Guarantee, Topic};

use super::super::api::groups::{GroupCommand, GroupList, Part};
use super::super::command::RequestId;
use super::super::effect::{Refusal, Reply};
use super::super::service::RequestContext;
use super::message::{self, OVERHEAD, PREFIX};
use super::{Groups, JoinState, Local};

/// Approximate maximum size of a reply with groups and members, bytes.
const MAX_REPLY: usize = 256 << 10;

impl GroupCommand {
    /// Whether this is the last fragment of a message that was sent in several.
    #[must_use]
    pub fn ends_message(&self) -> bool {
        let Self::Multicast { message, .. } = self else { return false };
        message.get(PREFIX).copied().and_then(Part::from_number) == Some(Part::Last)
    }
}

impl Groups {
    /// Executes a client request.
    pub(in super::super) fn command(
        &mut self,
        command: GroupCommand,
        context: &mut RequestContext<'_>,
    ) {
        let session = context.request.session;
        let reply = match command {
            GroupCommand::Join { .. } | GroupCommand::Leave | GroupCommand::Multicast { .. }
                if context.members.is_ending() =>
            {
                Reply::Refused(Refusal::Leaving)
            }
            GroupCommand::Join { group, pid, ring } => {
                self.join(session, Local::joining(session, group, pid, ring), context.outbox)
            }
            GroupCommand::Leave => self.leave(session, context.outbox),
            GroupCommand::Multicast { guarantee, message } => {
                let Some(reply) = self.send_message(guarantee, message, context) else { return };
                reply
            }
            GroupCommand::Members(group) => Reply::GroupMembers(self.registry.members(&group)),
            GroupCommand::List { after } => Reply::Groups(self.all(&after)),
            GroupCommand::WatchRing(on) => {
                self.watch(session, on);
                Reply::Done
            }
        };
        context.reply(reply);
    }

    /// Sends a message of a member. The last fragment of a message gets its reply when it is
    /// delivered.
    fn send_message(
        &mut self,
        guarantee: Guarantee,
        message: Bytes,
        context: &mut RequestContext<'_>,
    ) -> Option<Reply> {
        let (topic, part) = match self.part(context.request, &message) {
            Ok(checked) => checked,
            Err(refusal) => return Some(Reply::Refused(refusal)),
        };
        if context.outbox.has_data() {
            return Some(Reply::Refused(Refusal::TryAgain));
        }
        match context.multicast_on(Some(topic), guarantee, message) {
            Ok(()) if part == Part::Last => {
                self.sent(context.request);
                None
            }
            Ok(()) => Some(Reply::Done),
            Err(Refusal::TooLarge { size, most: max }) => {
                let size = size.saturating_sub(OVERHEAD);
                let max = max.saturating_sub(OVERHEAD);
                Some(Reply::Refused(Refusal::TooLarge { size, most: max }))
            }
            Err(refusal) => Some(Reply::Refused(refusal)),
        }
    }

    /// Checks that the client may send this message. Returns its topic, and the position of the
    /// fragment.
    fn part(&self, request: RequestId, message: &Bytes) -> Result<(Topic, Part), Refusal> {
        let local = self.local.get(&request.session).filter(|it| it.standing != JoinState::Leaving);
        let topic = local.ok_or(Refusal::NotInGroup)?.topic;
        if !message.starts_with(&message::prefix(request.session)) {
            return Err(Refusal::NotItsOwn);
        }
        let part = message.get(PREFIX).copied().and_then(Part::from_number);
        Ok((topic, part.ok_or(Refusal::NotItsOwn)?))
    }

    pub(super) fn sent(&mut self, request: RequestId) {
        if let Some(local) = self.local.get_mut(&request.session) {
            local.sent.push(request);
        }
    }

    pub(super) fn all(&self, after: &Bytes) -> GroupList {
        let mut list = GroupList::default();
        let mut size = 0;
        for (name, members) in self.registry.groups_after(after) {
            if size >= MAX_REPLY {
                list.more = true;
                break;
            }
            size += name.len() + 16 * members.len();
            list.groups.push((name.clone(), members));
        }
        list
    }
}
