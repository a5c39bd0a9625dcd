//! Messages on numbered ports and barriers, as in CMAN. A client listens on a port, and other
//! clients send to that port on one node or on all. At a barrier, clients on several nodes wait for
//! each other.
//!
//! Messages on ports arrive in the total order of the ring, but without its configurations. Clients
//! that need both use [`crate::evs`] or [`crate::groups`].

use std::time::{Duration, Instant};

use bytes::Bytes;

use crate::connection::{Connection, wrong_reply};
use crate::error::Error;
#[cfg(doc)]
use crate::proto::Reason;
use crate::proto::{self, barrier, notice, reply, request};

/// A notice for a client that listens on a port.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum PortEvent {
    /// A message for the port.
    Data(Data),
    /// A client on some node started or stopped listening on the same port.
    Change(PortChange),
}

/// A message for a port.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Data {
    /// Id of the node that sent it.
    pub from: u32,
    /// Port of the sending client; 0 if it has none.
    pub port: u8,
    /// Content of the message.
    pub payload: Bytes,
}

/// A client on some node started or stopped listening on the port.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct PortChange {
    /// Id of the node.
    pub node: u32,
    /// The port.
    pub port: u8,
    /// Whether a client listens there now.
    pub open: bool,
}

/// A change of a barrier.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum BarrierChange {
    /// Sets the number of nodes that must arrive; 0 for all members. Only before this node arrives.
    Nodes(u32),
    /// Sets whether the barrier is removed once it was passed.
    Once(bool),
    /// Sets the timeout for this node; `None` for no timeout. Only before it arrives.
    Patience(Option<Duration>),
    /// Marks this node as arrived, without waiting.
    Arrive,
}

impl Connection {
    /// Listens on `port`, 1 to 255, of this node. The client also learns which nodes listen on the
    /// same port. A connection can have one port at a time.
    ///
    /// # Errors
    /// As [`Connection::request`]; [`Reason::PortInUse`], [`Reason::Invalid`] for port 0 or a
    /// second port.
    pub fn open_port(&mut self, port: u8) -> Result<(), Error> {
        let port = port.into();
        self.request_done("open port", request::What::OpenPort(proto::OpenPort { port }))
    }

    /// Stops listening, if this connection has a port.
    ///
    /// # Errors
    /// As [`Connection::request`].
    pub fn close_port(&mut self) -> Result<(), Error> {
        self.request_done("close port", request::What::ClosePort(proto::ClosePort {}))
    }

    /// Sends a message to the clients that listen on a port of `node`, or of all nodes including
    /// this one. Port 0 is the port of this connection. The sender is not notified if no client
    /// listens.
    ///
    /// # Errors
    /// As [`Connection::request`]; refused with `TryAgain` while the ring has no room,
    /// [`Reason::NotMember`], and [`Reason::Invalid`] for port 0 without a port of this connection.
    pub fn send_data(&mut self, node: Option<u32>, port: u8, payload: Bytes) -> Result<(), Error> {
        let send = proto::SendData { node: node.unwrap_or(0), port: port.into(), payload };
        self.request_done("send data", request::What::SendData(send))
    }

    /// Whether a client listens on a port of this node, or of the node with this id.
    ///
    /// # Errors
    /// As [`Connection::request`]; [`Reason::UnknownNode`], [`Reason::NotThere`].
    pub fn is_listening(&mut self, node: Option<u32>, port: u8) -> Result<bool, Error> {
        let asked = proto::IsListening { node: node.unwrap_or(0), port: port.into() };
        let answer = self.request(request::What::IsListening(asked))?;
        let reply::What::Listening(proto::Listening { on }) = answer else {
            return Err(wrong_reply("is listening"));
        };
        Ok(on)
    }

    /// Waits for the next event of the port, until `deadline` (`None`: forever); `Ok(None)` after
    /// the deadline. Other notices are skipped; [`Connection::notice`] returns them all.
    ///
    /// # Errors
    /// The connection ended.
    pub fn port_event(&mut self, deadline: Option<Instant>) -> Result<Option<PortEvent>, Error> {
        loop {
            match self.notice(deadline)? {
                None => return Ok(None),
                Some(notice::What::Data(data)) => {
                    return Ok(Some(PortEvent::Data(data.try_into()?)));
                }
                Some(notice::What::PortChange(change)) => {
                    return Ok(Some(PortEvent::Change(change.try_into()?)));
                }
                Some(
                    notice::What::Membership(_)
                    | notice::What::Quorum(_)
                    | notice::What::Configuration(_)
                    | notice::What::Message(_)
                    | notice::What::TryShutdown(_)
                    | notice::What::ConfigUpdate(_)
                    | notice::What::StateChange(_)
                    | notice::What::GroupView(_)
                    | notice::What::GroupMessage(_)
                    | notice::What::GroupRing(_)
                    | notice::What::MapChange(_)
                    | notice::What::View(_)
                    | notice::What::TreeChange(_),
                ) => {}
            }
        }
    }
}

/// Barriers. A barrier is identified by a name of 1 to 32 bytes. Each node arrives at most once,
/// regardless of the number of its waiting clients.
impl Connection {
    /// Registers this connection for a barrier that opens when this many nodes have arrived; 0 for
    /// all members. With `once`, the barrier is removed after it was passed. Otherwise it stays
    /// open until it is deleted or its last registered connection ends.
    ///
    /// # Errors
    /// As [`Connection::request`]; [`Reason::Invalid`] when the barrier is registered with another
    /// number of nodes, [`Reason::NotMember`].
    pub fn register_barrier(&mut self, name: &[u8], nodes: u32, once: bool) -> Result<(), Error> {
        self.barrier(name, barrier::What::Register(proto::RegisterBarrier { nodes, once }))
    }

    /// Changes a setting of a barrier. Has no effect once the barrier was passed.
    ///
    /// # Errors
    /// As [`Connection::request`]; [`Reason::NoBarrier`], [`Reason::Invalid`] once this node has
    /// arrived.
    pub fn change_barrier(&mut self, name: &[u8], change: BarrierChange) -> Result<(), Error> {
        let what = match change {
            BarrierChange::Nodes(nodes) => barrier::What::Nodes(nodes),
            BarrierChange::Once(once) => barrier::What::Once(once),
            BarrierChange::Patience(timeout) => {
                let span = timeout.unwrap_or_default().as_millis();
                barrier::What::PatienceMs(u64::try_from(span).unwrap_or(u64::MAX))
            }
            BarrierChange::Arrive => barrier::What::Arrive(proto::Arrive {}),
        };
        self.barrier(name, what)
    }

    /// Arrives at a barrier, and waits until enough nodes have. The reply timeout of this
    /// connection applies; see [`Connection::set_reply_timeout`].
    ///
    /// # Errors
    /// As [`Connection::request`]; [`Reason::NoBarrier`], [`Reason::NodeLost`] when a member was
    /// lost in the meantime, [`Reason::TimedOut`] after the timeout of the barrier.
    pub fn wait_at_barrier(&mut self, name: &[u8]) -> Result<(), Error> {
        self.barrier(name, barrier::What::Wait(proto::Wait {}))
    }

    /// Deletes the barrier on this node. Waiting clients get an error.
    ///
    /// # Errors
    /// As [`Connection::request`]; [`Reason::NoBarrier`].
    pub fn delete_barrier(&mut self, name: &[u8]) -> Result<(), Error> {
        self.barrier(name, barrier::What::Delete(proto::DeleteBarrier {}))
    }

    fn barrier(&mut self, name: &[u8], what: barrier::What) -> Result<(), Error> {
        let barrier = proto::Barrier { name: Bytes::copy_from_slice(name), what: Some(what) };
        self.request_done("barrier", request::What::Barrier(barrier))
    }
}

impl TryFrom<proto::Data> for Data {
    type Error = Error;

    fn try_from(received: proto::Data) -> Result<Self, Error> {
        let proto::Data { from, port, payload } = received;
        Ok(Self { from, port: self::port(port)?, payload })
    }
}

impl TryFrom<proto::PortChange> for PortChange {
    type Error = Error;

    fn try_from(received: proto::PortChange) -> Result<Self, Error> {
        let proto::PortChange { node, port, open } = received;
        Ok(Self { node, port: self::port(port)?, open })
    }
}

pub(crate) fn port(number: u32) -> Result<u8, Error> {
    u8::try_from(number).map_err(|_| Error::Protocol(format!("no port has number {number}")))
}
