//! Connection to one client: decodes requests, and sends replies and notices.
//!
//! One task serves the socket, the send queue and the signal to disconnect. Memory is limited to
//! one incomplete frame, a bounded number of requests, and the send queue ([`super::flow`]). The
//! task never blocks the event loop of the daemon.

use std::io;
use std::sync::Arc;

use bytes::{BufMut, Bytes};
use client::frame::{self, Decoder};
use client::proto::{self, Reason, from_daemon, reply, request};
use thiserror::Error;
use tokio::io::Interest;
use tokio::net::UnixStream;
use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant as Moment;
use tracing::debug;

use super::credentials::Peer;
use super::flow::delayed::DelayedRequest;
use super::flow::pipeline::{Due, Pipeline};
use super::flow::send_queue::{self, Item, SendQueue, SendQueueReceiver};
use super::flow::statistics::Statistics;
use super::flow::stopped_reader::ReaderState;
use super::flow::write_buffer::WriteBuffer;
use super::log_limit::log_limited;
use super::translate::{self, ClientRequest, InvalidRequest};
use super::{Event, Incoming, Limits};
use crate::stack::command::{RequestId, SessionId};

/// Version of the client protocol.
pub(crate) const VERSION: u32 = 1;

/// Maximum size of a write and of a read buffer in bytes.
const BATCH: usize = 64 << 10;

/// Minimum size of a read buffer in bytes.
const SIP: usize = 4 << 10;

/// If at least this many bytes of a frame are missing, the next read is limited to them. Bytes of
/// the following frame would have to be copied out of the same buffer.
const LARGE: usize = 16 << 10;

/// Maximum length of a client name.
const NAME: usize = 64;

/// Secret that lets a client receive the notices of this session on another connection.
pub(super) type Key = [u8; 16];

/// Properties of a session that do not change.
#[derive(Clone, Copy, Debug)]
pub(super) struct SessionProperties {
    pub(super) session: SessionId,
    pub(super) peer: Peer,
    pub(super) permitted: bool,
    pub(super) key: Key,
    pub(super) limits: Limits,
}

/// Why a session ended.
#[derive(Debug, Error)]
enum End {
    /// The client closed the connection.
    #[error("hung up")]
    Closed,
    /// The daemon is shutting down, and everything has been sent.
    #[error("the daemon ends")]
    Ending,
    /// The daemon disconnected the client, usually because it did not read.
    #[error("cut off")]
    Cut(Option<String>),
    /// The client violated the protocol. It has received this text.
    #[error("{0}")]
    Hostile(String),
    /// A system call failed.
    #[error("{0}")]
    System(#[from] io::Error),
}

/// Task of one session.
#[derive(Debug)]
pub(super) struct Session {
    stream: UnixStream,
    properties: SessionProperties,
    decoder: Decoder,
    /// Size of the next read buffer.
    room: usize,
    writing: WriteBuffer,
    reader: ReaderState,
    queue: SendQueueReceiver,
    pipeline: Pipeline,
    /// Requests that will be passed to the event loop together.
    taken: Vec<DelayedRequest>,
    statistics: Arc<Statistics>,
    cut: oneshot::Receiver<Option<String>>,
    events: mpsc::Sender<Event>,
    talk: ProtocolPhase,
}

/// Phase of the protocol.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ProtocolPhase {
    /// Waiting for `Hello` until this time.
    Opening(Moment),
    /// `Hello` was received, and nothing else yet.
    Greeted,
    /// Requests are accepted.
    Open,
    /// The connection receives the notices of another session, and accepts no requests.
    Notices,
}

/// Creates a session and its send queue.
pub(super) fn open(
    stream: UnixStream,
    properties: SessionProperties,
    events: mpsc::Sender<Event>,
) -> (Session, SendQueue) {
    let Limits { frame, small_frame, hello, .. } = properties.limits;
    let (cut, cut_receiver) = oneshot::channel();
    let statistics = Arc::new(Statistics::default());
    let (sender, queue) =
        send_queue::channel(properties.limits, Arc::clone(&statistics), properties.peer.pid, cut);
    let session = Session {
        stream,
        properties,
        decoder: Decoder::new(if properties.permitted { frame } else { small_frame }),
        room: SIP,
        writing: WriteBuffer::default(),
        reader: ReaderState::default(),
        queue,
        pipeline: Pipeline::default(),
        taken: Vec::new(),
        statistics,
        cut: cut_receiver,
        events,
        talk: ProtocolPhase::Opening(Moment::now() + hello),
    };
    (session, sender)
}

/// Rejects a client because the maximum number of connections is reached. Best effort.
pub(super) fn reject_client(stream: &UnixStream, sessions: usize) {
    let text = format!("{sessions} programs are connected, which is the maximum");
    let what = refusal(Reason::TooManySessions, text);
    if let Ok(frame) = frame::encode(&envelope(0, what), frame::MAX_FRAME) {
        let _ = stream.try_write(&frame);
    }
}

impl Session {
    /// Runs the session and reports its end to the event loop.
    pub(super) async fn run(mut self) {
        let session = self.properties.session;
        let end = match self.converse().await {
            Ok(never) => match never {},
            Err(end) => end,
        };
        match &end {
            End::Closed | End::Ending | End::Cut(_) | End::System(_) => {
                debug!(target: "ipc", "session {}: {end}", session.0);
            }
            End::Hostile(why) => {
                let peer = self.properties.peer;
                log_limited!(info, "session {} ({peer}): {why}: disconnected", session.0);
                // The error reply is at the end of the write buffer.
                let _ = self.write();
            }
        }
        // Fails only if the daemon is shutting down.
        let _ = self.events.send(Event::Gone(session)).await;
        if let End::Cut(Some(why)) = end {
            let timeout = self.properties.limits.last_words;
            // The client may never read again.
            let _ = tokio::time::timeout(timeout, self.last_words(why)).await;
        }
    }

    /// Sends a disconnected client the reason, after the frame that has been partially written. The
    /// rest of the queue is dropped.
    async fn last_words(&mut self, why: String) -> Result<(), End> {
        self.queue.close();
        self.answer_now(0, refusal(Reason::Overrun, why))?;
        self.drain().await
    }

    async fn converse(&mut self) -> Result<std::convert::Infallible, End> {
        loop {
            self.take_requests().await?;
            if self.queue.has_caught_up() {
                self.report(Event::CaughtUp).await?;
            }
            let reads = self.decoder.wants() > 0;
            let interest = match (reads, !self.writing.is_empty()) {
                (true, true) => Some(Interest::READABLE | Interest::WRITABLE),
                (true, false) => Some(Interest::READABLE),
                (false, true) => Some(Interest::WRITABLE),
                (false, false) => None,
            };
            let hello = match self.talk {
                ProtocolPhase::Opening(before) => Some(before),
                ProtocolPhase::Greeted | ProtocolPhase::Open | ProtocolPhase::Notices => None,
            };
            tokio::select! {
                biased;
                cut = &mut self.cut, if !self.cut.is_terminated() => {
                    if let Ok(why) = cut {
                        return Err(End::Cut(why));
                    }
                }
                out = self.queue.next(), if self.writing.len() < BATCH => match out {
                    Some(out) => self.gather(out)?,
                    None if self.writing.is_empty() => return Err(End::Ending),
                    None => self.drain().await?,
                },
                ready = self.stream.ready(interest.unwrap_or(Interest::ERROR)) => {
                    let ready = ready?;
                    if ready.is_error() {
                        return Err(End::Closed);
                    }
                    if ready.is_writable() {
                        self.write()?;
                    }
                    if ready.is_readable() && reads {
                        self.read()?;
                    }
                }
                () = until(self.reader.deadline()) => {
                    self.reader.stopped();
                    if self.queue.set_unread(true) {
                        self.report(Event::CaughtUp).await?;
                    }
                }
                () = until(hello) => {
                    let text = format!("no hello within {:?}", self.properties.limits.hello);
                    return Err(self.hostile(0, Reason::Protocol, text));
                }
            }
        }
    }

    /// Moves items from the send queue to the write buffer, up to the size of one write.
    fn gather(&mut self, first: Item) -> Result<(), End> {
        let mut next = Some(first);
        while let Some(sent) = next.take() {
            match sent {
                Item::Notices(frames, count) => {
                    self.queue.done(frames.len());
                    self.statistics.count_notices(count);
                    self.writing.push(frames);
                }
                Item::Large(head, payload) => {
                    self.queue.done(head.len() + payload.len());
                    self.statistics.count_notices(1);
                    self.writing.push(head);
                    self.writing.push(payload);
                }
                Item::Reply(number, what) => self.on_reply(number, what)?,
                Item::Finished(numbers) => {
                    for number in numbers {
                        self.pipeline.done(number, None, 0);
                    }
                    self.release();
                }
            }
            if self.writing.len() < BATCH {
                next = self.queue.take();
            }
        }
        Ok(())
    }

    /// Stores a reply until those of earlier requests have been sent.
    fn on_reply(&mut self, number: u64, what: reply::What) -> Result<(), End> {
        let size = what.encoded_len();
        match self.pipeline.due(number) {
            Some(Due::Answer(id)) => {
                let frame = self.frame(id, what)?;
                self.pipeline.done(number, Some(frame), size);
            }
            Some(Due::Nothing) => {
                if let reply::What::Refused(why) = what
                    && why.reason() != Reason::Leaving
                {
                    return Err(self.hostile(0, why.reason(), why.text));
                }
                self.pipeline.done(number, None, size);
            }
            None => self.queue.done(size),
        }
        self.release();
        Ok(())
    }

    /// Moves finished replies to the write buffer, in the order of the requests.
    fn release(&mut self) {
        let mut left = 0;
        while let Some((frame, held)) = self.pipeline.next() {
            left += held;
            self.writing.push(frame.unwrap_or_default());
        }
        if left > 0 {
            self.queue.done(left);
        }
    }

    /// Sends the rest of the buffer before the daemon shuts down. The caller limits the time.
    async fn drain(&mut self) -> Result<(), End> {
        while !self.writing.is_empty() {
            self.stream.writable().await?;
            self.write()?;
        }
        Err(End::Ending)
    }

    fn write(&mut self) -> Result<(), End> {
        while !self.writing.is_empty() {
            match self.writing.write(|parts| self.stream.try_write_vectored(parts)) {
                Ok(0) => return Err(End::Closed),
                Ok(_) => {
                    if self.reader.reads() {
                        self.queue.set_unread(false);
                    }
                }
                Err(why) if why.kind() == io::ErrorKind::WouldBlock => {
                    self.reader.is_full();
                    break;
                }
                Err(why) => return Err(why.into()),
            }
        }
        Ok(())
    }

    fn read(&mut self) -> Result<(), End> {
        let lacks = self.decoder.wants();
        let room = if lacks < LARGE { self.room } else { lacks };
        match self.stream.try_read_buf(&mut self.decoder.space(room).limit(room)) {
            Ok(0) => Err(End::Closed),
            Ok(size) => {
                // The buffer size adapts to the client: doubled after a full read, halved
                // otherwise.
                let next = if size < room { room / 2 } else { room * 2 };
                self.room = if lacks < LARGE { next.clamp(SIP, BATCH) } else { SIP };
                if size < room {
                    // The socket is empty. Further reads would follow a busy client message by
                    // message.
                    let empty = || Err::<(), _>(io::ErrorKind::WouldBlock.into());
                    let _ = self.stream.try_io(Interest::READABLE, empty);
                }
                Ok(())
            }
            Err(why) if why.kind() == io::ErrorKind::WouldBlock => Ok(()),
            Err(why) => Err(why.into()),
        }
    }

    /// Decodes complete frames up to the limit of unfinished requests, and passes them to the event
    /// loop together.
    async fn take_requests(&mut self) -> Result<(), End> {
        let taken = self.take_frames().await;
        self.pass_requests().await?;
        taken
    }

    /// Passes the decoded requests to the event loop.
    async fn pass_requests(&mut self) -> Result<(), End> {
        if self.taken.is_empty() {
            return Ok(());
        }
        let requests = std::mem::take(&mut self.taken);
        self.report(Event::Requests(self.properties.session, requests)).await
    }

    async fn report(&self, event: Event) -> Result<(), End> {
        self.events.send(event).await.map_err(|_ended| End::Ending)
    }

    async fn take_frames(&mut self) -> Result<(), End> {
        // Replies that the session itself generates also count towards the limit of the write
        // buffer.
        while self.pipeline.has_room() && self.writing.len() < BATCH {
            match self.decoder.take() {
                Ok(Some(content)) => self.take_request(content).await?,
                Ok(None) => return Ok(()),
                Err(why) => return Err(self.hostile(0, Reason::Malformed, why.to_string())),
            }
        }
        Ok(())
    }

    async fn take_request(&mut self, content: Bytes) -> Result<(), End> {
        self.statistics.count_request();
        let request: proto::Request = match frame::decode(content.clone()) {
            Ok(request) => request,
            Err(why) => return Err(self.hostile(0, Reason::Malformed, why.to_string())),
        };
        let number = request.id;
        if self.talk == ProtocolPhase::Notices {
            let text = "a connection for notices cannot send requests".to_owned();
            return Err(self.hostile(number, Reason::Protocol, text));
        }
        let size = content.len();
        let Some(what) = request.what else {
            let field = frame::unknown_field(content, &[1]);
            return self.answer(number, translate::unknown_request(field));
        };
        match (self.talk, what) {
            (ProtocolPhase::Opening(_), request::What::Hello(hello)) => {
                self.on_hello(number, &hello)
            }
            (ProtocolPhase::Opening(_), _) => {
                let text = "the first request must be hello".to_owned();
                Err(self.hostile(number, Reason::Protocol, text))
            }
            (ProtocolPhase::Greeted | ProtocolPhase::Open | ProtocolPhase::Notices, what) => {
                match translate::request(what) {
                    Ok(request) => self.on_request(number, size, request).await,
                    Err(InvalidRequest(text)) => Err(self.hostile(number, Reason::Malformed, text)),
                }
            }
        }
    }

    fn on_hello(&mut self, number: u64, hello: &proto::Hello) -> Result<(), End> {
        if hello.version != VERSION {
            let text = format!("program speaks version {}, daemon {VERSION}", hello.version);
            return Err(self.hostile(number, Reason::Protocol, text));
        }
        let SessionProperties { session, permitted, key, limits, .. } = self.properties;
        let name: String = hello.name.chars().filter(|c| !c.is_control()).take(NAME).collect();
        debug!(target: "ipc", "session {} is {name:?}", session.0);
        self.statistics.set_client_name(name);
        self.talk = ProtocolPhase::Greeted;
        let size = if permitted { limits.frame } else { limits.small_frame };
        self.answer(number, translate::welcome(permitted, key, size, limits.frame))
    }

    async fn on_request(
        &mut self,
        number: u64,
        size: usize,
        request: ClientRequest,
    ) -> Result<(), End> {
        let before = std::mem::replace(&mut self.talk, ProtocolPhase::Open);
        let session = self.properties.session;
        let parked = match request {
            ClientRequest::Hello => {
                let text = "hello again".to_owned();
                return Err(self.hostile(number, Reason::Protocol, text));
            }
            ClientRequest::Ping => return self.answer(number, reply::What::Pong(proto::Pong {})),
            ClientRequest::Listen(key) => {
                if before != ProtocolPhase::Greeted {
                    let text = "listen must be the first request after hello".to_owned();
                    return Err(self.hostile(number, Reason::Protocol, text));
                }
                self.talk = ProtocolPhase::Notices;
                let number = self.pipeline.begin(Some(number), size);
                self.pass_requests().await?;
                let request = RequestId { session, number };
                return self.report(Event::Listen { request, key }).await;
            }
            ClientRequest::ReopenLogs if !self.properties.permitted => {
                let text = format!("user {} has read access only", self.properties.peer.uid);
                return self.answer(number, refusal(Reason::Permission, text));
            }
            ClientRequest::ReopenLogs => {
                let number = self.pipeline.begin(Some(number), size);
                let incoming = Incoming::ReopenLogs(RequestId { session, number });
                DelayedRequest { incoming, size, unanswered: false }
            }
            ClientRequest::Subsystems => {
                let number = self.pipeline.begin(Some(number), size);
                self.pass_requests().await?;
                return self.report(Event::Subsystems(RequestId { session, number })).await;
            }
            ClientRequest::Command(command) => {
                let unanswered = number == 0 && command.may_go_unanswered();
                if command.needs_permission() && !self.properties.permitted {
                    let text = format!("user {} has read access only", self.properties.peer.uid);
                    if unanswered {
                        return Err(self.hostile(number, Reason::Permission, text));
                    }
                    return self.answer(number, refusal(Reason::Permission, text));
                }
                let id = (!unanswered).then_some(number);
                let number = self.pipeline.begin(id, size);
                let incoming =
                    Incoming::Command { request: RequestId { session, number }, command };
                DelayedRequest { incoming, size, unanswered }
            }
        };
        self.taken.push(parked);
        Ok(())
    }

    /// Replies to the current request. The reply is sent after those of earlier requests.
    fn answer(&mut self, number: u64, what: reply::What) -> Result<(), End> {
        let frame = self.frame(number, what)?;
        self.pipeline.answered(frame);
        self.release();
        Ok(())
    }

    /// Sends a reply before those of unfinished requests. Only used for the last message of a
    /// session.
    fn answer_now(&mut self, number: u64, what: reply::What) -> Result<(), End> {
        let frame = self.frame(number, what)?;
        self.writing.push(frame);
        Ok(())
    }

    fn frame(&self, number: u64, what: reply::What) -> Result<Bytes, End> {
        self.statistics.count_reply();
        frame::encode(&envelope(number, what), self.properties.limits.frame)
            .map_err(|why| End::Hostile(why.to_string()))
    }

    /// Sends an error reply and ends the session, because the client has violated the protocol.
    fn hostile(&mut self, number: u64, reason: Reason, text: String) -> End {
        match self.answer_now(number, refusal(reason, text.clone())) {
            Ok(()) => End::Hostile(text),
            Err(end) => end,
        }
    }
}

/// Waits until this time, or forever.
async fn until(moment: Option<Moment>) {
    match moment {
        Some(moment) => tokio::time::sleep_until(moment).await,
        None => std::future::pending().await,
    }
}

fn envelope(id: u64, what: reply::What) -> proto::FromDaemon {
    let reply = proto::Reply { id, what: Some(what) };
    proto::FromDaemon { what: Some(from_daemon::What::Reply(reply)) }
}

fn refusal(reason: Reason, text: String) -> reply::What {
    reply::What::Refused(proto::Refused { reason: reason.into(), text })
}

#[cfg(test)]
mod tests;
