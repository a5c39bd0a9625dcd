//! Messages between replicas, and the records on their disks, as Protocol Buffers.
//!
//! All replicas must draw the same conclusions from a message. So a new kind of message is used
//! only while all replicas support it. The protocol number in the group name must not change,
//! because that name is also the key on the disk. Field numbers are never used again.

use std::collections::BTreeMap;

use bytes::Bytes;
use prost::{Enumeration, Message, Oneof};

/// Identifies an epoch, like a term of Raft or a ballot of Paxos. Later epochs compare as greater.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Message)]
pub(crate) struct Ballot {
    /// At least the Unix time of the proposer in microseconds.
    #[prost(uint64, tag = "1")]
    pub(crate) number: u64,
    /// A random number that makes the ballot unique.
    #[prost(fixed64, tag = "2")]
    pub(crate) nonce: u64,
}

/// Identifies a log entry, and with it all entries before. The empty log has index 0.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Message)]
pub(crate) struct Position {
    #[prost(message, required, tag = "1")]
    pub(crate) epoch: Ballot,
    #[prost(uint64, tag = "2")]
    pub(crate) index: u64,
}

/// The replica id of each voting node.
pub(crate) type Seats = BTreeMap<u32, u64>;

/// The replicas whose votes count.
#[derive(Clone, PartialEq, Eq, Message)]
pub(crate) struct Voters {
    #[prost(btree_map = "uint32, fixed64", tag = "1")]
    pub(crate) current: Seats,
    /// Not empty during a change (joint consensus), which needs a majority of both sets.
    #[prost(btree_map = "uint32, fixed64", tag = "2")]
    pub(crate) next: Seats,
    /// Nonce of the last forced epoch.
    #[prost(fixed64, tag = "3")]
    pub(crate) lineage: u64,
    /// Nonce of the first epoch; 0 after a loss in memory, or one that release 0.5 has accepted.
    #[prost(fixed64, tag = "4")]
    pub(crate) origin: u64,
    /// Time and nonce of the first epoch, also after a loss. Logs of release 0.4 lack this field.
    #[prost(message, required, tag = "5")]
    pub(crate) founded: Ballot,
    /// Identifies the witness that the two seats use, or is 0.
    #[prost(fixed64, tag = "7")]
    pub(crate) witness: u64,
    /// The nodes that have lost their seat since the last forced epoch, oldest first.
    #[prost(uint32, repeated, tag = "8")]
    pub(crate) unseated: Vec<u32>,
    /// In the lease table: the id of the cluster from which this one was recovered, or 0.
    #[prost(fixed64, tag = "9")]
    pub(crate) predecessor: u64,
    /// That id, after those of the clusters before it.
    #[prost(fixed64, repeated, tag = "20")]
    pub(crate) ancestors: Vec<u64>,
}

/// A request of an application.
#[derive(Clone, PartialEq, Eq, Message)]
pub(crate) struct Request {
    /// Random number that the replica of the caller chose when it was opened.
    #[prost(fixed64, tag = "1")]
    pub(crate) session: u64,
    #[prost(uint64, tag = "2")]
    pub(crate) id: u64,
    /// The encoded command; `None` for a barrier in the log.
    #[prost(bytes = "bytes", optional, tag = "3")]
    pub(crate) command: Option<Bytes>,
    /// Changes [`Voters::witness`].
    #[prost(fixed64, optional, tag = "4")]
    pub(crate) witness: Option<u64>,
    /// Makes this the marker of a backup, after which the replicas pause for this time.
    #[prost(uint32, optional, tag = "60")]
    pub(crate) hold_millis: Option<u32>,
}

/// An entry of the log: a request, a change of the voters, or the first entry of an epoch.
#[derive(Clone, PartialEq, Eq, Message)]
pub(crate) struct Entry {
    #[prost(message, required, tag = "1")]
    pub(crate) epoch: Ballot,
    #[prost(message, optional, tag = "2")]
    pub(crate) request: Option<Request>,
    #[prost(message, optional, boxed, tag = "3")]
    pub(crate) voters: Option<Box<Voters>>,
    /// Set in the first entry of an epoch if committed entries may be missing before it.
    #[prost(bool, tag = "4")]
    pub(crate) after_loss: bool,
}

/// The state of the application after all entries up to a position.
#[derive(Clone, PartialEq, Eq, Message)]
pub(crate) struct Snapshot {
    #[prost(message, required, tag = "1")]
    pub(crate) position: Position,
    #[prost(message, required, tag = "2")]
    pub(crate) voters: Voters,
    #[prost(bytes = "bytes", tag = "3")]
    pub(crate) state: Bytes,
    /// The last entry of each of the most recent epochs before that of `position`, oldest first.
    #[prost(message, repeated, tag = "4")]
    pub(crate) epoch_ends: Vec<Position>,
    /// Only on the disk: the file that has the state.
    #[prost(message, optional, tag = "60")]
    pub(crate) file: Option<SnapshotFile>,
}

#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub(crate) struct SnapshotFile {
    /// Random number in the name of the file.
    #[prost(fixed64, tag = "1")]
    pub(crate) id: u64,
    #[prost(uint64, tag = "2")]
    pub(crate) size: u64,
    /// CRC-32 of the content.
    #[prost(fixed32, tag = "3")]
    pub(crate) checksum: u32,
}

/// The durable state of a replica, apart from snapshot and log.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub(crate) struct Meta {
    /// Random id, never 0. A replica that loses its state gets another one.
    #[prost(fixed64, tag = "1")]
    pub(crate) id: u64,
    #[prost(message, required, tag = "2")]
    pub(crate) promised: Ballot,
    /// Lineage of the last epoch that this replica has followed; 0 before the first one.
    #[prost(fixed64, tag = "3")]
    pub(crate) lineage: u64,
    /// Entries up to this index are committed. Later ones may be, too.
    #[prost(uint64, tag = "4")]
    pub(crate) committed: u64,
}

/// A message to the group. Field 31 is its [`checksum`](crate::checksum).
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Envelope {
    #[prost(message, required, tag = "1")]
    pub(super) epoch: Ballot,
    #[prost(
        oneof = "Body",
        tags = "2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 20, 21, 22, 23, 32, 33, 34, 35, 60"
    )]
    pub(super) body: Option<Body>,
}

#[derive(Clone, PartialEq, Oneof)]
pub(super) enum Body {
    #[prost(message, tag = "2")]
    Prepare(Prepare),
    #[prost(message, tag = "3")]
    Promise(Promise),
    #[prost(message, tag = "4")]
    Force(Force),
    #[prost(message, tag = "5")]
    Requests(Requests),
    #[prost(message, tag = "6")]
    Ack(Ack),
    #[prost(message, tag = "7")]
    Seat(Seat),
    #[prost(message, tag = "8")]
    Fetch(Fetch),
    #[prost(message, tag = "9")]
    Entries(Entries),
    #[prost(message, tag = "10")]
    Chunk(Chunk),
    #[prost(message, tag = "11")]
    Parcel(Parcel),
    #[prost(message, tag = "12")]
    Report(Report),
    #[prost(message, tag = "20")]
    Compare(()),
    #[prost(message, tag = "21")]
    Digest(Digest),
    #[prost(message, tag = "22")]
    Alone(Alone),
    #[prost(message, tag = "23")]
    Presence(Presence),
    /// Stands for the open reads of the sender up to this id.
    #[prost(uint64, tag = "32")]
    Barrier(u64),
    /// The sender still followed the epoch after this number of barriers.
    #[prost(message, tag = "33")]
    Confirm(Ack),
    /// The port and the key of the sender for direct connections. It belongs to no ballot.
    #[prost(message, tag = "34")]
    Announce(Ticket),
    /// The sender has proposed this ballot on its connections.
    #[prost(message, tag = "35")]
    Moved(()),
    /// Requests or releases the turn for a snapshot.
    #[prost(bool, tag = "60")]
    Turn(bool),
}

#[derive(Clone, Copy, PartialEq, Message)]
pub(super) struct Prepare {
    /// Whether the replicas of a direct ballot ignore it.
    #[prost(bool, tag = "30")]
    pub(super) is_tentative: bool,
}

/// A message on a direct connection.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Frame {
    /// The ballot that the sender has promised.
    #[prost(message, required, tag = "1")]
    pub(super) epoch: Ballot,
    #[prost(oneof = "Content", tags = "2, 3, 4, 5")]
    pub(super) content: Option<Content>,
}

#[derive(Clone, PartialEq, Oneof)]
pub(super) enum Content {
    /// The sender is the sequencer of the ballot.
    #[prost(message, tag = "2")]
    Prepare(()),
    /// An [`Envelope`] for the sequencer.
    #[prost(bytes, tag = "3")]
    Submit(Bytes),
    #[prost(message, tag = "4")]
    Ordered(Ordered),
    #[prost(message, tag = "5")]
    Probe(Probe),
}

/// The next [`Envelope`] of the ballot.
#[derive(Clone, PartialEq, Message)]
pub(super) struct Ordered {
    #[prost(uint32, tag = "1")]
    pub(super) from: u32,
    #[prost(bytes = "bytes", tag = "2")]
    pub(super) message: Bytes,
}

/// The condition of the sender, for failure detection.
#[derive(Clone, Copy, PartialEq, Message)]
pub(super) struct Probe {
    #[prost(enumeration = "Purpose", tag = "1")]
    pub(super) purpose: i32,
    #[prost(uint32, optional, tag = "2")]
    pub(super) sequencer: Option<u32>,
    /// Whether the sender agrees to another sequencer (a pre-vote).
    #[prost(bool, tag = "3")]
    pub(super) votes: bool,
    /// Round-trip time to the nearest majority in microseconds; 0 if it is unknown.
    #[prost(uint64, tag = "4")]
    pub(super) distance: u64,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Enumeration)]
#[repr(i32)]
pub(super) enum Purpose {
    Notice = 0,
    Ping = 1,
    Pong = 2,
    /// The sequencer is late or lost. The reply is a notice.
    Doubt = 3,
    /// Asks the sequencer to end the epoch of this ballot, for a guest.
    End = 4,
}

/// Starts an epoch in which the sender commits alone. It has the grant of the witness.
#[derive(Clone, PartialEq, Message)]
pub(super) struct Alone {
    #[prost(message, required, tag = "1")]
    pub(super) log: Promise,
    /// Differs from the lineage of the log if a node of release 0.5 has accepted a loss.
    #[prost(fixed64, tag = "2")]
    pub(super) lineage: u64,
}

/// The witness of the sender. It is sent in each epoch, and after each change.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub(super) struct Presence {
    #[prost(fixed64, tag = "1")]
    pub(super) address: u64,
    /// The id of the state that the node keeps for the witness.
    #[prost(fixed64, tag = "2")]
    pub(super) memory: u64,
    /// Whether the sender has written both seats into the record, and still reaches the witness.
    #[prost(bool, tag = "3")]
    pub(super) is_listed: bool,
}

/// The reply to each `Prepare`, before any promise. It is repeated when the configuration
/// changes. A node that the cluster refuses sends an empty one.
#[derive(Clone, PartialEq, Message)]
pub(super) struct Report {
    /// The promise that the sender would make.
    #[prost(message, required, tag = "1")]
    pub(super) log: Promise,
    /// The voting nodes in the configuration of the sender.
    #[prost(uint32, repeated, tag = "2")]
    pub(super) voters: Vec<u32>,
    /// The members without a vote.
    #[prost(uint32, repeated, tag = "3")]
    pub(super) observers: Vec<u32>,
    /// Whether the sender continues after a loss.
    #[prost(bool, tag = "5")]
    pub(super) is_volatile: bool,
    /// Whether the sender is empty, and its operator has asked it to found a cluster.
    #[prost(bool, tag = "6")]
    pub(super) is_founder: bool,
    /// The last committed entry that the sender has seen each node acknowledge.
    #[prost(btree_map = "uint32, message", tag = "7")]
    pub(super) acknowledged: BTreeMap<u32, Ack>,
}

/// The sender will not acknowledge entries of earlier epochs.
#[derive(Clone, PartialEq, Message)]
pub(super) struct Promise {
    #[prost(fixed64, tag = "1")]
    pub(super) id: u64,
    #[prost(message, required, tag = "2")]
    pub(super) last: Position,
    /// The latest voters in the log of the sender.
    #[prost(message, required, tag = "3")]
    pub(super) voters: Voters,
    #[prost(fixed64, tag = "4")]
    pub(super) lineage: u64,
    #[prost(message, optional, tag = "20")]
    pub(super) opening: Option<Opening>,
}

/// The command in the first entry of a name that begins again.
#[derive(Clone, PartialEq, Eq, Message)]
pub(crate) struct Opening {
    #[prost(bytes = "bytes", tag = "1")]
    pub(crate) command: Bytes,
    /// Whether the command may replace a state that has lost its majority, if all voters agree.
    #[prost(bool, tag = "2")]
    pub(crate) replaces_state: bool,
}

/// Starts the epoch without a majority of the previous voters.
#[derive(Clone, PartialEq, Message)]
pub(super) struct Force {
    /// The voting nodes of the cluster.
    #[prost(uint32, repeated, tag = "1")]
    pub(super) nodes: Vec<u32>,
    /// Whether the epoch follows a loss. Otherwise this is the first start.
    #[prost(bool, tag = "2")]
    pub(super) is_restart: bool,
    /// Unix time of the sender in microseconds. The number of the ballot is no substitute, because
    /// it keeps the time of a clock that was once ahead.
    #[prost(uint64, tag = "3")]
    pub(super) wall: u64,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct Requests {
    #[prost(message, repeated, tag = "1")]
    pub(super) requests: Vec<Request>,
}

/// The sender has stored the log of this epoch up to `index`.
#[derive(Clone, Copy, PartialEq, Message)]
pub(super) struct Ack {
    #[prost(fixed64, tag = "1")]
    pub(super) id: u64,
    #[prost(uint64, tag = "2")]
    pub(super) index: u64,
}

/// Gives the vote of a node to a replica, or removes it if `id` is 0.
#[derive(Clone, Copy, PartialEq, Message)]
pub(super) struct Seat {
    #[prost(uint32, tag = "1")]
    pub(super) node: u32,
    #[prost(fixed64, tag = "2")]
    pub(super) id: u64,
}

/// Requests the entries after a position from the donor, or the next chunk of a snapshot.
#[derive(Clone, Copy, PartialEq, Message)]
pub(super) struct Fetch {
    #[prost(message, required, tag = "1")]
    pub(super) after: Position,
    #[prost(fixed64, tag = "2")]
    pub(super) transfer: u64,
    #[prost(uint64, tag = "3")]
    pub(super) offset: u64,
    /// Size of the reply in bytes. A single larger entry is still sent.
    #[prost(uint64, tag = "4")]
    pub(super) size: u64,
    /// Whether the reply may be a [`Parcel`].
    #[prost(bool, tag = "5")]
    pub(super) direct: bool,
}

/// Stands for an [`Envelope`] with [`Entries`] or a [`Chunk`], which node `to` fetches directly.
#[derive(Clone, PartialEq, Message)]
pub(super) struct Parcel {
    #[prost(uint32, tag = "1")]
    pub(super) to: u32,
    #[prost(message, required, tag = "2")]
    pub(super) ticket: Ticket,
}

/// Everything that a host needs to fetch one part from another host, or to connect to a replica.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Ticket {
    /// IP address and TCP port.
    #[prost(string, tag = "1")]
    pub(crate) address: String,
    #[prost(bytes = "vec", tag = "2")]
    pub(crate) id: Vec<u8>,
    #[prost(bytes = "vec", tag = "3")]
    pub(crate) key: Vec<u8>,
    /// Size of the encrypted part, bytes.
    #[prost(uint32, tag = "4")]
    pub(crate) size: u32,
    /// Whether the host accepts a connection that several replicas share. Release 0.5 does not.
    #[prost(bool, tag = "5")]
    pub(crate) accepts_trunk: bool,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct Entries {
    #[prost(uint32, tag = "1")]
    pub(super) to: u32,
    #[prost(message, repeated, tag = "2")]
    pub(super) entries: Vec<Entry>,
    /// Entries up to this index are committed.
    #[prost(uint64, tag = "3")]
    pub(super) committed: u64,
}

/// A part of an encoded [`Snapshot`].
#[derive(Clone, PartialEq, Message)]
pub(super) struct Chunk {
    #[prost(uint32, tag = "1")]
    pub(super) to: u32,
    /// Identifies the snapshot. Another id starts the transfer again.
    #[prost(fixed64, tag = "2")]
    pub(super) transfer: u64,
    #[prost(bytes = "bytes", tag = "3")]
    pub(super) data: Bytes,
    #[prost(bool, tag = "4")]
    pub(super) is_last: bool,
}

/// The hash of a state, for a comparison between replicas.
#[derive(Clone, PartialEq, Eq, Message)]
pub(crate) struct StateHash {
    #[prost(fixed64, tag = "1")]
    pub(crate) hash: u64,
    /// A hash of each type under a field name, with the hash of that name.
    #[prost(btree_map = "fixed64, fixed64", tag = "2")]
    pub(crate) layouts: BTreeMap<u64, u64>,
}

/// The reply of a replica to `Compare`.
#[derive(Clone, PartialEq, Message)]
pub(super) struct Digest {
    #[prost(message, required, tag = "1")]
    pub(super) position: Position,
    #[prost(message, required, tag = "2")]
    pub(super) hash: StateHash,
}

/// The cluster of a node, as its lease table has it.
#[derive(Clone, PartialEq, Eq, Message)]
pub(crate) struct Claim {
    /// The id of the cluster; 0 without one, and after a loss under release 0.4.
    #[prost(fixed64, tag = "1")]
    pub(crate) history: u64,
    /// The nodes with a seat, ascending. There are none before the first start.
    #[prost(uint32, repeated, tag = "3")]
    pub(crate) seats: Vec<u32>,
    /// If `history` is 0: the ids of the replicas with a seat, and that of the last loss.
    #[prost(fixed64, repeated, tag = "5")]
    pub(crate) ids: Vec<u64>,
    /// The clusters from which this one descends by recoveries.
    #[prost(fixed64, repeated, tag = "6")]
    pub(crate) ancestors: Vec<u64>,
    #[prost(bool, tag = "7")]
    pub(crate) has_witness: bool,
}
