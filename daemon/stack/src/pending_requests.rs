//! Pending client requests that are answered when this node's own message comes back through the
//! ring.
//!
//! Every request gets exactly one reply, and never that of another request. A request is matched by
//! the content of its message, not by its position in the queue. The ring delivers the messages of
//! a node in FIFO order. When a message comes back, all earlier ones that have not come back are
//! lost.
//!
//! A service keeps one [`PendingRequests`]. It calls [`PendingRequests::add`] next to
//! `Outbox::multicast`, [`PendingRequests::returned`] for each of its own messages that the ring
//! delivers, even if the message had no effect, and [`PendingRequests::give_up`] when no more
//! messages will be delivered.

use std::collections::VecDeque;

use super::command::RequestId;

/// Maximum number of pending requests. Clients that send a request, disconnect and reconnect must
/// not exhaust the daemon's memory while the ring is stalled.
const MAX_REQUESTS: usize = 1024;

/// Pending requests, each with the message that was sent for it.
#[derive(Debug)]
pub(crate) struct PendingRequests<T>(VecDeque<(T, RequestId)>);

/// Requests that are resolved by a message that came back.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct Returned {
    /// Request that the message was sent for; `None` if the service sent it on its own.
    pub(crate) request: Option<RequestId>,
    /// Requests whose messages were lost. The caller must refuse them.
    pub(crate) lost: Vec<RequestId>,
}

impl<T> Default for PendingRequests<T> {
    fn default() -> Self {
        Self(VecDeque::new())
    }
}

impl<T: PartialEq> PendingRequests<T> {
    /// Whether the queue is full. The caller must refuse further requests, and clients can retry.
    pub(crate) fn is_full(&self) -> bool {
        self.0.len() >= MAX_REQUESTS
    }

    /// Stores a request with the message that was sent for it.
    pub(crate) fn add(&mut self, message: T, request: RequestId) {
        self.0.push_back((message, request));
    }

    /// Resolves the requests for a message of this node that came back.
    pub(crate) fn returned(&mut self, message: &T) -> Returned {
        let Some(index) = self.0.iter().position(|(of, _)| of == message) else {
            return Returned::default();
        };
        let mut requests: Vec<RequestId> =
            self.0.drain(..=index).map(|(_, request)| request).collect();
        let request = requests.pop();
        Returned { request, lost: requests }
    }

    /// Removes all requests when no more messages will come back. The caller must refuse them.
    pub(crate) fn give_up(&mut self) -> impl Iterator<Item = RequestId> {
        std::mem::take(&mut self.0).into_iter().map(|(_, request)| request)
    }
}

#[cfg(test)]
mod tests;
