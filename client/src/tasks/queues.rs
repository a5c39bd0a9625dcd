//! Received notices by kind, so that tasks that wait for different kinds lose none.

use std::collections::VecDeque;

use crate::error::Error;
use crate::groups::{Assembly, GroupEvent};
use crate::inbox::{MAX_HELD, OVERHEAD};
use crate::proto::notice::What;
use crate::quorum::Change;

/// Limit in bytes of a queue that no call has asked for yet. The program may never ask.
const MAX_UNREQUESTED: usize = 16 << 20;

#[derive(Debug, Default)]
pub(super) struct Queues {
    changes: Queue,
    group: Queue,
    others: Queue,
    /// Sequence number of the next notice.
    received: u64,
    assembly: Assembly,
}

#[derive(Debug, Default)]
struct Queue {
    /// Notices with their sequence numbers.
    notices: VecDeque<(u64, What)>,
    bytes: usize,
    is_requested: bool,
    /// Number of notices that were dropped. Later ones are dropped too, until a call reports it.
    dropped: usize,
}

impl Queues {
    pub(super) fn push(&mut self, notice: What) {
        let queue = match notice {
            What::Membership(_)
            | What::Quorum(_)
            | What::StateChange(_)
            | What::TryShutdown(_)
            | What::ConfigUpdate(_) => &mut self.changes,
            What::GroupView(_) | What::GroupMessage(_) | What::GroupRing(_) => &mut self.group,
            What::Configuration(_)
            | What::Message(_)
            | What::MapChange(_)
            | What::TreeChange(_)
            | What::Data(_)
            | What::PortChange(_)
            | What::View(_) => &mut self.others,
        };
        queue.push(self.received, notice);
        self.received += 1;
    }

    /// Takes the oldest notice of any kind.
    pub(super) fn notice(&mut self) -> Result<Option<What>, Error> {
        let mut queues = [&mut self.changes, &mut self.group, &mut self.others];
        queues.iter_mut().try_for_each(|queue| queue.request())?;
        let oldest = |queue: &&mut Queue| queue.notices.front().map_or(u64::MAX, |it| it.0);
        Ok(queues.into_iter().min_by_key(oldest).and_then(Queue::pop))
    }

    pub(super) fn change(&mut self) -> Result<Option<Change>, Error> {
        self.changes.request()?;
        self.changes.pop().map_or(Ok(None), Change::of)
    }

    pub(super) fn group_event(&mut self) -> Result<Option<GroupEvent>, Error> {
        self.group.request()?;
        while let Some(notice) = self.group.pop() {
            if let Some(event) = self.assembly.take(notice)? {
                return Ok(Some(event));
            }
        }
        Ok(None)
    }
}

impl Queue {
    fn push(&mut self, number: u64, notice: What) {
        let limit = if self.is_requested { MAX_HELD } else { MAX_UNREQUESTED };
        if self.dropped > 0 || self.bytes > limit {
            self.dropped += std::mem::take(&mut self.notices).len() + 1;
            self.bytes = 0;
        } else {
            self.bytes += size(&notice);
            self.notices.push_back((number, notice));
        }
    }

    /// Notes that a call wants this kind. Fails if notices were dropped.
    fn request(&mut self) -> Result<(), Error> {
        self.is_requested = true;
        match std::mem::take(&mut self.dropped) {
            0 => Ok(()),
            dropped => Err(Error::Overrun(dropped)),
        }
    }

    fn pop(&mut self) -> Option<What> {
        let (_, notice) = self.notices.pop_front()?;
        self.bytes -= size(&notice);
        Some(notice)
    }
}

fn size(notice: &What) -> usize {
    notice.encoded_len() + OVERHEAD
}
