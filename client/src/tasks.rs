//! Asynchronous connection to the daemon for `tokio`.
//!
//! Notices are awaited on a separate socket. Requests block, so they run on the thread pool of the
//! runtime, one after the other in the order of the calls. Cancelling a future never loses a
//! notice. One task may wait for changes and another for group events: each notice is kept until a
//! call asks for its kind.
//!
//! ```no_run
//! # async fn example() -> Result<(), client::Error> {
//! use client::Change;
//! use client::tasks::Daemon;
//!
//! let daemon = Daemon::open("/run/cluster/clusterd.sock", "example").await?;
//! daemon.ask(|connection| connection.watch(true)).await?;
//! let status = daemon.ask(|connection| connection.status()).await?;
//! println!("{} of {}", status.me.name, status.cluster);
//! loop {
//!     match daemon.change().await? {
//!         Change::Quorum(verdict) => println!("quorate: {}", verdict.quorate),
//!         other => println!("{other:?}"),
//!     }
//! }
//! # }
//! ```

mod queues;

use std::future::poll_fn;
use std::io;
use std::path::PathBuf;
use std::pin::pin;
use std::sync::{Arc, Mutex, PoisonError};
use std::task::Poll;

use tokio::io::Interest;
use tokio::net::UnixStream;
use tokio::sync::Notify;
use tokio::task::spawn_blocking;

use self::queues::Queues;
use crate::connection::{Connection, REPLY_TIMEOUT};
use crate::error::Error;
use crate::events::Events;
use crate::groups::GroupEvent;
use crate::proto::notice;
use crate::quorum::Change;

/// A connection to the daemon of this node, which several tasks may share.
#[derive(Debug)]
pub struct Daemon {
    /// Tokio's mutex is fair, so requests are sent in the order of the calls.
    requests: Arc<tokio::sync::Mutex<Connection>>,
    notices: Events,
    /// The notice socket, registered with the runtime.
    readiness: UnixStream,
    queues: Mutex<Queues>,
    /// Wakes all waiting calls when one of them has queued a notice.
    queued: Notify,
}

impl Daemon {
    /// Like [`Connection::open`]. Must be called within a runtime that drives I/O.
    ///
    /// # Errors
    /// As [`Connection::open`].
    pub async fn open(socket: impl Into<PathBuf>, name: &str) -> Result<Self, Error> {
        let (socket, name) = (socket.into(), name.to_owned());
        let (requests, notices) = run_blocking(move || {
            let requests = Connection::open(&socket, &name)?;
            let notices = Events::of(&requests, &socket, &name, Some(REPLY_TIMEOUT))?;
            Ok((requests, notices))
        })
        .await?;
        let readiness = notices.stream().try_clone()?;
        readiness.set_nonblocking(true)?;
        let requests = Arc::new(tokio::sync::Mutex::new(requests));
        let readiness = UnixStream::from_std(readiness)?;
        Ok(Self { requests, notices, readiness, queues: Mutex::default(), queued: Notify::new() })
    }

    /// Calls a method of [`Connection`], except those that wait for notices; these arrive here
    /// instead. Once the request has started, it is completed even if the future is dropped.
    ///
    /// # Errors
    /// The errors of the called method.
    pub async fn ask<T, F>(&self, what: F) -> Result<T, Error>
    where
        T: Send + 'static,
        F: FnOnce(&mut Connection) -> Result<T, Error> + Send + 'static,
    {
        let mut requests = Arc::clone(&self.requests).lock_owned().await;
        run_blocking(move || what(&mut requests)).await
    }

    /// Waits for the oldest notice of any kind. Dropping the future loses none. A notice that has
    /// begun to arrive is read to its end without yielding, because the daemon writes it without a
    /// pause.
    ///
    /// # Errors
    /// The connection ended, or [`Error::Overrun`]: notices were dropped because no call took them.
    /// Up to 512 MiB of each kind are kept, and 16 MiB before the first call for that kind.
    pub async fn next(&self) -> Result<notice::What, Error> {
        self.wait(Queues::notice).await
    }

    /// Waits for the next change of the cluster, as [`Connection::change`]. Other notices are kept
    /// for the other methods.
    ///
    /// # Errors
    /// As [`Daemon::next`].
    pub async fn change(&self) -> Result<Change, Error> {
        self.wait(Queues::change).await
    }

    /// Waits for the next event of the process group, as [`Connection::group_event`]. Other notices
    /// are kept for the other methods.
    ///
    /// # Errors
    /// As [`Daemon::next`].
    pub async fn group_event(&self) -> Result<GroupEvent, Error> {
        self.wait(Queues::group_event).await
    }

    /// Queues notices from the socket until `take` has a result.
    async fn wait<T>(
        &self,
        take: impl Fn(&mut Queues) -> Result<Option<T>, Error>,
    ) -> Result<T, Error> {
        loop {
            let mut queued = pin!(self.queued.notified());
            {
                // The lock covers the socket too, so that the queues keep the order of arrival.
                let mut queues = self.queues.lock().unwrap_or_else(PoisonError::into_inner);
                if let Some(taken) = take(&mut queues)? {
                    return Ok(taken);
                }
                if let Some(notice) = self.receive()? {
                    queues.push(notice);
                    self.queued.notify_waiters();
                }
            }
            let mut readable = pin!(self.readiness.readable());
            poll_fn(|context| match queued.as_mut().poll(context) {
                Poll::Ready(()) => Poll::Ready(Ok(())),
                Poll::Pending => readable.as_mut().poll(context),
            })
            .await?;
        }
    }

    /// Reads one notice if the socket has one.
    fn receive(&self) -> Result<Option<notice::What>, Error> {
        let read = || self.notices.here().transpose().ok_or(io::ErrorKind::WouldBlock.into());
        match self.readiness.try_io(Interest::READABLE, read) {
            Err(why) if why.kind() == io::ErrorKind::WouldBlock => Ok(None),
            read => read?.map(Some),
        }
    }
}

/// Runs a blocking call on the thread pool.
async fn run_blocking<T: Send + 'static>(
    what: impl FnOnce() -> Result<T, Error> + Send + 'static,
) -> Result<T, Error> {
    let done = spawn_blocking(what).await;
    done.unwrap_or_else(|ended| Err(io::Error::other(ended).into()))
}

#[cfg(test)]
mod tests;
