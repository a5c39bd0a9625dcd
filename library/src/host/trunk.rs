//! Multiplexing: many byte streams, the *channels*, share one TCP connection between two nodes. So
//! the frames of many maps share one system call and one packet.
//!
//! A trunk has no secret. Each channel is [sealed](super::sealed) with its own keys, like a
//! connection of its own. A segment has a header, in big-endian order:
//!
//! | bytes | content |
//! |---|---|
//! | 1 | [`OPEN`], [`DATA`], [`CREDIT`] or [`CLOSE`] |
//! | 4 | number of the channel, which the dialer chooses |
//! | 4 | size of the payload; for [`CREDIT`], the bytes that the receiver has read |
//!
//! Each channel has a window, as in HTTP/2, so a replica that does not read blocks no other one.
//! Senders take turns after each segment, so a ping waits for the socket, and for no whole frame.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::io::{self, ErrorKind};
use std::pin::Pin;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, ready};

use bytes::{Buf, BufMut, Bytes};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, BufReader, ReadBuf};
use tokio::sync::mpsc::{self, OwnedPermit};
use tokio::sync::{Notify, Semaphore};

use crate::lock;

/// The payload is the id of a replica that waits for a connection.
const OPEN: u8 = 1;
const DATA: u8 = 2;
const CREDIT: u8 = 3;
const CLOSE: u8 = 4;

const HEADER: usize = 9;
const MAX_PAYLOAD: usize = 16 << 10;

/// Size of the segments of one channel that the receiver has not read, bytes. It equals the largest
/// send buffer of Linux.
const WINDOW: usize = 4 << 20;

/// Approximate memory of a segment without its payload, bytes. It counts for the window.
const OVERHEAD: usize = 64;

/// Size of the data in one write, and of one read, bytes.
const BATCH: usize = 64 << 10;

/// The other segments do not wait for room. A peer that leaves this many bytes unread is cut off.
const MAX_OUTPUT: usize = 1 << 20;

#[derive(Clone, Copy)]
struct Header {
    kind: u8,
    number: u32,
    size: usize,
}

#[derive(Debug)]
pub(super) struct Trunk {
    state: Mutex<State>,
    /// The bytes that the next write can still take. Its queue is fair.
    room: Semaphore,
    has_output: Notify,
    is_unused: Notify,
}

#[derive(Debug, Default)]
struct State {
    /// The next write, and the room that it has taken.
    output: Vec<u8>,
    reserved: usize,
    channels: BTreeMap<u32, Slot>,
    last_number: u32,
    /// Why the trunk has ended.
    failure: Option<String>,
}

/// The part of a channel that the trunk needs.
#[derive(Debug)]
struct Slot {
    payloads: mpsc::UnboundedSender<Bytes>,
    /// The bytes that the peer may still send, and those that this end may.
    window: usize,
    credit: Arc<Semaphore>,
}

impl Drop for Slot {
    fn drop(&mut self) {
        self.credit.close();
    }
}

fn invalid(what: &'static str) -> io::Error {
    io::Error::new(ErrorKind::InvalidData, what)
}

/// Ends all channels, also when the task of the trunk is aborted.
struct Ending<'a>(&'a Trunk, String);

impl Drop for Ending<'_> {
    fn drop(&mut self) {
        let mut state = lock(&self.0.state);
        *state = State { failure: Some(std::mem::take(&mut self.1)), ..State::default() };
        self.0.room.close();
    }
}

impl Trunk {
    pub(super) fn new() -> Arc<Self> {
        let (state, has_output, is_unused) = Default::default();
        Arc::new(Self { state, room: Semaphore::new(BATCH), has_output, is_unused })
    }

    pub(super) fn has_ended(&self) -> bool {
        lock(&self.state).failure.is_some()
    }

    /// Opens a channel to the replica with this id. Only the dialer does so.
    pub(super) fn open(self: &Arc<Self>, id: &[u8]) -> Option<Channel> {
        let mut state = lock(&self.state);
        let number = state.last_number.checked_add(1).filter(|_| state.failure.is_none())?;
        self.push(&mut state, Header { kind: OPEN, number, size: id.len() }, id);
        Some(self.add(&mut state, number))
    }

    fn add(self: &Arc<Self>, state: &mut State, number: u32) -> Channel {
        let (sender, payloads) = mpsc::unbounded_channel();
        let credit = Arc::new(Semaphore::new(WINDOW));
        let slot = Slot { payloads: sender, window: WINDOW, credit: Arc::clone(&credit) };
        state.channels.insert(number, slot);
        state.last_number = number;
        let sender = Sender { trunk: Arc::clone(self), number, credit };
        Channel { sender, payloads, rest: Bytes::new(), read: 0 }
    }

    fn push(&self, state: &mut State, header: Header, payload: &[u8]) {
        if state.output.is_empty() {
            self.has_output.notify_one();
        }
        state.output.put_u8(header.kind);
        state.output.put_u32(header.number);
        state.output.put_u32(header.size.try_into().unwrap_or(u32::MAX));
        state.output.put_slice(payload);
    }

    /// Runs until the connection fails, or the last channel is dropped. `accept` returns the place
    /// for a channel that the peer opens.
    pub(super) async fn run<S: AsyncRead + AsyncWrite>(
        self: Arc<Self>,
        connect: impl Future<Output = io::Result<S>>,
        accept: impl Fn(&[u8]) -> Option<OwnedPermit<Channel>>,
    ) {
        let mut ending = Ending(&self, "the shared connection is closed".to_owned());
        let serve = async {
            let (reader, writer) = tokio::io::split(connect.await?);
            tokio::select! {
                biased;
                result = self.send(writer) => result,
                result = self.receive(BufReader::with_capacity(BATCH, reader), accept) => result,
            }
        };
        let unused = async {
            self.is_unused.notified().await;
            while !lock(&self.state).channels.is_empty() {
                self.is_unused.notified().await;
            }
        };
        tokio::select! {
            biased;
            Err(why) = serve => ending.1 = why.to_string(),
            () = unused => {}
        }
    }

    async fn send(&self, mut writer: impl AsyncWrite + Unpin) -> io::Result<Infallible> {
        let mut buffer = Vec::new();
        loop {
            self.has_output.notified().await;
            // The replicas that are ready add their frames first.
            tokio::task::yield_now().await;
            let reserved = {
                let mut state = lock(&self.state);
                std::mem::swap(&mut state.output, &mut buffer);
                std::mem::take(&mut state.reserved)
            };
            self.room.add_permits(reserved);
            writer.write_all(&buffer).await?;
            buffer.clear();
        }
    }

    async fn receive(
        self: &Arc<Self>,
        mut reader: impl AsyncRead + Unpin,
        accept: impl Fn(&[u8]) -> Option<OwnedPermit<Channel>>,
    ) -> io::Result<Infallible> {
        loop {
            let mut header = [0; HEADER];
            reader.read_exact(&mut header).await?;
            let mut fields = &header[..];
            let (kind, number) = (fields.get_u8(), fields.get_u32());
            let size = usize::try_from(fields.get_u32()).unwrap_or(usize::MAX);
            if size > if kind == CREDIT { WINDOW } else { MAX_PAYLOAD } {
                return Err(invalid("a segment is too large"));
            }
            let mut payload = vec![0; if kind == CREDIT { 0 } else { size }];
            reader.read_exact(&mut payload).await?;
            if kind == OPEN {
                self.on_open(number, accept(&payload))?;
            } else {
                self.on_segment(Header { kind, number, size }, payload.into())?;
            }
        }
    }

    fn on_open(
        self: &Arc<Self>,
        number: u32,
        place: Option<OwnedPermit<Channel>>,
    ) -> io::Result<()> {
        let mut state = lock(&self.state);
        if number <= state.last_number || state.output.len() > MAX_OUTPUT {
            return Err(invalid("a channel is repeated, or the peer does not read"));
        }
        let Some(place) = place else {
            self.push(&mut state, Header { kind: CLOSE, number, size: 0 }, &[]);
            return Ok(());
        };
        let channel = self.add(&mut state, number);
        // The channel may be dropped at once, which needs the lock.
        drop(state);
        place.send(channel);
        Ok(())
    }

    fn on_segment(&self, header: Header, payload: Bytes) -> io::Result<()> {
        let Header { kind, number, size } = header;
        let channels = &mut lock(&self.state).channels;
        // This end may have closed the channel.
        let Some(slot) = channels.get_mut(&number) else { return Ok(()) };
        match kind {
            DATA if OVERHEAD + size <= slot.window => {
                slot.window -= OVERHEAD + size;
                // Fails while the channel is being dropped.
                let _ = slot.payloads.send(payload);
            }
            CREDIT if slot.credit.available_permits() + size <= WINDOW => {
                slot.credit.add_permits(size);
            }
            CLOSE => drop(channels.remove(&number)),
            _ => return Err(invalid("a segment is unknown, or exceeds its window")),
        }
        Ok(())
    }
}

/// One stream, for reading. It is closed in both directions when this is dropped.
#[derive(Debug)]
pub(super) struct Channel {
    sender: Sender,
    payloads: mpsc::UnboundedReceiver<Bytes>,
    rest: Bytes,
    /// The bytes for the next [`CREDIT`].
    read: usize,
}

impl Channel {
    pub(super) fn sender(&self) -> Sender {
        self.sender.clone()
    }

    fn on_read(&mut self, size: usize) {
        self.read += OVERHEAD + size;
        if self.read < WINDOW / 8 {
            return;
        }
        let (Sender { trunk, number, .. }, read) = (&self.sender, std::mem::take(&mut self.read));
        let mut state = lock(&trunk.state);
        if let Some(slot) = state.channels.get_mut(number) {
            slot.window += read;
            trunk.push(&mut state, Header { kind: CREDIT, number: *number, size: read }, &[]);
        }
    }
}

impl AsyncRead for Channel {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        while self.rest.is_empty() {
            let next = ready!(self.payloads.poll_recv(cx));
            self.rest = next.ok_or_else(|| self.sender.failure())?;
            let size = self.rest.len();
            self.on_read(size);
        }
        let size = self.rest.len().min(buffer.remaining());
        buffer.put_slice(&self.rest[..size]);
        self.rest.advance(size);
        Poll::Ready(Ok(()))
    }
}

impl Drop for Channel {
    fn drop(&mut self) {
        let Sender { trunk, number, .. } = &self.sender;
        let mut state = lock(&trunk.state);
        if state.channels.remove(number).is_some() {
            trunk.push(&mut state, Header { kind: CLOSE, number: *number, size: 0 }, &[]);
        }
        if state.channels.is_empty() {
            trunk.is_unused.notify_one();
        }
    }
}

/// The writing half of a [`Channel`].
#[derive(Clone, Debug)]
pub(super) struct Sender {
    trunk: Arc<Trunk>,
    number: u32,
    credit: Arc<Semaphore>,
}

impl Sender {
    pub(super) async fn write_all(&self, bytes: &[u8]) -> io::Result<()> {
        let Self { trunk, number, credit } = self;
        for payload in bytes.chunks(MAX_PAYLOAD) {
            let cost = OVERHEAD + payload.len();
            for limit in [&**credit, &trunk.room] {
                let permits = limit.acquire_many(cost.try_into().unwrap_or(u32::MAX)).await;
                permits.map_err(|_| self.failure())?.forget();
            }
            let mut state = lock(&trunk.state);
            state.reserved += cost;
            let header = Header { kind: DATA, number: *number, size: payload.len() };
            trunk.push(&mut state, header, payload);
        }
        Ok(())
    }

    fn failure(&self) -> io::Error {
        let why = lock(&self.trunk.state).failure.clone();
        io::Error::other(why.unwrap_or_else(|| "the peer has closed the channel".to_owned()))
    }
}

#[cfg(test)]
mod tests;
