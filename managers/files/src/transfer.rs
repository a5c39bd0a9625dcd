//! Connections between nodes, for lists of files and their contents.
//!
//! Each node has a TCP port and a [secret](secrets), which the others learn from the replicated
//! state. That state travels through the encrypted ring, so only members have the secret.
//! Contents are encrypted and compressed, and only changed blocks are sent: both sides cut a file
//! into blocks at places that its content determines ([FastCDC]), so an insertion changes one
//! block.
//!
//! Transfers give way to the ring: their packets have a low priority, and the data in flight is
//! bounded.
//!
//! [FastCDC]: https://www.usenix.org/conference/atc16/technical-sessions/presentation/xia

mod blocks;
pub(crate) mod client;
pub(crate) mod export;
pub(crate) mod secrets;
pub(crate) mod server;

use std::io::{self, ErrorKind, Read, Write};
use std::net::TcpStream;
use std::sync::LazyLock;
use std::time::Duration;

use nix::sys::socket::{setsockopt, sockopt};
use os::channel::{Keys, MAX_MESSAGE};
use prost::{Message, Oneof};

use crate::entry::Entry;
use crate::history::{Item, VersionLog};
use crate::lineage::{Fact, Stamp};

/// Time for each message. A hanging disk or host ends the connection.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(30);

/// Size of a part of a file in bytes. Compression can add a little.
const MAX_PART: usize = MAX_MESSAGE / 2;

/// An empty part, and its compressed form. Files with large holes have many of them.
static ZEROS: [u8; MAX_PART] = [0; MAX_PART];
static HOLE: LazyLock<Vec<u8>> = LazyLock::new(|| lz4_flex::compress_prepend_size(&ZEROS));

/// The DSCP "Lower Effort" (RFC 8622), as the value of the TOS or traffic class field.
const LOWER_EFFORT: i32 = 1 << 2;

/// `TC_PRIO_BULK`, the last band in the queues of this host (tc-prio(8)). The ring has the first.
const BULK: i32 = 2;

/// Size of the send buffer in bytes, which the kernel doubles. It bounds the data in flight, and
/// with that the queue ahead of the token in a switch that ignores priorities (bufferbloat).
const SEND_BUFFER: usize = 128 << 10;

/// A request to another node.
#[derive(Clone, PartialEq, Eq, Message)]
pub(crate) struct Request {
    #[prost(string, tag = "1")]
    group: String,
    #[prost(oneof = "Query", tags = "2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13")]
    query: Option<Query>,
}

#[derive(Clone, PartialEq, Eq, Oneof)]
enum Query {
    /// The entries of a proposed change, by its id.
    #[prost(string, tag = "2")]
    Change(String),
    /// All entries of the installed version, which must have this digest.
    #[prost(string, tag = "3")]
    Installed(String),
    /// Files that were edited on the node.
    #[prost(message, tag = "4")]
    Edits(Empty),
    /// The blocks of a file.
    #[prost(bytes, tag = "5")]
    Blocks(Vec<u8>),
    /// A part of a file.
    #[prost(message, tag = "6")]
    Read(Part),
    /// Search for changes below these paths, or everywhere.
    #[prost(message, tag = "7")]
    Scan(Paths),
    /// Owner and permissions of a directory that leads to files of the group.
    #[prost(bytes, tag = "8")]
    Directory(Vec<u8>),
    /// The content with this digest, from the history.
    #[prost(bytes, tag = "9")]
    Content(Vec<u8>),
    /// The log of a version.
    #[prost(uint64, tag = "10")]
    Log(u64),
    /// The lineage of the installed version, which must be this one.
    #[prost(message, tag = "11")]
    Lineage(Stamp),
    /// The content of this entry, from the backups.
    #[prost(message, boxed, tag = "12")]
    Backup(Box<Entry>),
    /// The edits that are leftovers, including conflicts.
    #[prost(message, tag = "13")]
    Leftovers(Empty),
}

#[derive(Clone, PartialEq, Eq, Message)]
struct Paths {
    #[prost(bytes = "vec", repeated, tag = "1")]
    paths: Vec<Vec<u8>>,
}

/// Properties of a change besides its entries.
#[derive(Clone, PartialEq, Eq, Message)]
pub(crate) struct Details {
    #[prost(message, required, tag = "1")]
    pub(crate) record: VersionLog,
    /// The contents are those of an older version, not the files of the source.
    #[prost(bool, tag = "2")]
    pub(crate) is_revert: bool,
    /// No user has requested the change, so no rule resolves its conflicts.
    #[prost(bool, tag = "3")]
    pub(crate) is_automatic: bool,
    #[prost(bool, tag = "4")]
    pub(crate) may_renumber: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Message)]
struct Empty {}

/// A part of a file.
#[derive(Clone, PartialEq, Eq, Message)]
struct Part {
    #[prost(bytes = "vec", tag = "1")]
    path: Vec<u8>,
    #[prost(uint64, tag = "2")]
    offset: u64,
    #[prost(uint64, tag = "3")]
    len: u64,
}

impl Part {
    fn whole(entry: &Entry) -> Self {
        Self { path: entry.path.clone(), offset: 0, len: entry.size }
    }
}

/// One message of a reply. The last one has `is_last`.
#[derive(Clone, PartialEq, Eq, Message)]
pub(crate) struct Reply {
    #[prost(message, repeated, tag = "1")]
    entries: Vec<Entry>,
    #[prost(message, repeated, tag = "2")]
    blocks: Vec<Block>,
    /// Compressed with LZ4, after the length.
    #[prost(bytes = "vec", tag = "3")]
    data: Vec<u8>,
    /// Why the request failed.
    #[prost(string, tag = "4")]
    error: String,
    #[prost(bool, tag = "5")]
    is_last: bool,
    /// Part of the reply to [`Query::Edits`].
    #[prost(message, repeated, tag = "6")]
    unreadable: Vec<Unreadable>,
    /// Part of the reply to [`Query::Change`] and [`Query::Log`].
    #[prost(message, tag = "7")]
    details: Option<Details>,
    #[prost(message, repeated, tag = "8")]
    items: Vec<Item>,
    #[prost(message, repeated, tag = "9")]
    facts: Vec<Fact>,
}

/// A file that a node cannot read.
#[derive(Clone, PartialEq, Eq, Message)]
pub(crate) struct Unreadable {
    #[prost(bytes = "vec", tag = "1")]
    pub(crate) path: Vec<u8>,
    /// The reason, for the user.
    #[prost(string, tag = "2")]
    pub(crate) why: String,
}

/// Differences between the files of a node and the installed version.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct Differences {
    /// Files that were edited there.
    pub(crate) edits: Vec<Entry>,
    /// Files that could not be read there.
    pub(crate) unreadable: Vec<Unreadable>,
}

impl Differences {
    /// Whether the node may have further unreadable paths.
    pub(crate) fn is_truncated(&self) -> bool {
        self.unreadable.len() >= export::MAX_UNREADABLE
    }

    /// Keeps the differences of one file. If a truncated list has none, the file is unreadable.
    pub(crate) fn limit_to(&mut self, path: &[u8]) {
        let is_truncated = self.is_truncated();
        self.edits.retain(|it| it.path == path);
        self.unreadable.retain(|it| crate::rules::is_below(path, &it.path));
        if is_truncated && self.edits.is_empty() && self.unreadable.is_empty() {
            let why = "its state is unknown, because too many paths are unreadable".to_owned();
            self.unreadable.push(Unreadable { path: path.to_vec(), why });
        }
    }
}

/// A block of a file.
#[derive(Clone, PartialEq, Eq, Message)]
struct Block {
    #[prost(uint64, tag = "1")]
    len: u64,
    #[prost(bytes = "vec", tag = "2")]
    digest: Vec<u8>,
}

/// Sets the timeouts and the priority of a new connection.
fn configure(stream: &TcpStream) -> io::Result<()> {
    stream.set_read_timeout(Some(TIMEOUT))?;
    stream.set_write_timeout(Some(TIMEOUT))?;
    stream.set_nodelay(true)?;
    // An IPv6 socket also carries IPv4 connections.
    setsockopt(stream, sockopt::Ipv4Tos, &LOWER_EFFORT)?;
    if stream.local_addr()?.is_ipv6() {
        setsockopt(stream, sockopt::Ipv6TClass, &LOWER_EFFORT)?;
    }
    // Comes after `IP_TOS`, which resets the priority.
    setsockopt(stream, sockopt::Priority, &BULK)?;
    Ok(setsockopt(stream, sockopt::SndBuf, &SEND_BUFFER)?)
}

fn send(stream: &mut impl Write, keys: &mut Keys, message: &impl Message) -> io::Result<()> {
    keys.sending.send(stream, &message.encode_to_vec())
}

fn receive<T: Message + Default>(stream: &mut impl Read, keys: &mut Keys) -> io::Result<T> {
    let message = keys.receiving.receive(stream)?;
    T::decode(&message[..]).map_err(|why| io::Error::new(ErrorKind::InvalidData, why))
}

#[cfg(test)]
mod tests;
