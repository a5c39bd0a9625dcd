//! The reads and commands of a guest, from submission to result.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;

use crate::guest::wire::{Call, Done, MAX_CALLS, WAITS};
use crate::host::Host;
use crate::replica::driver::{Caller, MAX_PENDING, Request};
use crate::replication::REQUEST_TIMEOUT;
use crate::replication::wire::Ballot;
use crate::{Error, Wait};

/// No further command is sent while those without a result have this size, bytes.
const MAX_IN_FLIGHT: usize = 1 << 20;

struct Pending<R> {
    call: Call,
    caller: Caller<R>,
    deadline: Duration,
    /// The reply of the local state machine. It counts only after the result of the voter.
    reply: Option<R>,
    /// The epoch for which the call was last sent.
    epoch: Ballot,
}

impl<R> Pending<R> {
    fn size(&self) -> usize {
        self.call.command.as_ref().map_or(0, Bytes::len)
    }

    fn finish(self, result: Result<Option<R>, Error>) {
        // Fails if the caller no longer waits.
        let _ = self.caller.send(result);
    }
}

pub(super) struct Queue<R> {
    host: Arc<dyn Host>,
    last_id: u64,
    unsent: BTreeMap<u64, Pending<R>>,
    sent: BTreeMap<u64, Pending<R>>,
    /// The last epoch for which the voter has refused a command, because it has left that epoch.
    ended: Option<Ballot>,
    /// The epoch for the next commands. Those of earlier epochs can no longer take effect.
    epoch: Ballot,
    /// The last epoch in which a command has ended with an unknown outcome.
    unsettled: Option<Ballot>,
}

impl<R> Queue<R> {
    pub(super) fn new(host: Arc<dyn Host>, unsettled: Option<Ballot>) -> Self {
        let (unsent, sent, epoch) = (BTreeMap::new(), BTreeMap::new(), Ballot::default());
        Self { host, last_id: 0, unsent, sent, ended: None, epoch, unsettled }
    }

    pub(super) const fn unsettled(&self) -> Option<Ballot> {
        self.unsettled
    }

    pub(super) fn len(&self) -> usize {
        self.unsent.len() + self.sent.len()
    }

    pub(super) fn has_room(&self) -> bool {
        self.len() < MAX_PENDING
    }

    pub(super) fn push(&mut self, request: Request<R>) {
        let (command, caller) = match request {
            Request::Submit(command, caller) => (command, caller),
            // Only a voter makes this request.
            Request::Store(_) => return,
        };
        self.last_id += 1;
        let call = Call { id: self.last_id, command };
        let deadline = self.host.now() + REQUEST_TIMEOUT;
        let pending = Pending { call, caller, deadline, reply: None, epoch: Ballot::default() };
        self.unsent.insert(self.last_id, pending);
    }

    /// Returns the calls for the next message, and withdraws those that are cancelled.
    pub(super) fn take_unsent(&mut self, epoch: Ballot) -> Vec<Call> {
        self.epoch = epoch;
        let (mut calls, mut size) = (Vec::new(), self.sent.values().map(Pending::size).sum());
        while MAX_IN_FLIGHT > size
            && self.sent.len() < MAX_CALLS
            && self.ended != Some(epoch)
            && let Some((id, pending)) = self.unsent.pop_first()
        {
            if !pending.caller.is_closed() {
                size += pending.size();
                calls.push(pending.call.clone());
                self.sent.insert(id, Pending { epoch, ..pending });
            }
        }
        calls
    }

    pub(super) fn on_applied(&mut self, id: u64, reply: R) {
        self.sent.entry(id).and_modify(|pending| pending.reply = Some(reply));
    }

    pub(super) fn on_done(&mut self, done: Done) {
        let Some(mut pending) = self.sent.remove(&done.id) else { return };
        if let Some(why) = done.error {
            return pending.finish(Err(Error::Encoding(format!("on the voter: {why}"))));
        }
        let result = match done.refusal.map(|it| WAITS.decode(it)) {
            // The command has no effect, and is repeated in the next epoch.
            Some(Wait::CatchUp) if pending.call.command.is_some() => {
                self.ended = self.ended.max(Some(pending.epoch));
                self.unsent.insert(done.id, pending);
                return;
            }
            Some(wait) => Err(Error::Unavailable(wait)),
            None if !done.is_applied => {
                self.unsettled = Some(self.epoch);
                Err(Error::OutcomeUnknown)
            }
            None if pending.call.command.is_none() => Ok(None),
            // There is no reply if a snapshot has replaced the entry.
            None => {
                let reply = pending.reply.take().filter(|_| !self.host.loses_reply());
                reply.map(Some).ok_or(Error::OutcomeUnknown)
            }
        };
        pending.finish(result);
    }

    /// Ends the calls whose deadline has passed.
    pub(super) fn expire(&mut self, reason: Wait) {
        let now = self.host.now();
        // A timeout on the voter looks like the end of an epoch, and must not block later calls.
        if self.unsent.values().next().is_none_or(|it| it.deadline <= now) {
            self.ended = None;
        }
        for (is_sent, all) in [(false, &mut self.unsent), (true, &mut self.sent)] {
            while let Some(first) = all.first_entry().filter(|it| it.get().deadline <= now) {
                let is_unknown = is_sent && first.get().call.command.is_some();
                let why = if is_unknown {
                    self.unsettled = Some(self.epoch);
                    Error::OutcomeUnknown
                } else {
                    Error::Unavailable(reason)
                };
                first.remove().finish(Err(why));
            }
        }
    }

    /// The voter may still submit a command that it has received, so only reads are sent again.
    pub(super) fn on_disconnect(&mut self) {
        self.ended = None;
        for (id, pending) in std::mem::take(&mut self.sent) {
            if pending.call.command.is_none() {
                self.unsent.insert(id, pending);
            } else {
                self.unsettled = Some(self.epoch);
                pending.finish(Err(Error::OutcomeUnknown));
            }
        }
    }
}
