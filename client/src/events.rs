//! A separate socket for the notices of a connection. It is readable exactly while a notice is
//! pending, as event loops of C programs expect.
//!
//! Several threads may wait for notices while others send requests on the [`Connection`]. Notices
//! are buffered while a request waits for the daemon; see [`Events::take_in`].

use std::io;
use std::os::fd::{AsFd, BorrowedFd};
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use rustix::event::PollFlags;
use rustix::io::Errno;
use rustix::net::{SendFlags, send};

use crate::connection::{
    Connection, MAX_REPLY_FRAME, VERSION, cannot_connect, message, unsolicited_reply, wait,
    wrong_reply,
};
use crate::error::Error;
use crate::frame;
use crate::inbox::Inbox;
use crate::proto::{self, from_daemon, notice, reply, request};

/// The notice socket of one [`Connection`].
#[derive(Debug)]
pub struct Events(Arc<Inbox>);

impl Events {
    /// Redirects all notices of `connection` to a new socket. Call this before subscribing to
    /// anything.
    ///
    /// # Errors
    /// As [`Connection::open`]; [`Error::Refused`] when the connection already has a notice socket.
    pub fn of(
        connection: &Connection,
        socket: &Path,
        name: &str,
        reply_timeout: Option<Duration>,
    ) -> Result<Self, Error> {
        let deadline = reply_timeout.map(|timeout| Instant::now() + timeout);
        let stream = UnixStream::connect(socket).map_err(|why| cannot_connect(socket, why))?;
        let limit = usize::try_from(connection.welcome().max_reply).unwrap_or(MAX_REPLY_FRAME);
        let limit = limit.clamp(frame::MAX_FRAME, MAX_REPLY_FRAME);
        let events = Self(Arc::new(Inbox::new(stream, limit)));
        let hello = proto::Hello { version: VERSION, name: name.to_owned() };
        let listen = proto::Listen { key: connection.welcome().key.clone() };
        events.request(1, request::What::Hello(hello), deadline)?;
        let answer = events.request(2, request::What::Listen(listen), deadline)?;
        if answer != reply::What::Done(proto::Done {}) {
            return Err(wrong_reply("listen"));
        }
        connection.attach_inbox(&events.0);
        Ok(events)
    }

    /// Waits for the next notice, until `deadline` (`None`: forever); `Ok(None)` after the
    /// deadline. A frame that has begun to arrive is read to its end.
    ///
    /// # Errors
    /// The connection ended, together with the other one.
    pub fn take(&self, deadline: Option<Instant>) -> Result<Option<notice::What>, Error> {
        while let Some(message) = self.message(deadline)? {
            if let Some(notice) = into_notice(message)? {
                self.0.on_notice_taken();
                return Ok(Some(notice));
            }
        }
        Ok(None)
    }

    /// Returns the next notice, if one has arrived.
    ///
    /// # Errors
    /// As [`Events::take`].
    pub fn here(&self) -> Result<Option<notice::What>, Error> {
        while let Some(content) = self.0.frame()? {
            if let Some(notice) = into_notice(message(content)?)? {
                self.0.on_notice_taken();
                return Ok(Some(notice));
            }
        }
        Ok(None)
    }

    /// Moves all received notices from the socket into memory, up to 512 MiB. Later calls return
    /// them in the same order. The daemon accepts no messages from a client with too many pending
    /// notices, so this is for clients that send and cannot handle notices at that moment. Returns
    /// whether there is room for more.
    ///
    /// # Errors
    /// As [`Events::take`].
    pub fn take_in(&self) -> Result<bool, Error> {
        self.0.take_in()
    }

    /// Whether to ask the client to read its notices before it sends more. True once, and again
    /// after the client has taken a notice. A client that tries again without reading cannot read
    /// at that moment, and needs [`Events::take_in`].
    #[must_use]
    pub fn may_ask_to_read(&self) -> bool {
        self.0.ask_to_read()
    }

    /// The socket, to register it with an event loop.
    #[cfg(feature = "tokio")]
    pub(crate) fn stream(&self) -> &UnixStream {
        self.0.stream()
    }

    fn request(
        &self,
        id: u64,
        what: request::What,
        deadline: Option<Instant>,
    ) -> Result<reply::What, Error> {
        let frame = frame::encode(&proto::Request { id, what: Some(what) }, frame::MAX_FRAME)?;
        let mut rest: &[u8] = &frame;
        while !rest.is_empty() {
            match send(self.0.stream(), rest, SendFlags::NOSIGNAL) {
                Ok(sent) => rest = rest.get(sent..).unwrap_or_default(),
                Err(Errno::INTR) => {}
                Err(Errno::PIPE | Errno::CONNRESET) => break,
                Err(why) => return Err(io::Error::from(why).into()),
            }
        }
        let reply = match self.message(deadline)? {
            None => return Err(Error::TimedOut),
            Some(from_daemon::What::Reply(reply)) => reply,
            Some(from_daemon::What::Notice(_)) => return Err(wrong_reply("listen")),
        };
        if let Some(reply::What::Refused(why)) = reply.what {
            return Err(Error::Refused { reason: why.reason(), text: why.text });
        }
        reply.what.filter(|_| reply.id == id).ok_or_else(|| wrong_reply("listen"))
    }

    fn message(&self, deadline: Option<Instant>) -> Result<Option<from_daemon::What>, Error> {
        loop {
            if let Some(content) = self.0.frame()? {
                return message(content).map(Some);
            }
            if !wait(self.0.stream().as_fd(), PollFlags::IN, deadline)? {
                return Ok(None);
            }
        }
    }
}

impl AsFd for Events {
    /// Readable while a notice is pending, or after the daemon has disconnected.
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.0.stream().as_fd()
    }
}

/// The notice in a message; `None` for a notice of an unknown type.
fn into_notice(what: from_daemon::What) -> Result<Option<notice::What>, Error> {
    match what {
        from_daemon::What::Notice(notice) => Ok(notice.what),
        from_daemon::What::Reply(reply) => Err(unsolicited_reply(&reply)),
    }
}

#[cfg(test)]
mod tests;
