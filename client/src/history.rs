//! Recent changes of membership, quorum and links, as recorded by this node.
//!
//! An unknown reason for a departure is reported as `None`.

use crate::connection::{Connection, wrong_reply};
use crate::error::Error;
use crate::proto::{self, Departure, reply, request};

/// A change of the members of the cluster or of quorum.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct HistoryEvent {
    /// Unix time of the change.
    pub at: i64,
    /// Ids of the members after the change, ascending.
    pub members: Vec<u32>,
    /// Ids of nodes that joined, ascending. A restarted node is in both lists.
    pub joined: Vec<u32>,
    /// Ids of nodes that left, ascending, with the reason if available.
    pub left: Vec<(u32, Option<Departure>)>,
    /// Whether the answering node was quorate after the change.
    pub quorate: bool,
}

/// A link between this node and another one failed or recovered.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct LinkEvent {
    /// Unix time of the change.
    pub at: i64,
    /// Link number: 0 is the network of the node names, 1 that of the first `altname`, and so on.
    pub link: u32,
    /// Id of the other node.
    pub node: u32,
    /// Whether the link works again.
    pub up: bool,
    /// Id of the member that relays packets to the node, if no link reaches it.
    pub via: Option<u32>,
}

impl Connection {
    /// Returns recent changes of membership and quorum, oldest first. Needs no permission.
    ///
    /// # Errors
    /// As [`Connection::request`].
    pub fn history(&mut self) -> Result<Vec<HistoryEvent>, Error> {
        Ok(self.recent()?.events.into_iter().map(HistoryEvent::from).collect())
    }

    /// Returns recent failures and recoveries of the links of the answering node, oldest first.
    /// Needs no permission.
    ///
    /// # Errors
    /// As [`Connection::history`].
    pub fn link_history(&mut self) -> Result<Vec<LinkEvent>, Error> {
        Ok(self.recent()?.links.into_iter().map(LinkEvent::from).collect())
    }

    fn recent(&mut self) -> Result<proto::History, Error> {
        let answer = self.request(request::What::History(proto::GetHistory {}))?;
        let reply::What::History(history) = answer else { return Err(wrong_reply("history")) };
        Ok(history)
    }
}

impl From<proto::LinkEvent> for LinkEvent {
    fn from(event: proto::LinkEvent) -> Self {
        let proto::LinkEvent { at, link, node, up, via } = event;
        Self { at, link, node, up, via: Some(via).filter(|via| *via != 0) }
    }
}

impl From<proto::HistoryEvent> for HistoryEvent {
    fn from(event: proto::HistoryEvent) -> Self {
        let proto::HistoryEvent { at, members, joined, left, quorate } = event;
        let why = |number: i32| Departure::try_from(number).ok();
        let left = left.iter().map(|gone| (gone.node, gone.departure.and_then(why))).collect();
        Self { at, members, joined, left, quorate }
    }
}
