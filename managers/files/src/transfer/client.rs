//! Client for the transfer of files between nodes: gets lists of files and their contents.

use std::collections::{BTreeSet, VecDeque};
use std::fs::File;
use std::io::{self, BufReader, BufWriter, Seek, Write};
use std::net::{SocketAddr, TcpStream};
use std::panic::RefUnwindSafe;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use os::channel::{self, Keys, Token};
use prost::Message;
use thiserror::Error;

use super::{
    Block, Details, Differences, Empty, MAX_PART, Part, Paths, Query, Reply, Request, TIMEOUT,
    blocks, configure, receive, send,
};
use crate::disk::Sparse;
use crate::entry::Entry;
use crate::history::{Item, VersionLog};
use crate::lineage::{Lineage, Stamp};
use crate::place::Place;
use crate::store::{FetchError, Source};
use crate::table::Report;

/// Smaller files are sent as a whole.
const MIN_FOR_BLOCKS: u64 = 64 << 10;

/// Time for a node to accept a connection.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// Maximum size of the requests that are sent together, in bytes. The buffers of the sockets take
/// them without a reader.
const MAX_PIPELINE: usize = 24 << 10;

/// Carries requests and replies.
pub(super) trait Link:
    std::fmt::Debug + Send + Sync + std::panic::UnwindSafe + RefUnwindSafe
{
    fn send(&mut self, requests: &[Request]) -> io::Result<()>;
    fn receive(&mut self) -> io::Result<Reply>;
}

#[derive(Debug)]
struct Connection {
    address: SocketAddr,
    token: Token,
    generation: u8,
    stream: BufReader<TcpStream>,
    keys: Keys,
    used: Instant,
}

impl Connection {
    fn open(address: SocketAddr, token: Token, generation: u8) -> io::Result<Self> {
        let mut stream = TcpStream::connect_timeout(&address, CONNECT_TIMEOUT)?;
        configure(&stream)?;
        stream.set_read_timeout(Some(CONNECT_TIMEOUT))?;
        stream.write_all(&[generation])?;
        let keys = channel::connect(&stream, &token).map_err(|why| {
            let is_late = why.kind() == io::ErrorKind::WouldBlock;
            if is_late { io::Error::other("cluster-files does not answer") } else { why }
        })?;
        stream.set_read_timeout(Some(TIMEOUT))?;
        let stream = BufReader::with_capacity(64 << 10, stream);
        Ok(Self { address, token, generation, stream, keys, used: Instant::now() })
    }
}

impl Link for Connection {
    fn send(&mut self, requests: &[Request]) -> io::Result<()> {
        // The server closes an idle connection.
        if self.used.elapsed() > TIMEOUT / 2 {
            *self = Self::open(self.address, self.token.clone(), self.generation)?;
        }
        let mut writer = BufWriter::with_capacity(2 * MAX_PIPELINE, self.stream.get_ref());
        requests.iter().try_for_each(|request| send(&mut writer, &mut self.keys, request))?;
        writer.flush()
    }

    fn receive(&mut self) -> io::Result<Reply> {
        receive(&mut self.stream, &mut self.keys).inspect(|_| self.used = Instant::now())
    }
}

/// A connection to another node, for one group.
#[derive(Debug)]
pub(crate) struct Peer {
    link: Box<dyn Link>,
    group: String,
    /// Bytes of file contents that were received, before decompression.
    received: u64,
    /// Small files that were requested in advance, by path.
    prefetched: VecDeque<(Vec<u8>, Vec<u8>)>,
}

/// Why a request has failed.
#[derive(Debug, Error)]
pub(crate) enum PeerError {
    #[error("the node has left the cluster")]
    Left,
    #[error("the node has no address for cluster-files")]
    NoAddress,
    #[error("the node has reported no valid secret")]
    NoSecret,
    #[error("no connection to {address}: {source}; cluster-files needs this TCP port")]
    Unreachable { address: String, source: io::Error },
    #[error("the connection has failed: {0}")]
    Lost(io::Error),
    /// The node has replied with this reason.
    #[error("{0}")]
    Refused(String),
    /// This node cannot decode or store the reply.
    #[error(transparent)]
    Local(io::Error),
}

impl From<PeerError> for FetchError {
    fn from(error: PeerError) -> Self {
        if let PeerError::Refused(why) = error {
            Self::Changed(why)
        } else {
            Self::Failed(error.to_string())
        }
    }
}

impl Peer {
    /// Connects to a node. The report has its addresses and its secret.
    ///
    /// # Errors
    /// No address can be reached.
    pub(crate) fn connect(report: &Report, group: &str) -> Result<Self, PeerError> {
        let token: Token = report.token.parse().map_err(|_| PeerError::NoSecret)?;
        let mut failure = PeerError::NoAddress;
        for address in &report.addresses {
            let parsed = address.parse().map_err(io::Error::other);
            match parsed.and_then(|it| Connection::open(it, token.clone(), report.generation)) {
                Ok(connection) => return Ok(Self::new(Box::new(connection), group)),
                Err(source) => {
                    failure = PeerError::Unreachable { address: address.clone(), source }
                }
            }
        }
        Err(failure)
    }

    pub(super) fn new(link: Box<dyn Link>, group: &str) -> Self {
        Self { link, group: group.to_owned(), received: 0, prefetched: VecDeque::new() }
    }

    /// The entries of a change that the node has proposed. `share` may replace each entry by one
    /// that is in memory already.
    pub(crate) fn proposal(
        &mut self,
        id: &str,
        share: impl Fn(Entry) -> Arc<Entry>,
    ) -> Result<(Vec<Arc<Entry>>, Details), PeerError> {
        self.entries(Query::Change(id.to_owned()), share)
    }

    /// All entries of the installed version, which must have this digest.
    pub(crate) fn version<T>(
        &mut self,
        digest: &str,
        share: impl Fn(Entry) -> T,
    ) -> Result<Vec<T>, PeerError> {
        let result = self.entries(Query::Installed(digest.to_owned()), share);
        result.map(|(entries, _)| entries)
    }

    /// Files that were edited on the node.
    ///
    /// # Errors
    /// The connection has ended.
    pub(crate) fn edits(&mut self) -> Result<Vec<Entry>, PeerError> {
        self.differences().map(|differences| differences.edits)
    }

    /// Files that were edited on the node, and those that it cannot read.
    ///
    /// # Errors
    /// The connection has ended.
    pub(crate) fn differences(&mut self) -> Result<Differences, PeerError> {
        self.differences_where(|_| true)
    }

    /// The differences with only the wanted edits. A node may have many.
    pub(crate) fn differences_where(
        &mut self,
        is_wanted: impl Fn(&Entry) -> bool,
    ) -> Result<Differences, PeerError> {
        let mut found = Differences::default();
        let result = self.request(Query::Edits(Empty {}), |reply| {
            found.edits.extend(reply.entries.into_iter().filter(&is_wanted));
            found.unreadable.extend(reply.unreadable);
            Ok(())
        });
        result.map(|()| found)
    }

    /// The paths of the node's edits that are leftovers.
    pub(crate) fn leftovers(&mut self) -> Result<BTreeSet<Vec<u8>>, PeerError> {
        let (paths, _) = self.entries(Query::Leftovers(Empty {}), |entry| entry.path)?;
        Ok(paths.into_iter().collect())
    }

    /// Waits until the node has searched for changes below these common paths, or everywhere.
    pub(crate) fn scan(&mut self, paths: &[Vec<u8>]) -> Result<(), PeerError> {
        let paths = Some(Paths { paths: paths.to_vec() }).filter(|it| it.encoded_len() < MAX_PART);
        self.request(Query::Scan(paths.unwrap_or_default()), |_| Ok(()))
    }

    /// The lineage of the installed `version`.
    pub(crate) fn lineage(&mut self, version: Stamp) -> Result<Lineage, PeerError> {
        let mut lineage = Lineage::default();
        self.request(Query::Lineage(version), |reply| {
            lineage.extend(&reply.facts);
            Ok(())
        })?;
        Ok(lineage)
    }

    /// The log of a version; `None` if the node does not have it.
    pub(crate) fn log(
        &mut self,
        number: u64,
    ) -> Result<Option<(VersionLog, Vec<Item>)>, PeerError> {
        let (mut details, mut items) = (None, Vec::new());
        let result = self.request(Query::Log(number), |reply| {
            items.extend(reply.items);
            details = reply.details.or(details.take());
            Ok(())
        });
        match result {
            Ok(()) => Ok(details.map(|it| (it.record, items))),
            Err(PeerError::Refused(_)) => Ok(None),
            Err(why) => Err(why),
        }
    }

    /// Gets a content from the history or the backups of the node.
    pub(crate) fn stored(&mut self, entry: &Entry, target: &mut File) -> Result<(), FetchError> {
        let mut read = |query| {
            target.set_len(0).and_then(|()| target.rewind())?;
            let mut target = Sparse::new(target);
            self.read(query, &mut target)?;
            Ok(target.finish()?)
        };
        match read(Query::Content(entry.content.clone())) {
            Err(FetchError::Changed(_)) => read(Query::Backup(Box::new(entry.clone()))),
            result => result,
        }
    }

    /// Bytes of file contents that were received so far.
    #[cfg(test)]
    pub(crate) const fn received(&self) -> u64 {
        self.received
    }

    fn entries<T>(
        &mut self,
        query: Query,
        convert: impl Fn(Entry) -> T,
    ) -> Result<(Vec<T>, Details), PeerError> {
        let (mut entries, mut details) = (Vec::new(), None);
        let result = self.request(query, |reply| {
            entries.extend(reply.entries.into_iter().map(&convert));
            details = reply.details.or(details.take());
            Ok(())
        });
        result.map(|()| (entries, details.unwrap_or_default()))
    }

    /// Sends a request, and passes every message of the reply to `take`.
    fn request(
        &mut self,
        query: Query,
        take: impl FnMut(Reply) -> io::Result<()>,
    ) -> Result<(), PeerError> {
        let request = Request { group: self.group.clone(), query: Some(query) };
        self.link.send(&[request]).map_err(PeerError::Lost)?;
        self.replies(take)
    }

    /// Reads the whole reply, also after an error of `take`, so that the next one can follow.
    fn replies(&mut self, mut take: impl FnMut(Reply) -> io::Result<()>) -> Result<(), PeerError> {
        let mut taken = Ok(());
        loop {
            let reply = self.link.receive().map_err(PeerError::Lost)?;
            if !reply.error.is_empty() {
                return Err(PeerError::Refused(reply.error));
            }
            let is_last = reply.is_last;
            self.received += u64::try_from(reply.data.len()).unwrap_or_default();
            taken = taken.and_then(|()| take(reply));
            if is_last {
                return taken.map_err(PeerError::Local);
            }
        }
    }

    fn read(&mut self, query: Query, target: &mut Sparse<'_>) -> Result<(), FetchError> {
        self.request(query, |reply| {
            if reply.data.is_empty() { Ok(()) } else { target.write_all(&decompress(&reply.data)?) }
        })
        .map_err(FetchError::from)
    }

    fn blocks(&mut self, path: &[u8]) -> Result<Vec<Block>, FetchError> {
        let mut blocks = Vec::new();
        self.request(Query::Blocks(path.to_vec()), |reply| {
            blocks.extend(reply.blocks);
            Ok(())
        })?;
        Ok(blocks)
    }

    /// Gets only the blocks that `old` does not have.
    fn update(
        &mut self,
        entry: &Entry,
        mut old: File,
        target: &mut Sparse<'_>,
    ) -> Result<(), FetchError> {
        let known = blocks::known(&old)?;
        let (mut offset, mut missing) = (0, Part { path: entry.path.clone(), offset: 0, len: 0 });
        for Block { len, digest } in self.blocks(&entry.path)? {
            if let Some(place) = known.get(&digest) {
                if missing.len > 0 {
                    self.read(Query::Read(missing.clone()), target)?;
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
        if missing.len > 0 { self.read(Query::Read(missing), target) } else { Ok(()) }
    }
}

pub(crate) fn decompress(data: &[u8]) -> io::Result<Vec<u8>> {
    if data == *super::HOLE {
        return Ok(super::ZEROS.to_vec());
    }
    let (len, data) = lz4_flex::block::uncompressed_size(data).map_err(io::Error::other)?;
    if len > MAX_PART {
        return Err(io::Error::new(io::ErrorKind::InvalidData, "a part is too long"));
    }
    lz4_flex::block::decompress(data, len).map_err(io::Error::other)
}

fn whole(entry: &Entry) -> Query {
    Query::Read(Part::whole(entry))
}

impl Source for Peer {
    fn fetch(&mut self, entry: &Entry, old: &Path, target: &mut File) -> Result<(), FetchError> {
        let mut target = Sparse::new(target);
        let index = self.prefetched.iter().position(|(path, _)| *path == entry.path);
        let old = || {
            let place = Place::of(old).ok().filter(|_| entry.size >= MIN_FOR_BLOCKS)?;
            place
                .stat()
                .ok()?
                .filter(|it| it.is_file() && it.size > 0)
                .and_then(|_| place.open().ok())
        };
        if let Some((_, content)) = index.and_then(|index| self.prefetched.remove(index)) {
            target.write_all(&content)?;
        } else if let Some(old) = old() {
            self.update(entry, old, &mut target)?;
        } else {
            self.read(whole(entry), &mut target)?;
        }
        Ok(target.finish()?)
    }

    /// Requests small files together, which saves a round trip for each.
    fn expect(&mut self, entries: &[&Entry]) {
        let (mut size, group) = (0, &self.group);
        let small = entries.iter().filter(|it| it.size < MIN_FOR_BLOCKS).take_while(|entry| {
            size += entry.path.len() + group.len() + 40;
            size <= MAX_PIPELINE
        });
        let small: Vec<&Entry> = small.copied().collect();
        let request = |entry: &&Entry| Request { group: group.clone(), query: Some(whole(entry)) };
        self.prefetched.clear();
        // After an error, the request for a single file reports it.
        if small.len() < 2
            || self.link.send(&small.iter().map(request).collect::<Vec<_>>()).is_err()
        {
            return;
        }
        for entry in small {
            let mut content = Vec::new();
            let received = self.replies(|reply| {
                if !reply.data.is_empty() {
                    content.extend(decompress(&reply.data)?);
                }
                Ok(())
            });
            match received.map_err(FetchError::from) {
                Ok(()) => self.prefetched.push_back((entry.path.clone(), content)),
                Err(FetchError::Changed(_)) => {}
                Err(FetchError::Failed(_)) => return,
            }
        }
    }

    fn directory(&mut self, path: &[u8]) -> Result<Option<Entry>, FetchError> {
        match self.entries(Query::Directory(path.to_vec()), |entry| entry) {
            Ok((mut entries, _)) => Ok(entries.pop()),
            Err(why) => Err(FetchError::Changed(why.to_string())),
        }
    }
}

/// Several nodes that have the same version. A file that was edited on one is copied from another.
#[derive(Debug)]
pub(crate) struct Peers {
    /// The first is in use.
    peers: Vec<Peer>,
    /// The files of all nodes were tried, and their histories are next.
    is_stored: bool,
}

impl Peers {
    #[must_use]
    pub(crate) const fn new(peers: Vec<Peer>) -> Self {
        Self { peers, is_stored: false }
    }

    pub(crate) fn first(&mut self) -> Option<&mut Peer> {
        self.peers.first_mut()
    }
}

impl Source for Peers {
    fn fetch(&mut self, entry: &Entry, old: &Path, target: &mut File) -> Result<(), FetchError> {
        let Some(peer) = self.peers.first_mut() else {
            return Err(FetchError::Failed("no node has the agreed version".to_owned()));
        };
        if !std::mem::take(&mut self.is_stored) {
            return peer.fetch(entry, old, target);
        }
        peer.stored(entry, target).map_err(|why| match why {
            FetchError::Changed(_) => {
                FetchError::Changed("no node has this content any more".to_owned())
            }
            failed @ FetchError::Failed(_) => failed,
        })
    }

    fn switch(&mut self, failures: usize) -> bool {
        let has_another = failures < 2 * self.peers.len();
        if has_another {
            self.peers.rotate_left(1);
            self.is_stored = failures >= self.peers.len();
        }
        has_another
    }

    fn expect(&mut self, entries: &[&Entry]) {
        self.peers.iter_mut().take(1).for_each(|peer| peer.expect(entries));
    }

    fn directory(&mut self, path: &[u8]) -> Result<Option<Entry>, FetchError> {
        let mut results = self.peers.iter_mut().map(|peer| peer.directory(path));
        let none = || FetchError::Changed("no node has its directory".to_owned());
        results.find(Result::is_ok).unwrap_or_else(|| Err(none()))
    }
}
