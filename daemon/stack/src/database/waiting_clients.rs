//! Clients that wait for a configuration change to be activated on all nodes. Each one receives a
//! reply of the type that belongs to its request, whether the change succeeds or fails.

use confdb::Path;
use confdb::edit::batch::PathEdit;

use crate::api::objects::{ObjectRefused, ObjectsFound};
use crate::api::versions::{NotReloaded, Reloaded};
use crate::command::RequestId;
use crate::effect::Reply;
use crate::outbox::Outbox;

/// A pending configuration change of a client.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct PendingChange {
    pub(crate) author: Requester,
    /// Warnings about the new configuration, for the reply.
    pub(crate) warnings: Vec<String>,
}

/// The client that requested a change, and the type of its reply.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Requester {
    pub(crate) request: RequestId,
    pub(crate) confirmation: ReplyKind,
}

/// A requested change.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Written {
    pub(crate) steps: Vec<PathEdit>,
    /// Path of the first object or key in the request, for error messages.
    pub(crate) about: String,
    pub(crate) confirmation: ReplyKind,
}

/// Content of the reply after the change is active.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum ReplyKind {
    /// The new configuration version.
    Version,
    /// Nothing but success.
    Done,
    /// The handle of the object that was created, which has this path after the change.
    Object(Path),
}

impl Requester {
    /// Replies that the change is active. The handle of a created object is added by the caller
    /// that owns the object tree.
    pub(crate) fn reply(self, reloaded: Reloaded, outbox: &mut Outbox) {
        let reply = match self.confirmation {
            ReplyKind::Version => Reply::Reload(Ok(reloaded)),
            ReplyKind::Done | ReplyKind::Object(_) => Reply::Objects(Ok(ObjectsFound::Done)),
        };
        outbox.reply(self.request, reply);
    }

    /// Replies that the change was refused.
    pub(crate) fn refuse(self, why: NotReloaded, outbox: &mut Outbox) {
        let reply = match self.confirmation {
            ReplyKind::Version => Reply::Reload(Err(why)),
            ReplyKind::Done | ReplyKind::Object(_) => {
                Reply::Objects(Err(ObjectRefused::NotWritten(why)))
            }
        };
        outbox.reply(self.request, reply);
    }
}
