//! The client protocol on a Unix socket, without blocking: process groups, views and requests.
//!
//! An embedded node has the same protocol on a socket pair, so both kinds of node share this code.

use std::collections::VecDeque;
use std::convert::Infallible;
use std::io;

use bytes::{Bytes, BytesMut};
use client::frame::{self, Decoder, MAX_FRAME};
use client::proto::{self, Reason, from_daemon, notice, reply, request};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::UnixStream;
use tokio::net::unix::{OwnedReadHalf, OwnedWriteHalf};
use tokio::sync::mpsc;

use super::{Event, WHOLE};
use crate::{Member, View, Wait};

/// Size of a read, and the size at which a write takes no further message, bytes.
const BATCH: usize = 64 << 10;

/// The process id that all members state. The daemon refuses a second member with the same id, so
/// each node has at most one replica under a name.
const PID: u32 = 0;

#[derive(Debug, thiserror::Error)]
pub(super) enum Failure {
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error(transparent)]
    Frame(#[from] frame::FrameError),
    #[error("{}", .0.text)]
    Refused(proto::Refused),
    #[error("the daemon has closed the connection")]
    Closed,
    #[error("the daemon has sent an unexpected reply")]
    Unexpected,
}

impl Failure {
    pub(super) fn wait(&self) -> Wait {
        let is_taken = matches!(self, Self::Refused(why) if why.reason() == Reason::AlreadyMember);
        if is_taken { Wait::InUse } else { Wait::Connection }
    }
}

struct Reader {
    socket: OwnedReadHalf,
    decoder: Decoder,
}

impl Reader {
    /// Returns the next reply or notice. A refusal is an error.
    async fn next(&mut self) -> Result<from_daemon::What, Failure> {
        loop {
            let Some(content) = self.decoder.take()? else {
                if self.socket.read_buf(self.decoder.space(BATCH)).await? == 0 {
                    return Err(Failure::Closed);
                }
                continue;
            };
            match frame::decode::<proto::FromDaemon>(content)?.what {
                Some(from_daemon::What::Reply(proto::Reply {
                    what: Some(reply::What::Refused(why)),
                    ..
                })) => return Err(Failure::Refused(why)),
                Some(what) => return Ok(what),
                None => {}
            }
        }
    }
}

pub(super) struct Connection {
    reader: Reader,
    writer: OwnedWriteHalf,
    /// Notices that arrived before a reply.
    notices: VecDeque<notice::What>,
}

impl Connection {
    pub(super) async fn open(socket: UnixStream) -> Result<Self, Failure> {
        let (socket, writer) = socket.into_split();
        let reader = Reader { socket, decoder: Decoder::new(usize::MAX) };
        let mut connection = Self { reader, writer, notices: VecDeque::new() };
        let hello = proto::Hello { version: 1, name: "clusterd library".to_owned() };
        connection.request(request::What::Hello(hello)).await?;
        Ok(connection)
    }

    pub(super) async fn request(&mut self, what: request::What) -> Result<reply::What, Failure> {
        let request = frame::encode(&proto::Request { id: 1, what: Some(what) }, MAX_FRAME)?;
        self.writer.write_all(&request).await?;
        loop {
            match self.reader.next().await? {
                from_daemon::What::Reply(reply) => return reply.what.ok_or(Failure::Unexpected),
                from_daemon::What::Notice(notice) => self.notices.extend(notice.what),
            }
        }
    }

    /// Reports each view with the table of nodes, until the connection ends.
    pub(super) async fn follow_views(
        mut self,
        mut on_view: impl FnMut(View, &[proto::Node]),
    ) -> Result<Infallible, Failure> {
        let watch = proto::Watch { on: true, may_object: false };
        self.request(request::What::Watch(watch)).await?;
        let track = proto::Track { on: true, current: true, parts: proto::ViewParts::One.into() };
        self.request(request::What::Track(track)).await?;
        let mut view = proto::View::default();
        loop {
            let notice = next_notice(&mut self.notices, &mut self.reader).await?;
            if let notice::What::View(new) = notice {
                view = new;
            } else if !matches!(notice, notice::What::ConfigUpdate(_)) {
                continue;
            }
            let nodes = self.request(request::What::Nodes(proto::GetNodes {})).await?;
            let reply::What::Nodes(nodes) = nodes else { return Err(Failure::Unexpected) };
            let row =
                |it: &proto::Node| (Member { id: it.id, name: it.name.clone() }, it.votes > 0);
            let table: Vec<_> = nodes.nodes.iter().map(row).collect();
            on_view(View::new(&table, &view.members, view.quorate), &nodes.nodes);
        }
    }

    /// Joins a group, and passes messages and events until either side ends.
    pub(super) async fn serve_group(
        mut self,
        group: String,
        messages: mpsc::Receiver<Bytes>,
        events: &mpsc::Sender<Event>,
    ) -> Result<(), Failure> {
        self.request(request::What::Watch(proto::Watch { on: true, may_object: false })).await?;
        self.request(request::What::WatchRing(proto::WatchRing { on: true })).await?;
        let join = proto::JoinGroup { group: group.into(), pid: PID, ring: false };
        let joined = self.request(request::What::JoinGroup(join)).await?;
        let reply::What::JoinedGroup(joined) = joined else { return Err(Failure::Unexpected) };
        let Self { mut reader, writer, mut notices } = self;
        let receive = async {
            loop {
                if let Some(event) = event(next_notice(&mut notices, &mut reader).await?)
                    && events.send(event).await.is_err()
                {
                    return Ok(());
                }
            }
        };
        tokio::select! {
            result = receive => result,
            result = send(writer, &joined.prefix, messages) => result,
        }
    }
}

async fn next_notice(
    early: &mut VecDeque<notice::What>,
    reader: &mut Reader,
) -> Result<notice::What, Failure> {
    if let Some(notice) = early.pop_front() {
        return Ok(notice);
    }
    loop {
        if let from_daemon::What::Notice(proto::Notice { what: Some(what) }) = reader.next().await?
        {
            return Ok(what);
        }
    }
}

/// Converts a notice of the daemon for a replica. The test kit uses this function, too.
pub(crate) fn event(notice: notice::What) -> Option<Event> {
    if let notice::What::GroupMessage(message) = notice {
        let proto::GroupMessage { node: from, payload, transitional, .. } = message;
        return Some(if transitional {
            Event::Interrupted
        } else {
            // The log keeps the payload. As a slice, it would keep the whole read buffer.
            Event::Message { from, payload: Bytes::copy_from_slice(&payload) }
        });
    }
    if let notice::What::GroupView(view) = notice {
        return Some(Event::Members(view.members.iter().map(|member| member.node).collect()));
    }
    if matches!(notice, notice::What::ConfigUpdate(_)) {
        return Some(Event::Reconfigured);
    }
    matches!(notice, notice::What::GroupRing(_)).then_some(Event::Interrupted)
}

/// Sends messages without a request id: the daemon does not reply, and delays them if the ring is
/// full.
async fn send(
    mut writer: OwnedWriteHalf,
    prefix: &[u8],
    mut messages: mpsc::Receiver<Bytes>,
) -> Result<(), Failure> {
    let mut buffer = BytesMut::new();
    while let Some(payload) = messages.recv().await {
        let message = [prefix, &[WHOLE], &payload].concat().into();
        let multicast =
            proto::GroupMulticast { guarantee: proto::Guarantee::Agreed.into(), message };
        let request =
            proto::Request { id: 0, what: Some(request::What::GroupMulticast(multicast)) };
        frame::append(&request, MAX_FRAME, &mut buffer)?;
        if messages.is_empty() || buffer.len() >= BATCH {
            writer.write_all_buf(&mut buffer).await?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_does_not_keep_the_read_buffer() {
        let buffer = Bytes::from(vec![0; BATCH]);
        let message = proto::GroupMessage { payload: buffer.slice(..10), ..Default::default() };
        let event = event(notice::What::GroupMessage(message));
        assert!(matches!(&event, Some(Event::Message { payload, .. }) if payload.len() == 10));
        assert!(buffer.is_unique());
    }
}
