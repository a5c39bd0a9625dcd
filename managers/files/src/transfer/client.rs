//! Client for the transfer of files between nodes: gets lists of files and their contents.

use std::fs::File;
use std::io;
use std::net::{SocketAddr, TcpStream};
use std::path::Path;

use tools::channel::{self, Keys, Token};

use super::blocks::{self, Sparse};
use super::{
    Ask, Block, Differences, Empty, MAX_PART, Part, Reply, Request, TIMEOUT, configure, receive,
    send,
};
use crate::entry::Entry;
use crate::store::{FetchError, Source};
use crate::table::Report;

/// Smaller files are sent as a whole.
const MIN_FOR_BLOCKS: u64 = 64 << 10;

/// A connection to another node, for one group.
#[derive(Debug)]
pub struct Peer {
    stream: TcpStream,
    keys: Keys,
    group: String,
    /// Bytes of file contents that were received, before decompression.
    received: u64,
}

impl Peer {
    /// Connects to a node. The report has its addresses and its secret.
    ///
    /// # Errors
    /// No address can be reached.
    pub fn connect(report: &Report, group: &str) -> Result<Self, String> {
        let token: Token = report.token.parse().map_err(str::to_owned)?;
        let mut failure = "the node has no address for cluster-files".to_owned();
        for address in &report.addresses {
            let connected = address.parse().map_err(io::Error::other).and_then(|address| {
                let stream = TcpStream::connect_timeout(&SocketAddr::clone(&address), TIMEOUT)?;
                configure(&stream)?;
                let keys = channel::connect(&stream, &token)?;
                Ok((stream, keys))
            });
            match connected {
                Ok((stream, keys)) => {
                    return Ok(Self { stream, keys, group: group.to_owned(), received: 0 });
                }
                Err(why) => {
                    failure = format!(
                        "no connection to {address}: {why}; cluster-files needs this TCP port"
                    );
                }
            }
        }
        Err(failure)
    }

    /// The entries of a change that the node has proposed.
    ///
    /// # Errors
    /// The change has ended, or the connection.
    pub fn change(&mut self, id: &str) -> Result<Vec<Entry>, String> {
        self.entries(Ask::Change(id.to_owned()))
    }

    /// All entries of the installed version.
    ///
    /// # Errors
    /// The node has another version, or the connection has ended.
    pub fn installed(&mut self, digest: &str) -> Result<Vec<Entry>, String> {
        self.entries(Ask::Installed(digest.to_owned()))
    }

    /// Files that were edited on the node.
    ///
    /// # Errors
    /// The connection has ended.
    pub fn edits(&mut self) -> Result<Vec<Entry>, String> {
        self.differences().map(|differences| differences.edits)
    }

    /// Files that were edited on the node, and those that it cannot read.
    ///
    /// # Errors
    /// The connection has ended.
    pub fn differences(&mut self) -> Result<Differences, String> {
        let mut found = Differences::default();
        let asked = self.ask(Ask::Edits(Empty {}), |reply| {
            found.edits.extend(reply.entries);
            found.unreadable.extend(reply.unreadable);
            Ok(())
        });
        asked.map(|()| found).map_err(FetchError::into_text)
    }

    /// Bytes of file contents that were received so far.
    #[must_use]
    pub const fn received(&self) -> u64 {
        self.received
    }

    fn entries(&mut self, ask: Ask) -> Result<Vec<Entry>, String> {
        let mut entries = Vec::new();
        let asked = self.ask(ask, |reply| {
            entries.extend(reply.entries);
            Ok(())
        });
        asked.map(|()| entries).map_err(FetchError::into_text)
    }

    /// Sends a request, and passes every message of the reply to `take`.
    fn ask(
        &mut self,
        ask: Ask,
        mut take: impl FnMut(Reply) -> io::Result<()>,
    ) -> Result<(), FetchError> {
        let request = Request { group: self.group.clone(), ask: Some(ask) };
        let lost = |why: io::Error| FetchError::Failed(format!("the connection has failed: {why}"));
        send(&mut self.stream, &mut self.keys, &request).map_err(lost)?;
        loop {
            let reply: Reply = receive(&mut self.stream, &mut self.keys).map_err(lost)?;
            if !reply.error.is_empty() {
                return Err(FetchError::Changed(reply.error));
            }
            let is_last = reply.is_last;
            take(reply)?;
            if is_last {
                return Ok(());
            }
        }
    }

    fn read(&mut self, part: Part, target: &mut Sparse<'_>) -> Result<(), FetchError> {
        let mut received = 0;
        let read = self.ask(Ask::Read(part), |reply| {
            if reply.data.is_empty() {
                return Ok(());
            }
            received += u64::try_from(reply.data.len()).unwrap_or_default();
            target.write_all(&decompress(&reply.data)?)
        });
        self.received += received;
        read
    }

    fn blocks(&mut self, path: &[u8]) -> Result<Vec<Block>, FetchError> {
        let mut blocks = Vec::new();
        self.ask(Ask::Blocks(path.to_vec()), |reply| {
            blocks.extend(reply.blocks);
            Ok(())
        })?;
        Ok(blocks)
    }

    /// Gets only the blocks that `old` does not have.
    fn update(
        &mut self,
        entry: &Entry,
        old: &Path,
        target: &mut Sparse<'_>,
    ) -> Result<(), FetchError> {
        let known = blocks::known(old)?;
        let mut old = File::open(old)?;
        let (mut offset, mut missing) = (0, Part { path: entry.path.clone(), offset: 0, len: 0 });
        for Block { len, digest } in self.blocks(&entry.path)? {
            if let Some(place) = known.get(&digest) {
                if missing.len > 0 {
                    self.read(missing.clone(), target)?;
                    missing.len = 0;
                }
                blocks::copy(&mut old, *place, len, target)?;
            } else {
                // Adjacent blocks are one request.
                if missing.len == 0 {
                    missing.offset = offset;
                }
                missing.len += len;
            }
            offset += len;
        }
        if missing.len > 0 { self.read(missing, target) } else { Ok(()) }
    }
}

fn decompress(data: &[u8]) -> io::Result<Vec<u8>> {
    let (len, data) = lz4_flex::block::uncompressed_size(data).map_err(io::Error::other)?;
    if len > MAX_PART {
        return Err(io::Error::new(io::ErrorKind::InvalidData, "a part is too long"));
    }
    lz4_flex::block::decompress(data, len).map_err(io::Error::other)
}

impl Source for Peer {
    fn fetch(&mut self, entry: &Entry, old: &Path, target: &mut File) -> Result<(), FetchError> {
        let mut target = Sparse::new(target);
        let has_old = std::fs::symlink_metadata(old).is_ok_and(|it| it.is_file() && it.len() > 0);
        if has_old && entry.size >= MIN_FOR_BLOCKS {
            self.update(entry, old, &mut target)?;
        } else {
            let part = Part { path: entry.path.clone(), offset: 0, len: entry.size };
            self.read(part, &mut target)?;
        }
        Ok(target.finish()?)
    }
}

/// Several nodes that have the same version. A file that was edited on one is copied from another.
#[derive(Debug)]
pub struct Peers {
    /// The first is in use.
    peers: Vec<Peer>,
}

impl Peers {
    #[must_use]
    pub const fn new(peers: Vec<Peer>) -> Self {
        Self { peers }
    }
}

impl Source for Peers {
    fn fetch(&mut self, entry: &Entry, old: &Path, target: &mut File) -> Result<(), FetchError> {
        let Some(peer) = self.peers.first_mut() else {
            return Err(FetchError::Failed("no node has the agreed version".to_owned()));
        };
        peer.fetch(entry, old, target)
    }

    fn switch(&mut self, failures: usize) -> bool {
        let has_another = failures < self.peers.len();
        if has_another {
            self.peers.rotate_left(1);
        }
        has_another
    }
}
