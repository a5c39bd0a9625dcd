//! The interface of a direct connection between two replicas: ordered frames without gaps.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use bytes::Bytes;
use tokio::sync::mpsc;

use super::Task;
use crate::replication::wire::Ticket;

/// Maximum size of the frames that wait for one connection, bytes. A peer that is further behind
/// is disconnected, and catches up in the next epoch.
const MAX_QUEUED: usize = 32 << 20;

/// Approximate memory of a waiting frame without its content, bytes.
const OVERHEAD: usize = 64;

/// An open connection. The function passes frames in both directions until the connection fails.
pub(crate) type Pipe = Box<dyn FnOnce(Outgoing, Incoming) -> Task<'static, io::Error> + Send>;

/// The two replicas of a connection.
#[derive(Clone, Debug)]
pub(crate) struct Ends {
    pub(crate) own: Ticket,
    pub(crate) peer: Ticket,
    /// Whether this end opens the connection.
    pub(crate) dials: bool,
    /// Whether it may share a TCP connection with other replicas.
    pub(crate) may_share: bool,
}

impl Ends {
    /// The same bytes at both ends, which tell this connection from all others.
    pub(crate) fn id(&self) -> Vec<u8> {
        self.own.id.iter().zip(&self.peer.id).map(|(own, peer)| own ^ peer).collect()
    }
}

#[derive(Debug)]
pub(crate) enum Signal {
    Opened(Outbox),
    Frame(Bytes),
    /// A part of the next frame has arrived.
    Progress,
    Closed,
}

/// Passes the signals of one peer to its replica, together with a number that identifies them.
#[derive(Clone, Debug)]
pub(crate) struct Incoming {
    pub(crate) number: u64,
    pub(crate) signals: mpsc::Sender<(u64, Signal)>,
}

impl Incoming {
    pub(crate) async fn pass(&self, signal: Signal) {
        // Fails if the replica has ended, which ends the caller, too.
        let _ = self.signals.send((self.number, signal)).await;
    }
}

/// The end of the queue of a connection that the replica fills.
#[derive(Debug)]
pub(crate) struct Outbox {
    frames: mpsc::UnboundedSender<Bytes>,
    size: Arc<AtomicUsize>,
}

impl Outbox {
    /// Returns `false` if the queue is full.
    pub(crate) fn push(&self, frame: Bytes) -> bool {
        if self.size.fetch_add(OVERHEAD + frame.len(), Ordering::Relaxed) >= MAX_QUEUED {
            return false;
        }
        // Fails if the connection has ended, which a signal reports.
        let _ = self.frames.send(frame);
        true
    }

    /// Whether the connection has ended.
    pub(crate) fn is_closed(&self) -> bool {
        self.frames.is_closed()
    }
}

#[derive(Debug)]
pub(crate) struct Outgoing {
    frames: mpsc::UnboundedReceiver<Bytes>,
    size: Arc<AtomicUsize>,
}

impl Outgoing {
    /// Waits for the next frame. Fails after the replica has given up the connection.
    pub(crate) async fn next(&mut self) -> io::Result<Bytes> {
        let frame = self.frames.recv().await.ok_or(io::ErrorKind::ConnectionAborted)?;
        self.size.fetch_sub(OVERHEAD + frame.len(), Ordering::Relaxed);
        Ok(frame)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.frames.is_empty()
    }
}

pub(crate) fn queue() -> (Outbox, Outgoing) {
    let ((sender, receiver), size) = (mpsc::unbounded_channel(), Arc::<AtomicUsize>::default());
    (Outbox { frames: sender, size: Arc::clone(&size) }, Outgoing { frames: receiver, size })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn only_the_frames_that_wait_count_for_the_limit() {
        let ((outbox, mut outgoing), frame) = (queue(), Bytes::from(vec![0; (1 << 20) - OVERHEAD]));
        assert!((0..32).all(|_| outbox.push(frame.clone())));
        outgoing.next().await.unwrap();
        assert_eq!([outbox.push(frame.clone()), outbox.push(frame)], [true, false]);
    }
}
