//! Link status of all nodes: round trip, packet loss and MTU of each link to each peer. The report
//! does not contain addresses, because clients get them from the node table.

use std::time::Duration;

use totem::paths::{PathStatus, RoundTrips};
use totem::{NodeId, Release};

/// Status of one link from one node to another.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct LinkReport {
    /// Number of the link. 0 is the network of the node names, 1 that of the first `altname`, and
    /// so on.
    pub link: u8,
    /// Whether messages use this link.
    pub carries: bool,
    /// The path to the peer. Sizes are those of whole IP packets in bytes.
    pub way: PathStatus,
    /// The member that relays packets to the peer, because no link reaches it.
    pub via: Option<NodeId>,
    /// Time between the last change and `way.since`. Not zero if the change happened before the
    /// boot of this host, where its clock starts.
    pub earlier: Duration,
}

/// Measurements of one link from this node to another. Only the statistics map shows them.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct LinkTraffic {
    /// Number of the link.
    pub link: u8,
    /// The node at the other end.
    pub node: NodeId,
    /// Packets of the ring to the node, without probes of the link.
    pub sent: Volume,
    /// Packets of the ring from the node that arrived first on this link.
    pub received: Volume,
    /// Extremes of the round-trip time.
    pub round_trips: RoundTrips,
}

/// An amount of traffic.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Volume {
    /// Number of packets.
    pub packets: u64,
    /// Their size before encryption, bytes.
    pub bytes: u64,
}

/// Link status as reported by one node of the ring.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct NodeLinks {
    pub node: NodeId,
    /// Release of the node; `None` until the node has reported it.
    pub release: Option<Release>,
    /// Whether the release supports link reports. True while the release is unknown.
    pub able: bool,
    /// The reported links by ascending link and node; `None` until a report has arrived.
    pub links: Option<Vec<LinkReport>>,
}
