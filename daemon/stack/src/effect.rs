//! Effects: the complete list of actions that the stack requests from the daemon's shell.
//!
//! The stack emits effects into one ordered queue, like the outputs of the ring below it. The shell
//! must carry them out in that order.

use std::sync::Arc;

use bytes::Bytes;
use confdb::replica::{Event, Ticket};
use quorum::Tally;
use totem::{
    Configuration, Deadline, Destination, Guarantee, NodeId, NodeSet, PauseEvent, Release, RingId,
    RingSeq,
};

pub use super::api::faults::{NodeFaults, ProgramFaults};
pub use super::api::groups::{
    Address, GroupList, GroupNotice, GroupReason, GroupView, Part, RingView,
};
pub use super::api::keys::{KeyEvent, KeyJob, KeyPeer, KeyStatus};
pub use super::api::links::{LinkReport, NodeLinks};
pub use super::api::managers::{ClusterView, Counting, ViewPart};
pub use super::api::map::{Admitted, Found, KeyChange, KeyRefused};
pub use super::api::membership::MembershipEvent;
pub use super::api::nodes::{Departure, KillReason, Node, NodeState};
pub use super::api::objects::{ObjectChange, ObjectRefused, ObjectsFound};
pub use super::api::ports::PortRefused;
pub use super::api::register::RegisterView;
pub use super::api::versions::{NotReloaded, Reloaded, Running};
use super::command::{Leave, RequestId, SessionId};
pub use super::wire::MessageError;

/// An action that the shell must carry out.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Effect {
    /// Seal this packet and send it.
    Send {
        to: Destination,
        /// Packet before sealing.
        packet: Bytes,
    },
    /// Write this ring sequence number to stable storage, then answer with `Input::Stored`.
    Store(RingSeq),
    /// Write this record of the last quorum to stable storage. Only an exit waits for that.
    StoreQuorum(quorum::Stored),
    /// Reply to a client request.
    Reply {
        /// Request that this reply answers.
        to: RequestId,
        reply: Reply,
    },
    /// Send a session a notice that it subscribed to.
    Notify {
        /// Session that receives the notice.
        to: SessionId,
        notice: Notice,
    },
    /// Send the same notice to several sessions.
    NotifyAll {
        /// Sessions that receive the notice.
        to: Arc<[SessionId]>,
        notice: Notice,
    },
    /// Run a job on the configuration file. Jobs run one at a time.
    File(FileJob),
    /// Run a job of the key agreement.
    Key(KeyJob),
    /// Log a membership change or another event that matters to operators.
    Report(Report),
    /// Turn debug logging on or off.
    Debug(bool),
    /// Allow these users and groups to change settings, in addition to those with built-in
    /// permission.
    Admit(Admitted),
    /// Exit: this node has left the cluster, or must not keep running.
    Exit(Exit),
    /// No more work until this deadline. Always the last effect in the queue.
    Wait(Option<Deadline>),
}

/// A job on the configuration file.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum FileJob {
    /// Read this node's copy of the file, then call `Stack::fetched`.
    Fetch(RequestId),
    /// Check whether this node could use this text, without changing anything, then call
    /// `Stack::tried`.
    Try {
        /// Request id to pass to `Stack::tried`.
        request: RequestId,
        text: Arc<[u8]>,
    },
    /// Check whether this node can use this text, write it to stable storage next to the current
    /// one, then call `Stack::staged`.
    Stage {
        /// Ticket to pass to `Stack::staged`.
        ticket: Ticket,
        /// Configuration version of the text.
        version: u64,
        text: Arc<[u8]>,
        /// The cluster uses this version already. If this node cannot, repeat the job until it
        /// succeeds or the text is discarded.
        in_use: bool,
    },
    /// Discard the staged text, even if staging is still in progress.
    Unstage(Ticket),
    /// Switch to the staged text. It replaces the current one, which is kept under its version
    /// number. Then call `Stack::activated`.
    Activate {
        /// Ticket of the staged text.
        ticket: Ticket,
        /// Version of the text that is replaced.
        from: u64,
        /// Nodes that the new text no longer lists and that are still present.
        staying: NodeSet,
    },
}

/// A reply to a client request.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Reply {
    /// The request succeeded.
    Done,
    /// The request was refused.
    Refused(Refusal),
    /// State of this node and of the cluster.
    Status(Box<Status>),
    /// The node table, by ascending id.
    Nodes(Vec<Node>),
    /// Recent membership events, oldest first.
    History(Vec<MembershipEvent>),
    /// Link states, as seen by each node.
    Links {
        /// Local node.
        me: NodeId,
        /// The nodes of the ring, by ascending id.
        nodes: Vec<NodeLinks>,
    },
    /// Local faults of the nodes of the ring, by ascending id.
    Faults(Vec<NodeFaults>),
    /// The register as this node sees it.
    Register(Box<RegisterView>),
    /// The result of a swap, or of a consent.
    RegisterOutcome(quorum::register::Outcome),
    /// The quorum device of this node, if one is registered.
    Device(Option<quorum::RegisteredDevice>),
    /// Result of a what-if query.
    WhatIf {
        /// Node failures that the cluster tolerates in its current state.
        outlook: quorum::FaultTolerance,
        /// Verdict after each step of the query.
        verdicts: Vec<Tally>,
    },
    /// The configuration that this node uses.
    Running(Box<Running>),
    /// Result of switching all nodes to a new configuration.
    Reload(Result<Reloaded, NotReloaded>),
    /// The session joins a group. Its messages must begin with this prefix.
    JoinedGroup(Bytes),
    /// The members of a group, ascending.
    GroupMembers(Vec<Address>),
    /// Groups and their members.
    Groups(GroupList),
    /// Result of a map operation.
    Map(Result<Found, KeyRefused>),
    /// Result of an object operation.
    Objects(Result<ObjectsFound, ObjectRefused>),
    /// Whether a program listens on the port.
    Listening(bool),
    /// How votes are counted on this node.
    Counting(Box<Counting>),
}

/// Why a request was refused.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Refusal {
    /// The request cannot be served at the moment, for example because a queue is full. The client
    /// can retry.
    TryAgain,
    /// The message exceeds the size limit.
    TooLarge {
        /// Size of the message in bytes.
        size: usize,
        /// Limit in bytes.
        most: usize,
    },
    /// This node is leaving the cluster.
    Leaving,
    /// The session is already a member, or its process is one through another session.
    AlreadyMember,
    /// The session is in no group.
    NotInGroup,
    /// The limit of this many members is reached.
    TooManyMembers(usize),
    /// The message lacks the prefix that its sender was assigned.
    NotItsOwn,
    /// A member joined after the message had begun, so no member receives the message.
    Interrupted,
    /// A client objects to this node's leaving.
    Busy,
    /// The quorum device refers to a different ring than the current one.
    OtherRing(RingId),
    /// Clients are already being asked whether this node may leave.
    Already,
    /// No node has this id.
    UnknownNode(NodeId),
    /// The node is not in the cluster.
    NotThere(NodeId),
    /// Some nodes are disallowed. Vote settings cannot change until that is resolved.
    Disallowed,
    /// The cluster does not use a key that its nodes have agreed on.
    NoAgreedKey,
    /// This node could not store that the others lower their expected votes when it leaves.
    NoRecord,
    /// The node is lost, and its old host is not proven to have stopped.
    Unproven(NodeId),
    /// Without quorum, the old host of this node may be part of a quorate partition.
    MayBeQuorate(NodeId),
    /// The vote counter rejected the request.
    Votes(quorum::Refused),
    /// Invalid request for a quorum device.
    Device(quorum::DeviceRefused),
    /// Invalid request for a port or barrier.
    Port(PortRefused),
    /// A step of a what-if query is impossible.
    Step {
        /// Index of the step, from 0.
        step: usize,
        why: quorum::Refused,
    },
}

/// A notification to a watching or attached session.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Notice {
    /// The membership changed, and all members have synchronized.
    Membership(MembershipEvent),
    /// The quorum verdict changed.
    Quorum(Tally),
    /// The state of a node changed while the membership stayed the same.
    State {
        node: NodeId,
        /// State after the change.
        state: NodeState,
    },
    /// This node was asked to leave. Sessions that may object must reply.
    TryShutdown(Leave),
    /// Another version of the configuration is in use.
    ConfigUpdate {
        /// Version now in use.
        version: u64,
    },
    /// A configuration of the ring (attached sessions).
    Configuration(Configuration),
    /// A raw message of the ring (attached sessions).
    Message {
        from: NodeId,
        /// Delivery guarantee of the message.
        guarantee: Guarantee,
        payload: Bytes,
    },
    /// An event in the session's group or on its ring.
    Group(GroupNotice),
    /// A key that the session tracks changed.
    Key(KeyChange),
    /// An object that the session watches changed.
    Object(ObjectChange),
    /// Data arrived on the port that the session listens on.
    Data {
        from: NodeId,
        /// Port that the sender listens on; 0 for none.
        from_port: u8,
        payload: Bytes,
    },
    /// A program on a node started or stopped listening on the session's port.
    Port {
        node: NodeId,
        port: u8,
        /// Whether a program listens on the port now.
        open: bool,
    },
    /// New view of the cluster.
    View(Box<ClusterView>),
}

/// An event for the log.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Report {
    /// The old ring ended, and the nodes are gathering to form a new one.
    RingLost(totem::Cause),
    /// A regular configuration was installed.
    Installed(Configuration),
    /// The quorum device must judge this ring before the ring is announced.
    AwaitsDevice(RingId),
    /// The quorum device did not judge the ring in time.
    DeviceSilent(RingId),
    /// All members have synchronized.
    Synchronized {
        /// Members of the ring.
        members: NodeSet,
    },
    /// Quorum was gained or lost.
    Quorum(Tally),
    /// A node of the ring is not admitted to the cluster.
    Conflict {
        node: NodeId,
        /// Mismatch, with the values of both sides.
        why: Conflict,
    },
    /// An event of configuration replication, as seen by this node.
    Version {
        /// Local node.
        me: NodeId,
        event: Event,
    },
    /// A node that is missing from the configuration was admitted. It is listed as `Node<id>` and
    /// has no vote.
    NoEntry {
        node: NodeId,
        /// Name that the node announced.
        name: String,
    },
    /// A node is being killed.
    Killed {
        /// Target, possibly this node.
        node: NodeId,
        /// Node that requested the kill.
        by: NodeId,
        reason: KillReason,
    },
    /// A node rejoined with state, or joined nodes that keep others out.
    Disallowed {
        node: NodeId,
        /// Consequence for the node.
        what: Disallowed,
    },
    /// This node joined a cluster that keeps nodes out, and exits immediately.
    SawDisallowed {
        /// Node that keeps others out.
        by: NodeId,
    },
    /// A node is refused: it is another host than the last one with its id, which may still run.
    /// `is_replaced` if it is the earlier one.
    OtherHost { node: NodeId, is_replaced: bool },
    /// A member counts votes with a different configuration than this node.
    Differs {
        node: NodeId,
        /// Setting that differs.
        what: quorum::Difference,
    },
    /// An operator changed the vote settings of all members.
    VotesSet {
        /// Node that received the operator's request.
        by: NodeId,
        what: quorum::Message,
    },
    /// Members stopped responding, or were paused for a while.
    Silence(PauseEvent),
    /// A node is ignored, because it runs a release that cannot share a ring with this one.
    OldRelease { node: NodeId, release: Release },
    /// An event of the key agreement.
    Key(KeyEvent),
    /// The quorum device timed out, or its program exited.
    DeviceLost,
    /// A `corosync.conf` was not activated.
    NotReloaded {
        /// Reasons, one per line.
        why: String,
        /// Whether the cluster will activate it later.
        later: bool,
    },
    /// A member sent a message that no correct node of this version sends. The message was dropped.
    Malformed {
        node: NodeId,
        /// Reason for dropping the message.
        error: MessageError,
    },
}

/// Why a node of the ring is not admitted to the cluster.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Conflict {
    /// The cluster names differ.
    Name {
        /// Name on the other node.
        remote: String,
        /// Name on this node.
        local: String,
    },
    /// The cluster ids differ.
    ClusterId {
        /// Id on the other node.
        remote: u16,
        /// Id on this node.
        local: u16,
    },
    /// The versions of the service protocol differ.
    Protocol {
        /// Version on the other node.
        remote: u32,
        /// Version on this node.
        local: u32,
    },
}

/// Consequence for a disallowed node.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Disallowed {
    /// This side is inquorate as well. The node is kept out until an operator decides.
    KeptOut,
    /// This side is quorate and kills the node.
    Killed,
    /// Both sides of a two-node cluster are quorate. This node has the higher id and waits to be
    /// killed.
    Spared,
}

/// Reason for the exit of the daemon.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Exit {
    /// The node left on request.
    Left,
    /// The node was killed.
    Killed {
        /// Node that requested the kill.
        by: NodeId,
        reason: KillReason,
    },
    /// The node joined a cluster that keeps nodes out.
    SawDisallowed,
    /// The last host with the id of this node is another one, and may still run.
    OtherHost,
}

/// State of this node and of the cluster.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Status {
    /// Name of the cluster.
    pub cluster: String,
    /// Id of the cluster.
    pub cluster_id: u16,
    /// Version of the configuration in use.
    pub config_version: u64,
    /// Entry of this node in the node table.
    pub me: Node,
    /// Sequence number of the current ring.
    pub generation: u64,
    /// The members of the ring.
    pub ring_members: NodeSet,
    /// Current phase of the ring protocol.
    pub phase: &'static str,
    /// Whether the members have synchronized since the last configuration change.
    pub synchronized: bool,
    /// Number of cluster members.
    pub members: usize,
    /// Quorum verdict.
    pub verdict: Tally,
    /// Whether two-node mode is in force.
    pub two_node: bool,
    /// Whether clients are being asked if this node may leave.
    pub shutdown: bool,
    /// Whether nodes that rejoin with state are kept out.
    pub disallowed: bool,
    /// Names of the nodes that are kept out.
    pub disallowed_nodes: Vec<String>,
    /// Whether this node has state that outlives a partition.
    pub has_state: bool,
    /// Ports that local programs listen on, ascending.
    pub ports: Vec<u8>,
    /// Counters of the ring.
    pub stats: totem::Stats,
    /// Timers and limits that the ring uses.
    pub pace: totem::Gauges,
}
