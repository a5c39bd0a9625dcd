//! Quorum and membership of the cluster: current values, notifications of changes, votes, and
//! quorum devices.
//!
//! The client library does not cache the verdict. A client that needs every change subscribes with
//! [`Connection::watch`].

use std::time::Instant;

use crate::cman::{Shutdown, StateChange};
use crate::connection::{Connection, wrong_reply};
use crate::error::Error;
pub use crate::proto::Device;
#[cfg(doc)]
use crate::proto::Reason;
use crate::proto::{self, notice, reply, request};

/// Whether the cluster is quorate on this node, and the votes behind it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Verdict {
    /// This node is quorate.
    pub quorate: bool,
    /// Votes of the members.
    pub present: u32,
    /// Votes needed for a quorum.
    pub needed: u32,
    /// Expected votes.
    pub expected: u32,
    /// Votes of the quorum device, included in `present`.
    pub device: u32,
    /// The rule that decided, as text for people.
    pub why: String,
}

/// A simulated event for [`Connection::what_if`].
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Step {
    /// The nodes with these ids fail at the same moment.
    Fail(Vec<u32>),
    /// The nodes leave cleanly.
    Leave(Vec<u32>),
    /// The nodes join.
    Join(Vec<u32>),
    /// An operator sets the votes of a node.
    Votes {
        /// Node id.
        node: u32,
        /// New votes of the node.
        votes: u32,
    },
    /// An operator sets the expected votes.
    Expected(u32),
}

/// Result of a what-if simulation.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Trial {
    /// The present verdict.
    pub now: Verdict,
    /// For each member id, the verdict of the remaining members after its failure.
    pub each: Vec<(u32, Verdict)>,
    /// Number of members that may fail one after the other, in the worst case, while the remaining
    /// ones stay quorate.
    pub any: u32,
    /// The verdict after each step.
    pub steps: Vec<Verdict>,
}

/// A notice for a client that has called [`Connection::watch`].
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Change {
    /// The members changed and have synchronized.
    Membership(Membership),
    /// Quorum or the votes behind it changed.
    Quorum(Verdict),
    /// The state of a node changed, but not the members.
    State(StateChange),
    /// This node is about to leave. A client that may object replies with
    /// [`Connection::answer_shutdown`].
    TryShutdown(Shutdown),
    /// This version of the configuration is in use now.
    ConfigUpdate(u64),
}

/// The members of the cluster's ring.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Membership {
    /// Sequence number of the ring.
    pub generation: u64,
    /// Ids of the members, ascending.
    pub members: Vec<u32>,
    /// Ids of members that joined, ascending.
    pub joined: Vec<u32>,
    /// Ids of members that left, ascending.
    pub left: Vec<u32>,
}

impl Connection {
    /// Subscribes to changes of membership and quorum, or unsubscribes.
    ///
    /// To miss no change, subscribe before calling [`Connection::status`].
    ///
    /// # Errors
    /// As [`Connection::request`].
    pub fn watch(&mut self, on: bool) -> Result<(), Error> {
        self.request_done("watch", request::What::Watch(proto::Watch { on, may_object: false }))
    }

    /// Waits for the next change, until `deadline` (`None`: forever); `Ok(None)` after the
    /// deadline. Notices for attached clients are skipped; [`Connection::notice`] returns them all.
    ///
    /// # Errors
    /// The connection ended.
    pub fn change(&mut self, deadline: Option<Instant>) -> Result<Option<Change>, Error> {
        loop {
            let Some(notice) = self.notice(deadline)? else { return Ok(None) };
            if let Some(change) = Change::of(notice)? {
                return Ok(Some(change));
            }
        }
    }
}

impl Change {
    /// Converts a notice into a change; `None` if it has another subject.
    ///
    /// # Errors
    /// [`Error::Protocol`] for an invalid notice.
    pub fn of(notice: notice::What) -> Result<Option<Self>, Error> {
        Ok(match notice {
            notice::What::Membership(membership) => Some(Self::Membership(membership.into())),
            notice::What::Quorum(quorum) => Some(Self::Quorum(quorum.into())),
            notice::What::StateChange(change) => Some(Self::State(change.try_into()?)),
            notice::What::TryShutdown(asked) => Some(Self::TryShutdown(asked.into())),
            notice::What::ConfigUpdate(proto::ConfigUpdate { version }) => {
                Some(Self::ConfigUpdate(version))
            }
            notice::What::Configuration(_)
            | notice::What::Message(_)
            | notice::What::GroupView(_)
            | notice::What::GroupMessage(_)
            | notice::What::GroupRing(_)
            | notice::What::MapChange(_)
            | notice::What::TreeChange(_)
            | notice::What::Data(_)
            | notice::What::PortChange(_)
            | notice::What::View(_) => None,
        })
    }
}

/// Changing votes.
impl Connection {
    /// Sets the expected votes on all members, and returns when they apply. The setting is lost
    /// when the whole cluster stops.
    ///
    /// # Errors
    /// As [`Connection::request`]; refused with [`Reason::Invalid`] when two partitions could be
    /// quorate with this number or this one could not, and with [`Reason::NotMember`] unless this
    /// node is a member.
    pub fn set_expected(&mut self, votes: u32) -> Result<(), Error> {
        self.ask_expected(proto::SetExpected { votes, force: false })
    }

    /// As [`Connection::set_expected`], even if the members lose their quorum or two sides can have
    /// one.
    ///
    /// # Errors
    /// As [`Connection::request`]. Refused with [`Reason::Invalid`] for 0, and with
    /// [`Reason::NotMember`] while this node is no member.
    pub fn force_expected(&mut self, votes: u32) -> Result<(), Error> {
        self.ask_expected(proto::SetExpected { votes, force: true })
    }

    fn ask_expected(&mut self, what: proto::SetExpected) -> Result<(), Error> {
        self.request_done("set expected", request::What::SetExpected(what))
    }

    /// Sets the votes of the node with this id on all members, and returns when they apply. The
    /// setting is lost when the configuration is reloaded.
    ///
    /// # Errors
    /// As [`Connection::set_expected`], and [`Reason::NoSuchNode`].
    pub fn set_votes(&mut self, node: u32, votes: u32) -> Result<(), Error> {
        self.ask_votes(proto::SetVotes { node, votes, force: false })
    }

    /// As [`Connection::set_votes`], under the conditions of [`Connection::force_expected`].
    ///
    /// # Errors
    /// As there, and [`Reason::NoSuchNode`].
    pub fn force_votes(&mut self, node: u32, votes: u32) -> Result<(), Error> {
        self.ask_votes(proto::SetVotes { node, votes, force: true })
    }

    fn ask_votes(&mut self, what: proto::SetVotes) -> Result<(), Error> {
        self.request_done("set votes", request::What::SetVotes(what))
    }

    /// Sets the votes of this node's quorum device on all members, and returns when they apply. The
    /// setting is lost when the program of the device registers again.
    ///
    /// # Errors
    /// As [`Connection::set_expected`]; [`Reason::Invalid`] also when no device is registered.
    pub fn set_device_votes(&mut self, votes: u32) -> Result<(), Error> {
        let what = request::What::SetDeviceVotes(proto::SetDeviceVotes { votes });
        self.request_done("set device votes", what)
    }

    /// Simulates these steps one after the other, and determines which failures the cluster
    /// tolerates now. Nothing is changed.
    ///
    /// # Errors
    /// As [`Connection::request`]; refused when a step is impossible. The text names the step.
    pub fn what_if(&mut self, steps: &[Step]) -> Result<Trial, Error> {
        let steps = steps.iter().map(proto::Step::from).collect();
        let answer = self.request(request::What::WhatIf(proto::WhatIf { steps }))?;
        let reply::What::Trial(trial) = answer else { return Err(wrong_reply("what if")) };
        Trial::try_from(trial)
    }
}

/// Quorum devices: programs that add votes while they send heartbeats, for a disk or a host outside
/// of the cluster.
///
/// The device must be alive on one side of a partition only, and may change sides only after
/// `quorum_dev_poll` without a heartbeat. The cluster cannot check that. Its votes count once for
/// all members as soon as the device is alive on one node.
impl Connection {
    /// Registers a quorum device. It has votes after its first heartbeat, and loses them when this
    /// connection ends. Registering it again changes its votes.
    ///
    /// # Errors
    /// As [`Connection::request`]; [`Reason::NotMember`], [`Reason::DeviceBusy`] while another
    /// device is registered, [`Reason::NameTaken`] when a node has this name, [`Reason::Invalid`].
    pub fn register_device(&mut self, name: &str, votes: u32) -> Result<(), Error> {
        let name = name.to_owned();
        let what = request::What::RegisterDevice(proto::RegisterDevice { name, votes });
        self.request_done("register device", what)
    }

    /// Sends a heartbeat, valid for `quorum_dev_poll`; with `alive` false it withdraws the votes.
    ///
    /// # Errors
    /// As [`Connection::request`]; [`Reason::Invalid`] unless this connection has registered a
    /// device.
    pub fn poll_device(&mut self, alive: bool) -> Result<(), Error> {
        self.request_done(
            "poll device",
            request::What::PollDevice(proto::PollDevice { alive, ..proto::PollDevice::default() }),
        )
    }

    /// Changes name and votes of the device.
    ///
    /// # Errors
    /// As [`Connection::poll_device`] and, for the name, [`Connection::register_device`].
    pub fn update_device(&mut self, name: &str, votes: u32) -> Result<(), Error> {
        let name = name.to_owned();
        let what = request::What::UpdateDevice(proto::UpdateDevice { name, votes });
        self.request_done("update device", what)
    }

    /// Unregisters the device.
    ///
    /// # Errors
    /// As [`Connection::poll_device`], and [`Reason::DeviceBusy`] while it is alive.
    pub fn unregister_device(&mut self) -> Result<(), Error> {
        let what = request::What::UnregisterDevice(proto::UnregisterDevice {});
        self.request_done("unregister device", what)
    }

    /// Returns the quorum device of this node, if one is registered.
    ///
    /// # Errors
    /// As [`Connection::request`].
    pub fn device(&mut self) -> Result<Option<Device>, Error> {
        let answer = self.request(request::What::Device(proto::GetDevice {}))?;
        let reply::What::Devices(devices) = answer else { return Err(wrong_reply("device")) };
        Ok(devices.device)
    }
}

impl From<proto::Quorum> for Verdict {
    fn from(quorum: proto::Quorum) -> Self {
        let proto::Quorum { quorate, present, needed, expected, why, device } = quorum;
        Self { quorate, present, needed, expected, device, why }
    }
}

impl From<&Step> for proto::Step {
    fn from(step: &Step) -> Self {
        let of = |kind: proto::StepKind, nodes: &[u32], votes| Self {
            kind: kind.into(),
            nodes: nodes.to_vec(),
            votes,
        };
        match step {
            Step::Fail(nodes) => of(proto::StepKind::Fail, nodes, 0),
            Step::Leave(nodes) => of(proto::StepKind::Leave, nodes, 0),
            Step::Join(nodes) => of(proto::StepKind::Join, nodes, 0),
            Step::Votes { node, votes } => of(proto::StepKind::Votes, &[*node], *votes),
            Step::Expected(votes) => of(proto::StepKind::Expected, &[], *votes),
        }
    }
}

impl TryFrom<proto::Trial> for Trial {
    type Error = Error;

    fn try_from(trial: proto::Trial) -> Result<Self, Error> {
        let verdict = |quorum: Option<proto::Quorum>| {
            let missing = || Error::Protocol("a what-if result without a verdict".to_owned());
            quorum.map(Verdict::from).ok_or_else(missing)
        };
        let proto::Trial { now, each, any, steps } = trial;
        let alone = |alone: proto::Alone| Ok((alone.node, verdict(alone.quorum)?));
        Ok(Self {
            now: verdict(now)?,
            each: each.into_iter().map(alone).collect::<Result<_, Error>>()?,
            any,
            steps: steps.into_iter().map(Verdict::from).collect(),
        })
    }
}

impl From<proto::Membership> for Membership {
    fn from(membership: proto::Membership) -> Self {
        let proto::Membership { generation, representative: _, members, joined, left } = membership;
        Self { generation, members, joined, left }
    }
}
