//! The connection to the daemon, with blocking calls; for event loops there are a file descriptor
//! and [`Connection::dispatch`].
//!
//! The connection never reconnects, because only the client can decide which requests and
//! subscriptions to repeat. It needs no runtime and starts no thread.
//!
//! Replies arrive in the order of the requests. Notices that arrive before a reply are queued, up
//! to a limit, until the client takes them.

mod replies;
mod send_buffer;

use std::collections::VecDeque;
use std::io::{self, IoSlice, Read};
use std::os::fd::{AsFd, BorrowedFd};
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::sync::{Arc, OnceLock, Weak};
use std::time::{Duration, Instant};

use bytes::BytesMut;
use prost::Message;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::net::{SendAncillaryBuffer, SendFlags, Shutdown, sendmsg, shutdown};

use self::replies::match_reply;
pub(crate) use self::replies::{message, unsolicited_reply, wrong_reply};
use self::send_buffer::SendBuffer;
use crate::error::Error;
use crate::frame::{self, Decoder, Tailed};
use crate::groups::GroupSession;
use crate::inbox::{Inbox, MAX_HELD, OVERHEAD};
use crate::proto::{self, from_daemon, reply, request};

/// Version of the protocol between client and daemon.
pub const VERSION: u32 = 1;

/// Default reply timeout.
pub const REPLY_TIMEOUT: Duration = Duration::from_secs(30);

/// Number of queued notices above which a client is asked to read before it multicasts more, since
/// every multicast comes back as a notice.
const NOTICE_BACKLOG: usize = 8 << 10;

/// The same limit in bytes.
const NOTICE_BACKLOG_BYTES: usize = 32 << 20;

/// Largest frame accepted from the daemon, independent of the limit that it announces.
pub(crate) const MAX_REPLY_FRAME: usize = 64 << 20;

/// Maximum number of buffers in one `sendmsg` call (`IOV_MAX`).
const MAX_IO_SLICES: usize = 1024;

/// Typical size in bytes of a frame before its last field.
const HEADER_CAPACITY: usize = 32;

/// Size in bytes of one read.
const READ_SIZE: usize = 64 << 10;

/// A connection to the daemon of this node.
#[derive(Debug)]
pub struct Connection {
    stream: UnixStream,
    send_buffer: SendBuffer,
    decoder: Decoder,
    notices: VecDeque<(usize, proto::notice::What)>,
    notice_bytes: usize,
    /// The client was asked to read before it multicasts more, and has not read since.
    asked_to_read: bool,
    /// Receive buffer of the separate notice socket, if there is one.
    inbox: OnceLock<Weak<Inbox>>,
    next_id: u64,
    reply_timeout: Option<Duration>,
    welcome: proto::Welcome,
    group_session: GroupSession,
    chunk: Box<[u8]>,
}

impl Connection {
    /// Connects to the daemon at `socket`. The daemon logs the client as `name`.
    ///
    /// # Errors
    /// [`Error::NotRunning`], [`Error::PermissionDenied`], [`Error::Protocol`] for an incompatible
    /// version, [`Error::Refused`] when too many clients are connected, or those of
    /// [`Connection::request`].
    pub fn open(socket: &Path, name: &str) -> Result<Self, Error> {
        Self::open_within(socket, name, Some(REPLY_TIMEOUT))
    }

    /// Like [`Connection::open`], with another reply timeout; `None` waits forever.
    ///
    /// # Errors
    /// As [`Connection::open`].
    pub fn open_within(
        socket: &Path,
        name: &str,
        reply_timeout: Option<Duration>,
    ) -> Result<Self, Error> {
        let stream = UnixStream::connect(socket).map_err(|why| cannot_connect(socket, why))?;
        stream.set_nonblocking(true)?;
        let mut connection = Self {
            send_buffer: SendBuffer::new(&stream),
            stream,
            decoder: Decoder::new(frame::MAX_FRAME),
            notices: VecDeque::new(),
            notice_bytes: 0,
            asked_to_read: false,
            inbox: OnceLock::new(),
            next_id: 1,
            reply_timeout,
            welcome: proto::Welcome {
                max_frame: u32::try_from(frame::MAX_FRAME).unwrap_or(u32::MAX),
                ..proto::Welcome::default()
            },
            group_session: GroupSession::default(),
            chunk: vec![0; READ_SIZE].into_boxed_slice(),
        };
        connection.hello(name)?;
        Ok(connection)
    }

    /// The daemon's reply to the connection: its version and limits, and the permissions of this
    /// client.
    #[must_use]
    pub fn welcome(&self) -> &proto::Welcome {
        &self.welcome
    }

    /// Limits how long a call waits for its reply; `None` waits forever.
    pub const fn set_reply_timeout(&mut self, timeout: Option<Duration>) {
        self.reply_timeout = timeout;
    }

    /// How long a call waits for its reply; `None` means forever.
    #[must_use]
    pub const fn reply_timeout(&self) -> Option<Duration> {
        self.reply_timeout
    }

    /// Sends a request and waits for the reply. The modules of this crate have a method for each
    /// request.
    ///
    /// # Errors
    /// [`Error::Refused`] when the daemon refuses the request, [`Error::TimedOut`], or the
    /// connection ended.
    pub fn request(&mut self, what: request::What) -> Result<reply::What, Error> {
        let deadline = self.reply_timeout.map(|timeout| Instant::now() + timeout);
        let id = self.send_request(what, deadline)?;
        self.answer(id, deadline)?.ok_or(Error::TimedOut)
    }

    /// Sends a request and returns its id for [`Connection::answer`], for clients that wait by
    /// other means. The reply is lost if another request is sent first.
    ///
    /// # Errors
    /// As [`Connection::request`].
    pub fn ask(&mut self, what: request::What) -> Result<u64, Error> {
        let deadline = self.reply_timeout.map(|timeout| Instant::now() + timeout);
        self.send_request(what, deadline)
    }

    /// Waits for the reply to the request `id`, until `deadline` (`None`: forever). After the
    /// deadline it returns `Ok(None)` and can be called again.
    ///
    /// # Errors
    /// As [`Connection::request`].
    pub fn answer(
        &mut self,
        id: u64,
        deadline: Option<Instant>,
    ) -> Result<Option<reply::What>, Error> {
        loop {
            match self.receive(deadline)? {
                None => return Ok(None),
                Some((_, from_daemon::What::Reply(reply))) => {
                    if let Some(answer) = match_reply(reply, id)? {
                        return Ok(Some(answer));
                    }
                }
                Some((size, from_daemon::What::Notice(notice))) => {
                    self.push_notice(size, notice)?;
                }
            }
        }
    }

    fn send_request(
        &mut self,
        what: request::What,
        deadline: Option<Instant>,
    ) -> Result<u64, Error> {
        let id = self.next_id;
        self.next_id += 1;
        self.send(&proto::Request { id, what: Some(what) }, deadline)?;
        Ok(id)
    }

    /// State of the process group that this connection has joined.
    pub(crate) const fn group_session(&mut self) -> &mut GroupSession {
        &mut self.group_session
    }

    /// Waits for the next notice, until `deadline` (`None`: forever); `Ok(None)` after the
    /// deadline.
    ///
    /// # Errors
    /// The connection ended.
    pub fn notice(
        &mut self,
        deadline: Option<Instant>,
    ) -> Result<Option<proto::notice::What>, Error> {
        loop {
            if let Some(notice) = self.pop_notice() {
                return Ok(Some(notice));
            }
            match self.receive(deadline)? {
                None => return Ok(None),
                Some((size, from_daemon::What::Notice(notice))) => {
                    self.push_notice(size, notice)?;
                }
                Some((_, from_daemon::What::Reply(reply))) => self.check_late_reply(&reply)?,
            }
        }
    }

    /// Returns the next queued or received notice without waiting. In an event loop, call it until
    /// `Ok(None)` whenever the descriptor is readable, and once after every request: notices that
    /// arrived before the reply no longer make the descriptor readable.
    ///
    /// # Errors
    /// The connection ended.
    pub fn dispatch(&mut self) -> Result<Option<proto::notice::What>, Error> {
        self.notice(Some(Instant::now()))
    }

    /// Closes the connection and waits until the daemon has released it. Requests of other
    /// connections after that are processed later.
    ///
    /// # Errors
    /// [`Error::TimedOut`] at `deadline`, or the connection had already ended.
    pub fn finish(&mut self, deadline: Option<Instant>) -> Result<(), Error> {
        let disconnected = |why: rustix::io::Errno| match why {
            rustix::io::Errno::NOTCONN => Error::Lost,
            why => io::Error::from(why).into(),
        };
        shutdown(&self.stream, Shutdown::Write).map_err(disconnected)?;
        loop {
            match self.receive(deadline) {
                Ok(Some(_)) => {}
                Ok(None) => return Err(Error::TimedOut),
                Err(Error::Lost) => return Ok(()),
                Err(why) => return Err(why),
            }
        }
    }

    fn hello(&mut self, name: &str) -> Result<(), Error> {
        let hello = proto::Hello { version: VERSION, name: name.to_owned() };
        let answer = match self.request(request::What::Hello(hello)) {
            Err(Error::Refused { reason: proto::Reason::Protocol, text }) => {
                return Err(Error::Protocol(text));
            }
            answer => answer?,
        };
        let reply::What::Welcome(welcome) = answer else { return Err(wrong_reply("hello")) };
        if welcome.version != VERSION {
            let text = format!("daemon speaks version {}, program {VERSION}", welcome.version);
            return Err(Error::Protocol(text));
        }
        let limit = usize::try_from(welcome.max_reply).unwrap_or(MAX_REPLY_FRAME);
        self.decoder.set_limit(limit.clamp(frame::MAX_FRAME, MAX_REPLY_FRAME));
        self.welcome = welcome;
        Ok(())
    }

    fn push_notice(&mut self, size: usize, notice: proto::Notice) -> Result<(), Error> {
        // Notices of an unknown type belong to subscriptions of newer clients.
        let Some(what) = notice.what else { return Ok(()) };
        if self.notice_bytes > MAX_HELD {
            return Err(Error::Overrun(self.notices.len()));
        }
        self.notice_bytes += size + OVERHEAD;
        self.notices.push_back((size, what));
        Ok(())
    }

    /// Fails once when too many notices are queued, so that the client reads them before it
    /// multicasts more. If the client tries again without having read any, it cannot read now, and
    /// the limit is half of [`MAX_HELD`].
    pub(crate) fn check_notice_backlog(&mut self) -> Result<(), Error> {
        let notices = self.notices.len();
        let many = notices > NOTICE_BACKLOG || self.notice_bytes > NOTICE_BACKLOG_BYTES;
        let reason = if self.notice_bytes > MAX_HELD / 2 {
            proto::Reason::Overrun
        } else if many && !std::mem::replace(&mut self.asked_to_read, true) {
            proto::Reason::TryAgain
        } else {
            return Ok(());
        };
        let text = format!("{notices} notices wait: they must be taken before more is sent");
        Err(Error::Refused { reason, text })
    }

    /// Sends a multicast and waits until the daemon accepts it. The daemon refuses it while too
    /// many notices are pending, so this buffers notices from the separate socket and tries again.
    pub(crate) fn done_taking_notices(
        &mut self,
        asked: &str,
        what: &request::What,
    ) -> Result<(), Error> {
        let deadline = self.reply_timeout.map(|timeout| Instant::now() + timeout);
        loop {
            let refused = match self.request_done(asked, what.clone()) {
                Err(why @ Error::Refused { reason: proto::Reason::TryAgain, .. }) => why,
                done => return done,
            };
            let Some(inbox) = self.inbox() else { return Err(refused) };
            let is_over = time_left(deadline).is_some_and(|remaining| remaining.is_zero());
            if is_over || !inbox.is_readable()? || inbox.ask_to_read() || !inbox.take_in()? {
                return Err(refused);
            }
        }
    }

    /// Sets the receive buffer of the separate notice socket.
    pub(crate) fn attach_inbox(&self, inbox: &Arc<Inbox>) {
        // A connection has at most one; the daemon refuses another.
        let _ = self.inbox.set(Arc::downgrade(inbox));
    }

    fn inbox(&self) -> Option<Arc<Inbox>> {
        self.inbox.get().and_then(Weak::upgrade)
    }

    fn pop_notice(&mut self) -> Option<proto::notice::What> {
        let (size, what) = self.notices.pop_front()?;
        self.notice_bytes -= size + OVERHEAD;
        self.asked_to_read = false;
        Some(what)
    }

    /// Accepts the late reply to a request that timed out. Any other reply is an error.
    fn check_late_reply(&self, reply: &proto::Reply) -> Result<(), Error> {
        let asked = (1..self.next_id).contains(&reply.id);
        if asked { Ok(()) } else { Err(unsolicited_reply(reply)) }
    }

    /// Sends a later fragment of a large message, without a reply. Unlike [`Connection::post`] it
    /// does not give up because of queued notices: most of them are the earlier fragments.
    pub(crate) fn post_fragment(&mut self, part: proto::GroupMulticast) -> Result<(), Error> {
        let deadline = self.reply_timeout.map(|timeout| Instant::now() + timeout);
        let what = Some(request::What::GroupMulticast(part));
        self.send(&proto::Request { id: 0, what }, deadline)
    }

    fn send(&mut self, request: &proto::Request, deadline: Option<Instant>) -> Result<(), Error> {
        let limit = usize::try_from(self.welcome.max_frame).unwrap_or(usize::MAX);
        let frame = frame::encode(request, limit).map_err(too_large)?;
        self.write(&mut [IoSlice::new(&frame)], || deadline, false)
    }

    /// Sends a request without a reply, which only multicasts support. Returns when the socket has
    /// accepted all bytes. It blocks while the daemon has no room and does not read. `kind` is the
    /// field number of the request in `Request`, `what` contains its fields except the last, `last`
    /// is the number of that field, and `payload` its content, which is not copied. `deadline` is
    /// evaluated only if the call has to wait, because reading the clock costs time.
    ///
    /// # Errors
    /// [`Error::TimedOut`] when nothing was sent before `deadline`; the call may be repeated.
    /// [`Error::Refused`] with `TooLarge`, or with `TryAgain` while too many notices are queued. Or
    /// the connection ended.
    pub fn post(
        &mut self,
        (kind, last): (u32, u32),
        what: &impl Message,
        payload: &[IoSlice<'_>],
        deadline: impl Fn() -> Option<Instant>,
    ) -> Result<(), Error> {
        let size = payload.iter().map(|part| part.len()).sum();
        let limit = usize::try_from(self.welcome.max_frame).unwrap_or(usize::MAX);
        let frame = Tailed { path: &[kind], what, last, tail: size };
        let mut head = BytesMut::with_capacity(HEADER_CAPACITY);
        frame.append_head(limit, &mut head).map_err(too_large)?;
        if let [part] = payload {
            return self.write(&mut [IoSlice::new(&head), *part], deadline, true);
        }
        let mut parts = Vec::with_capacity(payload.len() + 1);
        parts.push(IoSlice::new(&head));
        parts.extend_from_slice(payload);
        self.write(&mut parts, deadline, true)
    }

    /// Writes all buffers. Once a frame is partly written, the rest must follow within the reply
    /// timeout. A multicast is not started while too many notices are queued.
    fn write(
        &mut self,
        mut parts: &mut [IoSlice<'_>],
        deadline: impl Fn() -> Option<Instant>,
        multicast: bool,
    ) -> Result<(), Error> {
        let mut begun = false;
        let mut until = None;
        // No SIGPIPE when the daemon is gone, because the client may not handle it.
        let flags = SendFlags::NOSIGNAL | SendFlags::DONTWAIT;
        IoSlice::advance_slices(&mut parts, 0);
        while !parts.is_empty() {
            let limit = parts.len().min(MAX_IO_SLICES);
            let some = parts.get(..limit).unwrap_or_default();
            if multicast && !begun {
                self.check_notice_backlog()?;
            }
            match sendmsg(&self.stream, some, &mut SendAncillaryBuffer::default(), flags) {
                Ok(written) => {
                    IoSlice::advance_slices(&mut parts, written);
                    if !begun {
                        (begun, until) = (true, None);
                    }
                }
                Err(rustix::io::Errno::INTR) => {}
                Err(rustix::io::Errno::AGAIN) if self.send_buffer.grow(&self.stream) => {}
                Err(rustix::io::Errno::AGAIN) => {
                    let reply_deadline =
                        || self.reply_timeout.map(|timeout| Instant::now() + timeout);
                    let until = until
                        .get_or_insert_with(|| if begun { reply_deadline() } else { deadline() });
                    self.wait_until_writable(!begun, *until)?;
                }
                Err(why) => return Err(self.disconnect_reason(why.into())),
            }
        }
        Ok(())
    }

    /// Waits until the socket is writable or data arrives, and reads at most one batch of it.
    /// Reading avoids a deadlock: the daemon may stop reading from a client that does not read its
    /// notices.
    fn wait_until_writable(
        &mut self,
        untouched: bool,
        deadline: Option<Instant>,
    ) -> Result<(), Error> {
        let flags = PollFlags::IN | PollFlags::OUT;
        if !self.wait(flags, deadline)? {
            // A partly written frame cannot be withdrawn, so the connection is lost.
            return Err(if untouched { Error::TimedOut } else { Error::Lost });
        }
        let mut next = self.receive(Some(Instant::now()))?;
        while let Some((size, what)) = next {
            match what {
                from_daemon::What::Notice(notice) => self.push_notice(size, notice)?,
                from_daemon::What::Reply(reply) => self.check_late_reply(&reply)?,
            }
            let here = self.decoder.take()?;
            next = here.map(|it| Ok::<_, Error>((it.len(), message(it)?))).transpose()?;
        }
        Ok(())
    }

    /// Reads the reason that the daemon may have sent before it closed the connection.
    fn disconnect_reason(&mut self, why: io::Error) -> Error {
        if !matches!(why.kind(), io::ErrorKind::BrokenPipe | io::ErrorKind::ConnectionReset) {
            return why.into();
        }
        loop {
            match self.receive(Some(Instant::now())) {
                Ok(Some((_, from_daemon::What::Reply(reply)))) => {
                    if let Err(refused) = match_reply(reply, 0) {
                        return refused;
                    }
                }
                Ok(Some((_, from_daemon::What::Notice(_)))) => {}
                Ok(None) | Err(_) => return Error::Lost,
            }
        }
    }

    /// Reads the next message and its size in bytes; `None` at `deadline`.
    fn receive(
        &mut self,
        deadline: Option<Instant>,
    ) -> Result<Option<(usize, from_daemon::What)>, Error> {
        loop {
            if let Some(content) = self.decoder.take()? {
                return Ok(Some((content.len(), message(content)?)));
            }
            match self.stream.read(&mut self.chunk) {
                Ok(0) => return Err(Error::Lost),
                Ok(size) => self.decoder.push(self.chunk.get(..size).unwrap_or_default()),
                Err(why) if why.kind() == io::ErrorKind::Interrupted => {}
                Err(why) if why.kind() == io::ErrorKind::WouldBlock => {
                    if !self.wait(PollFlags::IN, deadline)? {
                        return Ok(None);
                    }
                }
                Err(why) if why.kind() == io::ErrorKind::ConnectionReset => {
                    return Err(Error::Lost);
                }
                Err(why) => return Err(why.into()),
            }
        }
    }

    /// Waits until the socket is writable, and buffers notices in the meantime. Returns false at
    /// `deadline`.
    ///
    /// # Errors
    /// The connection ended.
    pub fn has_room(&self, deadline: Option<Instant>) -> Result<bool, Error> {
        self.wait(PollFlags::OUT, deadline)
    }

    fn wait(&self, flags: PollFlags, deadline: Option<Instant>) -> Result<bool, Error> {
        match self.inbox() {
            Some(inbox) => inbox.wait_and_buffer(self.stream.as_fd(), flags, deadline),
            None => wait(self.stream.as_fd(), flags, deadline),
        }
    }
}

/// Time until `deadline`; `None` without one.
pub(crate) fn time_left(deadline: Option<Instant>) -> Option<Duration> {
    deadline.map(|at| at.saturating_duration_since(Instant::now()))
}

/// Polls a socket. Returns false at `deadline`.
pub(crate) fn wait(
    socket: BorrowedFd<'_>,
    flags: PollFlags,
    deadline: Option<Instant>,
) -> Result<bool, Error> {
    loop {
        let remaining = time_left(deadline);
        if remaining.is_some_and(|remaining| remaining.is_zero()) {
            return Ok(false);
        }
        let timeout = remaining.map(Timespec::try_from).transpose().unwrap_or(None);
        let mut fds = [PollFd::from_borrowed_fd(socket, flags)];
        match poll(&mut fds, timeout.as_ref()) {
            Ok(0) => {}
            Ok(_) => return Ok(true),
            Err(rustix::io::Errno::INTR) => {}
            Err(why) => return Err(io::Error::from(why).into()),
        }
    }
}

impl AsFd for Connection {
    /// Readable when [`Connection::dispatch`] may return a notice.
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.stream.as_fd()
    }
}

#[expect(clippy::needless_pass_by_value, reason = "it is what map_err calls")]
fn too_large(why: frame::FrameError) -> Error {
    Error::Refused { reason: proto::Reason::TooLarge, text: why.to_string() }
}

pub(crate) fn cannot_connect(socket: &Path, why: io::Error) -> Error {
    let kind = why.kind();
    if matches!(kind, io::ErrorKind::NotFound | io::ErrorKind::ConnectionRefused) {
        Error::NotRunning(socket.to_owned())
    } else if kind == io::ErrorKind::PermissionDenied {
        Error::PermissionDenied(socket.to_owned())
    } else {
        Error::System(why)
    }
}

#[cfg(test)]
mod tests;
