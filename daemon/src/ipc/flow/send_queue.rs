//! Send queue of one client, between the event loop of the daemon and the task of the session.
//!
//! The event loop never waits for a client. The queue is limited in frames and bytes, and a client
//! that lets it overflow is disconnected. Back-pressure starts long before that, at the high
//! watermark ([`super::watermarks`]).
//!
//! Notices that are queued while the session task is not running share one buffer, and are sent in
//! one write.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::{Bytes, BytesMut};
use client::frame::FrameError;
use client::proto::reply;
use thiserror::Error;
use tokio::sync::{Notify, oneshot};

use super::statistics::Statistics;
use super::watermarks::Load;
use crate::ipc::notice_frame::NoticeFrame;
use crate::ipc::{Limits, naming};
use crate::stack::command::SessionId;
use crate::stack::connections::Connection;

/// Size in bytes of a shared buffer for notices.
const PIECE: usize = 64 << 10;

/// Why a frame cannot be queued.
#[derive(Debug, Error)]
pub(in crate::ipc) enum Overrun {
    /// The queue is full, because the client does not read.
    #[error("it does not read: {frames} frames of {bytes} bytes wait for it")]
    Full {
        /// Number of queued frames.
        frames: usize,
        /// Number of queued bytes.
        bytes: usize,
    },
    /// The message exceeds the maximum frame size.
    #[error("cannot encode a message for it: {0}")]
    Frame(FrameError),
}

/// Item in the send queue.
#[derive(Clone, PartialEq, Debug)]
pub(in crate::ipc) enum Item {
    /// Reply to the request with this number. Replies are sent in the order of the requests.
    Reply(u64, reply::What),
    /// Encoded frames with notices, and their number.
    Notices(Bytes, usize),
    /// The frame of one notice in two parts, so that its payload is not copied.
    Large(Bytes, Bytes),
    /// Requests that have finished and need no reply.
    Finished(Vec<u64>),
}

/// Sending end of the queue, used by the event loop.
#[derive(Debug)]
pub(in crate::ipc) struct SendQueue {
    queue: Arc<Queue>,
    statistics: Arc<Statistics>,
    cut: oneshot::Sender<Option<String>>,
    /// Process id of the client; 0 if unknown.
    pid: u32,
    /// Number of times that the client was delayed by flow control.
    holds: u64,
}

/// Receiving end of the queue, used by the session task.
#[derive(Debug)]
pub(in crate::ipc) struct SendQueueReceiver(Arc<Queue>);

#[derive(Debug)]
struct Queue {
    waiting: Mutex<Waiting>,
    filled: Notify,
    limits: Limits,
}

#[derive(Debug, Default)]
struct Waiting {
    items: VecDeque<Item>,
    /// Buffer for notices after all items in `items`, and their number.
    open: BytesMut,
    in_open: usize,
    finished: Vec<u64>,
    frames: usize,
    /// Includes items that the session has taken and not finished yet.
    bytes: usize,
    /// Whether one of the two ends was dropped.
    over: bool,
    /// Whether the event loop must be notified when the client has caught up.
    held: bool,
    /// Whether the client has stopped reading.
    unread: bool,
}

/// Creates the queue.
pub(in crate::ipc) fn channel(
    limits: Limits,
    statistics: Arc<Statistics>,
    pid: Option<i32>,
    cut: oneshot::Sender<Option<String>>,
) -> (SendQueue, SendQueueReceiver) {
    let queue = Queue { waiting: Mutex::default(), filled: Notify::new(), limits };
    let queue = Arc::new(queue);
    let pid = pid.and_then(|pid| u32::try_from(pid).ok()).unwrap_or(0);
    (
        SendQueue { queue: Arc::clone(&queue), statistics, cut, pid, holds: 0 },
        SendQueueReceiver(queue),
    )
}

impl Queue {
    fn lock(&self) -> MutexGuard<'_, Waiting> {
        self.waiting.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Wakes the session task if the queue was empty. Otherwise it has been woken already.
    fn wake_if(&self, idle: bool) {
        if idle {
            self.filled.notify_one();
        }
    }
}

impl Waiting {
    /// Reserves space for a frame of `size` bytes. Returns `false` if the session has ended.
    fn admit(&mut self, size: usize, limits: &Limits) -> Result<bool, Overrun> {
        if self.over {
            // The event `Gone` of the session will follow.
            return Ok(false);
        }
        let Self { frames, bytes, .. } = *self;
        // A single frame may exceed the limit of the queue, because the frame size has a limit of
        // its own.
        if (bytes > 0 && bytes + size > limits.queued_bytes) || frames >= limits.queued_frames {
            return Err(Overrun::Full { frames, bytes });
        }
        self.frames += 1;
        self.bytes += size;
        Ok(true)
    }

    fn close_piece(&mut self) {
        if !self.open.is_empty() {
            let piece = self.open.split().freeze();
            if piece.len() > PIECE {
                // An unusually large buffer is not reused.
                self.open = BytesMut::new();
            }
            self.items.push_back(Item::Notices(piece, self.in_open));
            self.in_open = 0;
        }
    }

    const fn load(&self) -> Load {
        Load { frames: self.frames, bytes: self.bytes }
    }

    /// Whether the queue is empty, so that the session task has to be woken for the next item.
    const fn is_idle(&self) -> bool {
        self.frames == 0 && self.finished.is_empty()
    }

    fn take(&mut self) -> Option<Item> {
        if !self.finished.is_empty() {
            return Some(Item::Finished(std::mem::take(&mut self.finished)));
        }
        if self.items.is_empty() {
            self.close_piece();
        }
        let item = self.items.pop_front()?;
        self.frames -= match &item {
            Item::Reply(..) | Item::Large(..) => 1,
            Item::Notices(_, count) => *count,
            Item::Finished(_) => 0,
        };
        Some(item)
    }
}

impl SendQueue {
    /// Counts a delay by flow control.
    pub(in crate::ipc) const fn count_delay(&mut self) {
        self.holds += 1;
    }

    /// Whether the client has sent its name.
    pub(in crate::ipc) fn has_name(&self) -> bool {
        !self.statistics.client_name().is_empty()
    }

    /// Whether CMAN would count this client as a subsystem.
    pub(in crate::ipc) fn is_subsystem(&self) -> bool {
        naming::is_subsystem(self.statistics.client_name())
    }

    /// Statistics of the connection. `held` means that flow control is delaying the client.
    pub(in crate::ipc) fn statistics(&self, session: SessionId, held: bool) -> Connection {
        let [requests, responses, dispatched] = self.statistics.counts();
        Connection {
            session,
            name: naming::program(self.statistics.client_name()).to_owned(),
            pid: self.pid,
            requests,
            responses,
            dispatched,
            queued: u32::try_from(self.queue.lock().frames).unwrap_or(u32::MAX),
            held,
            holds: self.holds,
        }
    }

    /// Queues a reply.
    pub(in crate::ipc) fn reply(&mut self, number: u64, what: reply::What) -> Result<(), Overrun> {
        self.queue_item(what.encoded_len(), Item::Reply(number, what))
    }

    /// Marks a request without a reply as finished.
    pub(in crate::ipc) fn finish(&self, number: u64) {
        let mut waiting = self.queue.lock();
        let idle = waiting.is_idle();
        if !waiting.over {
            waiting.finished.push(number);
            self.queue.wake_if(idle);
        }
    }

    /// Encodes a notice as a frame of at most `most` bytes and queues it.
    pub(in crate::ipc) fn notify(
        &mut self,
        what: &NoticeFrame<'_>,
        max: usize,
    ) -> Result<(), Overrun> {
        let size = what.size(max).map_err(Overrun::Frame)?;
        if let Some((head, payload)) = what.large_parts(max) {
            return self.queue_item(size, Item::Large(head, payload));
        }
        let mut waiting = self.queue.lock();
        let idle = waiting.is_idle();
        if waiting.admit(size, &self.queue.limits)? {
            if waiting.open.len() + size > waiting.open.capacity() {
                waiting.close_piece();
                // A single notice gets a buffer of its own size, because often none follows.
                let room = if waiting.items.is_empty() { size } else { size.max(PIECE) };
                waiting.open.reserve(room);
            }
            what.append(max, &mut waiting.open).map_err(Overrun::Frame)?;
            waiting.in_open += 1;
            self.queue.wake_if(idle);
        }
        Ok(())
    }

    /// Queues an encoded notice that several clients get.
    pub(in crate::ipc) fn queue_frame(&mut self, frame: Bytes) -> Result<(), Overrun> {
        self.queue_item(frame.len(), Item::Notices(frame, 1))
    }

    /// Queues an item with one frame of `size` bytes.
    fn queue_item(&mut self, size: usize, item: Item) -> Result<(), Overrun> {
        let mut waiting = self.queue.lock();
        let idle = waiting.is_idle();
        if waiting.admit(size, &self.queue.limits)? {
            waiting.close_piece();
            waiting.items.push_back(item);
            self.queue.wake_if(idle);
        }
        Ok(())
    }

    /// Whether the client must read before it may send. If so, the session reports when it has
    /// caught up.
    pub(in crate::ipc) fn is_behind(&self) -> bool {
        let mut waiting = self.queue.lock();
        let behind = waiting.load().holds_back(self.queue.limits.load(), !waiting.unread);
        waiting.held |= behind;
        behind
    }

    /// Ends the session immediately and drops the queue. The client gets the reason, if its socket
    /// accepts that.
    pub(in crate::ipc) fn cut(mut self, why: Option<String>) {
        let (cut, _) = oneshot::channel();
        // Fails if the session has ended already.
        let _ = std::mem::replace(&mut self.cut, cut).send(why);
    }
}

impl Drop for SendQueue {
    fn drop(&mut self) {
        self.queue.lock().over = true;
        self.queue.filled.notify_one();
    }
}

impl SendQueueReceiver {
    /// Removes the next item, if there is one.
    pub(in crate::ipc) fn take(&self) -> Option<Item> {
        self.0.lock().take()
    }

    /// Waits for the next item. Returns `None` at the end of the session. Cancel safe.
    pub(in crate::ipc) async fn next(&self) -> Option<Item> {
        loop {
            let filled = self.0.filled.notified();
            {
                let mut waiting = self.0.lock();
                match waiting.take() {
                    None if waiting.over => return None,
                    None => {}
                    item @ Some(_) => return item,
                }
            }
            filled.await;
        }
    }

    /// Releases the space of finished items.
    pub(in crate::ipc) fn done(&self, bytes: usize) {
        let mut waiting = self.0.lock();
        waiting.bytes = waiting.bytes.saturating_sub(bytes);
    }

    /// Whether the event loop must be notified that the client has caught up. Returns `true` once.
    pub(in crate::ipc) fn has_caught_up(&self) -> bool {
        let mut waiting = self.0.lock();
        waiting.load().is_below_low_watermark(self.0.limits.load())
            && std::mem::take(&mut waiting.held)
    }

    /// Sets whether the client has stopped reading. Returns whether its delayed messages may be
    /// accepted because of that.
    pub(in crate::ipc) fn set_unread(&self, unread: bool) -> bool {
        let mut waiting = self.0.lock();
        waiting.unread = unread;
        unread && std::mem::take(&mut waiting.held)
    }

    /// Drops all items and accepts no more.
    pub(in crate::ipc) fn close(&self) {
        *self.0.lock() = Waiting { over: true, ..Waiting::default() };
    }
}

impl Drop for SendQueueReceiver {
    fn drop(&mut self) {
        self.0.lock().over = true;
    }
}
