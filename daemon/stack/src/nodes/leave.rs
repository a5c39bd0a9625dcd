//! Clean departure of this node: it announces that it leaves, and leaves the ring when the
//! announcement is delivered. The client that requested it gets the reply at that time, when the
//! other nodes are informed. A node between two rings leaves immediately.

use totem::Lane;

use super::super::command::{Leave, RequestId};
use super::super::effect::{Refusal, Reply};
use super::super::outbox::Outbox;
use super::message::Message;

/// State of the departure, if it has begun.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Leaving(Option<PendingLeave>);

#[derive(Clone, Copy, Debug)]
struct PendingLeave {
    request: RequestId,
    leave: Leave,
    /// The announcement was delivered, or the ring was left without one.
    done: bool,
}

impl Leaving {
    pub(crate) const fn has_begun(self) -> bool {
        self.0.is_some()
    }

    /// Announces the departure, unless it has already begun.
    pub(crate) fn begin(&mut self, request: RequestId, leave: Leave, outbox: &mut Outbox) {
        if self.has_begun() {
            outbox.reply(request, Reply::Refused(Refusal::Leaving));
            return;
        }
        self.0 = Some(PendingLeave { request, leave, done: false });
        outbox.multicast(Lane::Sync, Message::Leave(leave).encode());
    }

    /// Handles the delivery of the announcement. Returns whether the ring may be left now.
    pub(crate) fn on_announced(&mut self, outbox: &mut Outbox) -> bool {
        self.0.as_mut().is_some_and(|begun| begun.finish(outbox))
    }

    /// Leaves immediately between two rings, where nobody can receive the announcement. Returns
    /// whether this node does so. It stays if the other nodes must lower their expected votes,
    /// because they need the announcement for that.
    pub(crate) fn leaves_between_rings(&mut self, outbox: &mut Outbox) -> bool {
        let begun = self.0.as_mut().filter(|begun| !begun.leave.remove);
        begun.is_some_and(|begun| begun.finish(outbox))
    }
}

impl PendingLeave {
    /// Replies to the request. Returns false if that was done before.
    fn finish(&mut self, outbox: &mut Outbox) -> bool {
        if !self.done {
            outbox.reply(self.request, Reply::Done);
        }
        !std::mem::replace(&mut self.done, true)
    }
}
