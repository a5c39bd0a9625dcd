//! Node table, status of this node, and requests to leave the cluster or to kill a node.
//!
//! Values that a correct daemon never sends are reported as [`Error::Protocol`].

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use crate::connection::{Connection, wrong_reply};
use crate::error::Error;
use crate::ports::port;
use crate::proto::{self, reply, request};
use crate::quorum::Verdict;

/// Status of this node and of the cluster.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Status {
    /// Name of the cluster.
    pub cluster: String,
    /// Id of the cluster.
    pub cluster_id: u16,
    /// Version of the configuration in use.
    pub config_version: u64,
    /// Row of this node in the node table.
    pub me: Node,
    /// Sequence number of the current ring.
    pub generation: u64,
    /// Ids of the members of the ring, ascending.
    pub ring_members: Vec<u32>,
    /// Phase of the ring protocol: "operational", "gather", "commit", "recovery" or "offline".
    pub phase: String,
    /// The members have synchronized since the last configuration change of the ring.
    pub synchronized: bool,
    /// Number of members of the cluster.
    pub members: u32,
    /// The verdict of the vote counter.
    pub quorum: Verdict,
    /// Two-node mode is in force.
    pub two_node: bool,
    /// Clients are being asked for their consent before this node leaves.
    pub shutdown: bool,
    /// Nodes that rejoin with state are disallowed.
    pub disallowed: bool,
    /// Names of the disallowed nodes.
    pub disallowed_nodes: Vec<String>,
    /// This node has state that must survive a partition.
    pub has_state: bool,
    /// Ports with a listening client on this node, ascending.
    pub ports: Vec<u8>,
    /// Reason for using the cached copy of the configuration, if the node does.
    pub copy: Option<String>,
    /// Number of connected clients, including this one.
    pub subsystems: u32,
    /// Multicast or broadcast addresses, one per network.
    pub multicast_addresses: Vec<IpAddr>,
    /// Counters of the ring, by name.
    pub counters: Vec<(String, u64)>,
    /// Values that are specific to this node, not from the shared configuration.
    pub origins: Vec<Origin>,
    /// Conditions that this node is waiting for, besides other nodes, as text for people.
    pub waits: Vec<String>,
    /// Paths to the other nodes, by ascending id.
    pub ways: Vec<PeerPath>,
    /// Paths to the other nodes on each network, by ascending link and node id.
    pub links: Vec<Link>,
    /// Description of each counter.
    pub meanings: BTreeMap<String, String>,
    /// Daemon release of each member that has announced it, by node id.
    pub releases: BTreeMap<u32, String>,
    /// State of the key of the cluster.
    pub key: proto::KeyStatus,
}

impl Status {
    /// How the release of a Corosync daemon begins in [`Status::releases`].
    pub const COROSYNC: &str = "corosync ";

    /// The phase while this node's address is on no interface.
    pub const OFFLINE: &str = "offline";

    /// Whether this is the state of Corosync, not of `clusterd`.
    #[must_use]
    pub fn is_corosync(&self) -> bool {
        self.releases.get(&self.me.id).is_some_and(|release| release.starts_with(Self::COROSYNC))
    }

    /// Whether this node has not joined yet since its daemon was started, because it waits for the
    /// network. [`Status::waits`] has the reason.
    #[must_use]
    pub fn is_starting(&self) -> bool {
        self.phase == Self::OFFLINE && self.generation == 0
    }
}

/// State of the network path between this node and another one.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct PeerPath {
    /// Id of the other node.
    pub node: u32,
    /// The node answered the last probe.
    pub answers: bool,
    /// Multicast does not reach the node, so it gets unicast copies.
    pub copies: bool,
    /// Multicast of the node does not arrive here, only unicast copies do.
    pub unheard: bool,
    /// Path MTU: size in bytes of the largest IP packet that reaches the node.
    pub fits: u32,
    /// Packets from the node arrive, independent of the opposite direction.
    pub hears: bool,
}

/// State of one of several networks between this node and another one.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Link {
    /// Link number: 0 is the network of the node names, 1 that of the first `altname`, and so on.
    pub number: u32,
    /// State of the path on this network.
    pub way: PeerPath,
    /// Address of this node on this network.
    pub here: Option<IpAddr>,
    /// Address of the other node on this network, if available.
    pub there: Option<IpAddr>,
    /// Messages use this link.
    pub carries: bool,
    /// Loss rate of small packets, in parts per thousand.
    pub lost: u32,
    /// Round-trip time of a probe; `None` before the first answer.
    pub trip: Option<Duration>,
    /// Unix time of the last change between answering and not answering.
    pub since: i64,
    /// Number of times that the link stopped answering.
    pub outages: u32,
    /// The link has been down for some seconds while another link to the node works. Only reported
    /// for links of the answering node.
    pub dead: bool,
    /// Id of the member that relays packets to the node, if no link reaches it.
    pub via: Option<u32>,
}

/// A value that is specific to one node, from its local.conf or its command line.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Origin {
    /// Path of the corresponding value in the shared configuration.
    pub path: String,
    /// The value.
    pub value: String,
    /// Source of the value.
    pub from: String,
}

/// A row of the node table, as the answering node sees it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Node {
    /// Node id.
    pub id: u32,
    /// Node name.
    pub name: String,
    /// State of the node in the cluster.
    pub state: NodeState,
    /// Sequence number of the ring when the node became a member; 0 if it never was one.
    pub incarnation: u64,
    /// Unix time when the node became a member; `None` unless it is one.
    pub joined: Option<i64>,
    /// Votes of the node.
    pub votes: u32,
    /// Expected votes that the node announced.
    pub expected: u32,
    /// Addresses of the node, as far as available.
    pub addresses: Vec<IpAddr>,
    /// Reason for the departure, if the node has left.
    pub departure: Option<proto::Departure>,
}

/// State of a node in the cluster.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum NodeState {
    /// In the ring, but not admitted yet.
    Joining,
    /// A member of the cluster.
    Member,
    /// Not in the ring.
    Dead,
    /// Leaving cleanly.
    Leaving,
    /// In the ring, but excluded because it rejoined with state.
    Disallowed,
}

/// A change of a node's state.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct StateChange {
    /// Node id.
    pub node: u32,
    /// New state of the node.
    pub state: NodeState,
}

/// This node is about to leave the cluster.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Shutdown {
    /// The remaining nodes lower their expected votes.
    pub remove: bool,
    /// The node leaves even if a client objects.
    pub force: bool,
}

impl Connection {
    /// Returns the status of this node and of the cluster.
    ///
    /// # Errors
    /// As [`Connection::request`].
    pub fn status(&mut self) -> Result<Status, Error> {
        let answer = self.request(request::What::Status(proto::GetStatus {}))?;
        let reply::What::Status(status) = answer else { return Err(wrong_reply("status")) };
        Status::try_from(*status)
    }

    /// Returns the node table, by ascending id.
    ///
    /// # Errors
    /// As [`Connection::request`].
    pub fn nodes(&mut self) -> Result<Vec<Node>, Error> {
        let answer = self.request(request::What::Nodes(proto::GetNodes {}))?;
        let reply::What::Nodes(table) = answer else { return Err(wrong_reply("nodes")) };
        table.nodes.into_iter().map(Node::try_from).collect()
    }

    /// Makes this node leave the cluster and ends its daemon. Returns when the other nodes have
    /// recorded that. With `remove` they lower their expected votes; with `force` no client can
    /// object.
    ///
    /// # Errors
    /// As [`Connection::request`]; refused without permission, or when a client objects.
    pub fn leave(&mut self, remove: bool, force: bool) -> Result<(), Error> {
        self.request_done("leave", request::What::Leave(proto::Leave { remove, force }))
    }

    /// Like [`Connection::watch`], but the client is also asked for its consent before the node
    /// leaves. It receives [`Change::TryShutdown`](crate::Change) and replies with
    /// [`Connection::answer_shutdown`]. Without a reply within the configured `shutdown_timeout`
    /// (default 5 s), the client objects. If it disconnects, it agrees.
    ///
    /// # Errors
    /// As [`Connection::request`]; refused without permission.
    pub fn watch_and_object(&mut self) -> Result<(), Error> {
        self.request_done(
            "watch",
            request::What::Watch(proto::Watch { on: true, may_object: true }),
        )
    }

    /// Replies to [`Change::TryShutdown`](crate::Change). A late or unsolicited reply is ignored.
    ///
    /// # Errors
    /// As [`Connection::request`]; refused without permission.
    pub fn answer_shutdown(&mut self, agree: bool) -> Result<(), Error> {
        let answer = proto::ShutdownReply { agree };
        self.request_done("shutdown reply", request::What::ShutdownReply(answer))
    }

    /// Kills a node, possibly this one: its daemon stops at once. Returns when this is certain.
    ///
    /// # Errors
    /// As [`Connection::request`]; refused without permission, when the node is unknown
    /// (`Reason::UnknownNode`), or when it is not in the cluster (`Reason::NotThere`).
    pub fn kill(&mut self, node: u32) -> Result<(), Error> {
        self.request_done("kill", request::What::Kill(proto::Kill { node }))
    }

    /// Lets the host at the address of an absent node get the key that the nodes have agreed on.
    ///
    /// # Errors
    /// As [`Connection::request`]; refused without permission, when the node is unknown
    /// (`Reason::UnknownNode`), or when this node has no such key (`Reason::Invalid`).
    pub fn admit_host(&mut self, node: u32) -> Result<(), Error> {
        self.request_done("admit host", request::What::AdmitHost(proto::AdmitHost { node }))
    }

    /// Marks this node as having state that must survive a partition, until its daemon ends. If
    /// `disallowed` is configured, the node cannot merge with other nodes that have state.
    ///
    /// # Errors
    /// As [`Connection::request`]; refused without permission.
    pub fn set_dirty(&mut self) -> Result<(), Error> {
        self.request_done("set dirty", request::What::SetDirty(proto::SetDirty {}))
    }

    /// Turns debug logging on, or returns to the configured log level.
    ///
    /// # Errors
    /// As [`Connection::request`]; refused without permission.
    pub fn set_debug(&mut self, on: bool) -> Result<(), Error> {
        self.request_done("set debug", request::What::SetDebug(proto::SetDebug { on }))
    }

    /// Checks that the daemon answers. The cluster is not involved.
    ///
    /// # Errors
    /// As [`Connection::request`].
    pub fn ping(&mut self) -> Result<(), Error> {
        let answer = self.request(request::What::Ping(proto::Ping {}))?;
        let reply::What::Pong(proto::Pong {}) = answer else { return Err(wrong_reply("ping")) };
        Ok(())
    }

    /// Returns the number of connected clients, including this one.
    ///
    /// # Errors
    /// As [`Connection::request`].
    pub fn subsystems(&mut self) -> Result<u32, Error> {
        let answer = self.request(request::What::Subsystems(proto::GetSubsystems {}))?;
        let reply::What::Subsystems(subsystems) = answer else {
            return Err(wrong_reply("subsystems"));
        };
        Ok(subsystems.count)
    }

    pub(crate) fn request_done(&mut self, asked: &str, what: request::What) -> Result<(), Error> {
        let reply::What::Done(proto::Done {}) = self.request(what)? else {
            return Err(wrong_reply(asked));
        };
        Ok(())
    }
}

impl TryFrom<proto::Status> for Status {
    type Error = Error;

    fn try_from(status: proto::Status) -> Result<Self, Error> {
        let me = status.me.ok_or_else(|| Error::Protocol("status without a node".to_owned()))?;
        let quorum =
            status.quorum.ok_or_else(|| Error::Protocol("status without a quorum".to_owned()))?;
        let explained = status.counters.iter().filter(|counter| !counter.meaning.is_empty());
        let meanings = explained.map(|counter| (counter.name.clone(), counter.meaning.clone()));
        Ok(Self {
            meanings: meanings.collect(),
            releases: status.releases.into_iter().map(|it| (it.node, it.release)).collect(),
            key: status.key.unwrap_or_default(),
            cluster: status.cluster,
            cluster_id: cluster_id(status.cluster_id)?,
            config_version: status.config_version,
            me: Node::try_from(me)?,
            generation: status.generation,
            ring_members: status.ring_members,
            phase: status.phase,
            synchronized: status.synchronized,
            members: status.members,
            quorum: Verdict::from(quorum),
            two_node: status.two_node,
            shutdown: status.shutdown,
            disallowed: status.disallowed,
            disallowed_nodes: status.disallowed_nodes,
            has_state: status.has_state,
            ports: status.ports.into_iter().map(port).collect::<Result<_, _>>()?,
            copy: Some(status.copy).filter(|why| !why.is_empty()),
            subsystems: status.subsystems,
            multicast_addresses: addresses(&status.multicast_addresses)?,
            counters: status.counters.into_iter().map(|c| (c.name, c.value)).collect(),
            origins: status.origins.into_iter().map(Origin::from).collect(),
            waits: status.waits,
            ways: status.ways.into_iter().map(PeerPath::from).collect(),
            links: status.links.into_iter().map(Link::from).collect(),
        })
    }
}

impl From<proto::Origin> for Origin {
    fn from(origin: proto::Origin) -> Self {
        let proto::Origin { path, value, from } = origin;
        Self { path, value, from }
    }
}

impl From<proto::Link> for Link {
    fn from(link: proto::Link) -> Self {
        let proto::Link {
            number,
            way,
            here,
            there,
            carries,
            lost,
            trip,
            since,
            outages,
            dead,
            via,
        } = link;
        Self {
            number,
            way: PeerPath::from(way.unwrap_or_default()),
            here: here.parse().ok(),
            there: there.parse().ok(),
            carries,
            lost,
            trip: Some(Duration::from_nanos(trip)).filter(|trip| !trip.is_zero()),
            since,
            outages,
            dead,
            via: Some(via).filter(|via| *via != 0),
        }
    }
}

impl From<proto::Way> for PeerPath {
    fn from(path: proto::Way) -> Self {
        let proto::Way { node, answers, copies, unheard, fits, hears } = path;
        Self { node, answers, copies, unheard, fits, hears }
    }
}

impl TryFrom<proto::StateChange> for StateChange {
    type Error = Error;

    fn try_from(change: proto::StateChange) -> Result<Self, Error> {
        let proto::StateChange { node, state } = change;
        Ok(Self { node, state: self::state(state)? })
    }
}

impl From<proto::TryShutdown> for Shutdown {
    fn from(question: proto::TryShutdown) -> Self {
        let proto::TryShutdown { remove, force } = question;
        Self { remove, force }
    }
}

impl TryFrom<proto::Node> for Node {
    type Error = Error;

    fn try_from(node: proto::Node) -> Result<Self, Error> {
        let departure = node.departure.map(|_number| node.departure());
        Ok(Self {
            id: node.id,
            state: state(node.state)?,
            name: node.name,
            incarnation: node.incarnation,
            joined: node.joined,
            votes: node.votes,
            expected: node.expected,
            addresses: addresses(&node.addresses)?,
            departure,
        })
    }
}

pub(crate) fn cluster_id(number: u32) -> Result<u16, Error> {
    let large = |_| Error::Protocol(format!("cluster id {number} is above 65535"));
    u16::try_from(number).map_err(large)
}

fn state(number: i32) -> Result<NodeState, Error> {
    match proto::NodeState::try_from(number) {
        Ok(proto::NodeState::Joining) => Ok(NodeState::Joining),
        Ok(proto::NodeState::Member) => Ok(NodeState::Member),
        Ok(proto::NodeState::Dead) => Ok(NodeState::Dead),
        Ok(proto::NodeState::Leaving) => Ok(NodeState::Leaving),
        Ok(proto::NodeState::Disallowed) => Ok(NodeState::Disallowed),
        Ok(proto::NodeState::Unspecified) | Err(_) => {
            Err(Error::Protocol(format!("no node state has number {number}")))
        }
    }
}

fn addresses(texts: &[String]) -> Result<Vec<IpAddr>, Error> {
    texts
        .iter()
        .map(|text| text.parse().map_err(|_| Error::Protocol(format!("{text:?} is no address"))))
        .collect()
}
