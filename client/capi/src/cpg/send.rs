//! `cpg_mcast_joined`: sends messages to a process group, with flow control.
//!
//! The daemon accepts no more messages from a program with too many pending notices. The program is
//! then asked to dispatch them first (`CS_ERR_TRY_AGAIN`). Inside a callback it cannot do that, and
//! a program that tries again without having dispatched anything apparently cannot either. In these
//! cases the notices are buffered in memory while the message waits, and the next dispatch delivers
//! them in order.
//!
//! A message is sent completely or not at all. The connection stays locked from its first part to
//! the last.

use std::cell::LazyCell;
use std::ffi::c_uint;
use std::io::IoSlice;
use std::os::fd::AsFd;
use std::time::{Duration, Instant};

use client::groups::{MAX_PART_SIZE, Outgoing};
use client::proto::{self, Reason, request};
use client::{Connection, Error, Events, Guarantee};
use rustix::event::{PollFd, PollFlags, Timespec, poll};

use super::{Cpg, lock};
use crate::callback;
use crate::error::Cs;
use crate::session::Session;

/// Maximum time to wait for a full socket.
const SEND_TIMEOUT: Duration = Duration::from_secs(5);

/// Messages up to this size in bytes are written to the socket atomically. A larger one is started
/// only when the socket is writable, which means that three quarters of its buffer are free. A
/// partly written message cannot be withdrawn, and the daemon may not read the rest before this
/// program reads its notices.
const MAX_ATOMIC_WRITE: usize = 32 << 10;

/// Up to this size in bytes, the daemon itself holds a message back while the program has too many
/// pending notices. With a larger one, half of it could already be in the socket. So the library
/// asks the daemon before it starts such a message.
const LARGE: usize = 64 << 10;

/// Timeout of that question.
const PROBE_TIMEOUT: Duration = Duration::from_millis(50);

/// `CPG_TYPE_SAFE` of the header.
const SAFE: c_uint = 3;

/// Sends these buffers as one message.
pub(super) fn send(cpg: &Cpg, guarantee: c_uint, pieces: &[IoSlice<'_>]) -> Result<(), Cs> {
    if guarantee > SAFE {
        return Err(Cs::InvalidParam);
    }
    let prefix = lock(&cpg.prefix).clone().ok_or(Cs::NotExist)?;
    let guarantee = if guarantee == SAFE { Guarantee::Safe } else { Guarantee::Agreed };
    let session = &cpg.base.session;
    let notices = session.events()?;
    let message = Outgoing::new(&prefix, guarantee, pieces)?;
    let mut sent = session.try_ask(|daemon| send_or_give_up(session, daemon, notices, &message));
    if is_held_back(&sent)
        && is_readable(notices)?
        && (callback::is_in_callback() || !notices.may_ask_to_read())
    {
        if !notices.take_in()? {
            return Err(Cs::NoResources);
        }
        sent = session.try_ask(|daemon| send_buffering_notices(daemon, notices, &message));
    }
    match sent {
        // Nothing was sent, or the message will not be delivered.
        Err(Error::TimedOut) => Err(Cs::TryAgain),
        sent => Ok(sent?),
    }
}

/// Whether the daemon accepts no message from this program at the moment.
fn is_held_back(sent: &Result<(), Error>) -> bool {
    matches!(sent, Err(Error::TimedOut | Error::Refused { reason: Reason::TryAgain, .. }))
}

/// Sends a message for a program that can read notices. Gives up as soon as it must read first.
fn send_or_give_up(
    session: &Session,
    daemon: &mut Connection,
    notices: &Events,
    message: &Outgoing<'_>,
) -> Result<(), Error> {
    let size = message.size();
    if size > LARGE && is_readable(notices)? {
        check_notice_backlog(daemon)?;
    }
    if size > MAX_PART_SIZE {
        return message.send(daemon, || Some(Instant::now() + SEND_TIMEOUT));
    }
    let deadline = LazyCell::new(|| Instant::now() + SEND_TIMEOUT);
    let has_room = |daemon: &Connection| session.has_room(daemon.as_fd(), *deadline);
    loop {
        if size > MAX_ATOMIC_WRITE && !has_room(daemon)? {
            return Err(Error::TimedOut);
        }
        match message.post(daemon, || Some(Instant::now())) {
            Err(Error::TimedOut) if has_room(daemon)? => {}
            sent => return sent,
        }
    }
}

/// Sends a message for a program that cannot read notices, and buffers them in the meantime.
fn send_buffering_notices(
    daemon: &mut Connection,
    notices: &Events,
    message: &Outgoing<'_>,
) -> Result<(), Error> {
    let deadline = Instant::now() + SEND_TIMEOUT;
    while message.size() > LARGE {
        let may = check_notice_backlog(daemon);
        if !is_held_back(&may) || Instant::now() >= deadline || !notices.take_in()? {
            may?;
            break;
        }
    }
    if message.size() > MAX_PART_SIZE {
        return message.send(daemon, || Some(deadline));
    }
    if message.size() > MAX_ATOMIC_WRITE && !daemon.has_room(Some(deadline))? {
        return Err(Error::TimedOut);
    }
    message.post(daemon, || Some(deadline))
}

/// Whether a notice is pending.
fn is_readable(notices: &Events) -> Result<bool, Error> {
    let now = Timespec { tv_sec: 0, tv_nsec: 0 };
    match poll(&mut [PollFd::new(notices, PollFlags::IN)], Some(&now)) {
        Ok(ready) => Ok(ready > 0),
        Err(rustix::io::Errno::INTR) => Ok(true),
        Err(why) => Err(std::io::Error::from(why).into()),
    }
}

/// Fails while this program must read its notices before it sends more. The daemon checks that
/// before it looks at the message, so an empty message, which it refuses, is enough to find out.
fn check_notice_backlog(daemon: &mut Connection) -> Result<(), Error> {
    let timeout = daemon.reply_timeout();
    daemon.set_reply_timeout(Some(PROBE_TIMEOUT));
    let answer = daemon.request(request::What::GroupMulticast(proto::GroupMulticast::default()));
    daemon.set_reply_timeout(timeout);
    match answer {
        Ok(_) => Ok(()),
        Err(Error::Refused { reason, .. }) if reason != Reason::TryAgain => Ok(()),
        Err(why) => Err(why),
    }
}
