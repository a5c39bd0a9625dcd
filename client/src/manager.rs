//! Requests of cluster managers: consistent views of membership and quorum, a request for consent
//! before the node leaves, and the rules of the vote counter.
//!
//! Views and [`crate::groups`] identify a ring by the same pair of numbers, so that managers can
//! compare them.

use std::time::Duration;

use crate::cman::StateChange;
use crate::connection::{Connection, wrong_reply};
use crate::error::Error;
#[cfg(doc)]
use crate::proto::Reason;
use crate::proto::{self, reply, request};
pub use crate::proto::{ViewPart, ViewParts};

/// Membership and quorum at one moment.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ClusterView {
    /// Sequence number of the ring.
    pub generation: u64,
    /// Member of the ring with the lowest id. Together with `generation` it identifies the ring.
    pub representative: u32,
    /// This node is quorate.
    pub quorate: bool,
    /// Expected votes.
    pub expected: u32,
    /// Ids of the members of the cluster, ascending.
    pub members: Vec<u32>,
    /// Ids of members that joined with this ring, ascending; empty if the ring is not new.
    pub joined: Vec<u32>,
    /// Ids of members that left with the previous ring, ascending; empty if this ring is not new.
    pub left: Vec<u32>,
    /// All nodes of the node table, by ascending id.
    pub nodes: Vec<StateChange>,
    /// The part of the view that caused this notice.
    pub part: ViewPart,
}

/// Settings of the vote counter.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Counting {
    /// Sequence number of the last announced ring; 0 before the first one.
    pub generation: u64,
    /// Member of that ring with the lowest id.
    pub representative: u32,
    /// After a start, a node is not quorate until all nodes have been present together.
    pub wait_for_all: bool,
    /// In an even split, the side with the tie-breaker node is quorate.
    pub auto_tie_breaker: bool,
    /// Some time after a loss, the expected votes are lowered to those present.
    pub last_man_standing: bool,
    /// The votes of nodes that left cleanly are not expected.
    pub allow_downscale: bool,
    /// Ids of nodes with a live quorum device, and the votes of the device.
    pub devices: Vec<(u32, u32)>,
    /// Id of this node.
    pub me: u32,
}

impl Connection {
    /// Subscribes to a [`ClusterView`] with every change, or unsubscribes. With `current`, the
    /// present view is sent, too.
    ///
    /// # Errors
    /// As [`Connection::request`].
    pub fn track_views(&mut self, parts: ViewParts, on: bool, current: bool) -> Result<(), Error> {
        let parts = parts.into();
        self.request_done("track", request::What::Track(proto::Track { on, current, parts }))
    }

    /// Subscribes only to [`Change::TryShutdown`](crate::Change), which is sent before this node
    /// leaves, or unsubscribes. The client replies with [`Connection::answer_shutdown`].
    ///
    /// # Errors
    /// As [`Connection::request`]; refused without permission.
    pub fn question_me(&mut self, on: bool) -> Result<(), Error> {
        self.request_done("question", request::What::Question(proto::Question { on }))
    }

    /// Returns the settings of the vote counter.
    ///
    /// # Errors
    /// As [`Connection::request`].
    pub fn counting(&mut self) -> Result<Counting, Error> {
        let answer = self.request(request::What::Counting(proto::GetCounting {}))?;
        let reply::What::Counting(counting) = answer else { return Err(wrong_reply("counting")) };
        Ok(counting.into())
    }

    /// Makes this node leave the cluster and ends its daemon, without asking any client. Returns
    /// when the other nodes have recorded that.
    ///
    /// # Errors
    /// As [`Connection::request`]; refused without permission.
    pub fn stop(&mut self) -> Result<(), Error> {
        self.request_done("stop", request::What::Stop(proto::Stop {}))
    }

    /// Reopens the log files, after they were rotated.
    ///
    /// # Errors
    /// As [`Connection::request`]; refused without permission.
    pub fn reopen_logs(&mut self) -> Result<(), Error> {
        self.request_done("reopen logs", request::What::ReopenLogs(proto::ReopenLogs {}))
    }

    /// Like [`Connection::poll_device`], for a witness that votes on one ring only.
    ///
    /// # Errors
    /// As [`Connection::poll_device`]; [`Reason::OtherRing`] if this is not the current ring.
    pub fn poll_device_on(
        &mut self,
        alive: bool,
        generation: u64,
        representative: u32,
    ) -> Result<(), Error> {
        let poll = proto::PollDevice { alive, generation, representative, expires: 0 };
        self.request_done("poll device", request::What::PollDevice(poll))
    }

    /// Like [`Connection::poll_device_on`] with a vote that ends at `expires`, a time of
    /// `CLOCK_BOOTTIME`, or after `quorum_dev_poll` if that is earlier. A device that may lose its
    /// right to vote at a known time uses this: a heartbeat that arrives late does not extend the
    /// vote. The vote outlives the connection until it expires, so that a restarted program can
    /// continue it.
    ///
    /// # Errors
    /// As [`Connection::poll_device_on`].
    pub fn poll_device_until(
        &mut self,
        expires: Duration,
        generation: u64,
        representative: u32,
    ) -> Result<(), Error> {
        let expires = u64::try_from(expires.as_nanos()).unwrap_or(u64::MAX);
        let poll = proto::PollDevice { alive: true, generation, representative, expires };
        self.request_done("poll device", request::What::PollDevice(poll))
    }
}

impl TryFrom<proto::View> for ClusterView {
    type Error = Error;

    fn try_from(view: proto::View) -> Result<Self, Error> {
        let proto::View {
            generation,
            representative,
            quorate,
            expected,
            members,
            joined,
            left,
            nodes,
            part,
        } = view;
        let nodes = nodes.into_iter().map(StateChange::try_from).collect::<Result<_, Error>>()?;
        let part = ViewPart::try_from(part)
            .map_err(|_| Error::Protocol(format!("no part of a view has number {part}")))?;
        Ok(Self {
            generation,
            representative,
            quorate,
            expected,
            members,
            joined,
            left,
            nodes,
            part,
        })
    }
}

impl From<proto::Counting> for Counting {
    fn from(counting: proto::Counting) -> Self {
        let proto::Counting {
            generation,
            representative,
            wait_for_all,
            auto_tie_breaker,
            last_man_standing,
            allow_downscale,
            devices,
            node: me,
        } = counting;
        let devices = devices.iter().map(|device| (device.node, device.votes)).collect();
        Self {
            generation,
            representative,
            wait_for_all,
            auto_tie_breaker,
            last_man_standing,
            allow_downscale,
            devices,
            me,
        }
    }
}
