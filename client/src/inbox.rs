//! Receive buffer of a notice socket, with flow control for clients that cannot read.
//!
//! The daemon accepts no more messages from a client while too many notices are pending. A client
//! that sends from within a callback cannot read them, nor can one that waits for a reply. So every
//! thread that waits for the daemon [buffers notices](Inbox::take_in) of up to [`MAX_HELD`] bytes
//! in the meantime, and the client gets them later in the same order. Other threads have [`GRACE`]
//! to read them first.
//!
//! The socket stays readable while a notice is pending: the last byte remains in it until the
//! earlier notices are taken. The lock is not held while waiting for a frame to begin.

use std::collections::VecDeque;
use std::io;
use std::os::fd::{AsFd, BorrowedFd};
use std::os::unix::net::UnixStream;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, PoisonError, TryLockError};
use std::time::{Duration, Instant};

use bytes::Bytes;
use rustix::buffer::spare_capacity;
use rustix::event::{PollFlags, Timespec, epoll};
use rustix::io::{Errno, ioctl_fionread};
use rustix::net::{RecvFlags, recv};

use crate::connection::{time_left, wait};
use crate::error::Error;
use crate::frame::Decoder;

/// Maximum size of one read in bytes.
const MAX_READ: usize = 64 << 10;

/// Limit in bytes for notices buffered for a client that does not read. Half of it is enough for
/// the largest group message.
pub(crate) const MAX_HELD: usize = 512 << 20;

/// Memory in bytes that a queued notice needs in addition to its content.
pub(crate) const OVERHEAD: usize = 64;

/// Time for other threads to read a notice before it is buffered.
const GRACE: Duration = Duration::from_millis(20);

/// Identifiers of the two sockets in `epoll` events.
const REQUESTS: u64 = 1;
const NOTICES: u64 = 2;

/// The notice socket, and the notices that were read from it.
#[derive(Debug)]
pub(crate) struct Inbox {
    stream: UnixStream,
    /// Locked from the first byte of a frame to its last.
    reading: Mutex<Reading>,
    /// The client was asked to read before it sends more, and has not taken a notice since.
    asked_to_read: AtomicBool,
}

#[derive(Debug)]
struct Reading {
    decoder: Decoder,
    chunk: Box<[u8]>,
    /// Buffered frames, oldest first. They precede those in `decoder`.
    held: VecDeque<Bytes>,
    held_bytes: usize,
}

impl Inbox {
    /// Creates a buffer for frames of at most `limit` bytes from `stream`.
    pub(crate) fn new(stream: UnixStream, limit: usize) -> Self {
        let reading = Reading {
            decoder: Decoder::new(limit),
            chunk: vec![0; MAX_READ].into_boxed_slice(),
            held: VecDeque::new(),
            held_bytes: 0,
        };
        Self { stream, reading: Mutex::new(reading), asked_to_read: AtomicBool::new(false) }
    }

    pub(crate) const fn stream(&self) -> &UnixStream {
        &self.stream
    }

    /// Returns the next frame; `None` if none has begun to arrive.
    pub(crate) fn frame(&self) -> Result<Option<Bytes>, Error> {
        let mut reading = self.reading.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(content) = reading.held.pop_front() {
            reading.held_bytes -= content.len() + OVERHEAD;
            return Ok(Some(content));
        }
        loop {
            if let Some(content) = reading.decoder.take()? {
                return Ok(Some(content));
            }
            // Read everything if it is no more than the rest of the frame; otherwise leave the last
            // byte, to keep the socket readable.
            let here = self.readable_bytes()?;
            let limit = if here > reading.decoder.wants() { here - 1 } else { here.max(1) };
            if !self.read(&mut reading, limit)? {
                if reading.decoder.is_empty() {
                    return Ok(None);
                }
                wait(self.stream.as_fd(), PollFlags::IN, None)?;
            }
        }
    }

    /// Allows the client to be asked to read again.
    pub(crate) fn on_notice_taken(&self) {
        // Usually the flag is not set, and a load is cheaper than a store.
        if self.asked_to_read.load(Ordering::Relaxed) {
            self.asked_to_read.store(false, Ordering::Relaxed);
        }
    }

    /// Whether to ask the client to read before it sends more. True only once per notice taken: a
    /// client that tries again without reading cannot read now.
    pub(crate) fn ask_to_read(&self) -> bool {
        !self.asked_to_read.swap(true, Ordering::Relaxed)
    }

    /// Whether the socket has more than the byte that is left in it on purpose.
    pub(crate) fn is_readable(&self) -> Result<bool, Error> {
        Ok(self.readable_bytes()? > 1)
    }

    /// Reads all received notices into memory. Returns whether there is room for more.
    pub(crate) fn take_in(&self) -> Result<bool, Error> {
        let mut reading = match self.reading.try_lock() {
            Ok(reading) => reading,
            Err(TryLockError::Poisoned(poisoned)) => poisoned.into_inner(),
            // Another thread is reading.
            Err(TryLockError::WouldBlock) => return Ok(true),
        };
        while reading.held_bytes < MAX_HELD {
            let here = self.readable_bytes()?;
            if here < 2 || !self.read(&mut reading, here - 1)? {
                return Ok(true);
            }
            while let Some(content) = reading.decoder.take()? {
                reading.held_bytes += content.len() + OVERHEAD;
                reading.held.push_back(content);
            }
        }
        Ok(false)
    }

    /// Waits for the request socket like [`wait`], and buffers notices in the meantime.
    pub(crate) fn wait_and_buffer(
        &self,
        requests: BorrowedFd<'_>,
        flags: PollFlags,
        deadline: Option<Instant>,
    ) -> Result<bool, Error> {
        let is_over = || time_left(deadline).is_some_and(|remaining| remaining.is_zero());
        if is_over() {
            return Ok(false);
        }
        if !self.has_held_notices() {
            let grace = Instant::now() + GRACE;
            let first = deadline.map_or(grace, |deadline| deadline.min(grace));
            if wait(requests, flags, Some(first))? {
                return Ok(true);
            }
            if is_over() {
                return Ok(false);
            }
        }
        if !self.take_in()? {
            return wait(requests, flags, deadline);
        }
        // The byte left in the socket keeps it readable, so edge triggering is needed to detect new
        // data.
        let poller = epoll::create(epoll::CreateFlags::CLOEXEC).map_err(io::Error::from)?;
        let wanted = epoll::EventFlags::from_bits_truncate(u32::from(flags.bits()));
        let notices = epoll::EventFlags::IN | epoll::EventFlags::ET;
        for (socket, name, flags) in
            [(requests, REQUESTS, wanted), (self.stream.as_fd(), NOTICES, notices)]
        {
            epoll::add(&poller, socket, epoll::EventData::new_u64(name), flags)
                .map_err(io::Error::from)?;
        }
        let mut events = Vec::with_capacity(2);
        loop {
            let remaining = time_left(deadline);
            if remaining.is_some_and(|remaining| remaining.is_zero()) {
                return Ok(false);
            }
            let timeout = remaining.map(Timespec::try_from).transpose().unwrap_or(None);
            events.clear();
            match epoll::wait(&poller, spare_capacity(&mut events), timeout.as_ref()) {
                Ok(_) | Err(Errno::INTR) => {}
                Err(why) => return Err(io::Error::from(why).into()),
            }
            if events.iter().any(|event| event.data.u64() == REQUESTS) {
                return Ok(true);
            }
            if !events.is_empty() && !self.take_in()? {
                return wait(requests, flags, deadline);
            }
        }
    }

    /// Whether buffered notices have not been taken yet.
    fn has_held_notices(&self) -> bool {
        self.reading.try_lock().is_ok_and(|reading| !reading.held.is_empty())
    }

    /// Number of bytes in the socket.
    fn readable_bytes(&self) -> Result<usize, Error> {
        let here = ioctl_fionread(&self.stream).map_err(io::Error::from)?;
        Ok(usize::try_from(here).unwrap_or(usize::MAX))
    }

    /// Reads at most `limit` bytes. Returns false if the socket is empty.
    fn read(&self, reading: &mut Reading, limit: usize) -> Result<bool, Error> {
        let limit = limit.min(reading.chunk.len());
        let room = reading.chunk.get_mut(..limit).unwrap_or_default();
        match recv(&self.stream, room, RecvFlags::DONTWAIT) {
            Ok((_, 0)) => Err(Error::Lost),
            Ok((_, size)) => {
                reading.decoder.push(reading.chunk.get(..size).unwrap_or_default());
                Ok(true)
            }
            Err(Errno::INTR) => Ok(true),
            Err(Errno::AGAIN) => Ok(false),
            Err(Errno::CONNRESET) => Err(Error::Lost),
            Err(why) => Err(io::Error::from(why).into()),
        }
    }
}
