//! Accepts connections for an invitation, and lets in the hosts that have its token.
//!
//! Anybody can connect, so the number of connections, their time and their input are limited. An
//! attempt without the token costs one key exchange.

use std::io::{self, ErrorKind, Read, Write};
use std::net::{IpAddr, TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::thread;
use std::time::{Duration, Instant};

use crate::cluster::remote::link::{Admission, Hello, Link};
use os::channel::{self, Token};

/// Time for the key exchange and the first message.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);

/// Maximum number of connections that have not shown the token yet. More are closed.
const MAX_CONNECTIONS: usize = 16;

/// Delay after an error of the kernel, such as too many open files.
const RETRY_DELAY: Duration = Duration::from_millis(200);

/// A host that has the token.
#[derive(Debug)]
pub(super) struct Visitor {
    pub(super) address: IpAddr,
    pub(super) hello: Hello,
    pub(super) link: Link,
}

#[derive(Debug)]
pub(super) enum Event {
    Visitor(Box<Visitor>),
    /// A host has connected with the wrong token.
    WrongToken(IpAddr),
}

/// An open invitation.
#[derive(Debug)]
pub(super) struct OpenInvitation {
    events: Receiver<Event>,
    /// Whether a host is joining.
    is_busy: Arc<AtomicBool>,
}

impl OpenInvitation {
    /// Accepts connections in the background until the process ends.
    pub(super) fn open(listener: TcpListener, token: Token) -> Self {
        let (sender, events) = sync_channel(MAX_CONNECTIONS);
        let is_busy = Arc::new(AtomicBool::new(false));
        let state = Arc::new(InvitationState { token, is_busy: Arc::clone(&is_busy), sender });
        thread::spawn(move || {
            loop {
                match listener.accept() {
                    // Every connection holds a reference.
                    Ok(_) if Arc::strong_count(&state) > MAX_CONNECTIONS => {}
                    Ok((stream, _)) => {
                        let state = Arc::clone(&state);
                        thread::spawn(move || state.serve(&stream));
                    }
                    Err(_) => thread::park_timeout(RETRY_DELAY),
                }
            }
        });
        Self { events, is_busy }
    }

    /// Waits for the next event; `None` after `end`.
    pub(super) fn next(&self, end: Instant) -> Option<Event> {
        self.events.recv_timeout(end.saturating_duration_since(Instant::now())).ok()
    }

    /// Lets the next host in, after the last one has failed.
    pub(super) fn reopen(&self) {
        self.is_busy.store(false, Ordering::Release);
    }
}

/// Shared state of the connections.
struct InvitationState {
    token: Token,
    is_busy: Arc<AtomicBool>,
    sender: SyncSender<Event>,
}

impl InvitationState {
    fn serve(&self, stream: &TcpStream) {
        let Ok(address) = stream.peer_addr().map(|it| it.ip()) else { return };
        // A connection that fails before the first message is a port scan or another program.
        let Ok(event) = self.handshake(stream, address) else { return };
        // Nobody may read the events while a host joins. Then wrong tokens are dropped, and the
        // next visitor waits. An error means that the invitation has ended.
        match event {
            Some(event @ Event::Visitor(_)) => drop(self.sender.send(event)),
            Some(event @ Event::WrongToken(_)) => drop(self.sender.try_send(event)),
            None => {}
        }
    }

    fn handshake(&self, stream: &TcpStream, address: IpAddr) -> io::Result<Option<Event>> {
        let mut timed = Timed { stream, end: Instant::now() + HANDSHAKE_TIMEOUT };
        let mut keys = channel::accept(&mut timed, &self.token)?;
        let verdict = |verdict: Admission| (&mut &*stream).write_all(&[verdict.code()]);
        let hello = match keys.receiving.receive(&mut timed) {
            Ok(hello) => serde_json::from_slice(&hello)?,
            Err(why) if why.kind() == ErrorKind::InvalidData => {
                verdict(Admission::WrongToken)?;
                return Ok(Some(Event::WrongToken(address)));
            }
            Err(why) => return Err(why),
        };
        if self.is_busy.swap(true, Ordering::AcqRel) {
            verdict(Admission::Busy)?;
            return Ok(None);
        }
        let link = verdict(Admission::Welcome).and_then(|()| Link::new(stream, keys));
        let link = link.inspect_err(|_| self.is_busy.store(false, Ordering::Release))?;
        Ok(Some(Event::Visitor(Box::new(Visitor { address, hello, link }))))
    }
}

/// A connection with a deadline for everything that is read and written.
pub(super) struct Timed<'s> {
    pub(super) stream: &'s TcpStream,
    pub(super) end: Instant,
}

impl Timed<'_> {
    fn left(&self) -> io::Result<Option<Duration>> {
        let left = self.end.saturating_duration_since(Instant::now());
        if left.is_zero() { Err(ErrorKind::TimedOut.into()) } else { Ok(Some(left)) }
    }
}

impl Read for Timed<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.stream.set_read_timeout(self.left()?)?;
        self.stream.read(buffer)
    }
}

impl Write for Timed<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.stream.set_write_timeout(self.left()?)?;
        self.stream.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.stream.flush()
    }
}

#[cfg(test)]
mod tests;
